// What people read in place of the names that JSON and stored files have.
#pragma once

#include <string>
#include <string_view>

namespace tally::sim {

// Such as "lost write (linearizability)".
std::string failure_name(std::string_view fingerprint);
// Such as "power loss" for the fault_name() "crash".
std::string fault_words(std::string_view name);
// For a key of SweepRecord::seen: a fault, a note or a marked state.
std::string seen_words(std::string_view name);
// For a reason of sim/world/excuses.h.
std::string excuse_words(std::string_view reason);

}  // namespace tally::sim
