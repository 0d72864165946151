// Tallyctl is one run of the real tallyctl (net/admin) on a client's machine.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "net/admin/cluster.h"
#include "sim/server/connections/client_machine.h"
#include "sim/server/platform/fiber.h"

namespace tally::sim {

// Whom tallyctl asks for, and with which certificate if the cluster needs one.
struct Access {
  std::optional<std::string> other_cluster = {};
  std::string group = "counter";
  Permission permission = Permission::kAdminister;
};

class Tallyctl {
 public:
  // Returns the exit code.
  using Command = std::function<int(const tools::ClusterFlags&, const tools::Cluster&)>;

  // `words` is the command line for the trace, and `peers` is the value of --peers.
  Tallyctl(ClientMachine& machine, uint64_t process, std::string words,
           std::vector<PeerAddress> peers, Command command, const Access& access = {});
  // Ends the command, as Ctrl-C does.
  ~Tallyctl();

  // Lets the command go on if something has happened that it waits for.
  void on_wake();
  bool is_done() const { return fiber_.is_done(); }
  std::optional<int> exit_code() const { return exit_code_; }
  bool has_succeeded() const { return exit_code_ == 0; }
  // What the command has printed on both of its outputs.
  const std::string& said() const { return said_; }
  std::string first_line() const { return said_.substr(0, said_.find('\n')); }
  std::string last_line() const {
    const std::string text = said_.substr(0, said_.find_last_not_of('\n') + 1);
    return text.substr(text.rfind('\n') + 1);
  }

 private:
  SimPlatform::Config platform_config(uint64_t process);
  void run(const std::vector<PeerAddress>& peers, const Command& command);
  void wait(Time until);

  ClientMachine& machine_;
  const std::string words_;
  const Access access_;
  std::string said_;
  std::optional<int> exit_code_;
  Time wakes_at_ = Time::min();
  // An interrupted command must return, to free its memory. So its clock races past all timeouts.
  bool is_interrupted_ = false;
  Duration skipped_time_{};
  SimPlatform platform_;
  Fiber fiber_;
};

// Runs `command` as tallyctl does with `peers` in --peers and `identities` in --identity. Appends
// both outputs to `said`, and returns the exit code.
int run_tallyctl(Platform& platform, const std::vector<PeerAddress>& peers,
                 const Tallyctl::Command& command, std::string& said,
                 const std::optional<std::set<uint64_t>>& identities, tools::ClusterFlags flags);

}  // namespace tally::sim
