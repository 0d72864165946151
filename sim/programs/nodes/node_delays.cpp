#include "sim/programs/nodes/node_delays.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/text.h"
#include "sim/plan/plan.h"
#include "sim/programs/search/dealt_holds.h"
#include "sim/programs/search/delay_plans.h"
#include "sim/world/stages.h"

namespace tally::sim {
namespace {

// A runner's assertion is not where a race is, and neither is Rust's precompiled library.
bool is_users(const StackFrame& frame) {
  constexpr std::string_view kRunners[] = {
      "testing.", "testing::",  "test::", "_cgo_",
      "x_cgo_",   "org.junit.", "junit.", "github.com/stretchr/testify"};
  constexpr std::string_view kCrates[] = {"3std", "4core", "5alloc", "4test"};
  const std::string_view name = frame.function;
  const auto begins = [&](std::string_view one) { return name.starts_with(one); };
  const auto ends = [&](std::string_view one) { return name.ends_with(one); };
  return !frame.is_library && std::ranges::none_of(kRunners, begins) &&
         !(name.starts_with("_R") && std::ranges::any_of(kCrates, ends));
}

// Without the path of a Go package.
std::string where_text(const Stack& stack) {
  const auto own = std::ranges::find_if(stack.frames, is_users);
  StackFrame frame = own == stack.frames.end() ? stack.frames.front() : *own;
  if (frame.line.find(".go:") != std::string::npos)
    frame.function.erase(0, frame.function.rfind('/') + 1);
  return to_string(frame);
}

}  // namespace

// It wakes no thread, and lasts through restarts.
bool NodeDelays::begin(const Fault& fault) {
  // It may have waited for the end of a test's boot.
  const bool is_timed = is_lone_test(programs_.spec) && fault.trigger().has_at_ms();
  faults_[fault.id()] = {.from_ms = is_timed ? fault.trigger().at_ms() : programs_.plan_ms(),
                         .is_single = is_single_hold(fault)};
  if (fault.kind() == SLOW_LOOPBACK) {
    loopback_faults_.push_back(fault);
    apply_loopback_faults();
    return true;
  }
  if (!is_single_hold(fault)) return begin_search(fault);
  Hold hold = hold_of(fault);
  // In a random order, the further turns of a trace would make races of their own.
  hold.is_traced =
      programs_.setup.server_count() == 0 && !programs_.spec.redraw && has_few_singles();
  program_.machine().hold(hold);
  return true;
}

bool NodeDelays::begin_search(const Fault& fault) {
  const auto choice = static_cast<uint64_t>(fault.place());
  const TestRun* calm = programs_.spec.subject.calm_test.get();
  if (fault.kind() == BUSY || calm == nullptr || !is_dealt(calm->passes, choice)) {
    return program_.machine().begin_search(
        {fault.id(), choice, delay_us_of(fault), static_cast<uint64_t>(fault.count())});
  }
  for (Hold& hold : deal_holds(calm->passes, choice, delay_us_of(fault))) {
    hold.id = fault.id();
    if (!hold.point.is_call() || programs_.setup.faults.contains(BUSY))
      program_.machine().hold(hold);
  }
  return true;
}

bool NodeDelays::has_few_singles() const {
  return std::ranges::count_if(programs_.spec.plan, is_single_hold) <= kShownHoldsMax;
}

// Of several at once, the slowest counts.
void NodeDelays::apply_loopback_faults() {
  const Fault slowest =
      loopback_faults_.empty() ? Fault() : std::ranges::max(loopback_faults_, {}, &Fault::by_us);
  program_.machine().slow_loopback(us(slowest.by_us()), static_cast<uint64_t>(slowest.place()));
}

bool NodeDelays::end(const Fault& fault) {
  if (fault.kind() == SLOW_LOOPBACK) {
    std::erase_if(loopback_faults_, [&](const Fault& one) { return one.id() == fault.id(); });
    apply_loopback_faults();
    return false;
  }
  if (fault.has_call() && count_of(fault) == 0) {
    programs_.findings.call_vacuous(fmt::format(
        "thread {} of n{} never made the call of fault {}; a changed program makes other calls",
        fault.place(), program_.number() + 1, fault.id()));
  }
  if (fault.has_file() && count_of(fault) == 0) {
    programs_.findings.call_vacuous(
        fmt::format("no thread of n{} was delayed at {}+{:#x}; a new build has other addresses",
                    program_.number() + 1, printable(fault.file()), fault.place()));
  }
  return program_.machine().end_holds(fault.id());
}

uint64_t NodeDelays::count_of(const Fault& fault) const {
  if (fault.kind() == SLOW_LOOPBACK) return program_.machine().loopback_count();
  return faults_.contains(fault.id()) ? faults_.at(fault.id()).count : 0;
}

void NodeDelays::on_hold(const Hold& hold, const HeldThread& held, VirtualTime at) {
  constexpr size_t kRecordedMax = 500;
  DelayFault& cause = faults_[hold.id];
  ++cause.count;
  Fault single = fault_of(hold, program_.number() + 1);
  single.mutable_trigger()->set_at_ms(std::max(held.ordered_ms, cause.from_ms));
  if (record_.last.size() == kRecordedMax) record_.last.pop_front();
  record_.last.push_back({std::move(single), at});
  record_.longest_us = std::max(record_.longest_us, hold.length_us);

  const HoldPoint& point = hold.point;
  const std::string how =
      delay_text(hold.length_us) + (point.is_call() ? " after " + point.call + "()" : "");
  // Most drawn delays are harmless, so their functions must not seem to be causes.
  if (!cause.is_single || !has_few_singles() ||
      (programs_.narrator == nullptr && !programs_.takes_stacks())) {
    const std::string site =
        fmt::format(" at {}+{:#x}", printable(point.site.file), point.site.address);
    return programs_.say(
        program_.number(),
        fmt::format("thread {} stands still for {}{}", held.tid, how, point.is_call() ? "" : site),
        TraceLine::kDrawnDelay);
  }
  Stack& stack = record_.stacks.emplace_back(stack_of(held.tid));
  stack.state = fmt::format("delayed at {} ms", ms_text(at.time_since_epoch().count()));
  const std::string where = where_text(stack);
  record_.sides.push_back({true, stack.thread, where, point.call, at, us(hold.length_us)});
  record_.sides.back().is_in_own_code = std::ranges::any_of(stack.frames, is_users);
  for (const StackFrame& frame : stack.frames) record_.sides.back().callers += to_string(frame);
  programs_.say(
      program_.number(),
      fmt::format("{} stands still for {} in {}, while the others go on", stack.thread, how, where),
      TraceLine::kDelay);
}

// A turn that begins in a runtime's scheduler is better told by its end.
void NodeDelays::on_last_turn(int tid, VirtualTime at, bool has_ended) {
  if (programs_.narrator == nullptr && !programs_.takes_stacks()) return;
  if (!has_ended || std::ranges::none_of(last_turn_.frames, is_users)) last_turn_ = stack_of(tid);
  if (!has_ended) return;
  last_turn_.state = "meanwhile";
  const std::string where =
      std::ranges::any_of(last_turn_.frames, is_users) ? where_text(last_turn_) : "";
  record_.stacks.push_back(last_turn_);
  record_.sides.push_back({.thread = last_turn_.thread, .where = where, .at = at});
  programs_.say(program_.number(),
                fmt::format("meanwhile, {} gets {}", last_turn_.thread,
                            where.empty() ? "ahead" : "to " + where),
                TraceLine::kDelay);
}

Stack NodeDelays::stack_of(int tid) const {
  Stack stack = program_.machine().stack_of(tid, /*asks_runtime=*/programs_.takes_stacks());
  stack.machine = to_string(programs_.who(program_.number()));
  return stack;
}

}  // namespace tally::sim
