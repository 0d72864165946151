#include "sim/api/testing.h"

#include <fmt/format.h>
#include <sys/time.h>
#include <unistd.h>

#include <cstdlib>
#include <filesystem>
#include <optional>
#include <set>
#include <utility>

#include "core/text.h"
#include "sim/api/testing/random_plan.h"
#include "sim/cli/runner/child_runs.h"
#include "sim/cli/runner/crash_reports.h"
#include "sim/cli/runner/load.h"
#include "sim/cli/runner/run.h"
#include "sim/cli/runner/supervisor.h"
#include "sim/explain/explain.h"
#include "sim/plan/params.h"
#include "tally_commit.h"

namespace tally {
namespace {

constexpr size_t kStoryLinesMax = 40;

SimulationResult invalid(std::string text) {
  SimulationResult result;
  result.verdict = SimulationResult::Verdict::kInvalid;
  result.text = std::move(text);
  return result;
}

// Ends this process if a node is stuck in an endless loop, as a sweep does.
void limit_time(const sim::RunSpec& spec) {
  const itimerval limit{{}, {5 + spec.params.event_count_max() / 20'000, 0}};
  setitimer(ITIMER_VIRTUAL, &limit, nullptr);
}

std::string story_of(sim::RunSpec spec) {
  spec.explain = true;
  const auto explain = [&](tools::Channel& parent) {
    const tools::CrashReports crash_reports;
    limit_time(spec);
    return tools::run_in_this_process(
        spec, [&](const sim::World& world, sim::RunResult& result, uint64_t) {
          if (result.violation)
            parent.write(explain_text(spec, result, world.story(), kStoryLinesMax));
          return 0;
        });
  };
  return tools::output_of_child(explain, tools::kNoWallLimitNs).value_or("");
}

// Returns one new folder for each process, or an empty string if there can be none.
std::string default_capsule_directory() {
  static const std::string directory = [] {
    std::error_code error;
    std::string name = std::filesystem::temp_directory_path(error) / "tally-capsules-XXXXXX";
    return mkdtemp(name.data()) == nullptr ? std::string() : name;
  }();
  return directory;
}

void describe_violation(const sim::Scenario& scenario, const sim::RunSpec& spec,
                        const sim::RunResult& run, std::string directory,
                        SimulationResult& result) {
  result.verdict = SimulationResult::Verdict::kViolation;
  result.oracle = name_of(run.violation->oracle);
  result.clause = run.violation->clause;
  // A run that has ended without a verdict would only do so again.
  const std::string story = run.violates(sim::Oracle::kCrash) ? "" : story_of(spec);
  result.text = fmt::format("seed {}: violation: {}\n{}", spec.seed, fingerprint(run),
                            story.empty() ? run.violation->message.text() + "\n" : story);
  if (directory.empty()) directory = default_capsule_directory();
  std::error_code error;
  std::filesystem::create_directories(directory, error);
  const std::string path =
      fmt::format("{}/seed-{}-{:08x}.capsule", directory, spec.seed, run.digest >> 32);
  const sim::Capsule capsule = sim::make_capsule(spec, run, commit_id(), scenario);
  if (!directory.empty() && tools::write_text_file(path, capsule_text(capsule)))
    result.capsule = path;
  result.text +=
      fmt::format("capsule:   {}\n", result.capsule.empty() ? "could not be saved" : path);
}

}  // namespace

Simulation& Simulation::set(std::string assignment) {
  assignments_.push_back(std::move(assignment));
  return *this;
}

Simulation& Simulation::save_capsules_in(std::string directory) {
  capsule_directory_ = std::move(directory);
  return *this;
}

SimulationResult Simulation::run_seed(uint64_t seed) const { return run_seeds(seed, seed); }

SimulationResult Simulation::run_seeds(uint64_t first, uint64_t last) const {
  if (first > last || last > tools::kSeedMax) {
    return invalid(fmt::format("seeds {}..{}: give a rising range below 2^53", first, last));
  }
  return run(sim::swarm_scenario(), first, last);
}

SimulationResult Simulation::run_scenario(const std::string& name_or_file) const {
  if (name_or_file.empty()) return invalid("the name of the scenario is empty");
  tools::LoadedRun loaded;
  std::string error = tools::load({subject_()}, name_or_file, loaded);
  if (!error.empty()) return invalid(std::move(error));
  return run_scenario(loaded.scenario);
}

SimulationResult Simulation::run_scenario(const sim::Scenario& scenario) const {
  const uint64_t seed = tools::seed_of({}, scenario);
  return run(scenario, seed, seed);
}

SimulationResult Simulation::run(const sim::Scenario& scenario, uint64_t first,
                                 uint64_t last) const {
  if (!error_.empty()) return invalid(error_);
  const sim::Subject subject = subject_();
  sim::RunSpec spec;
  std::string error = sim::make_run_spec(subject, scenario, first, assignments_, spec);
  if (!error.empty()) return invalid(std::move(error));
  tools::Child child([&](tools::Channel& parent) {
    const tools::CrashReports crash_reports;
    tools::begin_runs_for(parent, subject);
    for (uint64_t seed = first; seed <= last; ++seed) {
      sim::RunResult run;
      run.set_verdict(sim::RunResult::Verdict::kUndecided,
                      sim::make_run_spec(subject, scenario, seed, assignments_, spec));
      limit_time(spec);
      if (run.reason.empty()) run = tools::run_here(scenario, spec);
      parent.send(tools::packed(run));
      if (run.violation) break;
    }
    return 0;
  });
  if (!child.error().empty()) return invalid(child.error());
  SimulationResult result;
  std::set<std::string> reached;
  std::string reason;
  for (result.seed = first;; ++result.seed) {
    const std::optional<std::string> bytes = child.receive([] { return true; });
    const sim::RunResult run =
        bytes ? tools::unpack_result(*bytes) : tools::supervisor_of(subject).death(child.join());
    result.digest = run.digest;
    for (const auto& [state, count] : run.reached) reached.insert(state);
    if (run.violation) {
      sim::make_run_spec(subject, scenario, result.seed, assignments_, spec);
      describe_violation(scenario, spec, run, capsule_directory_, result);
      return result;
    }
    ++(run.is_ok() ? result.ok_count : result.inconclusive_count);
    if (!run.is_ok()) reason = fmt::format("; seed {}: {}", result.seed, run.reason);
    if (result.seed == last) break;
  }
  result.text = fmt::format("{} ok, {} inconclusive{}", counted(result.ok_count, "run"),
                            result.inconclusive_count, reason);
  if (result.ok_count == 0) result.verdict = SimulationResult::Verdict::kInconclusive;
  if (first == last) return result;
  for (const std::string& state : subject.required_states) {
    if (reached.contains(state)) continue;
    result.verdict = SimulationResult::Verdict::kInconclusive;
    result.text += fmt::format("; no run has reached the {}", state);
  }
  return result;
}

sim::Scenario Simulation::pick_setting(const Pick& pick) const {
  const sim::Subject subject = subject_();
  sim::Scenario scenario;
  scenario.set_name("random-plan");
  scenario.set_seed(pick(1, 1'000'000));
  *scenario.mutable_params() = tools::PlanPicker(subject, pick).params();
  // run() reports a wrong assignment.
  for (const std::string& assignment : assignments_)
    sim::set_param(*scenario.mutable_params(), assignment);
  return scenario;
}

sim::Scenario Simulation::pick_part(Part part, const sim::Scenario& setting,
                                    const Pick& pick) const {
  const sim::Subject subject = subject_();
  const tools::PlanPicker picker(subject, pick);
  switch (part) {
    case Part::kFault: return picker.fault(setting.params());
    case Part::kNoise: return picker.noise(setting.params());
    case Part::kOperation: break;
  }
  return picker.operation(setting.params());
}

std::string to_text(const sim::Scenario& scenario) { return sim::scenario_text(scenario); }

}  // namespace tally
