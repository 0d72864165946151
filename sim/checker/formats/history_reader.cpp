#include "sim/checker/formats/history_reader.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <simdjson.h>

#include <algorithm>
#include <array>
#include <limits>
#include <unordered_map>

#include "core/counter/operations.h"
#include "core/user_text.h"

namespace tally::sim {
namespace {

namespace ondemand = simdjson::ondemand;

// The JSON fields of one line in a history file. They are listed roughly in the order in which
// write_history_line() writes them.
enum Field : unsigned {
  kClient,
  kSeq,
  kOp,
  kCounter,
  kDelta,
  kInvoke,
  kReturn,
  kStatus,
  kValue,
  kReason,
  kLower,
  kUpper,
  kFieldCount
};
constexpr std::array<std::string_view, kFieldCount> kFieldNames = {
    "client", "seq",    "op",    "counter", "delta", "invoke",
    "return", "status", "value", "reason",  "lower", "upper"};

constexpr unsigned bit(Field field) { return 1u << field; }
// The fields that every line must have.
constexpr unsigned kRequiredFields = bit(kClient) | bit(kSeq) | bit(kOp) | bit(kCounter) |
                                     bit(kInvoke) | bit(kReturn) | bit(kStatus);

// Returns the field with the name `key`, or kFieldCount if there is none. `guess` is the field that
// the caller expects. It is tried first, which usually saves a search, because most lines list
// their fields in the same order.
Field field_named(std::string_view key, unsigned guess) {
  if (guess < kFieldCount && kFieldNames[guess] == key) return static_cast<Field>(guess);
  for (unsigned field = 0; field < kFieldCount; ++field) {
    if (kFieldNames[field] == key) return static_cast<Field>(field);
  }
  return kFieldCount;
}

// Quotes a part of the file for an error message. The result is on one line, contains only
// printable characters, and is cut off if it is too long.
std::string ascii_excerpt(std::string_view text) {
  constexpr size_t kShownBytesMax = 40;
  while (!text.empty() && static_cast<uint8_t>(text.back()) <= ' ') text.remove_suffix(1);
  std::string shown;
  for (const char c : text.substr(0, kShownBytesMax)) {
    shown += static_cast<uint8_t>(c) < ' ' || static_cast<uint8_t>(c) >= 0x7f ? '?' : c;
  }
  return fmt::format("`{}`{}", shown, text.size() > kShownBytesMax ? "..." : "");
}

// Parses one JSON line of the input file into an Operation. The member functions return an error
// message, or an empty string on success.
class LineReader {
 public:
  // Parses `line` into `operation`. Returns an error message, or an empty string on success.
  // REQUIRES: the line is followed by simdjson::SIMDJSON_PADDING bytes of readable memory, because
  // simdjson reads beyond the end of the line. Their content does not matter.
  std::string read(std::string_view line, Operation& operation) {
    if (line.size() > kHistoryLineBytesMax) {
      const std::string binary = encoding_error(line);
      return !binary.empty() ? binary
                             : "the line is longer than 1 MB; write one operation per line";
    }
    if (line.empty()) return "found a comma too many";
    operation_ = &operation;
    ondemand::document document;
    ondemand::object object;
    const simdjson::error_code begun =
        parser_.iterate(line.data(), line.size(), line.size() + simdjson::SIMDJSON_PADDING)
            .get(document);
    if (begun == simdjson::MEMALLOC) return "there is not enough memory to read this line";
    if (begun != simdjson::SUCCESS || document.get_object().get(object)) {
      const std::string binary = encoding_error(line);
      if (!binary.empty()) return binary;
      return fmt::format(
          "found {}, which is not a complete JSON object; expected one operation per line, such as "
          "{{\"client\":1,\"seq\":7,...}}",
          ascii_excerpt(line));
    }
    seen_ = 0;
    unsigned named = 0;  // like seen_, but with the fields that are null
    unsigned guess = 0;
    for (auto item : object) {
      ondemand::field field;
      std::string_view key;
      if (std::move(item).get(field) || field.unescaped_key().get(key)) return broken_json();
      const Field name = field_named(key, guess);
      if (name == kFieldCount)
        return fmt::format("unknown field {}; remove it", ascii_excerpt(key));
      if ((named & bit(name)) != 0) {
        return fmt::format("field \"{}\" appears twice; remove one of them", key);
      }
      named |= bit(name);
      guess = name + 1;
      if ((kRequiredFields & bit(name)) == 0 && is_null(field.value())) continue;
      seen_ |= bit(name);
      std::string wrong = read_field(name, field.value());
      if (!wrong.empty()) return wrong;
    }
    if (document.current_location().error() != simdjson::OUT_OF_BOUNDS) {
      return "unexpected text after the JSON object; write one operation per line, or commas "
             "between those of an array";
    }
    operation.has_value = operation.status != Operation::Status::kOk || (seen_ & bit(kValue)) != 0;
    return check_operation();
  }

 private:
  // If the line is obviously not UTF-8 text, returns a description of what is wrong with it.
  // Otherwise returns an empty string.
  static std::string encoding_error(std::string_view line) {
    if (line.rfind("\xff\xfe", 0) == 0 || line.rfind("\xfe\xff", 0) == 0) {
      return "the file is encoded in UTF-16; save it as UTF-8";
    }
    const size_t nul = line.find('\0');
    if (nul == line.npos) return {};
    return fmt::format(
        "byte {} of the line is a NUL byte; the file is damaged, or is not UTF-8 text", nul + 1);
  }

  static bool is_null(ondemand::value value) {
    const std::string_view token = value.raw_json_token();
    return token.starts_with("null") && token.find_first_not_of(" \t\r\n", 4) == token.npos;
  }

  static std::string broken_json() {
    return "not valid JSON; the line may be truncated or damaged";
  }

  // Returns the JSON value as it is written in the file, in quotes, for use in an error message.
  static std::string value_excerpt(ondemand::value value) {
    return ascii_excerpt(value.raw_json_token());
  }

  template <class Integer>
  static std::string read_integer(Field name, ondemand::value value, Integer& out) {
    if (!value.get(out)) return {};
    return fmt::format("\"{}\" is {}, not {} integer that fits into {} bits", kFieldNames[name],
                       value_excerpt(value), std::is_unsigned_v<Integer> ? "a non-negative" : "an",
                       8 * sizeof(Integer));
  }

  // Reads a string that must be one of `words`, and sets `out` to the matching enum value: words[0]
  // gives `first`, words[1] gives the next value of the enum, and so on. Returns an error message,
  // or an empty string on success.
  template <class Enum, size_t kCount>
  static std::string read_word(Field name, ondemand::value value,
                               const std::array<std::string_view, kCount>& words, Enum first,
                               Enum& out) {
    std::string_view word;
    if (!value.get_string().get(word)) {
      for (size_t i = 0; i < kCount; ++i) {
        if (words[i] != word) continue;
        out = static_cast<Enum>(static_cast<size_t>(first) + i);
        return {};
      }
    }
    return fmt::format("\"{}\" is {}; it must be one of: {}", kFieldNames[name],
                       value_excerpt(value), fmt::join(words, ", "));
  }

  std::string read_return(ondemand::value value) {
    bool null = false;
    if (value.is_null().get(null)) {
      return fmt::format("\"return\" is {}; it must be an integer or null", value_excerpt(value));
    }
    if (null) {
      operation_->return_ns.reset();
      return {};
    }
    return read_integer(kReturn, value, operation_->return_ns.emplace());
  }

  std::string read_counter(ondemand::value value) {
    std::string_view name;
    if (value.get_string().get(name)) {
      return fmt::format("\"counter\" is {}, not a valid UTF-8 string", value_excerpt(value));
    }
    operation_->counter = name;
    return counter_name_error(name);
  }

  std::string read_field(Field name, ondemand::value value) {
    Operation& operation = *operation_;
    switch (name) {
      case kClient: return read_integer(name, value, operation.client);
      case kSeq: return read_integer(name, value, operation.sequence);
      case kOp: return read_word(name, value, kOps, Operation::Kind::kAdd, operation.kind);
      case kCounter: return read_counter(value);
      case kDelta: return read_integer(name, value, operation.delta);
      case kInvoke: return read_integer(name, value, operation.invoke_ns);
      case kReturn: return read_return(value);
      case kStatus:
        return read_word(name, value, kStatuses, Operation::Status::kOk, operation.status);
      case kValue: return read_integer(name, value, operation.value);
      case kReason:
        return read_word(name, value, kReasons, Operation::RejectReason::kBounds,
                         operation.reject_reason);
      case kLower: return read_integer(name, value, operation.lower.emplace());
      case kUpper: return read_integer(name, value, operation.upper.emplace());
      case kFieldCount: break;
    }
    return "unknown field";
  }

  // Returns an error message if a required field is missing or a forbidden field is present. The
  // message refers to the operation as `where`.
  std::string check_field(Field field, bool required, bool allowed, std::string_view where) const {
    const bool seen = (seen_ & bit(field)) != 0;
    if (required && !seen) {
      return fmt::format("\"{}\" is missing; {} needs it", kFieldNames[field], where);
    }
    if (!allowed && seen) {
      return fmt::format("\"{}\" is not allowed with {}; remove it", kFieldNames[field], where);
    }
    return {};
  }

  // Returns an error message if the fields of the operation do not fit together, and otherwise an
  // empty string. For example, only an "add" may have a "delta".
  // REQUIRES: all fields of the operation have been read.
  std::string check_operation() const {
    if ((seen_ & kRequiredFields) != kRequiredFields) {
      for (unsigned field = 0; field < kFieldCount; ++field) {
        const unsigned field_bit = bit(static_cast<Field>(field));
        if ((kRequiredFields & ~seen_ & field_bit) != 0) {
          return fmt::format("\"{}\" is missing; every operation needs it", kFieldNames[field]);
        }
      }
    }
    const Operation& operation = *operation_;
    const bool add = operation.kind == Operation::Kind::kAdd;
    const std::string_view op = add ? "an \"add\"" : "a \"get\"";
    const bool ok = operation.status == Operation::Status::kOk;
    const bool rejected = operation.status == Operation::Status::kRejected;
    const std::string_view status = kStatusTexts[static_cast<size_t>(operation.status)];
    std::string wrong = check_field(kDelta, add, add, op);
    if (wrong.empty()) wrong = check_field(kLower, false, add, op);
    if (wrong.empty()) wrong = check_field(kUpper, false, add, op);
    if (wrong.empty()) wrong = check_field(kValue, ok && !add, ok, status);
    if (wrong.empty()) wrong = check_field(kReason, rejected, rejected, status);
    if (!wrong.empty()) return wrong;
    if (rejected && !add) {
      return "a \"get\" is never rejected; if it was not executed, use status \"failed\"";
    }
    if (operation.reject_reason == Operation::RejectReason::kBounds && !operation.lower &&
        !operation.upper) {
      return "\"reason\" is \"bounds\", but the operation has no bounds; add the request's "
             "\"lower\" or \"upper\"";
    }
    if (!operation.return_ns) {
      if (!ok && !rejected) return {};
      return fmt::format(
          "\"return\" is null, which is not allowed with {}; give the time of the answer", status);
    }
    if (*operation.return_ns < operation.invoke_ns) {
      return fmt::format(
          "the operation returns at {}, before it is invoked at {}; both times must come from the "
          "same monotonic clock",
          *operation.return_ns, operation.invoke_ns);
    }
    return {};
  }

  static constexpr std::array<std::string_view, 2> kOps = {"add", "get"};
  static constexpr std::array<std::string_view, 4> kStatuses = {"ok", "unknown", "rejected",
                                                                "failed"};
  static constexpr std::array<std::string_view, 4> kStatusTexts = {
      "status \"ok\"", "status \"unknown\"", "status \"rejected\"", "status \"failed\""};
  static constexpr std::array<std::string_view, 2> kReasons = {"bounds", "overflow"};

  ondemand::parser parser_;
  Operation* operation_ = nullptr;  // the operation that is being read
  unsigned seen_ = 0;               // one bit for each field that this line has had so far
};

// Splits a text into its lines, and skips empty ones.
class LineSplitter {
 public:
  explicit LineSplitter(std::string_view text) : rest_(text) {}

  bool next(std::string_view& line) {
    while (!rest_.empty()) {
      // Lines end with LF, CR or both. A file with only CR is searched for LF just once.
      if (to_feed_.empty()) to_feed_ = rest_.substr(0, rest_.find('\n'));
      line = to_feed_.substr(0, to_feed_.find('\r'));
      const size_t taken = line.size() + (rest_.substr(line.size(), 2) == "\r\n" ? 2 : 1);
      rest_.remove_prefix(std::min(taken, rest_.size()));
      to_feed_.remove_prefix(std::min(taken, to_feed_.size()));
      ++line_number_;
      // Files that were joined can have a byte order mark on any line.
      if (line.starts_with("\xef\xbb\xbf")) line.remove_prefix(3);
      if (line.find_first_not_of(" \t\r") != std::string_view::npos) return true;
    }
    return false;
  }
  uint64_t line_number() const { return line_number_; }

 private:
  std::string_view rest_;
  std::string_view to_feed_;  // the part of rest_ before the next LF, if known
  // The number of the line that next() returned last, counted from 1.
  uint64_t line_number_ = 0;
};

// Returns the number of lines in `text`, including empty ones, so that the caller can reserve
// memory for the operations.
size_t count_lines(std::string_view text) {
  size_t count = 1;
  // Use find() because it is faster than std::count, which would take up 10% of the total time
  // spent reading a history.
  for (size_t at = text.find('\n'); at != text.npos; at = text.find('\n', at + 1)) ++count;
  return count;
}

constexpr std::string_view kWhiteSpace = " \t\r\n";

// Returns the position of the ',' or ']' that ends the element of an array at `at`, or npos.
size_t end_of_element(std::string_view text, size_t at) {
  bool is_in_string = false;
  for (size_t depth = 0; at < text.size(); ++at) {
    const char c = text[at];
    if (is_in_string && c == '\\') ++at;
    if (c == '"') is_in_string = !is_in_string;
    if (is_in_string) continue;
    if (depth == 0 && (c == ',' || c == ']')) return at;
    if (c == '{' || c == '[') ++depth;
    if (depth > 0 && (c == '}' || c == ']')) --depth;
  }
  return text.npos;
}

// Calls `visit` with the text of each element of an array, as long as it returns true. `line` is
// where the latest one begins. Returns false if the array does not end with the text. Unlike
// simdjson, this needs neither memory nor the end of the text.
template <class Visit>
bool for_each_element(std::string_view text, uint64_t& line, Visit visit) {
  line = 1;
  size_t counted = 0;
  const auto go_to = [&](size_t place) {
    for (; counted < place; ++counted)
      line += text[counted] == '\n' || (text[counted] == '\r' && text[counted + 1] != '\n') ? 1 : 0;
  };
  size_t end = text.find('[');
  while (text[end] != ']') {
    const size_t begin = text.find_first_not_of(kWhiteSpace, end + 1);
    if (begin == text.npos) return false;
    go_to(begin);
    const bool is_empty = text[end] == '[' && text[begin] == ']';
    end = end_of_element(text, begin);
    const std::string_view element = text.substr(begin, end - begin);
    if (end == text.npos && element.starts_with('{')) return false;
    if (!is_empty && !visit(element)) return true;
    if (end == text.npos) return false;
  }
  const size_t more = text.find_first_not_of(kWhiteSpace, end + 1);
  if (more != text.npos) go_to(more);
  return more == text.npos;
}

// The same for a history in either form. Each operation is followed by simdjson's padding.
template <class Visit>
bool for_each_operation(std::string_view text, uint64_t& line, Visit visit) {
  std::string padded;  // for the last operations
  const auto visit_padded = [&](std::string_view operation) {
    if (static_cast<size_t>(text.end() - operation.end()) >= simdjson::SIMDJSON_PADDING)
      return visit(operation);
    padded.assign(operation).append(simdjson::SIMDJSON_PADDING, ' ');
    return visit(std::string_view(padded).substr(0, operation.size()));
  };
  if (is_json_array(text)) return for_each_element(text, line, visit_padded);
  LineSplitter splitter(text);
  for (std::string_view operation; splitter.next(operation);) {
    line = splitter.line_number();
    if (!visit_padded(operation)) break;
  }
  return true;
}

// Returns the number of the line in `text` at which the operation history[position] begins. This
// function is used only for error messages, because it is slow: it searches from the beginning of
// the text.
uint64_t line_of(std::string_view text, size_t position) {
  uint64_t line = 0;
  for_each_operation(text, line, [&](std::string_view) { return position-- > 0; });
  return line;
}

// Quickly checks that each client finished one operation before it began the next, and that its
// sequence numbers increase.
class LaneOrderChecker {
 public:
  void add(const Operation& operation) {
    const auto [found, fresh] = lanes_.try_emplace(operation.client);
    Lane& lane = found->second;
    if (!fresh) {
      // A client must not start an operation before its previous one has returned.
      const bool too_early = !lane.return_ns || operation.invoke_ns < *lane.return_ns;
      // Each operation must have a higher sequence number than the client's previous one.
      if (too_early || operation.sequence <= lane.sequence) in_order_ = false;
    }
    lane = {operation.sequence, operation.return_ns};
  }
  // Returns true if the file lists each client's operations in order, without overlaps. False does
  // not prove an error, because the file may just be unsorted.
  bool in_order() const { return in_order_; }

 private:
  // What we remember about each client: the sequence number of its latest operation, and when that
  // operation returned (nullopt if it never did).
  struct Lane {
    uint64_t sequence = 0;
    std::optional<int64_t> return_ns;
  };
  std::unordered_map<uint64_t, Lane> lanes_;
  bool in_order_ = true;
};

// Two operations of one client that contradict each other.
struct Conflict {
  // The positions in the history of the two operations that contradict each other. The error
  // message about this conflict points to the line of `second`, and also mentions the line of
  // `first`.
  size_t first = 0;
  size_t second = 0;
  std::string reason;  // empty if there is no conflict

  // Returns the position of the operation that comes later in the file.
  size_t last() const { return std::max(first, second); }
};

// Returns the positions of all operations in `history`, sorted by key(operation). Operations with
// equal keys stay in the order of the history.
template <class Key>
std::vector<size_t> sorted_positions(const History& history, Key key) {
  std::vector<size_t> positions(history.size());
  for (size_t i = 0; i < positions.size(); ++i) positions[i] = i;
  std::sort(positions.begin(), positions.end(), [&](size_t a, size_t b) {
    const auto key_a = key(history[a]);
    const auto key_b = key(history[b]);
    return key_a != key_b ? key_a < key_b : a < b;
  });
  return positions;
}

// Finds two operations of one client with the same sequence number. If there are several such
// pairs, returns the one whose second operation comes first in the file.
Conflict find_duplicate(const History& history) {
  const auto positions = sorted_positions(
      history, [](const Operation& op) { return std::pair(op.client, op.sequence); });
  Conflict found;
  for (size_t i = 1; i < positions.size(); ++i) {
    const Operation& a = history[positions[i - 1]];
    const Operation& b = history[positions[i]];
    if (a.client != b.client || a.sequence != b.sequence) continue;
    if (!found.reason.empty() && found.second < positions[i]) continue;
    found = {positions[i - 1], positions[i],
             fmt::format("client {} uses sequence number {} twice; write only one line per "
                         "operation, even if it was retried",
                         b.client, b.sequence)};
  }
  return found;
}

// Describes how the operations `a` and `b` of one client overlap.
// REQUIRES: `a` was invoked first.
std::string overlap_reason(const Operation& a, const Operation& b) {
  if (!a.return_ns) {
    return fmt::format(
        "client {} starts operation {} after operation {}, which never returned; use a new client "
        "number for the operations that follow it",
        b.client, b.sequence, a.sequence);
  }
  return fmt::format(
      "client {} has two operations in progress at once: operation {} is invoked at {}, before "
      "operation {} returns at {}; give concurrent operations different client numbers",
      b.client, b.sequence, b.invoke_ns, a.sequence, *a.return_ns);
}

// Looks for two operations of the same client that overlap in time. If there are several such
// pairs, it returns one that is early in the file, though not always the earliest.
Conflict find_overlap(const History& history) {
  const auto positions = sorted_positions(history, [](const Operation& op) {
    return std::tuple(op.client, op.invoke_ns,
                      op.return_ns.value_or(std::numeric_limits<int64_t>::max()));
  });
  auto end_of = [&](size_t position) {
    return history[position].return_ns.value_or(std::numeric_limits<int64_t>::max());
  };
  Conflict found;
  // The index of the operation that ends last, among the current client's operations visited so
  // far.
  size_t last_to_end = 0;
  // Visit each client's operations in order of start time, and check that each starts only after
  // all earlier ones have ended.
  for (const size_t position : positions) {
    const Operation& a = history[last_to_end];
    const Operation& b = history[position];
    if (position == positions.front() || a.client != b.client) {
      last_to_end = position;
      continue;
    }
    // Check whether the client started a new operation (`b`) while it was still waiting for an
    // earlier one (`a`) to return.
    const bool overlap = !a.return_ns || b.invoke_ns < *a.return_ns;
    if (overlap && (found.reason.empty() || std::max(last_to_end, position) < found.last())) {
      found = {last_to_end, position, overlap_reason(a, b)};
    }
    if (end_of(position) >= end_of(last_to_end)) last_to_end = position;
  }
  return found;
}

// Looks for two operations of one client that share a sequence number or overlap in time. If it
// finds several conflicts, it returns the earliest in the file.
Conflict find_conflict(const History& history) {
  const Conflict duplicate = find_duplicate(history);
  const Conflict overlap = find_overlap(history);
  if (overlap.reason.empty()) return duplicate;
  if (duplicate.reason.empty()) return overlap;
  return duplicate.last() <= overlap.last() ? duplicate : overlap;
}

}  // namespace

bool is_json_array(std::string_view start) {
  start = without_byte_order_mark(start);
  const size_t first = start.find_first_not_of(" \t\r\n");
  return first != start.npos && start[first] == '[';
}

bool has_bad_operation(std::string_view start) {
  LineReader reader;
  bool is_bad = false;
  uint64_t line = 0;
  for_each_operation(start, line, [&](std::string_view text) {
    Operation operation;
    is_bad = !reader.read(text, operation).empty();
    return !is_bad;
  });
  return is_bad;
}

HistorySource source_of_history(std::string_view text) {
  HistorySource source;
  uint64_t line = 0;
  for_each_operation(text, line, [&](std::string_view) {
    source.lines.push_back({static_cast<int64_t>(line), static_cast<int64_t>(line)});
    return true;
  });
  return source;
}

bool parse_history(std::string_view text, std::string_view file_name, History& out,
                   std::string& error) {
  out.clear();
  constexpr size_t kLineBytesMin = 64;  // so that empty lines reserve no memory
  out.reserve(std::min(count_lines(text), text.size() / kLineBytesMin + 1));
  LineReader reader;
  LaneOrderChecker watch;
  uint64_t line = 0;
  error.clear();
  const bool is_whole = for_each_operation(text, line, [&](std::string_view operation) {
    error = reader.read(operation, out.emplace_back());
    error.empty() ? watch.add(out.back()) : out.pop_back();
    return error.empty();
  });
  if (!error.empty() && is_json_array(text))
    error += fmt::format(" (element {} of the array)", out.size() + 1);
  if (!is_whole)
    error = "from here on, the array is not valid JSON; it may be truncated or damaged";
  if (!error.empty()) error = fmt::format("{}:{}: {}", file_name, line, error);
  // In the common case, each client's operations are listed in order, with no overlaps or
  // duplicates. The slow check for overlaps and duplicates below is then unnecessary.
  if (watch.in_order()) return error.empty();
  // The user should see the first error in the file. Suppose that parsing stopped because line 50
  // is invalid. Lines 1 to 49 may still contain two operations that conflict, so check for that,
  // and report the conflict instead if there is one.
  const Conflict conflict = find_conflict(out);
  if (conflict.reason.empty()) return error.empty();
  error = fmt::format("{}:{}: {} (see line {})", file_name, line_of(text, conflict.second),
                      conflict.reason, line_of(text, conflict.first));
  return false;
}

}  // namespace tally::sim
