#include "sim/programs/models/printed_history.h"

#include <algorithm>

#include "core/text.h"
#include "core/user_text.h"
#include "sim/checker/check_text.h"
#include "sim/checker/formats/history_reader.h"
#include "sim/programs/models/isolation.h"
#include "sim/programs/models/order.h"

namespace tally::sim {
namespace {

JepsenHistory printed_operations(const std::string& text, const std::string& model) {
  JepsenHistory read;
  read.kind = model_named(model).value();
  if (trimmed(text).empty()) return read;
  if (read.kind != ModelKind::kCounter || is_jepsen_history(text))
    return read_jepsen(text, "output", {.kind = read.kind});
  if (parse_history(text, "output", read.counters, read.error))
    read.source = source_of_history(text);
  return read;
}

ClientCall client_call_of(const Call& call) {
  std::string request = call.function + (call.key.empty() ? "" : " ") + call.key;
  for (const std::string& argument : call.arguments) request += " " + argument;
  return {call, {}, request};
}

Call counter_call_of(const Operation& operation) {
  const bool adds = operation.kind == Operation::Kind::kAdd;
  Call call{operation.client, operation.counter, adds ? "add" : "get"};
  if (adds) call.arguments = {std::to_string(operation.delta)};
  if (operation.status == Operation::Status::kUnknown) call.status = Call::Status::kUnknown;
  if (operation.status == Operation::Status::kFailed) call.status = Call::Status::kFailed;
  if (call.status == Call::Status::kOk && operation.has_value)
    call.result = std::to_string(operation.value);
  return call;
}

// Only one of the three lists has items.
CallHistory printed_calls(const JepsenHistory& read) {
  CallHistory calls;
  for (const Call& call : read.calls) calls.push_back(client_call_of(call));
  for (const Operation& one : read.counters) calls.push_back(client_call_of(counter_call_of(one)));
  for (const Transaction& one : read.transactions.all) {
    calls.push_back(client_call_of(
        {one.client, {}, "txn", {read.transactions.text_of(calls.size())}, one.status}));
  }
  return calls;
}

AttemptsByName printed_checks(const ClusterModel& model, const JepsenHistory& read,
                              const CallHistory& calls) {
  AttemptsByName checks = {{kAcknowledgedWrites, {}}, {"answers that show a state", {}}};
  for (size_t index = 0; index < calls.size(); ++index) {
    const ClientCall& call = calls[index];
    const Transaction* transaction =
        read.transactions.all.empty() ? nullptr : &read.transactions.all[index];
    const bool shows_state =
        transaction != nullptr
            ? !std::ranges::all_of(transaction->steps, &Transaction::Step::is_append)
            : call.result && call.result != "ok";
    checks["answers that show a state"].good += call.is_answered() && shows_state ? 1U : 0U;
    if (call.follows_healing) continue;
    transaction != nullptr ? count_transaction(*transaction, checks)
                           : model.count_checks(call, checks);
  }
  checks[kAcknowledgedWrites].bad = 0;  // however few their operations, some must be writes
  return checks;
}

Checked invalid_history(const std::string& error) {
  return {{{Oracle::kClient, kNoValidHistory,
            error + ". If the clients only fail or succeed, write model: \"none\""}}};
}

}  // namespace

void PrintedHistory::add(VirtualTime at, std::string_view line) {
  text_.append(line).push_back('\n');
  times_.push_back(at);
}

PrintedHistory::Reading PrintedHistory::check(const ClusterModel& model, VirtualTime healed_at,
                                              const Circumstances& circumstances) const {
  const ModelOptions& options = model.options();
  const JepsenHistory read = printed_operations(text_, options.row->name);
  if (!read.ok()) return {{}, invalid_history(read.error)};
  CheckOptions limits;
  limits.budget = 5'000'000;
  limits.isolation = options.isolation;
  TextCheck judged = judge_history(read, text_, limits);
  if (!judged.error.empty()) return {{}, invalid_history(judged.error)};

  CallHistory calls = printed_calls(read);
  const auto time_of = [&](int64_t line) {
    return times_[static_cast<size_t>(std::clamp<int64_t>(line, 1, std::ssize(times_)) - 1)];
  };
  for (size_t index = 0; index < calls.size(); ++index) {
    const auto [first, last] = read.source.lines.at(index);
    calls[index].invoke_time = time_of(first).time_since_epoch().count();
    calls[index].return_time = time_of(last).time_since_epoch().count();
    // If a client prints both lines at once, it may have sent a write long before.
    const bool only_reads =
        read.kind == ModelKind::kListAppend &&
        std::ranges::none_of(read.transactions.all[index].steps, &Transaction::Step::is_append);
    calls[index].follows_healing =
        time_of(first) >= healed_at && (only_reads || time_of(first) < time_of(last));
  }

  CheckResult& result = judged.result;
  std::ranges::replace(result.reason, '\n', ' ');
  result.reason = printable(result.reason);
  if (!judged.has_answers) return {calls, {.vacuity = result.reason}};
  Reading reading{calls, {}, printed_checks(model, read, calls)};
  if (read.kind == ModelKind::kListAppend) {
    reading.checked = check_transactions(read.transactions, calls, options, circumstances);
  } else if (read.model != nullptr) {
    reading.checked = name_disorder(result, printed_calls(read), *read.model, calls);
  } else {
    reading.checked = name_disorder(result, read.counters, calls);
  }
  return reading;
}

}  // namespace tally::sim
