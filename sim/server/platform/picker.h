// Picker makes the random choices of a client that generates its requests, one after the other.
#pragma once

#include <cstdint>
#include <initializer_list>
#include <string>
#include <string_view>

#include "core/draw.h"
#include "sim/plan/streams.h"

namespace tally::sim {

class Picker {
 public:
  Picker(uint64_t seed, Stream stream) : seed_(seed), stream_(static_cast<uint64_t>(stream)) {}

  // Returns a number below `count`.
  uint64_t pick(uint64_t count) { return scale(tally::draw(seed_, stream_, ++count_), count); }
  bool one_in(uint64_t count) { return pick(count) == 0; }
  std::string pick_of(std::initializer_list<std::string_view> words) {
    return std::string(words.begin()[pick(words.size())]);
  }

 private:
  const uint64_t seed_;
  const uint64_t stream_;
  uint64_t count_ = 0;
};

}  // namespace tally::sim
