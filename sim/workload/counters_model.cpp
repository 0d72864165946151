#include "sim/workload/counters_model.h"

#include <algorithm>

#include "core/check.h"
#include "core/packed.h"

namespace tally::sim {
namespace {

constexpr uint64_t kNsPerMs = 1'000'000;

bool fits(__int128 number) { return number >= INT64_MIN && number <= INT64_MAX; }

}  // namespace

void CountersModel::set_time(LogTime time) {
  next_full_ms_ = (time.value() + kNsPerMs - 1) / kNsPerMs;
  std::erase_if(counters_, [&](const auto& each) {
    return each.second.end_ms && __int128{*each.second.end_ms} * kNsPerMs <= time.value();
  });
}

bool CountersModel::apply(std::string_view command, std::string& reply) {
  size_t count = 0;
  CounterAnswer last;
  for (; !command.empty(); ++count) {
    if (begins_with_change(command)) {
      Change next;
      CHECK(take_operation(command, next));
      const ChangeAnswer answer = change(next);
      append_change_answer(answer, reply);
      last = answer.counter;
    } else {
      Increment next;
      CHECK(take_operation(command, next));
      last = increment(next);
      append_answer(last, reply);
    }
  }
  return count > 1 || last.error == CounterAnswer::Error::kNone;
}

CounterAnswer CountersModel::increment(const Increment& increment) {
  const ChangeAnswer answer = change({.kind = Change::Kind::kAdd,
                                      .name = increment.name,
                                      .amount = increment.delta,
                                      .lower = increment.lower,
                                      .upper = increment.upper});
  if (!answer.is_applied) return {.error = answer.counter.error};
  const bool exists_at_zero = answer.counter.value == 0 && answer.left_ms;
  return {.value = answer.counter.value,
          .name_hash = exists_at_zero ? counter_name_hash(increment.name) : 0};
}

ChangeAnswer CountersModel::change(const Change& change) {
  Counter counter = get(change.name);
  ChangeAnswer answer{.counter = {.value = counter.value},
                      .existed = counters_.contains(change.name),
                      .left_ms = left_ms(counter)};
  if ((change.conditions & (answer.existed ? Change::kIfAbsent : Change::kIfPresent)) != 0) {
    return answer;
  }
  if (change.kind == Change::Kind::kLifetime) {
    if (!answer.existed || !change_lifetime(change, counter)) return answer;
  } else if (change.kind == Change::Kind::kSet) {
    counter.value = change.amount;
    change_lifetime(change, counter);
  } else {
    const __int128 sum = __int128{counter.value} + change.amount;
    const __int128 allowed =
        std::min<__int128>(std::max<__int128>(sum, change.lower.value_or(INT64_MIN)),
                           change.upper.value_or(INT64_MAX));
    if (change.saturates ? !fits(allowed - counter.value) : allowed != sum) {
      const bool overflows = change.saturates || !fits(sum);
      answer.counter.error =
          overflows ? CounterAnswer::Error::kOverflow : CounterAnswer::Error::kBounds;
      return answer;
    }
    answer.added = static_cast<int64_t>(allowed - counter.value);
    answer.counter.value = counter.value = static_cast<int64_t>(allowed);
    change_lifetime(change, counter);
  }
  answer.is_applied = true;
  answer.left_ms = left_ms(counter);
  put(change.name, counter);
  return answer;
}

// Returns false if the change leaves the lifetime alone.
bool CountersModel::change_lifetime(const Change& change, Counter& counter) const {
  std::optional<uint64_t> end_ms;
  if (change.lifetime == Change::Lifetime::kSet) end_ms = next_full_ms_ + change.lifetime_ms;
  const bool is_longer = counter.end_ms && (!end_ms || *end_ms > *counter.end_ms);
  const bool is_shorter = end_ms && (!counter.end_ms || *end_ms < *counter.end_ms);
  const uint64_t unmet = (counter.end_ms ? Change::kIfNoLifetime : Change::kIfLifetime) |
                         (is_longer ? 0 : Change::kIfLonger) |
                         (is_shorter ? 0 : Change::kIfShorter);
  if (change.lifetime == Change::Lifetime::kKeep || (change.conditions & unmet) != 0) return false;
  counter.end_ms = end_ms;
  if (end_ms && change.lifetime_ms == 0) counter = {};
  return true;
}

std::string CountersModel::read(std::string_view query) const {
  std::string reply;
  std::string_view prefix;
  std::string_view after;
  if (!read_lifetimes_query(query, prefix, after)) {
    append_answer(CounterAnswer{.value = get(PackedReader(query).text()).value}, reply);
    return reply;
  }
  for (const auto& [name, counter] : counters_) {
    if (!name.starts_with(prefix) || name <= after) continue;
    append_counter({.name = name, .value = counter.value}, reply);
    append_left_ms(left_ms(counter), reply);
  }
  return reply;
}

std::optional<uint64_t> CountersModel::left_ms(const Counter& counter) const {
  if (!counter.end_ms) return std::nullopt;
  return *counter.end_ms - next_full_ms_;
}

auto CountersModel::get(std::string_view name) const -> Counter {
  const auto found = counters_.find(name);
  return found == counters_.end() ? Counter{} : found->second;
}

void CountersModel::put(std::string_view name, const Counter& counter) {
  counters_[std::string(name)] = counter;
  if (counter.value == 0 && !counter.end_ms) counters_.erase(std::string(name));
}

}  // namespace tally::sim
