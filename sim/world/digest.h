// Digest computes a 64-bit hash over everything that happens in a simulated run, in order.
//
// The same seed gives the same digest in every build and on every computer.
//
// The digest is also sampled during the run, so that two runs can be compared without a full trace:
// - A checkpoint is the whole digest, taken after every 64th event.
// - A mark is the low 16 bits of the digest, taken after each event. Once the digests of two runs
//   differ, they stay different. So the first mark that differs shows the event in which the runs
//   began to differ. With a probability of 1 in 65536, the marks of that event are equal by chance,
//   and the first difference shows up one event later.
#pragma once

#define XXH_INLINE_ALL
#include <xxhash.h>

#include <bit>
#include <cstdint>
#include <string_view>
#include <vector>

#include "core/draw.h"
#include "core/wire/message.h"

namespace tally::sim {

class Digest {
 public:
  // The number of events between two checkpoints. A checkpoint is a saved hash of the run so far,
  // and is used to compare two runs.
  static constexpr uint64_t kCheckpointInterval = 64;
  // After each event, we save a 16-bit hash of the run, called a mark. Comparing the marks of two
  // runs shows where they diverge. To save memory, we stop saving marks after this many events.
  static constexpr size_t kMarkCountMax = 100'000;

  // Adds `word` to the hash. This runs dozens of times per event, so the formula is kept cheap. The
  // factor is odd, because an even one would lose bits.
  void fold(uint64_t word) { state_ = (std::rotl(state_, 29) ^ word) * 0x9e3779b97f4a7c15ULL; }
  void fold(std::string_view bytes) { fold(XXH3_64bits(bytes.data(), bytes.size())); }
  // Adds every field of the message to the digest.
  void fold(const Message& message);

  // Call this after all of an event's data has been hashed. `event` is 1 for the first event, 2 for
  // the second, and so on.
  void end_event(uint64_t event) {
    // Mix the bits well. The code below keeps only 16 bits of the hash, and any change of `state_`
    // should affect them.
    value_ = draw(state_, event);
    // Save the hash as the run goes on. When two runs differ, the first saved hash that does not
    // match shows where they diverged.
    if (event % kCheckpointInterval == 0) checkpoints_.push_back(value_);
    if (marks_.size() < kMarkCountMax) marks_.push_back(static_cast<uint16_t>(value_));
  }
  // Returns the hash of everything that has happened, up to the last call of end_event().
  uint64_t value() const { return value_; }
  const std::vector<uint64_t>& checkpoints() const { return checkpoints_; }
  const std::vector<uint16_t>& marks() const { return marks_; }

 private:
  uint64_t state_ = 0;  // the hash of all values so far
  uint64_t value_ = 0;  // the hash at the end of the last event
  std::vector<uint64_t> checkpoints_;
  std::vector<uint16_t> marks_;
};

}  // namespace tally::sim
