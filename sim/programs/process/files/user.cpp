#include "sim/programs/process/files/user.h"

#include <unistd.h>

#include <algorithm>

namespace tally::sim::os {

bool User::is_in_group(uint32_t id) const {
  return id == gid.effective || std::ranges::count(groups, id) > 0;
}

bool User::may(const Inode& file, mode_t wanted) const {
  if (is_privileged())
    return (wanted & X_OK) == 0 || file.is_directory() || (file.mode & 0111) != 0;
  const Owner its = owner_of(file);
  const int shift = its.user == uid.effective ? 6 : is_in_group(its.group) ? 3 : 0;
  return (file.mode >> shift & wanted) == wanted;
}

}  // namespace tally::sim::os
