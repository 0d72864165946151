// Describes the messages and the state of a Raft in English, for the stories of the Raft level and
// for the transcripts in tests/core.
#pragma once

#include <string>
#include <vector>

#include "core/raft/raft.h"

namespace tally {

std::string describe(const Message& message);
std::string describe(const HardState& hard_state);
// Returns a text such as "voters 1 2, learners 3".
std::string describe(const Members& members);
// Returns a text such as "no-op".
std::string describe(const Entry& entry);
// Returns a line such as `3: term 2, "x"` for each entry in the node's log.
std::vector<std::string> describe_log(const Raft& raft);
// Returns a line such as "n1 leader, term 2, vote n1; log of terms 1 2; commit 2, durable 2".
std::string describe_state(const Raft& raft);

}  // namespace tally
