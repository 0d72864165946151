#include "sim/cli/runner/crash_reports.h"

#include <fmt/format.h>

#include <array>
#include <csignal>
#include <cstdlib>
#include <exception>
#include <string>
#include <string_view>

#include "core/check.h"
#include "sim/cli/runner/crash_stack.h"

namespace tally::tools {
namespace {

struct Signal {
  int number;
  std::string_view text;
};
constexpr std::array kSignals = {Signal{SIGSEGV, "segmentation fault"}, Signal{SIGBUS, "bus error"},
                                 Signal{SIGFPE, "arithmetic error, such as a division by zero"},
                                 Signal{SIGILL, "illegal instruction"},
                                 Signal{SIGABRT, "it has called abort()"}};

bool is_reporting = false;
int object_count = 0;

void stop_reporting() {
  is_reporting = false;
  for (const Signal& each : kSignals) std::signal(each.number, SIG_DFL);
}

// Ends the run with `what` as its failure. The simulator treats failures with the same text as one
// bug, so `what` should not contain values that differ from run to run.
[[noreturn]] void report(std::string_view what) {
  stop_reporting();
  const CheckHandler handler = set_check_handler(nullptr);
  set_check_handler(handler);
  handler(fmt::format("the system has crashed: {}", what));
  std::abort();
}

void on_signal(int number) {
  remember_crash_stack(__builtin_return_address(0));
  for (const Signal& each : kSignals) {
    if (each.number == number) report(each.text);
  }
}

void on_exit() {
  if (!is_reporting) return;
  remember_crash_stack(__builtin_return_address(0));
  report("it has called exit()");
}

void on_terminate() {
  remember_crash_stack(__builtin_return_address(0));
  try {
    if (std::current_exception()) throw;
  } catch (const std::exception& error) {
    report(fmt::format("nobody has caught the exception '{}'", error.what()));
  } catch (...) {
    report("nobody has caught an exception");
  }
  report("it has called std::terminate()");
}

}  // namespace

CrashReports::CrashReports() {
  ++object_count;
  is_reporting = true;
  // After a stack overflow, the signal handler needs a stack of its own.
  static std::array<char, 8 << 20> memory;
  const stack_t stack{.ss_sp = memory.data(), .ss_flags = 0, .ss_size = memory.size()};
  sigaltstack(&stack, nullptr);
  struct sigaction action {};
  action.sa_handler = on_signal;
  action.sa_flags = SA_ONSTACK;
  for (const Signal& each : kSignals) sigaction(each.number, &action, nullptr);
  std::atexit(on_exit);
  std::set_terminate(on_terminate);
}

CrashReports::~CrashReports() {
  if (--object_count == 0) stop_reporting();
}

}  // namespace tally::tools

// Replaces the function of the C library that a failed assert() calls. This version reports the
// file, the line and the condition as the failure of the run. With the original, the simulator
// would see only an abort().
extern "C" void __assert_fail(const char* condition, const char* file, unsigned line,
                              const char* /*function*/) noexcept {
  tally::tools::stop_reporting();
  tally::tools::remember_crash_stack(__builtin_return_address(0));
  tally::check_failed(file, static_cast<int>(line), condition);
}
