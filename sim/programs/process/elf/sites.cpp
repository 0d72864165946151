// The part of Binary that decodes instructions.

#include <algorithm>
#include <unordered_map>

#include "sim/programs/process/elf/decode.h"
#include "sim/programs/process/elf/go_table.h"

namespace tally::sim::os {
namespace {

// On which side of an instruction or call other threads are likely to get in.
enum Sides : uint8_t { kNoSide, kBefore, kAfter, kBothSides };
using Callees = std::unordered_map<uint64_t, Sides>;

// Returns false unless the function is nothing but instructions.
template <class Use>
bool decode_function(ShapeDecoder& decoder, const Binary& binary, uint64_t address, uint64_t end,
                     Use use) {
  std::string_view code = binary.bytes_at(address).substr(0, end - address);
  for (InstructionShape one; !code.empty() && (one = decoder.decode_shape(code)).length > 0;
       address += one.length) {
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

// An entry of the PLT jumps through a slot, perhaps after endbr64 and with a prefix.
uint64_t callee_at(const Binary& binary, uint64_t target) {
  const std::string_view entry = binary.bytes_at(target);
  const size_t jump = entry.substr(0, 7).find("\xff\x25");
  return jump == entry.npos ? target : target_of(target, entry.substr(0, jump + 6));
}

bool has_prefix(std::string_view code, const InstructionShape& one, const char* prefixes) {
  return code.substr(0, one.prefix_count).find_first_of(prefixes) != code.npos;
}

bool is_atomic(std::string_view code, const InstructionShape& one) {
  return (one.prefix_count > 0 && has_prefix(code, one, "\xf0")) ||
         (one.mnemonic == ZYDIS_MNEMONIC_XCHG && (one.opcode | 1) == 0x87 && one.mod != 3);
}

class SiteFinder {
 public:
  explicit SiteFinder(const Binary& binary) : binary_(binary), callees_(find_callees(binary)) {}

  Binary::Sites find() {
    // Interpreted Java has its atomic operations in these functions of the JVM.
    std::set<uint64_t> of_java;
    for_each_symbol(binary_, [&](uint64_t address, std::string_view name) {
      if (name.starts_with("Unsafe_CompareAnd")) of_java.insert(address);
    });
    const bool is_own_file = !binary_.is_of_language();
    for (const auto& [begin, end] : binary_.functions()) {
      const std::string_view go_name = binary_.go() != nullptr ? binary_.go()->name_at(begin) : "";
      // Its scheduler and collector would take most delays, and let no goroutine get ahead.
      if (go_name.starts_with("runtime") || go_name.starts_with("internal/runtime")) continue;
      read({begin, end, (is_own_file || of_java.contains(begin)) && !is_of_go_itself(go_name)});
    }
    for (int depth = 0; depth < 4; ++depth) add_wrappers();
    for (const Function& function : functions_) {
      for (const Use& use : function.uses) {
        const Sides sides = sides_of(use);
        if (sides == kNoSide) continue;
        if (use.is_in_loop && function.is_own && sides == kBothSides)
          sites_.spins.insert(use.begin);
        sites_.all[use.begin] |= function.is_own && sides != kAfter;
        if (use.end < function.end) sites_.all[use.end] |= function.is_own && sides != kBefore;
      }
    }
    return std::move(sites_);
  }

 private:
  // A call, or an atomic instruction, whose callee is 0.
  struct Use {
    uint64_t begin, end, callee;
    bool is_in_loop = false;
  };
  struct Function {
    uint64_t begin, end;
    bool is_own;
    std::vector<Use> uses = {};
  };

  Sides sides_of(const Use& use) const {
    if (use.callee == 0) return kBothSides;
    const auto known = callees_.find(use.callee);
    return known == callees_.end() ? kNoSide : known->second;
  }

  void read(Function function) {
    std::vector<uint64_t> spins;
    std::vector<Use>& uses = function.uses;
    const auto look = [&](uint64_t address, std::string_view code, const auto& one) {
      const uint64_t end = address + code.size();
      const auto first = static_cast<uint8_t>(code[0]);
      if (is_atomic(code, one)) {
        uses.push_back({address, end, 0});
      } else if (one.mnemonic == ZYDIS_MNEMONIC_PAUSE) {
        spins.push_back(address);
      } else if ((one.mnemonic == ZYDIS_MNEMONIC_CALL || one.mnemonic == ZYDIS_MNEMONIC_JMP) &&
                 code.size() >= 5) {
        const uint64_t target = target_of(address, code);
        if (target < function.begin || target >= function.end)
          uses.push_back({address, end, callee_at(binary_, target)});
      } else if ((first >> 4 == 7 || first == 0xeb) && !uses.empty()) {  // a short jump
        uses.back().is_in_loop |=
            end + static_cast<uint64_t>(number_at<int8_t>(code, 1)) <= uses.back().begin;
      }
    };
    if (!decode_function(decoder_, binary_, function.begin, function.end, look)) return;
    sites_.spins.insert(spins.begin(), spins.end());
    functions_.push_back(std::move(function));
  }

  // Otherwise, all locks of C++ without optimisation would be one site.
  void add_wrappers() {
    constexpr uint64_t kWrapperBytesMax = 128;
    const auto synchronises = [&](const Use& use) { return sides_of(use) != kNoSide; };
    Callees more;
    for (const Function& one : functions_) {
      if (one.is_own && one.end - one.begin <= kWrapperBytesMax &&
          std::ranges::count_if(one.uses, synchronises) == 1)
        more[one.begin] = sides_of(*std::ranges::find_if(one.uses, synchronises));
    }
    callees_.merge(more);
  }

  const Binary& binary_;
  ShapeDecoder decoder_;
  Callees callees_;
  std::vector<Function> functions_;
  Binary::Sites sites_;
};

}  // namespace

const Binary::Sites& Binary::sites() const {
  if (!sites_) sites_ = SiteFinder(*this).find();
  return *sites_;
}

bool Binary::ends_handler(uint64_t address) const {
  return bytes_at(address).starts_with({"\x48\xc7\xc0\x0f\0\0\0\x0f\x05", 9});
}

std::vector<uint64_t> Binary::instructions_around(uint64_t address) const {
  auto function = functions().upper_bound(address);
  if (function == functions().begin() || address >= (--function)->second) return {};
  if (ends_handler(function->first + 1)) return {};  // glibc lets it begin a byte early
  std::vector<uint64_t> all;
  const auto add = [&](uint64_t at, std::string_view, const auto&) { all.push_back(at); };
  ShapeDecoder decoder;
  if (!decode_function(decoder, *this, function->first, function->second, add)) all.clear();
  return all;
}

bool is_atomic_instruction(std::string_view code) {
  ZydisDecodedInstruction one;
  return decode(code, one) && is_atomic(code, shape_of(one));
}

size_t atomic_update_length(std::string_view code) {
  ZydisDecodedInstruction one;
  if (!decode(code, one) || !has_prefix(code, shape_of(one), "\xf0")) return 0;
  return one.mnemonic == ZYDIS_MNEMONIC_CMPXCHG || one.mnemonic == ZYDIS_MNEMONIC_XADD ? one.length
                                                                                       : 0;
}

size_t repeated_length(std::string_view code) {
  ZydisDecodedInstruction one;
  if (!decode(code, one) || !has_prefix(code, shape_of(one), "\xf2\xf3")) return 0;
  const bool is_of_strings =
      one.opcode_map == ZYDIS_OPCODE_MAP_DEFAULT && one.opcode >= 0xa4 && one.opcode <= 0xaf;
  return is_of_strings ? one.length : 0;
}

}  // namespace tally::sim::os
