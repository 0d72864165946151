#include "sim/programs/models/eventual_judge.h"

#include <fmt/format.h>

#include <algorithm>
#include <iterator>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <unordered_map>

#include "core/integers.h"
#include "core/user_text.h"
#include "sim/programs/findings/instances.h"
#include "sim/programs/models/log_judge.h"

namespace tally::sim {
namespace {

using Shape = Replicated::Shape;

struct EventualWrite {
  size_t index;
  std::string value;
};
using EventualWrites = std::vector<EventualWrite>;

std::map<std::string, EventualWrites> writes_by_key(const Replicated& model,
                                                    const CallHistory& all) {
  std::map<std::string, EventualWrites> writes;
  for (size_t index = 0; index < all.size(); ++index) {
    const Call& call = all[index];
    if (call.function != model.reader) writes[call.key].push_back({index, call.arguments[0]});
  }
  return writes;
}

Finding inconsistency(const char* rule, std::string message, std::vector<size_t> calls,
                      std::optional<size_t> write, Harm anomaly = Harm::kOther) {
  return {.oracle = Oracle::kEventualConsistency,
          .rule = rule,
          .message = std::move(message),
          .calls = std::move(calls),
          .quotes = Finding::Quotes::kWithNodes,
          .anomaly = anomaly,
          .write = write};
}

Finding lost_write(std::string message, std::vector<size_t> calls, std::optional<size_t> write) {
  if (write) calls.push_back(*write);
  return inconsistency("an acknowledged write is lost", std::move(message), std::move(calls), write,
                       Harm::kLostWrite);
}

__int128 amount_in(const std::string& text) { return whole_integer<int64_t>(text).value_or(0); }

// Returns the written values that a read shows.
std::set<std::string> values_in(const Replicated& model, const std::string& answer) {
  std::set<std::string> values;
  if (model.shape == Shape::kLog) {
    for (LogItem& item : log_items_in(answer).value_or(std::vector<LogItem>()))
      values.insert(std::move(item.value));
  } else if (model.shape == Shape::kSet) {
    for (std::string& word : words_in(answer)) values.insert(std::move(word));
  } else if (answer != model.first_value) {
    values.insert(answer);
  }
  return values;
}

// Under load, each of a thousand reads shows a thousand values, so these are looked up by hash.
struct ValueUses {
  std::vector<size_t> writes;
  std::optional<size_t> last_read;
};
using UsesByValue = std::unordered_map<std::string, ValueUses>;

void find_unwritten(const Replicated& model, const CallHistory& all, const EventualWrites& writes,
                    UsesByValue& uses, size_t read_index, Instances& found) {
  const ClientCall& read = all[read_index];
  const auto find = [&](std::string message, const std::string& shown,
                        Harm anomaly = Harm::kNeverWritten) {
    std::vector<size_t> involved = {read_index};
    for (const size_t index : uses[shown].writes) involved.push_back(index);
    Finding finding = inconsistency("a read shows what nobody has written", std::move(message),
                                    involved, {}, anomaly);
    finding.symptom = name_of(anomaly);
    finding.shown_by = read_index;
    if (involved.size() > 1) finding.write = involved[1];
    found.add(std::move(finding));
  };
  const auto can_affect = [&](size_t write) { return all[write].can_affect(read); };
  if (model.shape == Shape::kCounter) {
    __int128 least = 0;
    __int128 most = 0;
    for (const auto& [index, value] : writes) {
      const __int128 amount = amount_in(value);
      if (can_affect(index)) (amount < 0 ? least : most) += amount;
    }
    if (amount_in(read.answer()) >= least && amount_in(read.answer()) <= most) return;
    return find(fmt::format("the adds so far give between {} and {}", least, most), {});
  }
  std::set<std::string> unwritten;
  std::multiset<std::string> repeated;
  const auto look_up = [&](const std::string& value) {
    ValueUses& use = uses[value];
    if (std::ranges::none_of(use.writes, can_affect)) unwritten.insert(value);
    if (use.last_read == read_index) repeated.insert(value);
    use.last_read = read_index;
  };
  if (model.shape == Shape::kSet) {
    std::ranges::for_each(words_in(read.answer()), look_up);
  } else {
    std::ranges::for_each(values_in(model, read.answer()), look_up);
  }
  for (const std::string& value : unwritten)
    find(excerpt(value) + " was not written before", value);
  for (const std::string& value : repeated)
    find(excerpt(value) + " is in the set twice", value, Harm::kAppliedTwice);
}

// Returns a write after healing that has not changed what the node of `read` answers.
std::optional<size_t> missed_late_write(const Replicated& model, const CallHistory& all,
                                        size_t read) {
  std::string before = model.shape == Shape::kCounter ? "0" : model.first_value;
  for (size_t index = 0; index < read; ++index) {
    const ClientCall& call = all[index];
    if (!call.follows_healing || !call.is_answered() || call.key != all[read].key) continue;
    if (call.function != model.reader) {
      const bool is_idle = call.arguments[0] == (model.shape == Shape::kCounter ? "0" : before);
      return !is_idle && before == all[read].answer() ? std::optional(index) : std::nullopt;
    }
    if (call.node == all[read].node) before = call.answer();
  }
  return std::nullopt;
}

// The value is the sum of all acknowledged adds, and of any of those that may have happened.
Checked judge_sum(const Replicated& model, const CallHistory& all, const EventualWrites& writes,
                  const std::vector<size_t>& reads) {
  constexpr size_t kSumCountMax = 100'000;
  __int128 sure = 0;
  __int128 least = 0;
  __int128 most = 0;
  std::set<__int128> more = {0};
  bool has_all_sums = true;
  for (const auto& [index, value] : writes) {
    const __int128 amount = amount_in(value);
    if (all[index].is_answered_before(all[reads.front()])) {
      sure += amount;
    } else if (all[index].can_affect(all[reads.back()])) {
      (amount < 0 ? least : most) += amount;
      has_all_sums &= more.size() < kSumCountMax;
      if (!has_all_sums) continue;
      for (const __int128 sum : std::set(more)) more.insert(sum + amount);
    }
  }
  const std::string& answer = all[reads.back()].answer();
  const __int128 rest = amount_in(answer) - sure;
  if (more.contains(rest)) return {};
  if (!has_all_sums && rest >= least && rest <= most) {
    return {.doubt = fmt::format("the unanswered adds to {} have too many sums to try; make their "
                                 "amounts smaller",
                                 excerpt(all[reads.back()].key))};
  }
  return {
      {lost_write(fmt::format("the nodes agree on {}, but the acknowledged adds give {}{}", answer,
                              sure, more.size() > 1 ? ", and no others explain the rest" : ""),
                  {reads.back()}, missed_late_write(model, all, reads.back()))}};
}

void judge_members(const CallHistory& all, const EventualWrites& writes,
                   const std::set<std::string>& shown, size_t read, Instances& found) {
  for (const auto& [index, value] : writes) {
    if (all[index].is_answered_before(all[read]) && !shown.contains(value))
      found.add(lost_write("all nodes lack " + excerpt(value), {read}, index));
  }
}

// Of writes at different nodes, any may win. But a write replaces the first value, and all that its
// own node has acknowledged before.
void judge_winner(const CallHistory& all, const EventualWrites& writes,
                  const std::set<std::string>& shown, size_t read, Instances& found) {
  const auto successor_of = [&](const ClientCall* earlier) {
    return std::find_if(writes.rbegin(), writes.rend(), [&](const EventualWrite& write) {
      const ClientCall& later = all[write.index];
      return later.is_answered_before(all[read]) &&
             (earlier == nullptr ||
              (earlier->is_answered_before(later) && earlier->node && earlier->node == later.node));
    });
  };
  std::vector<size_t> involved = {read};
  auto successor = shown.empty() ? successor_of(nullptr) : writes.rend();
  for (const auto& [index, value] : writes) {
    if (value != all[read].answer() || all[index].status == Call::Status::kFailed) continue;
    successor = successor_of(&all[index]);
    involved = {index, read};
    if (successor == writes.rend()) break;
  }
  if (successor == writes.rend()) return;
  found.add(lost_write(fmt::format("the nodes agree on {}, which {} has replaced",
                                   excerpt(all[read].answer()), excerpt(successor->value)),
                       involved, successor->index));
}

// REQUIRES: the answers of the two reads differ.
void find_differences(const Replicated& model, const CallHistory& all, const EventualWrites& writes,
                      size_t first, size_t other, Instances& found) {
  const auto find = [&](const std::string& more, std::optional<size_t> write) {
    std::vector<size_t> involved = {first, other};
    if (write) involved.push_back(*write);
    found.add(inconsistency("the healed nodes do not agree",
                            fmt::format("n{} and n{} differ{}", all[first].node.value_or(0) + 1,
                                        all[other].node.value_or(0) + 1, more),
                            involved, write));
  };
  if (model.shape == Shape::kCounter || model.shape == Shape::kValue)
    return find(
        "", std::max(missed_late_write(model, all, first), missed_late_write(model, all, other)));
  const std::set<std::string> here = values_in(model, all[first].answer());
  const std::set<std::string> there = values_in(model, all[other].answer());
  for (const auto& [index, value] : writes) {
    if (here.contains(value) != there.contains(value))
      find(", and only one has " + excerpt(value), index);
  }
  if (found.all().empty()) find("", std::nullopt);
}

}  // namespace

std::vector<Finding> judge_old_reads(const Replicated& model, const CallHistory& all) {
  if (model.shape == Shape::kLog) return judge_log(all, /*allows_old_reads=*/true);
  std::map<std::string, EventualWrites> writes = writes_by_key(model, all);
  std::map<std::string, UsesByValue> uses;
  for (const auto& [key, of_key] : writes) {
    for (const auto& [index, value] : of_key) uses[key][value].writes.push_back(index);
  }
  Instances found(all);
  for (size_t index = 0; index < all.size(); ++index) {
    const Call& call = all[index];
    if (call.function != model.reader || !all[index].is_answered()) continue;
    find_unwritten(model, all, writes[call.key], uses[call.key], index, found);
  }
  return found.all();
}

Checked judge_agreement(const Replicated& model, const CallHistory& all,
                        const std::vector<size_t>& reads) {
  const auto state_in = [&](size_t read) {
    std::vector<std::string> words = words_in(all[read].answer());
    if (model.shape == Shape::kSet) std::ranges::sort(words);
    return words;
  };
  const size_t first = reads.front();
  const bool has_members = model.shape == Shape::kSet || model.shape == Shape::kLog;
  const EventualWrites writes = writes_by_key(model, all)[all[first].key];
  Instances found(all);
  for (const size_t other : reads) {
    if (state_in(other) != state_in(first))
      find_differences(model, all, writes, first, other, found);
  }
  if (!has_members && !found.all().empty()) return {found.all()};
  if (model.shape == Shape::kCounter) return judge_sum(model, all, writes, reads);
  std::set<std::string> shown;
  for (const size_t read : reads) shown.merge(values_in(model, all[read].answer()));
  (has_members ? judge_members : judge_winner)(all, writes, shown, first, found);
  std::vector<Finding> findings = found.all();
  // Where values are lost anyway, the last write must at least change something.
  if (const auto late = missed_late_write(model, all, first);
      late && !has_members && !findings.empty())
    findings.push_back(
        lost_write("the nodes still agree on " + excerpt(all[first].answer()), {first}, late));
  return {findings};
}

}  // namespace tally::sim
