#include "core/session/replicated_state.h"

#include <algorithm>
#include <utility>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "core/check.h"
#include "core/draw.h"
#include "core/machine_call.h"

namespace tally {
namespace {

// Checks whether the type of `entry` is known, and whether its data fits this type. Returns an
// error message, or an empty string if nothing is wrong.
std::string type_error(const Entry& entry) {
  const auto type = static_cast<unsigned>(entry.type);
  if (entry.type == EntryType::kMembers) {
    return Members::decode(entry.data.view()) ? "" : "its list of members cannot be decoded";
  }
  if (entry.type != EntryType::kNoop && entry.type != EntryType::kCommand) {
    return fmt::format("it has the unknown type {}", type);
  }
  const size_t size = entry.data.view().size();
  if ((size == 0) == (entry.type == EntryType::kNoop)) return {};
  return fmt::format("an entry of type {} cannot have {} bytes of data", type, size);
}

// Returns the commands in `entry`, one after the other.
std::string_view commands_in(const Entry& entry) {
  return entry.type == EntryType::kCommand ? entry.data.view() : std::string_view();
}

}  // namespace

std::string ReplicatedState::entry_error(const Entry& entry) const {
  if (std::string error = type_error(entry); !error.empty()) return error;
  std::string_view data = commands_in(entry);
  LogCommand command;
  while (!data.empty()) {
    if (!read_log_command(data, command)) return "a command cannot be decoded";
    if (command.command.empty()) continue;  // it is not for the state machine
    if (std::string error = machine_->command_error(command.command); !error.empty()) return error;
  }
  return {};
}

std::span<const Answer> ReplicatedState::apply(const Entry& entry, size_t command_count_max) {
  CHECK(entry.index == applied_index_ + 1, "applying entry {} after entry {}", entry.index.value(),
        applied_index_.value());
  const std::string error = type_error(entry);
  CHECK(error.empty(), "entry {}: {}", entry.index.value(), error);
  if (entry.type == EntryType::kMembers) members_ = *Members::decode(entry.data.view());
  const Position begin = std::exchange(paused_, {});
  std::string_view data = commands_in(entry).substr(begin.byte_count);
  machine_call = {.entry = entry.index};

  if (begin.byte_count == 0) advance_time(entry);
  size_t count = begin.answer_count;
  LogCommand command;
  while (!data.empty()) {
    if (count - begin.answer_count == command_count_max) {
      paused_ = {entry.data.size() - data.size(), count};
      machine_call = {};
      return {};
    }
    CHECK(read_log_command(data, command), "entry {}: command {} does not decode",
          entry.index.value(), count + 1);
    if (command.kind == LogCommand::Kind::kTick) {
      feature_level_ = std::max(feature_level_, command.feature_level);
      machine_->set_feature_level(feature_level_);
      continue;
    }
    if (command.kind == LogCommand::Kind::kSkipVersions) {
      machine_->skip_versions(command.wall_time_us);
      continue;
    }
    if (answers_.size() == count) answers_.emplace_back();
    Answer& answer = answers_[count++];
    machine_call.command = command.command;
    execute(command, entry.index, answer);
    history_hash_ = draw(history_hash_, static_cast<uint64_t>(answer.outcome), answer.reason,
                         XXH3_64bits(answer.reply.data(), answer.reply.size()));
  }
  machine_call = {};
  applied_index_ = entry.index;
  return {answers_.data(), count};
}

void ReplicatedState::advance_time(const Entry& entry) {
  // Use the entry's timestamp as the current time, but never let the time go backwards. (With a
  // correct leader, it never would.)
  const LogTime before = std::exchange(log_time_, std::max(log_time_, entry.log_time));
  // Time has advanced, so some sessions and idempotency keys may have expired. Handle that before
  // executing the commands.
  sessions_.set_time(log_time_);
  keys_.set_time(log_time_);
  machine_->pass_time(before, log_time_);
}

void ReplicatedState::execute(const LogCommand& command, LogIndex index, Answer& answer) {
  if (command.kind == LogCommand::Kind::kExecute) {
    sessions_.execute(command, index, *machine_, answer);
    return;
  }
  if (command.kind == LogCommand::Kind::kExecuteOnce) {
    keys_.execute(command, index, *machine_, answer);
    return;
  }
  answer = Answer{.index = index};
  if (command.kind == LogCommand::Kind::kCloseSession) {
    sessions_.close(command.session);
  } else if (!sessions_.open(SessionId(index.value(), command.session.secret), command)) {
    answer.outcome = Outcome::kRejected;
    answer.reason = Reason::kSessionsFull;
  }
}

bool ReplicatedState::has_room_for_reply(const LogCommand& request, uint64_t bytes_max) const {
  const uint64_t bytes = stored_reply_bytes();
  if (request.command.empty() || bytes < bytes_max - bytes_max / 10) return true;
  const bool has_key = request.kind == LogCommand::Kind::kExecuteOnce;
  if (has_key ? keys_.contains(request.key) : sessions_.has_answered(request)) return true;
  if (bytes >= bytes_max) return false;
  return request.command.size() <= kKeyedCommandBytesMax ||
         (!has_key && sessions_.confirmed_bytes(request) > 0);
}

uint64_t ReplicatedState::state_hash() const {
  return draw(log_time_.value(), sessions_.hash(), keys_.hash(), machine_->hash());
}

uint64_t ReplicatedState::snapshot_hash() const {
  const std::string members = members_.encode();
  const uint64_t hash = draw(state_hash(), applied_index_.value(), history_hash_,
                             XXH3_64bits(members.data(), members.size()));
  return feature_level_ == FeatureLevel::k1 ? hash
                                            : draw(hash, static_cast<uint64_t>(feature_level_));
}

}  // namespace tally
