// The data structures of the general search (order_search.h). Timeline and SpentSets keep a full
// view of only one point, and move it step by step, because the search mostly stays in one area.
#pragma once

#include <cstdint>
#include <map>
#include <span>
#include <vector>

#include "sim/checker/orders/budget.h"
#include "sim/checker/orders/machine.h"

namespace tally::sim::checker {

// Says which answered operations are in progress at each return. Operations are named by their
// position in the order of the returns. While one is in progress, it occupies a slot.
class Timeline {
 public:
  explicit Timeline(std::vector<Timed> answered);

  uint32_t size() const { return static_cast<uint32_t>(ops_.size()); }
  const Timed& at(uint32_t position) const { return ops_[position]; }
  uint32_t slot_of(uint32_t position) const { return slot_of_[position]; }
  // Returns the operations that are in progress at this return, but not at the one before it.
  std::span<const uint32_t> opened_at(uint32_t position) const;

  // Moves to the return `position`, which may be size(), and returns the distance.
  uint32_t seek(uint32_t position);
  // For each slot: the operation that is in progress at the current return, or kNothing.
  const std::vector<uint32_t>& slots() const { return slots_; }

 private:
  std::vector<Timed> ops_;
  std::vector<uint32_t> by_invoke_;
  // For each return: where its part of by_invoke_ begins. Has size() + 2 elements.
  std::vector<uint32_t> opened_starts_;
  std::vector<uint32_t> slot_of_;
  std::vector<uint32_t> slots_;
  uint32_t position_ = 0;
};

// Says which operations wait for others of their chain (client_order.h).
class Chains {
 public:
  Chains(const Timeline& timeline, std::span<const Timed> unanswered);

  bool empty() const { return by_rank_.empty(); }
  // Returns the position of the answered operation that must directly precede this one, or
  // kNothing.
  uint32_t before(const Timed& timed) const;
  uint32_t before(uint32_t position) const { return empty() ? kNothing : before_[position]; }
  // Returns true if an operation that must follow this one has been invoked by `time`.
  bool is_awaited(uint32_t position, int64_t time) const {
    return !empty() && awaited_from_[position] <= time;
  }
  // The unanswered operations, by the position that they wait for.
  const std::multimap<uint32_t, Timed>& followers() const { return followers_; }

 private:
  const Timeline& timeline_;
  std::vector<uint32_t> by_rank_;  // the positions that are in a chain
  std::vector<uint32_t> before_;
  std::vector<int64_t> awaited_from_;
  std::multimap<uint32_t, Timed> followers_;
};

// For a machine with a direction: knows how far the answers that are yet to come let the state go.
class Ceiling {
 public:
  Ceiling(const Machine& machine, const Timeline& timeline);

  // Returns true if `state` is beyond the one that the operation at `position` must start from.
  bool has_passed(Machine::State state, uint32_t position) const;
  // Returns a later operation if the adds that must precede it lead from `state` beyond its answer,
  // or else kNothing. `done` has the positions from `position` on that have taken effect, sorted.
  uint32_t find_obstacle(Machine::State state, uint32_t position,
                         std::span<const uint32_t> done) const;

 private:
  using Height = __int128;  // a state or an amount, with the sign that makes it rise
  struct Return {
    Height sum = 0;       // of the amounts of all earlier positions
    Height room = 0;      // how far the state may be above `sum` when the search gets here
    Height room_min = 0;  // from here on
    uint32_t next_tighter = 0;
    uint32_t lowest = kNothing;    // the operation that sets `room`
    uint32_t tightest = kNothing;  // the one that sets `room_min`
  };

  Height height(Machine::State state) const {
    return Height{static_cast<int64_t>(state)} * machine_.direction;
  }
  Height amount(uint32_t position) const {
    return returns_[position + 1].sum - returns_[position].sum;
  }
  Height start(uint32_t position) const;

  const Machine& machine_;
  const Timeline& timeline_;
  std::vector<Return> returns_;
};

// Sets of unanswered operations that have taken effect. A set is a number. It is stored as a
// smaller set plus one operation, and set 0 is empty.
class SpentSets {
 public:
  // The operations of one kind, in the order of their invocations.
  using Pool = std::vector<Timed>;

  SpentSets(const Machine& machine, std::vector<Timed> unanswered, Budget& budget);
  SpentSets(const SpentSets&) = delete;
  SpentSets& operator=(const SpentSets&) = delete;
  ~SpentSets() { budget_.free(links_); }

  // The pools are sorted by their first invocation.
  const std::vector<Pool>& pools() const { return pools_; }
  // Sets `found` to the pools that have begun by `time`, and can still explain an answer.
  void find_useful(int64_t time, std::vector<uint32_t>& found) const;
  uint32_t size_of(uint32_t set) const { return set == 0 ? 0 : links_[set - 1].size; }
  // Returns `set` plus the next operation of `pool`, or kNothing if the memory limit is reached.
  uint32_t add(uint32_t set, uint32_t pool);
  // Forgets the set that add() has returned last.
  void drop_last() { links_.pop_back(); }
  // Returns how many operations of each pool `set` contains. Valid until the next call.
  const std::vector<uint32_t>& counts(uint32_t set, uint64_t& work);
  // Returns the last operation of each pool in `set`, beginning with the one that was added last.
  std::vector<Timed> last_ops(uint32_t set);
  bool is_subset(uint32_t small, uint32_t large, uint64_t& work);

 private:
  struct Link {
    uint32_t rest;
    uint32_t pool;
    uint32_t size;
  };
  // Calls visit(pool, -1) for each link that only `from` has, and visit(pool, 1) for each that only
  // `to` has.
  template <class Visit>
  void walk(uint32_t from, uint32_t to, Visit visit) const;

  Budget& budget_;
  std::vector<Pool> pools_;
  std::vector<int64_t> useful_until_;    // by pool
  std::vector<uint32_t> longer_useful_;  // the last pool before it that is, or kNothing
  std::vector<Link> links_;
  uint32_t counted_set_ = 0;
  std::vector<uint32_t> counts_;
  std::vector<int32_t> differences_;  // all 0 between calls
};

}  // namespace tally::sim::checker
