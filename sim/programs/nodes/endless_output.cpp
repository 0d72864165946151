#include "sim/programs/nodes/endless_output.h"

#include <algorithm>
#include <utility>

#include "core/draw.h"
#include "sim/explain/program_log.h"

namespace tally::sim {

void EndlessOutput::Repeats::add(VirtualTime at, std::string_view text) {
  constexpr size_t kHashCountMax = 1'000'000;
  uint64_t hash = 0;
  for (const char letter : text) hash = draw(hash, static_cast<uint8_t>(letter));
  ++count;
  if (hashes.size() == kHashCountMax || !hashes.insert(hash).second) return;
  count = 0;
  since = at;
}

void EndlessOutput::on_line(VirtualTime at, uint64_t write_count, std::string_view line) {
  constexpr size_t kComparedBytes = 200;
  constexpr uint64_t kUsualWriteCount = 100;
  line = line.substr(0, kComparedBytes);
  same_.add(at, line);
  similar_.add(at, shape_of_line(line));
  // The machine cuts a line of dots that never ends into pieces.
  const uint64_t count = write_count - std::exchange(line_write_count_, write_count);
  if (count > kUsualWriteCount && same_.count > 0) same_.count += count;
}

bool EndlessOutput::is_endless(VirtualTime at, uint64_t write_count, const TestOutput& output) {
  // These many lines take the simulator up to a minute, which no sweep could afford in each seed.
  // Far fewer are enough if the very same lines go on for as long as a test may be silent.
  constexpr uint64_t kSimilarCountMax = 1'000'000;
  constexpr uint64_t kSameCountMax = 500'000;
  constexpr uint64_t kSlowCountMax = 10'000;
  constexpr Duration kSlowTime = std::chrono::minutes(10);
  const uint64_t same_max = at - same_.since >= kSlowTime ? kSlowCountMax : kSameCountMax;
  if (same_.count < more_count_ + same_max && similar_.count < more_count_ + kSimilarCountMax &&
      write_count - line_write_count_ < more_count_ + kSameCountMax)
    return false;
  // The lines of many tests differ only in their numbers.
  const TestReport report = output.report();
  const uint64_t test_count = report.passed_count + report.skipped_count + report.failed.size();
  if (std::exchange(test_count_, test_count) == test_count) return true;
  same_.count = similar_.count = 0;
  same_.since = at;
  line_write_count_ = write_count;
  return false;
}

}  // namespace tally::sim
