// Finds the instructions that would tell a program about the real processor. Not all processors can
// trap them, so we change one byte of each. The result is privileged, and tells what it was, even
// if the program copies it:
//   CPUID becomes CLTS, and XGETBV becomes XSETBV. RDRAND, RDSEED and RDPID become WRMSR.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

namespace tally::sim::os {

class Binary;
using Patches = std::map<uint64_t, char>;  // by their offsets

Patches find_patches(const Binary& binary);

struct ReachedCode {
  Patches patches;
  std::vector<uint64_t> doubts;  // where other bytes look like such an instruction
};
// Follows the direct jumps from an instruction that is about to be executed.
ReachedCode follow_jumps(std::string_view code, uint64_t entry);

// Returns `code` with its first instruction as it was before a patch.
std::string unpatched(std::string code);

}  // namespace tally::sim::os
