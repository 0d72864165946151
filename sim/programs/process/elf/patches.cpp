// Most bytes that look right lie within other instructions, or in tables between functions, and a
// patch would corrupt these. So a match counts only if jumps lead to it from a known entry, or
// else, in a file, if its neighbours use it as that instruction must be used.
#include "sim/programs/process/elf/patches.h"

#include <emmintrin.h>

#include <algorithm>
#include <bit>
#include <functional>

#include "sim/programs/process/elf/binary.h"
#include "sim/programs/process/elf/decode.h"

namespace tally::sim::os {
namespace {

struct Replacement {
  std::string_view opcode, privileged;  // they differ in their last byte
};
constexpr Replacement kReplacements[] = {
    {"\x0f\xa2", "\x0f\x06"}, {"\x0f\x01\xd0", "\x0f\x01\xd1"}, {"\x0f\xc7", "\x0f\x30"}};

bool asks_processor(const ZydisDecodedInstruction& one) {
  constexpr ZydisMnemonic kAll[] = {ZYDIS_MNEMONIC_CPUID, ZYDIS_MNEMONIC_XGETBV,
                                    ZYDIS_MNEMONIC_RDRAND, ZYDIS_MNEMONIC_RDSEED,
                                    ZYDIS_MNEMONIC_RDPID};
  return std::ranges::count(kAll, one.mnemonic) > 0;
}

const Replacement* replacement_at(std::string_view code) {
  if (code.starts_with("\x0f\xc7") && number_at<uint8_t>(code, 2) < 0xf0) return nullptr;
  for (const Replacement& one : kReplacements) {
    if (code.starts_with(one.opcode)) return &one;
  }
  return nullptr;
}

// All code of all programs passes through here.
std::vector<uint64_t> find_matches(std::string_view code) {
  std::vector<uint64_t> all;
  const auto look = [&](size_t at) {
    if (replacement_at(code.substr(at)) != nullptr) all.push_back(at);
  };
  const auto equals = [&](size_t at, char byte) {
    return _mm_cmpeq_epi8(_mm_loadu_si128(reinterpret_cast<const __m128i*>(&code[at])),
                          _mm_set1_epi8(byte));
  };
  size_t at = 0;
  for (; at + 16 < code.size(); at += 16) {
    const __m128i second = equals(at + 1, '\xa2') | equals(at + 1, '\x01') | equals(at + 1, '\xc7');
    for (auto bits = static_cast<unsigned>(_mm_movemask_epi8(equals(at, '\x0f') & second));
         bits != 0; bits &= bits - 1)
      look(at + static_cast<size_t>(std::countr_zero(bits)));
  }
  for (; at < code.size(); ++at) look(at);
  return all;
}

bool ends_flow(const ZydisDecodedInstruction& one) {
  return one.mnemonic == ZYDIS_MNEMONIC_RET || one.mnemonic == ZYDIS_MNEMONIC_JMP ||
         one.mnemonic == ZYDIS_MNEMONIC_INT3 || one.mnemonic == ZYDIS_MNEMONIC_UD2 ||
         one.mnemonic == ZYDIS_MNEMONIC_HLT;
}

// ---- Evidence from neighbours

// Data soon decodes to something that no compiler writes.
bool decode_ordinary(std::string_view code, Decoded& out) {
  constexpr ZydisInstructionCategory kOdd[] = {ZYDIS_CATEGORY_IO,        ZYDIS_CATEGORY_IOSTRINGOP,
                                               ZYDIS_CATEGORY_FLAGOP,    ZYDIS_CATEGORY_X87_ALU,
                                               ZYDIS_CATEGORY_INTERRUPT, ZYDIS_CATEGORY_SYSTEM,
                                               ZYDIS_CATEGORY_STRINGOP};
  constexpr int64_t kFarthest = 1 << 27;
  if (code.starts_with('\0') || !decode_fully(code, out)) return false;
  const int64_t distance =
      out.raw.imm[0].is_relative != 0 ? out.raw.imm[0].value.s : out.raw.disp.value;
  return std::ranges::count(kOdd, out.meta.category) == 0 && distance > -kFarthest &&
         distance < kFarthest && (out.meta.category != ZYDIS_CATEGORY_RET || out.opcode == 0xc3);
}

bool is_register(const ZydisDecodedOperand& operand, ZydisRegister whole) {
  return operand.type == ZYDIS_OPERAND_TYPE_REGISTER && operand.size >= 32 &&
         whole_register(operand.reg.value) == whole;
}

bool puts_leaf_into(ZydisRegister target, const Decoded& one) {
  const ZydisDecodedOperand& source = one.operands[1];
  if (one.operand_count == 0 || !is_register(one.operands[0], target)) return false;
  if (one.mnemonic == ZYDIS_MNEMONIC_XOR) return is_register(source, target);
  return one.mnemonic == ZYDIS_MNEMONIC_MOV &&
         (source.type != ZYDIS_OPERAND_TYPE_IMMEDIATE || (source.imm.value.u & 0x3fff'ff00) == 0);
}

// The ordinary instructions in a row that end with the one over `match`. Decoding finds the right
// boundaries after a few instructions, wherever it begins. Leaves `at` behind the last.
std::vector<Decoded> lead_up_to(std::string_view code, uint64_t& at, uint64_t match) {
  std::vector<Decoded> all;
  for (Decoded one{}; at <= match;) {
    const bool is_ordinary = decode_ordinary(code.substr(at), one);
    at += is_ordinary ? one.length : 1U;
    all.push_back(one);
    if (!is_ordinary || ends_flow(one)) all.clear();
  }
  return all;
}

// CPUID and XGETBV need a leaf, and after RDRAND or RDSEED, the carry says if there is a result.
// Returns where the instruction begins.
std::optional<uint64_t> begin_if_used(std::string_view code, uint64_t at, uint64_t match) {
  constexpr ptrdiff_t kNeighbourCount = 16;
  const std::vector<Decoded> before = lead_up_to(code, at, match);
  if (before.empty() || !asks_processor(before.back())) return std::nullopt;
  const Decoded& own = before.back();
  const uint64_t begin = at - own.length;
  const bool has_leaf = own.opcode != 0xc7;
  const auto leaf = own.mnemonic == ZYDIS_MNEMONIC_CPUID ? ZYDIS_REGISTER_RAX : ZYDIS_REGISTER_RCX;
  bool is_used =
      has_leaf && std::any_of(before.end() - std::min(kNeighbourCount, std::ssize(before)),
                              before.end(), std::bind_front(puts_leaf_into, leaf));
  Decoded one{};
  std::set<uint64_t> seen;
  for (int count = 0; count < 2 * kNeighbourCount && one.mnemonic != ZYDIS_MNEMONIC_RET; ++count) {
    if (!decode_ordinary(bytes_from(code, at), one)) return std::nullopt;
    is_used |= !has_leaf && count < 4 && one.cpu_flags->tested == ZYDIS_CPUFLAG_CF &&
               one.cpu_flags->modified == 0;
    at += one.length;
    if (one.mnemonic == ZYDIS_MNEMONIC_JMP && seen.insert(at).second) at += one.raw.imm[0].value.u;
  }
  return is_used ? std::optional(begin) : std::nullopt;
}

// ---- Evidence from jumps

class Flow {
 public:
  explicit Flow(std::string_view code) : code_(code), is_reached_(code.size()) {}

  bool has_reached(uint64_t at) const { return is_reached_[at]; }
  const Patches& patches() const { return patches_; }

  void follow(uint64_t entry, uint64_t first, uint64_t end) {
    for (std::vector<uint64_t> open = {entry}; !open.empty();) {
      const uint64_t at = open.back();
      open.pop_back();
      ZydisDecodedInstruction one;
      if (at < first || at >= end || is_reached_[at] || !decode(code_.substr(at), one)) continue;
      for (size_t i = 0; i < one.length; ++i) is_reached_[at + i] = true;
      if (asks_processor(one)) {
        const uint64_t opcode = code_.find('\x0f', at);
        const std::string_view bytes = replacement_at(code_.substr(opcode))->privileged;
        patches_[opcode + bytes.size() - 1] = bytes.back();
      }
      if (one.raw.imm[0].is_relative != 0) open.push_back(at + one.length + one.raw.imm[0].value.u);
      if (!ends_flow(one)) open.push_back(at + one.length);
    }
  }

 private:
  const std::string_view code_;
  std::vector<bool> is_reached_;
  Patches patches_;
};

Patches patches_in(const Binary& binary, const Binary::Section& section) {
  constexpr uint64_t kLeadBytes = 128;
  const std::string_view code = section.bytes;
  const std::vector<uint64_t> matches = find_matches(code);
  if (matches.empty()) return {};
  const std::vector<uint64_t> entries = binary.entries_in(section);
  Flow flow(code);
  for (const uint64_t match : matches) {
    const auto next = std::ranges::upper_bound(entries, match);
    const uint64_t first = next == entries.begin() ? 0 : next[-1];
    const uint64_t end = next == entries.end() ? code.size() : *next;
    if (next != entries.begin()) flow.follow(first, first, end);
    if (flow.has_reached(match)) continue;
    uint64_t lead = match;
    while (lead > first && match - lead < kLeadBytes && !flow.has_reached(lead - 1)) --lead;
    const std::optional<uint64_t> begin = begin_if_used(code, lead, match);
    if (begin && !binary.is_in_object(section.address + match)) flow.follow(*begin, first, end);
  }
  return flow.patches();
}

}  // namespace

ReachedCode follow_jumps(std::string_view code, uint64_t entry) {
  std::vector<uint64_t> matches = find_matches(code);
  if (matches.empty()) return {};
  Flow flow(code);
  flow.follow(entry, 0, code.size());
  std::erase_if(matches, [&](uint64_t at) { return flow.has_reached(at); });
  return {flow.patches(), matches};
}

Patches find_patches(const Binary& binary) {
  Patches all;
  for (const auto& [offset, section] : binary.code()) {
    for (const auto& [at, byte] : patches_in(binary, section)) all[offset + at] = byte;
  }
  return all;
}

std::string unpatched(std::string code) {
  const size_t at = std::min(code.find('\x0f'), code.size());
  for (const auto& [opcode, privileged] : kReplacements) {
    if (bytes_from(code, at).starts_with(privileged)) code.replace(at, opcode.size(), opcode);
  }
  return code;
}

}  // namespace tally::sim::os
