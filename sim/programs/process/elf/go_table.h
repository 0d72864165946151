// GoTable reads the names, lines and frame sizes that a Go program keeps for its own stack traces,
// even if it is stripped. It knows the formats from Go 1.16 on (runtime/symtab.go).
#pragma once

#include "sim/programs/process/elf/binary.h"

namespace tally::sim::os {

// True for a function of Go's own packages, such as "sync.(*Mutex).Lock".
bool is_of_go_itself(std::string_view function);

class GoTable {
 public:
  // Returns null if there is none.
  static std::unique_ptr<GoTable> find(const Binary& binary);

  std::map<uint64_t, uint64_t> functions() const;
  // Both are empty for an address outside of Go's code.
  std::string_view name_at(uint64_t address) const;
  std::vector<StackFrame> frames_at(uint64_t address) const;
  // How far above the stack pointer the return address lies. Nullopt in the outermost frame.
  std::optional<uint64_t> frame_bytes(uint64_t address) const;

 private:
  struct Function {
    uint64_t begin = 0;
    std::string_view record = {};  // a `_func`, from its name on

    uint32_t field(size_t index) const { return number_at<uint32_t>(record, 4 * index); }
  };

  uint64_t begin_of(uint64_t index) const;
  Function function_at(uint64_t address) const;
  int64_t value_at(const Function& function, uint32_t table, uint64_t address) const;

  int version_ = 0;  // 16, 18 or 20
  uint64_t count_ = 0;
  uint64_t text_ = 0;
  std::string_view names_, units_, files_, values_, functions_, function_data_;
};

}  // namespace tally::sim::os
