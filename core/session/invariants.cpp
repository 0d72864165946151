// What is true of sessions and keys between any two entries. These checks take time in proportion
// to the tables, so only the simulator runs them.

#include <algorithm>
#include <bit>
#include <functional>

#include "core/check.h"
#include "core/session/replicated_state.h"

namespace tally {
namespace {

void check_stored(const StoredAnswer& stored, LogIndex applied_index) {
  const Answer& answer = stored.answer;
  CHECK(LogIndex(0) < answer.index && answer.index <= applied_index);
  CHECK(!answer.duplicate);
  // Only a final answer is stored.
  CHECK(answer.outcome == Outcome::kOk || answer.outcome == Outcome::kRejected);
  CHECK((answer.outcome == Outcome::kOk) == (answer.reason == Reason::kNone));
  CHECK(answer.reason != Reason::kNeverApplied || answer.reply.empty());
}

}  // namespace

void Sessions::check_invariants(LogIndex applied_index, LogTime now) const {
  CHECK(now_ <= now);
  CHECK(std::is_heap(deadlines_.begin(), deadlines_.end(), std::greater<>()));
  uint64_t hash_sum = 0;
  uint64_t reply_bytes = 0;
  size_t changed_count = 0;
  for (const auto& [number, session] : sessions_) {
    CHECK(0 < number && number <= applied_index.value());
    CHECK(now <= session.expires_at);
    CHECK(session.expires_at <= saturating_add(now, session.timeout_ns));
    CHECK(session.first_outstanding >= 1);
    const size_t slot_count = session.answers.size();
    CHECK(slot_count <= kSessionWindow && std::popcount(slot_count) <= 1);
    for (size_t place = 0; place < slot_count; ++place) {
      const AnswerSlot& slot = session.answers[place];
      CHECK(slot.sequence != 0 || slot.hash == 0);
      if (slot.sequence == 0) continue;
      CHECK(slot.sequence % slot_count == place);
      CHECK(slot.sequence >= session.first_outstanding);
      CHECK(slot.sequence - session.first_outstanding < slot_count);
      CHECK(slot.stored.answer.index.value() >= number);
      check_stored(slot.stored, applied_index);
      reply_bytes += slot.stored.answer.reply.size();
    }
    hash_sum += session.hash;
    changed_count += session.has_changed ? 1 : 0;
  }
  CHECK(hash_sum == hash_sum_);
  CHECK(reply_bytes == reply_bytes_);
  CHECK(changed_count == changed_.size());
  // Each open session has one deadline, and that is never late.
  size_t open_count = 0;
  for (const Deadline& deadline : deadlines_) {
    const auto found = sessions_.find(deadline.session);
    if (found == sessions_.end()) continue;
    CHECK(deadline.at <= found->second.expires_at);
    ++open_count;
  }
  CHECK(open_count == sessions_.size());
}

void Keys::check_invariants(LogIndex applied_index, LogTime now) const {
  CHECK(now_ <= now);
  CHECK(std::is_heap(deadlines_.begin(), deadlines_.end(), std::greater<>()));
  uint64_t hash_sum = 0;
  uint64_t reply_bytes = 0;
  std::map<Quota, uint64_t> quota_usage;
  for (const auto& [id, key] : keys_) {
    CHECK(key.expires_at <= key.delete_at && now <= key.delete_at);
    CHECK(key.expires_at <= last_expiry_);
    check_stored(key.stored, applied_index);
    hash_sum += hash_of(id, key);
    reply_bytes += key.stored.answer.reply.size();
    if (key.origin != Origin(0)) ++quota_usage[quota_of(key)];
  }
  CHECK(hash_sum == hash_sum_);
  CHECK(reply_bytes == reply_bytes_);
  CHECK(quota_usage == quota_usage_);
  // Each key has its deadline. A key that was used again may have those of earlier uses, too.
  const auto is_current = [&](const Deadline& deadline) {
    const auto found = keys_.find(deadline.key);
    return found != keys_.end() && found->second.delete_at == deadline.at;
  };
  CHECK(std::ranges::count_if(deadlines_, is_current) >= std::ssize(keys_));
}

void ReplicatedState::check_invariants() const {
  CHECK(FeatureLevel::k1 <= feature_level_ && feature_level_ <= kNewestFeatureLevel);
  sessions_.check_invariants(applied_index_, log_time_);
  keys_.check_invariants(applied_index_, log_time_);
}

}  // namespace tally
