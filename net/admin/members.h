// The subcommands of `tallyctl members` that change which nodes belong to a running group.
//
// Each subcommand computes which members the group should have, and then gets there in safe steps.
// An interrupted command can simply be repeated: it continues where it stopped.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "net/admin/cluster.h"

namespace tally::tools {

struct MembersChange {
  // What to do: "add", "remove", "promote", "move", "replace" or "set". If this is empty, the
  // command only prints the members.
  std::string verb;
  uint64_t node = 0;    // the member to remove, promote, move or replace
  std::string added;    // the new node, as ID=HOST:PORT
  std::string address;  // the new address of a member that moves
  // For `tallyctl members set`: the voters and the learners that the group should have afterwards.
  // If the user has left out a list, that part of the group stays as it is.
  std::optional<std::string> voters;
  std::optional<std::string> learners;
  bool learner = false;     // add the node as a learner that never votes
  bool plan = false;        // only say what the command would do
  bool all_groups = false;  // make the same change in every group that the leader's process hosts
};

// Changes the members, and waits until the change is complete. Prints its progress to stderr if
// that is a terminal. Returns tallyctl's exit code.
int change_members(const ClusterFlags& flags, const Cluster& cluster, const MembersChange& change);

}  // namespace tally::tools
