// The model of a set that only grows, and its check, which needs no search. The sizes of the reads
// give their order, and each add belongs after the last read that lacks its element. So every
// operation takes effect as early as this allows, and must not have returned by then.
#include <algorithm>
#include <functional>
#include <tuple>
#include <unordered_map>
#include <utility>

#include "sim/checker/objects/cell.h"
#include "sim/checker/objects/objects.h"

namespace tally::sim {
namespace checker {
namespace {

using Elements = std::vector<std::string_view>;

Elements elements_of(std::string_view set) {
  Elements elements;
  for (size_t at = 0; !set.empty() && at <= set.size(); at += elements.back().size() + 1) {
    elements.push_back(set.substr(at, set.find(' ', at) - at));
  }
  return elements;
}

// The state is the elements in their order, each followed by a space.
class SetModel final : public SequentialModel {
 public:
  std::string execute(std::string& state, const Call& call) const override {
    if (is_read(call)) return state.substr(0, state.size() - 1);
    const std::string_view all = state;
    size_t low = 0;
    for (size_t high = all.size(); low < high;) {
      const size_t end = all.find(' ', (low + high) / 2);
      const size_t begin = all.rfind(' ', end - 1) + 1;
      const int order = all.substr(begin, end - begin).compare(call.arguments[0]);
      if (order == 0) return "ok";
      if (order < 0) low = end + 1;
      if (order > 0) high = begin;
    }
    state.insert(low, call.arguments[0] + ' ');
    return "ok";
  }
  bool is_read(const Call& call) const override { return call.function == "read"; }
  std::optional<std::string> refusal(const Call& call) const override {
    if (is_read(call) || call.function == "add") return element_refusal(call, !is_read(call));
    return "a set has add and read, but no `" + abridged(call.function) + "`";
  }
  std::string describe(const Call& call) const override {
    if (!is_read(call) || !call.result) return SequentialModel::describe(call);
    return "read → #{" + abridged(*call.result) + "}";
  }
};

class SetCheck {
 public:
  SetCheck(std::span<const Call* const> calls, const Problem& problem) : calls_(calls) {
    for (const auto* ops : {&problem.answered, &problem.unanswered}) {
      for (const Timed& timed : *ops) {
        const Call& call = *calls[timed.op];
        if (call.function == "add") {
          adds_[call.arguments[0]].push_back(&timed);
        } else if (call.result) {
          reads_[call.result->size()].push_back(&timed);
        }
      }
    }
  }

  Decision run(const Problem& problem) {
    for (const auto& [bytes, reads] : reads_) {
      if (!place_reads(reads)) return std::move(violation_);
    }
    for (const Timed& timed : problem.answered) {
      const Call& call = *calls_[timed.op];
      if (call.function == "read") {
        if (!call.result) placed_.emplace_back(timed.invoke, 0, timed.rank, timed.op);
      } else if (call.result.value_or("ok") != "ok") {
        fail({&timed}, "");
      } else if (adds_.contains(call.arguments[0])) {  // no read has it
        place(timed, bound_, call.arguments[0]);
      }
      if (!violation_.ops.empty()) return std::move(violation_);
    }
    std::ranges::sort(placed_);
    Decision decision;
    for (const auto& placed : placed_) decision.ops.push_back(std::get<3>(placed));
    return decision;
  }

 private:
  // What follows cannot take effect before `cause` is invoked, as `read` shows.
  struct Bound {
    const Timed* cause = nullptr;
    const Timed* read = nullptr;

    int64_t time() const { return cause == nullptr ? kTimeMin : cause->invoke; }
  };

  const std::string& answer(const Timed* read) const { return *calls_[read->op]->result; }

  bool fail(std::vector<const Timed*> ops, std::string_view element) {
    std::ranges::sort(ops, {}, [](const Timed* op) { return std::pair(op->invoke, op->op); });
    ops.erase(std::unique(ops.begin(), ops.end()), ops.end());
    violation_.answer = Answer::kViolation;
    violation_.is_contradiction = true;
    for (const Timed* op : ops) violation_.ops.push_back(op->op);
    if (!element.empty()) violation_.remark = "Look at the element " + abridged(element) + ".";
    return false;
  }

  // `element` is why `op` comes after the reads that have been placed.
  bool place(const Timed& op, const Bound& bound, std::string_view element) {
    if (calls_[op.op]->status == Call::Status::kOk) {
      if (op.ret < bound.time()) {
        const bool is_own = answer(bound.read).size() > seen_bytes_;
        return fail({&op, bound.cause, bound.read},
                    is_own ? calls_[bound.cause->op]->arguments[0] : element);
      }
      const auto read = last_reads_.find(op.chain);
      if (read != last_reads_.end() && read->second->rank > op.rank) {
        return fail({&op, read->second}, element);
      }
    }
    placed_.emplace_back(std::max(op.invoke, bound.time()), phase_, op.rank, op.op);
    return true;
  }

  // Places reads whose answers have the same length, and the adds that they are the first to show.
  bool place_reads(const std::vector<const Timed*>& reads) {
    const Timed* first = reads.front();
    Elements elements = elements_of(answer(first));
    if (std::ranges::adjacent_find(elements, std::greater_equal()) != elements.end()) {
      violation_.remark = "A read lists each element once, in the order of their bytes.";
      return fail({first}, "");
    }
    const Elements lost = difference(seen_, elements);
    if (!lost.empty()) return fail({seen_by_, first}, lost.front());
    const Elements added = difference(elements, seen_);
    Bound after_adds = bound_;
    for (const std::string_view element : added) {
      const auto adds = adds_.extract(element);
      if (adds.empty()) return fail({first}, element);
      const Timed* earliest = std::ranges::min(adds.mapped(), {}, &Timed::invoke);
      for (const Timed* add : adds.mapped()) {
        const bool is_needed = add == earliest || calls_[add->op]->status == Call::Status::kOk;
        if (is_needed && !place(*add, bound_, element)) return false;
      }
      if (earliest->invoke > after_adds.time()) after_adds = {earliest, first};
    }
    ++phase_;
    bound_ = after_adds;
    for (const Timed* read : reads) {
      if (answer(read) != answer(first)) {
        Elements others = elements_of(answer(read));
        std::ranges::sort(others);
        const Elements missing = difference(elements, others);
        return fail({first, read}, missing.empty() ? "" : missing.front());
      }
      if (!place(*read, after_adds, added.empty() ? "" : added.front())) return false;
      if (read->invoke > bound_.time()) bound_ = {read, read};
    }
    ++phase_;
    for (const Timed* read : reads) {
      if (read->chain == kNothing) continue;
      const Timed*& last = last_reads_[read->chain];
      if (last == nullptr || last->rank < read->rank) last = read;
    }
    seen_ = std::move(elements);
    seen_by_ = first;
    seen_bytes_ = answer(first).size();
    return true;
  }

  static Elements difference(const Elements& all, const Elements& without) {
    Elements rest;
    std::ranges::set_difference(all, without, std::back_inserter(rest));
    return rest;
  }

  const std::span<const Call* const> calls_;
  std::unordered_map<std::string_view, std::vector<const Timed*>> adds_;  // those not yet placed
  std::map<size_t, std::vector<const Timed*>> reads_;      // by the length of the answer
  std::unordered_map<uint32_t, const Timed*> last_reads_;  // of each chain, among those placed
  // The largest read that has been placed.
  const Timed* seen_by_ = nullptr;
  Elements seen_;
  size_t seen_bytes_ = 0;
  Bound bound_;
  uint64_t phase_ = 0;  // adds and reads take turns
  std::vector<std::tuple<int64_t, uint64_t, uint32_t, uint32_t>> placed_;  // time, phase, rank, op
  Decision violation_;
};

}  // namespace

Decision decide_set(std::span<const Call* const> calls, const Problem& problem) {
  return SetCheck(calls, problem).run(problem);
}

}  // namespace checker

const SequentialModel& set_model() {
  static const checker::SetModel model;
  return model;
}

}  // namespace tally::sim
