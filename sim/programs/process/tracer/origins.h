// Origins knows which simulated file each part of an address space shows. The real Linux knows only
// the real files, and some kernels report them differently from others.
#pragma once

#include <memory>

#include "sim/programs/process/tracer/ranges.h"

namespace tally::sim::os {

struct MappingOrigin;  // this layer only keeps it
using OriginPtr = std::shared_ptr<const MappingOrigin>;

class Origins {
 public:
  struct Part {
    Range range;
    uint64_t offset;  // in the file, of `range.begin`
    OriginPtr origin;
  };

  // Takes the place of what was there.
  void add(Part part) {
    remove(part.range);
    if (part.origin) parts_.emplace(part.range.end, std::move(part));
  }

  void remove(Range range) {
    for (const Part& gone : within(range)) {
      const Part whole = parts_.extract(parts_.upper_bound(gone.range.begin)).mapped();
      for (const Range rest :
           {Range{whole.range.begin, gone.range.begin}, Range{gone.range.end, whole.range.end}}) {
        if (rest.size() > 0) parts_.emplace(rest.end, cut(whole, rest));
      }
    }
  }

  std::vector<Part> within(Range range) const {
    std::vector<Part> found;
    for (auto one = parts_.upper_bound(range.begin);
         one != parts_.end() && std::max(one->second.range.begin, range.begin) < range.end; ++one)
      found.push_back(cut(one->second, range));
    return found;
  }

  // Returns nullopt if the byte at `address` shows no file.
  std::optional<Part> at(uint64_t address) const {
    const std::vector<Part> found = within({address, address + 1});
    return found.empty() ? std::nullopt : std::optional(found.front());
  }

 private:
  static Part cut(const Part& part, Range to) {
    const Range range{std::max(part.range.begin, to.begin), std::min(part.range.end, to.end)};
    return {range, part.offset + range.begin - part.range.begin, part.origin};
  }

  std::map<uint64_t, Part> parts_;  // by their ends; no two overlap
};

}  // namespace tally::sim::os
