#include "sim/programs/process/debugger/debugger.h"

#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include <csignal>
#include <filesystem>
#include <fstream>
#include <sstream>

#include "core/text.h"
#include "sim/programs/process/debugger/traveller.h"
#include "sim/programs/process/elf/binary.h"
#include "sim/programs/process/machine.h"
#include "sim/world/trace_line.h"

namespace tally::sim {
namespace os {
namespace {

// Watches the first run, and chooses the process and the turn at which gdb begins.
class Survey final : public TurnObserver {
 public:
  Survey(const DebuggedRun& run, Journey& journey) : run_(run), journey_(journey) {}

  // Returns an error, or "".
  std::string make(const std::string& folder) {
    turn_observer() = this;
    journey_.may_copy = true;
    const auto [verdict, scene] = run_.run();
    if (shows_progress_) fmt::print(stderr, "\r\033[K");
    if (!scene) return verdict;
    const auto chosen = choose(*scene);
    if (chosen == lives_.end()) return verdict + "; that node has no process at that time";
    const Life& life = chosen->second;
    std::tie(journey_.node, journey_.pid, journey_.memory_id) = chosen->first;
    journey_.last_turn = life.turns.size() - 1;
    const size_t turn = life.count_until(scene->at) - 1;
    if (journey_.pid == scene->crashed_pid) journey_.deadly_signal = scene->signal;
    journey_.halt = {};
    if (turn == journey_.last_turn && journey_.deadly_signal != 0)
      journey_.halt.signal = scene->signal;
    journey_.head_for(Journey::kSeek, {turn, {{Trap::kEndOfTurn, 0, 0}}});
    if (life.binary == nullptr) return "the file of that node's program cannot be read";
    journey_.program.assign(real_path_of(*life.binary, folder));
    fmt::print("{}\ndebugging {}, process {} of n{}, at {} ms\n", verdict, printable(life.name),
               journey_.pid, journey_.node + 1,
               ms_text(life.turns[turn].time_since_epoch().count()));
    if (journey_.halt.signal != SIGTRAP)
      fmt::print("it is about to die of SIG{}\n", sigabbrev_np(journey_.halt.signal));
    if (life.binary->name() == "java")
      fmt::print("gdb shows only the JVM itself, and no methods or objects of Java\n");
    if (life.binary->go() != nullptr && turn == journey_.last_turn && life.code.expired())
      fmt::print("to reach a panic: break runtime.gopanic, and then reverse-continue\n");
    static_cast<void>(std::fflush(stdout));
    return {};
  }

 private:
  // Of a process with one program.
  struct Life {
    const Binary* binary = nullptr;
    std::string name;
    std::weak_ptr<Code> code;
    std::vector<VirtualTime> turns;
    VirtualTime ended_at = VirtualTime::max();

    size_t count_until(VirtualTime at) const {
      return static_cast<size_t>(std::ranges::upper_bound(turns, at) - turns.begin());
    }
  };
  using Lives = std::map<std::tuple<uint32_t, int, uint64_t>, Life>;  // node, pid and memory

  bool begin_turn(Kernel& kernel, Thread& thread) override {
    if (kernel.memory_limit.is_near() && kernel.call_count > 0) journey_.may_copy = false;
    std::erase_if(living_, [&](Life* one) {
      if (one->code.expired()) one->ended_at = run_.now();
      return one->code.expired();
    });
    if (shows_progress_ && kernel.call_count % 4096 == 0)
      fmt::print(stderr, "\rrunning: {} ms\033[K", run_.now().time_since_epoch() / ms(1));
    const Process& process = *thread.process;
    if (kernel.options.number >= run_.node_count || !kernel.options.on_step || process.command != 0)
      return false;
    current_ = &lives_[{kernel.options.number, process.pid, process.memory_id}];
    if (!current_->turns.empty()) return true;
    const std::vector<Module> modules = modules_of(kernel, *thread.task);
    if (const Module* own = module_at(modules, process.entry_address))
      current_->binary = own->binary;
    current_->name = thread.name;
    current_->code = process.code;
    living_.push_back(current_);
    return true;
  }
  Leash arrive(const std::vector<DebugRegister>& /*met*/) override { return {}; }
  void end_turn(TurnEnd /*end*/) override { current_->turns.push_back(run_.now()); }

  // Of the processes that exist then, the crashed one. Or else the last to run of those with the
  // program of the busiest, which leaves out shells. Without a node, it is the one that ran last.
  Lives::const_iterator choose(const Scene& scene) const {
    std::pair<VirtualTime, uint32_t> latest{};
    for (const auto& [key, life] : lives_) {
      if (const size_t count = life.count_until(scene.at))
        latest = std::max(latest, {life.turns[count - 1], std::get<0>(key)});
    }
    const Binary* program = nullptr;
    const auto rank = [&](const Lives::value_type& one) {
      const auto& [node, pid, memory] = one.first;
      const Life& life = one.second;
      const size_t count = life.count_until(scene.at);
      const Duration absence = scene.at - std::min(scene.at, life.ended_at);
      return std::tuple(
          node == scene.node.value_or(latest.second) && count > 0,
          pid == scene.crashed_pid ? memory : 0, -(absence / ms(100)),
          life.binary == program && count > 0 ? life.turns[count - 1] : VirtualTime::min(), count);
    };
    const auto busiest = std::ranges::max_element(lives_, {}, rank);
    if (busiest == lives_.end() || !std::get<0>(rank(*busiest))) return lives_.end();
    program = busiest->second.binary;
    return std::ranges::max_element(lives_, {}, rank);
  }

  const DebuggedRun& run_;
  Journey& journey_;
  const bool shows_progress_ = isatty(STDERR_FILENO) == 1;
  Lives lives_;
  std::vector<Life*> living_;
  Life* current_ = nullptr;
};

bool has_gdb() {
  const char* path = std::getenv("PATH");
  std::istringstream folders(path != nullptr ? path : "/bin:/usr/bin");
  for (std::string folder; std::getline(folders, folder, ':');) {
    if (access((folder + "/gdb").c_str(), X_OK) == 0) return true;
  }
  return false;
}

// Only its owner can reach the socket in it.
struct PrivateFolder {
  PrivateFolder() {
    constexpr size_t kParentBytesMax = 80;  // the path of a socket has a limit
    std::error_code error;
    const std::string parent = std::filesystem::temp_directory_path(error);
    path = (error || parent.size() > kParentBytesMax ? "/tmp" : parent) + "/tallysim-XXXXXX";
    must(mkdtemp(path.data()) == nullptr ? -1 : 0, "make " + path);
  }
  PrivateFolder(const PrivateFolder&) = delete;
  ~PrivateFolder() {
    std::error_code ignored;
    std::filesystem::remove_all(path, ignored);
  }

  std::string path;
};

pid_t start_child(const std::function<void()>& work) {
  const auto child = static_cast<pid_t>(must(fork_without_machines(), "start a process"));
  if (child > 0) return child;
  try {
    work();
  } catch (const Breakdown& failure) {
    fmt::print(stderr, "tallysim: {}\n", failure.text);
    _exit(1);
  }
  _exit(0);
}

void become_gdb(const DebuggedRun& run, const Journey& journey, const std::string& folder) {
  // The program gets its signals in any case, so one that gdb passes must be the user's.
  std::ofstream(folder + "/commands")
      << "set sysroot\nset remotetimeout 1000000\nset may-call-functions off\nset confirm off\n"
         "handle all nopass\n";
  const std::string program(journey.program.all().begin(), journey.program.all().end());
  std::vector<std::string> words = {
      "gdb", "-q", program, "-ix", folder + "/commands", "-ex", "target remote " + folder + "/gdb"};
  words.insert(words.end(), run.gdb_arguments.begin(), run.gdb_arguments.end());
  std::vector<char*> pointers(words.size() + 1);
  std::ranges::transform(words, pointers.begin(), [](std::string& one) { return one.data(); });
  static_cast<void>(std::signal(SIGINT, SIG_DFL));
  must(execvp("gdb", pointers.data()), "start gdb");
}

DebuggerExit debug_with(const DebuggedRun& run, Journey& journey) {
  const auto error = [&] {
    return std::string(journey.error.all().begin(), journey.error.all().end());
  };
  const PrivateFolder folder;
  // Ctrl-C is for the first run, and then for gdb.
  static_cast<void>(std::signal(SIGINT, SIG_IGN));
  wait_for_copy(start_child([&] {
                  static_cast<void>(std::signal(SIGINT, SIG_DFL));
                  journey.error.assign(Survey(run, journey).make(folder.path).substr(0, 4000));
                }),
                journey);
  if (!error().empty()) return {.error = error()};

  sockaddr_un name{AF_UNIX, {}};
  (folder.path + "/gdb").copy(name.sun_path, sizeof name.sun_path - 1);
  RealFd listener(must(socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0), "make a socket"));
  must(bind(listener.get(), reinterpret_cast<sockaddr*>(&name), sizeof name), "bind a socket");
  must(listen(listener.get(), 1), "listen for gdb");
  const pid_t server = start_child([&] {
    prctl(PR_SET_CHILD_SUBREAPER, 1);  // each run leaves its dead tasks behind
    const RealFd connection(
        must(accept4(listener.get(), nullptr, nullptr, SOCK_CLOEXEC), "wait for gdb"));
    listener = RealFd();
    GdbStub gdb(connection, journey, folder.path);
    while (journey.mode != Journey::kOver)
      wait_for_copy(start_child([&] { Traveller(run, journey, gdb).travel(); }), journey);
  });
  listener = RealFd();
  int status = 0;
  waitpid(start_child([&] { become_gdb(run, journey, folder.path); }), &status, 0);
  DebuggerExit exit{WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status), error(),
                    true};
  kill(server, SIGKILL);
  waitpid(server, nullptr, 0);
  return exit;
}

}  // namespace
}  // namespace os

DebuggerExit debug_run(const DebuggedRun& run) {
  if (!os::has_gdb())
    return {0, "debug needs gdb in the PATH. On Debian or Ubuntu: sudo apt install gdb", true};
  try {
    void* shared = mmap(nullptr, sizeof(os::Journey), PROT_READ | PROT_WRITE,
                        MAP_SHARED | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    os::must(reinterpret_cast<long>(shared), "map memory");
    return os::debug_with(run, *static_cast<os::Journey*>(shared));
  } catch (const os::Breakdown& failure) {
    return {0, failure.text, true};
  }
}

}  // namespace tally::sim
