#include "sim/programs/process/elf/decode.h"

#include <gtest/gtest.h>

#include <fstream>
#include <string>

namespace tally::sim::os {

// Decoding at every byte also meets what no compiler writes, and instructions that are cut short.
TEST(ShapeDecoder, AgreesWithZydis) {
  std::ifstream file("/proc/self/exe", std::ios::ate);
  const std::streamoff file_bytes = file.tellg();
  std::string piece(4096, '\0');
  ShapeDecoder decoder;
  for (int part = 0; part < 100; ++part) {
    ASSERT_TRUE(file.seekg(file_bytes / 101 * part).read(piece.data(), std::ssize(piece)));
    for (size_t at = 0; at < piece.size(); ++at) {
      const std::string_view code = std::string_view(piece).substr(at, at % 31);
      ZydisDecodedInstruction one;
      ASSERT_EQ(decoder.decode_shape(code), decode(code, one) ? shape_of(one) : InstructionShape());
    }
  }
}

}  // namespace tally::sim::os
