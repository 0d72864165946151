// What CPUID says. If the real processor can trap it, and can do all that the table below promises,
// then programs see that one processor everywhere: x86-64-v3 with AES, named like a Skylake.
#include <asm/prctl.h>
#include <cpuid.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <map>

#include "sim/process/processor.h"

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

// The real answer, without sources of chance, and without the number of the core.
CpuidAnswer real_answer(uint32_t leaf, uint32_t subleaf) {
  static std::map<std::pair<uint32_t, uint32_t>, CpuidAnswer> known;  // a virtual machine is slow
  const auto [place, is_new] = known.try_emplace({leaf, subleaf});
  if (!is_new) return place->second;
  uint32_t a = 0, b = 0, c = 0, d = 0;
  __cpuid_count(leaf, subleaf, a, b, c, d);
  if (leaf == 1) {
    b &= 0x00ff'ffff;
    c &= ~uint32_t{bit_RDRND};
  } else if (leaf == 7 && subleaf == 0) {
    b &= ~uint32_t{bit_RDSEED | bit_HLE | bit_RTM};
    c &= ~uint32_t{bit_RDPID | bit_WAITPKG};
  } else if (leaf == 0xb || leaf == 0x1f || leaf == 0x8000'0026) {
    d = 0;
  } else if (leaf == 0x1a || leaf == 0x8000'001e) {
    a = b = c = 0;
  }
  return place->second = {a, b, c, d};
}

bool can_show_fixed_processor() {
  const auto has_all = [](uint32_t leaf, uint32_t subleaf, size_t index, uint32_t hints = 0) {
    return (fixed_answer(leaf, subleaf)[index] & ~real_answer(leaf, subleaf)[index] & ~hints) == 0;
  };
  return syscall(SYS_arch_prctl, ARCH_SET_CPUID, 1) == 0 && has_all(1, 0, 2) &&
         has_all(7, 0, 1, kFastStrings) && has_all(0xd, 1, 0) && has_all(kExtendedLeaf + 1, 0, 2) &&
         real_answer(0xd, 0)[1] <= kXsaveBytes;
}

}  // namespace

CpuidAnswer cpuid_answer(uint32_t leaf, uint32_t subleaf) {
  static const bool kIsFixed = can_show_fixed_processor();
  return kIsFixed ? fixed_answer(leaf, subleaf) : real_answer(leaf, subleaf);
}

uint64_t processor_hash() {
  uint64_t hash = 0;
  for (const uint32_t leaf : {0U, 1U, 7U, 0xdU, 0x8000'0001U}) {
    hash = hash_bytes(bytes_of(cpuid_answer(leaf, 0)), hash);
  }
  return hash;
}

}  // namespace tally::sim::os
