#include "sim/programs/process/kernel/async_io.h"

#include "sim/programs/process/files/inotify.h"
#include "sim/programs/process/kernel/kernel.h"
#include "sim/programs/process/kernel/terminal.h"

namespace tally::sim::os {
namespace {

bool can_signal(const OpenFile& file) {
  return file.type() == S_IFSOCK || file.type() == S_IFIFO ||
         dynamic_cast<const TerminalEnd*>(&file) != nullptr ||
         dynamic_cast<const Inotify*>(&file) != nullptr;
}

}  // namespace

AsyncIo::Entry& AsyncIo::entry(const FilePtr& file) {
  const auto found =
      std::ranges::find(entries_, file, [](const Entry& one) { return one.file.lock(); });
  return found != entries_.end() ? *found : entries_.emplace_back(Entry{file});
}

bool AsyncIo::set_on(const FilePtr& file, int descriptor, bool is_on) {
  if (is_on == ((file->flags & O_ASYNC) != 0)) return true;
  if (!can_signal(*file)) return false;
  file->flags ^= O_ASYNC;
  Entry& own = entry(file);
  own.descriptor = descriptor;
  own.events = file->events();
  own.edge_count = file->edge_count(POLLIN);
  return true;
}

void AsyncIo::set_owner(const FilePtr& file, f_owner_ex owner) {
  require(owner.type == F_OWNER_TID || owner.type == F_OWNER_PID || owner.type == F_OWNER_PGRP,
          EINVAL);
  const auto is_it = [&](const auto& one) {
    return one.first == owner.pid || one.second->group == owner.pid;
  };
  require(owner.pid == 0 || kernel_.find_thread(owner.pid) != nullptr ||
              std::ranges::any_of(kernel_.processes(), is_it),
          ESRCH);
  settings(file).owner = owner;
}

void AsyncIo::send_signals() {
  std::erase_if(entries_, [](const Entry& one) { return one.file.expired(); });
  for (Entry& one : entries_) {
    const FilePtr file = one.file.lock();
    if ((file->flags & O_ASYNC) == 0) continue;
    const uint32_t events = file->events();
    const uint64_t edge_count = file->edge_count(POLLIN);
    uint32_t news = events & ~std::exchange(one.events, events) & POLLOUT;
    if (std::exchange(one.edge_count, edge_count) != edge_count)
      news |= events & (POLLIN | POLLHUP | POLLERR);
    if (news != 0) send(one, news);
  }
}

void AsyncIo::send(const Entry& entry, uint32_t events) {
  const auto& [owner, signal] = entry.settings;
  siginfo_t info = signal_info(signal != 0 ? signal : SIGIO, SI_KERNEL, 0);
  if (signal != 0) {
    const bool is_output = events == POLLOUT;
    info.si_code = is_output ? POLL_OUT : POLL_IN;
    info.si_band = is_output ? POLLOUT | POLLWRNORM | POLLWRBAND : POLLIN | POLLRDNORM;
    info.si_fd = entry.descriptor;
  }
  if (owner.type == F_OWNER_TID) {
    if (Thread* thread = kernel_.find_thread(owner.pid))
      queue_signal(kernel_, *thread->process, thread, info);
    return;
  }
  for (const auto& [pid, process] : kernel_.processes()) {
    if (owner.pid == (owner.type == F_OWNER_PID ? pid : process->group))
      queue_signal(kernel_, *process, nullptr, info);
  }
}

}  // namespace tally::sim::os
