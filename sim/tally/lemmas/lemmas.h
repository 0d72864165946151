// RaftLemmas checks the steps of Raft's proof, and so finds a bug before it has done any harm. It
// sees every input and output of Raft::step(), at all three levels. There are four kinds of rules:
//
// - beliefs.cpp: If a node believes this, what must be true in the world, and which message or sync
//   justifies it? And what if a read came now?
// - messages.cpp: Every message says what its sender really has.
// - duties.cpp: What Raft allows and requires has been done by the end of the step.
// - office.cpp: A leader is neither replaced without a cause, nor does it stay if it is useless.
//
// lemmas.cpp collects the evidence: what each node has been told in its current term. The rules
// assume that no message is forged.
#pragma once

#include <fmt/format.h>

#include <cstdint>
#include <deque>
#include <optional>
#include <span>
#include <string_view>
#include <tuple>
#include <utility>
#include <vector>

#include "sim/tally/lemmas/theorems.h"

namespace tally::sim {

class RaftLemmas : public RaftTheorems {
 public:
  explicit RaftLemmas(const Params& params);

  // Call the first after the first step of a node, and the others around each further step. They
  // also check the theorems.
  void on_raft_start(const Raft& raft);
  void before_raft_step(const Raft& raft, Time now, std::span<const Input> inputs);
  void after_raft_step(const Raft& raft, const Output& output);

 private:
  using Progress = Leadership::Progress;

  // What a leader has heard from one follower, and has sent to it. Times are those of the leader.
  struct Peer {
    // The highest values in its answers. `match` begins anew with each report of damage.
    LogIndex match;
    Time answered = Time::min();
    bool has_answered = false;
    // The same, without the answers of a damaged node, which may have forgotten a newer term.
    uint64_t round = 0;
    Time confirmed = Time::min();
    std::optional<FeatureLevel> level;
    // The repair that it has reported, or 0. The rest describes the arrival of that report.
    uint64_t repair = 0;
    bool votes_lost = false;
    Time damage_heard_at = Time::min();
    LogIndex needed_for_repair;
    uint64_t checked_repair = 0;  // whose repair_index was checked

    Time first_sent_at = kNever;
    Time sent_at = Time::min();
    uint64_t sent_round = 0;
    LogIndex sent_after;      // the newest append began after this entry
    LogIndex sent_until;      // the last entry that was sent since the follower's last answer
    bool is_awaited = false;  // it has not answered since the last append
    bool was_full = false;    // in an answer since the last append
    // The piece of a snapshot that was sent last, and when it was first sent.
    std::pair<SnapshotId, uint64_t> piece;
    Time piece_begun_at;
    Time gone_at = Time::min();
    Time unsynced_at = Time::min();  // when it last said that entries wait for its disk
  };
  // What one process has heard and said in its current term.
  struct Evidence {
    Term term;
    std::vector<NodeId> votes;
    std::vector<NodeId> pre_votes;
    // As the leader.
    std::vector<Peer> peers;  // by host
    LogIndex acknowledged_by_quorum;
    Time confirmed_until = Time::min();  // a quorum has answered a message of this time or later
    std::vector<Time> appended_at;       // for each entry of its term
    Time leases_end_at = Time::min();    // of older leaders
    Time committed_at = kNever;          // or elected
    Time outrun_since = kNever;          // its disk has lacked committed entries
    bool has_handed_over = false;
    bool is_successor = false;  // the leader before it has handed over
    // As a follower: the newest request of any leader, and what this node has not answered yet.
    Term asked_term;
    uint64_t asked_round = 0;
    Time asked_at = Time::min();
    std::vector<LogIndex> repair_indexes;  // for its own repair
    LogIndex unacknowledged;
    uint64_t unanswered_round = 0;
    // Its leader, and when that has last given it a reason to stay.
    NodeId leader;
    Time leader_heard_at = Time::min();
  };
  struct Read {
    uint64_t context;
    Time arrived_at;
    LogIndex committed;  // by any node, at that time
  };
  struct Process {
    Evidence evidence;
    std::deque<Read> reads;  // that have no answer yet
    uint64_t synced_number = 0;
    uint64_t reset_number = 0;  // of the last write that replaces the whole log
    Time disk_progress_at = Time::min();
    Time tested_since = kNever;  // without an answer of a leader
    bool is_full = false;
    bool hurries = false;  // it has heard of the end of a process, and of no leader since
    // It has refused a candidate for its log alone, and has neither campaigned nor found a leader.
    bool blocks_election = false;
    bool has_repaired = false;  // its log has reached the index of its repair
    // The leases that have come with entries or snapshots, and the newest term of their leaders.
    Time leases_end_at = Time::min();
    Term lease_term;

    bool awaits_reset() const { return synced_number < reset_number; }
  };
  // The step that is being checked, and the node before it.
  struct Step {
    Time now;
    HardState hard_state;
    bool led = false;
    bool was_repairing = false;
    bool was_postponed = false;
    bool is_changing_members = false;
    bool is_settled = false;  // it led, had committed in its term, and had no change under way
    NodeId transfer_to;
    Time heartbeat_due_at;
    LogIndex commit_index;
    LogIndex committed_by_any;
    LogIndex durable_index;
    EntryMark last;
    Time election_deadline;
    size_t input_count = 0;
    size_t proposal_count = 0;
    // If the step has only one input, each change is the effect of that input. An AppendRequest is
    // here without its entries, and `offered` is its last entry.
    std::optional<Input> only_input;
    EntryMark offered;
    // The newest term in any of its messages, apart from requests for votes.
    Term heard_term;
    // The lease that has come with entries or a snapshot of `lease_term`.
    Duration lease{};
    Term lease_term;
    Term handed_over_term;  // the newest in a TimeoutNow
    Term leader_term;       // the newest in a request of a leader
    bool fills_disk = false;
    bool frees_follower = false;  // it is released, or hears that its leader has ended
  };

  // Reports a violation unless the rule `holds`. The text begins with the name of the node.
  template <class... Arguments>
  void require(bool holds, Oracle oracle, std::string_view clause, std::string_view format,
               const Arguments&... arguments) {
    if (holds) [[likely]]
      return;
    FailureText text;
    const auto words = std::make_tuple(text.topics.add(raft_->id()), text.topics.add(arguments)...);
    text.headline = std::apply(
        [&](const std::string& name, const auto&... rest) {
          return name + " " + fmt::format(fmt::runtime(format), rest...);
        },
        words);
    violate(oracle, clause, text);
  }
  Process& process() { return processes_[raft_->id().value() - 1]; }
  Evidence& evidence() { return process().evidence; }
  Peer& peer(NodeId id) { return evidence().peers[id.value() - 1]; }
  // These two return null unless the step's only input is of this kind.
  template <class Kind>
  const Kind* only_input() const {
    return step_.only_input ? std::get_if<Kind>(&*step_.only_input) : nullptr;
  }
  template <class Kind>
  const Kind* only_message() const {
    const auto* received = only_input<Received>();
    return received != nullptr ? std::get_if<Kind>(&received->message) : nullptr;
  }
  NodeId only_sender() const { return std::get<Received>(*step_.only_input).from; }

  // ---- lemmas.cpp
  void begin_term(Term term);
  void hear(const Received& received);
  void hear_answer(NodeId from, const AppendReply& reply);
  void count_answers();
  void record_output(const Output& output);
  LogIndex stored_index() const;
  bool has_votes_of_quorum();
  bool trusts_clocks() const;
  bool is_up_to_date(const VoteRequest& request) const;

  // ---- beliefs.cpp
  void check_disk_beliefs();
  void check_known_leases();
  void check_follower_beliefs();
  void check_removal(LogIndex index, Term term, bool follows_snapshot);
  void check_vote();
  void check_candidate_beliefs();
  void check_first_commit();
  void check_leader_beliefs(const Output& output);
  void check_progress(const Progress& progress);
  void check_new_voters();
  void check_older_leases();
  void check_lease();
  void check_possible_reads();
  void check_reads(const Output& output);

  // ---- messages.cpp
  void check_message(NodeId to, const VoteRequest& request);
  void check_message(NodeId to, const VoteReply& reply);
  void check_message(NodeId to, const AppendRequest& request);
  void check_message(NodeId to, const SnapshotRequest& request);
  void check_request(NodeId to, Term term, Time sent_at, Duration lease);
  void check_message(NodeId to, const AppendReply& reply);
  void check_hint(NodeId to, const AppendReply& refusal);
  void check_message(NodeId to, const TimeoutNow& request);
  void check_message(NodeId /*to*/, const auto& /*other*/) {}

  // ---- duties.cpp
  void check_duties(const Output& output);
  void check_duties_of_inputs(const Output& output);
  void check_change_is_begun(const std::vector<Member>& members);
  void check_election_timeout(const Output& output);
  void check_voter_duties(const Output& output);
  void check_follower_duties(const Output& output);
  void check_leader_duties(const Output& output);
  void check_duties_to(const Progress& progress, const Output& output);

  // ---- office.cpp
  void check_loyalty(const Output& output);
  void check_step_down();
  void check_stay();
  void check_release(NodeId to);
  void record_office(const Output& output);

  std::vector<Process> processes_;  // by host
  // The newest term whose leader has asked another node to take over, which ends all leases so far.
  Term handed_over_term_;
  const Raft* raft_ = nullptr;  // of the step
  Step step_;
};

}  // namespace tally::sim
