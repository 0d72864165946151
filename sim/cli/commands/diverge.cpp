#include "sim/cli/commands/diverge.h"

#include <fmt/format.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <filesystem>

#include "core/integers.h"
#include "core/text.h"
#include "sim/cli/output/output.h"
#include "sim/cli/runner/child.h"
#include "sim/cli/runner/load.h"
#include "sim/replay/capsule.h"

namespace tally::tools {
namespace {

// One line of the output of `tallysim run --trail`. It contains the number of an event and a
// digest, which is a hash of everything that has happened in the run up to this event.
struct Step {
  uint64_t event = 0;
  std::string digest;
  std::string text;
};

// The hashes that `tallysim run --trail` printed during one run, in order, or the reason why the
// command failed.
struct Trail {
  std::string error;
  std::vector<Step> steps;
};

bool parse_step(std::string_view line, Step& step) {
  constexpr std::string_view kStart = "trail ";
  if (line.rfind(kStart, 0) != 0) return false;
  line.remove_prefix(kStart.size());
  const std::optional<uint64_t> event = take_integer<uint64_t>(line);
  if (!event || line.size() < 17) return false;
  step.event = *event;
  step.digest = std::string(line.substr(1, 16));
  step.text = std::string(line.substr(std::min<size_t>(line.size(), 18)));
  return true;
}

// Runs a program without a shell, and appends its standard output to `output`. Returns an empty
// string on success, and otherwise an error message.
std::string output_of(const std::vector<std::string>& arguments, std::string& output) {
  Child child([&](Channel& parent) {
    dup2(parent.descriptor(), STDOUT_FILENO);
    std::vector<char*> words;
    for (const std::string& argument : arguments) {
      words.push_back(const_cast<char*>(argument.c_str()));
    }
    words.push_back(nullptr);
    execv(words[0], words.data());
    return 127;
  });
  if (!child.error().empty()) return child.error();
  child.read_all(for_ns(kNoWallLimitNs));
  output += child.received;
  const int status = child.join();
  const int code = WIFEXITED(status) ? WEXITSTATUS(status) : -1;
  if (code == kExitOk || code == kExitViolation || code == kExitUndecided ||
      code == kExitUnsupported) {
    return {};
  }
  return fmt::format("{} ended with {}", arguments[0],
                     WIFEXITED(status) ? fmt::format("exit code {}", code) : "a signal");
}

// Runs one simulation with the executable `program`. Returns hashes of the run's progress, which
// are used to find where two runs begin to differ.
Trail trail_of(const std::string& program, const DivergeOptions& options, uint64_t first,
               uint64_t last) {
  std::vector<std::string> arguments = {std::filesystem::absolute(program).string(), "run"};
  // Make the simulator print a hash after each event from number `first` to `last`. Outside this
  // range, it prints one only every 64 events.
  arguments.push_back("--trail");
  arguments.push_back(fmt::format("{}..{}", first, last));
  arguments.insert(arguments.end(), options.run_arguments.begin(), options.run_arguments.end());
  Trail trail;
  std::string output;
  trail.error = output_of(arguments, output);
  size_t begin = 0;
  while (begin < output.size()) {
    const size_t end = std::min(output.find('\n', begin), output.size());
    Step step;
    if (parse_step(std::string_view(output).substr(begin, end - begin), step)) {
      trail.steps.push_back(std::move(step));
    }
    begin = end + 1;
  }
  return trail;
}

// Returns the position of the first step at which the two runs differ. A binary search works here,
// because each step has a hash of the whole run so far. Once the hashes differ, they never match
// again.
size_t first_difference(const std::vector<Step>& a, const std::vector<Step>& b) {
  size_t same = 0;
  size_t different = std::min(a.size(), b.size());
  while (same < different) {
    const size_t middle = same + (different - same) / 2;
    if (a[middle].digest == b[middle].digest) {
      same = middle + 1;
    } else {
      different = middle;
    }
  }
  return same;
}

void print_side(const char* side, const std::vector<Step>& steps, size_t position) {
  if (position >= steps.size()) {
    fmt::print("{}  (the run ends before this event)\n", side);
    return;
  }
  fmt::print("{}  {}  {}\n", side, steps[position].digest, steps[position].text);
}

int compare_programs(const DivergeOptions& options) {
  if (options.run_arguments.empty()) {
    fmt::print(stderr, "using seed 1, because neither --seed nor --scenario was given\n");
  }
  const Trail a = trail_of(options.a, options, 0, 0);
  const Trail b = trail_of(options.b, options, 0, 0);
  for (const Trail* trail : {&a, &b}) {
    if (!trail->error.empty()) {
      fmt::print(stderr, "{}: {}\n", program_name(), trail->error);
      return kExitEnvironment;
    }
  }
  const size_t checkpoint = first_difference(a.steps, b.steps);
  const uint64_t first = checkpoint == 0 ? 1 : a.steps[checkpoint - 1].event + 1;
  const uint64_t last = first + sim::Digest::kCheckpointInterval;
  std::vector<Step> sides[2];
  for (int side = 0; side < 2; ++side) {
    for (Step& step : trail_of(side == 0 ? options.a : options.b, options, first, last).steps) {
      if (step.event >= first && step.event <= last) sides[side].push_back(std::move(step));
    }
  }
  for (int side = 0; side < 2; ++side) {
    if (first > 1 || !sides[side].empty()) continue;
    fmt::print(
        stderr,
        "tallysim: {} printed no digests for `run --trail`. Is it a recent version of tallysim?\n",
        side == 0 ? options.a : options.b);
    return kExitEnvironment;
  }
  const size_t position = first_difference(sides[0], sides[1]);
  if (position >= sides[0].size() && position >= sides[1].size()) {
    fmt::print("no difference: the runs match at {} and in all later events\n",
               counted(a.steps.size(), "checkpoint"));
    return kExitOk;
  }
  fmt::print("the first event that differs is {}\n", first + position);
  if (position > 0) {
    fmt::print("the previous event, in both runs: {}\n", sides[0][position - 1].text);
  }
  print_side("A", sides[0], position);
  print_side("B", sides[1], position);
  return kExitViolation;
}

// Compares the scenarios of two saved runs. Returns an empty string if they are equal, and
// otherwise an error message that shows the first line in which they differ.
std::string scenario_difference_text(const sim::Capsule& a, const sim::Capsule& b) {
  const auto lines_of = [](const sim::Capsule& capsule) {
    sim::Scenario scenario = capsule.scenario();
    scenario.clear_story();
    scenario.clear_name();
    scenario.clear_cluster();
    scenario.clear_command();
    scenario.clear_compose();
    const std::string text = scenario_text(scenario);
    std::vector<std::string> lines;
    for (size_t begin = 0; begin < text.size();) {
      const size_t end = text.find('\n', begin);
      lines.push_back(text.substr(begin, end - begin));
      begin = end + 1;
    }
    return lines;
  };
  const std::vector<std::string> one = lines_of(a);
  const std::vector<std::string> other = lines_of(b);
  const auto [at, other_at] = std::mismatch(one.begin(), one.end(), other.begin(), other.end());
  if (at == one.end() && other_at == other.end()) return {};
  return fmt::format(
      "the capsules describe different runs. The first line that differs:\n"
      "  A has {}\n  B has {}\n",
      at == one.end() ? "no more lines" : *at,
      other_at == other.end() ? "no more lines" : *other_at);
}

int compare_capsules(const sim::Capsule& a, const sim::Capsule& b) {
  fmt::print("{}", scenario_difference_text(a, b));
  fmt::print("A: {} (commit {}, {} events)\nB: {} (commit {}, {} events)\n", fingerprint(a),
             a.commit(), a.events(), fingerprint(b), b.commit(), b.events());
  fmt::print("{}", changed_inputs_text(sim::changed_inputs(inputs_of(a), inputs_of(b))));
  const sim::Divergence divergence = find_divergence(trail_of(a), trail_of(b));
  if (divergence.same) {
    fmt::print("no difference\n");
    return kExitOk;
  }
  if (divergence.first == divergence.last) {
    fmt::print("the first event that differs is {}\n", divergence.first);
  } else {
    fmt::print("the first event that differs is one of {}..{}\n", divergence.first,
               divergence.last);
  }
  return kExitViolation;
}

}  // namespace

int diverge_command(const DivergeOptions& options) {
  LoadedRun loaded[2];
  const std::string* names[2] = {&options.a, &options.b};
  int capsules = 0;
  for (int side = 0; side < 2; ++side) {
    std::error_code code;
    if (!std::filesystem::is_regular_file(*names[side], code)) {
      return usage_error(
          fmt::format("there is no file '{}'; give two programs or two capsules", *names[side]));
    }
    if (access(names[side]->c_str(), X_OK) == 0) continue;
    const std::string error = read_run(*names[side], loaded[side]);
    if (!error.empty()) return usage_error(error);
    if (!loaded[side].capsule) {
      return usage_error(*names[side] + " is neither a program nor a capsule");
    }
    ++capsules;
  }
  if (capsules == 1) return usage_error("give two programs or two capsules, not one of each");
  if (capsules == 2) return compare_capsules(*loaded[0].capsule, *loaded[1].capsule);
  return compare_programs(options);
}

}  // namespace tally::tools
