// The part of ProcessHost that carries out DELAY_THREADS.
#include <fmt/format.h>

#include "core/text.h"
#include "sim/programs/process_host.h"

namespace tally::sim {

// It wakes no thread, and lasts through restarts.
bool ProcessHost::begin_delays(const Fault& fault) {
  delay_faults_[fault.id()].from_ms = programs_.plan_ms();
  return program_.machine().begin_delays(
      {fault.id(),
       {fault.file(), static_cast<uint64_t>(fault.place())},
       static_cast<uint64_t>(std::max<int64_t>(1, fault.ordinal())),
       fault.by_ms()});
}

void ProcessHost::end_delays(const Fault& fault) {
  if (program_.machine().end_delays(fault.id())) run_soon();
  if (!fault.has_file() || delay_count(fault) > 0) return;
  programs_.missed_delay =
      fmt::format("no thread of n{} was delayed at {}+{:#x}; a new build has other addresses",
                  id().value(), printable(fault.file()), fault.place());
}

uint64_t ProcessHost::delay_count(const Fault& fault) const {
  return delay_faults_.contains(fault.id()) ? delay_faults_.at(fault.id()).count : 0;
}

void ProcessHost::on_delay(const DelayOrder& order, int64_t begin_ms, int tid) {
  DelayFault& cause = delay_faults_[order.id];
  ++cause.count;
  Fault& single = programs_.delays.emplace_back();
  single.set_kind(DELAY_THREADS);
  single.mutable_trigger()->set_at_ms(std::max(begin_ms, cause.from_ms));
  single.add_target()->set_node(number() + 1);
  single.set_by_ms(order.length_ms);
  single.set_file(order.place.file);
  single.set_place(static_cast<int64_t>(order.place.address));
  if (order.ordinal > 1) single.set_ordinal(static_cast<int64_t>(order.ordinal));
  const bool may_be_shown =
      programs_.takes_stacks() && programs_.delayed_stacks.size() <= kShownDelaysMax;
  if (programs_.narrator == nullptr && !may_be_shown) return;
  Stack& stack = programs_.delayed_stacks.emplace_back(
      program_.machine().stack_of(tid, /*asks_java=*/may_be_shown));
  stack.machine = to_string(programs_.who(number()));
  stack.state =
      fmt::format("delayed at {} ms", ms_text(programs_.now().time_since_epoch().count()));
  programs_.say(number(),
                fmt::format("{} stands still for {} ms in {}, while the others go on", stack.thread,
                            order.length_ms, to_string(own_frame(stack))),
                TraceLine::kDelay);
}

}  // namespace tally::sim
