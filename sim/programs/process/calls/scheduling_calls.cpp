// Affinities, policies and priorities. They are checked and told back, but the seed decides who
// runs.
#include <sched.h>

#include <bit>

#include "sim/programs/process/calls/calls.h"

namespace tally::sim::os {
namespace {

Scheduling& scheduling_of(const Call& call, int tid, int error_if_negative = EINVAL) {
  Thread* thread = tid == 0 ? &call.thread : call.kernel.find_thread(tid);
  require(thread != nullptr || tid != kInitPid, EPERM);  // it exists, if only as a number
  require(thread != nullptr, tid < 0 ? error_if_negative : ESRCH);
  return thread->scheduling;
}

// The caller stands in for a group or a user.
Thread& prioritized_thread(const Call& call, bool is_one, int tid) {
  if (!is_one) call.kernel.make_up("the priorities of groups and users");
  Thread* thread = !is_one || tid == 0 ? &call.thread : call.kernel.find_thread(tid);
  require(thread != nullptr, ESRCH);
  return *thread;
}

uint64_t existing_processors(const Call& call, uint64_t mask) {
  return mask & ~uint64_t{0} >> (64 - call.kernel.options.processor_count);
}

int sys_sched_getaffinity(const Call& call, int tid, uint32_t size, Address out) {
  require(size >= 8 && size % 8 == 0, EINVAL);
  call.task.put(out, existing_processors(call, scheduling_of(call, tid, ESRCH).affinity));
  return 8;
}

int sys_sched_setaffinity(const Call& call, int tid, uint32_t size, Address address) {
  uint64_t mask = 0;
  call.task.read(address, &mask, std::min<size_t>(size, sizeof mask));
  Scheduling& scheduling = scheduling_of(call, tid, ESRCH);
  require(mask != 0, EINVAL);
  if (existing_processors(call, mask) == 0) return call.kernel.refuse("more processors", EINVAL);
  scheduling.affinity = mask;
  return 0;
}

template <int kOfRealTime>
int priority_bound(const Call&, int policy) {
  if (policy == SCHED_FIFO || policy == SCHED_RR) return kOfRealTime;
  return policy >= SCHED_OTHER && policy <= SCHED_DEADLINE ? 0 : -EINVAL;
}

int sys_sched_setscheduler(const Call& call, int tid, int policy, Address parameters) {
  require(parameters != 0, EINVAL);
  Scheduling& scheduling = scheduling_of(call, tid);
  const int priority = call.task.get<int>(parameters);
  const int kind = policy & ~SCHED_RESET_ON_FORK;
  require(priority >= 0 && priority >= priority_bound<1>(call, kind) &&
              priority <= priority_bound<99>(call, kind),
          EINVAL);
  scheduling.policy = policy;
  scheduling.priority = priority;
  return 0;
}

}  // namespace

void add_scheduling_calls(CallTable& table) {
  table.add("sched_getaffinity", sys_sched_getaffinity);
  table.add("sched_setaffinity", sys_sched_setaffinity);
  table.add("getcpu", [](const Call& call, Address processor, Address node) {
    call.give(node, 0);
    return call.give(processor, std::countr_zero(call.thread.scheduling.affinity));
  });
  table.add("sched_getscheduler",
            [](const Call& call, int tid) { return scheduling_of(call, tid).policy; });
  table.add("sched_setscheduler", sys_sched_setscheduler);
  table.add("sched_getparam", [](const Call& call, int tid, Address out) {
    return out == 0 ? -EINVAL : call.give(out, scheduling_of(call, tid).priority);
  });
  table.add("sched_setparam", [](const Call& call, int tid, Address parameters) {
    return sys_sched_setscheduler(call, tid, scheduling_of(call, tid).policy, parameters);
  });
  table.add("sched_rr_get_interval", [](const Call& call, int tid, Address out) {
    return call.give(out,
                     to_timespec(scheduling_of(call, tid).policy == SCHED_RR ? kSecondNs / 10 : 0));
  });
  table.add("sched_get_priority_min", priority_bound<1>);
  table.add("sched_get_priority_max", priority_bound<99>);
  table.add("getpriority", [](const Call& call, int kind, int id) {
    return 20 - prioritized_thread(call, kind == PRIO_PROCESS, id).process->niceness;
  });
  // Linux keeps one for each thread, so a thread may set what another has exceeded.
  table.add("setpriority", [](const Call& call, int kind, int id, int niceness) {
    require(niceness >= 0, EACCES);
    prioritized_thread(call, kind == PRIO_PROCESS, id).process->niceness = std::min(niceness, 19);
    return 0;
  });
  constexpr int kOfProcess = 1;  // IOPRIO_WHO_PROCESS
  table.add("ioprio_get", [](const Call& call, int kind, int id) {
    return prioritized_thread(call, kind == kOfProcess, id).scheduling.disk_priority;
  });
  table.add("ioprio_set", [](const Call& call, int kind, int id, int priority) {
    prioritized_thread(call, kind == kOfProcess, id).scheduling.disk_priority = priority & 0xffff;
    return 0;
  });
}

}  // namespace tally::sim::os
