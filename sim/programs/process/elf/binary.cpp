#include "sim/programs/process/elf/binary.h"

#include <algorithm>

#include "sim/programs/process/elf/go_table.h"

namespace tally::sim::os {

DwflPtr make_dwfl(bool with_separate_symbols) {
  static constexpr Dwfl_Callbacks kWith{nullptr, dwfl_build_id_find_debuginfo, nullptr, nullptr};
  static constexpr Dwfl_Callbacks kWithout{nullptr, [](auto...) { return -1; }, nullptr, nullptr};
  return {dwfl_begin(with_separate_symbols ? &kWith : &kWithout), dwfl_end};
}

Binary::~Binary() = default;

std::unique_ptr<Binary> Binary::open(const std::string& path, const std::string& name) {
  std::unique_ptr<Binary> made(new Binary());
  made->path_ = path;
  made->name_ = name;
  const auto report = [&](const DwflPtr& dwfl) {
    Dwfl_Module* module = dwfl_report_elf(dwfl.get(), name.c_str(), path.c_str(), -1, 0, true);
    dwfl_report_end(dwfl.get(), nullptr, nullptr);
    return module;
  };
  made->own_ = report(made->alone_);
  made->full_ = report(made->with_symbols_);
  GElf_Addr bias = 0;
  made->elf_ = dwfl_module_getelf(made->own_, &bias);
  size_t size = 0;
  const char* image = elf_rawfile(made->elf_, &size);
  if (image == nullptr || made->full_ == nullptr) return nullptr;
  made->image_ = {image, size};
  GElf_Phdr segment;
  for (int i = 0; gelf_getphdr(made->elf_, i, &segment) != nullptr; ++i)
    made->segments_.push_back(segment);
  made->go_ = GoTable::find(*made);
  return made;
}

bool Binary::is_of_language() const {
  constexpr std::string_view kNames[] = {"ld-",      "libc.",       "libc-",       "libpthread",
                                         "libgcc_s", "libstdc++",   "libc++",      "libasan",
                                         "libubsan", "libjemalloc", "libtcmalloc", "libjvm."};
  // Many programs are called "node", but only Node.js has node::Start().
  return std::ranges::any_of(kNames,
                             [&](std::string_view one) { return name_.starts_with(one); }) ||
         section(".dynstr").bytes.find("_ZN4node5StartEiPPc") != std::string_view::npos;
}

Binary::Section Binary::section(std::string_view name) const {
  size_t names = 0;
  elf_getshdrstrndx(elf_, &names);
  for (Elf_Scn* one = nullptr; (one = elf_nextscn(elf_, one)) != nullptr;) {
    GElf_Shdr header{};
    gelf_getshdr(one, &header);
    const char* found = elf_strptr(elf_, names, header.sh_name);
    if (found != nullptr && name == found)
      return {header.sh_addr, bytes_from(image_, header.sh_offset).substr(0, header.sh_size)};
  }
  return {};
}

std::string_view Binary::bytes_at(uint64_t address) const {
  for (const GElf_Phdr& one : segments_) {
    const uint64_t offset = address - one.p_vaddr;
    if (one.p_type == PT_LOAD && offset < one.p_filesz)
      return bytes_from(image_, one.p_offset + offset).substr(0, one.p_filesz - offset);
  }
  return {};
}

const std::map<uint64_t, uint64_t>& Binary::functions() const {
  if (!functions_.empty()) return functions_;
  if (go_) functions_ = go_->functions();
  // Compilers for x86-64 give each function as two numbers of 32 bits, the first one relative.
  const Section table = section(".eh_frame");
  const Section text = section(".text");
  for (uint64_t at = 0; at < table.bytes.size();
       at += uint64_t{4} + number_at<uint32_t>(table.bytes, at)) {
    if (number_at<uint32_t>(table.bytes, at + 4) == 0) continue;  // it describes no function
    const uint64_t begin =
        table.address + at + 8 + static_cast<uint64_t>(number_at<int32_t>(table.bytes, at + 8));
    const uint64_t end = begin + number_at<uint32_t>(table.bytes, at + 12);
    if (begin >= text.address && end <= text.address + text.bytes.size()) functions_[begin] = end;
  }
  return functions_;
}

std::map<uint64_t, Binary::Section> Binary::code() const {
  std::map<uint64_t, Section> all;
  const auto add = [&](uint64_t offset, uint64_t address, uint64_t size) {
    all[offset] = {address, bytes_from(image_, offset).substr(0, size)};
  };
  for (Elf_Scn* one = nullptr; (one = elf_nextscn(elf_, one)) != nullptr;) {
    GElf_Shdr header{};
    gelf_getshdr(one, &header);
    if (header.sh_type == SHT_PROGBITS && (header.sh_flags & SHF_EXECINSTR) != 0)
      add(header.sh_offset, header.sh_addr, header.sh_size);
  }
  if (!all.empty()) return all;
  for (const GElf_Phdr& one : segments_) {
    if (one.p_type == PT_LOAD && (one.p_flags & PF_X) != 0)
      add(one.p_offset, one.p_vaddr, one.p_filesz);
  }
  return all;
}

std::vector<uint64_t> Binary::entries_in(const Section& part) const {
  std::vector<uint64_t> all;
  const auto add = [&](uint64_t address) {
    if (address - part.address < part.bytes.size()) all.push_back(address - part.address);
  };
  add(number_at<Elf64_Ehdr>(image_, 0).e_entry);
  for (const auto& [begin, end] : functions()) add(begin);
  // Assembly often has no tables for unwinding.
  for (const Elf64_Sym& symbol : symbols_of(STT_FUNC)) add(symbol.st_value);
  std::ranges::sort(all);
  return all;
}

bool Binary::is_in_object(uint64_t address) const {
  return std::ranges::any_of(symbols_of(STT_OBJECT), [&](const Elf64_Sym& one) {
    return address - one.st_value < one.st_size;
  });
}

uint64_t Binary::exported(const std::string& function) const {
  const std::string_view table = section(".dynsym").bytes;
  const std::string_view names = section(".dynstr").bytes;
  const std::string wanted = function + '\0';
  for (size_t at = 0; at < table.size(); at += sizeof(Elf64_Sym)) {
    const auto symbol = number_at<Elf64_Sym>(table, at);
    if (symbol.st_shndx != SHN_UNDEF && bytes_from(names, symbol.st_name).starts_with(wanted))
      return symbol.st_value;
  }
  return 0;
}

std::vector<Elf64_Sym> Binary::symbols_of(int type) const {
  std::vector<Elf64_Sym> all;
  for (const char* name : {".symtab", ".dynsym"}) {
    const std::string_view table = section(name).bytes;
    for (size_t at = 0; at < table.size(); at += sizeof(Elf64_Sym)) {
      const auto symbol = number_at<Elf64_Sym>(table, at);
      if (ELF64_ST_TYPE(symbol.st_info) == type) all.push_back(symbol);
    }
  }
  return all;
}

}  // namespace tally::sim::os
