// The part of Program that learns how its processes end.
#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "sim/plan/failure_id.h"
#include "sim/programs/machines/program.h"

namespace tally::sim {

// Pipelines end by SIGPIPE, and `timeout` may send any signal, so for such an end the process must
// be a server. Without memory, no process ends as it should.
bool Program::is_violent(const Death& death) const {
  const bool is_asked_for = death.exit->signal == machine_.stop_signal();
  if (!is_forced(*death.exit) || death.is_of_command ||
      (is_asked_for && !death.exit->is_out_of_memory))
    return false;
  return death.exit->is_out_of_memory || death.ends_program || workers_.is_server(death.deeds);
}

void Program::place(Ending& end) const {
  end.scene.node = number_;
  for (Stack& stack : end.scene.stacks) stack.machine = to_string(programs_.who(number_));
}

// A test or a client has a verdict of its own.
std::optional<Ending> Program::dead_thread(int pid) {
  std::optional<Ending> end =
      endings_.dead_thread(pid, [&](int tid) { return machine_.has_thread(tid); });
  if (!end || number_ >= programs_.node_count() || programs_.setup.test == number_) return {};
  place(*end);
  return end;
}

void Program::report_dead_thread(const Ending& end) {
  if (!crash_listener_(end)) programs_.findings.remark("the process " + end.text());
}

std::optional<Duration> Program::watch_threads() {
  for (const auto& [pid, at] : endings_.suspects()) {
    if (at > programs_.now()) continue;
    if (const std::optional<Ending> end = dead_thread(pid)) report_dead_thread(*end);
  }
  std::optional<Duration> left;
  for (const auto& [pid, at] : endings_.suspects())
    left = std::clamp(at - programs_.now(), Duration(0), left.value_or(kMoment));
  return left;
}

void Program::on_death(const Death& death) {
  const bool is_of_node = number_ < programs_.node_count() && !death.is_of_command;
  if (death.own_signal != 0 ||
      (is_of_node && death.tid != 0 && programs_.spec.cores_at == programs_.now()))
    write_core(death.tid, death.own_signal);
  // An Errand says how its command has ended.
  if (!death.exit || (death.is_of_command && death.own_signal == 0)) return;
  const bool needs_stack = death.own_signal != 0;
  const std::optional<Ending> thread_end = dead_thread(death.pid);
  Ending end =
      endings_.classify(death, programs_.now(),
                        needs_stack ? machine_.stack_of(death.tid) : Stack(), is_violent(death));
  place(end);
  if (thread_end && !end.is_crash() && (death.ends_program || workers_.is_server(death.deeds)))
    report_dead_thread(*thread_end);

  if (!death.is_of_command)
    death.exit->has_failed() ? workers_.remember(death.deeds) : workers_.on_success(death.deeds);

  const bool is_last = death.ends_program && !death.is_of_command;
  if (is_last) {
    if (death.exit->has_failed() && failed_end_listener_) failed_end_listener_();
    for (const LogFiles::Line& line : log_files_.flush()) on_file_line(line);
    last_ending_ = end;
  }
  if (death.own_signal != 0 || (end.is_crash() && !is_last))
    programs_.say(number_, "its process " + end.text());
  if (end.is_crash() && death.is_of_command) last_command_crash_ = end;
  if (end.is_crash() && !death.is_of_command) {
    last_crash_ = end;
    if (workers_.excuse(death, end))
      return programs_.findings.remark("a short command of a script fails: " + end.text());
    if (crash_listener_ && crash_listener_(end)) return;
  } else if (const std::optional<Ending>& excused = workers_.last_excused();
             is_last && death.exit->has_failed() && crash_listener_ && excused &&
             programs_.now() - excused->scene.at <= kMoment) {
    crash_listener_(*excused);  // the script has not gone on
  }
  if (death.own_signal != 0 ||
      (!is_last && (end.is_crash() || (is_of_node && death.exit->has_failed()))))
    programs_.findings.remark("the process " + end.text());
}

void Program::reconsider_short_commands() {
  const std::optional<Ending> crash = workers_.reconsider(machine_.deeds());
  if (crash && crash_listener_) crash_listener_(*crash);
}

void Program::write_core(int tid, int signal) const {
  if (programs_.spec.cores.empty()) return;
  CoreFile core = machine_.write_core(tid, signal, programs_.spec.cores);
  core.title += fmt::format(" on {} at {} ms{}", to_string(programs_.who(number_)),
                            ms_text(programs_.now().time_since_epoch().count()),
                            signal != 0 ? ", as it " + exit_text_of({.signal = signal}) : "");
  if (std::ranges::count(programs_.cores, core.command, &CoreFile::command) == 0)
    programs_.cores.push_back(std::move(core));
}

VirtualTime Program::end_began_at() const {
  const bool is_sudden = machine_.exit() && machine_.exit()->signal != 0;
  return programs_.now() - (is_sudden ? kMoment : kShutdownTime);
}

std::string Program::symptom_since(VirtualTime since, const std::string& otherwise) const {
  if (machine_.exit() && machine_.exit()->is_out_of_memory) return exit_text();
  std::string last = (machine_.exit() ? coloured_log_ : console_log_).symptom(since);
  std::string all = last.empty() ? otherwise : last;
  for (const ProgramLog* one : {&console_log_, &log_}) {
    const std::string error = one->symptom(since);
    if (!error.empty() && std::exchange(last, error) != error) all = with_symptom(all, error);
  }
  return all;
}

// A script ends soon after its program.
const Ending& Program::parting_end() const {
  const bool has_crashed = last_crash_ && programs_.now() - last_crash_->scene.at <= kMoment;
  return has_crashed ? *last_crash_ : last_ending_;
}

std::string Program::parting_symptom() const {
  return parting_end().symptom.empty() ? exit_text() : parting_end().symptom;
}

const Ending* Program::command_crash() const {
  const bool is_recent =
      last_command_crash_ && programs_.now() - last_command_crash_->scene.at <= kMoment;
  return is_recent ? &*last_command_crash_ : nullptr;
}

}  // namespace tally::sim
