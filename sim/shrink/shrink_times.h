// A failing run is full of odd times, such as "crash at 1234 ms". These make it hard to read. The
// functions here move, scale and round such times.
#pragma once

#include <cstdint>
#include <functional>
#include <vector>

#include "sim/world/world.h"

namespace tally::sim {

// Returns the scheduled times at which a fault begins or ends, an operation begins, or a network
// error occurs. The times are in milliseconds, sorted and without duplicates.
std::vector<int64_t> time_points(const RunSpec& spec);

// Makes everything that is scheduled at `from_ms` or later happen `by_ms` milliseconds earlier.
// This includes the ends of faults that began before `from_ms`.
void move_earlier(RunSpec& spec, int64_t from_ms, int64_t by_ms);

// Multiplies all times in the description of the run by `numerator` / `denominator`.
void scale_times(RunSpec& spec, int64_t numerator, int64_t denominator);

// A getter and a setter for a time value in the description of a run, such as the start or the
// duration of a fault.
struct TimeField {
  std::function<int64_t()> get;
  std::function<void(int64_t)> set;
  int64_t unit = 1;  // 1 if the field is in milliseconds, 1000 if it is in microseconds
};
// Returns a TimeField for each time value in `spec`, always in the same order. The fields point
// into `spec`, so `spec` must outlive them.
std::vector<TimeField> time_fields(RunSpec& spec);

// Returns round numbers that could replace `value`, the roundest first. For 1234 ms, these include
// 1000, 1200 and 1230. `value` itself is never included. `unit` is 1 if `value` is in milliseconds,
// and 1000 if it is in microseconds.
std::vector<int64_t> rounder_values(int64_t value, int64_t unit);

}  // namespace tally::sim
