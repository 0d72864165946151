// What the general search (order_search.h) knows about one object, such as a register: how its
// operations change its state. States and operations are numbers, so that the search never compares
// or copies users' values. This header is internal to sim/checker.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <vector>

namespace tally::sim::checker {

inline constexpr uint32_t kNothing = ~uint32_t{0};

class Machine {
 public:
  using State = uint64_t;

  // What the search may assume about an operation. The defaults are always correct. Each other
  // value lets the search skip orders.
  struct Traits {
    // Operations of one kind make the same request, and so have the same effect. Kinds are numbered
    // from 0, without large gaps.
    uint32_t kind = 0;
    bool is_read = false;     // it changed nothing
    bool is_blind = false;    // its answer is right in every state
    bool overwrites = false;  // the state after it does not depend on the state before it
    // The state right after the operation, if its request and its answer reveal it.
    std::optional<State> state_after = {};
    int64_t amount = 0;  // what it adds, if the machine has a direction
    // If it is unanswered, it can explain no answer by taking effect after this time.
    int64_t useful_until = INT64_MAX;
  };

  virtual ~Machine() = default;

  // Returns the state after `op`. If `is_answered`, returns nullopt if the recorded answer is wrong
  // in `state`. Otherwise the answer is ignored, and nullopt means that the operation does nothing.
  virtual std::optional<State> step(State state, uint32_t op, bool is_answered) = 0;
  // An operation has led to `state` earlier than it had to, and no read has seen that state.
  // Returns false if no operation that follows at once can profit from this. `waiting` lists the
  // operations in progress that are not blind.
  virtual bool is_worth_reaching(State /*state*/, std::span<const uint32_t> /*waiting*/) const {
    return true;
  }
  // The answered `op` can take effect now, and leads to `next`. Returns true if no other move can
  // be better. Asked only if `has_safe_moves`.
  virtual bool is_safe(State /*next*/, uint32_t /*op*/,
                       std::span<const uint32_t> /*waiting*/) const {
    return false;
  }

  State initial = 0;
  std::vector<Traits> traits;  // one for each operation
  // True if blind and unanswered operations give the same state in any order.
  bool commutes = false;
  // 1 or -1 if the states are signed numbers that only rise or only fall, by Traits::amount.
  int direction = 0;
  bool has_safe_moves = false;
  // True if step() relies on the answers of other operations, so that none may be discarded.
  bool looks_ahead = false;
  // Set by the search before a step() that is no read: the latest time at which it can happen.
  int64_t now = 0;
  // Set by step() if a new state did not fit into the memory limit. Its result then means nothing.
  bool is_full = false;
};

// An operation of a Machine, and when it may have taken effect.
struct Timed {
  uint32_t op;
  int64_t invoke;
  int64_t ret;  // ignored if the operation is unanswered
  // It follows the answered operations of its chain that have a lower rank (client_order.h).
  uint32_t chain = kNothing;
  uint32_t rank = 0;
};

// The question whether some order of these operations explains all answers.
struct Problem {
  Machine::State initial = 0;
  std::vector<Timed> answered;
  // These may take effect at any time after their invocation, or never.
  std::vector<Timed> unanswered;
};

}  // namespace tally::sim::checker
