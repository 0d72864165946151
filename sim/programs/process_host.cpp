#include "sim/programs/process_host.h"

#include <fmt/format.h>

#include <algorithm>
#include <tuple>
#include <utility>

#include "core/text.h"
#include "core/user_text.h"
#include "sim/plan/failure_id.h"
#include "sim/world/sim_tcp.h"

namespace tally::sim {
namespace {

constexpr int kSigterm = 15;

FileDamage file_damage_of(const Fault& fault) {
  FileDamage damage{.prefix = fault.file(),
                    .place = static_cast<uint64_t>(fault.place()),
                    .block_bytes = static_cast<uint64_t>(fault.block_bytes())};
  switch (fault.kind() == CUT_FILE ? Fault::CUT : fault.damage()) {
    case Fault::BIT: damage.kind = FileDamage::Kind::kBit; break;
    case Fault::ZEROS: damage.kind = FileDamage::Kind::kZeros; break;
    case Fault::GARBAGE: damage.kind = FileDamage::Kind::kGarbage; break;
    case Fault::CUT: damage.kind = FileDamage::Kind::kCut; break;
    case Fault::MISSING: damage.kind = FileDamage::Kind::kMissing; break;
  }
  return damage;
}

}  // namespace

ProcessHost::ProcessHost(Programs& programs, uint32_t number)
    : Host(programs.env, number),
      programs_(programs),
      needs_preparing_(programs.setup.nodes[number].prepare.has_value()),
      program_(programs, number, &disk_, [this](int /*descriptor*/, std::string_view line) {
        read_log(line);
        return true;
      }) {
  program_.on_setup_complete([this] { life_.has_said_ready = has_been_up_ = true; });
  program_.on_step(
      [this](StepType type, std::string_view text) { return on_program_step(type, text); });
  program_.on_delay([this](const auto&... delay) { on_delay(delay...); });
  program_.on_crash([this](const Crash& crash) {
    return failures_.take(crash, has_met_disk_error() || has_damaged_disk_);
  });
}

// ---- Starts

void ProcessHost::create_node() {
  notes_.clear();
  life_ = {};
  choose_launch();
  if (has_noticed_damage_) {
    lose_disk();
    programs_.say(number(), "gets a new disk");
  }
  resume_replacement();
  if (change_ == Change::kRemoving) return;
  const std::optional<ProgramStart>& prepare = launch_->prepare;
  if (!needs_preparing_ || !prepare) return start_program();
  ProgramStart start = *prepare;
  start.environment.push_back(fmt::format("TALLY_DISK={}", disk_count_));
  const ClusterSetup& setup = programs_.setup;
  const Duration limit = disk_count_ == 1 ? setup.set_up_attempt_max() : setup.recovers_within / 2;
  preparing_.emplace(programs_, program_, std::move(start), Errand::Rules{"prepare", limit});
  is_shielded_ = true;
  run_soon();
}

Time ProcessHost::continue_preparing() {
  if (!preparing_) return kNever;
  const uint64_t failure_count = preparing_->failure_count();
  const Time next = preparing_->step(now());
  if (preparing_->failure_count() > failure_count) disk_.wipe();
  if (!preparing_->has_succeeded()) return next;
  preparing_.reset();
  program_.machine().sync();
  needs_preparing_ = is_shielded_ = false;
  start_program();
  return now();
}

void ProcessHost::choose_launch() {
  launch_ = is_upgraded_ ? program_.launch().upgrade.get() : &program_.launch();
}

void ProcessHost::ask_to_stop() {
  const ImagePtr& image = launch_->start.image;
  life_.was_asked_to_stop = true;
  program_.machine().send_signal(image ? image->config.stop_signal : kSigterm);
}

void ProcessHost::start_program() {
  if (change_ == Change::kAdding) return start_member_command();
  choose_launch();
  const Launch& launch = *launch_;
  ProgramStart start = launch.start;
  // An operator would repeat a first start that has not come to its end.
  const bool joins = change_ == Change::kJoining && launch.member;
  if (joins || !has_been_up_) {
    const auto& more = joins ? launch.member->join_arguments : launch.first_start;
    start.arguments.insert(start.arguments.end(), more.begin(), more.end());
  }
  life_ = {.started_at = programs_.now(),
           .earlier_disk_trouble_count = program_.machine().disk_trouble_count(),
           .has_said_ready = launch.ready_when.empty()};
  has_been_up_ |= life_.has_said_ready;
  notes_ = {{NoteKind::recovered, kNoNode, 0, 0}};
  if (!program_.start(start)) refusal_ = "its program cannot be loaded";
  run_soon();
}

void ProcessHost::destroy_node() {
  program_.machine().kill();
  failures_.report();
  if (program_.machine().has_synced_in_root())
    programs_.remarks["a server syncs files outside its volumes, which each start loses"] = 1;
  for (const auto& [name, action] : actions_) ++programs_.work.actions[name].unfinished;
  actions_.clear();
  probe_.reset();
  preparing_.reset();
  member_command_.reset();
  is_shielded_ = false;
}

// ---- Steps

void ProcessHost::run_soon() {
  if (has_process()) set_deadline(now());
}

void ProcessHost::run_node() {
  notes_.clear();
  if (programs_.now() == waits_at_) return set_deadline(now() + us(1));
  if (now() >= life_.killed_at) {
    exit_text_ = "is killed by its operator";
    ++programs_.remarks[life_.kill_remark];
    return program_.machine().kill();
  }
  Time next = std::min(program_.run(now()), life_.killed_at);
  if (is_crashing()) return;
  if (!has_process()) return judge_exit();
  next = std::min({next, continue_preparing(), continue_watching()});
  next = std::min(next, continue_replacement());
  if (has_process()) set_deadline(std::min(next, continue_errands()));
}

Time ProcessHost::continue_watching() {
  const std::optional<Duration> left = failures_.time_left();
  if (left > Duration(0)) return now() + *left;
  if (left) failures_.report();
  return kNever;
}

Time ProcessHost::continue_errands() {
  Time next = kNever;
  for (auto& [name, action] : actions_) {
    next = std::min(next, action.step(now()));
    if (!action.is_over()) continue;
    Attempts& attempts = programs_.work.actions[name];
    ++(action.has_succeeded() ? attempts.good : attempts.bad);
    next = now();  // what it has left behind is gone
  }
  actions_.remove_if([](const auto& one) { return one.second.is_over(); });
  const std::optional<ProgramStart>& probe = launch_->probe;
  if (!is_checked_ || !is_up()) return next;
  if (!probe) {
    const Duration left = failed_start_count_ > 0 ? settling_time_left() : Duration(0);
    if (left > Duration(0)) return std::min(next, now() + left);
    is_checked_ = false;
    return next;
  }
  if (!probe_) {
    probe_.emplace(programs_, program_, *probe,
                   Errand::Rules{.name = "the probe",
                                 .attempt_max = programs_.setup.answers_within,
                                 .shows_output = false});
  }
  next = std::min(next, probe_->step(now()));
  if (!probe_->has_succeeded()) return next;
  probe_.reset();
  is_checked_ = false;
  if (change_ == Change::kJoining) end_replacement();
  return next;
}

void ProcessHost::read_log(std::string_view line) {
  const Launch& launch = program_.launch();
  failures_.on_line(line);
  if (programs_.reads_half_lines) return;
  if (!life_.has_said_ready && line_has(line, launch.ready_when)) {
    life_.has_said_ready = has_been_up_ = true;
  }
  if (launch.leads_when.empty() || !line_has(line, launch.leads_when)) return;
  life_.election = ++programs_.election_count;
  notes_.push_back({NoteKind::became_leader, kNoNode, life_.election, 0});
}

Effects ProcessHost::step_effects() const {
  if (notes_.empty()) return {};
  if (notes_.back().kind == NoteKind::became_leader) return {{"says that it leads"}};
  return {{"runs " + printable(launch_->start.arguments[0])}};
}

// ---- Whether it works

bool ProcessHost::is_up() const {
  const Launch& launch = program_.launch();
  // Without these fields, only the clients judge a program that does not end after SIGTERM.
  const bool is_watched = launch.probe || !launch.ready_when.empty();
  return has_node() && life_.has_said_ready && life_.killed_at == kNever &&
         !(life_.was_asked_to_stop && is_watched);
}

void ProcessHost::check() {
  probe_.reset();
  is_checked_ = program_.launch().probe || !is_up() || failed_start_count_ > 0;
  if (is_checked_) run_soon();
}

std::string ProcessHost::complaint() const {
  std::string text;
  if (preparing_) {
    text = "is not prepared: " + preparing_->failure_text();
  } else if (is_stuck_in_replacement()) {
    text = "is not replaced: " +
           (change_failure_.empty() ? "its commands have not ended" : change_failure_);
  } else if (failed_start_count_ > 1 && (!has_node() || settling_time_left() > Duration(0))) {
    text = fmt::format("has failed at its last {} starts: it {}{}", failed_start_count_, exit_text_,
                       program_.last_words());
  } else if (!has_node()) {
    text = fmt::format("is down: it {}{}", exit_text_, program_.last_words());
  } else if (life_.was_asked_to_stop && !is_up()) {
    text = "has not ended after SIGTERM" + program_.last_words();
  } else if (!life_.has_said_ready) {
    text = fmt::format("has not printed {} (ready_when) in a whole line{}",
                       excerpt(program_.launch().ready_when), program_.last_words());
  } else {
    text = "is no working member: " + (probe_ ? probe_->failure_text() : "its probe has not run");
  }
  return has_damaged_disk_ ? "has a damaged disk, and " + text : text;
}

std::string ProcessHost::symptom() const {
  if (preparing_) return preparing_->symptom();
  if (is_stuck_in_replacement())
    return change_symptom_.empty() ? "it is not replaced" : change_symptom_;
  if (is_up() && probe_) return probe_->symptom();
  if (!has_node()) return program_.symptom();
  if (life_.was_asked_to_stop) return "it does not end after SIGTERM";
  const std::string error = program_.log().symptom(life_.started_at);
  return error.empty() ? "a node is not up" : error;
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

bool ProcessHost::has_met_disk_error() const {
  return program_.machine().disk_trouble_count() > life_.earlier_disk_trouble_count;
}

// Without a probe, only time tells a start that works from one that will fail again.
Duration ProcessHost::settling_time_left() const {
  const ClusterSetup& setup = programs_.setup;
  return life_.started_at + std::min(setup.starts_within, setup.recovers_within / 3) -
         programs_.now();
}

void ProcessHost::judge_exit() {
  exit_text_ = program_.exit_text();
  const std::optional<ProgramExit> exit = program_.machine().exit();
  const bool may_exit = program_.launch().may_exit;
  // Nothing excuses a crash, which failures_ will report.
  if (failures_.has_crash() && (has_met_disk_error() || has_damaged_disk_ || may_exit)) return;
  if (has_met_disk_error()) {
    exit_text_ += ", as it may after a full or failing disk";
    ++programs_.remarks["a server ends after a full or failing disk, and is started again"];
    return;
  }
  if (life_.was_asked_to_stop || !exit) return;
  if (has_damaged_disk_ && (!may_exit || exit->code != 0 || exit->signal != 0)) {
    exit_text_ += ", as it may with a damaged disk";
    has_noticed_damage_ = true;
    ++programs_.remarks["a server stops after damage, and gets a new disk"];
    return;
  }
  if (excuse_exit_in_replacement(*exit)) return;
  if (may_exit) {
    ++programs_.remarks["a server ends as may_exit allows, and is started again"];
    const bool has_failed = exit->code != 0 || exit->signal != 0;
    failed_start_count_ =
        has_failed && settling_time_left() > Duration(0) ? failed_start_count_ + 1 : 0;
    return;
  }
  const Duration age = programs_.now() - life_.started_at;
  std::string_view clause = "a process ends without a cause";
  if (age < programs_.setup.starts_within) {
    clause = start_count() == 1 ? "a server does not start" : "a server does not start again";
  }
  program_.blame(failures_.with_first_line(with_symptom(clause, program_.symptom())),
                 fmt::format("n{} {}, {} ms after its {}{}", id().value(), exit_text_, age / ms(1),
                             start_count() == 1 ? "start" : "restart", program_.last_words()),
                 programs_.now(), programs_.now() - std::min(age, ms(100)));
}

// ---- Faults, and the operator

void ProcessHost::jump_clock(Duration by) {
  program_.machine().jump_wall_clock(by);
  run_soon();
}

void ProcessHost::set_seed(uint64_t seed) {
  Host::set_seed(seed);
  program_.machine().set_seed(machine_seed(seed, number()));
}

void ProcessHost::replace_disk() {
  disk_.wipe();
  ++disk_count_;
  needs_preparing_ = program_.launch().prepare.has_value();
  has_damaged_disk_ = has_noticed_damage_ = false;
}

void ProcessHost::lose_disk() {
  replace_disk();
  if (program_.launch().member) change_ = Change::kRemoving;
}

void ProcessHost::write_back() {
  program_.machine().sync();
  program_.machine().set_harsh_disk(env_.params.disk().harsh());
}

std::string ProcessHost::damage(const Fault& fault) {
  std::string what = "its disk is wiped";
  if (fault.kind() == WIPE) {
    lose_disk();
  } else {
    what = printable(program_.machine().damage(file_damage_of(fault)));
    has_damaged_disk_ |= !what.empty();
    programs_.has_damaged_file |= has_damaged_disk_;
  }
  // A program does not say when it has made up for a loss, so only a replacement ends this.
  if (!what.empty()) first_start_after_damage_ = start_count() + 1;
  return what;
}

bool ProcessHost::begin_fault(const Fault& fault) {
  if (fault.kind() == UPGRADE) return can_upgrade();
  if (fault.kind() == NEW_DISK) return begin_replacement();
  if (fault.kind() == DELAY_THREADS) return begin_delays(fault);
  if (!has_node()) return false;
  run_soon();
  switch (fault.kind()) {
    case STOP: ask_to_stop(); return true;
    case STALL_THREADS:
      program_.machine().stall_thread(static_cast<uint64_t>(fault.place()));
      return true;
    case RESET_CLIENTS: {
      size_t count = 0;
      for (uint32_t from = programs_.node_count(); from < env_.tcp->machine_count(); ++from) {
        count += env_.tcp->reset_connections(from, number());
      }
      return count > 0;
    }
    case ACTION:
      actions_.emplace_back(
          std::piecewise_construct, std::tuple(printable(fault.action())),
          std::forward_as_tuple(programs_, program_, launch_->actions.at(fault.action()),
                                Errand::Rules{.name = "the action " + printable(fault.action()),
                                              .attempt_max = programs_.setup.recovers_within / 2,
                                              .is_repeated = false}));
      take_action_step(fault.action());
      return true;
    default: return false;
  }
}

void ProcessHost::end_fault(const Fault& fault) {
  if (fault.kind() == DELAY_THREADS) end_delays(fault);
  if (fault.kind() != STALL_THREADS) return;
  program_.machine().release_threads();
  run_soon();
}

void ProcessHost::kill_at(Time at, const char* remark) {
  if (at >= life_.killed_at) return;
  life_.killed_at = at;
  life_.kill_remark = remark;
  run_soon();
}

void ProcessHost::upgrade() {
  is_upgraded_ = true;
  ++programs_.remarks["a node is upgraded"];
  programs_.say(number(), has_node() ? "gets SIGTERM for its upgrade" : "will start upgraded");
  if (has_node()) {
    kill_at(now() + programs_.setup.recovers_within / 3,
            "a server does not end for its upgrade, and is killed");
    ask_to_stop();
  }
  check();
}

void ProcessHost::restart_after_disk_error() {
  if (!has_node() || !has_met_disk_error()) return;
  programs_.say(number(), "has met a full or failing disk, so its operator restarts it");
  kill_at(now(),
          "a server that has met a full or failing disk is killed at healing, and started again");
}

bool ProcessHost::replace_if_damaged() {
  constexpr const char* kRemark = "a server does not work after damage, and gets a new disk";
  if (has_passed() || !has_damaged_disk_ || has_noticed_damage_) return false;
  programs_.say(number(), complaint());
  has_noticed_damage_ = true;
  if (has_node()) {
    kill_at(now(), kRemark);
  } else {
    ++programs_.remarks[kRemark];
  }
  return true;
}

}  // namespace tally::sim
