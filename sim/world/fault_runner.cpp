#include "sim/world/fault_runner.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "core/check.h"
#include "sim/plan/fault_kinds.h"
#include "sim/plan/plan.h"

namespace tally::sim {
namespace {

template <class Value>
bool contains(const std::vector<Value>& values, Value value) {
  return std::find(values.begin(), values.end(), value) != values.end();
}

// If the fault names nodes by role, such as "the leader", returns the actual nodes as text for the
// trace. Otherwise returns an empty string.
std::string roles_text(const Fault& fault, const std::vector<uint32_t>& targets,
                       const std::vector<uint32_t>& peers) {
  std::string text;
  bool any_role = false;
  for (const auto* side : {&fault.target(), &fault.peer()}) {
    for (const Target& target : *side) any_role |= target.has_role();
  }
  if (!any_role) return {};
  // A slash separates the two sides of a network fault, as in " (n1 / n2, n3)".
  for (const auto* side : {&targets, &peers}) {
    if (side == &peers && !peers.empty()) text += " / ";
    for (const uint32_t number : *side) {
      if (!text.empty() && !text.ends_with(" / ")) text += ", ";
      text += fmt::format("n{}", number + 1);
    }
  }
  return text.empty() ? text : " (" + text + ")";
}

DiskPoint disk_point(const Fault& fault) {
  return static_cast<DiskPoint>(fault.point() - CrashPoint_MIN);
}

// A CRASH_POINT fault specifies when a host crashes, such as "before the third sync". Returns true
// if the host's latest crash happened at the moment that `fault` specifies.
bool is_at_point(const Fault& fault, const Host& host) {
  if (disk_point(fault) != host.last_crash_point()) return false;
  return !fault.has_ordinal() ||
         static_cast<uint64_t>(fault.ordinal()) == host.point_count(host.last_crash_point());
}

}  // namespace

FaultRunner::FaultRunner(Env env)
    : env_(std::move(env)), ongoing_(env_.plan.size()), fired_(FaultKind_MAX + 1) {}

void FaultRunner::begin(size_t position) {
  if (stopped_) return;
  const Fault& fault = env_.plan[position];
  const FaultScope scope = traits_of(fault.kind()).scope;
  Ongoing& ongoing = ongoing_[position];
  bool effective = resolve_targets(position);
  touch_story(ongoing);
  if (effective) {
    choose_links(position);
    effective = scope == FaultScope::kHost ? apply_to_hosts(position)
                                           : fault.clients() || contains(ongoing.link_held, true);
  }
  if (effective && scope == FaultScope::kMessages) {
    begin_messages(position);
  } else if (effective && scope != FaultScope::kHost) {
    apply_links(position, +1);
  }
  std::string text;
  if (env_.narrator.on())
    text = fault_text(fault) + roles_text(fault, ongoing.targets, ongoing.peers);
  env_.narrator.line(env_.queue.now(), "fault", text + (effective ? "" : " (nothing to act on)"));
  if (!effective) {
    ++idle_count_;
    return;
  }
  if (env_.story != nullptr) {
    env_.story->begin_fault({position, env_.queue.now(), std::nullopt, ongoing.targets, text});
    const FaultTraits& traits = traits_of(fault.kind());
    if (traits.at_once || (traits.damages && !has_end(fault)))
      env_.story->end_fault(position, env_.queue.now());
  }
  ongoing.begun = true;
  ongoing.begun_at = env_.queue.now();
  has_begun_ = true;
  if (fault.kind() == DISK_FULL) {
    for (const uint32_t number : ongoing.targets) {
      ongoing.capacities.push_back(env_.hosts[number]->disk().used_bytes() +
                                   static_cast<uint64_t>(fault.room_bytes()));
    }
  }
  for (const uint32_t number : ongoing.targets) set_disk_faults(*env_.hosts[number]);
  // Count the fault in the statistics. A fault like "fail the next sync" is counted later instead,
  // when the sync actually fails.
  if (!traits_of(fault.kind()).waits_for_call) count_fired(position);
  if (fault.kind() == FLAP) {
    ongoing.flap_cut = true;
    env_.queue.push(env_.queue.now() + ms(fault.period_ms()), EventKind::kFaultStep, 0, position);
  }
  if (fault.kind() == CHANGE_MEMBERS || fault.kind() == NEW_DISK) {
    env_.queue.push(env_.queue.now(), EventKind::kFaultStep, 0, position);
  } else if (fault.kind() == TRANSFER && fault.has_period_ms()) {
    env_.queue.push(env_.queue.now() + ms(fault.period_ms()), EventKind::kFaultStep, 0, position);
  }
  if (fault.kind() == FALSE_ALARM) {
    for (const uint32_t number : ongoing.targets) tell_peers(*env_.hosts[number], ongoing.peers);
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
  for (size_t other = 0; other < ongoing_.size(); ++other) {
    const Fault& fault = env_.plan[other];
    // True if `fault` is active now. Faults without a duration, such as clock jumps, never count as
    // active, because they are over at once.
    const bool acts = ongoing_[other].begun && !ongoing_[other].ended && has_end(fault) &&
                      (!traits_of(fault.kind()).waits_for_call || ongoing_[other].hit);
    if (acts && other != position) coincided_.insert(std::minmax(kind, fault.kind()));
  }
}

// Handles one step of a fault that acts every Fault::period_ms, and schedules the next step. For
// example, a fault of kind FLAP cuts network links in one step, and restores them in the next.
void FaultRunner::step(size_t position) {
  Ongoing& ongoing = ongoing_[position];
  if (stopped_ || ongoing.ended) return;
  const Fault& fault = env_.plan[position];
  ++ongoing.step_count;
  if (fault.kind() == FLAP) {
    apply_links(position, ongoing.flap_cut ? -1 : +1);
    ongoing.flap_cut = !ongoing.flap_cut;
  } else if (fault.kind() == TRANSFER) {
    transfer(fault, *env_.hosts[ongoing.targets[ongoing.step_count % ongoing.targets.size()]]);
  } else {
    change_members(fault, ongoing.targets);
  }
  env_.queue.push(env_.queue.now() + ms(fault.period_ms()), EventKind::kFaultStep, 0, position);
}

void FaultRunner::end(size_t position) {
  const Fault& fault = env_.plan[position];
  Ongoing& ongoing = ongoing_[position];
  if (stopped_ || !ongoing.begun || ongoing.ended) return;
  ongoing.ended = true;
  touch_story(ongoing);
  if (env_.story != nullptr) env_.story->end_fault(position, env_.queue.now());
  if (env_.narrator.on())
    env_.narrator.line(env_.queue.now(), "fault", "ends: " + fault_text(fault));
  switch (traits_of(fault.kind()).scope) {
    case FaultScope::kMessages: env_.network.end_strike(position); break;
    case FaultScope::kCut:
    case FaultScope::kLink:
      if (fault.kind() != FLAP || ongoing.flap_cut) apply_links(position, -1);
      break;
    case FaultScope::kHost:
      for (const uint32_t number : ongoing.targets) release_host(fault, *env_.hosts[number]);
      break;
  }
}

void FaultRunner::stop() {
  stopped_ = true;
  for (size_t position = 0; position < ongoing_.size(); ++position) {
    Ongoing& ongoing = ongoing_[position];
    if (ongoing.armed) give_up(position, "not before the safety phase ends");
    const bool waits = ongoing.begun && traits_of(env_.plan[position].kind()).waits_for_call;
    if (waits && !ongoing.hit) ++idle_count_;
    if (env_.story != nullptr) env_.story->end_fault(position, env_.queue.now());
    ongoing.ended = true;
  }
  for (const auto& host : env_.hosts) set_disk_faults(*host);
}

std::vector<int64_t> FaultRunner::begun_ns() const {
  std::vector<int64_t> all;
  for (const Ongoing& fault : ongoing_) {
    all.push_back(fault.begun ? fault.begun_at.time_since_epoch().count() : -1);
  }
  return all;
}

// ---- faults that act on links and messages

void FaultRunner::hold_link(Ongoing& ongoing, uint32_t from, uint32_t to) {
  if (from != to) ongoing.link_held[from * env_.hosts.size() + to] = true;
}

// Works out which network links the fault affects. For example, a partition that names only host 1
// affects all links between host 1 and the other hosts.
void FaultRunner::choose_links(size_t position) {
  const Fault& fault = env_.plan[position];
  Ongoing& ongoing = ongoing_[position];
  const auto count = static_cast<uint32_t>(env_.hosts.size());
  ongoing.link_held.assign(size_t{count} * count, false);
  for (uint32_t from = 0; from < count; ++from) {
    for (uint32_t to = 0; to < count; ++to) {
      const bool from_target = contains(ongoing.targets, from);
      const bool to_target = contains(ongoing.targets, to);
      const bool to_peer = ongoing.peers.empty() ? !to_target : contains(ongoing.peers, to);
      const bool from_peer = ongoing.peers.empty() ? !from_target : contains(ongoing.peers, from);
      switch (fault.kind()) {
        case ONE_WAY:
        case SLOW_LINK:
          if (from_target && to_peer) hold_link(ongoing, from, to);
          break;
        case RESET_LINKS:
          if (from_target || to_target) hold_link(ongoing, from, to);
          break;
        case BRIDGE:
          if (from_target || to_target) break;
          if (contains(ongoing.peers, from) != contains(ongoing.peers, to)) {
            hold_link(ongoing, from, to);
          }
          break;
        case MESSAGES:
          if ((ongoing.targets.empty() || from_target) && (ongoing.peers.empty() || to_peer)) {
            hold_link(ongoing, from, to);
          }
          break;
        case RING:
          if ((from + 1) % count != to && (to + 1) % count != from) hold_link(ongoing, from, to);
          break;
        default:
          if ((from_target && to_peer) || (from_peer && to_target)) hold_link(ongoing, from, to);
          break;
      }
    }
  }
}

// Turns a network fault on (`change` is 1) or off (`change` is -1). `position` is the fault's index
// in the list of faults.
void FaultRunner::apply_links(size_t position, int change) {
  const Fault& fault = env_.plan[position];
  const Ongoing& ongoing = ongoing_[position];
  const auto count = static_cast<uint32_t>(env_.hosts.size());
  for (uint32_t from = 0; from < count; ++from) {
    for (uint32_t to = 0; to < count; ++to) {
      if (!ongoing.link_held[from * count + to]) continue;
      if (fault.kind() == SLOW_LINK) {
        env_.network.slow(from, to, ms(fault.by_ms()) * change);
      } else if (fault.kind() == RESET_LINKS || fault.kind() == FALSE_ALARM) {
        env_.network.reset(from, to);
      } else {
        env_.network.cut(from, to, change, fault.sent_arrive());
      }
    }
  }
  if (!fault.clients()) return;
  for (const uint32_t target : ongoing.targets) env_.network.cut_clients(target, change);
}

void FaultRunner::begin_messages(size_t position) {
  const Fault& fault = env_.plan[position];
  SimNetwork::Strike strike;
  strike.id = position;
  strike.links = ongoing_[position].link_held;
  for (const int type : fault.message()) strike.types |= uint32_t{1} << type;
  strike.names.assign(fault.message_name().begin(), fault.message_name().end());
  if (strike.types == 0 && strike.names.empty()) strike.types = ~uint32_t{0};
  strike.effect = fault.effect();
  strike.by = ms(fault.by_ms());
  strike.left = fault.has_count() ? static_cast<uint64_t>(fault.count()) : UINT64_MAX;
  env_.network.strike(std::move(strike));
}

// Reports the messages that faults have dropped, delayed or duplicated since the last call. Writes
// them to the trace and updates the fault statistics.
void FaultRunner::trace_affected_messages() {
  for (const SimNetwork::Struck& struck : env_.network.take_struck()) {
    const Fault& fault = env_.plan[struck.id];
    Ongoing& ongoing = ongoing_[struck.id];
    if (!ongoing.hit) count_fired(struck.id);
    ongoing.hit = true;
    if (env_.story != nullptr) env_.story->touch(struck.from);
    env_.narrator.line(env_.queue.now(), "fault",
                       fmt::format("fault {} strikes {} from n{} to n{}", fault.id(), struck.what,
                                   struck.from + 1, struck.to + 1));
  }
}

// Records which hosts this fault affects, so that `tallysim explain` can trace later events on
// these hosts back to the fault.
void FaultRunner::touch_story(const Ongoing& ongoing) {
  if (env_.story == nullptr) return;
  for (const uint32_t number : ongoing.targets) env_.story->touch(number);
  for (const uint32_t number : ongoing.peers) env_.story->touch(number);
}

// ---- faults that act on hosts

// Applies the fault to all its targets. Returns false if it had no effect on any of them, for
// example because the node that should crash was already down.
bool FaultRunner::apply_to_hosts(size_t position) {
  bool effective = false;
  for (const uint32_t number : ongoing_[position].targets) {
    effective |= strike(env_.plan[position], *env_.hosts[number]);
  }
  return effective;
}

// Applies the fault to one host. Returns false if it had no effect on this host.
bool FaultRunner::strike(const Fault& fault, Host& host) {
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
    tell_peers(host, {});
  } else {
    host.crash();
  }
  tell_clients(host);
  return true;
}

// Tells some clients that the node is down, to simulate a broken connection. The others find out
// when their requests time out.
void FaultRunner::tell_clients(const Host& host) {
  env_.clients.on_node_down(host.id(), ++down_count_);
}

// Tells other nodes that the process on the host `gone` has ended. Real nodes notice this because
// their connections to it are closed. `peers` lists the hosts to tell. If it is empty, all other
// hosts are told.
void FaultRunner::tell_peers(const Host& gone, const std::vector<uint32_t>& peers) {
  for (const auto& other : env_.hosts) {
    if (!peers.empty() && !contains(peers, other->number())) continue;
    if (other.get() == &gone || other->state() != Host::State::kUp || !other->has_node()) continue;
    if (env_.narrator.on()) {
      env_.narrator.cause(*other, fmt::format("n{} refuses connections", gone.id().value()));
    }
    if (other->report_gone(gone.id())) env_.after_step(*other);
    after_node_end(*other, other->take_end());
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
  if (keeps_quorum_intact && !env_.oracles.are_quorum(intact)) return false;
  const bool is_lost = fault.kind() == NEW_DISK;
  const bool stops_node = takes_down(fault) || fault.kind() == OLD_COPY || is_lost;
  if (stops_node) take_down(fault, host);
  if (is_lost) env_.cluster.on_new_disk(host);
  const std::string what = host.damage(fault);
  if (what.empty()) return stops_node;
  env_.narrator.line(env_.queue.now(), fmt::format("n{}", host.id().value()), what);
  return true;
}

// Asks the current leader to hand leadership over to `to`. Returns false if there is no leader, if
// it is paused, or if it would be its own successor.
bool FaultRunner::transfer(const Fault& fault, const Host& to) {
  const Host* leads = leader_of(env_.hosts);
  if (leads == nullptr || leads->state() != Host::State::kUp) return false;
  NodeId successor = to.id();
  // A handover can go to a specific node, or to any node. In the second case, the leader chooses
  // its own successor.
  if (lets_leader_choose(fault)) {
    // In some systems, a leader cannot choose the next leader itself. In that case, hand leadership
    // to the node with the next number.
    const Host& next = *env_.hosts[(leads->number() + 1) % env_.hosts.size()];
    successor = leads->can_choose_successor() ? kNoNode : next.id();
  }
  if (successor == leads->id()) return false;
  Host& from = *env_.hosts[leads->number()];
  if (env_.narrator.on()) env_.narrator.cause(from, "asked to hand over");
  if (env_.story != nullptr) env_.story->touch(from.number());
  if (from.request_transfer(successor)) env_.after_step(from);
  after_node_end(from, from.take_end());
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
    if (env_.narrator.on()) env_.narrator.cause(*host, "asked to change the members");
    if (env_.story != nullptr) env_.story->touch(host->number());
    std::string refusal;
    if (host->request_members(std::move(*next), refusal)) env_.after_step(*host);
    if (!refusal.empty()) {
      env_.narrator.line(env_.queue.now(), fmt::format("n{}", host->id().value()),
                         "does not change the members: " + refusal);
    }
    after_node_end(*host, host->take_end());
  }
}

// Asks the host's node to take a snapshot. Returns false if no node runs there.
bool FaultRunner::snapshot(Host& host) {
  if (host.state() != Host::State::kUp || !host.has_node()) return false;
  if (env_.narrator.on()) env_.narrator.cause(host, "asked for a snapshot");
  if (host.request_snapshot()) env_.after_step(host);
  after_node_end(host, host.take_end());
  return true;
}

// Called when the fault no longer acts on this host. Restarts or resumes the host's node, unless
// another active fault still keeps it down or paused.
void FaultRunner::release_host(const Fault& fault, Host& host) {
  set_disk_faults(host);
  const bool restored = fault.kind() == OLD_COPY && damage(fault, host);
  if (restored || takes_down(fault) || traits_of(fault.kind()).waits_for_call) start_node(host);
  if (fault.kind() != PAUSE) return;
  for (size_t position = 0; position < ongoing_.size(); ++position) {
    if (env_.plan[position].kind() == PAUSE && acts_on(position, host.number())) return;
  }
  host.resume();
}

// Returns true if the given fault is active and targets the given host. `position` is the fault's
// index in the list of faults, and `number` is the host's index.
bool FaultRunner::acts_on(size_t position, uint32_t number) const {
  const Ongoing& ongoing = ongoing_[position];
  return ongoing.begun && !ongoing.ended && contains(ongoing.targets, number);
}

// Returns true if the host `number` must stay down because of the fault env_.plan[position].
bool FaultRunner::holds_down(size_t position, uint32_t number) const {
  const Fault& fault = env_.plan[position];
  // A fault with an ordinal number, such as "crash at the 3rd sync", is defined to restart the node
  // right after the crash.
  const bool restarts_at_once = fault.has_ordinal();
  // A MESSAGES fault affects only the network, so it never keeps a node down.
  const bool never_keeps_node_down = restarts_at_once || fault.kind() == MESSAGES;
  // Some faults take the node down immediately. Others, such as "crash at the next sync", take it
  // down only once they have been triggered (`hit`).
  const bool down = takes_down(fault) || (ongoing_[position].hit && !never_keeps_node_down);
  return down && acts_on(position, number);
}

// Applies all active faults to the host's disk. If several faults limit its speed or space, the
// strictest limit wins. One-time faults, such as "fail the next sync" or "crash at the next write",
// are skipped once they have happened.
void FaultRunner::set_disk_faults(Host& host) {
  Host::DiskFaults faults;
  Host::CrashPoints points;
  for (size_t position = 0; position < ongoing_.size(); ++position) {
    const Fault& fault = env_.plan[position];
    const Ongoing& ongoing = ongoing_[position];
    if (!acts_on(position, host.number())) continue;
    if (fault.kind() == SLOW_DISK) {
      faults.slowdown = std::max(faults.slowdown, static_cast<uint32_t>(fault.factor()));
    } else if (fault.kind() == CRASH_POINT && !ongoing.hit) {
      const auto point = static_cast<size_t>(disk_point(fault));
      if (fault.has_ordinal()) {
        points.ordinals[point].insert(static_cast<uint64_t>(fault.ordinal()));
      } else {
        points.next[point] = true;
      }
    } else if (fault.kind() == DISK_STALL) {
      faults.stalled = true;
    } else if (fault.kind() == SYNC_FAILS && !ongoing.hit) {
      faults.sync_fails = true;
    } else if (fault.kind() == DISK_FULL) {
      for (size_t i = 0; i < ongoing.targets.size(); ++i) {
        if (ongoing.targets[i] != host.number()) continue;
        faults.capacity = std::min(faults.capacity, ongoing.capacities[i]);
      }
    }
  }
  host.set_disk_faults(faults);
  host.set_crash_points(std::move(points));
}

void FaultRunner::start_node(Host& host) {
  if (host.state() != Host::State::kDown) return;
  for (size_t position = 0; position < ongoing_.size(); ++position) {
    if (holds_down(position, host.number())) return;
  }
  env_.narrator.forget_causes(host);
  if (env_.narrator.on()) env_.narrator.cause(host, "starts");
  host.start();
  if (host.has_node()) {
    env_.after_step(host);
    return;
  }
  if (!host.refusal().empty()) {
    env_.narrator.line(env_.queue.now(), fmt::format("n{}", host.id().value()),
                       "stays out: " + host.refusal());
  }
  after_node_end(host, host.take_end());
}

void FaultRunner::after_node_end(Host& host, Host::End end) {
  if (end == Host::End::kNone) return;
  env_.narrator.forget_causes(host);
  env_.narrator.line(env_.queue.now(), fmt::format("n{}", host.id().value()),
                     end == Host::End::kCrashPoint ? "crashes right here" : "stops by itself");
  tell_clients(host);
  for (size_t position = 0; position < ongoing_.size(); ++position) {
    const Fault& fault = env_.plan[position];
    if (ongoing_[position].hit || !acts_on(position, host.number())) continue;
    const bool at_point =
        fault.kind() == CRASH_POINT && end == Host::End::kCrashPoint && is_at_point(fault, host);
    const bool by_sync = fault.kind() == SYNC_FAILS && !host.disk().sync_fails();
    if (!at_point && !by_sync) continue;
    ongoing_[position].hit = true;
    count_fired(position);
    if (fault.has_ordinal()) env_.queue.push(env_.queue.now(), EventKind::kStart, host.number());
  }
  // An injected fault, such as a disk error, can make a node shut itself down. Normally, we restart
  // the node when that fault ends. But the fault may have ended already, so schedule a restart
  // here.
  if (end == Host::End::kStopped) {
    // Try to restart the node now. If an active fault requires the node to stay down, it starts
    // when that fault ends instead.
    env_.queue.push(env_.queue.now(), EventKind::kStart, host.number());
  }
  set_disk_faults(host);
}

}  // namespace tally::sim
