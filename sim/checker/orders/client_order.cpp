#include "sim/checker/orders/client_order.h"

#include <algorithm>
#include <numeric>
#include <tuple>
#include <unordered_map>
#include <utility>

#include "sim/checker/orders/model.h"

namespace tally::sim::checker {
namespace {

// Returns the operations of each client that has one at a time, in the order in which it made them.
std::vector<std::vector<uint32_t>> ops_by_client(std::span<const ClientOp> ops) {
  std::vector<std::vector<uint32_t>> lanes;
  std::unordered_map<uint64_t, size_t> lane_of_client;
  for (uint32_t op = 0; op < ops.size(); ++op) {
    const size_t lane = lane_of_client.try_emplace(ops[op].client, lanes.size()).first->second;
    if (lane == lanes.size()) lanes.emplace_back();
    lanes[lane].push_back(op);
  }
  const auto is_earlier = [&](uint32_t a, uint32_t b) {
    return std::tie(ops[a].invoke, ops[a].ret, ops[a].sequence, a) <
           std::tie(ops[b].invoke, ops[b].ret, ops[b].sequence, b);
  };
  const auto overlap = [&](uint32_t a, uint32_t b) {
    return ops[a].is_answered && ops[b].invoke < ops[a].ret && !ops[b].is_continuation;
  };
  for (std::vector<uint32_t>& lane : lanes) {
    if (!std::ranges::is_sorted(lane, is_earlier)) std::ranges::sort(lane, is_earlier);
    if (std::ranges::adjacent_find(lane, overlap) != lane.end()) lane.clear();
  }
  return lanes;
}

}  // namespace

Problem to_problem(std::span<const ClientOp> ops, const CheckOptions& options) {
  const int64_t error = options.max_clock_error_ns;
  std::vector<Timed> all;
  all.reserve(ops.size());
  for (uint32_t op = 0; op < ops.size(); ++op) {
    all.push_back({.op = op,
                   .invoke = std::max(ops[op].invoke, kTimeMin + error) - error,
                   .ret = std::min(ops[op].ret, kTimeMax - error) + error});
  }
  uint32_t rank = 0;
  for (const std::vector<uint32_t>& lane : ops_by_client(ops)) {
    Timed* last_answered = nullptr;
    for (const uint32_t op : lane) {
      all[op].rank = rank++;
      if (last_answered != nullptr && all[op].invoke <= last_answered->ret) {
        if (last_answered->chain == kNothing) last_answered->chain = last_answered->op;
        all[op].chain = last_answered->chain;
      }
      if (ops[op].is_answered) last_answered = &all[op];
    }
  }
  Problem problem;
  const auto is_unanswered = [&](const Timed& timed) { return !ops[timed.op].is_answered; };
  std::ranges::copy_if(all, std::back_inserter(problem.unanswered), is_unanswered);
  std::erase_if(all, is_unanswered);
  problem.answered = std::move(all);
  return problem;
}

bool keeps_chains(const Problem& problem, std::span<const uint32_t> order) {
  const size_t count = problem.answered.size() + problem.unanswered.size();
  std::vector<std::pair<const Timed*, bool>> ops(count);
  for (const Timed& timed : problem.answered) ops[timed.op] = {&timed, true};
  for (const Timed& timed : problem.unanswered) ops[timed.op] = {&timed, false};
  std::vector<uint32_t> rank_max(count);  // by chain
  for (const uint32_t op : order) {
    const auto [timed, is_answered] = ops[op];
    if (timed->chain == kNothing) continue;
    if (is_answered && timed->rank < rank_max[timed->chain]) return false;
    rank_max[timed->chain] = std::max(rank_max[timed->chain], timed->rank);
  }
  return true;
}

std::vector<ClientOp> with_ties_broken(std::span<const ClientOp> ops) {
  using Instant = std::pair<int64_t, int64_t>;  // a time, and a place among its events
  std::vector<Instant> invokes;
  std::vector<Instant> returns;
  for (uint32_t op = 0; op < ops.size(); ++op) {
    invokes.emplace_back(ops[op].invoke, op);
    returns.emplace_back(ops[op].ret, kTimeMax);
  }
  for (const std::vector<uint32_t>& lane : ops_by_client(ops)) {
    size_t first_part = 0;  // of the client's previous operation
    for (size_t i = 1; i < lane.size(); ++i) {
      const Instant before = invokes[lane[i - 1]];
      const Instant begin = std::max(invokes[lane[i]], {before.first, before.second + 1});
      invokes[lane[i]] = begin;
      for (; !ops[lane[i]].is_continuation && first_part < i; ++first_part) {
        Instant& end = returns[lane[first_part]];
        end = std::min(end, {begin.first, begin.second - 1});
      }
    }
  }
  std::vector<Instant> sorted = invokes;
  std::ranges::sort(sorted);
  std::vector<ClientOp> apart(ops.begin(), ops.end());
  for (uint32_t op = 0; op < ops.size(); ++op) {
    apart[op].invoke = std::ranges::upper_bound(sorted, invokes[op]) - sorted.begin();
    apart[op].ret = std::ranges::upper_bound(sorted, returns[op]) - sorted.begin();
  }
  return apart;
}

}  // namespace tally::sim::checker
