// The directories of processes and threads in /proc.
#include "sim/programs/process/kernel/kernel.h"
#include "sim/programs/process/kernel/terminal.h"

namespace tally::sim::os {
namespace {

constexpr std::string_view kLackedOfProcess =
    " children clear_refs fdinfo map_files mem mountstats ns oom_adj oom_score oom_score_adj "
    "pagemap personality sched schedstat smaps smaps_rollup stack syscall wchan ";

// `format` gets the number of each mount, that of its device, its path, rights, type and source.
std::string mounts_text(const Kernel& kernel, std::string_view format) {
  std::string text;
  int count = 0;
  const auto add = [&](Inode::Place place, std::string_view path, const char* type,
                       const char* source) {
    text += fmt::format(fmt::runtime(format), ++count, static_cast<int>(place), path,
                        place == Inode::Place::kReadOnly ? "ro" : "rw", type, source);
  };
  add(kernel.files.root()->place, "/", "ext4", "/dev/root");
  for (const auto& [path, top] : kernel.files.volumes())
    add(Inode::Place::kDisk, path, "ext4", "/dev/sda");
  if (!kernel.options.image) add(Inode::Place::kMemory, "/tmp", "tmpfs", "tmpfs");
  return text;
}
constexpr std::string_view kMounts = "{5} {2} {4} {3} 0 0\n";
constexpr std::string_view kMountInfo = "{0} 1 0:{1} / {2} {3} - {4} {5} {3}\n";

std::string ids_text(const Ids& ids) {
  return fmt::format("{0}\t{1}\t{2}\t{1}", ids.real, ids.effective, ids.saved);
}

std::vector<const Thread*> threads_of(const Kernel& kernel, int pid) {
  std::vector<const Thread*> found;
  for (const auto& thread : kernel.threads()) {
    if (thread->task && thread->process->pid == pid) found.push_back(thread.get());
  }
  return found;
}

std::string limits_text(const Process& process) {
  constexpr std::pair<const char*, const char*> kLimits[] = {
      {"cpu time", "seconds"},    {"file size", "bytes"},      {"data size", "bytes"},
      {"stack size", "bytes"},    {"core file size", "bytes"}, {"resident set", "bytes"},
      {"processes", "processes"}, {"open files", "files"},     {"locked memory", "bytes"},
      {"address space", "bytes"}, {"file locks", "locks"},     {"pending signals", "signals"},
      {"msgqueue size", "bytes"}, {"nice priority", ""},       {"realtime priority", ""},
      {"realtime timeout", "us"}};
  const auto shown = [](rlim_t value) {
    return value == RLIM_INFINITY ? "unlimited" : std::to_string(value);
  };
  std::string text =
      fmt::format("{:26}{:21}{:21}{:10}\n", "Limit", "Soft Limit", "Hard Limit", "Units");
  int resource = 0;
  for (const auto& [name, unit] : kLimits) {
    const rlimit limit = process.limit(resource++);
    text += fmt::format("Max {:21} {:20} {:20} {:10}\n", name, shown(limit.rlim_cur),
                        shown(limit.rlim_max), unit);
  }
  return text;
}

std::string_view proc_state(const Process& process, const Thread* thread) {
  if (thread == nullptr) return "Z (zombie)";
  if (process.is_stopped) return "T (stopped)";
  return thread->wait ? "S (sleeping)" : "R (running)";
}

void fill_descriptor_directory(Kernel& kernel, const InodePtr& list, int pid) {
  list->entries.clear();
  if (kernel.find_process(pid) == nullptr) return;
  for (const auto& [number, descriptor] : kernel.find_process(pid)->descriptors) {
    const FilePtr& file = descriptor.file;
    const InodePtr link = kernel.files.add(list, std::to_string(number), S_IFLNK | 0700);
    link->target = file->inode
                       ? file->inode->path()
                       : fmt::format("{}:[{}]", file->type() == S_IFSOCK ? "socket" : "pipe",
                                     kernel.inode_number(*file));
    link->open = [weak = std::weak_ptr(file)](int) {
      require(!weak.expired(), ENOENT);
      return weak.lock();
    };
  }
}

// Runs before each lookup in /proc/PID, where `tid` is 0, and in /proc/PID/task/TID.
void fill_process_directory(Kernel& kernel, const InodePtr& directory, int pid, int tid,
                            std::string_view sought) {
  FileTree& files = kernel.files;
  directory->entries.clear();
  directory->lacked_names = kLackedOfProcess;
  if (kernel.find_process(pid) == nullptr) return;
  const Process& process = *kernel.find_process(pid);
  const std::vector<const Thread*> threads = threads_of(kernel, pid);
  const Thread* shown = tid != 0 || threads.empty() ? kernel.find_thread(tid) : threads.front();
  const std::string title =
      shown != nullptr ? shown->name : process.program.substr(process.program.rfind('/') + 1, 15);
  const std::string_view state = proc_state(process, shown);
  const int id = tid != 0 ? tid : pid;
  const auto add = [&](const char* name, std::string_view text) {
    files.add(directory, name, S_IFREG | 0444)->text = [copy = std::string(text)] { return copy; };
  };
  const auto add_with_sizes = [&](const char* name, std::string text) {
    files.add(directory, name, S_IFREG | 0444)->text =
        made_up_text(kernel, kUseOfMemory, std::move(text));
  };
  const auto add_list = [&](const char* name, const std::vector<std::string>& texts) {
    std::string all;
    for (const std::string& text : texts) all += text + '\0';
    add(name, shown != nullptr ? all : "");
  };
  const std::shared_ptr<Terminal> terminal = controlling_terminal(process);
  add_with_sizes(
      "stat",
      fmt::format("{} ({}) {} {} {} {} {} {} 0 0 0 0 0 {} 0 0 0 20 0 {} 0 0 67108864 4096 0 0 0 {} "
                  "0 0 0 0 0 0 0 0 0 17 0 0 0 0 0 0 0 0 0 0 0 0 0 0\n",
                  id, title, state[0], kernel.parent_id(process), process.group, process.session,
                  terminal ? terminal->slave_inode->device : 0,
                  terminal ? terminal->foreground : -1, process.cpu_ns / 10'000'000, threads.size(),
                  process.stack_address));
  if (sought == "stat") return;  // Redis reads it ten times a second
  add_list("cmdline", process.arguments);
  add_list("environ", process.environment);
  add("comm", title + "\n");
  add("auxv", process.auxiliary_vector);
  add("cgroup", "0::/\n");
  add("mounts", mounts_text(kernel, kMounts));
  add("mountinfo", mounts_text(kernel, kMountInfo));
  add("limits", limits_text(process));
  add("io",
      fmt::format("rchar: {}\nwchar: {}\nsyscr: {}\nsyscw: {}\nread_bytes: 0\nwrite_bytes: 0\n"
                  "cancelled_write_bytes: 0\n",
                  process.reads.bytes, process.writes.bytes, process.reads.count,
                  process.writes.count));
  add_with_sizes("statm", "16384 4096 0 0 0 0 0\n");
  add_with_sizes("status",
                 fmt::format("Name:\t{0}\nState:\t{6}\nTgid:\t{1}\nPid:\t{7}\nPPid:\t{2}\n"
                             "TracerPid:\t0\nUid:\t{3}\nGid:\t{5}\n"
                             "VmSize:\t65536 kB\nVmRSS:\t16384 kB\nThreads:\t{4}\n",
                             title, pid, kernel.parent_id(process), ids_text(process.user.uid),
                             threads.size(), ids_text(process.user.gid), state, id));
  if (shown == nullptr) return;
  files.add(directory, "maps", S_IFREG | 0444)->text = [&kernel, pid] {
    const std::vector<const Thread*> now = threads_of(kernel, pid);
    return now.empty() ? "" : maps_text(kernel, *now.front()->task);
  };
  files.add(directory, "net", S_IFLNK | 0777)->target = "/proc/net";
  files.add(directory, "exe", S_IFLNK | 0777)->target = process.program;
  files.add(directory, "cwd", S_IFLNK | 0777)->target = process.directory->path();
  files.add(directory, "root", S_IFLNK | 0777)->target = "/";
  files.add(directory, "fd", S_IFDIR | 0500)->refresh = [&kernel, pid](const InodePtr& list,
                                                                       std::string_view) {
    fill_descriptor_directory(kernel, list, pid);
  };
  if (tid != 0) return;
  files.add(directory, "task", S_IFDIR | 0555)->refresh = [&kernel, pid](const InodePtr& list,
                                                                         std::string_view) {
    list->entries.clear();
    for (const Thread* thread : threads_of(kernel, pid)) {
      kernel.files.add(list, std::to_string(thread->tid), S_IFDIR | 0555)->refresh =
          [&kernel, pid, own = thread->tid](const InodePtr& one, std::string_view name) {
            fill_process_directory(kernel, one, pid, own, name);
          };
    }
  };
}

}  // namespace

void refresh_proc(Kernel& kernel, const InodePtr& proc) {
  std::erase_if(proc->entries, [](const auto& entry) { return entry.second->refresh != nullptr; });
  for (const auto& entry : kernel.processes()) {
    const int pid = entry.first;
    const InodePtr own = kernel.files.add(proc, std::to_string(pid), S_IFDIR | 0555);
    own->pid = pid;
    own->refresh = [&kernel, pid](const InodePtr& directory, std::string_view sought) {
      fill_process_directory(kernel, directory, pid, 0, sought);
    };
  }
  // Containers log to /proc/1/fd/1.
  if (kernel.options.image && kernel.find_process(kInitPid) == nullptr)
    kernel.files.add(kernel.files.add(proc, "1", S_IFDIR | 0555), "fd", S_IFLNK | 0777)->target =
        fmt::format("../{}/fd", kernel.program.first_pid);
  if (kernel.current == nullptr) return;
  kernel.files.add(proc, "self", S_IFLNK | 0777)->target =
      std::to_string(kernel.current->process->pid);
  kernel.files.add(proc, "thread-self", S_IFLNK | 0777)->target =
      fmt::format("{}/task/{}", kernel.current->process->pid, kernel.current->tid);
}

}  // namespace tally::sim::os
