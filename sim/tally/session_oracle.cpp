#include "sim/tally/session_oracle.h"

#define XXH_INLINE_ALL
#include <fmt/format.h>
#include <xxhash.h>

#include <algorithm>
#include <map>
#include <string>
#include <string_view>
#include <utility>

#include "core/draw.h"
#include "core/session/log_command.h"
#include "sim/raft/raft_oracles.h"

namespace tally::sim {
namespace {

std::optional<uint64_t> hash_of_command(std::string_view command) {
  if (command.empty()) return std::nullopt;
  return XXH3_64bits(command.data(), command.size());
}

// Says which entries have used the key that is most likely to be miscounted: the last one that was
// used again, or else the last one.
std::string suspect_key_text(const Log& log, LogIndex last) {
  std::map<Bits128, LogIndex> uses;
  std::string single;
  std::string repeated;
  for (LogIndex index = log.base_index() + 1; index <= last; ++index) {
    if (log.at(index).type != EntryType::kCommand) continue;
    std::string_view data = log.at(index).data.view();
    for (LogCommand command; !data.empty() && read_log_command(data, command); command = {}) {
      if (command.kind != LogCommand::Kind::kExecuteOnce) continue;
      const LogIndex earlier = std::exchange(uses[command.key], index);
      single =
          fmt::format("; key {:04x} was used in entry {}", command.key.high >> 48, index.value());
      if (earlier != LogIndex(0)) {
        repeated = fmt::format("{}, and before in entry {}", single, earlier.value());
      }
    }
  }
  return repeated.empty() ? single : repeated;
}

}  // namespace

uint64_t SessionOracle::print_of(const LogCommand& command) {
  return draw(static_cast<uint64_t>(command.kind), command.session.number,
              command.session.secret.low, command.sequence, command.key.low,
              hash_of_command(command.command).value_or(0));
}

SessionOracle::Use SessionOracle::use_by(const LogCommand& command) const {
  return hash_of_command(machine_ != nullptr ? machine_->essence_of(command.command)
                                             : command.command);
}

// Decides a command whose number or key has had the use `first`, perhaps by the command itself.
Reason SessionOracle::decide_by_first_use(const LogCommand& command, Use first) const {
  if (!first) return Reason::kNeverApplied;
  return use_by(command).value_or(*first) == *first ? Reason::kNone : Reason::kOtherCommand;
}

bool SessionOracle::decides(LogIndex after, LogIndex last, uint64_t print, Reason reason) const {
  return std::any_of(
      std::ranges::upper_bound(decisions_, after, {}, &Decision::index),
      std::ranges::upper_bound(decisions_, last, {}, &Decision::index),
      [&](const Decision& one) { return one.print == print && one.reason == reason; });
}

void SessionOracle::after_apply(const Node& node, RaftOracles& oracles) {
  const ReplicatedState& state = node.state();
  const Log& log = node.raft().log();
  const uint64_t id = node.raft().id().value();
  if (state.applied_index() <= index_ || log.base_index() > index_) return;
  machine_ = &state.machine();
  while (index_ < state.applied_index()) apply_entry(log.at(index_ + 1));
  machine_ = nullptr;
  if (state.key_count() != keys_.size()) {
    oracles.violate(
        Oracle::kSessions, "a key is remembered for too long, or not long enough",
        mentioning("after entry {}, the number of idempotency keys on {} is {}, but should be {}{}",
                   index_, NodeId(id), state.key_count(), keys_.size(),
                   suspect_key_text(log, index_)));
  }
  if (state.session_count() == sessions_.size()) return;
  oracles.violate(
      Oracle::kSessions,
      state.session_count() < sessions_.size() ? "a session ended although it was used in time"
                                               : "a session stays open although it has expired",
      mentioning("after entry {}, the number of open sessions on {} is {}, but should be {}",
                 index_, NodeId(id), state.session_count(), sessions_.size()));
}

bool SessionOracle::is_open(const SessionId& id, LogIndex index) const {
  const auto session = sessions_.find(id.number);
  return index <= index_ && session != sessions_.end() && session->second.secret == id.secret;
}

// Applies the next committed log entry to our own model of the sessions and idempotency keys. We
// later compare the nodes with this model.
void SessionOracle::apply_entry(const Entry& entry) {
  index_ = entry.index;
  now_ = std::max(now_, entry.log_time);
  if (now_ > next_expiry_at_) remove_expired();
  if (entry.type != EntryType::kCommand) return;
  std::string_view data = entry.data.view();
  for (LogCommand command; !data.empty() && read_log_command(data, command); command = {}) {
    decisions_.push_back({entry.index, print_of(command), decide(command)});
  }
}

Reason SessionOracle::decide(const LogCommand& command) {
  const auto session = sessions_.find(command.session.number);
  const bool is_valid_session =
      session != sessions_.end() && session->second.secret == command.session.secret;
  switch (command.kind) {
    case LogCommand::Kind::kOpenSession:
      if (sessions_.size() >= command.session_count_max) return Reason::kSessionsFull;
      sessions_[index_.value()] = {command.session.secret, now_, command.timeout_ns};
      next_expiry_at_ = std::min(next_expiry_at_, saturating_add(now_, command.timeout_ns));
      break;
    case LogCommand::Kind::kCloseSession:
      if (is_valid_session) sessions_.erase(session);
      break;
    case LogCommand::Kind::kExecute:
      if (!is_valid_session) return Reason::kExpired;
      session->second.used_at = now_;
      return use_number(command, session->second);
    case LogCommand::Kind::kExecuteOnce: return use_key(command);
    case LogCommand::Kind::kSkipVersions:
    case LogCommand::Kind::kTick: break;
  }
  return Reason::kNone;
}

// A sequence number may be up to 63 above the highest FIRST of its session (docs/counter/redis.md).
Reason SessionOracle::use_number(const LogCommand& command, Session& session) {
  session.first_outstanding = std::max(session.first_outstanding, command.first_outstanding);
  session.uses.erase(session.uses.begin(), session.uses.lower_bound(session.first_outstanding));
  if (command.sequence < session.first_outstanding) return Reason::kStaleSequence;
  if (command.sequence - session.first_outstanding > 63) return Reason::kWindow;
  return decide_by_first_use(
      command, session.uses.try_emplace(command.sequence, use_by(command)).first->second);
}

// Removes all sessions and idempotency keys that have expired. Sets `next_expiry_at_` to the
// earliest time at which one of the remaining ones can expire.
void SessionOracle::remove_expired() {
  std::erase_if(sessions_, [&](const auto& each) {
    return now_ - each.second.used_at > each.second.timeout_ns;
  });
  std::erase_if(keys_, [&](const auto& each) { return each.second.delete_at < now_; });
  next_expiry_at_ = LogTime(UINT64_MAX);
  for (const auto& [number, session] : sessions_) {
    next_expiry_at_ =
        std::min(next_expiry_at_, saturating_add(session.used_at, session.timeout_ns));
  }
  for (const auto& [name, key] : keys_) next_expiry_at_ = std::min(next_expiry_at_, key.delete_at);
}

// Returns true if the command's new idempotency key fits within both the total limit and the limit
// per client IP address.
bool SessionOracle::has_room_for(const LogCommand& command) const {
  if (keys_.size() >= command.key_count_max) return false;
  if (command.origin == Origin(0)) return true;
  // Each IP address may store only a limited number of request keys, so count how many this address
  // has. Commands and "was my command executed?" queries are counted separately.
  const auto held =
      static_cast<uint64_t>(std::count_if(keys_.begin(), keys_.end(), [&](const auto& each) {
        return each.second.origin == command.origin &&
               each.second.is_outcome_lookup == command.command.empty();
      }));
  // The number of keys `held` by one IP address must be below a fixed maximum. It must also be
  // below the number of free slots, to leave room for other clients.
  return held < command.origin_key_count_max && held < command.key_count_max - keys_.size();
}

// Updates keys_ for a command that carries an idempotency key. The nodes remember such a key for
// some time, so that they do not execute the command again if the client repeats it.
Reason SessionOracle::use_key(const LogCommand& command) {
  const auto key = keys_.find(command.key);
  if (key != keys_.end()) {
    const bool is_expired = key->second.expires_at < now_;
    if (!is_expired) return decide_by_first_use(command, key->second.use);
    if (command.command.empty()) return Reason::kExpired;
    keys_.erase(key);
  } else if (!has_room_for(command)) {
    return Reason::kKeysFull;
  }
  const LogTime expires_at = saturating_add(now_, command.key_lifetime_ns);
  keys_[command.key] = {expires_at, saturating_add(expires_at, command.key_lifetime_ns),
                        command.origin, command.command.empty(), use_by(command)};
  next_expiry_at_ = std::min(next_expiry_at_, keys_[command.key].delete_at);
  return decide_by_first_use(command, use_by(command));
}

}  // namespace tally::sim
