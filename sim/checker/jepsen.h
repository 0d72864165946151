// Reads the histories of Jepsen and Maelstrom: EDN or JSON (one map after the other, or one list of
// them), or the lines of a log. docs/checker.md says what their operations mean.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "sim/checker/calls.h"

namespace tally::sim {

// This many bytes at the start of a file decide which format it has.
inline constexpr size_t kJepsenStartBytes = size_t{4} << 20;
// Returns true if a file that begins with `start` is meant to be a history of Jepsen.
bool is_jepsen_history(std::string_view start);

enum class ModelKind : uint8_t { kCounter, kRegister, kKv };

struct JepsenHistory {
  // The operations are in `calls`, and this is their model. If it is null, they are in `counters`.
  const SequentialModel* model = nullptr;
  std::vector<Call> calls;
  History counters;
  TimeUnit time_unit = TimeUnit::kNanosecond;
  std::string error;  // "FILE:LINE: what is wrong"

  bool ok() const { return error.empty(); }
};

using JepsenProgress = std::function<void(uint64_t line_count, uint64_t read_bytes)>;

// Reads a history of one of the ready-made models. Without `kind`, the operations decide which.
// `file_name` is used only for the error.
JepsenHistory parse_jepsen(std::string_view text, std::string_view file_name,
                           std::optional<ModelKind> kind = std::nullopt,
                           const JepsenProgress& on_progress = {});

// Reads a history for a model of your own. Values become EDN texts, and :key becomes Call::key. The
// arguments are the :value of the invocation, or its elements if it is a vector. The result is the
// :value of the :ok.
JepsenHistory parse_jepsen(std::string_view text, std::string_view file_name,
                           const SequentialModel& model);

}  // namespace tally::sim
