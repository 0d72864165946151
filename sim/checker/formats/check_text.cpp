#include "sim/checker/check_text.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <unordered_map>

#include "core/text.h"
#include "core/user_text.h"
#include "sim/checker/counters/explain.h"
#include "sim/checker/formats/first_value.h"
#include "sim/checker/formats/history_reader.h"
#include "sim/checker/formats/transaction_files.h"

namespace tally::sim {
namespace {

class TextJudge {
 public:
  TextJudge(const JepsenHistory& history, const CheckOptions& options, const ForEach& for_each)
      : history_(history), options_(options), for_each_(for_each), retry_(options) {
    // Advice must not cost much more than the verdict.
    retry_.budget = std::min(options.budget, 1'000'000 + 50 * uint64_t{history.op_count()});
    retry_.on_progress = {};
    retry_.source = nullptr;
  }

  TextCheck run(std::string_view text) {
    state_assumptions();
    CheckResult& result = check_.result;
    const bool has_transactions = history_.kind == ModelKind::kListAppend;
    if (has_transactions) {
      judge_transactions(history_, options_, check_);
    } else {
      result = judge(history_, options_);
    }
    if (!check_.has_answers) {
      // Such a history would pass every check, but it probably means that the test has failed.
      result.verdict = Verdict::kUnknown;
      result.reason = history_.op_count() == 0
                          ? "the history contains no operations, so there is nothing to judge"
                          : "no operation got an answer, so there is nothing to judge";
    }
    if (has_transactions) return std::move(check_);
    if (history_.model == nullptr) locate_culprits();
    list_keys(result.bad_keys, "with a violation");
    list_keys(result.undecided_keys, "undecided");
    if (result.verdict != Verdict::kViolation) return std::move(check_);
    suggest_first_value();
    suggest_readings(text);
    return std::move(check_);
  }

 private:
  using Verdict = CheckResult::Verdict;

  CheckResult judge(const JepsenHistory& history, const CheckOptions& options) const {
    return history.model == nullptr
               ? check_history(history.counters, options, for_each_)
               : check_calls(history.calls, *history.model, options, for_each_);
  }

  void add_line(const std::string& line) { check_.result.reason += "\n" + line; }
  const char* key_noun() const {
    return history_.model == nullptr && history_.kind == ModelKind::kCounter ? "counter" : "key";
  }

  void state_assumptions() {
    std::unordered_map<std::string_view, bool> is_key_answered;
    uint64_t answered_key_count = 0;
    bool shows_values = false;
    const auto count = [&](std::string_view key, bool is_answered, bool has_value) {
      bool& was_answered = is_key_answered[key];
      if (is_answered && !was_answered) ++answered_key_count;
      was_answered |= is_answered;
      shows_values |= is_answered && has_value;
    };
    for (const Call& call : history_.calls) {
      if (history_.kind == ModelKind::kUnorderedQueue && call.status == Call::Status::kFailed)
        continue;
      count(call.key, call.status == Call::Status::kOk, call.result.has_value());
    }
    for (const Operation& op : history_.counters) {
      using Status = Operation::Status;
      count(op.counter, op.status == Status::kOk || op.status == Status::kRejected, op.has_value);
    }
    std::unordered_map<uint32_t, std::string> list_names;
    for (const Transaction& one : history_.transactions.all) {
      for (const Transaction::Step& step : one.steps) {
        count(list_names.try_emplace(step.key, std::to_string(step.key)).first->second, one.is_ok(),
              !step.is_append);
      }
    }
    check_.has_answers = answered_key_count > 0;
    check_.key_count = is_key_answered.size();
    check_.first_value = describe_first_value(history_.kind, options_);
    std::string& text = check_.assumptions;
    text =
        fmt::format("assumed: format {}, model {}, {}{}{}, first value {}, ordered by {}\n",
                    history_.format, kModelNames[static_cast<size_t>(history_.kind)],
                    counted(check_.key_count, "key"), history_.key_origin.empty() ? "" : " from ",
                    history_.key_origin, printable(check_.first_value),
                    history_.time_unit == TimeUnit::kNanosecond ? "time" : "place in the file");
    for (const std::string& meaning : history_.meanings) text += "assumed: " + meaning + "\n";
    for (const PassedOver& passed : history_.passed_over) {
      text += fmt::format("passed over: {} ({}line {})\n", passed.what,
                          passed.count == 1 ? "" : with_commas(passed.count) + ", the first in ",
                          passed.first_line);
    }
    if (check_.has_answers && answered_key_count < check_.key_count) {
      text += fmt::format("warning: {} got no answer\n",
                          counted(check_.key_count - answered_key_count, key_noun()));
    }
    if (check_.has_answers && !shows_values) {
      text += "warning: no answer shows a value, so a lost change would go unnoticed\n";
    }
  }

  // The explanations for counters name operations by their client and seq.
  void locate_culprits() {
    constexpr size_t kLocatedMax = 12;
    const std::vector<size_t>& culprits = check_.result.culprits;
    std::vector<std::string> places;
    for (const size_t index : std::span(culprits).first(std::min(culprits.size(), kLocatedMax))) {
      const Operation& op = history_.counters[index];
      const HistorySource& source = history_.source;
      const bool is_named = source.client_names.contains(op.client);
      places.push_back(fmt::format("{} (client {} seq {}{})", source.describe_lines(index),
                                   op.client, op.sequence,
                                   is_named ? ", process " + source.client_name(op.client) : ""));
    }
    if (!places.empty()) add_line(fmt::format("See {}.", fmt::join(places, ", ")));
  }

  void list_keys(const std::vector<std::string>& keys, std::string_view what) {
    if (keys.empty() || check_.key_count < 2) return;
    std::vector<std::string> names(keys.size());
    std::ranges::transform(keys, names.begin(), checker::quoted);
    add_line(
        fmt::format("{} {}: {}", counted(keys.size(), key_noun()), what, fmt::join(names, ", ")));
  }

  void suggest_first_value() {
    const std::string& key = check_.result.bad_keys.front();
    std::string partial;
    for (const std::string& value : likely_first_values(history_, key)) {
      CheckOptions other = retry_;
      if (value == check_.first_value || set_first_value(history_.kind, value, other)) continue;
      const CheckResult result = judge(history_, other);
      const char* quote = value.find_first_of(" \"[{#") == value.npos ? "" : "'";
      const std::string flag = fmt::format("--initial {0}{1}{0}", quote, printable(value));
      if (result.verdict == Verdict::kOk) {
        return add_line("Another first value explains all answers: " + flag);
      }
      const auto count =
          std::ranges::count(result.bad_keys, key) + std::ranges::count(result.undecided_keys, key);
      if (count == 0 && partial.empty()) partial = flag;
    }
    if (partial.empty()) return;
    add_line(
        fmt::format("Another first value explains this {}, but not all: {}", key_noun(), partial));
  }

  void suggest_readings(std::string_view text) {
    for (const OtherReading& reading : history_.other_readings) {
      const JepsenHistory other = read_jepsen(text, "", reading.options);
      if (!other.ok()) continue;
      const Verdict verdict = judge(other, retry_).verdict;
      if (reading.is_as_likely && verdict != Verdict::kViolation) check_.error = reading.advice;
      if (verdict == Verdict::kOk) add_line(reading.advice);
    }
    const auto is_silent = [](const Operation& op) { return !op.has_value; };
    if (history_.format != kOwnFormat && std::ranges::any_of(history_.counters, is_silent)) {
      add_line(
          "Maelstrom's g-counter and pn-counter promise only their final reads, so Maelstrom "
          "may accept this history. Tally judges every read.");
    }
    if (history_.kind == ModelKind::kSet) {
      add_line("Jepsen's checkers of sets may accept stale reads. Tally judges every read.");
    }
  }

  const JepsenHistory& history_;
  const CheckOptions& options_;
  const ForEach& for_each_;
  CheckOptions retry_;  // for trying other assumptions
  TextCheck check_;
};

}  // namespace

TextCheck judge_history(const JepsenHistory& history, std::string_view text, CheckOptions options,
                        const ForEach& for_each) {
  options.time_unit = history.time_unit;
  options.source = &history.source;
  options.judges_all_keys = true;
  if (history.time_unit != TimeUnit::kNanosecond && options.max_clock_error_ns > 0) {
    TextCheck check;
    check.error = "--max-clock-error needs a history in which every event has a :time that counts";
    return check;
  }
  return TextJudge(history, options, for_each).run(text);
}

TextCheck check_history_text(std::string_view text, std::string_view model,
                             const CheckOptions& options, std::string_view file_name) {
  const std::optional<ModelKind> kind = model_named(model);
  JepsenHistory history;
  if (!kind && !model.empty()) {
    history.error = fmt::format("there is no model {}; the models are {}", excerpt(model),
                                fmt::join(kModelNames, ", "));
  } else if (trimmed(text).empty()) {
    history.kind = kind.value_or(ModelKind::kCounter);
  } else if (is_jepsen_history(text) || (kind && kind != ModelKind::kCounter)) {
    history = read_jepsen(text, file_name,
                          {.kind = kind, .has_first_value = options.initial_state.has_value()});
  } else if (parse_history(text, file_name, history.counters, history.error)) {
    history.source = source_of_history(text);
  }
  if (history.ok()) return judge_history(history, text, options);
  TextCheck check;
  check.error = history.error;
  return check;
}

}  // namespace tally::sim
