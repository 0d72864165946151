#include "sim/server/operator/outsider.h"

#include <fmt/format.h>

#include <algorithm>

#include "sim/server/platform/server_options.h"
#include "sim/tally/tally_host.h"
#include "sim/workload/workload.h"

namespace tally::sim {

Outsider::Outsider(ClientMachine& machine, uint64_t process, NodeId id, uint16_t port,
                   std::vector<PeerAddress> peers, CertificateIssuer issuer)
    : machine_(machine), disk_(*this), state_machine_(machine.env().workload.make_machine()) {
  ServerOptions options = server_options_of(machine.env(), 0, /*is_founder=*/true);
  options.id = id;
  if (issuer.is_of_other_cluster) options.cluster = "other";
  if (!options.tls.empty()) options.tls = certificate_of(id, issuer);
  options.members = std::move(peers);
  options.listen = fmt::format("0.0.0.0:{}", port);
  options.groups = options.metrics_listen = options.http_listen = {};
  options.redis_listen = options.redis_advertise = options.redis_users = {};
  options.observer = this;
  SimPlatform::Config config = machine.platform_config(process);
  config.disk = &disk_;
  config.main_directory = options.data_directory;
  platform_ = std::make_unique<SimPlatform>(std::move(config));
  server_ = std::make_unique<Server>(*platform_, options, *state_machine_, nullptr);
  server_->start();
  machine_.wake_at(machine_.now());
}

void Outsider::configure(size_t /*group*/, NodeConfig& /*node*/, WalConfig& wal) {
  wal = wal_config_of(machine_.env().params, wal.known_batch);
}

void Outsider::on_step(size_t /*group*/) {
  has_led_ |= node_->raft().is_leader();
  has_executed_command_ |= node_->applied_count() > 0;
}

void Outsider::on_wake() {
  if (server_ == nullptr) return;
  for (const uint64_t call : std::exchange(disk_calls_, {})) disk_.complete(call);
  if (server_->phase() != Server::Phase::kEnded) server_->turn(Time::min());
  if (server_->phase() == Server::Phase::kEnded) {
    machine_.trace("a server on its machine exits: " + server_->failure());
    disk_.detach_client();
    server_.reset();
    return;
  }
  const Time deadline = std::min(server_->deadline(), platform_->deadline(server_->poll_kind()));
  const Time soon = platform_->now() + us(50);
  machine_.wake_at(disk_calls_.empty() ? std::max(deadline, soon) : soon);
}

}  // namespace tally::sim
