// A point of the general search (order_search.h), and its moves.
#pragma once

#include <algorithm>
#include <cstdint>
#include <span>
#include <utility>
#include <vector>

#include "sim/checker/orders/order_parts.h"

namespace tally::sim::checker {

// One way to go on from a point of the search.
struct Move {
  enum class Type : uint8_t { kAnswered, kUnanswered, kSkip };
  Type type = Type::kSkip;
  uint32_t op = 0;  // kUnanswered: a pool of SpentSets. Otherwise: a position on the timeline
};

// A point of the search, and the rules for moving it. All of it is in `words`, so that it can be
// stored and compared as a whole.
class Point {
 public:
  using State = Machine::State;

  Point(Machine& machine, Timeline& timeline, const Chains& chains)
      : words(2 + 2 * ((timeline.slots().size() + 63) / 64)),
        machine_(machine),
        timeline_(timeline),
        chains_(chains) {}

  uint32_t position() const { return static_cast<uint32_t>(words[0] >> 1); }
  // True if the last move was a blind operation that could have waited, and no read has seen it.
  bool is_early() const { return (words[0] & 1) != 0; }
  State state() const { return words[1]; }
  bool is_done(uint32_t op) const { return has(op, kDone); }
  bool is_hidden(uint32_t op) const { return has(op, kHidden); }
  const Machine::Traits& traits(uint32_t op) const { return machine_.traits[timeline_.at(op).op]; }
  int64_t now() const { return timeline_.at(position()).ret; }
  // Returns true if nothing has to wait for `op` any longer, which may be kNothing.
  bool is_past(uint32_t op) const { return op == kNothing || op < position() || is_done(op); }
  // Returns true if `op`, which is the content of a slot, may take effect next.
  bool is_ready(uint32_t op) const {
    return op != kNothing && !is_done(op) && is_past(chains_.before(op));
  }

  void start(State initial) {
    std::fill(words.begin(), words.end(), 0);
    words[1] = initial;
    timeline_.seek(0);
    take_reads(timeline_.slots());
    advance();
  }

  // `op` is the machine's operation, and `next` the state after it.
  // REQUIRES: the timeline is at position().
  void make(Move move, uint32_t op, State next) {
    words[0] &= ~uint64_t{1};
    words[1] = next;
    if (move.type != Move::Type::kSkip && machine_.traits[op].overwrites) hide_blind();
    if (move.type != Move::Type::kUnanswered) {
      set(move.op, kDone, true);
      set(move.op, kHidden, false);
    }
    if (move.type == Move::Type::kSkip) {
      if (recording_) skipped_.emplace_back(hidden_at_[move.op], op);
      if (!chains_.empty()) take_reads(timeline_.slots());
      advance();
      return;
    }
    const bool could_wait = move.type == Move::Type::kUnanswered ||
                            (machine_.traits[op].is_blind && !chains_.is_awaited(move.op, now()));
    if (recording_) order_.push_back(op);
    const bool is_seen = take_reads(timeline_.slots());
    const bool has_advanced = advance();
    if (!is_seen && !has_advanced && could_wait) words[0] |= 1;
  }

  // From now on, remembers the operations that take effect.
  void record() {
    recording_ = true;
    hidden_at_.resize(timeline_.size());
  }
  std::vector<uint32_t> recorded_order() {
    std::sort(skipped_.begin(), skipped_.end());
    std::vector<uint32_t> all;
    auto skipped = skipped_.begin();
    for (uint32_t i = 0; i < order_.size(); ++i) {
      for (; skipped != skipped_.end() && skipped->first == i; ++skipped) {
        all.push_back(skipped->second);
      }
      all.push_back(order_[i]);
    }
    return all;
  }

  std::vector<uint64_t> words;

 private:
  enum Mark : uint8_t { kDone, kHidden };

  bool has(uint32_t op, Mark mark) const {
    const uint32_t slot = timeline_.slot_of(op);
    return (words[2 + slot / 64 * 2 + mark] >> (slot % 64) & 1) != 0;
  }
  void set(uint32_t op, Mark mark, bool value) {
    const uint32_t slot = timeline_.slot_of(op);
    uint64_t& word = words[2 + slot / 64 * 2 + mark];
    word = (word & ~(uint64_t{1} << (slot % 64))) | (uint64_t{value} << (slot % 64));
  }

  void hide_blind() {
    for (const uint32_t op : timeline_.slots()) {
      if (!is_ready(op) || !traits(op).is_blind) continue;
      set(op, kHidden, true);
      if (recording_) hidden_at_[op] = static_cast<uint32_t>(order_.size());
    }
  }

  bool take_reads(std::span<const uint32_t> ops) {
    bool has_taken = false;
    for (bool has_freed = true; std::exchange(has_freed, false);) {
      for (const uint32_t op : ops) {
        if (!is_ready(op) || !traits(op).is_read) continue;
        if (!machine_.step(state(), timeline_.at(op).op, true)) continue;
        set(op, kDone, true);
        if (recording_) order_.push_back(timeline_.at(op).op);
        has_taken = true;
        has_freed = has_freed || chains_.is_awaited(op, now());
      }
    }
    return has_taken;
  }

  // Passes the returns of operations that have taken effect.
  bool advance() {
    const uint32_t before = position();
    while (position() < timeline_.size() && is_done(position())) {
      set(position(), kDone, false);
      words[0] += 2;
      timeline_.seek(position());
      take_reads(timeline_.opened_at(position()));
    }
    return position() != before;
  }

  Machine& machine_;
  Timeline& timeline_;
  const Chains& chains_;
  bool recording_ = false;
  std::vector<uint32_t> order_;
  // For each hidden operation: the place in order_ of the overwrite that hides it.
  std::vector<uint32_t> hidden_at_;
  std::vector<std::pair<uint32_t, uint32_t>> skipped_;  // such a place, and the operation
};

}  // namespace tally::sim::checker
