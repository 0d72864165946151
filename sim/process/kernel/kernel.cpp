#include "sim/process/kernel/kernel.h"

#include <sys/mman.h>

#include <algorithm>

#include "core/check.h"
#include "sim/process/sockets/socket.h"

namespace tally::sim::os {

Kernel::Kernel(MachineOptions given, CallHandlers handlers)
    : SocketLayer(std::move(given)),
      calls(handlers),
      clock_file(std::make_shared<RealFd>(RealFd::in_memory())) {
  // Each simulated file takes a descriptor of the simulator.
  rlimit descriptors{};
  getrlimit(RLIMIT_NOFILE, &descriptors);
  descriptors.rlim_cur = std::min<rlim_t>(descriptors.rlim_max, 1 << 20);
  setrlimit(RLIMIT_NOFILE, &descriptors);

  clock_file->write(0, std::string(kPageBytes, '\0'));
  map_clock();
  sockets = std::make_shared<Sockets>(*this);
  all_kernels().push_back(this);
}

Kernel::~Kernel() {
  options.on_line = nullptr;  // its owner may be half destroyed
  options.on_sdk_line = nullptr;
  commands.clear();
  end_all();
  munmap(clock, kPageBytes);
  std::erase(all_kernels(), this);
}

std::vector<Kernel*>& all_kernels() {
  static std::vector<Kernel*> all;
  return all;
}

void Kernel::map_clock() {
  clock_file->make_own();
  void* page = mmap(clock, kPageBytes, PROT_READ | PROT_WRITE,
                    MAP_SHARED | (clock != nullptr ? MAP_FIXED : 0), clock_file->get(), 0);
  must(reinterpret_cast<long>(page), "map its clock");
  clock = static_cast<ClockPage*>(page);
}

std::string Kernel::host_name() const {
  if (options.container) return options.container->host_name;
  return options.number < options.host_names.size()
             ? options.host_names[options.number].substr(
                   0, options.host_names[options.number].find(' '))
             : "localhost";
}

void Kernel::set_uptime(int64_t seconds) {
  CHECK(processes.empty());
  const int64_t shift_ns = (seconds - now_ns() / kSecondNs) * kSecondNs;
  origin_ns += shift_ns;
  clock->monotonic_ns += shift_ns;
  clock->wall_offset_ns -= shift_ns;
  for (auto& entry : first_refusals) entry.second.ns += shift_ns;
}

void Kernel::power_on(int64_t uptime_s) {
  forget_shared_segments();
  sockets->lose_power();
  set_uptime(uptime_s);
}

Caller Kernel::caller() const {
  CHECK(current != nullptr);
  const Process& process = *current->process;
  // One file can be several programs: Debian's redis-server is a link to redis-check-rdb.
  const std::string& program = process.arguments.empty() ? process.program : process.arguments[0];
  return {process.pid, process.user, process.directory, process.umask, program};
}

void Kernel::add_system_files() { os::add_system_files(*this); }

MappedFile* Kernel::note_mapping(const std::shared_ptr<RealFd>& data, const std::string& name) {
  if (!data->is_in_memory()) return nullptr;
  // munmap() does not reach the kernel, so we look from time to time which files are still mapped.
  if (mapped_files.size() > 2 * mapped_count_after_cleaning + 16) {
    std::set<uint64_t> seen_memories;
    std::set<uint64_t> numbers;
    for (const auto& thread : threads) {
      if (!thread->task || !seen_memories.insert(thread->process->memory_id).second) continue;
      for (const Mapping& mapping : thread->task->mappings()) numbers.insert(mapping.inode);
    }
    std::erase_if(mapped_files, [&](const auto& entry) {
      return !numbers.contains(entry.first) && entry.second.data.use_count() == 1;
    });
    mapped_count_after_cleaning = mapped_files.size();
  }
  data->make_own();
  return &mapped_files.try_emplace(data->inode_number(), MappedFile{data, name}).first->second;
}

const MappedFile* Kernel::file_of(const Mapping& mapping) const {
  const auto found = mapped_files.find(mapping.inode);
  return found == mapped_files.end() || !mapping.name.starts_with("/memfd:") ? nullptr
                                                                             : &found->second;
}

uint64_t Kernel::inode_number(OpenFile& file) {
  if (file.own_number == 0) file.own_number = ++own_number_count;
  return file.own_number;
}

uint64_t Kernel::file_size_max(uint64_t needed) {
  CHECK(current != nullptr);
  Process& process = *current->process;
  const uint64_t most = process.limit(RLIMIT_FSIZE).rlim_cur;
  if (needed <= most) return most;
  queue_signal(*this, process, current, signal_info(SIGXFSZ, SI_USER, process));
  throw Errno{EFBIG};
}

std::shared_ptr<Timer> Kernel::make_timer() {
  std::erase_if(timers, [](const auto& timer) { return timer.expired(); });
  auto timer = std::make_shared<Timer>();
  timers.push_back(timer);
  return timer;
}

int Kernel::refuse(const std::string& what, int error) {
  const int command = current != nullptr ? current->process->command : 0;
  refusals[what] = std::max(refusals[what], ++refusals_by_command[{command, what}]);
  if (command == 0) refusal_errors[what] = error;
  first_refusals.try_emplace(what, Moment{call_count, now_ns(), disk_trouble_count});
  return -error;
}

namespace {

bool is_recent(const Kernel& kernel, const Kernel::Moment& when) {
  return kernel.call_count <= when.call_count + 1000 &&
         kernel.now_ns() <= when.ns + kSecondNs / 10 &&
         kernel.disk_trouble_count <= when.disk_trouble_count;
}

}  // namespace

void Kernel::forget_recent_refusals() {
  std::erase_if(first_refusals, [&](const auto& one) { return is_recent(*this, one.second); });
}

bool Kernel::does_without(const std::string& what) const {
  const auto first = first_refusals.find(what);
  return first != first_refusals.end() && !is_recent(*this, first->second) &&
         refusal_errors.contains(what) && !lacks.contains(what);
}

void Kernel::blame_recent_refusals() {
  for (const auto& [what, when] : first_refusals) {
    if (!is_recent(*this, when)) continue;
    ++lacks[what];
    remark("the program fails just after it has found that the simulator lacks " + what);
  }
}

}  // namespace tally::sim::os
