// Patience says how long to wait for something that happens again and again, such as a sync or an
// answer, before it counts as failed: four times as long as it has lately taken at worst. So a
// low but steady speed does not look like a failure. The limit is half a minute, like that of Linux
// for a disk command: without one, a few long hangs would make a node wait for ever.
#pragma once

#include <algorithm>
#include <chrono>
#include <utility>

#include "core/types.h"

namespace tally {

class Patience {
 public:
  static constexpr int kFactor = 4;

  // The limit never falls below `least`.
  explicit Patience(Duration least) : least_(least) {}

  // Records that a wait has ended after `took`. One wait raises the limit at most fourfold, because
  // a single hang says little about the speed.
  void record(Time now, Duration took) {
    newest_ = took;
    if (count_ == 0) period_began_at_ = now;
    count_ = std::min(count_ + 1, kPeriod);
    slowest_in_period_ = std::max(slowest_in_period_, std::min(took, limit()));
    slowest_ = std::max(slowest_, slowest_in_period_);
    if (count_ < kPeriod || now - period_began_at_ < least_) return;
    slowest_ = std::exchange(slowest_in_period_, {});
    count_ = 0;
  }

  Duration limit() const { return std::max(least_, after(slowest_)); }
  // Returns how long to wait for something that has taken `took`.
  Duration after(Duration took) const {
    return std::min(kFactor * took, std::max<Duration>(std::chrono::seconds(30), kFactor * least_));
  }
  // How long the last wait took.
  Duration newest() const { return newest_; }

 private:
  // A slow wait is forgotten after a period without one. A period has at least this many waits, so
  // an idle node forgets nothing. It also lasts at least as long as the least limit.
  static constexpr int kPeriod = 8;

  Duration least_;
  Duration slowest_{};  // in this period and the one before
  Duration slowest_in_period_{};
  Duration newest_{};
  Time period_began_at_;
  int count_ = 0;
};

}  // namespace tally
