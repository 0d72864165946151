#include "sim/programs/process/kernel/kernel.h"

#include <sys/mman.h>

#include <algorithm>

#include "core/check.h"
#include "sim/programs/process/sockets/socket.h"

namespace tally::sim::os {

Kernel::Kernel(MachineOptions given, CallHandlers handlers)
    : SocketLayer(std::move(given)),
      calls(handlers),
      clock_file_(std::make_shared<RealFd>(RealFd::in_memory())) {
  // Each simulated file takes a descriptor of the simulator.
  rlimit descriptors{};
  getrlimit(RLIMIT_NOFILE, &descriptors);
  descriptors.rlim_cur = std::min<rlim_t>(descriptors.rlim_max, 1 << 20);
  setrlimit(RLIMIT_NOFILE, &descriptors);

  clock_file_->write(0, std::string(kPageBytes, '\0'));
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
  clock_file_->make_own();
  void* page = mmap(clock, kPageBytes, PROT_READ | PROT_WRITE,
                    MAP_SHARED | (clock != nullptr ? MAP_FIXED : 0), clock_file_->get(), 0);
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
  CHECK(processes_.empty());
  const int64_t shift_ns = (seconds - now_ns() / kSecondNs) * kSecondNs;
  origin_ns_ += shift_ns;
  clock->monotonic_ns += shift_ns;
  clock->wall_offset_ns -= shift_ns;
  refusals.shift_times(shift_ns);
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
  const std::string& name = process.arguments.empty() ? process.program : process.arguments[0];
  return {process.pid, process.user, process.directory, process.umask, name};
}

void Kernel::add_system_files() { os::add_system_files(*this); }

uint64_t Kernel::inode_number(OpenFile& file) {
  if (file.own_number == 0) file.own_number = ++own_number_count_;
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
  std::erase_if(timers_, [](const auto& timer) { return timer.expired(); });
  auto timer = std::make_shared<Timer>();
  timers_.push_back(timer);
  return timer;
}

int64_t Kernel::expire_timers() {
  int64_t next_ns = kForeverNs;
  for (const auto& each : timers_) {
    const std::shared_ptr<Timer> timer = each.lock();
    if (!timer) continue;
    const int64_t at_ns = timer->cpu_ns != nullptr ? *timer->cpu_ns : now_ns();
    if (timer->next_ns <= at_ns) {
      const int64_t interval_ns = timer->interval_ns;
      const int64_t count = interval_ns == 0 ? 1 : 1 + (at_ns - timer->next_ns) / interval_ns;
      timer->next_ns = interval_ns == 0 ? kForeverNs : timer->next_ns + count * interval_ns;
      timer->expired_count += static_cast<uint64_t>(count);
      if (timer->on_expired) timer->on_expired();
    }
    if (timer->cpu_ns == nullptr) next_ns = std::min(next_ns, timer->next_ns);
  }
  return next_ns;
}

void Kernel::note_disk_trouble() {
  if (current != nullptr && current->process->command == 0) refusals.note_disk_trouble();
}

}  // namespace tally::sim::os
