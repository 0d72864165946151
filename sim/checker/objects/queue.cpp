// The model of a queue, and its machine for the general search.
//
// A search that orders the enqueues learns of a wrong guess only when the elements leave the queue.
// So this one orders only the dequeues, and the enqueues follow from them. A dequeue may take an
// element unless another, whose enqueue had returned before this one's began, has not been taken.
#include <algorithm>
#include <map>
#include <unordered_map>
#include <utility>

#include "sim/checker/objects/cell.h"
#include "sim/checker/objects/objects.h"

namespace tally::sim {
namespace checker {
namespace {

constexpr std::string_view kEmptyQueue = "nil";

bool is_enqueue(const Call& call) { return call.function == "enqueue"; }

// The state is the elements from the oldest on, each followed by a space.
class QueueModel final : public SequentialModel {
 public:
  std::string execute(std::string& state, const Call& call) const override {
    if (is_enqueue(call)) {
      state += call.arguments[0] + ' ';
      return "ok";
    }
    if (state.empty()) return std::string(kEmptyQueue);
    std::string oldest = state.substr(0, state.find(' '));
    state.erase(0, oldest.size() + 1);
    return oldest;
  }
  bool is_read(const Call& call) const override {
    return !is_enqueue(call) && call.result == kEmptyQueue;
  }
  std::optional<std::string> refusal(const Call& call) const override {
    if (!is_enqueue(call) && call.function != "dequeue") {
      return "a queue has enqueue and dequeue, but no `" + abridged(call.function) + "`";
    }
    if (is_enqueue(call) && call.arguments.size() == 1 && call.arguments[0] == kEmptyQueue) {
      return "nil cannot be enqueued, because it is the answer of an empty queue";
    }
    return element_refusal(call, is_enqueue(call));
  }
};

class QueueMachine final : public Machine {
 public:
  QueueMachine(std::span<const Call* const> calls, const Problem& problem, Budget& budget)
      : ops_(calls.size()), budget_(budget) {
    has_safe_moves = true;
    looks_ahead = true;
    traits.resize(calls.size());
    for (const Timed& timed : problem.answered) add(*calls[timed.op], timed, dequeues.answered);
    for (Timed timed : problem.unanswered) {
      timed.ret = kTimeMax;
      timed.chain = kNothing;  // step() depends on the invocation, so none may stand in for another
      add(*calls[timed.op], timed, dequeues.unanswered);
    }
    std::ranges::stable_sort(enqueues_, {}, &Timed::invoke);
    first_return_from_.assign(enqueues_.size() + 1, kTimeMax);
    for (size_t i = enqueues_.size(); i-- > 0;) {
      first_return_from_[i] = std::min(first_return_from_[i + 1], enqueues_[i].ret);
    }
    number_of({});
  }
  QueueMachine(const QueueMachine&) = delete;
  QueueMachine& operator=(const QueueMachine&) = delete;
  ~QueueMachine() override { budget_.release_memory(charged_bytes_); }

  std::optional<State> step(State state, uint32_t op, bool /*is_answered*/) override {
    if (is_full) return std::nullopt;
    const Taken& before = *states_[state];
    const int64_t time = std::max(before.time, ops_[op].timed.invoke);
    if (traits[op].is_read)
      return time <= first_return(before) ? std::optional(state) : std::nullopt;
    const uint32_t chosen = choose(before, op);
    if (chosen == kNothing) return std::nullopt;
    Taken after = before;
    while (after.end <= chosen) after.holes.push_back(after.end++);
    std::erase(after.holes, chosen);
    after.time = time <= first_return(after) ? kTimeMin : time;
    ops_[op].enqueue = chosen;
    return number_of(std::move(after));
  }

  // Taking a unique element can only harm a dequeue that found the queue empty before it came.
  bool is_safe(State next, uint32_t op, std::span<const uint32_t> waiting) const override {
    const std::vector<uint32_t>& enqueues = ops_[op].element->enqueues;
    if (enqueues.size() != 1) return false;
    const int64_t time = ops_[op].timed.invoke;
    if (time <= first_return(*states_[next])) return true;
    return std::ranges::none_of(waiting, [&](uint32_t other) {
      const int64_t invoke = ops_[other].timed.invoke;
      return traits[other].is_read && invoke < time && invoke <= ops_[enqueues[0]].timed.ret;
    });
  }

  // Puts each enqueue as late as possible into the order that the search has just found.
  std::vector<uint32_t> with_enqueues(const std::vector<uint32_t>& order) const {
    std::vector<Timed> line;
    std::vector<bool> is_taken(enqueues_.size());
    for (const uint32_t op : order) {
      if (traits[op].is_read) continue;
      line.push_back(enqueues_[ops_[op].enqueue]);
      is_taken[ops_[op].enqueue] = true;
    }
    for (size_t i = 0; i < enqueues_.size(); ++i) {
      if (!is_taken[i] && ops_[enqueues_[i].op].is_answered) line.push_back(enqueues_[i]);
    }
    for (size_t i = line.size(); i-- > 1;) line[i - 1].ret = std::min(line[i - 1].ret, line[i].ret);
    std::vector<uint32_t> all;
    size_t next = 0;
    size_t taken_count = 0;
    for (const uint32_t op : order) {
      if (!traits[op].is_read) ++taken_count;
      while (next < taken_count || (next < line.size() && line[next].ret < ops_[op].timed.invoke)) {
        all.push_back(line[next++].op);
      }
      all.push_back(op);
    }
    while (next < line.size()) all.push_back(line[next++].op);
    return all;
  }

  // Returns a dequeue that no order explains, with the operations on its element, and on an element
  // that is in its way.
  std::vector<uint32_t> witness(uint32_t stuck) const {
    constexpr size_t kRepeatsMax = 3;
    const Op& op = ops_[stuck];
    std::vector<uint32_t> shown = {stuck};
    const auto show = [&](const Element& element) {
      if (std::max(element.enqueues.size(), element.dequeues.size()) > kRepeatsMax) return;
      shown.insert(shown.end(), element.enqueues.begin(), element.enqueues.end());
      shown.insert(shown.end(), element.dequeues.begin(), element.dequeues.end());
    };
    int64_t arrival = op.timed.invoke;
    if (op.element != nullptr) {
      show(*op.element);
      const bool is_unique = op.element->enqueues.size() == 1 && op.element->dequeues.size() == 1;
      arrival = is_unique ? ops_[op.element->enqueues[0]].timed.invoke : kTimeMin;
    }
    const Element* obstacle = nullptr;
    const auto is_late = [&](uint32_t other) { return ops_[other].timed.invoke > op.timed.ret; };
    for (const Timed& enqueue : enqueues_) {
      const Element* element = ops_[enqueue.op].element;
      if (enqueue.ret >= arrival || !std::ranges::all_of(element->dequeues, is_late)) continue;
      if (obstacle == nullptr || obstacle->dequeues.empty()) obstacle = element;
    }
    if (obstacle != nullptr) show(*obstacle);
    std::ranges::sort(shown, {}, [&](uint32_t i) { return std::pair(ops_[i].timed.invoke, i); });
    shown.erase(std::unique(shown.begin(), shown.end()), shown.end());
    return shown;
  }

  Problem dequeues;

 private:
  struct Element {
    std::vector<uint32_t> enqueues;
    std::vector<uint32_t> dequeues;
  };
  struct Op {
    Timed timed = {};
    bool is_answered = false;
    Element* element = nullptr;   // null for a dequeue that names none
    uint32_t enqueue = kNothing;  // the place in enqueues_ of what its latest step() has taken
  };
  // A state: the elements of enqueues_ before `end` have been taken, except for `holes`.
  struct Taken {
    uint32_t end = 0;
    std::vector<uint32_t> holes;
    int64_t time = kTimeMin;  // the latest invocation of a dequeue, as long as it matters

    auto operator<=>(const Taken&) const = default;
  };

  // REQUIRES: the answered calls come first.
  void add(const Call& call, const Timed& timed, std::vector<Timed>& searched) {
    Op& op = ops_[timed.op];
    op = {.timed = timed, .is_answered = call.status == Call::Status::kOk};
    if (is_enqueue(call)) {
      op.element = &elements_[call.arguments[0]];
      if (!op.is_answered && op.element->dequeues.empty()) return;
      op.element->enqueues.push_back(timed.op);
      enqueues_.push_back(timed);
      return;
    }
    searched.push_back(timed);
    traits[timed.op].is_read = call.result == kEmptyQueue;
    if (!call.result || call.result == kEmptyQueue) return;
    op.element = &elements_[*call.result];
    op.element->dequeues.push_back(timed.op);
  }

  // Returns the time after which the queue certainly has an element that has not been taken.
  int64_t first_return(const Taken& taken) const {
    int64_t first = first_return_from_[taken.end];
    for (const uint32_t hole : taken.holes) first = std::min(first, enqueues_[hole].ret);
    return first;
  }

  // Of the elements that the dequeue may take, the one that is first in the way of others is best.
  uint32_t choose(const Taken& taken, uint32_t op) const {
    const int64_t limit = std::min(now, first_return(taken));
    const Element* wanted = ops_[op].element;
    uint32_t best = kNothing;
    const auto consider = [&](uint32_t i) {
      if (wanted != nullptr && ops_[enqueues_[i].op].element != wanted) return;
      if (best == kNothing || enqueues_[i].ret < enqueues_[best].ret) best = i;
    };
    std::ranges::for_each(taken.holes, consider);
    for (uint32_t i = taken.end; i < enqueues_.size() && enqueues_[i].invoke <= limit; ++i) {
      consider(i);
    }
    if (best == kNothing || wanted != nullptr) return best;
    // An unanswered dequeue leaves alone what answered ones need, and what is not in the way yet.
    const Element& element = *ops_[enqueues_[best].op].element;
    const bool is_spare = element.enqueues.size() > element.dequeues.size();
    return is_spare && enqueues_[best].ret < now ? best : kNothing;
  }

  State number_of(Taken taken) {
    constexpr size_t kOverheadBytes = 128;  // of the two containers
    const size_t bytes = kOverheadBytes + taken.holes.capacity() * sizeof(uint32_t);
    const auto [found, is_new] = numbers_.try_emplace(std::move(taken), states_.size());
    if (!is_new) return found->second;
    states_.push_back(&found->first);
    is_full = !budget_.charge_memory(bytes);
    if (!is_full) charged_bytes_ += bytes;
    return found->second;
  }

  std::vector<Op> ops_;
  Budget& budget_;
  uint64_t charged_bytes_ = 0;
  std::unordered_map<std::string_view, Element> elements_;
  std::vector<Timed> enqueues_;             // in the order of their invocations
  std::vector<int64_t> first_return_from_;  // among enqueues_ from this place on
  std::map<Taken, State> numbers_;
  std::vector<const Taken*> states_;
};

}  // namespace

Decision decide_queue(std::span<const Call* const> calls, const Problem& problem, Budget& budget) {
  for (const Timed& timed : problem.answered) {
    const Call& call = *calls[timed.op];
    if (!is_enqueue(call) && !call.result) return {.answer = Answer::kNotApplicable, .ops = {}};
    if (is_enqueue(call) && call.result.value_or("ok") != "ok") {
      return {.answer = Answer::kViolation, .ops = {timed.op}, .is_contradiction = true};
    }
  }
  QueueMachine machine(calls, problem, budget);
  Decision decision = decide(machine, machine.dequeues, budget);
  if (decision.answer == Answer::kOk) decision.ops = machine.with_enqueues(decision.ops);
  if (decision.answer == Answer::kViolation) decision.ops = machine.witness(decision.ops.front());
  return decision;
}

}  // namespace checker

const SequentialModel& queue_model() {
  static const checker::QueueModel model;
  return model;
}

}  // namespace tally::sim
