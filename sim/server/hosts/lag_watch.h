// LagWatch says which entries a follower knows to be long committed, so that it must not call
// itself ready without them. It learns this from Raft's messages, and not from the reports that the
// servers exchange for this purpose.
#pragma once

#include <deque>

#include "core/wire/message.h"

namespace tally::sim {

class LagWatch {
 public:
  // `now` is the follower's time.
  void on_receive(const Message& message, Time now) {
    const auto* append = std::get_if<AppendRequest>(&message);
    if (append == nullptr || append->term < term_) return;
    if (append->term > term_) samples_.clear();
    term_ = append->term;
    const bool is_soon =
        !samples_.empty() && (now - samples_.back().arrived_at < kSpacing ||
                              append->sent_at - samples_.back().sent_at < kSpacing);
    if (is_soon) return;
    samples_.push_back({append->sent_at, now, append->commit_index});
    if (samples_.size() > kSampleCount) samples_.pop_front();
  }

  LogIndex overdue_in(Term term) const {
    return term == term_ && samples_.size() == kSampleCount ? samples_.front().commit : LogIndex(0);
  }

 private:
  // A report travels between any two samples. A follower needs two that arrive a second apart, and
  // may skip every other one.
  static constexpr Duration kSpacing = std::chrono::milliseconds(1100);
  static constexpr size_t kSampleCount = 6;
  struct Sample {
    Time sent_at;
    Time arrived_at;
    LogIndex commit;
  };

  Term term_;
  std::deque<Sample> samples_;
};

}  // namespace tally::sim
