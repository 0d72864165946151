#include "sim/checker/formats/jepsen_events.h"

#include <fmt/format.h>

#include <algorithm>
#include <unordered_map>
#include <utility>

#include "core/user_text.h"
#include "sim/checker/formats/jepsen_lines.h"
#include "sim/checker/objects/cell.h"

namespace tally::sim::checker {
namespace {

// A transaction is a list of steps, such as [[:r 1 nil] [:append 2 3]].
bool is_list_of_steps(const Datum* value) {
  if (value == nullptr || value->kind != Datum::Kind::kList || value->items.empty()) return false;
  return std::ranges::all_of(value->items, [](const Datum& step) {
    if (step.items.empty() || !step.items[0].is_name()) return false;
    const std::string_view verb = step_verb(step);
    if (step.items.size() != 3) return step.items.size() == 2 && verb == "r";
    return verb == "r" || verb == "w" || verb == "append" || verb == "read" || verb == "write";
  });
}

bool is_transaction(std::string_view function, const Datum* value) {
  return function == "txn" || function == "transfer" || is_list_of_steps(value);
}

class EventReader {
 public:
  EventReader(std::string_view text, const JepsenProgress& on_progress,
              const TransactionReader& read_transaction)
      : text_(without_byte_order_mark(text)),
        on_progress_(on_progress),
        read_transaction_(read_transaction) {}

  JepsenOps run() {
    const Format format = format_of(text_);
    result_.format = format == Format::kLog ? "text" : format == Format::kJson ? "JSON" : "EDN";
    if (format == Format::kOther) {
      fail(
          "this is not a history of Jepsen, whose events look like {:process 0, :type :invoke, "
          ":f :read, :value nil}");
    } else if (format == Format::kLog
                   ? read_log()
                   : read_maps(format == Format::kJson ? Syntax::kJson : Syntax::kEdn)) {
      choose_times();
      number_processes();
    }
    result_.last_offset = offset_;
    return std::move(result_);
  }

 private:
  using Kind = Datum::Kind;
  using Syntax = DatumReader::Syntax;
  using Format = JepsenFormat;

  // Until all numbers are known, the processes with names are counted from here.
  static constexpr uint64_t kFirstNamed = uint64_t{1} << 63;

  bool fail(std::string error) {
    result_.fail(line_, std::move(error));
    return false;
  }

  bool pass_over(std::string_view what) {
    std::vector<PassedOver>& all = result_.passed_over;
    auto found = std::ranges::find(all, what, &PassedOver::what);
    if (found == all.end()) found = all.insert(found, {.what = what, .first_line = line_});
    ++found->count;
    return true;
  }

  bool pass_nemesis() {
    ++event_count_;
    return pass_over("events of the nemesis");
  }

  void move_to(size_t offset) {
    const std::string_view passed = text_.substr(offset_, offset - offset_);
    for (size_t at = passed.find('\n'); at != passed.npos; at = passed.find('\n', at + 1)) ++line_;
    for (size_t at = passed.find('\r'); at != passed.npos; at = passed.find('\r', at + 1)) {
      if (passed.substr(at + 1, 1) != "\n") ++line_;
    }
    offset_ = offset;
  }

  bool read_maps(Syntax syntax) {
    DatumReader reader(text_, syntax);
    const char first = reader.peek().value_or(' ');
    const bool is_list = first == '[' || first == '(';
    const char closer = first == '[' ? ']' : ')';
    if (is_list) reader.skip_byte();
    Datum event;
    for (auto next = reader.peek(); next && !(is_list && next == closer); next = reader.peek()) {
      move_to(reader.offset());
      if (!reader.read(event)) return fail(reader.error());
      if (event.kind != Kind::kMap) {
        return fail(fmt::format("found {} in place of an event, which is a map",
                                excerpt(text_.substr(offset_, reader.offset() - offset_))));
      }
      if (!add(event)) return false;
    }
    if (!is_list) return true;
    if (!reader.peek()) return fail(fmt::format("a '{}' is missing; is the file cut off?", closer));
    reader.skip_byte();
    if (!reader.peek()) return true;
    move_to(reader.offset());
    return fail("unexpected text after the list of events");
  }

  // Jepsen's analysis repeats events. They lack the logger's prefix, or follow one of its headings.
  bool read_log() {
    bool has_logger = false;
    bool is_after_heading = false;
    int64_t analysis_line = 0;  // the first event that was taken for a repetition
    for (std::string_view rest = text_; !rest.empty();) {
      move_to(text_.size() - rest.size());
      const std::string_view text = take_line(rest);
      const LogLine line = classify_line(text);
      if (line.kind == LogLine::Kind::kHeading && !result_.ops.empty()) is_after_heading = true;
      if (line.kind == LogLine::Kind::kSimilar) {
        pass_over("lines that mention an operation, but are not laid out as an event");
      } else if (line.event.empty()) {
        if (!trimmed(text).empty()) pass_over("lines without an event");
      } else if (line.kind == LogLine::Kind::kColumns &&
                 is_nemesis(line.event.substr(0, line.event.find_first_of(" \t")))) {
        pass_nemesis();  // its value is often not EDN
      } else if (!line.has_prefix && (has_logger || is_after_heading)) {
        if (line_ == last_line_ + 1) {
          return fail(
              "this event has no logger's prefix, but the line before has one; remove all "
              "prefixes, or the lines that are not part of the history");
        }
        if (analysis_line == 0) analysis_line = line_;
        pass_over("events without a logger's prefix, taken for Jepsen's analysis");
      } else if (is_after_heading) {
        return fail("an event follows Jepsen's analysis; put each test into a file of its own");
      } else if (analysis_line != 0) {
        return fail(
            fmt::format("this event has a logger's prefix, but that of line {} has none; "
                        "remove the lines that are not part of the history",
                        analysis_line));
      } else if (line.kind != LogLine::Kind::kColumns && line.has_prefix && has_columns_) {
        pass_over("lines that mention an operation, but are not laid out as an event");
      } else {
        has_logger = line.has_prefix;
        if (!(line.kind == LogLine::Kind::kColumns ? add_columns(line.event) : add_map(line))) {
          return false;
        }
      }
    }
    return true;
  }

  bool add_map(const LogLine& line) {
    DatumReader reader(line.event,
                       line.kind == LogLine::Kind::kJson ? Syntax::kJson : Syntax::kEdn);
    for (Datum event; reader.peek();) {
      if (!reader.read(event)) return fail(reader.error());
      if (event.kind != Kind::kMap) return fail("unexpected text after the event");
      if (!add(event)) return false;
    }
    return true;
  }

  bool add_columns(std::string_view text) {
    has_columns_ = true;
    DatumReader reader(text, Syntax::kEdn);
    Datum event{.kind = Kind::kMap};
    for (const char* name : {"process", "type", "f", "value"}) {
      event.items.push_back({.kind = Kind::kKeyword, .text = name});
      if (!reader.read(event.items.emplace_back())) return fail(reader.error());
    }
    const std::string_view tail = text.substr(reader.offset());
    if (reader.peek()) {
      const std::string_view error = text.substr(reader.offset());
      if (classify_line(text.substr(text.find_first_of(" \t"))).kind == LogLine::Kind::kColumns &&
          error.find('"') == error.npos) {
        return fail("the line has more than one event; is a line break missing?");
      }
      event.items.push_back({.kind = Kind::kKeyword, .text = "error"});
      event.items.push_back({.kind = Kind::kAtom, .text = std::string(error)});
    }
    // Only :fail and :info need a fifth column. Elsewhere, it may be the rest of the value.
    const std::string_view type = name_of(event.items[3]);
    if (!trimmed(tail).empty() && (type == "invoke" || type == "ok")) {
      const bool has_tabs = text.find('\t') != text.npos;
      if (has_tabs && !trimmed(tail.substr(0, tail.find('\t'))).empty()) {
        return fail(fmt::format(
            "the value is followed by {}; put a string in quotes, and a list in brackets",
            excerpt(trimmed(tail))));
      }
      pass_over("text after the value of an :invoke or :ok");
    }
    return add(event);
  }

  static bool is_nemesis(std::string_view name) { return name.find("nemesis") != name.npos; }

  uint64_t number_of(const Datum& process) {
    const int64_t number = process.integer().value_or(-1);
    if (number >= 0) return static_cast<uint64_t>(number);
    const auto [found, is_new] =
        named_.try_emplace(process.canonical(), kFirstNamed + names_.size());
    if (is_new) names_.push_back(abridged(found->first));
    return found->second;
  }

  std::string shown(uint64_t process) const {
    return process < kFirstNamed ? std::to_string(process) : names_[process - kFirstNamed];
  }

  void number_processes() {
    uint64_t first_free = 0;
    for (const JepsenOp& op : result_.ops) {
      if (op.process < kFirstNamed) first_free = std::max(first_free, op.process + 1);
    }
    for (JepsenOp& op : result_.ops) {
      if (op.process >= kFirstNamed) op.process = op.process - kFirstNamed + first_free;
    }
    for (const std::string& name : names_) result_.process_names[first_free++] = name;
  }

  bool add(const Datum& event) {
    const Datum* process = event.find("process");
    if (process != nullptr && is_nemesis(process->text)) return pass_nemesis();
    JepsenOp::Moment moment{.line = line_, .event = event_count_++};
    if (on_progress_ && event_count_ % 1024 == 0)
      on_progress_(static_cast<uint64_t>(line_), offset_);
    if (result_.transaction_line == 0 && is_transaction(function_of(event), event.find("value"))) {
      result_.transaction_line = line_;
    }
    for (const std::string_view name : {"process", "type", "f"}) {
      if (event.find(name) == nullptr && (!read_transaction_ || name == "type"))
        return fail(fmt::format("the event has no :{}", name));
    }
    const uint64_t number = process != nullptr ? number_of(*process) : 0;
    const std::string_view type = name_of(*event.find("type"));
    if (type == "info" && !open_ops_.contains(number) &&
        !(read_transaction_ && is_list_of_steps(event.find("value")))) {
      return pass_over(":info events that complete no operation");
    }
    if (process == nullptr && !std::exchange(lacks_process_, true))
      result_.meanings.emplace_back("events without a :process belong to process 0");
    if (const Datum* time = event.find("time")) {
      if (!time->integer() && !read_transaction_) {
        return fail(fmt::format(":time is {}, not an integer that fits into 64 bits",
                                excerpt(time->canonical())));
      }
      moment.time = time->integer().value_or(-1);
      has_real_time_ |= moment.time != -1;
    } else {
      has_times_ = false;
    }
    if (line_ == last_line_) has_own_lines_ = false;
    last_line_ = line_;
    return type == "invoke" ? invoke(event, number, moment) : complete(event, number, moment);
  }

  // Some converters to JSON keep the colon of a keyword.
  static std::string_view name_of(const Datum& datum) {
    return std::string_view(datum.text).substr(datum.text.starts_with(':') ? 1 : 0);
  }

  static std::string_view function_of(const Datum& event) {
    const Datum* function = event.find("f");
    return function != nullptr ? name_of(*function) : "";
  }

  bool take_value(const Datum& event, size_t index) {
    static const Datum kNil;
    const Datum* found = event.find("value");
    const Datum& value = found != nullptr ? *found : kNil;
    JepsenOp& op = result_.ops[index];
    if (!read_transaction_) {
      (op.completed ? op.output : op.input) = value;
      return true;
    }
    const std::string error = read_transaction_(index, op, value);
    return error.empty() || fail(error);
  }

  bool invoke(const Datum& event, uint64_t process, const JepsenOp::Moment& moment) {
    const auto [open, is_new] = open_ops_.try_emplace(process, result_.ops.size());
    if (!is_new) {
      return fail(fmt::format("process {} invokes an operation while that of line {} is still open",
                              shown(process), result_.ops[open->second].invoked.line));
    }
    JepsenOp& op = result_.ops.emplace_back();
    op.process = process;
    op.function = function_of(event);
    if (const Datum* key = event.find("key")) op.key = *key;
    op.invoked = moment;
    return take_value(event, open->second);
  }

  bool complete(const Datum& event, uint64_t process, const JepsenOp::Moment& moment) {
    const std::string_view type = name_of(*event.find("type"));
    if (type != "ok" && type != "fail" && type != "info") {
      return fail(fmt::format(":type is {}; it must be :invoke, :ok, :fail or :info",
                              excerpt(event.find("type")->canonical())));
    }
    if (read_transaction_ && open_ops_.try_emplace(process, result_.ops.size()).second) {
      JepsenOp& op = result_.ops.emplace_back();
      op.process = process;
      op.has_invocation = false;
      op.invoked = moment;
    }
    const auto open = open_ops_.find(process);
    if (open == open_ops_.end()) {
      return fail(
          fmt::format("process {} completes an operation that it has not invoked", shown(process)));
    }
    const size_t index = open->second;
    JepsenOp& op = result_.ops[index];
    open_ops_.erase(open);
    if (!read_transaction_ && function_of(event) != op.function) {
      return fail(fmt::format("process {} completes {}, but invoked {} in line {}", shown(process),
                              excerpt(function_of(event)), excerpt(op.function), op.invoked.line));
    }
    using Outcome = JepsenOp::Outcome;
    op.outcome = type == "ok" ? Outcome::kOk : type == "fail" ? Outcome::kFail : Outcome::kInfo;
    if (const Datum* key = event.find("key")) {
      if (op.key && *op.key != *key) return fail(other_key_error(op, *key));
      op.key = *key;
    }
    using Reason = JepsenOp::Reason;
    if (const Datum* error = event.find("error")) {
      const bool is_mismatch = error->canonical().find("precondition-failed") != std::string::npos;
      op.reason = is_mismatch ? Reason::kPrecondition : Reason::kOther;
    }
    if (event.find("exception") != nullptr) op.reason = Reason::kOther;
    op.completed = moment;
    return take_value(event, index);
  }

  // Returns why the times cannot order the operations, or "".
  std::string flaw_of_times() const {
    std::unordered_map<uint64_t, int64_t> last_times;  // by process
    bool are_equal = true;
    for (const JepsenOp& op : result_.ops) {
      int64_t& last = last_times.try_emplace(op.process, INT64_MIN).first->second;
      for (const JepsenOp::Moment& moment : {op.invoked, op.completed.value_or(op.invoked)}) {
        if (moment.time == -1) return fmt::format("it is -1 or no integer in line {}", moment.line);
        if (moment.time < last) return fmt::format("it goes back in line {}", moment.line);
        last = moment.time;
        are_equal &= moment.time == result_.ops.front().invoked.time;
      }
    }
    return are_equal && !result_.ops.empty() ? "it is the same in all events" : "";
  }

  void choose_times() {
    if (const std::string flaw = read_transaction_ && has_times_ ? flaw_of_times() : "";
        !flaw.empty()) {
      result_.meanings.push_back(":time says nothing, because " + flaw);
      has_times_ = false;
    }
    has_times_ &= has_real_time_ || result_.ops.empty();
    std::unordered_map<uint64_t, int64_t> last_returns;  // by process
    if (!has_times_) result_.unit = has_own_lines_ ? TimeUnit::kLine : TimeUnit::kEvent;
    for (JepsenOp& op : result_.ops) {
      if (!has_times_) {
        op.invoked.time = has_own_lines_ ? op.invoked.line : op.invoked.event;
        if (op.completed)
          op.completed->time = has_own_lines_ ? op.completed->line : op.completed->event;
      } else if (op.completed && op.completed->time < op.invoked.time) {
        line_ = op.completed->line;
        fail(fmt::format("the operation returns at {}, before it is invoked at {} in line {}",
                         op.completed->time, op.invoked.time, op.invoked.line));
        return;
      }
      int64_t& last_return = last_returns.try_emplace(op.process, INT64_MIN).first->second;
      if (op.invoked.time < last_return) {
        return result_.fail(
            op.invoked.line,
            fmt::format("process {} invokes this operation at {}, before its last returned at {}",
                        shown(op.process), op.invoked.time, last_return));
      }
      if (op.completed) last_return = op.completed->time;
    }
  }

  const std::string_view text_;
  const JepsenProgress& on_progress_;
  const TransactionReader& read_transaction_;
  size_t offset_ = 0;  // where the current event begins
  int64_t line_ = 1;   // its line
  int64_t last_line_ = 0;
  int64_t event_count_ = 0;
  bool has_times_ = true;
  bool has_real_time_ = false;  // Jepsen writes -1 where it has none
  bool has_columns_ = false;
  bool lacks_process_ = false;
  std::unordered_map<std::string, uint64_t> named_;
  std::vector<std::string> names_;
  bool has_own_lines_ = true;                      // no two events begin on one line
  std::unordered_map<uint64_t, size_t> open_ops_;  // by process
  JepsenOps result_;
};

}  // namespace

JepsenOps read_jepsen_ops(std::string_view text, const JepsenProgress& on_progress,
                          const TransactionReader& read_transaction) {
  return EventReader(text, on_progress, read_transaction).run();
}

std::string_view step_verb(const Datum& step) {
  if (step.kind != Datum::Kind::kList || step.items.empty()) return {};
  const std::string_view verb = step.items[0].text;
  return verb.substr(verb.starts_with(':') ? 1 : 0);
}

std::string other_key_error(const JepsenOp& op, const Datum& answered_key) {
  return fmt::format("the answer is for the key {}, but line {} asked for the key {}",
                     excerpt(answered_key.canonical()), op.invoked.line,
                     excerpt(op.key->canonical()));
}

}  // namespace tally::sim::checker
