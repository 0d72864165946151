// Counters is the state machine that Tally replicates: a set of named 64-bit counters.
//
// A missing counter has the value 0, so a counter with the value 0 is stored only while it has a
// lifetime, or is kept (core/counter/marks.h). Lifetimes run in log time, so all nodes drop a
// counter at the same log entry.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "core/counter/change.h"
#include "core/counter/marks.h"
#include "core/counter/operations.h"
#include "core/counter/scan_order.h"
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
  // What look_up() says about a counter that exists.
  struct Found {
    int64_t value = 0;
    std::optional<uint64_t> left_ms;  // empty: it has no lifetime
  };
  // Returns the counter with this name, if it exists after the last entry. What is left of its
  // lifetime is counted from `now`, or from that entry if it is later.
  std::optional<Found> look_up(std::string_view name, LogTime now = {}) const;
  // The number of counters. When many lifetimes end at once, it takes a moment to fall.
  size_t counter_count() const { return counters_.size(); }
  // The number of counters that have a lifetime.
  size_t lifetime_count() const { return endings_.size(); }
  // Calls `visit(name, exists)` for the stored counters, as ScanOrder::scan() does.
  template <class Visit>
  uint64_t scan(uint64_t cursor, Visit visit) const {
    return scan_order_.scan(
        cursor, [&](const auto& each) { return visit(each.first, !has_ended(each.second)); });
  }

  // ---- StateMachine. core/counter/operations.h creates the commands and queries.
  std::string name() const override { return "counters"; }

  std::string command_error(std::string_view command) const override;
  FeatureLevel level_of(std::string_view command) const override;
  FeatureLevel fallback_level_of(std::string_view command) const override;
  void set_feature_level(FeatureLevel level) override { level_ = level; }
  std::string_view essence_of(std::string_view command) const override;
  uint64_t record_count() const override { return counters_.size(); }
  uint64_t added_record_count(std::string_view command, uint64_t room) const override;
  // Executes the command's increments in order, and appends one answer for each to `reply`. A
  // failed increment changes nothing, and the others still run.
  // For a single increment, returns whether it succeeded. For several, always returns true, so
  // check the answers.
  bool apply(LogTime time, std::string_view command, std::string& reply) override;
  std::optional<NoteKind> refusal_note(std::string_view reply) const override;
  bool read(std::string_view query, std::string& reply) const override;
  void pass_time(LogTime from, LogTime to) override;
  LogTime next_expiry() const override;
  // Returns a hash of all counters. This is fast, because every change of a counter updates the
  // hash.
  uint64_t hash() const override { return hash_sum_; }
  // Each item of a snapshot is one counter.
  std::unique_ptr<SnapshotSource> begin_snapshot() override;
  std::unique_ptr<StateMachine> make_new() const override { return std::make_unique<Counters>(); }
  std::string load(std::string_view item) override;

 private:
  // The end of the lifetime of a counter that has none.
  static constexpr uint64_t kEndless = UINT64_MAX;

  // All that a counter is. The default stands for an absent counter, which is not stored.
  struct Content {
    int64_t value = 0;
    uint64_t end_ms = kEndless;  // the log time at which its lifetime ends, in milliseconds
    bool is_kept = false;

    bool is_absent() const { return value == 0 && end_ms == kEndless && !is_kept; }
  };
  // A stored counter caches two hashes, so that the hash of the whole state can be updated quickly.
  struct Counter : Content {
    uint64_t name_hash = 0;  // the XXH3 hash of the counter's name
    uint64_t hash = 0;       // what this counter contributes to hash_sum_
  };
  using Capture = MapCapture<std::string, Counter>;
  class Source;

  // A counter with a lifetime. Names break ties, so that the order depends only on the state.
  struct Ending {
    uint64_t end_ms;
    Capture::Map::iterator counter;

    bool operator<(const Ending& other) const {
      if (end_ms != other.end_ms) return end_ms < other.end_ms;
      return counter != other.counter && counter->first < other.counter->first;
    }
  };

  Capture::Map::iterator find_for_change(std::string_view name);
  CounterAnswer add(const Increment& increment, std::optional<CounterMark> mark);
  void list(std::string_view prefix, std::string_view after, bool with_lifetimes,
            std::string& reply) const;
  void store(std::string_view name, Capture::Map::iterator found, const Content& content);

  // ---- Defined in lifetimes.cpp
  ChangeAnswer change(const Change& change, std::optional<CounterMark> mark);
  void answer_as_reads(LogTime now, std::string_view command, std::string& reply) const;
  bool has_ended(const Content& counter) const;
  static std::optional<uint64_t> left_ms(const Content& counter, LogTime now);
  void remove_ended(uint64_t count_max);

  // All counters, ordered by name, so that snapshots have the same order on all nodes.
  Capture::Map counters_;
  // The counters that have a lifetime, by its end. Those that have ended are absent, although they
  // are stored until remove_ended() gets to them.
  std::set<Ending> endings_;
  ScanOrder<Capture::Map::value_type> scan_order_;  // all of counters_
  FeatureLevel level_ = FeatureLevel::k1;
  // At feature level 3: the counters that are held at 0. The names point into the command, so this
  // is empty outside of apply().
  std::set<std::string_view> held_;
  LogTime now_;  // the log time of the last entry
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
