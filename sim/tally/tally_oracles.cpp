#include "sim/tally/tally_oracles.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/text.h"
#include "core/wire/record.h"
#include "sim/tally/tally_host.h"
#include "sim/world/narrator.h"
#include "storage/log_format.h"
#include "storage/snapshot_store.h"

namespace tally::sim {
namespace {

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
    : RaftLemmas(params),
      reads_(static_cast<size_t>(params.nodes())),
      stores_(static_cast<size_t>(params.nodes())) {
  const auto group_count = static_cast<size_t>(params.groups());
  answers_.reserve(group_count);
  for (size_t group = 0; group < group_count; ++group) answers_.emplace_back(params, group, *this);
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

void TallyOracles::on_start(const TallyHost& host) {
  const ObservedNode& observed = nodes_[host.number()];
  const Raft& raft = host.node().raft();
  // The node has just started. Check that it has recovered everything that was durable when it
  // stopped. It may have recovered more, because a write that was never synced can also survive a
  // crash.
  const DurableState& before = observed.on_disk;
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
    if (raft.votes_lost() && !observed.votes_lost) check_vote_really_lost(host);
  } else {
    check_entries_recovered(host, before);
  }
  Store& store = stores_[host.number()];
  store.replacements.clear();
  store.promised_count = std::min(store.promised_count, before.terms.size());
  store.applied_index = LogIndex(0);
  record_replacements(raft, host.node().last_output().persist_number, {.reset = true});
  reads_.on_start(host);
  answers().on_start(host, host.node());
  on_raft_start(raft);
  after_step(host);
}

void TallyOracles::record_replacements(const Raft& raft, uint64_t persist_number,
                                       const Output::Persist& persist) {
  Store& store = stores_[raft.id().value() - 1];
  const Log& log = raft.log();
  // A write that is under way may still bring entries after the snapshot to the disk. The node has
  // not acknowledged them and has forgotten them, so its next write may remove them.
  if (persist.reset && store.durable_index < log.base_index()) {
    store.replacements.push_back({log.base_index() + 1, Term(0), persist_number});
  }
  store.durable_index = raft.durable_index();
  const LogIndex first = persist.first_index;
  if (!persist.reset && first != LogIndex(0) && first <= log.last_index() &&
      first.value() <= observed(raft.id()).terms.size()) {
    store.replacements.push_back({first, log.term_at(first), persist_number});
  }
}

// As in Figure 8 of the paper, a leader may replace an entry that a later one commits. While a node
// writes such a replacement, its disk may come back with either. Returns how many entries precede
// the first of these.
uint64_t TallyOracles::unreplaced_count(const Store& store) const {
  uint64_t count = committed_entries_.size();
  for (const Replacement& replacement : store.replacements) {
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
  const Store& store = stores_[host.number()];
  const size_t due = host.is_damaged() ? store.promised_count : SIZE_MAX;
  const uint64_t held = std::min<uint64_t>({due, before.terms.size(), unreplaced_count(store)});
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

void TallyOracles::forget_unacknowledged(uint32_t host, LogIndex first) {
  DurableState& on_disk = nodes_[host].on_disk;
  if (first != LogIndex(0) && first.value() <= on_disk.terms.size()) {
    on_disk.terms.resize(first.value() - 1);
  }
}

void TallyOracles::on_new_disk(const TallyHost& host) {
  std::erase_if(other_members_,
                [&](const auto& each) { return each.first.first == host.number(); });
  stores_[host.number()] = {};
  on_disk_replaced(host.id());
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
  stores_[host].promised_count = SIZE_MAX;
  const NodeId id(host + 1);
  for_each_record(bytes, [&](size_t /*offset*/, const RecordView& record) {
    if (HardState hard_state; to_hard_state(record, hard_state)) {
      on_durable(id, hard_state);
    } else if (EntryMark base; to_reset(record, base)) {
      on_durable_reset(id, base.index);
    } else if (is_entry(record)) {
      return on_durable_entry(id, LogIndex(record.index), Term(record.term));
    }
    return true;
  });
}

void TallyOracles::on_send(const TallyHost& host, const Envelope& envelope) {
  if (const auto* reply = std::get_if<AppendReply>(&envelope.message); reply && reply->success) {
    check_snapshot_file(host, reply->match_index);
  }
  check_promises(host.node().raft(), envelope);
  reads_.on_send(host, envelope, *this);
}

// Called when the node acknowledges all entries up to `match`. If they are in its snapshot, that
// file must be durable. A newer snapshot counts too, because it may have replaced the file.
void TallyOracles::check_snapshot_file(const TallyHost& host, LogIndex match) {
  const std::optional<SnapshotId>& snapshot = host.node().raft().snapshot();
  if (match == LogIndex(0) || !snapshot || match > snapshot->last.index) return;
  const auto covers = [&](const std::string& name) { return snapshot_index(name) >= match; };
  if (host.disk().has_durable_file(covers)) return;
  violate(
      Oracle::kDurability, "an acknowledged snapshot is not durable",
      mentioning(
          "{} acknowledges entries up to {}, but its snapshot up to entry {} is not on its disk",
          host.id(), match, snapshot->last.index));
}

void TallyOracles::after_step(const TallyHost& host) {
  Store& store = stores_[host.number()];
  const Node& node = host.node();
  std::erase_if(store.replacements, [&](const Replacement& replacement) {
    return replacement.persist_number <= node.durable_persist_number();
  });
  if (node.state().applied_index() != store.applied_index && !node.state().is_within_entry())
    check_applied(host, store);
  reads_.after_step(host);
  answers().after_step(host, node);
  // The oracles explain a violation better, so they come first.
  if (!violation()) node.check_invariants();
  idle_time_.after_step(node, *this);
  catch_up_.after_step(node, *this);
}

void TallyOracles::on_other_members(const RaftHost& host, size_t group, const Members& members) {
  Members& known = other_members_[{host.number(), group}];
  if (known != members) known = members;
}

bool TallyOracles::is_quorum(const std::vector<NodeId>& ids) const {
  return RaftTheorems::is_quorum(ids) && std::ranges::all_of(other_members_, [&](const auto& each) {
           return each.second.list().empty() || each.second.has_quorum(ids);
         });
}

// Called when the node has applied entries or installed a snapshot. Checks that the node's state is
// the same as the state that other nodes had at the same applied index.
void TallyOracles::check_applied(const TallyHost& host, Store& store) {
  const ReplicatedState& state = host.node().state();
  const LogIndex applied = state.applied_index();
  if (applied < store.applied_index || applied > host.node().raft().commit_index()) {
    violate(Oracle::kMonotone, "an applied index decreases or passes the commit index",
            fmt::format("the applied index of {} goes from {} to {} while its commit index is {}; "
                        "it must never decrease or exceed the commit index",
                        name_of(host), store.applied_index.value(), applied.value(),
                        host.node().raft().commit_index().value()));
    return;
  }
  const LogIndex before = std::exchange(store.applied_index, applied);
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
