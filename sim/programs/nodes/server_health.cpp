// The part of ServerRole that says whether its node works, and whether it may end.
#include <fmt/format.h>

#include <algorithm>

#include "core/text.h"
#include "core/user_text.h"
#include "sim/programs/nodes/server_role.h"

namespace tally::sim {

bool ServerRole::is_up() const {
  const Launch& launch = program_.launch();
  // Without these fields, only the clients judge a program that does not end after SIGTERM.
  const bool is_watched = launch.probe || !launch.ready_when.empty();
  return has_node() && operator_.kills_at() == kNever &&
         (life_.phase == Phase::kReady || !is_watched);
}

bool ServerRole::has_reached(Goal goal) const {
  switch (goal) {
    case Goal::kPrepared: return disk_state_ != DiskState::kBlank;
    case Goal::kUp: return is_up();
    case Goal::kIdle:
      return !operator_.has_action() && !replacement_.is_under_way() &&
             (!has_node() || operator_.kills_at() == kNever);
    case Goal::kWorking: return has_passed();
    case Goal::kDone: break;
  }
  return true;
}

void ServerRole::check() {
  operator_.set_checking(program_.launch().probe || !is_up() ||
                         watching_time_left() > Duration(0) || failed_start_count_ > 0);
  if (operator_.is_checking()) run_soon();
}

FailureText ServerRole::complaint() const {
  const std::optional<Replacement::Setback>& setback = replacement_.last_setback();
  const Errand* probe = this->probe();
  FailureText text;
  if (preparing_) {
    text = "is not prepared: " + preparing_->failure_text();
  } else if (is_stuck_in_replacement()) {
    text = "is not replaced: " + (setback ? setback->text : "its commands have not ended");
  } else if (failed_start_count_ > 1 && (!has_node() || settling_time_left() > Duration(0))) {
    text = fmt::format("has failed at its last {} starts: it {}", failed_start_count_, exit_text_) +
           program_.last_words();
  } else if (!has_node()) {
    text = fmt::format("is down: it {}", exit_text_) + program_.last_words();
  } else if (life_.phase == Phase::kAskedToStop && !is_up()) {
    text = "has not ended after SIGTERM" + program_.last_words();
  } else if (life_.phase == Phase::kStarting) {
    text = fmt::format("has not printed {} (ready_when) in a whole line",
                       excerpt(program_.launch().ready_when)) +
           program_.last_words();
  } else {
    text = "is no working member: " + (probe ? probe->failure_text() : "its probe has not run");
    if (probe && probe->is_too_slow()) text += FailureText::sentence(slow_probe_advice());
  }
  if (!preparing_ && !is_stuck_in_replacement() && life_.phase != Phase::kAskedToStop)
    text += program_.advice_if_silent();
  return has_damaged_disk() ? "has a damaged disk, and " + text : text;
}

std::string ServerRole::symptom() const {
  if (preparing_) return preparing_->symptom();
  if (is_stuck_in_replacement())
    return replacement_.last_setback() ? replacement_.last_setback()->symptom
                                       : "it is not replaced";
  if (is_up() && probe() != nullptr) return probe()->symptom();
  if (!has_node()) return program_.symptom();
  if (life_.phase == Phase::kAskedToStop) return "it does not end after SIGTERM";
  return program_.symptom_since(life_.started_at, "a node is not up");
}

bool ServerRole::has_fallen_silent() const {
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
bool ServerRole::is_stuck_in_replacement() const {
  if (replacement_.stage() != Stage::kJoining) return replacement_.is_under_way();
  return replacement_.last_setback() && settling_time_left() > Duration(0);
}

Duration ServerRole::start_time() const {
  return std::min(programs_.setup.starts_within, programs_.setup.recovers_within / 3);
}

// Without a probe, only time tells a start that works from one that will fail again.
Duration ServerRole::watching_time_left() const {
  return failed_start_count_ > 0 ? settling_time_left() : watched_until_ - programs_.now();
}

// ---- Ends

void ServerRole::note_disk_trouble() {
  const uint64_t count = program_.machine().disk_trouble_count();
  if (std::exchange(life_.disk_trouble_count, count) != count)
    life_.disk_trouble_at = programs_.now();
}

// A program that goes on for long has got over the error, unless it says otherwise.
bool ServerRole::gives_up_on_disk(const Ending& end) const {
  if (!life_.disk_trouble_at) return false;
  const Duration patience =
      std::clamp(10 * programs_.setup.election_timeout, kShutdownTime, ms(10'000));
  return end.names_disk_error || programs_.now() - *life_.disk_trouble_at <= patience;
}

std::string ServerRole::age_text(VirtualTime at) const {
  return fmt::format("{} ms after its {}", (at - life_.started_at) / ms(1),
                     start_count() == 1 ? "start" : "restart");
}

const char* ServerRole::exit_rule() const {
  if (age() >= programs_.setup.starts_within) return "a process ends without a cause";
  return start_count() == 1 ? "a server does not start" : "a server does not start again";
}

// The disk excuses any crash but a defect.
bool ServerRole::judge_crash(const Ending& crash) {
  note_disk_trouble();
  const bool is_defect = crash.kind == Ending::Kind::kDefect;
  if (!is_defect && gives_up_on_disk(crash)) {
    life_.disk_trouble_at = programs_.now();  // its other processes may follow
    return false;
  }
  if (!is_defect && has_damaged_disk()) return false;
  if (crash.kind == Ending::Kind::kAbort && excuse_abort(crash)) return false;
  failures_.on_crash(crash, age_text(crash.scene.at));
  return true;
}

void ServerRole::judge_exit() {
  exit_text_ = program_.exit_text();
  const std::optional<ProgramExit> exit = program_.machine().exit();
  const bool may_exit = program_.launch().may_exit;
  if (failures_.has_crash()) return failures_.report_crash();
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
  judge_own_exit(*exit);
}

void ServerRole::judge_own_exit(const ProgramExit& exit) {
  if (!program_.launch().may_exit) return report_exit("");
  programs_.findings.remark("a server ends as may_exit allows, and is started again");
  count_restart(exit.has_failed());
}

void ServerRole::count_restart(bool has_failed) {
  failed_start_count_ =
      has_failed && settling_time_left() > Duration(0) ? failed_start_count_ + 1 : 0;
}

void ServerRole::report_exit(const FailureText& advice) {
  failures_.report_exit(age_text(programs_.now()), exit_rule(), advice);
}

}  // namespace tally::sim
