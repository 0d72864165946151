// The part of Counters (core/counter/counters.h) that executes changes and ends lifetimes.
#include <algorithm>

#include "core/counter/counters.h"

namespace tally {
namespace {

constexpr uint64_t kNsPerMs = 1'000'000;
// Many lifetimes can end at the same moment. Their counters are absent at once, but removing them
// takes time. So each entry removes one for every kRemovalNs of log time since the entry before it,
// up to kRemovalsMax. That leaves most of the processor to the clients, however entries are
// batched.
constexpr uint64_t kRemovalNs = 5'000;
constexpr uint64_t kRemovalsMax = 1024;

// Lifetimes begin at the next full millisecond, so that none ends early.
uint64_t ms_rounded_up(LogTime time) {
  return time.value() / kNsPerMs + (time.value() % kNsPerMs != 0 ? 1 : 0);
}

// Returns true if the conditions of `change` allow the lifetime to end at `next` instead of `old`.
bool may_change_lifetime(const Change& change, uint64_t old, uint64_t next, uint64_t endless) {
  const auto asks = [&](uint64_t condition) { return (change.conditions & condition) != 0; };
  if (change.lifetime == Change::Lifetime::kKeep) return false;
  if (asks(Change::kIfNoLifetime) && old != endless) return false;
  if (asks(Change::kIfLifetime) && old == endless) return false;
  if (asks(Change::kIfLonger) && next <= old) return false;
  return !asks(Change::kIfShorter) || next < old;
}

// Returns the error of a kAdd, or sets `added` to what it adds to `value`.
CounterAnswer::Error amount_to_add(const Change& change, int64_t value, int64_t& added) {
  using Error = CounterAnswer::Error;
  const int64_t lower = change.lower.value_or(INT64_MIN);
  const int64_t upper = change.upper.value_or(INT64_MAX);
  int64_t sum = 0;
  if (__builtin_add_overflow(value, change.amount, &sum)) {
    if (!change.saturates) return Error::kOverflow;
    sum = change.amount > 0 ? INT64_MAX : INT64_MIN;
  }
  if (lower > upper || (!change.saturates && (sum < lower || sum > upper))) return Error::kBounds;
  int64_t difference = 0;
  if (__builtin_sub_overflow(std::clamp(sum, lower, upper), value, &difference)) {
    return Error::kOverflow;
  }
  added = difference;
  return Error::kNone;
}

}  // namespace

ChangeAnswer Counters::change(const Change& change, std::optional<CounterMark> mark) {
  const auto found = find_for_change(change.name);
  const Content old = found == counters_.end() ? Content{} : found->second;
  ChangeAnswer answer{.counter = {.value = old.value},
                      .existed = found != counters_.end() || held_.contains(change.name),
                      .left_ms = left_ms(old, now_)};
  const bool needs_counter =
      (change.conditions & Change::kIfPresent) != 0 || change.kind == Change::Kind::kLifetime;
  if (answer.existed ? (change.conditions & Change::kIfAbsent) != 0 : needs_counter) return answer;

  Content next = old;
  if (change.kind == Change::Kind::kSet) next.value = change.amount;
  if (change.kind == Change::Kind::kAdd) {
    answer.counter.error = amount_to_add(change, old.value, answer.added);
    if (answer.counter.error != CounterAnswer::Error::kNone) return answer;
    answer.counter.value = next.value = old.value + answer.added;
  }
  const bool sets_lifetime = change.lifetime == Change::Lifetime::kSet;
  const uint64_t end_ms = sets_lifetime ? ms_rounded_up(now_) + change.lifetime_ms : kEndless;
  const bool changes_lifetime = may_change_lifetime(change, old.end_ms, end_ms, kEndless);
  answer.is_applied = changes_lifetime || change.kind != Change::Kind::kLifetime;
  if (!answer.is_applied) return answer;
  if (changes_lifetime) next.end_ms = end_ms;
  const bool ends_now = changes_lifetime && sets_lifetime && change.lifetime_ms == 0;
  next.is_kept |= mark == CounterMark::kKeep;
  const bool deletes =
      !mark && changes_lifetime && change.lifetime == Change::Lifetime::kRemove && next.value == 0;
  if (ends_now || deletes) next = {};
  if (ends_now || mark != CounterMark::kHold) {
    held_.erase(change.name);
  } else if (next.value == 0) {
    held_.insert(change.name);
  }
  answer.left_ms = left_ms(next, now_);
  store(change.name, found, next);
  // Clients can begin lifetimes faster than pass_time() ends them. So each pays for a removal.
  if (old.end_ms == kEndless && next.end_ms != kEndless) remove_ended(1);
  return answer;
}

bool Counters::has_ended(const Content& counter) const {
  return counter.end_ms <= now_.value() / kNsPerMs;
}

std::optional<uint64_t> Counters::left_ms(const Content& counter, LogTime now) {
  if (counter.end_ms == kEndless) return std::nullopt;
  return counter.end_ms - std::min(counter.end_ms, ms_rounded_up(now));
}

std::optional<Counters::Found> Counters::look_up(std::string_view name, LogTime now) const {
  const auto found = counters_.find(name);
  if (found == counters_.end() || has_ended(found->second)) return std::nullopt;
  return Found{found->second.value, left_ms(found->second, std::max(now, now_))};
}

// REQUIRES: `command` is valid.
void Counters::answer_as_reads(LogTime now, std::string_view command, std::string& reply) const {
  while (!command.empty()) {
    take_leading_mark(command);
    const bool is_change = begins_with_change(command);
    const std::string_view name = take_operation_name(command).value();
    const std::optional<Found> found = look_up(name, now);
    const Found counter = found.value_or(Found{});
    if (is_change) {
      append_change_answer({.counter = {.value = counter.value},
                            .existed = found.has_value(),
                            .left_ms = counter.left_ms},
                           reply);
    } else {
      const bool exists_at_zero = found && counter.value == 0;
      append_answer(
          {.value = counter.value, .name_hash = exists_at_zero ? counter_name_hash(name) : 0},
          reply);
    }
  }
}

void Counters::pass_time(LogTime from, LogTime to) {
  now_ = to;
  if (endings_.empty()) return;
  remove_ended(std::min(to.value() / kRemovalNs - from.value() / kRemovalNs, kRemovalsMax));
}

LogTime Counters::next_expiry() const {
  if (endings_.empty()) return kEndOfLogTime;
  // Log time ends after 584 years. Stay below its end, because something has a lifetime.
  return LogTime(std::min(endings_.begin()->end_ms, UINT64_MAX / kNsPerMs) * kNsPerMs);
}

void Counters::remove_ended(uint64_t count_max) {
  for (; count_max > 0 && !endings_.empty(); --count_max) {
    const Capture::Map::iterator counter = endings_.begin()->counter;
    if (!has_ended(counter->second)) return;
    store(counter->first, counter, {});
  }
}

}  // namespace tally
