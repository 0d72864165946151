// Sessions: the table of all open client sessions. A session ensures that every request takes
// effect exactly once, even if the client sends it several times (thesis §6.3).
//
// A client numbers its requests within its session. The session stores the answers to the newest
// requests until the client has confirmed that it has received them. If a request arrives again,
// the client gets the stored answer, and the request is not executed again.
//
// Sessions are a part of the replicated state. Everything here depends only on the commands in the
// log and on log time, so all nodes have the same sessions.
#pragma once

#include <compare>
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

// A client numbers its requests, and may send several without waiting for the answers. This limits
// how far it can run ahead: while it waits for answer N, request N + 64 and later ones are
// rejected. So a session stores at most 64 answers.
// REQUIRES: the value is a power of two, and the same on all nodes.
inline constexpr uint64_t kSessionWindow = 64;

class Sessions {
 public:
  Sessions() = default;
  // Sessions can be moved but not copied, because changed_ points into sessions_.
  Sessions(Sessions&&) = default;
  Sessions& operator=(Sessions&&) = default;

  // Advances the time to `now`, the timestamp of the current log entry. Ends the sessions that have
  // timed out.
  // REQUIRES: log time does not go back.
  void set_time(LogTime now);

  // Opens a session. Returns false if too many sessions are open.
  // REQUIRES: command.kind == kOpenSession.
  bool open(const SessionId& id, const LogCommand& command);
  // Ends the session with this id, if there is one. Requests of this session that arrive later are
  // never executed, because session numbers are never reused.
  void close(const SessionId& id);

  // Answers a request. If the session has not answered it yet, executes its command on `machine`.
  // `index` is the log entry of the request. The result is written to `answer`, whose memory is
  // reused.
  //
  // The first condition that is true decides the answer. Here, F is the lowest sequence number for
  // which the client has no answer yet:
  // - No open session has this id -> kRejected, kExpired.
  // - The sequence number is below F -> kRejected, kStaleSequence.
  // - The sequence number is at least F + kSessionWindow -> kRejected, kWindow.
  // - Otherwise -> see StoredAnswer.
  //
  // Every request that finds its session open renews the session's timeout and may raise F, even if
  // the request is then rejected.
  // REQUIRES: request.kind == kExecute.
  void execute(const LogCommand& request, LogIndex index, StateMachine& machine, Answer& answer);

  size_t size() const { return sessions_.size(); }
  // Returns the numbers of all open sessions, in ascending order.
  std::vector<uint64_t> numbers() const;
  bool contains(uint64_t id) const { return sessions_.contains(id); }
  // The size of all stored replies.
  uint64_t reply_bytes() const { return reply_bytes_; }
  // Returns true if the session of `request` has a stored answer for it.
  bool has_answered(const LogCommand& request) const;
  // Returns the size of the stored replies that `request` confirms, and so frees.
  uint64_t confirmed_bytes(const LogCommand& request) const;
  // Returns a hash of all sessions and their stored answers. The call is fast even with many
  // sessions, because each session's hash is cached, and only the few outdated ones are recomputed.
  uint64_t hash() const;

  // begin_snapshot() saves the sessions for a snapshot, each as a separate string of bytes. load()
  // restores one session from such a string. See the functions of the same names in
  // core/state_machine.h.
  std::unique_ptr<SnapshotSource> begin_snapshot();
  bool load(std::string_view item);

  // See ReplicatedState::check_invariants().
  void check_invariants(LogIndex applied_index, LogTime now) const;

 private:
  // A slot in the list of answers that a session stores. It holds the answer to one request, or is
  // empty.
  struct AnswerSlot {
    uint64_t sequence = 0;  // 0: the slot is empty
    StoredAnswer stored;
    mutable uint64_t hash = 0;  // the hash of this answer, or 0 if it has not been computed yet
  };
  struct Session {
    // Only the client that has opened the session knows this secret. If a request has another
    // secret, it is answered as if the session did not exist.
    Bits128 secret;
    // The client has received the answers to all sequence numbers below this number, so the session
    // no longer stores them. The number never decreases.
    uint64_t first_outstanding = 1;
    // The session ends if it is not used for this long. Time is measured by the timestamps of the
    // log entries.
    uint64_t timeout_ns = 0;
    // When the session expires: the time of its last use plus its timeout. The first log entry with
    // a later timestamp ends the session.
    LogTime expires_at;
    // The answers that this session keeps in case the client retries. The vector grows as needed,
    // up to kSessionWindow elements.
    std::vector<AnswerSlot> answers;
    uint64_t id_hash = 0;       // the hash of the session's number and secret
    mutable uint64_t hash = 0;  // what this session contributes to hash_sum_
    // True if the session has changed since `hash` was computed. changed_ lists all such sessions.
    mutable bool has_changed = false;

    // Returns the slot for the answer to request number `sequence`. The mask computes `sequence %
    // answers.size()`, because the size is a power of two.
    // REQUIRES: `answers` is not empty.
    AnswerSlot& slot_for(uint64_t sequence) { return answers[sequence & (answers.size() - 1)]; }
  };
  using Capture = MapCapture<uint64_t, Session>;
  class Source;
  // A reminder to check at the time `at` whether `session` has expired. If the session has been
  // used in the meantime, the check is postponed.
  struct Deadline {
    LogTime at;
    uint64_t session = 0;
    auto operator<=>(const Deadline&) const = default;
  };

  static void write_session(uint64_t number, const Session& session, std::string& item);
  static uint64_t reply_bytes_before(uint64_t sequence, const Session& session);
  void forget_answers_before(uint64_t first_outstanding, Session& session);
  static void ensure_slot_for(uint64_t sequence, Session& session);
  void answer_request(const LogCommand& request, Session& session, StateMachine& machine,
                      Answer& answer);
  Capture::Map::iterator find(const SessionId& id);
  void end(Capture::Map::iterator session);
  void schedule_expiry(uint64_t number, const Session& session);
  void mark_changed(Session& session);
  void update_hashes() const;
  void add(uint64_t number, Session&& session);

  LogTime now_;
  uint64_t reply_bytes_ = 0;
  // All open sessions, by number.
  Capture::Map sessions_;
  // A min-heap of the times at which to check whether each session has expired. The times may be
  // out of date, because updating the heap whenever a session is used or closed would be slow. So
  // when a time comes up, set_time() checks the session's real expiry time.
  std::vector<Deadline> deadlines_;
  mutable uint64_t hash_sum_ = 0;  // the sum (mod 2^64) of the hashes of all sessions
  // The sessions whose hashes are out of date. The hashes are recomputed only when they are needed,
  // or when this list is full.
  mutable std::vector<const Session*> changed_;
  // A snapshot must show the sessions as they were when it began. So before changing a session,
  // call capture_->save_old_value() to save a copy. Null if no snapshot is in progress.
  Capture* capture_ = nullptr;
};

}  // namespace tally
