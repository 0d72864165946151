// Shortens a list as far as possible while it still meets a condition (delta debugging). It first
// tries to remove large parts of the list, and then smaller and smaller ones.
#pragma once

#include <algorithm>
#include <cstddef>
#include <vector>

namespace tally::sim {

// Returns every `step`-th item of the list, always including the last one.
template <class Item>
std::vector<Item> every_nth(const std::vector<Item>& items, size_t step) {
  std::vector<Item> kept;
  for (size_t i = (items.size() - 1) % step; i < items.size(); i += step) kept.push_back(items[i]);
  return kept;
}

// How hard reduce_list() tries to shorten a list. kCoarse removes only large chunks (down to about
// 1/16 of the list). kOneMinimal also removes single items.
enum class Thoroughness : bool { kCoarse, kOneMinimal };

// Removes as many items from the list as possible, and returns true if it removed any. The callback
// is_acceptable(list) returns true if a shorter list is good enough, for example if the run still
// fails. By default (kOneMinimal), the function continues until no single item can be removed. This
// guarantee holds only if the callback is deterministic.
//
// The function tries to remove the last items first, because items are usually events, and late
// events have fewer consequences.
// REQUIRES: the callback would return true for the original list. This is not checked.
template <class Item, class Predicate>
bool reduce_list(std::vector<Item>& items, Predicate is_acceptable,
                 Thoroughness thoroughness = Thoroughness::kOneMinimal) {
  if (items.empty()) return false;
  if (is_acceptable(std::vector<Item>())) {
    items.clear();
    return true;
  }
  bool reduced = false;
  // As a shortcut, try a small sample of the list first: every 64th item, then every 32nd, and so
  // on. A sample often still triggers the bug.
  for (size_t step = 64; step >= 2; step /= 2) {
    if (items.size() < 2 * step) continue;
    std::vector<Item> kept = every_nth(items, step);
    if (!is_acceptable(kept)) continue;
    items = std::move(kept);
    reduced = true;
  }
  for (size_t size = (items.size() + 1) / 2;;) {
    bool removed = false;
    for (size_t end = items.size(); end > 0;) {
      const size_t begin = end > size ? end - size : 0;
      std::vector<Item> rest(items.begin(), items.begin() + static_cast<ptrdiff_t>(begin));
      rest.insert(rest.end(), items.begin() + static_cast<ptrdiff_t>(end), items.end());
      // Skip the empty list, because it was already tried at the beginning of this function.
      if (!rest.empty() && is_acceptable(rest)) {
        items = std::move(rest);
        removed = true;
      }
      end = begin;
    }
    reduced |= removed;
    if (size == 1 && !removed) return reduced;
    if (thoroughness == Thoroughness::kCoarse && size * 16 <= items.size()) return reduced;
    if (size > 1) size = std::min((size + 1) / 2, (items.size() + 1) / 2);
  }
}

}  // namespace tally::sim
