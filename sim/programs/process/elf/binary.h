// Binary is a program or a library. All its addresses are those of the file, as objdump shows them.
#pragma once

#include <elfutils/libdwfl.h>

#include <cstring>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "sim/world/scene.h"

namespace tally::sim::os {

class GoTable;

// These two take what a damaged file lacks as empty, or as zeros.
inline std::string_view bytes_from(std::string_view bytes, uint64_t offset) {
  return bytes.substr(std::min<uint64_t>(offset, bytes.size()));
}
template <class T>
T number_at(std::string_view bytes, uint64_t offset) {
  T value{};
  bytes_from(bytes, offset).copy(reinterpret_cast<char*>(&value), sizeof value);
  return value;
}

// Finds separate symbols only by the build id, in /usr/lib/debug, and never asks a server.
using DwflPtr = std::unique_ptr<Dwfl, void (*)(Dwfl*)>;
DwflPtr make_dwfl(bool with_separate_symbols);

class Binary {
 public:
  struct Section {
    uint64_t address = 0;
    std::string_view bytes = {};
  };

  // Returns null if the file is no ELF.
  static std::unique_ptr<Binary> open(const std::string& path, const std::string& name);
  ~Binary();

  const std::string& path() const { return path_; }
  const std::string& name() const { return name_; }
  // True for libc and the like.
  bool is_of_language() const;
  const std::vector<GElf_Phdr>& segments() const { return segments_; }
  Section section(std::string_view name) const;
  // From `address` to the end of its segment.
  std::string_view bytes_at(uint64_t address) const;
  // The end of each function by its beginning, even in a stripped file.
  const std::map<uint64_t, uint64_t>& functions() const;
  // What can be executed, by its offset in the file.
  std::map<uint64_t, Section> code() const;
  // The ascending offsets in such a part at which functions begin.
  std::vector<uint64_t> entries_in(const Section& part) const;
  // The address of a function that it offers to others, or 0.
  uint64_t exported(const std::string& function) const;
  // True if a symbol says that there is data.
  bool is_in_object(uint64_t address) const;
  const GoTable* go() const { return go_.get(); }

  // ---- names.cpp
  // Several if calls are inlined there, the innermost first.
  std::vector<StackFrame> frames_at(uint64_t address) const;

  // ---- sites.cpp
  struct Sites {
    // The instructions just before and after threads synchronise, and whether races are likely
    // there.
    std::map<uint64_t, bool> all;
    // Each `pause`, and the atomic instructions in short loops.
    std::set<uint64_t> spins;
  };
  const Sites& sites() const;
  // True for the call of rt_sigreturn(), to which the handler of a signal returns.
  bool ends_handler(uint64_t address) const;
  // The instructions of the function around `address`, or none if that cannot be decoded.
  std::vector<uint64_t> instructions_around(uint64_t address) const;

 private:
  Binary() = default;
  std::vector<Elf64_Sym> symbols_of(int type) const;

  std::string path_;
  std::string name_;
  DwflPtr alone_ = make_dwfl(false);
  DwflPtr with_symbols_ = make_dwfl(true);
  Dwfl_Module* own_ = nullptr;  // in these two
  Dwfl_Module* full_ = nullptr;
  Elf* elf_ = nullptr;
  std::string_view image_;
  std::vector<GElf_Phdr> segments_;
  std::unique_ptr<GoTable> go_;
  mutable std::map<uint64_t, uint64_t> functions_;
  mutable std::optional<Sites> sites_;
  mutable std::map<uint64_t, std::vector<StackFrame>> frames_;
};

// ---- mangling.cpp
// Without result, parameters, template arguments, version, and what optimisers append.
std::string short_name(const char* symbol);

// ---- sites.cpp
// True if the first instruction has the prefix `lock`, or exchanges with memory.
bool is_atomic_instruction(std::string_view code);
// Each returns the length of the first instruction if it is of that kind, or 0.
size_t atomic_update_length(std::string_view code);  // lock cmpxchg, or lock xadd
size_t repeated_length(std::string_view code);       // such as rep movs

}  // namespace tally::sim::os
