// Converts integers to little-endian bytes, and back. Everything that Tally stores, sends or hashes
// goes through these functions.
//
// The bytes must not depend on the byte order of the computer, or on gaps between the members of a
// struct. So integers are converted one at a time, and structs are never copied as a whole.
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
