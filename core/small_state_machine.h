// SmallStateMachine is a base class for state machines whose whole state is small, up to a few
// megabytes. For a snapshot, it copies the whole state in one step. No command can be applied
// during this time, so a large state would delay clients.
#pragma once

#include <memory>
#include <string>

#include "core/state_machine.h"

namespace tally {

class SmallStateMachine : public StateMachine {
 public:
  // Returns the whole state as one string, which load() can restore. Equal states must give equal
  // strings. An empty string means "the initial state", and is never passed to load().
  virtual std::string save() const = 0;

  uint64_t hash() const final;
  std::unique_ptr<SnapshotSource> begin_snapshot() final;
};

}  // namespace tally
