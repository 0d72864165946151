// Searches for an order of the appends that no read shows. Only snapshot isolation needs that.
// Components of the graph can run one after the other, so only writers within one can be in each
// other's way. That is rare, and the order of their answers nearly always fits.
#include <algorithm>
#include <map>
#include <utility>

#include "sim/checker/transactions/transaction_graph.h"

namespace tally::sim::checker {
namespace {

// A component, whose nodes are numbered by their places in `nodes`.
struct Knot {
  std::vector<uint32_t> nodes;  // the first to end comes last
  Dependencies dependencies;
  std::vector<std::vector<Access>> rivals;
};

std::map<uint32_t, Knot> knots_with_rivals(const TransactionGraph& graph) {
  const std::vector<uint32_t> component =
      Digraph(graph.spans.size(), arcs_up_to(Dependency::kFromHub, graph.dependencies))
          .components();
  std::map<uint32_t, Knot> knots;
  for (const std::vector<Access>& appends : graph.unseen_appends) {
    std::map<uint32_t, std::vector<Access>> groups;
    for (const Access append : appends) groups[component[append.node]].push_back(append);
    for (auto& [number, group] : groups) {
      if (group.size() > 1) knots[number].rivals.push_back(std::move(group));
    }
  }
  for (uint32_t node = 0; node < component.size(); ++node) {
    if (knots.contains(component[node])) knots[component[node]].nodes.push_back(node);
  }
  std::vector<uint32_t> places(component.size());
  for (auto& [number, knot] : knots) {
    std::ranges::stable_sort(knot.nodes, std::greater(),
                             [&](uint32_t node) { return graph.spans[node].end; });
    for (uint32_t place = 0; const uint32_t node : knot.nodes) places[node] = place++;
    for (std::vector<Access>& group : knot.rivals) {
      for (Access& append : group) append.node = places[append.node];
    }
  }
  for (const auto& [kind, from, to] : graph.dependencies) {
    const uint32_t number = component[from.node];
    if (number == component[to.node] && knots.contains(number))
      knots[number].dependencies.push_back({kind, {places[from.node]}, {places[to.node]}});
  }
  return knots;
}

// Returns a time for each snapshot and commit, or nothing if there is a cycle. Snapshots are late.
std::vector<uint32_t> schedule_of(const Knot& knot) {
  Arcs arcs = snapshot_arcs(knot.nodes.size(), knot.dependencies);
  for (Arc& arc : arcs) std::swap(arc.from, arc.to);
  std::vector<uint32_t> times = Digraph(2 * knot.nodes.size(), arcs).components();
  if (std::ranges::max(times) + 1 < times.size()) times.clear();
  return times;
}

std::optional<Dependency> overlap_in(Knot& knot, const std::vector<uint32_t>& times) {
  const auto commit_of = [&](Access one) { return times[size_t{2} * one.node + 1]; };
  for (std::vector<Access>& group : knot.rivals) {
    std::ranges::sort(group, {}, commit_of);
    const auto first = std::ranges::adjacent_find(
        group, [&](Access a, Access b) { return times[size_t{2} * b.node] < commit_of(a); });
    if (first != group.end()) return Dependency{Dependency::kAssumedWrite, first[0], first[1]};
  }
  return std::nullopt;
}

// Tries both orders for each pair that overlaps. The result is that of order_unseen_appends().
std::optional<Dependencies> untie(Knot& knot, uint64_t budget) {
  constexpr uint64_t kFreeTryCount = 200;
  Dependencies& all = knot.dependencies;
  std::vector<bool> is_turned;  // for each assumption at the end of `all`
  for (uint64_t left = kFreeTryCount + budget / all.size(); left > 0; --left) {
    if (const std::vector<uint32_t> times = schedule_of(knot); !times.empty()) {
      const std::optional<Dependency> assumption = overlap_in(knot, times);
      if (!assumption) return Dependencies();
      all.push_back(*assumption);
      is_turned.push_back(false);
    } else if (std::ranges::count(is_turned, false) == 0) {
      return Dependencies(all.end() - std::ssize(is_turned), all.end());
    } else {
      for (; is_turned.back(); is_turned.pop_back()) all.pop_back();
      std::swap(all.back().from, all.back().to);
      is_turned.back() = true;
    }
  }
  return std::nullopt;
}

}  // namespace

std::optional<Dependencies> order_unseen_appends(const TransactionGraph& graph, uint64_t budget) {
  bool is_decided = true;
  for (auto& [number, knot] : knots_with_rivals(graph)) {
    std::optional<Dependencies> assumed = untie(knot, budget);
    is_decided &= assumed.has_value();
    if (!assumed || assumed->empty()) continue;
    for (Dependency& one : *assumed) {
      one.from.node = knot.nodes[one.from.node];
      one.to.node = knot.nodes[one.to.node];
    }
    return assumed;
  }
  return is_decided ? std::optional(Dependencies()) : std::nullopt;
}

}  // namespace tally::sim::checker
