#include "sim/programs/search/delay_plans.h"

#include "sim/plan/draw_plan.h"
#include "sim/plan/param_drawer.h"
#include "sim/plan/plan.h"
#include "sim/programs/process/machine.h"
#include "sim/world/stages.h"

namespace tally::sim {
namespace {

PlanError site_error(const Fault& fault) {
  constexpr int64_t kAddressEnd = (int64_t{1} << 47) - 4096;
  if (fault.has_by_us() && (fault.has_by_ms() || !fault.has_file()))
    return {"can have by_us only with `file`, and in place of by_ms", "by_us"};
  if (!fault.has_file() && !fault.has_ordinal()) return {};
  if (fault.file().empty() || fault.file().find('/') != std::string::npos)
    return {"needs the name of a program or library in `file`, without its folder", "file"};
  if (!fault.has_place() || fault.place() >= kAddressEnd)
    return {"needs an address in that file as its `place`", "place"};
  return {};
}

PlanError busy_error(const Fault& fault) {
  if (!fault.has_call() && !fault.has_ordinal()) {
    if (fault.count() >= 1) return {};
    return {"needs a count of at least 1, to delay one in so many system calls, or a `call`",
            "count"};
  }
  if (!is_system_call(fault.call()))
    return {"needs a system call in `call`, such as \"futex\"", "call"};
  if (fault.has_count())
    return {"has both call and count; `ordinal` says which call is meant", "count"};
  if (!fault.has_place()) return {"needs the id of a thread as its `place`", "place"};
  return {};
}

}  // namespace

Hold hold_of(const Fault& fault) {
  Hold hold{.id = fault.id(),
            .ordinal = static_cast<uint64_t>(std::max<int64_t>(1, fault.ordinal())),
            .length_us = delay_us_of(fault)};
  if (fault.has_call()) {
    hold.point = {.call = fault.call(),
                  .tid = static_cast<int>(std::min<int64_t>(fault.place(), INT32_MAX))};
  } else {
    hold.point.site = {fault.file(), static_cast<uint64_t>(fault.place())};
  }
  return hold;
}

Fault fault_of(const Hold& hold, int64_t node) {
  Fault fault;
  fault.set_id(hold.id);
  fault.add_target()->set_node(node);
  if (hold.point.is_call()) {
    fault.set_kind(BUSY);
    fault.set_call(hold.point.call);
    fault.set_place(hold.point.tid);
  } else {
    fault.set_kind(DELAY_THREADS);
    fault.set_file(hold.point.site.file);
    fault.set_place(static_cast<int64_t>(hold.point.site.address));
  }
  if (hold.ordinal > 1) fault.set_ordinal(static_cast<int64_t>(hold.ordinal));
  set_length(fault, hold.length_us);
  return fault;
}

void set_length(Fault& fault, int64_t length_us) {
  fault.clear_by_ms();
  fault.clear_by_us();
  if (fault.kind() == DELAY_THREADS && length_us % 1000 == 0) {
    fault.set_by_ms(length_us / 1000);
  } else {
    fault.set_by_us(length_us);
  }
}

// Some races need the very first requests.
void add_delays(uint64_t seed, const Params& params, FaultKind kind, std::vector<Fault>& plan) {
  constexpr uint64_t kFirstFaultId = 4'000'000;  // draw_plan() never gets this far
  const int64_t at_ms = has_stages(params) && ParamDrawer(seed).chance("races.early", 30)
                            ? 0
                            : params.faults().calm_start_ms();
  if (at_ms >= params.duration_ms()) return;
  const uint64_t fault_id = kFirstFaultId + static_cast<uint64_t>(kind - DELAY_THREADS);
  Fault& fault = plan.emplace_back(
      draw_fault(seed, params, {.kinds = {kind}}, fault_id, at_ms, params.duration_ms()));
  fault.set_id(std::ssize(plan));
  fault.clear_duration_ms();
}

PlanError delay_error(const Fault& fault) {
  if (fault.trigger().first_start()) return {"cannot have first_start", "trigger.first_start"};
  const bool needs_us = fault.kind() != DELAY_THREADS || fault.has_by_us();
  if (needs_us && (fault.by_us() < 1 || fault.by_us() > 10'000'000))
    return {"needs by_us within 1 .. 10000000", "by_us"};
  if (fault.kind() == DELAY_THREADS) return site_error(fault);
  return fault.kind() == BUSY ? busy_error(fault) : PlanError();
}

}  // namespace tally::sim
