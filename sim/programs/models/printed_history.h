// The history that free clients print, in any format that `tallysim check` takes.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "sim/programs/models/model.h"

namespace tally::sim {

class PrintedHistory {
 public:
  struct Reading {
    CallHistory calls;  // with the times at which their lines were printed
    Checked checked;
    AttemptsByName checks = {};  // see Work
  };

  void add(VirtualTime at, std::string_view line);
  const std::string& text() const { return text_; }
  // The checkers go by the times in the text.
  Reading check(const ClusterModel& model, VirtualTime healed_at,
                const Circumstances& circumstances) const;

 private:
  std::string text_;
  std::vector<VirtualTime> times_;  // of each line
};

}  // namespace tally::sim
