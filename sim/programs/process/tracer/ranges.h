// A set of addresses or offsets.
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>
#include <vector>

namespace tally::sim::os {

struct Range {
  uint64_t begin = 0;
  uint64_t end = 0;

  uint64_t size() const { return end - begin; }
};

class Ranges {
 public:
  void add(Range range) {
    if (range.begin >= range.end) return;
    range = {std::min(range.begin, around(range.begin - 1).value_or(range).begin),
             around(range.end).value_or(range).end};
    remove(range);
    begins_[range.end] = range.begin;
  }

  void remove(Range range) {
    for (const Range part : within(range)) {
      const auto whole = begins_.extract(begins_.upper_bound(part.begin));
      if (whole.mapped() < part.begin) begins_[part.begin] = whole.mapped();
      if (whole.key() > part.end) begins_[whole.key()] = part.end;
    }
  }

  // The longest range of members that has `address`.
  std::optional<Range> around(uint64_t address) const {
    const auto one = begins_.upper_bound(address);
    if (one == begins_.end() || one->second > address) return std::nullopt;
    return Range{one->second, one->first};
  }

  bool has(Range range) const {
    return range.begin < range.end && around(range.begin).value_or(Range()).end >= range.end;
  }

  std::vector<Range> within(Range range) const {
    std::vector<Range> parts;
    for (auto one = begins_.upper_bound(range.begin);
         one != begins_.end() && std::max(one->second, range.begin) < range.end; ++one)
      parts.push_back({std::max(one->second, range.begin), std::min(one->first, range.end)});
    return parts;
  }

  // The highest end, up to `top`, of `size` members in a row.
  std::optional<uint64_t> highest_end(uint64_t size, uint64_t top) const {
    for (auto one = begins_.rbegin(); one != begins_.rend(); ++one) {
      const uint64_t end = std::min(one->first, top);
      if (end > one->second && end - one->second >= size) return end;
    }
    return std::nullopt;
  }

 private:
  std::map<uint64_t, uint64_t> begins_;  // by their ends; no two touch
};

}  // namespace tally::sim::os
