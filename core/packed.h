// Writes numbers and texts one after the other in few bytes, and reads them back. Commands,
// queries, replies and snapshots consist of such values.
//
// A number is written in groups of seven bits, the lowest group first (LEB128). The highest bit of
// a byte says whether another byte follows. So a number below 128 takes one byte. A signed number
// is first turned into an unsigned number, so that numbers close to zero are short: 0, -1, 1, -2
// become 0, 1, 2, 3. A text is written as its length, followed by its bytes. A Bits128 always takes
// 16 bytes.
//
// Every value has exactly one valid encoding. So two values are equal if and only if their
// encodings are equal.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "core/little_endian.h"
#include "core/types.h"

namespace tally {

inline constexpr size_t kPackedNumberBytesMax = 10;
inline constexpr size_t kPackedBits128Bytes = 2 * sizeof(uint64_t);

// These two functions write to a buffer, which must have enough room. They return the end of what
// they have written. For many values in a row, this is faster than appending each to a string.
inline char* put_number(uint64_t value, char* out) {
  for (; value >= 0x80; value >>= 7) *out++ = static_cast<char>(value | 0x80);
  *out++ = static_cast<char>(value);
  return out;
}
inline char* put_bits(const Bits128& bits, char* out) {
  put_little_endian(bits.high, out);
  put_little_endian(bits.low, out + sizeof(uint64_t));
  return out + kPackedBits128Bytes;
}

inline void put_number(uint64_t value, std::string& out) {
  for (; value >= 0x80; value >>= 7) out.push_back(static_cast<char>(value | 0x80));
  out.push_back(static_cast<char>(value));
}

inline void put_signed_number(int64_t value, std::string& out) {
  put_number((static_cast<uint64_t>(value) << 1) ^ static_cast<uint64_t>(value >> 63), out);
}

inline void put_text(std::string_view text, std::string& out) {
  put_number(text.size(), out);
  out.append(text);
}

inline void put_bits(const Bits128& bits, std::string& out) {
  char bytes[kPackedBits128Bytes];
  put_bits(bits, bytes);
  out.append(bytes, sizeof(bytes));
}

// Reads values in the order in which they were written. The bytes may be damaged or forged. After
// the first value that is not valid, ok() returns false, and all further values are 0 or empty.
class PackedReader {
 public:
  // The reader does not copy its input. The strings that it returns point into `bytes`. So keep
  // `bytes` alive while you use the reader or those strings.
  explicit PackedReader(std::string_view bytes) : rest_(bytes) {}

  uint64_t number() {
    // Most numbers fit into one byte. Commands are read very often, so this special case saves
    // time.
    if (!rest_.empty() && static_cast<uint8_t>(rest_.front()) < 0x80) {
      const auto value = static_cast<uint8_t>(rest_.front());
      rest_.remove_prefix(1);
      return value;
    }
    uint64_t value = 0;
    for (size_t i = 0; i < rest_.size() && i < kPackedNumberBytesMax; ++i) {
      const auto byte = static_cast<uint8_t>(rest_[i]);
      value |= uint64_t{byte & 0x7Fu} << (7 * i);
      if ((byte & 0x80) != 0) continue;
      // Reject a number that is padded with a needless zero byte, because each number must have
      // exactly one valid encoding.
      if (byte == 0 && i > 0) break;
      // Reject a number that overflows 64 bits. The first nine bytes hold 7 bits each, or 63 in
      // total, so the tenth byte may hold only one bit.
      if (i + 1 == kPackedNumberBytesMax && byte > 1) break;
      rest_.remove_prefix(i + 1);
      return value;
    }
    fail();
    return 0;
  }

  int64_t signed_number() {
    const uint64_t value = number();
    return static_cast<int64_t>(value >> 1) ^ -static_cast<int64_t>(value & 1);
  }

  std::string_view text() {
    const uint64_t size = number();
    if (size > rest_.size()) {
      fail();
      return {};
    }
    const std::string_view text = rest_.substr(0, size);
    rest_.remove_prefix(size);
    return text;
  }

  Bits128 bits() {
    if (rest_.size() < kPackedBits128Bytes) {
      fail();
      return {};
    }
    const Bits128 bits{get_little_endian<uint64_t>(rest_.data()),
                       get_little_endian<uint64_t>(rest_.data() + sizeof(uint64_t))};
    rest_.remove_prefix(kPackedBits128Bytes);
    return bits;
  }

  // Makes ok() return false. Callers use this when a value that they have read makes no sense.
  void fail() {
    ok_ = false;
    rest_ = {};
  }
  bool ok() const { return ok_; }
  // Returns the bytes that have not been read yet. Empty after a failure.
  std::string_view rest() const { return rest_; }
  // Returns true if all bytes were read and all values were valid.
  bool is_complete() const { return ok_ && rest_.empty(); }

 private:
  std::string_view rest_;
  bool ok_ = true;
};

}  // namespace tally
