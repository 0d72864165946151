// Shows where two snapshots of a state machine begin to differ.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "core/state_machine.h"

namespace tally::sim {

using SnapshotItems = std::vector<std::string>;

// REQUIRES: no other snapshot is reading `machine`.
SnapshotItems items_of(StateMachine& machine);

struct NamedItems {
  std::string_view name;  // such as "n2"
  const SnapshotItems& items;
};

// Returns a sentence without a full stop, such as "The snapshots first differ in line 2: n2 has
// 'ann 7', and the reference has 'ann 8'".
std::string snapshot_difference_text(const NamedItems& one, const NamedItems& other);

}  // namespace tally::sim
