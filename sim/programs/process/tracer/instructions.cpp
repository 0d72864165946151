// The instructions that we execute for a program.
#include <tuple>

#include "sim/programs/process/elf/binary.h"
#include "sim/programs/process/elf/decode.h"
#include "sim/programs/process/elf/patches.h"
#include "sim/programs/process/tracer/address_space.h"
#include "sim/programs/process/tracer/processor.h"

namespace tally::sim::os {
namespace {

bool decode_next(const Tracee& task, Decoded& out) {
  std::string code;
  for (uint64_t at = 0; at < 16; at += 8) {
    code += bytes_of(task.space().breakpoints.code_at(task, task.registers.rip + at));
    if (decode_fully(task.fault().si_signo == SIGSEGV ? unpatched(code) : code, out)) return true;
  }
  return false;
}

unsigned long long& register_of(Registers& r, ZydisRegister name) {
  const std::array all = {&r.rax, &r.rcx, &r.rdx, &r.rbx, &r.rsp, &r.rbp, &r.rsi, &r.rdi,
                          &r.r8,  &r.r9,  &r.r10, &r.r11, &r.r12, &r.r13, &r.r14, &r.r15};
  return name == ZYDIS_REGISTER_RIP || name == ZYDIS_REGISTER_EIP
             ? r.rip
             : *all.at(static_cast<size_t>(whole_register(name) - ZYDIS_REGISTER_RAX));
}

void set_result(Registers& state, const ZydisDecodedOperand& target, uint64_t value) {
  auto& whole = register_of(state, target.reg.value);
  whole = (target.size == 16 ? whole >> 16 << 16 : 0) | value >> (64 - target.size);
}

void answer_cpuid(const InstructionContext& context, Tracee& task) {
  context.before_cpuid();
  Registers& state = task.registers;
  std::tie(state.rax, state.rbx, state.rcx, state.rdx) = std::tuple_cat(
      cpuid_answer(static_cast<uint32_t>(state.rax), static_cast<uint32_t>(state.rcx)));
}

}  // namespace

Instruction emulate_instruction(const InstructionContext& context, Tracee& task) {
  Decoded one;
  if (task.fault().si_signo != SIGSEGV || task.fault().si_code != SI_KERNEL ||
      !decode_next(task, one))
    return Instruction::kOther;
  Registers& state = task.registers;
  switch (one.mnemonic) {
    case ZYDIS_MNEMONIC_RDTSCP: state.rcx = 0; [[fallthrough]];
    case ZYDIS_MNEMONIC_RDTSC:
      state.rax = static_cast<uint32_t>(context.now_ns);  // the processor runs at 1 GHz
      state.rdx = static_cast<uint64_t>(context.now_ns) >> 32;
      state.rip += one.length;
      return Instruction::kTimeStamp;
    case ZYDIS_MNEMONIC_CPUID: answer_cpuid(context, task); break;
    case ZYDIS_MNEMONIC_XGETBV:
      state.rax = enabled_state_parts();
      state.rdx = 0;
      break;
    case ZYDIS_MNEMONIC_RDRAND:
    case ZYDIS_MNEMONIC_RDSEED:
      set_result(state, one.operands[0], number_at<uint64_t>(context.random_bytes(8), 0));
      state.eflags = (state.eflags & ~kArithmeticFlags) | ZYDIS_CPUFLAG_CF;
      break;
    case ZYDIS_MNEMONIC_RDPID: set_result(state, one.operands[0], 0); break;
    default: return Instruction::kOther;
  }
  state.rip += one.length;
  return Instruction::kPatched;
}

// Without XSAVEC, glibc would need 11 KB of stack to bind a function. Up to AVX, its format is that
// of XSAVE, but for a flag in the header.
bool emulate_xsavec(Tracee& task) {
  constexpr uint64_t kHeaderOffset = 512;
  constexpr std::pair<uint64_t, Range> kPieces[] = {
      {1, {0, 24}}, {1, {32, 160}}, {2, {160, 416}}, {4, {576, 832}}};
  Decoded one;
  if (task.fault().si_signo != SIGILL || !decode_next(task, one) ||
      (one.mnemonic != ZYDIS_MNEMONIC_XSAVEC && one.mnemonic != ZYDIS_MNEMONIC_XSAVEC64))
    return false;
  Registers state = task.registers;
  state.rip += one.length;
  const auto value = [&](ZydisRegister name) {
    return name == ZYDIS_REGISTER_NONE ? 0 : register_of(state, name);
  };
  const auto& memory = one.operands[0].mem;
  const uint64_t address = value(memory.base) + value(memory.index) * memory.scale +
                           static_cast<uint64_t>(memory.disp.value);
  const std::string vectors = task.vector_state();
  uint64_t parts = state.rax & enabled_state_parts();
  // Like the instruction, this leaves out the upper halves while they are zero.
  if (vectors.find_first_not_of('\0', 576) >= 832) parts &= 3;
  try {
    for (const auto& [part, piece] : kPieces) {
      if ((parts & part) != 0)
        task.write(address + piece.begin, vectors.substr(piece.begin, piece.size()));
    }
    constexpr size_t kControlOffset = offsetof(user_fpregs_struct, mxcsr);
    task.write(address + kControlOffset, vectors.substr(kControlOffset, 8));
    task.put(address + kHeaderOffset, std::array<uint64_t, 2>{parts, 0});
  } catch (const Errno&) {
    return false;
  }
  task.registers = state;
  return true;
}

}  // namespace tally::sim::os
