// GdbStub speaks gdb's remote protocol ("Debugging with GDB", appendix E). It never changes a run.
#pragma once

#include "sim/programs/process/debugger/journey.h"
#include "sim/programs/process/kernel/kernel.h"

namespace tally::sim::os {

struct Resumption {
  enum Kind : uint8_t { kQuit, kContinue, kStep, kContinueBack, kStepBack };
  Kind kind = kContinue;
  int tid = 0;            // that steps
  bool is_alone = false;  // gdb believes that the others stand still, so they must not halt
};

class GdbStub {
 public:
  GdbStub(const RealFd& socket, Journey& journey, std::string folder)
      : socket_(socket), journey_(journey), folder_(std::move(folder)) {}

  // Reports Journey::halt in this thread, and answers until gdb wants to go on.
  Resumption serve(const Kernel& kernel, const Thread& thread, VirtualTime now);
  // Returns true if gdb has sent Ctrl-C, or is gone.
  bool is_interrupted() const;
  // Prints a line in gdb. REQUIRES: it waits for a halt, or for a monitor command.
  void say(const std::string& line) const;

 private:
  std::optional<std::string> receive() const;
  void send(std::string_view packet) const;
  std::optional<Resumption> resumption_in(std::string_view packet) const;
  std::string answer(std::string_view packet);
  std::string answer_query(std::string_view packet) const;
  const Thread* thread_numbered(int tid) const;
  std::string halt_packet() const;
  std::string read_memory(uint64_t address, uint64_t count) const;
  std::string change_trap(std::string_view packet);
  std::string threads_xml() const;
  std::string libraries_xml() const;

  const RealFd& socket_;
  Journey& journey_;
  const std::string folder_;
  const Kernel* kernel_ = nullptr;  // these are of the present halt
  const Thread* thread_ = nullptr;
  VirtualTime now_{};
};

}  // namespace tally::sim::os
