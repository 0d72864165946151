#include "sim/world/fault_runner.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>
#include <utility>

#include "core/check.h"
#include "sim/plan/fault_kinds.h"
#include "sim/plan/plan.h"
#include "sim/world/sim_tcp.h"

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
                       const std::vector<uint32_t>& peers, const NodeNames& names) {
  std::string text;
  const auto add_side = [&](const google::protobuf::RepeatedPtrField<Target>& side,
                            const std::vector<uint32_t>& numbers) {
    const bool has_role = std::any_of(side.begin(), side.end(),
                                      [](const Target& target) { return target.has_role(); });
    if (!has_role || numbers.empty()) return;
    if (!text.empty()) text += "; ";
    if (fault.peer_size() > 0) text += targets_text(side, names) + " = ";
    for (size_t i = 0; i < numbers.size(); ++i) {
      text += (i == 0 ? "" : ", ") + node_name(numbers[i], names);
    }
  };
  add_side(fault.target(), targets);
  add_side(fault.peer(), peers);
  return text.empty() ? text : " (" + text + ")";
}

// Once a fault has begun, the trace can name the node that has triggered it.
Fault with_known_subject(Fault fault, std::optional<uint32_t> subject) {
  for (auto* side : {fault.mutable_target(), fault.mutable_peer()}) {
    for (Target& target : *side) {
      if (!subject || target.role() != SUBJECT) continue;
      target.Clear();
      target.set_node(*subject + 1);
    }
  }
  return fault;
}

// Returns the fault as a chronicle shows it: with the nodes that it has hit in place of roles.
Fault as_it_has_hit(Fault fault, FaultKind kind, const std::vector<uint32_t>& targets,
                    const std::vector<uint32_t>& peers, const std::vector<uint32_t>& unaffected) {
  if (fault.kind() == TRANSFER && lets_leader_choose(fault)) return fault;
  fault.set_kind(kind);
  fault.clear_target();
  fault.clear_peer();
  for (const uint32_t number : std::set(targets.begin(), targets.end())) {
    if (!contains(unaffected, number)) fault.add_target()->set_node(number + 1);
  }
  for (const uint32_t number : std::set(peers.begin(), peers.end()))
    fault.add_peer()->set_node(number + 1);
  return fault;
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

}  // namespace

FaultRunner::FaultRunner(const Env& env)
    : env_(env), fault_states_(env_.plan.size()), fired_(FaultKind_MAX + 1) {}

void FaultRunner::begin(size_t position) {
  if (stopped_) return;
  const Fault& fault = env_.plan[position];
  const FaultScope scope = traits_of(fault.kind()).scope;
  FaultState& state = fault_states_[position];
  const bool is_for_leader = std::ranges::any_of(
      fault.target(), [](const Target& one) { return one.has_role() && one.role() == LEADER; });
  const bool lacks_leader = is_for_leader && env_.cluster.leader() == nullptr;
  const uint64_t damage_count_before = damage_count_;
  Chronicle* chronicle = env_.narrator.chronicle();
  // The fault comes before what it causes at once.
  const auto moment = chronicle ? chronicle->moment(env_.queue.now()) : Chronicle::Moment();
  bool effective = resolve_targets(position);
  const Host* leader = env_.cluster.leader();
  state.misses_leader = fault.kind() == ISOLATE_LEADER &&
                        (leader == nullptr || !contains(state.targets, leader->number()));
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
  } else if (effective && fault.one_connection()) {
    effective = state.socket != TcpSocket::kNone && env_.tcp.reset_connection(state.socket);
  } else if (effective && scope != FaultScope::kHost) {
    apply_to_links(position, +1);
  }
  const bool is_only_crash = effective && traits_of(fault.kind()).damages_disk &&
                             takes_down(fault) && damage_count_ == damage_count_before;
  const auto words = [&](const NodeNames& names) {
    if (!env_.narrator.is_enabled()) return std::string();
    const Fault named = with_known_subject(fault, state.subject);
    std::string text = fault_action_text(named, names) +
                       roles_text(named, state.targets, state.peers, names) +
                       step_text(position, names);
    if (!effective) return text + " (had no effect)";
    for (size_t i = 0; i < unaffected.size(); ++i)
      text += (i == 0 ? "; this has no effect on " : ", ") + node_name(unaffected[i], names);
    if (is_only_crash) text += "; nothing is damaged, so this is only a power loss";
    if (lacks_leader) text += "; no node leads, so the fault hits the node with the highest term";
    return text;
  };
  const std::string text = words({});
  env_.narrator.write_line({.at = env_.queue.now(),
                            .who = {Who::kFault},
                            .words = text,
                            .targets = effective ? state.targets : std::vector<uint32_t>(),
                            .fault_id = fault.id(),
                            .named_words = words(env_.cluster.node_names()),
                            .steps = steps_of(position)});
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
  if (chronicle != nullptr) {
    chronicle->hits.push_back(
        {moment, as_it_has_hit(fault, is_only_crash ? CRASH : kind_of_effect(position),
                               state.targets, state.peers, unaffected)});
  }
  state.begun = true;
  if (!traits_of(fault.kind()).is_instant || has_end(fault) || takes_down(fault))
    in_force_.insert(position);
  state.begun_at = env_.queue.now();
  has_begun_ = true;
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
    note_first_firing(CRASH, state.begun_at);
  } else if (!traits_of(fault.kind()).waits_for_call && fault.kind() != OLD_COPY) {
    if (const auto now = env_.cluster.exposure_to(fault, state.targets, state.affected_links)) {
      exposures_[position] = *now;
    } else {
      count_fired(position);
    }
  }
  state.flap_cut = fault.kind() == FLAP;
  if (fault.has_period_ms()) {
    // These two have acted already.
    const bool waits = fault.kind() == FLAP || fault.kind() == TRANSFER;
    env_.queue.push(env_.queue.now() + ms(waits ? fault.period_ms() : 0), EventKind::kFaultStep, 0,
                    position);
  }
  if (fault.kind() == FALSE_ALARM) env_.cluster.step_fault(fault, state.targets, state.peers, 0);
  if (has_end(fault)) {
    env_.queue.push(env_.queue.now() + ms(fault.duration_ms()), EventKind::kFaultEnd, 0, position);
  }
}

FaultKind FaultRunner::kind_of_effect(size_t position) const {
  return fault_states_[position].misses_leader ? PARTITION : env_.plan[position].kind();
}

// Updates the statistics when a fault first has an effect: increments the counter for its kind, and
// records which other kinds of faults are active at the same time.
void FaultRunner::count_fired(size_t position) {
  const FaultKind kind = kind_of_effect(position);
  const FaultState& state = fault_states_[position];
  ++fired_[static_cast<size_t>(kind)];
  // A cluster file admits failures after the kinds of faults that it has chosen.
  note_first_firing(env_.plan[position].kind(), state.begun_at);
  if (state.passage && state.subject && contains(state.targets, *state.subject) &&
      env_.plan[position].trigger().after_ms() == 0) {
    steps_.count_fault(*state.passage, kind);
  }
  for (const size_t other : in_force_) {
    const Fault& fault = env_.plan[other];
    // True if `fault` is active now. Faults without a duration, such as clock jumps, never count as
    // active, because they are over at once.
    const bool acts = fault_states_[other].begun && !fault_states_[other].ended_at &&
                      has_end(fault) &&
                      (!traits_of(fault.kind()).waits_for_call || fault_states_[other].hit) &&
                      !exposures_.contains(other);
    // Damage that was declined is only a crash.
    const FaultKind other_kind = kind_of_effect(other);
    const bool has_fired = fired_[static_cast<size_t>(other_kind)] > 0;
    if (acts && has_fired && other != position) coincided_.insert(std::minmax(kind, other_kind));
  }
}

void FaultRunner::note_first_firing(FaultKind kind, VirtualTime begun_at) {
  VirtualTime& first = first_fired_at_.try_emplace(kind, begun_at).first->second;
  first = std::min(first, begun_at);
}

std::map<FaultKind, VirtualTime> FaultRunner::first_fired_at() const {
  std::map<FaultKind, VirtualTime> all = first_fired_at_;
  for (size_t position = 0; position < fault_states_.size(); ++position) {
    if (!is_felt(position)) continue;
    const VirtualTime begun_at = fault_states_[position].begun_at;
    VirtualTime& first = all.try_emplace(env_.plan[position].kind(), begun_at).first->second;
    first = std::min(first, begun_at);
  }
  return all;
}

// Returns true if a node has met this fault, which may not have been counted yet.
bool FaultRunner::is_felt(size_t position) const {
  const FaultState& state = fault_states_[position];
  if (env_.plan[position].kind() == SYNC_FAILS) {
    return std::ranges::any_of(state.targets, [&](uint32_t number) {
      const SimDisk& disk = env_.hosts[number]->disk();
      return acts_on(position, number) && disk.io_error_count() > 0 && !disk.sync_fails();
    });
  }
  return exposures_.contains(position) &&
         env_.cluster.exposure_to(env_.plan[position], state.targets, state.affected_links) !=
             exposures_.at(position);
}

void FaultRunner::count_felt_faults() {
  for (auto one = exposures_.begin(); one != exposures_.end();) {
    const size_t position = one->first;
    const Fault& fault = env_.plan[position];
    const FaultState& state = fault_states_[position];
    const bool has_fired = is_felt(position);
    one = has_fired || state.ended_at ? exposures_.erase(one) : std::next(one);
    if (has_fired) {
      count_fired(position);
    } else if (state.ended_at) {
      ++no_effect_count_;
      ++unfelt_[fault.kind()];
    }
  }
}

// Handles one step of a fault that acts every Fault::period_ms, and schedules the next step. For
// example, a fault of kind FLAP cuts network links in one step, and restores them in the next.
void FaultRunner::step(size_t position) {
  FaultState& state = fault_states_[position];
  if (stopped_ || state.ended_at) return;
  const Fault& fault = env_.plan[position];
  if (fault.kind() == FLAP) {
    apply_to_links(position, state.flap_cut ? -1 : +1);
    state.flap_cut = !state.flap_cut;
  } else {
    env_.cluster.step_fault(fault, state.targets, state.peers, state.step_count++);
  }
  env_.queue.push(env_.queue.now() + ms(fault.period_ms()), EventKind::kFaultStep, 0, position);
}

void FaultRunner::end(size_t position) {
  const Fault& fault = env_.plan[position];
  FaultState& state = fault_states_[position];
  if (stopped_ || !state.begun || state.ended_at) return;
  state.ended_at = env_.queue.now();
  if (!fault.permanent()) in_force_.erase(position);
  record_affected_hosts(state);
  if (env_.story != nullptr) env_.story->end_fault(position, env_.queue.now());
  if (env_.narrator.is_enabled()) {
    const Fault named = with_known_subject(fault, state.subject);
    env_.narrator.write_line({.at = env_.queue.now(),
                              .who = {Who::kFault},
                              .words = fault_action_text(named),
                              .kind = TraceLine::kFaultEnd,
                              .fault_id = fault.id(),
                              .named_words = fault_action_text(named, env_.cluster.node_names())});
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
    if (state.armed) cancel_fault(position, "before healing");
    const bool waits = state.begun && traits_of(env_.plan[position].kind()).waits_for_call;
    if (waits && !state.hit) ++no_effect_count_;
    if (env_.story != nullptr && in_force_.contains(position))
      env_.story->end_fault(position, env_.queue.now());
    for (const uint32_t number : state.targets) {
      if (acts_on(position, number))
        env_.cluster.end_fault(env_.plan[position], *env_.hosts[number]);
    }
    state.ended_at = state.ended_at.value_or(env_.queue.now());
  }
  count_felt_faults();
  for (const auto& host : env_.hosts) set_disk_faults(*host);
}

std::string FaultRunner::Hit::text(const NodeNames& names) const {
  return fault_action_text(as_it_has_hit(fault, fault.kind(), targets, peers, {}), names);
}

std::vector<FaultRunner::Hit> FaultRunner::hits_since(VirtualTime since) const {
  std::vector<Hit> hits;
  for (size_t position = 0; position < fault_states_.size(); ++position) {
    const FaultState& state = fault_states_[position];
    if (!state.begun || state.ended_at.value_or(since) < since) continue;
    hits.push_back(
        {env_.plan[position], state.targets, state.affected_links, state.peers, state.begun_at});
  }
  return hits;
}

std::vector<int64_t> FaultRunner::begun_ns() const {
  std::vector<int64_t> all;
  for (const FaultState& fault : fault_states_) {
    all.push_back(fault.begun ? (fault.begun_at - fault.origin).count() : -1);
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
  if (fault.has_larger_than_bytes())
    filter.bytes_min = static_cast<size_t>(fault.larger_than_bytes()) + 1;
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
    env_.narrator.write_line({env_.queue.now(),
                              {Who::kFault},
                              fmt::format("fault {} affects a {} from n{} to n{}", fault.id(),
                                          affected.what, affected.from + 1, affected.to + 1)});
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
  std::vector<uint32_t> affected;
  for (const uint32_t number : targets) {
    const bool acts = apply_to_host(env_.plan[position], *env_.hosts[number]);
    // Two roles may be the same host.
    if (!contains(affected, number)) (acts ? affected : unaffected).push_back(number);
  }
  return !affected.empty();
}

// Applies the fault to one host. Returns false if it had no effect on this host.
bool FaultRunner::apply_to_host(const Fault& fault, Host& host) {
  if (host.is_spared(fault.kind())) return false;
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
    case CLOCK_JUMP: host.jump_clock(ms(fault.by_ms())); return true;
    // Nothing to do here for these disk faults, because set_disk_faults() applies them later.
    case SLOW_DISK:
    case DISK_STALL:
    case DISK_FULL: return true;
    case CRASH_POINT:
    case SYNC_FAILS:
      // A node takes its first steps before it counts as running.
      return host.has_node() || fault.has_ordinal() ||
             (fault.trigger().when().has_step() && host.state() == Host::State::kUp);
    case BIT_ROT:
    case MISDIRECTED_WRITE:
    case READ_ERROR:
    case LOST_WRITE:
    case CUT_FILE:
    case WIPE: return damage(fault, host);
    // This fault copies the disk now. When the fault ends, it overwrites the disk with this old
    // copy.
    case OLD_COPY: host.copy_disk(); return true;
    default: return env_.cluster.begin_fault(fault, host);
  }
}

bool FaultRunner::take_down(const Fault& fault, Host& host) {
  if (host.state() == Host::State::kDown) return false;
  if (fault.kind() == KILL) {
    host.kill();
  } else {
    if (fault.has_loses()) host.choose_loss(fault.loses());
    host.crash();
    trace_undone_names(host);
  }
  env_.cluster.on_node_down(host, fault.kind() == KILL);
  return true;
}

void FaultRunner::take_away(FaultKind kind, const std::vector<uint32_t>& numbers,
                            std::string_view why) {
  CHECK(absent_.empty() && (kind == KILL || kind == PAUSE || kind == PARTITION));
  if (numbers.empty()) return;
  absent_ = numbers;
  absence_.Clear();
  absence_.set_kind(kind);
  for (const uint32_t number : numbers) absence_.add_target()->set_node(number + 1);
  const auto words = [&](const NodeNames& names) {
    return fmt::format("{} {}, {}",
                       kind == KILL    ? "kill"
                       : kind == PAUSE ? "pause"
                                       : "cut off",
                       targets_text(absence_.target(), names), why);
  };
  if (Chronicle* chronicle = env_.narrator.chronicle())
    chronicle->record_line(env_.queue.now(), {Who::kFault}, words(env_.cluster.node_names()));
  env_.narrator.write_line({.at = env_.queue.now(),
                            .who = {Who::kFault},
                            .words = words({}),
                            .targets = numbers,
                            .named_words = words(env_.cluster.node_names())});
  has_begun_ = true;
  note_first_firing(kind, env_.queue.now());
  for (const uint32_t number : numbers) {
    if (kind == PARTITION) env_.network.isolate(number, +1);
    if (kind != PARTITION) apply_to_host(absence_, *env_.hosts[number]);
  }
}

bool FaultRunner::bring_back() {
  if (absent_.empty()) return false;
  if (absence_.kind() != KILL) {
    env_.narrator.write_line(
        {env_.queue.now(), {Who::kFault}, "bring back " + targets_text(absence_.target(), {})});
  }
  for (const uint32_t number : std::exchange(absent_, {})) {
    if (absence_.kind() == PARTITION) env_.network.isolate(number, -1);
    if (absence_.kind() != PARTITION) release_host(absence_, *env_.hosts[number]);
  }
  return true;
}

void FaultRunner::trace_undone_names(const Host& host) {
  if (!env_.narrator.is_enabled()) return;
  const std::string undone = host.disk().undone_names_text();
  if (undone.empty()) return;
  env_.narrator.write_line(
      {env_.queue.now(), Who::node(host.id().value()), "the loss of power undoes " + undone});
}

// Applies a fault that corrupts or erases data on the host's disk. Returns false if the fault had
// no effect.
bool FaultRunner::damage(const Fault& fault, Host& host) {
  if (!env_.cluster.may_damage(host)) return false;
  const bool stops_node = takes_down(fault) || fault.kind() == OLD_COPY;
  if (stops_node) take_down(fault, host);
  return damage_disk(fault, host) || stops_node;
}

bool FaultRunner::damage_disk(const Fault& fault, Host& host) {
  const std::string what = host.damage(fault);
  if (what.empty()) return false;
  ++damage_count_;
  const Who who = Who::node(host.id().value());
  env_.narrator.write_line({env_.queue.now(), who, what});
  if (Chronicle* chronicle = env_.narrator.chronicle())
    chronicle->record_line(env_.queue.now(), who, what, Chronicle::Line::kDamage);
  return true;
}

// Called when the fault no longer acts on this host. Restarts or resumes the host's node, unless
// another active fault still keeps it down or paused.
void FaultRunner::release_host(const Fault& fault, Host& host) {
  env_.cluster.end_fault(fault, host);
  set_disk_faults(host);
  const bool restored = fault.kind() == OLD_COPY && damage(fault, host);
  // A copy alone does nothing, so this fault counts only now.
  if (restored) ++fired_[OLD_COPY];
  if (restored || takes_down(fault) || traits_of(fault.kind()).waits_for_call) start_node(host);
  if (fault.kind() != PAUSE) return;
  for (const size_t position : in_force_) {
    if (env_.plan[position].kind() == PAUSE && acts_on(position, host.number())) return;
  }
  host.resume();
}

// Returns true if the given fault is active and targets the given host. `position` is the fault's
// index in the list of faults, and `number` is the host's index.
bool FaultRunner::acts_on(size_t position, uint32_t number) const {
  const FaultState& state = fault_states_[position];
  return state.begun && !state.ended_at && contains(state.targets, number);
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
  for (const size_t position : in_force_) {
    const Fault& fault = env_.plan[position];
    const FaultState& state = fault_states_[position];
    const bool stays = fault.permanent() && state.begun;
    if ((!stays && !acts_on(position, host.number())) || host.is_spared(fault.kind())) continue;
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
      faults.failing_sync = fault.file();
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
  if (host.state() != Host::State::kDown || host.is_backing_off()) return;
  if (absence_.kind() == KILL && contains(absent_, host.number())) return;
  for (const size_t position : in_force_) {
    if (keeps_host_down(position, host.number())) return;
  }
  // The node may have gone down in this very event.
  if (Chronicle* chronicle = env_.narrator.chronicle())
    chronicle->record_standing(env_.queue.now(), host, env_.network, Standing::kDown);
  env_.narrator.forget_causes(host);
  if (env_.narrator.is_enabled()) env_.narrator.add_cause(host, "starts");
  steps_.on_start(host.number());
  start_ends_at_ = env_.queue.now() + ms(env_.params.raft().election_timeout_ms()) / 4;
  host.start();
  if (host.is_shielded()) set_disk_faults(host);
  if (host.has_node()) {
    env_.cluster.after_step(host);
    return;
  }
  if (!host.refusal().empty()) {
    env_.narrator.write_main_line(env_.queue.now(), Who::node(host.id().value()),
                                  "cannot start: " + host.refusal());
  }
  handle_node_exit(host, host.take_exit_reason());
}

// The event of an earlier exit is still there if healing has started the node before its time.
void FaultRunner::on_start_event(Host& host) {
  if (env_.queue.now() >= restarts_at_[host.number()]) start_node(host);
}

void FaultRunner::count_failed_sync(const Host& host) {
  if (host.disk().sync_fails()) return;
  for (const size_t position : in_force_) {
    if (env_.plan[position].kind() != SYNC_FAILS || !acts_on(position, host.number())) continue;
    if (!std::exchange(fault_states_[position].hit, true)) count_fired(position);
  }
}

void FaultRunner::handle_node_exit(Host& host, Host::ExitReason reason) {
  if (reason == Host::ExitReason::kNone) return;
  env_.narrator.forget_causes(host);
  env_.cluster.on_node_down(host, /*is_killed=*/false);
  env_.narrator.write_main_line(
      env_.queue.now(), Who::node(host.id().value()),
      reason == Host::ExitReason::kCrashPoint ? "loses power during disk I/O" : host.exit_text());
  if (reason == Host::ExitReason::kCrashPoint) trace_undone_names(host);
  for (const size_t position : in_force_) {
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
    restarts_at_[host.number()] = env_.queue.now() + host.restart_delay();
    env_.queue.push(restarts_at_[host.number()], EventKind::kStart, host.number());
  }
  set_disk_faults(host);
}

}  // namespace tally::sim
