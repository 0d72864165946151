// Program is the command of one node or client, on its machine.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "sim/explain/program_log.h"
#include "sim/programs/machines/endings.h"
#include "sim/programs/machines/log_files.h"
#include "sim/programs/machines/programs.h"
#include "sim/programs/machines/recorder.h"
#include "sim/programs/machines/workers.h"
#include "sim/programs/process/machine.h"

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
  FailureText last_words() const { return log_.last_words(end_began_at()); }
  std::string last_complaint() const { return log_.last_complaint(end_began_at()); }
  // See entrypoint_advice(). The first is "" once the program has answered a client since its
  // start, and the second also once its time to start is over.
  FailureText advice_if_silent() const;
  FailureText advice_if_starting() const;
  // What tells this exit from others, in words that other runs share: by the first error, as fits a
  // server, and by the last words, as fits a client.
  std::string symptom() const { return symptom_since(end_began_at(), exit_text()); }
  std::string parting_symptom() const;
  // The crash after which its script has ended, or else last_ending().
  const Ending& parting_end() const;
  // The first error of a burst that lasts until `since`. Stored files know it with `otherwise`
  // before it if it is in a log file, or has colours.
  std::string symptom_since(VirtualTime since, const std::string& otherwise) const;
  // Returns true if that error comes before the last words of `end`.
  bool has_earlier_error(const Ending& end) const {
    return console_log_.has_first_error_before(end.began_at, end_began_at());
  }
  // Of the process with which the program has ended. REQUIRES: it has.
  const Ending& last_ending() const { return last_ending_; }
  // The crash that has just ended a process of a command, if any.
  const Ending* command_crash() const;
  bool is_log_file(const std::string& path) const { return log_files_.is_log(path); }
  // Call this when the run is over; see Workers::reconsider().
  void reconsider_short_commands();
  // Reads the lines that have no end yet.
  void flush_lines();
  void write_core(int tid, int signal) const;
  const ProgramLog& log() const { return log_; }
  const Recorder& recorder() const { return recorder_; }
  // How often it has written to its stdout or stderr.
  uint64_t print_count() const { return print_count_; }
  // How often it has connected or sent to nodes.
  uint64_t contact_count() const;
  // `listener` is called when a process says through Antithesis's SDK that its set-up is complete.
  void on_setup_complete(std::function<void()> listener) { setup_listener_ = std::move(listener); }
  // `listener` returns true if it judges the crash. All others get a remark.
  void on_crash(std::function<bool(const Ending&)> listener) {
    crash_listener_ = std::move(listener);
  }
  // Only a program with such a listener has log files.
  void on_log_file(std::function<void(const LogFiles::Line&)> listener) {
    file_listener_ = std::move(listener);
  }
  // See MachineOptions::on_step. Only nodes take steps.
  void on_step(std::function<bool(const NodeStep&)> listener) {
    step_listener_ = std::move(listener);
  }
  // See MachineOptions for these two.
  void on_hold(decltype(MachineOptions::on_hold) listener) { hold_listener_ = std::move(listener); }
  void on_last_turn(decltype(MachineOptions::on_last_turn) listener) {
    last_turn_listener_ = std::move(listener);
  }
  // The program is about to end, and has failed. Its threads are still there.
  void on_failed_end(std::function<void()> listener) { failed_end_listener_ = std::move(listener); }

 private:
  MachineOptions options(SimDisk* disk);
  void on_line(int descriptor, std::string_view line, const OutputWrites& writes);
  void on_text(const TextUse& use);
  void on_file_line(const LogFiles::Line& line);
  void add_to_log(std::string_view line, const OutputWrites& writes, bool is_in_file);
  void on_death(const Death& death);
  // Returns how long it waits for the rest of a report, if it does.
  std::optional<Duration> watch_threads();
  std::optional<Ending> dead_thread(int pid);
  void place(Ending& end) const;
  void report_dead_thread(const Ending& end);
  bool is_violent(const Death& death) const;
  VirtualTime end_began_at() const;

  Programs& programs_;
  const uint32_t number_;
  const Launch& launch_;
  const LineReader reader_;
  std::function<void()> setup_listener_;
  std::function<bool(const Ending&)> crash_listener_;
  std::function<void(const LogFiles::Line&)> file_listener_;
  std::function<bool(const NodeStep&)> step_listener_;
  decltype(MachineOptions::on_hold) hold_listener_;
  decltype(MachineOptions::on_last_turn) last_turn_listener_;
  std::function<void()> failed_end_listener_;
  VirtualTime started_at_;
  uint64_t print_count_ = 0;
  FailureText entrypoint_advice_;  // for the command of the last start
  Endings endings_;
  Ending last_ending_;
  std::optional<Ending> last_crash_;
  std::optional<Ending> last_command_crash_;
  Workers workers_;
  LogFiles log_files_;
  std::pair<std::string, bool> last_line_;  // and whether it was in a file
  ProgramLog log_;
  ProgramLog console_log_;   // without log files
  ProgramLog coloured_log_;  // the same lines with their colour codes
  Recorder recorder_{programs_, number_};
  Machine machine_;
};

// Returns the seed of a machine in a run with this seed.
uint64_t machine_seed(uint64_t seed, uint32_t number);

}  // namespace tally::sim
