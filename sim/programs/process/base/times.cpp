#include "sim/programs/process/base/times.h"

#include <algorithm>
#include <cerrno>

#include "sim/programs/process/tracer/real_fd.h"

namespace tally::sim::os {

int64_t to_ns(const timespec& time) {
  require(time.tv_sec >= 0 && time.tv_nsec >= 0 && time.tv_nsec < kSecondNs, EINVAL);
  return std::min<int64_t>(time.tv_sec, 4 * kSecondNs) * kSecondNs + time.tv_nsec;
}

int64_t to_ns(const timeval& time) {
  require(time.tv_usec >= 0 && time.tv_usec <= INT32_MAX, EINVAL);
  return to_ns(timespec{time.tv_sec, 0}) + time.tv_usec * 1000;
}

}  // namespace tally::sim::os
