// Programs is what the nodes and clients of one run share: it makes their machines, passes their
// lines to the trace, and collects what the verdict needs.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "sim/plan/subject.h"
#include "sim/process/machine.h"
#include "sim/programs/cluster_file.h"
#include "sim/programs/finding.h"
#include "sim/programs/recorder.h"
#include "sim/replay/program_log.h"
#include "sim/replay/properties.h"
#include "sim/world/host.h"
#include "sim/world/narrator.h"
#include "sim/world/oracles.h"
#include "sim/world/work.h"

namespace tally::sim {

class FaultRunner;
class Program;

// A story has the stacks of its delays if there are only so many.
inline constexpr size_t kShownDelaysMax = 3;

struct Programs {
  const ClusterSetup& setup;
  const RunSpec& spec;
  const HostEnv env;
  const Tracing tracing;
  const FaultRunner& faults;
  Oracles oracles = {};
  Narrator* narrator = nullptr;  // null if the run is not traced
  std::vector<Program*> all = {};
  std::map<std::string, uint64_t> remarks = {};
  Work work = {};
  std::string doubt = {};       // why a judge could not decide
  uint64_t election_count = 0;  // how often a line has matched `leads_when`
  bool has_client_printed = false;
  bool has_damaged_file = false;
  VirtualTime test_begin{};  // when the cluster was ready
  CallHistory history = {};  // of driven clients, in the order in which they were sent
  Properties properties = {};
  bool has_seen_sdk = false;
  bool is_setup_complete = false;            // as a program has said through Antithesis's SDK
  bool reads_half_lines = false;             // which the end of the run has cut short
  std::map<std::string, Scene> scenes = {};  // by the clause of a violation
  std::vector<CoreFile> cores = {};
  std::vector<Fault> delays = {};  // see RunRecord
  std::string missed_delay = {};   // a single one that has not happened
  std::vector<Stack> delayed_stacks = {};

  VirtualTime now() const { return env.queue.now(); }
  int64_t plan_ms() const { return (now() - test_begin) / ms(1); }
  bool takes_stacks() const { return spec.takes_stacks || spec.explain; }
  uint32_t node_count() const { return static_cast<uint32_t>(setup.nodes.size()); }
  // `number` is that of the machine.
  Who who(uint32_t number) const;
  void say(Who who, std::string_view text, TraceLine::Kind kind = TraceLine::kPlain) const;
  void say(uint32_t number, std::string_view text, TraceLine::Kind kind = TraceLine::kPlain) const {
    say(who(number), text, kind);
  }
  VirtualTime calm_until() const { return test_begin + setup.calm_start(env.params); }
  // Returns true if a fault with an effect has begun by then. No `kinds` stand for all.
  bool follows_fault(VirtualTime at, const std::set<FaultKind>& kinds = {}) const;
  // When a request has ended, or now if it is open.
  VirtualTime end_of(const Call& call) const;
  bool is_admitted(const Finding& finding) const;
  // A finding that the cluster file admits is a remark. Any other ends the run.
  void report(const std::vector<Finding>& findings);
};

// These make a program's own words fit for a verdict, and for the name of a failure.
std::string fit_for_verdict(std::string_view text);
std::string clause_from(std::string_view text);

// The command of one node or client, on its machine. It must live as long as the run.
class Program {
 public:
  // Gets each line of output, and returns false if it is no part of the log.
  using LineReader = std::function<bool(int descriptor, std::string_view line)>;

  // `disk` may be null.
  Program(Programs& programs, uint32_t number, SimDisk* disk, LineReader reader);
  Program(Programs& programs, uint32_t number, const Launch& launch, SimDisk* disk,
          LineReader reader);
  Program(const Program&) = delete;

  // Like the functions of Machine, but a failure ends the run as unsupported.
  bool start() { return start(launch_.start); }
  bool start(const ProgramStart& command);
  Time run(Time now);

  uint32_t number() const { return number_; }
  const Launch& launch() const { return launch_; }
  Machine& machine() { return machine_; }
  const Machine& machine() const { return machine_; }
  // Such as "exits with the code 1".
  std::string exit_text() const;
  // See ProgramLog.
  std::string last_words() const { return log_.last_words(end_began_at()); }
  std::string last_complaint() const { return log_.last_complaint(end_began_at()); }
  // What tells this exit from others, in words that other runs share.
  std::string symptom() const;
  // Reports a violation of Oracle::kProcess at the first crash since `since`, or else at `at`.
  void blame(std::string clause, std::string message, VirtualTime at,
             VirtualTime since = VirtualTime::max()) const;
  void write_core(int tid, int signal) const;
  const ProgramLog& log() const { return log_; }
  const Recorder& recorder() const { return recorder_; }
  // `listener` is called when a process says through Antithesis's SDK that its set-up is complete.
  void on_setup_complete(std::function<void()> listener) { setup_listener_ = std::move(listener); }
  // `listener` returns true if it judges the crash. All others get a remark.
  void on_crash(std::function<bool(const Crash&)> listener) {
    crash_listener_ = std::move(listener);
  }
  // See MachineOptions::on_step. Only nodes take steps.
  void on_step(std::function<bool(StepType, std::string_view)> listener) {
    step_listener_ = std::move(listener);
  }
  // See MachineOptions::on_delay.
  void on_delay(decltype(MachineOptions::on_delay) listener) {
    delay_listener_ = std::move(listener);
  }

 private:
  MachineOptions options(SimDisk* disk);
  void on_line(int descriptor, std::string_view line);
  void read_panic(std::string_view line);
  void on_death(const Death& death);
  VirtualTime end_began_at() const;

  Programs& programs_;
  const uint32_t number_;
  const Launch& launch_;
  const LineReader reader_;
  std::function<void()> setup_listener_;
  std::function<bool(const Crash&)> crash_listener_;
  std::function<bool(StepType, std::string_view)> step_listener_;
  decltype(MachineOptions::on_delay) delay_listener_;
  std::vector<Scene> crashes_;
  std::string panic_;  // the last one that Go has printed
  VirtualTime panicked_at_ = VirtualTime::min();
  ProgramLog log_;
  ProgramLog coloured_log_;  // the same lines with their colour codes
  Recorder recorder_{programs_, number_};
  Machine machine_;
};

// Such as "exits with the code 1".
std::string exit_text_of(const ProgramExit& exit);
// Such as "sh dies of the signal 11".
std::string text_of(const Crash& crash);

// Returns the seed of a machine in a run with this seed.
uint64_t machine_seed(uint64_t seed, uint32_t number);

// The clocks of clients show the virtual time. Returns when the program must run again.
VirtualTime run_client(Program& program, VirtualTime now);

// Schedules the events kClientWake of one client, without flooding the queue.
class ClientAlarm {
 public:
  void set(EventQueue& queue, uint32_t client, VirtualTime at) {
    if (at == VirtualTime::max() || (next_ > queue.now() && next_ <= at)) return;
    next_ = std::max(at, queue.now());
    queue.push(next_, EventKind::kClientWake, client);
  }

 private:
  VirtualTime next_{};
};

}  // namespace tally::sim
