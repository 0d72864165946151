#include "lib/simulator/sweep_stories.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <csignal>
#include <optional>

#include "core/text.h"
#include "lib/simulator/child.h"
#include "lib/simulator/output.h"
#include "lib/simulator/run.h"
#include "lib/simulator/shrink.h"
#include "lib/simulator/sweep_summary.h"
#include "sim/replay/explain.h"

namespace tally::tools {
namespace {

using WallClock = std::chrono::steady_clock;

// A single run may take this long. Shrinking gets it on top of its own time, to confirm its result.
constexpr std::chrono::minutes kStoryRunTimeMax{5};
// Of more, only the end is kept, which has the verdict or the error.
constexpr size_t kStoryBytesMax = 256 << 10;

// Each step runs in a process of its own, because the failure may be a crash or an endless loop.
class StoryTeller {
 public:
  StoryTeller(const SweepOptions& options, const StoryHeartbeat& heartbeat,
              const sim::FailedRun& run)
      : options_(options), heartbeat_(heartbeat), run_(run) {}

  // Returns nullopt if the heartbeat has ended the work.
  std::optional<sim::FailureStory> tell(std::optional<std::chrono::nanoseconds> shrink_time) {
    std::string remarks;
    if (shrink_time) {
      const std::string path = fmt::format("{}/story-{}.txtpb", options_.out_directory, run_.seed);
      Step step = take_step("shrinking", *shrink_time + kStoryRunTimeMax,
                            [&](Channel&) { return shrink_to(path, *shrink_time); });
      if (step.is_done)
        step = take_step("explaining", kStoryRunTimeMax,
                         [&](Channel& parent) { return explain_file(path, parent); });
      if (step.is_done) {
        return {{run_.seed, step.text,
                 fmt::format("{} explain {}{}", program_name(), shell_word(path),
                             run_flags(options_.choice.cluster_file, "", {}))}};
      }
      remarks = "the run could not be shrunk: " + step.text;
    }
    const Step step = take_step("explaining", kStoryRunTimeMax,
                                [&](Channel& parent) { return explain_seed(parent); });
    if (is_ended_) return std::nullopt;
    return {{run_.seed, remarks + (step.is_done ? "" : "there is no story: ") + step.text, ""}};
  }

 private:
  struct Step {
    bool is_done = false;
    std::string text;  // what it has written, or else why it has failed
  };

  // `work` writes its result or its error to the channel, and returns an exit code.
  Step take_step(const char* verb, std::chrono::nanoseconds time_max,
                 const std::function<int(Channel& parent)>& work) {
    const std::string activity = fmt::format("{} seed {}", verb, run_.seed);
    const auto goes_on = [&] { return !(is_ended_ = is_ended_ || !heartbeat_(activity)); };
    if (!goes_on()) return {};
    Child child([&](Channel& parent) {
      for (const int signal : {SIGINT, SIGTERM}) std::signal(signal, SIG_DFL);
      dup2(open("/dev/null", O_WRONLY | O_CLOEXEC), STDOUT_FILENO);
      dup2(parent.descriptor(), STDERR_FILENO);
      return work(parent);
    });
    if (!child.error().empty()) return {false, child.error() + "\n"};
    std::string& text = child.received;
    const auto until = WallClock::now() + time_max;
    const bool has_ended = child.read_all([&] {
      if (text.size() > kStoryBytesMax) text.erase(0, text.size() - kStoryBytesMax);
      return WallClock::now() < until && goes_on();
    });
    if (!has_ended) return {false, activity + " has taken too long\n"};
    const int status = child.join();
    if (status != 0 && text.empty()) text = activity + " has ended its process\n";
    return {status == 0, printable_lines(text)};
  }

  int shrink_to(const std::string& path, std::chrono::nanoseconds time) const {
    ShrinkOptions shrink;
    shrink.source = capsule_path(options_, run_.seed);
    shrink.out = path;
    shrink.wall_ns_max = static_cast<uint64_t>(time.count());
    shrink.jobs = options_.jobs;
    return shrink_command(options_.choice, shrink);
  }

  int explain_file(const std::string& path, Channel& parent) const {
    LoadedRun loaded;
    sim::RunSpec spec;
    std::string error = load_for(options_.subject, path, loaded);
    if (error.empty()) error = spec_of(loaded, seed_of({}, loaded.scenario), {}, spec);
    return error.empty() ? write_story(loaded.scenario, spec, parent) : load_error(loaded, error);
  }

  int explain_seed(Channel& parent) const {
    sim::RunSpec spec;
    const std::string error =
        make_run_spec(options_.subject, options_.scenario, run_.seed, options_.assignments, spec);
    return error.empty() ? write_story(options_.scenario, spec, parent) : usage_error(error);
  }

  static int write_story(const sim::Scenario& scenario, sim::RunSpec& spec, Channel& parent) {
    constexpr size_t kStoryLinesMax = 60;
    spec.explain = true;
    dup2(STDOUT_FILENO, STDERR_FILENO);  // what the code under test prints is no part of the story
    return run_in_this_process(
        spec, [&](const sim::World& world, sim::RunResult& result, uint64_t) {
          if (result.violation) {
            parent.write(explain_text(spec, result, world.story(), kStoryLinesMax));
            return kExitOk;
          }
          sim::apply_expectations(scenario, result);
          parent.write(result.violation ? fmt::format("an expectation does not hold: {}\n",
                                                      result.violation->message)
                                        : fmt::format("repeated, the run has the verdict {}\n",
                                                      sim::to_string(result.verdict)));
          return result.violation ? kExitOk : kExitUndecided;
        });
  }

  const SweepOptions& options_;
  const StoryHeartbeat& heartbeat_;
  const sim::FailedRun& run_;
  bool is_ended_ = false;
};

}  // namespace

void add_stories(const SweepOptions& options, const StoryHeartbeat& heartbeat,
                 sim::SweepRecord& record) {
  constexpr size_t kStoriesMax = 10;
  std::vector<FailureKind> kinds = kinds_of(record);
  std::erase_if(kinds, [](const FailureKind& runs) { return !is_violation(runs); });
  kinds.resize(std::min(kinds.size(), kStoriesMax));
  const auto until = WallClock::now() + std::chrono::nanoseconds(options.shrink_ns);
  for (auto left = std::ssize(kinds); const FailureKind& runs : kinds) {
    // Each kind gets an equal share of the time that the earlier ones have left.
    const std::chrono::nanoseconds share = (until - WallClock::now()) / left--;
    const auto story = StoryTeller(options, heartbeat, *runs.front())
                           .tell(share.count() > 0 ? std::optional(share) : std::nullopt);
    if (!story) return;
    record.stories[runs.front()->kind] = *story;
  }
}

}  // namespace tally::tools
