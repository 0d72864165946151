// The part of ProcessHost that says whether its node works, and whether it may end.
#include <fmt/format.h>

#include <algorithm>

#include "core/text.h"
#include "core/user_text.h"
#include "sim/programs/nodes/process_host.h"

namespace tally::sim {

bool ProcessHost::is_up() const {
  if (service_ && (rests() || service_->hook() || service_->rules().runs_once))
    return has_finished();
  const Launch& launch = program_.launch();
  // Without these fields, only the clients judge a program that does not end after SIGTERM.
  const bool is_watched = launch.probe || !launch.ready_when.empty();
  return has_node() && operator_.kills_at() == kNever &&
         (life_.phase == Phase::kReady || !is_watched);
}

void ProcessHost::check() {
  if (test_ || has_finished()) return;
  // A project may have no client that would miss a service, so its restart is watched for a while.
  if (service_ && start_count() > 1 && !programs_.is_booting)
    watched_until_ = life_.started_at + start_time();
  operator_.set_checking(program_.launch().probe || !is_up() ||
                         watching_time_left() > Duration(0) || failed_start_count_ > 0);
  if (operator_.is_checking()) run_soon();
}

// Returns "" if its trouble is that of any node.
std::string ProcessHost::service_complaint() const {
  if (!service_) return {};
  if (service_->is_waiting()) return "waits for the services in its depends_on";
  if (const std::optional<Errand>& hook = service_->hook())
    return "is not up: " + hook->failure_text();
  if (service_->rules().runs_once && has_node()) return "has not ended" + program_.last_words();
  return {};
}

std::string ProcessHost::complaint() const {
  if (std::string text = service_complaint(); !text.empty()) return text;
  const std::optional<Replacement::Setback>& setback = replacement_.last_setback();
  const std::optional<Errand>& probe = operator_.probe();
  std::string text;
  if (preparing_) {
    text = "is not prepared: " + preparing_->failure_text();
  } else if (is_stuck_in_replacement()) {
    text = "is not replaced: " + (setback ? setback->text : "its commands have not ended");
  } else if (failed_start_count_ > 1 && (!has_node() || settling_time_left() > Duration(0))) {
    text = fmt::format("has failed at its last {} starts: it {}{}", failed_start_count_, exit_text_,
                       program_.last_words());
  } else if (!has_node()) {
    text = fmt::format("is down: it {}{}", exit_text_, program_.last_words());
  } else if (life_.phase == Phase::kAskedToStop && !is_up()) {
    text = "has not ended after SIGTERM" + program_.last_words();
  } else if (life_.phase == Phase::kStarting) {
    text = fmt::format("has not printed {} (ready_when) in a whole line{}",
                       excerpt(program_.launch().ready_when), program_.last_words());
  } else {
    text = "is no working member: " + (probe ? probe->failure_text() : "its probe has not run");
    if (service_ && probe && probe->is_too_slow())
      text += ". `healthcheck.timeout` gives it more time";
  }
  if (!preparing_ && !is_stuck_in_replacement() && life_.phase != Phase::kAskedToStop)
    text += program_.advice_if_silent();
  return has_damaged_disk() ? "has a damaged disk, and " + text : text;
}

std::string ProcessHost::symptom() const {
  if (preparing_) return preparing_->symptom();
  if (service_) {
    if (const std::optional<Errand>& hook = service_->hook()) return hook->symptom();
  }
  if (is_stuck_in_replacement())
    return replacement_.last_setback() ? replacement_.last_setback()->symptom
                                       : "it is not replaced";
  if (is_up() && operator_.probe()) return operator_.probe()->symptom();
  if (!has_node()) return program_.symptom();
  if (life_.phase == Phase::kAskedToStop) return "it does not end after SIGTERM";
  return program_.symptom_since(life_.started_at, "a node is not up");
}

bool ProcessHost::has_fallen_silent() const {
  const auto has_asked = [&](const Program* client) {
    return client->number() >= programs_.node_count() &&
           client->recorder().contact_with(number()).last_at >
               life_.started_at + programs_.setup.starts_within;
  };
  const std::optional<VirtualTime> answered_at = program_.recorder().answered_at();
  return answered_at && answered_at < life_.started_at &&
         std::ranges::any_of(programs_.all, has_asked);
}

// A new member that has run for a while speaks for itself.
bool ProcessHost::is_stuck_in_replacement() const {
  if (replacement_.stage() != Stage::kJoining) return replacement_.is_under_way();
  return replacement_.last_setback() && settling_time_left() > Duration(0);
}

Duration ProcessHost::start_time() const {
  return std::min(programs_.setup.starts_within, programs_.setup.recovers_within / 3);
}

// Without a probe, only time tells a start that works from one that will fail again.
Duration ProcessHost::settling_time_left() const {
  // Docker counts a start as successful after this time.
  constexpr Duration kServiceTime = ms(10'000);
  const Duration of_service =
      service_ ? std::min(kServiceTime, programs_.setup.recovers_within / 3) : Duration(0);
  return std::max(start_time(), of_service) - age();
}

Duration ProcessHost::watching_time_left() const {
  return failed_start_count_ > 0 ? settling_time_left() : watched_until_ - programs_.now();
}

// ---- Ends

void ProcessHost::note_disk_trouble() {
  const uint64_t count = program_.machine().disk_trouble_count();
  if (std::exchange(life_.disk_trouble_count, count) != count)
    life_.disk_trouble_at = programs_.now();
}

// A program that goes on for long has got over the error, unless it says otherwise.
bool ProcessHost::gives_up_on_disk(const Ending& end) const {
  if (!life_.disk_trouble_at) return false;
  const Duration patience =
      std::clamp(10 * programs_.setup.election_timeout, kShutdownTime, ms(10'000));
  return end.names_disk_error || programs_.now() - *life_.disk_trouble_at <= patience;
}

std::string ProcessHost::age_text() const {
  return fmt::format("{} ms after its {}", age() / ms(1), start_count() == 1 ? "start" : "restart");
}

const char* ProcessHost::exit_rule() const {
  if (age() >= programs_.setup.starts_within) return "a process ends without a cause";
  return start_count() == 1 ? "a server does not start" : "a server does not start again";
}

// Only the disk excuses a crash, and only a deliberate one.
bool ProcessHost::judge_crash(const Ending& crash) {
  note_disk_trouble();
  if (crash.kind == Ending::Kind::kAbort && gives_up_on_disk(crash)) {
    life_.disk_trouble_at = programs_.now();  // its other processes may follow
    return false;
  }
  if (crash.kind == Ending::Kind::kAbort && has_damaged_disk()) return false;
  // With `restart`, many services wait for their database in this way.
  if (crash.kind == Ending::Kind::kAbort && service_ && program_.launch().may_exit &&
      programs_.is_booting) {
    programs_.findings.remark(fmt::format("{} crashes during the boot, as `restart` allows: {}",
                                          printable(programs_.setup.host_name(number())),
                                          crash.symptom));
    return false;
  }
  failures_.on_crash(crash, age_text(), exit_rule());
  return true;
}

void ProcessHost::judge_exit() {
  exit_text_ = program_.exit_text();
  const std::optional<ProgramExit> exit = program_.machine().exit();
  const bool may_exit = program_.launch().may_exit;
  if (failures_.has_crash()) {
    return failures_.report_crash(!may_exit && life_.phase != Phase::kAskedToStop &&
                                  !life_.disk_trouble_at && !has_damaged_disk());
  }
  if (!exit) return;
  if (gives_up_on_disk(program_.last_ending())) {
    exit_text_ += ", as it may after a full or failing disk";
    programs_.findings.remark("a server ends after a full or failing disk, and is started again");
    return;
  }
  if (life_.phase == Phase::kAskedToStop) {
    const bool obeys = exit->signal == stop_signal() || exit->code == 128 + stop_signal();
    if (exit->has_failed() && !obeys)
      programs_.findings.remark("a server that is asked to stop " + exit_text_);
    return;
  }
  if (has_damaged_disk() && (!may_exit || exit->has_failed())) {
    exit_text_ += ", as it may with a damaged disk";
    disk_state_ = DiskState::kCondemned;
    programs_.findings.remark("a server stops after damage, and gets a new disk");
    return;
  }
  if (replacement_.excuse(*exit)) {
    exit_text_ += ", as it may while it is replaced";
    return;
  }
  if (service_ && service_->finish(age())) {
    operator_.on_end();
    return operator_.set_checking(false);
  }
  if (may_exit && (!service_ || exit->has_failed() ||
                   service_->rules().restart == ServiceRules::Restart::kAlways)) {
    programs_.findings.remark(service_ ? fmt::format("{} {}, and `restart` starts it again",
                                                     printable(programs_.setup.host_name(number())),
                                                     exit_text_)
                                       : "a server ends as may_exit allows, and is started again");
    // `restart: always` may well repeat a job. But a server that serves no more has failed.
    const std::optional<VirtualTime> served_at = program_.recorder().accepted_at();
    const bool has_failed =
        exit->has_failed() || (service_ && served_at && *served_at < life_.started_at);
    failed_start_count_ =
        has_failed && settling_time_left() > Duration(0) ? failed_start_count_ + 1 : 0;
    return;
  }
  failures_.report_exit(age_text(), exit_rule(), service_ ? service_->exit_advice() : "");
}

}  // namespace tally::sim
