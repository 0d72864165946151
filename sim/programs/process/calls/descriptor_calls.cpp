// The calls that make, copy, adjust, lock and close descriptors.
#include <linux/sockios.h>
#include <sys/eventfd.h>
#include <sys/file.h>
#include <sys/ioctl.h>

#include <cstring>

#include "sim/programs/process/calls/calls.h"
#include "sim/programs/process/kernel/terminal.h"
#include "sim/programs/process/sockets/interfaces.h"
#include "sim/programs/process/sockets/socket.h"

namespace tally::sim::os {
namespace {

class EventFile final : public OpenFile {
 public:
  EventFile(uint64_t value, int open_flags)
      : OpenFile(O_RDWR | (open_flags & O_NONBLOCK)),
        is_semaphore_(open_flags & EFD_SEMAPHORE),
        value_(value) {}

  int64_t read(size_t count_max, std::string& out) override {
    if (count_max < 8) return -EINVAL;
    if (value_ == 0) return -EAGAIN;
    const uint64_t taken = is_semaphore_ ? 1 : value_;
    value_ -= taken;
    ++read_count_;
    tell_watchers();
    out = bytes_of(taken);
    return 8;
  }
  int64_t write(std::string_view bytes) override {
    uint64_t added = UINT64_MAX;
    if (bytes.size() >= 8) std::memcpy(&added, bytes.data(), 8);
    if (added == UINT64_MAX) return -EINVAL;
    if (added >= UINT64_MAX - value_) return -EAGAIN;
    value_ += added;
    ++write_count_;
    tell_watchers();
    return 8;
  }
  uint32_t events() override {
    return (value_ > 0 ? POLLIN : 0) | (value_ < UINT64_MAX - 1 ? POLLOUT : 0);
  }
  uint64_t edge_count(uint32_t wanted) override {
    return write_count_ + (wanted & POLLOUT ? read_count_ : 0);
  }

 private:
  bool tells_watchers() const override { return true; }

  const bool is_semaphore_;
  uint64_t value_;
  uint64_t read_count_ = 0;
  uint64_t write_count_ = 0;
};

// ---- Locks

const FileLock* conflicting_lock(const Inode& file, const FileLock& wanted) {
  for (const FileLock& held : file.locks) {
    if (held.excludes(wanted)) return &held;
  }
  return nullptr;
}

void unlock_range(Inode& file, const FileLock& range) {
  for (const FileLock& held : std::exchange(file.locks, {})) {
    if (held.owner != range.owner || held.is_flock != range.is_flock) {
      file.locks.push_back(held);
      continue;
    }
    if (held.begin < range.begin)
      file.locks.emplace_back(held).end = std::min(held.end, range.begin);
    if (held.end > range.end) file.locks.emplace_back(held).begin = std::max(held.begin, range.end);
  }
}

// Returns true if `holder` waits for a lock of `process`, perhaps by way of others.
bool waits_for(const Kernel& kernel, const void* holder, const Process& process, int steps_left) {
  if (holder == nullptr || holder == &process) return holder != nullptr;
  return steps_left > 0 && std::ranges::any_of(kernel.threads(), [&](const auto& thread) {
           return thread->process.get() == holder && thread->lock_holder &&
                  waits_for(kernel, thread->lock_holder(), process, steps_left - 1);
         });
}

int64_t take_lock(const Call& call, const FilePtr& file, const FileLock& lock, bool blocks) {
  // Linux finds deadlocks only among the locks of processes, and only up to this length.
  constexpr int kDeadlockStepsMax = 10;
  const auto holder = [=]() -> const void* {
    const FileLock* held = conflicting_lock(*file->inode, lock);
    return held == nullptr ? nullptr : held->owner;
  };
  if (blocks && lock.owner == &call.process) {
    require(!waits_for(call.kernel, holder(), call.process, kDeadlockStepsMax), EDEADLK);
    call.thread.lock_holder = holder;
  }
  return call.repeat(blocks, 0, [=] {
    if (holder() != nullptr) {
      if (file->inode->place == Inode::Place::kShared)
        call.kernel.scheduler.note_wait_for_shared_lock();
      return -EAGAIN;
    }
    unlock_range(*file->inode, lock);
    file->inode->locks.push_back(lock);
    return 0;
  });
}

int64_t sys_flock(const Call& call, int number, int operation) {
  const FilePtr& file = call.file(number);
  const int kind = operation & ~LOCK_NB;
  require(kind == LOCK_SH || kind == LOCK_EX || kind == LOCK_UN, EINVAL);
  if (!file->inode) return 0;
  const FileLock lock{file.get(), -1, true, kind == LOCK_EX, 0, INT64_MAX};
  unlock_range(*file->inode, lock);
  return kind == LOCK_UN ? 0 : take_lock(call, file, lock, kind == operation);
}

int64_t lock_range(const Call& call, int number, int command, Address address) {
  const auto file = call.file<PlainFile>(number, EBADF);
  auto asked = call.task.get<struct flock>(address);
  const uint64_t base = asked.l_whence == SEEK_CUR   ? file->offset
                        : asked.l_whence == SEEK_END ? file->inode->size
                                                     : 0;
  FileLock lock{&call.process, call.process.pid, false, asked.l_type == F_WRLCK, 0, 0};
  if (command >= F_OFD_GETLK) {
    lock.owner = static_cast<OpenFile*>(file.get());
    lock.pid = -1;
  }
  require(!__builtin_add_overflow(base, asked.l_start, &lock.begin), EOVERFLOW);
  if (asked.l_len == 0 || __builtin_add_overflow(lock.begin, asked.l_len, &lock.end))
    lock.end = INT64_MAX;
  if (lock.end < lock.begin) std::swap(lock.begin, lock.end);
  require(lock.begin >= 0, EINVAL);
  if (command == F_GETLK || command == F_OFD_GETLK) {
    asked.l_type = F_UNLCK;
    if (const FileLock* held = conflicting_lock(*file->inode, lock)) {
      asked.l_type = held->is_exclusive ? F_WRLCK : F_RDLCK;
      asked.l_whence = SEEK_SET;
      asked.l_start = held->begin;
      asked.l_len = held->end == INT64_MAX ? 0 : held->end - held->begin;
      asked.l_pid = held->pid;
    }
    return call.give(address, asked);
  }
  if (asked.l_type == F_UNLCK) {
    unlock_range(*file->inode, lock);
    return 0;
  }
  require(lock.is_exclusive ? file->can_write() : file->can_read(), EBADF);
  return take_lock(call, file, lock, command == F_SETLKW || command == F_OFD_SETLKW);
}

// ---- Descriptors

// A negative id is that of a group.
int set_owner(const Call& call, const FilePtr& file, int id) {
  require(id != INT32_MIN, EINVAL);
  call.kernel.async_io.set_owner(file, {id < 0 ? F_OWNER_PGRP : F_OWNER_PID, std::abs(id)});
  return 0;
}

int owner_id(const Call& call, const FilePtr& file) {
  const f_owner_ex owner = call.kernel.async_io.settings(file).owner;
  return owner.type == F_OWNER_PGRP ? -owner.pid : owner.pid;
}

int64_t sys_fcntl(const Call& call, int number, int command, uint64_t argument) {
  constexpr int kChangeable = O_APPEND | O_NONBLOCK | O_DIRECT | O_NOATIME;
  auto& [file, closes_on_exec] = call.process.descriptor(number);
  const int value = static_cast<int>(argument);
  switch (command) {
    case F_DUPFD:
    case F_DUPFD_CLOEXEC:
      return value < 0 ? -EINVAL : call.process.add(file, command != F_DUPFD, value);
    case F_GETFD: return closes_on_exec;
    case F_SETFD: closes_on_exec = value & FD_CLOEXEC; return 0;
    case F_GETFL: return file->flags;
    case F_SETFL:
      call.kernel.async_io.set_on(file, number, value & O_ASYNC);
      file->flags = (file->flags & ~kChangeable) | (value & kChangeable);
      return 0;
    case F_GETLK:
    case F_SETLK:
    case F_SETLKW:
    case F_OFD_GETLK:
    case F_OFD_SETLK:
    case F_OFD_SETLKW: return lock_range(call, number, command, argument);
    case F_SETPIPE_SZ:
    case F_GETPIPE_SZ: {
      Queue& queue = *call.file<PipeEnd>(number, EBADF)->queue;
      if (command == F_GETPIPE_SZ) return static_cast<int64_t>(queue.capacity);
      ++queue.writer_edges;
      return static_cast<int64_t>(queue.capacity =
                                      std::clamp<size_t>(argument, kPageBytes, 1 << 20));
    }
    case F_SETOWN: return set_owner(call, file, value);
    case F_GETOWN: return owner_id(call, file);
    case F_SETOWN_EX:
      call.kernel.async_io.set_owner(file, call.task.get<f_owner_ex>(argument));
      return 0;
    case F_GETOWN_EX: return call.give(argument, call.kernel.async_io.settings(file).owner);
    case F_SETSIG:
      require(argument <= 64, EINVAL);
      call.kernel.async_io.settings(file).signal = value;
      return 0;
    case F_GETSIG: return call.kernel.async_io.settings(file).signal;
    case F_SET_RW_HINT: return 0;
    default: call.kernel.lack(fmt::format("fcntl {}", command), EINVAL);
  }
}

int64_t sys_ioctl(const Call& call, int number, uint32_t request, Address argument) {
  auto& [file, closes_on_exec] = call.process.descriptor(number);
  switch (request) {
    case FIOCLEX:
    case FIONCLEX: closes_on_exec = request == FIOCLEX; return 0;
    case FIONBIO:
      file->flags = (file->flags & ~O_NONBLOCK) | (call.task.get<int>(argument) ? O_NONBLOCK : 0);
      return 0;
    case FIONREAD: return call.give(argument, static_cast<int>(file->readable_bytes()));
    case FIOASYNC:
      return call.kernel.async_io.set_on(file, number, call.task.get<int>(argument)) ? 0 : -ENOTTY;
    default: break;
  }
  if (file->type() == S_IFSOCK && (request == FIOSETOWN || request == SIOCSPGRP))
    return set_owner(call, file, call.task.get<int>(argument));
  if (file->type() == S_IFSOCK && (request == FIOGETOWN || request == SIOCGPGRP))
    return call.give(argument, owner_id(call, file));
  if (file->type() == S_IFSOCK && request == TIOCOUTQ) {
    return call.give(argument, static_cast<int>(static_cast<Socket&>(*file).unsent_bytes()));
  }
  if (const auto end = std::dynamic_pointer_cast<TerminalEnd>(file))
    return terminal_ioctl(call, end, request, argument);
  // The file system has no special features.
  if (file->type() != S_IFSOCK || _IOC_TYPE(request) == 'T') return -ENOTTY;
  if (const auto result = interface_ioctl(call.kernel, call.task, request, argument))
    return *result;
  if (request == SIOCETHTOOL) return call.kernel.refuse("ethtool", EOPNOTSUPP);
  call.kernel.lack(fmt::format("ioctl {:#x}", request), ENOTTY);
}

// With SO_LINGER, the last close() of a socket waits until its bytes are acknowledged.
int64_t sys_close(const Call& call, int number) {
  const auto socket = std::dynamic_pointer_cast<Socket>(call.file(number));
  call.process.close(number);
  if (!socket || socket.use_count() > 1 || socket->linger_seconds().value_or(0) == 0) return 0;
  // An acknowledgement does not wake the machine.
  const std::shared_ptr<Timer> alarm = call.kernel.make_timer();
  alarm->interval_ns = kSecondNs / 1000;
  alarm->next_ns = call.after_ns(alarm->interval_ns);
  const auto attempt = [socket, alarm] {
    return socket->family == AF_INET && socket->unsent_bytes() > 0 ? kWaits : 0;
  };
  return call.wait({.attempt = attempt,
                    .deadline_ns = call.after_ns(*socket->linger_seconds() * kSecondNs),
                    .signal_result = 0});
}

int sys_dup3(const Call& call, int from, int to, int flags) {
  const FilePtr file = call.file(from);
  require(from != to, EINVAL);
  require(static_cast<rlim_t>(to) < call.process.limit(RLIMIT_NOFILE).rlim_cur, EBADF);
  if (call.process.descriptors.contains(to)) call.process.close(to);
  return call.process.add(file, flags & O_CLOEXEC, to);
}

int sys_close_range(const Call& call, uint32_t first, uint32_t last, int flags) {
  constexpr int kOnlyOnExec = 4;
  require(first <= last, EINVAL);
  for (const auto& entry : std::map(call.process.descriptors)) {
    const int number = entry.first;
    if (std::cmp_less(number, first) || std::cmp_greater(number, last)) continue;
    call.process.descriptor(number).closes_on_exec = true;
    if ((flags & kOnlyOnExec) == 0) call.process.close(number);
  }
  return 0;
}

int64_t sys_pipe2(const Call& call, Address out, int flags) {
  if (flags & O_DIRECT) call.kernel.lack("pipes with O_DIRECT", EINVAL);
  const auto queue = std::make_shared<Queue>();
  const auto add = [&](int access) {
    return call.process.add(std::make_shared<PipeEnd>(queue, access | (flags & O_NONBLOCK)),
                            flags & O_CLOEXEC);
  };
  return call.give(out, std::array{add(O_RDONLY), add(O_WRONLY)});
}

}  // namespace

void add_descriptor_calls(CallTable& table) {
  table.add("close", sys_close);
  table.add("close_range", sys_close_range);
  table.add("dup",
            [](const Call& call, int from) { return call.process.add(call.file(from), false); });
  table.add("dup2", [](const Call& call, int from, int to) {
    return call.file(from) && from == to ? to : sys_dup3(call, from, to, 0);
  });
  table.add("dup3", sys_dup3);
  table.add("fcntl", sys_fcntl);
  table.add("flock", sys_flock);
  table.add("ioctl", sys_ioctl);
  table.add("pipe2", sys_pipe2);
  table.add("pipe", [](const Call& call, Address out) { return sys_pipe2(call, out, 0); });
  table.add("eventfd2", [](const Call& call, uint32_t value, int flags) {
    return call.process.add(std::make_shared<EventFile>(value, flags), flags & O_CLOEXEC);
  });
}

}  // namespace tally::sim::os
