// Turns the parameters of a run into the options of its servers.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "net/server/config.h"
#include "sim/plan/scenario.pb.h"
#include "sim/raft/raft_host.h"

namespace tally::sim {

// The password of the Redis user "default", in runs with server.passwords.
inline constexpr const char* kPassword = "open-sesame";
// The files that the options name, apart from the data directory.
const std::map<std::string, std::string>& server_files();

// Returns the options of the server on `host`, which founds the group or waits to be added to it.
// The first group has the state machine of the run. A second one has records, and further ones have
// counters that nobody uses.
ServerOptions server_options_of(const HostEnv& env, uint32_t host, bool is_founder);

inline bool needs_tls(const Params& params) { return params.server().tls() == 2; }

// Returns the data directory of one of several groups.
std::string directory_of_group(size_t group);
// Returns the data directory of the first group.
std::string main_directory_of(const Params& params);

// Returns the first `count` hosts as a list for --peers.
std::vector<PeerAddress> peers_of(const Params& params, int64_t count);
// Groups are counted from 0, which is the one with the state machine of the run.
std::string group_name(size_t group);
// Returns the group that stands at this position of --groups.
inline size_t group_at(const Params& params, size_t position) {
  return (position + static_cast<size_t>(params.server().rotation())) %
         static_cast<size_t>(params.groups());
}
// The value of --cluster.
std::string cluster_name(const Params& params);

}  // namespace tally::sim
