#include "sim/programs/nodes/replacement.h"

namespace tally::sim {

bool Replacement::begin() {
  if (!program_.launch().member || (is_under_way() && stage_ != Stage::kJoining)) return false;
  if (stage_ == Stage::kJoining) programs_.findings.remark("a member is removed while it joins");
  stage_ = Stage::kLeaving;
  if (program_.machine().is_running()) start_command();
  return true;
}

void Replacement::on_lost_disk() {
  if (program_.launch().member) stage_ = Stage::kRemoving;
}

bool Replacement::resume() {
  if (stage_ == Stage::kAdding) stage_ = Stage::kRemoving;
  if (stage_ == Stage::kLeaving || stage_ == Stage::kRemoving) start_command();
  if (stage_ != Stage::kRemoved) return false;
  stage_ = Stage::kAdding;
  return true;
}

void Replacement::start_command() {
  const MemberCommands& member = *operator_.launch().member;
  const bool adds = stage_ == Stage::kAdding;
  const std::string name = adds ? "add_member" : "remove_member";
  command_.emplace(
      programs_, program_, adds ? member.add : member.remove,
      Errand::Rules{
          .name = name, .attempt_max = programs_.setup.recovers_within / 2, .is_repeated = !adds});
  steps_.on_command(name);
}

Time Replacement::run_command(Time now) {
  const Time next = command_->step(now);
  const bool has_succeeded = command_->has_succeeded();
  if (!has_succeeded && command_->failure_count() > 0)
    setback_ = {command_->failure_text(), command_->symptom()};
  if (!command_->is_over()) return next;
  command_.reset();
  const Stage after_success = stage_ == Stage::kAdding ? Stage::kJoining : Stage::kRemoved;
  stage_ = has_succeeded ? after_success : Stage::kRemoving;
  return kNever;
}

// A server may give up if it was removed, or cannot join. Other codes than these are panics.
bool Replacement::excuse(const ProgramExit& exit) {
  const bool is_orderly = exit.signal == 0 && (exit.code == 0 || exit.code == 1);
  if (!is_under_way() || (!is_orderly && !program_.launch().may_exit)) return false;
  if (stage_ == Stage::kJoining) {
    setback_ = {"the new member " + exit_text_of(exit) + program_.last_words(), program_.symptom()};
    programs_.findings.remark("a new member ends before it works, and is replaced again: " +
                              setback_->symptom);
  } else {
    programs_.findings.remark("a server ends while it is removed: " + program_.symptom());
  }
  command_.reset();
  stage_ = Stage::kRemoving;
  return true;
}

void Replacement::end() {
  stage_ = Stage::kNone;
  setback_.reset();
  programs_.say(program_.number(), "works as a new member");
  programs_.findings.remark("a member is replaced");
}

}  // namespace tally::sim
