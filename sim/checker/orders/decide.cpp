#include "sim/checker/orders/decide.h"

#include <algorithm>
#include <optional>
#include <tuple>
#include <utility>

#include "sim/checker/orders/order_search.h"

namespace tally::sim::checker {
namespace {

constexpr uint64_t kFirstPatience = 20'000;
constexpr int64_t kThrift = 12;
// The steps that shrinking a witness may take. They are not part of the budget, because the verdict
// is already known.
constexpr uint64_t kShrinkSteps = 2'000'000;
constexpr size_t kWitnessOpsMax = 12;

// A part of a history. If it has no valid order, neither has the history.
struct Window {
  std::optional<Timed> anchor;  // the operation that reveals the first state
  Problem problem;
  SearchResult refutation = {};
};

// Returns the operations between `anchor` (or the beginning) and the time `end`.
Window cut_window(const Machine& machine, const Problem& whole, std::optional<Timed> anchor,
                  int64_t end) {
  Window window{.anchor = anchor, .problem = {}};
  Problem& part = window.problem;
  part.initial = anchor ? *machine.traits[anchor->op].state_after : whole.initial;
  for (const Timed& timed : whole.unanswered) {
    if (timed.invoke <= end) part.unanswered.push_back(timed);
  }
  for (const Timed& timed : whole.answered) {
    if (timed.invoke > end) continue;
    if (anchor && (timed.ret < anchor->invoke || timed.op == anchor->op)) continue;
    const bool is_inside = timed.ret <= end && (!anchor || timed.invoke > anchor->ret);
    (is_inside ? part.answered : part.unanswered).push_back(timed);
  }
  return window;
}

// Looks for a window without a valid order around `stuck`, and tries short windows first.
std::optional<Window> refute_window(Machine& machine, const Problem& whole, const Timed& stuck,
                                    uint64_t patience, Budget& budget) {
  std::vector<Timed> anchors;
  int64_t overlap_end = stuck.ret;
  for (const Timed& timed : whole.answered) {
    if (timed.ret < stuck.invoke && machine.traits[timed.op].state_after) anchors.push_back(timed);
    if (timed.invoke <= stuck.ret) overlap_end = std::max(overlap_end, timed.ret);
  }
  std::sort(anchors.begin(), anchors.end(), [](const Timed& a, const Timed& b) {
    return std::tie(a.invoke, a.op) > std::tie(b.invoke, b.op);
  });
  // The search may be stuck because it has foreseen a later answer, so windows grow at both ends.
  std::vector<int64_t> ends;
  for (const Timed& timed : whole.answered) {
    if (timed.ret >= overlap_end) ends.push_back(timed.ret);
  }
  std::sort(ends.begin(), ends.end());
  size_t undecided_count = 0;
  for (size_t back = 0; undecided_count < 4; back += 1 + back / 2) {
    std::optional<Timed> anchor;
    if (back < anchors.size()) anchor = anchors[back];
    Window window =
        cut_window(machine, whole, anchor,
                   back < 4 ? stuck.ret : ends[std::min(2 * (back - 4), ends.size() - 1)]);
    const SearchResult result =
        search_order(machine, window.problem, {.thrift = kThrift, .patience = patience}, budget);
    window.refutation = result;
    if (result.answer == Answer::kViolation) return window;
    if (!anchor || result.is_at_limit) break;
    if (result.answer == Answer::kUndecided) ++undecided_count;
  }
  return std::nullopt;
}

// Discards the answers that the violation in `problem` does not need: first in large chunks, and in
// the end one by one.
void discard_answers(Machine& machine, Problem& problem, Budget& budget) {
  std::sort(problem.answered.begin(), problem.answered.end(), [](const Timed& a, const Timed& b) {
    return std::tie(a.invoke, a.op) < std::tie(b.invoke, b.op);
  });
  for (size_t chunk = (problem.answered.size() + 1) / 2; chunk > 0;) {
    for (size_t begin = 0; begin < problem.answered.size();) {
      if (!budget.spend(1 + (problem.answered.size() + problem.unanswered.size()) / 4)) return;
      Problem weaker = problem;
      const auto first = weaker.answered.begin() + static_cast<ptrdiff_t>(begin);
      const auto last =
          first + std::min(static_cast<ptrdiff_t>(chunk), weaker.answered.end() - first);
      weaker.unanswered.insert(weaker.unanswered.end(), first, last);
      weaker.answered.erase(first, last);
      const SearchStyle style{.thrift = kThrift, .patience = kFirstPatience};
      if (search_order(machine, weaker, style, budget).answer == Answer::kViolation) {
        problem = std::move(weaker);
      } else {
        begin += chunk;
      }
    }
    chunk = chunk == 1 ? 0 : (chunk + 1) / 2;
  }
}

Decision to_violation(Machine& machine, Window window, uint64_t memory_bytes) {
  CheckOptions limits;
  limits.budget = kShrinkSteps;
  limits.memory_bytes = memory_bytes;
  Budget budget(limits);
  discard_answers(machine, window.problem, budget);
  if (window.problem.answered.size() > kWitnessOpsMax) {
    const SearchResult& refutation = window.refutation;
    std::vector<uint32_t> ops = {refutation.stuck.op};
    if (refutation.foreseen.op != ops.front()) ops.push_back(refutation.foreseen.op);
    return {.answer = Answer::kViolation, .ops = std::move(ops)};
  }
  Decision decision{.answer = Answer::kViolation, .ops = {}, .is_contradiction = true};
  if (window.anchor) decision.ops.push_back(window.anchor->op);
  for (const Timed& timed : window.problem.answered) decision.ops.push_back(timed.op);
  return decision;
}

// A counter that goes one way cannot take back an unanswered add that was spent in vain, and the
// search may notice that far too late to go back. So this searches again with one of those adds
// held back until after the dead end, for as long as that leads further. It can prove no violation.
std::optional<std::vector<uint32_t>> search_with_less(Machine& machine, Problem problem,
                                                      SearchResult best, const SearchStyle& style,
                                                      Budget& budget) {
  constexpr size_t kSuspectsMax = 6;
  for (size_t next = 0; next < std::min(best.last_spent.size(), kSuspectsMax);) {
    const Timed suspect = best.last_spent[next++];
    Problem stricter = problem;
    for (Timed& timed : stricter.unanswered) {
      const bool is_alike = machine.traits[timed.op].kind == machine.traits[suspect.op].kind;
      if (!is_alike || timed.invoke < suspect.invoke) continue;
      timed.invoke = std::max(timed.invoke, best.stuck.ret);
    }
    SearchResult result = search_order(machine, stricter, style, budget);
    if (result.answer == Answer::kOk) return std::move(result.order);
    if (result.stuck.ret <= best.stuck.ret) continue;
    problem = std::move(stricter);
    best = std::move(result);
    next = 0;
  }
  return std::nullopt;
}

}  // namespace

Decision decide(Machine& machine, const Problem& problem, Budget& budget) {
  // No style suits all histories, so they take turns, with more patience in each round.
  std::vector<SearchStyle> styles = {{.thrift = kThrift}};
  if (!problem.unanswered.empty()) {
    if (machine.direction != 0) styles.push_back({.thrift = 4 * kThrift});
    styles.push_back({.thrift = 4 * kThrift, .is_narrow = true});
    styles.push_back({.thrift = 0});
  }
  Timed stuck{.op = 0, .invoke = kTimeMin, .ret = kTimeMin};
  for (uint64_t patience = kFirstPatience;; patience = std::min(patience, ~uint64_t{0} / 8) * 8) {
    for (size_t i = 0; i < styles.size();) {
      // Each turn starts from the beginning, so a long history deserves more patience.
      styles[i].patience = std::max(patience, kFirstPatience + 4 * problem.answered.size());
      styles[i].reports_progress = true;
      SearchResult result = search_order(machine, problem, styles[i], budget);
      if (result.answer == Answer::kOk) return {.ops = std::move(result.order)};
      if (result.answer == Answer::kViolation && machine.looks_ahead) {
        return {.answer = Answer::kViolation, .ops = {result.stuck.op}};
      }
      std::optional<Window> window;
      if (result.stuck.ret >= stuck.ret || result.answer == Answer::kViolation) {
        stuck = result.stuck;
        if (!machine.looks_ahead) window = refute_window(machine, problem, stuck, patience, budget);
        if (!window && result.foreseen.op != stuck.op) {
          window = refute_window(machine, problem, result.foreseen, patience, budget);
        }
      }
      if (!window && result.answer == Answer::kViolation) window = {std::nullopt, problem, result};
      if (window) return to_violation(machine, std::move(*window), budget.bytes_max());
      if (machine.direction != 0 && i == 0 && !result.is_at_limit) {
        auto order = search_with_less(machine, problem, result, styles[i], budget);
        if (order) return {.ops = std::move(*order)};
      }
      if (!result.is_at_limit) {
        ++i;
        continue;
      }
      styles.erase(styles.begin() + static_cast<ptrdiff_t>(i));
      if (styles.empty()) return {.answer = Answer::kUndecided, .ops = {stuck.op}};
    }
  }
}

std::string describe_decision(const Decision& decision, const std::vector<std::string>& named,
                              const std::string& limit) {
  std::string text;
  if (decision.answer == Answer::kUndecided) {
    text = "Undecided, because " + limit + ". It found no order that gets past this operation:";
  } else if (!decision.is_contradiction) {
    text = "No order of the operations explains all answers. Every order fails here at the latest:";
  } else if (named.size() == 1) {
    text = "No order of the operations leads to this answer:";
  } else {
    text = "These operations contradict each other, whichever of the others took effect:";
  }
  for (const std::string& op : named) text += "\n  " + op;
  return decision.remark.empty() ? text : text + "\n" + decision.remark;
}

}  // namespace tally::sim::checker
