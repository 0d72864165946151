// SeedQueue hands the seeds of a sweep to its worker processes. It lives in memory that they share.
//
// Seeds that share a boot form a block, and a worker stays with its block. When no block is left,
// it helps with that of another worker.
#pragma once

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <optional>

namespace tally::tools {

inline constexpr unsigned kJobsMax = 256;

class SeedQueue {
 public:
  // Blocks begin at the multiples of `block_size`.
  SeedQueue(uint64_t first, uint64_t last, uint64_t block_size)
      : first_(first), last_(last), block_size_(block_size), next_block_(first / block_size) {}

  std::optional<uint64_t> take(unsigned worker) {
    if (const std::optional<uint64_t> seed = take_from(worker)) return seed;
    const uint64_t seed = std::max(first_, next_block_.fetch_add(1) * block_size_);
    if (seed <= last_) {
      rests_[worker] = seed + 1;
      return seed;
    }
    for (unsigned i = 1; i < kJobsMax; ++i) {
      if (const auto other = take_from((worker + i) % kJobsMax)) return other;
    }
    return std::nullopt;
  }
  // Hands out no further blocks.
  void close() { next_block_ = last_ / block_size_ + 1; }

 private:
  std::optional<uint64_t> take_from(unsigned worker) {
    for (uint64_t seed = rests_[worker]; seed % block_size_ != 0 && seed <= last_;) {
      if (rests_[worker].compare_exchange_weak(seed, seed + 1)) return seed;
    }
    return std::nullopt;
  }

  const uint64_t first_;
  const uint64_t last_;
  const uint64_t block_size_;
  std::atomic<uint64_t> next_block_;
  // The next seed in the block of each worker, or the beginning of another block if it has none.
  std::atomic<uint64_t> rests_[kJobsMax] = {};
};

}  // namespace tally::tools
