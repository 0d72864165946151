#include "sim/workload/extra_execution.h"

#include <algorithm>
#include <memory>
#include <tuple>

#include "core/counter/change.h"
#include "core/counter/counters.h"
#include "core/counter/marks.h"
#include "core/session/replicated_state.h"
#include "sim/checker/checker.h"
#include "sim/workload/executions.h"

namespace tally::sim {
namespace {

// One increment that has changed its counter.
struct AppliedIncrement {
  std::string counter;
  int64_t delta = 0;
  int64_t value = 0;
  LogIndex entry = {};
  const Operation* answered = nullptr;  // the operation that got `value` as its answer
};

std::vector<AppliedIncrement> increments_in(const std::vector<Entry>& log) {
  std::vector<AppliedIncrement> all;
  ReplicatedState state(std::make_unique<Counters>());
  for (const Entry& entry : log) {
    for (const Execution& one : executions_of(entry, state.apply(entry))) {
      std::string_view command = one.request.command;
      std::string_view answers = one.reply;
      for (std::string_view next = command; take_operation_name(command); next = command) {
        take_leading_mark(next);
        Increment increment;
        const CounterAnswer answer = !begins_with_change(next) && take_operation(next, increment)
                                         ? take_answer(answers)
                                         : take_change_answer(answers).counter;
        if (increment.delta == 0 || answer.error != CounterAnswer::Error::kNone) continue;
        all.push_back({std::string(increment.name), increment.delta, answer.value, entry.index});
      }
    }
  }
  return all;
}

}  // namespace

std::optional<ExtraExecution> find_extra_execution(const std::vector<Entry>& log,
                                                   const History& history, const Denials& denials,
                                                   const std::string& counter, Duration patience) {
  using Status = Operation::Status;
  std::vector<AppliedIncrement> all = increments_in(log);
  // A counter moves in one direction, so an answer belongs to one execution.
  std::map<std::tuple<std::string_view, int64_t, int64_t>, AppliedIncrement*> by_answer;
  for (AppliedIncrement& one : all) by_answer[{one.counter, one.delta, one.value}] = &one;
  std::vector<LogIndex> own_entries(history.size());
  for (size_t i = 0; i < history.size(); ++i) {
    const Operation& operation = history[i];
    if (operation.status != Status::kOk || operation.delta == 0) continue;
    const auto found = by_answer.extract({operation.counter, operation.delta, operation.value});
    if (found.empty() && operation.counter == counter) return std::nullopt;
    if (found.empty()) continue;
    found.mapped()->answered = &operation;
    own_entries[i] = found.mapped()->entry;
  }
  // The answered operations around any other execution tell between which times it took place.
  std::vector<int64_t> latest_ns(all.size() + 1, INT64_MAX);
  for (size_t k = all.size(); k-- > 0;) {
    const auto end_ns = all[k].answered != nullptr ? all[k].answered->return_ns : std::nullopt;
    latest_ns[k] = std::min(latest_ns[k + 1], end_ns.value_or(INT64_MAX));
  }
  int64_t earliest_ns = 0;
  for (size_t k = 0; k < all.size(); ++k) {
    const AppliedIncrement& one = all[k];
    if (one.answered != nullptr) earliest_ns = std::max(earliest_ns, one.answered->invoke_ns);
    if (one.answered != nullptr || one.counter != counter) continue;
    // The least is the likeliest. An operation with an unknown outcome may have one execution.
    std::vector<std::tuple<bool, int64_t, int, size_t>> suspects;
    for (size_t i = 0; i < history.size(); ++i) {
      const Operation& each = history[i];
      if (each.counter != counter || each.delta != one.delta || each.invoke_ns > latest_ns[k])
        continue;
      const bool was_executed = own_entries[i] != LogIndex(0);
      const int64_t idle_ns = earliest_ns - each.return_ns.value_or(earliest_ns) -
                              (each.status == Status::kOk ? 0 : patience.count());
      const int denial = denials.contains(i) ? static_cast<int>(denials.at(i)) : 0;
      // A repeated command is mostly answered after its last execution.
      const int rank = !was_executed ? -denial : own_entries[i] >= one.entry ? 1 : 2;
      suspects.emplace_back(was_executed || each.status != Status::kUnknown,
                            std::max<int64_t>(0, idle_ns), rank, i);
    }
    if (suspects.empty()) return std::nullopt;
    const auto [is_extra, idle_ns, rank, operation] = std::ranges::min(suspects);
    if (is_extra) {
      const auto count =
          std::ranges::count(suspects, idle_ns, [](const auto& each) { return std::get<1>(each); });
      return {{operation, one.entry, own_entries[operation], static_cast<size_t>(count - 1)}};
    }
    own_entries[operation] = one.entry;
  }
  return std::nullopt;
}

std::optional<size_t> find_applied_failure(const History& history, const std::string& counter) {
  std::vector<size_t> failed;
  for (size_t i = 0; i < history.size(); ++i) {
    const Operation& each = history[i];
    if (each.counter == counter && each.status == Operation::Status::kFailed && each.delta != 0)
      failed.push_back(i);
  }
  // The longer a client has waited, the likelier its command has reached the log.
  std::ranges::stable_sort(failed, {}, [&](size_t i) {
    return history[i].invoke_ns - history[i].return_ns.value_or(INT64_MAX);
  });
  // Finds the first with which those before it explain the answers.
  const auto last = std::ranges::partition_point(failed, [&](size_t until) {
    History doubted = history;
    for (const size_t i : failed) {
      doubted[i].status = Operation::Status::kUnknown;
      if (i == until) break;
    }
    std::erase_if(doubted, [&](const Operation& each) { return each.counter != counter; });
    return check_history(doubted, CheckOptions{}).verdict == CheckResult::Verdict::kViolation;
  });
  return last == failed.end() ? std::nullopt : std::optional(*last);
}

}  // namespace tally::sim
