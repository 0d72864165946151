#include "sim/world/steps/step_counts.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

#include <algorithm>
#include <utility>

#include "core/draw.h"
#include "sim/plan/plan.h"
#include "sim/plan/step_faults.h"
#include "sim/plan/streams.h"

namespace tally::sim {
namespace {

constexpr uint64_t kSeldomCountMax = 20;
constexpr uint64_t kSocketSpread = 8;

bool is_aside(StepType type) { return type == StepType::kSocket || type == StepType::kRisk; }

bool is_crash(const Fault& fault) {
  return fault.kind() == KILL || fault.kind() == CRASH || fault.kind() == CRASH_ALL;
}

// An error or a crash point needs a call of its own kind.
bool can_begin_at(const Fault& fault, StepType type) {
  if (fault.one_connection()) return type == StepType::kSocket;
  if (is_aside(type)) return false;
  if (fault.kind() == DISK_FULL) return type == StepType::kGrowth;
  if (fault.kind() == SYNC_FAILS) return type == StepType::kSync;
  if (fault.kind() != CRASH_POINT) return true;
  const bool needs_sync = fault.point() == BEFORE_SYNC || fault.point() == AFTER_SYNC;
  return type != StepType::kReport && needs_sync == (type == StepType::kSync);
}

}  // namespace

void StepCounts::begin_period() {
  ++period_;
  place_counts_ = step_counts_ = {};
  for (Known& step : steps_) step.socket_count = 0;
}

uint64_t StepCounts::count_socket_step(uint32_t host, uint32_t step) {
  const uint64_t count = ++steps_[step].socket_count;
  if (unsent_lines_[host] == 0 || !steps_[step].name.starts_with("send")) return count;
  return std::min(count, ++steps_[std::exchange(unsent_lines_[host], 0)].socket_count);
}

// What follows a line is known only afterwards, so its last passage stands in.
bool StepCounts::begins_crash_point(uint32_t host, uint32_t number, const NodeStep& step) {
  if (!step.state || is_aside(step.type)) return true;
  const bool is_line = step.type == StepType::kReport;
  const uint32_t first = first_lines_[host];
  const bool is_same = first != 0 && states_[host] == *step.state;
  if (is_line && is_same) return false;
  if (first != 0) steps_[first].precedes_change = is_same;
  first_lines_[host] = is_line ? number : 0;
  states_[host] = *step.state;
  return !is_line || !steps_[number].precedes_change;
}

StepCounts::Passage StepCounts::pass(uint32_t host, const NodeStep& step, int64_t at_ms,
                                     bool follows_start) {
  const uint64_t hash = XXH3_64bits(step.name.data(), step.name.size());
  const auto [known, is_new] =
      step_by_hash_.try_emplace(hash, static_cast<uint32_t>(steps_.size()));
  if (is_new) steps_.push_back({std::string(step.name), hash});
  // The last words of a program are no gap in a sweep.
  if (!step.is_spared || step.type != StepType::kReport) ++steps_[known->second].row.count;
  const bool is_crash_point = begins_crash_point(host, known->second, step);
  const size_t step_class = is_crash_point ? static_cast<size_t>(step.type) : kSameStateClass;
  if (!follows_start && std::exchange(steps_[known->second].counted_period, period_) != period_)
    ++step_counts_[step_class];
  const uint32_t after = last_steps_.at(host);
  if (!is_aside(step.type)) last_steps_[host] = known->second;
  if (step.type == StepType::kReport) unsent_lines_[host] = known->second;
  const uint64_t key = draw(hash, host, steps_[after].hash);
  uint32_t& position = steps_[known->second].last_places[host];
  if (places_.empty() || places_[position].hash != key) {
    position = place_by_hash_.try_emplace(key, static_cast<uint32_t>(places_.size())).first->second;
    if (position == places_.size()) places_.push_back({key});
  }
  Place& place = places_[position];
  const bool is_first = std::exchange(place.period, period_) != period_;
  if (!follows_start && std::exchange(place.counted_period, period_) != period_)
    ++place_counts_[step_class];
  if (std::exchange(place.at_ms, at_ms) != at_ms || is_first) place.count_in_ms = 0;
  const uint64_t socket_count =
      step.type == StepType::kSocket ? count_socket_step(host, known->second) : 0;
  return {step.type, known->second,       after,         key,          ++place.count,
          at_ms,     ++place.count_in_ms, follows_start, socket_count, is_crash_point};
}

bool StepCounts::picks(const Fault& fault, const Passage& passage) const {
  if (!can_begin_at(fault, passage.type)) return false;
  if (is_crash(fault) && !passage.is_crash_point) return false;
  if (const std::optional<uint64_t> turn = dealt_turn_of(fault)) {
    const Known& step = steps_[passage.step];
    return step.hash % kTurnCount == *turn && step.dealt_period != period_;
  }
  const auto is_drawn = [&](uint64_t count, uint64_t odds) {
    const auto number = static_cast<uint64_t>(fault.trigger().when().step().pick());
    return scale(draw(number, static_cast<uint64_t>(Stream::kStep), passage.place, count), odds) ==
           0;
  };
  if (fault.one_connection()) return is_drawn(passage.count, kSocketSpread * passage.socket_count);
  const Pick pick(fault);
  if (pick.skips_starts && passage.follows_start && !fault.trigger().first_start()) return false;
  const bool counts_places = pick.manner == Pick::kPlaces;
  const auto& counts = counts_places ? place_counts_ : step_counts_;
  uint64_t variety =
      !is_crash(fault) && can_begin_at(fault, StepType::kReport) ? counts[kSameStateClass] : 0;
  for (size_t type = 0; type < kSameStateClass; ++type) {
    if (can_begin_at(fault, static_cast<StepType>(type))) variety += counts[type];
  }
  const uint64_t count = counts_places ? passage.count : steps_[passage.step].row.count;
  if (pick.manner == Pick::kSeldom && count > kSeldomCountMax) return false;
  const uint64_t odds =
      (pick.manner == Pick::kSeldom ? 3 : count) * std::max(variety / 2, pick.spread_min());
  return is_drawn(count, odds);
}

void StepCounts::on_picked(const Fault& fault, const Passage& passage) {
  // Any crash counts, so that the run stays the same if its trigger names the step instead.
  if (is_crash(fault)) steps_[passage.step].dealt_period = period_;
}

void StepCounts::count_fault(const Passage& passage, FaultKind kind) {
  ++steps_[passage.step].row.faults[fault_name(kind)];
}

StepTable StepCounts::table() const {
  StepTable all;
  for (const Known& step : steps_) {
    if (step.row.count > 0) all.emplace(step.name, step.row);
  }
  return all;
}

}  // namespace tally::sim
