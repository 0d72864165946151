#include "lib/simulator/check.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <charconv>
#include <chrono>
#include <cstdio>
#include <cstring>
#include <fstream>
#include <iterator>
#include <limits>
#include <mutex>
#include <new>
#include <thread>

#include "core/text.h"
#include "lib/simulator/output.h"
#include "lib/simulator/threads.h"
#include "sim/checker/explain.h"
#include "sim/checker/history_reader.h"
#include "sim/checker/html.h"

namespace tally::tools {
namespace {

using sim::CheckResult;
using Verdict = CheckResult::Verdict;

// Shows the progress of a long check on the terminal. The display is a single line, which is erased
// at the end. If stderr is not a terminal, nothing is shown.
class Progress {
 public:
  Progress() : on_terminal_(isatty(STDERR_FILENO) == 1) {}
  Progress(const Progress&) = delete;
  Progress& operator=(const Progress&) = delete;
  ~Progress() { wipe(); }

  // Sets the size of the input in bytes, which is used to estimate the remaining time. Pass 0 if
  // the size is not known.
  void set_input_bytes(uint64_t input_bytes) { input_bytes_ = input_bytes; }

  void update(uint64_t line_count, uint64_t read_bytes) {
    if (!on_terminal_) return;
    const auto now = Clock::now();
    if (now < next_) return;
    next_ = now + std::chrono::milliseconds(200);
    const double seconds = std::chrono::duration<double>(now - began_).count();
    std::string text =
        fmt::format("reading: {} lines, {} per second", with_commas(line_count),
                    with_commas(static_cast<uint64_t>(static_cast<double>(line_count) / seconds)));
    if (input_bytes_ > read_bytes && read_bytes > 0) {
      text += time_left(seconds, read_bytes, input_bytes_);
    }
    show(text);
  }

  void start_judging(uint64_t operation_count) {
    operation_count_ = operation_count;
    judging_since_ = Clock::now();
    next_ = judging_since_ + std::chrono::milliseconds(200);
    if (on_terminal_) show(fmt::format("judging {} operations", with_commas(operation_count)));
  }

  // Records that the checker has processed `operation_count` more operations, and has visited
  // `state_count` more states in its search. This function is thread-safe.
  void add_judged(uint64_t operation_count, uint64_t state_count) {
    if (!on_terminal_) return;
    const std::lock_guard<std::mutex> guard(mutex_);
    judged_count_ = std::min(operation_count_, judged_count_ + operation_count);
    state_count_ += state_count;
    const auto now = Clock::now();
    if (now < next_) return;
    next_ = now + std::chrono::milliseconds(200);
    const double seconds = std::chrono::duration<double>(now - judging_since_).count();
    const auto rate_of = [&](uint64_t count) {
      return with_commas(static_cast<uint64_t>(static_cast<double>(count) / seconds));
    };
    std::string text =
        fmt::format("judging: {} of {} operations, {} per second", with_commas(judged_count_),
                    with_commas(operation_count_), rate_of(judged_count_));
    if (state_count_ > 0) {
      text += fmt::format(", {} states, {} per second", with_commas(state_count_),
                          rate_of(state_count_));
    }
    if (judged_count_ > 0) text += time_left(seconds, judged_count_, operation_count_);
    show(text);
  }

  void wipe() {
    if (shown_) fmt::print(stderr, "\r\033[K");
    shown_ = false;
  }

 private:
  using Clock = std::chrono::steady_clock;

  // Estimates the remaining time from the average speed so far, rounded up to whole seconds.
  static std::string time_left(double seconds, uint64_t done, uint64_t all) {
    const double left_share = static_cast<double>(all - done) / static_cast<double>(done);
    return fmt::format(", {:.0f} s left", seconds * left_share + 0.5);
  }

  void show(const std::string& text) {
    fmt::print(stderr, "\r\033[K{}", text);
    std::fflush(stderr);
    shown_ = true;
  }

  uint64_t input_bytes_ = 0;
  uint64_t operation_count_ = 0;
  // Protects all members below except began_, because several threads report progress at the same
  // time.
  std::mutex mutex_;
  uint64_t judged_count_ = 0;
  uint64_t state_count_ = 0;
  const bool on_terminal_;
  const Clock::time_point began_ = Clock::now();
  Clock::time_point judging_since_ = began_;
  Clock::time_point next_ = began_ + std::chrono::milliseconds(500);
  bool shown_ = false;
};

// Reads a history from a file descriptor, and parses it while it arrives, in blocks of whole lines.
class HistoryInput {
 public:
  HistoryInput(int descriptor, std::string name, uint64_t input_bytes)
      : descriptor_(descriptor), name_(std::move(name)), input_bytes_(input_bytes) {}

  // Reads the whole history. If it is not valid, returns false and sets `error` to a message that
  // names the file and the reason.
  bool read(Progress& progress, History& history, std::string& error) {
    text_.reserve(input_bytes_ + kReadBytes);
    for (;;) {
      const ssize_t got = read_some(error);
      if (got < 0) return false;
      const size_t parse_bytes = text_.size() - parsed_bytes_;
      if ((got == 0 || parse_bytes >= kBlockBytes) && !parse_block(got == 0, history)) {
        return describe_error(history, error);
      }
      progress.update(history.size(), text_.size());
      if (got == 0) break;
    }
    return sim::validate_history(history).empty() || describe_error(history, error);
  }

 private:
  static constexpr size_t kReadBytes = size_t{1} << 18;
  static constexpr size_t kBlockBytes = size_t{1} << 18;

  // Reads more of the input, and appends it to text_. Returns the number of bytes read, or 0 at the
  // end of the input. Returns -1 and sets `error` if reading fails.
  ssize_t read_some(std::string& error) {
    const size_t old_bytes = text_.size();
    text_.resize(old_bytes + kReadBytes);
    ssize_t got = -1;
    do {
      got = ::read(descriptor_, text_.data() + old_bytes, kReadBytes);
    } while (got < 0 && errno == EINTR);
    if (got < 0) error = fmt::format("{}: cannot be read: {}", name_, std::strerror(errno));
    text_.resize(old_bytes + static_cast<size_t>(std::max<ssize_t>(got, 0)));
    return got;
  }

  // Parses everything up to the end of the last complete line, or everything if the end of the
  // input has been reached.
  bool parse_block(bool at_end, History& history) {
    const std::string_view rest = std::string_view(text_).substr(parsed_bytes_);
    const size_t last = at_end ? std::string_view::npos : rest.rfind('\n');
    // If rfind() has found no line break, `last` is npos. Then last + 1 wraps round to 0, so
    // `block` is empty.
    const std::string_view block = at_end ? rest : rest.substr(0, last + 1);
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

  // Called when the input has turned out to be invalid. Parses the whole text again to find the
  // line with the mistake, and describes the mistake in `error`. Always returns false.
  bool describe_error(History& history, std::string& error) const {
    if (sim::parse_history(text_, name_, history, error)) {
      error = fmt::format("{}: {}", name_, sim::validate_history(history));
    }
    return false;
  }

  const int descriptor_;
  const std::string name_;
  const uint64_t input_bytes_;
  // The whole input so far. We keep it so that an error message can give the number of the bad
  // line.
  std::string text_;
  size_t parsed_bytes_ = 0;  // the parsed part of text_, which ends with a complete line
  History block_;            // the operations of one block; kept here only to reuse its memory
};

// Reads a history from `file`, or from standard input if `file` is "-". If the history cannot be
// read or is not valid, returns false and sets `error`.
bool read_history(const std::string& file, Progress& progress, History& history,
                  std::string& error) {
  const bool standard_input = file == "-";
  const std::string name = standard_input ? "standard input" : file;
  const int descriptor = standard_input ? STDIN_FILENO : ::open(file.c_str(), O_RDONLY | O_CLOEXEC);
  if (descriptor < 0) {
    error = fmt::format("{}: cannot be read: {}", name, std::strerror(errno));
    return false;
  }
  struct stat status = {};
  const bool sized = ::fstat(descriptor, &status) == 0 && S_ISREG(status.st_mode);
  const uint64_t input_bytes = sized ? static_cast<uint64_t>(status.st_size) : 0;
  progress.set_input_bytes(input_bytes);
  const bool good = HistoryInput(descriptor, name, input_bytes).read(progress, history, error);
  if (!standard_input) ::close(descriptor);
  return good;
}

std::string_view to_string(Verdict verdict) {
  switch (verdict) {
    case Verdict::kOk: return "ok";
    case Verdict::kViolation: return "violation";
    case Verdict::kUnknown: return "unknown";
  }
  return "invalid";
}

int check_exit_code(Verdict verdict) {
  switch (verdict) {
    case Verdict::kOk: return kExitOk;
    case Verdict::kViolation: return kExitViolation;
    case Verdict::kUnknown: return kExitUndecided;
  }
  return kExitEnvironment;
}

std::string result_json(const CheckResult& result) {
  return fmt::format(
      R"({{"verdict":"{}","ops":{},"unknown_used":{},"unknown_unspent":{},"reason":{}}})"
      "\n",
      to_string(result.verdict), result.op_count, result.unknown_used_count,
      result.unknown_unused_count, result.reason.empty() ? "null" : json_string(result.reason));
}

std::string result_text(const CheckResult& result) {
  std::string text =
      fmt::format("{}: {}{}\n", to_string(result.verdict), counted(result.op_count, "operation"),
                  sim::checker::describe_unknown_outcomes(result));
  if (!result.reason.empty()) text += result.reason + "\n";
  return text;
}

// Describes an operation in words, for example: client 3 seq 7 added +5 to "hits" and got 17,
// between 1200 and 1890 ns
std::string describe_operation(const Operation& op) {
  const std::string counter = sim::checker::quoted(op.counter);
  const std::string bounds =
      op.lower || op.upper ? " within " + sim::checker::describe_bounds(op) : "";
  std::string act;
  if (op.kind == Operation::Kind::kGet) {
    act = op.status == Operation::Status::kOk ? fmt::format("read {} from {}", op.value, counter)
                                              : fmt::format("tried to read {}", counter);
  } else if (op.status == Operation::Status::kOk) {
    act = fmt::format("added {:+} to {}{} and got {}", op.delta, counter, bounds, op.value);
  } else {
    act = fmt::format("tried to add {:+} to {}{}", op.delta, counter, bounds);
  }
  switch (op.status) {
    case Operation::Status::kOk: break;
    case Operation::Status::kUnknown: act += " and never learned the outcome"; break;
    case Operation::Status::kFailed: act += " and definitely failed"; break;
    case Operation::Status::kRejected:
      act += op.reject_reason == Operation::RejectReason::kOverflow
                 ? " and was refused (64-bit overflow)"
                 : " and was refused (out of bounds)";
      break;
  }
  const bool open_ended = op.status == Operation::Status::kUnknown || !op.return_ns;
  const std::string when = open_ended
                               ? fmt::format("from {} ns on", op.invoke_ns)
                               : fmt::format("between {} and {} ns", op.invoke_ns, *op.return_ns);
  return fmt::format("  client {} seq {} {}, {}\n", op.client, op.sequence, act, when);
}

template <class Indexes>
std::string describe_operations(const History& history, const Indexes& indexes, size_t shown_max) {
  std::string text;
  const size_t shown_count = std::min(indexes.size(), shown_max);
  for (size_t i = 0; i < shown_count; ++i) text += describe_operation(history[indexes[i]]);
  if (indexes.size() > shown_count) {
    text += fmt::format("  ... and {} more\n", indexes.size() - shown_count);
  }
  return text;
}

std::string explanation_of_ok(const History& history, const CheckResult& result) {
  constexpr size_t kShownMax = 20;
  std::string text;
  if (result.linearization.empty()) {
    text += "there are no operations to put in order\n";
  } else {
    text += "one order of the operations that explains all answers, counter by counter:\n";
    text += describe_operations(history, result.linearization, kShownMax);
  }
  if (result.unknown_unused_count > 0) {
    text += fmt::format(
        "{} had an unknown outcome and did not have to take effect to explain the answers. Such an "
        "operation can hide an error of the same amount, for example an increment that was applied "
        "twice. The fewer there are, the more you can trust the verdict 'ok'.\n",
        counted(result.unknown_unused_count, "operation"));
  } else {
    text += "no increment with an unknown outcome is left over, so none can hide an error.\n";
  }
  return text;
}

std::string explanation(const History& history, const CheckResult& result,
                        const sim::CheckOptions& options) {
  constexpr size_t kShownMax = 50;
  if (result.verdict == Verdict::kOk) return explanation_of_ok(history, result);
  std::vector<size_t> culprits = result.culprits;
  std::stable_sort(culprits.begin(), culprits.end(),
                   [&](size_t a, size_t b) { return history[a].invoke_ns < history[b].invoke_ns; });
  std::string text;
  if (!culprits.empty()) {
    text += result.verdict == Verdict::kUnknown
                ? "the operations that the checker could not decide, sorted by start time:\n"
            : result.culprits_contradict
                ? "the operations whose answers cannot all be correct, whatever the others did, "
                  "sorted by start time:\n"
                : "the operations at which the violation shows up, sorted by start time:\n";
    text += describe_operations(history, culprits, kShownMax);
  }
  if (options.max_clock_error_ns > 0) {
    text += fmt::format(
        "each operation may have happened up to {} ns earlier or later than recorded "
        "(--max-clock-error)\n",
        options.max_clock_error_ns);
  }
  if (result.verdict == Verdict::kUnknown && !history.empty()) {
    text += fmt::format(
        "the checker gave up after visiting {} (the limits for each counter are --budget {} and "
        "--memory {}). Raising the limit that was reached may let it decide. A history with fewer "
        "unknown outcomes is also easier to check.\n",
        counted(result.states_visited, "search state"), options.budget, options.memory_bytes >> 20);
  }
  return text;
}

bool write_html(const CheckFlags& flags, const History& history, const CheckResult& result) {
  const std::string title = flags.file == "-" ? "standard input" : flags.file;
  std::ofstream file(flags.html, std::ios::binary);
  file << sim::check_html(history, result, flags.options, title);
  file.close();
  if (file) return true;
  fmt::print(stderr, "tallysim: --html {}: cannot be written\n", flags.html);
  return false;
}

// Creates a validator for decimal numbers from `low` to `high`. The conversion of CLI11 is too
// tolerant: it would interpret 010 as the octal number 8, and replace a number that is out of range
// with the nearest valid one.
template <class Integer>
CLI::Validator whole_number(Integer low, Integer high) {
  return CLI::Validator(
      [low, high](std::string& text) -> std::string {
        Integer number = 0;
        const char* end = text.data() + text.size();
        const auto [stop, code] = std::from_chars(text.data(), end, number);
        const size_t first_digit = text.rfind('-', 0) == 0 ? 1 : 0;
        const bool plain = text.size() == first_digit + 1 || text[first_digit] != '0';
        if (code == std::errc() && stop == end && plain && low <= number && number <= high) {
          return {};
        }
        return fmt::format("'{}': give a decimal number from {} to {}", text, low, high);
      },
      "");
}

}  // namespace

CLI::App& add_check_command(CLI::App& app, CheckFlags& flags) {
  CLI::App& command = *app.add_subcommand(
      "check", "Check whether a history of requests and answers is linearizable");
  command
      .add_option("history", flags.file,
                  "The file with the requests and answers, or - for standard input")
      ->required();
  command.add_flag("--json", flags.json, "Print JSON");
  command.add_flag("--explain", flags.explain,
                   "Also print the operations that explain the verdict");
  command.add_option("--initial", flags.options.initial, "The initial value of every counter")
      ->check(
          whole_number(std::numeric_limits<int64_t>::min(), std::numeric_limits<int64_t>::max()))
      ->capture_default_str();
  command
      .add_option("--max-clock-error", flags.options.max_clock_error_ns,
                  "How far the times in the history may be off, in nanoseconds")
      ->type_name("NS")
      ->check(whole_number(int64_t{0}, int64_t{1'000'000'000'000'000}));
  command
      .add_option("--budget", flags.options.budget,
                  "Give up on a counter after this many search steps")
      ->type_name("N")
      ->check(whole_number(uint64_t{0}, std::numeric_limits<uint64_t>::max()))
      ->capture_default_str();
  command
      .add_option("--memory", flags.memory_mb,
                  "Give up on a counter when its search needs more memory than this")
      ->type_name("MB")
      ->check(whole_number(uint64_t{1}, uint64_t{32'768}))
      ->capture_default_str();
  flags.job_count = std::max(1U, std::thread::hardware_concurrency());
  command.add_option("--jobs", flags.job_count, "How many counters to check in parallel")
      ->type_name("N")
      ->check(whole_number(1U, 1024U))
      ->capture_default_str();
  command
      .add_option("--html", flags.html,
                  "Write a web page that shows the verdict and a timeline of the operations")
      ->type_name("FILE");
  return command;
}

namespace {

int read_and_judge(const CheckFlags& flags) {
  History history;
  std::string error;
  Progress progress;
  if (!read_history(flags.file, progress, history, error)) {
    progress.wipe();
    fmt::print(stderr, "tallysim: {}\n", error);
    return kExitUsage;
  }
  sim::CheckOptions options = flags.options;
  options.memory_bytes = flags.memory_mb << 20;
  progress.start_judging(history.size());
  options.on_progress = [&](uint64_t op_count, uint64_t state_count) {
    progress.add_judged(op_count, state_count);
  };
  CheckResult result =
      sim::check_history(history, options, [&](size_t count, const sim::Task& task) {
        for_each_on_threads(flags.job_count, count, task);
      });
  if (history.empty()) {
    // An empty history would pass every check, but it probably means that the recording has failed.
    // So report "unknown" instead of success.
    result.verdict = Verdict::kUnknown;
    result.reason = "the history contains no operations, so there is nothing to judge";
  }
  progress.wipe();
  fmt::print("{}", flags.json ? result_json(result) : result_text(result));
  if (flags.explain) {
    // With --json, other programs read stdout, so the explanation for people goes to stderr.
    fmt::print(flags.json ? stderr : stdout, "{}", explanation(history, result, options));
  }
  if (!flags.html.empty() && !write_html(flags, history, result)) return kExitEnvironment;
  return check_exit_code(result.verdict);
}

}  // namespace

int check_command(const CheckFlags& flags) {
  try {
    return read_and_judge(flags);
  } catch (const std::bad_alloc&) {
    // The process is out of memory. Do not use fmt here, because it may allocate memory.
    std::fputs(
        "tallysim: out of memory; check only part of the history, check fewer counters in parallel "
        "(--jobs), or allow less memory per counter (--memory)\n",
        stderr);
    return kExitEnvironment;
  }
}

}  // namespace tally::tools
