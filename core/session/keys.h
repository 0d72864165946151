// Keys: the table of all keys that clients have chosen for their commands, such as the number of an
// order. A key makes a command idempotent: no matter how often and by which clients the command is
// sent, it takes effect only once. A command with a key needs no session.
//
// The request says for how long its key must be remembered. This time begins with the first use of
// the key. Afterwards, a command with the same key is executed again. No key is forgotten earlier:
// when the table is full, commands with new keys are refused. The number of keys from each origin
// (the address of a client) is limited, too, so that a few clients cannot fill the table.
//
// Like sessions, keys are a part of the replicated state.
#pragma once

#include <compare>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <string_view>
#include <vector>

#include "core/map_capture.h"
#include "core/session/log_command.h"
#include "core/session/remembered.h"
#include "core/state_machine.h"
#include "core/types.h"

namespace tally {

class Keys {
 public:
  // Advances the clock to `now`, the timestamp of the current log entry, and removes the
  // idempotency keys that are too old.
  // REQUIRES: `now` never goes backwards.
  void set_time(LogTime now);

  // Answers a request. The result is written to `answer`, whose memory is reused. `index` is the
  // log entry of the request.
  // - If the key is in the table and has not expired, the answer is that of
  //   StoredAnswer::answer_retry().
  // - If the key has expired, and the client only asks what became of its request, the answer is
  //   kRejected with the reason kExpired.
  // - If the key is new, but has_room_for() is false, the answer is kNotApplied with the reason
  //   kKeysFull.
  // - Otherwise StoredAnswer::execute() executes the command on `machine`, and the key is stored
  //   together with the answer.
  // REQUIRES: request.kind == kExecuteOnce.
  void execute(const LogCommand& request, LogIndex index, StateMachine& machine, Answer& answer);

  // Returns false if the request's idempotency key is new and there is no room for it: either the
  // table is full, or the client's IP address already has too many keys.
  bool has_room_for(const LogCommand& request) const;

  // The most keys that count against the quota of one origin.
  uint64_t largest_share() const;
  size_t size() const { return keys_.size(); }
  bool contains(const Bits128& key) const { return keys_.contains(key); }
  // The latest time at which a key expires, or has expired.
  LogTime last_expiry() const { return last_expiry_; }
  // The size of all stored replies.
  uint64_t reply_bytes() const { return reply_bytes_; }
  // Returns a hash of all idempotency keys and the replies stored for them. This is fast, because
  // the hash is updated at every change.
  uint64_t hash() const { return hash_sum_; }

  // A snapshot contains one item (a byte string) for each idempotency key. To take a snapshot, call
  // begin_snapshot() and read the items from the result. To restore a snapshot, call load() once
  // for each item. See also core/state_machine.h.
  std::unique_ptr<SnapshotSource> begin_snapshot();
  bool load(std::string_view item);

  // See ReplicatedState::check_invariants().
  void check_invariants(LogIndex applied_index, LogTime now) const;

 private:
  struct Key {
    // When this idempotency key expires, measured by the timestamps in the log. A command that
    // arrives later with the same key is treated as a new command, and is executed.
    LogTime expires_at;
    // The time at which this key is deleted, which is later than `expires_at`. A client that asks
    // about its command between these two times is told "expired". A client that asks after the
    // deletion is told "never applied", which may be wrong.
    LogTime delete_at;
    // The IP address of the client that first used this idempotency key.
    Origin origin;
    StoredAnswer stored;
  };
  // Each client address may store only a limited number of idempotency keys. This struct identifies
  // one such quota. Commands and "was my command executed?" questions have separate quotas, so a
  // client can still ask after sending too many commands.
  struct Quota {
    Origin origin;
    // True for the quota of questions such as "was my command executed?". A question can store an
    // idempotency key too, so that the nodes refuse the command if it arrives late.
    bool is_outcome_lookup = false;
    auto operator<=>(const Quota&) const = default;
  };
  using Capture = MapCapture<Bits128, Key>;
  class Source;
  // When a key must be forgotten.
  struct Deadline {
    LogTime at;
    Bits128 key;
    auto operator<=>(const Deadline&) const = default;
  };

  static Quota quota_of(const Key& key);
  static uint64_t hash_of(const Bits128& id, const Key& key);
  void add(const Bits128& id, Key&& key);
  void remove(Capture::Map::iterator key);

  LogTime now_;
  LogTime last_expiry_;
  uint64_t reply_bytes_ = 0;
  Capture::Map keys_;
  // How many idempotency keys each client address holds (see Quota), so that we can stop one client
  // from filling the table. Entries that reach 0 are erased.
  std::map<Quota, uint64_t> quota_usage_;
  // A min-heap that says when to remove each key from the table (Key::delete_at).
  std::vector<Deadline> deadlines_;
  uint64_t hash_sum_ = 0;  // the sum (mod 2^64) of the hashes of all keys
  // Null unless a snapshot is being taken. During a snapshot, call capture_->save_old_value()
  // before changing a table entry, so that the snapshot still sees the old entry.
  Capture* capture_ = nullptr;
};

}  // namespace tally
