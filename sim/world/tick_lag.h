// With some parameters, the ticks of an idle leader use all the capacity that a follower has
// (sim/plan/progress.h). A member that is behind then stays behind, so it can neither confirm reads
// in time nor take over.
#pragma once

#include <algorithm>
#include <cstdint>
#include <vector>

#include "sim/plan/progress.h"
#include "sim/world/excuses.h"
#include "sim/world/host.h"
#include "sim/world/oracles.h"

namespace tally::sim {

// Call this when the `healed` hosts have missed a goal. Returns true if ticks explain that.
inline bool excuse_if_ticks_keep_member_behind(const Params& params, const Hosts& hosts,
                                               const std::vector<uint32_t>& healed,
                                               const Host* leader, Oracles& oracles) {
  const auto is_behind = [&](uint32_t number) {
    const Host& host = *hosts[number];
    return host.has_node() && host.find_in(leader->members()) != nullptr &&
           host.status().applied_index + 2 < leader->status().commit_index;
  };
  if (!ticks_fill_rounds(params) || leader == nullptr || std::ranges::none_of(healed, is_behind)) {
    return false;
  }
  oracles.excuse(excuse::kTicksFillRounds, "a member is behind, and ticks fill every round");
  return true;
}

}  // namespace tally::sim
