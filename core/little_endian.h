// Converts integers to little-endian bytes, and back. Tally uses this for everything that it
// stores, sends or hashes. It never copies whole structs, whose bytes depend on the computer's byte
// order and on padding.
#pragma once

#include <bit>
#include <concepts>
#include <cstddef>
#include <cstdint>
#include <cstring>

namespace tally {

// Writes `value` to `out` as sizeof(Integer) bytes, the lowest byte first.
template <std::unsigned_integral Integer>
inline void put_little_endian(Integer value, char* out) {
  if constexpr (std::endian::native == std::endian::little) {
    // This copy is faster than the loop in the other branch, which gcc 12 does not turn into a
    // single store instruction.
    std::memcpy(out, &value, sizeof(value));
  } else {
    for (size_t i = 0; i < sizeof(Integer); ++i) {
      out[i] = static_cast<char>(static_cast<uint8_t>(static_cast<uint64_t>(value) >> (8 * i)));
    }
  }
}

// Reads an integer that put_little_endian() has written.
template <std::unsigned_integral Integer>
inline Integer get_little_endian(const char* bytes) {
  if constexpr (std::endian::native == std::endian::little) {
    Integer value;
    std::memcpy(&value, bytes, sizeof(value));
    return value;
  } else {
    uint64_t value = 0;
    for (size_t i = 0; i < sizeof(Integer); ++i) {
      value |= uint64_t{static_cast<uint8_t>(bytes[i])} << (8 * i);
    }
    return static_cast<Integer>(value);
  }
}

}  // namespace tally
