// Runs one command on simulated machines, without a cluster around it. For process_test.py.
//
//     run_simulated [NAME=NUMBER | PATH=REAL_PATH]... -- COMMAND...
//
// Each of `machines` runs the command, with its number in $MACHINE, until machine 0 has ended.
// A program gives orders by printing lines that begin with "!"; see obey().
// With test=1, it runs as a test in the current folder, where names that end in ".hidden" are
// hidden. Invariants are checked after each turn, unless checks=0. Without arguments, this lists
// the emulated calls.
#include <fmt/format.h>

#include <cstdio>
#include <deque>
#include <filesystem>

#include "sim/plan/params.h"
#include "sim/programs/process/base/machine_observer.h"
#include "sim/programs/process/calls/calls.h"
#include "sim/programs/process/machine.h"
#include "sim/world/disk/sim_disk.h"
#include "sim/world/sim_network.h"
#include "sim/world/sim_tcp.h"

namespace tally::sim {
namespace {

class LossPrinter final : public MachineObserver {
  void on_lost(const std::vector<std::string>& /*paths*/, const std::string& text) override {
    fmt::print(stderr, "{}\n", text);
  }
};

// Makes a mistake that the kernel could make. The descriptor 3 of the program is the victim.
void break_invariant(const std::string& part) {
  os::Kernel& kernel = *os::all_kernels().front();
  os::Process& process = *kernel.find_process(kernel.program.first_pid);
  os::OpenFile& file = *process.descriptor(3).file;
  if (part == "process") process.parent = 7;
  if (part == "thread") kernel.threads().front()->is_stalled = true;
  if (part == "file") ++file.inode->size;
  if (part == "pipe") ++dynamic_cast<os::PipeEnd&>(file).queue->byte_count;
  if (part == "socket") dynamic_cast<os::Socket&>(file).is_listening = false;
}

class Computer final : private SimDiskHost {
 public:
  Computer(EventQueue& queue, MachineOptions options, ProgramStart start)
      : disk(*this),
        machine(complete(options)),
        queue_(queue),
        number_(options.number),
        start_(std::move(start)) {
    disk.set_latency({ms(1), ms(1), ms(1), ms(1)});
    start_.environment.insert(start_.environment.end(),
                              {"PATH=/usr/bin:/bin", fmt::format("MACHINE={}", number_), ""});
    boot();
  }

  void run() {
    const Time next = machine.run(Time(queue_.now().time_since_epoch()));
    if (next != kNever && next != std::exchange(due_, next)) {
      queue_.push(VirtualTime(next.time_since_epoch()), EventKind::kTimer, number_);
    }
    for (const std::string& order : std::exchange(orders_, {})) obey(order);
  }

  SimDisk disk;
  Machine machine;

 private:
  MachineOptions complete(MachineOptions options) {
    options.disk = &disk;
    options.on_line = [this](int descriptor, std::string_view line, const OutputWrites&) {
      if (line.starts_with('!')) return void(orders_.emplace_back(line.substr(1)));
      fmt::print(descriptor == 1 ? stdout : stderr, "{}\n", line);
    };
    return options;
  }
  void boot() {
    start_.environment.back() = fmt::format("BOOT={}", boot_count_++);
    const std::string error = machine.start(start_);
    if (!error.empty()) fmt::print(stderr, "{}\n", error);
    queue_.push(queue_.now(), EventKind::kStart, number_);
  }
  void obey(const std::string& order) {
    queue_.push(queue_.now(), EventKind::kWake, number_);
    if (order == "fail sync") disk.fail_next_sync(true);
    if (order == "fill disk") disk.set_capacity(disk.used_bytes() + 10);
    if (order == "jump back") machine.jump_wall_clock(-ms(100'000));
    if (order == "stall") machine.stall_thread(20);
    if (order == "release") machine.release_threads();
    if (order.starts_with("break ")) break_invariant(order.substr(6));
    if (order != "kill" && order != "lose power") return;
    machine.kill();
    if (order == "lose power") disk.crash();
    boot();
  }
  void disk_schedule(uint64_t id, Duration delay) override {
    queue_.push(queue_.now() + delay, EventKind::kDisk, number_, id);
  }
  uint64_t disk_draw(uint64_t, uint64_t, uint64_t, uint64_t) override { return 0; }
  void disk_point(DiskPoint, std::string_view) override {}
  void disk_synced(std::string_view, uint64_t, std::string_view) override {}

  EventQueue& queue_;
  const uint32_t number_;
  ProgramStart start_;
  Time due_{};
  int boot_count_ = 0;
  std::vector<std::string> orders_;
};

int run_simulated(std::vector<std::string> words) {
  if (words.empty()) {
    for (const std::string& name : os::CallTable::get().names()) fmt::print("{}\n", name);
    return 0;
  }
  std::map<std::string, uint32_t> numbers{
      {"machines", 1}, {"seconds", 600}, {"processors", 1}, {"checks", 1}};
  MachineOptions options;
  for (; words.at(0) != "--"; words.erase(words.begin())) {
    const std::string name = words[0].substr(0, words[0].find('='));
    const std::string value = words[0].substr(name.size() + 1);
    if (name[0] == '/') options.mounts[name] = value;
    if (name[0] != '/') numbers[name] = static_cast<uint32_t>(std::stoul(value));
  }
  words.erase(words.begin());

  const Params params = calm_params();
  EventQueue queue;
  SimNetwork network(numbers["seed"], params.network(), 0, 3, 1, {1, 1}, queue);
  SimTcp tcp(numbers["seed"], params, queue, network);
  options.seed = numbers["seed"];
  options.tcp = &tcp;
  options.host_names = {"n1", "n2", "n3"};
  options.has_harsh_disk = numbers["harsh"] != 0;
  options.checks_invariants = numbers["checks"] != 0;
  options.processor_count = numbers["processors"];
  options.on_remark = [](const std::string& text) { fmt::print(stderr, "{}\n", text); };
  if (numbers["calls"] != 0) options.on_call = options.on_remark;
  LossPrinter losses;
  options.observer = &losses;
  ProgramStart start{words};
  if (numbers["test"] != 0) {
    options.policies = kTestPolicies;
    options.copies_real_files = true;
    options.hides = [](const std::string& path) { return path.ends_with(".hidden"); };
    options.volumes = {{"/tally/disk", nullptr}};
    start.directory = std::filesystem::current_path();
    start.environment = {"HOME=" + start.directory};
    options.mounts[start.directory] = start.directory;
  }
  std::deque<Computer> computers;
  for (; options.number < numbers["machines"]; ++options.number) {
    computers.emplace_back(queue, options, start);
    computers.back().machine.slow_loopback(ms(numbers["loopback_ms"]), options.seed);
  }

  const Machine& first = computers[0].machine;
  const VirtualTime end(std::chrono::seconds{numbers["seconds"]});
  while (first.is_running() && !queue.empty() && queue.now() < end) {
    const Event event = queue.pop();
    if (event.kind == EventKind::kSegment && !tcp.on_segment(event)) continue;
    if (event.kind == EventKind::kDisk) computers[event.who].disk.complete(event.a);
    computers[event.who].run();
  }
  if (!first.breakdown().empty()) fmt::print(stderr, "breakdown: {}\n", first.breakdown());
  if (numbers["inputs"] != 0) {
    for (const auto& [path, hash] : first.inputs()) fmt::print(stderr, "input {} {}\n", path, hash);
  }
  if (numbers["visits"] != 0)
    fmt::print(stderr, "{} visits\n", os::all_kernels().front()->queues.visit_count());
  fmt::print(stderr, "digest {:016x} after {} calls\n", first.digest(), first.call_count());
  const ProgramExit exit = first.exit().value_or(ProgramExit{.code = 125});
  return exit.signal != 0 ? 128 + exit.signal : exit.code;
}

}  // namespace
}  // namespace tally::sim

int main(int argc, char** argv) { return tally::sim::run_simulated({argv + 1, argv + argc}); }
