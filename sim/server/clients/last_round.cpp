#include "sim/server/clients/last_round.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/counter/operations.h"
#include "sim/server/hosts/port_oracle.h"
#include "sim/server/hosts/server_host.h"
#include "sim/server/platform/addresses.h"
#include "sim/server/platform/server_options.h"

namespace tally::sim {

namespace {

// The other processes of the machine have lower numbers, or those of the history drill.
constexpr uint64_t kLastProcess = uint64_t{1} << 33;
// The groups before it have ports of their own.
constexpr size_t kFirstPlainGroup = 2;

}  // namespace

LastRound::LastRound(ClientMachine& machine, const RaftHosts& hosts,
                     const std::vector<NodeId>& nodes)
    : machine_(machine) {
  const Params& params = machine.env().params;
  const auto group_count = static_cast<size_t>(params.groups());
  for (const NodeId node : nodes) {
    const auto& host = static_cast<const ServerHost&>(*hosts[node.value() - 1]);
    std::vector<bool> belongs(group_count, true);
    for (size_t group = 1; group < group_count; ++group) {
      const Node* leader = leader_in(hosts, group);
      belongs[group] =
          leader == nullptr || host.find_in_group(group, leader->raft().members()) != nullptr;
    }
    for (const Script& script : ordinary_scripts()) {
      if (!script.fits(machine.env())) continue;
      if (script.kind == Script::Kind::kHttp && !belongs[1]) continue;
      if (script.kind == Script::Kind::kMonitor && std::ranges::count(belongs, false) > 0) continue;
      conversations_.emplace_back(machine, script, static_cast<uint32_t>(node.value() - 1),
                                  fmt::format("last{}", node.value()), /*is_pipeline=*/false);
    }
    for (size_t group = kFirstPlainGroup; group < group_count; ++group) {
      if (belongs[group]) visits_.push_back({group, node});
    }
  }
  if (visits_.empty()) return;
  const std::vector<PeerAddress> peers = peers_of(params, params.nodes());
  tallyctl_ = std::make_unique<Tallyctl>(
      machine, kLastProcess, "inc last", std::vector{peers[nodes.front().value() - 1]},
      [this](const auto& flags, const auto& cluster) { return visit_groups(flags, cluster); });
}

void LastRound::on_wake() {
  for (Conversation& conversation : conversations_) conversation.on_wake();
  if (tallyctl_ != nullptr) tallyctl_->on_wake();
}

int LastRound::visit_groups(const tools::ClusterFlags& flags, const tools::Cluster& cluster) {
  for (; !visits_.empty() && !has_ended_; visits_.pop_front()) {
    const auto [group, node] = visits_.front();
    const auto host = static_cast<uint32_t>(node.value() - 1);
    tools::Cluster one = cluster;
    one.group = group_name(group);
    // No name, because lookups fail at random even now.
    one.list({{node, to_socket_address({host, kMainPort}).text()}});
    const VirtualTime began_at = machine_.now();
    const std::string error = try_counter(flags, one);
    if (error.empty() || has_ended_) continue;
    const std::string words = fmt::format("tallyctl --group {} inc last", one.group);
    machine_.ports().judge_tallyctl_error({host, began_at, words}, group, error);
  }
  return tools::kExitDone;
}

// Increments a counter that nobody else uses, and reads it. Returns what has gone wrong.
std::string LastRound::try_counter(const tools::ClusterFlags& flags,
                                   const tools::Cluster& cluster) {
  const std::string name = fmt::format("last{}", cluster.nodes.front().id.value());
  tools::ClusterFlags patient = flags;
  patient.timeout_ms =
      std::max(flags.timeout_ms, static_cast<decltype(flags.timeout_ms)>(
                                     machine_.env().params.workload().operation_timeout_ms()));
  tools::OperationRunner runner(patient, cluster);
  Client::Done done = runner.run(Client::Execute{increment_command({.name = name, .delta = 1})});
  if (done.outcome == Outcome::kOk) done = runner.run(Client::Query{value_query(name)});
  if (done.outcome != Outcome::kOk) return tools::describe_failure(runner.client(), done.reason);
  if (const int64_t value = first_answer(done.reply).value; value != 1) {
    machine_.oracles().violate(
        Oracle::kLinearizability, "no order explains what clients saw",
        fmt::format("{} in {} is {} after its first increment by 1", name, cluster.group, value));
  }
  return {};
}

size_t LastRound::open_count() const {
  size_t count = visits_.size();
  for (const Conversation& conversation : conversations_) count += conversation.open_count();
  return count;
}

std::string LastRound::open_question() const {
  for (const Conversation& conversation : conversations_) {
    if (conversation.open_count() > 0) return conversation.open_question();
  }
  return fmt::format("n{} has not served tallyctl in group {}", visits_.front().node.value(),
                     visits_.front().group + 1);
}

}  // namespace tally::sim
