// What programs learn from the processor without a system call, and loops that make none.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>

#include "sim/programs/process/tracer/tracee.h"

namespace tally::sim::os {

// Many instructions leave some of these undefined, and processors then differ.
inline constexpr uint64_t kArithmeticFlags = 0x8d5;

// What emulated instructions need from their machine.
struct InstructionContext {
  int64_t now_ns;
  std::function<std::string(size_t count)> random_bytes;
  std::function<void()> before_cpuid;
};

// If the task has faulted at RDTSC, RDTSCP or a patch, executes this for it and says which it was.
enum class Instruction : uint8_t { kOther, kPatched, kTimeStamp };
Instruction emulate_instruction(const InstructionContext& context, Tracee& task);
// The same for XSAVEC, which QEMU and processors before 2015 lack.
bool emulate_xsavec(Tracee& task);

using CpuidAnswer = std::array<uint32_t, 4>;
CpuidAnswer cpuid_answer(uint32_t leaf, uint32_t subleaf);
// What XGETBV says: bits for the registers of x87, SSE and AVX.
uint32_t enabled_state_parts();
// A hash of the model and the features that programs see.
uint64_t processor_hash();

// Steps the task, to see if registers and memory repeat within `steps_max` instructions. If so,
// only another thread can end the loop: returns nullopt, and leaves the task at a place that does
// not depend on where the stepping began. Otherwise returns the task's last stop.
std::optional<Tracee::Stop> park_if_spinning(Tracee& task, size_t steps_max);
// Steps the task, and returns the address of an instruction that its outermost function repeats.
std::optional<uint64_t> address_in_loop(Tracee& task);
// A hash of the registers, and of the top of the stack, where interpreters have their variables.
uint64_t local_state_of(const Tracee& task);
struct Loop {
  std::vector<uint64_t> atomics;  // the addresses of the first two atomic instructions that repeat
  Tracee::Stop last_stop = Tracee::Stop::kStepped;
};
// Steps the task. With `only_idle`, an instruction must also repeat with the same local state.
Loop atomics_in_loop(Tracee& task, bool only_idle);

uint64_t hash_bytes(std::string_view bytes, uint64_t seed = 0);

}  // namespace tally::sim::os
