#include "sim/checker/transactions.h"

#include <fmt/format.h>

#include <algorithm>
#include <functional>

#include "core/integers.h"
#include "core/text.h"
#include "sim/checker/objects/cell.h"
#include "sim/checker/transactions/transaction_graph.h"

namespace tally::sim {
namespace {

using checker::Dependency;

// `first` and `second` are the names of its two transactions.
std::string reason_for(const TransactionHistory& history, const Dependency& one,
                       const std::string& first, const std::string& second) {
  if (one.kind == Dependency::kRealTime)
    return fmt::format("{} had ended when {} began", first, second);
  if (one.is_session()) return fmt::format("the same client ran {} and later {}", first, second);
  const Transaction::Step& early = history.all[one.from.node].steps[one.from.step];
  const Transaction::Step& late = history.all[one.to.node].steps[one.to.step];
  const std::string key = history.words.text_of(early.key);
  const std::string item = history.words.text_of(early.item);
  const std::string next = history.words.text_of(late.item);
  switch (one.kind) {
    case Dependency::kWriteRead:
      return fmt::format("{} read the {} that {} appended to the list {}", second, item, first,
                         key);
    case Dependency::kReadWrite:
      return fmt::format("{} read the list {} without the {} that {} appended", first, key, next,
                         second);
    case Dependency::kUnseenWrite:
      return fmt::format("the longest read of the list {} has {}'s {}, but not {}'s {}", key, first,
                         item, second, next);
    case Dependency::kAssumedWrite:
      return fmt::format(
          "both appended to the list {}; no read shows their order, but every choice gives a cycle",
          key);
    default:
      return fmt::format("in the list {}, {}'s {} comes right before {}'s {}", key, first, item,
                         second, next);
  }
}

Anomaly anomaly_of(const TransactionHistory& history, checker::Dependencies cycle) {
  std::rotate(cycle.begin(),
              std::ranges::min_element(cycle, {}, [](const auto& one) { return one.from.node; }),
              cycle.end());
  Anomaly anomaly{
      checker::name_of_cycle(cycle), fmt::format("a cycle of {} transactions", cycle.size()), {}};
  for (size_t i = 0; i < cycle.size(); ++i) {
    const Dependency& one = cycle[i];
    const std::string first = fmt::format("T{}", i + 1);
    const std::string second = fmt::format("T{}", (i + 1) % cycle.size() + 1);
    anomaly.transactions.push_back(one.from.node);
    anomaly.cycle.push_back({history.text_of(one.from.node),
                             one.kind == Dependency::kRealTime    ? "rt"
                             : one.is_session()                   ? "process"
                             : one.kind == Dependency::kReadWrite ? "rw"
                             : one.kind == Dependency::kWriteRead ? "wr"
                                                                  : "ww",
                             fmt::format("{} comes before {}, because {}", first, second,
                                         reason_for(history, one, first, second))});
  }
  return anomaly;
}

// REQUIRES: snapshot isolation forbids no cycle of the graph.
void judge_unseen_appends(const TransactionHistory& history, checker::TransactionGraph graph,
                          uint64_t budget, IsolationResult& result) {
  std::optional<checker::Dependencies> assumed = checker::order_unseen_appends(graph, budget);
  if (!assumed) {
    result.doubt =
        "the appends that no read shows have too many orders; end the history with a read of "
        "each list, or raise --budget";
  }
  if (!assumed || assumed->empty()) return;
  // The cycle refutes only one of the orders, so it does not tell whether the proof needs sessions.
  bool needs_sessions = false;
  if (checker::TransactionGraph plain = graph;
      std::erase_if(plain.dependencies, std::mem_fn(&Dependency::is_session)) > 0) {
    const std::optional<checker::Dependencies> other = checker::order_unseen_appends(plain, budget);
    needs_sessions = !other || other->empty();
    if (!needs_sessions) assumed = other;
  }
  graph.dependencies.insert(graph.dependencies.end(), assumed->begin(), assumed->end());
  const checker::Dependencies cycle =
      checker::forbidden_cycles(graph, Isolation::kSnapshot).front();
  Anomaly& anomaly = result.anomalies.emplace_back(anomaly_of(history, cycle));
  if (needs_sessions && std::ranges::none_of(cycle, &Dependency::is_session)) {
    anomaly.name += checker::kSessionSuffix;
    anomaly.summary += ", or a cycle through a session if the appends have another order";
  }
}

std::string doubt_about_real_time(const TransactionHistory& history) {
  const auto count = std::ranges::count_if(history.all, [](const Transaction& one) {
    return one.invoke_time == Transaction::kUnknownBegin && one.status != Call::Status::kFailed;
  });
  if (count == 0) return {};
  return fmt::format(
      "real time cannot be judged for {} without an :invoke; record the invocations, or choose the "
      "isolation strong-session-serializable, which this history keeps",
      counted(static_cast<uint64_t>(count), "transaction"));
}

}  // namespace

std::optional<Isolation> isolation_named(std::string_view name) {
  const auto found = std::ranges::find(kIsolationNames, name);
  if (found == kIsolationNames.end()) return std::nullopt;
  return static_cast<Isolation>(found - kIsolationNames.begin());
}

Isolation without_sessions(Isolation isolation) {
  switch (isolation) {
    case Isolation::kSessionReadCommitted: return Isolation::kReadCommitted;
    case Isolation::kSessionSnapshot: return Isolation::kSnapshot;
    case Isolation::kSessionSerializable: return Isolation::kSerializable;
    default: return isolation;
  }
}

uint32_t WordTable::number_of(const std::string& word) {
  uint32_t number = 0;
  if (read_integer(word, number) && number < kFirstText && word[0] != '0') return number;
  const auto [known, is_new] =
      numbers_.try_emplace(word, kFirstText + static_cast<uint32_t>(texts_.size()));
  if (is_new) texts_.push_back(word);
  return known->second;
}

std::string WordTable::text_of(uint32_t number) const {
  if (number < kFirstText) return std::to_string(number);
  return printable(checker::abridged(texts_[number - kFirstText]));
}

std::string TransactionHistory::list_text(std::span<const uint32_t> list) const {
  constexpr size_t kShownMax = 6;
  std::string text = list.size() > kShownMax ? "..." : "";
  for (const uint32_t item : list.last(std::min(list.size(), kShownMax)))
    text.append(text.empty() ? "" : " ").append(words.text_of(item));
  return "[" + text + "]";
}

std::string TransactionHistory::text_of(size_t index) const {
  constexpr size_t kBytesMax = 600;
  const Transaction& one = all[index];
  std::string text;
  for (const Transaction::Step& step : one.steps) {
    if (text.size() > kBytesMax) {
      text += ", ...";
      break;
    }
    if (!text.empty()) text += ", ";
    text += (step.is_append ? "append " : "read ") + words.text_of(step.key);
    if (step.is_append) text += " " + words.text_of(step.item);
    if (!step.is_append && one.is_ok()) text += " → " + list_text(step.list);
  }
  if (one.is_ok()) return text;
  return text + (one.status == Call::Status::kFailed ? " (failed)" : " (no answer)");
}

IsolationResult check_isolation(const TransactionHistory& history, const CheckOptions& options) {
  IsolationResult result;
  checker::TransactionGraph graph = checker::infer_dependencies(history, options, result);
  if (result.repeater) return result;
  for (checker::Dependencies& cycle : checker::forbidden_cycles(graph, options.isolation))
    result.anomalies.push_back(anomaly_of(history, std::move(cycle)));
  if (!result.anomalies.empty()) return result;
  if (options.isolation == Isolation::kStrictSerializable)
    result.doubt = doubt_about_real_time(history);
  if (without_sessions(options.isolation) == Isolation::kSnapshot)
    judge_unseen_appends(history, std::move(graph), options.budget, result);
  return result;
}

}  // namespace tally::sim
