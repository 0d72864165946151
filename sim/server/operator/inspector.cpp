#include "sim/server/operator/inspector.h"

#include <fmt/format.h>

#include <algorithm>
#include <sstream>

#include "net/admin/admin.h"
#include "sim/server/drills/recovery_drill.h"
#include "sim/server/platform/server_options.h"
#include "sim/server/platform/text_search.h"
#include "sim/workload/workload.h"

namespace tally::sim {

namespace {

// The administrator's other processes have lower numbers.
constexpr uint64_t kFirstProcess = uint64_t{1} << 32;

}  // namespace

Inspector::Inspector(ClientMachine& machine, const RaftHosts& hosts)
    : machine_(machine),
      hosts_(hosts),
      status_period_(ms(machine.env().params.server().status_ms())),
      next_status_at_(status_period_),
      has_led_(static_cast<size_t>(machine.env().params.groups())) {}

void Inspector::stop() {
  status_period_ = Duration(0);
  status_.reset();
  backup_.reset();
}

void Inspector::on_node_step(const ServerHost& host) {
  const Node& node = host.node();
  if (node.raft().is_leader()) leaders_.emplace(host.id(), node.raft().term());
  on_state(0, node);
}

void Inspector::on_state(size_t group, const Node& node) {
  if (node.raft().is_leader()) has_led_[group] = true;
  if (backup_ == nullptr || node.state().is_within_entry()) return;
  states_[group].after.try_emplace(node.state().applied_index(), node.state());
}

std::unique_ptr<Tallyctl> Inspector::run(std::string words, uint32_t first_peer,
                                         Tallyctl::Command command) {
  std::vector<PeerAddress> peers = peers_of(machine_.env().params, std::ssize(hosts_));
  std::rotate(peers.begin(), peers.begin() + first_peer, peers.end());
  return std::make_unique<Tallyctl>(machine_, kFirstProcess + ++process_count_, std::move(words),
                                    std::move(peers), std::move(command));
}

bool Inspector::begin_fault(const Fault& fault, const ServerHost& host) {
  // The commands know only the built-in state machines.
  if (!machine_.env().workload.has_counters()) return false;
  if (fault.kind() == UNSAFE_RECOVER) {
    if (host.start_count() == 0) return false;
    Drill drill(machine_, ++drill_count_);
    run_recovery_drill(drill, hosts_, host);
    return true;
  }
  if (backup_ != nullptr) return false;
  file_ = {};
  states_.assign(static_cast<size_t>(machine_.env().params.groups()), {});
  states_[0].committed = machine_.oracles().committed_index();
  backup_ = run("backup", host.number(), [this](const auto& flags, const auto& cluster) {
    return tools::take_backup(flags, cluster, file_, nullptr);
  });
  for (const auto& each : hosts_) {
    const auto& server = static_cast<const ServerHost&>(*each);
    if (server.has_node()) on_node_step(server);
    for (const auto& [group, node] : server.other_nodes()) {
      if (!node->running()) continue;
      on_state(group, *node);
      states_[group].committed = std::max(states_[group].committed, node->raft().commit_index());
    }
  }
  return true;
}

void Inspector::on_wake() {
  if (backup_ != nullptr) backup_->on_wake();
  if (backup_ != nullptr && backup_->is_done()) {
    backup_.reset();
    if (file_.is_committed) {
      Drill drill(machine_, ++drill_count_);
      run_restore_drill(drill, file_.bytes, states_);
    }
    states_.clear();
  }
  if (status_ != nullptr) status_->on_wake();
  if (status_ != nullptr && status_->is_done()) {
    check_verdict(*status_);
    check_status(std::exchange(status_, {})->said());
  }
  if (status_period_ == Duration(0) || status_ != nullptr) return;
  if (machine_.now() < next_status_at_) return machine_.wake_at(next_status_at_);
  next_status_at_ = machine_.now() + status_period_;
  for (size_t group = 0; group < has_led_.size(); ++group) {
    has_led_[group] = std::ranges::any_of(hosts_, [&](const auto& host) {
      const Node* node = static_cast<const ServerHost&>(*host).node_in(group);
      return node != nullptr && node->raft().is_leader();
    });
  }
  const bool is_json = process_count_ % 2 == 0;
  status_ = run(is_json ? "status --json" : "status", 0,
                [is_json](tools::ClusterFlags flags, const tools::Cluster& cluster) {
                  flags.json = is_json;
                  return tools::status_command(flags, cluster);
                });
}

void Inspector::check_verdict(const Tallyctl& status) const {
  if (may_meet_foreign_node_) return;
  const bool is_too_good = status.has_succeeded() && std::ranges::count(has_led_, false) > 0;
  if (!is_too_good && !contains(status.said(), "has split")) return;
  const std::string what =
      is_too_good ? "tallyctl status exits with 0, but a group has had no leader while it ran"
                  : "tallyctl status finds a split: " + status.said();
  machine_.oracles().violate(Oracle::kCommands, "tallyctl status judges a group wrongly", what);
}

void Inspector::check_status(const std::string& said) {
  const auto check = [&](int64_t id, int64_t term) {
    const std::pair claim(NodeId(static_cast<uint64_t>(id)), Term(static_cast<uint64_t>(term)));
    if (leaders_.contains(claim)) return;
    if (may_meet_foreign_node_) {
      return machine_.oracles().excuse(excuse::kForeignLeaderInStatus,
                                       fmt::format("n{} may be a foreign node", id));
    }
    machine_.oracles().violate(
        Oracle::kCommands, "tallyctl status names a leader that was never elected",
        fmt::format("tallyctl status says that n{} leads in term {}", id, term));
  };
  const std::string_view json = said;
  const std::string_view role = R"(,"role":"leader")";
  for (size_t at = json.find(role); at != std::string::npos; at = json.find(role, at + 1)) {
    check(number_after(json.substr(json.rfind('{', at)), R"("id":)").value_or(0),
          number_after(json.substr(at), R"("term":)").value_or(0));
  }
  std::istringstream table(said);
  for (std::string line; std::getline(table, line);) {
    int64_t id = 0;
    int64_t term = 0;
    std::string address;
    std::string word;
    if (std::istringstream row(line); row >> id >> address >> word >> term && word == "leader") {
      check(id, term);
    }
  }
}

}  // namespace tally::sim
