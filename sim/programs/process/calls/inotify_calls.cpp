// The calls of inotify(7).
#include <unistd.h>

#include "sim/programs/process/calls/calls.h"
#include "sim/programs/process/files/inotify.h"

namespace tally::sim::os {
namespace {

int sys_inotify_init1(const Call& call, int flags) {
  require((flags & ~(O_NONBLOCK | O_CLOEXEC)) == 0, EINVAL);
  return call.process.add(std::make_shared<Inotify>(flags & O_NONBLOCK), flags & O_CLOEXEC);
}

int sys_inotify_add_watch(const Call& call, int number, Text path, uint32_t mask) {
  constexpr uint32_t kKnownBits = IN_ALL_EVENTS | IN_UNMOUNT | IN_Q_OVERFLOW | IN_IGNORED |
                                  IN_ONLYDIR | IN_DONT_FOLLOW | IN_EXCL_UNLINK | IN_MASK_CREATE |
                                  IN_MASK_ADD | IN_ISDIR | IN_ONESHOT;
  require(mask != 0 && (mask & ~kKnownBits) == 0, EINVAL);
  const auto instance = call.file<Inotify>(number, EINVAL);
  require((mask & IN_MASK_ADD) == 0 || (mask & IN_MASK_CREATE) == 0, EINVAL);
  const InodePtr file =
      call.existing(AT_FDCWD, path, (mask & IN_DONT_FOLLOW) != 0 ? AT_SYMLINK_NOFOLLOW : 0);
  require(file->is_directory() || (mask & IN_ONLYDIR) == 0, ENOTDIR);
  require(call.process.user.may(*file, R_OK), EACCES);
  if (file->place == Inode::Place::kShared) call.kernel.scheduler.watch_shared_files();
  return instance->add_watch(file, mask);
}

}  // namespace

void add_inotify_calls(CallTable& table) {
  table.add("inotify_init1", sys_inotify_init1);
  table.add("inotify_init", [](const Call& call) { return sys_inotify_init1(call, 0); });
  table.add("inotify_add_watch", sys_inotify_add_watch);
  table.add("inotify_rm_watch", [](const Call& call, int number, int watch) {
    call.file<Inotify>(number, EINVAL)->remove_watch(watch);
    return 0;
  });
}

}  // namespace tally::sim::os
