// SessionOracle checks how long the nodes remember client sessions and idempotency keys. With both,
// the cluster recognises repeated requests, so that it does not execute them twice.
//
// If a session ends although its client still uses it, the client can no longer repeat requests
// safely. If unused sessions never end, the nodes soon cannot open new ones. So a session must end
// exactly when it has not been used for its timeout. For the same reasons, a key must be remembered
// for exactly the time that its request specifies.
//
// A client must also not be told that its session has expired while the session is still open,
// because it could then no longer repeat its requests safely. Oracles::on_session_expired() checks
// this rule.
//
// The oracle reads the committed log, and computes on its own which sessions and keys should exist.
// It uses no code from core/session, except to decode the commands. Otherwise, it would repeat the
// bugs that it should find. Another oracle checks that all nodes have the same state after the same
// entry, so this oracle compares only with the first node that applies an entry.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "core/node/node.h"
#include "core/session/log_command.h"
#include "core/types.h"
#include "core/wire/entry.h"

namespace tally::sim {

class RaftOracles;

class SessionOracle {
 public:
  // Call this when `node` has applied entries or installed a snapshot. Violations are reported to
  // `oracles`.
  void after_apply(const Node& node, RaftOracles& oracles);

  // Follows the next committed entry without a node, because an earlier cluster has committed it.
  void inherit(const Entry& entry) { apply_entry(entry); }

  // Returns a hash of all by which a repetition of `command` is recognised.
  static uint64_t print_of(const LogCommand& command);
  // Returns true if an entry after `after`, and up to `last`, decides a command with this print
  // for `reason`. Reason::kNone stands for all that the state machine answers.
  bool decides(LogIndex after, LogIndex last, uint64_t print, Reason reason) const;

  // Returns true if the session was definitely open after log entry `index`. Returns false if it
  // was closed, or if we cannot tell.
  bool is_open(const SessionId& id, LogIndex index) const;

 private:
  // The hash of the command that has used a number or key. Empty: a question came first.
  using Use = std::optional<uint64_t>;
  struct Decision {
    LogIndex index;
    uint64_t print;
    Reason reason;
  };

  struct Session {
    Bits128 secret;
    LogTime used_at;
    uint64_t timeout_ns;
    uint64_t first_outstanding = 1;
    std::map<uint64_t, Use> uses = {};  // by sequence number
  };

  struct Key {
    LogTime expires_at;      // until then, no further command with this key is executed
    LogTime delete_at;       // until then, the nodes remember the key
    Origin origin;           // the address of the client that has sent the key
    bool is_outcome_lookup;  // the client has only asked for the outcome of a command
    Use use;
  };

  void apply_entry(const Entry& entry);
  Use use_by(const LogCommand& command) const;
  Reason decide_by_first_use(const LogCommand& command, Use first) const;
  void remove_expired();
  bool has_room_for(const LogCommand& command) const;
  Reason decide(const LogCommand& command);
  Reason use_number(const LogCommand& command, Session& session);
  Reason use_key(const LogCommand& command);

  const StateMachine* machine_ = nullptr;  // only during after_apply()
  // The index of the last log entry that this class has read.
  LogIndex index_;
  LogTime now_;
  // Searching for expired sessions and idempotency keys after every log entry would be slow. So we
  // store the earliest time at which one can expire, and search only after that time.
  LogTime next_expiry_at_{UINT64_MAX};
  // The sessions that we expect to be open, based on the log entries read so far. The key is the
  // session number.
  std::map<uint64_t, Session> sessions_;
  // The idempotency keys that we expect the nodes to store, based on the log entries read so far.
  std::map<Bits128, Key> keys_;
  std::vector<Decision> decisions_;  // in the order of the log
};

}  // namespace tally::sim
