// The time axis of the HTML page that shows a verdict of the checker.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "core/counter/history.h"

namespace tally::sim::checker_html {

inline constexpr int64_t kMargin = 16;  // in pixels, like all sizes on the page

// Maps times to x-coordinates on the page, which shows each operation as a bar. The axis keeps
// times in order, but is not to scale: bars are widened to fit their labels, and long pauses are
// shortened.
class Axis {
 public:
  // Where one point in time is drawn on the axis. This is normally a single position. But an
  // operation that takes no time still needs room for its label, so `end` can lie to the right of
  // `begin`.
  struct Place {
    int64_t time;
    // Where to draw the start of an operation that is invoked at `time`, in pixels from the left
    // edge of the picture.
    int64_t begin;
    // Where to draw the end of an operation that returns at `time`, in pixels from the left edge of
    // the picture.
    int64_t end;
  };

  // Creates the time axis for drawing some operations of `history`. `shown` holds their indexes.
  // Their timestamps may be off by up to `clock_error` nanoseconds, so each operation is drawn that
  // much longer at both ends.
  using Label = std::function<std::string(size_t index)>;
  Axis(const History& history, const std::vector<size_t>& shown, int64_t clock_error,
       const Label& label);

  // Returns the x-coordinate at which the operation's bar begins, in pixels.
  int64_t begin_of(const Operation& op) const { return places_[place_of(invoke_of(op))].begin; }
  // Returns the x-coordinate at which the operation's bar ends, in pixels. The bar of an operation
  // that never returned reaches to the right edge of the picture.
  int64_t end_of(const Operation& op) const {
    return op.return_ns ? places_[place_of(return_of(op))].end : width_ - kMargin / 2;
  }
  // Returns the x-coordinate of the latest moment at which the operation can have taken effect.
  int64_t effect_end_of(const Operation& op) const {
    // If the outcome is unknown, for example after a timeout, the operation may still take effect
    // later. Its time range then extends to the right edge of the picture.
    return op.status == Operation::Status::kUnknown ? width_ - kMargin / 2 : end_of(op);
  }
  int64_t width() const { return width_; }
  const std::vector<Place>& places() const { return places_; }

 private:
  int64_t invoke_of(const Operation& op) const;
  int64_t return_of(const Operation& op) const;
  size_t place_of(int64_t time) const;
  uint64_t median_distance() const;
  void lay_out(const History& history, const std::vector<size_t>& shown, const Label& label);
  void stretch();

  const int64_t clock_error_;
  std::vector<Place> places_;  // sorted by time
  int64_t width_ = 0;
};

}  // namespace tally::sim::checker_html
