#include "sim/programs/nodes/node_delays.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/text.h"

namespace tally::sim {

// It wakes no thread, and lasts through restarts.
bool NodeDelays::begin(const Fault& fault) {
  faults_[fault.id()].from_ms = programs_.plan_ms();
  return program_.machine().begin_delays(
      {fault.id(),
       {fault.file(), static_cast<uint64_t>(fault.place())},
       static_cast<uint64_t>(std::max<int64_t>(1, fault.ordinal())),
       fault.by_ms()});
}

bool NodeDelays::end(const Fault& fault) {
  if (fault.has_file() && count_of(fault) == 0) {
    programs_.findings.call_vacuous(
        fmt::format("no thread of n{} was delayed at {}+{:#x}; a new build has other addresses",
                    program_.number() + 1, printable(fault.file()), fault.place()));
  }
  return program_.machine().end_delays(fault.id());
}

uint64_t NodeDelays::count_of(const Fault& fault) const {
  return faults_.contains(fault.id()) ? faults_.at(fault.id()).count : 0;
}

void NodeDelays::on_delay(const DelayOrder& order, int64_t begin_ms, int tid) {
  DelayFault& cause = faults_[order.id];
  ++cause.count;
  Fault& single = record_.singles.emplace_back();
  single.set_kind(DELAY_THREADS);
  single.mutable_trigger()->set_at_ms(std::max(begin_ms, cause.from_ms));
  single.add_target()->set_node(program_.number() + 1);
  single.set_by_ms(order.length_ms);
  single.set_file(order.place.file);
  single.set_place(static_cast<int64_t>(order.place.address));
  if (order.ordinal > 1) single.set_ordinal(static_cast<int64_t>(order.ordinal));
  const bool may_be_shown = programs_.takes_stacks() && record_.stacks.size() <= kShownDelaysMax;
  if (programs_.narrator == nullptr && !may_be_shown) return;
  Stack& stack =
      record_.stacks.emplace_back(program_.machine().stack_of(tid, /*asks_java=*/may_be_shown));
  stack.machine = to_string(programs_.who(program_.number()));
  stack.state =
      fmt::format("delayed at {} ms", ms_text(programs_.now().time_since_epoch().count()));
  programs_.say(program_.number(),
                fmt::format("{} stands still for {} ms in {}, while the others go on", stack.thread,
                            order.length_ms, to_string(own_frame(stack))),
                TraceLine::kDelay);
}

}  // namespace tally::sim
