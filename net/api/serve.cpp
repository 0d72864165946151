#include "net/api/serve.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <malloc.h>
#include <sys/resource.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <condition_variable>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <functional>
#include <map>
#include <mutex>
#include <string>
#include <system_error>
#include <thread>
#include <variant>

#include "core/cli/command_line.h"
#include "core/cli/memory_limit.h"
#include "core/text.h"
#include "net/posix/crash_line.h"
#include "net/posix/posix_platform.h"
#include "net/posix/service.h"
#include "net/server/config.h"
#include "net/server/server.h"
#include "tally_commit.h"

namespace tally::tools {
namespace {

constexpr int kExitOk = 0;
constexpr int kExitUsage = 2;
constexpr int kExitEnvironment = 3;

std::string error_line(const std::string& program, const std::string& text) {
  return fmt::format("{}: {}\n", program, printable(text));
}

// Prints a line to stderr, and ignores any failure. fmt::print is not used here, because it throws
// an exception if stderr is closed.
void print_error(const std::string& program, const std::string& text) {
  std::fputs(error_line(program, text).c_str(), stderr);
}

// The values of the command-line flags, as text.
struct Flags {
  std::string config;
  // The server options that were given on the command line, by name. For example,
  // `--heartbeat-ms 100` is stored as {"heartbeat_ms", "100"}.
  std::map<std::string, std::string, std::less<>> options;
};

void add_flags(CLI::App& app, Flags& flags) {
  const ServerOptions defaults;
  app.add_option("--config", flags.config,
                 "Read options from this file. In the file, option names have underscores, as in "
                 "\"heartbeat_ms: 100\". Command-line flags override the file")
      ->type_name("FILE");
  for (const ServerOption& option : server_options()) {
    if (option.is_file_only) continue;
    const std::string flag = flag_of(option.name);
    const auto take = [&flags, name = option.name](const std::string& text) {
      flags.options[name] = text;
    };
    if (std::holds_alternative<bool ServerOptions::*>(option.member)) {
      app.add_flag_callback(
          flag, [take] { take("true"); }, option.help);
    } else {
      const std::string value = option.name == "id" ? "" : option_text(option, defaults);
      app.add_option_function<std::string>(flag, take, option.help)
          ->type_name(option.value)
          ->default_str(value);
    }
  }
}

// Reads the configuration file, and then applies the command-line flags, which override the file.
// Returns an empty string on success, and otherwise an error message.
std::string apply_config_and_flags(Platform& platform, const Flags& flags, ServerOptions& options) {
  OptionPositions places;
  if (!flags.config.empty()) {
    const std::string error = load_config(platform, flags.config, options, places);
    if (!error.empty()) return error;
  }
  for (const ServerOption& option : server_options()) {
    const auto text = flags.options.find(option.name);
    if (text == flags.options.end()) continue;
    // An unset variable must not turn off passwords, TLS or a restore.
    if (text->second.empty() && (option.value == "FILE" || option.value == "DIR")) {
      return fmt::format("{}: the path is empty", flag_of(option.name));
    }
    const std::string error = set_option(option, text->second, options);
    if (!error.empty()) return fmt::format("{}: {}", flag_of(option.name), error);
    places.erase(option.name);
  }
  return options_error(options, places);
}

// The number of file descriptors that are reserved, so that clients cannot use them. The process
// needs them for connections to other nodes, for new connections whose handshake is not complete,
// for the metrics port, and for log files.
constexpr size_t kReservedDescriptors = 320;
// A process can run several Raft groups, and each group opens its own files. So reserve this many
// extra file descriptors for every group after the first.
constexpr size_t kGroupDescriptors = 20;

size_t reserved_descriptors(const ServerOptions& options) {
  return kReservedDescriptors + kGroupDescriptors * (groups_of(options).size() - 1);
}

// Opens /dev/null in place of stdin, stdout or stderr if they are closed. Without this, a Raft log
// file could get the file descriptor of stderr, and error messages would damage the log.
void occupy_standard_descriptors() {
  for (int fd = open("/dev/null", O_RDWR); fd >= 0; fd = open("/dev/null", O_RDWR)) {
    if (fd <= STDERR_FILENO) continue;
    close(fd);
    return;
  }
}

// Raises the limit for open file descriptors to the maximum that the system allows, and returns it.
size_t raise_descriptor_limit() {
  rlimit limit{};
  if (getrlimit(RLIMIT_NOFILE, &limit) != 0) return 1024;
  limit.rlim_cur = limit.rlim_max;
  setrlimit(RLIMIT_NOFILE, &limit);
  getrlimit(RLIMIT_NOFILE, &limit);
  return limit.rlim_cur;
}

// Creates the server's options from the command-line flags and the configuration file. Returns an
// empty string on success, and otherwise an error message.
std::string make_options(Platform& platform, const Flags& flags, size_t descriptor_limit,
                         ServerOptions& options) {
  options.commit = commit_id();
  // Only tests set this variable. It makes the node behave like an older or newer release.
  if (const char* version = std::getenv("TALLY_WIRE_VERSION")) {
    options.wire_version = static_cast<uint16_t>(std::atoi(version));
  }
  const std::string error = apply_config_and_flags(platform, flags, options);
  if (!error.empty()) return error;
  // Limit the client connections of each port, so that all ports together cannot use up the file
  // descriptors.
  const size_t descriptors =
      descriptor_limit - std::min(descriptor_limit, reserved_descriptors(options));
  size_t port_count = 1;
  if (!options.redis_listen.empty()) ++port_count;
  if (!options.http_listen.empty()) ++port_count;
  const size_t share = descriptors / port_count;
  options.connection_count_max = std::min<uint64_t>(options.connection_count_max, share);
  return {};
}

// Gives the memory of expired and removed counters back to Linux, which malloc does by itself only
// at the end of its heap. Small portions keep each call short. `peak` is the highest number of
// records since the last one.
void return_freed_memory(uint64_t record_count, uint64_t& peak) {
  constexpr uint64_t kPortion = 8192;
  peak = std::max(peak, record_count);
  if (peak - record_count < kPortion) return;
  malloc_trim(0);
  peak = record_count;
}

// After the server has ended, the process may still wait for a disk that hangs, and all its threads
// block the signals. While the returned thread exists, one more signal ends the process.
std::jthread accept_last_signal() {
  return std::jthread([](const std::stop_token& stop) {
    sigset_t signals;
    sigemptyset(&signals);
    for (const int signal : {SIGTERM, SIGINT}) sigaddset(&signals, signal);
    pthread_sigmask(SIG_UNBLOCK, &signals, nullptr);
    std::mutex mutex;
    std::unique_lock lock(mutex);
    std::condition_variable_any().wait(lock, stop, [] { return false; });
  });
}

// Drives the server, passes it the signals, and tells a service manager how far it has come.
void run_until_ended(PosixPlatform& platform, Server& server, std::jthread& last_signal) {
  // Make all threads share one malloc arena. Two threads take turns to run the event loop. With
  // separate arenas, neither could reuse the memory that the other had freed, and the process
  // needed up to twice as much memory.
  mallopt(M_ARENA_MAX, 1);
  const Signals signals(platform.loop(), [&](Signals::Kind kind) {
    switch (kind) {
      case Signals::Kind::kStop: return server.stop();
      case Signals::Kind::kReload: return server.reload();
      case Signals::Kind::kDescribe: return server.describe();
    }
  });
  platform.on_shortage([&](const std::string& text) { server.log("warning", text); });
  server.start();
  Server::Phase announced = Server::Phase::kStarting;
  uint64_t peak_record_count = 0;
  // An exception of the state machine must crash where it is thrown.
  const auto turn = [&]() noexcept {
    if (server.phase() != announced) {
      announced = server.phase();
      if (!notify_service_manager(announced == Server::Phase::kRunning ? "READY=1"
                                                                       : "STOPPING=1")) {
        server.log("warning", "cannot send a message to the socket in NOTIFY_SOCKET");
      }
    }
    return_freed_memory(server.record_count(), peak_record_count);
    return server.turn(server.deadline());
  };
  platform.run(turn, [&] { last_signal = accept_last_signal(); });
  platform.on_shortage(nullptr);
}

int run(int argc, char** argv, const StateMachine& machine, LeaderListener* listener) {
  const std::string program = file_name_of_program(argc, argv);
  occupy_standard_descriptors();
  exit_at_memory_limit(program, kExitEnvironment);
  // A write shall fail, or go to the terminal from the background, and not end or stop the process.
  for (const int signal : {SIGPIPE, SIGXFSZ, SIGTTOU}) std::signal(signal, SIG_IGN);
  CLI::App app{program + ": one node of a Tally cluster", program};
  app.set_version_flag("--version", version_text(program));
  app.footer(fmt::format(
      "--id, --data and --peers are required. For example, this starts a new cluster of one node:\n"
      "  {} --id 1 --data data --peers 1=127.0.0.1:8081 --bootstrap",
      program));
  Flags flags;
  add_flags(app, flags);
  if (const auto exit = parse_command_line(app, argc, argv, kExitUsage)) return *exit;
  const std::string name = machine.name();
  if (name.empty() || std::ranges::any_of(name, [](char c) { return c < ' ' || c > '~'; })) {
    print_error(program, "the name of the state machine must be printable ASCII, and not empty");
    return kExitUsage;
  }
  ServerOptions options;
  const size_t descriptor_limit = raise_descriptor_limit();
  std::jthread last_signal;  // outlives the disks
  PosixPlatform platform;
  const std::string error = make_options(platform, flags, descriptor_limit, options);
  if (!error.empty()) {
    print_error(program, error);
    return kExitUsage;
  }
  if (descriptor_limit <= reserved_descriptors(options)) {
    print_error(
        program,
        fmt::format("this process may open only {} files, but needs at least {}. Raise the limit "
                    "with 'ulimit -n'",
                    descriptor_limit, reserved_descriptors(options) + 1));
    return kExitEnvironment;
  }
  options.leader_listener = listener;
  name_crashes_of_machine();
  // After the signal SIGHUP, the server calls this function to read the options again.
  Server server(platform, options, machine, [&](ServerOptions& fresh) {
    return make_options(platform, flags, descriptor_limit, fresh);
  });
  run_until_ended(platform, server, last_signal);
  const std::string& failure = server.failure();
  // Without a thread for the log, only a direct write is left.
  if (!failure.empty() && !platform.write_log(error_line(program, failure)) &&
      !platform.has_log_thread()) {
    print_error(program, failure);
  }
  platform.flush_log();
  return failure.empty() ? kExitOk : kExitEnvironment;
}

}  // namespace
}  // namespace tally::tools

int tally::serve(int argc, char** argv, const StateMachine& machine, LeaderListener* listener) {
  try {
    return tools::run(argc, argv, machine, listener);
  } catch (const std::system_error& error) {
    tools::print_error(
        tools::file_name_of_program(argc, argv),
        fmt::format("cannot start, for lack of threads, descriptors or memory: {}", error.what()));
    return tools::kExitEnvironment;
  }
}
