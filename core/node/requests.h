// Requests contains the client requests that this node has accepted, but not answered yet. It
// decides whether a new request is accepted, proposes commands to Raft, forwards commands to the
// leader, and answers the clients.
//
// Every node answers reads from its own state machine. To return the newest state, it first needs a
// read index: a log index that covers everything that was committed when the read arrived (thesis
// §6.4). It answers the read when its state machine has applied the log up to this index. A leader
// gets the read index from Raft, and a follower asks the leader for it. All reads that arrive in
// the same step share one read index. A node may answer a read without a read index only if the
// client allows older answers (see QueryRequest). A follower whose full disk keeps it from reaching
// the read index forwards the read to the leader. An outvoted node forwards every request.
//
// The number of waiting requests is limited, and so is their waiting time. Every request gets
// exactly one answer. If the node does not know whether a write was executed, the answer says so
// (see Outcome::kUnknown in core/wire/message.h).
#pragma once

#include <algorithm>
#include <cstdint>
#include <deque>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "core/node/commit_window.h"
#include "core/node/parts.h"
#include "core/node/repeats.h"
#include "core/node/write_order.h"
#include "core/node/write_queue.h"
#include "core/session/answer.h"

namespace tally {

class Requests {
 public:
  // REQUIRES: `node` outlives this object.
  explicit Requests(NodeParts& node);

  // ---- Before a Raft step

  // Accepts as many of the queued writes as the log has room for. Call this before admit().
  void admit_queued();
  // Handles a new request from a client: accepts it, forwards it to the leader, or refuses it.
  // `quorum_disk_full` is true if too few nodes have free disk space to commit a new command (see
  // Raft::is_quorum_disk_full()).
  void admit(Envelope&& envelope, bool quorum_disk_full);
  // Proposes all commands that have arrived since the last call, together in a single log entry.
  // This saves work, because replicating an entry costs more than executing a typical command.
  void propose_commands();
  // Asks for the read index: the log index up to which this node must apply entries before it may
  // answer the newly arrived reads. A leader asks its own Raft object, and a follower asks the
  // leader.
  void ask_for_read_index();
  // A follower sends the leader two kinds of request: forwarded client commands, and requests for a
  // read index. This function handles the answers to both.
  void on_leader_answer(Endpoint from, const ClientResponse& response);

  // ---- After a Raft step

  // Handles the results in the output of a Raft step: which proposals were accepted or refused, and
  // which reads may be answered or have failed.
  void handle_raft_output(const Output& output);
  // Call this when the state machine has applied the log entry `index`. `answers` contains one
  // answer for each command in the entry. This function sends the answers to the clients that wait
  // for them.
  void on_applied(LogIndex index, std::span<const Answer> answers);
  // Answers the waiting reads that are ready. A read is ready once the state machine has applied
  // the log up to the index that the leader chose for this read.
  void serve_reads();
  // Sends an error to each client whose request has timed out, or is stuck because the leader has
  // changed.
  void fail_stuck_requests();

  // Returns the time at which the next waiting request reaches its timeout. fail_stuck_requests()
  // must be called at that time. Returns kNever if no request is waiting.
  Time deadline() const;
  // Returns the number of client requests that wait for an answer.
  size_t waiting_count() const {
    return writes_.size() - timed_out_count_ + queue_.size() + repeats_.copy_count() +
           reads_.size() + ready_reads_.size() + forwards_.size();
  }
  bool has_waiting() const {
    return !writes_.empty() || !reads_.empty() || !ready_reads_.empty() || !forwards_.empty() ||
           !queue_.empty();
  }
  // Returns true if at least one read is waiting for this node to apply more log entries.
  bool waits_for_apply() const { return highest_read_index_ > node_.state.applied_index(); }
  // Returns how many commands of clients this node has appended to the log since it was started.
  // Only a leader appends commands.
  uint64_t proposed_count() const { return proposed_count_; }
  // How well this node keeps up with its clients, for the operator.
  struct Load {
    Duration commit_time;  // of a recent commit
    Duration queue_time;   // for how long the oldest queued write has waited
    uint64_t queued_count;
    uint64_t shed_count;  // requests refused for overload since the start
    bool is_overloaded;   // writes wait long, or requests were refused lately
  };
  Load load() const;

 private:
  // A client's write that is waiting for our answer. Writes that go into the same log entry have
  // the same `context` id, and are answered together.
  struct WaitingWrite {
    uint64_t context;
    Endpoint client;
    uint64_t request_id;
    Time deadline;
    // The index of the log entry that contains the write, or 0 if Raft has not appended the write
    // to the log yet.
    LogIndex index;
    // An upper bound on how many records, such as counters, this write will add to the state
    // machine.
    uint64_t added_record_count;
    std::optional<CommandPrint> print;
  };
  // The address that means "no client". If a read has this address, the node sends no answer.
  static constexpr Endpoint kNoClient{0};
  // A read that cannot be answered yet. The node must first learn the read index from the leader,
  // and then apply the log up to that index.
  struct WaitingRead {
    // Each read needs a read index. To save messages, the node fetches it once for a whole group of
    // reads. This is the id of the group.
    uint64_t context = 0;
    Endpoint client;
    uint64_t request_id = 0;
    Time arrived_at;
    Time deadline;
    // The read index. The read is answered when the state machine has applied the log up to this
    // index. 0: the node does not know the read index yet.
    LogIndex index;
    // True if the leader relied on its lease for this read, instead of asking a quorum to confirm
    // that it still leads (see ClientResponse::by_lease).
    bool by_lease = false;
    // What the client wants to read. Empty if the client asks only for the read index.
    std::optional<QueryRequest> query;
  };
  // A request that this node has forwarded to the leader. It has two request ids: `request_id` is
  // used between the client and this node, and `context` is used between this node and the leader.
  struct Forward {
    uint64_t context;
    Endpoint client;
    uint64_t request_id;
    Time deadline;
    Outcome outcome_without_answer;  // a read changes nothing, so only a write's is unknown
  };

  std::string command_error(std::string_view command) const;
  uint64_t free_record_count() const;
  bool refuse_unknown_to_members(Endpoint client, const ClientRequest& request);
  bool refuse_without_room_for_reply(Endpoint client, const ClientRequest& request);
  bool try_answer_read_index(Endpoint from, const ClientRequest& request);
  void admit_read(Endpoint client, ClientRequest&& request, bool can_confirm);
  void on_read_index(const ClientResponse& response);
  std::deque<WaitingRead>::iterator first_without_index();
  bool may_query() const;
  void serve_ready_reads();
  void answer_read(const WaitingRead& read);
  void answer_query(const WaitingRead& read);
  bool try_answer_stale(const WaitingRead& read);
  void fail_reads(std::deque<WaitingRead>::iterator first, std::deque<WaitingRead>::iterator end,
                  Reason reason, const std::string& error = {});
  bool has_applied(const Token& token) const;
  bool keeps_order(Endpoint client, const ClientRequest& request);
  void add_write(Endpoint client, const ClientRequest& request, uint64_t added_record_count);
  void pop_oldest_write();
  void answer_write(Endpoint client, uint64_t request_id, const Answer& result);
  void pass_on(Endpoint client, ClientRequest&& request);
  bool lacks_disk_room() const;
  void forward(Endpoint client, ClientRequest&& request);
  void test_leader(size_t bytes);
  void fail_old_leader_requests();
  void note_answer(const Answer& answer);
  void answer(Endpoint client, uint64_t request_id, const Answer& answer, Duration age = {},
              bool by_lease = false);
  void answer_failure(Endpoint client, uint64_t request_id, Outcome outcome, Reason reason,
                      const std::string& error = {}, LogIndex index = {});
  void answer_refused(Endpoint client, uint64_t request_id);
  Term term_of(LogIndex index) const;

  // ---- Defined in requests_overload.cpp
  Duration queue_time_max() const;
  bool try_join_original(Endpoint client, const ClientRequest& request);
  std::vector<Repeats::Copy> take_copies(const std::optional<CommandPrint>& print);
  void add_or_queue_write(Endpoint client, ClientRequest&& request, uint64_t added_record_count);
  void refuse_queued(Time until, Reason reason);

  NodeParts& node_;
  WriteOrder order_;
  CommitWindow window_{node_.config};
  WriteQueue queue_;
  Repeats repeats_;
  uint64_t shed_count_ = 0;
  Time shed_at_ = Time::min();

  // Several commands can share one log entry. We append each new command to this buffer. Later, we
  // propose the whole buffer to Raft as one entry.
  std::string commands_;
  uint64_t commands_context_ = 0;
  uint64_t command_count_ = 0;
  uint64_t proposed_count_ = 0;

  // The id for the next request. It starts at a random value, so that a late answer from before a
  // restart is not mistaken for the answer to a new request.
  uint64_t next_context_;
  // The writes that wait for an answer, oldest first. Ids only increase, so this queue is sorted by
  // id, as are the other request queues.
  std::deque<WaitingWrite> writes_;
  // So many of the first writes have got the answer kUnknown. They stay for their retries.
  size_t timed_out_count_ = 0;
  // So many of the first writes are known to `repeats_`, as are all that were queued.
  size_t tracked_count_ = 0;
  // An upper bound on how many records the pending writes will add to the state machine. Used to
  // enforce the limit on the number of records.
  uint64_t pending_record_count_ = 0;
  // The reads that wait for an answer, oldest first. Each read first waits to learn its read index:
  // the last log entry that its answer must include. It then waits until this node has applied that
  // entry.
  std::deque<WaitingRead> reads_;
  // Queries that wait only for a wake-up with time for them. A newer state is as good for them.
  std::deque<WaitingRead> ready_reads_;
  // The node asks the leader for one read index for a whole batch of reads. This is the id of the
  // batch that is being collected now, or 0 if there is none.
  uint64_t new_reads_context_ = 0;
  // The time of the next dummy read. When no clients are reading, the node does such a read from
  // time to time, to confirm that it has not fallen behind the leader (see ask_for_read_index()).
  Time dummy_read_due_at_ = Time::min();
  // The last time at which this node's state was known to be up to date, or Time::min() if never.
  // The node uses it to tell clients how old its data may be (ClientResponse::age).
  Time up_to_date_at_ = Time::min();
  std::deque<Forward> forwards_;
  // The last leader that this node has known, which may be this node itself. A follower forwards
  // commands to this leader, and accepts answers only from there.
  NodeId leader_;
  // The time at which this node lost its leader, or kNever if it currently has one.
  Time leaderless_since_ = kNever;
  // A follower may normally postpone applying committed entries. It must not postpone those up to
  // this index, because reads are waiting for them.
  LogIndex highest_read_index_;
};

}  // namespace tally
