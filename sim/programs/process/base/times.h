// Times in nanoseconds, and in the structures of Linux.
#pragma once

#include <sys/time.h>

#include <cstdint>
#include <ctime>

namespace tally::sim::os {

inline constexpr int64_t kSecondNs = 1'000'000'000;
inline constexpr int64_t kForeverNs = INT64_MAX;

inline timespec to_timespec(int64_t ns) {
  const int64_t rest_ns = (ns % kSecondNs + kSecondNs) % kSecondNs;  // also before 1970
  return {(ns - rest_ns) / kSecondNs, rest_ns};
}
inline timeval to_timeval(int64_t ns) { return {ns / kSecondNs, ns % kSecondNs / 1000}; }
// These throw EINVAL, and limit the result so that sums cannot overflow.
int64_t to_ns(const timespec& time);
int64_t to_ns(const timeval& time);

}  // namespace tally::sim::os
