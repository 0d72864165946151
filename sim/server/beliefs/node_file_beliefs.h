// NodeFileBeliefs compares what one process believes about the file NODE of one group with the
// durable file, and with the members in its log.
#pragma once

#include <cstdint>
#include <string>

#include "sim/server/beliefs/group_view.h"

namespace tally::sim {

class NodeFileBeliefs {
 public:
  // Call this after each turn, even if the process has crashed. Returns true if stored() changes.
  bool read_disk(const GroupView& view);
  // The file that a loss of power would leave, apart from damage by faults.
  const net::NodeFile& stored() const { return stored_; }
  // Returns true if the process has no unstored change, and had none at the last check().
  bool is_quiet(const GroupView& view) const { return was_stored_ && view.file().is_stored(); }
  // Call this after read_disk(). Whole contents are compared only if `is_thorough`, or if the
  // process has just come to believe that they are equal.
  void check(const GroupView& view, bool is_thorough);

 private:
  void check_content(const GroupView& view) const;
  void check_members(const GroupView& view, bool is_thorough);

  uint64_t name_change_count_ = UINT64_MAX;
  std::string text_;
  net::NodeFile stored_;
  bool was_stored_ = false;
  Time resting_since_ = kNever;  // with changes that are neither stored nor being written
  LogIndex members_index_;       // of the file in memory, after the last turn
};

}  // namespace tally::sim
