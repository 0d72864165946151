// The ids of clusters and groups.
#pragma once

#include <cstdint>
#include <string_view>

namespace tally {

// Returns a hash of `name`, which serves as the id of the cluster or group with this name.
uint64_t name_id(std::string_view name);

}  // namespace tally
