// What we add to every program: a filter for its system calls, and a few pages at a fixed address.
#pragma once

#include <cstdint>
#include <string>

#include "sim/programs/process/tracer/real_fd.h"

namespace tally::sim::os {

// A vDSO whose clocks read ClockPage. The address suits the sanitizers' layouts too.
inline constexpr uint64_t kRuntimeAddress = 0x7e80'0000'0000;
// With this code, the tracer makes real calls: the first from the registers, and the others from
// the stack. It counts them down in rbx, and raises SIGTRAP after the last, or after one that
// fails.
inline constexpr uint64_t kGateAddress = kRuntimeAddress + 0x800;
inline constexpr uint64_t kClockAddress = kRuntimeAddress + 0x1000;
inline constexpr uint64_t kProgramNameAddress = kRuntimeAddress + 0x2000;
// For the arguments of those calls.
inline constexpr uint64_t kScratchAddress = kRuntimeAddress + 0x3000;
inline constexpr uint64_t kRuntimeEnd = kRuntimeAddress + 0x4000;

// All processes of a machine share this with the simulator.
struct ClockPage {
  int64_t monotonic_ns;  // each reading adds to it
  int64_t wall_offset_ns;
  int64_t readings_left;  // then a reading becomes a system call, so that other threads get a turn
};

// The page at kRuntimeAddress.
const std::string& runtime_code();
// A program that consists of the pages above.
const RealFd& runtime_program();
// A shared library with the functions of Antithesis's libvoidstar.so. It passes JSON to
// prctl(kSdkMessageOption, text, size), gets random numbers from getrandom(), and ignores coverage
// and all other messages.
const std::string& voidstar_library();
inline constexpr int kSdkMessageOption = 0x54414c59;
// From now on, the calling task stops at its tracer for every call that does not come from the
// gate. Without a tracer, such calls fail. Returns false on an error.
bool install_filter();

}  // namespace tally::sim::os
