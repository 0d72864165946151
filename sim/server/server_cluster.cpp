// ServerCluster is the cluster of the server level. It has the oracles of TallyCluster, but each of
// its hosts runs a whole server, and everybody else talks to the servers through sockets.
#include <memory>
#include <optional>
#include <set>

#include "sim/raft/message_narrator.h"
#include "sim/server/beliefs/server_beliefs.h"
#include "sim/server/clients/careless_client.h"
#include "sim/server/clients/failover_client.h"
#include "sim/server/clients/last_round.h"
#include "sim/server/clients/monitor.h"
#include "sim/server/clients/quota_client.h"
#include "sim/server/clients/scripted_client.h"
#include "sim/server/clients/sentinel_client.h"
#include "sim/server/clients/table_client.h"
#include "sim/server/clients/tallyctl_client.h"
#include "sim/server/connections/server_clients.h"
#include "sim/server/drills/past.h"
#include "sim/server/hosts/group_rules.h"
#include "sim/server/hosts/message_trace.h"
#include "sim/server/hosts/other_groups.h"
#include "sim/server/hosts/port_oracle.h"
#include "sim/server/hosts/server_host.h"
#include "sim/server/operator/administrator.h"
#include "sim/server/operator/inspector.h"
#include "sim/server/server_level.h"
#include "sim/tally/plan/planned_changes.h"
#include "sim/tally/tally_cluster.h"
#include "sim/tally/tally_subject.h"

namespace tally::sim {

namespace {

class ServerCluster final : public TallyCluster, private ServerHostOwner {
 public:
  explicit ServerCluster(const RunEnv& run) : TallyCluster(run, NoHosts()) {
    ServerHostOwner& owner = *this;
    for (uint32_t number = 0; number < env_.params.nodes(); ++number) {
      hosts_.push_back(std::make_unique<ServerHost>(env_, number, oracles_, owner));
    }
  }

  // A host reports each step at once, because a process may end in the same turn.
  void check_step(RaftHost& /*host*/) override {}

  // There are no clients inside the servers. Those that run outside begin and end instead.
  void start_local_reads() override { clients_->own_machine().wake_at(VirtualTime()); }
  void stop_local_reads() override {
    are_clients_on_ = false;
    careless_client_->stop();
    quota_client_->stop();
    sentinel_client_->stop();
    failover_client_.reset();
    table_client_->stop();
    scripted_client_->stop();
    inspector_->stop();
    administrator_->interrupt_commands();
  }

  // tallyctl chooses the steps, so there are none for the caller.
  std::optional<std::vector<Member>> next_members(
      const RaftHost& leader, const Fault& fault,
      const std::vector<uint32_t>& targets) const override {
    if (TallyCluster::next_members(leader, fault, targets)) {
      administrator_->change_members(fault, 0, leader.members(), targets);
    }
    administrator_->change_other_groups(fault, targets);
    return std::nullopt;
  }

  ClientConnections* connect_clients(SimClients& clients) override {
    if (narrator_of(env_.network) != nullptr) trace_.emplace(env_);
    clients_.emplace(env_, clients, hosts_, oracles_, ports_, trace_ ? &*trace_ : nullptr);
    administrator_ =
        std::make_unique<Administrator>(clients_->own_machine(), hosts_, run_.narrator);
    monitor_.emplace(clients_->own_machine(), hosts_);
    careless_client_.emplace(clients_->own_machine());
    quota_client_.emplace(clients_->own_machine(), hosts_, oracles_);
    sentinel_client_.emplace(clients_->own_machine(), oracles_);
    if (env_.workload.has_counters() && has_only_planned_changes(env_.params, run_.spec.plan))
      failover_client_.emplace(clients_->own_machine());
    table_client_.emplace(clients_->own_machine());
    tallyctl_client_.emplace(clients_->own_machine(), hosts_);
    scripted_client_.emplace(clients_->own_machine());
    inspector_.emplace(clients_->own_machine(), hosts_);
    return &*clients_;
  }

  void wake_client(uint32_t client) override {
    clients_->on_wake(client);
    if (client != clients_->own_machine().client()) return;
    administrator_->on_wake();
    monitor_->on_wake();
    careless_client_->on_wake();
    if (failover_client_) failover_client_->on_wake();
    if (are_clients_on_) {
      quota_client_->on_wake();
      sentinel_client_->on_wake();
      table_client_->on_wake();
      scripted_client_->on_wake();
    }
    if (are_clients_on_ && last_round_) tallyctl_client_->on_wake();
    inspector_->on_wake();
    if (last_round_) last_round_->on_wake();
  }

  bool is_founded() const override { return std::ssize(led_groups_) == env_.params.groups(); }
  std::string other_groups_lag() const override {
    return sim::other_groups_lag(hosts_, group_count());
  }
  std::string_view other_groups_excuse() const override {
    return sim::other_groups_excuse(hosts_, group_count());
  }
  void begin_last_round(const std::vector<NodeId>& nodes) override {
    for (const NodeId node : nodes) {
      // A reset that a fault has swallowed would keep a slot taken for longer than this round.
      env_.tcp->probe_vanished_clients(host_at(node.value() - 1).number());
    }
    for (size_t group = 0; group < group_count(); ++group) {
      if (const Node* leader = leader_in(hosts_, group)) {
        begin_service(group, leader->raft().members(), nodes);
      }
    }
    last_round_.emplace(clients_->own_machine(), hosts_, nodes);
    are_clients_on_ = env_.params.service_ms() > 0;
    clients_->own_machine().wake_at(env_.queue.now());
  }
  size_t open_question_count() const override { return last_round_->open_count(); }
  std::string open_question() const override { return last_round_->open_question(); }

  bool begin_server_fault(const Fault& fault, Host& host) override {
    if (fault.kind() == UNSAFE_RECOVER || fault.kind() == BACKUP) {
      return inspector_->begin_fault(fault, static_cast<ServerHost&>(host));
    }
    if (fault.kind() == FOREIGN_NODE) inspector_->expect_foreign_node();
    return administrator_->begin_fault(fault, static_cast<ServerHost&>(host));
  }
  void step_server_fault(const Fault& fault, Host& host, uint64_t step) override {
    administrator_->step_fault(fault, static_cast<ServerHost&>(host), step);
  }
  void end_server_fault(const Fault& fault, Host& host) override {
    administrator_->end_fault(fault, static_cast<ServerHost&>(host));
  }

 private:
  size_t group_count() const { return static_cast<size_t>(env_.params.groups()); }

  const Past& past() override {
    if (past_) return *past_;
    past_ = live_past(clients_->own_machine(), workload_);
    if (past_->logs.empty()) return *past_;
    for (size_t group = 0; group < group_count(); ++group) {
      for (const Entry& entry : past_->logs[group])
        oracles_.answers(group).sessions().inherit(entry);
    }
    oracles_.inherit(past_->logs[0], past_->founders);
    for (const Entry& entry : past_->logs[0]) workload_.on_commit(entry);
    last_reported_index_ = oracles_.committed_index();
    return *past_;
  }

  void on_node_step(ServerHost& host) override {
    if (trace_) trace_->on_node_step(0, host.node());
    if (host.node().raft().is_leader()) led_groups_.insert(0);
    TallyCluster::check_step(host);
    check_comparison(0, host.node());
    inspector_->on_node_step(host);
    administrator_->on_node_step(0, host.node());
  }

  void on_other_node_step(ServerHost& host, size_t group, const Node& node) override {
    if (trace_) trace_->on_node_step(group, node);
    if (node.raft().is_leader()) led_groups_.insert(group);
    other_groups_.after_step(group, node, host.start_count());
    check_comparison(group, node);
    oracles_.on_other_members(host, group, node.raft().members());
    administrator_->on_node_step(group, node);
    inspector_->on_state(group, node);
  }

  // Other oracles have compared the states already, so any alarm is false.
  void check_comparison(size_t group, const Node& node) {
    const Comparison& comparison = node.comparison();
    if (comparison.judged_index() != LogIndex(0))
      compared_.emplace(group, comparison.judged_index());
    if (comparison.differences().empty() && !node.raft().is_outvoted()) return;
    const auto first = comparison.differences().begin();
    oracles_.violate(Oracle::kStateMachineSafety, "nodes report that their states differ",
                     first == comparison.differences().end()
                         ? mentioning("{} believes that it is outvoted", node.raft().id())
                         : mentioning("{} believes that {} has another state after entry {}",
                                      node.raft().id(), first->first, first->second));
  }
  std::map<std::string, uint64_t> reached() const override {
    return {{"states_compared", compared_.size()}};
  }

  void on_turn(ServerHost& host) override { beliefs_.after_turn(host); }
  void on_peer_reached(ServerHost& host, size_t position, NodeId peer) override {
    beliefs_.on_reached(host, position, peer);
  }
  void on_peer_receive(ServerHost& host, size_t position, const Envelope& envelope) override {
    beliefs_.on_receive(host, position, envelope);
  }
  void on_peer_send(ServerHost& host, size_t position, const Envelope& envelope) override {
    beliefs_.on_send(host, position, envelope);
  }

  void on_node_receive(ServerHost& host, const Envelope& envelope) override {
    oracles_.on_receive(host, envelope);
    if (trace_) trace_->on_node_receive(host, envelope);
    if (is_client(envelope.from)) return;
    auto& sender = static_cast<ServerHost&>(host_at(node_of(envelope.from).value() - 1));
    sender.on_heard(host, envelope);
    // The servers decide whom they accept. The model only follows, to tell who is stranded.
    if (sender.has_node()) directories_.try_connect(sender, env_.queue.now(), host);
  }

  void on_node_send(ServerHost& host, const Envelope& envelope) override {
    if (trace_) trace_->on_node_send(host, envelope);
  }

  void ask_for_transfer(NodeId to) override { administrator_->transfer(to); }
  void ask_for_snapshot(NodeId node) override { administrator_->take_snapshot(node); }

  std::optional<Past> past_;
  GroupRules other_groups_{oracles_};
  ServerBeliefs beliefs_{env_, oracles_};
  std::set<size_t> led_groups_;  // those that have had a leader
  std::set<std::pair<size_t, LogIndex>>
      compared_;  // groups, and entries that a majority has shared
  PortOracle ports_{env_.params, hosts_, oracles_};
  std::optional<MessageTrace> trace_;
  std::optional<ServerClients> clients_;
  std::unique_ptr<Administrator> administrator_;
  std::optional<Monitor> monitor_;
  std::optional<CarelessClient> careless_client_;
  std::optional<QuotaClient> quota_client_;
  std::optional<SentinelClient> sentinel_client_;
  std::optional<FailoverClient> failover_client_;
  std::optional<TableClient> table_client_;
  std::optional<TallyctlClient> tallyctl_client_;
  std::optional<ScriptedClient> scripted_client_;
  std::optional<Inspector> inspector_;
  std::optional<LastRound> last_round_;
  bool are_clients_on_ = true;  // false while the nodes recover
};

}  // namespace

void enable_server_level() {
  set_server_cluster([](const RunEnv& run) -> std::unique_ptr<Cluster> {
    return std::make_unique<ServerCluster>(run);
  });
}

}  // namespace tally::sim
