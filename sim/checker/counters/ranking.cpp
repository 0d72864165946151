#include "sim/checker/counters/ranking.h"

#include <algorithm>
#include <numeric>
#include <span>
#include <tuple>
#include <utility>

#include "sim/checker/counters/states.h"

namespace tally::sim::checker {
namespace {

std::span<const uint32_t> pending_of(const Layer& layer, const State& state) {
  return {layer.pending.data() + state.pending_begin, state.pending_count};
}

// Calls visit(i, whether ops[i] has yet to take effect in `state`) for each of the sorted `ops`.
template <class Visit>
void visit_progress(const Layer& layer, const State& state, std::span<const uint32_t> ops,
                    Visit visit) {
  const std::span<const uint32_t> pending = pending_of(layer, state);
  size_t at = 0;
  for (size_t i = 0; i < ops.size(); ++i) {
    while (at < pending.size() && pending[at] < ops[i]) ++at;
    visit(i, at < pending.size() ? pending[at] == ops[i] : ops[i] >= state.next);
  }
}

}  // namespace

void Ranking::find_contested(const Layer& layer) {
  const auto [slowest, fastest] = std::ranges::minmax_element(layer.states, {}, &State::next);
  contested_.clear();
  for (const uint32_t op : layer.pending) {
    if (op < slowest->next && pending_counts_[op]++ == 0) contested_.push_back(op);
  }
  std::erase_if(contested_, [&](uint32_t op) {
    return std::exchange(pending_counts_[op], 0) == layer.states.size();
  });
  std::ranges::sort(contested_);
  for (uint32_t op = slowest->next; op < fastest->next; ++op) contested_.push_back(op);
}

const std::vector<uint32_t>& Ranking::choose(const Layer& layer, size_t width) {
  // Unanswered increments count first, because later changes of the counter may need them.
  const auto is_better = [&](uint32_t a, uint32_t b) {
    const State& x = layer.states[a];
    const State& y = layer.states[b];
    if (x.used_unanswered_count != y.used_unanswered_count) {
      return x.used_unanswered_count < y.used_unanswered_count;
    }
    return std::tie(scores_[a], x.return_time_sum, a) < std::tie(scores_[b], y.return_time_sum, b);
  };
  find_contested(layer);
  chosen_.resize(layer.states.size());
  std::iota(chosen_.begin(), chosen_.end(), 0U);
  scores_.assign(layer.states.size(), 0);
  for (const uint32_t op : contested_) {
    if (urgencies_[op] == 0) continue;
    for (const uint32_t s : chosen_) {
      const State& state = layer.states[s];
      if (op >= state.next || std::ranges::binary_search(pending_of(layer, state), op)) {
        scores_[s] += urgencies_[op];
      }
    }
  }
  std::ranges::sort(chosen_, is_better);
  seen_counts_.assign(2 * contested_.size(), 0);
  for (const uint32_t s : chosen_) {
    uint32_t place = ~uint32_t{0};
    visit_progress(layer, layer.states[s], contested_, [&](size_t i, bool is_open) {
      place = std::min(place, seen_counts_[2 * i + (is_open ? 1 : 0)]++);
    });
    scores_[s] = place;
  }
  std::ranges::nth_element(chosen_, chosen_.begin() + static_cast<ptrdiff_t>(width), is_better);
  chosen_.resize(width);
  std::ranges::sort(chosen_);
  return chosen_;
}

}  // namespace tally::sim::checker
