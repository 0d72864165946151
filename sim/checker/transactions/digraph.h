// A directed graph, with its components and shortest paths. This header is internal to sim/checker.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <vector>

namespace tally::sim::checker {

struct Arc {
  static constexpr uint32_t kNoLabel = UINT32_MAX;

  uint32_t from = 0;
  uint32_t to = 0;
  uint32_t label = kNoLabel;
  uint32_t length = 0;  // 0 or 1
};
using Arcs = std::vector<Arc>;

class Digraph {
 public:
  using Test = std::function<bool(uint32_t node)>;

  Digraph(size_t node_count, const Arcs& arcs);

  std::span<const Arc> arcs_from(uint32_t node) const {
    return std::span(arcs_).subspan(starts_[node], starts_[node + 1] - starts_[node]);
  }
  // Returns the number of each node's strongly connected component. No arc leads to a higher one.
  // As far as that allows, the last nodes get the lowest.
  std::vector<uint32_t> components() const;
  std::optional<Arcs> shortest_path(uint32_t from, const Test& is_goal, const Test& may_visit,
                                    size_t length_max);
  // How many arcs all calls of shortest_path() have tried.
  uint64_t work() const { return work_; }

 private:
  struct Visit {
    uint32_t search = 0;
    uint32_t distance = 0;
    const Arc* by = nullptr;
  };

  std::vector<size_t> starts_;
  Arcs arcs_;
  std::vector<Visit> visits_;
  uint32_t search_ = 0;
  uint64_t work_ = 0;
};

}  // namespace tally::sim::checker
