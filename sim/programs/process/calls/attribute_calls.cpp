// The calls that read and change the attributes of files. A power loss undoes no change of a
// time or of the mode.
#include <linux/magic.h>
#include <sys/statfs.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "sim/programs/process/calls/calls.h"
#include "sim/programs/process/files/inotify.h"

namespace tally::sim::os {
namespace {

struct stat attributes_of(const Call& call, int directory, Text path, int flags) {
  struct stat facts {};
  facts.st_blksize = kPageBytes;
  facts.st_uid = call.process.user.uid.effective;
  facts.st_gid = call.process.user.gid.effective;
  facts.st_nlink = 1;
  if (path.empty() && (flags & AT_EMPTY_PATH) && directory != AT_FDCWD &&
      !call.file(directory)->inode) {
    facts.st_mode = call.file(directory)->type() | 0600;
    facts.st_ino = call.kernel.inode_number(*call.file(directory));
    return facts;
  }
  const InodePtr inode = call.existing(directory, path, flags);
  facts.st_dev = static_cast<dev_t>(inode->place);
  facts.st_rdev = inode->device;
  facts.st_ino = inode->number;
  facts.st_mode = inode->mode;
  // A link in /proc/self/fd can lead to what has no inode.
  if (inode->is_link() && !path.empty() && (flags & AT_SYMLINK_NOFOLLOW) == 0) {
    const FilePtr file = inode->open(O_PATH);
    facts.st_dev = 0;
    facts.st_ino = call.kernel.inode_number(*file);
    facts.st_mode = file->type() | 0600;
  }
  facts.st_nlink = inode->link_count;
  const bool is_installed = !inode->real_path.empty() && inode->real_mount.empty() &&
                            inode->place == Inode::Place::kReadOnly;
  const Owner owner = is_installed ? Owner() : call.process.user.owner_of(*inode);
  facts.st_uid = owner.user;
  facts.st_gid = owner.group;
  facts.st_size = static_cast<off_t>(inode->is_directory() ? kPageBytes
                                     : inode->is_link()    ? inode->target.size()
                                                           : inode->size);
  facts.st_blocks = (facts.st_size + 4095) / 4096 * 8;
  if (inode->is_regular() && inode->place == Inode::Place::kDisk) {
    facts.st_blocks = static_cast<blkcnt_t>(inode->blocks.bytes() / 512);
  }
  const int64_t modified_ns = call.kernel.files.modified_ns(*inode);
  facts.st_ctim = to_timespec(inode->changed_ns.value_or(modified_ns));
  facts.st_mtim = to_timespec(modified_ns);
  facts.st_atim = to_timespec(inode->accessed_ns.value_or(modified_ns));
  return facts;
}

int sys_fstatat(const Call& call, int directory, Text path, Address out, int flags) {
  call.task.put(out, attributes_of(call, directory, path, flags));
  return 0;
}

int sys_statx(const Call& call, int directory, Text path, int flags, uint32_t, Address out) {
  require(out != 0, EFAULT);
  const struct stat from = attributes_of(call, directory, path, flags);
  struct statx facts {};
  facts.stx_mask = STATX_BASIC_STATS;
  facts.stx_blksize = kPageBytes;
  facts.stx_nlink = static_cast<uint32_t>(from.st_nlink);
  facts.stx_uid = from.st_uid;
  facts.stx_gid = from.st_gid;
  facts.stx_mode = static_cast<uint16_t>(from.st_mode);
  facts.stx_ino = from.st_ino;
  facts.stx_size = static_cast<uint64_t>(from.st_size);
  facts.stx_blocks = static_cast<uint64_t>(from.st_blocks);
  facts.stx_mtime.tv_sec = from.st_mtim.tv_sec;
  facts.stx_mtime.tv_nsec = static_cast<uint32_t>(from.st_mtim.tv_nsec);
  facts.stx_ctime.tv_sec = from.st_ctim.tv_sec;
  facts.stx_ctime.tv_nsec = static_cast<uint32_t>(from.st_ctim.tv_nsec);
  facts.stx_atime.tv_sec = from.st_atim.tv_sec;
  facts.stx_atime.tv_nsec = static_cast<uint32_t>(from.st_atim.tv_nsec);
  facts.stx_rdev_major = major(from.st_rdev);
  facts.stx_rdev_minor = minor(from.st_rdev);
  facts.stx_dev_minor = static_cast<uint32_t>(from.st_dev);
  call.task.put(out, facts);
  return 0;
}

int64_t give_file_system(const Call& call, const InodePtr& inode, Address out) {
  struct statfs facts {};
  facts.f_type = !inode                                  ? PIPEFS_MAGIC
                 : inode->place == Inode::Place::kMemory ? TMPFS_MAGIC
                                                         : EXT4_SUPER_MAGIC;
  // Before 2.33, the C library asks this before it uses /dev/ptmx.
  if (inode && inode->path().starts_with("/dev/pts")) facts.f_type = DEVPTS_SUPER_MAGIC;
  facts.f_bsize = facts.f_frsize = kPageBytes;
  facts.f_blocks = Volume::kBytes / kPageBytes;
  facts.f_bfree = facts.f_bavail = inode ? call.kernel.volume.free_bytes(*inode) / kPageBytes : 0;
  // A policy: servers may stop on purpose when less than a tenth is free.
  if (inode && facts.f_bfree < facts.f_blocks / 10) call.kernel.note_disk_trouble();
  if (call.kernel.policies().has_workstation_defaults) facts.f_blocks += facts.f_blocks / 4;
  facts.f_files = facts.f_ffree = 1 << 20;
  call.kernel.make_up_routinely("the size of the disk");
  facts.f_namelen = 255;
  facts.f_flags = 0x20;  // "the flags are valid"
  return call.give(out, facts);
}

int sys_faccessat2(const Call& call, int directory, Text path, mode_t wanted, int flags) {
  const InodePtr inode = call.existing(directory, path, flags);
  require((wanted & W_OK) == 0 || !inode->is_read_only() || inode->open, EROFS);
  return call.process.user.may(*inode, wanted) ? 0 : -EACCES;
}

// Returns null for pipes, sockets and the entries of /dev, which keep no attributes. Changing them
// must still succeed, because entry scripts touch and give away logs that lead to /dev/stdout.
std::shared_ptr<UsedName> changeable(const Call& call, int directory, Text path, int flags) {
  std::shared_ptr<UsedName> name;
  if (path.empty() && (flags & AT_EMPTY_PATH) != 0 && directory != AT_FDCWD) {
    name = call.file(directory)->opened_as;
    if (!name && !call.file(directory)->inode) return nullptr;
  }
  if (!name) {
    const Found at = call.find(directory, path, flags);
    require(at.inode != nullptr, ENOENT);
    name = std::make_shared<UsedName>(at);
  }
  if (!name->inode->is_read_only()) return name;
  require(name->inode->open || name->inode->path().starts_with("/dev/"), EROFS);
  return nullptr;
}

int change_mode(const Call& call, int directory, Text path, mode_t mode, int flags) {
  const auto name = changeable(call, directory, path, flags);
  if (!name) return 0;
  const InodePtr& inode = name->inode;
  require(call.process.user.may_change(*inode), EPERM);
  // The real Linux would not run the real file.
  if ((mode & ~inode->mode & S_IXUSR) != 0) call.kernel.files.make_changeable(inode);
  inode->mode = (inode->mode & S_IFMT) | (mode & 07777);
  inode->changed_ns = call.kernel.wall_ns();
  name->notify_change(IN_ATTRIB);
  return 0;
}

int sys_fchownat(const Call& call, int directory, Text path, uint32_t user, uint32_t group,
                 int flags) {
  const auto name = changeable(call, directory, path, flags);
  if (!name) return 0;
  const InodePtr& inode = name->inode;
  const User& caller = call.process.user;
  const Owner old = caller.owner_of(*inode);
  const Owner next{user == kSameId ? old.user : user, group == kSameId ? old.group : group};
  const bool is_modest = caller.may_change(*inode) && next.user == old.user &&
                         (next.group == old.group || caller.is_in_group(next.group));
  require(is_modest || caller.is_privileged(), EPERM);
  inode->owner = next;
  inode->changed_ns = call.kernel.wall_ns();
  if (user != kSameId || group != kSameId) name->notify_change(IN_ATTRIB);
  return 0;
}

int sys_utimensat(const Call& call, int directory, Text path, Address times, int flags) {
  const auto name = changeable(call, directory, path, flags | AT_EMPTY_PATH);
  if (!name) return 0;
  const InodePtr& inode = name->inode;
  uint32_t event = 0;
  const auto time_at = [&](size_t index, int64_t old_ns) {
    const auto time = times == 0 ? timespec{0, UTIME_NOW}
                                 : call.task.get<timespec>(times + index * sizeof(timespec));
    if (time.tv_nsec == UTIME_OMIT) return old_ns;
    // Linux reports a change of only one time as a read or a write.
    event = event != 0 ? IN_ATTRIB : index == 0 ? IN_ACCESS : IN_MODIFY;
    const User& user = call.process.user;
    const bool is_now = time.tv_nsec == UTIME_NOW;
    require(user.may_change(*inode) || (is_now && user.may(*inode, W_OK)), is_now ? EACCES : EPERM);
    inode->changed_ns = call.kernel.wall_ns();
    if (is_now) return call.kernel.wall_ns();
    // Each file system clamps times to its range. Ours is from 1901 to 2255.
    return std::clamp<int64_t>(time.tv_sec, INT32_MIN, 9'000'000'000) * kSecondNs +
           to_ns(timespec{0, time.tv_nsec});
  };
  const int64_t modified_ns = call.kernel.files.modified_ns(*inode);
  inode->accessed_ns = time_at(0, inode->accessed_ns.value_or(modified_ns));
  inode->modified_ns = time_at(1, modified_ns);
  inode->real_time_ns.reset();
  if (event != 0) name->notify_change(event);
  return 0;
}

}  // namespace

void add_attribute_calls(CallTable& table) {
  table.add("newfstatat", sys_fstatat);
  table.add("statx", sys_statx);
  table.add("stat", [](const Call& call, Text path, Address out) {
    return sys_fstatat(call, AT_FDCWD, path, out, 0);
  });
  table.add("lstat", [](const Call& call, Text path, Address out) {
    return sys_fstatat(call, AT_FDCWD, path, out, AT_SYMLINK_NOFOLLOW);
  });
  table.add("fstat", [](const Call& call, int number, Address out) {
    return sys_fstatat(call, number, "", out, AT_EMPTY_PATH);
  });
  table.add("statfs", [](const Call& call, Text path, Address out) {
    return give_file_system(call, call.existing(AT_FDCWD, path, 0), out);
  });
  table.add("fstatfs", [](const Call& call, int number, Address out) {
    return give_file_system(call, call.file(number)->inode, out);
  });
  table.add("faccessat2", sys_faccessat2);
  table.add("faccessat", [](const Call& call, int directory, Text path, mode_t wanted) {
    return sys_faccessat2(call, directory, path, wanted, 0);
  });
  table.add("access", [](const Call& call, Text path, mode_t wanted) {
    return sys_faccessat2(call, AT_FDCWD, path, wanted, 0);
  });
  table.add("fchmodat", [](const Call& call, int directory, Text path, mode_t mode) {
    return change_mode(call, directory, path, mode, 0);
  });
  table.add("chmod", [](const Call& call, Text path, mode_t mode) {
    return change_mode(call, AT_FDCWD, path, mode, 0);
  });
  table.add("fchmod", [](const Call& call, int number, mode_t mode) {
    return change_mode(call, number, "", mode, AT_EMPTY_PATH);
  });
  table.add("fchownat", sys_fchownat);
  table.add("chown", [](const Call& call, Text path, uint32_t user, uint32_t group) {
    return sys_fchownat(call, AT_FDCWD, path, user, group, 0);
  });
  table.add("lchown", [](const Call& call, Text path, uint32_t user, uint32_t group) {
    return sys_fchownat(call, AT_FDCWD, path, user, group, AT_SYMLINK_NOFOLLOW);
  });
  table.add("fchown", [](const Call& call, int number, uint32_t user, uint32_t group) {
    return sys_fchownat(call, number, "", user, group, AT_EMPTY_PATH);
  });
  table.add("utimensat", sys_utimensat);
}

}  // namespace tally::sim::os
