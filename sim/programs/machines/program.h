// Program is the command of one node or client, on its machine.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "sim/process/machine.h"
#include "sim/programs/machines/programs.h"
#include "sim/programs/machines/recorder.h"
#include "sim/replay/program_log.h"

namespace tally::sim {

// It must live as long as the run.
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
  // Reports a finding at the first crash since `since`, or else at `at`.
  void blame(Finding finding, VirtualTime at, VirtualTime since = VirtualTime::max()) const;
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

}  // namespace tally::sim
