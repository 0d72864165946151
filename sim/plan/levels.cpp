#include "sim/plan/levels.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/user_text.h"
#include "sim/plan/fault_kinds.h"
#include "sim/plan/param_drawer.h"
#include "sim/plan/plan.h"

namespace tally::sim {

std::string_view level_name(const Params& params) {
  return is_raft_level(params) ? "raft" : is_server_level(params) ? "server" : "node";
}

std::string set_level(Params& params, std::string_view name) {
  std::string upper(name);
  for (char& c : upper) c = c >= 'a' && c <= 'z' ? static_cast<char>(c - 'a' + 'A') : c;
  Params::Level level = Params::NODE;
  if (!Params::Level_Parse(upper, &level)) {
    return fmt::format("level must be 'raft', 'node', 'server' or 'any', not {}", excerpt(name));
  }
  params.set_level(level);
  return {};
}

void draw_server(const ParamDrawer& drawer, Params& params) {
  const int64_t election_ms = params.raft().election_timeout_ms();
  params.set_level(Params::SERVER);
  if (params.groups() == 1) params.set_groups(drawer.one_of("groups", {1, 1, 1, 1, 2, 2, 3}));

  Params::Tcp& tcp = *params.mutable_tcp();
  tcp.set_buffer_bytes(drawer.one_of("tcp.buffer_bytes", {4096, 65536, 1048576}));
  tcp.set_client_buffer_bytes(drawer.one_of("tcp.client_buffer_bytes", {200, 16384, 65536}));
  tcp.set_split_percent(drawer.one_of("tcp.split_percent", {0, 5, 30}));

  Params::Workload& workload = *params.mutable_workload();
  workload.set_keys_max(drawer.one_of("workload.keys_max", {100, 10000, 10000}));
  workload.set_local_read_ms(0);
  Params::Server& server = *params.mutable_server();
  server.set_redis_percent(drawer.one_of("server.redis_percent", {0, 50, 50, 80, 100}));
  server.set_http_percent(params.groups() > 1 ? 50 : 0);
  server.set_keyed_percent(drawer.one_of("server.keyed_percent", {0, 30, 100}));
  server.set_own_counter_percent(drawer.one_of("server.own_counter_percent", {0, 50}));
  server.set_burst_us(election_ms * drawer.one_of("server.burst_us", {0, 100, 1000}));
  server.set_monitor_ms(election_ms / 4 * drawer.one_of("server.monitor_ms", {1, 4}));
  server.set_careless_ms(election_ms * drawer.one_of("server.careless_ms", {0, 3}));
  server.set_names(drawer.one_of("server.names", {0, 0, 0, 0, 1, 1, 2}));
  // There is always room for the clients, the simulator's own, and the administrator.
  const int64_t few_connections = workload.clients() * workload.pipeline() + 3;
  server.set_connections_max(drawer.one_of("server.connections_max", {few_connections, 20000}));
  server.set_counters_max(drawer.chance("server.counters_max", 15) ? 20 : 1'000'000);
  server.set_combined_clients(drawer.one_of("server.combined_clients", {2, 2, 4, 25}));
  server.set_batch_wait_us(election_ms * drawer.one_of("server.batch_wait_us", {2, 50}));
  server.set_read_bytes(drawer.one_of("server.read_bytes", {0, 0, 50, 4096}));
  server.set_unread_bytes(drawer.one_of("server.unread_bytes", {0, 20000}));
  server.set_store_ms(drawer.one_of("server.store_ms", {3 * election_ms, 600'000}));
  server.set_redirect(drawer.chance("server.redirect", 20));
  server.set_session_percent(drawer.one_of("server.session_percent", {0, 50}));
  server.set_passwords(drawer.chance("server.passwords", 25));
  server.set_quota_ms(election_ms / 2 * drawer.one_of("server.quota_ms", {0, 1, 4}));
  server.set_script_ms(election_ms * drawer.one_of("server.script_ms", {0, 5}));
  server.set_status_ms(election_ms * drawer.one_of("server.status_ms", {0, 0, 10}));
  server.set_table_ms(election_ms / 4 * drawer.one_of("server.table_ms", {0, 1, 1, 4}));
  server.set_tallyctl_ms(election_ms / 2 * drawer.one_of("server.tallyctl_ms", {0, 1}));
  server.set_tls(drawer.one_of("server.tls", {0, 0, 0, 1, 2, 2}));
  server.set_ipv6(drawer.chance("server.ipv6", 25));
  server.set_cluster_name(drawer.one_of("server.cluster_name", {0, 0, 1, 2}));
  server.set_rotation(drawer.between("server.rotation", 0, params.groups() - 1));
  server.set_past(drawer.one_of("server.past", {0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 1, 2}));
  if (server.past() == 2) {
    params.set_nodes(3);
    params.set_spares(2);
  }

  Params::Raft& raft = *params.mutable_raft();
  raft.set_feature_level(drawer.one_of("raft.feature_level", {2, 3, 4, 4}));
  // Every piece of a snapshot costs several events here.
  raft.set_snapshot_piece_bytes(std::max<int64_t>(200, raft.snapshot_piece_bytes()));
  raft.set_snapshot_bytes(std::max<int64_t>(300, raft.snapshot_bytes()));
  // TCP neither duplicates nor corrupts, and every message is encoded.
  Params::Network& network = *params.mutable_network();
  network.set_duplicate_ppm(0);
  network.set_replay_ppm(0);
  network.set_corrupt_ppm(0);
  network.set_codec_ppm(0);
}

void draw_server_faults(const ParamDrawer& drawer, Params& params) {
  if (!drawer.chance("faults.server", 70)) return;
  for (const FaultKind kind : random_kinds()) {
    const FaultTraits& traits = traits_of(kind);
    if (traits.group != FaultGroup::kServer) continue;
    const bool fits = params.nodes() - params.spares() >= traits.nodes_min;
    const int64_t weight = drawer.one_of("faults." + fault_name(kind), {0, 0, 1, 4});
    set_weight(*params.mutable_faults(), kind, fits ? weight : 0);
  }
}

// A run at the server level takes about seven times as long as one at the node level. So with one
// seed in ten, it gets nearly half of a sweep's time. It alone runs half of the code.
Params::Level draw_level(uint64_t seed) { return seed % 10 == 0 ? Params::SERVER : Params::NODE; }

std::string level_error(const Fault& fault, const Params& params) {
  if (!is_server_level(params) && (fault.has_silence() || fault.group() > 1)) {
    return fmt::format("has the field {}, which only the server level can simulate",
                       fault.has_silence() ? "silence" : "group");
  }
  if (is_server_level(params) && fault.has_larger_than_bytes()) {
    const bool is_mtu = fault.effect() == NoiseEvent::LOSE && !fault.has_count() &&
                        fault.message().empty() && fault.message_name().empty();
    return is_mtu ? ""
                  : "can only lose all large messages at the server level, whatever their type";
  }
  const bool fits = is_server_level(params) ? fault.kind() != MESSAGES
                                            : traits_of(fault.kind()).group != FaultGroup::kServer;
  if (fits) return {};
  return fmt::format("has the kind {}, which only the {} level can simulate",
                     FaultKind_Name(fault.kind()), is_server_level(params) ? "node" : "server");
}

}  // namespace tally::sim
