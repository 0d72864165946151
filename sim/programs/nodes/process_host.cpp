#include "sim/programs/nodes/process_host.h"

#include <fmt/format.h>

#include <algorithm>
#include <tuple>
#include <utility>

#include "core/text.h"
#include "sim/explain/story_text.h"
#include "sim/plan/risks.h"
#include "sim/programs/search/delay_plans.h"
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

ProcessHost::ProcessHost(Programs& programs, NodeRecords& records, uint32_t number)
    : Host(programs.env, number),
      programs_(programs),
      records_(records),
      program_(programs, number, &disk_, [this](int /*descriptor*/, std::string_view line) {
        read_log(line);
        return true;
      }) {
  program_.on_setup_complete([this] { become_ready(); });
  program_.on_step([this](const NodeStep& step) {
    return !programs_.setup.is_spared(this->number()) &&
           steps_.on_program_step(programs_.now(), step);
  });
  program_.on_delay([this](const auto&... delay) { delays_.on_delay(delay...); });
  program_.on_busy([this](const BusyOrder& order) { delays_.on_busy(order); });
  if (programs.setup.test == number) {
    // A test may crash its own processes on purpose, and its files are no logs.
    test_ = std::make_unique<TestWatch>(programs, program_);
    return;
  }
  if (program_.launch().service) service_ = std::make_unique<ServiceLife>(programs, program_);
  program_.on_crash([this](const Ending& crash) { return judge_crash(crash); });
  program_.on_log_file(
      [this](const LogFiles::Line& line) { failures_.on_line(line.text, line.path); });
}

// ---- Starts

void ProcessHost::create_node() {
  const std::string given_name = programs_.setup.host_name(number());
  if (programs_.narrator != nullptr && !has_been_up_ &&
      given_name != to_string(programs_.who(number())))
    programs_.narrator->write_line(node_name_line(programs_.now(), number(), given_name));
  if (test_ || rests()) return run_soon();
  notes_.clear();
  life_ = {.disk_trouble_count = program_.machine().disk_trouble_count()};
  operator_.on_start();
  if (disk_state_ == DiskState::kCondemned) {
    lose_disk();
    programs_.say(number(), "gets a new disk");
  }
  if (replacement_.resume()) {
    replace_disk();
    programs_.say(number(), "gets a new disk");
  }
  if (replacement_.stage() == Stage::kRemoving) return run_soon();
  const std::optional<ProgramStart>& prepare = operator_.launch().prepare;
  if (!is_unprepared() || !prepare) return start_program();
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
  disk_state_ = DiskState::kSound;
  is_shielded_ = false;
  start_program();
  return now();
}

void ProcessHost::become_ready() {
  has_been_up_ = true;
  if (life_.phase == Phase::kStarting) life_.phase = Phase::kReady;
}

int ProcessHost::stop_signal() const {
  if (service_) return service_->rules().stop_signal;
  const ImagePtr& image = operator_.launch().start.image;
  return image ? image->config.stop_signal : kSigterm;
}

void ProcessHost::ask_to_stop() {
  life_.phase = Phase::kAskedToStop;
  program_.machine().send_signal(stop_signal());
}

void ProcessHost::start_program() {
  if (replacement_.stage() == Stage::kAdding) {
    replacement_.start_command();
    return run_soon();
  }
  operator_.on_start();
  const Launch& launch = operator_.launch();
  ProgramStart start = launch.start;
  // An operator would repeat a first start that has not come to its end.
  const bool joins = replacement_.stage() == Stage::kJoining && launch.member;
  if (joins || !has_been_up_) {
    const auto& more = joins ? launch.member->join_arguments : launch.first_start;
    start.arguments.insert(start.arguments.end(), more.begin(), more.end());
  }
  life_ = {.started_at = programs_.now(),
           .disk_trouble_count = program_.machine().disk_trouble_count()};
  if (start_count() > 1) life_.inherited_change = program_.machine().last_change();
  if (launch.ready_when.empty()) become_ready();
  notes_ = {{NoteKind::recovered, kNoNode, 0, 0}};
  if (!program_.start(start)) refusal_ = "its program cannot be loaded";
  if (service_) service_->on_start();
  // Other services may wait for its health.
  if (service_ && launch.probe && !service_->has_met(StartCondition::kHealthy)) check();
  run_soon();
}

void ProcessHost::destroy_node() {
  program_.machine().kill();
  failures_.report();
  if (program_.machine().has_synced_in_root())
    programs_.findings.remark_once(
        "a server syncs files outside its volumes, which each start loses");
  operator_.on_end();
  if (service_) service_->on_end(age());
  preparing_.reset();
  replacement_.drop_command();
  is_shielded_ = false;
}

// ---- Steps

void ProcessHost::run_soon() {
  if (has_process()) set_deadline(now());
}

void ProcessHost::run_node() {
  notes_.clear();
  if (test_) return set_deadline(continue_test());
  if (service_ && service_->is_waiting()) return set_deadline(continue_waiting());
  if (steps_.waits_at(programs_.now())) return set_deadline(now() + us(1));
  if (operator_.kill_if_due(now())) {
    exit_text_ = "is killed by its operator";
    return;
  }
  Time next = std::min(program_.run(now()), operator_.kills_at());
  note_disk_trouble();
  if (is_crashing()) return;
  if (!has_process()) return judge_exit();
  if (life_.phase == Phase::kReady && life_.inherited_change > 0 &&
      program_.machine().has_unsaved_data(std::exchange(life_.inherited_change, 0)))
    take_risk(kUnsyncedRestart);
  next = std::min({next, continue_preparing(), continue_watching()});
  next = std::min(next, continue_replacement());
  if (service_) next = std::min(next, service_->step(now()));
  if (has_process()) set_deadline(std::min(next, continue_operating()));
}

void ProcessHost::release_test() {
  test_begins_at_ = programs_.calm_until();
  if (state() == State::kUp) run_soon();
}

Time ProcessHost::continue_test() {
  const auto on_own_clock = [&](VirtualTime at) {
    return at == VirtualTime::max() ? kNever : now() + (at - programs_.now());
  };
  if (programs_.now() < test_begins_at_) return on_own_clock(test_begins_at_);
  if (!test_->has_begun()) {
    test_->on_start();
    start_program();
    program_.machine().close_input();
    return now();
  }
  const Time next = program_.run(now());
  return std::min({next, continue_watching(), on_own_clock(test_->check())});
}

Time ProcessHost::continue_waiting() {
  const VirtualTime at = service_->starts_at();
  if (at == VirtualTime::max()) return kNever;
  if (programs_.now() < at) return now() + (at - programs_.now());
  start_program();
  return now();
}

Time ProcessHost::continue_watching() {
  const std::optional<Duration> left = failures_.time_left();
  if (left > Duration(0)) return now() + *left;
  if (left) failures_.report();
  return kNever;
}

Time ProcessHost::continue_replacement() {
  if (!replacement_.has_command()) return kNever;
  const Time next = replacement_.run_command(now());
  if (replacement_.has_command()) return next;
  if (replacement_.stage() == Stage::kJoining) {
    operator_.set_checking(true);
    program_.machine().sync();
    start_program();
    return now();
  }
  exit_text_ = replacement_.stage() == Stage::kRemoved ? "is no member any more, and is stopped"
                                                       : "will be removed again";
  program_.machine().kill();
  return kNever;
}

Time ProcessHost::continue_operating() {
  Time next = operator_.run_actions(now());
  if (!operator_.is_checking() || !is_up()) return next;
  if (service_ && operator_.launch().probe) {
    const Duration pause = std::max(service_->rules().first_probe_after - age(),
                                    programs_.is_booting ? Duration(0) : watching_time_left());
    if (pause > Duration(0)) return std::min(next, now() + pause);
  }
  next = std::min(next, operator_.run_check(now(), now() + watching_time_left()));
  if (!operator_.is_checking() && service_ && operator_.launch().probe) service_->on_healthy();
  if (!operator_.is_checking() && replacement_.stage() == Stage::kJoining) {
    replacement_.end();
    if (!has_damaged_disk()) first_start_after_damage_ = 0;
  }
  return next;
}

void ProcessHost::read_log(std::string_view line) {
  const Launch& launch = program_.launch();
  if (test_) test_->on_line(line);
  failures_.on_line(line);
  if (programs_.reads_half_lines) return;
  if (life_.phase != Phase::kReady && line_has(line, launch.ready_when)) become_ready();
  if (launch.leads_when.empty() || !line_has(line, launch.leads_when)) return;
  life_.election = ++records_.election_count;
  notes_.push_back({NoteKind::became_leader, kNoNode, life_.election, 0});
}

Effects ProcessHost::step_effects() const {
  if (notes_.empty()) return {};
  if (notes_.back().kind == NoteKind::became_leader) return {{"says that it leads"}};
  return {{"runs " + printable(operator_.launch().start.arguments[0])}};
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
  disk_state_ = program_.launch().prepare ? DiskState::kBlank : DiskState::kSound;
}

void ProcessHost::lose_disk() {
  replace_disk();
  replacement_.on_lost_disk();
}

bool ProcessHost::begin_replacement() {
  if (!replacement_.begin()) return false;
  first_start_after_damage_ = start_count() + 1;
  if (has_node()) run_soon();
  return true;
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
    if (!what.empty() && disk_state_ == DiskState::kSound) disk_state_ = DiskState::kDamaged;
  }
  // A program does not say when it has made up for a loss, so only a replacement ends this.
  if (!what.empty()) first_start_after_damage_ = start_count() + 1;
  return what;
}

bool ProcessHost::begin_fault(const Fault& fault) {
  if (fault.kind() == UPGRADE) return can_upgrade();
  if (fault.kind() == NEW_DISK) return begin_replacement();
  if (is_delay(fault.kind())) return delays_.begin(fault);
  if (!has_node()) return has_finished();  // it then counts as a fault that nobody has felt
  run_soon();
  switch (fault.kind()) {
    case STOP:
      ask_to_stop();
      if (service_)
        kill_at(now() + std::min(service_->rules().stop_time, programs_.setup.recovers_within / 2),
                "a service does not end within stop_grace_period, and is killed");
      return true;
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
    case ACTION: operator_.begin_action(fault.action()); return true;
    default: return false;
  }
}

void ProcessHost::end_fault(const Fault& fault) {
  if (is_delay(fault.kind()) && delays_.end(fault)) run_soon();
  if (fault.kind() != STALL_THREADS) return;
  program_.machine().release_threads();
  run_soon();
}

void ProcessHost::kill_at(Time at, const char* remark) {
  if (at >= operator_.kills_at()) return;
  operator_.kill_at(at, remark);
  run_soon();
}

void ProcessHost::upgrade() {
  operator_.upgrade();
  programs_.findings.remark("a node is upgraded");
  programs_.say(number(), has_node() ? "gets SIGTERM for its upgrade" : "will start upgraded");
  if (has_node()) {
    kill_at(now() + programs_.setup.recovers_within / 3,
            "a server does not end for its upgrade, and is killed");
    ask_to_stop();
  }
  check();
}

void ProcessHost::restart_after_disk_error() {
  if (!has_node() || !life_.disk_trouble_at) return;
  programs_.say(number(), "has met a full or failing disk, so its operator restarts it");
  kill_at(now(),
          "a server that has met a full or failing disk is killed at healing, and started again");
}

void ProcessHost::heal() {
  resume();
  if (!test_) return restart_after_disk_error();
  test_->on_healed();
  run_soon();
}

bool ProcessHost::replace_if_damaged() {
  constexpr const char* kRemark = "a server does not work after damage, and gets a new disk";
  if (has_passed() || disk_state_ != DiskState::kDamaged) return false;
  programs_.say(number(), complaint());
  disk_state_ = DiskState::kCondemned;
  if (has_node()) {
    kill_at(now(), kRemark);
  } else {
    programs_.findings.remark(kRemark);
  }
  return true;
}

}  // namespace tally::sim
