// Finds fields in a protobuf message that this version of Tally does not know. protobuf itself
// ignores such fields. Tally refuses the whole message instead, because ignoring a field could
// change the meaning of a request or a command.
//
// Only .cpp files in core/ include this file.
#pragma once

#include <google/protobuf/message.h>
#include <google/protobuf/unknown_field_set.h>

namespace tally {

// Returns true if this release of Tally knows all fields of `message`. Nested messages are not
// checked, so the caller must check each of them separately.
template <class Wire>
bool has_only_known_fields(const Wire& message) {
  // Look up protobuf's reflection object only once, because the lookup takes longer than decoding a
  // small message.
  static const google::protobuf::Reflection* const kReflection =
      Wire::default_instance().GetReflection();
  return kReflection->GetUnknownFields(message).empty();
}

}  // namespace tally
