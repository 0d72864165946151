#include "sim/checker/counters/range.h"

#include <fmt/format.h>

#include <algorithm>
#include <numeric>
#include <tuple>
#include <vector>

#include "sim/checker/counters/explain.h"
#include "sim/checker/counters/silent_adds.h"

namespace tally::sim::checker {

bool has_answer_out_of_range(const History& history, std::span<const uint32_t> indexes,
                             const CheckOptions& options, Explanation& why) {
  using Status = Operation::Status;
  std::vector<uint32_t> kept(indexes.begin(), indexes.end());
  std::erase_if(kept, [&](uint32_t index) { return history[index].status == Status::kFailed; });
  const Problem problem = to_problem(client_ops_of(history, kept), options);
  // At equal times, invocations come first, because intervals that touch are concurrent.
  std::vector<std::tuple<int64_t, bool, uint32_t>> events;
  for (const Timed& timed : problem.unanswered) events.emplace_back(timed.invoke, false, timed.op);
  for (const Timed& timed : problem.answered) {
    events.emplace_back(timed.invoke, false, timed.op);
    events.emplace_back(timed.ret, true, timed.op);
  }
  std::sort(events.begin(), events.end());
  struct Sums {
    __int128 up = 0;
    __int128 down = 0;
  };
  uint64_t step = 0;  // divides all deltas
  for (const uint32_t index : kept) {
    const auto delta = static_cast<uint64_t>(history[index].delta);
    step = std::gcd(step, history[index].delta < 0 ? -delta : delta);
  }
  Sums begun;
  Sums ended;
  std::vector<Sums> ended_before(kept.size());
  for (const auto& [time, is_return, number] : events) {
    const Operation& op = history[kept[number]];
    if (op.status == Status::kRejected) continue;
    const bool is_add = op.kind == Operation::Kind::kAdd;
    Sums& sums = is_return ? ended : begun;
    if (!is_return) ended_before[number] = ended;
    if (is_add) (op.delta < 0 ? sums.down : sums.up) += op.delta;
    if (!is_return || (is_add && !op.has_value)) continue;
    if (step > 1 && (__int128{op.value} - options.initial) % step != 0) {
      why.text = fmt::format(
          "Counter {}: {} is impossible. The counter begins at {}, and each add is a multiple of "
          "{}.",
          checker::quoted(op.counter), describe(op), options.initial, step);
      why.blame(kept[number]);
      return true;
    }
    const __int128 least = options.initial + ended_before[number].up + begun.down;
    const __int128 most = options.initial + ended_before[number].down + begun.up;
    if (op.value >= least && op.value <= most) continue;
    const bool is_low = op.value < least;
    why.text = fmt::format(
        "Counter {}: {} is too {}. With the adds that were acknowledged before it began, and any "
        "of those that began before it returned, the value is at {} {}.",
        checker::quoted(op.counter), describe(op), is_low ? "low" : "high",
        is_low ? "least" : "most", is_low ? least : most);
    why.blame(kept[number]);
    return true;
  }
  return false;
}

}  // namespace tally::sim::checker
