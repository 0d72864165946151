// Prepares protobuf's text format, as people write it, for protobuf's parser. Configurations,
// scenarios and capsules have this format.
//
// By itself, the parser reads 0100 as 64, knows no units, overflows the stack on deep nesting, and
// answers common mistakes with messages about its tokens.
#pragma once

#include <cstddef>
#include <span>
#include <string_view>

#include "core/user_text.h"

namespace google::protobuf {
class Descriptor;
}

namespace tally {

// How deeply blocks and lists may be nested, and how many a text may have. These limits bound the
// parser's stack and memory.
inline constexpr size_t kNestingMax = 32;
inline constexpr size_t kBlockCountMax = 500'000;

// A name that a field had in an earlier release.
struct FieldAlias {
  std::string_view alias;
  std::string_view name;
};

// Returns `text`, a message of the given type, with plain numbers (see plain_number()), plain
// spaces, today's names of fields, and the values of enums in capitals. Every line keeps its
// number. An error begins with "LINE:COLUMN: ". Mistakes that the parser explains well are left to
// it.
CleanText clean_proto_text(std::string_view text, const google::protobuf::Descriptor& type,
                           std::span<const FieldAlias> aliases = {});

}  // namespace tally
