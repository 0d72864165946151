#include "sim/programs/models/order.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>

#include "core/user_text.h"

namespace tally::sim {
namespace {

Checked unnamed(const CheckResult& result) {
  if (result.verdict != CheckResult::Verdict::kViolation) return {.doubt = result.reason};
  return {{{.oracle = Oracle::kLinearizability,
            .rule = kNoOrder,
            .message = result.reason,
            .calls = result.culprits,
            .quotes = Finding::Quotes::kNone}}};
}

std::map<std::string, std::vector<size_t>> positions_by_key(const CallHistory& history) {
  std::map<std::string, std::vector<size_t>> keys;
  for (size_t index = 0; index < history.size(); ++index) keys[history[index].key].push_back(index);
  return keys;
}

// What is proven comes first, and of that the earliest.
std::vector<Finding> in_order(const Instances& found, const CallHistory& history) {
  std::vector<Finding> all = found.all();
  std::ranges::stable_sort(all, {}, [&](const Finding& one) {
    return std::pair(one.anomaly == Harm::kOther || one.rival != Harm::kOther,
                     broken_at_ns(one, history));
  });
  return all;
}

}  // namespace

Finding wrong_answer(Harm anomaly, const std::string& key, const std::string& text,
                     std::vector<size_t> calls, std::optional<size_t> write) {
  const size_t shown_by = calls.back();
  if (write) calls.push_back(*write);
  return {.oracle = Oracle::kLinearizability,
          .rule = kNoOrder,
          .message = (key.empty() ? "the object" : "key " + excerpt(key)) + " " + text,
          .calls = std::move(calls),
          .symptom = name_of(anomaly),
          .anomaly = anomaly,
          .write = write,
          .shown_by = shown_by};
}

Checked name_disorder(const CheckResult& result, const CallHistory& calls,
                      const SequentialModel& model, const CallHistory& history) {
  if (result.verdict != CheckResult::Verdict::kViolation || &model == &mutex_model())
    return unnamed(result);
  constexpr size_t kRefutedMax = 20;
  Instances found(history);
  Checked rest;
  for (std::set<size_t> refuted; refuted.size() < kRefutedMax;) {
    CallHistory left = calls;
    for (const auto& [name, key] : positions_by_key(history)) {
      &model == &queue_model() ? name_wrong_items(key, left, found)
                               : name_wrong_values(model, key, refuted, left, found);
    }
    const CheckResult again = check_order_of(left, model);
    rest = unnamed(again);
    if (rest.findings.empty() || again.culprits.empty() ||
        !refuted.insert(again.culprits.back()).second)
      break;
  }
  if (found.all().empty()) return unnamed(result);
  for (const Finding& one : rest.findings) {
    found.add({.oracle = one.oracle,
               .rule = one.rule,
               .message = "beside anomalies that have a name, no order explains these",
               .calls = one.calls});
  }
  return {in_order(found, history), rest.doubt};
}

Checked name_disorder(const CheckResult& result, const History& counters,
                      const CallHistory& history) {
  if (result.verdict != CheckResult::Verdict::kViolation) return unnamed(result);
  Instances found(history);
  std::string doubt;
  for (const auto& [name, key] : positions_by_key(history)) {
    if (!name_wrong_counts(key, counters, found))
      doubt = fmt::format("the answers for {} are too hard to tell apart", excerpt(name));
  }
  const auto has_name = [](const Finding& one) { return one.anomaly != Harm::kOther; };
  if (std::ranges::none_of(found.all(), has_name)) return unnamed(result);
  return {in_order(found, history), doubt};
}

}  // namespace tally::sim
