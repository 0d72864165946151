// Checks the isolation of transactions that append unique items to lists, and read them. A read
// shows the order of all appends before it, so Adya's dependencies can be inferred from outside
// (Kingsbury and Alvaro, "Elle"). transactions/README.md defines the levels and the
// anomalies.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "sim/checker/calls.h"
#include "sim/page/cycle.h"

namespace tally::sim {

inline constexpr std::array<std::string_view, 7> kIsolationNames = {
    "read-committed",
    "snapshot-isolation",
    "serializable",
    "strict-serializable",
    "strong-session-read-committed",
    "strong-session-snapshot-isolation",
    "strong-session-serializable"};
std::optional<Isolation> isolation_named(std::string_view name);
// Returns the level to which a strong-session level adds the order of each client's transactions.
// Any other level is returned as it is.
Isolation without_sessions(Isolation isolation);

// Gives numbers to keys and items.
class WordTable {
 public:
  uint32_t number_of(const std::string& word);
  std::string text_of(uint32_t number) const;

 private:
  static constexpr uint32_t kFirstText = 1U << 31;  // smaller numbers stand for themselves

  std::unordered_map<std::string, uint32_t> numbers_;
  std::vector<std::string> texts_;
};

struct Transaction {
  struct Step {
    uint32_t key = 0;
    bool is_append = false;
    uint32_t item = 0;                // of an append
    std::vector<uint32_t> list = {};  // of a read, if the status is kOk
  };

  static constexpr int64_t kUnknownBegin = INT64_MIN;

  uint64_t client = 0;  // its session, which may go on after any outcome
  Call::Status status = Call::Status::kOk;
  int64_t invoke_time = 0;  // or kUnknownBegin
  int64_t return_time = 0;  // if the status is kOk
  std::vector<Step> steps = {};

  bool is_ok() const { return status == Call::Status::kOk; }
};

struct TransactionHistory {
  std::vector<Transaction> all;  // those of each client in its order
  WordTable words;

  // Such as "[1 2 3]". Of a long list, only the end is shown.
  std::string list_text(std::span<const uint32_t> list) const;
  // Such as "append k0 5, read k1 → [1 2]".
  std::string text_of(size_t index) const;
};

struct Anomaly {
  std::string name;                  // such as "G-single"
  std::string summary;               // it calls the transactions T1, T2 and so on
  std::vector<size_t> transactions;  // as positions in the history
  Cycle cycle = {};                  // empty, or a link for each of them
};

struct IsolationResult {
  // One of each kind that the level forbids, the plainest first.
  std::vector<Anomaly> anomalies;
  // A transaction that repeats the item of another append. Then nothing is judged.
  std::optional<size_t> repeater;
  std::string doubt;                 // why there may be an anomaly, although none was found
  uint64_t unseen_append_count = 0;  // of committed transactions
  uint64_t unknown_used_count = 0;   // transactions without an answer that a read shows
};

// Of `options`, only isolation, max_clock_error_ns and budget count.
IsolationResult check_isolation(const TransactionHistory& history, const CheckOptions& options);

}  // namespace tally::sim
