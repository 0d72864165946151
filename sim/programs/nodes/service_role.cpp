#include "sim/programs/nodes/service_role.h"

#include <fmt/format.h>

#include <algorithm>
#include <tuple>
#include <utility>

#include "core/check.h"
#include "core/text.h"
#include "sim/world/fault_runner.h"
#include "sim/world/sim_tcp.h"

namespace tally::sim {
namespace {

// As in moby's restartmanager: a start has succeeded after this time, and until then pauses double.
constexpr Duration kGoodLife = ms(10'000);
constexpr Duration kPauseMin = ms(100);
constexpr Duration kPauseMax = ms(60'000);

}  // namespace

ServiceRole::ServiceRole(Programs& programs, NodeRecords& records, uint32_t number)
    : ServerRole(programs, records, number) {
  if (program_.launch().probe) health_.emplace(programs, program_);
  set_interface(false);
}

// The commands of a template keep their container alive.
void ServiceRole::set_interface(bool is_there) {
  env_.tcp->set_interface(number(), is_there || rules_.runs_commands);
}

std::string ServiceRole::name() const { return printable(programs_.setup.host_name(number())); }

// ---- Starts

bool ServiceRole::has_met(StartCondition condition) const {
  if (condition == StartCondition::kCompleted) return has_finished();
  if (condition == StartCondition::kHealthy) return has_started_ && has_been_healthy();
  return has_started_ || has_finished();
}

void ServiceRole::release() {
  // Docker takes about this long for a start, and projects rely on that.
  constexpr Duration kStartTime = ms(500);
  CHECK(is_waiting());
  if (starts_at_ != VirtualTime::max()) return;
  starts_at_ = programs_.now() + kStartTime;
  run_soon();
}

void ServiceRole::create_node() {
  if (!rests()) return ServerRole::create_node();
  if (is_waiting()) narrate_name();
  run_soon();
}

void ServiceRole::run_node() {
  CHECK(!rests() || !has_node(), "a service that waits or has finished runs no program");
  if (!is_waiting()) return ServerRole::run_node();
  notes_.clear();
  if (programs_.now() < starts_at_) return set_deadline(on_own_clock(starts_at_));
  start_program();
}

void ServiceRole::start_program() {
  CHECK(!has_finished(), "a finished service never starts again");
  CHECK(!is_backing_off(), "a service starts before its pause is over");
  stage_ = Stage::kRunning;
  is_between_jobs_ = false;
  set_interface(true);
  ServerRole::start_program();
  if (!rules_.has_input) program_.machine().close_input();
  begin_hook(0);
  if (health_) health_->on_start(now());
  if (programs_.is_booting && needs_health() && !has_been_healthy()) check();
}

void ServiceRole::begin_hook(size_t position) {
  hook_.reset();
  hook_position_ = position;
  if (position == rules_.post_start.size()) {
    has_started_ = true;
    return;
  }
  hook_.emplace(programs_, program_, rules_.post_start[position],
                Errand::Rules{"post_start", programs_.setup.set_up_attempt_max()});
}

// ---- Health

bool ServiceRole::is_up() const {
  return rests() || hook_ || rules_.runs_once ? has_finished() : ServerRole::is_up();
}

bool ServiceRole::has_reached(Goal goal) const {
  if (goal == Goal::kUp && is_between_jobs_ && !needs_health()) return true;
  // `setup` may be what makes it healthy.
  const bool lacks_health = goal == Goal::kUp && !programs_.setup.setup && !has_passed();
  return !lacks_health && ServerRole::has_reached(goal);
}

void ServiceRole::check() {
  if (has_finished()) return;
  // A project may have no client that would miss a service, so its restart is watched for a while.
  const ClusterSetup& setup = programs_.setup;
  const bool is_only_sign = !health_ && !setup.has_workload() && setup.templates.empty();
  if (start_count() > 1 && !programs_.is_booting)
    watch_until(programs_.now() - age() + (is_only_sign ? settling_time() : start_time()));
  if (!programs_.is_booting) checked_since_ = programs_.now();
  ServerRole::check();
}

Time ServiceRole::continue_check() {
  const Duration left = programs_.is_booting && health_ ? Duration(0) : watching_time_left();
  if (left > Duration(0)) return now() + left;
  if (!needs_health() || health_->has_passed_since(checked_since_)) operator_.set_checking(false);
  return kNever;
}

bool ServiceRole::awaits_health_check(VirtualTime since) const {
  return !has_passed() && has_node() && is_up() && needs_health() &&
         !health_->has_checked_since(since);
}

void ServiceRole::give_up_on_health() {
  if (!needs_health() || has_been_healthy() || rules_.is_health_awaited || !is_up() ||
      probe() == nullptr)
    return;
  has_given_up_on_health_ = true;
  operator_.set_checking(false);
  const std::string text =
      fmt::format("{} never gets healthy, so its health is not checked; {}", name(), symptom());
  programs_.findings.warn(text);
  // Nothing else could show that the service works.
  if (!programs_.setup.has_workload() && programs_.setup.templates.empty())
    programs_.findings.doubt(text);
}

// The others may depend on a service that is still starting.
Duration ServiceRole::extra_recovery_time() const {
  return start_count() > 1 ? rules_.health.start_period : Duration(0);
}

Duration ServiceRole::settling_time() const {
  return std::max(start_time(), std::min(kGoodLife, programs_.setup.recovers_within / 3));
}

FailureText ServiceRole::complaint() const {
  if (is_waiting()) return "waits for the services in its depends_on";
  if (hook_) return "is not up: " + hook_->failure_text();
  if (rules_.runs_once && has_node()) return "has not ended" + program_.last_words();
  return ServerRole::complaint();
}

std::string ServiceRole::slow_probe_advice() const {
  return "`healthcheck.timeout` gives it more time";
}

std::string ServiceRole::symptom() const {
  return hook_ ? hook_->symptom() : ServerRole::symptom();
}

// ---- Ends

void ServiceRole::ask_to_stop() {
  ServerRole::ask_to_stop();
  kill_at(now() + std::min(rules_.stop_time, programs_.setup.recovers_within / 2),
          "a service does not end within stop_grace_period, and is killed");
}

// With `restart`, many services wait for their database in this way. A project whose test comes
// after healing may do so at each start.
bool ServiceRole::excuse_abort(const Ending& crash) {
  const bool is_starting = programs_.setup.tests_after_healing && start_count() > 1 &&
                           age() < settling_time() &&
                           !(program_.recorder().accepted_at() >= programs_.now() - age());
  if (!program_.launch().may_exit || !(programs_.is_booting || is_starting)) return false;
  programs_.findings.remark(fmt::format("{} crashes during {}, as `restart` allows: {}", name(),
                                        programs_.is_booting ? "the boot" : "a restart",
                                        crash.symptom));
  return true;
}

void ServiceRole::judge_own_exit(const ProgramExit& exit) {
  const bool is_repeated = rules_.restart == ServiceRules::Restart::kAlways;
  if (!exit.has_failed() && !is_repeated && is_job_done()) {
    stage_ = Stage::kFinished;
    programs_.say(number(), "exits with the code 0, and is finished");
    on_end();
    operator_.on_end();
    return operator_.set_checking(false);
  }
  if (program_.launch().may_exit && (exit.has_failed() || is_repeated)) {
    programs_.findings.remark(
        fmt::format("{} {}, and `restart` starts it again", name(), exit_text()));
    // `restart: always` may well repeat a job. But a server that serves no more has failed.
    const std::optional<VirtualTime> served_at = program_.recorder().accepted_at();
    is_between_jobs_ = !exit.has_failed() && !served_at;
    back_off();
    return count_restart(exit.has_failed() || (served_at && *served_at < programs_.now() - age()));
  }
  report_exit(
      exit.has_failed() || has_been_healthy() || !rules_.must_get_healthy
          ? ""
          : FailureText::sentence(
                "It has never been healthy. A server must stay in the foreground, and a job "
                "needs `healthcheck: {disable: true}`"));
}

void ServiceRole::back_off() {
  pause_ = age() >= kGoodLife ? kPauseMin : std::clamp(2 * pause_, kPauseMin, kPauseMax);
  restarts_at_ = programs_.now() + pause_;
}

Duration ServiceRole::restart_delay() const {
  return is_backing_off() ? restarts_at_ - programs_.now() : ServerRole::restart_delay();
}

Duration ServiceRole::next_pause() const {
  return has_node() && age() >= kGoodLife ? Duration(0) : std::min(2 * pause_, kPauseMax);
}

bool ServiceRole::is_job_done() {
  if (rules_.runs_once) return true;
  if (rules_.must_get_healthy && !has_been_healthy()) {
    // A server goes to the background soon. Later, only a check could tell it from a job.
    if (age() < ms(5000) || health_->has_checked_since({})) return false;
    programs_.findings.doubt(
        name() +
        " exits with 0 before its first health check. Give it a shorter `interval` if it "
        "is a server, or `healthcheck: {disable: true}` if it is a job");
    return true;
  }
  if (programs_.faults.has_begun()) return judge_end_after_fault();
  if (program_.launch().probe || !rules_.ports.empty() || program_.recorder().accepted_at())
    programs_.findings.remark(
        name() + " has a health check, ports or clients, but exits with 0 and is finished");
  return true;
}

// Compose does not say whether a service is a job or a server, so this goes by what it has done.
// Returns false if it is certainly a server.
bool ServiceRole::judge_end_after_fault() {
  const bool has_served = program_.recorder().accepted_at().has_value();
  const bool gives_up = age() < std::min(longest_life_, programs_.setup.starts_within);
  if (has_been_healthy() || (has_served && gives_up)) return false;
  if ((!has_served && !gives_up) || rules_.restart == ServiceRules::Restart::kOnFailure) {
    programs_.findings.remark(name() + " exits with 0 after a fault, and counts as a finished job");
    return true;
  }
  programs_.findings.doubt(fmt::format(
      "{} exits with 0 {}. Give it a `healthcheck` if it is a server, or `restart: on-failure` if "
      "it is a job that may end",
      name(),
      has_served ? "after a fault, although it has served others" : "just after its restart"));
  return true;
}

void ServiceRole::destroy_node() {
  ServerRole::destroy_node();
  on_end();
  if (moving_fault_count_ > 0 && !rests()) move();
}

void ServiceRole::on_end() {
  if (!rests()) longest_life_ = std::max(longest_life_, age());
  // Whoever starts a container by hand begins anew.
  if (!is_backing_off()) pause_ = Duration(0);
  set_interface(false);
  hook_.reset();
  if (health_) health_->on_end();
  kill_commands();
}

// ---- Addresses

bool ServiceRole::begin_fault(const Fault& fault) {
  if (fault.kind() != MOVE_ADDRESS) return ServerRole::begin_fault(fault);
  ++moving_fault_count_;
  if (state() == State::kDown && !rests()) move();
  return programs_.setup.can_move(number());
}

void ServiceRole::end_fault(const Fault& fault) {
  if (fault.kind() == MOVE_ADDRESS && !is_spared(MOVE_ADDRESS)) --moving_fault_count_;
  CHECK(moving_fault_count_ >= 0);
  ServerRole::end_fault(fault);
}

void ServiceRole::move() {
  if (programs_.setup.can_move(number()) && programs_.network.move(number())) ++move_count_;
}

// ---- Commands

void ServiceRole::begin_command(const TemplateCommand& command, Duration limit, OnEnd on_end) {
  programs_.say(number(), "starts " + command.name);
  commands_.emplace_back(
      std::piecewise_construct, std::tuple(std::move(on_end)),
      std::forward_as_tuple(
          programs_, program_, command.start,
          Errand::Rules{
              .name = command.name, .attempt_max = limit, .is_repeated = false, .is_test = true}));
}

void ServiceRole::kill_commands() {
  for (const auto& [on_end, command] : std::exchange(commands_, {})) on_end(command);
}

Time ServiceRole::continue_commands() {
  Time next = hook_ ? hook_->step(now()) : kNever;
  if (hook_ && hook_->has_succeeded()) {
    begin_hook(hook_position_ + 1);
    next = now();
  }
  if (health_) next = std::min(next, health_->step(now(), operator_.is_checking()));
  for (auto& [on_end, command] : commands_) {
    next = std::min(next, command.step(now()));
    if (!command.is_over()) continue;
    on_end(command);
    next = now();  // what it has left behind is gone
  }
  commands_.remove_if([](const auto& one) { return one.second.is_over(); });
  return next;
}

}  // namespace tally::sim
