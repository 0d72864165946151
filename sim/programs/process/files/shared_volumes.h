// The volumes that the services of a compose project share.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <vector>

namespace tally::sim::os {

struct Inode;

// An inode knows only one of its paths. So the machine that runs puts the shared trees at its own
// places, and the next one first undoes that.
struct SharedVolumes {
  struct Moved {
    std::shared_ptr<Inode> inode;
    std::weak_ptr<Inode> parent;
    std::string name;
  };
  void leave();

  std::map<std::string, std::shared_ptr<Inode>> tops;
  std::vector<Moved> moved;
  uint64_t inode_count = 0;
};

}  // namespace tally::sim::os
