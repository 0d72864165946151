// What `tallyctl members` must print about a calm group whose members all run. This is written from
// docs/counter/operations.md and tools/tallyctl/README.md, and shares no code with tallyctl.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "net/admin/members.h"

namespace tally::sim {

// For each member: whether it votes.
using ModelMembers = std::map<uint64_t, bool>;

// Returns the members after `change`, or nullopt if that is an error in the command line.
// REQUIRES: the change names no node that is waiting to be added.
std::optional<ModelMembers> members_after(const ModelMembers& now,
                                          const tools::MembersChange& change);

// These return a pattern for the output of `members --plan`, and of plain `members`.
// REQUIRES: `after` has a voter.
std::string plan_pattern(const ModelMembers& now, const ModelMembers& after, bool is_json);
std::string list_pattern(const ModelMembers& now, uint64_t leader, bool is_json);

}  // namespace tally::sim
