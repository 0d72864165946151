#include "sim/tally/tally_oracles.h"

#define XXH_INLINE_ALL
#include <fmt/format.h>
#include <xxhash.h>

#include <algorithm>

#include "core/draw.h"
#include "core/wire/record.h"
#include "sim/tally/tally_host.h"
#include "sim/world/narrator.h"
#include "storage/log_format.h"
#include "storage/snapshot_store.h"

namespace tally::sim {
namespace {

// Returns the hash of a log that ends with `entry`. `before` is the hash of the log up to the
// previous entry, or 0 if there is none. These hashes make it quick to compare two logs.
uint64_t chain_on(uint64_t before, const Entry& entry) {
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
    if (to_batch_header(record, header) && header.own == here) newest = header;
  }
  return newest;
}

}  // namespace

TallyOracles::TallyOracles(const Params& params)
    : clock_rate_ppm_max_(params.clock().rate_ppm_max()),
      needless_elections_(static_cast<uint32_t>(params.nodes()),
                          ms(params.raft().election_timeout_ms())),
      nodes_(static_cast<size_t>(params.nodes())) {
  const auto voter_count = static_cast<size_t>(params.nodes() - params.spares());
  std::vector<Member> voters;
  for (uint64_t id = 1; id <= voter_count; ++id) voters.push_back({.id = NodeId(id)});
  for (size_t number = 0; number < nodes_.size(); ++number) {
    const Members members = number < voter_count ? Members(voters) : Members();
    nodes_[number].members_at.push_back({LogIndex(0), members});
  }
}

std::string TallyOracles::name_of(const TallyHost& host) {
  return fmt::format("n{}", host.id().value());
}

void TallyOracles::on_expired(const SessionId& session, LogIndex index) {
  if (!sessions_.is_open(session, index)) return;
  violate("sessions", "an open session is refused as expired",
          fmt::format("a client was told that its session {} has expired", session.number));
}

void TallyOracles::on_start(const TallyHost& host) {
  Watched& watched = nodes_[host.number()];
  watched.directory_id = host.directory_id();
  const Raft& raft = host.node().raft();
  // The node has just started. Check that it has recovered everything that was durable when it
  // stopped. It may have recovered more, because a write that was never synced can also survive a
  // crash.
  const Media before = std::move(watched.media);
  // The term and vote that the restarted node should have: normally the last ones it saved. If disk
  // damage erased them, expect the values from before the damage, which a backup may have restored.
  const HardState& promised = watched.votes_lost ? watched.lost.hard_state : before.hard_state;
  // The restarted node must still know for whom it has voted, so that it does not vote twice in one
  // term.
  const NodeId vote = raft.hard_state().voted_for;
  // A node whose vote was destroyed by disk damage stores the marker kForgottenVote. This is as
  // safe as keeping the vote, because the marker forbids the node to vote again in that term.
  const bool keeps_vote = promised.voted_for == kNoNode || promised.voted_for == kForgottenVote ||
                          vote == promised.voted_for ||
                          (watched.votes_lost && vote == kForgottenVote);
  const bool forgot = raft.term() < promised.term || (raft.term() == promised.term && !keeps_vote);
  // Forgetting the term or the vote is a bug, unless the node itself reports that disk damage
  // destroyed them.
  if (forgot && !raft.votes_lost()) {
    violate("durability", "a restart forgot the term or the vote",
            fmt::format("{} starts with {}; its media held {}", name_of(host),
                        hard_state_text(raft.hard_state()), hard_state_text(promised)));
  }
  if (raft.is_repairing()) {
    if (!host.is_damaged()) undamaged(host, host.node().message());
    if (raft.votes_lost() && !watched.votes_lost) {
      check_lost(host);
      forget_candidacy(host, watched);
      watched.lost.hard_state = before.hard_state;
    }
    watched.repair_needs = ledger_.size();
    if (before.terms.size() > watched.lost.terms.size() || !watched.repairing) {
      watched.lost.terms = before.terms;
    }
  } else {
    check_kept(host, before);
    // If the node has restarted with all the entries that it had lost, it no longer needs a repair.
    // This happens when its disk was restored from an intact copy.
    if (watched.repairing && has_entries(host, watched.lost.terms)) {
      watched.repairing = false;
      watched.lost.terms.clear();
    }
  }
  // Use |= rather than =, because `watched.repairing` must stay true until we have checked that the
  // repair brought back all committed entries.
  watched.repairing |= raft.is_repairing();
  watched.votes_lost = raft.votes_lost();
  watched.media = Media{raft.hard_state(), committed_terms(raft.log().base_index())};
  for (LogIndex i = raft.log().base_index() + 1; i <= raft.log().last_index(); ++i) {
    watched.media.terms.push_back(raft.log().term_at(i));
  }
  watched.hard_state = raft.hard_state();
  watched.commit_index = LogIndex(0);
  watched.applied_index = LogIndex(0);
  watched.leads_term = Term(0);
  needless_elections_.on_start(host);
  begin_log(host, watched);
  if (raft.log().last_index() > raft.log().base_index()) {
    check_log(host, watched, raft.log().base_index() + 1);
  }
  check_members(host, watched);
  after_step(host);
}

// Checks a node that has started without reporting damage: it must have every committed entry that
// was durable on its disk before the restart.
void TallyOracles::check_kept(const TallyHost& host, const Media& before) {
  const Raft& raft = host.node().raft();
  const uint64_t held = std::min<uint64_t>(before.terms.size(), ledger_.size());
  for (uint64_t i = 1; i <= held; ++i) {
    if (before.terms[i - 1] != ledger_[i - 1].term) continue;
    // Don't look for entries that were compacted into a snapshot. check_applied() verifies the
    // snapshot's state.
    if (LogIndex(i) <= raft.log().base_index()) continue;
    if (LogIndex(i) <= raft.log().last_index() &&
        raft.log().term_at(LogIndex(i)) == before.terms[i - 1]) {
      continue;
    }
    violate("durability", "a restart lost a committed entry",
            fmt::format("{} starts without entry {} of term {}, which is committed and was on "
                        "its media",
                        name_of(host), i, before.terms[i - 1].value()),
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

// Does nothing while the node is still repairing its damaged log. Once the repair has ended, checks
// that the node has every entry that was committed before the repair started.
// REQUIRES: watched.repairing
void TallyOracles::check_repair(const TallyHost& host, Watched& watched) {
  if (host.node().raft().is_repairing()) return;
  watched.repairing = false;
  watched.votes_lost = false;
  watched.lost.terms.clear();
  const uint64_t needs = watched.repair_needs;
  const bool held = needs == 0 || (needs <= watched.chains.size() &&
                                   watched.chains[needs - 1] == ledger_[needs - 1].chain);
  if (held) return;
  violate("durability", "a node ends its repair without a committed entry",
          fmt::format("{} ends its repair without entry {}, which was committed when it began",
                      name_of(host), needs));
}

// Returns the terms of the committed entries, from index 1 up to index `last`. The result is
// shorter if fewer entries are committed.
std::vector<Term> TallyOracles::committed_terms(LogIndex last) const {
  std::vector<Term> terms;
  for (const Committed& committed : ledger_) {
    if (terms.size() == last.value()) break;
    terms.push_back(committed.term);
  }
  return terms;
}

// Called when the node has replaced its oldest log entries with a snapshot. Checks that the
// snapshot ends with a committed entry, and updates `watched`, our record of the node.
void TallyOracles::begin_log(const TallyHost& host, Watched& watched) {
  const EntryMark& base = host.node().raft().log().base();
  const uint64_t count = base.index.value();
  // Later checks need the term and hash of every log entry, including the entries that the snapshot
  // has replaced. The node no longer has those entries, so take their terms and hashes from our
  // list of committed entries.
  watched.chains.clear();
  watched.terms = committed_terms(base.index);
  watched.snapshot_index = base.index;
  watched.members_at.erase(watched.members_at.begin() + 1, watched.members_at.end());
  for (const MembersAt& each : committed_members_) {
    if (each.index <= base.index) watched.members_at.push_back(each);
  }
  if (count > ledger_.size() || (count > 0 && ledger_[count - 1].term != base.term)) {
    violate("state machine safety", "a log begins behind what was never committed",
            fmt::format("{} has a log that begins behind entry {} of term {}", name_of(host), count,
                        base.term.value()));
    watched.terms.resize(count);
  }
  for (uint64_t i = 0; i < count; ++i) {
    watched.chains.push_back(i < ledger_.size() ? ledger_[i].chain : 0);
  }
}

bool TallyOracles::may_lose(uint32_t host, const std::vector<Entry>& entries) {
  std::vector<Term>& terms = nodes_[host].media.terms;
  const uint64_t first = entries.front().index.value();
  if (terms.size() != entries.back().index.value()) return false;
  std::vector<Term> kept(terms.begin(), terms.begin() + static_cast<std::ptrdiff_t>(first - 1));
  std::swap(terms, kept);
  const bool harmless = std::all_of(entries.begin(), entries.end(), [&](const Entry& entry) {
    return are_quorum(media_holders(entry.index, entry.term));
  });
  if (!harmless) std::swap(terms, kept);
  nodes_[host].lost_write |= harmless;
  return harmless;
}

void TallyOracles::on_new_disk(const TallyHost& host) {
  Watched& lost = nodes_[host.number()];
  Watched fresh;
  fresh.members_at.push_back({LogIndex(0), Members()});
  fresh.earlier = std::exchange(lost.earlier, {});
  fresh.earlier.push_back(std::move(lost));
  nodes_[host.number()] = std::move(fresh);
}

// Returns what we know about `member`, looking it up by both node id and data directory. Node ids
// alone are not unique, because they are reused after a disk is lost.
const TallyOracles::Watched& TallyOracles::watched_as(const Member& member) const {
  const Watched& newest = nodes_[member.id.value() - 1];
  for (const Watched& earlier : newest.earlier) {
    // Find the node that `member`, an entry in the group's member list, refers to. A node that
    // loses its disk is replaced by a new node with the same node id. So compare `directory_id`,
    // the random id of a node's data directory. The group's original members may be listed with a
    // `directory_id` of 0. Such an entry refers to the oldest node, which this loop visits first.
    if (member.directory_id == 0 || member.directory_id == earlier.directory_id) return earlier;
  }
  return newest;
}

void TallyOracles::on_start_refused(const TallyHost& host) {
  violate("durability", "recovery refuses its own directory",
          fmt::format("{}: {}", name_of(host), host.refusal()));
}

// Reports a bug: at startup, the node found its disk damaged, although the simulator never damaged
// it. Either the recovery code is wrong, or the node relied on data that it had never synced.
void TallyOracles::undamaged(const TallyHost& host, const std::string& message) {
  violate("durability", "recovery calls an undamaged disk damaged",
          fmt::format("{}: {}", name_of(host), message));
}

// Suppose that a node votes for itself, and disk damage erases the vote before any other node hears
// of the election. The node may then vote again in that term. This is harmless, but we would report
// it as a double vote. So this function deletes the first vote from our records.
void TallyOracles::forget_candidacy(const TallyHost& host, Watched& watched) {
  Term reached;
  for (const Watched& other : nodes_) {
    if (&other != &watched) reached = std::max(reached, other.media.hard_state.term);
  }
  // If a node voted for itself in a term that no other node reached, the vote elected nobody and
  // can safely be forgotten.
  std::erase_if(watched.votes, [&](const auto& vote) {
    const auto& [term, candidate] = vote;
    return term > reached && candidate == host.id();
  });
}

// Called when a damaged node reports that it has lost its term and its vote. Checks that this is
// true.
//
// Every batch of writes in the log contains the term and the vote, so they can only be lost
// together with the newest batch. The report is wrong if all of these conditions are met:
// - The disk was not replaced by an older one.
// - Nothing behind the last valid batch on the disk was damaged. So this batch is the newest one.
// - This batch does not say that the node had already forgotten its vote earlier.
void TallyOracles::check_lost(const TallyHost& host) {
  const SimDisk& disk = host.disk();
  BatchHeader newest;
  for (const std::string& file : disk.media_list()) {
    const std::optional<uint64_t> number = segment_number(file);
    if (!number) continue;
    const BatchHeader found = newest_batch(*number, *disk.media(file));
    if (found.own > newest.own) newest = found;
  }
  if (newest.number < host.known_batch()) return;
  if (newest.hard_state.voted_for == kForgottenVote) return;
  for (const std::string& file : disk.media_list()) {
    const std::optional<uint64_t> number = segment_number(file);
    const uint64_t struck_end = disk.struck_end(file);
    if (number && struck_end > 0 && LogPosition{*number, struck_end} > newest.own) return;
  }
  violate("durability", "recovery reports an intact term and vote as lost",
          fmt::format("{}: {}; the batch in {} at {} is whole, and nothing behind it was damaged",
                      name_of(host), host.node().message(), segment_name(newest.own.segment),
                      newest.own.offset));
}

void TallyOracles::on_media(uint32_t host, std::string_view bytes) {
  Media& media = nodes_[host].media;
  for_each_record(bytes, [&](size_t offset, const RecordView& record) {
    (void)offset;
    HardState hard_state;
    if (to_hard_state(record, hard_state)) {
      media.hard_state = hard_state;
    } else if (EntryMark base; to_reset(record, base)) {
      media.terms = committed_terms(base.index);
    } else if (is_entry(record)) {
      if (record.index == 0 || record.index > media.terms.size() + 1) return false;
      media.terms.resize(record.index - 1);
      media.terms.push_back(Term(record.term));
    }
    return true;
  });
}

void TallyOracles::on_send(const TallyHost& host, const Envelope& envelope) {
  Watched& watched = nodes_[host.number()];
  // The node may have just finished repairing its damaged log. If so, check_repair() clears
  // `watched.repairing`.
  if (watched.repairing) check_repair(host, watched);
  // A node that is still repairing its damaged log must not vote or acknowledge entries.
  if (watched.repairing) check_silence(host, envelope.message);
  Term term_shown;
  if (const auto* vote = std::get_if<VoteRequest>(&envelope.message)) {
    if (!vote->pre_vote) {
      term_shown = vote->term;
      // `host` is asking for votes, which means that it has voted for itself. Check that vote like
      // any other.
      check_vote_shown(host, watched, vote->term, host.id());
    }
  } else if (const auto* reply = std::get_if<VoteReply>(&envelope.message)) {
    if (!reply->pre_vote && reply->granted) {
      check_vote_shown(host, watched, reply->term, node_of(envelope.to));
    }
    if (!reply->pre_vote || !reply->granted) term_shown = reply->term;
  } else if (const auto* append = std::get_if<AppendRequest>(&envelope.message)) {
    term_shown = append->term;
  } else if (const auto* append_reply = std::get_if<AppendReply>(&envelope.message)) {
    term_shown = append_reply->term;
    if (append_reply->success) check_acknowledged(host, watched, *append_reply);
  }
  if (std::holds_alternative<TimeoutNow>(envelope.message)) {
    check_transfer(host, node_of(envelope.to));
  }
  if (term_shown > watched.media.hard_state.term) {
    violate("durability", "a message shows a term that is not durable",
            fmt::format("{} shows term {}; its media hold term {}", name_of(host),
                        term_shown.value(), watched.media.hard_state.term.value()));
  }
  needless_elections_.on_send(host, envelope, *this);
}

// Checks a message from a node whose damaged log is still being repaired. Such a node must neither
// vote nor acknowledge entries.
void TallyOracles::check_silence(const TallyHost& host, const Message& message) {
  const auto* reply = std::get_if<VoteReply>(&message);
  if (std::holds_alternative<VoteRequest>(message) || (reply != nullptr && reply->granted)) {
    violate("durability", "a damaged node votes",
            fmt::format("{} takes part in an election before it is whole", name_of(host)));
  }
  const auto* append = std::get_if<AppendReply>(&message);
  if (append != nullptr && append->success && append->repair == 0) {
    violate("durability", "a damaged node acknowledges",
            fmt::format("{} acknowledges entries up to {} before it is whole", name_of(host),
                        append->match_index.value()));
  }
}

// Checks a vote that the node sends: it must be durable, and the node must not have voted for
// another candidate in this term.
void TallyOracles::check_vote_shown(const TallyHost& host, Watched& watched, Term term,
                                    NodeId candidate) {
  const auto [vote, added] = watched.votes.emplace(term, candidate);
  if (!added && vote->second != candidate) {
    violate("election safety", "two votes of one node in one term",
            fmt::format("{} votes for n{} in term {}, after a vote for n{}", name_of(host),
                        candidate.value(), term.value(), vote->second.value()));
  }
  const HardState& durable = watched.media.hard_state;
  if (durable.term < term || (durable.term == term && durable.voted_for != candidate)) {
    violate("durability", "a vote leaves before it is durable",
            fmt::format("{} votes for n{} in term {}; its media hold term {} and a vote for n{}",
                        name_of(host), candidate.value(), term.value(), durable.term.value(),
                        durable.voted_for.value()));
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
  const Watched& chosen = watched_as(*member);
  // A leader should hand over only to a node that has its whole log. But a disk fault can destroy
  // entries after the chosen node has acknowledged them. The leader cannot know this, so we do not
  // count it as a bug.
  if (chosen.repairing || chosen.lost_write) return;
  const Log& log = host.node().raft().log();
  const std::vector<Term>& terms = chosen.media.terms;
  if (log.last_index() <= chosen.snapshot_index) return;
  const uint64_t end = log.last_index().value();
  if (terms.size() >= end && (end == 0 || terms[end - 1] == log.last_term())) return;
  // The node that should take over is missing log entries. Report this, because the handover could
  // fail or lose writes that clients are still waiting for.
  violate("leadership", "a leader hands over to a node that lacks entries",
          fmt::format("{} asks n{} to take over; its log ends at {}, the media of n{} at {}",
                      name_of(host), to.value(), end, to.value(), terms.size()));
}

// Called when the node acknowledges all entries up to `reply.match_index`. Checks that the last of
// these entries is durable on the node, either in its log or in a snapshot.
void TallyOracles::check_acknowledged(const TallyHost& host, const Watched& watched,
                                      const AppendReply& reply) {
  const uint64_t match = reply.match_index.value();
  if (match == 0) return;
  const std::optional<SnapshotId>& snapshot = host.node().raft().snapshot();
  if (snapshot && reply.match_index <= snapshot->last.index) {
    // The acknowledged entries are in the follower's snapshot, so look for that file on disk. A
    // newer snapshot counts too, because it may have replaced the file since the reply was created.
    const bool is_covered = host.disk().has_media_file(
        [&](const std::string& name) { return snapshot_index(name) >= reply.match_index; });
    if (is_covered) return;
    violate("durability", "an acknowledged snapshot is not durable",
            fmt::format("{} acknowledges entries up to {}; its media have no snapshot up to {}",
                        name_of(host), match, snapshot->last.index.value()));
    return;
  }
  // Find the term of the last entry that `reply` acknowledges.
  const Raft& raft = host.node().raft();
  Term claimed;
  if (reply.term < raft.term()) {
    // Look up the acknowledged entry's term in `watched.terms`, which we copied from the node's log
    // the last time it ran. Don't use the log itself, because a newer leader may have overwritten
    // the entry since then.
    if (match <= watched.terms.size()) claimed = watched.terms[match - 1];
  } else if (reply.match_index <= raft.log().last_index()) {
    claimed = raft.log().term_at(reply.match_index);
  }
  const bool on_media =
      match <= watched.media.terms.size() && watched.media.terms[match - 1] == claimed;
  if (on_media) return;
  violate("durability", "an acknowledged entry is not durable",
          fmt::format("{} acknowledges entries up to {}; its media end at {}", name_of(host), match,
                      watched.media.terms.size()));
}

void TallyOracles::after_step(const TallyHost& host) {
  Watched& watched = nodes_[host.number()];
  const Node& node = host.node();
  if (node.raft().hard_state() != watched.hard_state) check_terms(host, watched);
  bool campaigns = false;
  bool uses_lease = false;
  for (const Note& note : node.last_notes()) {
    campaigns |= note.kind == NoteKind::election_timeout || note.kind == NoteKind::became_candidate;
    uses_lease |= note.kind == NoteKind::read_by_lease;
  }
  const bool had_vote = !campaigns || has_vote(host, watched);
  if (node.last_output().persist.reset) begin_log(host, watched);
  const LogIndex first = node.last_output().persist.first_index;
  if (first != LogIndex(0)) check_log(host, watched, first);
  if (first != LogIndex(0) || node.last_output().persist.reset) check_members(host, watched);
  // Only voters may begin an election. The event just handled may have changed the membership, so
  // report a bug only if the node was a non-voter both before and after.
  if (!had_vote && !has_vote(host, watched)) {
    violate("members", "a node without a vote begins an election",
            fmt::format("{} asks for votes in term {}, but the members in its log give it no vote",
                        name_of(host), node.raft().term().value()));
  }
  if (node.raft().is_leader()) {
    check_leader(host, watched);
  } else {
    watched.leads_term = Term(0);
  }
  if (node.raft().commit_index() != watched.commit_index) check_commit(host, watched);
  if (uses_lease) check_lease(host);
  if (node.state().applied_index() != watched.applied_index) check_applied(host, watched);
  if (watched.repairing) check_repair(host, watched);
  needless_elections_.after_step(host, *this);
}

// Checks that the node's term has not gone back, and that the node has not changed its vote within
// a term. Called when the term or the vote has changed.
void TallyOracles::check_terms(const TallyHost& host, Watched& watched) {
  const HardState& now = host.node().raft().hard_state();
  if (now.term < watched.hard_state.term) {
    violate("monotone", "a term went back",
            fmt::format("{} goes from term {} to {}", name_of(host),
                        watched.hard_state.term.value(), now.term.value()));
  }
  if (now.term == watched.hard_state.term && watched.hard_state.voted_for != kNoNode) {
    violate(
        "monotone", "a vote changed within its term",
        fmt::format("{} changes its vote of term {} from n{} to n{}", name_of(host),
                    now.term.value(), watched.hard_state.voted_for.value(), now.voted_for.value()));
  }
  watched.hard_state = now;
}

// Checks the part of the node's log that has just changed. The entries from `first` to the end are
// new or have replaced other entries.
void TallyOracles::check_log(const TallyHost& host, Watched& watched, LogIndex first) {
  const Log& log = host.node().raft().log();
  if (watched.leads_term == host.node().raft().term() && watched.leads_term != Term(0) &&
      first.value() <= watched.chains.size()) {
    violate("leader append-only", "a leader replaced an entry of its log",
            fmt::format("{} leads term {} and replaces entry {}", name_of(host),
                        watched.leads_term.value(), first.value()));
  }
  while (watched.members_at.back().index >= first) {
    const LogIndex index = watched.members_at.back().index;
    Change* change = find_change(index, watched.terms[index.value() - 1]);
    if (change != nullptr) change->is_rolled_back = true;
    watched.members_at.pop_back();
  }
  watched.chains.resize(std::min<size_t>(watched.chains.size(), first.value() - 1));
  watched.terms.resize(watched.chains.size());
  for (LogIndex i(watched.chains.size() + 1); i <= log.last_index(); ++i) {
    const uint64_t before = watched.chains.empty() ? 0 : watched.chains.back();
    const Entry& entry = log.at(i);
    const Term term = entry.term;
    const uint64_t chain = chain_on(before, entry);
    watched.chains.push_back(chain);
    watched.terms.push_back(term);
    if (entry.type == EntryType::kMembers) learn_members(host, watched, entry);
    if (placed_.size() < i.value()) placed_.resize(i.value());
    std::vector<Placed>& same_index = placed_[i.value() - 1];
    const auto known = std::find_if(same_index.begin(), same_index.end(),
                                    [&](const Placed& placed) { return placed.term == term; });
    if (known == same_index.end()) {
      same_index.push_back({term, chain, entry.log_time, event_time(), jumped_});
      if (i > LogIndex(1)) check_log_time(host, i, same_index.back());
    } else if (known->chain != chain) {
      violate("log matching", "same index and term, different past",
              fmt::format("{} holds entry {} of term {} with another past or content than a node "
                          "before it",
                          name_of(host), i.value(), term.value()),
              {}, {}, i);
      return;
    }
  }
}

// Called when a membership change is appended to the node's log. Records the new list of members.
// If this node is the leader that created the entry, also checks that the change is allowed.
void TallyOracles::learn_members(const TallyHost& host, Watched& watched, const Entry& entry) {
  const std::optional<Members> next = Members::decode(entry.data.view());
  // `next` is empty if the entry is malformed. We need not report that bug here, because
  // Raft::learn_members() decodes the same entry and reports it with a failed CHECK.
  if (!next) return;
  const MembersAt before = watched.members_at.back();
  watched.members_at.push_back({entry.index, *next});
  const Raft& raft = host.node().raft();
  if (!raft.is_leader() || entry.term != raft.term()) return;
  if (before.index > raft.commit_index()) {
    violate("members", "a change begins before the last one is committed",
            fmt::format("{} changes the members in entry {}; the last change, in entry {}, is not "
                        "committed yet",
                        name_of(host), entry.index.value(), before.index.value()));
  }
  if (!before.members.is_changing()) changes_.push_back({entry.index, entry.term});
  const Members expected = before.members.is_changing() ? before.members.without_previous()
                                                        : before.members.change_to(next->list());
  if (*next == expected) return;
  violate("members", "old and new voters can decide without each other",
          fmt::format("{} changes the members in entry {}, and a quorum from before need not "
                      "overlap with a quorum from after it",
                      name_of(host), entry.index.value()));
}

TallyOracles::Change* TallyOracles::find_change(LogIndex index, Term term) {
  const auto found = std::find_if(changes_.begin(), changes_.end(), [&](const Change& change) {
    return change.index == index && change.term == term;
  });
  return found == changes_.end() ? nullptr : &*found;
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
// yet. Only such nodes may begin an election (Raft thesis §4.2.2).
bool TallyOracles::has_vote(const TallyHost& host, const Watched& watched) {
  // Go through the node's member lists from newest to oldest.
  for (size_t i = watched.members_at.size(); i-- > 0;) {
    const auto& [list_index, members] = watched.members_at[i];
    // Checking the node id is not enough, because a node that loses its disk is replaced by a new
    // node with the same id. find_in() also compares the id of the data directory, which differs
    // between the two nodes.
    if (members.is_voter(host.id()) && host.find_in(members) != nullptr) return true;
    // `watched.commit_index` is the node's commit index from before the event that it has just
    // handled.
    const bool was_committed = list_index <= watched.commit_index;
    // A committed member list replaces all older lists, so there is no need to look further back.
    if (was_committed) break;
  }
  return false;
}

// Checks that the node uses the newest list of members in its log, even if that list is not
// committed yet (§4.1).
void TallyOracles::check_members(const TallyHost& host, const Watched& watched) {
  if (host.node().raft().members() == watched.members_at.back().members) return;
  violate("members", "a node goes by other members than its log says",
          fmt::format("{} goes by other members than those that entry {} of its log has brought",
                      name_of(host), watched.members_at.back().index.value()));
}

bool TallyOracles::are_quorum(const std::vector<NodeId>& ids) const {
  return std::all_of(nodes_.begin(), nodes_.end(), [&](const Watched& watched) {
    const Members& members = watched.members_at.back().members;
    return members.list().empty() || members.has_quorum(ids);
  });
}

// The leader puts a timestamp in every log entry. Checks that the gap between a new entry's
// timestamp and the previous one roughly matches the simulated time that has passed.
void TallyOracles::check_log_time(const TallyHost& host, LogIndex index, const Placed& entry) {
  const Raft& raft = host.node().raft();
  const std::vector<Placed>& earlier = placed_[index.value() - 2];
  const Term term = raft.log().term_at(index - 1);
  const auto before = std::find_if(earlier.begin(), earlier.end(),
                                   [&](const Placed& placed) { return placed.term == term; });
  if (before == earlier.end()) return;
  const int64_t advanced = static_cast<int64_t>(entry.log_time - before->log_time);
  const int64_t passed = (entry.seen_at - before->seen_at).count();
  const int64_t drift = passed / kMillion * clock_rate_ppm_max_ + kMillion;
  const auto told = [&] {
    return fmt::format(
        "from entry {} to {} of {}, log time advances by {} ms, in {} ms of true time",
        index.value() - 1, index.value(), name_of(host), advanced / kMillion, passed / kMillion);
  };
  if (advanced > passed + drift + (entry.jumped - before->jumped).count()) {
    return violate("log time", "log time runs ahead of the clocks", told());
  }
  // If one leader wrote two entries 5 s apart, their timestamps must also be about 5 s apart.
  // Across a leader change the gap may be smaller, because time without a leader is not counted.
  const bool same_leader =
      entry.term == before->term && raft.is_leader() && raft.term() == entry.term;
  if (same_leader && advanced < passed - drift) {
    violate("log time", "log time falls behind the clocks", told());
  }
}

// Checks that a quorum has voted for this new leader.
void TallyOracles::check_elected(const TallyHost& host, const Watched& watched) {
  const bool no_disk_replaced = std::all_of(
      nodes_.begin(), nodes_.end(), [](const Watched& each) { return each.earlier.empty(); });
  const bool members_unchanged = watched.members_at.size() == 1;
  // As long as the group keeps its original members and disks, it is enough to check that nobody
  // votes twice in a term. That rules out two leaders in one term, and check_vote_shown() already
  // checks it.
  if (members_unchanged && no_disk_replaced) return;
  const Raft& raft = host.node().raft();
  std::vector<NodeId> voters{host.id()};
  for (const Member& member : raft.members().all()) {
    const std::map<Term, NodeId>& votes = watched_as(member).votes;
    const auto vote = votes.find(raft.term());
    const bool has_voted = vote != votes.end() && vote->second == host.id();
    if (has_voted && member.id != host.id()) voters.push_back(member.id);
  }
  if (raft.members().has_quorum(voters)) return;
  violate("election safety", "a leader without the votes of a quorum",
          fmt::format("{} leads term {} with {} votes; there are {} voters", name_of(host),
                      raft.term().value(), voters.size(), raft.members().voter_count()));
}

// Checks a node when it first becomes leader in a term: no other node may lead this term, and the
// leader must have every entry that was committed in earlier terms.
void TallyOracles::check_leader(const TallyHost& host, Watched& watched) {
  const Raft& raft = host.node().raft();
  if (watched.leads_term == raft.term()) return;
  watched.leads_term = raft.term();
  const auto [leader, added] = leaders_.emplace(raft.term(), host.id());
  if (!added && leader->second != host.id()) {
    violate("election safety", "two leaders in one term",
            fmt::format("{} leads term {}, as n{} does or did", name_of(host), raft.term().value(),
                        leader->second.value()));
    return;
  }
  check_elected(host, watched);
  // Count the entries that were committed before this leader's term. The leader must have all of
  // them (Raft's Leader Completeness property).
  uint64_t count = ledger_.size();
  while (count > 0 && ledger_[count - 1].committed_in >= raft.term()) --count;
  if (count == 0) return;
  if (watched.chains.size() >= count && watched.chains[count - 1] == ledger_[count - 1].chain) {
    return;
  }
  violate("leader completeness", "a leader lacks a committed entry",
          fmt::format("{} leads term {} without entry {}, committed in term {}", name_of(host),
                      raft.term().value(), count, ledger_[count - 1].committed_in.value()),
          {}, {}, LogIndex(count));
}

// Returns true if either of these is true:
// - The entry is durable on this node's disk now.
// - The entry was durable until the disk was damaged, and the node is still repairing the damage.
bool TallyOracles::holds(const Watched& watched, LogIndex index, Term term) {
  const auto held = [&](const std::vector<Term>& terms) {
    return index.value() <= terms.size() && terms[index.value() - 1] == term;
  };
  // While a node repairs its log, treat the entries that it lost to disk damage as still stored.
  // The node may have acknowledged them before the damage. The leader cannot know that they are
  // gone, so committing them is not a bug.
  return held(watched.media.terms) || (watched.repairing && held(watched.lost.terms));
}

std::vector<NodeId> TallyOracles::media_holders(LogIndex index, Term term) const {
  std::vector<NodeId> holders;
  for (size_t number = 0; number < nodes_.size(); ++number) {
    if (holds(nodes_[number], index, term)) holders.emplace_back(number + 1);
  }
  return holders;
}

// Returns true if the entry with this index and term is durable on a quorum.
bool TallyOracles::is_on_quorum(const Watched& watched, LogIndex index, Term term) const {
  // The members may have changed after the entry at `index` was appended, and the leader may have
  // committed it before or after the change. So accept a quorum of the old or of the new members.
  for (size_t i = watched.members_at.size(); i-- > 0;) {
    const LogIndex since = watched.members_at[i].index;
    const Members& members = watched.members_at[i].members;
    const bool enough = !members.list().empty() && members.quorum_value<bool>([&](NodeId id) {
      return holds(watched_as(*members.find(id)), index, term);
    });
    if (enough) return true;
    if (since <= index) return false;
  }
  return false;
}

// Called when the node's commit index has changed. Checks that the index has increased, that the
// node commits the same entries as all others, and that each newly committed entry is durable on a
// quorum.
void TallyOracles::check_commit(const TallyHost& host, Watched& watched) {
  const Raft& raft = host.node().raft();
  const LogIndex commit = raft.commit_index();
  if (commit < watched.commit_index) {
    violate("monotone", "a commit index went back",
            fmt::format("{} goes from commit index {} to {}", name_of(host),
                        watched.commit_index.value(), commit.value()));
    return;
  }
  if (commit.value() > watched.chains.size()) {
    violate("state machine safety", "committed beyond the log",
            fmt::format("{} commits {}, its log ends at {}", name_of(host), commit.value(),
                        watched.chains.size()));
    return;
  }
  const uint64_t known = std::min<uint64_t>(commit.value(), ledger_.size());
  if (known > 0 && watched.chains[known - 1] != ledger_[known - 1].chain) {
    violate("state machine safety", "two entries committed at one index",
            fmt::format("{} commits at or before index {} another entry than was committed there "
                        "first",
                        name_of(host), known),
            {}, {}, LogIndex(known));
    return;
  }
  for (uint64_t i = ledger_.size() + 1; i <= commit.value(); ++i) {
    const Term term = raft.log().term_at(LogIndex(i));
    ledger_.push_back({term, watched.chains[i - 1], raft.term()});
    for (const MembersAt& each : watched.members_at) {
      if (each.index == LogIndex(i)) committed_members_.push_back(each);
    }
    if (Change* change = find_change(LogIndex(i), term)) change->is_committed = true;
    if (!is_on_quorum(watched, LogIndex(i), term)) {
      violate("durability", "a committed entry is not on the media of a quorum",
              fmt::format("{} commits entry {} of term {}, which is on the media of {} of {} nodes",
                          name_of(host), i, term.value(), media_holders(LogIndex(i), term).size(),
                          nodes_.size()),
              {}, {}, LogIndex(i));
      return;
    }
  }
  watched.commit_index = commit;
}

// Called when a leader has answered reads using only its lease. Checks that it knows all committed
// entries, because otherwise its answers may be stale.
void TallyOracles::check_lease(const TallyHost& host) {
  const Node& node = host.node();
  const LogIndex known = node.raft().commit_index();
  const bool knows_all_commits = known >= committed_index();
  // A lease lets a leader answer reads without asking its followers. That is safe only while no
  // newer leader has committed anything.
  if (knows_all_commits) return;
  violate("reads", "a lease has not ended when a newer leader commits",
          fmt::format(
              "{} answers reads by its lease in term {}, and knows of {} committed entries; "
              "a newer leader has committed entry {}",
              name_of(host), node.raft().term().value(), known.value(), committed_index().value()),
          {}, {}, committed_index());
}

// Called when the node has applied entries or installed a snapshot. Checks that the node's state is
// the same as the state that other nodes had at the same applied index.
void TallyOracles::check_applied(const TallyHost& host, Watched& watched) {
  const ReplicatedState& state = host.node().state();
  const LogIndex applied = state.applied_index();
  if (applied < watched.applied_index || applied > host.node().raft().commit_index()) {
    violate("monotone", "applied out of step with commit",
            fmt::format("{} has applied {}, before {}, with commit index {}", name_of(host),
                        applied.value(), watched.applied_index.value(),
                        host.node().raft().commit_index().value()));
    return;
  }
  watched.applied_index = applied;
  sessions_.after_apply(host, *this);
  if (states_.size() < applied.value()) states_.resize(applied.value());
  StateAfterEntry& known = states_[applied.value() - 1];
  const uint64_t state_hash = state.state_hash();
  if (known.node == kNoNode) {
    known = {
        host.id(),        state_hash, state.history_hash(), state.log_time(), state.session_count(),
        state.key_count()};
  }
  if (known.state_hash == state_hash && known.history_hash == state.history_hash()) return;
  violate(
      "state machine safety", "two states after the same entries",
      fmt::format("{} has another state after entry {} than n{}, although both have applied "
                  "the same entries: {}",
                  name_of(host), applied.value(), known.node.value(), difference_text(host, known)),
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
    add(fmt::format("{} has {} {}, and n{} had {}", name, here, what, known.node.value(), there));
  };
  compare(state.session_count(), known.session_count, "sessions");
  compare(state.key_count(), known.key_count, "keys");
  if (known.history_hash != state.history_hash()) add("they have answered a command differently");
  return text.empty() ? "the content of their state machines or sessions differs" : text;
}

}  // namespace tally::sim
