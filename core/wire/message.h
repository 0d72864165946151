// All messages: those that Raft sends between nodes, and the requests of clients with their
// answers. core/wire/codec.h converts them into bytes and back.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "core/feature_level.h"
#include "core/types.h"
#include "core/wire/entry.h"

namespace tally {

// A candidate asks for a vote (RequestVote, thesis §3.4). If `pre_vote` is set, the sender only
// asks whether it would get the vote, and no new term begins (§9.6).
struct VoteRequest {
  // The term in which the candidate wants to become the leader. If `pre_vote` is set, the candidate
  // has not begun this term yet.
  Term term;
  bool pre_vote = false;
  LogIndex last_log_index;
  Term last_log_term;
  // True if the current leader has asked the candidate to begin this election (see TimeoutNow).
  // Other nodes may then vote for the candidate, even though they still hear from the current
  // leader.
  bool transfer = false;
  // When the candidate has asked, by its own clock. Release 0.8.0 neither sends nor repeats it.
  std::optional<Time> sent_at = {};
  // The most that the candidate has lately forwarded to its leader at once. A receiver that still
  // follows this leader tests it with as many bytes.
  uint64_t forwarded_bytes = 0;
};

// The answer to a VoteRequest.
struct VoteReply {
  // If the vote is granted, this is the term in which the candidate wants to be elected. If it is
  // refused, this is the voter's current term, so that an outdated candidate learns the newer term.
  Term term;
  bool pre_vote = false;
  bool granted = false;
  // The voter's log is damaged, so it cannot judge the candidate's. Unless this is a pre-vote, it
  // has stored the term, and so will never be elected in it.
  bool abstains = false;
  std::optional<Time> sent_at = {};  // of the request
};

// The leader sends new entries to a follower (AppendEntries, thesis §3.5). Without entries, this
// message is a heartbeat.
struct AppendRequest {
  Term term;
  LogIndex prev_log_index;
  Term prev_log_term;
  LogIndex commit_index;
  // Before it answers a read, the leader must check that it is still the leader (thesis §6.4). So
  // it sends a new round of heartbeats, and waits for a majority to reply. This is the number of
  // the latest round.
  uint64_t round = 0;
  // When the leader sent this message, by the leader's clock. The follower copies this time into
  // its answer, so that the leader knows how recently it had contact with the follower.
  Time sent_at;
  // For how much longer this or an earlier leader may answer reads on its own, under a lease. If
  // the receiver becomes the leader, it must commit nothing during this time, or those reads would
  // be stale. The time counts from the arrival of this message. 0 if there is no lease (see
  // RaftConfig::lease).
  Duration lease{};
  // The id of the repair that this message belongs to, or 0 if there is none. A follower with a
  // damaged log picks a new id for each repair, and the leader repeats it here. So the follower can
  // recognise delayed messages from an earlier repair.
  uint64_t repair = 0;
  // A follower with a damaged log is fully repaired once it has all entries up to this index on
  // disk. 0 means "not known yet".
  LogIndex repair_index;
  std::vector<Entry> entries;
  // The leader cannot commit, so the follower may help to elect another, as if it heard none.
  bool releases = false;
};

// A follower's answer to an AppendRequest.
struct AppendReply {
  Term term;
  bool success = false;
  // If `success` is true: the follower durably holds the leader's log up to this index.
  LogIndex match_index;
  // If `success` is false: the highest index at which the follower's log may still match the
  // leader's log.
  LogIndex conflict_index;
  // If the follower rejects the append, this is the term of its entry at conflict_index. It lets
  // the leader skip whole terms while searching for the last matching entry (thesis §3.5).
  Term conflict_term;
  // Copied from the AppendRequest. It tells the leader which append the follower has refused, so
  // that the leader can ignore the refusal of an old one.
  LogIndex prev_log_index;
  // These two fields are copied from the AppendRequest, so that the leader knows which message the
  // follower is answering.
  uint64_t round = 0;
  Time sent_at;
  // True: the follower's disk is full, and it takes no entries at the moment.
  bool full = false;
  // If this is not 0, the follower is saying: "My log is damaged and I have lost entries, so do not
  // count me when you commit." The number identifies the current repair of the log.
  uint64_t repair = 0;
  // True if the follower is repairing a damaged log, and has also lost its saved term and vote.
  bool votes_lost = false;
  // The follower's priority for becoming the leader (see RaftConfig::priority). It is 0 if the
  // follower runs an older release, or has recently stepped down because its disk was slow.
  uint64_t priority = 0;
  // The newest feature level that the follower knows.
  FeatureLevel feature_level = FeatureLevel::k1;
};

// A leader sends one piece of its snapshot to a follower that needs entries which the leader has
// already deleted (InstallSnapshot, thesis §5.2).
struct SnapshotRequest {
  Term term;
  SnapshotId id;
  // The number of the piece, from 0 to id.piece_count - 1.
  uint64_t piece = 0;
  // These three fields mean the same as in AppendRequest.
  uint64_t round = 0;
  Time sent_at;
  Duration lease{};
  Bytes data;
};

// A follower's answer to one piece of a snapshot. When the whole snapshot is installed, the
// follower sends an AppendReply instead.
struct SnapshotReply {
  Term term;
  SnapshotId id;
  // The first piece that the follower does not have yet. An interrupted transfer continues here,
  // even under a new leader if that leader has the same snapshot.
  uint64_t next_piece = 0;
  // Both values are copied from the SnapshotRequest.
  uint64_t round = 0;
  Time sent_at;
};

// The leader wants to hand leadership over to the receiver, and asks it to start an election at
// once (thesis §3.10).
struct TimeoutNow {
  Term term;
};

// Tells the client whether its request succeeded, and if not, whether it is safe to retry.
enum class Outcome : uint8_t {
  kOk = 0,
  // This attempt was not applied and never will be. The client can safely try again.
  kNotApplied = 1,
  // The node cannot tell whether this attempt was or will be applied. The client can safely retry
  // with the same session and sequence number. The command will not run twice.
  kUnknown = 2,
  // The request was refused, and this attempt has changed nothing. `reason` says why. Repeating the
  // request helps only if the cause is temporary, as with kSessionsFull.
  kRejected = 3,
};

// Says why a request failed. Whether the request was executed is reported separately, as an
// Outcome. The comment on each value names its usual Outcome.
//
// A client can also get Outcome::kUnknown if a follower has forwarded its write. The network may
// have duplicated the message, and the leader may have refused one copy but executed the other.
enum class Reason : uint8_t {
  // The request has not failed.
  kNone = 0,
  // The node is not the leader. ClientResponse::leader_hint names the leader, if it is known. The
  // client gets Outcome::kNotApplied.
  kNotLeader = 1,
  // Too many requests are waiting at this node. The client should try again later. Outcome:
  // kNotApplied.
  kBusy = 2,
  // The node has given up on the request after NodeConfig::request_timeout. The client gets
  // Outcome::kNotApplied for a read, and Outcome::kUnknown for a write.
  kTimedOut = 3,
  // The leader changed or became unreachable while the request was waiting. Outcome: kNotApplied
  // for a read, and kUnknown for a write, which may still be committed.
  kLeadershipLost = 4,

  // Do not use the numbers 5 and 6, because they had other meanings in earlier versions.

  // The session does not exist or has expired. The client gets Outcome::kRejected. But if the
  // client has sent the same request before, that earlier attempt may have been executed.
  kExpired = 7,
  // No session can be opened, because there are too many already. This reason always comes with
  // Outcome::kRejected.
  kSessionsFull = 8,
  // The sequence number is too old. For example, the client said "I have all answers up to request
  // 7", and then sent request 5 again. The client gets Outcome::kRejected.
  kStaleSequence = 9,
  // The request's sequence number is too high: it is at least kSessionWindow ahead of the session's
  // oldest unanswered request. The client gets Outcome::kRejected.
  kWindow = 10,
  // The command or the query is not valid. ClientResponse::error_msg says what is wrong. Outcome:
  // kRejected.
  kBadRequest = 11,
  // Currently unused. It means that the request was not executed (Outcome::kNotApplied), because
  // the node is shutting down or its disk has failed.
  kStopping = 12,
  // There is no disk space for new log entries. The group accepts commands again as soon as space
  // is free. Outcome: kNotApplied.
  kDiskFull = 13,
  // The leader is handing leadership over. The client should try again soon. Outcome: kNotApplied.
  kTransfer = 14,
  // The state machine refused the command, and its reply explains why. The client gets
  // Outcome::kRejected.
  kRefused = 15,
  // The client has reused the sequence number or the idempotency key of an earlier command for a
  // different command. The new command was not executed and never will be. Outcome: kRejected.
  kOtherCommand = 16,
  // The client has asked whether a command was executed, and the answer is no. To keep this answer
  // true, the nodes will never execute the command, even if it arrives later. The client gets
  // Outcome::kRejected.
  kNeverApplied = 17,
  // The command has a new idempotency key, but the nodes have no room to store another key.
  // Outcome: kNotApplied.
  kKeysFull = 18,
  // The state machine has no room for the records that the command would add (see
  // NodeConfig::record_count_max). The client gets Outcome::kRejected.
  kRecordsFull = 19,
  // The node has been without a leader for longer than an election takes. Probably a majority of
  // the voters is down, or this node cannot reach them. Outcome: kNotApplied.
  kNoMajority = 20,
  // The command needs a feature level that the group has not reached, because a member runs an
  // older release, or has not answered since it was updated. Outcome: kRejected.
  kNotUpdated = 21,
};
inline constexpr Reason kReasonMax = Reason::kNotUpdated;
std::string_view to_string(Outcome outcome);
std::string_view to_string(Reason reason);

// Returns true if a write that was refused for `reason` may still have been executed. This can
// happen when a follower forwards the write and the network duplicates it: the leader executes the
// first copy, and refuses the second.
constexpr bool may_have_been_executed(Reason reason) {
  return reason == Reason::kExpired || reason == Reason::kStaleSequence ||
         reason == Reason::kWindow || reason == Reason::kRecordsFull ||
         reason == Reason::kNotUpdated;
}

// The maximum size of a command or a query, and the maximum size of a reply, in bytes. The state
// machine defines their formats (core/state_machine.h).
inline constexpr size_t kCommandBytesMax = 64 << 10;
inline constexpr size_t kReplyBytesMax = 128 << 10;

// Asks for a new session, in which every command is executed exactly once. A log entry records the
// new session. The index of this entry becomes the session's number, and is returned in
// ClientResponse::index.
struct OpenSessionRequest {
  // A password for the new session, so that other clients cannot use the session. It must be hard
  // to guess, so clients must take it from the operating system's random number generator.
  Bits128 secret;
  // Nodes open sessions too, for example on behalf of Redis clients. This must work even when
  // ordinary clients have hit the session limit. So this flag gives access to a few reserved
  // sessions, and is honored only for nodes.
  bool for_node = false;
};

// This request has two uses:
// - With a command: execute the command and return its reply.
// - Without a command: look up the result of the earlier request with this sequence number. If that
//   request has not run yet, it is cancelled (kNeverApplied).
struct ExecuteRequest {
  SessionId session;
  // The number of this request within its session, counted from 1. Every attempt has the same
  // number.
  uint64_t sequence = 0;
  // The client has received the answers to all requests whose sequence numbers are lower than this.
  // So the nodes no longer need to store these answers.
  uint64_t first_outstanding = 0;
  // The command for the state machine to execute. A request is freed soon, so create this field
  // with Bytes::short_lived(), the allocator for temporary data.
  Bytes command;
};

// The longest time for which a client may ask the nodes to remember an idempotency key (see
// core/session/keys.h).
inline constexpr Duration kKeyLifetimeMax = std::chrono::hours(24 * 30);

// The maximum size of a command with an idempotency key, in bytes. The limit is low to save memory:
// the nodes store the reply for as long as they remember the key, and long commands can have long
// replies.
inline constexpr size_t kKeyedCommandBytesMax = 512;

// Asks a node to execute a command of the state machine, unless a command with the same idempotency
// key was executed before. The client needs no session for this request.
struct ExecuteOnceRequest {
  // A hash of the idempotency key: a unique text, such as an order number, that the client sends
  // with every retry of this command.
  Bits128 key;
  // How long the nodes remember the idempotency key. They measure this time by the timestamps that
  // the leader writes into the log entries. Must be above 0, and at most kKeyLifetimeMax.
  Duration lifetime{};
  // The command for the state machine, as in ExecuteRequest::command. If it is empty, nothing is
  // executed: the client only asks for the result of an earlier request with the same idempotency
  // key.
  Bytes command;
  // The client's IP address. The first node that receives the request overwrites it, so the client
  // cannot choose it. Nodes limit how many idempotency keys each address may use. Address 0 is
  // exempt.
  Origin origin = {};
};

// A position in the log, which keeps a client from reading older data than it has already seen. For
// example, a client writes entry 100 and gets a token for it. If the client sends this token with a
// query, any node must apply entry 100 before it answers.
struct Token {
  Term term;
  LogIndex index;

  friend bool operator==(const Token&, const Token&) = default;
};

// Asks the state machine to answer a query. The answer includes every write that was acknowledged
// before the request was sent (it is linearizable), unless `at_least` or `stale` is set.
struct QueryRequest {
  std::string query;
  // Tells the node how fresh the data must be. For example, index 100 means "any state from log
  // entry 100 on is good enough". A node that has applied entry 100 then answers at once, even if
  // newer entries exist. Ignored if the index is 0.
  Token at_least = {};
  // True: if the node cannot confirm that it has the newest data, it may answer anyway, with data
  // that may be out of date.
  bool stale = false;
};

// Asks for a read index (ReadIndex, thesis §6.4), which is returned in ClientResponse::index. A
// node that has applied the log up to this index knows every command that was acknowledged before
// this request was sent. So after a single request, a node can answer any number of reads from its
// own state, and all of them see the same state.
//
// Followers send this request to their leader. A program inside a node, such as the Redis front
// end, sends it to its own node. After the answer, the program must wait until the node has applied
// the log up to the read index.
struct ReadIndexRequest {
  // The follower's current term. It tells the leader "I have not voted in any later term", which
  // helps the leader confirm that it has not been replaced. The follower sends 0 if it cannot
  // guarantee this:
  // - Its term is not on disk yet.
  // - Its log is damaged, so it may have forgotten a later term.
  Term term = {};
};

// Asks a node to end a session, to make room for new ones. This succeeds even if the session does
// not exist.
struct CloseSessionRequest {
  // The session to close. Once it is closed, its requests are refused with kExpired, so the client
  // should first wait for all outstanding answers.
  SessionId session;
};

// A request from a client. A node also uses this message to forward such a request to the leader.
struct ClientRequest {
  // A number that the sender chooses for this attempt. The answer contains the same number.
  uint64_t request_id = 0;
  // What a follower does with a request that needs the leader:
  // - true: it contacts the leader on the client's behalf.
  // - false: it refuses the request, and tells the client who the leader is.
  bool forward = true;
  // True: another node has forwarded this request. It must not be forwarded a second time.
  bool forwarded = false;
  std::variant<OpenSessionRequest, ExecuteRequest, ExecuteOnceRequest, QueryRequest,
               ReadIndexRequest, CloseSessionRequest>
      operation;
  // True: this write must not be executed before the write that its sender has sent just before it.
  // Such writes form a chain (see core/node/write_order.h).
  bool follows_previous = false;
};

// Returns true if the request only reads. Even if such a request gets no answer, the client can be
// sure that it has not changed the state machine.
inline bool is_read(const ClientRequest& request) {
  return std::holds_alternative<QueryRequest>(request.operation) ||
         std::holds_alternative<ReadIndexRequest>(request.operation);
}

// Returns the command in the request. Null if it is another kind of request.
inline const Bytes* command_in(const ClientRequest& request) {
  if (const auto* execute = std::get_if<ExecuteRequest>(&request.operation)) {
    return &execute->command;
  }
  const auto* once = std::get_if<ExecuteOnceRequest>(&request.operation);
  return once == nullptr ? nullptr : &once->command;
}

// ClientResponse::age has this value if the node cannot tell how stale its data is.
inline constexpr Duration kAgeUnknown = Duration::max();

// The answer to a ClientRequest.
struct ClientResponse {
  uint64_t request_id = 0;
  Outcome outcome = Outcome::kOk;
  Reason reason = Reason::kNone;
  // The log index that this response refers to:
  // - Query: the last entry that was applied when the data was read.
  // - ReadIndexRequest: the read index.
  // - Write: the entry that holds the command, whether or not the command then succeeded. 0 if the
  //   write never reached the log.
  LogIndex index = {};
  // The term of the log entry at `index`, or 0 if the node has already deleted that entry.
  // Together, `term` and `index` identify a position in the log (see struct Token).
  Term term = {};
  // Only for reads: this answer is out of date by at most this long. For example, an age of 2
  // seconds means that the answer may lack the writes of the last 2 seconds.
  //
  // The age is 0 for a linearizable read, and kAgeUnknown if the node does not know it.
  Duration age = {};
  // Before a linearizable read, the leader normally asks a majority whether it still leads. While
  // it holds a lease, it may skip this check (see RaftConfig::lease). This flag is true if the
  // check was skipped.
  bool by_lease = false;
  // What the state machine has answered.
  std::string reply = {};
  // The node that the client should ask next. kNoNode: not known.
  NodeId leader_hint = {};
  // A message for people that says what went wrong. Empty if the outcome is kOk.
  std::string error_msg = {};
};

using Message = std::variant<VoteRequest, VoteReply, AppendRequest, AppendReply, ClientRequest,
                             ClientResponse, SnapshotRequest, SnapshotReply, TimeoutNow>;

// A message with its sender and its receiver. The cluster id, the group id and the format version
// are not here, because the codec adds them.
struct Envelope {
  Endpoint from;
  Endpoint to;
  Message message;
  // A hint for the network, which is not sent: the message should not overtake earlier entries.
  bool follows_entries = false;
};

}  // namespace tally
