// Copies all machines for a fork of the simulator. fork() itself copies our objects. What remains
// are the real tasks, and the files in memory.
//
// The parent makes one task of each address space fork, and lets go of the copy. The child attaches
// to it, adds the other threads, and gives it its own copy of each file that it has mapped.
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cstdio>
#include <cstring>

#include "core/cli/allowance.h"
#include "sim/programs/process/kernel/kernel.h"
#include "sim/programs/process/machine.h"
#include "sim/programs/process/tracer/tasks.h"

namespace tally::sim {
namespace os {
namespace {

// The threads that share one memory.
struct Space {
  Kernel* kernel = nullptr;
  std::vector<Tracee*> tasks{};
  std::vector<std::string> vector_states{};
  std::vector<Mapping> mappings{};
  uint64_t resident_bytes = 0;
  pid_t parked = 0;
};

std::vector<Space> find_spaces() {
  std::vector<Space> spaces;
  for (Kernel* kernel : all_kernels()) {
    std::map<uint64_t, size_t> positions;
    for (const auto& thread : kernel->threads()) {
      if (!thread->task) continue;
      const auto [found, is_new] = positions.try_emplace(thread->process->memory_id, spaces.size());
      if (is_new) {
        spaces.push_back({.kernel = kernel,
                          .mappings = thread->task->real_mappings(/*with_flags=*/true),
                          .resident_bytes = thread->task->resident_bytes()});
      }
      spaces[found->second].tasks.push_back(thread->task.get());
      spaces[found->second].vector_states.push_back(thread->task->vector_state());
    }
  }
  return spaces;
}

// A copy can come to need as much memory as its original, and it must not take the last.
void check_room_for_copy(const std::vector<Space>& spaces) {
  uint64_t needed_bytes = 0;
  for (const Space& space : spaces) needed_bytes += 2 * space.resident_bytes;
  if (free_memory_bytes() < needed_bytes)
    throw Breakdown{"this computer has too little free memory"};
}

bool has_flag(const Mapping& mapping, std::string_view flag) {
  return mapping.flags.find(fmt::format(" {} ", flag)) != std::string::npos;
}

// A program can keep memory from its children, but our copy needs it.
void set_fork_advice(const Space& space, bool is_on) {
  const auto advise = [&](const Mapping& mapping, uint64_t advice) {
    space.tasks[0]->inject(SYS_madvise, {mapping.begin, mapping.end - mapping.begin, advice});
  };
  for (const Mapping& mapping : space.mappings) {
    if (has_flag(mapping, "dc")) advise(mapping, is_on ? MADV_DONTFORK : MADV_DOFORK);
    if (has_flag(mapping, "wf")) advise(mapping, is_on ? MADV_WIPEONFORK : MADV_KEEPONFORK);
  }
}

void map_again(Tracee& task, const Mapping& mapping, const RealFd& file) {
  const uint64_t size = mapping.end - mapping.begin;
  uint64_t protection = 0;
  if (mapping.permissions[0] == 'r') protection |= PROT_READ;
  if (mapping.permissions[1] == 'w') protection |= PROT_WRITE;
  if (mapping.permissions[2] == 'x') protection |= PROT_EXEC;
  std::map<uint64_t, std::string> changed;
  if (!mapping.is_shared()) {
    task.inject(SYS_mprotect, {mapping.begin, size, PROT_READ});
    for (const uint64_t at : task.changed_pages(mapping)) changed[at] = task.read(at, kPageBytes);
  }
  const uint64_t first_protection = changed.empty() ? protection : PROT_READ | PROT_WRITE;
  const uint64_t how = MAP_FIXED | MAP_NORESERVE | (mapping.is_shared() ? MAP_SHARED : MAP_PRIVATE);
  file.make_own();
  const int64_t result = task.map(file, mapping.is_shared() && has_flag(mapping, "mw"),
                                  {mapping.begin, size, first_protection, how, 0, mapping.offset});
  if (result < 0) throw Errno{static_cast<int>(-result)};
  for (const auto& [at, page] : changed) task.write(at, page);
  if (!changed.empty()) task.inject(SYS_mprotect, {mapping.begin, size, protection});
}

void take_over(const Space& space) {
  Tracee& first = *space.tasks[0];
  first.take_over(space.parked);
  for (const Mapping& mapping : space.mappings) {
    if (const MappedFile* file = space.kernel->mapped_files.find(mapping))
      map_again(first, mapping, *file->data);
  }
  set_fork_advice(space, true);
  for (size_t i = 0; i < space.tasks.size(); ++i) {
    if (i > 0) space.tasks[i]->take_over_beside(first);
    space.tasks[i]->set_vector_state(space.vector_states[i]);
  }
  space.kernel->memory_limit.inherit(space.resident_bytes);
}

void take_over(const std::vector<Space>& spaces) {
  RealFd::borrow_all();
  for (const Space& space : spaces) take_over(space);
  for (Kernel* kernel : all_kernels()) {
    kernel->map_clock();
    kernel->mapped_files.renumber();
  }
}

std::string problem_of(const std::function<void()>& work) {
  try {
    work();
    return {};
  } catch (const Breakdown& failure) {
    return failure.text;
  } catch (const Errno& error) {
    return fmt::format("the memory of a program cannot be copied: {}", std::strerror(error.value));
  }
}

// Returns as fork() does, but in the parent only when the child has the copies, or has given up.
pid_t fork_for(const std::vector<Space>& spaces, std::string& problem) {
  int ends[2];
  must(pipe2(ends, O_CLOEXEC), "make a pipe");
  const RealFd from_child(ends[0]);
  RealFd to_parent(ends[1]);
  const auto pid = static_cast<pid_t>(must(fork_without_machines(), "start a process"));
  if (pid == 0) {
    problem = problem_of([&] { take_over(spaces); });
    if (write(to_parent.get(), problem.c_str(), problem.size() + 1) < 0 || !problem.empty())
      _exit(1);
    return 0;
  }
  to_parent = RealFd();
  char text[512] = "the copy of the simulator has died";
  while (read(from_child.get(), text, sizeof text - 1) < 0 && errno == EINTR) {
  }
  problem = text;
  if (!problem.empty()) waitpid(pid, nullptr, 0);
  return problem.empty() ? pid : -1;
}

}  // namespace
}  // namespace os

int fork_without_machines() {
  static_cast<void>(std::fflush(nullptr));
  const pid_t parent = getpid();
  const pid_t pid = fork();
  if (pid != 0) return pid;
  if (prctl(PR_SET_PDEATHSIG, SIGKILL) != 0 || getppid() != parent) _exit(1);
  os::forget_tasks();
  return 0;
}

int fork_with_machines(std::string& problem) {
  std::vector<os::Space> spaces;
  pid_t pid = -1;
  std::string childs_problem;
  static bool has_forked = false;
  const bool is_first_fork = !std::exchange(has_forked, true);
  problem = os::problem_of([&] {
    // Each child would otherwise read and hash these files anew.
    for (const os::Kernel* kernel : os::all_kernels()) {
      kernel->files.inputs();
      if (!is_first_fork) kernel->holds.read_ahead();  // a lone copy may need none
    }
    spaces = os::find_spaces();
    os::check_room_for_copy(spaces);
    for (os::Space& space : spaces) {
      os::set_fork_advice(space, false);
      space.parked = space.tasks[0]->park_copy();
      os::set_fork_advice(space, true);
    }
    pid = os::fork_for(spaces, childs_problem);
  });
  problem += childs_problem;
  for (const os::Space& space : spaces) {
    if (pid < 0 && space.parked != 0) kill(space.parked, SIGKILL);
  }
  return pid;
}

}  // namespace tally::sim
