// Tests the compact encoding of numbers and texts in core/packed.h.
#include "core/packed.h"

#include <gtest/gtest.h>
#include <rapidcheck/gtest.h>

#include <limits>

namespace tally {
namespace {

std::string packed(uint64_t value) {
  std::string bytes;
  put_number(value, bytes);
  return bytes;
}

TEST(Packed, NumbersHaveTheDocumentedBytes) {
  EXPECT_EQ(packed(0), std::string(1, '\0'));
  EXPECT_EQ(packed(127), "\x7F");
  EXPECT_EQ(packed(128), "\x80\x01");
  EXPECT_EQ(packed(300), "\xAC\x02");
  EXPECT_EQ(packed(std::numeric_limits<uint64_t>::max()), std::string(9, '\xFF') + "\x01");
  std::string bytes;
  for (const int64_t value : {0, -1, 1, -2, 2}) put_signed_number(value, bytes);
  EXPECT_EQ(bytes, std::string("\0\1\2\3\4", 5));
}

TEST(Packed, TruncatedAndOverlongNumbersAreRejected) {
  const auto reads = [](std::string_view bytes) {
    PackedReader reader(bytes);
    reader.number();
    return reader.ok();
  };
  EXPECT_FALSE(reads(""));
  EXPECT_FALSE(reads("\x80")) << "the next byte is missing";
  EXPECT_FALSE(reads(std::string_view("\x80\x00", 2))) << "a longer 0";
  EXPECT_FALSE(reads(std::string(9, '\xFF') + "\x02")) << "more than 64 bits";
  EXPECT_FALSE(reads(std::string(10, '\xFF') + "\x01")) << "eleven bytes";
}

TEST(Packed, AReaderStaysFailedAfterAnError) {
  // The length byte announces five characters, but fewer follow.
  PackedReader reader("\x05hi\x01");
  EXPECT_EQ(reader.text(), "");
  EXPECT_FALSE(reader.ok());
  EXPECT_EQ(reader.number(), 0u);
  EXPECT_FALSE(reader.is_complete());
}

RC_GTEST_PROP(Packed, NumbersAndTextsSurviveARoundTrip,
              (uint64_t number, int64_t signed_number, std::string text)) {
  const auto shift = *rc::gen::inRange(0, 64);
  std::string bytes;
  put_number(number >> shift, bytes);
  put_signed_number(signed_number >> shift, bytes);
  put_text(text, bytes);
  PackedReader reader(bytes);
  RC_ASSERT(reader.number() == number >> shift);
  RC_ASSERT(reader.signed_number() == signed_number >> shift);
  RC_ASSERT(!reader.is_complete());
  RC_ASSERT(reader.text() == text);
  RC_ASSERT(reader.is_complete());
}

// Each value has only one valid encoding. So if random bytes can be decoded at all, encoding the
// value again must give the same bytes.
RC_GTEST_PROP(Packed, ADecodedNumberEncodesToTheSameBytes, (const std::string& bytes)) {
  PackedReader reader(bytes);
  const uint64_t value = reader.number();
  RC_PRE(reader.ok());
  RC_ASSERT(packed(value) == bytes.substr(0, bytes.size() - reader.rest().size()));
}

}  // namespace
}  // namespace tally
