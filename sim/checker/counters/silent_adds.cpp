#include "sim/checker/counters/silent_adds.h"

#include <algorithm>
#include <map>
#include <tuple>
#include <utility>

#include "core/check.h"
#include "sim/checker/counters/explain.h"
#include "sim/checker/orders/decide.h"

namespace tally::sim::checker {
namespace {

using Status = Operation::Status;
using Wide = __int128;

int64_t delta_of(const Operation& op) { return op.kind == Operation::Kind::kAdd ? op.delta : 0; }
bool shows_value(const Operation& op) {
  return op.status == Status::kOk && (op.kind == Operation::Kind::kGet || op.has_value);
}

class CounterMachine final : public Machine {
 public:
  CounterMachine(std::vector<const Operation*> ops, int64_t first_value) : ops_(std::move(ops)) {
    initial = static_cast<State>(first_value);
    Wide low = first_value;
    Wide high = first_value;
    bool has_bounds = false;
    for (const Operation* op : ops_) {
      (delta_of(*op) < 0 ? low : high) += delta_of(*op);
      has_bounds = has_bounds || op->lower || op->upper || op->status == Status::kRejected;
    }
    commutes = !has_bounds && low >= kValueMin && high <= kValueMax;
    can_fall_ = low < first_value;
    can_rise_ = high > first_value;
    if (commutes && can_fall_ != can_rise_) direction = can_rise_ ? 1 : -1;
    std::map<std::tuple<int64_t, int64_t, int64_t>, uint32_t> kinds;
    for (const Operation* op : ops_) {
      const auto next_kind = static_cast<uint32_t>(kinds.size());
      const std::tuple request(delta_of(*op), op->lower.value_or(kValueMin),
                               op->upper.value_or(kValueMax));
      Traits& added = traits.emplace_back();
      added.kind = kinds.try_emplace(request, next_kind).first->second;
      added.amount = delta_of(*op);
      added.is_read = delta_of(*op) == 0 || op->status == Status::kRejected;
      added.is_blind = commutes && !added.is_read && !shows_value(*op);
      if (shows_value(*op)) added.state_after = static_cast<State>(op->value);
    }
  }

  std::optional<State> step(State state, uint32_t number, bool is_answered) override {
    const Operation& op = *ops_[number];
    const Wide sum = Wide{static_cast<int64_t>(state)} + delta_of(op);
    const bool fits = op.kind == Operation::Kind::kGet ||
                      (sum >= op.lower.value_or(kValueMin) && sum <= op.upper.value_or(kValueMax));
    if (op.status == Status::kRejected) return fits ? std::nullopt : std::optional(state);
    if (!fits || (is_answered && shows_value(op) && sum != op.value)) return std::nullopt;
    return static_cast<State>(sum);
  }

  bool is_worth_reaching(State state, std::span<const uint32_t> waiting) const override {
    const auto value = static_cast<int64_t>(state);
    return !commutes || std::any_of(waiting.begin(), waiting.end(), [&](uint32_t number) {
      const Operation& op = *ops_[number];
      const Wide needed = Wide{op.value} - delta_of(op);
      return shows_value(op) && (needed >= value || can_fall_) && (needed <= value || can_rise_);
    });
  }

  const Operation& operation(uint32_t number) const { return *ops_[number]; }

 private:
  const std::vector<const Operation*> ops_;
  bool can_fall_ = false;
  bool can_rise_ = false;
};

}  // namespace

bool has_silent_adds(const History& history, std::span<const uint32_t> indexes) {
  return std::any_of(indexes.begin(), indexes.end(), [&](uint32_t index) {
    return history[index].status == Status::kOk && !shows_value(history[index]);
  });
}

std::vector<ClientOp> client_ops_of(const History& history, std::span<const uint32_t> indexes) {
  std::vector<ClientOp> ops;
  ops.reserve(indexes.size());
  for (const uint32_t index : indexes) {
    const Operation& op = history[index];
    if (op.status == Status::kFailed) continue;
    ops.push_back({.client = op.client,
                   .sequence = op.sequence,
                   .invoke = op.invoke_ns,
                   .ret = op.return_ns.value_or(kTimeMax),
                   .is_answered = op.status != Status::kUnknown});
  }
  return ops;
}

Answer solve_silent_adds(const History& history, std::span<const uint32_t> indexes,
                         const CheckOptions& options, Budget& budget, Linearization& order,
                         Explanation& why) {
  std::vector<const Operation*> ops;
  for (const uint32_t index : indexes) {
    if (history[index].status != Status::kFailed) ops.push_back(&history[index]);
  }
  Problem problem = to_problem(client_ops_of(history, indexes), options);
  CounterMachine machine(std::move(ops), options.initial);
  problem.initial = machine.initial;
  const auto index_of = [&](uint32_t number) {
    return static_cast<uint32_t>(&machine.operation(number) - history.data());
  };
  const std::string counter = "Counter " + checker::quoted(history[indexes.front()].counter) + ": ";
  const Decision decision = decide(machine, problem, budget);
  CHECK(decision.answer != Answer::kOk || keeps_chains(problem, decision.ops),
        "the checker's own order swaps two operations of a client");
  std::vector<std::string> named;
  for (const uint32_t number : decision.ops) {
    if (decision.answer == Answer::kOk) {
      order.push_back(index_of(number));
    } else {
      why.blame(index_of(number));
      named.push_back(describe(machine.operation(number)));
    }
  }
  if (decision.answer == Answer::kOk) return Answer::kOk;
  why.text = counter + describe_decision(decision, named, budget.describe_limit_reached());
  why.contradictory = decision.is_contradiction;
  return decision.answer;
}

}  // namespace tally::sim::checker
