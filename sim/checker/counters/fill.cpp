// Finds out which unanswered increments (increments with an unknown outcome) fill the gaps in the
// history of a counter. A gap is a jump in the value between two successful operations. This file
// handles deltas that divide one another, such as 1, 10 and 100. It uses a greedy algorithm, which
// fills each gap with the largest deltas first.
//
// The greedy choice is correct for the same reason as when people pay with coins. Someone who pays
// with the largest coins first keeps the most small change. Small change can replace a large coin
// later, but not the other way round.
//
// In detail, let the deltas be d_1, d_2, and so on, from the smallest to the largest, and compare
// two ways to fill the same gap. We say that the first way leaves finer change if, for every j, its
// increments with the deltas d_1 to d_j have at most the same sum as those of the second way. For
// example, one increment by 10 and ten increments by 1 both fill a gap of the size 10, and the
// single increment leaves finer change.
//
// Both ways leave the same sum of increments unused. But where the second way leaves a large
// increment, the first way may leave several smaller ones with the same sum. If a later gap needs
// the large increment, the smaller ones can take effect there directly after each other instead.
// They are available, because an increment that was invoked early enough for one gap was also
// invoked early enough for all later gaps. So the way that leaves finer change is at least as good,
// and filling each gap with the largest deltas first is optimal.
//
// A stage is a requirement: the unanswered increments must raise the counter to a height between
// `low` and `high`, where a height is a value as an unsigned number (see fill.h). If low < high,
// the counter can end at many different heights, but for each partial solution, the algorithm tries
// at most one height per distinct delta.
//
// To see why this is enough, take any valid linearization, and look at the unanswered increments
// that take effect in this stage, starting from the height h. Reorder them so that the largest come
// first, and stop as soon as `low` is reached. The remaining increments can take effect in a later
// stage, because an unanswered increment has no return time. All heights stay within the range of
// the original order, so the bounds of the increments are still respected. Now let d_k be the delta
// of the last increment before the stop. All increments before it were multiples of d_k, and did
// not reach `low`. So the height that was reached is h plus a multiple of d_k, and lies in [low,
// low + d_k). There is only one such height for each delta. If h is already at `low` or above, the
// algorithm only has to try h itself.
//
// The algorithm goes through the stages in order, and keeps a list of partial solutions. Of all
// partial solutions that reach the same height, it keeps only the best. Partial solutions that
// reach different heights are all kept, until the next stage with low == high brings them to the
// same height. If there are too many of them, the budget runs out.
//
// A stage can be skipped if the next stage lies in the same gap and may use exactly the same
// increments. The next stage requires at least the same height. So the increments that satisfy the
// next stage also satisfy this one, and they were invoked early enough for it.
#include "sim/checker/counters/fill.h"

#include <algorithm>
#include <map>

namespace tally::sim::checker {
namespace {

// The search builds a tree of partial solutions. The root has no parent, so its Node::parent has
// this special value.
constexpr uint32_t kNoNode = ~uint32_t{0};
// Roughly how many bytes one entry of the map by_height_ takes. Used to keep the checker within its
// memory limit.
constexpr uint64_t kHeightBytes = 128;

// All unanswered increments that add the same amount, such as every "add 10". The checker uses them
// oldest first, so it only has to count how many it has used.
struct DeltaGroup {
  uint64_t delta = 0;
  uint32_t released_count = 0;    // how many were invoked by the current stage's time limit
  std::vector<uint32_t> indexes;  // positions in the history, sorted by invocation
};

// Returns the distinct deltas of the increments in `unanswered`, from the smallest to the largest.
std::vector<uint64_t> distinct_deltas(const std::vector<UnansweredIncrement>& unanswered) {
  std::vector<uint64_t> deltas;
  constexpr size_t kFew = 16;
  for (const UnansweredIncrement& op : unanswered) {
    // Skip duplicates, but compare only with the first kFew values, because a full scan would be
    // slow. std::unique() below removes any that we miss.
    const size_t known = std::min(deltas.size(), kFew);
    if (std::find(deltas.begin(), deltas.begin() + static_cast<ptrdiff_t>(known), op.delta) ==
        deltas.begin() + static_cast<ptrdiff_t>(known)) {
      deltas.push_back(op.delta);
    }
  }
  std::sort(deltas.begin(), deltas.end());
  deltas.erase(std::unique(deltas.begin(), deltas.end()), deltas.end());
  return deltas;
}

// Works out which timed-out increments actually took effect. For example, if a counter went from 5
// to 8 without a successful increment, timed-out increments must have added 3.
class ChainFiller {
 public:
  ChainFiller(const std::vector<Stage>& stages, const std::vector<UnansweredIncrement>& unanswered,
              Budget& budget)
      : stages_(stages), unanswered_(unanswered), budget_(budget) {
    for (uint64_t delta : distinct_deltas(unanswered)) {
      delta_groups_.push_back({.delta = delta, .released_count = 0, .indexes = {}});
    }
    for (const UnansweredIncrement& op : unanswered) {
      group_with_delta(op.delta).indexes.push_back(op.index);
    }
    nodes_.push_back({.parent = kNoNode, .stage = 0, .height = 0});
    used_.assign(delta_groups_.size(), 0);
    frontier_.push_back(0);
  }

  Answer run(Filling& filling, FillFailure& failure) {
    for (uint32_t s = 0; s < stages_.size(); ++s) {
      failure.stage = s;
      release_invoked_by(stages_[s].deadline);
      if (is_implied_by_next(s)) continue;
      clear_by_height();
      for (uint32_t node : frontier_) {
        if (!expand(node, s)) return Answer::kUndecided;
      }
      if (by_height_.empty()) return Answer::kViolation;
      // Several counter values may still be possible, and only later operations can show which is
      // right. So continue the search from all of them.
      frontier_.clear();
      for (const auto& [height, nodes] : by_height_) {
        if (!budget_.make_room(frontier_, nodes.size())) return Answer::kUndecided;
        frontier_.insert(frontier_.end(), nodes.begin(), nodes.end());
      }
    }
    collect(frontier_.front(), filling);
    return Answer::kOk;
  }

 private:
  // A partial solution, which is one step in the search. It links to the previous step, so that the
  // whole solution can be traced back at the end.
  struct Node {
    uint32_t parent;  // the shorter solution that this one extends, as an index into nodes_
    uint32_t stage;   // how far this solution gets, as an index into stages_
    uint64_t height;  // the counter's value at that point
  };

  DeltaGroup& group_with_delta(uint64_t delta) {
    auto it = std::lower_bound(delta_groups_.begin(), delta_groups_.end(), delta,
                               [](const DeltaGroup& group, uint64_t d) { return group.delta < d; });
    return *it;
  }

  uint32_t* used_by(uint32_t node) { return used_.data() + size_t{node} * delta_groups_.size(); }

  // Marks every increment that was invoked at or before the time `deadline` as one that may have
  // taken effect. An increment cannot take effect before it is invoked.
  void release_invoked_by(int64_t deadline) {
    while (released_ < unanswered_.size() && unanswered_[released_].invoke <= deadline) {
      ++group_with_delta(unanswered_[released_].delta).released_count;
      ++released_;
    }
  }

  void clear_by_height() {
    budget_.release_memory(by_height_.size() * kHeightBytes);
    by_height_.clear();
  }

  // Returns true if we can skip requirement number `s`, because meeting the next requirement
  // guarantees that this one is met too.
  bool is_implied_by_next(uint32_t s) const {
    // The last stage has no next one, so it can never be skipped.
    if (s + 1 == stages_.size()) return false;
    // Two stages belong to different rises of the counter if a successful operation ran between
    // them. Each rise needs its own check.
    if (stages_[s + 1].completed_op != stages_[s].completed_op) return false;
    // A stage can use the increments that were sent before its deadline. If one was sent between
    // the two deadlines, the next stage could succeed with it while this stage fails. So skip this
    // stage only if there is no such increment.
    return released_ == unanswered_.size() ||
           unanswered_[released_].invoke > stages_[s + 1].deadline;
  }

  // Extends the partial solution `node` by the next jump in the counter's value,
  // stages_[stage_index]. To do so, it looks for unanswered increments that add up to the jump.
  // Returns false if the checker has reached its limit on work or memory.
  //
  // If only a minimum is known for the jump, the function may create several solutions. For
  // example, suppose that the jump is at least 7, and there are increments by 1 and by 10. The
  // function rounds 7 up to a multiple of each delta, so it tries jumps of 7 and of 10.
  bool expand(uint32_t node, uint32_t stage_index) {
    const Stage& stage = stages_[stage_index];
    const uint64_t height = std::max(nodes_[node].height, stage.from);
    if (height >= stage.low || stage.is_exact()) {
      return add_candidate(node, stage_index, height, stage.low > height ? stage.low - height : 0);
    }
    const uint64_t missing = stage.low - height;
    uint64_t amount_before = 0;
    for (const DeltaGroup& group : delta_groups_) {
      const uint64_t remainder = missing % group.delta;
      const uint64_t more = remainder == 0 ? 0 : group.delta - remainder;
      if (more > stage.high - stage.low) continue;
      const uint64_t amount = missing + more;
      if (amount != amount_before && !add_candidate(node, stage_index, height, amount)) {
        return false;
      }
      amount_before = amount;
    }
    return true;
  }

  // Tries to raise the counter by exactly `amount`, using increments that timed out. If that works,
  // adds the result to the search tree.
  // Returns false only if the checker has run out of steps or memory.
  bool add_candidate(uint32_t node, uint32_t stage, uint64_t from, uint64_t amount) {
    if (!budget_.spend() || !budget_.make_room(used_, delta_groups_.size()) ||
        !budget_.make_room(nodes_, 1)) {
      return false;
    }
    const uint32_t candidate = static_cast<uint32_t>(nodes_.size());
    used_.resize(used_.size() + delta_groups_.size());
    std::copy_n(used_by(node), delta_groups_.size(), used_by(candidate));
    uint64_t rest = amount;
    // Use the largest increments first, as when paying with coins. This saves the small ones, which
    // are more flexible, for later.
    for (size_t k = delta_groups_.size(); k-- > 0 && rest > 0;) {
      // Take as many unused increments of this size as fit into `rest`. For example, if `rest` is
      // 25, take at most two increments by 10.
      const uint64_t left = delta_groups_[k].released_count - used_by(candidate)[k];
      const uint64_t taken = std::min(left, rest / delta_groups_[k].delta);
      used_by(candidate)[k] += static_cast<uint32_t>(taken);
      rest -= taken * delta_groups_[k].delta;
    }
    const uint64_t height = from + amount;
    uint64_t comparison_count = 0;
    bool kept = false;
    // If nothing remains, the chosen increments add up to exactly `amount`. Save this solution,
    // unless an equal or better one is already known.
    if (rest == 0) {
      const auto [place, fresh] = by_height_.try_emplace(height);
      if (fresh && !budget_.charge_memory(kHeightBytes)) return false;
      kept = add_unless_dominated(candidate, place->second, &comparison_count);
    }
    if (kept) {
      nodes_.push_back({.parent = node, .stage = stage, .height = height});
    } else {
      used_.resize(used_.size() - delta_groups_.size());
    }
    constexpr uint64_t kComparisonsPerState = 16;
    return budget_.spend(comparison_count / kComparisonsPerState);
  }

  // Adds the solution `candidate` to `others` and returns true, unless `others` already has one
  // that is at least as good. Removes any worse solutions.
  // REQUIRES: all these solutions reach the same counter value.
  bool add_unless_dominated(uint32_t candidate, std::vector<uint32_t>& others,
                            uint64_t* comparison_count) {
    // The loop below removes elements from `others` as it goes, so an early return looks unsafe.
    // But it never returns after removing one. For that, one element would have to be at least as
    // good as `candidate`, and another worse than `candidate`. And `others` never contains a
    // solution that is worse than another.
    size_t kept = 0;
    for (uint32_t other : others) {
      ++*comparison_count;
      // Reject `candidate` if `other` is at least as good.
      if (is_at_least_as_good(other, candidate)) return false;
      // Remove the solutions that are worse than `candidate`.
      if (!is_at_least_as_good(candidate, other)) others[kept++] = other;
    }
    others.resize(kept);
    others.push_back(candidate);
    return true;
  }

  // Returns true if the solution `a` is at least as good as `b`. The better solution is the one
  // that leaves more small increments unused, because they are more flexible: ten increments by 1
  // can make any sum from 1 to 10, but one increment by 10 cannot.
  //
  // More precisely, for each delta d, add up the used increments by d or less. This sum must never
  // be greater for `a` than for `b`.
  // REQUIRES: the increments used by `a` and by `b` have the same sum, which is below 2^64.
  bool is_at_least_as_good(uint32_t a, uint32_t b) {
    uint64_t sum_a = 0;
    uint64_t sum_b = 0;
    for (size_t k = 0; k < delta_groups_.size(); ++k) {
      sum_a += used_by(a)[k] * delta_groups_[k].delta;
      sum_b += used_by(b)[k] * delta_groups_[k].delta;
      if (sum_a > sum_b) return false;
    }
    return true;
  }

  // The search has found a solution, which ends at `node` in the search tree. This function follows
  // the path from the root to that node. It writes the increments chosen along the way into
  // `filling`, in order.
  void collect(uint32_t node, Filling& filling) {
    std::vector<uint32_t> path;
    for (uint32_t n = node; n != 0; n = nodes_[n].parent) path.push_back(n);
    filling.ops.clear();
    filling.ends.assign(stages_.size(), 0);
    for (size_t i = path.size(); i-- > 0;) {
      const uint32_t* used = used_by(path[i]);
      const uint32_t* before = used_by(nodes_[path[i]].parent);
      for (size_t k = delta_groups_.size(); k-- > 0;) {
        for (uint32_t j = before[k]; j < used[k]; ++j) {
          filling.ops.push_back(delta_groups_[k].indexes[j]);
        }
      }
      filling.ends[nodes_[path[i]].stage] = static_cast<uint32_t>(filling.ops.size());
    }
    // `ends` is a running total, but the entries that the search skipped are still 0. Copy the
    // previous total into them: {2, 0, 3} becomes {2, 2, 3}.
    for (size_t s = 1; s < stages_.size(); ++s) {
      filling.ends[s] = std::max(filling.ends[s], filling.ends[s - 1]);
    }
  }

  const std::vector<Stage>& stages_;
  const std::vector<UnansweredIncrement>& unanswered_;
  Budget& budget_;
  std::vector<DeltaGroup> delta_groups_;
  size_t released_ = 0;
  std::vector<Node> nodes_;  // element 0 is the starting point, which uses no increments
  // Counts how many increments of each size each search node has used. This is a flattened table,
  // with one row per node and one column per size.
  std::vector<uint32_t> used_;
  // The leaves of the search tree that are still worth exploring, as indexes into nodes_. The next
  // step of the search continues from each of them.
  std::vector<uint32_t> frontier_;
  // The partial solutions that the current step has produced, grouped by the counter value at which
  // they end. The key is that value, converted to unsigned (a "height", see fill.h).
  std::map<uint64_t, std::vector<uint32_t>> by_height_;
};

}  // namespace

bool is_divisibility_chain(const std::vector<UnansweredIncrement>& unanswered) {
  const std::vector<uint64_t> deltas = distinct_deltas(unanswered);
  for (size_t i = 1; i < deltas.size(); ++i) {
    if (deltas[i] % deltas[i - 1] != 0) return false;
  }
  return true;
}

Answer fill_chain(const std::vector<Stage>& stages,
                  const std::vector<UnansweredIncrement>& unanswered, Budget& budget,
                  Filling& filling, FillFailure& failure) {
  return ChainFiller(stages, unanswered, budget).run(filling, failure);
}

}  // namespace tally::sim::checker
