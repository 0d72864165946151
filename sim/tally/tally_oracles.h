// These oracles check each of Tally's nodes after each time that it runs. The first violation is
// stored and ends the run. The oracles do not check the answers that clients received:
// sim/checker/checker.h does that at the end of the run.
//
// The rules about the class Raft are in sim/tally/lemmas. This class adds the rules about the rest
// of a node:
//
// - state machine safety: After the same entry, all nodes have the same state, no matter whether
//   they applied the entries or installed a snapshot.
// - monotone: A node's applied index never decreases.
// - durability: After a restart, a node still has its term, its vote and every committed entry that
//   was durable on its disk. A node may report its term and vote as lost only if damage can have
//   destroyed them.
// - answers: see sim/tally/answer_oracle.h.
// - sessions: see sim/tally/session_oracle.h.
// - reads: see sim/tally/local_reads.h and read_oracle.h.
//
// In this file, "media" means the durable content of a disk: what would still be there after a
// power loss. If a fault of the plan has damaged the media, losing that data is not a violation.
// But when the node starts again, it must either find all its data or report that something is
// missing.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/node/storage.h"
#include "core/raft/members.h"
#include "core/types.h"
#include "core/wire/entry.h"
#include "core/wire/message.h"
#include "sim/plan/scenario.pb.h"
#include "sim/tally/answer_oracle.h"
#include "sim/tally/catch_up_oracle.h"
#include "sim/tally/idle_time_oracle.h"
#include "sim/tally/lemmas/lemmas.h"
#include "sim/tally/read_oracle.h"

namespace tally::sim {

class TallyHost;

class TallyOracles final : public RaftLemmas {
 public:
  explicit TallyOracles(const Params& params);

  // Call this when the host's node has started.
  void on_start(const TallyHost& host);
  // Call this if the host's disk has lost a batch that the node has never acknowledged. The batch
  // changed the log from `first` on. 0: it did not change the log.
  void forget_unacknowledged(uint32_t host, LogIndex first);
  // Judges what recovery has `found` on a copy of the host's disk (see sim/tally/crash_copies.h).
  void check_crash_copy(const TallyHost& host, const Recovered& found);
  // Call this when the host has lost its data directory, before it starts a new node with an empty
  // one.
  void on_new_disk(const TallyHost& host);
  // Call this when the node on `host` has refused to start from its data directory. This must never
  // happen, so the function always reports a bug.
  void on_start_refused(const TallyHost& host);
  // Call this before a message is delivered to the host's node.
  void on_receive(const TallyHost& host, const Envelope& envelope) {
    reads_.on_receive(host, envelope);
  }
  // Call this before a message from the host's node is sent.
  void on_send(const TallyHost& host, const Envelope& envelope);
  // Call this whenever data is synced to the host's disk, in the order of the writes. The log
  // records in `bytes` tell us what the node has stored.
  void on_disk_synced(uint32_t host, std::string_view bytes);
  // Call this after each step of Raft, before the rules about Raft see that step.
  void record_replacements(const Raft& raft, uint64_t persist_number,
                           const Output::Persist& persist);
  // Call this each time that the host's node has handled an event, such as a message or a timer.
  void after_step(const TallyHost& host);

  // Hosts tell it what their nodes receive and send. The steps of the first group reach it here.
  AnswerOracle& answers(size_t group = 0) { return answers_[group]; }
  // Call this after each step in another group. is_quorum() needs its members.
  void on_other_members(const RaftHost& host, size_t group, const Members& members);

  bool is_quorum(const std::vector<NodeId>& ids) const override;
  void on_session_expired(const SessionId& session, LogIndex index) override;

 private:
  // A write that replaces the log from `index` on, where it begins with an entry of `term`. If that
  // is 0, the log ends there.
  struct Replacement {
    LogIndex index;
    Term term;
    uint64_t persist_number;
  };
  // What a host has beside its Raft.
  struct Store {
    LogIndex applied_index;
    std::vector<Replacement> replacements;  // that are not durable yet
    LogIndex durable_index;                 // as far as the node knew after its last step
    // Entries that a node finds at its start are no promise until its first write. Until then,
    // this many are.
    size_t promised_count = SIZE_MAX;
  };

  uint64_t unreplaced_count(const Store& store) const;
  FailureText crash_copy_error(uint32_t host, const Recovered& found) const;
  void report_false_damage(const TallyHost& host, const std::string& message);
  void check_vote_really_lost(const TallyHost& host);
  void check_entries_recovered(const TallyHost& host, const DurableState& before);
  void check_snapshot_file(const TallyHost& host, LogIndex match);
  void check_applied(const TallyHost& host, Store& store);
  static std::string name_of(const TallyHost& host);

  std::vector<AnswerOracle> answers_;  // by group
  ReadOracle reads_;
  IdleTimeOracle idle_time_;
  CatchUpOracle catch_up_;
  std::vector<Store> stores_;  // by host
  // A summary of a node's state after it has applied a log entry. All nodes must have the same
  // state after the same entry.
  struct StateAfterEntry {
    NodeId node;  // kNoNode if this class has never seen a node in exactly this state
    uint64_t state_hash = 0;
    uint64_t history_hash = 0;
    LogTime log_time;
    size_t session_count = 0;
    size_t key_count = 0;
  };
  static std::string difference_text(const TallyHost& host, const StateAfterEntry& known);
  // For each log entry, the state that a node must have once it has applied that entry. states_[0]
  // is for entry 1.
  std::vector<StateAfterEntry> states_;
  std::map<std::pair<uint32_t, size_t>, Members> other_members_;  // by host and group
};

}  // namespace tally::sim
