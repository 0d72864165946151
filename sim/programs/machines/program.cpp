#include "sim/programs/machines/program.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>
#include <utility>

#include "core/draw.h"
#include "core/text.h"
#include "core/user_text.h"
#include "sim/plan/streams.h"
#include "sim/programs/config/containers.h"
#include "sim/programs/machines/assertions.h"
#include "sim/world/fault_runner.h"
#include "sim/world/sim_tcp.h"
#include "sim/world/stages.h"

namespace tally::sim {

uint64_t machine_seed(uint64_t seed, uint32_t number) {
  return draw(seed, static_cast<uint64_t>(Stream::kElection), number);
}

Program::Program(Programs& programs, uint32_t number, SimDisk* disk, LineReader reader)
    : Program(programs, number,
              number < programs.node_count()
                  ? programs.setup.nodes[number]
                  : programs.setup.clients[number - programs.node_count()],
              disk, std::move(reader)) {}

Program::Program(Programs& programs, uint32_t number, const Launch& launch, SimDisk* disk,
                 LineReader reader)
    : programs_(programs),
      number_(number),
      launch_(launch),
      reader_(std::move(reader)),
      machine_(options(disk)) {
  programs.all.push_back(this);
}

MachineOptions Program::options(SimDisk* disk) {
  const HostEnv& env = programs_.env;
  MachineOptions chosen{.seed = machine_seed(env.seed, number_),
                        .number = number_,
                        .sibling = static_cast<uint32_t>(
                            std::ranges::count(programs_.all, number_, &Program::number)),
                        .tcp = env.tcp,
                        .disk = disk,
                        .has_harsh_disk = has_harsh_boot(env.params),
                        .processor_count = launch_.processor_count,
                        .memory_bytes = launch_.memory_bytes,
                        .epoch_s = programs_.setup.epoch_s,
                        .yield_points = launch_.yield_points};
  programs_.setup.give_files(launch_, chosen);
  programs_.network.connect(chosen);
  chosen.shared = programs_.shared_volumes;
  chosen.on_line = [this](const auto&... line) { on_line(line...); };
  chosen.on_remark = [this](const std::string& text) { programs_.say(number_, text); };
  if (programs_.tracing == Tracing::kCalls) chosen.on_call = chosen.on_remark;
  chosen.on_sdk_line = [this](std::string_view line) {
    programs_.sdk.is_used = true;
    if (!read_sdk_line(programs_, programs_.who(number_), line)) return;
    const bool is_late = programs_.test_begin > VirtualTime() &&
                         !programs_.setup.shows_readiness() && !programs_.faults.has_begun() &&
                         number_ < programs_.node_count();
    if (!std::exchange(programs_.sdk.is_setup_complete, true) && is_late) {
      programs_.findings.remark("setup_complete comes after the boot; raise starts_within_ms");
    }
    if (setup_listener_) setup_listener_();
  };
  chosen.on_text = [this](const TextUse& use) { on_text(use); };
  chosen.policies = programs_.setup.test == number_ ? kTestPolicies : kServerPolicies;
  if (number_ < programs_.node_count()) {
    chosen.on_step = [this](const NodeStep& step) { return step_listener_(step); };
  }
  const std::set<FaultKind>& faults = programs_.setup.faults;
  if (number_ < programs_.node_count() &&
      (faults.contains(DELAY_THREADS) || faults.contains(BUSY))) {
    chosen.on_hold = [this](const Hold& hold, const HeldThread& held) {
      if (programs_.setup.server_count() == 0)
        endings_.on_hold(held.pid, programs_.now(), us(hold.length_us));
      hold_listener_(hold, held);
    };
  }
  if (programs_.setup.test == number_) {
    const RunSpec& spec = programs_.spec;
    chosen.spins =
        spec.spins.empty() && spec.subject.calm_test ? spec.subject.calm_test->spins : spec.spins;
    chosen.has_plain_order = programs_.setup.server_count() == 0;
    chosen.lists_passes =
        chosen.has_plain_order && spec.lists_passes && faults.contains(DELAY_THREADS);
    chosen.on_last_turn = [this](const auto&... turn) { last_turn_listener_(turn...); };
  }
  chosen.on_death = [this](const Death& death) { on_death(death); };
  chosen.on_killed = [this](const Deeds& deeds) { workers_.remember(deeds); };
  chosen.observer = &recorder_;
  return chosen;
}

void Program::on_line(int descriptor, std::string_view line, const OutputWrites& writes) {
  if (line.ends_with('\r')) line.remove_suffix(1);
  if (read_printed_assertion(programs_, programs_.who(number_), line)) return;
  if (number_ >= programs_.node_count()) {
    const bool is_answer = descriptor == 1 && !programs_.setup.has_free_clients;
    if (read_broken_rule(programs_, programs_.who(number_), line, is_answer)) return;
    if (!sanitizer_report_in(line).empty())
      programs_.findings.remark("a client prints a sanitizer's report");
    if (programs_.reads_half_lines) return;  // that is no answer
  }
  if (!reader_(descriptor, line) || trimmed(line).empty()) return;
  console_log_.add(programs_.now(), without_colours(line));
  coloured_log_.add(programs_.now(), line);
  add_to_log(line, writes, /*is_in_file=*/false);
}

void Program::on_text(const TextUse& use) {
  if (use.kind == TextUse::Kind::kPrint) {
    ++print_count_;
    // A daemon's last words may go nowhere. But what a test discards may be a secret, or noise.
    if (use.is_discarded && programs_.setup.test == number_) return;
    return endings_.add(use, programs_.now(), use.bytes);
  }
  if (!file_listener_) return;
  for (const LogFiles::Line& line : log_files_.take(use, recorder_)) {
    if (!use.is_printed && line.text != last_line_.first)
      endings_.add(use, programs_.now(), line.text + "\n");
    on_file_line(line);
  }
}

void Program::on_file_line(const LogFiles::Line& line) {
  if (trimmed(line.text).empty()) return;
  if (last_line_ != std::pair(line.text, false)) file_listener_(line);
  add_to_log(line.text, line.writes, /*is_in_file=*/true);
}

void Program::flush_lines() {
  machine_.flush_lines();
  for (const LogFiles::Line& line : log_files_.flush()) on_file_line(line);
  // No more of a report will come.
  for (const auto& [pid, at] : endings_.suspects()) {
    if (const std::optional<Ending> end = dead_thread(pid)) report_dead_thread(*end);
  }
}

// Many loggers write each line to a file and to the console.
void Program::add_to_log(std::string_view line, const OutputWrites& writes, bool is_in_file) {
  if (last_line_.first == line && last_line_.second != is_in_file) return;
  last_line_ = {std::string(line), is_in_file};
  log_.add(programs_.now(), without_colours(line));
  programs_.write_log(number_, "", line, writes);
}

bool Program::start(const ProgramStart& command) {
  for (ProgramLog* one : {&log_, &console_log_, &coloured_log_}) {
    if (machine_.exit()) *one = {};
    one->note_restart();
  }
  endings_ = {};
  last_crash_.reset();
  workers_.on_start();
  last_line_ = {};
  started_at_ = programs_.now();
  entrypoint_advice_ = launch_.service ? "" : entrypoint_advice(command);
  const std::string error = machine_.start(command);
  if (!error.empty()) programs_.findings.give_up("a program cannot be loaded: " + error);
  return error.empty();
}

uint64_t Program::contact_count() const {
  uint64_t count = 0;
  for (uint32_t node = 0; node < programs_.node_count(); ++node)
    count += recorder_.contact_with(node).attempt_count;
  return count;
}

FailureText Program::advice_if_silent() const {
  return recorder_.answered_at() >= started_at_ ? "" : entrypoint_advice_;
}

FailureText Program::advice_if_starting() const {
  return programs_.now() - started_at_ < programs_.setup.starts_within ? advice_if_silent() : "";
}

Time Program::run(Time now) {
  const Time next = machine_.run(now, programs_.plan_ms());
  if (!machine_.breakdown().empty()) {
    programs_.findings.give_up(
        fmt::format("{}: {}", to_string(programs_.who(number_)), machine_.breakdown()));
  }
  const std::optional<Duration> left = watch_threads();
  return left ? std::min(next, now + *left) : next;
}

std::string Program::exit_text() const {
  const std::optional<ProgramExit> exit = machine_.exit();
  return exit ? exit_text_of(*exit) : "cannot go on in the simulator";
}

}  // namespace tally::sim
