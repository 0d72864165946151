#include "sim/checker/html/html_axis.h"

#include <algorithm>
#include <limits>

#include "sim/checker/html/html_text.h"

namespace tally::sim::checker_html {
namespace {

// The minimum width of the picture in pixels. A short history is stretched to this width.
constexpr int64_t kWidthMin = 1080;

// Returns the time between two places on the time axis, in nanoseconds. The result is capped at
// 2^50 ns (13 days), so that later calculations cannot overflow.
uint64_t distance(const Axis::Place& a, const Axis::Place& b) {
  const uint64_t gap = static_cast<uint64_t>(b.time) - static_cast<uint64_t>(a.time);
  return std::min(gap, uint64_t{1} << 50);
}

}  // namespace

Axis::Axis(const History& history, const std::vector<size_t>& shown, int64_t clock_error,
           const Label& label)
    : clock_error_(clock_error) {
  for (const size_t index : shown) {
    places_.push_back({invoke_of(history[index]), 0, 0});
    places_.push_back({return_of(history[index]), 0, 0});
  }
  const auto by_time = [](const Place& a, const Place& b) { return a.time < b.time; };
  std::sort(places_.begin(), places_.end(), by_time);
  places_.erase(std::unique(places_.begin(), places_.end(),
                            [](const Place& a, const Place& b) { return a.time == b.time; }),
                places_.end());
  lay_out(history, shown, label);
}

// Returns the earliest time at which the operation can have been invoked. The recorded time may be
// wrong by up to clock_error_, so this much is subtracted.
int64_t Axis::invoke_of(const Operation& op) const {
  const int64_t min = std::numeric_limits<int64_t>::min();
  return op.invoke_ns < min + clock_error_ ? min : op.invoke_ns - clock_error_;
}

// Clocks are not exact, so an operation may have returned later than recorded. This function
// returns the recorded time plus the maximum clock error. For an operation that never returned, it
// returns invoke_of(op) as a harmless placeholder.
int64_t Axis::return_of(const Operation& op) const {
  const int64_t max = std::numeric_limits<int64_t>::max();
  if (!op.return_ns) return invoke_of(op);
  return *op.return_ns > max - clock_error_ ? max : *op.return_ns + clock_error_;
}

size_t Axis::place_of(int64_t time) const {
  const auto found = std::lower_bound(places_.begin(), places_.end(), time,
                                      [](const Place& a, int64_t b) { return a.time < b; });
  return static_cast<size_t>(found - places_.begin());
}

// Returns the median gap between neighbouring points on the time axis, in nanoseconds. The axis has
// a point wherever an operation starts or ends.
uint64_t Axis::median_distance() const {
  std::vector<uint64_t> gaps;
  for (size_t i = 1; i < places_.size(); ++i) gaps.push_back(distance(places_[i - 1], places_[i]));
  if (gaps.empty()) return 1;
  const auto middle = gaps.begin() + static_cast<ptrdiff_t>(gaps.size() / 2);
  std::nth_element(gaps.begin(), middle, gaps.end());
  return *middle;
}

void Axis::lay_out(const History& history, const std::vector<size_t>& shown, const Label& label) {
  // For each point on the time axis, the operations that end there.
  std::vector<std::vector<size_t>> ending(places_.size());
  // The space to reserve at the right edge for the labels of operations that never returned.
  int64_t tail = 0;
  for (const size_t index : shown) {
    const Operation& op = history[index];
    if (op.return_ns) {
      ending[place_of(return_of(op))].push_back(index);
    } else {
      tail = std::max(tail, label_width(label(index)));
    }
  }
  const uint64_t median = median_distance();
  int64_t x = kMargin;
  for (size_t i = 0; i < places_.size(); ++i) {
    if (i > 0) {
      const uint64_t gap = distance(places_[i - 1], places_[i]);
      // Shorten gaps that are much longer than the median. Otherwise, a pause of an hour would
      // squeeze everything else together.
      x = places_[i - 1].end + 6 + static_cast<int64_t>(24 * gap / (gap + median));
    }
    places_[i].begin = places_[i].end = x;
    for (const size_t index : ending[i]) {
      const int64_t needed = begin_of(history[index]) + label_width(label(index));
      places_[i].end = std::max(places_[i].end, needed);
      // Operations are drawn as bars with a label inside. The code below would shrink the bar of a
      // zero-duration operation to nothing, so skip such operations.
      if (invoke_of(history[index]) != places_[i].time) {
        // Each operation is drawn as a bar. One operation may start at the exact moment when
        // another ends. Shift the second bar to the right, so that the bars do not overlap.
        places_[i].begin = std::max(places_[i].begin, needed);
      }
    }
    places_[i].end = std::max(places_[i].end, places_[i].begin);
  }
  width_ = (places_.empty() ? kMargin : places_.back().end) + tail + kMargin;
  if (width_ < kWidthMin && !places_.empty()) stretch();
}

void Axis::stretch() {
  const int64_t from = width_ - 2 * kMargin;
  const int64_t to = kWidthMin - 2 * kMargin;
  if (from <= 0) return;
  for (Place& place : places_) {
    place.begin = kMargin + (place.begin - kMargin) * to / from;
    place.end = kMargin + (place.end - kMargin) * to / from;
  }
  width_ = kWidthMin;
}

}  // namespace tally::sim::checker_html
