// The record of a sweep, which is a series of many random runs, and its reader.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "sim/explain/properties.h"
#include "sim/world/run.h"

namespace tally::sim {

// A simulated run whose verdict is not "ok". It was found by a sweep, which runs many seeds.
struct FailedRun {
  uint64_t seed = 0;
  uint64_t event_count = 0;
  RunResult::Verdict verdict = RunResult::Verdict::kViolation;
  // The kind of failure, such as "election safety: two leaders in one term" or "undecided". The
  // report groups runs by this text.
  std::string kind;
  std::string short_kind;  // the same for Violation::short_clause, or ""
  FailureText message;     // what has happened; only a headline if it comes from a file
  std::string replay;      // the command that repeats the run
  std::string origin;      // the path of the results that have this run; may be empty
  // The sweep has ended while it confirmed this violation. Saved results have only the message.
  bool is_cut_short = false;
};

// What has led to one kind of violation.
struct FailureStory {
  uint64_t seed = 0;
  std::string text;
  std::string explain;  // the command that repeats the shrunken run; empty if there is none
};

// What an oracle has found in some runs. Of two states, the later in this list counts.
enum class CheckerState : uint8_t {
  kNeverExercised,
  kInconclusive,  // it has found nothing, but none of its runs has passed
  kPassed,
  kKnown,
  kFailed,
};
inline constexpr std::string_view kCheckerStates[] = {"never exercised", "inconclusive", "passed",
                                                      "known", "failed"};

// What one or several sweeps have found.
struct SweepRecord {
  using Verdict = RunResult::Verdict;
  // Describes one sweep, that is, one series of simulated runs: its command-line flags, and the
  // first and last random seed.
  struct Part {
    std::string flags;
    std::string folder = {};  // in which the sweep has run; empty if its release does not say
    uint64_t first_seed = 0;
    uint64_t last_seed = 0;
    std::string file;
    // For shard 3/8, these are 3 and 8, and the seeds of all eight. Otherwise they are 0.
    uint64_t shard = 0;
    uint64_t shard_count = 0;
    uint64_t whole_first_seed = 0;
    uint64_t whole_last_seed = 0;

    // Reads a text such as "3/8". Returns false if it names no shard.
    bool read_shard(const std::string& text);
  };
  std::vector<Part> parts;
  // A run in which several tests fail is listed for each.
  std::vector<FailedRun> failures;
  std::set<std::string> fail_without_faults;    // tests, as in FailedRun::kind
  std::map<std::string, FailureStory> stories;  // by FailedRun::kind
  bool is_interrupted = false;
  // The number of runs, and of those with each verdict.
  uint64_t seed_count = 0;
  std::map<Verdict, uint64_t> verdicts;
  // The violations that each text of Subject::known_failures has set aside. They count nowhere
  // else.
  std::map<std::string, uint64_t> known;
  Work work;
  std::set<std::string> shortfalls;  // why parts that were read from files are no success
  uint64_t event_count = 0;
  uint64_t cpu_ns = 0;
  uint64_t wall_ns = 0;  // of the slowest part
  // The runs of the Raft level that a default sweep has added to its seeds, and their share of
  // cpu_ns.
  uint64_t raft_run_count = 0;
  uint64_t raft_cpu_ns = 0;
  uint64_t answer_count = 0;
  uint64_t judged_answer_count = 0;
  // The longest time without service of any run, and the first seed that has had it.
  uint64_t outage_ns = 0;
  uint64_t outage_seed = 0;
  // Maps the name of each kind of event or fault to how often it occurred in all runs together.
  // Kinds that never occurred are included, with the count 0.
  std::map<std::string, uint64_t> seen;
  // For each pair of fault kinds, such as "crash+partition", the number of runs in which both were
  // active at the same time.
  std::map<std::string, uint64_t> coincided;
  std::map<std::string, uint64_t> excused;  // by reason
  std::map<std::string, uint64_t> remarks;
  std::set<std::string> required;  // the names in `seen` that some run must reach
  Properties properties;
  // Of the run without faults: the nodes that talk to no other, and the system calls refused.
  std::set<std::string> isolated_nodes;
  std::set<std::string> refused_calls;
  std::map<std::string, CheckerState> checkers;  // the oracles that apply, by name

  void add_outage(uint64_t length_ns, uint64_t seed);
  void raise_checker(std::string_view name, CheckerState state);
  Json checkers_json() const;
  void add_activity(const std::vector<NodeActivity>& nodes);
  uint64_t count(Verdict verdict) const {
    return verdicts.contains(verdict) ? verdicts.at(verdict) : 0;
  }
  uint64_t known_count() const;
  uint64_t failed_count() const {
    return seed_count - std::min(seed_count, count(Verdict::kOk) + known_count());
  }
  // The sum of all these counts. In a file, it may differ from `seed_count`.
  uint64_t verdict_count() const;
};

inline constexpr std::string_view kNoSeedFinished = "no seed has finished";

// The keys of the counts in the JSON of a summary.
inline constexpr std::pair<RunResult::Verdict, std::string_view> kVerdictKeys[] = {
    {RunResult::Verdict::kOk, "ok"},
    {RunResult::Verdict::kViolation, "violations"},
    {RunResult::Verdict::kVacuous, "vacuous"},
    {RunResult::Verdict::kUndecided, "undecided"},
    {RunResult::Verdict::kUnsupported, "unsupported"}};

// The failed runs that have one FailedRun::kind, the shortest first.
using FailureKind = std::vector<const FailedRun*>;
// True for a test that is broken, and not flaky.
inline bool always_fails(const SweepRecord& record, const FailureKind& runs) {
  return record.fail_without_faults.contains(runs.front()->kind) &&
         runs.size() == record.seed_count;
}
// The most frequent kind comes first, but tests that always fail come last. The pointers lead into
// `record`.
std::vector<FailureKind> kinds_of(const SweepRecord& record);
inline bool is_violation(const FailureKind& runs) {
  return runs.front()->verdict == RunResult::Verdict::kViolation;
}

// Adds the output of one or more `tallysim sweep --json` commands to `record`. Returns an empty
// string on success, and otherwise an error message that uses `name` as the file's name.
std::string read_sweep(std::string_view text, std::string_view name, SweepRecord& record);

}  // namespace tally::sim
