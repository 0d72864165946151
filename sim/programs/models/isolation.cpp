#include "sim/programs/models/isolation.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <set>

#include "sim/programs/findings/instances.h"

namespace tally::sim {
namespace {

Finding finding_of(const Anomaly& anomaly, const TransactionHistory& history,
                   const CallHistory& calls) {
  Finding finding{.oracle = Oracle::kIsolation,
                  .rule = anomaly.name,
                  .message = anomaly.summary,
                  .calls = anomaly.transactions,
                  .quotes = Finding::Quotes::kNone,
                  .cycle = anomaly.cycle};
  for (size_t number = 0; const size_t index : anomaly.transactions) {
    const ClientCall& call = calls[index];
    const std::string begin = ms_text(call.invoke_time);
    finding.message += FailureText::sentence(fmt::format(
        "T{} is client {}'s {} ({} ms)", ++number, call.client, history.text_of(index),
        call.return_time ? begin + " to " + ms_text(*call.return_time) : "from " + begin));
  }
  for (const CycleLink& link : anomaly.cycle) finding.message += FailureText::sentence(link.reason);
  const std::map<std::string, Harm> harms = {{"G-single-realtime", Harm::kStaleRead},
                                             {"garbage read", Harm::kNeverWritten},
                                             {"duplicate elements", Harm::kAppliedTwice}};
  if (harms.contains(anomaly.name)) finding.anomaly = harms.at(anomaly.name);
  // The name of the cycle alone also stands for a lost write.
  if (finding.anomaly == Harm::kStaleRead) finding.symptom = name_of(finding.anomaly);
  const auto is_late = [&](size_t index) { return calls[index].follows_healing; };
  if (std::ranges::all_of(finding.calls, is_late) && !anomaly.cycle.empty())
    finding.write = finding.calls[0];
  return finding;
}

// To a level without real time, a lost append has simply come last. So this finds the items that
// were acknowledged or read, and that the last read of their list lacks.
class LostAppends {
 public:
  LostAppends(const TransactionHistory& history, const CallHistory& calls)
      : history_(history), calls_(calls) {
    std::map<uint64_t, int64_t> free_at;  // by client
    for (size_t index = 0; index < history.all.size(); ++index) {
      const Transaction& one = history.all[index];
      const bool has_begin =
          one.invoke_time != Transaction::kUnknownBegin || !free_at.contains(one.client);
      for (const Transaction::Step& step : one.steps)
        add(index, has_begin ? one.invoke_time : free_at[one.client], step);
      if (one.is_ok()) free_at[one.client] = std::min(one.return_time, INT64_MAX - 1) + 1;
    }
  }

  std::vector<Finding> find(const ModelOptions& options, const Circumstances& circumstances) {
    const bool is_strict = options.isolation == Isolation::kStrictSerializable;
    Instances found(calls_);
    for (const auto& [place, item] : items_) {
      const std::multimap<int64_t, size_t>& reads = reads_[place.first];
      if (!item.sender || !item.known_by || item.shows_after_healing) continue;
      const auto lacking =
          reads.upper_bound(std::max(item.last_shown_at, history_.all[*item.known_by].return_time));
      if (lacking == reads.end()) continue;
      const size_t last = reads.rbegin()->second;
      // Only driven clients repeat a read until it has had time to catch up.
      const bool may_lag =
          !circumstances.is_complete ||
          (options.clients == ModelOptions::Clients::kFree && calls_[*item.sender].follows_healing);
      if ((circumstances.is_complete && !calls_[last].follows_healing) || (may_lag && !is_strict))
        continue;
      lost_.insert(place);
      found.add({.oracle = Oracle::kIsolation,
                 .rule = name_of(Harm::kLostWrite),
                 .message = fmt::format(
                     "the list {} lacks {}, which was {} before, and never comes back",
                     history_.words.text_of(place.first), history_.words.text_of(place.second),
                     item.known_by == item.sender ? "acknowledged" : "read"),
                 .calls = {*item.sender, *item.known_by, is_strict ? lacking->second : last},
                 .anomaly = Harm::kLostWrite,
                 .write = item.sender});
    }
    return found.all();
  }

  // Afterwards, what find() has found causes no further anomaly.
  void take_out_of(TransactionHistory& history) const {
    for (Transaction& one : history.all) {
      std::erase_if(one.steps, [&](const auto& step) {
        return step.is_append && lost_.contains({step.key, step.item});
      });
      for (Transaction::Step& step : one.steps)
        std::erase_if(step.list, [&](uint32_t item) { return lost_.contains({step.key, item}); });
    }
  }

 private:
  using Place = std::pair<uint32_t, uint32_t>;  // a key and an item

  struct Item {
    std::optional<size_t> sender;
    std::optional<size_t> known_by;     // the first answer that shows it
    int64_t last_shown_at = INT64_MIN;  // when the last read with it began
    bool shows_after_healing = false;
  };

  void add(size_t index, int64_t begin, const Transaction::Step& step) {
    const Transaction& one = history_.all[index];
    if (step.is_append && one.status != Call::Status::kFailed)
      items_[{step.key, step.item}].sender = index;
    if (!one.is_ok()) return;
    if (!step.is_append) reads_[step.key].emplace(begin, index);
    for (const uint32_t value : step.is_append ? std::vector{step.item} : step.list) {
      Item& item = items_[{step.key, value}];
      if (!item.known_by || one.return_time < history_.all[*item.known_by].return_time)
        item.known_by = index;
      if (item.sender == index) continue;
      item.last_shown_at = std::max(item.last_shown_at, begin);
      item.shows_after_healing |= calls_[index].follows_healing;
    }
  }

  const TransactionHistory& history_;
  const CallHistory& calls_;
  std::map<Place, Item> items_;
  std::map<uint32_t, std::multimap<int64_t, size_t>> reads_;  // by their keys and beginnings
  std::set<Place> lost_;
};

TransactionHistory with_answers_before(VirtualTime time, TransactionHistory history,
                                       const CallHistory& calls) {
  for (size_t index = 0; index < calls.size(); ++index) {
    Transaction& one = history.all[index];
    if (calls[index].return_time < time.time_since_epoch().count()) continue;
    one.status = one.is_ok() ? Call::Status::kUnknown : one.status;
    for (Transaction::Step& step : one.steps) step.list.clear();
  }
  return history;
}

}  // namespace

Checked check_transactions(TransactionHistory history, const CallHistory& calls,
                           const ModelOptions& options, const Circumstances& circumstances) {
  const CheckOptions level{.isolation = options.isolation};
  IsolationResult result = check_isolation(history, level);
  if (result.repeater)
    return {.limit = "each item of a list must be unique, but this repeats one: " +
                     calls[*result.repeater].request};
  const TransactionHistory whole = history;
  LostAppends lost_appends(whole, calls);
  const std::vector<Finding> losses = lost_appends.find(options, circumstances);
  Instances found(calls);
  if (!losses.empty() && !result.anomalies.empty()) {
    const std::string first = result.anomalies.front().name;
    lost_appends.take_out_of(history);
    result = check_isolation(history, level);
    if (std::ranges::count(result.anomalies, first, &Anomaly::name) == 0 ||
        first == "G-single-realtime") {
      for (const Finding& loss : losses) found.add(loss);
    }
  }
  for (const Anomaly& anomaly : result.anomalies) found.add(finding_of(anomaly, whole, calls));
  for (const Finding& loss : losses) found.add(loss);
  for (const VirtualTime time :
       result.anomalies.empty() ? std::set<VirtualTime>() : circumstances.admission_times) {
    for (const Anomaly& anomaly :
         check_isolation(with_answers_before(time, history, calls), level).anomalies)
      found.add(finding_of(anomaly, whole, calls));
  }
  return {found.all(), result.doubt};
}

void count_transaction(const Transaction& transaction, AttemptsByName& checks) {
  std::set<uint32_t> keys;
  std::set<bool> appends;
  for (const Transaction::Step& step : transaction.steps) {
    keys.insert(step.key);
    appends.insert(step.is_append);
  }
  const bool has_written = transaction.is_ok() && appends.contains(true);
  count_check(checks[kAcknowledgedWrites], has_written);
  if (keys.size() > 1) {
    const char* row = appends.contains(true) ? "writing transactions on several keys"
                                             : "reading transactions on several keys";
    count_check(checks[row], transaction.is_ok());
  }
  if (appends.size() > 1)
    count_check(checks["transactions that read and append"], transaction.is_ok());
}

}  // namespace tally::sim
