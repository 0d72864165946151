#include "tests/checker/oracle.h"

#include <fmt/format.h>

#include <algorithm>
#include <limits>
#include <map>
#include <vector>

namespace tally::sim {
namespace {

using Kind = Operation::Kind;
using Status = Operation::Status;
using Wide = __int128;

constexpr int64_t kMin = std::numeric_limits<int64_t>::min();
constexpr int64_t kMax = std::numeric_limits<int64_t>::max();

// Decides whether the operations of one counter are linearizable, by trying every order.
class CounterOracle {
 public:
  CounterOracle(std::vector<Operation> ops, const CheckOptions& options)
      : ops_(std::move(ops)), options_(options), visited_(size_t{1} << ops_.size(), false) {}

  bool accepts() { return visit(0, options_.initial); }

 private:
  // Returns true if operation i was answered. Every valid order of the operations must then include
  // it. An operation without an answer may have had no effect, so a valid order may leave it out.
  bool mandatory(size_t i) const { return ops_[i].status != Status::kUnknown; }

  // Returns true if operation i returned before operation j was invoked.
  bool precedes(size_t i, size_t j) const {
    const Wide error = options_.max_clock_error_ns;
    return mandatory(i) && Wide{*ops_[i].return_ns} + error < Wide{ops_[j].invoke_ns} - error;
  }

  // Executes operation i on a counter with the value `value`, and sets `*after` to the new value.
  // Returns false if the operation cannot have been executed at this value.
  bool apply(size_t i, int64_t value, int64_t* after) const {
    const Operation& op = ops_[i];
    *after = value;
    if (op.kind == Kind::kGet) return op.status == Status::kUnknown || op.value == value;
    const Wide sum = Wide{value} + op.delta;
    const bool admitted = sum >= op.lower.value_or(kMin) && sum <= op.upper.value_or(kMax);
    if (op.status == Status::kRejected) return !admitted;
    if (!admitted || (op.status == Status::kOk && sum != op.value)) return false;
    *after = static_cast<int64_t>(sum);
    return true;
  }

  // Returns true if the remaining operations can be put in an order in which each one returns its
  // recorded result.
  // - `done`: bit i is set if operation i was already executed.
  // - `value`: the counter's current value.
  bool visit(size_t done, int64_t value) {
    // To save time, try each set of operations only once. If "A, B" led nowhere, so will "B, A",
    // because both leave the counter at the same value.
    if (visited_[done]) return false;
    visited_[done] = true;
    bool complete = true;
    for (size_t i = 0; i < ops_.size(); ++i) complete &= !mandatory(i) || (done >> i & 1) != 0;
    if (complete) return true;
    for (size_t i = 0; i < ops_.size(); ++i) {
      if ((done >> i & 1) != 0) continue;
      bool enabled = true;
      for (size_t j = 0; j < ops_.size(); ++j) {
        enabled &= j == i || (done >> j & 1) != 0 || !precedes(j, i);
      }
      int64_t after = 0;
      if (enabled && apply(i, value, &after) && visit(done | size_t{1} << i, after)) return true;
    }
    return false;
  }

  std::vector<Operation> ops_;
  const CheckOptions& options_;
  std::vector<bool> visited_;
};

// The parameters from which a random history is generated.
struct HistoryParams {
  std::vector<int64_t> deltas;
  int64_t unanswered_percent = 0;
  int64_t get_percent = 0;
  // Selects how the counter is bounded in the generated history:
  // - 0: not at all.
  // - 1: on one side.
  // - 2: on both sides.
  // - 3: differently for each increment.
  int64_t bounds = 0;
  int64_t lower = kMin;
  int64_t upper = kMax;
  int64_t time_max = 0;
  int64_t width_max = 0;
  int64_t op_count = 0;
  int64_t name_count = 1;
};

int64_t clamped(Wide value) { return static_cast<int64_t>(std::clamp<Wide>(value, kMin, kMax)); }

int64_t draw_initial(TestRandom& random) {
  switch (random.between(0, 9)) {
    case 0: return kMax - random.between(0, 12);
    case 1: return kMin + random.between(0, 12);
    case 2: return random.between(-5, 5);
    default: return 0;
  }
}

std::vector<int64_t> draw_deltas(TestRandom& random) {
  static const std::vector<std::vector<int64_t>> kDomains = {
      {1},       {1, 10, 100}, {1, 2, 4}, {1, 3, 9},          {2, 3}, {1, 2, 3, 4, 5},
      {3, 5, 7}, {1, 2},       {2, 6},    {kMax, kMax - 1, 1}};
  const size_t last = kDomains.size() - (random.chance(5) ? 1 : 2);
  std::vector<int64_t> deltas =
      kDomains[static_cast<size_t>(random.between(0, static_cast<int64_t>(last)))];
  // Choose at random whether the deltas are positive or negative:
  // - In half of the cases (`signs` is 0 or 1), all are positive.
  // - If `signs` is 2, all are negative.
  // - If `signs` is 3, both kinds occur.
  const int64_t signs = random.between(0, 3);
  if (signs == 2) {
    for (int64_t& delta : deltas) delta = -delta;
  }
  if (signs == 3) {
    const size_t count = deltas.size();
    for (size_t i = 0; i < count; ++i) deltas.push_back(-deltas[i]);
  }
  if (random.chance(15)) deltas.push_back(0);
  return deltas;
}

// Chooses the settings for a random history that imitates the simulator's clients.
HistoryParams draw_simulator_like_params(TestRandom& random) {
  // In each list, every amount divides the next.
  static const std::vector<std::vector<int64_t>> kChains = {{1, 10, 100}, {1, 2, 4}, {1, 3, 9},
                                                            {1, 10},      {2, 4, 8}, {5}};
  HistoryParams params;
  params.deltas =
      kChains[static_cast<size_t>(random.between(0, static_cast<int64_t>(kChains.size()) - 1))];
  // In 40 % of the histories, negate all deltas, so that the counter only counts down.
  if (random.chance(40)) {
    for (int64_t& delta : params.deltas) delta = -delta;
  }
  params.unanswered_percent = random.between(2, 7) * 10;
  params.get_percent = random.between(0, 2) * 10;
  params.bounds = 1;  // all increments set the same limit on the counter
  return params;
}

HistoryParams draw_history_params(TestRandom& random, int64_t initial, bool like_simulator) {
  HistoryParams params;
  if (like_simulator) {
    params = draw_simulator_like_params(random);
  } else {
    params.deltas = draw_deltas(random);
    params.unanswered_percent = random.between(0, 2) * 25;
    params.get_percent = random.between(0, 2) * 20;
    params.bounds = std::max<int64_t>(0, random.between(-2, 3));
  }
  int64_t largest = 0;
  for (int64_t delta : params.deltas) largest = std::max(largest, delta < 0 ? -(delta + 1) : delta);
  const int64_t reach = largest > 50 ? 150 : 4 + random.between(0, 3 * largest);
  const bool down = params.deltas[0] < 0;
  if (params.bounds == 2 || (params.bounds == 1 && !down)) {
    params.upper = clamped(Wide{initial} + random.between(-1, reach));
  }
  if (params.bounds == 2 || (params.bounds == 1 && down)) {
    params.lower = clamped(Wide{initial} - random.between(-1, reach));
  }
  params.time_max = random.between(2, 24);
  params.width_max = random.between(0, 10);
  params.op_count = random.between(1, random.chance(10) ? 11 : 9);
  params.name_count = random.chance(15) ? 2 : 1;
  return params;
}

Operation draw_operation(TestRandom& random, const HistoryParams& params, int64_t initial) {
  Operation op;
  op.counter.push_back(random.between(0, params.name_count - 1) == 0 ? 'a' : 'b');
  if (random.chance(params.get_percent)) {
    op.kind = Kind::kGet;
  } else {
    op.delta = params.deltas[static_cast<size_t>(
        random.between(0, static_cast<int64_t>(params.deltas.size()) - 1))];
    int64_t lower = params.lower;
    int64_t upper = params.upper;
    if (params.bounds == 3 && random.chance(60)) {
      if (random.chance(60)) lower = clamped(Wide{initial} + random.between(-8, 3));
      if (random.chance(60)) upper = clamped(Wide{initial} + random.between(-3, 8));
    }
    if (lower != kMin) op.lower = lower;
    if (upper != kMax) op.upper = upper;
  }
  op.status = random.chance(params.unanswered_percent) ? Status::kUnknown : Status::kOk;
  if (random.chance(3)) op.status = Status::kFailed;
  return op;
}

// Executes `op` on a counter whose current value is `value`, and updates `value`. Records in `op`
// the answer that the client would get.
void execute(TestRandom& random, Operation& op, int64_t& value) {
  const Wide sum = Wide{value} + op.delta;
  const bool admitted = sum >= op.lower.value_or(kMin) && sum <= op.upper.value_or(kMax);
  if (op.status == Status::kFailed) return;
  if (op.status == Status::kUnknown) {
    if (op.kind == Kind::kAdd && admitted && random.chance(60)) value = static_cast<int64_t>(sum);
    return;
  }
  if (op.kind == Kind::kAdd && !admitted) {
    op.status = Status::kRejected;
    return;
  }
  if (op.kind == Kind::kAdd) value = static_cast<int64_t>(sum);
  op.value = value;
}

// Changes one randomly chosen operation. Afterwards, the history may or may not be linearizable.
void mutate(TestRandom& random, History& history, const HistoryParams& params) {
  Operation& op =
      history[static_cast<size_t>(random.between(0, static_cast<int64_t>(history.size()) - 1))];
  const int64_t step = params.deltas[static_cast<size_t>(
      random.between(0, static_cast<int64_t>(params.deltas.size()) - 1))];
  switch (random.between(0, 6)) {
    case 0: op.value = clamped(Wide{op.value} + step); break;
    case 1: op.value = clamped(Wide{op.value} - step); break;
    case 2: op.delta = op.kind == Kind::kAdd ? step : 0; break;
    case 3: op.invoke_ns = std::max<int64_t>(op.invoke_ns, op.return_ns.value_or(0)); break;
    case 4:
      if (op.return_ns) op.return_ns = op.invoke_ns;
      break;
    case 5:
      if (op.status == Status::kOk && op.kind == Kind::kAdd) op.status = Status::kRejected;
      break;
    default:
      if (op.status == Status::kUnknown && op.return_ns) op.status = Status::kOk;
      break;
  }
}

}  // namespace

bool oracle_accepts(const History& history, const CheckOptions& options) {
  std::map<std::string, std::vector<Operation>> by_counter;
  for (const Operation& op : history) {
    if (op.status != Status::kFailed) by_counter[op.counter].push_back(op);
  }
  for (auto& [name, ops] : by_counter) {
    if (!CounterOracle(std::move(ops), options).accepts()) return false;
  }
  return true;
}

namespace {

// Generates a linearizable history. It executes random operations one after the other, and gives
// each an invocation time somewhat before its execution and a return time somewhat after it.
void generate_history(TestRandom& random, const HistoryParams& params, TestCase& result) {
  std::vector<int64_t> points;
  for (int64_t i = 0; i < params.op_count; ++i) {
    points.push_back(random.between(0, params.time_max));
  }
  std::sort(points.begin(), points.end());
  int64_t values[2] = {result.options.initial, result.options.initial};
  for (int64_t i = 0; i < params.op_count; ++i) {
    Operation op = draw_operation(random, params, result.options.initial);
    op.client = static_cast<uint64_t>(i) + 1;
    op.sequence = 1;
    execute(random, op, values[op.counter[0] == 'a' ? 0 : 1]);
    const int64_t point = points[static_cast<size_t>(i)];
    op.invoke_ns = point - random.between(0, params.width_max);
    op.return_ns = point + random.between(0, params.width_max);
    if (op.status == Status::kUnknown && random.chance(70)) op.return_ns.reset();
    result.history.push_back(op);
  }
}

// Shuffles the operations, because the verdict must not depend on the order of the lines in a
// history.
void shuffle(TestRandom& random, History& history) {
  for (size_t i = history.size(); i > 1; --i) {
    std::swap(history[i - 1],
              history[static_cast<size_t>(random.between(0, static_cast<int64_t>(i) - 1))]);
  }
}

}  // namespace

TestCase make_small_case(uint64_t seed) {
  TestRandom random(seed);
  TestCase result;
  result.options.initial = draw_initial(random);
  if (random.chance(10)) result.options.max_clock_error_ns = random.between(1, 3);
  // Sometimes let the checker try only one or two orderings at a time, so that it hits dead ends
  // and we test its backtracking.
  if (random.chance(50)) result.options.beam_width = static_cast<size_t>(random.between(1, 2));
  const HistoryParams params =
      draw_history_params(random, result.options.initial, random.chance(30));
  generate_history(random, params, result);
  if (random.chance(75)) {
    for (int64_t i = random.between(1, 3); i > 0; --i) mutate(random, result.history, params);
  }
  shuffle(random, result.history);
  return result;
}

TestCase make_long_case(uint64_t seed, int64_t op_count, bool like_simulator) {
  TestRandom random(seed);
  TestCase result;
  if (random.chance(30)) result.options.beam_width = static_cast<size_t>(random.between(1, 3));
  HistoryParams params = draw_history_params(random, 0, like_simulator);
  const int64_t bound = op_count * random.between(1, 60);
  if (params.upper != kMax) params.upper = bound;
  if (params.lower != kMin) params.lower = -bound;
  params.unanswered_percent = std::min<int64_t>(params.unanswered_percent, 30);
  params.op_count = op_count;
  params.time_max = op_count * random.between(1, 10);
  params.width_max = random.between(0, 40);
  generate_history(random, params, result);
  shuffle(random, result.history);
  return result;
}

std::string to_text(const History& history, const CheckOptions& options) {
  std::string out =
      fmt::format("initial {} clock error {}\n", options.initial, options.max_clock_error_ns);
  for (const Operation& op : history) {
    const char* kStatus[] = {"ok", "unknown", "rejected", "failed"};
    out += fmt::format(
        "  {} client {} {} {:+} {} value {} [{}, {}] bounds {}..{}\n", op.counter, op.client,
        op.kind == Kind::kGet ? "get" : "add", op.delta, kStatus[static_cast<size_t>(op.status)],
        op.value, op.invoke_ns, op.return_ns ? fmt::format("{}", *op.return_ns) : "-",
        op.lower ? fmt::format("{}", *op.lower) : "", op.upper ? fmt::format("{}", *op.upper) : "");
  }
  return out;
}

}  // namespace tally::sim
