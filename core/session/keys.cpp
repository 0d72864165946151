#include "core/session/keys.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "core/check.h"
#include "core/draw.h"
#include "core/packed.h"

namespace tally {

// Reads the keys for a snapshot.
class Keys::Source final : public SnapshotSource {
 public:
  explicit Source(Keys& keys) : keys_(keys), capture_(keys.keys_), unread_hash_sum_(keys.hash()) {
    CHECK(keys_.capture_ == nullptr, "a second snapshot of the keys at the same time");
    keys_.capture_ = &capture_;
  }
  ~Source() override { keys_.capture_ = nullptr; }
  bool read(std::string& item) override {
    const bool has_read = capture_.read([&](const Bits128& id, const Key& key) {
      unread_hash_sum_ -= hash_of(id, key);
      put_bits(id, item);
      put_number(key.expires_at.value(), item);
      put_number(key.delete_at.value(), item);
      put_number(key.origin.value(), item);
      key.stored.write(item);
    });
    CHECK(has_read || unread_hash_sum_ == 0, "a snapshot lacks the keys with which it began");
    return has_read;
  }

 private:
  Keys& keys_;
  Capture capture_;
  uint64_t unread_hash_sum_;
};

void Keys::set_time(LogTime now) {
  CHECK(now >= now_);
  now_ = now;
  while (!deadlines_.empty() && deadlines_.front().at < now_) {
    std::pop_heap(deadlines_.begin(), deadlines_.end(), std::greater<>());
    const auto key = keys_.find(deadlines_.back().key);
    // Check `delete_at` again before removing the key. Since we scheduled the removal, a new
    // command may have reused the key and extended its life.
    if (key != keys_.end() && key->second.delete_at < now_) remove(key);
    deadlines_.pop_back();
  }
}

void Keys::remove(Capture::Map::iterator key) {
  if (capture_ != nullptr) capture_->save_old_value(key->first, &key->second);
  hash_sum_ -= hash_of(key->first, key->second);
  reply_bytes_ -= key->second.stored.answer.reply.size();
  const auto count = quota_usage_.find(quota_of(key->second));
  if (count != quota_usage_.end() && --count->second == 0) quota_usage_.erase(count);
  keys_.erase(key);
}

Keys::Quota Keys::quota_of(const Key& key) {
  return {key.origin, key.stored.answer.reason == Reason::kNeverApplied};
}

uint64_t Keys::largest_share() const {
  uint64_t most = 0;
  for (const auto& [quota, count] : quota_usage_) most = std::max<uint64_t>(most, count);
  return most;
}

bool Keys::has_room_for(const LogCommand& request) const {
  if (keys_.contains(request.key)) return true;
  if (keys_.size() >= request.key_count_max) return false;
  if (request.origin == Origin(0)) return true;
  const auto count = quota_usage_.find({request.origin, request.command.empty()});
  const uint64_t held = count == quota_usage_.end() ? 0 : count->second;
  const uint64_t free_count = request.key_count_max - keys_.size();
  // One client must not be able to fill the table, so each IP address may take at most half of the
  // room that the others have left. Of 1,000 keys, the first address can take 500, the second 250,
  // and so on.
  return held < std::min(free_count, request.origin_key_count_max);
}

void Keys::execute(const LogCommand& request, LogIndex index, StateMachine& machine,
                   Answer& answer) {
  answer = Answer{.index = index};
  const auto found = keys_.find(request.key);
  if (found != keys_.end()) {
    if (found->second.expires_at >= now_) {
      return found->second.stored.answer_retry(request.command, machine, answer);
    }
    if (request.command.empty()) {
      answer.outcome = Outcome::kRejected;
      answer.reason = Reason::kExpired;
      return;
    }
    remove(found);
  } else if (!has_room_for(request)) {
    answer.outcome = Outcome::kNotApplied;
    answer.reason = Reason::kKeysFull;
    return;
  }
  Key key;
  key.origin = request.origin;
  key.expires_at = saturating_add(now_, request.key_lifetime_ns);
  key.delete_at = saturating_add(key.expires_at, request.key_lifetime_ns);
  key.stored.execute(now_, request.command, index, machine);
  answer = key.stored.answer;
  if (capture_ != nullptr) capture_->save_old_value(request.key, nullptr);
  add(request.key, std::move(key));
}

void Keys::add(const Bits128& id, Key&& key) {
  hash_sum_ += hash_of(id, key);
  reply_bytes_ += key.stored.answer.reply.size();
  last_expiry_ = std::max(last_expiry_, key.expires_at);
  // A single client could fill the whole table with its keys. To prevent that, we count and limit
  // the keys from each IP address (`origin`). Unknown and exempt addresses have origin 0, and are
  // not counted.
  if (key.origin != Origin(0)) ++quota_usage_[quota_of(key)];
  deadlines_.push_back({.at = key.delete_at, .key = id});
  std::push_heap(deadlines_.begin(), deadlines_.end(), std::greater<>());
  const bool is_new = keys_.emplace(id, std::move(key)).second;
  CHECK(is_new);
}

uint64_t Keys::hash_of(const Bits128& id, const Key& key) {
  return draw(id.high, id.low, key.expires_at.value(), key.delete_at.value(), key.origin.value(),
              key.stored.hash());
}

std::unique_ptr<SnapshotSource> Keys::begin_snapshot() { return std::make_unique<Source>(*this); }

bool Keys::load(std::string_view item) {
  PackedReader reader(item);
  const Bits128 id = reader.bits();
  Key key;
  key.expires_at = LogTime(reader.number());
  key.delete_at = LogTime(reader.number());
  key.origin = Origin(reader.number());
  key.stored.read(reader);
  const bool in_order = keys_.empty() || keys_.rbegin()->first < id;
  if (!reader.is_complete() || !in_order) return false;
  add(id, std::move(key));
  return true;
}

}  // namespace tally
