#include "sim/server/platform/server_options.h"

#include <algorithm>

#include "sim/server/platform/addresses.h"
#include "sim/server/platform/sim_tls.h"
#include "sim/tally/tally_host.h"
#include "sim/workload/workload.h"
#include "sim/world/narrator.h"

namespace tally::sim {

namespace {

constexpr std::string_view kDataDirectory = "/data";
constexpr const char* kUsersFile = "/etc/tally/users";

Thresholds thresholds_of(const Params::Server& server) {
  Thresholds thresholds;
  thresholds.combined_clients_min = static_cast<size_t>(server.combined_clients());
  thresholds.answered_clients_max = std::max<size_t>(1, thresholds.combined_clients_min - 1);
  thresholds.batch_wait_max = us(server.batch_wait_us());
  thresholds.store_batch_counts_interval = ms(server.store_ms());
  if (const auto bytes = static_cast<size_t>(server.read_bytes()); bytes > 0) {
    thresholds.all_clients_read_bytes = thresholds.client_read_bytes_min = bytes;
    thresholds.send_early_bytes_min = thresholds.held_input_bytes_max = bytes;
    thresholds.bundle_bytes_max = std::min(thresholds.bundle_bytes_max, bytes);
    thresholds.work_per_wake = {};  // computing takes no simulated time
  }
  if (const auto bytes = static_cast<size_t>(server.unread_bytes()); bytes > 0) {
    thresholds.client_queue_bytes_max = thresholds.unread_bytes_max = bytes;
    thresholds.peer_queue_bytes_max = thresholds.all_clients_queue_bytes_max = bytes;
    thresholds.slow_client_queue_bytes_max = bytes / 2 + 1;
  }
  return thresholds;
}

}  // namespace

const std::map<std::string, std::string>& server_files() {
  static const std::map<std::string, std::string> files{
      {kUsersFile,
       "# The passwords are open-sesame and only-read.\n"
       "user default on #d7ecdf25eaf3deba0f2628771dbdd22d4138ab6cf38f91ed02a2ca0dec7c8ab7 +@write\n"
       "user reader on #a419886dbbbc345b81f7405ce298822c757903c82874084d899facedb7cb1f09 +@read\n"
       "user retired off nopass ~* +@all\n"}};
  return files;
}

std::vector<PeerAddress> peers_of(const Params& params, int64_t count) {
  std::vector<PeerAddress> peers;
  for (uint32_t host = 0; host < count; ++host) {
    peers.push_back({NodeId(host + 1), peer_address(params, host)});
  }
  return peers;
}

std::string group_name(size_t group) {
  return group == 0 ? "counter" : group == 1 ? "metadata" : fmt::format("group{}", group + 1);
}

std::string cluster_name(const Params& params) {
  if (params.server().cluster_name() == 0) return ServerOptions().cluster;
  std::string name = "Caf\xc3\xa9 \"A/B\" 100%";
  if (params.server().cluster_name() == 2) name.resize(255, '_');
  return name;
}

std::string directory_of_group(size_t group) {
  return fmt::format("{}/{}", kDataDirectory, group_name(group));
}

std::string main_directory_of(const Params& params) {
  return params.groups() > 1 ? directory_of_group(0) : std::string(kDataDirectory);
}

ServerOptions server_options_of(const HostEnv& env, uint32_t host, bool is_founder) {
  const Params& params = env.params;
  const Params::Server& server = params.server();
  ServerOptions options;
  static_cast<NodeLimits&>(options) = node_config_of(params);
  options.record_count_max = static_cast<uint64_t>(server.counters_max());
  options.id = NodeId(host + 1);
  options.cluster = cluster_name(params);
  options.data_directory = kDataDirectory;
  options.segment_bytes = wal_config_of(params).segment_bytes;
  options.members = peers_of(params, params.nodes() - (is_founder ? params.spares() : 0));
  options.bootstrap = is_founder;
  options.join = !is_founder;
  options.insecure = !needs_tls(params);
  if (server.tls() > 0) options.tls = certificate_of(options.id);
  const auto any_address = [&](uint16_t port) {
    return fmt::format("{}:{}", server.ipv6() ? "[::]" : "0.0.0.0", port);
  };
  options.listen = any_address(kMainPort);
  options.metrics_listen = any_address(kMetricsPort);
  if (env.workload.has_counters()) {
    options.redis_listen = any_address(kRedisPort);
    options.redis_advertise = to_socket_address({host, kRedisPort}, server.ipv6()).text();
    options.redis_redirect = server.redirect();
    if (server.passwords()) options.redis_users = kUsersFile;
  }
  if (params.groups() > 1) {
    for (size_t position = 0; position < static_cast<size_t>(params.groups()); ++position) {
      const size_t group = group_at(params, position);
      add_to_list(options.groups, ",", group_name(group) + (group == 1 ? "=records" : "=counters"));
    }
    options.http_listen = any_address(kHttpPort);
  }
  options.connection_count_max = static_cast<uint64_t>(server.connections_max());
  // A run may have timers that the options of tallyd do not allow. ServerHost::configure() gives
  // the node the exact ones.
  options.election_timeout_min = ms(std::max<int64_t>(20, params.raft().election_timeout_ms()));
  options.heartbeat_interval = options.election_timeout_min / 10;
  options.thresholds = thresholds_of(server);
  return options;
}

}  // namespace tally::sim
