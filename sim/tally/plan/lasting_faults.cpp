#include "sim/tally/plan/lasting_faults.h"

#include <algorithm>
#include <initializer_list>
#include <utility>

#include "sim/plan/draw_plan.h"
#include "sim/plan/levels.h"
#include "sim/plan/param_drawer.h"
#include "sim/plan/plan.h"
#include "sim/plan/progress.h"

namespace tally::sim {
namespace {

// The first victim gets this many rounds or election timeouts to become the leader.
constexpr int64_t kHandoverPaces = 3;

int64_t minority_of(const Params& params) { return (params.nodes() - params.spares() - 1) / 2; }

// The oracle's time begins only when a write has failed, and it excuses one more turn.
int64_t lasting_ms(const Params& params) {
  return outage_ms_max(params, minority_of(params) + params.spares() + 1) +
         params.raft().request_timeout_ms() + (kHandoverPaces + 6) * pace_ms(params);
}

// Draws one fault of one node.
class Ailment {
 public:
  Ailment(uint64_t seed, const Params& params, int64_t victim, int64_t begin_ms, int64_t end_ms)
      : seed_(seed),
        drawer_(seed),
        params_(params),
        victim_(victim),
        begin_ms_(begin_ms),
        end_ms_(end_ms) {}

  Fault draw() const {
    const bool has_types = !is_server_level(params_);
    switch (drawer_.between("kind", has_types ? 0 : 5, 19)) {
      case 0:
      case 1: return outwards(of_types({APPEND, SNAPSHOT_PIECE}));
      case 2: return inwards(of_types({FORWARDED_REQUEST}));
      case 3: return outwards(of_types({FORWARDED_ANSWER}));
      case 4: return inwards(of_types({APPEND_REPLY}));
      case 5:
      case 6:
      case 7: return outwards(of_large_messages());
      case 8: return inwards(of_large_messages());
      case 9: return outwards(of_kind(PARTITION));
      case 10: return outwards(of_kind(ONE_WAY));
      case 11: return inwards(of_kind(ONE_WAY));
      case 12: return outwards(of_kind(FLAP));
      case 13: return outwards(slow_link());
      case 14: return inwards(slow_link());
      case 15: return at_victim(of_kind(SLOW_DISK));
      case 16: return at_victim(of_kind(drawer_.chance("full", 30) ? DISK_FULL : DISK_STALL));
      case 17: return at_victim(of_kind(PAUSE));
      case 18: return repeated(PAUSE);
      default: return repeated(drawer_.chance("power", 50) ? CRASH : KILL);
    }
  }

 private:
  Fault of_kind(FaultKind kind) const {
    Fault fault = draw_fault(seed_, params_, {.kinds = {kind}}, 0, begin_ms_, end_ms_);
    fault.set_duration_ms(end_ms_ - begin_ms_);
    fault.clear_target();
    fault.clear_clients();
    return fault;
  }
  Fault of_types(std::initializer_list<MessageType> types) const {
    Fault fault = of_kind(MESSAGES);
    for (const MessageType type : types) fault.add_message(type);
    fault.set_effect(drawer_.chance("late", 25) ? NoiseEvent::DELAY : NoiseEvent::LOSE);
    if (fault.effect() == NoiseEvent::DELAY) fault.set_by_ms(delay_ms());
    return fault;
  }
  // The smallest of these sizes lets a heartbeat through, but few appends.
  Fault of_large_messages() const {
    Fault fault = of_kind(MESSAGES);
    fault.set_effect(NoiseEvent::LOSE);
    fault.set_larger_than_bytes(is_server_level(params_)
                                    ? drawer_.one_of("bytes", {200, 200, 300, 600})
                                    : drawer_.one_of("bytes", {100, 150, 300}));
    return fault;
  }
  Fault slow_link() const {
    Fault fault = of_kind(SLOW_LINK);
    fault.set_by_ms(delay_ms());
    return fault;
  }
  int64_t delay_ms() const {
    return 1 + params_.raft().election_timeout_ms() *
                   drawer_.one_of("delay", {25, 50, 75, 95, 150, 400, 1500}) / 100;
  }
  // A process that stands still or is down for most of the time.
  Fault repeated(FaultKind kind) const {
    Fault fault = at_victim(of_kind(kind));
    const int64_t every_ms = pace_ms(params_) * drawer_.between("every", 10, 40) / 10;
    fault.set_every_ms(every_ms);
    fault.set_times((end_ms_ - begin_ms_) / every_ms);
    fault.set_duration_ms(every_ms * drawer_.one_of("share", {10, 50, 90}) / 100);
    return fault;
  }

  Fault at_victim(Fault fault) const {
    fault.add_target()->set_node(victim_);
    return fault;
  }
  Fault outwards(Fault fault) const {
    fault = at_victim(std::move(fault));
    add_others(*fault.mutable_peer());
    return fault;
  }
  Fault inwards(Fault fault) const {
    add_others(*fault.mutable_target());
    fault.add_peer()->set_node(victim_);
    return fault;
  }
  // Adds all other nodes, or some of them.
  void add_others(google::protobuf::RepeatedPtrField<Target>& side) const {
    if (drawer_.chance("partial", 35))
      return FaultDrawer(seed_, params_).add_side(0, side, victim_);
    for (int64_t node = 1; node <= params_.nodes(); ++node) {
      if (node != victim_) side.Add()->set_node(node);
    }
  }

  const uint64_t seed_;
  const ParamDrawer drawer_;
  const Params& params_;
  const int64_t victim_;
  const int64_t begin_ms_;
  const int64_t end_ms_;
};

}  // namespace

bool draws_lasting_faults(uint64_t seed, const Scenario& asked, const Params& params) {
  // Bursts would cost too many events.
  return asked.swarm() && asked.fault().empty() && !asked.params().has_faults() &&
         !asked.params().has_duration_ms() && minority_of(params) > 0 &&
         params.workload().burst_ms() == 0 && ParamDrawer(seed).chance("lasting", 10);
}

Params with_time_for_lasting_faults(Params params) {
  const int64_t added_ms = lasting_ms(params);
  params.set_duration_ms(params.duration_ms() + added_ms);
  params.mutable_faults()->set_calm_end_ms(params.faults().calm_end_ms() + added_ms);
  return params;
}

void add_lasting_faults(uint64_t seed, const Params& params, std::vector<Fault>& plan) {
  if (params.faults().calm_end_ms() < lasting_ms(params)) return;
  const ParamDrawer drawer(seed);
  const int64_t from_ms = params.duration_ms() - params.faults().calm_end_ms();
  const int64_t founder_count = params.nodes() - params.spares();
  const int64_t first = drawer.between("lasting.first", 0, founder_count - 1);
  const auto add = [&](Fault fault) {
    fault.set_id(std::ssize(plan) + 1);
    plan.push_back(std::move(fault));
  };
  if (drawer.chance("lasting.leads", 80)) {
    Fault transfer;
    transfer.set_kind(TRANSFER);
    transfer.mutable_trigger()->set_at_ms(from_ms + pace_ms(params));
    transfer.add_target()->set_node(first + 1);
    add(std::move(transfer));
  }
  const int64_t victim_count = drawer.one_of("lasting.victims", {1, minority_of(params)});
  // Each victim has one ailment or two.
  for (int64_t i = 0; i < victim_count * drawer.between("lasting.ailments", 1, 2); ++i) {
    const Ailment ailment(draw(drawer.bits("lasting.ailment"), static_cast<uint64_t>(i)), params,
                          (first + i % victim_count) % founder_count + 1,
                          from_ms + kHandoverPaces * pace_ms(params), from_ms + lasting_ms(params));
    for (Fault& fault : expand_repeats(ailment.draw())) add(std::move(fault));
  }
}

}  // namespace tally::sim
