// The progress display of `tallysim check`.
#pragma once

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <cstdio>
#include <mutex>
#include <string>
#include <utility>

#include "core/text.h"

namespace tally::tools {

// Shows the progress of a long check on the terminal. The display is a single line, which is erased
// at the end. If stderr is not a terminal, nothing is shown.
class CheckProgress {
 public:
  CheckProgress() : on_terminal_(isatty(STDERR_FILENO) == 1) {}
  CheckProgress(const CheckProgress&) = delete;
  CheckProgress& operator=(const CheckProgress&) = delete;
  ~CheckProgress() { wipe(); }

  // Sets the size of the input in bytes, which is used to estimate the remaining time. Pass 0 if
  // the size is not known.
  void set_input_bytes(uint64_t input_bytes) { input_bytes_ = input_bytes; }

  void update(uint64_t line_count, uint64_t read_bytes) {
    if (!on_terminal_) return;
    const auto now = Clock::now();
    if (now < next_) return;
    next_ = now + std::chrono::milliseconds(200);
    const double seconds = std::chrono::duration<double>(now - began_).count();
    std::string text =
        fmt::format("reading: {} lines, {} per second", with_commas(line_count),
                    with_commas(static_cast<uint64_t>(static_cast<double>(line_count) / seconds)));
    if (line_count == 0) text = fmt::format("reading: {} MB", with_commas(read_bytes >> 20));
    if (input_bytes_ > read_bytes && read_bytes > 0) {
      text += time_left(seconds, read_bytes, input_bytes_);
    }
    show(text);
  }

  void start_judging(uint64_t operation_count) {
    operation_count_ = operation_count;
    judging_since_ = Clock::now();
    next_ = judging_since_ + std::chrono::milliseconds(200);
    if (on_terminal_) show(fmt::format("judging {} operations", with_commas(operation_count)));
  }

  // Records that the checker has processed `operation_count` more operations, and has visited
  // `state_count` more states in its search. This function is thread-safe.
  void add_judged(uint64_t operation_count, uint64_t state_count) {
    if (!on_terminal_) return;
    const std::lock_guard<std::mutex> guard(mutex_);
    judged_count_ = std::min(operation_count_, judged_count_ + operation_count);
    state_count_ += state_count;
    const auto now = Clock::now();
    if (now < next_) return;
    next_ = now + std::chrono::milliseconds(200);
    const double seconds = std::chrono::duration<double>(now - judging_since_).count();
    const auto rate_of = [&](uint64_t count) {
      return with_commas(static_cast<uint64_t>(static_cast<double>(count) / seconds));
    };
    std::string text =
        fmt::format("judging: {} of {} operations, {} per second", with_commas(judged_count_),
                    with_commas(operation_count_), rate_of(judged_count_));
    if (state_count_ > 0) {
      text += fmt::format(", {} states, {} per second", with_commas(state_count_),
                          rate_of(state_count_));
    }
    // Nobody knows how long a search stays at one operation.
    if (std::exchange(shown_count_, judged_count_) < judged_count_)
      text += time_left(seconds, judged_count_, operation_count_);
    show(text);
  }

  void wipe() {
    if (shown_) fmt::print(stderr, "\r\033[K");
    shown_ = false;
  }

 private:
  using Clock = std::chrono::steady_clock;

  // Estimates the remaining time from the average speed so far, rounded up to whole seconds.
  static std::string time_left(double seconds, uint64_t done, uint64_t all) {
    const double left_share = static_cast<double>(all - done) / static_cast<double>(done);
    return fmt::format(", {:.0f} s left", seconds * left_share + 0.5);
  }

  void show(const std::string& text) {
    fmt::print(stderr, "\r\033[K{}", text);
    std::fflush(stderr);
    shown_ = true;
  }

  uint64_t input_bytes_ = 0;
  uint64_t operation_count_ = 0;
  // Protects all members below except began_, because several threads report progress at the same
  // time.
  std::mutex mutex_;
  uint64_t judged_count_ = 0;
  uint64_t shown_count_ = 0;
  uint64_t state_count_ = 0;
  const bool on_terminal_;
  const Clock::time_point began_ = Clock::now();
  Clock::time_point judging_since_ = began_;
  Clock::time_point next_ = began_ + std::chrono::milliseconds(500);
  bool shown_ = false;
};

}  // namespace tally::tools
