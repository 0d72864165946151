// The warnings of a node's status about limits that are 80 % used.
#pragma once

#include <memory>
#include <vector>

#include "net/server/config.h"
#include "net/tcp/net.pb.h"
#include "net/tcp/port.h"

namespace tally {

class HostedGroup;

// Fills in `near_limits`, for all ports and all groups of the process. It leaves out the counters,
// sessions and keys of the group of `status`, which have fields of their own.
void add_near_limits(const ServerOptions& options, const Port& port,
                     const std::vector<std::unique_ptr<HostedGroup>>& groups, net::Status& status);

}  // namespace tally
