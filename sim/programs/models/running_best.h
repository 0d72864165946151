// RunningBest says which item has the highest score of those before a time, in logarithmic time.
#pragma once

#include <cstdint>
#include <map>

namespace tally::sim {

template <class Item>
class RunningBest {
 public:
  // Times may come in any order.
  void add(int64_t time, int64_t score, const Item& item) {
    auto after = steps_.upper_bound(time);
    if (after != steps_.begin() && std::prev(after)->second.first >= score) return;
    while (after != steps_.end() && after->second.first <= score) after = steps_.erase(after);
    steps_[time] = {score, &item};
  }

  // Returns null if there is none.
  const Item* before(int64_t time) const {
    const auto after = steps_.lower_bound(time);
    return after == steps_.begin() ? nullptr : std::prev(after)->second.second;
  }

 private:
  std::map<int64_t, std::pair<int64_t, const Item*>> steps_;  // the scores grow with the times
};

}  // namespace tally::sim
