// The beginning and the end of processes and threads, and their descriptors.
#include <sys/wait.h>

#include "core/check.h"
#include "sim/programs/process/kernel/kernel.h"
#include "sim/programs/process/kernel/terminal.h"
#include "sim/programs/process/tracer/address_space.h"

namespace tally::sim::os {

Descriptor& Process::descriptor(int number) {
  const auto found = descriptors.find(number);
  require(found != descriptors.end(), EBADF);
  return found->second;
}

int Process::add(FilePtr file, bool closes_on_exec, int least) {
  // Without gaps, there is no need to walk over thousands of descriptors.
  const auto count = static_cast<int>(descriptors.size());
  if (count > least && descriptors.rbegin()->first == count - 1) least = count;
  int number = least;
  for (auto at = descriptors.find(least); at != descriptors.end() && at->first == number; ++at) {
    ++number;
  }
  require(static_cast<rlim_t>(number) < limit(RLIMIT_NOFILE).rlim_cur, EMFILE);
  CHECK(file && !descriptors.contains(number));
  descriptors[number] = {std::move(file), closes_on_exec};
  return number;
}

void Process::close(int number) {
  // POSIX: closing any descriptor of a file ends all locks that the process has on it.
  if (const InodePtr& inode = descriptor(number).file->inode) {
    std::erase_if(inode->locks, [&](const FileLock& lock) { return lock.owner == this; });
  }
  descriptors.erase(number);
}

rlimit Process::limit(int resource) const {
  if (const auto set = limits.find(resource); set != limits.end()) return set->second;
  switch (resource) {
    case RLIMIT_NOFILE: return {16384, 65536};
    case RLIMIT_STACK: return {kUsualStackBytes, RLIM_INFINITY};
    case RLIMIT_CORE: return {0, RLIM_INFINITY};
    default: return {RLIM_INFINITY, RLIM_INFINITY};
  }
}

void Kernel::number_anew() {
  remove_ended_threads();
  CHECK(processes_.empty() && threads_.empty());
  last_id_ = kFirstPid - 1;
  holds.note_new_ids();
}

std::shared_ptr<Process> Kernel::add_process(const Heritage& heritage, bool is_init) {
  auto process = std::make_shared<Process>();
  static_cast<Heritage&>(*process) = heritage;
  process->pid = new_id();
  if (is_init) process->pid = kInitPid;
  CHECK(!processes_.contains(process->pid));
  process->began_ns = now_ns();
  process->memory_id = new_memory_id();
  return processes_[process->pid] = process;
}

int Kernel::parent_id(const Process& process) const {
  const bool is_from_outside = options.container && !options.container->has_init;
  return process.parent != kNoParent || is_from_outside ? process.parent : kInitPid;
}

Thread& Kernel::add_thread(std::shared_ptr<Process> process, std::unique_ptr<Tracee> task,
                           int tid) {
  CHECK(task && !process->exit_status && (tid == last_id_ || tid == kInitPid));
  Thread& thread = *threads_.emplace_back(std::make_shared<Thread>());
  thread.first_tid = last_id_;
  thread.tid = tid;
  thread.process = std::move(process);
  thread.task = std::move(task);
  queues.note_change(thread);
  return thread;
}

Process* Kernel::find_process(int pid) const {
  const auto found = processes_.find(pid);
  return found == processes_.end() ? nullptr : found->second.get();
}

Owner Kernel::owner_of(int pid) const {
  if (const Process* process = find_process(pid)) return process->user.owner();
  return options.image ? options.image->account.ids : User().owner();
}

Thread* Kernel::find_thread(int tid) const {
  const auto likely = std::ranges::lower_bound(threads_, tid, {}, &Thread::first_tid);
  if (likely != threads_.end() && (*likely)->task && (*likely)->tid == tid) return likely->get();
  for (const auto& thread : threads_) {
    if (thread->task && thread->tid == tid) return thread.get();
  }
  return nullptr;
}

Thread* Kernel::last_thread_of(const Process& process) const {
  Thread* found = nullptr;
  for (const auto& thread : threads_) {
    if (thread->task && thread->process.get() == &process &&
        (found == nullptr || thread->tid == scheduler.last_tid()))
      found = thread.get();
  }
  return found;
}

void Kernel::end_thread(Thread& thread) {
  if (!thread.task) return;
  queues.end_wait(thread);
  if (breakdown.text.empty()) calls.release_futexes(*this, thread);
  thread.task.reset();
  queues.remove(thread);
  holds.forget(thread);
  ended_tids_.push_back(thread.first_tid);
}

void Kernel::remove_ended_threads() {
  if (ended_tids_.empty()) return;
  const auto first =
      std::ranges::lower_bound(threads_, std::ranges::min(ended_tids_), {}, &Thread::first_tid);
  const auto has_ended = [](const auto& thread) { return !thread->task; };
  const auto end = ended_tids_.size() == 1 ? first + 1 : threads_.end();
  threads_.erase(std::remove_if(first, end, has_ended), end);
  ended_tids_.clear();
}

void Kernel::end_process(Process& process, int status, int own_signal) {
  CHECK(!process.exit_status);
  const ProgramExit how{WEXITSTATUS(status), WTERMSIG(status), process.is_out_of_memory};
  const bool ends_all = process.pid == program.first_pid &&
                        (status != 0 || policies().ends_with_first_process || options.container);
  if (options.on_death) {
    const Thread* last = last_thread_of(process);
    const auto stays = [&](const auto& one) {
      return one.first != process.pid && one.second->command == 0 && !one.second->exit_status;
    };
    options.on_death(
        with_deeds(*this, process,
                   {process.pid, last != nullptr ? last->tid : 0, own_signal, process.command != 0,
                    process.program.substr(process.program.rfind('/') + 1), process.parent, how,
                    ends_all || std::ranges::none_of(processes_, stays)}));
  }
  for (const auto& thread : threads_) {
    if (thread->process.get() == &process) end_thread(*thread);
    if (!thread->task || thread->tracer != process.pid) continue;
    thread->tracer = 0;
    queues.note_change(*thread);
  }
  give_up_control(process);
  while (!process.descriptors.empty()) process.close(process.descriptors.begin()->first);
  process.timers.clear();
  process.aio_contexts.clear();
  process.exit_status = status;
  Process* adopter = find_process(process.parent);
  while (adopter != nullptr && !adopter->adopts_orphans) adopter = find_process(adopter->parent);
  if (adopter == nullptr && process.pid != kInitPid) adopter = find_process(kInitPid);
  for (const auto& [pid, child] : processes_) {
    if (child->parent != process.pid) continue;
    child->parent = adopter != nullptr ? adopter->pid : kNoParent;
    if (adopter != nullptr && child->exit_status)
      queue_signal(*this, *adopter, nullptr, signal_info(SIGCHLD, CLD_EXITED, *child));
    queue_signal(*this, *child, nullptr, signal_info(child->parent_death_signal, SI_USER, 0));
    if (process.parent == kNoParent && process.command == 0) {
      queue_signal(*this, *child, nullptr, signal_info(program.stop_signal, SI_USER, 1));
    }
  }
  if (Process* parent = find_process(process.parent)) {
    siginfo_t info =
        signal_info(process.exit_signal, how.signal == 0 ? CLD_EXITED : CLD_KILLED, process);
    info.si_status = how.code | how.signal;
    queue_signal(*this, *parent, nullptr, info);
    const SignalAction& action = parent->actions[SIGCHLD];
    const bool waits = !action.is_ignored() && (action.flags & SA_NOCLDWAIT) == 0;
    if (!waits && process.exit_signal == SIGCHLD) process.parent = kNoParent;
  }
  std::erase_if(processes_, [](const auto& entry) {
    return entry.second->parent == kNoParent && entry.second->exit_status;
  });
  if (const auto command = commands.find(process.command); command != commands.end()) {
    if (process.pid != command->second.first_pid) return;
    command->second.exit = how;
    if (status != 0 || !command->second.leaves_children || !has_program())
      return end_all(command->first);
    for (const auto& [pid, left] : processes_) {
      if (left->command == command->first) left->command = 0;
    }
    return;
  }
  if (ends_all) end_all();
  if (process.pid == program.first_pid && has_program()) {
    const auto left =
        std::ranges::find(processes_, 0, [](const auto& one) { return one.second->command; });
    remark(fmt::format("its first process exits with 0, and {} runs on", left->second->program));
  }
  if (has_program()) return;
  program.exit = how;
  // A shell or a JVM reports the signal as an exit code.
  const bool is_stopped = program.stop_signal != 0 && (how.signal == program.stop_signal ||
                                                       how.code == 128 + program.stop_signal);
  if (status != 0 && !is_stopped) refusals.blame_recent();
}

void Kernel::reap(int pid) {
  const auto taken = processes_.extract(pid);
  CHECK(taken && taken.mapped()->exit_status);
}

bool Kernel::has_program() const {
  return std::ranges::any_of(processes_, [](const auto& one) { return one.second->command == 0; });
}

void Kernel::end_all(std::optional<int> command) {
  const auto is_meant = [&](int number) { return command.value_or(number) == number; };
  for (const auto& thread : threads_) {
    if (is_meant(thread->process->command)) queues.end_wait(*thread);
  }
  for (const auto& thread : threads_) {
    if (is_meant(thread->process->command)) end_thread(*thread);
  }
  for (const auto& [pid, process] : std::map(processes_)) {
    if (!is_meant(process->command)) continue;
    if (options.on_killed && process->command == 0 && !process->exit_status)
      options.on_killed(deeds_of(*this, *process));
    processes_.erase(pid);
    while (!process->descriptors.empty()) process->close(process->descriptors.begin()->first);
    process->timers.clear();
    process->aio_contexts.clear();
    process->directory.reset();
  }
  for (auto& [number, one] : commands) {
    if (is_meant(number) && !one.exit) one.exit = ProgramExit{.signal = SIGKILL};
  }
  if (!command) scheduler.cancel_stall();
}

}  // namespace tally::sim::os
