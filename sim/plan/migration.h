// Brings the scenarios and capsules of earlier releases up to date while they are parsed. No other
// code knows an old name.
#pragma once

#include <array>
#include <string_view>

#include "core/proto_text.h"

namespace google::protobuf {
class Message;
}

namespace tally::sim {

inline constexpr std::array<FieldAlias, 2> kRenamedFields = {
    {{"core", "healed"}, {"spare_delay_us", "deferral_us"}}};

// No failure has such a clause any more. A scenario that expects one opens, but matches nothing.
bool is_retired_clause(std::string_view clause);

// Replaces the old values in `message` and in its parts.
void migrate_values(google::protobuf::Message& message);

}  // namespace tally::sim
