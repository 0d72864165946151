// Carries out the faults BIT_ROT, MISDIRECTED_WRITE and READ_ERROR on the files of a Tally node.
// Unlike the functions of SimDisk that other systems get, this spares no byte, not even the newest
// write. LogWatch later decides whether any system could have noticed the damage.
#pragma once

#include <string>

#include "sim/plan/scenario.pb.h"
#include "sim/world/disk/sim_disk.h"

namespace tally::sim {

// Returns a description for the trace, or "" if there was nothing to damage.
std::string damage_files(SimDisk& disk, const Fault& fault);
// Returns the file that a fault with the damage MISSING hits, or "" if there is none. Such a fault
// is not for damage_files().
// REQUIRES: no node runs.
std::string file_to_lose(SimDisk& disk, const Fault& fault);

}  // namespace tally::sim
