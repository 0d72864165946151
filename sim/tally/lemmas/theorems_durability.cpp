// The theorems about what must be durable before it counts (thesis §3.8), also after damage.
#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "sim/tally/lemmas/theorems.h"
#include "storage/log_format.h"

namespace tally::sim {
namespace {

// Returns true if the log begins with entries that have these terms: entry 1 has terms[0],
// entry 2 has terms[1], and so on. Entries that a snapshot has replaced are assumed to match.
bool begins_with(const Log& log, const Terms& terms) {
  if (LogIndex(terms.size()) > log.last_index()) return false;
  for (LogIndex i = log.base_index() + 1; i.value() <= terms.size(); ++i) {
    if (log.term_at(i) != terms[i.value() - 1]) return false;
  }
  return true;
}

}  // namespace

bool RaftTheorems::on_durable_entry(NodeId node, LogIndex index, Term term) {
  Terms& terms = observed(node).on_disk.terms;
  if (index == LogIndex(0) || index.value() > terms.size() + 1) return false;
  terms.resize(index.value() - 1);
  terms.push_back(term);
  return true;
}

bool RaftTheorems::try_lose_entries(uint32_t host, const std::vector<Entry>& entries) {
  std::vector<Term>& terms = nodes_[host].on_disk.terms;
  const uint64_t first = entries.front().index.value();
  if (terms.size() != entries.back().index.value()) return false;
  std::vector<Term> kept(terms.begin(), terms.begin() + static_cast<std::ptrdiff_t>(first - 1));
  std::swap(terms, kept);
  const bool harmless = std::all_of(entries.begin(), entries.end(), [&](const Entry& entry) {
    return RaftTheorems::is_quorum(nodes_storing_entry(entry.index, entry.term));
  });
  if (!harmless) std::swap(terms, kept);
  nodes_[host].lost_write |= harmless;
  // A repair may have ended on the disk just before, although the node has taken no step since.
  uint64_t& needed = nodes_[host].committed_at_repair_start;
  if (harmless && kept.size() >= needed) needed = std::min(needed, first - 1);
  return harmless;
}

// Takes what a starting node has found as the content of its disk.
void RaftTheorems::record_recovery(const Raft& raft, ObservedNode& node) {
  const DurableState before = std::move(node.on_disk);
  if (raft.is_repairing()) {
    if (raft.votes_lost() && !node.votes_lost) {
      forget_candidacy(raft.id(), node);
      node.before_damage.hard_state = before.hard_state;
    }
    node.committed_at_repair_start = committed_entries_.size();
    if (before.terms.size() > node.before_damage.terms.size() || !node.repairing) {
      node.before_damage.terms = before.terms;
    }
    node.repairing = true;
  } else if (node.repairing && begins_with(raft.log(), node.before_damage.terms)) {
    // Its disk was restored from an intact copy. Otherwise, check_repair() judges what it has.
    node.repairing = false;
    node.before_damage.terms.clear();
  }
  node.votes_lost = raft.votes_lost();
  node.on_disk = DurableState{raft.hard_state(), committed_terms(raft.log().base_index())};
  // A newer term or vote that the node has found is no promise until its first write confirms it.
  const bool found_newer =
      raft.term() > before.hard_state.term ||
      (raft.term() == before.hard_state.term && before.hard_state.voted_for == kNoNode);
  if (found_newer && !raft.votes_lost()) node.on_disk.hard_state = before.hard_state;
  for (LogIndex i = raft.log().base_index() + 1; i <= raft.log().last_index(); ++i) {
    node.on_disk.terms.push_back(raft.log().term_at(i));
  }
}

// Suppose that a node votes for itself, and disk damage erases the vote before any other node hears
// of the election. The node may then vote again in that term. This is harmless, but we would report
// it as a double vote. So this function deletes the first vote from our records.
void RaftTheorems::forget_candidacy(NodeId id, ObservedNode& node) {
  Term reached;
  for (const ObservedNode& other : nodes_) {
    if (&other != &node) reached = std::max(reached, other.on_disk.hard_state.term);
  }
  // If a node voted for itself in a term that no other node reached, the vote elected nobody and
  // can safely be forgotten.
  const size_t forgotten_count = std::erase_if(node.votes, [&](const auto& vote) {
    const auto& [term, candidate] = vote;
    return term > reached && candidate == id;
  });
  if (forgotten_count == 0) return;
  excuse(excuse::kUnheardCandidacy,
         fmt::format("n{} may vote again in a term that only it knew", id.value()));
}

// Checks that a repaired node has every entry that was committed before its repair started.
void RaftTheorems::check_repair(const Raft& raft, ObservedNode& node) {
  node.repairing = false;
  node.votes_lost = false;
  node.before_damage.terms.clear();
  const uint64_t needs = node.committed_at_repair_start;
  const bool held =
      needs == 0 || (needs <= node.prefix_hashes.size() &&
                     node.prefix_hashes[needs - 1] == committed_entries_[needs - 1].prefix_hash);
  if (held) return;
  violate(
      Oracle::kDurability, "a node ends its repair without a committed entry",
      mentioning("{} ends its repair without entry {}, which was committed before the repair began",
                 raft.id(), LogIndex(needs)));
}

void RaftTheorems::check_promises(const Raft& raft, const Envelope& envelope) {
  ObservedNode& node = observed(raft.id());
  if (node.repairing && raft.is_repairing()) check_sent_during_repair(raft.id(), envelope.message);
  Term sent_term;
  if (const auto* vote = std::get_if<VoteRequest>(&envelope.message)) {
    if (!vote->pre_vote) {
      sent_term = vote->term;
      // The node is asking for votes, which means that it has voted for itself. Check that vote
      // like any other.
      check_sent_vote(raft.id(), vote->term, raft.id());
    }
  } else if (const auto* reply = std::get_if<VoteReply>(&envelope.message)) {
    if (!reply->pre_vote && reply->granted) {
      check_sent_vote(raft.id(), reply->term, node_of(envelope.to));
    }
    if (!reply->pre_vote && reply->abstains && node.repairing) {
      node.abstained_terms.push_back(reply->term);
    }
    if (!reply->pre_vote || !reply->granted) sent_term = reply->term;
  } else if (const auto* append = std::get_if<AppendRequest>(&envelope.message)) {
    sent_term = append->term;
  } else if (const auto* append_reply = std::get_if<AppendReply>(&envelope.message)) {
    sent_term = append_reply->term;
    if (append_reply->success) check_acknowledged(raft, *append_reply);
  }
  if (std::holds_alternative<TimeoutNow>(envelope.message)) {
    check_transfer(raft, node_of(envelope.to));
  }
  if (sent_term > node.on_disk.hard_state.term) {
    violate(Oracle::kDurability, "a message contains a term that is not durable",
            mentioning("{} sends a message with term {}, but the term on its disk is still {}",
                       raft.id(), sent_term, node.on_disk.hard_state.term.value()));
  }
}

// Checks a message from a node whose damaged log is still being repaired. Such a node must neither
// vote nor acknowledge entries.
void RaftTheorems::check_sent_during_repair(NodeId id, const Message& message) {
  const auto* reply = std::get_if<VoteReply>(&message);
  if (std::holds_alternative<VoteRequest>(message) || (reply != nullptr && reply->granted)) {
    violate(Oracle::kDurability, "a damaged node votes",
            mentioning("{} takes part in an election before its repair is complete", id));
  }
  if (const auto* piece = std::get_if<SnapshotReply>(&message); piece && piece->round > 0) {
    violate(Oracle::kDurability, "a damaged node acknowledges",
            mentioning("{} confirms the leader of term {} without saying that it is damaged", id,
                       piece->term));
  }
  const auto* append = std::get_if<AppendReply>(&message);
  if (append != nullptr && append->success && append->repair == 0) {
    violate(Oracle::kDurability, "a damaged node acknowledges",
            mentioning("{} acknowledges entries up to {} before its repair is complete", id,
                       append->match_index));
  }
}

// Checks a vote that the node sends: it must be durable, and the node must not have voted for
// another candidate in this term.
void RaftTheorems::check_sent_vote(NodeId id, Term term, NodeId candidate) {
  ObservedNode& node = observed(id);
  const auto [vote, added] = node.votes.emplace(term, candidate);
  if (!added && vote->second != candidate) {
    violate(Oracle::kElectionSafety, "a node votes twice in one term",
            mentioning("{} votes for {} in term {}, but has already voted for {} in that term", id,
                       candidate, term, vote->second));
  }
  const HardState& durable = node.on_disk.hard_state;
  if (durable.term < term || (durable.term == term && durable.voted_for != candidate)) {
    violate(Oracle::kDurability, "a vote is sent before it is durable",
            mentioning("{} votes for {} in term {}, but its disk still has {}", id, candidate, term,
                       hard_state_text(durable)));
  }
}

// Called when the leader asks the node `to` to take over. Checks that the leader's whole log is
// durable on that node.
void RaftTheorems::check_transfer(const Raft& raft, NodeId to) {
  // A leader must normally let its successor catch up before handing over. Don't check this if the
  // leader is leaving the group: it cannot wait, because it steps down once its removal commits.
  const Members& members = raft.members();
  const Member* member = members.find(to);
  if (!members.is_voter(raft.id()) || member == nullptr) return;
  const ObservedNode& chosen = observed(*member);
  const Log& log = raft.log();
  const std::vector<Term>& terms = chosen.on_disk.terms;
  if (log.last_index() <= chosen.snapshot_index) return;
  const uint64_t end = log.last_index().value();
  if (terms.size() >= end && (end == 0 || terms[end - 1] == log.last_term())) return;
  if (chosen.repairing || chosen.lost_write) {
    return excuse(
        excuse::kTransferToDamagedNode,
        fmt::format("n{} cannot know that n{} has lost entries", raft.id().value(), to.value()));
  }
  // The node that should take over is missing log entries. Report this, because the handover could
  // fail or lose writes that clients are still waiting for.
  violate(Oracle::kLeadership, "a leader hands over to a node that lacks entries",
          mentioning("{} asks {} to take over, but its own last entry, {}, is not on the disk of "
                     "{}, where the log ends at entry {}",
                     raft.id(), to, end, to, LogIndex(terms.size())));
}

// An acknowledgement says that the leader's entry is durable, whatever the node's log has by now.
void RaftTheorems::check_acknowledged(const Raft& raft, const AppendReply& reply) {
  const LogIndex match = reply.match_index;
  const Terms& on_disk = observed(raft.id()).on_disk.terms;
  if (raft.snapshot() && match <= raft.snapshot()->last.index) {
    // Until the log on disk names the snapshot, recovery could not notice that the file is lost.
    if (match.value() <= on_disk.size()) return;
    return violate(
        Oracle::kDurability, "an acknowledged snapshot is unknown to the log",
        mentioning("{} acknowledges entries up to {}, but the log on its disk ends at entry {}, "
                   "and does not refer to its snapshot yet",
                   raft.id(), match, LogIndex(on_disk.size())));
  }
  const Reign* reign = reign_of(reply.term);
  const Terms& claimed = reign != nullptr ? reign->terms : observed(raft.id()).terms;
  if (match == LogIndex(0) ||
      (match.value() <= on_disk.size() && has_entry(claimed, match, on_disk[match.value() - 1]))) {
    return;
  }
  violate(Oracle::kDurability, "an acknowledged entry is not durable",
          mentioning("{} acknowledges entries up to {}, but that entry is not on its disk, where "
                     "the log ends at entry {}",
                     raft.id(), match, LogIndex(on_disk.size())));
}

// Returns true if either of these is true:
// - The entry is durable on this node's disk now.
// - The entry was durable until the disk was damaged, and the node is still repairing the damage.
bool RaftTheorems::stores_entry(const ObservedNode& node, LogIndex index, Term term) {
  // While a node repairs its log, treat the entries that it lost to disk damage as still stored.
  // The node may have acknowledged them before the damage. The leader cannot know that they are
  // gone, so committing them is not a bug.
  return has_entry(node.on_disk.terms, index, term) ||
         (node.repairing && has_entry(node.before_damage.terms, index, term));
}

std::vector<NodeId> RaftTheorems::nodes_storing_entry(LogIndex index, Term term) const {
  std::vector<NodeId> holders;
  for (size_t number = 0; number < nodes_.size(); ++number) {
    if (stores_entry(nodes_[number], index, term)) holders.emplace_back(number + 1);
  }
  return holders;
}

// Returns true if the entry with this index and term is durable on a quorum.
bool RaftTheorems::is_durable_on_quorum(const ObservedNode& node, LogIndex index, Term term) const {
  // The members may have changed after the entry at `index` was appended, and the leader may have
  // committed it before or after the change. So accept a quorum of the old or of the new members.
  for (size_t i = node.member_lists.size(); i-- > 0;) {
    const LogIndex since = node.member_lists[i].index;
    const Members& members = node.member_lists[i].members;
    const bool enough = !members.list().empty() && members.quorum_value<bool>([&](NodeId id) {
      return stores_entry(observed(*members.find(id)), index, term);
    });
    if (enough) return true;
    if (since <= index) return false;
  }
  return false;
}

}  // namespace tally::sim
