#include "sim/checker/jepsen_events.h"

#include <fmt/format.h>

#include <algorithm>
#include <unordered_map>
#include <utility>

#include "core/user_text.h"

namespace tally::sim {
namespace checker {
namespace {

using Kind = Datum::Kind;
using Syntax = DatumReader::Syntax;

bool is_blank(char c) { return c == ' ' || c == '\t'; }

// In a log, an event is the end of a line: "3  :ok  :read  4". Returns that part of `line`, or an
// empty text if it has no event.
std::string_view event_in(std::string_view line) {
  constexpr size_t kPrefixBytesMax = 400;
  const std::string_view start = line.substr(0, kPrefixBytesMax);
  std::string_view previous;
  for (size_t at = 0; at < start.size();) {
    size_t end = at;
    while (end < start.size() && !is_blank(start[end])) ++end;
    const std::string_view word = start.substr(at, end - at);
    at = end + 1;
    if (word.empty()) continue;
    if (word[0] == '{') break;  // a map, such as the results at the end of a log
    const bool is_type = word == ":invoke" || word == ":ok" || word == ":fail" || word == ":info";
    const bool follows_process =
        previous.starts_with(":nemesis") ||
        (!previous.empty() && previous.find_first_not_of("0123456789") == previous.npos);
    // A line that is laid out like an event must not be skipped because of a wrong type.
    const bool starts_line = previous.data() == line.data();
    const bool has_tabs = word.data() > line.data() && word.data()[-1] == '\t';
    const bool has_function = end + 1 < start.size() && start[end + 1] == ':';
    if (follows_process && (is_type || (has_function && (starts_line || has_tabs)))) {
      return line.substr(static_cast<size_t>(previous.data() - line.data()));
    }
    previous = word;
  }
  return {};
}

std::string_view take_line(std::string_view& rest) {
  const std::string_view line = rest.substr(0, rest.find('\n'));
  rest.remove_prefix(std::min(line.size() + 1, rest.size()));
  return line;
}

enum class Format : uint8_t { kOther, kEdn, kJson, kLog };

Format format_of(std::string_view text) {
  const std::string_view start = without_byte_order_mark(text).substr(0, kJepsenStartBytes);
  DatumReader reader(start, Syntax::kEdn);
  const bool is_list = reader.peek() == '[' || reader.peek() == '(';
  if (is_list) reader.skip_byte();
  if (is_list && (reader.peek() == ']' || reader.peek() == ')')) return Format::kEdn;
  if (reader.peek() == '{') {
    reader.skip_byte();
    if (reader.peek() != '"') return reader.peek() == ':' ? Format::kEdn : Format::kOther;
    // Tally's own format is JSON too.
    const size_t process = start.find("\"process\"");
    const size_t own = std::max(start.find("\"seq\""), start.find("\"status\""));
    const bool is_own = process == start.npos || own < start.find('\n', reader.offset());
    return is_list || !is_own ? Format::kJson : Format::kOther;
  }
  if (reader.peek() == '#') {  // a record, such as #jepsen.history.Op{...}
    const size_t end = start.find_first_of(" \n{", reader.offset());
    if (end != start.npos && end > reader.offset() + 1 && start.find('{', end) <= end + 1) {
      return Format::kEdn;
    }
  }
  for (std::string_view rest = start; !rest.empty();) {
    if (!event_in(take_line(rest)).empty()) return Format::kLog;
  }
  return is_list ? Format::kEdn : Format::kOther;
}

class EventReader {
 public:
  EventReader(std::string_view text, const JepsenProgress& on_progress)
      : text_(without_byte_order_mark(text)), on_progress_(on_progress) {}

  JepsenOps run() {
    const Format format = format_of(text_);
    if (format == Format::kOther) {
      fail(
          "this is not a history of Jepsen, whose events look like {:process 0, :type :invoke, "
          ":f :read, :value nil}");
    } else if (format == Format::kLog
                   ? read_log()
                   : read_maps(format == Format::kJson ? Syntax::kJson : Syntax::kEdn)) {
      choose_times();
    }
    return std::move(result_);
  }

 private:
  bool fail(std::string error) {
    result_.error = std::move(error);
    result_.error_line = line_;
    return false;
  }

  void move_to(size_t offset) {
    const std::string_view passed = text_.substr(offset_, offset - offset_);
    for (size_t at = passed.find('\n'); at != passed.npos; at = passed.find('\n', at + 1)) ++line_;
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

  bool read_log() {
    for (std::string_view rest = text_; !rest.empty();) {
      move_to(text_.size() - rest.size());
      const std::string_view text = event_in(take_line(rest));
      if (text.empty()) continue;
      if (text.starts_with(":nemesis")) {  // its value is often not EDN
        ++event_count_;
        continue;
      }
      DatumReader reader(text, Syntax::kEdn);
      Datum event{.kind = Kind::kMap};
      for (const char* name : {"process", "type", "f", "value"}) {
        event.items.push_back({.kind = Kind::kKeyword, .text = name});
        if (!reader.read(event.items.emplace_back())) return fail(reader.error());
      }
      if (reader.peek()) {
        event.items.push_back({.kind = Kind::kKeyword, .text = "error"});
        event.items.push_back(
            {.kind = Kind::kAtom, .text = std::string(text.substr(reader.offset()))});
      }
      if (!add(event)) return false;
    }
    return true;
  }

  bool add(const Datum& event) {
    JepsenOp::Moment moment{.line = line_, .event = event_count_++};
    if (on_progress_ && event_count_ % 1024 == 0)
      on_progress_(static_cast<uint64_t>(line_), offset_);
    for (const char* name : {"process", "type", "f"}) {
      const Datum* field = event.find(name);
      if (field == nullptr) return fail(fmt::format("the event has no :{}", name));
      if (name[0] == 'p' && field->is_name() && field->text.find("nemesis") != std::string::npos) {
        return true;
      }
    }
    const std::optional<int64_t> process = event.find("process")->integer();
    if (!process || *process < 0) {
      return fail(fmt::format(":process is {}; it must be a number from 0, or :nemesis",
                              excerpt(event.find("process")->canonical())));
    }
    if (const Datum* time = event.find("time")) {
      if (!time->integer()) {
        return fail(fmt::format(":time is {}, not an integer that fits into 64 bits",
                                excerpt(time->canonical())));
      }
      moment.time = *time->integer();
    } else {
      has_times_ = false;
    }
    if (line_ == last_line_) has_own_lines_ = false;
    last_line_ = line_;
    const auto number = static_cast<uint64_t>(*process);
    return name_of(*event.find("type")) == "invoke" ? invoke(event, number, moment)
                                                    : complete(event, number, moment);
  }

  // Some converters to JSON keep the colon of a keyword.
  static std::string_view name_of(const Datum& datum) {
    return std::string_view(datum.text).substr(datum.text.starts_with(':') ? 1 : 0);
  }

  bool invoke(const Datum& event, uint64_t process, const JepsenOp::Moment& moment) {
    const auto [open, is_new] = open_ops_.try_emplace(process, result_.ops.size());
    if (!is_new) {
      return fail(fmt::format("process {} invokes an operation while that of line {} is still open",
                              process, result_.ops[open->second].invoked.line));
    }
    JepsenOp& op = result_.ops.emplace_back();
    op.process = process;
    op.function = name_of(*event.find("f"));
    if (const Datum* key = event.find("key")) op.key = key_text(*key);
    if (const Datum* value = event.find("value")) op.input = *value;
    op.invoked = moment;
    return true;
  }

  bool complete(const Datum& event, uint64_t process, const JepsenOp::Moment& moment) {
    const std::string_view type = name_of(*event.find("type"));
    if (type != "ok" && type != "fail" && type != "info") {
      return fail(fmt::format(":type is {}; it must be :invoke, :ok, :fail or :info",
                              excerpt(event.find("type")->canonical())));
    }
    const auto open = open_ops_.find(process);
    if (open == open_ops_.end()) {
      return fail(
          fmt::format("process {} completes an operation that it has not invoked", process));
    }
    JepsenOp& op = result_.ops[open->second];
    open_ops_.erase(open);
    if (name_of(*event.find("f")) != op.function) {
      return fail(fmt::format("process {} completes {}, but invoked {} in line {}", process,
                              excerpt(name_of(*event.find("f"))), excerpt(op.function),
                              op.invoked.line));
    }
    using Outcome = JepsenOp::Outcome;
    op.outcome = type == "ok" ? Outcome::kOk : type == "fail" ? Outcome::kFail : Outcome::kInfo;
    if (const Datum* value = event.find("value")) op.output = *value;
    const Datum* error = event.find("error");
    op.has_error =
        event.find("exception") != nullptr ||
        (error != nullptr && error->canonical().find("precondition-failed") == std::string::npos);
    op.completed = moment;
    return true;
  }

  void choose_times() {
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
    }
  }

  const std::string_view text_;
  const JepsenProgress& on_progress_;
  size_t offset_ = 0;  // where the current event begins
  int64_t line_ = 1;   // its line
  int64_t last_line_ = 0;
  int64_t event_count_ = 0;
  bool has_times_ = true;
  bool has_own_lines_ = true;                      // no two events begin on one line
  std::unordered_map<uint64_t, size_t> open_ops_;  // by process
  JepsenOps result_;
};

}  // namespace

JepsenOps read_jepsen_ops(std::string_view text, const JepsenProgress& on_progress) {
  return EventReader(text, on_progress).run();
}

std::string key_text(const Datum& key) {
  return key.kind == Kind::kString ? key.text : key.canonical();
}

}  // namespace checker

bool is_jepsen_history(std::string_view start) {
  return checker::format_of(start) != checker::Format::kOther;
}

}  // namespace tally::sim
