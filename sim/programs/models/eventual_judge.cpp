#include "sim/programs/models/eventual_judge.h"

#include <fmt/format.h>

#include <algorithm>
#include <iterator>
#include <map>
#include <optional>
#include <set>
#include <string>

#include "core/user_text.h"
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

Finding inconsistency(const char* clause, std::string message, std::vector<size_t> calls) {
  return {Oracle::kEventualConsistency, clause, std::move(message), std::move(calls), {},
          Finding::Quotes::kWithNodes};
}

Finding lost_write(std::string message, std::vector<size_t> calls) {
  return inconsistency("an acknowledged write is lost", std::move(message), std::move(calls));
}

__int128 amount_in(const std::string& text) { return whole_number_in(text).value_or(0); }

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

std::optional<Finding> unwritten_in(const Replicated& model, const CallHistory& all,
                                    const EventualWrites& writes, size_t read_index) {
  const ClientCall& read = all[read_index];
  const auto finding = [&](std::string message, const std::string& shown) {
    std::vector<size_t> involved = {read_index};
    for (const auto& [index, value] : writes) {
      if (value == shown) involved.push_back(index);
    }
    return inconsistency("a read shows what nobody has written", std::move(message), involved);
  };
  std::set<std::string> written;
  __int128 least = 0;
  __int128 most = 0;
  for (const auto& [index, value] : writes) {
    if (!all[index].can_affect(read)) continue;
    written.insert(value);
    (amount_in(value) < 0 ? least : most) += amount_in(value);
  }
  if (model.shape == Shape::kCounter) {
    if (amount_in(read.answer()) >= least && amount_in(read.answer()) <= most) return std::nullopt;
    return finding(fmt::format("the adds so far give between {} and {}", least, most), {});
  }
  for (const std::string& value : values_in(model, read.answer())) {
    if (!written.contains(value)) return finding(excerpt(value) + " was not written before", value);
  }
  std::vector<std::string> words = words_in(read.answer());
  std::ranges::sort(words);
  const auto twice = std::ranges::adjacent_find(words);
  if (model.shape != Shape::kSet || twice == words.end()) return std::nullopt;
  return finding(excerpt(*twice) + " is in the set twice", *twice);
}

// The value is the sum of all acknowledged adds, and of any of those that may have happened.
Checked judge_sum(const CallHistory& all, const EventualWrites& writes,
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
                  {reads.back()})}};
}

std::optional<Finding> judge_members(const CallHistory& all, const EventualWrites& writes,
                                     const std::set<std::string>& shown, size_t read) {
  for (const auto& [index, value] : writes) {
    if (!all[index].is_answered_before(all[read]) || shown.contains(value)) continue;
    return lost_write("all nodes lack " + excerpt(value), {index, read});
  }
  return std::nullopt;
}

// Of writes at different nodes, any may win. But a write replaces the first value, and all that its
// own node has acknowledged before.
std::optional<Finding> judge_winner(const CallHistory& all, const EventualWrites& writes,
                                    const std::set<std::string>& shown, size_t read) {
  const auto successor_of = [&](const ClientCall* earlier) {
    return std::ranges::find_if(writes, [&](const EventualWrite& write) {
      const ClientCall& later = all[write.index];
      return later.is_answered_before(all[read]) &&
             (earlier == nullptr ||
              (earlier->is_answered_before(later) && earlier->node && earlier->node == later.node));
    });
  };
  std::vector<size_t> involved = {read};
  auto successor = shown.empty() ? successor_of(nullptr) : writes.end();
  for (const auto& [index, value] : writes) {
    if (value != all[read].answer() || all[index].status == Call::Status::kFailed) continue;
    successor = successor_of(&all[index]);
    involved = {index, read};
    if (successor == writes.end()) break;
  }
  if (successor == writes.end()) return std::nullopt;
  involved.push_back(successor->index);
  return lost_write(fmt::format("the nodes agree on {}, which {} has replaced",
                                excerpt(all[read].answer()), excerpt(successor->value)),
                    involved);
}

}  // namespace

std::vector<Finding> judge_old_reads(const Replicated& model, const CallHistory& all) {
  if (model.shape == Shape::kLog) return judge_log(all, /*allows_old_reads=*/true);
  std::map<std::string, EventualWrites> writes = writes_by_key(model, all);
  for (size_t index = 0; index < all.size(); ++index) {
    const Call& call = all[index];
    if (call.function != model.reader || !all[index].is_answered()) continue;
    if (auto finding = unwritten_in(model, all, writes[call.key], index)) return {*finding};
  }
  return {};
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
  Checked agreement;
  for (const size_t other : reads) {
    if (state_in(other) == state_in(first)) continue;
    std::string message = fmt::format("n{} and n{} differ", all[first].node.value_or(0) + 1,
                                      all[other].node.value_or(0) + 1);
    std::vector<size_t> involved;
    if (has_members) {
      std::vector<std::string> values;
      std::ranges::set_symmetric_difference(values_in(model, all[first].answer()),
                                            values_in(model, all[other].answer()),
                                            std::back_inserter(values));
      if (!values.empty()) message += ", and only one has " + excerpt(values[0]);
      for (const auto& [index, value] : writes) {
        if (!values.empty() && value == values[0]) involved.push_back(index);
      }
    }
    involved.insert(involved.end(), {first, other});
    agreement.findings = {inconsistency("the healed nodes do not agree", message, involved)};
    if (!has_members) return agreement;
    break;
  }
  if (model.shape == Shape::kCounter) return judge_sum(all, writes, reads);
  std::set<std::string> shown;
  for (const size_t read : reads) shown.merge(values_in(model, all[read].answer()));
  if (auto lost = (has_members ? judge_members : judge_winner)(all, writes, shown, first)) {
    agreement.findings.push_back(*lost);
  }
  return agreement;
}

}  // namespace tally::sim
