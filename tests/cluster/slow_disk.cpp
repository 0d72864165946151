// slow_disk FILE COMMAND...: becomes COMMAND, with a slow disk of its own.
//
// FILE has two numbers, and may be replaced at any time: the milliseconds of a sync, and the bytes
// per second (0 for no limit). Writes fill a cache without delay. A sync pays for what its file has
// there, and all syncs wait in one queue.
//
// Programs in Go make their calls without the C library, so preloading one would not reach them.
// Instead, a second process holds the calls back, as in seccomp_unotify(2).
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <poll.h>
#include <sched.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <chrono>
#include <csignal>
#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <deque>
#include <fstream>
#include <map>
#include <string>
#include <utility>
#include <vector>

namespace {

using Clock = std::chrono::steady_clock;
using Seconds = std::chrono::duration<double>;

void require(bool succeeded, const char* what) {
  if (succeeded) return;
  std::perror(what);
  _exit(3);
}

int report_own_disk_calls() {
  std::vector<sock_filter> code = {BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(seccomp_data, nr))};
  for (const int call : {SYS_write, SYS_pwrite64, SYS_fsync, SYS_fdatasync, SYS_sync_file_range}) {
    code.push_back(BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, static_cast<uint32_t>(call), 0, 1));
    code.push_back(BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_USER_NOTIF));
  }
  code.push_back(BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW));
  const sock_fprog program{static_cast<uint16_t>(code.size()), code.data()};
  require(prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0, "prctl");
  const long calls =
      syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, SECCOMP_FILTER_FLAG_NEW_LISTENER, &program);
  require(calls >= 0, "seccomp");
  return static_cast<int>(calls);
}

class SlowDisk {
 public:
  SlowDisk(int calls, const char* speed_file) : calls_(calls), speed_file_(speed_file) {}

  [[noreturn]] void serve() {
    for (;;) {
      const Clock::time_point now = Clock::now();
      for (; !queue_.empty() && queue_.front().ends <= now; queue_.pop_front()) {
        answer(queue_.front().call, 0);
      }
      const auto wait = queue_.empty() ? std::chrono::hours(1) : queue_.front().ends - now;
      const auto wait_ms = std::chrono::ceil<std::chrono::milliseconds>(wait).count();
      pollfd waiting{calls_, POLLIN, 0};
      if (poll(&waiting, 1, static_cast<int>(wait_ms)) <= 0) continue;
      if ((waiting.revents & POLLIN) == 0) _exit(0);
      seccomp_notif call{};
      if (ioctl(calls_, SECCOMP_IOCTL_NOTIF_RECV, &call) == 0) take(call);
    }
  }

 private:
  // It never reaches the real disk, whose other users would add their noise.
  struct Sync {
    uint64_t call;
    Clock::time_point ends;
  };

  void answer(uint64_t call, uint32_t flags) const {
    seccomp_notif_resp response{call, 0, 0, flags};
    ioctl(calls_, SECCOMP_IOCTL_NOTIF_SEND, &response);
  }

  void take(const seccomp_notif& call) {
    const std::string path =
        "/proc/" + std::to_string(call.pid) + "/fd/" + std::to_string(call.data.args[0]);
    struct stat file {};
    const bool is_file = stat(path.c_str(), &file) == 0 && S_ISREG(file.st_mode);
    if (call.data.nr == SYS_write || call.data.nr == SYS_pwrite64) {
      if (is_file) cached_bytes_[file.st_ino] += static_cast<double>(call.data.args[2]);
      answer(call.id, SECCOMP_USER_NOTIF_FLAG_CONTINUE);
      return;
    }
    double sync_ms = 0;
    double bytes_per_second = 0;
    std::ifstream(speed_file_) >> sync_ms >> bytes_per_second;
    const double bytes = std::exchange(cached_bytes_[file.st_ino], 0);
    const Seconds takes((call.data.nr == SYS_sync_file_range ? 0 : sync_ms / 1000) +
                        (bytes_per_second > 0 ? bytes / bytes_per_second : 0));
    const Clock::time_point begins = queue_.empty() ? Clock::now() : queue_.back().ends;
    queue_.push_back({call.id, begins + std::chrono::ceil<Clock::duration>(takes)});
  }

  const int calls_;
  const char* const speed_file_;
  std::map<ino_t, double> cached_bytes_;
  std::deque<Sync> queue_;
};

}  // namespace

int main(int argc, char** argv) {
  if (argc < 3) {
    std::fputs("usage: slow_disk FILE COMMAND...\n", stderr);
    return 2;
  }
  int link[2];
  require(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, link) == 0, "socketpair");
  // The child has no filter, but shares the descriptors until the exec.
  const long child = syscall(SYS_clone, CLONE_FILES | SIGCHLD, 0, 0, 0, 0);
  require(child >= 0, "clone");
  int calls = -1;
  if (child == 0) {
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    require(recv(link[0], &calls, sizeof calls, 0) > 0, "recv");
    SlowDisk(calls, argv[1]).serve();
  }
  calls = report_own_disk_calls();
  require(send(link[1], &calls, sizeof calls, 0) > 0, "send");
  execvp(argv[2], argv + 2);
  require(false, argv[2]);
}
