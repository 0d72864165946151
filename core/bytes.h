// Bytes is an immutable sequence of bytes with shared ownership: all copies of a Bytes use the same
// memory.
//
// This saves many copies. For example, a client's command is encoded only once for the log. The
// log, the messages to all followers and the state machine then use the same Bytes. Copying a Bytes
// only increases a reference counter.
//
// The reference counter is not atomic. So a Bytes and all its copies must be used by the same
// thread, or by threads that never run at the same time. In practice, they belong to one node or to
// one simulated cluster.
#pragma once

#include <algorithm>
#include <cstdint>
#include <cstring>
#include <new>
#include <string_view>
#include <utility>

namespace tally {

class Bytes {
 public:
  Bytes() = default;
  // Copies `content`. Use this constructor for long-lived data, such as a log entry. For
  // short-lived data, use short_lived().
  explicit Bytes(std::string_view content) {
    if (content.empty()) return;
    size_ = static_cast<uint32_t>(content.size());
    char* memory = size_ > kSmallBytesMax
                       ? make_block(size_)
                       : allocate_shared(long_lived_block(), kLongLivedBlockBytes);
    std::memcpy(memory, content.data(), size_);
  }
  // Returns a copy of short-lived data, such as the name in a request. The copy is stored apart
  // from long-lived data, so that its memory can be freed sooner.
  static Bytes short_lived(std::string_view content) {
    Bytes bytes;
    if (content.empty()) return bytes;
    bytes.size_ = static_cast<uint32_t>(content.size());
    const bool small = bytes.size_ <= std::min(kSmallBytesMax, kShortLivedSmallBytesMax);
    // Small values share a memory block, which is freed only when all of them are gone. So do not
    // put short-lived values into the same block as log entries, which stay for a long time.
    char* memory = small ? bytes.allocate_shared(short_lived_block(), kShortLivedBlockBytes)
                         : bytes.make_block(bytes.size_);
    std::memcpy(memory, content.data(), bytes.size_);
    return bytes;
  }
  Bytes(const Bytes& other) : block_(other.block_), offset_(other.offset_), size_(other.size_) {
    if (block_ != nullptr) ++block_->references;
  }
  Bytes(Bytes&& other) noexcept
      : block_(std::exchange(other.block_, nullptr)),
        offset_(other.offset_),
        size_(std::exchange(other.size_, 0)) {}
  Bytes& operator=(Bytes other) noexcept {
    std::swap(block_, other.block_);
    std::swap(offset_, other.offset_);
    std::swap(size_, other.size_);
    return *this;
  }
  ~Bytes() {
    if (block_ != nullptr) release(block_);
  }

  size_t size() const { return size_; }
  bool empty() const { return size_ == 0; }
  // Returns a view of the content. The view is valid as long as this object or a copy of it exists.
  std::string_view view() const {
    return block_ == nullptr ? std::string_view{} : std::string_view(data(block_) + offset_, size_);
  }
  friend bool operator==(const Bytes& a, const Bytes& b) { return a.view() == b.view(); }

 private:
  struct Block {
    uint32_t references;
  };
  // The size limit, in bytes, for a "small" value. Small values share memory blocks, which saves
  // allocations.
#ifdef TALLY_SANITIZED
  // In a sanitizer build, give every Bytes object its own allocation, so that the sanitizer can
  // detect out-of-bounds accesses.
  static constexpr uint32_t kSmallBytesMax = 0;
#else
  static constexpr uint32_t kSmallBytesMax = 512;
#endif
  // Small log entries are packed together into memory blocks of this many bytes.
  static constexpr uint32_t kLongLivedBlockBytes = 16 << 10;
  // Short-lived Bytes objects are packed together into memory blocks of this many bytes. The blocks
  // are small, because a block cannot be freed while even one of its objects is in use.
  static constexpr uint32_t kShortLivedBlockBytes = 1 << 10;
  // Short-lived values of up to this many bytes are packed together into shared memory blocks, to
  // save allocations. A larger value gets its own block.
  static constexpr uint32_t kShortLivedSmallBytesMax = 256;
  // A memory block in which small values are stored one after the other, so that they need no
  // allocation of their own. The next value goes at the offset `used`.
  struct SharedBlock {
    Block* block = nullptr;
    uint32_t used = 0;

    ~SharedBlock() {
      if (block != nullptr) release(block);
    }
  };

  static char* data(Block* block) { return reinterpret_cast<char*>(block + 1); }
  static Block* allocate(uint32_t size) {
    return new (::operator new(sizeof(Block) + size)) Block{1};
  }
  static void release(Block* block) {
    if (--block->references == 0) ::operator delete(block);
  }
  char* make_block(uint32_t size) {
    block_ = allocate(size);
    return data(block_);
  }
  static SharedBlock& long_lived_block() {
    thread_local SharedBlock shared;
    return shared;
  }
  static SharedBlock& short_lived_block() {
    thread_local SharedBlock shared;
    return shared;
  }
  char* allocate_shared(SharedBlock& shared, uint32_t block_bytes) {
    if (shared.block == nullptr || block_bytes - shared.used < size_) {
      if (shared.block != nullptr) release(shared.block);
      // Clear `shared` first. Otherwise, it would still point to the released block if allocate()
      // throws an exception.
      shared = {};
      shared.block = allocate(block_bytes);
    }
    block_ = shared.block;
    ++block_->references;
    offset_ = std::exchange(shared.used, shared.used + size_);
    return data(block_) + offset_;
  }

  Block* block_ = nullptr;
  uint32_t offset_ = 0;
  uint32_t size_ = 0;
};

}  // namespace tally
