// Sums up and shows the assertions of real programs.
#pragma once

#include <map>
#include <string>
#include <string_view>
#include <utility>

#include "sim/plan/scenario.pb.h"

namespace tally::sim {

using Properties = std::map<std::pair<std::string, Property::Kind>, Property>;

// Adds the runs of `property` to those of the same message and kind.
void add_property(const Property& property, Properties& all);
// Such as "always".
std::string_view kind_name(Property::Kind kind);

// A table with a row for each property, the worst first. Empty without any.
std::string properties_text(const Properties& all);
// An array with an object for each.
std::string properties_json(const Properties& all);

}  // namespace tally::sim
