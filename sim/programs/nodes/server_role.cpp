#include "sim/programs/nodes/server_role.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "core/check.h"
#include "core/text.h"
#include "sim/plan/risks.h"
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

ServerRole::ServerRole(Programs& programs, NodeRecords& records, uint32_t number)
    : ProcessHost(programs, records, number) {
  program_.on_setup_complete([this] { become_ready(); });
  program_.on_crash([this](const Ending& crash) { return judge_crash(crash); });
  program_.on_log_file(
      [this](const LogFiles::Line& line) { failures_.on_line(line.text, line.path); });
}

// ---- Starts

void ServerRole::create_node() {
  if (!has_been_up_) narrate_name();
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
  if (disk_state_ != DiskState::kBlank || !prepare) return start_program();
  ProgramStart start = *prepare;
  start.environment.push_back(fmt::format("TALLY_DISK={}", disk_count_));
  const ClusterSetup& setup = programs_.setup;
  const Duration limit = disk_count_ == 1 ? setup.set_up_attempt_max() : setup.recovers_within / 2;
  preparing_.emplace(programs_, program_, std::move(start), Errand::Rules{"prepare", limit});
  is_shielded_ = true;
  run_soon();
}

Time ServerRole::continue_preparing() {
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

void ServerRole::become_ready() {
  has_been_up_ = true;
  if (life_.phase == Phase::kStarting) life_.phase = Phase::kReady;
}

int ServerRole::stop_signal() const {
  const ImagePtr& image = operator_.launch().start.image;
  return image ? image->config.stop_signal : kSigterm;
}

void ServerRole::ask_to_stop() {
  life_.phase = Phase::kAskedToStop;
  program_.machine().send_signal(stop_signal());
}

void ServerRole::start_program() {
  if (replacement_.stage() == Stage::kAdding) {
    replacement_.start_command();
    return run_soon();
  }
  operator_.on_start();
  CHECK(!preparing_ && disk_state_ != DiskState::kCondemned, "it starts only on a usable disk");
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
  ProcessHost::launch(start);
  run_soon();
}

void ServerRole::destroy_node() {
  ProcessHost::destroy_node();
  operator_.on_end();
  preparing_.reset();
  replacement_.drop_command();
  is_shielded_ = false;
}

// ---- Steps

void ServerRole::run_node() {
  notes_.clear();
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
  next = std::min(next, continue_commands());
  if (has_process()) set_deadline(std::min(next, continue_operating()));
}

Time ServerRole::continue_replacement() {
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

Time ServerRole::continue_operating() {
  Time next = operator_.run_actions(now());
  if (!operator_.is_checking() || !is_up()) return next;
  next = std::min(next, continue_check());
  if (!operator_.is_checking() && replacement_.stage() == Stage::kJoining) {
    replacement_.end();
    if (!has_damaged_disk()) first_start_after_damage_ = 0;
  }
  return next;
}

Time ServerRole::continue_check() {
  return operator_.run_check(now(), now() + watching_time_left());
}

void ServerRole::read_log(std::string_view line) {
  const Launch& launch = program_.launch();
  if (programs_.reads_half_lines) return;
  if (life_.phase != Phase::kReady && line_has(line, launch.ready_when)) become_ready();
  if (launch.leads_when.empty() || !line_has(line, launch.leads_when)) return;
  life_.election = ++records_.election_count;
  notes_.push_back({NoteKind::became_leader, kNoNode, life_.election, 0});
}

// ---- Faults, and the operator

void ServerRole::replace_disk() {
  disk_.wipe();
  ++disk_count_;
  disk_state_ = program_.launch().prepare ? DiskState::kBlank : DiskState::kSound;
}

void ServerRole::lose_disk() {
  replace_disk();
  replacement_.on_lost_disk();
}

bool ServerRole::begin_replacement() {
  if (!replacement_.begin()) return false;
  operator_.set_checking(false);
  first_start_after_damage_ = start_count() + 1;
  if (has_node()) run_soon();
  return true;
}

std::string ServerRole::damage(const Fault& fault) {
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

bool ServerRole::begin_fault(const Fault& fault) {
  if (fault.kind() == UPGRADE) return can_upgrade();
  if (fault.kind() == NEW_DISK) return begin_replacement();
  if (!has_node()) return ProcessHost::begin_fault(fault);
  switch (fault.kind()) {
    case STOP:
      run_soon();
      ask_to_stop();
      return true;
    case RESET_CLIENTS: {
      run_soon();
      size_t count = 0;
      for (uint32_t from = programs_.node_count(); from < env_.tcp->machine_count(); ++from) {
        count += env_.tcp->reset_connections(from, number());
      }
      return count > 0;
    }
    case ACTION:
      run_soon();
      operator_.begin_action(fault.action());
      return true;
    default: return ProcessHost::begin_fault(fault);
  }
}

void ServerRole::kill_at(Time at, const char* remark) {
  if (at >= operator_.kills_at()) return;
  operator_.kill_at(at, remark);
  run_soon();
}

void ServerRole::upgrade() {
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

void ServerRole::restart_after_disk_error() {
  if (!has_node() || !life_.disk_trouble_at) return;
  programs_.say(number(), "has met a full or failing disk, so its operator restarts it");
  kill_at(now(),
          "a server that has met a full or failing disk is killed at healing, and started again");
}

void ServerRole::heal() {
  resume();
  restart_after_disk_error();
}

bool ServerRole::replace_if_damaged() {
  constexpr const char* kRemark = "a server does not work after damage, and gets a new disk";
  if (has_passed() || disk_state_ != DiskState::kDamaged) return false;
  programs_.say(number(), complaint().text());
  disk_state_ = DiskState::kCondemned;
  if (has_node()) {
    kill_at(now(), kRemark);
  } else {
    programs_.findings.remark(kRemark);
  }
  return true;
}

}  // namespace tally::sim
