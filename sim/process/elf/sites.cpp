// The part of Binary that decodes instructions.
#include <Zydis/Zydis.h>

#include <set>
#include <unordered_map>

#include "sim/process/elf/go_table.h"

namespace tally::sim::os {
namespace {

// On which side of an instruction or call other threads are likely to get in.
enum Sides : uint8_t { kNoSide, kBefore, kAfter, kBothSides };
using Callees = std::unordered_map<uint64_t, Sides>;

bool decode(std::string_view code, ZydisDecodedInstruction& out) {
  static const ZydisDecoder decoder = [] {
    ZydisDecoder made;
    ZydisDecoderInit(&made, ZYDIS_MACHINE_MODE_LONG_64, ZYDIS_STACK_WIDTH_64);
    ZydisDecoderEnableMode(&made, ZYDIS_DECODER_MODE_MINIMAL, ZYAN_TRUE);
    return made;
  }();
  return ZYAN_SUCCESS(
      ZydisDecoderDecodeInstruction(&decoder, nullptr, code.data(), code.size(), &out));
}

// Returns false unless the function is nothing but instructions.
template <class Use>
bool decode_function(const Binary& binary, uint64_t address, uint64_t end, Use use) {
  std::string_view code = binary.bytes_at(address).substr(0, end - address);
  for (ZydisDecodedInstruction one; !code.empty() && decode(code, one); address += one.length) {
    use(address, code.substr(0, one.length), one);
    code.remove_prefix(one.length);
  }
  return code.empty();
}

Sides sides_of_function(std::string_view name) {
  const auto has = [&](std::string_view part) { return name.find(part) != name.npos; };
  if (name.starts_with("pthread_") || name.starts_with("sem_") || name.starts_with("mtx_")) {
    if (has("_unlock") || has("_post") || has("_signal") || has("_broadcast")) return kAfter;
    return (name.ends_with("lock") && !name.ends_with("tclock")) || has("wait") ? kBefore : kNoSide;
  }
  if (name.starts_with("sync.(*") && !has("Pool") && !has("pool") && !has("Slow"))
    return has("Unlock") ? kAfter : has("Lock") ? kBefore : kBothSides;
  const bool is_channel = name.starts_with("runtime.chan") || name.starts_with("runtime.select") ||
                          name == "runtime.closechan";
  return is_channel || name.starts_with("sync/atomic.") ? kBothSides : kNoSide;
}

// A name ends at its first zero.
template <class Use>
void for_each_symbol(const Binary& binary, Use use) {
  const std::string_view symbols = binary.section(".symtab").bytes;
  const std::string_view names = binary.section(".strtab").bytes;
  for (size_t at = 0; at < symbols.size(); at += sizeof(Elf64_Sym)) {
    const auto symbol = number_at<Elf64_Sym>(symbols, at);
    use(symbol.st_value, bytes_from(names, symbol.st_name));
  }
}

// The functions that synchronise, and the slots that hold their addresses.
Callees find_callees(const Binary& binary) {
  Callees all;
  const auto add = [&](uint64_t address, std::string_view name) {
    const Sides sides = sides_of_function(name.substr(0, name.find('\0')));
    if (sides != kNoSide && address != 0) all[address] = sides;
  };
  const std::string_view symbols = binary.section(".dynsym").bytes;
  const std::string_view names = binary.section(".dynstr").bytes;
  for (const char* section : {".rela.plt", ".rela.dyn"}) {
    const std::string_view table = binary.section(section).bytes;
    for (size_t at = 0; at < table.size(); at += sizeof(Elf64_Rela)) {
      const auto slot = number_at<Elf64_Rela>(table, at);
      const auto symbol =
          number_at<Elf64_Sym>(symbols, ELF64_R_SYM(slot.r_info) * sizeof(Elf64_Sym));
      add(slot.r_offset, bytes_from(names, symbol.st_name));
    }
  }
  for_each_symbol(binary, add);
  if (binary.go() == nullptr) return all;
  for (const auto& [begin, end] : binary.functions()) add(begin, binary.go()->name_at(begin));
  return all;
}

// For an instruction that ends with a distance of 32 bits.
uint64_t target_of(uint64_t address, std::string_view code) {
  return address + code.size() + static_cast<uint64_t>(number_at<int32_t>(code, code.size() - 4));
}

Sides sides_of_call(const Binary& binary, const Callees& callees, uint64_t target) {
  if (!callees.contains(target)) {
    // An entry of the PLT jumps through a slot, perhaps after endbr64 and with a prefix.
    const std::string_view entry = binary.bytes_at(target);
    const size_t jump = entry.substr(0, 7).find("\xff\x25");
    if (jump != entry.npos) target = target_of(target, entry.substr(0, jump + 6));
  }
  return callees.contains(target) ? callees.at(target) : kNoSide;
}

bool has_prefix(std::string_view code, const ZydisDecodedInstruction& one, const char* prefixes) {
  return code.substr(0, one.raw.prefix_count).find_first_of(prefixes) != code.npos;
}

}  // namespace

const std::map<uint64_t, bool>& Binary::sites() const {
  if (sites_) return *sites_;
  std::map<uint64_t, bool>& all = sites_.emplace();
  const Callees callees = find_callees(*this);
  const bool is_own_file = !is_of_language();
  // Interpreted Java has its atomic operations in these functions of the JVM.
  std::set<uint64_t> of_java;
  for_each_symbol(*this, [&](uint64_t address, std::string_view name) {
    if (name.starts_with("Unsafe_CompareAnd")) of_java.insert(address);
  });
  for (const auto& [begin, end] : functions()) {
    const std::string_view go_name = go_ ? go_->name_at(begin) : "";
    // Its scheduler and collector would take most delays, and let no goroutine get ahead.
    if (go_name.starts_with("runtime") || go_name.starts_with("internal/runtime")) continue;
    std::vector<std::pair<uint64_t, bool>> found;
    const auto look = [&](uint64_t address, std::string_view code, const auto& one) {
      Sides sides = kNoSide;
      if (one.raw.prefix_count > 0 && has_prefix(code, one, "\xf0")) {
        sides = kBothSides;
      } else if (one.mnemonic == ZYDIS_MNEMONIC_XCHG) {
        if ((one.opcode | 1) == 0x87 && one.raw.modrm.mod != 3) sides = kBothSides;
      } else if (one.mnemonic == ZYDIS_MNEMONIC_CALL && code.size() >= 5) {
        sides = sides_of_call(*this, callees, target_of(address, code));
      }
      if (sides == kNoSide) return;
      found.emplace_back(address, sides != kAfter);
      found.emplace_back(address + code.size(), sides != kBefore);
    };
    if (!decode_function(*this, begin, end, look)) continue;
    for (const auto& [address, is_likely] : found) {
      if (address < end)
        all[address] |=
            is_likely && (is_own_file || of_java.contains(begin)) && !is_of_go_itself(go_name);
    }
  }
  return all;
}

std::vector<uint64_t> Binary::instructions_around(uint64_t address) const {
  auto function = functions().upper_bound(address);
  if (function == functions().begin() || address >= (--function)->second) return {};
  std::vector<uint64_t> all;
  const auto add = [&](uint64_t at, std::string_view, const auto&) { all.push_back(at); };
  if (!decode_function(*this, function->first, function->second, add)) all.clear();
  return all;
}

size_t atomic_update_length(std::string_view code) {
  ZydisDecodedInstruction one;
  if (!decode(code, one) || !has_prefix(code, one, "\xf0")) return 0;
  return one.mnemonic == ZYDIS_MNEMONIC_CMPXCHG || one.mnemonic == ZYDIS_MNEMONIC_XADD ? one.length
                                                                                       : 0;
}

size_t repeated_length(std::string_view code) {
  ZydisDecodedInstruction one;
  if (!decode(code, one) || !has_prefix(code, one, "\xf2\xf3")) return 0;
  const bool is_of_strings =
      one.opcode_map == ZYDIS_OPCODE_MAP_DEFAULT && one.opcode >= 0xa4 && one.opcode <= 0xaf;
  return is_of_strings ? one.length : 0;
}

}  // namespace tally::sim::os
