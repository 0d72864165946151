// Administrator is the person who runs the simulated servers. It sends signals, runs tallyctl,
// and makes the mistakes of the fault kinds that only the server level has. It checks that these
// mistakes never mix up two clusters, and that tallyctl reports only successes that have happened.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "net/admin/members.h"
#include "sim/server/connections/client_machine.h"
#include "sim/server/connections/tallyctl.h"
#include "sim/server/hosts/server_host.h"
#include "sim/server/operator/goals.h"
#include "sim/server/operator/outsider.h"
#include "sim/world/narrator.h"

namespace tally::sim {

class Administrator final {
 public:
  Administrator(ClientMachine& machine, const RaftHosts& hosts, Narrator& narrator);

  void on_wake();
  void on_node_step(size_t group, const Node& node);

  // Each of these starts tallyctl, unless it is still busy with the same job.
  void transfer(NodeId to);
  void take_snapshot(NodeId node);
  // `fault` is a CHANGE_MEMBERS or NEW_DISK, and `targets` are the numbers of its hosts.
  void change_members(const Fault& fault, size_t group, const Members& now,
                      const std::vector<uint32_t>& targets);
  // Does the same in each group after the first that needs it.
  void change_other_groups(const Fault& fault, const std::vector<uint32_t>& targets);
  // Afterwards, no request of an earlier command reaches a node.
  void interrupt_commands();

  // See the functions with these names in the class Cluster.
  bool begin_fault(const Fault& fault, ServerHost& host);
  void step_fault(const Fault& fault, ServerHost& host, uint64_t step);
  void end_fault(const Fault& fault, ServerHost& host);

 private:
  // The servers that one fault has started by mistake.
  struct Mistake {
    const Fault* fault;
    ServerHost* host;
    VirtualTime begun_at;
    std::vector<std::unique_ptr<Outsider>> outsiders;
    // For SECOND_BOOTSTRAP: nothing has kept the host from telling them that it has a cluster.
    bool could_be_told = true;
  };

  struct Job {
    std::unique_ptr<Tallyctl> process;
    Goal goal;  // empty once it is reached
    size_t group = 0;
  };

  void run_tallyctl(const std::string& words, Goal goal, Tallyctl::Command command,
                    size_t group = 0);
  void run_members(size_t group, const std::string& words, Goal goal,
                   const tools::MembersChange& change);
  void check(const std::string& words, const Job& job) const;
  bool take_address(const Fault& fault, const RaftHost& host, std::optional<uint32_t> machine);
  bool start_foreign_node(const Fault& fault, ServerHost& host);
  bool bootstrap_again(const Fault& fault, ServerHost& host);
  void announce_move(const ServerHost& moved);
  void check(Mistake& mistake);

  ClientMachine& machine_;
  Narrator& narrator_;
  const RaftHosts& hosts_;
  SimTcp& tcp_;
  std::vector<PeerAddress> peers_;       // where each host is now
  std::map<std::string, Job> commands_;  // by their words
  // For each host: the fault that has taken its first IP address away, or null.
  std::vector<const Fault*> address_faults_;
  std::vector<uint32_t> descriptor_fault_counts_;  // for each host
  std::optional<Mistake> mistake_;
  uint64_t process_count_ = 1;
};

}  // namespace tally::sim
