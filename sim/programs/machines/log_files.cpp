#include "sim/programs/machines/log_files.h"

#include <algorithm>
#include <utility>

#include "core/text.h"
#include "sim/explain/program_log.h"
#include "sim/programs/models/words.h"

namespace tally::sim {
namespace {

// Returns true if a run of letters in `text` is among `words`, which has spaces around each.
bool has_word_of(std::string_view text, std::string_view words) {
  std::string small = lower_case(text);
  std::ranges::replace_if(
      small, [](char c) { return c < 'a' || c > 'z'; }, ' ');
  return std::ranges::any_of(words_in(small), [&](const std::string& one) {
    return words.find(" " + one + " ") != words.npos;
  });
}

bool is_binary(std::string_view bytes) {
  return std::ranges::any_of(
      bytes, [](unsigned char c) { return c < ' ' && c != '\x1b' && (c < '\b' || c > '\r'); });
}

bool has_time_of_day(std::string_view line) {
  std::string shape(line.substr(0, 80));
  std::ranges::replace_if(
      shape, [](char c) { return c >= '0' && c <= '9'; }, '0');
  return shape.find("00:00:00") != shape.npos;
}

bool begins_with_level(std::string_view line) {
  const std::string head = without_colours(line.substr(0, 60));
  const std::string after_tag =
      head.starts_with('[') ? first_word_of(without_first_word(head)) : "";
  return has_word_of(first_word_of(head) + " " + after_tag,
                     " level debug info notice warn warning error critical severe fatal panic ");
}

}  // namespace

bool LogFiles::is_log(const std::string& path) const {
  using enum File::Style;
  const File& file = files_.at(path);
  if (file.style == kStderr || file.style <= kBinary) return file.style == kStderr;
  const std::string name = path.substr(path.rfind('/') + 1);
  const bool is_data =
      file.is_synced || file.readers.contains(file.writer) ||
      name.find_first_not_of("0123456789") >= 4 ||
      has_word_of(name, " wal aof journal data dat binlog oplog commit segment snapshot conf ");
  const bool is_named_log = has_word_of(path, " log logs logfile syslog ") ||
                            has_word_of(name, " out err stdout stderr errors messages ");
  if (file.is_synced &&
      (file.readers.contains(file.writer) || has_word_of(name, " wal aof journal binlog oplog ")))
    return false;
  if (file.style == kPlain) return is_named_log && !is_data;
  return is_named_log ? file.style == kTimes || !file.readers.contains(file.writer)
                      : file.style == kTimes && !is_data;
}

std::vector<LogFiles::Line> LogFiles::take(const TextUse& use, MachineObserver& observer) {
  using enum File::Style;
  constexpr size_t kKeptBytesMax = 16 << 10;
  File& file = files_[use.path];
  file.is_synced |= use.kind == TextUse::Kind::kSync;
  if (use.kind == TextUse::Kind::kRead && !file.readers.contains(use.program))
    file.readers.emplace(use.program);
  if (use.bytes.empty() || file.style == kBinary) return {};
  file.writer = use.program;
  if (use.is_stderr) {
    file.style = kStderr;
  } else if (file.style <= kPlain && is_binary(use.bytes)) {
    file.style = kBinary;
  } else if (file.style == kEmpty) {
    const std::string_view first = use.bytes.substr(0, use.bytes.find('\n'));
    file.style = has_time_of_day(first) ? kTimes : begins_with_level(first) ? kLevels : kPlain;
  }
  std::vector<Line> lines;
  for (const char byte : is_log(use.path) ? use.bytes : "") {
    if (byte == '\n') {
      observer.on_output(file.rest.size(), file.writes);
      lines.push_back({use.path, std::exchange(file.rest, {}), std::exchange(file.writes, {})});
    } else if (file.rest.size() < kKeptBytesMax) {
      file.rest += byte;
    }
  }
  observer.on_output(file.rest.size(), file.writes);
  return lines;
}

std::vector<LogFiles::Line> LogFiles::flush() {
  std::vector<Line> lines;
  for (auto& [path, file] : files_) {
    if (!file.rest.empty() && is_log(path))
      lines.push_back({path, std::exchange(file.rest, {}), std::exchange(file.writes, {})});
  }
  return lines;
}

}  // namespace tally::sim
