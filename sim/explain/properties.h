// Sums up and shows the assertions of real programs.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <utility>

#include "core/json.h"
#include "sim/plan/scenario.pb.h"

namespace tally::sim {

using Properties = std::map<std::pair<std::string, Property::Kind>, Property>;

// Adds the runs of `property` to those of the same message and kind.
void add_property(const Property& property, Properties& all);

enum class PropertyState : uint8_t { kFailed, kUntested, kNeverReached, kHeld };  // the worst first
PropertyState state_of(const Property& property);
// Such as "always".
std::string_view kind_name(Property::Kind kind);

// A table with a row for each property, the worst first. Empty without any.
std::string properties_text(const Properties& all);
// An array with an object for each.
Json properties_json(const Properties& all);

}  // namespace tally::sim
