// What a service of a compose project has beyond its image. As in Docker, its root outlasts its
// programs, all of these end with the first, and each start numbers them anew.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <vector>

namespace tally::sim {

struct ContainerMount {
  enum class Kind : uint8_t {
    kDisk,    // one of MachineOptions::volumes
    kShared,  // one tree for all machines, which meets no faults of a disk
    kTemporary,
  };
  Kind kind = Kind::kDisk;
  std::string volume{};       // for kShared: the name of the tree
  std::string subpath{};      // for kShared: the part of it that appears
  std::string real_path{};    // with whose files it begins; they never change
  bool copies_image = false;  // if it is empty, it gets what the image has at its place
  bool is_read_only = false;  // for kShared
};

struct Container {
  std::string host_name;
  std::string extra_hosts;                       // lines of /etc/hosts
  std::map<std::string, ContainerMount> mounts;  // by their paths, without links
  std::map<std::string, uint32_t> file_modes;    // for some of MachineOptions::files
  bool has_init = false;                         // otherwise, its program is process 1
};

}  // namespace tally::sim
