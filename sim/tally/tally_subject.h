// Makes a Subject of Tally's own nodes.
#pragma once

#include <memory>

#include "sim/plan/subject.h"

namespace tally::sim {

Subject tally_subject(Requests requests);

// Gives all later results of tally_subject() the server level, which is in another library.
using MakeCluster = std::unique_ptr<Cluster> (*)(const RunEnv& run);
void set_server_cluster(MakeCluster make);

}  // namespace tally::sim
