// Classifies the end of a process by its status and its own last words. This happens once, and
// knows nothing of faults or of the cluster file, so that no excuse can change what has happened.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "sim/programs/machines/runtime_reports.h"
#include "sim/programs/process/machine.h"

namespace tally::sim {

// What a program prints or does within this time belongs to one failure.
inline constexpr Duration kMoment = ms(100);
// An orderly shutdown may take so long after its cause.
inline constexpr Duration kShutdownTime = ms(3000);

struct Ending {
  enum class Kind : uint8_t {
    kExit,    // with any code, or by a signal that asks for it
    kKilled,  // for lack of memory, or by a signal that nobody has asked for, such as SIGPIPE
    kAbort,   // a panic, a failed assertion or an uncaught exception, with which a program may give
              // up
    kDefect,  // what no program does on purpose, such as SIGSEGV or a nil pointer
  };

  Kind kind = Kind::kExit;
  std::string program = {};
  std::string how = {};                   // such as "dies of the signal 11"
  std::vector<std::string> message = {};  // the lines of the fatal one, if any
  // What tells it from others, in words that other runs share. For kExit, it may be empty.
  std::string symptom = {};
  // The exception that it has logged among its last words, if `symptom` has no stack trace.
  std::string where = {};
  VirtualTime began_at{};  // with the first of its last words
  bool names_disk_error = false;
  Scene scene = {};

  bool is_crash() const { return kind != Kind::kExit; }
  std::string text() const { return program + " " + how; }
  std::string first_line() const { return message.empty() ? "" : message.front(); }
};

// Such as "exits with the code 1".
std::string exit_text_of(const ProgramExit& exit);

// Returns true unless the process has exited, or has obeyed a signal with which programs are
// stopped.
bool is_forced(const ProgramExit& exit);

// Keeps what each process of a machine has printed last.
class Endings {
 public:
  void add(int pid, VirtualTime at, std::string_view bytes);
  void add(const TextUse& use, VirtualTime at, std::string_view bytes);
  // The processes that may have lost a thread, and when their reports will be complete.
  std::map<int, VirtualTime> suspects() const;
  // Ends the suspicion, unless the thread may still unwind. Returns the death if it was right.
  std::optional<Ending> dead_thread(int pid, const std::function<bool(int tid)>& lives);
  // A thread of the process is held from `at` on. That time must not age its last words, or a delay
  // before its exit would give the failure another name.
  void on_hold(int pid, VirtualTime at, Duration length);
  // `stack` is that of a process with Death::own_signal. Only the caller knows whether a forced
  // end `is_violent`, or as harmless as that of `yes` in a pipeline. REQUIRES: `death` has an exit.
  Ending classify(const Death& death, VirtualTime at, Stack stack = {}, bool is_violent = false);

 private:
  struct Output {
    PrintedLines lines;
    PrintedLine rest;  // has no end yet
    VirtualTime held_until = {};

    void push(PrintedLine line);
  };

  // The first line that hints_at_dead_thread().
  struct Suspicion {
    VirtualTime at;
    VirtualTime due_at;
    int tid;
    std::string program;
  };

  std::map<int, Output> outputs_;        // by pid
  std::map<int, Suspicion> suspicions_;  // the same
};

}  // namespace tally::sim
