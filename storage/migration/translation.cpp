#include "storage/migration/translation.h"

#include <google/protobuf/unknown_field_set.h>

#include <algorithm>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "core/counter/counters.h"
#include "core/counter/operations.h"
#include "core/draw.h"
#include "core/packed.h"
#include "core/session/log_command.h"

namespace tally::migration {
namespace {

// A protobuf message of a6ac1cb. Its fields are found by their numbers, so it needs no schema.
class OldMessage {
 public:
  // Clears `ok` if the bytes are no message, and later if a required field is missing.
  OldMessage(std::string_view bytes, bool& ok) : ok_(ok) {
    if (!fields_.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) ok_ = false;
  }

  std::optional<uint64_t> optional_number(int field) const {
    for (int i = 0; i < fields_.field_count(); ++i) {
      const Field& each = fields_.field(i);
      if (each.number() == field && each.type() == Field::TYPE_VARINT) return each.varint();
    }
    return {};
  }
  uint64_t number(int field) const { return required(optional_number(field)); }

  std::optional<int64_t> optional_signed_number(int field) const {
    const std::optional<uint64_t> zigzag = optional_number(field);
    if (!zigzag) return {};
    return static_cast<int64_t>((*zigzag >> 1) ^ (0 - (*zigzag & 1)));
  }
  int64_t signed_number(int field) const { return required(optional_signed_number(field)); }

  // Returns all texts or nested messages with this number.
  std::vector<std::string_view> all(int field) const {
    std::vector<std::string_view> found;
    for (int i = 0; i < fields_.field_count(); ++i) {
      const Field& each = fields_.field(i);
      if (each.number() != field || each.type() != Field::TYPE_LENGTH_DELIMITED) continue;
      found.emplace_back(each.length_delimited());
    }
    return found;
  }
  std::string_view counter_name(int field) const {
    const std::vector<std::string_view> found = all(field);
    if (found.size() == 1 && counter_name_error(found[0]).empty()) return found[0];
    ok_ = false;
    return "?";
  }

 private:
  using Field = google::protobuf::UnknownField;

  template <class Value>
  Value required(std::optional<Value> value) const {
    if (!value) ok_ = false;
    return value.value_or(0);
  }

  google::protobuf::UnknownFieldSet fields_;
  bool& ok_;
};

// The numbers of the fields in these messages.
enum PieceField : uint8_t { kStart = 1, kCounters, kSessions, kEnd };
enum StartField : uint8_t { kFormat = 1, kAppliedIndex, kLogTime };
enum CounterField : uint8_t { kCounterName = 1, kValue };
enum SessionField : uint8_t { kId = 1, kFirstOpen, kSessionTimeout, kExpiresAt, kAnswers };
enum AnswerField : uint8_t { kAnswerSequence = 1 };
enum EndField : uint8_t { kCounterCount = 1, kSessionCount };
enum CommandField : uint8_t { kOpen = 1, kIncrements, kClose };
enum OpenField : uint8_t { kTimeout = 1, kSessionCountMax };
enum CloseField : uint8_t { kClosedSession = 1 };
enum IncrementField : uint8_t { kName = 1, kDelta, kLower, kUpper, kSession, kSequence, kFirst };

// The sessions of a6ac1cb, as far as they decide which increments are executed.
class OldSessions {
 public:
  struct Session {
    uint64_t first_outstanding = 1;
    uint64_t timeout_ns = 0;
    LogTime expires_at = {};
    std::set<uint64_t> answered = {};
  };

  size_t size() const { return sessions_.size(); }
  LogTime now() const { return now_; }

  void advance_to(LogTime time) {
    now_ = std::max(now_, time);
    while (!deadlines_.empty() && deadlines_.begin()->first < now_) {
      close(deadlines_.begin()->second);
    }
  }

  void add(uint64_t id, Session session) {
    close(id);
    deadlines_.emplace(session.expires_at, id);
    sessions_.emplace(id, std::move(session));
  }

  void close(uint64_t id) {
    const auto found = sessions_.find(id);
    if (found == sessions_.end()) return;
    deadlines_.erase({found->second.expires_at, id});
    sessions_.erase(found);
  }

  // Uses the session for a request. Returns true if the request is to be executed.
  bool admit(uint64_t id, uint64_t sequence, uint64_t first_outstanding) {
    constexpr uint64_t kWindow = 64;
    const auto found = sessions_.find(id);
    if (found == sessions_.end()) return false;
    Session& session = found->second;
    deadlines_.erase({session.expires_at, id});
    session.expires_at = saturating_add(now_, session.timeout_ns);
    deadlines_.emplace(session.expires_at, id);
    const uint64_t first = std::max(session.first_outstanding, first_outstanding);
    session.first_outstanding = first;
    session.answered.erase(session.answered.begin(), session.answered.lower_bound(first));
    return sequence >= first && sequence - first < kWindow &&
           session.answered.insert(sequence).second;
  }

 private:
  LogTime now_;
  std::map<uint64_t, Session> sessions_;
  std::set<std::pair<LogTime, uint64_t>> deadlines_;
};

// Returns the pieces of a snapshot in format 4 of the state, which has only these counters.
std::vector<std::string> new_pieces(Counters& counters, LogIndex index, LogTime time) {
  constexpr uint64_t kStateFormat = 4;
  constexpr size_t kPieceBytes = size_t{64} << 10;
  enum ItemKind : uint8_t { kStartItem = 1, kMachineItem = 4, kEndItem = 5 };
  constexpr uint64_t kNothing = 0;  // the hash of no sessions, of no keys, and of no answers
  constexpr std::string_view kNoMembers{"\0\0", 2};

  std::string bytes;
  std::string item;
  const auto finish_item = [&](ItemKind kind) {
    put_number(item.size() + 1, bytes);
    put_number(kind, bytes);
    bytes += std::exchange(item, {});
  };
  for (const uint64_t number : {kStateFormat, index.value(), time.value(), kNothing}) {
    put_number(number, item);
  }
  finish_item(kStartItem);
  for (const auto source = counters.begin_snapshot(); source->read(item);) {
    if (!item.empty()) finish_item(kMachineItem);
  }
  const uint64_t state_hash = draw(time.value(), kNothing, kNothing, counters.hash());
  const uint64_t members_hash = XXH3_64bits(kNoMembers.data(), kNoMembers.size());
  put_number(draw(state_hash, index.value(), kNothing, members_hash), item);
  finish_item(kEndItem);

  std::vector<std::string> pieces;
  for (size_t at = 0; at < bytes.size(); at += kPieceBytes) {
    pieces.push_back(bytes.substr(at, kPieceBytes));
  }
  return pieces;
}

class Translator {
 public:
  bool ok() const { return ok_; }

  void translate_snapshot(NodeData& data) {
    Counters counters;
    bool is_complete = false;
    for (const std::string& bytes : data.pieces) {
      const OldMessage piece(bytes, ok_);
      for (const std::string_view each : piece.all(kStart)) {
        const OldMessage start(each, ok_);
        require(start.number(kFormat) == 1);
        require(start.number(kAppliedIndex) == data.snapshot_last.index.value());
        sessions_.advance_to(LogTime(start.number(kLogTime)));
      }
      for (const std::string_view each : piece.all(kCounters)) load_counter(each, counters);
      for (const std::string_view each : piece.all(kSessions)) load_session(each);
      for (const std::string_view each : piece.all(kEnd)) {
        const OldMessage end(each, ok_);
        is_complete = end.number(kCounterCount) == counters.counter_count();
        require(end.number(kSessionCount) == sessions_.size());
      }
    }
    require(is_complete);
    data.pieces = new_pieces(counters, data.snapshot_last.index, sessions_.now());
  }

  void translate_entry(Entry& entry) {
    sessions_.advance_to(entry.log_time);
    if (entry.type == EntryType::kNoop) return;
    require(entry.type == EntryType::kCommand);
    const OldMessage command(entry.data.view(), ok_);
    require(!command.all(kOpen).empty() || !command.all(kClose).empty() ||
            !command.all(kIncrements).empty());
    for (const std::string_view each : command.all(kOpen)) {
      const OldMessage open(each, ok_);
      if (sessions_.size() >= open.number(kSessionCountMax)) continue;
      const uint64_t timeout_ns = open.number(kTimeout);
      sessions_.add(
          entry.index.value(),
          {.timeout_ns = timeout_ns, .expires_at = saturating_add(sessions_.now(), timeout_ns)});
    }
    for (const std::string_view each : command.all(kClose)) {
      sessions_.close(OldMessage(each, ok_).number(kClosedSession));
    }
    const std::string data = new_commands(entry.index, admitted_increments(command));
    entry.type = data.empty() ? EntryType::kNoop : EntryType::kCommand;
    entry.data = Bytes(data);
  }

 private:
  void require(bool condition) { ok_ = ok_ && condition; }

  void load_counter(std::string_view bytes, Counters& counters) {
    const OldMessage counter(bytes, ok_);
    const std::string_view name = counter.counter_name(kCounterName);
    std::string command;
    std::string reply;
    append_operation({.name = name, .delta = counter.signed_number(kValue)}, command);
    require(counters.apply(LogTime(), command, reply));
  }

  void load_session(std::string_view bytes) {
    const OldMessage stored(bytes, ok_);
    OldSessions::Session session{.first_outstanding = stored.number(kFirstOpen),
                                 .timeout_ns = stored.number(kSessionTimeout),
                                 .expires_at = LogTime(stored.number(kExpiresAt))};
    for (const std::string_view answer : stored.all(kAnswers)) {
      session.answered.insert(OldMessage(answer, ok_).number(kAnswerSequence));
    }
    sessions_.add(stored.number(kId), std::move(session));
  }

  // Returns commands for the counters. The bounds stay in them, so they refuse what was refused.
  std::vector<std::string> admitted_increments(const OldMessage& command) {
    std::vector<std::string> commands;
    for (const std::string_view each : command.all(kIncrements)) {
      const OldMessage old(each, ok_);
      const uint64_t session = old.number(kSession);
      const uint64_t sequence = old.number(kSequence);
      if (!sessions_.admit(session, sequence, old.number(kFirst))) continue;
      if (commands.empty() || commands.back().size() > kCommandBytesMax / 2)
        commands.emplace_back();
      append_operation({.name = old.counter_name(kName),
                        .delta = old.signed_number(kDelta),
                        .lower = old.optional_signed_number(kLower),
                        .upper = old.optional_signed_number(kUpper)},
                       commands.back());
    }
    return commands;
  }

  static std::string new_commands(LogIndex index, const std::vector<std::string>& commands) {
    std::string data;
    if (commands.empty()) return data;
    LogCommand command;
    command.kind = LogCommand::Kind::kOpenSession;
    command.session = SessionId(index.value(), {});
    command.session_count_max = UINT64_MAX;
    append_log_command(command, data);
    command.kind = LogCommand::Kind::kExecute;
    for (const std::string& each : commands) {
      command.first_outstanding = ++command.sequence;
      command.command = each;
      append_log_command(command, data);
    }
    command.kind = LogCommand::Kind::kCloseSession;
    append_log_command(command, data);
    return data;
  }

  bool ok_ = true;
  OldSessions sessions_;
};

}  // namespace

bool translate(NodeData& data) {
  Translator translator;
  if (!data.pieces.empty()) translator.translate_snapshot(data);
  for (Entry& entry : data.entries) translator.translate_entry(entry);
  return translator.ok();
}

}  // namespace tally::migration
