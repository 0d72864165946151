// The part of Binary that finds the function and the line of an address.
#include <dwarf.h>
#include <fmt/format.h>

#include <algorithm>

#include "sim/programs/process/elf/go_table.h"

namespace tally::sim::os {
namespace {

std::string line_text(const char* path, uint64_t line) {
  if (path == nullptr || line == 0) return {};
  const std::string_view file = path;
  return fmt::format("{}:{}", file.substr(file.rfind('/') + 1), line);
}

// Adds the functions that contain the address, the innermost first. dwarf_getscopes() misses those
// in namespaces and classes.
bool find_scopes(Dwarf_Die parent, uint64_t address, std::vector<Dwarf_Die>& scopes) {
  Dwarf_Die one;
  for (int end = dwarf_child(&parent, &one); end == 0; end = dwarf_siblingof(&one, &one)) {
    const int tag = dwarf_tag(&one);
    const bool is_it = (tag == DW_TAG_subprogram || tag == DW_TAG_inlined_subroutine) &&
                       dwarf_haspc(&one, address) == 1;
    const bool has_inner = find_scopes(one, address, scopes);
    if (is_it) scopes.push_back(one);
    if (is_it || has_inner) return true;
  }
  return false;
}

// The outermost frame gets no function.
std::vector<StackFrame> dwarf_frames(Dwfl_Module* module, uint64_t address) {
  std::vector<StackFrame> frames(1);
  Dwarf_Addr bias = 0;
  // dwfl_module_addrdie() needs an index that clang does not write.
  Dwarf_Die* unit = dwfl_module_nextcu(module, nullptr, &bias);
  while (unit != nullptr && dwarf_haspc(unit, address - bias) != 1)
    unit = dwfl_module_nextcu(module, unit, &bias);
  if (unit == nullptr) return frames;
  Dwarf_Line* line = dwarf_getsrc_die(unit, address - bias);
  int number = 0;
  dwarf_lineno(line, &number);
  frames[0].line = line_text(dwarf_linesrc(line, nullptr, nullptr), static_cast<uint64_t>(number));
  std::vector<Dwarf_Die> scopes;
  find_scopes(*unit, address - bias, scopes);
  Dwarf_Files* files = nullptr;
  dwarf_getsrcfiles(unit, &files, nullptr);
  for (Dwarf_Die& scope : scopes) {
    if (dwarf_tag(&scope) != DW_TAG_inlined_subroutine) break;
    Dwarf_Attribute attribute;
    const auto value = [&](unsigned name) {
      Dwarf_Word word = 0;
      dwarf_formudata(dwarf_attr(&scope, name, &attribute), &word);
      return word;
    };
    const char* name =
        dwarf_formstring(dwarf_attr_integrate(&scope, DW_AT_linkage_name, &attribute));
    frames.back().function = short_name(name != nullptr ? name : dwarf_diename(&scope));
    const char* file = dwarf_filesrc(files, value(DW_AT_call_file), nullptr, nullptr);
    frames.push_back({.line = line_text(file, value(DW_AT_call_line))});
  }
  return frames;
}

std::string symbol_at(Dwfl_Module* module, uint64_t address) {
  GElf_Off offset = 0;
  GElf_Sym symbol{};
  const char* name =
      dwfl_module_addrinfo(module, address, &offset, &symbol, nullptr, nullptr, nullptr);
  return offset < symbol.st_size ? short_name(name) : "";
}

bool is_name_of_language(std::string_view name) {
  constexpr std::string_view kStarts[] = {"__", "std::", "core::", "alloc::", "pthread_"};
  constexpr std::string_view kNames[] = {"abort",        "raise", "gsignal", "_start",
                                         "start_thread", "clone", "clone3"};
  return std::ranges::count(kNames, name) > 0 ||
         std::ranges::any_of(kStarts, [&](std::string_view one) { return name.starts_with(one); });
}

}  // namespace

std::vector<StackFrame> Binary::frames_at(uint64_t address) const {
  std::vector<StackFrame>& frames = frames_[address];
  if (!frames.empty()) return frames;
  if (go_) frames = go_->frames_at(address);
  const std::string symbol = frames.empty() ? symbol_at(own_, address) : frames.back().function;
  if (frames.empty()) {
    frames = dwarf_frames(full_, address);
    frames.back().function = symbol.empty() ? symbol_at(full_, address) : symbol;
  }
  for (StackFrame& frame : frames) {
    frame.place = fmt::format("{}+{:#x}", name_, address);
    frame.is_library |=
        is_of_language() || is_name_of_language(&frame == &frames.back() ? symbol : frame.function);
  }
  frames.back().symbol = symbol.empty() ? frames.back().place : symbol;
  return frames;
}

}  // namespace tally::sim::os
