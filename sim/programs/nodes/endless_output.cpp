#include "sim/programs/nodes/endless_output.h"

#include <algorithm>
#include <utility>

#include "core/draw.h"
#include "sim/explain/program_log.h"

namespace tally::sim {

void EndlessOutput::on_line(VirtualTime at, uint64_t write_count, std::string_view line) {
  constexpr size_t kComparedBytes = 200;
  constexpr size_t kShapeCountMax = 500'000;
  uint64_t hash = 0;
  for (const char letter : shape_of_line(line.substr(0, kComparedBytes))) hash = draw(hash, letter);
  ++repeat_count_;
  if (shapes_.size() < kShapeCountMax && shapes_.insert(hash).second)
    note_progress(at, write_count);
}

void EndlessOutput::note_progress(VirtualTime at, uint64_t write_count) {
  progress_at_ = at;
  first_write_count_ = write_count;
  repeat_count_ = 0;
}

bool EndlessOutput::is_endless(VirtualTime at, uint64_t write_count, const TestOutput& output) {
  // So many repetitions take the simulator some seconds. Far fewer are enough if they go on for as
  // long as a test may be silent.
  constexpr uint64_t kCountMax = 500'000;
  constexpr uint64_t kSlowCountMax = 10'000;
  constexpr Duration kSlowTime = std::chrono::minutes(10);
  const uint64_t count = std::max(repeat_count_, write_count - first_write_count_);
  if (count < more_count_ + (at - progress_at_ >= kSlowTime ? kSlowCountMax : kCountMax))
    return false;
  // The lines of many tests differ only in their numbers.
  const TestReport report = output.report();
  const uint64_t test_count = report.passed_count + report.skipped_count + report.failed.size();
  if (std::exchange(test_count_, test_count) == test_count) return true;
  note_progress(at, write_count);
  return false;
}

}  // namespace tally::sim
