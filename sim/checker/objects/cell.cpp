#include "sim/checker/objects/cell.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <tuple>
#include <unordered_map>
#include <unordered_set>

#include "core/text.h"

namespace tally::sim {
namespace checker {
namespace {

enum class Verb : uint8_t { kRead, kWrite, kCas, kAppend, kOther };

Verb verb_of(const Call& call) {
  const std::string_view name = call.function;
  if (name == "read" || name == "get") return Verb::kRead;
  if (name == "write" || name == "put") return Verb::kWrite;
  if (name == "cas") return Verb::kCas;
  return name == "append" ? Verb::kAppend : Verb::kOther;
}

bool has_result(const Call& call) { return call.status == Call::Status::kOk && call.result; }

class CellModel final : public SequentialModel {
 public:
  explicit CellModel(bool is_map) : is_map_(is_map) {}

  std::string initial_state() const override { return is_map_ ? "" : "nil"; }

  std::string execute(std::string& state, const Call& call) const override {
    switch (verb_of(call)) {
      case Verb::kWrite: state = call.arguments[0]; return "ok";
      case Verb::kAppend: state += call.arguments[0]; return "ok";
      case Verb::kCas:
        if (state != call.arguments[0]) return "false";
        state = call.arguments[1];
        return "true";
      default: return state;
    }
  }

  bool is_read(const Call& call) const override {
    const Verb verb = verb_of(call);
    return verb == Verb::kRead ||
           (verb == Verb::kCas && has_result(call) && call.result == "false");
  }

  std::optional<std::string> refusal(const Call& call) const override {
    const Verb verb = verb_of(call);
    if (verb == Verb::kOther || (verb == Verb::kAppend && !is_map_)) {
      return fmt::format(
          "{}, but no `{}`",
          is_map_ ? "a map has get, put, append and cas" : "a register has read, write and cas",
          abridged(call.function));
    }
    const size_t count = verb == Verb::kRead ? 0 : verb == Verb::kCas ? 2 : 1;
    if (call.arguments.size() == count) return std::nullopt;
    return fmt::format("`{}` takes {}, not {}", call.function, counted(count, "argument"),
                       call.arguments.size());
  }

  std::string describe(const Call& call) const override {
    const char* quote = is_map_ ? "\"" : "";
    std::string text = call.function;
    for (const std::string& argument : call.arguments) {
      text += fmt::format(" {0}{1}{0}", quote, abridged(argument));
    }
    if (!has_result(call) || (verb_of(call) != Verb::kRead && call.result == "ok")) return text;
    if (verb_of(call) != Verb::kRead) quote = "";
    return text + fmt::format(" → {0}{1}{0}", quote, abridged(*call.result));
  }

 private:
  const bool is_map_;
};

// Finds the latest time at which each of some texts is part of a value. Compares only the
// beginnings of long texts, so the time can be too late.
class Sightings {
 public:
  // Returns a number for `text`.
  size_t watch(std::string_view text) {
    uint32_t node = 0;
    for (const char byte : text.substr(0, kComparedBytes)) {
      if (child(node, byte) == 0) {
        nodes_[node].bytes += byte;
        nodes_[node].children.push_back(static_cast<uint32_t>(nodes_.size()));
        nodes_.emplace_back();
      }
      node = child(node, byte);
    }
    return node;
  }
  void see(std::string_view value, int64_t time, bool only_at_start) {
    nodes_[0].time = std::max(nodes_[0].time, time);
    for (size_t begin = 0; begin < (only_at_start ? 1 : value.size()); ++begin) {
      uint32_t node = 0;
      for (const char byte : value.substr(begin)) {
        node = child(node, byte);
        if (node == 0) break;
        nodes_[node].time = std::max(nodes_[node].time, time);
      }
    }
  }
  int64_t last_time(size_t number) const { return nodes_[number].time; }

 private:
  static constexpr size_t kComparedBytes = 32;
  struct Node {
    std::string bytes;  // one for each child
    std::vector<uint32_t> children;
    int64_t time = INT64_MIN;
  };

  uint32_t child(uint32_t node, char byte) const {
    const size_t at = nodes_[node].bytes.find(byte);
    return at == std::string::npos ? 0 : nodes_[node].children[at];
  }

  std::vector<Node> nodes_{1};  // a trie
};

// A value matters only if a call looks for it, or if appending can turn it into such a value. All
// other values are one state, kUnseen. So the orders of appends that no read shows are not told
// apart. Any other state names the first wanted value that begins with it, and its length.
class CellMachine final : public Machine {
 public:
  CellMachine(std::span<const Call* const> calls, std::string_view first_state,
              const Problem& problem) {
    for (const Call* call : calls) {
      const Verb verb = verb_of(*call);
      if (verb == Verb::kRead && has_result(*call)) wanted_.emplace_back(*call->result);
      if (verb == Verb::kCas) wanted_.emplace_back(call->arguments[0]);
      has_appends_ = has_appends_ || verb == Verb::kAppend;
    }
    std::sort(wanted_.begin(), wanted_.end());
    wanted_.erase(std::unique(wanted_.begin(), wanted_.end()), wanted_.end());
    initial = state_of(first_state);
    std::map<std::tuple<Verb, State, State, std::string_view>, uint32_t> kinds;
    ops_.reserve(calls.size());
    traits.reserve(calls.size());
    for (const Call* call : calls) {
      const Op& op = ops_.emplace_back(to_op(*call));
      Traits& added = traits.emplace_back(traits_of(op));
      if (added.is_read) continue;
      const auto next_kind = static_cast<uint32_t>(kinds.size());
      added.kind =
          kinds.try_emplace({op.verb, op.needs, op.leaves, op.text}, next_kind).first->second;
      if (op.verb == Verb::kCas) cas_sources_.insert(op.needs);
    }
    if (!has_false_cas_ && !has_open_cas_) limit_usefulness(calls, problem);
  }

  std::optional<State> step(State state, uint32_t number, bool is_answered) override {
    const Op& op = ops_[number];
    const Claim claim = is_answered ? op.claim : Claim::kNone;
    if (claim == Claim::kNonsense || (claim == Claim::kEqual && state != op.needs) ||
        (claim == Claim::kDifferent && state == op.needs)) {
      return std::nullopt;
    }
    switch (op.verb) {
      case Verb::kWrite: return op.leaves;
      case Verb::kCas: return state == op.needs ? op.leaves : state;
      case Verb::kAppend:
        return state == kUnseen ? kUnseen
                                : narrow(state >> 32, ends_.at(state), state & 0xffffffff, op.text);
      default: return state;
    }
  }

  bool is_worth_reaching(State state, std::span<const uint32_t> /*waiting*/) const override {
    if (has_open_cas_) return true;
    if (has_appends_) return state != kUnseen || has_false_cas_;
    return cas_sources_.contains(state);
  }

 private:
  static constexpr State kUnseen = ~State{0};
  // What an answer says about the state before the operation, compared with Op::needs.
  enum class Claim : uint8_t { kNone, kEqual, kDifferent, kNonsense };
  struct Op {
    Verb verb = Verb::kRead;
    Claim claim = Claim::kNone;
    State needs = 0;
    State leaves = 0;
    std::string_view text = {};  // what it appends
  };

  // An unanswered change is of no use after the last read that has its text. Without this limit,
  // the search would try all of them again and again until the end of the history.
  void limit_usefulness(std::span<const Call* const> calls, const Problem& problem) {
    Sightings sightings;
    std::vector<std::pair<uint32_t, size_t>> watched;
    for (const Timed& timed : problem.unanswered) {
      if (traits[timed.op].is_read) continue;
      watched.emplace_back(timed.op, sightings.watch(calls[timed.op]->arguments.back()));
    }
    if (watched.empty()) return;
    for (const Timed& timed : problem.answered) {
      const Call& call = *calls[timed.op];
      if (traits[timed.op].is_read && call.result) {
        sightings.see(*call.result, timed.ret, !has_appends_);
      }
    }
    for (const Call* call : calls) {
      if (verb_of(*call) == Verb::kCas) sightings.see(call->arguments[0], INT64_MAX, !has_appends_);
    }
    for (const auto& [op, text] : watched) traits[op].useful_until = sightings.last_time(text);
  }

  Op to_op(const Call& call) {
    Op op{.verb = verb_of(call)};
    if (op.verb == Verb::kAppend) op.text = call.arguments[0];
    if (op.verb == Verb::kWrite || op.verb == Verb::kCas)
      op.leaves = state_of(call.arguments.back());
    if (op.verb == Verb::kCas) op.needs = state_of(call.arguments[0]);
    if (!has_result(call)) {
      has_open_cas_ = has_open_cas_ || (op.verb == Verb::kCas && call.status == Call::Status::kOk);
    } else if (op.verb == Verb::kRead) {
      op.claim = Claim::kEqual;
      op.needs = state_of(*call.result);
    } else if (op.verb == Verb::kCas) {
      op.claim = call.result == "true"    ? Claim::kEqual
                 : call.result == "false" ? Claim::kDifferent
                                          : Claim::kNonsense;
      has_false_cas_ = has_false_cas_ || op.claim == Claim::kDifferent;
    } else if (call.result != "ok") {
      op.claim = Claim::kNonsense;
    }
    return op;
  }

  static Traits traits_of(const Op& op) {
    Traits result{.is_read = op.verb == Verb::kRead || op.claim == Claim::kDifferent,
                  .overwrites = op.verb == Verb::kWrite};
    result.is_blind = !result.is_read && op.claim == Claim::kNone;
    if (op.verb == Verb::kWrite) result.state_after = op.leaves;
    if (op.claim == Claim::kEqual) result.state_after = result.is_read ? op.needs : op.leaves;
    return result;
  }

  State state_of(std::string_view value) {
    if (has_appends_) return narrow(0, wanted_.size(), 0, value);
    const auto found = std::lower_bound(wanted_.begin(), wanted_.end(), value);
    if (found == wanted_.end() || *found != value) return kUnseen;
    return static_cast<State>(found - wanted_.begin());
  }

  // The wanted values from `begin` to `end` share their first `length` bytes. Returns the state
  // that consists of these bytes and `text`.
  State narrow(size_t begin, size_t end, size_t length, std::string_view text) {
    const auto part = [&](std::string_view value) { return value.substr(length, text.size()); };
    const std::string_view* values = wanted_.data();
    const std::string_view* first = std::partition_point(
        values + begin, values + end, [&](std::string_view value) { return part(value) < text; });
    if (first == values + end || part(*first) != text) return kUnseen;
    const std::string_view* last = std::partition_point(
        first, values + end, [&](std::string_view value) { return part(value) == text; });
    const State state = static_cast<State>(first - values) << 32 | (length + text.size());
    ends_.try_emplace(state, static_cast<size_t>(last - values));
    return state;
  }

  std::vector<std::string_view> wanted_;  // sorted
  // For each state: where the wanted values that begin with it end.
  std::unordered_map<State, size_t> ends_;
  std::unordered_set<State> cas_sources_;
  std::vector<Op> ops_;
  bool has_appends_ = false;
  bool has_false_cas_ = false;
  bool has_open_cas_ = false;  // one that was answered without saying whether it succeeded
};

}  // namespace

std::unique_ptr<Machine> make_cell_machine(std::span<const Call* const> calls,
                                           std::string_view first_state, const Problem& problem) {
  return std::make_unique<CellMachine>(calls, first_state, problem);
}

std::string abridged(std::string_view value) {
  if (value.size() <= 64) return printable(value);
  const auto character_at = [&](size_t at) {
    for (int i = 0; i < 3 && (static_cast<uint8_t>(value[at]) & 0xc0) == 0x80; ++i) ++at;
    return at;
  };
  return printable(value.substr(0, character_at(16))) + "..." +
         printable(value.substr(character_at(value.size() - 44)));
}

}  // namespace checker

const SequentialModel& register_model() {
  static const checker::CellModel model(false);
  return model;
}

const SequentialModel& kv_model() {
  static const checker::CellModel model(true);
  return model;
}

}  // namespace tally::sim
