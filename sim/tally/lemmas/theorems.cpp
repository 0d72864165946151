#include "sim/tally/lemmas/theorems.h"

#define XXH_INLINE_ALL
#include <fmt/format.h>
#include <xxhash.h>

#include <algorithm>

#include "core/draw.h"
#include "core/text.h"

namespace tally::sim {
namespace {

// Returns the hash of a log that ends with `entry`. `before` is the hash of the log up to the
// previous entry, or 0 if there is none. These hashes make it quick to compare two logs.
uint64_t next_prefix_hash(uint64_t before, const Entry& entry) {
  const std::string_view data = entry.data.view();
  return draw(before, entry.term.value(), entry.log_time.value(), static_cast<uint64_t>(entry.type),
              XXH3_64bits(data.data(), data.size()));
}

}  // namespace

RaftTheorems::RaftTheorems(const Params& params)
    : clock_rate_ppm_max_(params.clock().rate_ppm_max()),
      nodes_(static_cast<size_t>(params.nodes())) {
  const auto voter_count = static_cast<size_t>(params.nodes() - params.spares());
  std::vector<Member> voters;
  for (uint64_t id = 1; id <= voter_count; ++id) voters.push_back({.id = NodeId(id)});
  for (size_t number = 0; number < nodes_.size(); ++number) {
    const Members members = number < voter_count ? Members(voters) : Members();
    nodes_[number].member_lists.push_back({LogIndex(0), members});
  }
}

void RaftTheorems::inherit(const std::vector<Entry>& log, const std::vector<Member>& founders) {
  uint64_t prefix_hash = 0;
  for (const Entry& entry : log) {
    prefix_hash = next_prefix_hash(prefix_hash, entry);
    committed_entries_.push_back({entry.term, prefix_hash, entry.term});
    seen_entries_.push_back({{entry.term, prefix_hash, entry.log_time, {}, {}}});
    if (entry.type != EntryType::kMembers || founders.empty()) continue;
    committed_members_.push_back({entry.index, *Members::decode(entry.data.view())});
  }
  if (founders.empty()) return;
  nodes_[0].member_lists = {{LogIndex(0), Members(founders)}, committed_members_.back()};
}

bool RaftTheorems::has_led_since(NodeId node, LogIndex index) const {
  const Term term =
      index == LogIndex(0) ? Term(0) : committed_entries_[index.value() - 1].committed_in;
  return std::any_of(reigns_.lower_bound(term), reigns_.end(),
                     [&](const auto& each) { return each.second.leader == node; });
}

Terms RaftTheorems::committed_terms(LogIndex last) const {
  Terms terms;
  for (const Committed& committed : committed_entries_) {
    if (terms.size() == last.value()) break;
    terms.push_back(committed.term);
  }
  return terms;
}

const RaftTheorems::SeenEntry* RaftTheorems::seen_entry(LogIndex index, Term term) const {
  if (index == LogIndex(0) || index.value() > seen_entries_.size()) return nullptr;
  const std::vector<SeenEntry>& same_index = seen_entries_[index.value() - 1];
  const auto found = std::ranges::find(same_index, term, &SeenEntry::term);
  return found == same_index.end() ? nullptr : &*found;
}

const RaftTheorems::Reign* RaftTheorems::reign_of(Term term) const {
  const auto found = reigns_.find(term);
  return found == reigns_.end() ? nullptr : &found->second;
}

void RaftTheorems::record_start(const Raft& raft) {
  ObservedNode& node = observed(raft.id());
  node.directory_id = raft.config().directory_id;
  record_recovery(raft, node);
  node.hard_state = raft.hard_state();
  node.commit_index = LogIndex(0);
  node.leading_term = Term(0);
  reset_log_to_snapshot(raft, node);
  check_log(raft, node, raft.log().base_index() + 1);
  check_members(raft, node);
  check_state(raft, node);
}

void RaftTheorems::check_theorems(const Raft& raft, const Output& output) {
  ObservedNode& node = observed(raft.id());
  if (raft.hard_state() != node.hard_state) check_term_and_vote(raft, node);
  bool campaigns = false;
  bool still_blocks = node.blocks_election;
  for (const Note& note : output.notes) {
    using enum NoteKind;
    campaigns |= note.kind == election_timeout || note.kind == became_candidate;
    if (note.kind == leader_found || note.kind == candidate_yields) still_blocks = false;
    if (note.kind == pre_vote_refused_log_behind || note.kind == vote_refused_log_behind) {
      node.blocks_election = still_blocks = true;
    }
  }
  const bool could_campaign = !campaigns || may_campaign(raft, node);
  node.blocks_election = still_blocks;
  if (output.persist.reset) reset_log_to_snapshot(raft, node);
  const LogIndex first = output.persist.first_index;
  if (first != LogIndex(0)) check_log(raft, node, first);
  if (first != LogIndex(0) || output.persist.reset) check_members(raft, node);
  // The step may have changed the members, so it is enough to be a voter before or after it.
  if (!could_campaign && !may_campaign(raft, node)) {
    violate(
        Oracle::kMembers, "a node that is not a voter begins an election",
        mentioning("{} asks for votes in term {}, but according to its own log it is not a voter",
                   raft.id(), raft.term()));
  }
  check_state(raft, node);
}

void RaftTheorems::check_state(const Raft& raft, ObservedNode& node) {
  if (raft.is_leader() && node.leading_term != raft.term()) check_leader(raft, node);
  node.leading_term = raft.is_leader() ? raft.term() : Term(0);
  if (raft.commit_index() != node.commit_index) check_commit(raft, node);
  if (node.repairing && !raft.is_repairing()) check_repair(raft, node);
}

// Checks that the node's term has not gone back, and that the node has not changed its vote within
// a term. Called when the term or the vote has changed.
void RaftTheorems::check_term_and_vote(const Raft& raft, ObservedNode& node) {
  const HardState& now = raft.hard_state();
  if (now.term < node.hard_state.term) {
    violate(Oracle::kMonotone, "a term decreases",
            mentioning("{} goes from term {} to {}", raft.id(), node.hard_state.term,
                       now.term.value()));
  }
  if (now.term == node.hard_state.term && node.hard_state.voted_for != kNoNode) {
    violate(Oracle::kMonotone, "a vote changed within its term",
            mentioning(
                "{} changes its vote in term {} from {} to {}", raft.id(), now.term,
                node.hard_state.voted_for,
                now.voted_for == kNoNode ? "nobody" : fmt::format("n{}", now.voted_for.value())));
  }
  node.hard_state = now;
}

// Called when the node has replaced its oldest log entries with a snapshot. Checks that the
// snapshot ends with a committed entry, and updates `node`, our record of the node.
void RaftTheorems::reset_log_to_snapshot(const Raft& raft, ObservedNode& node) {
  const EntryMark& base = raft.log().base();
  const uint64_t count = base.index.value();
  // Later checks need the term and hash of every log entry, including the entries that the snapshot
  // has replaced. The node no longer has those entries, so take their terms and hashes from our
  // list of committed entries.
  node.prefix_hashes.clear();
  node.terms = committed_terms(base.index);
  node.snapshot_index = base.index;
  node.member_lists.erase(node.member_lists.begin() + 1, node.member_lists.end());
  for (const MembersAt& each : committed_members_) {
    if (each.index <= base.index) node.member_lists.push_back(each);
  }
  if (count > committed_entries_.size() ||
      (count > 0 && committed_entries_[count - 1].term != base.term)) {
    violate(Oracle::kStateMachineSafety, "a log begins after an entry that was never committed",
            mentioning("{} has a log that begins after entry {} of term {}, but that entry was "
                       "never committed",
                       raft.id(), LogIndex(count), base.term));
    node.terms.resize(count);
  }
  for (uint64_t i = 0; i < count; ++i) {
    node.prefix_hashes.push_back(i < committed_entries_.size() ? committed_entries_[i].prefix_hash
                                                               : 0);
  }
}

// Checks the part of the node's log that has just changed. The entries from `first` to the end are
// new or have replaced other entries.
void RaftTheorems::check_log(const Raft& raft, ObservedNode& node, LogIndex first) {
  const Log& log = raft.log();
  if (node.leading_term == raft.term() && node.leading_term != Term(0) &&
      first.value() <= node.prefix_hashes.size()) {
    violate(Oracle::kLeaderAppendOnly, "a leader replaced an entry of its log",
            mentioning("{} replaces entry {} of its own log while it is the leader of term {}",
                       raft.id(), first, node.leading_term));
  }
  while (node.member_lists.back().index >= first) {
    const LogIndex index = node.member_lists.back().index;
    Change* change = find_change(index, node.terms[index.value() - 1]);
    if (change != nullptr) change->is_rolled_back = true;
    node.member_lists.pop_back();
  }
  node.prefix_hashes.resize(std::min<size_t>(node.prefix_hashes.size(), first.value() - 1));
  node.terms.resize(node.prefix_hashes.size());
  for (LogIndex i(node.prefix_hashes.size() + 1); i <= log.last_index(); ++i) {
    const uint64_t before = node.prefix_hashes.empty() ? 0 : node.prefix_hashes.back();
    const Entry& entry = log.at(i);
    const Term term = entry.term;
    const uint64_t prefix_hash = next_prefix_hash(before, entry);
    node.prefix_hashes.push_back(prefix_hash);
    node.terms.push_back(term);
    if (entry.type == EntryType::kMembers) on_members_entry(raft, node, entry);
    if (seen_entries_.size() < i.value()) seen_entries_.resize(i.value());
    if (node.leading_term == term) reigns_[term].terms.push_back(term);
    const SeenEntry* known = seen_entry(i, term);
    if (known == nullptr) {
      std::vector<SeenEntry>& same_index = seen_entries_[i.value() - 1];
      same_index.push_back({term, prefix_hash, entry.log_time, event_time(), clock_jump_total_});
      check_log_time(raft, i, same_index.back());
    } else if (known->prefix_hash != prefix_hash) {
      violate(Oracle::kLogMatching,
              "two logs share an index and a term, but differ up to that entry",
              mentioning("{} has entry {} of term {}, but this entry or an earlier one differs "
                         "from a log in which the same index and term were seen before",
                         raft.id(), i, term),
              {}, {}, i);
      return;
    }
  }
}

// The leader puts a timestamp in every log entry. Checks that the gap between a new entry's
// timestamp and the previous one roughly matches the simulated time that has passed.
void RaftTheorems::check_log_time(const Raft& raft, LogIndex index, const SeenEntry& entry) {
  const SeenEntry* before = seen_entry(index - 1, raft.log().term_at(index - 1));
  if (before == nullptr) return;
  const int64_t advanced = static_cast<int64_t>(entry.log_time - before->log_time);
  const int64_t passed = (entry.seen_at - before->seen_at).count();
  const int64_t drift = passed / kMillion * clock_rate_ppm_max_ + kMillion;
  const auto describe = [&] {
    return fmt::format(
        "between entries {} and {} on n{}, the log time advances by {} ms, but {} ms have really "
        "passed",
        index.value() - 1, index.value(), raft.id().value(), advanced / kMillion,
        passed / kMillion);
  };
  if (advanced > passed + drift + (entry.clock_jump_total - before->clock_jump_total).count()) {
    return violate(Oracle::kLogTime, "log time runs ahead of the clocks", describe());
  }
  // If one leader wrote two entries 5 s apart, their timestamps must also be about 5 s apart.
  // Across a leader change the gap may be smaller, because time without a leader is not counted.
  const bool same_leader =
      entry.term == before->term && raft.is_leader() && raft.term() == entry.term;
  if (same_leader && advanced < passed - drift) {
    violate(Oracle::kLogTime, "log time falls behind the clocks", describe());
  }
}

// Checks that a quorum has voted for this new leader.
void RaftTheorems::check_elected(const Raft& raft) {
  // With the original members and disks, it is enough that nobody votes twice in a term.
  const auto is_original = [](const ObservedNode& each) { return each.earlier.empty(); };
  if (observed(raft.id()).member_lists.size() == 1 && std::ranges::all_of(nodes_, is_original))
    return;
  std::vector<NodeId> voters{raft.id()};
  for (const Member& member : raft.members().all()) {
    const std::map<Term, NodeId>& votes = observed(member).votes;
    const auto vote = votes.find(raft.term());
    const bool has_voted = vote != votes.end() && vote->second == raft.id();
    // One of two voters is in every quorum, so it needs no vote of a damaged partner.
    const bool has_abstained =
        raft.members().is_one_of_two(raft.id()) &&
        std::ranges::count(observed(member).abstained_terms, raft.term()) > 0;
    if ((has_voted || has_abstained) && member.id != raft.id()) voters.push_back(member.id);
  }
  if (raft.members().has_quorum(voters)) return;
  violate(
      Oracle::kElectionSafety, "a leader without the votes of a quorum",
      mentioning(
          "{} becomes the leader of term {} with only {}, which {} no majority of the {}voters",
          raft.id(), raft.term(), counted(voters.size(), "vote"), voters.size() == 1 ? "is" : "are",
          raft.members().is_changing() ? "old and of the new " : ""));
}

// Checks a node when it first becomes leader in a term: no other node may lead this term, and the
// leader must have every entry that was committed in earlier terms.
void RaftTheorems::check_leader(const Raft& raft, ObservedNode& node) {
  const auto [reign, added] =
      reigns_.emplace(raft.term(), Reign{raft.id(), node.terms, raft.config().lease});
  if (!added && reign->second.leader != raft.id()) {
    violate(Oracle::kElectionSafety, "two leaders in one term",
            mentioning("{} becomes the leader of term {}, but {} was already elected in that term",
                       raft.id(), raft.term(), reign->second.leader));
    return;
  }
  check_elected(raft);
  // Count the entries that were committed before this leader's term. The leader must have all of
  // them (Raft's Leader Completeness property).
  uint64_t count = committed_entries_.size();
  while (count > 0 && committed_entries_[count - 1].committed_in >= raft.term()) --count;
  if (count == 0) return;
  if (node.prefix_hashes.size() >= count &&
      node.prefix_hashes[count - 1] == committed_entries_[count - 1].prefix_hash) {
    return;
  }
  violate(
      Oracle::kLeaderCompleteness, "a leader lacks a committed entry",
      mentioning(
          "{} becomes the leader of term {}, but lacks entry {}, which was committed in term {}",
          raft.id(), raft.term(), LogIndex(count), committed_entries_[count - 1].committed_in),
      {}, {}, LogIndex(count));
}

// Called when the node's commit index has changed. Checks that the index has increased, that the
// node commits the same entries as all others, and that each newly committed entry is durable on a
// quorum.
void RaftTheorems::check_commit(const Raft& raft, ObservedNode& node) {
  const LogIndex commit = raft.commit_index();
  if (commit < node.commit_index) {
    violate(Oracle::kMonotone, "a commit index decreases",
            mentioning("{} goes from commit index {} to {}", raft.id(), node.commit_index,
                       commit.value()));
    return;
  }
  if (commit.value() > node.prefix_hashes.size()) {
    violate(Oracle::kStateMachineSafety, "a commit index is beyond the end of the log",
            mentioning("{} commits entry {}, but its log ends at entry {}", raft.id(), commit,
                       LogIndex(node.prefix_hashes.size())));
    return;
  }
  const uint64_t known = std::min<uint64_t>(commit.value(), committed_entries_.size());
  if (known > 0 && node.prefix_hashes[known - 1] != committed_entries_[known - 1].prefix_hash) {
    violate(Oracle::kStateMachineSafety, "different entries are committed at one index",
            mentioning("{} commits an entry at or before index {} that differs from the entry that "
                       "was first committed there",
                       raft.id(), LogIndex(known)),
            {}, {}, LogIndex(known));
    return;
  }
  for (uint64_t i = committed_entries_.size() + 1; i <= commit.value(); ++i) {
    const Term term = raft.log().term_at(LogIndex(i));
    committed_entries_.push_back({term, node.prefix_hashes[i - 1], raft.term()});
    for (const MembersAt& each : node.member_lists) {
      if (each.index == LogIndex(i)) committed_members_.push_back(each);
    }
    if (Change* change = find_change(LogIndex(i), term)) change->is_committed = true;
    if (!is_durable_on_quorum(node, LogIndex(i), term)) {
      violate(Oracle::kDurability, "a committed entry is not on the disks of a quorum",
              mentioning("{} commits entry {} of term {}, which is on disk on only {} of {} nodes",
                         raft.id(), LogIndex(i), term,
                         nodes_storing_entry(LogIndex(i), term).size(), nodes_.size()),
              {}, {}, LogIndex(i));
      return;
    }
  }
  node.commit_index = commit;
}

}  // namespace tally::sim
