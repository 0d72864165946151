#include "sim/server/server_clients.h"

#include <fmt/format.h>

#include <utility>

#include "sim/server/message_trace.h"
#include "sim/server/server_options.h"

namespace tally::sim {

// What runs on the machine of one client.
class ServerClients::Programs final : private ClientNetworkOwner {
 public:
  Programs(const HostEnv& env, uint32_t client, SimClients& clients, const Hosts& hosts,
           Oracles& oracles, MessageTrace* trace)
      : machine(env, client, oracles),
        redis(machine, clients, hosts),
        clients_(clients),
        trace_(trace),
        platform_(machine.platform_config(0)),
        network_(platform_, ServerOptions().cluster, ServerOptions().group,
                 peers_of(env.params, omits_spares() ? 1 : env.params.nodes()), nullptr, *this) {}

  void send(NodeId to, ClientRequest&& request) { unsent_.push_back({to, std::move(request)}); }

  // Calls `action`, which may report to SimClients, and then sends what the client wants sent. The
  // network must not be called from its own callbacks, so these only add to `unsent_`.
  template <class Action>
  void flush_after(Action action) {
    if (std::exchange(is_in_network_, true)) return;
    action();
    do {
      for (Client::Send& send : std::exchange(unsent_, {})) {
        if (trace_ != nullptr) trace_->on_client_send(machine.client(), send.to, send.request);
        if (omits_spares()) add_to_list(send.to);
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
  // No client can tell a sole founder beside a frozen spare that it does not know from a foreign
  // node beside a frozen member. So the test command's client then lists only spares that it asks.
  bool omits_spares() const {
    const Params& params = machine.env().params;
    return machine.client() + 1 == clients_.client_count() && params.spares() > 0 &&
           params.nodes() - params.spares() == 1;
  }
  void add_to_list(NodeId node) {
    if (!std::exchange(has_excused_list_, true)) {
      machine.oracles().excuse(
          excuse::kNoWitnessOfIdentity,
          "the test command's client lists only the sole founder and the spares that it asks");
    }
    network_.set_node(peers_of(machine.env().params, static_cast<int64_t>(node.value())).back());
  }

  void on_response(NodeId from, const ClientResponse& response) override {
    const Packet packet{{endpoint_of(from), kFirstClient + machine.client(), response}};
    if (trace_ != nullptr) trace_->on_client_receive(packet);
    clients_.on_receive(machine.client(), packet);
  }

  void on_node_broken(NodeId node, const std::string& why, bool maybe_arrived) override {
    if (machine.is_traced() && !why.empty()) {
      machine.trace(fmt::format("its connection to n{} fails: {}", node.value(), why));
    }
    clients_.on_connection_ended(machine.client(), node, maybe_arrived);
  }

  SimClients& clients_;
  MessageTrace* const trace_;
  SimPlatform platform_;
  ClientNetwork network_;
  std::vector<Client::Send> unsent_;
  bool is_in_network_ = false;
  bool has_excused_list_ = false;
};

ServerClients::ServerClients(const HostEnv& env, SimClients& clients, const Hosts& hosts,
                             Oracles& oracles, MessageTrace* trace) {
  for (uint32_t client = 0; client < clients.client_count(); ++client) {
    programs_.push_back(std::make_unique<Programs>(env, client, clients, hosts, oracles, trace));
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
