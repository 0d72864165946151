#include "sim/programs/process/tracer/tasks.h"

#include <gtest/gtest.h>
#include <unistd.h>

#include <csignal>

namespace tally::sim::os {
namespace {

constexpr int kEarlierHandlerCode = 7;

[[noreturn]] void run_beside_tasks(void (*work)()) {
  std::signal(SIGSEGV, [](int) { _exit(kEarlierHandlerCode); });
  for (int i = 0; i < 2; ++i) add_task(getpid());
  work();
  _exit(0);
}

void execute_cpuid() { asm volatile("cpuid" ::: "rax", "rbx", "rcx", "rdx"); }
void execute_privileged() { asm volatile("hlt"); }

}  // namespace

TEST(Tasks, TheSimulatorMayStillExecuteCpuid) {
  EXPECT_EXIT(run_beside_tasks(execute_cpuid), ::testing::ExitedWithCode(0), "");
}

TEST(Tasks, OtherFaultsReachTheEarlierHandler) {
  const ::testing::ExitedWithCode is_handled(kEarlierHandlerCode);
  EXPECT_EXIT(run_beside_tasks(execute_privileged), is_handled, "");
  EXPECT_EXIT(run_beside_tasks([] { raise(SIGSEGV); }), is_handled, "");
}

}  // namespace tally::sim::os
