// The calls that read, write, resize and sync what is open.
#include <sys/socket.h>

#include "sim/process/calls.h"

namespace tally::sim::os {
namespace {

// The offset of the calls that use and move the position of the file.
constexpr int64_t kAtPosition = -1;

int64_t read_buffers(const Call& call, int number, const Buffers& buffers, int64_t offset) {
  const FilePtr file = call.file(number);
  require(file->can_read(), EBADF);
  if (offset != kAtPosition) {
    const auto plain = call.file<PlainFile>(number, ESPIPE);
    return buffers.scatter(call, plain->read_at(static_cast<uint64_t>(offset), buffers.size()));
  }
  return call.repeat(file->blocks(), file->read_timeout_ns, [=] {
    std::string bytes;
    const int64_t result = file->read(buffers.size(), bytes);
    if (result <= 0) return result;
    ++call.kernel.moved_count;
    return buffers.scatter(call, bytes);
  });
}

// `sync_flags` can add O_DSYNC or O_SYNC to those of the file.
int64_t write_bytes(const Call& call, int number, std::string bytes, int64_t offset,
                    int sync_flags = 0) {
  const FilePtr& file = call.file(number);
  require(file->can_write(), EBADF);
  if (offset == kAtPosition && file->type() != S_IFREG) {
    return write_all(call, file, std::move(bytes), 0,
                     [file](auto rest) { return file->write(rest); });
  }
  const auto plain = call.file<PlainFile>(number, ESPIPE);
  const int64_t count =
      offset == kAtPosition
          ? plain->write(bytes)
          : static_cast<int64_t>(plain->write_at(static_cast<uint64_t>(offset), bytes));
  sync_flags |= file->flags & O_SYNC;
  return sync_flags == 0 ? count : call.wait_for_sync(file->inode, sync_flags == O_DSYNC, count);
}

int64_t checked_offset(int64_t offset) {
  require(offset >= 0, EINVAL);
  return offset;
}

int64_t sys_pwritev2(const Call& call, int number, Address vector, uint32_t count, int64_t offset,
                     int64_t, int flags) {
  require((flags & ~(RWF_DSYNC | RWF_SYNC)) == 0, EOPNOTSUPP);
  require(offset >= kAtPosition, EINVAL);
  return write_bytes(call, number, Buffers(call, vector, count).gather(call), offset,
                     flags & RWF_SYNC    ? O_SYNC
                     : flags & RWF_DSYNC ? O_DSYNC
                                         : 0);
}

int64_t sys_sendfile(const Call& call, int to, int from, Address position, size_t count) {
  const auto source = call.file<PlainFile>(from, EINVAL);
  const FilePtr target = call.file(to);
  require(source->can_read() && target->can_write(), EBADF);
  require((target->flags & (O_APPEND | O_SYNC)) == 0, EINVAL);
  uint64_t offset = position != 0 ? call.task.get<uint64_t>(position) : source->offset;
  std::string bytes =
      source->read_at(offset, std::min<size_t>(count, target->blocks() ? 1 << 30 : 1 << 18));
  return write_all(call, target, std::move(bytes), 0, [=](std::string_view rest) mutable {
    const int64_t result = target->write(rest);
    if (result <= 0) return result;
    offset += static_cast<uint64_t>(result);
    if (position == 0) source->offset = offset;
    call.give(position, offset);
    return result;
  });
}

// Files claim to have no holes, which a file system may do.
int64_t sys_lseek(const Call& call, int number, uint64_t offset, int whence) {
  if (call.file(number)->type() == S_IFCHR) return 0;
  const auto file = call.file<PlainFile>(number, ESPIPE);
  const uint64_t size = file->inode->size;
  require(whence >= SEEK_SET && whence <= SEEK_HOLE, EINVAL);
  require(whence < SEEK_DATA || offset < size, ENXIO);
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
  if (end <= file->inode->size) return 0;
  require(end - file->inode->size <= call.kernel.volume.free_bytes(*file->inode), ENOSPC);
  if (mode == 0) call.kernel.files.resize(file->inode, end);
  return 0;
}

int64_t sync_file(const Call& call, int number, bool is_data_only) {
  const auto file = call.file<PlainFile>(number, EINVAL);
  call.show(file->inode->path());
  return call.wait_for_sync(file->inode, is_data_only);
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
      const int64_t count = next(std::string_view(all).substr(*done));
      if (count == -EAGAIN) return count;
      if (count == -EPIPE && (send_flags & MSG_NOSIGNAL) == 0) {
        queue_signal(call.kernel, call.process, &call.thread,
                     signal_info(SIGPIPE, SI_USER, call.process.pid));
      }
      ++call.kernel.moved_count;
      if (count > 0) *done += static_cast<size_t>(count);
      if (count <= 0 || !blocks || *done == all.size() || file->inode) return finish(count);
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
    return write_bytes(call, number, Buffers(data, count).gather(call), kAtPosition);
  });
  table.add("writev", [](const Call& call, int number, Address vector, uint32_t count) {
    return sys_pwritev2(call, number, vector, count, kAtPosition, 0, 0);
  });
  table.add("pwrite64",
            [](const Call& call, int number, Address data, size_t count, int64_t offset) {
              checked_offset(offset);
              return write_bytes(call, number, Buffers(data, count).gather(call), offset);
            });
  table.add("pwritev",
            [](const Call& call, int number, Address vector, uint32_t count, int64_t offset) {
              return sys_pwritev2(call, number, vector, count, checked_offset(offset), 0, 0);
            });
  table.add("pwritev2", sys_pwritev2);
  table.add("sendfile", sys_sendfile);
  table.add("lseek", sys_lseek);
  table.add("fallocate", sys_fallocate);
  table.add("ftruncate", [](const Call& call, int number, int64_t size) {
    const auto file = call.file<PlainFile>(number, EINVAL);
    require(file->can_write(), EINVAL);
    call.kernel.files.resize(file->inode, static_cast<uint64_t>(checked_offset(size)));
    return 0;
  });
  table.add("fsync", [](const Call& call, int number) { return sync_file(call, number, false); });
  table.add("fdatasync",
            [](const Call& call, int number) { return sync_file(call, number, true); });
  table.add("sync syncfs", [](const Call& call) { return call.wait_for_sync(nullptr, false); });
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
