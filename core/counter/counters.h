// Counters is the state machine that Tally replicates: a set of named 64-bit counters.
//
// A missing counter has the value 0, so counters with the value 0 are never stored.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/counter/operations.h"
#include "core/map_capture.h"
#include "core/state_machine.h"

namespace tally {

class Counters final : public StateMachine {
 public:
  Counters() = default;
  // Counters cannot be copied, because last_changed_ points into counters_.
  Counters(const Counters&) = delete;
  Counters& operator=(const Counters&) = delete;

  // Returns the value of the counter with this name, or 0 if there is no such counter.
  int64_t value(std::string_view name) const;
  // The number of counters. Counters with the value 0 are not stored, so they are not included.
  size_t counter_count() const { return counters_.size(); }

  // ---- StateMachine. core/counter/operations.h creates the commands and queries.
  std::string name() const override { return "counters"; }

  std::string command_error(std::string_view command) const override;
  uint64_t record_count() const override { return counters_.size(); }
  uint64_t added_record_count(std::string_view command, uint64_t room) const override;
  // Executes the command's increments in order, and appends one answer for each to `reply`. A
  // failed increment changes nothing, and the others still run.
  // For a single increment, returns whether it succeeded. For several, always returns true, so
  // check the answers.
  bool apply(LogTime time, std::string_view command, std::string& reply) override;
  std::optional<NoteKind> refusal_note(std::string_view reply) const override;
  bool read(std::string_view query, std::string& reply) const override;
  // Returns a hash of all counters. This is fast, because every change of a counter updates the
  // hash.
  uint64_t hash() const override { return hash_sum_; }
  // Each item of a snapshot is one counter.
  std::unique_ptr<SnapshotSource> begin_snapshot() override;
  std::unique_ptr<StateMachine> make_new() const override { return std::make_unique<Counters>(); }
  std::string load(std::string_view item) override;

 private:
  // The data that is stored for one counter. Besides the value, it caches two hashes, so that the
  // hash of the whole state can be updated quickly when the value changes.
  struct Counter {
    // The counter's value. It is never 0 after apply() has returned: a counter that becomes 0 is
    // removed.
    int64_t value = 0;
    uint64_t name_hash = 0;  // the XXH3 hash of the counter's name
    uint64_t hash = 0;       // what this counter contributes to hash_sum_
  };
  using Capture = MapCapture<std::string, Counter>;
  class Source;

  Capture::Map::iterator find(std::string_view name);
  CounterAnswer add(const Increment& increment);
  void list(std::string_view prefix, std::string_view after, std::string& reply) const;
  void store(std::string_view name, Capture::Map::iterator found, int64_t value);

  // All counters, ordered by name, so that snapshots have the same order on all nodes.
  Capture::Map counters_;
  // Points to the counter that was changed last. Empty if there is none, or if that change removed
  // the counter. Many commands in a row often change the same counter, so this saves lookups.
  std::optional<Capture::Map::iterator> last_changed_;
  // A pool of up to kFreeNodesMax unused std::map nodes. Removing a counter puts its node here, and
  // creating a counter reuses one, which saves an allocation.
  std::vector<Capture::Map::node_type> free_nodes_;
  uint64_t hash_sum_ = 0;  // the sum (mod 2^64) of the hashes of all counters
  // Null unless a snapshot is being taken. Call capture_->save_old_value() before changing a
  // counter, so that the snapshot still sees the old value.
  Capture* capture_ = nullptr;
};

}  // namespace tally
