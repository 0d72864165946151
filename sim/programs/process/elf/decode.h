// Decodes one instruction.
#pragma once

#include <Zydis/Zydis.h>

#include <array>
#include <cstdint>
#include <string_view>
#include <vector>

namespace tally::sim::os {

// This is quick, and gives only the mnemonic, the lengths and the raw fields.
inline bool decode(std::string_view code, ZydisDecodedInstruction& out) {
  static const ZydisDecoder decoder = [] {
    ZydisDecoder made;
    ZydisDecoderInit(&made, ZYDIS_MACHINE_MODE_LONG_64, ZYDIS_STACK_WIDTH_64);
    ZydisDecoderEnableMode(&made, ZYDIS_DECODER_MODE_MINIMAL, ZYAN_TRUE);
    return made;
  }();
  return ZYAN_SUCCESS(
      ZydisDecoderDecodeInstruction(&decoder, nullptr, code.data(), code.size(), &out));
}

// The facts about an instruction that depend on neither its displacement nor its immediates.
struct InstructionShape {
  ZydisMnemonic mnemonic = ZYDIS_MNEMONIC_INVALID;
  uint8_t length = 0;  // 0 if the bytes are no instruction
  uint8_t prefix_count = 0;
  uint8_t opcode = 0;
  uint8_t mod = 0;  // of ModRM

  bool operator==(const InstructionShape&) const = default;
};

inline InstructionShape shape_of(const ZydisDecodedInstruction& one) {
  return {one.mnemonic, one.length, one.raw.prefix_count, one.opcode, one.raw.modrm.mod};
}

// A program has millions of instructions, but few shapes. So this keeps them in a trie, by the
// bytes before the displacement and the immediates.
class ShapeDecoder {
 public:
  InstructionShape decode_shape(std::string_view code) {
    size_t node = 0;
    for (const char byte : code) {
      const uint16_t next = nodes_[node][static_cast<uint8_t>(byte)];
      if (next == 0) break;
      if ((node = next) < kFirstLeaf) continue;
      const InstructionShape& known = leaves_[node - kFirstLeaf];
      return known.length <= code.size() ? known : InstructionShape();
    }
    ZydisDecodedInstruction one;
    if (!decode(code, one)) return {};
    // Other encodings are rare, and 3DNow! has its opcode behind the displacement.
    if (one.encoding == ZYDIS_INSTRUCTION_ENCODING_LEGACY) {
      const int number_bits = one.raw.disp.size + one.raw.imm[0].size + one.raw.imm[1].size;
      remember(code.substr(0, static_cast<size_t>(one.length - number_bits / 8)), shape_of(one));
    }
    return shape_of(one);
  }

 private:
  static constexpr size_t kFirstLeaf = 8192;  // limits the nodes to 4 MiB

  void remember(std::string_view head, const InstructionShape& shape) {
    if (nodes_.size() + head.size() > kFirstLeaf || kFirstLeaf + leaves_.size() > UINT16_MAX)
      return;
    size_t node = 0;
    for (const char byte : head.substr(0, head.size() - 1)) {
      uint16_t& next = nodes_[node][static_cast<uint8_t>(byte)];
      if (next == 0) next = static_cast<uint16_t>(nodes_.size());
      if ((node = next) == nodes_.size()) nodes_.emplace_back();
    }
    nodes_[node][static_cast<uint8_t>(head.back())] =
        static_cast<uint16_t>(kFirstLeaf + leaves_.size());
    leaves_.push_back(shape);
  }

  // For each next byte: 0, the index of a node, or kFirstLeaf plus the index of a leaf.
  using Node = std::array<uint16_t, 256>;
  std::vector<Node> nodes_ = std::vector<Node>(1);
  std::vector<InstructionShape> leaves_;
};

struct Decoded : ZydisDecodedInstruction {
  ZydisDecodedOperand operands[ZYDIS_MAX_OPERAND_COUNT];
};

inline bool decode_fully(std::string_view code, Decoded& out) {
  ZydisDecoder decoder;
  ZydisDecoderInit(&decoder, ZYDIS_MACHINE_MODE_LONG_64, ZYDIS_STACK_WIDTH_64);
  return ZYAN_SUCCESS(
      ZydisDecoderDecodeFull(&decoder, code.data(), code.size(), &out, out.operands));
}

// Such as RAX for AX.
inline ZydisRegister whole_register(ZydisRegister part) {
  return ZydisRegisterGetLargestEnclosing(ZYDIS_MACHINE_MODE_LONG_64, part);
}

}  // namespace tally::sim::os
