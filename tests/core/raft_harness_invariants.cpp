#include "tests/core/raft_harness_invariants.h"

#include <fmt/format.h>

#include <algorithm>
#include <variant>

namespace tally {
namespace {

std::vector<Entry> copy_of(const Log& log) {
  std::vector<Entry> entries;
  for (LogIndex i = log.base_index() + 1; i <= log.last_index(); ++i) entries.push_back(log.at(i));
  return entries;
}

bool starts_with(const std::vector<Entry>& whole, const std::vector<Entry>& part, size_t count) {
  return whole.size() >= count && part.size() >= count &&
         std::equal(part.begin(), part.begin() + static_cast<ptrdiff_t>(count), whole.begin());
}

}  // namespace

std::string name(NodeId node) { return fmt::format("n{}", node.value()); }

void RaftInvariants::fail(std::string what) {
  if (violation_.empty()) violation_ = std::move(what);
}

bool RaftInvariants::was_elected(NodeId node, Term term) const {
  const auto leader = leaders_.find(term);
  return leader != leaders_.end() && leader->second == node;
}

void RaftInvariants::on_start(const Raft& raft, const DiskContents& disk) {
  previous_states_[raft.id()] =
      PreviousState{disk.hard_state, LogIndex(0), false, copy_of(raft.log())};
}

void RaftInvariants::on_receive(NodeId node, const Received& received) {
  if (expects_forgery_) return;
  const auto* append = std::get_if<AppendRequest>(&received.message);
  if (append == nullptr) return;
  HeartbeatMax& received_max = heartbeat_max_[{node, append->term}];
  received_max.round_max = std::max(received_max.round_max, append->round);
  received_max.sent_at_max = std::max(received_max.sent_at_max, append->sent_at);
}

void RaftInvariants::on_read_request(uint64_t context) {
  reads_[context] = LogIndex(committed_.size());
}

void RaftInvariants::on_step(const Raft& raft, const Output& output, Time now,
                             const std::vector<const DiskContents*>& disks) {
  if (expects_forgery_) return;
  PreviousState& previous = previous_states_[raft.id()];
  check_monotonicity(raft, previous);
  check_elections(raft, output);
  check_log_matching(raft);
  check_commitment(raft, previous, disks);
  check_reads(output);
  if (output.deadline <= now) fail(name(raft.id()) + " asks to be woken in the past");

  // If the node believes that an entry is durable, the entry must be on the node's disk.
  const DiskContents& own = *disks[raft.id().value() - 1];
  const std::vector<Entry> log = copy_of(raft.log());
  if (!starts_with(own.entries, log, raft.durable_index().value())) {
    fail(fmt::format("{} believes {} durable, its disk does not hold that", name(raft.id()),
                     raft.durable_index().value()));
  }
  previous = PreviousState{raft.hard_state(), raft.commit_index(), raft.is_leader(), log};
  if (raft.is_leader()) leader_logs_[raft.term()] = log;
}

// While a node runs, its term and commit index never decrease, its vote never changes within a
// term, and a leader only appends to its log.
void RaftInvariants::check_monotonicity(const Raft& raft, PreviousState& previous) {
  const HardState& before = previous.hard_state;
  const HardState& after = raft.hard_state();
  const std::string who = name(raft.id());
  if (after.term < before.term) fail(who + ": the term went back");
  if (after.term == before.term && before.voted_for != kNoNode &&
      after.voted_for != before.voted_for) {
    fail(fmt::format("{}: the vote of term {} changed", who, after.term.value()));
  }
  if (raft.commit_index() < previous.commit_index) fail(who + ": the commit index went back");
  const bool is_still_leader = previous.leader && raft.is_leader() && before.term == after.term;
  if (is_still_leader && !starts_with(copy_of(raft.log()), previous.log, previous.log.size())) {
    fail(who + ": a leader changed its own log");
  }
}

// Checks two rules of figure 3.2 in the Raft thesis. Election safety: each term has at most one
// leader. Leader completeness: a new leader has all committed entries.
void RaftInvariants::check_elections(const Raft& raft, const Output& output) {
  for (const Note& note : output.notes) {
    if (note.kind != NoteKind::became_leader) continue;
    const auto [known, is_new] = leaders_.emplace(Term(note.a), raft.id());
    if (!is_new && known->second != raft.id()) {
      fail(
          fmt::format("{} and {} both lead term {}", name(known->second), name(raft.id()), note.a));
    }
    if (!is_new) fail(fmt::format("{} leads term {} for the second time", name(raft.id()), note.a));
    if (!starts_with(copy_of(raft.log()), committed_, committed_.size())) {
      fail(fmt::format("{} leads term {} without a committed entry", name(raft.id()), note.a));
    }
  }
  if (raft.is_leader() && !was_elected(raft.id(), raft.term())) {
    fail(name(raft.id()) + " leads without having been elected");
  }
}

// Checks log matching: if two logs contain an entry with the same index and term, these logs are
// identical up to this entry.
void RaftInvariants::check_log_matching(const Raft& raft) {
  const Log& log = raft.log();
  for (LogIndex i = log.base_index() + 1; i <= log.last_index(); ++i) {
    const Entry& entry = log.at(i);
    const KnownEntry here{entry, log.term_at(i - 1)};
    // Check Raft's Log Matching property: remember the first entry that we see for each index and
    // term, and compare all later ones with it.
    const KnownEntry& known = entries_.emplace(std::pair{i, entry.term}, here).first->second;
    if (!(known.entry == entry) || known.previous_term != here.previous_term) {
      fail(fmt::format("{}: entry {} of term {} differs from another node's", name(raft.id()),
                       i.value(), entry.term.value()));
    }
    if (entry.term < here.previous_term || entry.term > raft.term()) {
      fail(fmt::format("{}: entry {} has an impossible term", name(raft.id()), i.value()));
    }
    if (i > LogIndex(1) && entry.log_time < log.at(i - 1).log_time) {
      fail(fmt::format("{}: log time goes back at {}", name(raft.id()), i.value()));
    }
  }
}

// Fails the test if the node has committed an entry illegally, for example without a quorum. Also
// remembers the committed entries, to compare them with those of other nodes.
void RaftInvariants::check_commitment(const Raft& raft, const PreviousState& previous,
                                      const std::vector<const DiskContents*>& disks) {
  const size_t commit = raft.commit_index().value();
  const std::vector<Entry> log = copy_of(raft.log());
  const std::string who = name(raft.id());
  if (commit > log.size()) return fail(who + ": committed beyond its log");
  // Different nodes never commit different entries at the same index (state machine safety).
  const size_t known = std::min(commit, committed_.size());
  if (!starts_with(log, committed_, known)) {
    return fail(fmt::format("{}: committed up to {}, but not what others did", who, commit));
  }
  if (commit <= committed_.size()) return;
  // Followers learn about commits from the leader. So the first node to commit an entry must be the
  // leader, or have just stepped down.
  if (!raft.is_leader() && !previous.leader) fail(who + ": a follower commits what no leader has");
  // A leader may advance its commit index only to an entry of its current term (Raft thesis,
  // §3.6.2).
  if (log[commit - 1].term != (raft.is_leader() ? raft.term() : previous.hard_state.term)) {
    fail(fmt::format("{}: commits {} of an older term by counting", who, commit));
  }
  // Every committed entry must be durable on a quorum.
  for (size_t i = committed_.size(); i < commit; ++i) {
    std::vector<NodeId> holders;
    for (size_t node = 0; node < disks.size(); ++node) {
      const std::vector<Entry>& entries = disks[node]->entries;
      if (entries.size() > i && entries[i] == log[i]) holders.emplace_back(node + 1);
    }
    if (!raft.members().has_quorum(holders)) {
      fail(fmt::format("{}: committed {}, which only {} disks hold", who, i + 1, holders.size()));
    }
    committed_.push_back(log[i]);
  }
}

// A read must see every entry that was committed on any node when the read was requested (§6.4 of
// the Raft thesis).
void RaftInvariants::check_reads(const Output& output) {
  for (const Output::ReadReady& ready : output.reads_ready) {
    const auto read = reads_.find(ready.context);
    if (read == reads_.end()) {
      fail(fmt::format("read {} answered twice or never asked", ready.context));
    } else if (ready.index < read->second) {
      fail(fmt::format("read {} would miss committed entry {}", ready.context,
                       read->second.value()));
    }
    if (read != reads_.end()) reads_.erase(read);
  }
  for (uint64_t context : output.reads_refused) {
    if (reads_.erase(context) == 0) fail(fmt::format("read {} refused twice", context));
  }
}

void RaftInvariants::check_vote_given(NodeId voter, Term term, NodeId candidate) {
  const auto [vote, is_new] = votes_.emplace(std::pair{voter, term}, candidate);
  if (!is_new && vote->second != candidate) {
    fail(fmt::format("{} voted for {} and {} in term {}", name(voter), name(vote->second),
                     name(candidate), term.value()));
  }
}

// Checks that a node announces a term, a vote or a stored entry only after it is durable on the
// node's disk. The message then stays true even if the node crashes (§3.8 of the Raft thesis).
void RaftInvariants::on_send(const Envelope& envelope, const DiskContents& disk) {
  if (expects_forgery_) return;
  const NodeId from = node_of(envelope.from);
  const NodeId to = node_of(envelope.to);
  const HardState& durable = disk.hard_state;
  const auto check_term_durable = [&](Term term) {
    if (term > durable.term) {
      fail(fmt::format("{} shows term {}, on its disk is {}", name(from), term.value(),
                       durable.term.value()));
    }
  };
  const auto check_vote_durable = [&](Term term, NodeId candidate) {
    check_term_durable(term);
    check_vote_given(from, term, candidate);
    if (durable.term == term && durable.voted_for != candidate) {
      fail(fmt::format("{} shows a vote in term {} that is not on its disk", name(from),
                       term.value()));
    }
  };
  if (const auto* request = std::get_if<VoteRequest>(&envelope.message)) {
    if (request->pre_vote) check_term_durable(request->term - 1);
    if (!request->pre_vote) check_vote_durable(request->term, from);
  } else if (const auto* vote = std::get_if<VoteReply>(&envelope.message)) {
    if (!vote->granted) check_term_durable(vote->term);
    if (vote->granted && !vote->pre_vote) check_vote_durable(vote->term, to);
  } else if (const auto* append = std::get_if<AppendRequest>(&envelope.message)) {
    check_term_durable(append->term);
    if (!was_elected(from, append->term)) {
      fail(fmt::format("{} appends in term {}, which it does not lead", name(from),
                       append->term.value()));
    }
    if (append->commit_index.value() > committed_.size()) {
      fail(name(from) + " announces a commit that never was");
    }
  } else if (const auto* reply = std::get_if<AppendReply>(&envelope.message)) {
    check_term_durable(reply->term);
    check_append_reply(from, to, *reply, disk);
  }
}

void RaftInvariants::check_append_reply(NodeId from, NodeId to, const AppendReply& reply,
                                        const DiskContents& disk) {
  if (!was_elected(to, reply.term)) {
    if (reply.success) fail(name(from) + " acknowledges to a node that does not lead");
    return;
  }
  // Each request of the leader carries a heartbeat number (`round`) and a sending time (`sent_at`).
  // The follower only copies these values into its reply. So a reply cannot contain a higher value
  // than the follower has received in this term.
  const auto found = heartbeat_max_.find({from, reply.term});
  const HeartbeatMax received_max = found == heartbeat_max_.end() ? HeartbeatMax{} : found->second;
  if (reply.round > received_max.round_max || reply.sent_at > received_max.sent_at_max) {
    fail(
        fmt::format("{} answers {} with a round or time that it never sent", name(from), name(to)));
  }
  if (!reply.success) return;
  const size_t match = reply.match_index.value();
  if (!starts_with(disk.entries, leader_logs_[reply.term], match)) {
    fail(fmt::format("{} acknowledges {} to {}, its disk does not hold that", name(from), match,
                     name(to)));
  }
}

}  // namespace tally
