// The part of RaftCluster that aims faults at roles and log entries, and carries out the faults
// that are an administrator's commands.
#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "core/check.h"
#include "sim/plan/fault_kinds.h"
#include "sim/plan/levels.h"
#include "sim/plan/plan.h"
#include "sim/raft/raft_cluster.h"
#include "sim/world/fault_runner.h"

namespace tally::sim {
namespace {

bool is_for_servers(const Fault& fault) {
  return traits_of(fault.kind()).group == FaultGroup::kServer;
}

}  // namespace

Cluster::Side RaftCluster::leaders_side() const {
  // A fault may target the leader while there is none. It then targets the running node with the
  // highest term instead.
  const RaftHost* first = leader_of(raft_hosts());
  if (first == nullptr) first = host_with_highest_term(raft_hosts());
  if (first == nullptr) return {};
  Side side{{first->number()}, first->members().majority_count()};
  for (const Host* host : all_hosts_) {
    if (host != first && first->members().is_voter(host->id())) {
      side.voters.push_back(host->number());
    }
  }
  return side;
}

bool RaftCluster::is_met(const Condition& condition, std::optional<uint32_t>& subject) {
  if (condition.has_committed()) {
    return oracles().committed_index().value() >= static_cast<uint64_t>(condition.committed());
  }
  if (condition.has_uncommitted_tail()) {
    const RaftHost* leader_host = leader_of(raft_hosts());
    if (leader_host == nullptr) return false;
    const NodeStatus status = leader_host->status();
    const uint64_t tail = status.last_index - status.commit_index;
    if (tail < static_cast<uint64_t>(condition.uncommitted_tail())) return false;
    subject = leader_host->number();
    return true;
  }
  const Appended& appended = condition.appended();
  const LogIndex index(static_cast<uint64_t>(appended.index()));
  if (oracles().committed_index() >= index) return false;
  for (const auto& host : raft_hosts()) {
    const bool node_matches =
        !appended.has_node() || host->id().value() == static_cast<uint64_t>(appended.node());
    if (!node_matches || !host->has_node() || host->status().last_index < index) continue;
    subject = host->number();
    return true;
  }
  return false;
}

bool RaftCluster::begin_fault(const Fault& fault, Host& host) {
  if (is_for_servers(fault)) {
    if (!begin_server_fault(fault, host)) return false;
    if (fault.kind() == FOREIGN_NODE) run_.faults.take_down(fault, host);
    return true;
  }
  switch (fault.kind()) {
    case NEW_DISK: return replace_disk(fault, raft_host(host.number()));
    case TRANSFER: return transfer(fault, host);
    case CHANGE_MEMBERS: return true;  // step_fault() asks the leader for the change
    case TAKE_SNAPSHOT: return snapshot(raft_host(host.number()));
    case ASK: return true;  // step_fault() sends the requests
    case IDLE: {
      const VirtualTime end(ms(run_.spec.params.duration_ms()));
      run_.clients.rest_until(has_end(fault) ? now() + ms(fault.duration_ms()) : end);
      return true;
    }
    default: CHECK(false, "not a fault of hosts: {}", fault_name(fault.kind()));
  }
}

void RaftCluster::step_fault(const Fault& fault, const std::vector<uint32_t>& targets,
                             const std::vector<uint32_t>& peers, uint64_t step) {
  if (fault.kind() == FALSE_ALARM) {
    for (const uint32_t number : targets) tell_peers_node_gone(raft_host(number), peers);
  } else if (fault.kind() == TRANSFER) {
    transfer(fault, raft_host(targets[(step + 1) % targets.size()]));
  } else if (fault.kind() == ASK) {
    sim_clients_->ask(raft_host(targets.front()).id());
  } else if (is_for_servers(fault)) {
    Host& host = raft_host(targets[step % targets.size()]);
    if (run_.story != nullptr) run_.story->mark_host_affected(host.number());
    step_server_fault(fault, host, step / targets.size());
  } else {
    change_members(fault, targets);
  }
}

void RaftCluster::end_fault(const Fault& fault, Host& host) {
  if (is_for_servers(fault)) end_server_fault(fault, host);
}

bool RaftCluster::may_damage(const Host& host) {
  std::vector<NodeId> intact;
  for (const auto& other : raft_hosts()) {
    if (other.get() != &host && !other->is_damaged()) intact.push_back(other->id());
  }
  // The hosts with intact disks must remain a quorum, unless `faults.damage_majority` is set.
  const bool keeps_quorum_intact = run_.spec.params.faults().damage_majority() == 0;
  if (keeps_quorum_intact && !oracles().is_quorum(intact)) {
    oracles().excuse(excuse::kDamageSparesQuorum,
                     fmt::format("the disk of n{} is spared, because the others are no intact "
                                 "quorum",
                                 host.id().value()));
    return false;
  }
  return true;
}

void RaftCluster::on_node_down(const Host& host, bool is_killed) {
  tell_disk_errors(host);
  if (is_killed) tell_peers_node_gone(host, {});
  // Some clients notice a broken connection. The others find out when their requests time out.
  sim_clients_->on_node_down(host.id(), ++down_count_);
}

void RaftCluster::add_cause(const Host& host, std::string_view text) {
  if (run_.narrator.is_enabled()) run_.narrator.add_cause(host, std::string(text));
}

void RaftCluster::after_call(RaftHost& host, bool has_stepped) {
  if (has_stepped) after_step(host);
  run_.faults.handle_node_exit(host, host.take_exit_reason());
}

// Tells other nodes that the process on the host `gone` has ended. Real nodes notice this because
// their connections to it are closed. `peers` lists the hosts to tell. If it is empty, all other
// hosts are told.
void RaftCluster::tell_peers_node_gone(const Host& gone, const std::vector<uint32_t>& peers) {
  if (is_server_level(run_.spec.params)) return;  // a server notices this by itself
  for (const auto& other : raft_hosts()) {
    if (!peers.empty() && std::ranges::count(peers, other->number()) == 0) continue;
    if (other.get() == &gone || other->state() != Host::State::kUp || !other->has_node()) continue;
    add_cause(*other, fmt::format("notices that n{} refuses connections", gone.id().value()));
    after_call(*other, other->report_gone(gone.id()));
  }
}

// Asks the current leader to hand leadership over to `to`. Returns false if there is no leader, if
// it is paused, or if it would be its own successor.
bool RaftCluster::transfer(const Fault& fault, const Host& to) {
  const RaftHost* leader_host = leader_of(raft_hosts());
  if (leader_host == nullptr || leader_host->state() != Host::State::kUp) return false;
  NodeId successor = to.id();
  // A handover can go to a specific node, or to any node. In the second case, the leader chooses
  // its own successor.
  if (lets_leader_choose(fault)) {
    // Some Raft libraries must be told who the next leader is. For them, pick the node with the
    // next number.
    const Host& next = *raft_hosts()[(leader_host->number() + 1) % raft_hosts().size()];
    successor = leader_host->can_choose_successor() ? kNoNode : next.id();
  }
  if (successor == leader_host->id()) return false;
  RaftHost& from = *raft_hosts()[leader_host->number()];
  add_cause(from, "is asked to hand leadership over");
  if (run_.story != nullptr) run_.story->mark_host_affected(from.number());
  after_call(from, from.request_transfer(successor));
  return true;
}

// Replaces the host's data directory with an empty one, and starts a new node there. If this would
// leave too few intact disks for a quorum, returns false and leaves the disk as it is.
bool RaftCluster::replace_disk(const Fault& fault, RaftHost& host) {
  if (!may_damage(host)) return false;
  run_.faults.take_down(fault, host);
  on_new_disk(host);
  run_.faults.damage_disk(fault, host);
  run_.faults.start_node(host);
  return true;
}

// Asks the leader to take the next step of a membership change, such as adding a learner or making
// it a voter. If several nodes believe that they lead, asks each of them.
void RaftCluster::change_members(const Fault& fault, const std::vector<uint32_t>& targets) {
  for (const auto& host : raft_hosts()) {
    const bool leads =
        host->state() == Host::State::kUp && host->has_node() && host->status().is_leader();
    if (!leads) continue;
    for (const uint32_t number : targets) {
      if (!needs_new_disk(*host, *raft_hosts()[number])) continue;
      Fault loss;
      loss.set_kind(NEW_DISK);
      replace_disk(loss, *raft_hosts()[number]);
    }
    std::optional<std::vector<Member>> next = next_members(*host, fault, targets);
    if (!next) continue;
    const std::string wish = "the members to " + members_text(Members(*next));
    add_cause(*host, "is asked to change " + wish);
    if (run_.story != nullptr) run_.story->mark_host_affected(host->number());
    std::string refusal;
    if (host->request_members(std::move(*next), refusal)) after_step(*host);
    if (!refusal.empty()) {
      run_.narrator.forget_causes(*host);
      run_.narrator.write_main_line(now(), Who::node(host->id().value()),
                                    fmt::format("refuses to change {}: {}", wish, refusal),
                                    Chronicle::Line::kRefusal);
    }
    run_.faults.handle_node_exit(*host, host->take_exit_reason());
  }
}

// Asks the host's node to take a snapshot. Returns false if no node runs there.
bool RaftCluster::snapshot(RaftHost& host) {
  if (host.state() != Host::State::kUp || !host.has_node()) return false;
  add_cause(host, "is asked to take a snapshot");
  after_call(host, host.request_snapshot());
  return true;
}

}  // namespace tally::sim
