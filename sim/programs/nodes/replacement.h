// Replacement replaces a node with a new member: remove, stop, new disk, add, start. A command that
// fails may still have had its effect. So after any setback, it begins again with the removal, and
// no disk is thrown away before that has succeeded.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "sim/programs/nodes/operator.h"

namespace tally::sim {

class Replacement {
 public:
  enum class Stage : uint8_t {
    kNone,
    kLeaving,   // `remove_member` runs beside the program
    kRemoving,  // it runs alone
    kRemoved,   // the next start is on a new disk
    kAdding,    // `prepare` runs, and then `add_member`
    kJoining,   // the program runs, and has not passed its probe
  };

  struct Setback {
    FailureText text;
    std::string symptom;
  };

  Replacement(Programs& programs, Program& program, const Operator& person, NodeSteps& steps)
      : programs_(programs), program_(program), operator_(person), steps_(steps) {}

  Stage stage() const { return stage_; }
  bool is_under_way() const { return stage_ != Stage::kNone; }
  const std::optional<Setback>& last_setback() const { return setback_; }

  // Returns false if the node cannot be replaced, or already is being and does not join yet.
  bool begin();
  void on_lost_disk();
  // Call this whenever the machine starts. Returns true if it must get a new disk.
  bool resume();
  // Returns true if the program may end thus.
  bool excuse(const ProgramExit& exit);
  void end();

  // The command that removes or adds, as the stage needs.
  void start_command();
  bool has_command() const { return command_.has_value(); }
  // Returns when to call it again. The end of the command begins the next stage.
  // REQUIRES: has_command()
  Time run_command(Time now);
  void drop_command() { command_.reset(); }

 private:
  Programs& programs_;
  Program& program_;
  const Operator& operator_;
  NodeSteps& steps_;
  Stage stage_ = Stage::kNone;
  std::optional<Setback> setback_;
  std::optional<Errand> command_;
};

}  // namespace tally::sim
