#include "sim/raft/raft_chronicler.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/check.h"
#include "sim/raft/message_narrator.h"

namespace tally::sim {
namespace {

// A commit that takes longer is an event of its own.
constexpr Duration kLongWait = ms(500);

Standing role_of(const RaftHost& host, const NodeStatus& status) {
  if (status.is_repairing) return Standing::kRepairing;
  if (status.is_leader()) return Standing::kLeader;
  if (status.role != NodeRole::kFollower) return Standing::kCandidate;
  if (host.members().is_voter(host.id())) return Standing::kFollower;
  return host.members().find(host.id()) != nullptr ? Standing::kLearner : Standing::kOutsider;
}

bool has_higher_priority(NodeId id, const RaftHost& than, const RaftHosts& hosts) {
  return than.has_node() && std::ranges::any_of(hosts, [&](const auto& host) {
           return host->id() == id && host->has_node() &&
                  host->status().priority > than.status().priority;
         });
}

}  // namespace

void RaftChronicler::after_step(VirtualTime at, const RaftHost& host) {
  for (const Note& note : host.last_notes()) {
    const bool is_of_members =
        note.kind == NoteKind::members_change_begun || note.kind == NoteKind::members_changed;
    if (note.kind == NoteKind::transfer_sent && has_higher_priority(note.peer, host, hosts_)) {
      chronicle_.record_line(
          at, Who::node(host.id().value()),
          fmt::format("hands leadership over to n{}, which has a higher priority",
                      note.peer.value()));
    } else if (!is_of_members) {
      chronicle_.record_note(at, host.number(), note);
    } else if (host.has_node() && host.status().is_leader()) {
      chronicle_.record_line(at, Who::node(host.id().value()),
                             "proposes members: " + members_text(host.members()));
    }
  }
}

void RaftChronicler::after_event(VirtualTime at, bool knows_commits) {
  for (const auto& host : hosts_) {
    const NodeStatus status = host->has_node() ? host->status() : NodeStatus();
    chronicle_.record_standing(at, *host, network_,
                               host->has_node() ? role_of(*host, status) : Standing::kStarting,
                               status.term);
    if (!knows_commits) continue;
    std::optional<Leadership>& leadership = leaderships_[host->number()];
    if (leadership && (!status.is_leader() || status.term != leadership->term)) {
      end_leadership(*host, status, *leadership);
      leadership.reset();
    }
    if (status.is_leader()) {
      if (!leadership) leadership = Leadership{status.term, status.commit_index, {}};
      follow(at, *host, *leadership);
      record_late_commit(at, *host);
    } else {
      note_entries_of_others(*host, status);
    }
    commit_index_ = std::max(commit_index_, status.commit_index);
  }
}

void RaftChronicler::follow(VirtualTime at, const RaftHost& leader, Leadership& leadership) {
  const NodeStatus status = leader.status();
  LogIndex& seen = leadership.seen_index;
  for (seen = std::max({seen, status.commit_index, status.base_index}); seen < status.last_index;) {
    ++seen;
    if (leader.term_at(seen) == status.term)
      leadership.open.push_back({chronicle_.moment(at), seen, leader.entry_text(seen)});
  }
  std::deque<OpenEntry>& open = leadership.open;
  if (open.empty() || open.front().index > status.commit_index) return;
  if (const VirtualTime since = open.front().moment.at; at - since > kLongWait) {
    chronicle_.record_line(
        at, Who::node(leader.id().value()),
        fmt::format("commits entry {}, which has waited since {} ms", open.front().index.value(),
                    since.time_since_epoch() / ms(1)),
        Chronicle::Line::kLongWait);
  }
  while (!open.empty() && open.front().index <= status.commit_index) open.pop_front();
}

void RaftChronicler::end_leadership(const RaftHost& host, const NodeStatus& status,
                                    Leadership& leadership) {
  std::deque<OpenEntry>& open = leadership.open;
  // A leader that removes itself steps down as it commits.
  while (!open.empty() && status.term == leadership.term &&
         open.front().index <= status.commit_index)
    open.pop_front();
  if (open.empty()) return;
  CHECK(open.front().index <= open.back().index && open.back().index <= leadership.seen_index);
  tails_[leadership.term] = chronicle_.tails.size();
  chronicle_.tails.push_back({open.front().moment, host.number(), open.front().index,
                              open.back().index, open.front().text,
                              shared_indexes_[leadership.term] < open.front().index});
}

// Only one leader makes entries of a term, so a log that ends with such an entry matches that
// leader's. Its entries may still arrive after the leader has crashed.
void RaftChronicler::note_entries_of_others(const RaftHost& host, const NodeStatus& status) {
  if (status.last_term != status.term) return;
  if (const auto position = tails_.find(status.term); position != tails_.end()) {
    Chronicle::Tail& tail = chronicle_.tails[position->second];
    if (tail.host != host.number() && status.last_index >= tail.first) tail.is_alone = false;
  } else {
    LogIndex& shared = shared_indexes_[status.term];
    shared = std::max(shared, status.last_index);
  }
}

void RaftChronicler::record_late_commit(VirtualTime at, const RaftHost& leader) {
  const NodeStatus status = leader.status();
  const LogIndex before = std::max(commit_index_, status.base_index);
  const LogIndex end = std::min(status.commit_index, status.last_index);
  LogIndex last = before;
  while (last < end && leader.term_at(last + 1) < status.term) ++last;
  if (last == before) return;
  chronicle_.late_commits.push_back(
      {chronicle_.moment(at), leader.number(), before + 1, last, leader.term_at(last), last < end});
}

}  // namespace tally::sim
