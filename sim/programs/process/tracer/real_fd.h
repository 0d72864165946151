// The simulator's own descriptors, and how failures travel in this folder.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

namespace tally::sim::os {

// Thrown to make the program's current call fail.
struct Errno {
  int value;
};
inline void require(bool condition, int error) {
  if (!condition) throw Errno{error};
}
// Thrown if a machine cannot go on.
struct Breakdown {
  std::string text;
};
// Throws Breakdown with the text of errno if a call of the simulator itself has failed.
long must(long result, std::string_view what);
// The same for a call that a task has made for us.
uint64_t must_succeed(int64_t result, std::string_view what);

// A descriptor of the simulator itself, or a small file that gets one when it needs it.
class RealFd {
 public:
  explicit RealFd(long number = -1) : number_(static_cast<int>(number)) {}
  RealFd(RealFd&& other) noexcept
      : number_(std::exchange(other.number_, -1)),
        generation_(other.generation_),
        small_(std::move(other.small_)) {}
  RealFd& operator=(RealFd other) noexcept {
    std::swap(number_, other.number_);
    std::swap(generation_, other.generation_);
    std::swap(small_, other.small_);
    return *this;
  }
  ~RealFd();
  static RealFd in_memory(std::string_view bytes = {});
  // An empty file in memory. Descriptors are scarce, so it takes one only if it grows large, or if
  // get(), inode_number() or make_own() is called.
  static RealFd small_in_memory();

  int get() const;
  // Returns fewer bytes only at the end of the file.
  std::string read(uint64_t offset, uint64_t count) const;
  void write(uint64_t offset, std::string_view bytes) const;
  // Returns what ftruncate() does.
  int resize(uint64_t size) const;
  // Returns the first offset from `offset` on that lies in no hole, or nullopt.
  std::optional<uint64_t> next_data(uint64_t offset) const;
  uint64_t inode_number() const;
  // Of at most the first `count` bytes.
  RealFd copy_in_memory(uint64_t count) const;

  // A fork of the simulator must leave the files in memory to its parent. It calls this, and each
  // of them is then copied before it first changes.
  static void borrow_all();
  bool is_in_memory() const { return generation_ != 0; }
  // Makes that copy now. It gets the same descriptor, but another inode.
  void make_own() const;

 private:
  struct Small {
    std::string bytes;  // the rest of the file is a hole
    uint64_t size = 0;
  };

  mutable int number_;
  mutable uint64_t generation_ = 0;       // of the process that owns this file in memory
  mutable std::unique_ptr<Small> small_;  // null if `number_` has the content
};

}  // namespace tally::sim::os
