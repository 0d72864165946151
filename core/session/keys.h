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
  // Advances the time to `now`, the timestamp of the current log entry. Removes the keys that have
  // been kept long enough (see Key::forgotten_at).
  // REQUIRES: log time does not go back.
  void set_time(LogTime now);

  // Answers a request. The result is written to `answer`, whose memory is reused. `index` is the
  // log entry of the request.
  // - If the key is in the table and has not expired, the answer is that of Remembered::repeat().
  // - If the key has expired, and the client only asks what became of its request, the answer is
  //   kRejected with the reason kExpired.
  // - If the key is new, but has_room_for() is false, the answer is kNotApplied with the reason
  //   kKeysFull.
  // - Otherwise Remembered::execute() executes the command on `machine`, and the key is stored
  //   together with the answer.
  // REQUIRES: request.kind == kExecuteOnce.
  void execute(const LogCommand& request, LogIndex index, StateMachine& machine, Answer& answer);

  // Returns true if the table already contains the key of `request`, or has room for it.
  //
  // One client must not be able to fill the table. So each IP address may take at most half of the
  // room that the others have left. In a table for 1,000 keys, the first address can take 500, the
  // second 250, and so on.
  bool has_room_for(const LogCommand& request) const;

  size_t size() const { return keys_.size(); }
  // Returns a hash of all keys and their answers. This is fast, because every change updates the
  // hash.
  uint64_t hash() const { return hash_sum_; }

  // These functions save the idempotency keys in a snapshot and load them again. Each key is one
  // item of the snapshot. See the functions of the same names in core/state_machine.h.
  std::unique_ptr<SnapshotSource> begin_snapshot();
  bool load(std::string_view item);

 private:
  struct Key {
    // The log time at which this idempotency key expires. A command that arrives later with the
    // same key is treated as a new command, and is executed.
    LogTime expires_at;
    // The log time at which this key is removed from the table. This is a while after the key has
    // expired. Until then, a client that asks about its command is told "expired". Afterwards, it
    // is told "never applied", even if the command was applied.
    LogTime forgotten_at;
    // The IP address of the client that first used this idempotency key.
    Origin origin;
    Remembered remembered;
  };
  // Identifies a quota of idempotency keys. Each client address has two quotas: one for commands,
  // and one for the question "was my command executed?", which may also need to store a key. So a
  // client that has used up its quota for commands can still ask about their results.
  struct Share {
    Origin origin;
    bool is_question = false;
    auto operator<=>(const Share&) const = default;
  };
  using Capture = MapCapture<Bits128, Key>;
  class Source;
  // When a key must be forgotten.
  struct Deadline {
    LogTime at;
    Bits128 key;
    auto operator<=>(const Deadline&) const = default;
  };

  static Share share_of(const Key& key);
  static uint64_t hash_of(const Bits128& id, const Key& key);
  void add(const Bits128& id, Key&& key);
  void remove(Capture::Map::iterator key);

  LogTime now_;
  Capture::Map keys_;
  // How many idempotency keys are stored under each quota (see Share). Quotas with no keys are left
  // out. Keys from the special address 0 are not counted, because this address has no quota.
  std::map<Share, uint64_t> share_counts_;
  // A min-heap of the times at which keys must be removed from the table. If a new command reuses
  // an expired key, the key gets a new time. Its old time stays in the heap, but is ignored.
  std::vector<Deadline> deadlines_;
  uint64_t hash_sum_ = 0;  // the sum (mod 2^64) of the hashes of all keys
  // Lets a snapshot read the keys as they were when it began. Before you change a key, call
  // capture_->keep(), which saves the old value for the snapshot. Null if no snapshot is being
  // taken.
  Capture* capture_ = nullptr;
};

}  // namespace tally
