// ProjectNetwork plays Docker's part in the network of a run: it knows where each machine is now,
// and which names resolve. Without a compose project, nothing in it ever changes.
#pragma once

#include <cstdint>

#include "sim/programs/process/base/machine_options.h"

namespace tally::sim {

struct Programs;

class ProjectNetwork {
 public:
  // REQUIRES: `programs` has its `setup` and its `env`.
  explicit ProjectNetwork(const Programs& programs);

  // Sets the names and addresses that the machine `options.number` sees.
  void connect(MachineOptions& options) const;
  // Gives other addresses to a service that is down. Returns false if all its subnets are full.
  // REQUIRES: ClusterSetup::can_move()
  bool move(uint32_t number);

 private:
  bool is_running(uint32_t number) const;

  const Programs& programs_;
  os::Addresses addresses_;
};

}  // namespace tally::sim
