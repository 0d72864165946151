#include "sim/checker/transactions/digraph.h"

#include <algorithm>
#include <deque>
#include <numeric>

namespace tally::sim::checker {

Digraph::Digraph(size_t node_count, const Arcs& arcs)
    : starts_(node_count + 1), arcs_(arcs.size()) {
  for (const Arc& arc : arcs) ++starts_[arc.from];
  std::partial_sum(starts_.begin(), starts_.end(), starts_.begin());
  for (size_t i = arcs.size(); i-- > 0;) arcs_[--starts_[arcs[i].from]] = arcs[i];
}

// Tarjan's algorithm, without recursion.
std::vector<uint32_t> Digraph::components() const {
  constexpr uint32_t kOpen = UINT32_MAX;
  struct Frame {
    uint32_t node;
    uint32_t depth;  // its place in `open`, from 1
    size_t next_arc;
  };
  std::vector<uint32_t> component(starts_.size() - 1, kOpen);
  std::vector<uint32_t> low(component.size());  // 0 before the first visit
  std::vector<uint32_t> open;
  std::vector<Frame> frames;
  const auto enter = [&](uint32_t node) {
    open.push_back(node);
    low[node] = static_cast<uint32_t>(open.size());
    frames.push_back({node, low[node], starts_[node]});
  };
  uint32_t count = 0;
  for (auto root = static_cast<uint32_t>(component.size()); root-- > 0;) {
    if (low[root] == 0) enter(root);
    while (!frames.empty()) {
      Frame& frame = frames.back();
      if (frame.next_arc == starts_[frame.node + 1]) {
        if (low[frame.node] == frame.depth) {
          for (; open.size() >= frame.depth; open.pop_back()) component[open.back()] = count;
          ++count;
        }
        frames.pop_back();
      } else if (const uint32_t to = arcs_[frame.next_arc].to; low[to] == 0) {
        enter(to);
      } else {
        if (component[to] == kOpen) low[frame.node] = std::min(low[frame.node], low[to]);
        ++frame.next_arc;
      }
    }
  }
  return component;
}

std::optional<Arcs> Digraph::shortest_path(uint32_t from, const Test& is_goal,
                                           const Test& may_visit, size_t length_max) {
  visits_.resize(starts_.size());
  visits_[from] = {++search_};
  for (std::deque<uint32_t> waiting = {from}; !waiting.empty();) {
    const uint32_t node = waiting.front();
    waiting.pop_front();
    if (is_goal(node)) {
      Arcs path;
      for (const Arc* arc = visits_[node].by; arc != nullptr; arc = visits_[arc->from].by)
        path.push_back(*arc);
      std::ranges::reverse(path);
      return path;
    }
    for (const Arc& arc : arcs_from(node)) {
      ++work_;
      const uint32_t distance = visits_[node].distance + arc.length;
      Visit& visit = visits_[arc.to];
      const bool is_known = visit.search == search_ && visit.distance <= distance;
      if (is_known || distance > length_max || !may_visit(arc.to)) continue;
      visit = {search_, distance, &arc};
      arc.length == 0 ? waiting.push_front(arc.to) : waiting.push_back(arc.to);
    }
  }
  return std::nullopt;
}

}  // namespace tally::sim::checker
