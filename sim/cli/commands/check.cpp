#include "sim/cli/commands/check.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <charconv>
#include <cstdio>
#include <fstream>
#include <limits>
#include <new>
#include <optional>

#include "core/text.h"
#include "sim/checker/check_text.h"
#include "sim/checker/counters/explain.h"
#include "sim/checker/formats/first_value.h"
#include "sim/checker/formats/transaction_files.h"
#include "sim/checker/html/html.h"
#include "sim/cli/commands/check_input.h"
#include "sim/cli/commands/threads.h"
#include "sim/cli/output/output.h"
#include "sim/cli/output/style.h"
#include "sim/cli/runner/own_files.h"
#include "sim/explain/layout.h"

namespace tally::tools {
namespace {

using sim::CheckResult;
using Verdict = CheckResult::Verdict;

std::string_view to_string(Verdict verdict) {
  switch (verdict) {
    case Verdict::kOk: return "ok";
    case Verdict::kViolation: return "violation";
    case Verdict::kUnknown: return "unknown";
  }
  return "invalid";
}

int check_exit_code(Verdict verdict) {
  switch (verdict) {
    case Verdict::kOk: return kExitOk;
    case Verdict::kViolation: return kExitViolation;
    case Verdict::kUnknown: return kExitUndecided;
  }
  return kExitEnvironment;
}

std::string result_json(const sim::JepsenHistory& history, const sim::TextCheck& check) {
  const CheckResult& result = check.result;
  Json passed_over = Json::array();
  for (const sim::PassedOver& passed : history.passed_over) {
    passed_over.push(Json::object(
        {{"what", passed.what}, {"count", passed.count}, {"first_line", passed.first_line}}));
  }
  const Json assumed = Json::object({{"format", history.format},
                                     {"model", sim::kModelNames[static_cast<size_t>(history.kind)]},
                                     {"keys", check.key_count},
                                     {"initial", check.first_value},
                                     {"meanings", Json::array_of(history.meanings)},
                                     {"passed_over", passed_over}});
  const Json all = Json::object({{"verdict", to_string(result.verdict)},
                                 {"ops", result.op_count},
                                 {"unknown_used", result.unknown_used_count},
                                 {"unknown_unspent", result.unknown_unused_count},
                                 {"reason", Json::null_if_empty(result.reason)},
                                 {"bad_keys", Json::array_of(result.bad_keys)},
                                 {"assumed", assumed}});
  return all.line();
}

// The reason for a counter is prose, in which each operation gets a line of its own.
std::string counter_reason_text(const CheckResult& result, const History& history) {
  std::string text = "  ";
  for (const auto& [words, operation] : sim::checker::parts_of_reason(result, history))
    text += operation ? "\n    " + words : words;
  return text + "\n";
}

std::string result_text(const CheckResult& result, const sim::JepsenHistory& history) {
  const sim::ModelKind kind = history.kind;
  const char* noun = kind == sim::ModelKind::kCounter      ? "increment"
                     : kind == sim::ModelKind::kListAppend ? "transaction"
                                                           : "change";
  std::string text = fmt::format(
      "{}: {}{}\n", to_string(result.verdict),
      counted(result.op_count, kind == sim::ModelKind::kListAppend ? noun : "operation"),
      sim::checker::describe_unknown_outcomes(result, noun));
  if (result.reason.empty()) return text;
  return text + (kind == sim::ModelKind::kCounter ? counter_reason_text(result, history.counters)
                                                  : result.reason + "\n");
}

std::string check_verdict_line(Verdict verdict, bool has_transactions) {
  const char* text = "the checker cannot decide; inconclusive";
  if (verdict == Verdict::kOk)
    text = has_transactions ? "no anomaly was found" : "the history is linearizable";
  if (verdict == Verdict::kViolation)
    text = has_transactions ? "the history breaks its isolation level"
                            : "the history is not linearizable";
  return verdict_line(check_exit_code(verdict), text);
}

// Describes an operation in words, for example: client 3 seq 7 added +5 to "hits" and got 17,
// between 1200 and 1890 ns
std::string describe_operation(const Operation& op, sim::TimeUnit unit) {
  const std::string counter = sim::checker::quoted(op.counter);
  const std::string bounds =
      op.lower || op.upper ? " within " + sim::checker::describe_bounds(op) : "";
  std::string act;
  if (op.kind == Operation::Kind::kGet) {
    act = op.status == Operation::Status::kOk ? fmt::format("read {} from {}", op.value, counter)
                                              : fmt::format("tried to read {}", counter);
  } else if (op.status == Operation::Status::kOk) {
    act = fmt::format("added {:+} to {}{}", op.delta, counter, bounds);
    if (op.has_value) act += fmt::format(" and got {}", op.value);
  } else {
    act = fmt::format("tried to add {:+} to {}{}", op.delta, counter, bounds);
  }
  switch (op.status) {
    case Operation::Status::kOk: break;
    case Operation::Status::kUnknown: act += " and never learned the outcome"; break;
    case Operation::Status::kFailed: act += " and definitely failed"; break;
    case Operation::Status::kRejected:
      act += op.reject_reason == Operation::RejectReason::kOverflow
                 ? " and was refused (64-bit overflow)"
                 : " and was refused (out of bounds)";
      break;
  }
  const std::string when = sim::checker::describe_times(
      op.invoke_ns, op.status == Operation::Status::kUnknown ? std::nullopt : op.return_ns, unit);
  return fmt::format("  client {} seq {} {}, {}\n", op.client, op.sequence, act, when);
}

template <class Indexes>
std::string describe_operations(const sim::JepsenHistory& history, const Indexes& indexes,
                                size_t shown_max) {
  std::string text;
  const size_t shown_count = std::min(indexes.size(), shown_max);
  for (size_t i = 0; i < shown_count; ++i) {
    text += history.model == nullptr
                ? describe_operation(history.counters[indexes[i]], history.time_unit)
                : fmt::format("  {}\n", describe_call(history.calls, indexes[i], *history.model,
                                                      {.time_unit = history.time_unit,
                                                       .source = &history.source}));
  }
  if (indexes.size() > shown_count) {
    text += fmt::format("  ... and {} more\n", indexes.size() - shown_count);
  }
  return text;
}

std::string explanation_of_ok(const sim::JepsenHistory& history, const CheckResult& result) {
  constexpr size_t kShownMax = 20;
  std::string text;
  if (result.linearization.empty()) {
    text += "there are no operations to put in order\n";
  } else {
    text += fmt::format("one order of the operations that explains all answers, {0} by {0}:\n",
                        history.model == nullptr ? "counter" : "key");
    text += describe_operations(history, result.linearization, kShownMax);
  }
  if (history.model != nullptr) return text;
  if (result.unknown_unused_count > 0) {
    text += fmt::format(
        "{} had an unknown outcome and did not have to take effect to explain the answers. Such an "
        "operation can hide an error of the same amount, for example an increment that was applied "
        "twice. The fewer there are, the more you can trust the verdict 'ok'.\n",
        counted(result.unknown_unused_count, "operation"));
  } else {
    text += "no increment with an unknown outcome is left over, so none can hide an error.\n";
  }
  return text;
}

std::string explanation(const sim::JepsenHistory& history, const CheckResult& result,
                        const sim::CheckOptions& options) {
  constexpr size_t kShownMax = 50;
  if (history.kind == sim::ModelKind::kListAppend) return {};  // the reason says it all
  if (result.verdict == Verdict::kOk) return explanation_of_ok(history, result);
  // For other models than counters, the reason lists these operations.
  std::vector<size_t> culprits;
  if (history.model == nullptr) culprits = result.culprits;
  std::stable_sort(culprits.begin(), culprits.end(), [&](size_t a, size_t b) {
    return history.counters[a].invoke_ns < history.counters[b].invoke_ns;
  });
  std::string text;
  if (!culprits.empty()) {
    text += result.verdict == Verdict::kUnknown
                ? "the operations that the checker could not decide, sorted by start time:\n"
            : result.culprits_contradict
                ? "the operations whose answers cannot all be correct, whatever the others did, "
                  "sorted by start time:\n"
                : "the operations at which the violation shows up, sorted by start time:\n";
    text += describe_operations(history, culprits, kShownMax);
  }
  if (options.max_clock_error_ns > 0) {
    text += fmt::format(
        "each operation may have happened up to {} ns earlier or later than recorded "
        "(--max-clock-error)\n",
        options.max_clock_error_ns);
  }
  if (result.verdict == Verdict::kUnknown && !result.culprits.empty()) {
    text += fmt::format(
        "the checker gave up after visiting {} (the limits for each counter or key are --budget {} "
        "and "
        "--memory {}). Raising the limit that was reached may let it decide. A history with fewer "
        "unknown outcomes is also easier to check.\n",
        counted(result.states_visited, "search state"), options.budget, options.memory_bytes >> 20);
  }
  return text;
}

bool write_html(const CheckFlags& flags, const sim::JepsenHistory& history,
                const sim::TextCheck& check, const sim::CheckOptions& options) {
  CheckResult result = check.result;
  result.reason += (result.reason.empty() ? "" : "\n") + check.assumptions;
  const std::string title = flags.file == "-" ? "standard input" : flags.file;
  std::ofstream file(flags.html, std::ios::binary);
  file << (history.kind == sim::ModelKind::kListAppend
               ? sim::transactions_html(history, check, to_string(result.verdict), title)
           : history.model == nullptr
               ? sim::check_html(history.counters, result, options, title)
               : sim::calls_html(history.calls, *history.model, result, options, title));
  file.close();
  if (file) return true;
  fmt::print(stderr, "{}: --html {}: cannot be written\n", program_name(), flags.html);
  return false;
}

sim::ReadOptions read_options_of(const CheckFlags& flags) {
  sim::ReadOptions options{.kind = sim::model_named(flags.model),
                           .ignores_nil_reads = flags.ignores_nil_reads,
                           .has_first_value = flags.initial.has_value()};
  if (!flags.keys.empty()) options.has_pair_keys = flags.keys == "pairs";
  if (flags.failed_cas == "nothing") options.failed_cas = sim::FailedCas::kNothing;
  if (flags.failed_cas == "mismatch") options.failed_cas = sim::FailedCas::kMismatch;
  return options;
}

int read_and_judge(const CheckFlags& flags) {
  CheckProgress progress;
  const auto refuse = [&](const std::string& error) {
    progress.wipe();
    fmt::print(stderr, "{}: {}\n", program_name(), error);
    return kExitUsage;
  };
  const bool has_transactions = sim::model_named(flags.model) == sim::ModelKind::kListAppend;
  if (!has_transactions && !flags.isolation.empty())
    return refuse("--isolation needs --model list-append");
  if (has_transactions && (!flags.keys.empty() || flags.initial))
    return refuse("--keys and --initial are not for transactions, whose lists start empty");
  std::string text;
  const sim::JepsenHistory history =
      read_history(flags.file, read_options_of(flags), text, progress);
  if (!history.ok()) return refuse(history.error);
  if (history.other_readings.empty()) std::string().swap(text);  // frees its memory
  const size_t op_count = history.op_count();
  const bool is_cell =
      history.kind == sim::ModelKind::kRegister || history.kind == sim::ModelKind::kKv;
  if (op_count > 0 && !is_cell && (flags.ignores_nil_reads || flags.failed_cas != "stated")) {
    return refuse("--failed-cas and --ignore-nil-reads are for registers and maps");
  }
  if (op_count > 0 && history.format == sim::kOwnFormat && !flags.keys.empty()) {
    return refuse("--keys is for Jepsen's histories");
  }
  sim::CheckOptions options = flags.options;
  if (flags.initial) {
    const auto error = sim::set_first_value(history.kind, *flags.initial, options);
    if (error) return refuse("--initial: " + *error);
  }
  options.isolation = sim::isolation_named(flags.isolation).value_or(options.isolation);
  options.source = &history.source;
  options.memory_bytes = flags.memory_mb << 20;
  options.time_unit = history.time_unit;
  progress.start_judging(op_count);
  options.on_progress = [&](uint64_t judged_count, uint64_t state_count) {
    progress.add_judged(judged_count, state_count);
  };
  const sim::ForEach for_each = [&](size_t count, const sim::Task& task) {
    for_each_on_threads(flags.job_count, count, task);
  };
  const sim::TextCheck check = sim::judge_history(history, text, options, for_each);
  if (!check.error.empty()) return refuse(check.error);
  const CheckResult& result = check.result;
  progress.wipe();
  fmt::print("{}", flags.json
                       ? result_json(history, check)
                       : sim::wrapped_lines(result_text(result, history) + check.assumptions));
  if (flags.explain) {
    // With --json, other programs read stdout, so the explanation for people goes to stderr.
    fmt::print(flags.json ? stderr : stdout, "{}",
               sim::wrapped_lines(explanation(history, result, options)));
  }
  if (!flags.html.empty() && !write_html(flags, history, check, options)) return kExitEnvironment;
  if (!flags.json) fmt::print("{}", check_verdict_line(result.verdict, has_transactions));
  return check_exit_code(result.verdict);
}

}  // namespace

int check_command(const CheckFlags& flags) {
  const int code =
      flags.html.empty() ? kExitOk : check_replacement("--html", flags.html, FileKind::kPage);
  if (code != kExitOk) return code;
  std::set_new_handler(nullptr);  // the advice below is better
  try {
    return read_and_judge(flags);
  } catch (const std::bad_alloc&) {
    // The process is out of memory. Do not use fmt here, because it may allocate memory.
    std::fputs(
        "tallysim: out of memory; check only part of the history, check fewer counters in parallel "
        "(--jobs), or allow less memory per counter (--memory)\n",
        stderr);
    return kExitEnvironment;
  }
}

}  // namespace tally::tools
