#include "sim/server/administrator.h"

#include <fmt/format.h>

#include <utility>

#include "core/check.h"
#include "sim/server/addresses.h"
#include "sim/server/server_options.h"

namespace tally::sim {

namespace {

std::string moved_address(const Host& host) {
  return to_socket_address({kMovedIps + host.number(), kMainPort}).text();
}

}  // namespace

Administrator::Administrator(ClientMachine& machine, const Hosts& hosts)
    : machine_(machine),
      hosts_(hosts),
      tcp_(*machine.env().tcp),
      platform_(machine.platform_config(1)),
      network_(platform_, ServerOptions().cluster, ServerOptions().group,
               peers_of(machine.env().params, machine.env().params.nodes()), nullptr, *this),
      address_faults_(hosts.size()),
      descriptor_fault_counts_(hosts.size()) {}

void Administrator::on_wake() {
  platform_.poll(Time::min(), Poll::kAll);
  network_.flush();
  machine_.wake_at(platform_.deadline(Poll::kAll));
  if (!mistake_) return;
  for (const auto& outsider : mistake_->outsiders) outsider->on_wake();
  check(*mistake_);
}

void Administrator::send_command(const Host& host, const net::NetMessage& command) {
  network_.send(host.id(), command);
  machine_.wake_at(machine_.now());
}

void Administrator::on_node_message(NodeId from, const net::NetMessage& message) {
  const std::string& error = message.command_reply().error();
  if (error.empty()) return;
  machine_.trace(fmt::format("n{} refuses the administrator's command: {}", from.value(), error));
}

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
      network_.set_node({host.id(), moved_address(host)});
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
bool Administrator::take_address(const Fault& fault, const Host& host,
                                 std::optional<uint32_t> machine) {
  if (address_faults_[host.number()] != nullptr) return false;
  address_faults_[host.number()] = &fault;
  tcp_.route(host.number(), machine);
  for (uint32_t from = 0; from < tcp_.machine_count(); ++from) {
    tcp_.reset_connections(from, host.number());
  }
  return true;
}

// Tells each leader that has not heard of it that the host has a new address.
void Administrator::announce_move(const ServerHost& moved) {
  for (const auto& host : hosts_) {
    if (!host->has_node() || !host->status().is_leader()) continue;
    const Member* known = host->members().find(moved.id());
    if (known == nullptr || known->address == moved_address(moved)) continue;
    net::NetMessage command;
    for (Member member : host->members().list()) {
      member.directory_id = 0;
      *command.mutable_members()->add_from() = to_message(member);
      if (member.id == moved.id()) member.address = moved_address(moved);
      *command.mutable_members()->add_to() = to_message(member);
    }
    send_command(*host, command);
  }
}

// A cluster of one node, with the same name and node id, gets the address of the host.
bool Administrator::start_foreign_node(const Fault& fault, ServerHost& host) {
  if (mistake_ || !take_address(fault, host, machine_.number())) return false;
  mistake_ = {&fault, &host, machine_.now(), {}};
  const PeerAddress self{host.id(), peer_address(machine_.env().params, host.number())};
  mistake_->outsiders.push_back(std::make_unique<Outsider>(machine_, ++process_count_, host.id(),
                                                           kMainPort, std::vector{self}));
  return true;
}

// Two new nodes start with --bootstrap, and with the host as the third node in --peers.
bool Administrator::bootstrap_again(const Fault& fault, ServerHost& host) {
  const bool has_cluster = host.has_node() && host.status().commit_index != LogIndex(0);
  if (mistake_ || !has_cluster) return false;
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
        "identity", "a client's command is executed in another cluster",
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
        "identity", "a second bootstrap founds a second cluster",
        fmt::format("two new nodes with --bootstrap have elected a leader, although n{} in their "
                    "--peers was there to tell them that it already has a cluster",
                    id));
  }
}

}  // namespace tally::sim
