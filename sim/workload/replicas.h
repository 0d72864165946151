// Replicas compares every copy of a state machine with a reference, after every log entry. The
// reference applies the whole log, and never loads a snapshot. The copies are those of the nodes,
// and a twin that is restored from its own snapshot at random entries. So a mistake in a snapshot
// shows without any fault.
//
// A copy must have the reference's hash and replies, answer a random query alike, and obey its
// invariants. If it does not, the log is applied once more, to tell the kinds of cause apart
// (replicas_report.cpp).
#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "core/session/replicated_state.h"
#include "core/session/snapshot.h"
#include "sim/workload/executions.h"
#include "sim/workload/simple_workload.h"
#include "sim/workload/snapshot_difference.h"
#include "sim/world/oracles.h"
#include "sim/world/workload.h"

namespace tally::sim {

enum class Version : uint8_t { kCurrent, kPrevious };

// Uses the user's function `text` if there is one. Otherwise escapes `bytes`, and cuts them off.
std::string readable_text(const SimpleWorkload::Text& text, std::string_view bytes);

class Replicas {
 public:
  // All of these outlive Replicas.
  struct Setting {
    uint64_t seed = 0;
    const StateMachine& machine;
    const StateMachine* previous = nullptr;  // null unless this run has both versions
    const SimpleWorkload& requests;
    const std::deque<Entry>& log;  // the committed entries; it may grow
  };
  // What the reference has done with one entry.
  struct Record {
    std::vector<Execution> executions;
    bool has_expiry = false;  // next_expiry() had come
    uint64_t hash = 0;
    std::string query;
    OperationResult answer;
    std::optional<SnapshotItems> items;  // unless they would take too much memory
  };
  // A copy that has just applied an entry.
  struct Copy {
    std::string name;
    Version version = Version::kCurrent;
    const AppliedEntry& applied;
  };

  explicit Replicas(const Setting& setting);

  // Lets the reference and the twin apply the new entries of the log.
  void catch_up(Oracles& oracles);
  // REQUIRES: catch_up() has seen the entry, and has found no violation.
  void compare(const Copy& copy, Oracles& oracles) const;
  // Applies the whole log anew, and lets the twin load a snapshot of every entry.
  void try_every_snapshot(Oracles& oracles) const;

  // Returns a state at the beginning of the log.
  ReplicatedState new_state(Version version) const;
  // True if this run has a previous version, and that accepts the whole log up to `index`.
  bool has_previous_at(LogIndex index) const { return index <= previous_until_; }
  const std::vector<Record>& records() const { return records_; }
  uint64_t load_count() const { return load_count_; }

 private:
  const StateMachine& machine_of(Version version) const;
  const Entry& entry_at(LogIndex index) const { return setting_.log[index.value() - 1]; }
  const Record& record_at(LogIndex index) const { return records_[index.value() - 1]; }
  void apply_to_reference(const Entry& entry, Oracles& oracles);
  void apply_to_twin(const Entry& entry, Oracles& oracles);
  void restore_twin(Oracles& oracles);
  // Reads the whole snapshot. Returns the loader's error, or "".
  static std::string load(SnapshotEncoder& encoder, SnapshotLoader& loader, uint64_t& bytes);
  bool agrees(const Copy& copy) const;

  // ---- replicas_report.cpp
  bool agrees_anew(Version version, LogIndex last, LogIndex restored = {}) const;
  bool loads_at_once(LogIndex index) const;
  FailureText entry_text(LogIndex index) const;
  FailureText results_text(const Copy& copy) const;
  void check_invariant(const Copy& copy, Oracles& oracles) const;
  void report_difference(const Copy& copy, Oracles& oracles) const;
  void report_snapshot(const std::string& error, Version loading, SnapshotLoader& loader,
                       Oracles& oracles) const;

  const Setting setting_;
  LogIndex previous_until_;
  ReplicatedState reference_;
  std::vector<Record> records_;
  uint64_t kept_item_bytes_ = 0;

  ReplicatedState twin_;
  Version twin_version_ = Version::kCurrent;
  // The twin's snapshot of the entry `saved_index_`. As on a node, it is read only after further
  // entries.
  std::optional<SnapshotEncoder> encoder_;
  LogIndex saved_index_;
  uint64_t snapshot_bytes_ = 0;  // of the last one
  bool loads_every_snapshot_ = false;
  uint64_t load_count_ = 0;
};

}  // namespace tally::sim
