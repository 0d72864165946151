#include "sim/programs/search/experiments.h"

#include <algorithm>
#include <set>

#include "core/check.h"
#include "core/draw.h"
#include "sim/plan/plan.h"
#include "sim/programs/search/delay_plans.h"
#include "sim/programs/search/shrink_holds.h"
#include "sim/programs/search/test_plans.h"

namespace tally::sim {
namespace {

// Makes the run with this number out of the best one.
using Variation = std::function<void(RunSpec&, uint64_t bits)>;

// It depends on no real time, so that the outcome is the same on every computer.
int run_count_for(const Shrinker& shrinker) {
  constexpr uint64_t kCheapCallsMax = 5000;
  const std::optional<TestRun>& test = shrinker.best_result().test;
  return is_lone_test(shrinker.best()) && test && test->call_count <= kCheapCallsMax ? 40 : 16;
}

// Fisher's exact test: the share of all divisions of these failures that are as uneven, in
// millionths. The weights of the divisions fall alike on both sides of the most even one.
int64_t chance_ppm(int count, int with, int without) {
  const int failures = with + without;
  int64_t all = 0;
  int64_t uneven = 0;
  int64_t weight = kMillion * kMillion;
  for (int share = (failures + 1) / 2; weight > 0; ++share) {
    all += 2 * share == failures ? weight : 2 * weight;
    if (share >= with) uneven += weight;
    weight = weight * (count - share) * (failures - share) / (share + 1) /
             (count - failures + share + 1);
  }
  return with <= without ? kMillion : uneven / (all / kMillion);
}

constexpr int kBatchCount = 8;

std::optional<int> failures_in_batch(Shrinker& shrinker, const Variation& vary, int first) {
  shrinker.step = "confirm the cause";
  std::vector<RunSpec> specs(kBatchCount, shrinker.best());
  for (auto number = static_cast<uint64_t>(first); RunSpec & spec : specs)
    vary(spec, draw(spec.seed, ++number));
  return shrinker.count_failing_alike(specs);
}

// Returns `kind` with its rates if the runs confirm it. Both sides get the same draws.
Cause compare(Shrinker& shrinker, Cause::Kind kind, const Variation& with,
              const Variation& without) {
  const int count = run_count_for(shrinker);
  Cause cause{.kind = kind, .run_count = count};
  for (int done = 0; done < count; done += kBatchCount) {
    const std::optional<int> failures = failures_in_batch(shrinker, with, done);
    if (!failures) return {};
    cause.with_count += *failures;
    if (!confirms(count, cause.with_count + count - done - kBatchCount, 0)) return {};
  }
  for (int done = 0; done < count; done += kBatchCount) {
    const std::optional<int> failures = failures_in_batch(shrinker, without, done);
    if (!failures || !confirms(count, cause.with_count, cause.without_count += *failures))
      return {};
  }
  return cause;
}

std::optional<VirtualTime> begin_of(const RunResult& result, const Fault& hold) {
  for (int i = 0; i < result.record.delay_size(); ++i) {
    if (result.record.delay(i).id() == hold.id())
      return VirtualTime(Duration(result.record.delay_at_ns(i)));
  }
  return std::nullopt;
}

// For a test without servers, whose boot has random numbers too.
void reseed(RunSpec& spec, uint64_t seed) {
  spec.seed = seed;
  spec.params.set_boot_seed(0);
}

void leave_out(RunSpec& spec, const Fault& fault) {
  std::erase_if(spec.plan, [&](const Fault& one) { return one.id() == fault.id(); });
}

// A delay may only decide which of its random numbers a test uses where, as with the order of a map
// in Go. A race also makes other seeds fail more often. It may need their luck too, or its hold may
// miss in them, so any certain effect will do.
bool matters_in_other_seeds(Shrinker& shrinker, const Variation& with, const Variation& without) {
  const auto reseeded = [](const Variation& vary) {
    return [&vary](RunSpec& spec, uint64_t bits) {
      vary(spec, bits);
      reseed(spec, bits);
    };
  };
  int with_count = 0;
  int without_count = 0;
  for (int done = 0; done < run_count_for(shrinker); done += kBatchCount) {
    const std::optional<int> some = failures_in_batch(shrinker, reseeded(with), done);
    const std::optional<int> others = failures_in_batch(shrinker, reseeded(without), done);
    if (!some || !others) return false;
    if (chance_ppm(done + kBatchCount, with_count += *some, without_count += *others) < 1000)
      return true;
  }
  return false;
}

// A cause works at any greater length, but a bystander only lines two timers up.
Cause test_hold(Shrinker& shrinker, const Fault& hold) {
  const std::optional<VirtualTime> begin = begin_of(shrinker.best_result(), hold);
  if (!begin) return {};
  const VirtualTime from = *begin + Duration(1);
  const auto length_us = static_cast<uint64_t>(delay_us_of(hold));
  const Variation with = [&](RunSpec& spec, uint64_t bits) {
    spec.redraw = {from, bits};
    with_length(hold.id(), static_cast<int64_t>(length_us + scale(bits, length_us / 2 + 1)))(spec);
  };
  const Variation without = [&](RunSpec& spec, uint64_t bits) {
    spec.redraw = {from, bits};
    leave_out(spec, hold);
  };
  Cause cause = compare(shrinker, Cause::kRace, with, without);
  if (cause.is_found() && is_lone_test(shrinker.best()) &&
      !matters_in_other_seeds(shrinker, with, without))
    return {};
  return cause;
}

// In a random order, the other side may come later.
void lengthen(Shrinker& shrinker, const Fault& hold) {
  constexpr int64_t kMoreUsMin = 8000;
  const int64_t length_us = delay_us_of(hold);
  if (is_lone_test(shrinker.best()))
    shrinker.accept_change(with_length(hold.id(), length_us + std::max(kMoreUsMin, length_us / 4)));
}

std::optional<RunResult> run_with_stacks(Shrinker& shrinker, RunSpec spec) {
  spec.takes_stacks = true;
  return shrinker.try_out(spec);
}

std::vector<RaceSide> sides_of_best(Shrinker& shrinker) {
  const std::optional<RunResult> result = run_with_stacks(shrinker, shrinker.best());
  return result && shrinker.fails_alike(*result) ? result->sides : std::vector<RaceSide>();
}

// A hold counts passes, so an earlier one may only be needed to make it hit the right thread at the
// right place. No rate would show that. Holds that make one race last at the same time, and each
// stays in its place without the others.
bool act_together(Shrinker& shrinker, const std::vector<Fault>& holds,
                  const std::vector<RaceSide>& sides) {
  const auto places_in = [](const std::vector<RaceSide>& some) {
    std::multiset<std::string> places;
    for (const RaceSide& side : some) {
      if (side.is_held) places.insert(side.callers);
    }
    return places;
  };
  const auto is_over = [&](const RaceSide& one) { return one.at + one.length <= sides.back().at; };
  if (std::ranges::any_of(sides, is_over) || !std::ranges::all_of(sides, &RaceSide::is_in_own_code))
    return false;
  return std::ranges::all_of(holds, [&](const Fault& hold) {
    RunSpec spec = shrinker.best();
    leave_out(spec, hold);
    const std::optional<RunResult> result = run_with_stacks(shrinker, spec);
    if (!result) return false;
    const std::multiset<std::string> places = places_in(result->sides);
    return places.size() + 1 == holds.size() && std::ranges::includes(places_in(sides), places);
  });
}

Cause weakest_effect(Shrinker& shrinker, const std::vector<Fault>& holds) {
  std::vector<RaceSide> sides = sides_of_best(shrinker);
  std::erase_if(sides, [](const RaceSide& one) { return !one.is_held; });
  if (sides.size() != holds.size() || (holds.size() > 1 && !act_together(shrinker, holds, sides)))
    return {};
  const auto effect = [](const Cause& one) { return one.with_count - one.without_count; };
  Cause weakest;
  for (const Fault& hold : holds) {
    const Cause cause = test_hold(shrinker, hold);
    if (!cause.is_found()) return {};
    if (!weakest.is_found() || effect(cause) < effect(weakest)) weakest = cause;
  }
  weakest.sides = sides;
  return weakest;
}

// If that turn is the other side of the race, the long hold is harmless once the turn waits too.
bool is_other_side(Shrinker& shrinker, RunSpec spec, const RaceSide& side, Duration long_hold) {
  constexpr Duration kRounding{10};  // between the clocks of the machine and of the world
  spec.second_hold = {side.at - kRounding, 2 * long_hold};
  const std::optional<RunResult> result = shrinker.try_out(spec);
  return result && !result->is_unsupported() && !shrinker.fails_alike(*result);
}

}  // namespace

// The suspect must spoil half of the runs that pass without it, and that must be no chance.
bool confirms(int count, int with, int without) {
  return 2 * (count - with) <= count - without && chance_ppm(count, with, without) < 5000;
}

Cause test_holds(Shrinker& shrinker) {
  const RunSpec before = shrinker.best();
  if (std::ssize(single_holds(before)) > kShownHoldsMax) return {};
  for (const Fault& hold : single_holds(before)) lengthen(shrinker, hold);
  Cause cause = weakest_effect(shrinker, single_holds(shrinker.best()));
  if (!cause.is_found()) shrinker.accept(before);
  return cause;
}

void find_sides(Shrinker& shrinker, Cause& race) {
  const RunSpec confirmed = shrinker.best();
  const std::vector<Fault> holds = single_holds(confirmed);
  if (is_lone_test(confirmed)) shorten_holds(shrinker);
  const RunSpec shortest = shrinker.best();
  std::vector<RaceSide> sides = sides_of_best(shrinker);
  const auto other_side = [&] { return std::ranges::find(sides, false, &RaceSide::is_held); };
  const bool is_confirmed =
      other_side() != sides.end() && holds.size() == 1 &&
      is_other_side(shrinker, confirmed, *other_side(), us(delay_us_of(holds[0])));
  // Any run of the story would tell of an unconfirmed turn. So the holds must end when none begins.
  constexpr int64_t kMoreUsMax = 100'000;
  for (int64_t more_us = 1; !is_confirmed && other_side() != sides.end() && more_us < kMoreUsMax;
       more_us *= 3) {
    RunSpec longer = shortest;
    for (const Fault& hold : single_holds(shortest))
      with_length(hold.id(), delay_us_of(hold) + more_us)(longer);
    if (shrinker.accept(longer)) sides = sides_of_best(shrinker);
  }
  if (sides.empty() || (!is_confirmed && other_side() != sides.end())) {
    shrinker.accept(confirmed);
  } else {
    race.sides = sides;
  }
  CHECK(std::ranges::any_of(race.sides, &RaceSide::is_held), "a race has a held side");
}

Cause test_other_causes(Shrinker& shrinker) {
  const std::vector<Fault>& plan = shrinker.best().plan;
  const auto mix = [](RunSpec& spec, uint64_t bits) { spec.redraw = {VirtualTime(), bits}; };
  if (plan.empty()) {
    Cause cause = compare(shrinker, Cause::kRandomNumbers, mix, [&](RunSpec& spec, uint64_t bits) {
      mix(spec, bits);
      reseed(spec, bits);
    });
    if (cause.is_found() || !shrinker.best().subject.faults.contains(CLOCK_JUMP)) return cause;
    // The test may fail at the very time at which a machine starts.
    return compare(shrinker, Cause::kClock, mix, [&](RunSpec& spec, uint64_t bits) {
      mix(spec, bits);
      spec.plan = {wall_clock_fault(1 + static_cast<int64_t>(scale(bits, kPlanMsMax)))};
      spec.plan[0].set_id(1);
    });
  }
  if (plan.size() > 1) return {};
  const Fault fault = plan[0];
  Cause cause = compare(
      shrinker, fault.kind() == CLOCK_JUMP ? Cause::kClock : Cause::kNetwork,
      [&](RunSpec& spec, uint64_t bits) {
        mix(spec, bits);
        if (fault.has_place()) spec.plan[0].set_place(static_cast<int64_t>(bits >> 1));
      },
      [&](RunSpec& spec, uint64_t bits) {
        mix(spec, bits);
        spec.plan.clear();
      });
  cause.fault = fault;
  return cause;
}

Cause test_seeds_without_faults(Shrinker& shrinker) {
  const RunSpec before = shrinker.best();
  int candidates_left = 3;
  for (int i = 0; i < run_count_for(shrinker) && candidates_left > 0; ++i) {
    RunSpec calm = before;
    calm.plan.clear();
    reseed(calm, static_cast<uint64_t>(i) + 1);
    if (!shrinker.accept(calm)) continue;
    if (Cause cause = test_other_causes(shrinker); cause.is_found()) return cause;
    --candidates_left;
  }
  shrinker.accept(before);
  return {};
}

}  // namespace tally::sim
