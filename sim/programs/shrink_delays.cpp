#include "sim/programs/shrink_delays.h"

#include <algorithm>

#include "sim/programs/shrink_suspects.h"

namespace tally::sim {
namespace {

bool is_delay(const Fault& fault) { return fault.kind() == DELAY_THREADS; }

Shrinker::Change with_delays(std::span<const Fault> some) {
  return [delays = std::vector(some.begin(), some.end())](RunSpec& spec) {
    std::erase_if(spec.plan, is_delay);
    spec.plan.insert(spec.plan.end(), delays.begin(), delays.end());
  };
}

}  // namespace

void single_out_delays(Shrinker& shrinker) {
  const std::vector<Fault>& plan = shrinker.best().plan;
  if (std::ranges::none_of(plan, is_delay)) return;
  shrinker.step = "single delays";
  int64_t id = std::ranges::max(plan, {}, &Fault::id).id();
  std::vector<Fault> left;
  for (const Fault& one : shrinker.best_result().record.delay()) {
    if (one.trigger().at_ms() <
        std::min(failed_at_ms(shrinker.best_result()), shrinker.best().params.duration_ms()))
      left.emplace_back(one).set_id(++id);
  }
  // Most races show at once, so the last delays are the suspects.
  std::vector changes = {with_delays({})};
  for (size_t i = left.size(); i-- > 0 && changes.size() < 5;)
    changes.push_back(with_delays({&left[i], 1}));
  if (!shrinker.accept_first(changes)) {
    shrinker.accept_change(with_delays(left));
    for (size_t size = left.size(); size > 1 && !shrinker.is_out_of_time();) {
      size = (std::min(size, left.size()) + 1) / 2;
      for (size_t end = left.size(); end > 0; end -= std::min(end, size)) {
        std::vector<Fault> rest = left;
        rest.erase(rest.begin() + static_cast<ptrdiff_t>(end - std::min(end, size)),
                   rest.begin() + static_cast<ptrdiff_t>(end));
        if (shrinker.accept_change(with_delays(rest))) left = std::move(rest);
      }
    }
  }
}

}  // namespace tally::sim
