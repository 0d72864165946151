#include "sim/raft/liveness.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "sim/plan/levels.h"
#include "sim/plan/progress.h"

namespace tally::sim {
namespace {

// How long the nodes may go without progress once all faults are over, in multiples of the longest
// election timeout. After this time, the run fails.
constexpr int64_t kProgressTimeouts = 20;
// How long the leader must stay in office at the end of a run, in multiples of the longest election
// timeout.
constexpr int64_t kKeepLeaderTimeouts = 3;
// When all healed nodes have the same log and the same state, the voter with the highest priority
// must become the leader within this time. The unit is the longest possible election timeout, which
// is twice the shortest one. The time is this long because two pauses can delay the new leader:
// - After a failed attempt to hand leadership over, a leader may wait for up to 256 of the shortest
//   election timeouts before it tries again.
// - After a node has given way, it has the priority 0 for 60 of the
//   shortest election timeouts.
constexpr int64_t kPriorityTimeouts = 200;

// Returns true if the node on `host` has forgotten its vote. Call this if not all other voters can
// help it.
bool excuse_if_vote_is_lost(Oracles& oracles, const RaftHost& host) {
  if (!host.has_node() || !host.status().votes_lost) return false;
  oracles.excuse(excuse::kForgottenVoteWaits,
                 fmt::format("n{} need not be repaired: it has forgotten its vote, and not all "
                             "other voters can answer",
                             host.id().value()));
  return true;
}

// The timeouts of connections do not depend on the election timeout, so servers get this much more.
constexpr Duration kReconnectTime = ms(5000);

}  // namespace

LivenessPhase::LivenessPhase(const Env& env) : env_(env), snapshots_(env.hosts.size()) {}

void LivenessPhase::begin(const std::vector<int64_t>& healed) {
  begun_at_ = env_.queue.now();
  for (const auto& host : env_.hosts) start_counts_.push_back(host->start_count());
  for (const int64_t node : healed) healed_.push_back(static_cast<uint32_t>(node - 1));
  goal_ = Goal::kStart;
  continue_healing();
  if (goal_ != Goal::kStart) return;
  deadline_ = env_.queue.now() + progress_time_max();
  env_.queue.push(deadline_, EventKind::kPhase, 0);
}

// Freezes the other nodes and sets the first goal, as soon as the healed nodes have started.
void LivenessPhase::continue_healing() {
  if (!heal_until_quorum()) return;
  bool all = true;
  for (const auto& host : env_.hosts) {
    if (std::binary_search(healed_.begin(), healed_.end(), host->number())) continue;
    host->freeze();
    all = false;
  }
  const bool silent = env_.params.workload().silent_end() && env_.cluster.has_status();
  env_.narrator.write_line(
      {env_.queue.now(),
       {Who::kPhase},
       fmt::format("healing: all faults are over for {}{}{}", healed_text(),
                   all ? "" : " (all others are frozen)",
                   silent ? "; they must reach the same state without any clients" : "")});
  set_goal(silent ? Goal::kConvergeWithoutClients : Goal::kCommitTestCommand);
}

std::string LivenessPhase::healed_text() const {
  std::string text;
  for (const uint32_t number : healed_) {
    text += fmt::format("{}n{}", text.empty() ? "" : ", ", number + 1);
  }
  return text;
}

// Resumes the host if it is paused, and otherwise starts its node if it is down. Returns false
// if it is too early to say whether the node runs.
bool LivenessPhase::heal(RaftHost& host) {
  // A removed founder may exit at each start. Its exit has been judged.
  if (!host.has_process() && host.start_count() > start_counts_[host.number()]) {
    const std::vector<NodeId> members = env_.oracles.changed_members();
    if (!members.empty() && std::ranges::count(members, host.id()) == 0) return true;
  }
  if (host.state() == Host::State::kPaused) {
    host.resume();
  } else {
    env_.faults.start_node(host);
  }
  // Tally must start in the end, whatever has happened to its disk.
  return !host.is_starting_or_stopping() && (host.has_node() || !env_.cluster.promises_service());
}

// Heals the chosen nodes, which means that they run again. If the undamaged nodes among them do not
// form a quorum, heals further nodes until they do, or until all nodes are healed.
//
// Further nodes are needed because a chosen node may have a damaged disk. If such a node is under
// repair, it stays among the healed nodes, and its repair must be complete at the end of the run.
// If it refuses to start, it is removed from the healed nodes, provided that a quorum is undamaged
// without it.
//
// Returns false if it must be called again later, because a server is still starting.
bool LivenessPhase::heal_until_quorum() {
  bool have_started = true;
  std::vector<NodeId> undamaged;
  const auto counts_for_quorum = [](const RaftHost& host) {
    return host.has_undamaged_node() && !host.is_pending_replacement();
  };
  for (const uint32_t number : healed_) {
    have_started &= heal(*env_.hosts[number]);
    if (counts_for_quorum(*env_.hosts[number])) undamaged.push_back(env_.hosts[number]->id());
  }
  if (!have_started) return false;
  for (uint32_t number = 0; number < env_.hosts.size(); ++number) {
    if (env_.oracles.is_quorum(undamaged)) break;
    if (std::find(healed_.begin(), healed_.end(), number) != healed_.end()) continue;
    if (!heal(*env_.hosts[number])) return false;
    if (!counts_for_quorum(*env_.hosts[number])) continue;
    env_.oracles.excuse(excuse::kFurtherNodeHealed,
                        fmt::format("n{} is needed for a quorum of undamaged nodes", number + 1));
    healed_.push_back(number);
    undamaged.push_back(env_.hosts[number]->id());
  }
  // Nodes may disagree about who the members are. Check whether the undamaged nodes form a quorum
  // according to every node's member list.
  const bool quorum_in_all_lists = env_.oracles.is_quorum(undamaged);
  // A candidate needs a majority only of the members that it knows itself. So even if the test
  // above fails, some node may be able to win an election.
  if (quorum_in_all_lists || can_elect_leader()) {
    // Some disk damage (a lost term and vote) can be repaired only if all other nodes are healthy.
    // `are_others_healthy` is true if they are.
    const bool are_others_healthy =
        healed_.size() == env_.hosts.size() && undamaged.size() + 1 == env_.hosts.size();
    // Do not demand progress from nodes that have failed to start or cannot be repaired.
    std::erase_if(healed_, [&](uint32_t number) {
      const RaftHost& host = *env_.hosts[number];
      return !host.has_node() ||
             (!are_others_healthy && excuse_if_vote_is_lost(env_.oracles, host));
    });
  }
  std::sort(healed_.begin(), healed_.end());
  return true;
}

// Returns the longest possible election timeout, in virtual time. A node measures the timeout with
// its own clock, and waits longer if that clock is slow. The result therefore assumes the slowest
// clock that the parameters allow.
Duration LivenessPhase::election_timeout_max() const {
  const int64_t timeout_ms =
      2 * pace_ms(env_.params) * kMillion / (kMillion - env_.params.clock().rate_ppm_max());
  return ms(timeout_ms + 1);
}

// Returns how long the nodes may go without progress.
Duration LivenessPhase::progress_time_max() const {
  return election_timeout_max() * kProgressTimeouts +
         (is_server_level(env_.params) ? kReconnectTime : Duration(0));
}

void LivenessPhase::set_goal(Goal goal) {
  goal_ = goal;
  was_first_group_level_ = false;
  if (goal == Goal::kNone) return;
  if (goal == Goal::kConvergeWithoutClients) env_.network.set_clients_cut_off(true);
  if (goal == Goal::kCommitTestCommand) send_test_command();
  deadline_ = env_.queue.now() + progress_time_max();
  if (goal == Goal::kKeepLeader) {
    // The faults are over, and all nodes have the same log and state. So from now on, the current
    // leader is expected to stay in office.
    if (!converged_at_) converged_at_ = env_.queue.now();
    const RaftHost* leader_host = leader();
    leader_ = leader_host->id();
    leader_term_ = leader_host->status().term;
    leader_priority_ = leader_host->status().priority;
    deadline_ = env_.queue.now() + election_timeout_max() * kKeepLeaderTimeouts;
  }
  wait_for_progress();
}

// Starts waiting for the nodes to make progress. Remembers their current state for comparison, and
// schedules a check at the deadline.
void LivenessPhase::wait_for_progress() {
  env_.queue.push(deadline_, EventKind::kPhase, 0);
  // Remember where the longest log ends now. Later entries do not count as progress, because client
  // retries make the logs grow even in a stuck cluster.
  progress_index_max_ = LogIndex(0);
  for (const uint32_t number : healed_) {
    const RaftHost& host = *env_.hosts[number];
    if (host.has_node()) {
      progress_index_max_ = std::max(progress_index_max_, host.status().last_index);
    }
  }
  progress_ = measure_progress();
  gaps_.clear();
  record_gaps();
}

void LivenessPhase::next_goal() {
  const auto say = [&](const char* text) {
    env_.narrator.write_line({env_.queue.now(), {Who::kPhase}, text});
  };
  switch (goal_) {
    case Goal::kConvergeWithoutClients:
      say("the healed nodes have the same state; clients can reach them again");
      env_.network.set_clients_cut_off(false);
      return set_goal(Goal::kCommitTestCommand);
    case Goal::kCommitTestCommand:
      if (!env_.cluster.has_status()) return set_goal(Goal::kNone);
      say("the healed nodes answered the test command; they must now reach the same state");
      return set_goal(Goal::kConverge);
    case Goal::kConverge:
      say("the healed nodes have the same state; they must now keep their leader");
      return set_goal(Goal::kKeepLeader);
    case Goal::kKeepLeader: return is_ordinary_ ? begin_last_round() : make_ordinary();
    case Goal::kStart:
    case Goal::kServeClients:
    case Goal::kNone: return set_goal(Goal::kNone);
  }
}

// The faults are over, so the nodes should be able to commit again. To test this, a client asks
// them to execute one command, such as incrementing a counter.
void LivenessPhase::send_test_command() {
  std::vector<NodeId> nodes;
  for (const uint32_t number : healed_) nodes.push_back(env_.hosts[number]->id());
  env_.narrator.write_line(
      {env_.queue.now(),
       {Who::kPhase},
       endpoint_text(kFirstClient + (env_.clients.client_count() - 1)) + " sends a test command"});
  env_.clients.probe(std::chrono::hours(1000), std::move(nodes));
}

void LivenessPhase::on_note(const RaftHost& host, const Note& note) {
  // A leadership transfer that was requested just before the faults ended may arrive only now.
  // Allow the resulting change of leader, instead of reporting it as a bug.
  if (note.kind == NoteKind::transfer_received &&
      env_.queue.now() < begun_at_ + election_timeout_max()) {
    allows_leader_change_ = true;
  }
  // Its call for votes may be even later. A frozen node has sent nothing since the faults ended.
  const bool is_new_term =
      note.kind == NoteKind::higher_term_seen || note.kind == NoteKind::stepped_down_higher_term;
  if (is_new_term && note.peer != kNoNode && goal_ == Goal::kKeepLeader &&
      env_.hosts[note.peer.value() - 1]->state() == Host::State::kFrozen) {
    allows_leader_change_ = true;
  }
  if (goal_ == Goal::kServeClients && note.kind == NoteKind::transfer_received) {
    leader_term_ = host.status().term;
  }
  if (goal_ == Goal::kServeClients && note.kind == NoteKind::became_candidate &&
      Term(note.a) > leader_term_) {
    env_.oracles.violate(Oracle::kLeadership, "load alone causes an election",
                         mentioning("{} campaigns in term {}, although all faults are over",
                                    host.id(), Term(note.a)));
  }
  if (note.kind != NoteKind::snapshot_piece_received) return;
  // Receiving a piece of a snapshot counts as progress.
  snapshots_[host.number()].on_piece(note, progress_index_max_);
}

// Returns a number that grows while the nodes make progress. It counts the log entries that they
// have stored, committed and applied, and the snapshot pieces that they have received.
uint64_t LivenessPhase::measure_progress() const {
  uint64_t done = 0;
  for (const uint32_t number : healed_) {
    done += snapshots_[number].piece_count();
    if (!env_.hosts[number]->has_node()) continue;
    const NodeStatus node = env_.hosts[number]->status();
    // Do not count newly added entries as progress. Clients keep retrying, so the logs grow even
    // when the cluster is stuck.
    done += std::min(node.durable_index, progress_index_max_).value() +
            std::min(node.commit_index, progress_index_max_).value() +
            std::min(node.applied_index, progress_index_max_).value();
  }
  return done;
}

void LivenessPhase::after_event() {
  if (goal_ == Goal::kNone || goal_ == Goal::kKeepLeader) return;
  if (goal_ == Goal::kStart) return continue_healing();
  if (goal_ == Goal::kServeClients) return continue_last_round();
  if (goal_ == Goal::kCommitTestCommand) {
    if (env_.clients.probe_done()) return next_goal();
  } else if (has_first_group_converged()) {
    was_first_group_level_ = true;
    if (env_.cluster.other_groups_lag().empty()) return next_goal();
  }
  const uint64_t done = measure_progress();
  if (done <= progress_) return;
  progress_ = done;
  gaps_.clear();
  record_gaps();
  deadline_ = env_.queue.now() + progress_time_max();
}

// After the faults, the simulator restores and reconnects some of the nodes (the "healed" nodes).
// Returns the host of the leader among them, or null if none of them leads. If several believe that
// they lead, picks the one with the highest term.
const RaftHost* LivenessPhase::leader() const {
  const RaftHost* found = nullptr;
  // Skip the hosts that the simulator has stopped for good. A stopped leader never steps down, so
  // it would still claim to lead.
  for (const uint32_t number : healed_) {
    const RaftHost& host = *env_.hosts[number];
    if (!host.has_node() || !host.status().is_leader()) continue;
    if (found == nullptr || host.status().term > found->status().term) found = &host;
  }
  return found;
}

const RaftHost& LivenessPhase::most_applied_host() const {
  const auto applied = [&](uint32_t number) {
    const RaftHost& host = *env_.hosts[number];
    return host.has_node() ? host.status().applied_index : LogIndex(0);
  };
  return *env_.hosts[*std::max_element(
      healed_.begin(), healed_.end(),
      [&](uint32_t one, uint32_t other) { return applied(one) < applied(other); })];
}

// Returns true if the healed nodes (which were restored and reconnected) agree completely: one of
// them leads and all others follow it, no healed node is under repair, and all have applied the
// same durable log and have the same state. Nodes that do not belong to the group are ignored.
// Returns false while a change of the members is under way.
//
// Checking that the log is durable matters for the next goal, in which the leader must stay. A disk
// may still be busy with a write that began while a fault slowed the disk down, and a leader with
// such a disk steps down.
bool LivenessPhase::has_first_group_converged() const {
  const RaftHost* leader_host = leader();
  if (leader_host == nullptr) return false;
  const NodeStatus leader = leader_host->status();
  if (leader.is_changing_members) return false;
  const auto is_level = [&](uint32_t number) {
    const RaftHost& host = *env_.hosts[number];
    // A snapshot makes a log count as durable, even while such a write holds up the next ones.
    const bool is_slowed =
        env_.cluster.promises_service() && host.disk_slowed_until() > env_.queue.now();
    const bool is_silent = env_.cluster.silent_until(host) > env_.queue.now();
    return !is_slowed && !is_silent && lag_of(host, *leader_host) == Lag::kNone;
  };
  return std::ranges::all_of(healed_, is_level);
}

// Returns true if some running node could win an election. Only then do we expect the cluster to
// make progress.
bool LivenessPhase::can_elect_leader() const {
  // Look for a candidate that could get the votes of a quorum.
  for (const uint32_t candidate : healed_) {
    if (!env_.hosts[candidate]->has_undamaged_node()) continue;
    const NodeStatus log = env_.hosts[candidate]->status();
    const Members& members = env_.hosts[candidate]->members();
    if (members.list().empty()) continue;
    std::vector<NodeId> voters;
    for (const uint32_t voter : healed_) {
      // A node cannot vote while it is down or repairing a damaged log. But one of two voters needs
      // only an answer from the other.
      const bool abstains = !env_.hosts[voter]->has_undamaged_node();
      const bool may_abstain = members.is_one_of_two(env_.hosts[candidate]->id());
      if (abstains && !(may_abstain && env_.hosts[voter]->has_node())) continue;
      const NodeStatus other = env_.hosts[voter]->status();
      const bool linked = voter == candidate || (!env_.network.is_cut(candidate, voter) &&
                                                 !env_.network.is_cut(voter, candidate));
      const bool up_to_date = log.last_term != other.last_term ? log.last_term > other.last_term
                                                               : log.last_index >= other.last_index;
      const bool is_member = env_.hosts[voter]->find_in(members) != nullptr;
      if (linked && (abstains || up_to_date) && is_member) {
        voters.push_back(env_.hosts[voter]->id());
      }
    }
    if (members.has_quorum(voters)) return true;
  }
  return false;
}

// Returns true if the leader is busy rather than stuck: it has committed new entries during the
// wait, and a node has yet to apply or sync its last entry, or it has just made way for another.
bool LivenessPhase::has_backlog() const {
  const RaftHost* leader_host = leader();
  if (leader_host == nullptr) {
    return std::ranges::any_of(healed_, [&](uint32_t number) {
      const RaftHost& host = *env_.hosts[number];
      return host.has_node() && host.status().commit_index > progress_index_max_;
    });
  }
  const NodeStatus status = leader_host->status();
  return status.commit_index > progress_index_max_ &&
         std::ranges::any_of(healed_, [&](uint32_t number) {
           const RaftHost& host = *env_.hosts[number];
           if (!host.has_node()) return false;
           const NodeStatus node = host.status();
           return node.applied_index < status.last_index ||
                  (env_.cluster.reported().durable_index && node.durable_index < status.last_index);
         });
}

// Stops expecting progress from nodes that can never rejoin the group. This happens when a node was
// down for so long that it knows none of the current members. Returns true if there was such a
// node.
bool LivenessPhase::exclude_stranded_hosts() {
  const std::vector<uint32_t> stranded_hosts = env_.cluster.stranded_hosts(healed_);
  if (stranded_hosts.empty()) return false;
  for (const uint32_t number : stranded_hosts) {
    env_.oracles.excuse(
        excuse::kStrandedNode,
        fmt::format("n{} cannot rejoin: it knows none of the running members", number + 1));
    std::erase(healed_, number);
  }
  // A node that has lost its term and vote needs the help of all other voters to recover. But the
  // stranded voters will never rejoin. So stop expecting progress from any node that has lost its
  // term and vote.
  std::erase_if(healed_, [&](uint32_t number) {
    return excuse_if_vote_is_lost(env_.oracles, *env_.hosts[number]);
  });
  return true;
}

void LivenessPhase::on_deadline() {
  if (goal_ == Goal::kNone) return;
  if (env_.queue.now() < deadline_) {
    env_.queue.push(deadline_, EventKind::kPhase, 0);
    return;
  }
  if (goal_ == Goal::kServeClients) return fail_last_round();
  if (goal_ == Goal::kStart) {
    return env_.oracles.violate(
        Oracle::kLiveness, "a healed server does not start",
        fmt::format("a server is still starting or stopping, {} ms after all faults have ended",
                    progress_time_max() / ms(1)));
  }
  if (goal_ == Goal::kConvergeWithoutClients && leads_without_entry()) {
    env_.narrator.write_line({env_.queue.now(),
                              {Who::kPhase},
                              "the leader appends no entry by itself; clients can reach it again"});
    env_.network.set_clients_cut_off(false);
    return set_goal(Goal::kCommitTestCommand);
  }
  if (goal_ != Goal::kKeepLeader && record_gaps()) {
    env_.oracles.excuse(excuse::kBacklog, "a follower is closing its gap, and gets more time");
    deadline_ = env_.queue.now() + progress_time_max();
    env_.queue.push(deadline_, EventKind::kPhase, 0);
    return;
  }
  if (goal_ != Goal::kKeepLeader) {
    // The nodes have not recovered in time. But the leader may just be working through a backlog of
    // client retries, which is not a bug. In that case, extend the deadline, but only once.
    const bool had_stranded_hosts = exclude_stranded_hosts();
    if (had_stranded_hosts || (has_backlog() && !std::exchange(has_waited_for_backlog_, true))) {
      if (!had_stranded_hosts) {
        env_.oracles.excuse(excuse::kBacklog,
                            "the nodes have new entries to work off, and get more time");
      }
      deadline_ = env_.queue.now() + progress_time_max();
      wait_for_progress();
      return after_event();
    }
    if (const std::string_view reason = env_.cluster.other_groups_excuse();
        !reason.empty() && was_first_group_level_) {
      env_.oracles.excuse(reason, "another group cannot recover" + env_.cluster.other_groups_lag());
      return set_goal(Goal::kNone);
    }
    if (can_elect_leader()) return report_failure();
    env_.oracles.excuse(excuse::kNoElectableLeader, "no healed node can win an election");
    excused_ = true;
    return set_goal(Goal::kNone);
  }
  const RaftHost* leader_host = leader();
  const bool has_stayed = leader_host != nullptr && leader_host->id() == leader_ &&
                          leader_host->status().term == leader_term_;
  if (has_higher_priority_voter()) {
    // A voter with a higher priority should take over as leader. That can take a while, so do not
    // fail the run until the time limit has passed.
    if (env_.queue.now() < *converged_at_ + election_timeout_max() * kPriorityTimeouts) {
      // Same leader as before: go on checking that it stays in office (kKeepLeader). New leader: go
      // back to waiting until all nodes have equal logs (kConverge).
      return set_goal(has_stayed ? Goal::kKeepLeader : Goal::kConverge);
    }
    env_.oracles.violate(
        Oracle::kLeadership, "a voter with a higher priority does not take over",
        fmt::format("n{} is the leader of term {} with priority {}, although all nodes and "
                    "links are healed, and a voter with a higher priority has had {} election "
                    "timeouts to take over",
                    leader_.value(), leader_term_.value(), leader_priority_, kPriorityTimeouts));
    return;
  }
  if (has_stayed) return next_goal();
  // A leader must give way while its disk is full. A scenario can keep a disk small for good, and
  // the rule is then checked once all disks have room.
  if (!is_ordinary_ && env_.hosts[leader_.value() - 1]->disk().room_bytes() < UINT32_MAX) {
    make_ordinary();
    return set_goal(is_ordinary_ ? Goal::kConverge : Goal::kNone);
  }
  if (std::exchange(allows_leader_change_, false)) {
    env_.oracles.excuse(excuse::kLateTransfer, "a message from before has replaced the leader");
    return set_goal(Goal::kConverge);
  }
  env_.oracles.violate(
      Oracle::kLeadership, "the healed nodes replaced their leader",
      fmt::format("n{} was the leader of term {}, and all nodes and links were healed, but {} "
                  "election timeouts later, {}",
                  leader_.value(), leader_term_.value(), kKeepLeaderTimeouts,
                  leader_host == nullptr
                      ? std::string("there is no leader")
                      : fmt::format("n{} is the leader of term {}", leader_host->id().value(),
                                    leader_host->status().term.value())));
}

// Returns true if a running, undamaged voter has a higher priority than the leader, and so should
// become the leader instead.
bool LivenessPhase::has_higher_priority_voter() const {
  // To find out who the voters are, ask the node that has applied the most entries. Other nodes,
  // such as removed ones, may have an outdated member list.
  const RaftHost& newest = most_applied_host();
  if (!newest.has_node()) return false;
  const Members& members = newest.members();
  return std::any_of(healed_.begin(), healed_.end(), [&](uint32_t number) {
    const RaftHost& host = *env_.hosts[number];
    const Member* member = host.find_in(members);
    return member != nullptr && member->votes && host.has_undamaged_node() &&
           host.status().priority > leader_priority_;
  });
}

// Reports a violation: the nodes have made no progress for too long, although all faults were over
// and they could have elected a leader.
void LivenessPhase::report_failure() {
  const std::string within = fmt::format(
      "the healed nodes made no progress for {} ms ({} times the longest election timeout), "
      "although all faults were over and they could reach each other",
      progress_time_max() / ms(1), kProgressTimeouts);
  if (leader() == nullptr && env_.cluster.has_status()) {
    env_.oracles.violate(Oracle::kLiveness, "the healed nodes do not elect a leader", within);
  } else if (goal_ == Goal::kCommitTestCommand) {
    const bool is_no_voter = leader() != nullptr && !leader()->members().list().empty() &&
                             !leader()->members().is_voter(leader()->id());
    const std::string who = leader() == nullptr
                                ? ""
                                : fmt::format(". n{} leads{}", leader()->id().value(),
                                              is_no_voter ? ", although it is no voter" : "");
    env_.oracles.violate(Oracle::kLiveness, "the healed nodes do not execute commands",
                         within + who);
  } else {
    env_.oracles.violate(Oracle::kConvergence, "the healed nodes do not reach the same state",
                         within + lag_text() + env_.cluster.other_groups_lag());
  }
}

}  // namespace tally::sim
