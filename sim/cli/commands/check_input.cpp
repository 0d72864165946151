#include "sim/cli/commands/check_input.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <iterator>
#include <utility>

#include "core/text.h"
#include "core/user_text.h"
#include "sim/checker/formats/history_reader.h"
#include "sim/checker/formats/jepsen_events.h"

namespace tally::tools {
namespace {

constexpr uint64_t kFileBytesMax = uint64_t{8} << 30;
constexpr const char* kTooLarge =
    "is larger than 8 GB; check its keys or counters in separate files";

class HistoryInput {
 public:
  HistoryInput(int descriptor, std::string name, uint64_t input_bytes, CheckProgress& progress,
               std::string& text)
      : descriptor_(descriptor),
        name_(std::move(name)),
        input_bytes_(input_bytes),
        progress_(progress),
        text_(text) {}

  sim::JepsenHistory read(const sim::ReadOptions& options) {
    if (input_bytes_ > kFileBytesMax) fail(kTooLarge);
    while (text_.size() < sim::kJepsenStartBytes && read_some()) {
    }
    convert_to_utf8();
    if (!result_.ok()) return std::move(result_);
    if (sim::is_jepsen_history(text_)) {
      if (!has_bad_first_events() && !read_rest()) return std::move(result_);
      progress_.set_input_bytes(text_.size());
      return sim::read_jepsen(text_, name_, options, [&](uint64_t line_count, uint64_t read_bytes) {
        progress_.update(line_count, read_bytes);
      });
    }
    read_counters(result_.counters);
    if (result_.ok()) result_.source = sim::source_of_history(text_);
    const std::optional<sim::ModelKind> kind = options.kind;
    if (result_.ok() && !result_.counters.empty() && kind && kind != sim::ModelKind::kCounter) {
      fail("is in Tally's own format, which has only counters; leave out --model");
    }
    if (kind == sim::ModelKind::kListAppend) result_.kind = *kind;
    return std::move(result_);
  }

 private:
  static constexpr size_t kReadBytes = size_t{1} << 18;

  void fail(std::string_view error) { result_.error = fmt::format("{}: {}", name_, error); }

  // Appends more of the input to text_. Returns false at its end, and after an error.
  bool read_some() {
    if (is_at_end_ || !result_.ok()) return false;
    block_bytes_.resize(kReadBytes);
    ssize_t got = -1;
    do {
      got = ::read(descriptor_, block_bytes_.data(), kReadBytes);
    } while (got < 0 && errno == EINTR);
    if (got < 0) fail(fmt::format("cannot be read: {}", std::strerror(errno)));
    if (got > 0) text_.append(block_bytes_, 0, static_cast<size_t>(got));
    if (text_.size() > kFileBytesMax) fail(kTooLarge);
    is_at_end_ = got <= 0;
    return !is_at_end_;
  }

  // An event has at most 16 MB. So an early error that 17 MB do not cure is not caused by the cut.
  bool has_bad_first_events() {
    constexpr size_t kEarlyBytes = size_t{1} << 18;
    for (const size_t size : {2 * kEarlyBytes, size_t{17} << 20}) {
      while (text_.size() < size && read_some()) {
      }
      if (is_at_end_) return false;
      const sim::checker::JepsenOps first = sim::checker::read_jepsen_ops(text_, {});
      if (first.error.empty() || first.last_offset >= kEarlyBytes || first.transaction_line != 0)
        return false;
    }
    return true;
  }

  bool read_rest() {
    text_.reserve(input_bytes_);
    while (read_some()) progress_.update(0, text_.size());
    return result_.ok();
  }

  // Converts UTF-16, which is what `>` writes in PowerShell, and refuses what is no text.
  void convert_to_utf8() {
    if (!result_.ok() || encoding_error(std::string_view(text_).substr(0, 8)).empty()) return;
    CleanText clean = clean_text(std::string_view(text_).substr(0, 8));
    if (clean.ok() && !read_rest()) return;
    if (clean.ok()) clean = clean_text(text_);
    if (!clean.ok()) return fail(clean.error);
    text_ = std::move(clean.text);
  }

  // Parses Tally's own format while it arrives, in blocks of whole lines.
  void read_counters(History& history) {
    if (sim::is_json_array(text_)) {
      if (sim::has_bad_operation(text_) || read_rest()) parse_whole(history);
      return;
    }
    do {
      if (!parse_block(is_at_end_, history)) return describe_error(history);
      if (parsed_bytes_ > 0 && text_.capacity() < input_bytes_) text_.reserve(input_bytes_);
      progress_.update(history.size(), text_.size());
    } while (read_some() || (result_.ok() && parsed_bytes_ < text_.size()));
    if (result_.ok() && !sim::validate_history(history).empty()) describe_error(history);
  }

  // Parses everything up to the end of the last complete line, or everything if the end of the
  // input has been reached.
  bool parse_block(bool at_end, History& history) {
    const std::string_view rest = std::string_view(text_).substr(parsed_bytes_);
    const size_t last = at_end ? std::string_view::npos : rest.find_last_of("\r\n");
    // If there is no line break, `last` is npos. Then last + 1 wraps round to 0, so
    // `block` is empty.
    const std::string_view block = at_end ? rest : rest.substr(0, last + 1);
    if (rest.size() - block.size() > sim::kHistoryLineBytesMax) return false;
    std::string unused;
    if (!sim::parse_history(block, name_, block_, unused)) return false;
    parsed_bytes_ += block.size();
    if (history.empty() && !block_.empty()) {
      // Estimate the total number of operations from the first block, and reserve memory for them
      // now to avoid reallocations.
      history.reserve(block_.size() * (input_bytes_ / block.size() + 1) + block_.size());
    }
    history.insert(history.end(), std::make_move_iterator(block_.begin()),
                   std::make_move_iterator(block_.end()));
    return true;
  }

  void parse_whole(History& history) {
    if (!sim::parse_history(text_, name_, history, result_.error)) return;
    if (const std::string error = sim::validate_history(history); !error.empty()) fail(error);
  }

  // Called when the input has turned out to be invalid. Parses the whole text again to find the
  // line with the mistake, and describes the mistake.
  void describe_error(History& history) {
    parse_whole(history);
    if (result_.ok()) fail("has an empty line of more than 1 MB");
  }

  const int descriptor_;
  const std::string name_;
  const uint64_t input_bytes_;  // 0 if not known
  CheckProgress& progress_;
  sim::JepsenHistory result_;
  bool is_at_end_ = false;
  std::string block_bytes_;
  // The whole input so far. We keep it so that an error message can give the number of the bad
  // line.
  std::string& text_;
  size_t parsed_bytes_ = 0;  // the parsed part of text_, which ends with a complete line
  History block_;            // the operations of one block; kept here only to reuse its memory
};

}  // namespace

sim::JepsenHistory read_history(const std::string& file, const sim::ReadOptions& options,
                                std::string& text, CheckProgress& progress) {
  const bool standard_input = file == "-";
  const std::string name = standard_input ? "standard input" : printable(file);
  const int descriptor = standard_input ? STDIN_FILENO : ::open(file.c_str(), O_RDONLY | O_CLOEXEC);
  sim::JepsenHistory history;
  if (descriptor < 0) {
    history.error = fmt::format("{}: cannot be read: {}", name, std::strerror(errno));
    return history;
  }
  struct stat status = {};
  const bool sized = ::fstat(descriptor, &status) == 0 && S_ISREG(status.st_mode);
  const uint64_t input_bytes = sized ? static_cast<uint64_t>(status.st_size) : 0;
  progress.set_input_bytes(input_bytes);
  history = HistoryInput(descriptor, name, input_bytes, progress, text).read(options);
  if (!standard_input) ::close(descriptor);
  return history;
}

}  // namespace tally::tools
