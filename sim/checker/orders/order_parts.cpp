#include "sim/checker/orders/order_parts.h"

#include <algorithm>
#include <numeric>
#include <tuple>
#include <utility>

namespace tally::sim::checker {

Timeline::Timeline(std::vector<Timed> answered)
    : ops_(std::move(answered)), by_invoke_(ops_.size()), slot_of_(ops_.size()) {
  std::sort(ops_.begin(), ops_.end(), [](const Timed& a, const Timed& b) {
    return a.ret != b.ret ? a.ret < b.ret : a.op < b.op;
  });
  std::iota(by_invoke_.begin(), by_invoke_.end(), uint32_t{0});
  std::sort(by_invoke_.begin(), by_invoke_.end(), [&](uint32_t a, uint32_t b) {
    return ops_[a].invoke != ops_[b].invoke ? ops_[a].invoke < ops_[b].invoke : a < b;
  });
  std::vector<uint32_t> free_slots;
  uint32_t opened = 0;
  for (uint32_t position = 0; position < size(); ++position) {
    opened_starts_.push_back(opened);
    for (; opened < size() && ops_[by_invoke_[opened]].invoke <= ops_[position].ret; ++opened) {
      if (free_slots.empty()) {
        free_slots.push_back(static_cast<uint32_t>(slots_.size()));
        slots_.push_back(kNothing);
      }
      slot_of_[by_invoke_[opened]] = free_slots.back();
      free_slots.pop_back();
    }
    free_slots.push_back(slot_of_[position]);
  }
  opened_starts_.insert(opened_starts_.end(), 2, opened);
  for (const uint32_t op : opened_at(0)) slots_[slot_of_[op]] = op;
}

std::span<const uint32_t> Timeline::opened_at(uint32_t position) const {
  return {by_invoke_.data() + opened_starts_[position],
          by_invoke_.data() + opened_starts_[position + 1]};
}

uint32_t Timeline::seek(uint32_t position) {
  const uint32_t distance = std::max(position, position_) - std::min(position, position_);
  while (position_ < position) {
    slots_[slot_of_[position_++]] = kNothing;
    for (const uint32_t op : opened_at(position_)) slots_[slot_of_[op]] = op;
  }
  while (position_ > position) {
    for (const uint32_t op : opened_at(position_)) slots_[slot_of_[op]] = kNothing;
    --position_;
    slots_[slot_of_[position_]] = position_;
  }
  return distance;
}

Chains::Chains(const Timeline& timeline, std::span<const Timed> unanswered) : timeline_(timeline) {
  for (uint32_t position = 0; position < timeline.size(); ++position) {
    if (timeline.at(position).chain != kNothing) by_rank_.push_back(position);
  }
  if (empty()) return;
  std::ranges::sort(by_rank_, {}, [&](uint32_t position) { return timeline.at(position).rank; });
  awaited_from_.assign(timeline.size(), INT64_MAX);
  const auto link = [&](const Timed& timed) {
    const uint32_t first = before(timed);
    if (first != kNothing) awaited_from_[first] = std::min(awaited_from_[first], timed.invoke);
    return first;
  };
  for (uint32_t position = 0; position < timeline.size(); ++position) {
    before_.push_back(link(timeline.at(position)));
  }
  for (const Timed& timed : unanswered) followers_.emplace(link(timed), timed);
  followers_.erase(kNothing);
}

uint32_t Chains::before(const Timed& timed) const {
  const auto next = std::ranges::partition_point(
      by_rank_, [&](uint32_t position) { return timeline_.at(position).rank < timed.rank; });
  return next != by_rank_.begin() && timeline_.at(next[-1]).chain == timed.chain ? next[-1]
                                                                                 : kNothing;
}

Ceiling::Ceiling(const Machine& machine, const Timeline& timeline)
    : machine_(machine), timeline_(timeline) {
  if (machine.direction == 0) return;
  const uint32_t size = timeline.size();
  returns_.resize(size + 1);
  for (uint32_t at = 0; at < size; ++at) {
    const Height added = machine.traits[timeline.at(at).op].amount;
    returns_[at + 1].sum = returns_[at].sum + added * machine.direction;
  }
  Height lowest = Height{1} << 100;
  returns_[size].room_min = lowest;
  for (uint32_t at = size; at-- > 0;) {
    Return& here = returns_[at];
    here.lowest = returns_[at + 1].lowest;
    for (const uint32_t op : timeline.opened_at(at)) {
      if (start(op) > lowest) continue;
      lowest = start(op);
      here.lowest = op;
    }
    here.room = lowest - here.sum;
    here.room_min = std::min(here.room, returns_[at + 1].room_min);
    here.tightest = here.room == here.room_min ? here.lowest : returns_[at + 1].tightest;
    uint32_t next = at + 1;
    while (next < size && returns_[next].room >= here.room) next = returns_[next].next_tighter;
    here.next_tighter = next;
  }
}

Ceiling::Height Ceiling::start(uint32_t position) const {
  const auto& after = machine_.traits[timeline_.at(position).op].state_after;
  return after ? height(*after) - amount(position) : Height{1} << 100;
}

bool Ceiling::has_passed(Machine::State state, uint32_t position) const {
  return height(state) > start(position);
}

uint32_t Ceiling::find_obstacle(Machine::State state, uint32_t position,
                                std::span<const uint32_t> done) const {
  Height excess = height(state) - returns_[position].sum;
  auto next = done.begin();
  for (uint32_t at = position + 1; at < timeline_.size(); at = returns_[at].next_tighter) {
    for (; next != done.end() && *next < at; ++next) excess -= amount(*next);
    if (excess <= returns_[at].room_min) break;
    if (excess > returns_[at].room) return returns_[at].lowest;
    if (next == done.end()) return returns_[at].tightest;
  }
  return kNothing;
}

SpentSets::SpentSets(const Machine& machine, std::vector<Timed> unanswered, Budget& budget)
    : budget_(budget) {
  std::sort(unanswered.begin(), unanswered.end(), [](const Timed& a, const Timed& b) {
    return std::tie(a.invoke, a.op) < std::tie(b.invoke, b.op);
  });
  std::vector<uint32_t> pool_of_kind;
  for (const Timed& timed : unanswered) {
    const Machine::Traits& traits = machine.traits[timed.op];
    if (traits.is_read) continue;
    if (traits.kind >= pool_of_kind.size()) pool_of_kind.resize(traits.kind + 1, kNothing);
    if (pool_of_kind[traits.kind] == kNothing) {
      pool_of_kind[traits.kind] = static_cast<uint32_t>(pools_.size());
      pools_.emplace_back();
      useful_until_.push_back(INT64_MIN);
    }
    pools_[pool_of_kind[traits.kind]].push_back(timed);
    int64_t& until = useful_until_[pool_of_kind[traits.kind]];
    until = std::max(until, traits.useful_until);
  }
  for (uint32_t pool = 0; pool < pools_.size(); ++pool) {
    uint32_t other = pool - 1;
    while (other != kNothing && useful_until_[other] <= useful_until_[pool]) {
      other = longer_useful_[other];
    }
    longer_useful_.push_back(other);
  }
  counts_.resize(pools_.size());
  differences_.resize(pools_.size());
}

void SpentSets::find_useful(int64_t time, std::vector<uint32_t>& found) const {
  found.clear();
  const auto end = std::ranges::partition_point(
      pools_, [&](const Pool& pool) { return pool.front().invoke <= time; });
  for (uint32_t pool = static_cast<uint32_t>(end - pools_.begin()) - 1; pool != kNothing;) {
    const bool is_useful = useful_until_[pool] >= time;
    if (is_useful) found.push_back(pool);
    pool = is_useful ? pool - 1 : longer_useful_[pool];
  }
  std::ranges::reverse(found);
}

uint32_t SpentSets::add(uint32_t set, uint32_t pool) {
  if (!budget_.make_room(links_, 1)) return kNothing;
  links_.push_back({.rest = set, .pool = pool, .size = size_of(set) + 1});
  return static_cast<uint32_t>(links_.size());
}

template <class Visit>
void SpentSets::walk(uint32_t from, uint32_t to, Visit visit) const {
  // A set has a higher number than the sets that it is built on.
  while (from != to) {
    uint32_t& later = from > to ? from : to;
    const Link& link = links_[later - 1];
    visit(link.pool, from > to ? -1 : 1);
    later = link.rest;
  }
}

const std::vector<uint32_t>& SpentSets::counts(uint32_t set, uint64_t& work) {
  walk(std::exchange(counted_set_, set), set, [&](uint32_t pool, int32_t change) {
    counts_[pool] += static_cast<uint32_t>(change);
    ++work;
  });
  return counts_;
}

std::vector<Timed> SpentSets::last_ops(uint32_t set) {
  uint64_t work = 0;
  std::vector<uint32_t> left = counts(set, work);
  std::vector<Timed> ops;
  walk(set, 0, [&](uint32_t pool, int32_t /*change*/) {
    if (left[pool] > 0) ops.push_back(pools_[pool][std::exchange(left[pool], 0) - 1]);
  });
  return ops;
}

bool SpentSets::is_subset(uint32_t small, uint32_t large, uint64_t& work) {
  if (size_of(small) > size_of(large)) return false;
  walk(small, large, [&](uint32_t pool, int32_t change) { differences_[pool] += change; });
  bool is_contained = true;
  walk(small, large, [&](uint32_t pool, int32_t /*change*/) {
    if (std::exchange(differences_[pool], 0) < 0) is_contained = false;
    ++work;
  });
  return is_contained;
}

}  // namespace tally::sim::checker
