// The drill for "Restore it" (docs/counter/backup.md): a backup founds a new cluster of one or
// three nodes. Each group must begin with the state that the run had at the backup's entry, also if
// the power fails while it restores. A damaged file, or a founder without the file, must be
// refused.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "core/session/replicated_state.h"
#include "sim/server/drills/drill.h"

namespace tally::sim {

// What a backup must preserve of a state. The members are not part of it.
struct SavedState {
  explicit SavedState(const ReplicatedState& state)
      : machine_hash(state.machine().hash()),
        session_count(state.session_count()),
        key_count(state.key_count()),
        log_time(state.log_time()) {}
  bool operator==(const SavedState&) const = default;

  uint64_t machine_hash;
  size_t session_count;
  size_t key_count;
  LogTime log_time;
};

// What one group of the run has gone through during a backup.
struct GroupStates {
  LogIndex committed;                    // when the backup began
  std::map<LogIndex, SavedState> after;  // each entry at which a node has paused
};

void run_restore_drill(Drill& drill, const std::string& file,
                       const std::vector<GroupStates>& groups);

}  // namespace tally::sim
