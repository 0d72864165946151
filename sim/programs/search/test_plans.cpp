#include "sim/programs/search/test_plans.h"

#include <algorithm>

#include "sim/plan/declared.h"
#include "sim/plan/plan.h"
#include "sim/world/run.h"

namespace tally::sim {
namespace {

void aim_at_servers(const ParamDrawer& drawer, const ClusterSetup& setup, Fault& fault) {
  if (fault.target_size() != 1 || !fault.target(0).has_node()) return;
  const auto aimed = static_cast<size_t>(fault.target(0).node() - 1);
  const ServiceRules* service = setup.nodes[aimed].service.get();
  const bool is_gone = service != nullptr && service->runs_once && fault.peer().empty();
  if (!is_gone && (can_hit_test(fault.kind()) || !setup.is_spared(aimed))) return;
  std::vector<int64_t> ids;
  for (size_t step = 1; step < setup.nodes.size(); ++step) {
    const size_t number = (aimed + step) % setup.nodes.size();
    if (!setup.is_spared(number)) ids.push_back(static_cast<int64_t>(number + 1));
  }
  if (ids.empty()) return;
  fault.mutable_target(0)->set_node(
      ids[static_cast<size_t>(drawer.between("server", 0, std::ssize(ids) - 1))]);
}

// On a quicker network or disk, the test could end before its first fault.
void begin_early(const Params& params, std::vector<Fault>& plan) {
  Trigger* first = nullptr;
  for (Fault& fault : plan) {
    if (!is_sure_to_take_effect(fault, params) || fault.trigger().first_start()) continue;
    if (first == nullptr || fault.trigger().at_ms() < first->at_ms())
      first = fault.mutable_trigger();
  }
  const int64_t begin_ms = params.faults().calm_start_ms();
  if (first == nullptr || first->at_ms() - begin_ms <= (params.duration_ms() - begin_ms) / 8)
    return;
  first->set_at_ms(begin_ms + (first->at_ms() - begin_ms) / 8);
}

// In a short test, rare delays would not happen at all.
void fit_to_calls(uint64_t call_count, Fault& busy) {
  constexpr uint64_t kDelayCountMin = 32;
  busy.set_count(
      std::clamp<int64_t>(static_cast<int64_t>(call_count / kDelayCountMin), 4, busy.count()));
}

// A throttled container stands still for 100 ms at a time, but seldom.
void draw_lengths(const ParamDrawer& drawer, Fault& fault) {
  if (fault.kind() == DELAY_THREADS) fault.set_by_ms(drawer.one_of("test.delay", {2, 10, 10, 50}));
  if (fault.kind() != BUSY || !drawer.chance("test.throttled", 25)) return;
  fault.set_by_us(16 * fault.by_us());
  fault.set_count(16 * fault.count());
}

}  // namespace

void fit_to_test(const Subject& subject, const ClusterSetup& setup, Params& params) {
  if (!subject.calm_test) return;
  Duration window = subject.calm_test->length;
  // Delays stretch a test, the busiest computer by this much for each call. Without that time, they
  // would be over while Python still imports its modules.
  constexpr Duration kDelayPerCall = us(250);
  if (setup.server_count() == 0 || params.faults().busy() > 0)
    window += window + kDelayPerCall * static_cast<int64_t>(subject.calm_test->call_count);
  if (setup.server_count() == 0) window += ms(2000);  // for the delays of fit_to_calls()
  const int64_t window_ms = std::min(window, 2 * kTestTimeMax) / ms(1) + 1;
  params.set_duration_ms(setup.calm_start(params) / ms(1) + window_ms +
                         params.faults().calm_end_ms());
  Params::Faults& faults = *params.mutable_faults();

  faults.set_interval_ms(std::min(faults.interval_ms(), window_ms / 3 + 1));
}

void draw_lone_test(const Subject& subject, const ParamDrawer& drawer, Params& params) {
  Params::Faults& faults = *params.mutable_faults();
  faults.set_interval_ms(1);  // 0 would switch all faults off
  const auto switch_on = [&](FaultKind kind) {
    if (!can_be_drawn(subject, params, kind)) return false;
    set_weight(faults, kind, 1);
    return true;
  };
  const bool uses_loopback = subject.calm_test && subject.calm_test->uses_loopback;
  const bool is_busy = drawer.chance("test.busy", 50) && switch_on(BUSY);
  const bool is_slow =
      uses_loopback && drawer.chance("test.loopback", 40) && switch_on(SLOW_LOOPBACK);
  if (is_busy || is_slow) return;
  for (const FaultKind kind : {DELAY_THREADS, BUSY, SLOW_LOOPBACK}) {
    if (switch_on(kind)) return;
  }
}

void fit_to_test(const Subject& subject, uint64_t seed, const ClusterSetup& setup,
                 const Params& params, std::vector<Fault>& plan) {
  for (Fault& fault : plan) {
    const ParamDrawer drawer(draw(seed, static_cast<uint64_t>(fault.id())));
    if (setup.server_count() == 0) {
      draw_lengths(drawer, fault);
      if (fault.kind() == BUSY && subject.calm_test)
        fit_to_calls(subject.calm_test->call_count, fault);
    } else {
      aim_at_servers(drawer, setup, fault);
    }
  }
  if (setup.test || !setup.templates.empty()) begin_early(params, plan);
}

}  // namespace tally::sim
