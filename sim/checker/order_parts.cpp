#include "sim/checker/order_parts.h"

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
    }
    pools_[pool_of_kind[traits.kind]].push_back(timed);
  }
  counts_.resize(pools_.size());
  differences_.resize(pools_.size());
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
