// What operators are told about a running node: its status, and the events in its text log.
#pragma once

#include "core/node/node.h"
#include "net/server/config.h"
#include "net/tcp/net.pb.h"
#include "storage/wal.h"

namespace tally {

// Adds the state of Raft, of the state machine and of the log to `status`, which lists the peers.
void describe_node(const Node& node, const Wal& wal, const ServerOptions& options, Time now,
                   net::Status& status);

}  // namespace tally
