#include "sim/programs/search/shrink_holds.h"

#include <algorithm>
#include <vector>

#include "sim/plan/plan.h"
#include "sim/programs/search/delay_plans.h"
#include "sim/programs/search/shrink_suspects.h"

namespace tally::sim {
namespace {

using Change = Shrinker::Change;
using Faults = std::vector<Fault>;

// Returns the least number up to `most` for which `works`, if it works from some number on.
int64_t least_that(int64_t fails, int64_t most, const std::function<bool(int64_t)>& works) {
  while (most - fails > 1) {
    const int64_t middle = fails + (most - fails) / 2;
    (works(middle) ? most : fails) = middle;
  }
  return most;
}

Passes passes_in(Shrinker& shrinker, RunSpec spec) {
  if (!is_lone_test(spec)) return {};
  spec.lists_passes = true;
  const std::optional<RunResult> result = shrinker.try_out(spec);
  return result && result->test ? result->test->passes : Passes();
}

// Without an early hold, threads may meet at other times for the rest of the run. Only the last
// holds can be removed for certain, so that is where this begins.
class HoldShrinker {
 public:
  HoldShrinker(Shrinker& shrinker, Fault search)
      : shrinker_(shrinker), search_(std::move(search)), rest_(shrinker.best().plan) {
    std::erase_if(rest_, [&](const Fault& one) { return one.id() == search_.id(); });
  }

  bool run() {
    if (shrinker_.accept_change(with({}))) return false;
    do {
      const RunSpec before = shrinker_.best();
      if (try_last_holds()) return true;
      shrinker_.accept(before);
    } while (try_fewer_holds());
    return false;
  }

 private:
  static constexpr size_t kFewCount = 8;

  struct Made {
    Fault single;
    int64_t at_ms;
  };

  Change with(const Faults& holds) const {
    return [rest = rest_, holds](RunSpec& spec) {
      spec.plan = rest;
      int64_t id = rest.empty() ? 0 : std::ranges::max(rest, {}, &Fault::id).id();
      for (const Fault& one : holds) spec.plan.emplace_back(one).set_id(++id);
    };
  }

  // Those of the best run that have begun before its failure.
  std::vector<Made> made() const {
    const RunResult& result = shrinker_.best_result();
    std::vector<Made> all;
    for (int i = 0; i < result.record.delay_size(); ++i) {
      const int64_t at_ms = (result.record.delay_at_ns(i) - result.test_begin.count()) / kMillion;
      if (result.record.delay(i).id() == search_.id() && at_ms <= failed_at_ms(result))
        all.push_back({result.record.delay(i), at_ms});
    }
    return all;
  }

  Faults singles() const {
    Faults all;
    for (const Made& one : made()) all.push_back(one.single);
    return all;
  }

  bool try_last_holds() {
    if (search_.kind() == BUSY) end_with_decisive_hold();
    Faults left = singles();
    if (left.empty()) return false;
    // Most races show at once.
    if (try_alone(left, /*may_move=*/false)) return true;
    if (shrinker_.accept_change(with(left))) {
      halve(left);
      // A hold that only keeps another one in its place must not get into the story.
      if (left.size() == 1 || try_alone(left, /*may_move=*/true)) return true;
      return left.size() <= kFewCount;
    }
    return try_alone(left, /*may_move=*/true);
  }

  // A busy computer may make more holds than the record has.
  void end_with_decisive_hold() {
    const std::vector<Made> all = made();
    if (all.size() <= kFewCount) return;
    const int64_t begin_ms = search_.trigger().at_ms();
    least_that(0, all.back().at_ms + 1 - begin_ms, [&](int64_t duration_ms) {
      return shrinker_.accept_change([&](RunSpec& spec) {
        for (Fault& one : spec.plan) {
          if (one.id() == search_.id()) one.set_duration_ms(duration_ms);
        }
      });
    });
  }

  void halve(Faults& left) {
    for (size_t parts = 2; parts <= kFewCount && left.size() > 1;) {
      std::vector<Faults> rests(std::min(parts, left.size()));
      std::vector<Change> changes;
      for (size_t part = 0; part < rests.size(); ++part) {
        for (size_t i = 0; i < left.size(); ++i) {
          if (i * rests.size() / left.size() != part) rests[part].push_back(left[i]);
        }
        changes.push_back(with(rests[part]));
      }
      const std::optional<size_t> kept = shrinker_.accept_first(changes);
      if (kept) left = rests[*kept];
      parts = kept ? std::max<size_t>(2, parts / 2) : 2 * parts;
    }
  }

  // The last few, and those before them that are longer than all later ones.
  static Faults suspects_among(const Faults& all) {
    constexpr size_t kLastCount = 3;
    Faults suspects;
    int64_t longest_us = 0;
    for (auto one = all.rbegin(); one != all.rend() && suspects.size() < 2 * kLastCount; ++one) {
      if (suspects.size() < kLastCount || delay_us_of(*one) > longest_us) suspects.push_back(*one);
      longest_us = std::max(longest_us, delay_us_of(*one));
    }
    return suspects;
  }

  // Without the other holds, the threads meet at other times. So with `may_move`, this tries longer
  // holds at the passes nearby.
  bool try_alone(const Faults& all, bool may_move) {
    const Faults suspects = suspects_among(all);
    std::vector<Change> changes;
    for (const Fault& one : suspects) changes.push_back(with({one}));
    if (may_move) {
      // Several holds may only add up.
      int64_t sum_us = 0;
      for (const Fault& one : suspects) sum_us += delay_us_of(one);
      for (Fault one : suspects) {
        set_length(one, sum_us);
        changes.push_back(with({one}));
      }
    }
    if (may_move && !suspects.empty()) {
      for (const Fault& one : holds_like(suspects.front())) changes.push_back(with({one}));
    }
    for (int64_t attempt = 0; may_move && attempt < 16; ++attempt) {
      for (size_t age = 0; age < suspects.size() && attempt < 16 >> age; ++age)
        changes.push_back(with_hold_near(suspects[age], attempt));
    }
    return shrinker_.accept_first(changes).has_value();
  }

  // In a test without holds, any thread may get to the same site or call, at any pass.
  Faults holds_like(const Fault& suspect) const {
    constexpr size_t kCountMax = 24;
    const Hold hold = hold_of(suspect);
    RunSpec without = shrinker_.best();
    with({})(without);
    const Passes passes = passes_in(shrinker_, without);
    std::vector<Hold> all;
    for (const Passes::Pass& pass : passes.all) {
      const HoldPoint& point = passes.points[pass.point].where;
      if (point.site == hold.point.site && point.call == hold.point.call)
        all.push_back({hold.id, point, pass.ordinal, 2 * hold.length_us});
    }
    std::ranges::stable_sort(all, {}, [&](const Hold& one) {
      return std::max(one.ordinal, hold.ordinal) - std::min(one.ordinal, hold.ordinal);
    });
    Faults some;
    for (size_t i = 0; i < std::min(all.size(), kCountMax); ++i)
      *some.emplace_back(fault_of(all[i], suspect.target(0).node())).mutable_trigger() =
          search_.trigger();
    return some;
  }

  Change with_hold_near(Fault one, int64_t attempt) const {
    constexpr int64_t kOwnPassCount = 11;
    const auto zigzag = [](int64_t step) { return step % 2 == 0 ? step / 2 : -(step + 1) / 2; };
    set_length(
        one, 2 * (one.has_call() ? std::max(delay_us_of(one), search_.by_us()) : delay_us_of(one)));
    const int64_t at_ms = one.trigger().at_ms();
    int64_t margin_ms = 0;
    if (at_ms > search_.trigger().at_ms()) {  // its passes count from shortly before
      margin_ms = shrinker_.best().params.raft().election_timeout_ms() / 4;
      one.mutable_trigger()->set_at_ms(std::max<int64_t>(0, at_ms - margin_ms));
      one.set_ordinal(attempt + 1);
    } else if (one.has_call() && attempt >= kOwnPassCount) {
      // In Go and in pools, another thread may now get that work.
      one.set_place(one.place() + zigzag(attempt - kOwnPassCount + 1));
    } else {
      one.set_ordinal(std::max<int64_t>(1, one.ordinal()) + zigzag(attempt));
    }
    return [margin_ms, replace = with({one})](RunSpec& spec) {
      replace(spec);
      spec.params.set_duration_ms(spec.params.duration_ms() + margin_ms);
    };
  }

  // Looks for the same failure on a computer that is less busy.
  bool try_fewer_holds() {
    constexpr int64_t kAttemptCount = 24;
    if (search_.kind() != BUSY || search_.count() > 1'000'000) return false;
    std::vector<Change> changes;
    for (int64_t place = 0; place < kAttemptCount; ++place) {
      Fault calmer = search_;
      calmer.set_count(4 * search_.count());
      calmer.set_place(place);
      changes.push_back(with({calmer}));
    }
    if (!shrinker_.accept_first(changes)) return false;
    search_ = shrinker_.best().plan.back();
    return true;
  }

  Shrinker& shrinker_;
  Fault search_;
  Faults rest_;  // of the plan
};

// Returns the passes that the held thread would make next, as holds in place of `held`.
Faults later_passes(const Passes& passes, const Fault& held, bool may_be_calls) {
  const Hold hold = hold_of(held);
  auto pass = std::ranges::find_if(passes.all, [&](const Passes::Pass& one) {
    return one.ordinal == hold.ordinal && passes.points[one.point].where == hold.point;
  });
  Faults all;
  if (pass == passes.all.end() || held.trigger().at_ms() > 0) return all;
  for (const int tid = pass->tid; ++pass != passes.all.end();) {
    const HoldPoint& point = passes.points[pass->point].where;
    if (pass->tid != tid ||
        !(point.is_call() ? may_be_calls : passes.points[pass->point].is_likely))
      continue;
    all.push_back(fault_of({hold.id, point, pass->ordinal, hold.length_us}, held.target(0).node()));
    *all.back().mutable_trigger() = held.trigger();
  }
  return all;
}

void move_hold_to_race(Shrinker& shrinker, const Fault& held) {
  RunSpec without = shrinker.best();
  std::erase_if(without.plan, [&](const Fault& one) { return one.id() == held.id(); });
  const Faults later =
      later_passes(passes_in(shrinker, without), held, without.subject.faults.contains(BUSY));
  const auto is_too_late = [&](int64_t position) {
    RunSpec moved = without;
    moved.plan.push_back(later[static_cast<size_t>(position)]);
    return !shrinker.accept(moved);
  };
  // The race is usually near. On the way there, a hold may also keep a lock from the other side.
  constexpr int kMissesMax = 4;
  int64_t works = -1;
  int64_t first_miss = std::ssize(later);
  int miss_count = 0;
  for (int64_t at = 0; at < std::ssize(later) && miss_count < kMissesMax; at += 1 + at / 2) {
    if (is_too_late(at)) {
      if (miss_count++ == 0) first_miss = at;
    } else {
      works = at;
      first_miss = std::ssize(later);
      miss_count = 0;
    }
  }
  least_that(works, first_miss, is_too_late);
}

}  // namespace

Change with_length(int64_t id, int64_t length_us) {
  return
      [=](RunSpec& spec) { set_length(*std::ranges::find(spec.plan, id, &Fault::id), length_us); };
}

bool single_out_holds(Shrinker& shrinker, FaultKind kind) {
  const Faults& plan = shrinker.best().plan;
  const auto search = std::ranges::find_if(
      plan, [&](const Fault& one) { return one.kind() == kind && draws_holds(one); });
  if (search == plan.end()) return false;
  shrinker.step = "single delays";
  return HoldShrinker(shrinker, *search).run();
}

Faults single_holds(const RunSpec& spec) {
  Faults all;
  std::ranges::copy_if(spec.plan, std::back_inserter(all), is_single_hold);
  return all;
}

void move_holds_to_race(Shrinker& shrinker) {
  shrinker.step = "move the delay";
  const Faults holds = single_holds(shrinker.best());
  if (std::ssize(holds) > kShownHoldsMax) return;
  for (const Fault& held : holds) move_hold_to_race(shrinker, held);
}

void shorten_holds(Shrinker& shrinker) {
  shrinker.step = "shorten the delay";
  for (const Fault& held : single_holds(shrinker.best())) {
    least_that(0, delay_us_of(held), [&](int64_t length_us) {
      return shrinker.accept_change(with_length(held.id(), length_us));
    });
  }
}

}  // namespace tally::sim
