#include "sim/workload/counters.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <utility>

#include "core/counter/counters.h"
#include "core/counter/operations.h"
#include "core/draw.h"
#include "sim/checker/checker.h"
#include "sim/checker/counters/explain.h"
#include "sim/plan/plan.h"
#include "sim/plan/streams.h"
#include "sim/world/narrator.h"
#include "sim/world/oracles.h"
#include "sim/world/run.h"

namespace tally::sim {
namespace {

// A huge increment for testing overflow: INT64_MAX rounded down to a multiple of 100. The checker
// of the clients' answers is fast only if each increment is a multiple of the next smaller one: 1,
// 10, 100, and this one. Otherwise, the checker may give up.
constexpr int64_t kHugeDelta = 9'223'372'036'854'775'800;

// Each kind of random choice has its own constant. It is mixed into the random seed, so that the
// choices are independent.
enum Aspect : uint64_t {
  // The missing numbers are used by sim/raft/sim_clients.cpp.
  kName = 3,
  kDelta = 4,
  kZero = 6,
  kNegative = 9,
  kBounded = 10,
  kNearsOverflow = 11,
};
// Every random choice of this workload needs the id of the client lane that it is for. A counter's
// settings, such as its bounds, belong to no client, so they use this dummy id. It is higher than
// all real ids.
constexpr uint64_t kCounterSettingsLane = 1'000'000;

// In the history, this begins the name of a counter that an HTTP client keeps in a record.
constexpr std::string_view kRecordPrefix = "record ";

constexpr const char* kWrongSum = "a counter is not the sum of its increments";

Increment increment_of(const ClientOperation& operation) {
  Increment increment{.name = operation.counter(), .delta = operation.add()};
  if (operation.has_lower()) increment.lower = operation.lower();
  if (operation.has_upper()) increment.upper = operation.upper();
  return increment;
}

// Converts an operation to the format of scenario files.
ClientOperation to_client_operation(const Operation& operation) {
  ClientOperation data;
  data.set_client(client_of_lane(operation.client));
  data.set_counter(operation.counter);
  if (operation.kind == Operation::Kind::kGet) {
    data.set_get(true);
    return data;
  }
  data.set_add(operation.delta);
  if (operation.lower) data.set_lower(*operation.lower);
  if (operation.upper) data.set_upper(*operation.upper);
  return data;
}

// Returns a readable description of a client's operation: who did what, the result, and the start
// and end times.
std::string describe_operation(const Operation& operation) {
  std::string outcome;
  switch (operation.status) {
    case Operation::Status::kOk: outcome = fmt::format("answered {}", operation.value); break;
    case Operation::Status::kRejected: outcome = "refused"; break;
    case Operation::Status::kUnknown: outcome = "unanswered"; break;
    case Operation::Status::kFailed: outcome = "failed"; break;
  }
  const std::string begin = ms_text(operation.invoke_ns);
  const bool open = !operation.return_ns || operation.status == Operation::Status::kUnknown;
  return fmt::format("{} ({}, {})", operation_name(to_client_operation(operation)), outcome,
                     open ? fmt::format("started at {} ms", begin)
                          : fmt::format("{} to {} ms", begin, ms_text(*operation.return_ns)));
}

}  // namespace

FailureText spell_out_operations(const CheckResult& checked, const History& history) {
  FailureText text;
  for (const auto& [words, operation] : checker::parts_of_reason(checked, history))
    text += operation ? FailureText::sentence(describe_operation(history[*operation]), "") : words;
  return text;
}

std::optional<Violation> disorder_in(const History& history, RunResult& result) {
  const CheckResult checked = check_history(history, CheckOptions{});
  if (checked.verdict == CheckResult::Verdict::kOk) return std::nullopt;
  const FailureText text = spell_out_operations(checked, history);
  if (checked.verdict == CheckResult::Verdict::kViolation)
    return Violation{Oracle::kLinearizability, "no order explains what clients saw", text, 0,
                     checked.culprits};
  result.set_verdict(RunResult::Verdict::kUndecided, text.text());
  return std::nullopt;
}

Requests counter_requests() {
  return {.make_workload =
              [](uint64_t seed, const Params& params) {
                return std::make_unique<CounterWorkload>(seed, params);
              },
          .has_counters = true,
          .error =
              [](const std::string&) {
                return "these counters take only 'add NAME NUMBER' and 'get NAME'";
              }};
}

CounterWorkload::CounterWorkload(uint64_t seed, const Params& params, FindExtra find_extra)
    : seed_(seed),
      params_(params.workload()),
      request_timeout_(ms(params.raft().request_timeout_ms())),
      find_extra_(find_extra) {
  for (uint64_t i = 0; i < static_cast<uint64_t>(params_.names()); ++i) {
    CounterSpec spec;
    spec.counter_name = fmt::format("c{}", i);
    spec.negative =
        percent_chance(bits(kCounterSettingsLane, i, kNegative), params_.negative_percent());
    spec.nears_overflow =
        percent_chance(bits(kCounterSettingsLane, i, kNearsOverflow), params_.edge_percent());
    if (!spec.nears_overflow &&
        percent_chance(bits(kCounterSettingsLane, i, kBounded), params_.bounded_percent())) {
      if (spec.negative) {
        spec.lower = -params_.bound();
      } else {
        spec.upper = params_.bound();
      }
    }
    counter_specs_.push_back(std::move(spec));
  }
}

uint64_t CounterWorkload::bits(uint64_t lane, uint64_t number, uint64_t aspect) const {
  return draw(seed_, static_cast<uint64_t>(Stream::kWorkload), lane, number, aspect);
}

std::unique_ptr<StateMachine> CounterWorkload::make_machine() const {
  return std::make_unique<Counters>();
}

void CounterWorkload::draw_command(const OperationId& id, ClientOperation& operation) const {
  const CounterSpec& spec =
      counter_specs_[scale(bits(id.lane, id.sequence, kName), counter_specs_.size())];
  const uint64_t pick = scale(bits(id.lane, id.sequence, kDelta), 20);
  int64_t delta = pick < 12 ? 1 : pick < 17 ? 10 : 100;
  if (spec.nears_overflow && pick == 19) delta = kHugeDelta;
  if (percent_chance(bits(id.lane, id.sequence, kZero), params_.zero_percent())) delta = 0;
  operation.set_counter(spec.counter_name);
  operation.set_add(spec.negative ? -delta : delta);
  if (spec.lower) operation.set_lower(*spec.lower);
  if (spec.upper) operation.set_upper(*spec.upper);
}

void CounterWorkload::draw_query(uint64_t random, ClientOperation& operation) const {
  operation.set_counter(counter_specs_[scale(random, counter_specs_.size())].counter_name);
  operation.set_get(true);
}

void CounterWorkload::choose_probe(ClientOperation& operation) const {
  operation.set_counter(std::string(kProbeCounter));
  operation.set_add(1);
}

std::string CounterWorkload::request(const OperationId& /*id*/,
                                     const ClientOperation& operation) const {
  if (operation.get()) return value_query(operation.counter());
  std::string command;
  append_operation(increment_of(operation), command);
  if (operation.manner() == ClientOperation::PIPELINED) {
    append_operation(Increment{.name = operation.counter()}, command);
  }
  return command;
}

std::string CounterWorkload::forged_command(const ClientOperation& operation) const {
  std::string command;
  append_operation({.name = operation.counter(), .delta = operation.add()}, command);
  return command;
}

Operation::Status CounterWorkload::record(const OperationId& id, const ClientOperation& operation,
                                          OperationResult result) {
  std::string_view reply = result.reply;
  const CounterAnswer answer = take_answer(reply);
  // A pipelined command contains two operations: an increment, and then a read of the counter.
  const bool pipelined = operation.manner() == ClientOperation::PIPELINED;
  const bool refused = pipelined && answer.error != CounterAnswer::Error::kNone;
  // A command with several operations reports kOk even if its increment was refused. Record such a
  // command as rejected.
  if (result.status == Operation::Status::kOk && refused) {
    result.status = Operation::Status::kRejected;
  }
  const Increment increment = increment_of(operation);
  Operation& seen = history_.emplace_back();
  seen.client = id.lane;
  seen.sequence = id.sequence;
  seen.kind = operation.get() ? Operation::Kind::kGet : Operation::Kind::kAdd;
  seen.status = result.status;
  seen.counter = operation.counter();
  if (operation.via() == ClientOperation::HTTP) seen.counter.insert(0, kRecordPrefix);
  if (result.denial != OperationResult::Denial::kNone && !operation.get()) {
    denials_[history_.size() - 1] = result.denial;
  }
  seen.delta = increment.delta;
  seen.lower = increment.lower;
  seen.upper = increment.upper;
  seen.invoke_ns = result.invoke_ns;
  seen.return_ns = result.return_ns;
  if (result.status == Operation::Status::kOk) {
    seen.value = (pipelined ? first_answer(reply) : answer).value;
  }
  if (result.status == Operation::Status::kRejected) {
    seen.reject_reason = answer.error == CounterAnswer::Error::kBounds
                             ? Operation::RejectReason::kBounds
                             : Operation::RejectReason::kOverflow;
  }
  return result.status;
}

// Returns true, and reports a violation, if the log shows an increment that has caused `symptom`.
// So one bug gets one verdict, whether the sum or an answer gives it away.
bool CounterWorkload::blame_increment(const std::string& name, const std::string& symptom,
                                      Oracles& oracles) const {
  if (find_extra_ == nullptr) return false;
  const auto extra = find_extra_(log_, history_, denials_, name, request_timeout_);
  if (!extra) return false;
  const LogIndex first = std::min(extra->entry, extra->own_entry);
  const LogIndex second = std::max(extra->entry, extra->own_entry);
  std::string text = describe_operation(history_[extra->operation]);
  if (extra->rival_count > 0)
    text += fmt::format(", or another of {} such increments,", extra->rival_count + 1);
  text += first == LogIndex(0) ? " was executed in"
          : first == second    ? " was executed twice in"
                               : fmt::format(" was executed twice, in entry {} and", first.value());
  const auto report = [&](Oracle oracle, const char* clause, const char* but) {
    oracles.violate(oracle, clause,
                    fmt::format("{} entry {}{}. So {}", text, second.value(), but, symptom),
                    {extra->operation});
    return true;
  };
  if (!denials_.contains(extra->operation)) return report(Oracle::kExactlyOnce, kWrongSum, "");
  if (denials_.at(extra->operation) == OperationResult::Denial::kError) {
    return report(Oracle::kErrors, "an increment is applied although its error denies this",
                  ", but got an error which says that it was not applied");
  }
  return report(Oracle::kPlannedStop, "a planned stop drops the answer to an applied increment",
                ", but got no answer from a server that was asked to stop, which makes a client "
                "library repeat it");
}

// Checks that each increment was counted exactly once: the final value of a counter must be the sum
// of its successful increments. But if a client got no answer, the outcome of its increment is
// unknown, and the final value may include this increment or not. So the function computes two sums
// for each counter:
//
// - the sum of the successful increments
// - the sum of the successful increments and of those with an unknown outcome
//
// All increments of a counter have the same sign, so the final value must lie between these two
// sums.
void CounterWorkload::check_sums(const StateMachine& final_state, Oracles& oracles,
                                 RunResult& result) const {
  struct Sum {
    __int128 certain = 0;
    __int128 possible = 0;
    std::vector<size_t> operations;
  };
  std::map<std::string, Sum> sums;
  for (size_t index = 0; index < history_.size(); ++index) {
    const Operation& operation = history_[index];
    if (operation.kind != Operation::Kind::kAdd) continue;
    if (operation.counter.starts_with(kRecordPrefix)) continue;
    Sum& sum = sums[operation.counter];
    sum.operations.push_back(index);
    if (operation.status == Operation::Status::kOk) sum.certain += operation.delta;
    if (operation.status == Operation::Status::kUnknown) sum.possible += operation.delta;
  }
  const auto& counters = static_cast<const Counters&>(final_state);
  for (const auto& [name, sum] : sums) {
    result.values[name] = counters.value(name);
    const __int128 value = result.values[name];
    const __int128 low = std::min(sum.certain, sum.certain + sum.possible);
    const __int128 high = std::max(sum.certain, sum.certain + sum.possible);
    if (value >= low && value <= high) continue;
    const std::string message = fmt::format(
        "counter {} is {}, but its successful increments add up to {}, and those with an unknown "
        "outcome add up to {}",
        name, static_cast<int64_t>(value), static_cast<int64_t>(sum.certain),
        static_cast<int64_t>(sum.possible));
    if (blame_increment(name, message, oracles)) return;
    return oracles.violate(Oracle::kExactlyOnce, kWrongSum, message, sum.operations);
  }
}

// The checker names the operations that have seen too much, and not the one that has caused it.
void CounterWorkload::report_disorder(Violation found, Oracles& oracles) const {
  std::vector<size_t>& culprits = found.operations;
  const std::string name = culprits.empty() ? "" : history_[culprits[0]].counter;
  if (blame_increment(name, "no order explains the answers for " + name, oracles)) return;
  if (const auto failed =
          name.starts_with(kRecordPrefix) ? find_applied_failure(history_, name) : std::nullopt) {
    found.message = describe_operation(history_[*failed]) +
                    " would explain this if it was applied. " + found.message;
    culprits.insert(culprits.begin(), *failed);
  }
  oracles.violate(found.oracle, found.clause, found.message, culprits);
}

void CounterWorkload::judge(const StateMachine* final_state, Oracles& oracles, RunResult& result) {
  if (final_state != nullptr) check_sums(*final_state, oracles, result);
  if (!oracles.violation()) {
    if (const auto found = disorder_in(history_, result)) report_disorder(*found, oracles);
  }
  result.history = std::move(history_);
}

std::string CounterWorkload::command_text(std::string_view command) const {
  return tally::command_text(command);
}

std::string CounterWorkload::query_text(std::string_view query) const {
  return tally::query_text(query);
}

std::string CounterWorkload::reply_text(std::string_view reply) const {
  const CounterAnswer answer = first_answer(reply);
  if (answer.error != CounterAnswer::Error::kNone) return std::string(to_string(answer.error));
  return fmt::format("{}", answer.value);
}

}  // namespace tally::sim
