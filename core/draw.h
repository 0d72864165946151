// draw() returns a pseudo-random number by hashing its arguments. Unlike an ordinary generator, it
// has no state to share, save or restore, so adding or removing a call does not change the results
// of other calls.
#pragma once

#include <cstdint>

namespace tally {

namespace detail {
// Returns a hash of `state` and `word`. The formula comes from the random number generator
// SplitMix64.
constexpr uint64_t mix(uint64_t state, uint64_t word) {
  uint64_t z = (state ^ word) + 0x9e3779b97f4a7c15ULL;
  z = (z ^ (z >> 30)) * 0xbf58476d1ce4e5b9ULL;
  z = (z ^ (z >> 27)) * 0x94d049bb133111ebULL;
  return z ^ (z >> 31);
}
}  // namespace detail

// Returns 64 pseudo-random bits. The same arguments always give the same bits, and different
// arguments give independent bits. Use one `stream` per purpose, such as network delays, and pass
// details such as a message number in `keys`.
template <class... Keys>
constexpr uint64_t draw(uint64_t seed, uint64_t stream, Keys... keys) {
  uint64_t state = detail::mix(seed, stream);
  ((state = detail::mix(state, static_cast<uint64_t>(keys))), ...);
  return state;
}

// Turns 64 random bits into a random number below `bound`. If `bound` is 0, returns 0. All possible
// results are practically equally likely: their probabilities differ by at most 2^-64.
constexpr uint64_t scale(uint64_t bits, uint64_t bound) {
  return static_cast<uint64_t>((static_cast<unsigned __int128>(bits) * bound) >> 64);
}

}  // namespace tally
