#include "sim/cli/sweep/sweep_stories.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/wait.h>
#include <unistd.h>
#define XXH_INLINE_ALL
#include <xxhash.h>

#include <algorithm>
#include <chrono>
#include <csignal>
#include <filesystem>
#include <optional>
#include <span>

#include "core/text.h"
#include "sim/cli/commands/shrink.h"
#include "sim/cli/output/output.h"
#include "sim/cli/runner/child.h"
#include "sim/cli/runner/own_files.h"
#include "sim/cli/runner/run.h"
#include "sim/cli/sweep/sweep_summary.h"
#include "sim/explain/explain.h"
#include "sim/explain/layout.h"
#include "sim/explain/plain_words.h"
#include "sim/plan/failure_id.h"
#include "sim/plan/page_mark.h"
#include "sim/report/report.h"

namespace tally::tools {
namespace {

namespace fs = std::filesystem;
using WallClock = std::chrono::steady_clock;

// A single run may take this long. Shrinking gets it on top of its own time, to confirm its result.
constexpr std::chrono::minutes kStoryRunTimeMax{5};
// Of more, only the end is kept, which has the verdict or the error.
constexpr size_t kStoryBytesMax = 256 << 10;

// How well a shrunken story explains its failure. Shrinking adds this to its exit code.
enum class Clarity : uint8_t { kNoCause, kPartOfRace, kWhole };
constexpr int kExitOfClarity = 100;

// Each step runs in a process of its own, because the failure may be a crash or an endless loop.
class StoryTeller {
 public:
  StoryTeller(const SweepOptions& options, const StoryHeartbeat& heartbeat,
              const sim::FailedRun& run, std::chrono::nanoseconds run_time_max)
      : options_(options), heartbeat_(heartbeat), run_(run), run_time_max_(run_time_max) {}

  // Returns nullopt if the heartbeat has ended the work. A seed that fails several tests has
  // several stories, which `ordinal` counts.
  std::optional<sim::FailureStory> tell(std::optional<std::chrono::nanoseconds> shrink_time,
                                        int ordinal) {
    std::string remarks;
    if (shrink_time) {
      const std::string path = options_.out_directory + "/" + story_name(run_.seed, ordinal);
      Step step = take_step("shrinking", *shrink_time + kStoryRunTimeMax,
                            [&](Channel& parent) { return shrink_to(path, *shrink_time, parent); });
      clarity_ = step.clarity;
      const std::string cause = step.text;
      const std::string command =
          fmt::format("{} explain {}{}", program_name(), shell_word(path),
                      options_.choice.source.command ? "" : run_flags(options_.choice, "", {}));
      if (step.is_done)
        step = take_step("explaining", run_time_max_,
                         [&](Channel& parent) { return explain_file(path, command, parent); });
      if (step.is_done) return with_timeline(step, {run_.seed, step.text + cause, command});
      remarks = "the run could not be shrunk: " + step.text;
    }
    const Step step = take_step("explaining", run_time_max_,
                                [&](Channel& parent) { return explain_seed(parent); });
    const sim::FailureStory story = with_timeline(
        step, {run_.seed, remarks + (step.is_done ? "" : "there is no story: ") + step.text, ""});
    return is_ended_ ? std::nullopt : std::optional(story);
  }

  // Of the story from tell(), if that is shrunken.
  Clarity clarity() const { return clarity_; }

 private:
  struct Step {
    bool is_done = false;
    std::string text;  // what it has written, or else why it has failed
    Clarity clarity = Clarity::kNoCause;
  };

  // The name of a timeline depends on the final story, which the child that draws it cannot know.
  fs::path draft_path() const {
    return fs::path(options_.out_directory) /
           fmt::format("timeline-{}.draft-{}.html", run_.seed, pid_);
  }
  sim::FailureStory with_timeline(const Step& step, sim::FailureStory story) const {
    if (options_.out_directory.empty()) return story;
    std::error_code ignored;  // the page then has no link
    const fs::path path = draft_path().replace_filename(timeline_name(story));
    if (step.is_done && may_take_name(path, FileKind::kPage))
      fs::rename(draft_path(), path, ignored);
    fs::remove(draft_path(), ignored);
    return story;
  }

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
    if (WIFEXITED(status) && WEXITSTATUS(status) >= kExitOfClarity)
      return {true, printable_lines(text),
              static_cast<Clarity>(WEXITSTATUS(status) - kExitOfClarity)};
    if (status != 0 && text.empty()) text = activity + " has ended its process\n";
    return {status == 0, printable_lines(text)};
  }

  int shrink_to(const std::string& path, std::chrono::nanoseconds time, Channel& parent) const {
    if (!may_take_name(path, FileKind::kStory)) return kExitUsage;
    ShrinkOptions shrink;
    shrink.run.scenario = capsule_path(options_, run_.seed);
    shrink.out = path;
    shrink.sought_clause = sim::test_in(run_.kind);
    shrink.wall_ns_max = static_cast<uint64_t>(time.count());
    shrink.jobs = options_.jobs;
    Clarity clarity = Clarity::kWhole;
    shrink.on_result = [&](const sim::ShrinkResult& result) {
      // Only a test without servers can show the other side.
      if (result.cause && !result.cause->is_whole() && result.after.test &&
          result.spec.params.nodes() == 1)
        clarity = Clarity::kPartOfRace;
      if (result.cause && !result.cause->is_found()) clarity = Clarity::kNoCause;
      parent.write(cause_text(result));
    };
    const int code = shrink_command(options_.choice, shrink);
    return code == kExitOk ? kExitOfClarity + static_cast<int>(clarity) : code;
  }

  int explain_file(const std::string& path, const std::string& command, Channel& parent) const {
    LoadedRun loaded;
    sim::RunSpec spec;
    std::string error = load_for(options_.subject, path, loaded);
    if (error.empty()) error = spec_of(loaded, seed_of({}, loaded.scenario), {}, spec);
    if (!error.empty()) return load_error(loaded, error);
    return write_story(loaded.scenario, spec, {!loaded.capsule, command}, parent);
  }

  int explain_seed(Channel& parent) const {
    sim::RunSpec spec;
    const std::string error =
        make_run_spec(options_.subject, options_.scenario, run_.seed, options_.assignments, spec);
    return error.empty() ? write_story(options_.scenario, spec, {false, run_.replay}, parent)
                         : usage_error(error);
  }

  struct Caption {
    bool is_shrunken = false;
    std::string command;
  };

  void draw(const sim::World& world, const sim::RunResult& result, const Caption& caption) const {
    if (options_.out_directory.empty()) return;
    const std::string title =
        fmt::format("seed {}{}: {}", run_.seed, caption.is_shrunken ? ", shrunk" : "",
                    sim::failure_name(fingerprint(result)));
    const std::string page = report_html(world, result, title, caption.command);
    if (!write_text_file(draft_path(), sim::marked_page(page))) unlink(draft_path().c_str());
  }

  int write_story(const sim::Scenario& scenario, sim::RunSpec& spec, const Caption& caption,
                  Channel& parent) const {
    constexpr size_t kStoryLinesMax = 60;
    spec.explain = true;
    spec.waits_for_recovery &= !run_.is_cut_short;  // this wait may be what has taken too long
    spec.sought_clause = sim::test_in(run_.kind);
    dup2(STDOUT_FILENO, STDERR_FILENO);  // what the code under test prints is no part of the story
    return run_in_this_process(
        spec, [&](const sim::World& world, sim::RunResult& result, uint64_t) {
          if (result.violation && caption.is_shrunken) {
            parent.write(short_story_text(spec, result, world.story()));
            // The requests and log lines that follow in the message are in the story.
            const sim::FailureText& message = result.violation->message;
            const bool needs_all = result.violates(sim::Oracle::kTest) ||
                                   result.violates(sim::Oracle::kStateMachineSafety) ||
                                   result.violates(sim::Oracle::kCheck);
            parent.write(sim::message_text(needs_all ? message : message.headline));
          } else if (result.violation) {
            parent.write(explain_text(spec, result, world.story(), kStoryLinesMax));
          } else {
            sim::apply_expectations(scenario, result);
            parent.write(result.violation ? fmt::format("an expectation does not hold: {}\n",
                                                        result.violation->message.text())
                                          : fmt::format("repeated, the run has the verdict {}\n",
                                                        sim::to_string(result.verdict)));
          }
          if (!result.violation) return kExitUndecided;
          draw(world, result, caption);
          return kExitOk;
        });
  }

  const SweepOptions& options_;
  const StoryHeartbeat& heartbeat_;
  const sim::FailedRun& run_;
  const std::chrono::nanoseconds run_time_max_;
  const pid_t pid_ = getpid();  // keeps the name of a draft apart from the user's files
  bool is_ended_ = false;
  Clarity clarity_ = Clarity::kNoCause;
};

std::vector<FailureKind> kinds_to_tell(const sim::SweepRecord& record) {
  constexpr size_t kStoriesMax = 10;
  std::vector<FailureKind> kinds = kinds_of(record);
  std::erase_if(kinds, [&](const FailureKind& runs) {
    return !is_violation(runs) || always_fails(record, runs);
  });
  kinds.resize(std::min(kinds.size(), kStoriesMax));
  return kinds;
}

}  // namespace

void add_stories(const SweepOptions& options, const StoryHeartbeat& heartbeat,
                 sim::SweepRecord& record) {
  constexpr size_t kSeedsForCauseMax = 20;
  constexpr int kSeedsForOtherSideMax = 5;
  const std::vector<FailureKind> kinds = kinds_to_tell(record);
  // If only the page wants the stories, a run that never ends must not hold up a short sweep.
  std::chrono::nanoseconds run_time_max = kStoryRunTimeMax;
  if (options.shrink_ns == 0 && options.junit_file.empty()) {
    run_time_max = std::min(
        run_time_max, std::chrono::seconds(30) + 3 * std::chrono::nanoseconds(record.wall_ns));
  }
  const auto until = WallClock::now() + std::chrono::nanoseconds(options.shrink_ns);
  std::map<uint64_t, int> told_counts;  // by seed
  for (auto left = std::ssize(kinds); const FailureKind& runs : kinds) {
    // Each kind gets an equal share of the time that the earlier ones have left.
    const std::chrono::nanoseconds share = (until - WallClock::now()) / left--;
    const auto kind_until = WallClock::now() + share;
    // The first story stays, unless that of a later seed is clearer.
    std::optional<Clarity> best;
    int part_count = 0;
    for (const sim::FailedRun* run :
         std::span(runs).first(std::min(runs.size(), kSeedsForCauseMax))) {
      const std::chrono::nanoseconds time = kind_until - WallClock::now();
      if (best && time.count() <= 0) break;
      StoryTeller teller(options, heartbeat, *run, run_time_max);
      const auto story = teller.tell(time.count() > 0 ? std::optional(time) : std::nullopt,
                                     ++told_counts[run->seed]);
      if (!story) return;
      if (!best || (teller.clarity() > *best && !story->explain.empty())) {
        record.stories[run->kind] = *story;
        best = teller.clarity();
      }
      if (best == Clarity::kWhole || story->explain.empty()) break;
      if (best == Clarity::kPartOfRace && ++part_count == kSeedsForOtherSideMax) break;
    }
  }
}

std::string story_name(uint64_t seed, int ordinal) {
  return fmt::format("story-{}{}.txtpb", seed, ordinal > 1 ? fmt::format("-{}", ordinal) : "");
}

std::string timeline_name(const sim::FailureStory& story) {
  return fmt::format("timeline-{}-{:08x}.html", story.seed,
                     XXH3_64bits(story.text.data(), story.text.size()) >> 32);
}

std::string saved_capsule(const sim::FailedRun& run) {
  return fs::path(run.origin).replace_filename(fmt::format("seed-{}.capsule", run.seed));
}

}  // namespace tally::tools
