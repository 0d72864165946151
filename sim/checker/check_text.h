// Judges the text of a history as `tallysim check` does. Like the whole checker, it is
// deterministic: its limits are steps and bytes, not time.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "sim/checker/jepsen.h"

namespace tally::sim {

struct TextCheck {
  std::string error;  // if not empty, the input is wrong, and the other fields mean nothing
  // Its reason has the witness with its lines, every bad key, and what else would explain it.
  CheckResult result;
  bool has_answers = false;  // a history without any proves nothing, and its verdict is kUnknown
  uint64_t key_count = 0;
  std::string first_value;
  std::string assumptions;              // whole lines that say how the text was read
  std::vector<Anomaly> anomalies = {};  // of transactions
};

// `text` is in Tally's format or in one of Jepsen's. `model` is one of kModelNames, or empty if the
// operations shall decide. `file_name` is used only for the error.
TextCheck check_history_text(std::string_view text, std::string_view model,
                             const CheckOptions& options = {},
                             std::string_view file_name = "history");

// The same for a `history` that has been read from `text` without an error.
TextCheck judge_history(const JepsenHistory& history, std::string_view text, CheckOptions options,
                        const ForEach& for_each = for_each_in_order);

}  // namespace tally::sim
