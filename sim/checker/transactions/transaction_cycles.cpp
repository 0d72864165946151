// Finds the cycles that a level of isolation forbids. Components tell in linear time whether there
// is one, and where. So the first search for a path always succeeds, except that for G-single,
// whose cycles a later search includes.
#include <algorithm>
#include <map>
#include <numeric>
#include <utility>

#include "sim/checker/transactions/transaction_graph.h"

namespace tally::sim::checker {
namespace {

enum class CycleShape : uint8_t { kG0, kG1c, kSingle, kNonadjacent, kG2 };
enum class CycleNeed : uint8_t { kOnlyData, kSessions, kTime };
using CycleClass = std::pair<CycleNeed, CycleShape>;

CycleClass class_of_cycle(const Dependencies& cycle) {
  using enum CycleShape;
  const auto count = [&](Dependency::Kind kind) {
    return std::ranges::count(cycle, kind, &Dependency::kind);
  };
  CycleShape shape = count(Dependency::kWriteRead) > 0 ? kG1c : kG0;
  if (const auto misses = count(Dependency::kReadWrite))
    shape = misses > 1 ? kNonadjacent : kSingle;
  for (Dependency::Kind last = cycle.back().kind; const Dependency& one : cycle) {
    if (std::exchange(last, one.kind) == one.kind && one.kind == Dependency::kReadWrite)
      shape = kG2;
  }
  if (count(Dependency::kRealTime) > 0) return {CycleNeed::kTime, shape};
  return {count(Dependency::kSession) > 0 ? CycleNeed::kSessions : CycleNeed::kOnlyData, shape};
}

// A session's order is transitive, so a cycle need not show what the client did in between.
Dependencies with_sessions_joined(Dependencies cycle) {
  std::rotate(cycle.begin(), std::ranges::find_if_not(cycle, &Dependency::is_session), cycle.end());
  Dependencies joined;
  for (const Dependency& one : cycle) {
    if (one.is_session() && joined.back().is_session()) {
      joined.back().to = one.to;
    } else {
      joined.push_back(one);
    }
  }
  return joined;
}

class CycleSearch {
 public:
  explicit CycleSearch(const TransactionGraph& graph)
      : graph_(graph),
        node_count_(graph.spans.size()),
        work_max_(2'000'000 + 2 * graph.dependencies.size()) {}

  std::vector<Dependencies> run(Isolation isolation) {
    using enum CycleShape;
    const std::vector<uint32_t> component =
        Digraph(node_count_, arcs_up_to(Dependency::kRealTime, graph_.dependencies)).components();
    Dependencies sessions;
    for (const Dependency& one : graph_.dependencies) {
      if (component[one.from.node] == component[one.to.node])
        (one.is_session() ? sessions : cyclic_).push_back(one);
    }
    // Sessions come second, so that their cycles hide none that the lower level forbids too.
    if (!cyclic_.empty()) search_components(without_sessions(isolation), CycleNeed::kOnlyData);
    cyclic_.insert(cyclic_.end(), sessions.begin(), sessions.end());
    if (!sessions.empty()) search_components(without_sessions(isolation), CycleNeed::kSessions);
    if (isolation == Isolation::kStrictSerializable &&
        search_against_time(Dependency::kRealTime, kSingle)) {
      search_against_time(Dependency::kWriteRead, kG1c);
      search_against_time(Dependency::kAssumedWrite, kG0);
    }
    std::vector<Dependencies> cycles;
    cycles.reserve(shortest_.size());
    for (auto& [name, cycle] : shortest_) cycles.push_back(std::move(cycle));
    // A lost write makes other cycles with real time too, but this one has the read that lacks it.
    std::stable_partition(cycles.begin(), cycles.end(), [](const Dependencies& cycle) {
      const auto [need, shape] = class_of_cycle(cycle);
      return need != CycleNeed::kTime || shape == kSingle;
    });
    return cycles;
  }

 private:
  void search_components(Isolation isolation, CycleNeed need) {
    using enum CycleShape;
    using enum Dependency::Kind;
    const auto only = [&](Dependency::Kind kind, Arcs arcs) {
      std::erase_if(arcs,
                    [&](Arc arc) { return arc.length == 0 || cyclic_[arc.label].kind != kind; });
      return arcs;
    };
    const Arcs writes = arcs_up_to(kAssumedWrite, cyclic_);
    search(writes, writes, {need, kG0});
    const Arcs flows = arcs_up_to(kWriteRead, cyclic_);
    search(only(kWriteRead, flows), flows, {need, kG1c});
    if (isolation == Isolation::kReadCommitted) return;
    const Arcs data = arcs_up_to(kFromHub, cyclic_);
    Arcs no_misses = data;
    std::erase_if(no_misses, [&](Arc arc) { return cyclic_[arc.label].kind == kReadWrite; });
    search(only(kReadWrite, data), no_misses, {need, kSingle});
    const Arcs snapshots = snapshot_arcs(node_count_, cyclic_);
    search(only(kReadWrite, snapshots), snapshots, {need, kNonadjacent});
    if (isolation == Isolation::kSnapshot) return;
    search(only(kReadWrite, data), data, {need, kG2});
    const Arcs all = arcs_up_to(kRealTime, cyclic_);
    search(only(kRealTime, all), all, {CycleNeed::kTime, kSingle});
  }

  // With one more edge, a longer path would give no shorter cycle than the best.
  size_t path_length_max(CycleClass wanted) const {
    const auto best = shortest_.find(wanted);
    return best == shortest_.end() ? SIZE_MAX : best->second.size() - 2;
  }

  // Looks for cycles of one of `closers` and a path of `arcs`.
  void search(const Arcs& closers, const Arcs& arcs, CycleClass wanted) {
    Digraph graph(2 * node_count_, arcs);
    const std::vector<uint32_t> component = graph.components();
    for (const Arc& closer : closers) {
      if (graph.work() > work_max_ || path_length_max(wanted) == 0) return;
      const auto may_lead_back = [&](uint32_t node) {
        return component[node] >= component[closer.from];
      };
      if (!may_lead_back(closer.to)) continue;
      const std::optional<Arcs> path = graph.shortest_path(
          closer.to, [&](uint32_t node) { return node == closer.from; }, may_lead_back,
          path_length_max(wanted));
      if (path) keep(cyclic_[closer.label], *path, cyclic_);
    }
  }

  // If a ends before b, and c before d, then a ends before d, or c before b. So a cycle needs only
  // one such edge: it is a path to a transaction that had ended before the path's first began.
  // Returns true if there is one.
  bool search_against_time(Dependency::Kind last, CycleShape shape) {
    Digraph graph(node_count_, arcs_up_to(last, graph_.dependencies));
    const std::vector<uint32_t> component = graph.components();
    std::vector<uint32_t> nodes(node_count_);
    std::iota(nodes.begin(), nodes.end(), 0);
    std::ranges::stable_sort(nodes, {}, [&](uint32_t node) { return component[node]; });
    std::vector<int64_t> first_end(node_count_, INT64_MAX);  // that each component leads to
    for (const uint32_t node : nodes) {
      int64_t& end = first_end[component[node]];
      end = std::min(end, graph_.spans[node].end);
      for (const Arc& arc : graph.arcs_from(node))
        end = std::min(end, first_end[component[arc.to]]);
    }
    bool has_cycle = false;
    for (uint32_t from = 0; from < node_count_ && graph.work() <= work_max_; ++from) {
      const int64_t begin = graph_.spans[from].begin;
      const auto leads_back = [&](uint32_t node) { return first_end[component[node]] < begin; };
      if (!leads_back(from)) continue;
      has_cycle = true;
      const std::optional<Arcs> path = graph.shortest_path(
          from, [&](uint32_t node) { return graph_.spans[node].end < begin; }, leads_back,
          path_length_max({CycleNeed::kTime, shape}));
      if (path)
        keep({Dependency::kRealTime, {path->back().to}, {from}}, *path, graph_.dependencies);
    }
    return has_cycle;
  }

  void keep(const Dependency& first, const Arcs& path, const Dependencies& labelled) {
    Dependencies cycle = {first};
    for (const Arc& arc : path) {
      if (arc.label == Arc::kNoLabel) continue;
      if (arc.length == 0) cycle.back().to = labelled[arc.label].to;
      if (arc.length > 0) cycle.push_back(labelled[arc.label]);
    }
    // A path may pass the commit of a transaction, and later its snapshot. That part is enough.
    std::map<uint32_t, Dependencies::iterator> left_at;
    std::rotate(cycle.begin(), cycle.begin() + 1, cycle.end());
    for (auto one = cycle.begin();; ++one) {
      left_at[one->from.node] = one;
      if (!left_at.contains(one->to.node)) continue;
      Dependencies simple = with_sessions_joined({left_at[one->to.node], one + 1});
      Dependencies& best = shortest_[class_of_cycle(simple)];
      if (best.empty() || simple.size() < best.size()) best = std::move(simple);
      return;
    }
  }

  const TransactionGraph& graph_;
  const size_t node_count_;
  const uint64_t work_max_;  // of each search
  Dependencies cyclic_;      // those that lie on any cycle
  std::map<CycleClass, Dependencies> shortest_;
};

}  // namespace

Arcs arcs_up_to(Dependency::Kind last, const Dependencies& all) {
  Arcs arcs;
  for (uint32_t label = 0; label < all.size(); ++label) {
    const auto& [kind, from, to] = all[label];
    if (kind <= last)
      arcs.push_back({from.node, to.node, label, kind == Dependency::kFromHub ? 0U : 1U});
  }
  return arcs;
}

Arcs snapshot_arcs(size_t node_count, const Dependencies& all) {
  Arcs arcs = arcs_up_to(Dependency::kFromHub, all);
  for (Arc& arc : arcs) {
    const Dependency::Kind kind = all[arc.label].kind;
    arc.from = 2 * arc.from + (kind == Dependency::kReadWrite ? 0 : 1);
    arc.to = 2 * arc.to + (kind >= Dependency::kReadWrite ? 1 : 0);
  }
  for (uint32_t node = 0; node < node_count; ++node) arcs.push_back({2 * node, 2 * node + 1});
  return arcs;
}

std::string name_of_cycle(const Dependencies& cycle) {
  constexpr const char* kNames[] = {"G0", "G1c", "G-single", "G-nonadjacent", "G2-item"};
  constexpr std::string_view kSuffixes[] = {"", kSessionSuffix, "-realtime"};
  const auto [need, shape] = class_of_cycle(cycle);
  return std::string(kNames[static_cast<size_t>(shape)])
      .append(kSuffixes[static_cast<size_t>(need)]);
}

std::vector<Dependencies> forbidden_cycles(const TransactionGraph& graph, Isolation isolation) {
  return CycleSearch(graph).run(isolation);
}

}  // namespace tally::sim::checker
