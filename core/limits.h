// NodeLimits: the limits of a node that can be changed while it is running.
//
// To add a limit:
// 1. Declare it here. If some values are invalid, refuse them in config_error()
//    (core/node/config.cpp).
// 2. Add a row to the table of tallyd's options in net/server/config.cpp.
// 3. If simulated runs should vary the limit, add a parameter to sim/plan/scenario.proto, and copy
//    its value in node_config_of() (sim/tally/tally_host.cpp).
#pragma once

#include <chrono>
#include <cstdint>

#include "core/types.h"

namespace tally {

// NodeConfig and ServerOptions inherit from this struct, so each limit and its default value are
// declared only here.
struct NodeLimits {
  // The longest time that a request may wait at this node. After this time, the node gives up. A
  // write then gets the outcome kUnknown, and a read gets kNotApplied (see core/wire/message.h).
  Duration request_timeout = std::chrono::seconds(5);
  // The largest number of requests that may wait at this node. The node refuses further requests
  // with the reason kBusy.
  uint64_t waiting_count_max = 10'000;
  // When the state machine has this many records, for example counters, the node refuses commands
  // that would add more. It still accepts commands that change existing records.
  uint64_t record_count_max = 1'000'000;
  // Sessions and keys store the replies to their commands. When these have this many bytes, the
  // leader refuses new commands with the reason kBusy. The last tenth is kept for short commands,
  // and for those of sessions that give room back (see ReplicatedState::has_room_for_reply()).
  uint64_t stored_reply_bytes_max = uint64_t{256} << 20;

  // The next four limits decide whether a command succeeds, so all nodes must agree on them. The
  // leader therefore writes its values into the log, and every node uses those.

  // A client session ends if it is not used for this long. Time is measured by the timestamps that
  // the leader writes into the log entries.
  Duration session_timeout = std::chrono::minutes(10);
  // The largest number of open sessions. At this limit, the cluster refuses new sessions, and never
  // closes old ones to make room. Some sessions are reserved (see usable_sessions()).
  uint64_t session_count_max = 100'000;
  // The cluster remembers the idempotency keys of commands, so that it does not execute a retry
  // twice. It stores at most this many keys. New commands are refused slightly before this limit
  // (see usable_keys()).
  uint64_t key_count_max = 1'000'000;
  // All clients share one table of idempotency keys. To keep one client from filling it, each IP
  // address may store at most this many keys, and fewer if the table is nearly full.
  uint64_t origin_key_count_max = 250'000;

  // The largest number of commands in one log entry. Commands that reach the leader at about the
  // same time share an entry. The highest allowed value of this setting is the constant
  // kEntryCommandCountMax.
  uint64_t entry_command_count_max = 256;

  // The node takes a new snapshot after it has applied snapshot_log_bytes of log data, or after
  // snapshot_interval, whichever comes first. It takes none if it has applied nothing since the
  // last snapshot.
  uint64_t snapshot_log_bytes = uint64_t{64} << 20;
  Duration snapshot_interval = std::chrono::minutes(30);
  // After a snapshot, the node deletes the log entries that the snapshot covers, but keeps up to
  // this many bytes of the newest ones. Followers that are only slightly behind can then get the
  // missing entries, and need no snapshot.
  uint64_t kept_log_bytes = uint64_t{16} << 20;
  // A follower that gets a snapshot also needs all entries that are written while the snapshot
  // travels. A leader keeps up to this many bytes of them, for as long as the follower answers.
  uint64_t catch_up_log_bytes = uint64_t{512} << 20;
};

// Returns how many of `count_max` sessions ordinary clients may open: 90 %. The other 10 % are
// reserved for the nodes themselves, which need sessions to execute the commands of Redis clients.
constexpr uint64_t usable_sessions(uint64_t count_max) { return count_max - count_max / 10; }
// Returns how many of `count_max` idempotency keys new commands may use: 95 %. The rest is reserved
// for clients that ask "was my command executed?". Answering "no" also stores the command's key, in
// order to reject the command if it arrives late.
constexpr uint64_t usable_keys(uint64_t count_max) { return count_max - count_max / 20; }

// The upper limit of NodeLimits::entry_command_count_max.
inline constexpr uint64_t kEntryCommandCountMax = 1024;

}  // namespace tally
