// What CPUID says. Programs see one processor everywhere: x86-64-v3 with AES, named like a Skylake.
// On an older one, they see it without the instructions that they could not execute.
#include <cpuid.h>

#include <algorithm>
#include <map>

#include "sim/programs/process/tracer/processor.h"

namespace tally::sim::os {
namespace {

constexpr uint32_t kExtendedLeaf = 0x8000'0000;
constexpr uint32_t kFastStrings = 1 << 9;  // ERMS, which is only a hint
// XSAVE is not trapped, so its area must hold what any real processor has, up to AMX.
constexpr uint32_t kXsaveBytes = 11'008;

CpuidAnswer fixed_answer(uint32_t leaf, uint32_t subleaf) {
  static const std::map<std::pair<uint32_t, uint32_t>, CpuidAnswer> kTable = {
      {{0, 0}, {0xd, signature_INTEL_ebx, signature_INTEL_ecx, signature_INTEL_edx}},
      {{1, 0},
       {0x506e3, 0x1'0800,
        bit_SSE3 | bit_PCLMUL | bit_SSSE3 | bit_FMA | bit_CMPXCHG16B | bit_SSE4_1 | bit_SSE4_2 |
            bit_MOVBE | bit_POPCNT | bit_AES | bit_XSAVE | bit_OSXSAVE | bit_AVX | bit_F16C,
        0x0788'8111}},  // FPU, TSC, CMPXCHG8B, CMOV, CLFLUSH, MMX, FXSAVE, SSE and SSE2
      // Caches of 32, 32 and 256 KiB, and of 8 MiB.
      {{2, 0}, {0xff01}},
      {{4, 0}, {0x121, 0x01c0'003f, 63}},
      {{4, 1}, {0x122, 0x01c0'003f, 63}},
      {{4, 2}, {0x143, 0x00c0'003f, 1023}},
      {{4, 3}, {0x163, 0x03c0'003f, 8191, 6}},
      {{7, 0}, {0, bit_BMI | bit_AVX2 | bit_BMI2 | bit_ADX | kFastStrings}},
      // One core with one thread.
      {{0xb, 0}, {0, 1, 0x100}},
      {{0xb, 1}, {0, 1, 0x201}},
      // The sizes and places of the parts that XSAVE may write.
      {{0xd, 0}, {7, kXsaveBytes, kXsaveBytes}},
      {{0xd, 1}, {bit_XSAVEC, kXsaveBytes}},
      {{0xd, 2}, {256, 576}},
      {{0xd, 3}, {64, 960}},
      {{0xd, 4}, {64, 1024}},
      {{0xd, 5}, {64, 1088}},
      {{0xd, 6}, {512, 1152}},
      {{0xd, 7}, {1024, 1664}},
      {{0xd, 9}, {8, 2688}},
      {{0xd, 17}, {64, 2752, 2}},
      {{0xd, 18}, {8192, 2816, 6}},
      {{0xd, 19}, {128, 960}},
      {{kExtendedLeaf, 0}, {kExtendedLeaf + 8}},
      {{kExtendedLeaf + 1, 0},
       {0, 0, bit_LAHF_LM | bit_LZCNT | bit_PRFCHW, 0x2810'0800}},  // SYSCALL, NX, RDTSCP, 64 bits
      {{kExtendedLeaf + 2, 0}, {0x756d'6973, 0x6574'616c, 0x64}},   // "simulated"
      {{kExtendedLeaf + 6, 0}, {0, 0, 0x0100'6040}},
      {{kExtendedLeaf + 7, 0}, {0, 0, 0, 0x100}},  // the rate of TSC is constant
      {{kExtendedLeaf + 8, 0}, {0x3027}}};
  const bool has_subleaves = leaf == 4 || leaf == 7 || leaf == 0xb || leaf == 0xd;
  const auto found = kTable.find({leaf, has_subleaves ? subleaf : 0});
  return found == kTable.end() ? CpuidAnswer{} : found->second;
}

CpuidAnswer real_answer(uint32_t leaf) {
  CpuidAnswer all{};
  auto& [a, b, c, d] = all;
  __get_cpuid_count(leaf, 0, &a, &b, &c, &d);
  return all;
}

}  // namespace

CpuidAnswer cpuid_answer(uint32_t leaf, uint32_t subleaf) {
  // A virtual machine is slow to answer. Processors that do not know PREFETCHW ignore it.
  static const uint32_t kBasic = real_answer(1)[2];
  static const uint32_t kNewer = real_answer(7)[1] | kFastStrings;
  static const uint32_t kExtended = real_answer(kExtendedLeaf + 1)[2] | bit_PRFCHW;
  static const uint32_t kRealXsaveBytes = real_answer(0xd)[1];
  CpuidAnswer answer = fixed_answer(leaf, subleaf);
  if (leaf == 1) answer[2] &= kBasic;
  if (leaf == 7) answer[1] &= kNewer;
  if (leaf == kExtendedLeaf + 1) answer[2] &= kExtended;
  if (leaf == 0xd && subleaf < 2)
    std::ranges::replace(answer, kXsaveBytes, std::max(kXsaveBytes, kRealXsaveBytes));
  return answer;
}

uint32_t enabled_state_parts() { return (cpuid_answer(1, 0)[2] & bit_AVX) != 0 ? 7 : 3; }

uint64_t processor_hash() {
  uint64_t hash = 0;
  for (const uint32_t leaf : {0U, 1U, 7U, 0xdU, 0x8000'0001U}) {
    hash = hash_bytes(bytes_of(cpuid_answer(leaf, 0)), hash);
  }
  return hash;
}

}  // namespace tally::sim::os
