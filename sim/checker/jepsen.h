// Reads the histories of Jepsen and Maelstrom: EDN or JSON (one map after the other, or one list of
// them), or the lines of a log. formats/README.md says what their operations mean.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "sim/checker/calls.h"
#include "sim/checker/transactions.h"

namespace tally::sim {

// This many bytes at the start of a file decide which format it has.
inline constexpr size_t kJepsenStartBytes = size_t{4} << 20;
// Returns true if a file that begins with `start` is meant to be a history of Jepsen.
bool is_jepsen_history(std::string_view start);

enum class ModelKind : uint8_t {
  kCounter,
  kRegister,
  kKv,
  kMutex,
  kSet,
  kQueue,
  kUnorderedQueue,
  kListAppend
};
inline constexpr std::array<std::string_view, 8> kModelNames = {
    "counter", "register", "kv", "mutex", "set", "queue", "unordered-queue", "list-append"};
std::optional<ModelKind> model_named(std::string_view name);

// When a :fail of :cas says that the comparison was false: never, if its :error is
// precondition-failed, or also if it has no :error.
enum class FailedCas : uint8_t { kNothing, kStated, kMismatch };

// What a file does not say itself. The operations decide what is nullopt.
struct ReadOptions {
  std::optional<ModelKind> kind = {};
  std::optional<bool> has_pair_keys = {};  // whether each :value is [key value]
  FailedCas failed_cas = FailedCas::kStated;
  bool ignores_nil_reads = false;  // of a register or a map
  bool has_first_value = false;    // if so, a history of only reads is that of a register
};

// Another way to read the file, and what to tell the user if a violation goes away with it.
struct OtherReading {
  ReadOptions options;
  std::string advice;
  bool is_as_likely = false;  // then the user must choose
};

// Lines or events of one kind that were not taken for operations.
struct PassedOver {
  std::string_view what;
  uint64_t count = 0;
  int64_t first_line = 0;
};

inline constexpr std::string_view kOwnFormat = "Tally";

struct JepsenHistory {
  // The operations are in `calls`, and this is their model. If it is null, they are in `counters`.
  const SequentialModel* model = nullptr;
  std::vector<Call> calls;
  History counters;
  TimeUnit time_unit = TimeUnit::kNanosecond;
  std::string error;  // "FILE:LINE: what is wrong"

  // How the file was read.
  ModelKind kind = ModelKind::kCounter;  // means nothing for a model of your own
  std::string_view format = kOwnFormat;  // or "EDN", "JSON" or "text"
  std::string_view key_origin = {};      // such as ":key"
  std::vector<std::string> meanings = {};
  std::vector<PassedOver> passed_over = {};
  std::vector<OtherReading> other_readings = {};
  HistorySource source = {};
  TransactionHistory transactions =
      {};  // has the operations of kListAppend, which is never guessed

  size_t op_count() const { return calls.size() + counters.size() + transactions.all.size(); }
  bool ok() const { return error.empty(); }
};

using JepsenProgress = std::function<void(uint64_t line_count, uint64_t read_bytes)>;

// Reads a history of one of the ready-made models. Without `kind`, the operations decide which.
// `file_name` is used only for the error.
JepsenHistory parse_jepsen(std::string_view text, std::string_view file_name,
                           std::optional<ModelKind> kind = std::nullopt,
                           const JepsenProgress& on_progress = {});
// The same with all options.
JepsenHistory read_jepsen(std::string_view text, std::string_view file_name,
                          const ReadOptions& options, const JepsenProgress& on_progress = {});

// Reads a history for a model of your own. Values become EDN texts, and :key becomes Call::key. The
// arguments are the :value of the invocation, or its elements if it is a vector. The result is the
// :value of the :ok.
JepsenHistory parse_jepsen(std::string_view text, std::string_view file_name,
                           const SequentialModel& model);

}  // namespace tally::sim
