#include "sim/programs/search/test_plans.h"

#include <algorithm>
#include <bit>

#include "sim/plan/declared.h"
#include "sim/plan/plan.h"
#include "sim/programs/search/dealt_holds.h"
#include "sim/world/run.h"
#include "sim/world/stages.h"

namespace tally::sim {
namespace {

constexpr uint64_t kBusyPeriod = 5;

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
void begin_early(const Params& params, Duration work, std::vector<Fault>& plan) {
  Trigger* first = nullptr;
  for (Fault& fault : plan) {
    if (!is_sure_to_take_effect(fault, params) || fault.trigger().first_start()) continue;
    if (first == nullptr || fault.trigger().at_ms() < first->at_ms())
      first = fault.mutable_trigger();
  }
  const int64_t begin_ms = params.faults().calm_start_ms();
  const int64_t window_ms = params.duration_ms() - begin_ms;
  const int64_t span_ms = std::min<int64_t>(window_ms, work / ms(1));
  if (first == nullptr || window_ms <= 0 || first->at_ms() - begin_ms <= span_ms / 8) return;
  first->set_at_ms(begin_ms + (first->at_ms() - begin_ms) * span_ms / window_ms / 8);
}

// In a short test, rare delays would not happen at all.
void fit_to_calls(uint64_t call_count, Fault& busy) {
  constexpr uint64_t kDelayCountMin = 32;
  busy.set_count(
      std::clamp<int64_t>(static_cast<int64_t>(call_count / kDelayCountMin), 4, busy.count()));
}

// A test can only trust a sleep that is shorter than itself. Longer stalls would mostly find
// timeouts that are good enough.
int64_t longest_hold_ms(const TestRun& calm) {
  return std::clamp<int64_t>(2 * calm.length / ms(1), 100, 2000);
}

void fit_delays(const ParamDrawer& drawer, const TestRun* calm, uint64_t seed, Fault& fault) {
  if (fault.kind() == DELAY_THREADS) {
    const uint64_t place = seed % (uint64_t{1} << 62);
    fault.set_place(static_cast<int64_t>(place));
    fault.set_by_ms(calm != nullptr && is_dealt(calm->passes, place)
                        ? longest_hold_ms(*calm)
                        : drawer.one_of("test.delay", {2, 10, 10, 50}));
  }
  if (fault.kind() != BUSY) return;
  // A throttled container stands still for 100 ms at a time, but seldom.
  if (drawer.chance("test.throttled", 25)) {
    fault.set_by_us(16 * fault.by_us());
    fault.set_count(16 * fault.count());
  }
  if (calm != nullptr) fit_to_calls(calm->call_count, fault);
}

// A machine starts at midnight. The test begins at any time of the next days instead, and in some
// seeds so that a day ends under it, and with that an hour and a second. Delays would mostly move
// the test past that moment, so some seeds have none.
void set_wall_clock(uint64_t seed, const Params& params, const TestRun& calm,
                    std::vector<Fault>& plan) {
  constexpr int64_t kDayMs = 86'400'000;
  const ParamDrawer drawer(has_stages(params) ? static_cast<uint64_t>(params.boot_seed()) : seed);
  int64_t by_ms = drawer.between("clock.time", 2 * kDayMs, 10 * kDayMs);
  const bool is_alone = seed % 10 == 0 && !has_stages(params);
  if (is_alone || drawer.chance("clock.midnight", 10))
    by_ms -= by_ms % kDayMs +
             drawer.between("clock.early", 1, std::max<int64_t>(1, calm.length / ms(1)));
  if (is_alone) plan.clear();
  plan.push_back(wall_clock_fault(by_ms));
  // All seeds of a boot need it in the same place.
  if (has_stages(params)) std::rotate(plan.begin(), plan.end() - 1, plan.end());
  for (int64_t id = 0; Fault & fault : plan) fault.set_id(++id);
}

// Every fifth seed has none: its busy computer or its midnight must also meet what the test does
// alone.
int64_t boot_seed_of_test(uint64_t seed) {
  if (seed <= kLastUnsharedTestSeed || seed % kBusyPeriod == 0) return 0;
  return static_cast<int64_t>(seed / kSeedsPerBoot);
}

}  // namespace

Fault wall_clock_fault(int64_t by_ms) {
  Fault fault;
  fault.set_kind(CLOCK_JUMP);
  fault.mutable_trigger()->set_at_ms(0);
  fault.add_target()->set_node(1);
  fault.set_by_ms(by_ms);
  return fault;
}

void fit_to_test(const Subject& subject, const ClusterSetup& setup, Params& params) {
  if (!subject.calm_test) return;
  Duration window = subject.calm_test->length;
  // Delays stretch a test, the busiest computer by this much for each call. Without that time, they
  // would be over while Python still imports its modules.
  constexpr Duration kDelayPerCall = us(250);
  if (setup.server_count() == 0 || params.faults().busy() > 0)
    window += window + kDelayPerCall * static_cast<int64_t>(subject.calm_test->call_count);
  if (setup.server_count() == 0) window += ms(2000 + 3 * longest_hold_ms(*subject.calm_test));
  // Faults go on after a short load, because nobody needs to see them happen.
  if (setup.tests_after_healing) window = std::max(window, ms(params.duration_ms()));
  const int64_t window_ms = std::min(window, 2 * kTestTimeMax) / ms(1) + 1;
  params.set_duration_ms(setup.calm_start(params) / ms(1) + window_ms +
                         params.faults().calm_end_ms());
  Params::Faults& faults = *params.mutable_faults();

  faults.set_interval_ms(std::min(faults.interval_ms(), window_ms / 3 + 1));
}

void draw_lone_test(const Subject& subject, uint64_t seed, Params& params) {
  const ParamDrawer drawer(seed);
  Params::Faults& faults = *params.mutable_faults();
  if (subject.seeds_per_boot > 1) params.set_boot_seed(boot_seed_of_test(seed));
  faults.set_interval_ms(1);  // 0 would switch all faults off
  const auto switch_on = [&](FaultKind kind) {
    if (!can_be_drawn(subject, params, kind)) return false;
    set_weight(faults, kind, 1);
    return true;
  };
  const bool uses_loopback = subject.calm_test && subject.calm_test->uses_loopback;
  const bool has_threads = subject.calm_test && !subject.calm_test->passes.all.empty();
  const bool is_busy = (seed % kBusyPeriod == 0 || !has_threads) && switch_on(BUSY);
  const bool is_slow =
      uses_loopback && drawer.chance("test.loopback", 30) && switch_on(SLOW_LOOPBACK);
  if (is_busy || (is_slow && drawer.chance("test.only_loopback", 50))) return;
  for (const FaultKind kind : {DELAY_THREADS, BUSY, SLOW_LOOPBACK}) {
    if (switch_on(kind)) return;
  }
}

void fit_to_test(const Subject& subject, uint64_t seed, const ClusterSetup& setup,
                 const Params& params, std::vector<Fault>& plan) {
  for (Fault& fault : plan) {
    const ParamDrawer drawer(draw(seed, static_cast<uint64_t>(fault.id())));
    if (setup.server_count() == 0) {
      fit_delays(drawer, subject.calm_test.get(), seed, fault);
    } else {
      aim_at_servers(drawer, setup, fault);
    }
  }
  const bool is_load = setup.tests_after_healing && subject.calm_test;
  if (setup.test || !setup.templates.empty())
    begin_early(params, is_load ? 8 * subject.calm_test->length : Duration::max(), plan);
  if (setup.server_count() == 0 && subject.calm_test && setup.faults.contains(CLOCK_JUMP))
    set_wall_clock(seed, params, *subject.calm_test, plan);
}

}  // namespace tally::sim
