// The calls that open, list, make, move and remove names.
#include <dirent.h>
#include <unistd.h>

#include <cstdio>

#include "sim/programs/process/calls/calls.h"
#include "sim/programs/process/files/inotify.h"
#include "sim/programs/process/sockets/pipe.h"

namespace tally::sim::os {
namespace {

int add_opened(const Call& call, const FilePtr& file, std::shared_ptr<UsedName> name, int flags) {
  const int number = call.process.add(file, flags & O_CLOEXEC);
  file->opened_as = std::move(name);
  file->notify(IN_OPEN);
  return number;
}

// Opening a named pipe waits for its other end.
int64_t open_named_pipe(const Call& call, const std::shared_ptr<PipeEnd>& end,
                        const std::shared_ptr<UsedName>& name, int flags) {
  require(end->blocks() || end->queue->reader_count > 0, ENXIO);
  return call.repeat(true, 0, [=] {
    const bool is_alone = end->queue->reader_count == 0 || !end->queue->had_writer;
    return is_alone && end->blocks() ? -EAGAIN : add_opened(call, end, name, flags);
  });
}

int64_t sys_openat(const Call& call, int directory, Text path, int flags, mode_t mode) {
  FileTree& files = call.kernel.files;
  if (flags & O_PATH) flags &= O_PATH | O_CLOEXEC | O_DIRECTORY | O_NOFOLLOW;
  const bool must_be_new = (flags & O_CREAT) && (flags & O_EXCL);
  const Found at =
      call.find(directory, path, must_be_new || (flags & O_NOFOLLOW) ? AT_SYMLINK_NOFOLLOW : 0);
  const mode_t new_mode = S_IFREG | (mode & 07777 & ~call.process.umask);
  const int kept_flags = flags & ~(O_CLOEXEC | O_CREAT | O_EXCL | O_TRUNC | O_NOCTTY);
  const bool writes = (flags & (O_ACCMODE | O_TRUNC)) != O_RDONLY;
  const mode_t rights = (writes ? W_OK : 0) | ((flags & O_ACCMODE) != O_WRONLY ? R_OK : 0);
  if (at.directory && at.directory->place == Inode::Place::kDisk && !must_be_new &&
      (flags & O_ACCMODE) != O_WRONLY && (flags & O_TRUNC) == 0) {
    call.kernel.observer().on_opened(at.directory->path() + "/" + at.name);
  }
  InodePtr inode = at.inode;
  require(inode ? !must_be_new : (flags & O_CREAT) != 0, inode ? EEXIST : ENOENT);
  require(!inode || inode->is_directory() || (flags & O_DIRECTORY) == 0, ENOTDIR);
  if (!inode) {
    require(!at.ends_with_slash, EISDIR);
    inode = files.create(at, new_mode);
  } else if ((flags & O_TMPFILE) == O_TMPFILE) {
    require(!inode->is_read_only(), EROFS);
    files.require_writable(*inode);
    inode = files.make(inode->place, new_mode);
    return add_opened(call, std::make_shared<PlainFile>(call.kernel, kept_flags, inode),
                      std::make_shared<UsedName>(at.inode, inode), flags);
  } else if (inode->open && (flags & O_PATH) == 0) {
    require(call.process.user.may(*inode, rights), EACCES);
    const FilePtr file = inode->open(kept_flags | (flags & O_NOCTTY));
    file->flags &= ~O_NOCTTY;
    // A link in /proc/self/fd gives a pipe or a socket that is already open.
    if (inode->is_link()) return call.process.add(file, flags & O_CLOEXEC);
    const auto name = std::make_shared<UsedName>(at);
    if (!S_ISFIFO(inode->mode)) return add_opened(call, file, name, flags);
    if (inode->place == Inode::Place::kShared) call.kernel.scheduler.watch_shared_files();
    return open_named_pipe(call, std::static_pointer_cast<PipeEnd>(file), name, flags);
  } else if ((flags & O_PATH) == 0) {
    require(inode->is_regular() || inode->is_directory(), inode->is_link() ? ELOOP : ENXIO);
    require(inode->is_regular() || (!writes && (flags & O_CREAT) == 0), EISDIR);
    require(!writes || !inode->is_read_only(), EROFS);
    require(call.process.user.may(*inode, rights), EACCES);
    if (flags & O_TRUNC) files.resize(inode, 0);
  }
  const auto name = std::make_shared<UsedName>(Found{at.directory, at.name, inode});
  const int number =
      add_opened(call, std::make_shared<PlainFile>(call.kernel, kept_flags, inode), name, flags);
  if (at.inode && (flags & O_TRUNC) != 0) name->notify_change(IN_MODIFY);
  return number;
}

// The older form has the type of an entry in its last byte, and not before its name.
template <bool kIsOld>
int64_t sys_getdents(const Call& call, int number, Address out, uint32_t room) {
  const auto file = call.file<PlainFile>(number, ENOTDIR);
  const InodePtr& directory = file->inode;
  require(directory->is_directory(), ENOTDIR);
  if (file->offset == 0) {
    file->listing = {{".", directory}, {"..", call.kernel.files.existing(directory, "..")}};
    for (const auto& entry : call.kernel.files.list(directory)) file->listing.emplace_back(entry);
    // As ext4 does, by a hash of the name with a salt of the file system.
    const auto place = [salt = call.kernel.trait(Trait::kListing)](const auto& entry) {
      return hash_bytes(entry.first, salt);
    };
    if (directory->place != Inode::Place::kReadOnly) {
      std::ranges::stable_sort(file->listing.begin() + 2, file->listing.end(), {}, place);
    }
  }
  std::string bytes;
  for (; file->offset < file->listing.size(); ++file->offset) {
    const auto& [name, inode] = file->listing[file->offset];
    const auto size = static_cast<uint16_t>((offsetof(dirent64, d_name) + name.size() + 8) / 8 * 8);
    require(size <= room || !bytes.empty(), EINVAL);
    const size_t end = bytes.size() + size;
    if (end > room) break;
    bytes.append(bytes_of(inode->number)).append(bytes_of(file->offset + 1)).append(bytes_of(size));
    const auto type = static_cast<char>(IFTODT(inode->mode));
    bytes.append(kIsOld ? 0 : 1, type).append(name).resize(end);
    if (kIsOld) bytes.back() = type;
  }
  call.task.write(out, bytes);
  file->notify(IN_ACCESS);
  return std::ssize(bytes);
}

Found find_name(const Call& call, int directory, Text path) {
  return call.find(directory, path, AT_SYMLINK_NOFOLLOW);
}

int sys_mkdirat(const Call& call, int directory, Text path, mode_t mode) {
  call.kernel.files.create(find_name(call, directory, path),
                           S_IFDIR | (mode & 01777 & ~call.process.umask));
  return 0;
}

int sys_mknodat(const Call& call, int directory, Text path, mode_t mode) {
  if ((mode & S_IFMT) == 0) mode |= S_IFREG;
  require(S_ISFIFO(mode) || S_ISREG(mode), EPERM);
  const InodePtr inode =
      call.kernel.files.create(find_name(call, directory, path), mode & ~call.process.umask);
  if (S_ISREG(mode)) return 0;
  inode->open = [in_use = std::weak_ptr<Queue>()](int flags) mutable {
    const auto queue = in_use.expired() ? std::make_shared<Queue>() : in_use.lock();
    in_use = queue;
    return std::make_shared<PipeEnd>(queue, flags);
  };
  return 0;
}

int sys_symlinkat(const Call& call, Text target, int directory, Text path) {
  require(!target.empty(), ENOENT);
  call.kernel.files.create(find_name(call, directory, path), S_IFLNK | 0777)->target = target;
  return 0;
}

int64_t sys_readlinkat(const Call& call, int directory, Text path, Address out, int room) {
  const InodePtr link = call.existing(directory, path, AT_SYMLINK_NOFOLLOW | AT_EMPTY_PATH);
  require(link->is_link() && room > 0, path.empty() ? ENOENT : EINVAL);
  return Buffers(out, static_cast<size_t>(room)).scatter(call, link->target);
}

int sys_linkat(const Call& call, int from_directory, Text from, int to_directory, Text to,
               int flags) {
  const InodePtr inode = call.existing(
      from_directory, from, flags & AT_SYMLINK_FOLLOW ? flags : flags | AT_SYMLINK_NOFOLLOW);
  require(!inode->is_directory(), EPERM);
  call.kernel.files.link(find_name(call, to_directory, to), inode);
  return 0;
}

int sys_unlinkat(const Call& call, int directory, Text path, int flags) {
  const Found at = find_name(call, directory, path);
  require(at.inode != nullptr, ENOENT);
  const bool wants_directory = (flags & AT_REMOVEDIR) != 0;
  require(at.inode->is_directory() == wants_directory, wants_directory ? ENOTDIR : EISDIR);
  require(at.name != "." && at.name != "..", EINVAL);
  call.kernel.files.require_removable(at);
  call.kernel.files.remove(at);
  call.kernel.files.tell_change(FileChange::kRemove, at);
  return 0;
}

int sys_renameat2(const Call& call, int from_directory, Text from, int to_directory, Text to,
                  int flags) {
  require(flags == 0 || flags == RENAME_NOREPLACE || flags == RENAME_EXCHANGE, EINVAL);
  const Found source = find_name(call, from_directory, from);
  const Found target = find_name(call, to_directory, to);
  require(flags != RENAME_NOREPLACE || !source.inode || !target.inode, EEXIST);
  call.kernel.files.rename(source, target, flags == RENAME_EXCHANGE);
  return 0;
}

int change_directory(const Call& call, const InodePtr& directory) {
  require(directory && directory->is_directory(), ENOTDIR);
  require(directory == call.kernel.files.root() || call.process.user.may(*directory, X_OK), EACCES);
  call.process.directory = directory;
  return 0;
}

// The forms that begin at the working directory.
void add_short_path_calls(CallTable& table) {
  table.add("open", [](const Call& call, Text path, int flags, mode_t mode) {
    return sys_openat(call, AT_FDCWD, path, flags, mode);
  });
  table.add("creat", [](const Call& call, Text path, mode_t mode) {
    return sys_openat(call, AT_FDCWD, path, O_CREAT | O_WRONLY | O_TRUNC, mode);
  });
  table.add("mkdir", [](const Call& call, Text path, mode_t mode) {
    return sys_mkdirat(call, AT_FDCWD, path, mode);
  });
  table.add("mknod", [](const Call& call, Text path, mode_t mode) {
    return sys_mknodat(call, AT_FDCWD, path, mode);
  });
  table.add("symlink", [](const Call& call, Text target, Text path) {
    return sys_symlinkat(call, target, AT_FDCWD, path);
  });
  table.add("readlink", [](const Call& call, Text path, Address out, int room) {
    return sys_readlinkat(call, AT_FDCWD, path, out, room);
  });
  table.add("link", [](const Call& call, Text from, Text to) {
    return sys_linkat(call, AT_FDCWD, from, AT_FDCWD, to, 0);
  });
  table.add("unlink",
            [](const Call& call, Text path) { return sys_unlinkat(call, AT_FDCWD, path, 0); });
  table.add("rmdir", [](const Call& call, Text path) {
    return sys_unlinkat(call, AT_FDCWD, path, AT_REMOVEDIR);
  });
  table.add("rename", [](const Call& call, Text from, Text to) {
    return sys_renameat2(call, AT_FDCWD, from, AT_FDCWD, to, 0);
  });
}

}  // namespace

void add_path_calls(CallTable& table) {
  add_short_path_calls(table);
  table.add("openat", sys_openat);
  table.add("getdents", sys_getdents<true>);
  table.add("getdents64", sys_getdents<false>);
  table.add("mkdirat", sys_mkdirat);
  table.add("mknodat", sys_mknodat);
  table.add("symlinkat", sys_symlinkat);
  table.add("readlinkat", sys_readlinkat);
  table.add("linkat", sys_linkat);
  table.add("unlinkat", sys_unlinkat);
  table.add("renameat2", sys_renameat2);
  table.add("renameat",
            [](const Call& call, int from_directory, Text from, int to_directory, Text to) {
              return sys_renameat2(call, from_directory, from, to_directory, to, 0);
            });
  table.add("truncate", [](const Call& call, Text path, int64_t size) {
    const Found at = call.find(AT_FDCWD, path, 0);
    const InodePtr& file = at.inode;
    require(file != nullptr, ENOENT);
    require(file->is_regular() && size >= 0, file->is_directory() ? EISDIR : EINVAL);
    call.kernel.files.require_writable(*file);
    call.resize(file, static_cast<uint64_t>(size));
    UsedName(at).notify_change(IN_MODIFY);
    return 0;
  });
  table.add("chdir", [](const Call& call, Text path) {
    return change_directory(call, call.existing(AT_FDCWD, path, 0));
  });
  table.add("fchdir", [](const Call& call, int number) {
    return change_directory(call, call.file(number)->inode);
  });
  table.add("getcwd", [](const Call& call, Address out, size_t room) {
    require(call.process.directory->link_count > 0, ENOENT);
    std::string path = call.process.directory->path();
    if (const InodePtr& root = call.process.user.root) {
      const std::string top = root->path() + "/";
      path = (path + "/").starts_with(top) ? "/" + path.substr(std::min(top.size(), path.size()))
                                           : "(unreachable)" + path;
    }
    path += '\0';
    return path.size() > room ? -ERANGE : Buffers(out, room).scatter(call, path);
  });
  table.add("umask", [](const Call& call, mode_t mask) {
    return std::exchange(call.process.umask, mask & 0777);
  });
}

}  // namespace tally::sim::os
