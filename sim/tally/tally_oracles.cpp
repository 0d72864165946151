#include "sim/tally/tally_oracles.h"

#define XXH_INLINE_ALL
#include <fmt/format.h>
#include <xxhash.h>

#include <algorithm>

#include "core/draw.h"
#include "core/text.h"
#include "core/wire/record.h"
#include "sim/tally/tally_host.h"
#include "sim/world/narrator.h"
#include "storage/log_format.h"
#include "storage/snapshot_store.h"

namespace tally::sim {
namespace {

// Returns the hash of a log that ends with `entry`. `before` is the hash of the log up to the
// previous entry, or 0 if there is none. These hashes make it quick to compare two logs.
uint64_t next_prefix_hash(uint64_t before, const Entry& entry) {
  const std::string_view data = entry.data.view();
  return draw(before, entry.term.value(), entry.log_time.value(), static_cast<uint64_t>(entry.type),
              XXH3_64bits(data.data(), data.size()));
}

// Scans the content of log file number `segment`, and returns the last valid batch header. Returns
// a default-constructed header if it finds none.
BatchHeader newest_batch(uint64_t segment, std::string_view bytes) {
  BatchHeader newest;
  // Records in a log file are aligned to 8 bytes, so try to parse one at every multiple of 8. This
  // brute-force search is deliberate: its result is used to check the node's recovery code, so it
  // must not depend on that code.
  for (size_t offset = 0; offset < bytes.size(); offset += 8) {
    RecordView record;
    size_t consumed = 0;
    BatchHeader header;
    if (read_record(bytes.substr(offset), record, consumed) != RecordStatus::kOk) continue;
    const LogPosition here{segment, offset};
    if (to_batch_header(record, header) && header.position == here) newest = header;
  }
  return newest;
}

}  // namespace

TallyOracles::TallyOracles(const Params& params)
    : clock_rate_ppm_max_(params.clock().rate_ppm_max()),
      needless_elections_(static_cast<uint32_t>(params.nodes()),
                          ms(params.raft().election_timeout_ms())),
      reads_(static_cast<size_t>(params.nodes())),
      leases_(params),
      nodes_(static_cast<size_t>(params.nodes())) {
  const auto group_count = static_cast<size_t>(params.groups());
  answers_.reserve(group_count);
  for (size_t group = 0; group < group_count; ++group) answers_.emplace_back(params, group, *this);
  const auto voter_count = static_cast<size_t>(params.nodes() - params.spares());
  std::vector<Member> voters;
  for (uint64_t id = 1; id <= voter_count; ++id) voters.push_back({.id = NodeId(id)});
  for (size_t number = 0; number < nodes_.size(); ++number) {
    const Members members = number < voter_count ? Members(voters) : Members();
    nodes_[number].member_lists.push_back({LogIndex(0), members});
  }
}

std::string TallyOracles::name_of(const TallyHost& host) {
  return fmt::format("n{}", host.id().value());
}

void TallyOracles::on_session_expired(const SessionId& session, LogIndex index) {
  if (!answers().sessions().is_open(session, index)) return;
  violate(Oracle::kSessions, "an open session is refused as expired",
          fmt::format(
              "a client was told that its session {} has expired, but the session is still open",
              session.number));
}

void TallyOracles::inherit(const std::vector<Entry>& log, const std::vector<Member>& founders) {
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

bool TallyOracles::has_led_since(NodeId node, LogIndex index) const {
  const Term term =
      index == LogIndex(0) ? Term(0) : committed_entries_[index.value() - 1].committed_in;
  return std::any_of(leaders_.lower_bound(term), leaders_.end(),
                     [&](const auto& each) { return each.second == node; });
}

void TallyOracles::on_start(const TallyHost& host) {
  ObservedNode& observed = nodes_[host.number()];
  observed.directory_id = host.directory_id();
  const Raft& raft = host.node().raft();
  // The node has just started. Check that it has recovered everything that was durable when it
  // stopped. It may have recovered more, because a write that was never synced can also survive a
  // crash.
  const DurableState before = std::move(observed.on_disk);
  // The restarted node must still know the term and the vote that it last saved. If disk damage
  // destroyed these values earlier, a backup may have restored them since. So in that case, expect
  // the term and the vote from before the damage.
  const HardState& expected =
      observed.votes_lost ? observed.before_damage.hard_state : before.hard_state;
  // The restarted node must still know for whom it has voted, so that it does not vote twice in one
  // term.
  const NodeId vote = raft.hard_state().voted_for;
  // A node whose vote was destroyed by disk damage stores the marker kForgottenVote. This is as
  // safe as keeping the vote, because the marker forbids the node to vote again in that term.
  const bool keeps_vote = expected.voted_for == kNoNode || expected.voted_for == kForgottenVote ||
                          vote == expected.voted_for ||
                          (observed.votes_lost && vote == kForgottenVote);
  const bool forgot = raft.term() < expected.term || (raft.term() == expected.term && !keeps_vote);
  // Forgetting the term or the vote is a bug, unless the node itself reports that disk damage
  // destroyed them.
  if (forgot && !raft.votes_lost()) {
    violate(Oracle::kDurability, "a restart forgot the term or the vote",
            fmt::format("{} starts with {}, but it had saved {} to disk", name_of(host),
                        hard_state_text(raft.hard_state()), hard_state_text(expected)));
  }
  if (raft.is_repairing()) {
    // A peer may expose a lost write long after the start that has missed it.
    const bool is_exposed = host.has_lost_write() && raft.votes_lost();
    if (!host.is_damaged() && !is_exposed) report_false_damage(host, host.node().message());
    if (raft.votes_lost() && !observed.votes_lost) {
      check_vote_really_lost(host);
      forget_candidacy(host, observed);
      observed.before_damage.hard_state = before.hard_state;
    }
    observed.committed_at_repair_start = committed_entries_.size();
    if (before.terms.size() > observed.before_damage.terms.size() || !observed.repairing) {
      observed.before_damage.terms = before.terms;
    }
  } else {
    check_entries_recovered(host, before);
    // If the node has restarted with all the entries that it had lost, it no longer needs a repair.
    // This happens when its disk was restored from an intact copy.
    if (observed.repairing && has_entries(host, observed.before_damage.terms)) {
      observed.repairing = false;
      observed.before_damage.terms.clear();
    }
  }
  // Use |= rather than =, because `observed.repairing` must stay true until we have checked that
  // the repair brought back all committed entries.
  observed.repairing |= raft.is_repairing();
  observed.replacements.clear();
  observed.votes_lost = raft.votes_lost();
  observed.promised_count = std::min(observed.promised_count, before.terms.size());
  observed.on_disk = DurableState{raft.hard_state(), committed_terms(raft.log().base_index())};
  // A newer term or vote that the node has found is no promise until its first write confirms it.
  const bool found_newer =
      raft.term() > before.hard_state.term ||
      (raft.term() == before.hard_state.term && before.hard_state.voted_for == kNoNode);
  if (found_newer && !raft.votes_lost()) observed.on_disk.hard_state = before.hard_state;
  for (LogIndex i = raft.log().base_index() + 1; i <= raft.log().last_index(); ++i) {
    observed.on_disk.terms.push_back(raft.log().term_at(i));
  }
  observed.hard_state = raft.hard_state();
  observed.commit_index = LogIndex(0);
  observed.applied_index = LogIndex(0);
  observed.leading_term = Term(0);
  needless_elections_.on_start(host);
  reads_.on_start(host);
  answers().on_start(host, host.node());
  reset_log_to_snapshot(host, observed);
  if (raft.log().last_index() > raft.log().base_index()) {
    check_log(host, observed, raft.log().base_index() + 1);
  }
  check_members(host, observed);
  after_step(host);
}

// As in Figure 8 of the paper, a leader may replace an entry that a later one commits. While a node
// writes such a replacement, its disk may come back with either. Returns how many entries precede
// the first of these.
uint64_t TallyOracles::unreplaced_count(const ObservedNode& observed) const {
  uint64_t count = committed_entries_.size();
  for (const Replacement& replacement : observed.replacements) {
    const uint64_t before = replacement.index.value() - 1;
    if (before >= count) continue;
    const Committed& kept = committed_entries_[before];
    if (replacement.term != kept.term && replacement.term < kept.committed_in) count = before;
  }
  return count;
}

// Checks a node that has started without reporting damage: it must have every committed entry that
// was durable on its disk before the restart.
void TallyOracles::check_entries_recovered(const TallyHost& host, const DurableState& before) {
  const Raft& raft = host.node().raft();
  const ObservedNode& observed = nodes_[host.number()];
  const size_t due = host.is_damaged() ? observed.promised_count : SIZE_MAX;
  const uint64_t held = std::min<uint64_t>({due, before.terms.size(), unreplaced_count(observed)});
  for (uint64_t i = 1; i <= held; ++i) {
    if (before.terms[i - 1] != committed_entries_[i - 1].term) continue;
    // Don't look for entries that were compacted into a snapshot. check_applied() verifies the
    // snapshot's state.
    if (LogIndex(i) <= raft.log().base_index()) continue;
    if (LogIndex(i) <= raft.log().last_index() &&
        raft.log().term_at(LogIndex(i)) == before.terms[i - 1]) {
      continue;
    }
    violate(
        Oracle::kDurability, "a restart lost a committed entry",
        mentioning("{} starts without entry {} of term {}, which is committed and was on its disk",
                   host.id(), LogIndex(i), before.terms[i - 1]),
        {}, {}, LogIndex(i));
    break;
  }
}

// Returns true if the node's log begins with entries that have these terms: entry 1 has terms[0],
// entry 2 has terms[1], and so on. Entries that a snapshot has replaced are assumed to match.
bool TallyOracles::has_entries(const TallyHost& host, const std::vector<Term>& terms) {
  const Log& log = host.node().raft().log();
  if (LogIndex(terms.size()) > log.last_index()) return false;
  for (LogIndex i = log.base_index() + 1; i.value() <= terms.size(); ++i) {
    if (log.term_at(i) != terms[i.value() - 1]) return false;
  }
  return true;
}

// Checks that a repaired node has every entry that was committed before its repair started. Does
// nothing if the repair has not ended yet.
// REQUIRES: observed.repairing
void TallyOracles::check_repair(const TallyHost& host, ObservedNode& observed) {
  if (host.node().raft().is_repairing()) return;
  observed.repairing = false;
  observed.votes_lost = false;
  observed.before_damage.terms.clear();
  const uint64_t needs = observed.committed_at_repair_start;
  const bool held = needs == 0 || (needs <= observed.prefix_hashes.size() &&
                                   observed.prefix_hashes[needs - 1] ==
                                       committed_entries_[needs - 1].prefix_hash);
  if (held) return;
  violate(
      Oracle::kDurability, "a node ends its repair without a committed entry",
      mentioning("{} ends its repair without entry {}, which was committed before the repair began",
                 host.id(), LogIndex(needs)));
}

// Returns the terms of the committed entries, from index 1 up to index `last`. The result is
// shorter if fewer entries are committed.
std::vector<Term> TallyOracles::committed_terms(LogIndex last) const {
  std::vector<Term> terms;
  for (const Committed& committed : committed_entries_) {
    if (terms.size() == last.value()) break;
    terms.push_back(committed.term);
  }
  return terms;
}

// Called when the node has replaced its oldest log entries with a snapshot. Checks that the
// snapshot ends with a committed entry, and updates `observed`, our record of the node.
void TallyOracles::reset_log_to_snapshot(const TallyHost& host, ObservedNode& observed) {
  const EntryMark& base = host.node().raft().log().base();
  const uint64_t count = base.index.value();
  // A write that is under way may still bring entries after the snapshot to the disk. The node has
  // not acknowledged them and has forgotten them, so its next write may remove them.
  if (observed.durable_index < base.index) {
    observed.replacements.push_back(
        {base.index + 1, Term(0), host.node().last_output().persist_number});
  }
  // Later checks need the term and hash of every log entry, including the entries that the snapshot
  // has replaced. The node no longer has those entries, so take their terms and hashes from our
  // list of committed entries.
  observed.prefix_hashes.clear();
  observed.terms = committed_terms(base.index);
  observed.snapshot_index = base.index;
  observed.member_lists.erase(observed.member_lists.begin() + 1, observed.member_lists.end());
  for (const MembersAt& each : committed_members_) {
    if (each.index <= base.index) observed.member_lists.push_back(each);
  }
  if (count > committed_entries_.size() ||
      (count > 0 && committed_entries_[count - 1].term != base.term)) {
    violate(Oracle::kStateMachineSafety, "a log begins after an entry that was never committed",
            mentioning("{} has a log that begins after entry {} of term {}, but that entry was "
                       "never committed",
                       host.id(), LogIndex(count), base.term));
    observed.terms.resize(count);
  }
  for (uint64_t i = 0; i < count; ++i) {
    observed.prefix_hashes.push_back(
        i < committed_entries_.size() ? committed_entries_[i].prefix_hash : 0);
  }
}

bool TallyOracles::try_lose_entries(uint32_t host, const std::vector<Entry>& entries) {
  std::vector<Term>& terms = nodes_[host].on_disk.terms;
  const uint64_t first = entries.front().index.value();
  if (terms.size() != entries.back().index.value()) return false;
  std::vector<Term> kept(terms.begin(), terms.begin() + static_cast<std::ptrdiff_t>(first - 1));
  std::swap(terms, kept);
  const bool harmless = std::all_of(entries.begin(), entries.end(), [&](const Entry& entry) {
    return is_quorum_of_first_group(nodes_storing_entry(entry.index, entry.term));
  });
  if (!harmless) std::swap(terms, kept);
  nodes_[host].lost_write |= harmless;
  return harmless;
}

void TallyOracles::forget_unacknowledged(uint32_t host, LogIndex first) {
  DurableState& on_disk = nodes_[host].on_disk;
  if (first != LogIndex(0) && first.value() <= on_disk.terms.size()) {
    on_disk.terms.resize(first.value() - 1);
  }
}

void TallyOracles::on_new_disk(const TallyHost& host) {
  std::erase_if(other_members_,
                [&](const auto& each) { return each.first.first == host.number(); });
  ObservedNode& lost = nodes_[host.number()];
  ObservedNode fresh;
  fresh.member_lists.push_back({LogIndex(0), Members()});
  fresh.earlier = std::exchange(lost.earlier, {});
  fresh.earlier.push_back(std::move(lost));
  nodes_[host.number()] = std::move(fresh);
}

// Returns what we know about `member`, looking it up by both node id and data directory. Node ids
// alone are not unique, because they are reused after a disk is lost.
const TallyOracles::ObservedNode& TallyOracles::observed_node_of(const Member& member) const {
  const ObservedNode& newest = nodes_[member.id.value() - 1];
  for (const ObservedNode& earlier : newest.earlier) {
    // A founding member has a `directory_id` of 0. It was the first node to run on its host, so it
    // is the first element of `newest.earlier`.
    if (member.directory_id == 0 || member.directory_id == earlier.directory_id) return earlier;
  }
  return newest;
}

void TallyOracles::on_start_refused(const TallyHost& host) {
  violate(Oracle::kDurability, "recovery refuses its own directory",
          fmt::format("{}: {}", name_of(host), host.refusal()));
}

// Reports a bug: at startup, the node found its disk damaged, although the simulator never damaged
// it. Either the recovery code is wrong, or the node relied on data that it had never synced.
void TallyOracles::report_false_damage(const TallyHost& host, const std::string& message) {
  violate(Oracle::kDurability, "recovery calls an undamaged disk damaged",
          fmt::format("{}: {}", name_of(host), message));
}

// Suppose that a node votes for itself, and disk damage erases the vote before any other node hears
// of the election. The node may then vote again in that term. This is harmless, but we would report
// it as a double vote. So this function deletes the first vote from our records.
void TallyOracles::forget_candidacy(const TallyHost& host, ObservedNode& observed) {
  Term reached;
  for (const ObservedNode& other : nodes_) {
    if (&other != &observed) reached = std::max(reached, other.on_disk.hard_state.term);
  }
  // If a node voted for itself in a term that no other node reached, the vote elected nobody and
  // can safely be forgotten.
  const size_t forgotten_count = std::erase_if(observed.votes, [&](const auto& vote) {
    const auto& [term, candidate] = vote;
    return term > reached && candidate == host.id();
  });
  if (forgotten_count == 0) return;
  excuse(excuse::kUnheardCandidacy, name_of(host) + " may vote again in a term that only it knew");
}

// Called when a damaged node reports that it has lost its term and its vote. Checks that this is
// true.
//
// Every batch of writes in the log contains the term and the vote, so they can only be lost
// together with the newest batch. The report is wrong if all of these conditions are met:
// - The disk was not replaced by an older one.
// - Nothing behind the last valid batch on the disk was damaged or deleted. So this batch is the
//   newest one.
// - This batch does not say that the node had already forgotten its vote earlier.
void TallyOracles::check_vote_really_lost(const TallyHost& host) {
  const SimDisk& disk = host.disk();
  BatchHeader newest;
  for (const std::string& file : disk.durable_file_names()) {
    const std::optional<uint64_t> number = segment_number(file);
    if (!number) continue;
    const BatchHeader found = newest_batch(*number, *disk.media(file));
    if (found.position > newest.position) newest = found;
  }
  if (newest.number < host.known_batch() || newest.position.segment < host.lost_segment()) return;
  if (newest.hard_state.voted_for == kForgottenVote) return;
  for (const std::string& file : disk.durable_file_names()) {
    const std::optional<uint64_t> number = segment_number(file);
    const uint64_t damage_end = disk.damage_end(file);
    if (number && damage_end > 0 && LogPosition{*number, damage_end} > newest.position) return;
  }
  violate(
      Oracle::kDurability, "recovery reports an intact term and vote as lost",
      fmt::format(
          "{}: {}; but the batch in {} at offset {} is intact, and nothing after it was damaged",
          name_of(host), host.node().message(), segment_name(newest.position.segment),
          newest.position.offset));
}

void TallyOracles::on_disk_synced(uint32_t host, std::string_view bytes) {
  nodes_[host].promised_count = SIZE_MAX;
  DurableState& on_disk = nodes_[host].on_disk;
  for_each_record(bytes, [&](size_t offset, const RecordView& record) {
    (void)offset;
    HardState hard_state;
    if (to_hard_state(record, hard_state)) {
      on_disk.hard_state = hard_state;
    } else if (EntryMark base; to_reset(record, base)) {
      on_disk.terms = committed_terms(base.index);
    } else if (is_entry(record)) {
      if (record.index == 0 || record.index > on_disk.terms.size() + 1) return false;
      on_disk.terms.resize(record.index - 1);
      on_disk.terms.push_back(Term(record.term));
    }
    return true;
  });
}

void TallyOracles::on_send(const TallyHost& host, const Envelope& envelope) {
  ObservedNode& observed = nodes_[host.number()];
  // The node may have just finished repairing its damaged log. If so, check_repair() clears
  // `observed.repairing`.
  if (observed.repairing) check_repair(host, observed);
  // A node that is still repairing its damaged log must not vote or acknowledge entries.
  if (observed.repairing) check_sent_during_repair(host, envelope.message);
  Term sent_term;
  if (const auto* vote = std::get_if<VoteRequest>(&envelope.message)) {
    if (!vote->pre_vote) {
      sent_term = vote->term;
      // `host` is asking for votes, which means that it has voted for itself. Check that vote like
      // any other.
      check_sent_vote(host, observed, vote->term, host.id());
    }
  } else if (const auto* reply = std::get_if<VoteReply>(&envelope.message)) {
    if (!reply->pre_vote && reply->granted) {
      check_sent_vote(host, observed, reply->term, node_of(envelope.to));
    }
    if (!reply->pre_vote && reply->abstains && observed.repairing) {
      observed.abstained_terms.push_back(reply->term);
    }
    if (!reply->pre_vote || !reply->granted) sent_term = reply->term;
  } else if (const auto* append = std::get_if<AppendRequest>(&envelope.message)) {
    sent_term = append->term;
  } else if (const auto* append_reply = std::get_if<AppendReply>(&envelope.message)) {
    sent_term = append_reply->term;
    if (append_reply->success) check_acknowledged(host, observed, *append_reply);
  }
  if (std::holds_alternative<TimeoutNow>(envelope.message)) {
    check_transfer(host, node_of(envelope.to));
    leases_.on_handover(host.node());
  }
  if (sent_term > observed.on_disk.hard_state.term) {
    violate(Oracle::kDurability, "a message contains a term that is not durable",
            mentioning("{} sends a message with term {}, but the term on its disk is still {}",
                       host.id(), sent_term, observed.on_disk.hard_state.term.value()));
  }
  needless_elections_.on_send(host, envelope, *this);
  reads_.on_send(host, envelope, *this);
}

// Checks a message from a node whose damaged log is still being repaired. Such a node must neither
// vote nor acknowledge entries.
void TallyOracles::check_sent_during_repair(const TallyHost& host, const Message& message) {
  const auto* reply = std::get_if<VoteReply>(&message);
  if (std::holds_alternative<VoteRequest>(message) || (reply != nullptr && reply->granted)) {
    violate(
        Oracle::kDurability, "a damaged node votes",
        fmt::format("{} takes part in an election before its repair is complete", name_of(host)));
  }
  const auto* append = std::get_if<AppendReply>(&message);
  if (append != nullptr && append->success && append->repair == 0) {
    violate(Oracle::kDurability, "a damaged node acknowledges",
            mentioning("{} acknowledges entries up to {} before its repair is complete", host.id(),
                       append->match_index));
  }
}

// Checks a vote that the node sends: it must be durable, and the node must not have voted for
// another candidate in this term.
void TallyOracles::check_sent_vote(const TallyHost& host, ObservedNode& observed, Term term,
                                   NodeId candidate) {
  const auto [vote, added] = observed.votes.emplace(term, candidate);
  if (!added && vote->second != candidate) {
    violate(Oracle::kElectionSafety, "a node votes twice in one term",
            mentioning("{} votes for {} in term {}, but has already voted for {} in that term",
                       host.id(), candidate, term, vote->second));
  }
  const HardState& durable = observed.on_disk.hard_state;
  if (durable.term < term || (durable.term == term && durable.voted_for != candidate)) {
    violate(Oracle::kDurability, "a vote is sent before it is durable",
            mentioning("{} votes for {} in term {}, but its disk still has {}", host.id(),
                       candidate, term, hard_state_text(durable)));
  }
}

// Called when the leader asks the node `to` to take over. Checks that the leader's whole log is
// durable on that node.
void TallyOracles::check_transfer(const TallyHost& host, NodeId to) {
  // A leader must normally let its successor catch up before handing over. Don't check this if the
  // leader is leaving the group: it cannot wait, because it steps down once its removal commits.
  const Members& members = host.node().raft().members();
  const Member* member = members.find(to);
  if (!members.is_voter(host.id()) || member == nullptr) return;
  const ObservedNode& chosen = observed_node_of(*member);
  const Log& log = host.node().raft().log();
  const std::vector<Term>& terms = chosen.on_disk.terms;
  if (log.last_index() <= chosen.snapshot_index) return;
  const uint64_t end = log.last_index().value();
  if (terms.size() >= end && (end == 0 || terms[end - 1] == log.last_term())) return;
  if (chosen.repairing || chosen.lost_write) {
    return excuse(
        excuse::kTransferToDamagedNode,
        fmt::format("{} cannot know that n{} has lost entries", name_of(host), to.value()));
  }
  // The node that should take over is missing log entries. Report this, because the handover could
  // fail or lose writes that clients are still waiting for.
  violate(Oracle::kLeadership, "a leader hands over to a node that lacks entries",
          mentioning("{} asks {} to take over, but its own last entry, {}, is not on the disk of "
                     "{}, where the log ends at entry {}",
                     host.id(), to, end, to, LogIndex(terms.size())));
}

// Called when the node acknowledges all entries up to `reply.match_index`. Checks that the last of
// these entries is durable on the node, either in its log or in a snapshot.
void TallyOracles::check_acknowledged(const TallyHost& host, const ObservedNode& observed,
                                      const AppendReply& reply) {
  const uint64_t match = reply.match_index.value();
  if (match == 0) return;
  const std::optional<SnapshotId>& snapshot = host.node().raft().snapshot();
  if (snapshot && reply.match_index <= snapshot->last.index) {
    // The acknowledged entries are in the follower's snapshot, so look for that file on disk. A
    // newer snapshot counts too, because it may have replaced the file since the reply was created.
    const bool is_covered = host.disk().has_durable_file(
        [&](const std::string& name) { return snapshot_index(name) >= reply.match_index; });
    // Until the log on disk names the snapshot, recovery could not notice that the file is lost.
    if (is_covered && match <= observed.on_disk.terms.size()) return;
    if (is_covered) {
      return violate(
          Oracle::kDurability, "an acknowledged snapshot is unknown to the log",
          mentioning("{} acknowledges entries up to {}, but the log on its disk ends at entry {}, "
                     "and does not refer to its snapshot yet",
                     host.id(), LogIndex(match), LogIndex(observed.on_disk.terms.size())));
    }
    violate(
        Oracle::kDurability, "an acknowledged snapshot is not durable",
        mentioning(
            "{} acknowledges entries up to {}, but its snapshot up to entry {} is not on its disk",
            host.id(), LogIndex(match), snapshot->last.index));
    return;
  }
  // Find the term of the last entry that `reply` acknowledges.
  const Raft& raft = host.node().raft();
  Term claimed;
  if (reply.term < raft.term()) {
    // This acknowledgement is from an earlier term, so a newer leader may have overwritten the
    // entry in the node's log by now. Take the entry's term from our copy of the log, made after
    // the node's previous step.
    if (match <= observed.terms.size()) claimed = observed.terms[match - 1];
  } else if (reply.match_index <= raft.log().last_index()) {
    claimed = raft.log().term_at(reply.match_index);
  }
  const bool is_durable =
      match <= observed.on_disk.terms.size() && observed.on_disk.terms[match - 1] == claimed;
  if (is_durable) return;
  violate(Oracle::kDurability, "an acknowledged entry is not durable",
          mentioning("{} acknowledges entries up to {}, but that entry is not on its disk, where "
                     "the log ends at entry {}",
                     host.id(), LogIndex(match), LogIndex(observed.on_disk.terms.size())));
}

void TallyOracles::after_step(const TallyHost& host) {
  ObservedNode& observed = nodes_[host.number()];
  const Node& node = host.node();
  if (node.raft().hard_state() != observed.hard_state) check_term_and_vote(host, observed);
  bool campaigns = false;
  bool still_blocks = observed.blocks_election;
  for (const Note& note : node.last_notes()) {
    using enum NoteKind;
    campaigns |= note.kind == election_timeout || note.kind == became_candidate;
    if (note.kind == leader_found || note.kind == candidate_yields) still_blocks = false;
    if (note.kind == pre_vote_refused_log_behind || note.kind == vote_refused_log_behind) {
      observed.blocks_election = still_blocks = true;
    }
  }
  const bool could_campaign = !campaigns || may_campaign(host, observed);
  observed.blocks_election = still_blocks;
  if (node.last_output().persist.reset) reset_log_to_snapshot(host, observed);
  observed.durable_index = node.raft().durable_index();
  const LogIndex first = node.last_output().persist.first_index;
  std::erase_if(observed.replacements, [&](const Replacement& replacement) {
    return replacement.persist_number <= node.durable_persist_number();
  });
  if (first != LogIndex(0)) check_log(host, observed, first);
  if (first != LogIndex(0) || node.last_output().persist.reset) check_members(host, observed);
  // Only voters may begin an election. The event just handled may have changed the membership, so
  // report a bug only if the node was a non-voter both before and after.
  if (!could_campaign && !may_campaign(host, observed)) {
    violate(
        Oracle::kMembers, "a node that is not a voter begins an election",
        mentioning("{} asks for votes in term {}, but according to its own log it is not a voter",
                   host.id(), node.raft().term()));
  }
  if (node.raft().is_leader()) {
    check_leader(host, observed);
  } else {
    observed.leading_term = Term(0);
  }
  if (node.raft().commit_index() != observed.commit_index) check_commit(host, observed);
  leases_.after_step(node, *this);
  if (node.state().applied_index() != observed.applied_index) check_applied(host, observed);
  if (observed.repairing) check_repair(host, observed);
  needless_elections_.after_step(host, *this);
  reads_.after_step(host);
  answers().after_step(host, node);
  // The oracles explain a violation better, so they come first.
  if (!violation()) node.check_invariants();
  idle_time_.after_step(node, *this);
  catch_up_.after_step(node, *this);
}

// Checks that the node's term has not gone back, and that the node has not changed its vote within
// a term. Called when the term or the vote has changed.
void TallyOracles::check_term_and_vote(const TallyHost& host, ObservedNode& observed) {
  const HardState& now = host.node().raft().hard_state();
  if (now.term < observed.hard_state.term) {
    violate(Oracle::kMonotone, "a term decreases",
            mentioning("{} goes from term {} to {}", host.id(), observed.hard_state.term,
                       now.term.value()));
  }
  if (now.term == observed.hard_state.term && observed.hard_state.voted_for != kNoNode) {
    violate(Oracle::kMonotone, "a vote changed within its term",
            mentioning(
                "{} changes its vote in term {} from {} to {}", host.id(), now.term,
                observed.hard_state.voted_for,
                now.voted_for == kNoNode ? "nobody" : fmt::format("n{}", now.voted_for.value())));
  }
  observed.hard_state = now;
}

// Checks the part of the node's log that has just changed. The entries from `first` to the end are
// new or have replaced other entries.
void TallyOracles::check_log(const TallyHost& host, ObservedNode& observed, LogIndex first) {
  const Log& log = host.node().raft().log();
  if (observed.leading_term == host.node().raft().term() && observed.leading_term != Term(0) &&
      first.value() <= observed.prefix_hashes.size()) {
    violate(Oracle::kLeaderAppendOnly, "a leader replaced an entry of its log",
            mentioning("{} replaces entry {} of its own log while it is the leader of term {}",
                       host.id(), first, observed.leading_term));
  }
  if (first.value() <= observed.terms.size() && first <= log.last_index()) {
    observed.replacements.push_back(
        {first, log.term_at(first), host.node().last_output().persist_number});
  }
  while (observed.member_lists.back().index >= first) {
    const LogIndex index = observed.member_lists.back().index;
    Change* change = find_change(index, observed.terms[index.value() - 1]);
    if (change != nullptr) change->is_rolled_back = true;
    observed.member_lists.pop_back();
  }
  observed.prefix_hashes.resize(std::min<size_t>(observed.prefix_hashes.size(), first.value() - 1));
  observed.terms.resize(observed.prefix_hashes.size());
  for (LogIndex i(observed.prefix_hashes.size() + 1); i <= log.last_index(); ++i) {
    const uint64_t before = observed.prefix_hashes.empty() ? 0 : observed.prefix_hashes.back();
    const Entry& entry = log.at(i);
    const Term term = entry.term;
    const uint64_t prefix_hash = next_prefix_hash(before, entry);
    observed.prefix_hashes.push_back(prefix_hash);
    observed.terms.push_back(term);
    if (entry.type == EntryType::kMembers) on_members_entry(host, observed, entry);
    if (seen_entries_.size() < i.value()) seen_entries_.resize(i.value());
    std::vector<SeenEntry>& same_index = seen_entries_[i.value() - 1];
    const auto known = std::find_if(same_index.begin(), same_index.end(),
                                    [&](const SeenEntry& seen) { return seen.term == term; });
    if (known == same_index.end()) {
      same_index.push_back({term, prefix_hash, entry.log_time, event_time(), clock_jump_total_});
      if (i > LogIndex(1)) check_log_time(host, i, same_index.back());
    } else if (known->prefix_hash != prefix_hash) {
      violate(Oracle::kLogMatching,
              "two logs share an index and a term, but differ up to that entry",
              mentioning("{} has entry {} of term {}, but this entry or an earlier one differs "
                         "from a log in which the same index and term were seen before",
                         host.id(), i, term),
              {}, {}, i);
      return;
    }
  }
}

// Called when a membership change is appended to the node's log. Records the new list of members.
// If this node is the leader that created the entry, also checks that the change is allowed.
void TallyOracles::on_members_entry(const TallyHost& host, ObservedNode& observed,
                                    const Entry& entry) {
  const std::optional<Members> next = Members::decode(entry.data.view());
  // `next` is empty if the entry is malformed. We need not report that bug here, because
  // Raft::adopt_members_from() decodes the same entry and reports it with a failed CHECK.
  if (!next) return;
  const MembersAt before = observed.member_lists.back();
  observed.member_lists.push_back({entry.index, *next});
  const Raft& raft = host.node().raft();
  if (!raft.is_leader() || entry.term != raft.term()) return;
  if (before.index > raft.commit_index()) {
    violate(Oracle::kMembers, "a change begins before the last one is committed",
            mentioning("{} changes the members in entry {}, but the previous change, in entry {}, "
                       "is not committed yet",
                       host.id(), entry.index, before.index));
  }
  if (!before.members.is_changing()) changes_.push_back({entry.index, entry.term});
  const Members expected = before.members.is_changing() ? before.members.without_previous()
                                                        : before.members.change_to(next->list());
  if (*next == expected) return;
  violate(Oracle::kMembers, "old and new voters can decide without each other",
          mentioning("{} changes the members in entry {} in such a way that a quorum before the "
                     "change might not overlap with a quorum after it",
                     host.id(), entry.index));
}

TallyOracles::Change* TallyOracles::find_change(LogIndex index, Term term) {
  const auto found = std::find_if(changes_.begin(), changes_.end(), [&](const Change& change) {
    return change.index == index && change.term == term;
  });
  return found == changes_.end() ? nullptr : &*found;
}

std::vector<NodeId> TallyOracles::changed_members() const {
  std::vector<NodeId> ids;
  if (committed_members_.empty()) return ids;
  for (const Member& member : committed_members_.back().members.list()) ids.push_back(member.id);
  return ids;
}

MemberChanges TallyOracles::member_changes() const {
  MemberChanges result;
  for (const Change& change : changes_) {
    ++(change.is_committed     ? result.committed
       : change.is_rolled_back ? result.rolled_back
                               : result.abandoned);
  }
  return result;
}

// Returns true if the node is a voter, or was one before a membership change that is not committed
// yet (Raft thesis §4.2.2), or is a member whose vote a candidate with an older log needs. Only
// such nodes may begin an election.
bool TallyOracles::may_campaign(const TallyHost& host, const ObservedNode& observed) {
  // Go through the node's member lists from newest to oldest.
  for (size_t i = observed.member_lists.size(); i-- > 0;) {
    const auto& [list_index, members] = observed.member_lists[i];
    // Checking the node id is not enough, because a node that loses its disk is replaced by a new
    // node with the same id. find_in() also compares the id of the data directory, which differs
    // between the two nodes.
    const bool is_needed = members.is_voter(host.id()) || observed.blocks_election;
    if (is_needed && host.find_in(members) != nullptr) return true;
    // `observed.commit_index` is the node's commit index from before the event that it has just
    // handled.
    const bool was_committed = list_index <= observed.commit_index;
    // A committed member list replaces all older lists, so there is no need to look further back.
    if (was_committed) break;
  }
  return false;
}

// Checks that the node uses the newest list of members in its log, even if that list is not
// committed yet (§4.1).
void TallyOracles::check_members(const TallyHost& host, const ObservedNode& observed) {
  if (host.node().raft().members() == observed.member_lists.back().members) return;
  const LogIndex index = observed.member_lists.back().index;
  violate(Oracle::kMembers, "a node uses a list of members that differs from its log",
          fmt::format("{} uses a list of members that differs from {}", name_of(host),
                      index == LogIndex(0)
                          ? "the initial one, although its log contains no newer list"
                          : fmt::format("the newest one in its log (entry {})", index.value())));
}

void TallyOracles::on_other_members(const RaftHost& host, size_t group, const Members& members) {
  Members& known = other_members_[{host.number(), group}];
  if (known != members) known = members;
}

bool TallyOracles::is_quorum(const std::vector<NodeId>& ids) const {
  return is_quorum_of_first_group(ids) &&
         std::ranges::all_of(other_members_, [&](const auto& each) {
           return each.second.list().empty() || each.second.has_quorum(ids);
         });
}

bool TallyOracles::is_quorum_of_first_group(const std::vector<NodeId>& ids) const {
  return std::all_of(nodes_.begin(), nodes_.end(), [&](const ObservedNode& observed) {
    const Members& members = observed.member_lists.back().members;
    return members.list().empty() || members.has_quorum(ids);
  });
}

// The leader puts a timestamp in every log entry. Checks that the gap between a new entry's
// timestamp and the previous one roughly matches the simulated time that has passed.
void TallyOracles::check_log_time(const TallyHost& host, LogIndex index, const SeenEntry& entry) {
  const Raft& raft = host.node().raft();
  const std::vector<SeenEntry>& earlier = seen_entries_[index.value() - 2];
  const Term term = raft.log().term_at(index - 1);
  const auto before = std::find_if(earlier.begin(), earlier.end(),
                                   [&](const SeenEntry& seen) { return seen.term == term; });
  if (before == earlier.end()) return;
  const int64_t advanced = static_cast<int64_t>(entry.log_time - before->log_time);
  const int64_t passed = (entry.seen_at - before->seen_at).count();
  const int64_t drift = passed / kMillion * clock_rate_ppm_max_ + kMillion;
  const auto describe = [&] {
    return fmt::format(
        "between entries {} and {} on {}, the log time advances by {} ms, but {} ms have really "
        "passed",
        index.value() - 1, index.value(), name_of(host), advanced / kMillion, passed / kMillion);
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
void TallyOracles::check_elected(const TallyHost& host, const ObservedNode& observed) {
  const bool no_disk_replaced = std::all_of(
      nodes_.begin(), nodes_.end(), [](const ObservedNode& each) { return each.earlier.empty(); });
  const bool members_unchanged = observed.member_lists.size() == 1;
  // As long as the group keeps its original members and disks, it is enough to check that nobody
  // votes twice in a term. That rules out two leaders in one term, and check_sent_vote() already
  // checks it.
  if (members_unchanged && no_disk_replaced) return;
  const Raft& raft = host.node().raft();
  std::vector<NodeId> voters{host.id()};
  for (const Member& member : raft.members().all()) {
    const std::map<Term, NodeId>& votes = observed_node_of(member).votes;
    const auto vote = votes.find(raft.term());
    const bool has_voted = vote != votes.end() && vote->second == host.id();
    // One of two voters is in every quorum, so it needs no vote of a damaged partner.
    const bool has_abstained =
        raft.members().is_one_of_two(host.id()) &&
        std::ranges::count(observed_node_of(member).abstained_terms, raft.term()) > 0;
    if ((has_voted || has_abstained) && member.id != host.id()) voters.push_back(member.id);
  }
  if (raft.members().has_quorum(voters)) return;
  violate(Oracle::kElectionSafety, "a leader without the votes of a quorum",
          mentioning("{} becomes the leader of term {} without a quorum (votes: {}, voters: {})",
                     host.id(), raft.term(), voters.size(), raft.members().voter_count()));
}

// Checks a node when it first becomes leader in a term: no other node may lead this term, and the
// leader must have every entry that was committed in earlier terms.
void TallyOracles::check_leader(const TallyHost& host, ObservedNode& observed) {
  const Raft& raft = host.node().raft();
  if (observed.leading_term == raft.term()) return;
  observed.leading_term = raft.term();
  const auto [leader, added] = leaders_.emplace(raft.term(), host.id());
  if (!added && leader->second != host.id()) {
    violate(Oracle::kElectionSafety, "two leaders in one term",
            mentioning("{} becomes the leader of term {}, but {} was already elected in that term",
                       host.id(), raft.term(), leader->second));
    return;
  }
  check_elected(host, observed);
  // Count the entries that were committed before this leader's term. The leader must have all of
  // them (Raft's Leader Completeness property).
  uint64_t count = committed_entries_.size();
  while (count > 0 && committed_entries_[count - 1].committed_in >= raft.term()) --count;
  if (count == 0) return;
  if (observed.prefix_hashes.size() >= count &&
      observed.prefix_hashes[count - 1] == committed_entries_[count - 1].prefix_hash) {
    return;
  }
  violate(
      Oracle::kLeaderCompleteness, "a leader lacks a committed entry",
      mentioning(
          "{} becomes the leader of term {}, but lacks entry {}, which was committed in term {}",
          host.id(), raft.term(), LogIndex(count), committed_entries_[count - 1].committed_in),
      {}, {}, LogIndex(count));
}

// Returns true if either of these is true:
// - The entry is durable on this node's disk now.
// - The entry was durable until the disk was damaged, and the node is still repairing the damage.
bool TallyOracles::stores_entry(const ObservedNode& observed, LogIndex index, Term term) {
  const auto held = [&](const std::vector<Term>& terms) {
    return index.value() <= terms.size() && terms[index.value() - 1] == term;
  };
  // While a node repairs its log, treat the entries that it lost to disk damage as still stored.
  // The node may have acknowledged them before the damage. The leader cannot know that they are
  // gone, so committing them is not a bug.
  return held(observed.on_disk.terms) || (observed.repairing && held(observed.before_damage.terms));
}

std::vector<NodeId> TallyOracles::nodes_storing_entry(LogIndex index, Term term) const {
  std::vector<NodeId> holders;
  for (size_t number = 0; number < nodes_.size(); ++number) {
    if (stores_entry(nodes_[number], index, term)) holders.emplace_back(number + 1);
  }
  return holders;
}

// Returns true if the entry with this index and term is durable on a quorum.
bool TallyOracles::is_durable_on_quorum(const ObservedNode& observed, LogIndex index,
                                        Term term) const {
  // The members may have changed after the entry at `index` was appended, and the leader may have
  // committed it before or after the change. So accept a quorum of the old or of the new members.
  for (size_t i = observed.member_lists.size(); i-- > 0;) {
    const LogIndex since = observed.member_lists[i].index;
    const Members& members = observed.member_lists[i].members;
    const bool enough = !members.list().empty() && members.quorum_value<bool>([&](NodeId id) {
      return stores_entry(observed_node_of(*members.find(id)), index, term);
    });
    if (enough) return true;
    if (since <= index) return false;
  }
  return false;
}

// Called when the node's commit index has changed. Checks that the index has increased, that the
// node commits the same entries as all others, and that each newly committed entry is durable on a
// quorum.
void TallyOracles::check_commit(const TallyHost& host, ObservedNode& observed) {
  const Raft& raft = host.node().raft();
  const LogIndex commit = raft.commit_index();
  if (commit < observed.commit_index) {
    violate(Oracle::kMonotone, "a commit index decreases",
            mentioning("{} goes from commit index {} to {}", host.id(), observed.commit_index,
                       commit.value()));
    return;
  }
  if (commit.value() > observed.prefix_hashes.size()) {
    violate(Oracle::kStateMachineSafety, "a commit index is beyond the end of the log",
            mentioning("{} commits entry {}, but its log ends at entry {}", host.id(), commit,
                       LogIndex(observed.prefix_hashes.size())));
    return;
  }
  const uint64_t known = std::min<uint64_t>(commit.value(), committed_entries_.size());
  if (known > 0 && observed.prefix_hashes[known - 1] != committed_entries_[known - 1].prefix_hash) {
    violate(Oracle::kStateMachineSafety, "different entries are committed at one index",
            mentioning("{} commits an entry at or before index {} that differs from the entry that "
                       "was first committed there",
                       host.id(), LogIndex(known)),
            {}, {}, LogIndex(known));
    return;
  }
  for (uint64_t i = committed_entries_.size() + 1; i <= commit.value(); ++i) {
    const Term term = raft.log().term_at(LogIndex(i));
    committed_entries_.push_back({term, observed.prefix_hashes[i - 1], raft.term()});
    for (const MembersAt& each : observed.member_lists) {
      if (each.index == LogIndex(i)) committed_members_.push_back(each);
    }
    if (Change* change = find_change(LogIndex(i), term)) change->is_committed = true;
    if (!is_durable_on_quorum(observed, LogIndex(i), term)) {
      violate(Oracle::kDurability, "a committed entry is not on the disks of a quorum",
              mentioning("{} commits entry {} of term {}, which is on disk on only {} of {} nodes",
                         host.id(), LogIndex(i), term,
                         nodes_storing_entry(LogIndex(i), term).size(), nodes_.size()),
              {}, {}, LogIndex(i));
      return;
    }
  }
  observed.commit_index = commit;
}

// Called when the node has applied entries or installed a snapshot. Checks that the node's state is
// the same as the state that other nodes had at the same applied index.
void TallyOracles::check_applied(const TallyHost& host, ObservedNode& observed) {
  const ReplicatedState& state = host.node().state();
  const LogIndex applied = state.applied_index();
  if (applied < observed.applied_index || applied > host.node().raft().commit_index()) {
    violate(Oracle::kMonotone, "an applied index decreases or passes the commit index",
            fmt::format("the applied index of {} goes from {} to {} while its commit index is {}; "
                        "it must never decrease or exceed the commit index",
                        name_of(host), observed.applied_index.value(), applied.value(),
                        host.node().raft().commit_index().value()));
    return;
  }
  const LogIndex before = std::exchange(observed.applied_index, applied);
  answers().sessions().after_apply(host.node(), *this);
  // A broken table stays broken, so it is enough to visit all of it now and then.
  constexpr uint64_t kEntriesPerVisit = 64;
  const bool visits = before.value() / kEntriesPerVisit != applied.value() / kEntriesPerVisit;
  if (visits && !violation()) state.check_invariants();
  if (states_.size() < applied.value()) states_.resize(applied.value());
  StateAfterEntry& known = states_[applied.value() - 1];
  const uint64_t state_hash = state.state_hash();
  if (known.node == kNoNode) {
    known = {
        host.id(),        state_hash, state.history_hash(), state.log_time(), state.session_count(),
        state.key_count()};
  }
  if (known.state_hash == state_hash && known.history_hash == state.history_hash()) return;
  violate(Oracle::kStateMachineSafety, "the same entries lead to different states",
          mentioning("{}'s state after entry {} differs from {}'s, although both have applied the "
                     "same entries: {}",
                     host.id(), applied, known.node, difference_text(host, known)),
          {}, {}, applied);
}

// Describes, for an error message, how the node's state differs from the expected state `known`.
std::string TallyOracles::difference_text(const TallyHost& host, const StateAfterEntry& known) {
  const ReplicatedState& state = host.node().state();
  const std::string name = name_of(host);
  const auto ms_of = [](LogTime time) { return ms_text(static_cast<int64_t>(time.value())); };
  std::string text;
  const auto add = [&](const std::string& difference) {
    if (!text.empty()) text += "; ";
    text += difference;
  };
  if (known.log_time != state.log_time()) {
    add(fmt::format("the log time is {} ms on {}, and was {} ms on n{}", ms_of(state.log_time()),
                    name, ms_of(known.log_time), known.node.value()));
    const Log& log = host.node().raft().log();
    if (log.base_index() <= state.applied_index() && state.applied_index() <= log.last_index()) {
      text += fmt::format(", but should be {} ms, as in the entry",
                          ms_of(log.mark_at(state.applied_index()).log_time));
    }
  }
  const auto compare = [&](size_t here, size_t there, std::string_view what) {
    if (here == there) return;
    add(fmt::format("{} has {}, but n{} had {}", name, counted(here, what), known.node.value(),
                    with_commas(uint64_t{there})));
  };
  compare(state.session_count(), known.session_count, "session");
  compare(state.key_count(), known.key_count, "key");
  if (known.history_hash != state.history_hash()) add("they have answered a command differently");
  return text.empty() ? "the content of their state machines or sessions differs" : text;
}

}  // namespace tally::sim
