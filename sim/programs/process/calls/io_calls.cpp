// The calls that read, write, resize and sync what is open.
#include <sys/socket.h>

#include "sim/programs/process/calls/calls.h"
#include "sim/programs/process/files/inotify.h"
#include "sim/programs/process/kernel/terminal.h"

namespace tally::sim::os {
namespace {

// The offset of the calls that use and move the position of the file.
constexpr int64_t kAtPosition = -1;

// Such as /dev/null, which ignores offsets.
bool is_plain_device(const OpenFile& file) { return file.type() == S_IFCHR && !file.is_stream(); }

void check_alignment(const OpenFile& file, const Buffers& buffers, int64_t offset) {
  const auto* plain =
      (file.flags & O_DIRECT) != 0 ? dynamic_cast<const PlainFile*>(&file) : nullptr;
  if (plain == nullptr) return;
  buffers.check_alignment(file,
                          offset == kAtPosition ? plain->offset : static_cast<uint64_t>(offset));
}

int64_t read_buffers(const Call& call, int number, const Buffers& buffers, int64_t offset) {
  const FilePtr file = call.file(number);
  require(file->can_read(), EBADF);
  check_alignment(*file, buffers, offset);
  call.kernel.tell_use(TextUse::Kind::kRead, call.process, file->inode);
  if (offset != kAtPosition && !is_plain_device(*file)) {
    const auto plain = call.file<PlainFile>(number, ESPIPE);
    return buffers.scatter(call, plain->read_at(static_cast<uint64_t>(offset), buffers.size()));
  }
  if (file->type() == S_IFCHR && file->is_stream())
    return read_terminal(call, std::static_pointer_cast<TerminalEnd>(file), buffers);
  return call.repeat_read(*file, file->blocks(), [=] {
    std::string bytes;
    const int64_t result = file->read(buffers.size(), bytes);
    if (result <= 0) return result;
    if (file->type() != S_IFREG) file->notify(IN_ACCESS);  // a PlainFile has done so
    call.kernel.scheduler.note_movement();
    return buffers.scatter(call, bytes);
  });
}

// `flags` are those of pwritev2().
int64_t write_buffers(const Call& call, int number, const Buffers& buffers, int64_t offset,
                      int flags = 0) {
  const FilePtr& file = call.file(number);
  require(file->can_write(), EBADF);
  check_alignment(*file, buffers, offset);
  // Otherwise the order of all files' times would matter to every test in Python.
  const bool has_times =
      call.kernel.policies().orders_file_times && file->inode && is_bytecode(*file->inode);
  std::string bytes = buffers.gather(call, /*is_hashed=*/!has_times);
  if (number == 1 || number == 2)
    call.kernel.tell_use(TextUse::Kind::kPrint, call.process, file->inode, number, bytes);
  if (is_plain_device(*file) || (offset == kAtPosition && file->type() != S_IFREG)) {
    return write_all(call, file, std::move(bytes), 0,
                     [file](auto rest) { return file->write(rest); });
  }
  const auto plain = call.file<PlainFile>(number, ESPIPE);
  const uint64_t at = offset == kAtPosition ? plain->offset : static_cast<uint64_t>(offset);
  const bool appends = (plain->flags & O_APPEND) != 0 || at == plain->inode->size;
  const int64_t count = offset == kAtPosition ? plain->write(bytes)
                                              : static_cast<int64_t>(plain->write_at(at, bytes));
  bytes.resize(static_cast<size_t>(count));
  if (appends)
    call.kernel.tell_use(TextUse::Kind::kAppend, call.process, plain->inode, number, bytes);
  return call.wait_for_disk(call.finish_write(plain, at, count, flags));
}

int64_t checked_offset(int64_t offset) {
  require(offset >= 0, EINVAL);
  return offset;
}

int64_t sys_pwritev2(const Call& call, int number, Address vector, uint32_t count, int64_t offset,
                     int64_t, int flags) {
  require((flags & ~(RWF_DSYNC | RWF_SYNC)) == 0, EOPNOTSUPP);
  require(offset >= kAtPosition, EINVAL);
  return write_buffers(call, number, {call, vector, count}, offset, flags);
}

// `position` is the address of an offset to use in place of the file's own, or 0.
uint64_t offset_in(const Call& call, const PlainFile& file, Address position) {
  if (position == 0) return file.offset;
  return static_cast<uint64_t>(checked_offset(call.task.get<int64_t>(position)));
}

void move_offset(const Call& call, PlainFile& file, Address position, uint64_t offset) {
  if (position == 0) file.offset = offset;
  call.give(position, offset);
}

int64_t sys_copy_file_range(const Call& call, int from, Address from_position, int to,
                            Address to_position, size_t count, int flags) {
  const auto source = call.file<PlainFile>(from, EINVAL);
  const auto target = call.file<PlainFile>(to, EINVAL);
  require(source->can_read() && target->can_write() && (target->flags & O_APPEND) == 0, EBADF);
  const uint64_t from_offset = offset_in(call, *source, from_position);
  const uint64_t to_offset = offset_in(call, *target, to_position);
  // A policy: the call may copy less than it is asked to.
  const std::string bytes = source->read_at(from_offset, std::min<size_t>(count, 16 << 20));
  const bool overlaps = source->inode == target->inode && from_offset < to_offset + bytes.size() &&
                        to_offset < from_offset + bytes.size();
  require(flags == 0 && !overlaps, EINVAL);
  const size_t copied = target->write_at(to_offset, bytes);
  move_offset(call, *source, from_position, from_offset + copied);
  move_offset(call, *target, to_position, to_offset + copied);
  call.kernel.scheduler.note_progress();
  return call.wait_for_disk(call.finish_write(target, to_offset, static_cast<int64_t>(copied), 0));
}

int64_t sys_sendfile(const Call& call, int to, int from, Address position, size_t count) {
  const auto source = call.file<PlainFile>(from, EINVAL);
  const FilePtr& target = call.file(to);
  require(source->can_read() && target->can_write(), EBADF);
  require((target->flags & O_APPEND) == 0, EINVAL);
  if (target->type() == S_IFREG) return sys_copy_file_range(call, from, position, to, 0, count, 0);
  uint64_t offset = offset_in(call, *source, position);
  std::string bytes =
      source->read_at(offset, std::min<size_t>(count, target->blocks() ? 1 << 30 : 1 << 18));
  return write_all(call, target, std::move(bytes), 0, [=](std::string_view rest) mutable {
    const int64_t result = target->write(rest);
    if (result > 0) move_offset(call, *source, position, offset += static_cast<uint64_t>(result));
    return result;
  });
}

// Files claim to have no holes, which a file system may do.
int64_t sys_lseek(const Call& call, int number, uint64_t offset, int whence) {
  if (is_plain_device(*call.file(number))) return 0;
  const auto file = call.file<PlainFile>(number, ESPIPE);
  const uint64_t size = file->inode->size;
  require(whence >= SEEK_SET && whence <= SEEK_HOLE, EINVAL);
  require(whence < SEEK_DATA || offset < size, ENXIO);
  if (whence >= SEEK_DATA) call.kernel.make_up("the holes of files");
  const uint64_t places[] = {offset, file->offset + offset, size + offset, offset, size};
  const int64_t place = checked_offset(static_cast<int64_t>(places[whence]));
  file->offset = places[whence];
  return place;
}

int sys_fallocate(const Call& call, int number, int mode, int64_t offset, int64_t count) {
  const auto file = call.file<PlainFile>(number, ESPIPE);
  require(file->can_write(), EBADF);
  require(offset >= 0 && count > 0, EINVAL);
  if (mode & ~FALLOC_FL_KEEP_SIZE) return call.kernel.refuse("fallocate for holes", EOPNOTSUPP);
  const uint64_t end = static_cast<uint64_t>(offset) + static_cast<uint64_t>(count);
  const bool grows = mode == 0 && end > file->inode->size;
  if (grows) call.kernel.file_size_max(end);
  call.kernel.before_change(StepType::kGrowth, "allocate", *file->inode);
  call.kernel.files.reserve(file->inode, static_cast<uint64_t>(offset), end, true);
  if (grows) call.kernel.files.resize(file->inode, end);
  file->notify(IN_MODIFY);
  return 0;
}

int64_t sync_file(const Call& call, int number, bool is_data_only) {
  const auto file = call.file<PlainFile>(number, EINVAL);
  require((file->flags & O_PATH) == 0, EBADF);
  call.show(file->inode->path());
  return call.wait_for_disk(
      call.begin_sync(file->inode, {is_data_only}, {file, &file->seen_error_count}, 0));
}

}  // namespace

int64_t write_all(const Call& call, const FilePtr& file, std::string bytes, int send_flags,
                  std::function<int64_t(std::string_view)> write) {
  const bool blocks = file->blocks() && (send_flags & MSG_DONTWAIT) == 0;
  const auto done = std::make_shared<size_t>(0);
  const auto finish = [done](int64_t result) {
    return *done > 0 ? static_cast<int64_t>(*done) : result;
  };
  auto step = [=, all = std::move(bytes), next = std::move(write)] {
    for (;;) {
      // As on Linux, the error of a socket stays for the next call.
      if (*done > 0 && file->type() == S_IFSOCK && (file->events() & POLLERR)) return finish(0);
      const int64_t count = next(std::string_view(all).substr(*done));
      if (count == -EAGAIN) return count;
      if (count == -EPIPE && (send_flags & MSG_NOSIGNAL) == 0) {
        queue_signal(call.kernel, call.process, &call.thread,
                     signal_info(SIGPIPE, SI_USER, call.process));
      }
      call.kernel.scheduler.note_movement();
      if (count > 0) file->notify(IN_MODIFY);
      if (count > 0) *done += static_cast<size_t>(count);
      if (count <= 0 || !blocks || *done == all.size() || !file->is_stream()) return finish(count);
    }
  };
  const int64_t result = call.repeat(blocks, file->write_timeout_ns, std::move(step));
  if (result == kWaits) call.thread.wait->on_give_up = finish;
  return result;
}

void add_io_calls(CallTable& table) {
  table.add("read", [](const Call& call, int number, Address out, size_t count) {
    return read_buffers(call, number, {out, count}, kAtPosition);
  });
  table.add("readv", [](const Call& call, int number, Address vector, uint32_t count) {
    return read_buffers(call, number, {call, vector, count}, kAtPosition);
  });
  table.add("pread64", [](const Call& call, int number, Address out, size_t count, int64_t offset) {
    return read_buffers(call, number, {out, count}, checked_offset(offset));
  });
  table.add("preadv preadv2",
            [](const Call& call, int number, Address vector, uint32_t count, int64_t offset) {
              require(offset >= kAtPosition, EINVAL);
              return read_buffers(call, number, {call, vector, count}, offset);
            });
  table.add("write", [](const Call& call, int number, Address data, size_t count) {
    return write_buffers(call, number, {data, count}, kAtPosition);
  });
  table.add("writev", [](const Call& call, int number, Address vector, uint32_t count) {
    return sys_pwritev2(call, number, vector, count, kAtPosition, 0, 0);
  });
  table.add("pwrite64",
            [](const Call& call, int number, Address data, size_t count, int64_t offset) {
              checked_offset(offset);
              return write_buffers(call, number, {data, count}, offset);
            });
  table.add("pwritev",
            [](const Call& call, int number, Address vector, uint32_t count, int64_t offset) {
              return sys_pwritev2(call, number, vector, count, checked_offset(offset), 0, 0);
            });
  table.add("pwritev2", sys_pwritev2);
  table.add("sendfile", sys_sendfile);
  table.add("copy_file_range", sys_copy_file_range);
  table.add("lseek", sys_lseek);
  table.add("fallocate", sys_fallocate);
  table.add("ftruncate", [](const Call& call, int number, int64_t size) {
    const auto file = call.file<PlainFile>(number, EINVAL);
    require(file->can_write(), EINVAL);
    call.resize(file->inode, static_cast<uint64_t>(checked_offset(size)));
    if (file->opened_as) file->opened_as->notify_change(IN_MODIFY);
    return 0;
  });
  table.add("fsync", [](const Call& call, int number) { return sync_file(call, number, false); });
  table.add("fdatasync",
            [](const Call& call, int number) { return sync_file(call, number, true); });
  table.add("syncfs", [](const Call& call, int number) {
    call.file(number);
    return call.wait_for_disk(call.begin_sync(nullptr, {}, nullptr, 0));
  });
  // As on Linux, this call never fails. Only a later sync of a file tells of its error.
  table.add("sync", [](const Call& call) {
    return call.wait_for_disk([attempt = call.begin_sync(nullptr, {}, nullptr, 0)] {
      return attempt() == kWaits ? kWaits : 0;
    });
  });
  table.add("fadvise64", [](const Call& call, int number, int64_t, int64_t, int advice) {
    const InodePtr& file = call.file(number)->inode;
    require(file != nullptr, ESPIPE);
    if (advice == POSIX_FADV_DONTNEED) call.kernel.volume.drop_clean_pages(file);
    return 0;
  });
  // sync_file_range() promises nothing about a power loss.
  table.add("sync_file_range readahead",
            [](const Call& call, int number) { return call.file(number)->inode ? 0 : -ESPIPE; });
}

}  // namespace tally::sim::os
