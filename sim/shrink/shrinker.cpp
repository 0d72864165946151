#include "sim/shrink/shrinker.h"

#define XXH_INLINE_ALL
#include <fmt/format.h>
#include <xxhash.h>

#include <algorithm>

#include "sim/plan/plan.h"

namespace tally::sim {

ShrinkResult Shrinker::run(const std::string& expected, const std::function<void()>& steps) {
  ShrinkResult result;
  best_.record = true;
  best_.trace = nullptr;
  result.before = best_result_ = simulate({best_}).front();
  best_.record = false;
  const std::string found = fingerprint(best_result_);
  if (!best_result_.violation) {
    result.error =
        fmt::format("the verdict of the run is {}, so there is no failure to shrink", found);
  } else if (!expected.empty() && !ends_as(best_result_, expected)) {
    result.error = fmt::format("the run fails with '{}', not with the expected '{}'{}", found,
                               expected, renaming_advice(best_result_, expected));
  }
  if (!result.error.empty()) return result;
  name_steps(best_result_.record);
  steps();
  result.minimal = !is_out_of_time_;
  result.without = try_each_removal();
  if (finish) result.warning = finish();
  result.after = best_result_;
  result.spec = best_;
  result.cause = cause;
  result.run_count = run_count_;
  return result;
}

// Returns nullopt if `spec` is invalid.
std::optional<Shrinker::Candidate> Shrinker::candidate_of(const RunSpec& spec) const {
  const Scenario scenario = explicit_scenario(spec);
  const std::string bytes = scenario.SerializeAsString();
  const XXH128_hash_t hash = XXH3_128bits(bytes.data(), bytes.size());
  Candidate candidate{{hash.high64, hash.low64}, {}};
  if (!make_run_spec(best_.subject, scenario, spec.seed, {}, candidate.spec).empty()) return {};
  candidate.spec.sought_clause = best_result_.violation->clause;
  return candidate;
}

// Returns nullopt if the result is invalid, or no change at all.
std::optional<Shrinker::Candidate> Shrinker::changed(const Change& change) const {
  RunSpec spec = best_;
  change(spec);
  std::optional<Candidate> candidate = candidate_of(spec);
  // Only a complete description shows that two changes have the same effect.
  if (candidate) candidate = candidate_of(candidate->spec);
  const std::optional<Candidate> unchanged = candidate_of(best_);
  if (candidate && unchanged && candidate->key == unchanged->key) return {};
  return candidate;
}

std::vector<RunResult> Shrinker::simulate(const std::vector<RunSpec>& specs) {
  const RunSpec* base = run_count_ == 0 ? nullptr : &best_;
  run_count_ += specs.size();
  hooks_.progress(step, best_, run_count_);
  return hooks_.run(specs, base);
}

RunRecord Shrinker::record_best() {
  RunSpec recording = best_;
  recording.record = true;
  RunRecord record = simulate({recording}).front().record;
  name_steps(record);
  return record;
}

// With its picks, each change of the run would move the faults. Named steps may give another run,
// because picks take turns: one that met no step may now meet one. So those go if they must.
void Shrinker::name_steps(const RunRecord& record) {
  const auto picks = [](const Fault& fault) { return fault.trigger().when().step().has_pick(); };
  RunSpec named = best_;
  for (size_t i = 0; const Trigger& trigger : record.trigger())
    *named.plan[i++].mutable_trigger() = trigger;
  if (std::ranges::count_if(named.plan, picks) == std::ranges::count_if(best_.plan, picks)) return;
  const auto keep_if_it_fails = [&] {
    named.record = true;
    std::optional<RunResult> result = try_out(named);
    named.record = false;
    if (!result || !fails_alike(*result)) return false;
    best_ = named;
    best_result_ = *std::move(result);
    return true;
  };
  if (!keep_if_it_fails() && std::erase_if(named.plan, picks) > 0) keep_if_it_fails();
}

void Shrinker::loosen_steps() {
  step = "simplify steps";
  for (size_t i = 0; i < best_.plan.size(); ++i) {
    if (!best_.plan[i].trigger().when().has_step()) continue;
    const auto loosen = [&](const auto& change) {
      accept_first(std::vector<Change>{[&](RunSpec& spec) {
        Trigger& trigger = *spec.plan[i].mutable_trigger();
        change(trigger, *trigger.mutable_when()->mutable_step());
      }});
    };
    loosen([](Trigger& trigger, StepSeen& seen) {
      trigger.clear_from_ms();
      seen.clear_count();
    });
    loosen([](Trigger&, StepSeen& seen) { seen.clear_after(); });
    loosen([](Trigger&, StepSeen& seen) { seen.clear_node(); });
  }
}

// Simulates the candidates, unless the time is up.
void Shrinker::learn(std::span<const Candidate> candidates) {
  if (hooks_.out_of_time()) return;
  std::vector<RunSpec> specs;
  for (const Candidate& candidate : candidates) prepare(specs.emplace_back(candidate.spec));
  for (size_t i = 0; RunResult & result : simulate(specs)) {
    const Key key = candidates[i++].key;
    // The end of the time cancels runs, and its signal may kill them.
    if ((result.is_unsupported() || result.digest == 0) && hooks_.out_of_time()) continue;
    on_simulated(result);
    // A fork follows each failing run, and is slower with more memory. So little is kept.
    RunResult& kept = tried_[key] = std::move(result);
    kept.notes = std::vector<uint64_t>();
    kept.checkpoints = std::vector<uint64_t>();
    kept.marks = std::vector<uint16_t>();
    kept.inputs.clear();
    kept.work = {};
  }
}

const RunResult* Shrinker::look_up(const std::optional<Candidate>& candidate) {
  if (!candidate) return nullptr;
  if (!tried_.contains(candidate->key)) learn({&*candidate, 1});
  const auto known = tried_.find(candidate->key);
  is_out_of_time_ |= known == tried_.end();
  return known == tried_.end() ? nullptr : &known->second;
}

bool Shrinker::notices_end_of_time() {
  is_out_of_time_ |= hooks_.out_of_time();
  return is_out_of_time_;
}

std::optional<RunResult> Shrinker::try_out(const RunSpec& spec) {
  if (notices_end_of_time()) return std::nullopt;
  RunResult result = std::move(simulate({spec}).front());
  if (notices_end_of_time()) return std::nullopt;
  return result;
}

std::optional<int> Shrinker::count_failing_alike(std::span<const RunSpec> specs) {
  int count = 0;
  while (!specs.empty() && !notices_end_of_time()) {
    const std::span<const RunSpec> some = specs.first(std::min(specs.size(), hooks_.job_count));
    for (const RunResult& result : simulate({some.begin(), some.end()}))
      count += fails_alike(result) ? 1 : 0;
    specs = specs.subspan(some.size());
  }
  if (notices_end_of_time()) return std::nullopt;
  return count;
}

bool Shrinker::fails_alike(const RunResult& result) const {
  return result.violates(best_result_.violation->oracle) &&
         result.violation->clause == best_result_.violation->clause;
}

bool Shrinker::keep_if_alike(std::optional<Candidate> candidate) {
  const RunResult* result = look_up(candidate);
  if (result == nullptr || !fails_alike(*result)) return false;
  best_ = std::move(candidate->spec);
  best_result_ = *result;
  return true;
}

bool Shrinker::accept_change(const Change& change) {
  RunSpec candidate = best_;
  change(candidate);
  return accept(candidate);
}

std::optional<size_t> Shrinker::accept_first(std::span<const Change> changes) {
  for (size_t i = 0; i < changes.size() && !is_out_of_time_; ++i) {
    std::optional<Candidate> candidate = changed(changes[i]);
    if (candidate && !tried_.contains(candidate->key)) {
      std::vector<Candidate> unknown = {*candidate};
      for (size_t next = i + 1; next < changes.size() && unknown.size() < hooks_.job_count;
           ++next) {
        std::optional<Candidate> other = changed(changes[next]);
        if (other && !tried_.contains(other->key) &&
            std::ranges::count(unknown, other->key, &Candidate::key) == 0)
          unknown.push_back(std::move(*other));
      }
      learn(unknown);
    }
    if (keep_if_alike(std::move(candidate))) return i;
  }
  return std::nullopt;
}

// Finds out how the run ends without each of its faults and network errors.
std::vector<RemovalTrial> Shrinker::try_each_removal() {
  std::vector<RemovalTrial> all;
  const auto add = [&](std::string what, const RunSpec& candidate) {
    const RunResult* result = result_of(candidate);
    const bool passes =
        result != nullptr && (result->is_ok() || result->verdict == RunResult::Verdict::kVacuous);
    all.push_back({std::move(what), result == nullptr ? "not tried"
                                    : passes          ? "passes"
                                             : "ends differently: " + fingerprint(*result)});
  };
  for (size_t i = 0; i < best_.plan.size(); ++i) {
    RunSpec candidate = best_;
    candidate.plan.erase(candidate.plan.begin() + static_cast<ptrdiff_t>(i));
    add(fault_text(best_.plan[i]), candidate);
  }
  for (size_t i = 0; i < best_.noise.size(); ++i) {
    RunSpec candidate = best_;
    candidate.noise.erase(candidate.noise.begin() + static_cast<ptrdiff_t>(i));
    add(fmt::format("noise {}: {}", i + 1, noise_text(best_.noise[i])), candidate);
  }
  return all;
}

}  // namespace tally::sim
