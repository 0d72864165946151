#include "sim/programs/process/files/file_times.h"

#include <algorithm>

#include "core/check.h"
#include "sim/programs/process/base/times.h"

namespace tally::sim::os {

// Halving the gap would use it up after 57 files in ascending or descending order, and builds make
// files in just such an order. So the gap is divided at the mediant, as in the Stern-Brocot tree: a
// row of n files then takes only 2 log n of its bits.
int64_t FileTimes::shown_ns(int64_t real_ns) {
  constexpr int64_t kWeightMax = int64_t{1} << 30;
  real_ns = std::clamp(real_ns, INT64_MIN + 1, INT64_MAX - 1);
  const auto next = marks_.lower_bound(real_ns);
  if (next->first == real_ns) return next->second.shown_ns;
  const Mark low = std::prev(next)->second;
  const Mark high = next->second;
  const int64_t gap_ns = high.shown_ns - low.shown_ns;
  const int64_t weight = low.weight + high.weight;
  const int64_t step_ns = gap_ns / weight * high.weight + gap_ns % weight * high.weight / weight;
  int64_t shown_ns = low.shown_ns + (gap_ns < 2 ? 0 : std::clamp<int64_t>(step_ns, 1, gap_ns - 1));
  // Rounding must leave most of the room below.
  if (step_ns >= 2 * kSecondNs) shown_ns -= shown_ns % kSecondNs;
  is_exhausted_ |= gap_ns < 2;
  CHECK(gap_ns < 2 || (low.shown_ns < shown_ns && shown_ns < high.shown_ns));
  marks_.emplace_hint(next, real_ns, Mark{shown_ns, std::min(weight, kWeightMax)});
  return shown_ns;
}

}  // namespace tally::sim::os
