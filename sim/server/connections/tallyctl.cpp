#include "sim/server/connections/tallyctl.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "core/check.h"
#include "sim/server/platform/server_options.h"
#include "sim/server/platform/sim_tls.h"
#include "sim/world/narrator.h"

namespace tally::sim {

Tallyctl::Tallyctl(ClientMachine& machine, uint64_t process, std::string words,
                   std::vector<PeerAddress> peers, Command command, const Access& access)
    : machine_(machine),
      words_(std::move(words)),
      access_(access),
      platform_(platform_config(process)),
      fiber_([this, nodes = std::move(peers), what = std::move(command)] { run(nodes, what); }) {
  machine_.trace("runs 'tallyctl " + words_ + "'");
  machine_.wake_at(machine_.now());
}

Tallyctl::~Tallyctl() {
  is_interrupted_ = true;
  if (!is_done()) fiber_.resume();
}

SimPlatform::Config Tallyctl::platform_config(uint64_t process) {
  SimPlatform::Config config = machine_.platform_config(process);
  config.clock = [this] { return Time(machine_.now().time_since_epoch() + skipped_time_); };
  config.wait = [this](Time until) { wait(until); };
  return config;
}

void Tallyctl::run(const std::vector<PeerAddress>& peers, const Command& command) {
  if (is_interrupted_) return;
  tools::ClusterFlags flags;
  flags.cluster = access_.other_cluster.value_or(cluster_name(machine_.env().params));
  flags.group = access_.group;
  if (needs_tls(machine_.env().params)) {
    flags.tls = certificate_of(access_.permission,
                               {.is_of_other_cluster = access_.other_cluster.has_value()});
  }
  exit_code_ =
      run_tallyctl(platform_, peers, command, said_, machine_.identity_options->told, flags);
  if (is_interrupted_) return;
  machine_.trace(fmt::format("'tallyctl {}' exits with {}: {}", words_, *exit_code_, first_line()));
}

void Tallyctl::wait(Time until) {
  wakes_at_ = until;
  if (!is_interrupted_) fiber_.suspend();
  if (is_interrupted_) skipped_time_ += std::chrono::hours(1);
}

void Tallyctl::on_wake() {
  if (is_done()) return;
  const auto due_at = [&] { return std::min(wakes_at_, platform_.deadline(Poll::kAll)); };
  if (due_at() <= platform_.now()) fiber_.resume();
  if (!is_done()) machine_.wake_at(due_at());
}

int run_tallyctl(Platform& platform, const std::vector<PeerAddress>& peers,
                 const Tallyctl::Command& command, std::string& said,
                 const std::optional<std::set<uint64_t>>& identities, tools::ClusterFlags flags) {
  flags.has_peers = true;
  flags.peers.clear();
  for (const PeerAddress& peer : peers) {
    add_to_list(flags.peers, ",", fmt::format("{}={}", peer.id.value(), peer.address));
  }
  flags.console.write_output =
      flags.console.write_error = [&](std::string_view text) { said += text; };
  tools::Cluster cluster;
  const std::string error = tools::parse_cluster(platform, flags, cluster);
  CHECK(error.empty(), "{}", error);
  if (identities) cluster.identity_options->told = identities;
  return command(flags, tools::with_current_members(cluster));
}

}  // namespace tally::sim
