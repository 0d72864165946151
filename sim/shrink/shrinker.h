// Shrinker is the engine of shrink(). It holds the smallest failing run so far, simulates the
// candidates that a subject's steps propose, and never simulates one twice.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "sim/shrink/shrink.h"

namespace tally::sim {

class Shrinker {
 public:
  using Change = std::function<void(RunSpec&)>;

  Shrinker(RunSpec spec, const ShrinkHooks& hooks) : hooks_(hooks), best_(std::move(spec)) {}

  // See shrink(). When `steps` returns in time, no single part of best() can be removed.
  ShrinkResult run(const std::string& expected, const std::function<void()>& steps);

  // ---- For the steps

  // These two references stay valid, and show each accepted candidate.
  const RunSpec& best() const { return best_; }
  const RunResult& best_result() const { return best_result_; }
  bool is_out_of_time() const { return is_out_of_time_; }
  // Simulates best() again, for what it has drawn. Its faults then name the steps that they picked.
  RunRecord record_best();
  // Lets each fault at a step say no more about it than the failure needs.
  void loosen_steps();

  // Returns how `candidate` ends, or null if it is invalid or the time is up.
  const RunResult* result_of(const RunSpec& candidate) { return look_up(candidate_of(candidate)); }
  bool fails_alike(const RunResult& result) const;
  // Makes `candidate` the best run, and returns true, if it fails alike.
  bool accept(const RunSpec& candidate) { return keep_if_alike(candidate_of(candidate)); }
  bool accept_change(const Change& change);
  // Accepts the first change that works, and returns its position. Spare jobs already simulate the
  // next ones. Unless the time runs out, the result does not depend on their number.
  std::optional<size_t> accept_first(std::span<const Change> changes);

  // These two simulate runs as they are, with what no scenario can say, and keep nothing. They
  // return nullopt if the time is up.
  std::optional<RunResult> try_out(const RunSpec& spec);
  std::optional<int> count_failing_alike(std::span<const RunSpec> specs);

  std::optional<Cause> cause;               // for ShrinkResult
  std::string_view step = "the first run";  // for ShrinkHooks::progress
  // Changes how each candidate is simulated, but not the candidate.
  Change prepare = [](RunSpec&) {};
  std::function<void(const RunResult&)> on_simulated = [](const RunResult&) {};
  // If set, this comes after all other runs, and returns ShrinkResult::warning.
  std::function<std::string()> finish;

 private:
  using Key = std::pair<uint64_t, uint64_t>;

  struct Candidate {
    Key key;       // a hash of its description
    RunSpec spec;  // with the missing fields filled in
  };

  std::optional<Candidate> candidate_of(const RunSpec& spec) const;
  std::optional<Candidate> changed(const Change& change) const;
  std::vector<RunResult> simulate(const std::vector<RunSpec>& specs);
  bool notices_end_of_time();
  void name_steps(const RunRecord& record);
  void learn(std::span<const Candidate> candidates);
  const RunResult* look_up(const std::optional<Candidate>& candidate);
  bool keep_if_alike(std::optional<Candidate> candidate);
  std::vector<RemovalTrial> try_each_removal();

  const ShrinkHooks& hooks_;
  RunSpec best_;
  RunResult best_result_;
  uint64_t run_count_ = 0;
  bool is_out_of_time_ = false;
  std::map<Key, RunResult> tried_;
};

}  // namespace tally::sim
