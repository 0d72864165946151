#include "sim/process/kernel/busy_computer.h"

#include <algorithm>

#include "sim/process/kernel/kernel.h"

namespace tally::sim::os {

void BusyComputer::begin(const BusyOrder& order) {
  if (order.call.empty()) return searches_.push_back(order);
  singles_.emplace(Pass{order.place, order.ordinal, order.call}, order);
}

void BusyComputer::end(int64_t id) {
  std::erase_if(searches_, [&](const BusyOrder& one) { return one.id == id; });
  std::erase_if(singles_, [&](const auto& one) { return one.second.id == id; });
}

void BusyComputer::after_call(Thread& thread) {
  // Each scale of time, down to a thousandth of the longest delay, is equally likely.
  constexpr uint64_t kScaleCount = 11;
  if (!kernel_.options.on_busy || !thread.task || thread.process->command != 0) return;
  const auto tid = static_cast<uint64_t>(thread.tid);
  const uint64_t ordinal = ++thread.call_counts[thread.call_number];
  for (const BusyOrder& search : searches_) {
    const uint64_t bits =
        draw(search.place, kernel_.options.number, tid, thread.call_number, ordinal);
    if (bits % search.count != 0) continue;
    delay(thread, {.id = search.id,
                   .length_us = std::max<int64_t>(1, search.length_us >> scale(bits, kScaleCount)),
                   .place = tid,
                   .call = call_name(thread.call_number),
                   .ordinal = ordinal});
  }
  if (singles_.empty()) return;
  const Pass pass{tid, ordinal, call_name(thread.call_number)};
  while (const auto single = singles_.extract(pass)) delay(thread, single.mapped());
}

void BusyComputer::delay(Thread& thread, const BusyOrder& single) {
  thread.busy_until_ns = std::max(thread.busy_until_ns, kernel_.now_ns()) + single.length_us * 1000;
  delayed_.insert(&thread);
  kernel_.options.on_busy(single);
}

int64_t BusyComputer::next_end_ns() {
  std::erase_if(delayed_,
                [&](const Thread* one) { return one->busy_until_ns <= kernel_.now_ns(); });
  int64_t next_ns = kForeverNs;
  for (const Thread* one : delayed_) next_ns = std::min(next_ns, one->busy_until_ns);
  return next_ns;
}

}  // namespace tally::sim::os
