#include "net/posix/crash_line.h"

#include <fmt/format.h>
#include <unistd.h>

#include <array>
#include <csignal>
#include <exception>
#include <string>
#include <string_view>
#include <tuple>

#include "core/check.h"
#include "core/machine_call.h"

namespace tally {
namespace {

// SIGALRM ends a process whose last words hang, as on a terminal that nobody reads.
void limit_last_words() { alarm(2); }

// Users' commands and queries stay out of the log.
void write_last_line(int signal) {
  limit_last_words();
  std::array<char, 256> line{};
  const char* end = line.data();
  if (machine_call.entry != LogIndex(0)) {
    end = fmt::format_to(line.data(),
                         "{}: crashed while it applied entry {} of the log, which 'tallyctl log "
                         "dump' shows\n",
                         std::string_view(program_invocation_short_name).substr(0, 100),
                         machine_call.entry.value());
  } else if (!machine_call.query.empty()) {
    end = fmt::format_to(line.data(), "{}: crashed while it answered a query\n",
                         std::string_view(program_invocation_short_name).substr(0, 100));
  }
  std::ignore = write(STDERR_FILENO, line.data(), static_cast<size_t>(end - line.data()));
  std::ignore = std::raise(signal);
}

}  // namespace

void name_crashes_of_machine() {
  static const CheckHandler report_check = set_check_handler([](const std::string& message) {
    limit_last_words();
    report_check(message);
  });
  static const std::terminate_handler report_exception = std::set_terminate([] {
    limit_last_words();
    report_exception();
  });
  for (const int signal : {SIGABRT, SIGBUS, SIGFPE, SIGILL, SIGSEGV}) {
    struct sigaction action {};
    sigaction(signal, nullptr, &action);
    if (action.sa_handler != SIG_DFL) continue;  // the program, or a sanitizer, has its own
    action.sa_handler = write_last_line;
    action.sa_flags = static_cast<int>(SA_RESETHAND);
    sigaction(signal, &action, nullptr);
  }
}

}  // namespace tally
