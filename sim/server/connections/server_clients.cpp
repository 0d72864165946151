#include "sim/server/connections/server_clients.h"

#include <fmt/format.h>

#include <utility>

#include "sim/server/hosts/message_trace.h"
#include "sim/server/hosts/server_host.h"
#include "sim/server/platform/server_options.h"
#include "sim/server/platform/sim_tls.h"

namespace tally::sim {

namespace {

std::unique_ptr<TlsCredentials> credentials_on(Platform& platform, const Params& params) {
  if (!needs_tls(params)) return nullptr;
  return platform.make_credentials(certificate_of(Permission::kCount), cluster_name(params),
                                   kNoNode);
}

}  // namespace

// What runs on the machine of one client.
class ServerClients::Programs final : private ClientNetworkOwner {
 public:
  Programs(const HostEnv& env, uint32_t client, SimClients& clients, const RaftHosts& hosts,
           RaftOracles& oracles, PortOracle& ports, MessageTrace* trace)
      : machine(env, client, oracles, ports),
        redis(machine, clients, hosts),
        clients_(clients),
        hosts_(hosts),
        trace_(trace),
        platform_(machine.platform_config(0)),
        credentials_(credentials_on(platform_, env.params)),
        network_(platform_, cluster_name(env.params), ServerOptions().group,
                 peers_of(env.params, env.params.nodes()), credentials_.get(), *this) {
    network_.share_identity(std::make_shared<KeptIdentity>(machine.identity_options));
  }

  void send(NodeId to, ClientRequest&& request) { unsent_.push_back({to, std::move(request)}); }

  // Calls `action`, which may report to SimClients, and then sends what the client wants sent. The
  // network must not be called from its own callbacks, so these only add to `unsent_`.
  template <class Action>
  void flush_after(Action action) {
    if (std::exchange(is_in_network_, true)) return;
    tell_identity();
    action();
    do {
      for (Client::Send& send : std::exchange(unsent_, {})) {
        if (trace_ != nullptr) trace_->on_client_send(machine.client(), send.to, send.request);
        network_.send(send.to, std::move(send.request));
      }
      network_.flush();
    } while (!unsent_.empty());
    is_in_network_ = false;
    machine.wake_at(platform_.deadline(Poll::kAll));
  }

  void on_wake() {
    machine.on_wake();
    flush_after([&] { platform_.poll(Time::min(), Poll::kAll); });
    redis.on_wake();
    for (auto& [lane, client] : records) client.on_wake();
  }

  void give_up_handshakes() {
    // The timeout is handled next, and only then may requests be sent again.
    is_in_network_ = true;
    network_.give_up_handshakes();
    is_in_network_ = false;
  }

  RecordClient& record_client(uint64_t lane) {
    return records.try_emplace(lane, machine, clients_, lane).first->second;
  }

  ClientMachine machine;
  RedisClient redis;
  std::map<uint64_t, RecordClient> records;  // by lane

 private:
  // Half of the machines are told the identity as soon as there is one. The others take the
  // majority, and are told only once another cluster is around, as the manual demands. Their
  // running programs keep the choice that they have made.
  void tell_identity() {
    auto& told = machine.identity_options->told;
    const auto group_count = static_cast<size_t>(machine.env().params.groups());
    if (told && told->size() >= group_count) return;
    bool has_foreign = false;
    for (const auto& each : hosts_) {
      const auto& host = static_cast<const ServerHost&>(*each);
      has_foreign = has_foreign || host.may_meet_foreign_peer();
      if (identities_.size() >= group_count) continue;
      for (const uint64_t identity : host.identities()) identities_.insert(identity);
    }
    const bool is_careful = (machine.env().seed + machine.client()) % 2 == 0;
    if (has_foreign || (is_careful && identities_.size() >= group_count)) told = identities_;
  }

  void on_response(NodeId from, const ClientResponse& response) override {
    const Packet packet{{endpoint_of(from), kFirstClient + machine.client(), response}};
    if (trace_ != nullptr) trace_->on_client_receive(packet);
    clients_.on_receive(machine.client(), packet);
  }

  void on_node_broken(NodeId node, const std::string& why, bool maybe_arrived) override {
    if (machine.is_traced() && !why.empty()) {
      machine.trace(fmt::format("its connection to n{} fails: {}", node.value(), why),
                    TraceLine::kConnectionEnd);
    }
    clients_.on_connection_ended(machine.client(), node, maybe_arrived);
  }

  SimClients& clients_;
  const RaftHosts& hosts_;
  MessageTrace* const trace_;
  SimPlatform platform_;
  const std::unique_ptr<TlsCredentials> credentials_;
  ClientNetwork network_;
  std::vector<Client::Send> unsent_;
  bool is_in_network_ = false;
  std::set<uint64_t> identities_;
};

ServerClients::ServerClients(const HostEnv& env, SimClients& clients, const RaftHosts& hosts,
                             RaftOracles& oracles, PortOracle& ports, MessageTrace* trace) {
  for (uint32_t client = 0; client < clients.client_count(); ++client) {
    programs_.push_back(
        std::make_unique<Programs>(env, client, clients, hosts, oracles, ports, trace));
  }
}

ServerClients::~ServerClients() = default;

ClientMachine& ServerClients::own_machine() { return programs_.back()->machine; }

void ServerClients::on_wake(uint32_t client) { programs_[client]->on_wake(); }

void ServerClients::send(uint32_t client, NodeId to, ClientRequest&& request) {
  programs_[client]->send(to, std::move(request));
}

void ServerClients::flush(uint32_t client) {
  programs_[client]->flush_after([] {});
}

void ServerClients::give_up_handshakes(uint32_t client) { programs_[client]->give_up_handshakes(); }

void ServerClients::begin(uint32_t client, uint64_t lane, const OperationId& id,
                          const ClientOperation& operation) {
  if (operation.via() == ClientOperation::REDIS) {
    programs_[client]->redis.begin(lane, id, operation);
  } else {
    programs_[client]->record_client(lane).begin(id, operation);
  }
}

void ServerClients::finish() {
  for (const auto& programs : programs_) {
    programs->redis.finish();
    for (auto& [lane, client] : programs->records) client.finish();
  }
}

}  // namespace tally::sim
