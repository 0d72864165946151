#include "sim/checker/formats/transaction_files.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "core/text.h"
#include "core/user_text.h"
#include "sim/checker/formats/jepsen_events.h"
#include "sim/checker/formats/jepsen_lines.h"
#include "sim/page/page.h"

namespace tally::sim {
namespace {

using checker::Datum;
using checker::JepsenOp;

uint32_t word_number(const Datum& word, WordTable& words) {
  if (word.kind == Datum::Kind::kAtom) return words.number_of(word.text);
  return words.number_of(word.canonical());
}

// Returns what is wrong with `value`, or "".
std::string read_steps(const Datum& value, WordTable& words,
                       std::vector<Transaction::Step>& steps) {
  const auto refusal = [](const Datum& part) {
    return fmt::format(
        "a transaction is a list of [:append KEY ITEM] and [:r KEY LIST], but this has {}. For "
        "registers and banks, use Elle",
        excerpt(part.canonical()));
  };
  static const Datum kNil;
  if (value.kind != Datum::Kind::kList && !value.is_nil()) return refusal(value);
  steps.reserve(value.items.size());
  for (const Datum& part : value.items) {
    const std::string_view verb = checker::step_verb(part);
    const bool is_bare_read = part.items.size() == 2 && verb == "r";
    if (part.items.size() != 3 && !is_bare_read) return refusal(part);
    const Datum& argument = is_bare_read ? kNil : part.items[2];
    Transaction::Step& step = steps.emplace_back();
    step.key = word_number(part.items[1], words);
    step.is_append = verb == "append";
    if (step.is_append) {
      step.item = word_number(argument, words);
    } else if ((verb == "r" || verb == "read") &&
               (argument.is_nil() || argument.kind == Datum::Kind::kList)) {
      step.list.reserve(argument.items.size());
      for (const Datum& item : argument.items) step.list.push_back(word_number(item, words));
    } else {
      return refusal(part);
    }
  }
  return {};
}

std::string take_steps(const JepsenOp& op, const Datum& value, WordTable& words, Transaction& one) {
  if (op.key) return "a transaction has no :key, because each of its steps names one";
  // The value of a failure can be its error.
  if (op.completed && !op.is_ok() && value.kind != Datum::Kind::kList) return {};
  if (one.steps.empty()) return read_steps(value, words, one.steps);
  if (!op.is_ok()) return {};
  const std::vector<Transaction::Step> asked = std::exchange(one.steps, {});
  std::string error = read_steps(value, words, one.steps);
  const auto is_same = [](const Transaction::Step& a, const Transaction::Step& b) {
    return a.key == b.key && a.is_append == b.is_append && a.item == b.item;
  };
  if (!error.empty() || std::ranges::equal(asked, one.steps, is_same)) return error;
  return fmt::format("the answer has other steps than its request in line {}", op.invoked.line);
}

// Returns the line of the first invocation that follows an answer in the file, but not in time, or
// 0. Elle would order the two.
int64_t line_against_times(const std::vector<JepsenOp>& ops) {
  std::vector<JepsenOp::Moment> answers;
  for (const JepsenOp& op : ops) {
    if (op.is_ok()) answers.push_back(*op.completed);
  }
  std::ranges::sort(answers, {}, &JepsenOp::Moment::event);
  int64_t latest = INT64_MIN;
  for (auto answer = answers.begin(); const JepsenOp& op : ops) {
    for (; answer != answers.end() && answer->event < op.invoked.event; ++answer)
      latest = std::max(latest, answer->time);
    if (op.has_invocation && op.invoked.time <= latest) return op.invoked.line;
  }
  return 0;
}

std::string origin_of(const JepsenHistory& history, size_t index) {
  return fmt::format("client {}, {}",
                     printable(history.source.client_name(history.transactions.all[index].client)),
                     history.source.describe_lines(index));
}

std::string transaction_line(const JepsenHistory& history, const Anomaly& anomaly, size_t place) {
  const size_t index = anomaly.transactions[place];
  return fmt::format("{} ({})", history.transactions.text_of(index), origin_of(history, index));
}

}  // namespace

JepsenHistory read_transactions(std::string_view text, std::string_view file_name,
                                const JepsenProgress& on_progress) {
  JepsenHistory history;
  std::vector<Transaction>& all = history.transactions.all;
  checker::JepsenOps read = checker::read_jepsen_ops(
      text, on_progress, [&](size_t index, const JepsenOp& op, const Datum& value) {
        all.resize(std::max(all.size(), index + 1));
        return take_steps(op, value, history.transactions.words, all[index]);
      });
  history.kind = ModelKind::kListAppend;
  history.time_unit = read.unit;
  history.format = read.format;
  history.meanings = std::move(read.meanings);
  history.passed_over = std::move(read.passed_over);
  history.source.client_names = std::move(read.process_names);
  for (size_t i = 0; i < all.size(); ++i) {
    const JepsenOp& op = read.ops[i];
    const JepsenOp::Moment end = op.completed.value_or(op.invoked);
    const int64_t begin = op.has_invocation ? op.invoked.time : Transaction::kUnknownBegin;
    all[i] = {op.process, op.status(), begin, end.time, std::move(all[i].steps)};
    history.source.lines.push_back({op.invoked.line, end.line});
  }
  if (!read.error.empty()) {
    history.error = fmt::format("{}:{}: {}", file_name, read.error_line, read.error);
  } else if (const int64_t line = line_against_times(read.ops)) {
    history.meanings.push_back(fmt::format(
        "line {} follows an answer in the file, but not by its :time, which counts", line));
  }
  return history;
}

void judge_transactions(const JepsenHistory& history, const CheckOptions& options,
                        TextCheck& check) {
  IsolationResult found = check_isolation(history.transactions, options);
  if (found.repeater) {
    check.error = fmt::format("each item of a list must be unique, but this repeats one: {} ({})",
                              history.transactions.text_of(*found.repeater),
                              origin_of(history, *found.repeater));
    return;
  }
  CheckResult& result = check.result;
  for (const Transaction& one : history.transactions.all) {
    if (one.status != Call::Status::kFailed) ++result.op_count;
    if (one.status == Call::Status::kUnknown) ++result.unknown_unused_count;
  }
  result.unknown_used_count = found.unknown_used_count;
  result.unknown_unused_count -= found.unknown_used_count;
  result.reason = found.doubt;
  if (!found.doubt.empty()) result.verdict = CheckResult::Verdict::kUnknown;
  for (const Anomaly& anomaly : found.anomalies) {
    result.verdict = CheckResult::Verdict::kViolation;
    if (!result.reason.empty()) result.reason += "\n";
    result.reason += anomaly.name + ": " + anomaly_text(history, anomaly);
  }
  check.anomalies = std::move(found.anomalies);
  check.assumptions += fmt::format("assumed: isolation {}\n",
                                   kIsolationNames[static_cast<size_t>(options.isolation)]);
  if (found.unseen_append_count == 0) return;
  check.assumptions += fmt::format("assumed: {} that no read shows came after the others\n",
                                   counted(found.unseen_append_count, "committed append"));
}

std::string anomaly_text(const JepsenHistory& history, const Anomaly& anomaly) {
  std::string text = anomaly.summary;
  for (size_t i = 0; i < anomaly.transactions.size(); ++i)
    text += fmt::format("\n  T{}: {}", i + 1, transaction_line(history, anomaly, i));
  for (const CycleLink& link : anomaly.cycle)
    text += fmt::format("\n  {} ({}).", link.reason, link.kind);
  return text;
}

std::string transactions_html(const JepsenHistory& history, const TextCheck& check,
                              std::string_view verdict, std::string_view title) {
  std::string page = page_head(fmt::format("{}: {}", verdict, title), "check.css");
  page += fmt::format(
      "<body class=\"{0}\">\n<header><span class=\"badge\">{0}</span><h1>{1}</h1></header>\n"
      "<p class=\"counts\">{2}</p>\n",
      verdict, escaped(title), counted(check.result.op_count, "transaction"));
  if (check.result.verdict == CheckResult::Verdict::kUnknown)
    page += fmt::format("<p class=\"reason\">{}</p>\n", escaped(check.result.reason));
  for (Anomaly anomaly : check.anomalies) {
    page += fmt::format("<h2>{}: {}</h2>\n", anomaly.name, escaped(anomaly.summary));
    for (size_t i = 0; i < anomaly.transactions.size(); ++i) {
      const std::string line = transaction_line(history, anomaly, i);
      if (anomaly.cycle.empty()) {
        page += fmt::format("<p><b>T{}</b> <code>{}</code></p>\n", i + 1, escaped(line));
      } else {
        anomaly.cycle[i].transaction = line;
      }
    }
    page += cycle_html(anomaly.cycle);
  }
  for (std::string_view rest = check.assumptions; !rest.empty();)
    page += fmt::format("<p class=\"note\">{}</p>\n", escaped(checker::take_line(rest)));
  return page + "</body></html>\n";
}

}  // namespace tally::sim
