#include "sim/world/fault_runner.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "core/check.h"
#include "sim/plan/fault_kinds.h"
#include "sim/plan/levels.h"
#include "sim/plan/plan.h"

namespace tally::sim {
namespace {

template <class Value>
bool contains(const std::vector<Value>& values, Value value) {
  return std::find(values.begin(), values.end(), value) != values.end();
}

// If the fault names nodes by role, such as "the leader", returns the actual nodes as text for the
// trace, such as " (n1)". If the fault has peers as well, the text says which nodes have which
// role, as in " (the leader = n1; a follower = n2)". Returns an empty string if there are no roles.
std::string roles_text(const Fault& fault, const std::vector<uint32_t>& targets,
                       const std::vector<uint32_t>& peers) {
  std::string text;
  const auto add_side = [&](const google::protobuf::RepeatedPtrField<Target>& side,
                            const std::vector<uint32_t>& numbers) {
    const bool has_role = std::any_of(side.begin(), side.end(),
                                      [](const Target& target) { return target.has_role(); });
    if (!has_role || numbers.empty()) return;
    if (!text.empty()) text += "; ";
    if (fault.peer_size() > 0) text += targets_text(side) + " = ";
    for (size_t i = 0; i < numbers.size(); ++i) {
      text += fmt::format("{}n{}", i == 0 ? "" : ", ", numbers[i] + 1);
    }
  };
  add_side(fault.target(), targets);
  add_side(fault.peer(), peers);
  return text.empty() ? text : " (" + text + ")";
}

bool is_for_servers(const Fault& fault) {
  const FaultGroup group = traits_of(fault.kind()).group;
  return group == FaultGroup::kServer || group == FaultGroup::kThreads;
}

DiskPoint disk_point(const Fault& fault) {
  return static_cast<DiskPoint>(fault.point() - CrashPoint_MIN);
}

// A CRASH_POINT fault specifies when a host crashes, such as "before the third sync". Returns true
// if the host's latest crash happened at the moment that `fault` specifies.
bool matches_crash_point(const Fault& fault, const Host& host) {
  if (disk_point(fault) != host.last_crash_point()) return false;
  return !fault.has_ordinal() ||
         static_cast<uint64_t>(fault.ordinal()) == host.point_count(host.last_crash_point());
}

bool keeps_disks_small(const Fault& fault) {
  return fault.kind() == DISK_FULL && fault.permanent();
}

}  // namespace

FaultRunner::FaultRunner(Env env)
    : env_(std::move(env)), fault_states_(env_.plan.size()), fired_(FaultKind_MAX + 1) {}

void FaultRunner::begin(size_t position) {
  if (stopped_) return;
  const Fault& fault = env_.plan[position];
  const FaultScope scope = traits_of(fault.kind()).scope;
  FaultState& state = fault_states_[position];
  const bool lacks_leader = leader_of(env_.hosts) == nullptr;
  const uint64_t damage_count_before = damage_count_;
  bool effective = resolve_targets(position);
  std::vector<uint32_t> unaffected;
  record_affected_hosts(state);
  if (effective) {
    choose_links(position);
    effective = scope == FaultScope::kHost
                    ? apply_to_hosts(position, unaffected)
                    : fault.clients() || contains(state.affected_links, true);
  }
  if (effective && scope == FaultScope::kMessages) {
    begin_message_fault(position);
  } else if (effective && scope != FaultScope::kHost) {
    apply_to_links(position, +1);
  }
  const bool is_only_crash = effective && traits_of(fault.kind()).damages_disk &&
                             takes_down(fault) && damage_count_ == damage_count_before;
  std::string text;
  if (env_.narrator.is_enabled()) {
    text = fault_text(fault) + roles_text(fault, state.targets, state.peers);
    for (size_t i = 0; effective && i < unaffected.size(); ++i) {
      text += fmt::format("{} n{}", i == 0 ? "; this has no effect on" : ",", unaffected[i] + 1);
    }
    if (is_only_crash) text += "; nothing is damaged, so this is only a crash";
    const bool is_for_leader = std::ranges::any_of(
        fault.target(), [](const Target& one) { return one.has_role() && one.role() == LEADER; });
    if (is_for_leader && lacks_leader && effective) {
      text += "; no node leads, so the fault hits the node with the highest term";
    }
  }
  env_.narrator.write_line(env_.queue.now(), "fault", text + (effective ? "" : " (had no effect)"));
  if (!effective) {
    ++no_effect_count_;
    return;
  }
  if (env_.story != nullptr) {
    env_.story->begin_fault({position, env_.queue.now(), std::nullopt, state.targets, text});
    const FaultTraits& traits = traits_of(fault.kind());
    if (traits.is_instant || (traits.damages_disk && !has_end(fault))) {
      env_.story->end_fault(position, env_.queue.now());
    }
  }
  state.begun = true;
  state.begun_at = env_.queue.now();
  has_begun_ = true;
  changed_at_ = env_.queue.now();
  if (fault.kind() == DISK_FULL) {
    for (const uint32_t number : state.targets) {
      state.capacities.push_back(env_.hosts[number]->disk().used_bytes() +
                                 static_cast<uint64_t>(fault.room_bytes()));
    }
  }
  for (const uint32_t number : state.targets) set_disk_faults(*env_.hosts[number]);
  // Count the fault in the statistics. A fault like "fail the next sync" is counted later instead,
  // when the sync actually fails.
  if (is_only_crash) {
    ++fired_[CRASH];
  } else if (!traits_of(fault.kind()).waits_for_call && fault.kind() != OLD_COPY) {
    count_fired(position);
  }
  if (fault.kind() == FLAP) {
    state.flap_cut = true;
    env_.queue.push(env_.queue.now() + ms(fault.period_ms()), EventKind::kFaultStep, 0, position);
  }
  if (fault.kind() == CHANGE_MEMBERS || fault.kind() == NEW_DISK ||
      (is_for_servers(fault) && fault.has_period_ms())) {
    env_.queue.push(env_.queue.now(), EventKind::kFaultStep, 0, position);
  } else if (fault.kind() == TRANSFER && fault.has_period_ms()) {
    env_.queue.push(env_.queue.now() + ms(fault.period_ms()), EventKind::kFaultStep, 0, position);
  }
  if (fault.kind() == FALSE_ALARM) {
    for (const uint32_t number : state.targets) {
      tell_peers_node_gone(*env_.hosts[number], state.peers);
    }
  }
  if (has_end(fault)) {
    env_.queue.push(env_.queue.now() + ms(fault.duration_ms()), EventKind::kFaultEnd, 0, position);
  }
}

// Updates the statistics when a fault first has an effect: increments the counter for its kind, and
// records which other kinds of faults are active at the same time.
void FaultRunner::count_fired(size_t position) {
  const FaultKind kind = env_.plan[position].kind();
  ++fired_[static_cast<size_t>(kind)];
  for (size_t other = 0; other < fault_states_.size(); ++other) {
    const Fault& fault = env_.plan[other];
    // True if `fault` is active now. Faults without a duration, such as clock jumps, never count as
    // active, because they are over at once.
    const bool acts = fault_states_[other].begun && !fault_states_[other].ended && has_end(fault) &&
                      (!traits_of(fault.kind()).waits_for_call || fault_states_[other].hit);
    if (acts && other != position) coincided_.insert(std::minmax(kind, fault.kind()));
  }
}

// Handles one step of a fault that acts every Fault::period_ms, and schedules the next step. For
// example, a fault of kind FLAP cuts network links in one step, and restores them in the next.
void FaultRunner::step(size_t position) {
  FaultState& state = fault_states_[position];
  if (stopped_ || state.ended) return;
  const Fault& fault = env_.plan[position];
  ++state.step_count;
  if (fault.kind() == FLAP) {
    apply_to_links(position, state.flap_cut ? -1 : +1);
    state.flap_cut = !state.flap_cut;
  } else if (fault.kind() == TRANSFER) {
    transfer(fault, *env_.hosts[state.targets[state.step_count % state.targets.size()]]);
  } else if (is_for_servers(fault)) {
    const uint64_t step = state.step_count - 1;
    Host& host = *env_.hosts[state.targets[step % state.targets.size()]];
    if (env_.story != nullptr) env_.story->mark_host_affected(host.number());
    env_.cluster.step_fault(fault, host, step / state.targets.size());
  } else {
    change_members(fault, state.targets);
  }
  env_.queue.push(env_.queue.now() + ms(fault.period_ms()), EventKind::kFaultStep, 0, position);
}

void FaultRunner::end(size_t position) {
  const Fault& fault = env_.plan[position];
  FaultState& state = fault_states_[position];
  if (stopped_ || !state.begun || state.ended) return;
  state.ended = true;
  changed_at_ = env_.queue.now();
  record_affected_hosts(state);
  if (env_.story != nullptr) env_.story->end_fault(position, env_.queue.now());
  if (env_.narrator.is_enabled()) {
    env_.narrator.write_line(env_.queue.now(), "fault", "ends: " + fault_text(fault));
  }
  switch (traits_of(fault.kind()).scope) {
    case FaultScope::kMessages: env_.network.remove_filter(position); break;
    case FaultScope::kCut:
    case FaultScope::kLink:
      if (fault.kind() != FLAP || state.flap_cut) apply_to_links(position, -1);
      break;
    case FaultScope::kHost:
      for (const uint32_t number : state.targets) release_host(fault, *env_.hosts[number]);
      break;
  }
}

void FaultRunner::stop() {
  stopped_ = true;
  for (size_t position = 0; position < fault_states_.size(); ++position) {
    FaultState& state = fault_states_[position];
    if (state.armed) cancel_fault(position, "before the safety phase ended");
    const bool waits = state.begun && traits_of(env_.plan[position].kind()).waits_for_call;
    if (waits && !state.hit) ++no_effect_count_;
    if (env_.story != nullptr) env_.story->end_fault(position, env_.queue.now());
    for (const uint32_t number : state.targets) {
      const Fault& fault = env_.plan[position];
      if (is_for_servers(fault) && acts_on(position, number)) {
        env_.cluster.end_fault(fault, *env_.hosts[number]);
      }
    }
    state.ended = true;
  }
  for (const auto& host : env_.hosts) set_disk_faults(*host);
}

VirtualTime FaultRunner::undisturbed_since() const {
  for (size_t position = 0; position < fault_states_.size(); ++position) {
    const Fault& fault = env_.plan[position];
    const FaultState& state = fault_states_[position];
    const FaultTraits& traits = traits_of(fault.kind());
    if (keeps_disks_small(fault)) continue;
    const bool is_over = state.ended || (traits.is_instant && !fault.has_period_ms()) ||
                         (has_field(fault.kind(), "restart") && !fault.restart());
    if (state.begun && !is_over && !takes_down(fault)) return VirtualTime::max();
  }
  std::vector<NodeId> running;
  VirtualTime since = changed_at_;
  for (const auto& host : env_.hosts) {
    since = std::max({since, host->disk_slowed_until(), silent_until(*host)});
    if (host->has_node() && host->status().is_repairing) return VirtualTime::max();
    if (host->has_node() && !host->is_pending_replacement()) running.push_back(host->id());
  }
  return !stopped_ && env_.oracles.is_quorum(running) ? since : VirtualTime::max();
}

VirtualTime FaultRunner::silent_until(const Host& host) const {
  // A new connection may first try an address that does not answer.
  constexpr Duration kReconnectTimeMax = ms(3000);
  const VirtualTime closed_at = env_.tcp.silent_until(host.number());
  return closed_at == VirtualTime::max() ? closed_at : closed_at + kReconnectTimeMax;
}

std::string_view FaultRunner::service_excuse() const {
  for (size_t position = 0; position < fault_states_.size(); ++position) {
    if (!fault_states_[position].begun) continue;
    if (keeps_disks_small(env_.plan[position])) return excuse::kServiceOnSmallDisks;
  }
  return {};
}

std::vector<int64_t> FaultRunner::begun_ns() const {
  std::vector<int64_t> all;
  for (const FaultState& fault : fault_states_) {
    all.push_back(fault.begun ? fault.begun_at.time_since_epoch().count() : -1);
  }
  return all;
}

// ---- faults that act on links and messages

void FaultRunner::mark_link_affected(FaultState& state, uint32_t from, uint32_t to) {
  if (from != to) state.affected_links[from * env_.hosts.size() + to] = true;
}

// Works out which network links the fault affects. For example, a partition that names only host 1
// affects all links between host 1 and the other hosts.
void FaultRunner::choose_links(size_t position) {
  const Fault& fault = env_.plan[position];
  FaultState& state = fault_states_[position];
  const auto count = static_cast<uint32_t>(env_.hosts.size());
  state.affected_links.assign(size_t{count} * count, false);
  for (uint32_t from = 0; from < count; ++from) {
    for (uint32_t to = 0; to < count; ++to) {
      const bool from_target = contains(state.targets, from);
      const bool to_target = contains(state.targets, to);
      const bool to_peer = state.peers.empty() ? !to_target : contains(state.peers, to);
      const bool from_peer = state.peers.empty() ? !from_target : contains(state.peers, from);
      switch (fault.kind()) {
        case ONE_WAY:
        case SLOW_LINK:
          if (from_target && to_peer) mark_link_affected(state, from, to);
          break;
        case RESET_LINKS:
          if (from_target || to_target) mark_link_affected(state, from, to);
          break;
        case BRIDGE:
          if (from_target || to_target) break;
          if (contains(state.peers, from) != contains(state.peers, to)) {
            mark_link_affected(state, from, to);
          }
          break;
        case MESSAGES:
          if ((state.targets.empty() || from_target) && (state.peers.empty() || to_peer)) {
            mark_link_affected(state, from, to);
          }
          break;
        case RING:
          if ((from + 1) % count != to && (to + 1) % count != from) {
            mark_link_affected(state, from, to);
          }
          break;
        default:
          if ((from_target && to_peer) || (from_peer && to_target)) {
            mark_link_affected(state, from, to);
          }
          break;
      }
    }
  }
}

// Turns a network fault on (`change` is 1) or off (`change` is -1). `position` is the fault's index
// in the list of faults.
void FaultRunner::apply_to_links(size_t position, int change) {
  const Fault& fault = env_.plan[position];
  const FaultState& state = fault_states_[position];
  const auto count = static_cast<uint32_t>(env_.hosts.size());
  for (uint32_t from = 0; from < count; ++from) {
    for (uint32_t to = 0; to < count; ++to) {
      if (!state.affected_links[from * count + to]) continue;
      if (fault.kind() == SLOW_LINK) {
        env_.network.add_latency(from, to, ms(fault.by_ms()) * change);
      } else if (fault.has_silence()) {
        env_.tcp.silence_connections(from, to, fault.silence());
      } else if (fault.kind() == RESET_LINKS || fault.kind() == FALSE_ALARM) {
        env_.network.reset(from, to);
        env_.tcp.reset_connections(from, to);
      } else {
        env_.network.cut(from, to, change, fault.sent_arrive());
      }
    }
  }
  if (!fault.clients()) return;
  for (const uint32_t target : state.targets) env_.network.cut_clients(target, change);
}

void FaultRunner::begin_message_fault(size_t position) {
  const Fault& fault = env_.plan[position];
  SimNetwork::MessageFilter filter;
  filter.id = position;
  filter.links = fault_states_[position].affected_links;
  for (const int type : fault.message()) filter.types |= uint32_t{1} << type;
  filter.names.assign(fault.message_name().begin(), fault.message_name().end());
  if (filter.types == 0 && filter.names.empty()) filter.types = ~uint32_t{0};
  filter.effect = fault.effect();
  filter.by = ms(fault.by_ms());
  filter.remaining_count = fault.has_count() ? static_cast<uint64_t>(fault.count()) : UINT64_MAX;
  env_.network.filter(std::move(filter));
}

// Reports the messages that faults have dropped, delayed or duplicated since the last call. Writes
// them to the trace and updates the fault statistics.
void FaultRunner::trace_affected_messages() {
  for (const SimNetwork::AffectedMessage& affected : env_.network.take_affected_messages()) {
    const Fault& fault = env_.plan[affected.id];
    FaultState& state = fault_states_[affected.id];
    if (!state.hit) count_fired(affected.id);
    state.hit = true;
    if (env_.story != nullptr) env_.story->mark_host_affected(affected.from);
    env_.narrator.write_line(
        env_.queue.now(), "fault",
        fmt::format("fault {} affects a message of type {} from n{} to n{}", fault.id(),
                    affected.what, affected.from + 1, affected.to + 1));
  }
}

// Records which hosts this fault affects, so that `tallysim explain` can trace later events on
// these hosts back to the fault.
void FaultRunner::record_affected_hosts(const FaultState& state) {
  if (env_.story == nullptr) return;
  for (const uint32_t number : state.targets) env_.story->mark_host_affected(number);
  for (const uint32_t number : state.peers) env_.story->mark_host_affected(number);
}

// ---- faults that act on hosts

// Applies the fault to all its targets. Returns false if it had no effect on any of them, for
// example because the node that should crash was already down. Lists such targets in `unaffected`.
bool FaultRunner::apply_to_hosts(size_t position, std::vector<uint32_t>& unaffected) {
  const std::vector<uint32_t>& targets = fault_states_[position].targets;
  for (const uint32_t number : targets) {
    if (!apply_to_host(env_.plan[position], *env_.hosts[number])) unaffected.push_back(number);
  }
  return unaffected.size() < targets.size();
}

// Applies the fault to one host. Returns false if it had no effect on this host.
bool FaultRunner::apply_to_host(const Fault& fault, Host& host) {
  if (is_for_servers(fault)) {
    if (!env_.cluster.begin_fault(fault, host)) return false;
    if (fault.kind() == FOREIGN_NODE) take_down(fault, host);
    return true;
  }
  switch (fault.kind()) {
    case CRASH:
    case CRASH_ALL:
    case KILL:
      // A crash at time 0 finds no running node, so take_down() returns false. Return true anyway,
      // because the fault still has an effect: it delays the node's first start.
      return take_down(fault, host) || env_.queue.now() == VirtualTime();
    case PAUSE: {
      const bool runs = host.state() != Host::State::kDown;
      host.pause();
      return runs;
    }
    case CLOCK_JUMP:
      host.jump_clock(ms(fault.by_ms()));
      env_.oracles.on_clock_jump(ms(fault.by_ms()));
      return true;
    // Nothing to do here for these disk faults, because set_disk_faults() applies them later.
    case SLOW_DISK:
    case DISK_STALL:
    case DISK_FULL: return true;
    case CRASH_POINT:
    case SYNC_FAILS: return host.has_node() || fault.has_ordinal();
    case BIT_ROT:
    case MISDIRECTED_WRITE:
    case READ_ERROR:
    case LOST_WRITE:
    case WIPE: return damage(fault, host);
    case NEW_DISK: return replace_disk(fault, host);
    // This fault copies the disk now. When the fault ends, it overwrites the disk with this old
    // copy.
    case OLD_COPY: host.copy_disk(); return true;
    case TRANSFER: return transfer(fault, host);
    case CHANGE_MEMBERS: return true;  // step() asks the leader for the change
    case TAKE_SNAPSHOT: return snapshot(host);
    default: CHECK(false, "not a fault of hosts: {}", fault_name(fault.kind()));
  }
}

// Takes the host's node down. If `fault` is a KILL, only the process ends. Otherwise the host loses
// power. Returns false if the host was already down.
bool FaultRunner::take_down(const Fault& fault, Host& host) {
  if (host.state() == Host::State::kDown) return false;
  if (fault.kind() == KILL) {
    host.kill();
    tell_peers_node_gone(host, {});
  } else {
    host.crash();
    trace_undone_names(host);
  }
  tell_clients_node_down(host);
  return true;
}

void FaultRunner::trace_undone_names(const Host& host) {
  if (!env_.narrator.is_enabled()) return;
  const std::string undone = host.disk().undone_names_text();
  if (undone.empty()) return;
  env_.narrator.write_line(env_.queue.now(), fmt::format("n{}", host.id().value()),
                           "the loss of power undoes " + undone);
}

// Tells some clients that the node is down, to simulate a broken connection. The others find out
// when their requests time out.
void FaultRunner::tell_clients_node_down(const Host& host) {
  env_.clients.on_node_down(host.id(), ++down_count_);
}

// Tells other nodes that the process on the host `gone` has ended. Real nodes notice this because
// their connections to it are closed. `peers` lists the hosts to tell. If it is empty, all other
// hosts are told.
void FaultRunner::tell_peers_node_gone(const Host& gone, const std::vector<uint32_t>& peers) {
  if (is_server_level(env_.params)) return;  // a server notices this by itself
  for (const auto& other : env_.hosts) {
    if (!peers.empty() && !contains(peers, other->number())) continue;
    if (other.get() == &gone || other->state() != Host::State::kUp || !other->has_node()) continue;
    if (env_.narrator.is_enabled()) {
      env_.narrator.add_cause(
          *other, fmt::format("notices that n{} refuses connections", gone.id().value()));
    }
    if (other->report_gone(gone.id())) env_.after_step(*other);
    handle_node_exit(*other, other->take_exit_reason());
  }
}

// Applies a fault that corrupts or erases data on the host's disk. Returns false if the fault had
// no effect.
bool FaultRunner::damage(const Fault& fault, Host& host) {
  std::vector<NodeId> intact;
  for (const auto& other : env_.hosts) {
    if (other.get() != &host && !other->is_damaged()) intact.push_back(other->id());
  }
  // The hosts with intact disks must remain a quorum, unless `faults.damage_majority` is set.
  const bool keeps_quorum_intact = env_.params.faults().damage_majority() == 0;
  if (keeps_quorum_intact && !env_.oracles.is_quorum(intact)) {
    env_.oracles.excuse(excuse::kDamageSparesQuorum,
                        fmt::format("the disk of n{} is spared, because the others are no intact "
                                    "quorum",
                                    host.id().value()));
    return false;
  }
  const bool is_disk_replaced = fault.kind() == NEW_DISK;
  const bool stops_node = takes_down(fault) || fault.kind() == OLD_COPY || is_disk_replaced;
  if (stops_node) take_down(fault, host);
  if (is_disk_replaced) env_.cluster.on_new_disk(host);
  const std::string what = host.damage(fault);
  if (what.empty()) return stops_node;
  ++damage_count_;
  env_.narrator.write_line(env_.queue.now(), fmt::format("n{}", host.id().value()), what);
  return true;
}

// Asks the current leader to hand leadership over to `to`. Returns false if there is no leader, if
// it is paused, or if it would be its own successor.
bool FaultRunner::transfer(const Fault& fault, const Host& to) {
  const Host* leader_host = leader_of(env_.hosts);
  if (leader_host == nullptr || leader_host->state() != Host::State::kUp) return false;
  NodeId successor = to.id();
  // A handover can go to a specific node, or to any node. In the second case, the leader chooses
  // its own successor.
  if (lets_leader_choose(fault)) {
    // Some Raft libraries must be told who the next leader is. For them, pick the node with the
    // next number.
    const Host& next = *env_.hosts[(leader_host->number() + 1) % env_.hosts.size()];
    successor = leader_host->can_choose_successor() ? kNoNode : next.id();
  }
  if (successor == leader_host->id()) return false;
  Host& from = *env_.hosts[leader_host->number()];
  if (env_.narrator.is_enabled()) env_.narrator.add_cause(from, "is asked to hand leadership over");
  if (env_.story != nullptr) env_.story->mark_host_affected(from.number());
  if (from.request_transfer(successor)) env_.after_step(from);
  handle_node_exit(from, from.take_exit_reason());
  return true;
}

// Replaces the host's data directory with an empty one, and starts a new node there. If this would
// leave too few intact disks for a quorum, returns false and leaves the disk as it is.
bool FaultRunner::replace_disk(const Fault& fault, Host& host) {
  env_.cluster.before_new_disk(host);
  if (!damage(fault, host)) return false;
  start_node(host);
  return true;
}

// Asks the leader to take the next step of a membership change, such as adding a learner or making
// it a voter. If several nodes believe that they lead, asks each of them.
void FaultRunner::change_members(const Fault& fault, const std::vector<uint32_t>& targets) {
  for (const auto& host : env_.hosts) {
    const bool leads =
        host->state() == Host::State::kUp && host->has_node() && host->status().is_leader();
    if (!leads) continue;
    for (const uint32_t number : targets) {
      if (!env_.cluster.needs_new_disk(*host, *env_.hosts[number])) continue;
      Fault loss;
      loss.set_kind(NEW_DISK);
      replace_disk(loss, *env_.hosts[number]);
    }
    std::optional<std::vector<Member>> next = env_.cluster.next_members(*host, fault, targets);
    if (!next) continue;
    if (env_.narrator.is_enabled()) {
      env_.narrator.add_cause(*host, "is asked to change the members");
    }
    if (env_.story != nullptr) env_.story->mark_host_affected(host->number());
    std::string refusal;
    if (host->request_members(std::move(*next), refusal)) env_.after_step(*host);
    if (!refusal.empty()) {
      env_.narrator.write_line(env_.queue.now(), fmt::format("n{}", host->id().value()),
                               "refuses to change the members: " + refusal);
    }
    handle_node_exit(*host, host->take_exit_reason());
  }
}

// Asks the host's node to take a snapshot. Returns false if no node runs there.
bool FaultRunner::snapshot(Host& host) {
  if (host.state() != Host::State::kUp || !host.has_node()) return false;
  if (env_.narrator.is_enabled()) env_.narrator.add_cause(host, "is asked to take a snapshot");
  if (host.request_snapshot()) env_.after_step(host);
  handle_node_exit(host, host.take_exit_reason());
  return true;
}

// Called when the fault no longer acts on this host. Restarts or resumes the host's node, unless
// another active fault still keeps it down or paused.
void FaultRunner::release_host(const Fault& fault, Host& host) {
  if (is_for_servers(fault)) env_.cluster.end_fault(fault, host);
  set_disk_faults(host);
  const bool restored = fault.kind() == OLD_COPY && damage(fault, host);
  // A copy alone does nothing, so this fault counts only now.
  if (restored) ++fired_[OLD_COPY];
  if (restored || takes_down(fault) || traits_of(fault.kind()).waits_for_call) start_node(host);
  if (fault.kind() != PAUSE) return;
  for (size_t position = 0; position < fault_states_.size(); ++position) {
    if (env_.plan[position].kind() == PAUSE && acts_on(position, host.number())) return;
  }
  host.resume();
}

// Returns true if the given fault is active and targets the given host. `position` is the fault's
// index in the list of faults, and `number` is the host's index.
bool FaultRunner::acts_on(size_t position, uint32_t number) const {
  const FaultState& state = fault_states_[position];
  return state.begun && !state.ended && contains(state.targets, number);
}

// Returns true if the host `number` must stay down because of the fault env_.plan[position].
bool FaultRunner::keeps_host_down(size_t position, uint32_t number) const {
  const Fault& fault = env_.plan[position];
  // A fault with an ordinal number, such as "crash at the 3rd sync", is defined to restart the node
  // right after the crash.
  const bool restarts_at_once = fault.has_ordinal();
  // A MESSAGES fault affects only the network, so it never keeps a node down.
  const bool never_keeps_node_down = restarts_at_once || fault.kind() == MESSAGES;
  // Some faults take the node down immediately. Others, such as "crash at the next sync", take it
  // down only once they have been triggered (`hit`).
  const bool down = takes_down(fault) || (fault_states_[position].hit && !never_keeps_node_down);
  return down && acts_on(position, number);
}

// Applies all active faults to the host's disk. If several faults limit its speed or space, the
// strictest limit wins. One-time faults, such as "fail the next sync" or "crash at the next write",
// are skipped once they have happened.
void FaultRunner::set_disk_faults(Host& host) {
  Host::DiskFaults faults;
  Host::CrashPoints points;
  for (size_t position = 0; position < fault_states_.size(); ++position) {
    const Fault& fault = env_.plan[position];
    const FaultState& state = fault_states_[position];
    const bool stays = fault.permanent() && state.begun;
    if (!stays && !acts_on(position, host.number())) continue;
    if (fault.kind() == SLOW_DISK) {
      faults.slowdown = std::max(faults.slowdown, static_cast<uint32_t>(fault.factor()));
    } else if (fault.kind() == CRASH_POINT && !state.hit) {
      const auto point = static_cast<size_t>(disk_point(fault));
      if (fault.has_ordinal()) {
        points.ordinals[point].insert(static_cast<uint64_t>(fault.ordinal()));
      } else {
        points.next[point] = true;
      }
    } else if (fault.kind() == DISK_STALL) {
      faults.stalled = true;
    } else if (fault.kind() == SYNC_FAILS && !state.hit) {
      faults.sync_fails = true;
    } else if (fault.kind() == DISK_FULL) {
      for (size_t i = 0; i < state.targets.size(); ++i) {
        if (state.targets[i] != host.number()) continue;
        faults.capacity = std::min(faults.capacity, state.capacities[i]);
        faults.is_copy_on_write |= fault.copy_on_write();
      }
    }
  }
  host.set_disk_faults(faults);
  host.set_crash_points(std::move(points));
}

void FaultRunner::start_node(Host& host) {
  if (host.state() != Host::State::kDown) return;
  for (size_t position = 0; position < fault_states_.size(); ++position) {
    if (keeps_host_down(position, host.number())) return;
  }
  env_.narrator.forget_causes(host);
  if (env_.narrator.is_enabled()) env_.narrator.add_cause(host, "starts");
  host.start();
  if (host.has_node()) {
    env_.after_step(host);
    return;
  }
  if (!host.refusal().empty()) {
    env_.narrator.write_line(env_.queue.now(), fmt::format("n{}", host.id().value()),
                             "cannot start: " + host.refusal());
  }
  handle_node_exit(host, host.take_exit_reason());
}

void FaultRunner::handle_node_exit(Host& host, Host::ExitReason reason) {
  // A program may live on after its sync has failed. A Raft node stops, which is counted below.
  const bool may_have_failed =
      host.disk().io_error_count() > 0 && !host.disk().sync_fails() && !env_.cluster.has_status();
  for (size_t position = 0; may_have_failed && position < fault_states_.size(); ++position) {
    if (env_.plan[position].kind() != SYNC_FAILS || !acts_on(position, host.number())) continue;
    if (!std::exchange(fault_states_[position].hit, true)) count_fired(position);
  }
  if (reason == Host::ExitReason::kNone) return;
  changed_at_ = env_.queue.now();
  env_.narrator.forget_causes(host);
  env_.narrator.write_line(env_.queue.now(), fmt::format("n{}", host.id().value()),
                           reason == Host::ExitReason::kCrashPoint
                               ? "crashes at the planned point in a disk call"
                               : host.exit_text());
  if (reason == Host::ExitReason::kCrashPoint) trace_undone_names(host);
  tell_clients_node_down(host);
  for (size_t position = 0; position < fault_states_.size(); ++position) {
    const Fault& fault = env_.plan[position];
    if (fault_states_[position].hit || !acts_on(position, host.number())) continue;
    const bool at_point = fault.kind() == CRASH_POINT && reason == Host::ExitReason::kCrashPoint &&
                          matches_crash_point(fault, host);
    const bool by_sync = fault.kind() == SYNC_FAILS && !host.disk().sync_fails();
    if (!at_point && !by_sync) continue;
    fault_states_[position].hit = true;
    count_fired(position);
    if (fault.has_ordinal()) env_.queue.push(env_.queue.now(), EventKind::kStart, host.number());
  }
  // The node has shut itself down, for example after a disk error. The fault that caused this may
  // already be over, in which case nothing else would restart the node. So schedule a restart.
  if (reason == Host::ExitReason::kStopped) {
    // Try to restart the node now. If an active fault requires the node to stay down, it starts
    // when that fault ends instead.
    env_.queue.push(env_.queue.now() + host.restart_delay(), EventKind::kStart, host.number());
  }
  set_disk_faults(host);
}

}  // namespace tally::sim
