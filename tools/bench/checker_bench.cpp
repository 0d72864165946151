// checker_bench: measures how fast the history checker judges generated histories, and which
// histories it leaves undecided. All times are CPU time on one core. They do not include parsing,
// unless the output says so.
//
// A family is a kind of generated histories. In all histories of a family, the increments add the
// same kind of numbers (for example only 1, 10 and 100). The number of clients and the share of
// unknown outcomes are also the same.
//
//   checker_bench                 runs --table, --growth and --limits, one after the other
//   checker_bench --table         prints Markdown tables of times in milliseconds, first for
//                                 linearizable histories and then for broken ones. Each table has a
//                                 row for each family of histories, and a column for each number of
//                                 clients and share of unknown outcomes.
//   checker_bench --growth        prints the times for histories of 10,000 to 1,000,000 operations
//   checker_bench --limits        judges the histories that have a time limit; exits with 1 if one
//                                 of them takes longer
//   checker_bench --only TEXT     prints a line for each family whose name begins with TEXT
//   checker_bench --write TEXT    prints the history of the first such family, with one operation
//                                 per line
//
// These options apply to everything except --limits. Their defaults are in parentheses:
//
//   --clients N       only families with N clients
//   --per-mille N     only families in which N of 1000 increments have an unknown outcome
//   --op-count N      the number of operations in each history (10000)
//   --names N         the number of counters in each history (1)
//   --seed N          the seed of the generator (1)
//   --budget N        the number of search states that each history may take (1000000)
//
// The generator executes the operations of a history one after the other, each at a random point
// between its invocation and its return. The history is therefore linearizable by construction.
// Families whose names end in `+dup` are then broken in one place: one increment takes effect
// twice.
#include <fmt/format.h>
#include <malloc.h>

#include <algorithm>
#include <cstdlib>
#include <ctime>
#include <limits>
#include <new>
#include <string>
#include <utility>
#include <vector>

#include "core/draw.h"
#include "sim/checker/checker.h"
#include "sim/checker/formats/history_reader.h"

namespace {

size_t live_bytes = 0;
size_t peak_bytes = 0;

void* counted_alloc(size_t size) {
  void* memory = std::malloc(size == 0 ? 1 : size);
  if (memory == nullptr) std::abort();
  live_bytes += malloc_usable_size(memory);
  peak_bytes = std::max(peak_bytes, live_bytes);
  return memory;
}

void counted_free(void* memory) {
  if (memory != nullptr) live_bytes -= malloc_usable_size(memory);
  std::free(memory);
}

}  // namespace

// Replace the global allocation functions with versions that count the allocated bytes, to measure
// how much memory the checker uses.
void* operator new(size_t size) { return counted_alloc(size); }
void* operator new[](size_t size) { return counted_alloc(size); }
void operator delete(void* memory) noexcept { counted_free(memory); }
void operator delete[](void* memory) noexcept { counted_free(memory); }
void operator delete(void* memory, size_t) noexcept { counted_free(memory); }
void operator delete[](void* memory, size_t) noexcept { counted_free(memory); }

namespace tally::sim {
namespace {

using Verdict = CheckResult::Verdict;

// A small random number generator (SplitMix64). It is deterministic: the same seed gives the same
// histories on every computer.
class BenchRandom {
 public:
  explicit BenchRandom(uint64_t seed) : state_(seed) {}

  uint64_t next() { return draw(std::exchange(state_, state_ + 0x9E3779B97F4A7C15U), 0); }
  int64_t below(int64_t count) {
    return static_cast<int64_t>(next() % static_cast<uint64_t>(count));
  }
  bool chance_per_mille(int64_t share) { return below(1000) < share; }

 private:
  uint64_t state_;
};

// The settings for generating one kind of test history (a list of client operations) for the
// linearizability checker.
struct Family {
  std::string name;
  // Each increment adds one of these values, chosen with equal probability. If the list is empty,
  // each increment adds a random number from 1 to `delta_max`.
  std::vector<int64_t> deltas;
  int64_t delta_max = 0;
  bool mixed_signs = false;
  int64_t client_count = 20;
  // The number of increments with an unknown outcome, out of every 1000 increments.
  int64_t unknown_per_mille = 0;
  int64_t get_per_mille = 200;
  // The upper bound of each counter, as a percentage of the sum of all its increments. An increment
  // that would exceed the bound is rejected. 0 means no bound.
  int64_t upper_share_percent = 0;
  int64_t name_count = 1;
  // If true, the generator applies one increment twice. The history is then not linearizable, and
  // the checker should detect this.
  bool broken = false;
  size_t op_count = 0;  // number of operations in the history; 0: use --op-count
};

// The time at which an operation takes effect, between its invocation and its return.
struct LinearizationPoint {
  int64_t time;
  uint32_t index;
};

int64_t draw_delta(BenchRandom& random, const Family& family) {
  int64_t delta = family.deltas.empty() ? 1 + random.below(family.delta_max)
                                        : family.deltas[static_cast<size_t>(random.below(
                                              static_cast<int64_t>(family.deltas.size())))];
  if (family.mixed_signs && random.below(2) == 0) delta = -delta;
  return delta;
}

// Generates a random history in which each client executes one operation at a time.
History make_history(const Family& family, size_t op_count, uint64_t seed) {
  BenchRandom random(seed);
  History history;
  history.reserve(op_count);
  std::vector<LinearizationPoint> points;
  points.reserve(op_count);
  struct Lane {
    int64_t free_at;
    uint64_t client;
    uint64_t sequence;
  };
  std::vector<Lane> lanes;
  uint64_t next_client = 1;
  for (int64_t c = 0; c < family.client_count; ++c) {
    lanes.push_back({random.below(1000), next_client++, 1});
  }
  int64_t delta_sum = 0;
  for (size_t i = 0; i < op_count; ++i) {
    Lane& lane = lanes[i % lanes.size()];
    Operation op;
    op.client = lane.client;
    op.sequence = lane.sequence++;
    op.counter = family.name_count == 1
                     ? std::string("hits")
                     : fmt::format("counter-{}", random.below(family.name_count));
    if (random.chance_per_mille(family.get_per_mille)) {
      op.kind = Operation::Kind::kGet;
    } else {
      op.delta = draw_delta(random, family);
      delta_sum += op.delta;
    }
    op.invoke_ns = lane.free_at + random.below(200);
    int64_t point = op.invoke_ns + 1 + random.below(1000);
    const int64_t ret = point + 1 + random.below(1000);
    lane.free_at = ret + 1;
    if (op.kind == Operation::Kind::kAdd && random.chance_per_mille(family.unknown_per_mille)) {
      op.status = Operation::Status::kUnknown;
      // Continue under a new client id. The old client's increment may still be running, and a
      // client may run only one operation at a time.
      lane.client = next_client++;
      lane.sequence = 1;
      // Such an increment is sometimes applied much later.
      if (random.below(4) == 0) point += random.below(20'000);
    } else {
      op.return_ns = ret;
    }
    points.push_back({point, static_cast<uint32_t>(i)});
    history.push_back(std::move(op));
  }
  std::sort(points.begin(), points.end(),
            [](const LinearizationPoint& a, const LinearizationPoint& b) {
              return a.time != b.time ? a.time < b.time : a.index < b.index;
            });
  std::vector<std::pair<std::string, int64_t>> values;
  for (const LinearizationPoint& point : points) {
    Operation& op = history[point.index];
    auto it = std::find_if(values.begin(), values.end(),
                           [&](const auto& entry) { return entry.first == op.counter; });
    if (it == values.end()) it = values.insert(values.end(), {op.counter, 0});
    int64_t& value = it->second;
    if (op.kind == Operation::Kind::kAdd && family.upper_share_percent > 0) {
      op.upper = delta_sum / family.name_count * family.upper_share_percent / 100;
    }
    const bool admitted = !op.upper || value + op.delta <= *op.upper;
    if (op.status == Operation::Status::kUnknown) {
      // The client got no answer for this increment. In a real system, it may or may not have been
      // applied. So apply it with a probability of 50%.
      if (admitted && random.below(2) == 0) value += op.delta;
      continue;
    }
    if (!admitted) {
      op.status = Operation::Status::kRejected;
      op.reject_reason = Operation::RejectReason::kBounds;
      continue;
    }
    value += op.delta;
    op.value = value;
  }
  if (family.broken) {
    // Simulate a bug that applies one increment twice: add its delta to all later answers for the
    // same counter.
    const uint32_t middle = points[points.size() / 2].index;
    const std::string& counter = history[middle].counter;
    const int64_t shift = history[middle].delta == 0 ? 1 : history[middle].delta;
    for (size_t i = points.size() / 2 + 1; i < points.size(); ++i) {
      Operation& op = history[points[i].index];
      if (op.counter == counter && op.status == Operation::Status::kOk) op.value += shift;
    }
  }
  // Sort the operations by the time of their return, which is the order in which a load generator
  // would record them.
  std::sort(history.begin(), history.end(), [](const Operation& a, const Operation& b) {
    const int64_t x = a.return_ns.value_or(a.invoke_ns);
    const int64_t y = b.return_ns.value_or(b.invoke_ns);
    if (x != y) return x < y;
    return a.client != b.client ? a.client < b.client : a.sequence < b.sequence;
  });
  return history;
}

struct Measured {
  CheckResult result;
  double ms = 0;
  double megabytes = 0;  // the peak memory usage of the checker
};

// Checks the history `runs` times, and returns the fastest result.
Measured measure(const History& history, uint64_t budget, int runs) {
  Measured best;
  best.ms = std::numeric_limits<double>::max();
  for (int run = 0; run < runs; ++run) {
    best.result = {};
    const size_t live_before = live_bytes;
    peak_bytes = live_bytes;
    const std::clock_t start = std::clock();
    CheckResult result = check_history(history, {.budget = budget});
    const std::clock_t took = std::clock() - start;
    best.ms = std::min(best.ms, 1000.0 * static_cast<double>(took) / CLOCKS_PER_SEC);
    best.megabytes = static_cast<double>(peak_bytes - live_before) / 1e6;
    best.result = std::move(result);
  }
  return best;
}

const char* name_of(Verdict verdict) {
  switch (verdict) {
    case Verdict::kOk: return "ok";
    case Verdict::kViolation: return "violation";
    case Verdict::kUnknown: return "UNKNOWN";
  }
  return "?";
}

struct BenchOptions {
  size_t op_count = 10'000;
  uint64_t seed = 1;
  uint64_t budget = 1'000'000;
  // Run only the benchmarks that have this many clients. The value 0 turns this filter off.
  int64_t client_count = 0;
  // If not -1, run only the benchmarks with this rate of unanswered increments. The rate is per
  // thousand, so 50 means 5%.
  int64_t per_mille = -1;
  int64_t name_count = 1;
  std::string only;  // only families whose names begin with this text
};

void print_header() {
  fmt::print("{:<34} {:>8} {:>7} {:>5} {:>9} {:>9} {:>8} {:>11} {:>6}\n", "family", "ops",
             "clients", "amb", "verdict", "ms", "MB", "states", "used");
}

void print_line(const Family& family, size_t op_count, const Measured& measured) {
  fmt::print("{:<34} {:>8} {:>7} {:>4}% {:>9} {:>9.1f} {:>8.1f} {:>11} {:>6}\n", family.name,
             op_count, family.client_count, static_cast<double>(family.unknown_per_mille) / 10,
             name_of(measured.result.verdict), measured.ms, measured.megabytes,
             measured.result.states_visited, measured.result.unknown_used_count);
  std::fflush(stdout);
}

constexpr int64_t kClientCounts[] = {5, 20, 100};
constexpr int64_t kPerMilles[] = {0, 10, 50};

// Returns the workloads to benchmark, such as "increments of 1 to 10". If `broken` is true, each
// workload deliberately applies one increment twice.
std::vector<Family> base_families(bool broken) {
  const std::vector<int64_t> chain = {1, 10, 100};
  std::vector<Family> families = {
      {.name = "up 1,10,100", .deltas = chain},
      {.name = "up 1,10,100 bounded", .deltas = chain, .upper_share_percent = 50},
      {.name = "up 1..10", .deltas = {}, .delta_max = 10},
      {.name = "up 1..10^6", .deltas = {}, .delta_max = 1'000'000},
      {.name = "both 1", .deltas = {1}, .mixed_signs = true},
      {.name = "both 1,10,100", .deltas = chain, .mixed_signs = true},
      {.name = "both 1..10", .deltas = {}, .delta_max = 10, .mixed_signs = true},
      {.name = "both 1..1000", .deltas = {}, .delta_max = 1000, .mixed_signs = true},
  };
  for (Family& family : families) {
    family.broken = broken;
    if (broken) family.name += " +dup";
  }
  return families;
}

// Returns the benchmark cases that `options` selects. The cases differ in the kind of increments,
// the number of clients, and how many increments have an unknown outcome.
std::vector<Family> selected(const BenchOptions& options) {
  std::vector<Family> families;
  for (const bool broken : {false, true}) {
    for (Family family : base_families(broken)) {
      if (family.name.rfind(options.only, 0) != 0) continue;
      for (int64_t client_count : kClientCounts) {
        if (options.client_count > 0 && client_count != options.client_count) continue;
        for (int64_t per_mille : kPerMilles) {
          if (options.per_mille >= 0 && per_mille != options.per_mille) continue;
          family.client_count = client_count;
          family.unknown_per_mille = per_mille;
          family.name_count = options.name_count;
          families.push_back(family);
        }
      }
    }
  }
  return families;
}

void print_families(const BenchOptions& options) {
  print_header();
  for (const Family& family : selected(options)) {
    const History history = make_history(family, options.op_count, options.seed);
    print_line(family, options.op_count, measure(history, options.budget, 1));
  }
}

int write_history(const BenchOptions& options) {
  const std::vector<Family> families = selected(options);
  if (families.empty()) {
    fmt::print(stderr, "checker_bench: no family's name begins with \"{}\"\n", options.only);
    return 2;
  }
  std::string text;
  for (const Operation& op : make_history(families[0], options.op_count, options.seed)) {
    write_history_line(op, text);
  }
  return std::fwrite(text.data(), 1, text.size(), stdout) == text.size() ? 0 : 3;
}

// Returns the text of a table cell: the time in milliseconds, or "unknown" if the checker could not
// decide.
std::string cell(const Measured& measured, Verdict expected) {
  const Verdict verdict = measured.result.verdict;
  if (verdict == Verdict::kUnknown) return "unknown";
  // Some histories contain a deliberate error. Operations with unknown outcomes can hide that error
  // from the checker. In that case, print "masked" after the time.
  return fmt::format("{:.1f}{}", measured.ms, verdict == expected ? "" : " masked");
}

// Prints a table of the checker's running times, with one row for each kind of history.
void print_table(const BenchOptions& options, bool broken) {
  std::string head = broken ? "| deltas, one applied twice |" : "| deltas |";
  std::string rule = "|---|";
  for (int64_t client_count : kClientCounts) {
    for (int64_t per_mille : kPerMilles) {
      // A column heading such as "20 clients, 5%" means that 5% of the increments get no answer.
      head += fmt::format(" {} clients, {}% |", client_count, per_mille / 10);
      rule += "---:|";
    }
  }
  fmt::print("{}\n{}\n", head, rule);
  for (Family family : base_families(broken)) {
    fmt::print("| {} |", family.name);
    for (int64_t client_count : kClientCounts) {
      for (int64_t per_mille : kPerMilles) {
        family.client_count = client_count;
        family.unknown_per_mille = per_mille;
        const History history = make_history(family, options.op_count, options.seed);
        const Measured measured = measure(history, options.budget, 1);
        fmt::print(" {} |", cell(measured, broken ? Verdict::kViolation : Verdict::kOk));
        std::fflush(stdout);
      }
    }
    fmt::print("\n");
  }
  fmt::print("\n");
}

// Prints a table of how long the checker takes for 10,000, 100,000 and 1,000,000 operations. Uses
// only inputs that are easy enough for the checker to finish.
void print_growth(const BenchOptions& options) {
  const size_t op_counts[] = {10'000, 100'000, 1'000'000};
  fmt::print("| deltas | clients | unknown |");
  for (size_t op_count : op_counts) fmt::print(" {} operations |", op_count);
  fmt::print("\n|---|---:|---:|---:|---:|---:|\n");
  for (Family family : base_families(false)) {
    family.client_count = family.mixed_signs ? 20 : 100;
    family.unknown_per_mille = family.mixed_signs ? 0 : 50;
    fmt::print("| {} | {} | {}% |", family.name, family.client_count,
               family.unknown_per_mille / 10);
    for (size_t op_count : op_counts) {
      const History history = make_history(family, op_count, options.seed);
      const uint64_t budget = options.budget * (op_count / op_counts[0]);
      fmt::print(" {} |", cell(measure(history, budget, op_count > 100'000 ? 2 : 5), Verdict::kOk));
      std::fflush(stdout);
    }
    fmt::print("\n");
  }
  fmt::print("\n");
}

// Returns true if a history can be parsed and validated at a rate of at least a million operations
// per second.
bool check_parse_speed() {
  constexpr double kLinesPerSecondMin = 1e6;
  const Family family{.name = "", .deltas = {1, 10, 100}, .unknown_per_mille = 10};
  const size_t line_count = 1'000'000;
  std::string text;
  for (const Operation& op : make_history(family, line_count, 1)) write_history_line(op, text);
  double best_ms = std::numeric_limits<double>::max();
  for (int run = 0; run < 5; ++run) {
    History history;
    std::string error;
    const std::clock_t start = std::clock();
    if (!parse_history(text, "generated", history, error)) std::abort();
    if (!validate_history(history).empty()) std::abort();
    const std::clock_t took = std::clock() - start;
    best_ms = std::min(best_ms, 1000.0 * static_cast<double>(took) / CLOCKS_PER_SEC);
  }
  const double lines_per_second = 1000.0 * static_cast<double>(line_count) / best_ms;
  fmt::print("parsed and validated {} lines of {:.0f} MB in {:.0f} ms: {:.0f} lines a second\n",
             line_count, static_cast<double>(text.size()) / 1e6, best_ms, lines_per_second);
  if (lines_per_second >= kLinesPerSecondMin) return true;
  fmt::print("  missed: {:.0f} lines a second\n", kLinesPerSecondMin);
  return false;
}

// Tests whether the checker stays within its limits for time and memory on a fixed set of
// histories. Returns the exit code: 0 if it does, and otherwise 1.
int check_limits() {
  struct Limit {
    Family family;
    size_t op_count;
    double ms;
    double megabytes;
  };
  const Limit limits[] = {
      {{.name = "up 1,10,100",
        .deltas = {1, 10, 100},
        .client_count = 100,
        .unknown_per_mille = 50},
       1'000'000,
       300,
       150},
      {{.name = "both 1..1000",
        .deltas = {},
        .delta_max = 1000,
        .mixed_signs = true,
        .client_count = 20},
       1'000'000,
       1000,
       1e9},
      {{.name = "both 1..10",
        .deltas = {},
        .delta_max = 10,
        .mixed_signs = true,
        .client_count = 20},
       1'000'000,
       1000,
       1e9},
      {{.name = "both 1..10",
        .deltas = {},
        .delta_max = 10,
        .mixed_signs = true,
        .client_count = 20,
        .unknown_per_mille = 10},
       10'000,
       500,
       1e9},
      {{.name = "up, 8 names, bounded",
        .deltas = {1, 10, 100},
        .client_count = 20,
        .unknown_per_mille = 20,
        .upper_share_percent = 50,
        .name_count = 8},
       1000,
       0.5,
       1e9},
      {{.name = "both, 8 names",
        .deltas = {1, 10, 100},
        .mixed_signs = true,
        .client_count = 20,
        .unknown_per_mille = 0,
        .name_count = 8},
       1000,
       0.5,
       1e9},
  };
  print_header();
  int missed_count = 0;
  for (const Limit& limit : limits) {
    const History history = make_history(limit.family, limit.op_count, 1);
    const Measured measured = measure(history, CheckOptions{}.budget, 5);
    print_line(limit.family, limit.op_count, measured);
    const bool met = measured.result.verdict == Verdict::kOk && measured.ms <= limit.ms &&
                     measured.megabytes <= limit.megabytes;
    if (!met) {
      ++missed_count;
      fmt::print("  missed: {} ms, {} MB, {}\n", limit.ms, limit.megabytes, measured.result.reason);
    }
  }
  missed_count += !check_parse_speed();
  return missed_count == 0 ? 0 : 1;
}

int run(int argc, char** argv) {
  BenchOptions options;
  std::string part;
  for (int i = 1; i < argc; ++i) {
    const std::string flag = argv[i];
    const char* value = i + 1 < argc ? argv[i + 1] : nullptr;
    auto number = [&] { return std::strtoll(value, nullptr, 10); };
    if (flag == "--limits" || flag == "--table" || flag == "--growth") {
      part = flag;
      continue;
    }
    ++i;
    if (value == nullptr) {
      part = "?";
    } else if (flag == "--only" || flag == "--write") {
      part = flag;
      options.only = value;
    } else if (flag == "--clients") {
      options.client_count = number();
    } else if (flag == "--per-mille") {
      options.per_mille = number();
    } else if (flag == "--op-count") {
      options.op_count = static_cast<size_t>(number());
    } else if (flag == "--names") {
      options.name_count = number();
    } else if (flag == "--seed") {
      options.seed = static_cast<uint64_t>(number());
    } else if (flag == "--budget") {
      options.budget = static_cast<uint64_t>(number());
    } else {
      part = "?";
    }
  }
  if (part == "?") {
    fmt::print(
        stderr,
        "usage: checker_bench [--table | --growth | --limits | --only TEXT | --write TEXT] "
        "[--clients N] [--per-mille N] [--op-count N] [--names N] [--seed N] [--budget N]\n");
    return 2;
  }
  if (part == "--write") return write_history(options);
  if (part == "--only") print_families(options);
  if (part.empty() || part == "--table") {
    print_table(options, false);
    print_table(options, true);
  }
  if (part.empty() || part == "--growth") print_growth(options);
  return part.empty() || part == "--limits" ? check_limits() : 0;
}

}  // namespace
}  // namespace tally::sim

int main(int argc, char** argv) { return tally::sim::run(argc, argv); }
