// The part of ProcessHost that replaces its node with a new member: remove, stop, new disk, add,
// start. A command that fails may still have had its effect. So after any setback, the operator
// begins again with the removal, and no disk is thrown away before that has succeeded.
#include <fmt/format.h>

#include "sim/programs/process_host.h"

namespace tally::sim {

bool ProcessHost::begin_replacement() {
  if (!program_.launch().member || change_ != Change::kNone) return false;
  change_ = Change::kLeaving;
  first_start_after_damage_ = start_count() + 1;
  if (has_node()) start_member_command();
  return true;
}

// Called whenever the machine starts.
void ProcessHost::resume_replacement() {
  if (change_ == Change::kAdding) change_ = Change::kRemoving;
  if (change_ == Change::kLeaving || change_ == Change::kRemoving) start_member_command();
  if (change_ != Change::kRemoved) return;
  replace_disk();
  programs_.say(number(), "gets a new disk");
  change_ = Change::kAdding;
}

void ProcessHost::start_member_command() {
  const std::optional<MemberCommands>& member = launch_->member;
  if (!member) return;
  const bool adds = change_ == Change::kAdding;
  const std::string name = adds ? "add_member" : "remove_member";
  member_command_.emplace(
      programs_, program_, adds ? member->add : member->remove,
      Errand::Rules{
          .name = name, .attempt_max = programs_.setup.recovers_within / 2, .is_repeated = !adds});
  take_action_step(name);
  run_soon();
}

Time ProcessHost::continue_replacement() {
  if (!member_command_) return kNever;
  const Time next = member_command_->step(now());
  const bool has_succeeded = member_command_->has_succeeded();
  if (!has_succeeded && member_command_->failure_count() > 0) {
    change_failure_ = member_command_->failure_text();
    change_symptom_ = member_command_->symptom();
  }
  if (!member_command_->is_over()) return next;
  member_command_.reset();
  if (change_ == Change::kAdding && has_succeeded) {
    change_ = Change::kJoining;
    is_checked_ = true;
    program_.machine().sync();
    start_program();
    return now();
  }
  change_ = has_succeeded ? Change::kRemoved : Change::kRemoving;
  exit_text_ = has_succeeded ? "is no member any more, and is stopped" : "will be removed again";
  program_.machine().kill();
  return kNever;
}

// A server may give up if it was removed, or cannot join. Other codes than these are panics.
bool ProcessHost::excuse_exit_in_replacement(const ProgramExit& exit) {
  const bool is_orderly = exit.signal == 0 && (exit.code == 0 || exit.code == 1);
  if (change_ == Change::kNone || (!is_orderly && !program_.launch().may_exit)) return false;
  if (change_ == Change::kJoining) {
    change_failure_ = fmt::format("the new member {}{}", exit_text_, program_.last_words());
    change_symptom_ = program_.symptom();
    ++programs_
          .remarks["a new member ends before it works, and is replaced again: " + change_symptom_];
  } else {
    ++programs_.remarks["a server ends while it is removed: " + program_.symptom()];
  }
  exit_text_ += ", as it may while it is replaced";
  member_command_.reset();
  change_ = Change::kRemoving;
  return true;
}

// A new member that has run for a while speaks for itself.
bool ProcessHost::is_stuck_in_replacement() const {
  if (change_ != Change::kJoining) return change_ != Change::kNone;
  return !change_failure_.empty() && settling_time_left() > Duration(0);
}

void ProcessHost::end_replacement() {
  change_ = Change::kNone;
  change_failure_ = change_symptom_ = "";
  if (!has_damaged_disk_) first_start_after_damage_ = 0;
  programs_.say(number(), "works as a new member");
  ++programs_.remarks["a member is replaced"];
}

}  // namespace tally::sim
