#include "sim/server/operator/administrator.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <set>
#include <utility>

#include "core/check.h"
#include "core/draw.h"
#include "net/admin/admin.h"
#include "sim/server/drills/history_drill.h"
#include "sim/server/platform/addresses.h"
#include "sim/server/platform/server_options.h"
#include "sim/workload/workload.h"

namespace tally::sim {

namespace {

// With more of them, most of a run's time would go into their questions.
constexpr size_t kCommandCountMax = 3;

}  // namespace

Administrator::Administrator(ClientMachine& machine, const RaftHosts& hosts, Narrator& narrator)
    : machine_(machine),
      narrator_(narrator),
      hosts_(hosts),
      tcp_(*machine.env().tcp),
      peers_(peers_of(machine.env().params, machine.env().params.nodes())),
      address_faults_(hosts.size()),
      descriptor_fault_counts_(hosts.size()) {}

void Administrator::on_wake() {
  for (const auto& [words, job] : commands_) {
    job.process->on_wake();
    check(words, job);
    Chronicle* chronicle = narrator_.chronicle();
    if (chronicle == nullptr || !job.process->is_done() || job.process->has_succeeded()) continue;
    chronicle->record_line(machine_.env().queue.now(), {Who::kOperator},
                           fmt::format("'tallyctl {}' fails: {}", words, job.process->last_line()),
                           Chronicle::Line::kRefusal);
  }
  std::erase_if(commands_, [](const auto& each) { return each.second.process->is_done(); });
  if (!mistake_) return;
  for (const auto& outsider : mistake_->outsiders) outsider->on_wake();
  check(*mistake_);
}

// ---- Commands

void Administrator::run_tallyctl(const std::string& command_words, Goal goal,
                                 Tallyctl::Command command, size_t group) {
  const std::string words =
      group == 0 ? command_words : fmt::format("--group {} {}", group_name(group), command_words);
  if (commands_.contains(words) || commands_.size() == kCommandCountMax) return;
  commands_[words] = {
      std::make_unique<Tallyctl>(machine_, ++process_count_, words, peers_, std::move(command),
                                 Access{.group = group_name(group)}),
      std::move(goal), group};
  for (const auto& host : hosts_) {
    if (const Node* node = static_cast<const ServerHost&>(*host).node_in(group))
      on_node_step(group, *node);
  }
}

// TCP goes on repeating what a process has sent before its end. Such a request could replace the
// leader long after the faults are over.
void Administrator::interrupt_commands() {
  if (!commands_.empty()) {
    machine_.oracles().excuse(excuse::kCommandsInterrupted, "the administrator ends tallyctl");
  }
  commands_.clear();
  for (const auto& host : hosts_) tcp_.reset_connections(machine_.number(), host->number());
}

void Administrator::on_node_step(size_t group, const Node& node) {
  for (auto& [words, job] : commands_) {
    if (job.group == group && job.goal && job.goal(node)) job.goal = nullptr;
  }
}

void Administrator::check(const std::string& words, const Job& job) const {
  if (!job.goal || !job.process->has_succeeded()) return;
  machine_.oracles().violate(
      Oracle::kCommands, "tallyctl reports a success that has not happened",
      fmt::format("'tallyctl {}' exits with 0 and says '{}', but no node has shown this result "
                  "while the command ran",
                  words, job.process->first_line()));
}

void Administrator::run_members(size_t group, const std::string& words, Goal goal,
                                const tools::MembersChange& change) {
  run_tallyctl(
      fmt::format("members {} {}", change.verb, words), std::move(goal),
      [change](const auto& flags, const auto& cluster) {
        return tools::change_members(flags, cluster, change);
      },
      group);
}

void Administrator::transfer(NodeId to) {
  run_tallyctl(to == kNoNode ? "transfer" : fmt::format("transfer {}", to.value()),
               transfer_goal(to), [to](const auto& flags, const auto& cluster) {
                 return tools::transfer_command(flags, cluster, to.value());
               });
}

void Administrator::take_snapshot(NodeId node) {
  run_tallyctl(fmt::format("snapshot --node {}", node.value()), snapshot_goal(node),
               [only = peers_[node.value() - 1]](const auto& flags, tools::Cluster cluster) {
                 cluster.nodes = {only};
                 return tools::snapshot_command(flags, cluster);
               });
}

void Administrator::change_other_groups(const Fault& fault, const std::vector<uint32_t>& targets) {
  for (size_t group = 1; group < static_cast<size_t>(machine_.env().params.groups()); ++group) {
    const Node* leader = leader_in(hosts_, group);
    if (leader == nullptr) continue;
    const Members& now = leader->raft().members();
    const bool do_all_vote = std::ranges::all_of(targets, [&](uint32_t number) {
      const Member* member =
          static_cast<const ServerHost&>(*hosts_[number]).find_in_group(group, now);
      return member != nullptr && member->votes;
    });
    const bool has_others = fault.kind() == CHANGE_MEMBERS && now.list().size() > targets.size();
    if (!do_all_vote || has_others) change_members(fault, group, now, targets);
  }
}

void Administrator::change_members(const Fault& fault, size_t group, const Members& now,
                                   const std::vector<uint32_t>& targets) {
  std::vector<std::string> voters;
  std::set<NodeId> ids;
  for (const uint32_t number : targets) {
    const auto& host = static_cast<const ServerHost&>(*hosts_[number]);
    const std::string id = std::to_string(host.id().value());
    tools::MembersChange change;
    change.added = fmt::format("{}={}", id, peers_[number].address);
    const bool is_lost =
        now.find(host.id()) != nullptr && host.find_in_group(group, now) == nullptr;
    if (fault.kind() == NEW_DISK || is_lost) {
      change.verb = "replace";
      change.node = host.id().value();
      const auto lost = is_lost ? std::optional(now.find(host.id())->directory_id) : std::nullopt;
      return run_members(group, fmt::format("{} {}", id, change.added),
                         replacement_goal(host.id(), lost), change);
    }
    ids.insert(host.id());
    voters.push_back(now.find(host.id()) != nullptr ? id : change.added);
  }
  tools::MembersChange change;
  change.verb = "set";
  change.voters = fmt::to_string(fmt::join(voters, ","));
  change.learners = "";
  run_members(group, "--voters " + *change.voters, voters_goal(std::move(ids)), change);
}

// Tells the cluster that the host has a new address, unless its leaders know this.
void Administrator::announce_move(const ServerHost& moved) {
  tools::MembersChange change;
  change.verb = "move";
  change.node = moved.id().value();
  change.address = peers_[moved.number()].address;
  for (size_t group = 0; group < static_cast<size_t>(machine_.env().params.groups()); ++group) {
    const Node* leader = leader_in(hosts_, group);
    const Member* known = leader == nullptr ? nullptr : leader->raft().members().find(moved.id());
    if (known == nullptr || known->address == change.address) continue;
    run_members(group, fmt::format("{} {}", change.node, change.address),
                address_goal(moved.id(), change.address), change);
  }
}

// ---- Faults

bool Administrator::begin_fault(const Fault& fault, ServerHost& host) {
  switch (fault.kind()) {
    case STOP: return host.send_signal(ServerHost::Signal::kStop);
    case ROLLING_RESTART: return host.has_process();  // step_fault() stops one after the other
    case RELOAD:
      return host.send_signal(ServerHost::Signal::kReload) &&
             host.send_signal(ServerHost::Signal::kDescribe);
    case NO_DESCRIPTORS:
      ++descriptor_fault_counts_[host.number()];
      tcp_.set_out_of_descriptors(host.number(), true);
      if (host.is_starting_or_stopping()) host.expect_failure();
      return true;
    case RESET_CLIENTS: {
      size_t count = 0;
      for (auto from = static_cast<uint32_t>(hosts_.size()); from < tcp_.machine_count(); ++from) {
        count += tcp_.reset_connections(from, host.number());
      }
      return count > 0;
    }
    case MOVE_ADDRESS:
      if (!take_address(fault, host, std::nullopt)) return false;
      tcp_.route(kMovedIps + host.number(), host.number());
      peers_[host.number()].address = to_socket_address({kMovedIps + host.number(), kMainPort},
                                                        machine_.env().params.server().ipv6())
                                          .text();
      return true;
    case FOREIGN_NODE: return start_foreign_node(fault, host);
    case SECOND_BOOTSTRAP: return bootstrap_again(fault, host);
    default: CHECK(false, "fault kind {} is not for servers", static_cast<int>(fault.kind()));
  }
}

void Administrator::step_fault(const Fault& fault, ServerHost& host, uint64_t step) {
  if (fault.kind() == MOVE_ADDRESS) return announce_move(host);
  if (step == 0) host.send_signal(ServerHost::Signal::kStop);
}

void Administrator::end_fault(const Fault& fault, ServerHost& host) {
  if (fault.kind() == NO_DESCRIPTORS) {
    tcp_.set_out_of_descriptors(host.number(), --descriptor_fault_counts_[host.number()] > 0);
  }
  if (address_faults_[host.number()] == &fault) {
    address_faults_[host.number()] = nullptr;
    tcp_.route(host.number(), host.number());
  }
  if (mistake_ && mistake_->fault == &fault) mistake_.reset();
}

// Makes the host's IP address lead to `machine`, or nowhere. Returns false if another fault has it.
bool Administrator::take_address(const Fault& fault, const RaftHost& host,
                                 std::optional<uint32_t> machine) {
  if (address_faults_[host.number()] != nullptr) return false;
  address_faults_[host.number()] = &fault;
  tcp_.route(host.number(), machine);
  for (uint32_t from = 0; from < tcp_.machine_count(); ++from) {
    tcp_.reset_connections(from, host.number());
  }
  return true;
}

// A cluster of one node, with the same node id and mostly the same name, gets the address of the
// host.
bool Administrator::start_foreign_node(const Fault& fault, ServerHost& host) {
  if (mistake_ || !take_address(fault, host, machine_.number())) return false;
  mistake_ = {&fault, &host, machine_.now(), {}};
  for (const auto& each : hosts_) static_cast<ServerHost&>(*each).expect_foreign_peer();
  const PeerAddress self{host.id(), peer_address(machine_.env().params, host.number())};
  const uint64_t manner = draw(machine_.env().seed, process_count_) % 4;
  const CertificateIssuer issuer{manner == 0, manner == 1 ? 'B' : 'A'};
  mistake_->outsiders.push_back(std::make_unique<Outsider>(machine_, ++process_count_, host.id(),
                                                           kMainPort, std::vector{self}, issuer));
  return true;
}

// Two new nodes start with --bootstrap, and with the host as the third node in --peers.
bool Administrator::bootstrap_again(const Fault& fault, ServerHost& host) {
  const bool has_cluster = host.has_node() && host.status().commit_index != LogIndex(0);
  if (mistake_ || !has_cluster) return false;
  if (machine_.env().workload.has_counters()) run_history_drill(machine_, ~++process_count_);
  mistake_ = {&fault, &host, machine_.now(), {}};
  std::vector<PeerAddress> peers{{host.id(), peer_address(machine_.env().params, host.number())}};
  const auto port_of = [](uint64_t id) { return static_cast<uint16_t>(kMainPort + id); };
  for (const uint64_t id : {11u, 12u}) {
    peers.push_back({NodeId(id), to_socket_address({machine_.number(), port_of(id)}).text()});
  }
  for (const uint64_t id : {11u, 12u}) {
    mistake_->outsiders.push_back(
        std::make_unique<Outsider>(machine_, ++process_count_, NodeId(id), port_of(id), peers));
  }
  return true;
}

void Administrator::check(Mistake& mistake) {
  const ServerHost& host = *mistake.host;
  const uint64_t id = host.id().value();
  if (mistake.fault->kind() == FOREIGN_NODE) {
    if (!mistake.outsiders.front()->has_executed_command()) return;
    return machine_.oracles().violate(
        Oracle::kIdentity, "a client's command is executed in another cluster",
        fmt::format("a node of another cluster has got the address of n{}, and has executed a "
                    "command that was meant for this cluster",
                    id));
  }
  const bool answers = host.state() == Host::State::kUp && !host.is_starting_or_stopping() &&
                       host.running_since() <= mistake.begun_at &&
                       address_faults_[host.number()] == nullptr &&
                       !tcp_.is_out_of_descriptors(host.number());
  mistake.could_be_told &= answers;
  for (const TcpSocket socket : tcp_.sockets_of(machine_.number())) {
    mistake.could_be_told &=
        tcp_.remote_machine(socket) != host.number() || !tcp_.was_disturbed(socket);
  }
  for (const auto& outsider : mistake.outsiders) {
    if (!outsider->has_led() || !mistake.could_be_told) continue;
    machine_.oracles().violate(
        Oracle::kIdentity, "a second bootstrap founds a second cluster",
        fmt::format("two new nodes with --bootstrap have elected a leader, although n{} in their "
                    "--peers was there to tell them that it already has a cluster",
                    id));
  }
}

}  // namespace tally::sim
