// ScanOrder keeps items in the order of their hashes. A place in this order is one number, which
// means the same on every node and after any change. That is what the cursor of SCAN needs.
//
// The items are in short sorted vectors, which need a third of the memory of a std::multimap. They
// have a pool of their own. Among the counters, they would cut the memory of expired ones into
// thousands of pieces, and malloc_trim() makes a system call for each piece, each time.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <iterator>
#include <map>
#include <memory_resource>
#include <vector>

#include "core/check.h"

namespace tally {

template <class Item>
class ScanOrder {
 public:
  ScanOrder() { runs_.try_emplace(0); }

  // `item` must stay where it is until erase().
  void insert(uint64_t hash, const Item& item) {
    const uint64_t place = place_of(hash);
    Run& run = std::prev(runs_.upper_bound(place))->second;
    run.insert(first_from(run, place), {place, &item});
    if (run.size() < kRunSizeMax) return;
    const auto middle = first_from(run, run[run.size() / 2].place);
    if (middle == run.begin()) return;
    Run& upper = runs_[middle->place];
    upper.reserve(kRunSizeMax);
    upper.assign(middle, run.cend());
    run.erase(middle, run.end());
  }

  void erase(uint64_t hash, const Item& item) {
    const auto found = std::prev(runs_.upper_bound(place_of(hash)));
    Run& run = found->second;
    auto entry = first_from(run, place_of(hash));
    while (entry != run.end() && entry->item != &item) ++entry;
    CHECK(entry != run.end(), "an item is missing in the order of scans");
    run.erase(entry);
    if (run.empty() && found != runs_.begin()) runs_.erase(found);
  }

  // Calls `visit(item)` from the place `cursor` on, until it returns false and the next item has
  // another place. Returns that place, or 0 at the end.
  template <class Visit>
  uint64_t scan(uint64_t cursor, Visit visit) const {
    bool goes_on = true;
    for (auto run = std::prev(runs_.upper_bound(cursor)); run != runs_.end(); ++run) {
      for (auto entry = first_from(run->second, cursor); entry != run->second.end(); ++entry) {
        if (!goes_on && entry->place != cursor) return entry->place;
        cursor = entry->place;
        goes_on = visit(*entry->item) && goes_on;
      }
    }
    return 0;
  }

 private:
  struct Placed {
    uint64_t place;
    const Item* item;
  };
  using Run = std::pmr::vector<Placed>;
  static constexpr size_t kRunSizeMax = 128;

  // A place has 53 bits, so that it survives in a number of JavaScript.
  static uint64_t place_of(uint64_t hash) { return hash >> 11; }
  // A run is rarely in the cache. A change moves its end anyway, and reading that in order is
  // faster than a binary search.
  static auto first_from(const Run& run, uint64_t place) {
    const auto is_before = [&](const Placed& each) { return each.place < place; };
    return std::find_if(run.rbegin(), run.rend(), is_before).base();
  }

  // Its blocks stay for later items.
  std::pmr::unsynchronized_pool_resource pool_{
      {.max_blocks_per_chunk = 1024, .largest_required_pool_block = kRunSizeMax * sizeof(Placed)}};
  // Each run has all places from its key up to the next key. Only the first can be empty.
  std::pmr::map<uint64_t, Run> runs_{&pool_};
};

}  // namespace tally
