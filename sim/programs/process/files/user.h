// Who a process is. These are only numbers in the simulator, of which the real computer sees none.
#pragma once

#include "sim/programs/process/files/inode.h"

namespace tally::sim::os {

inline constexpr uint32_t kUserId = 1000;  // without an image; also the id of the user's group
inline constexpr uint32_t kSameId = ~uint32_t{0};
inline constexpr uint32_t kContainerCapabilities = 0xa804'25fb;  // Docker's default

struct Ids {
  explicit Ids(uint32_t id) : real(id), effective(id), saved(id) {}
  bool has(uint32_t id) const { return id == real || id == effective || id == saved; }

  uint32_t real, effective, saved;
};

struct User {
  Owner owner() const { return {uid.effective, gid.effective}; }
  Owner owner_of(const Inode& file) const { return file.owner.value_or(owner()); }
  // A process has all capabilities of a container, or none.
  bool is_privileged() const { return uid.effective == 0 || keeps_capabilities; }
  bool is_in_group(uint32_t id) const;
  bool may_change(const Inode& file) const {
    return is_privileged() || owner_of(file).user == uid.effective;
  }
  // `wanted` has the bits of access().
  bool may(const Inode& file, mode_t wanted) const;

  Ids uid{kUserId};
  Ids gid{kUserId};
  std::vector<uint32_t> groups{};
  bool keeps_capabilities = false;  // until the next exec
  InodePtr root{};                  // null unless chroot() has chosen one
};

}  // namespace tally::sim::os
