#include "sim/cli/runner/load.h"

#include <fmt/format.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <fstream>
#include <map>
#include <set>
#include <system_error>
#include <utility>

#include "core/integers.h"
#include "core/text.h"
#include "core/user_text.h"
#include "sim/cli/output/output.h"
#include "sim/explain/layout.h"
#include "sim/plan/levels.h"
#include "sim/plan/scenario_texts.h"
#include "sim/replay/corrections.h"

namespace tally::tools {

namespace fs = std::filesystem;

int usage_error(const std::string& message) {
  fmt::print(stderr, "{}: {}\n", program_name(), printable(message));
  return kExitUsage;
}

std::string run_flags(const SubjectChoice& choice, const std::string& scenario,
                      const std::vector<std::string>& assignments) {
  std::string subject;
  for (const std::string& word : choice.words()) subject += " " + shell_word(word);
  std::string flags;
  if (!scenario.empty()) flags += " --scenario " + shell_word(scenario);
  for (const std::string& assignment : assignments) {
    const bool is_level = assignment == "level=server" || assignment == "level=node";
    flags += is_level ? " --level " + assignment.substr(6) : " --set " + shell_word(assignment);
  }
  return choice.source.command ? flags + subject : subject + flags;
}

std::vector<std::string> SubjectChoice::words() const {
  std::vector<std::string> all;
  if (!source.file.empty()) all = {"--cluster", source.file};
  for (const std::string& variable : variables) all.insert(all.end(), {"--env", variable});
  if (!source.command) return all;
  if (!date.empty()) all.insert(all.end(), {"--date", date});
  all.emplace_back("--");
  all.insert(all.end(), source.command->argument().begin(), source.command->argument().end());
  return all;
}

bool parse_seed(std::string_view text, uint64_t& seed) {
  return read_integer(text, seed) && seed <= kSeedMax;
}

namespace {

// A capsule has less than 1 MiB, and a scenario with 100,000 operations has about 8.
constexpr size_t kScenarioBytesMax = size_t{32} << 20;

bool has_only_comments(std::string_view text) {
  while (!text.empty()) {
    const std::string_view line = text.substr(0, text.find('\n'));
    const std::string_view content = trimmed(line);
    if (!content.empty() && content[0] != '#') return false;
    text.remove_prefix(std::min(text.size(), line.size() + 1));
  }
  return true;
}

// Returns the texts of the scenarios that were compiled into this program, by their names.
std::map<std::string, std::string_view> built_in_scenarios() {
  std::map<std::string, std::string_view> texts;
  for (const std::string_view text : sim::scenario_texts()) {
    sim::Scenario scenario;
    if (sim::parse_scenario(text, "", scenario).empty()) texts.emplace(scenario.name(), text);
  }
  return texts;
}

// Returns the paths of the scenarios in the folder of a cluster file, by their names.
std::map<std::string, std::string> scenarios_beside(const std::string& cluster_file) {
  std::map<std::string, std::string> paths;
  std::error_code error;
  for (const auto& entry : fs::directory_iterator(fs::path(cluster_file).parent_path(), error)) {
    LoadedRun loaded;
    if (entry.path().extension() != ".txtpb" || !read_run(entry.path(), loaded).empty()) continue;
    paths.emplace(entry.path().stem(), entry.path());
  }
  return paths;
}

std::string open_subject(const SubjectChoice& choice, const sim::ClusterSource& source,
                         LoadedRun& loaded) {
  if (choice.open_cluster == nullptr)
    return "only tallysim can run " +
           (source.command ? "a command" : "the cluster file " + source.file);
  if (const std::optional<sim::ClusterError> error = choice.open_cluster(source, loaded.subject)) {
    loaded.blames_computer = error->is_environment;
    return error->text;
  }
  if (std::error_code ignored;
      source.command && !fs::equivalent(source.command->directory(), ".", ignored)) {
    loaded.subject.warnings.push_back(
        fmt::format("this runs the test in {}; to run it in the current directory, add -- COMMAND",
                    source.command->directory()));
  }
  static std::set<std::string> said;  // one command can open a file many times
  for (const std::string& warning : loaded.subject.warnings) {
    if (said.insert(warning).second)
      fmt::print(stderr, "{}", sim::wrapped(program_name() + ": ", "warning: " + warning));
  }
  loaded.subject.source.command = source.command;
  if (source.command) return {};
  std::error_code ignored;
  const fs::path whole = fs::absolute(source.file, ignored);
  loaded.subject.source.file =
      fs::weakly_canonical(whole.parent_path(), ignored) / whole.filename();
  return {};
}

std::string fit_to_subject(LoadedRun& loaded) {
  if (!loaded.is_built_in) return {};
  const auto misfit = loaded.subject.planner->adapt(loaded.subject, loaded.scenario);
  if (!misfit) return {};
  return fmt::format("the scenario {} does not fit this system: {}", loaded.scenario.name(),
                     *misfit);
}

// Looks near `file` for a cluster file that has moved with it. Returns "" if there is none.
std::string moved_cluster_file(const fs::path& file, const fs::path& cluster, bool has_project) {
  std::error_code ignored;
  for (const fs::path& tail :
       {cluster.parent_path().filename() / cluster.filename(), cluster.filename()}) {
    for (const char* folder : {".", ".."}) {
      const fs::path path = (file.parent_path() / folder / tail).lexically_normal();
      // A capsule can stand in for a compose file.
      if (fs::is_regular_file(path, ignored) ||
          (has_project && path.extension() != ".txtpb" &&
           fs::exists(path.parent_path() / "images.tar", ignored)))
        return path;
    }
  }
  return {};
}

void resolve_cluster_path(const fs::path& file, sim::Scenario& scenario) {
  if (scenario.has_cluster()) scenario.set_cluster(file.parent_path() / scenario.cluster());
  if (!scenario.has_command()) return;
  std::error_code ignored;
  const fs::path folder =
      fs::absolute(file, ignored).parent_path() / scenario.command().directory();
  scenario.mutable_command()->set_directory(fs::weakly_canonical(folder, ignored));
}

}  // namespace

std::set<std::string> scenario_names(const sim::Subject& subject) {
  std::set<std::string> names;
  std::error_code error;
  for (const auto& entry : fs::directory_iterator("scenarios", error)) {
    if (entry.path().extension() == ".txtpb") names.insert(entry.path().stem().string());
  }
  if (!subject.source.empty()) names.emplace(kNoFaults);
  for (const auto& [name, path] : scenarios_beside(subject.source.file)) names.insert(name);
  for (const auto& [name, text] : built_in_scenarios()) names.insert(name);
  return names;
}

std::string read_run(const std::string& name_or_file, LoadedRun& loaded) {
  loaded = LoadedRun();
  if (name_or_file.empty()) {
    loaded.scenario = sim::swarm_scenario();
    return {};
  }
  if (name_or_file == "like:all") {
    loaded.scenario = sim::all_variations();
    return {};
  }
  if (constexpr std::string_view kLike = "like:"; name_or_file.starts_with(kLike)) {
    if (name_or_file == kLike) {
      return "--scenario: 'like:' must be followed by the name or file of a scenario, as in "
             "like:figure-8";
    }
    const std::string error = read_run(name_or_file.substr(kLike.size()), loaded);
    loaded.capsule.reset();
    loaded.scenario.clear_expect();
    loaded.scenario.set_varied(true);
    return error;
  }
  std::error_code error;
  fs::path path = name_or_file;
  if (!fs::is_regular_file(path, error)) {
    path = fs::path("scenarios") / (name_or_file + ".txtpb");
  }
  std::string text;
  if (fs::is_regular_file(path, error)) {
    CleanText file = read_clean_text(std::ifstream(path), kScenarioBytesMax);
    if (!file.ok()) return fmt::format("{}: {}", path.string(), file.error);
    text = std::move(file.text);
  } else if (error && error != std::errc::no_such_file_or_directory &&
             error != std::errc::not_a_directory) {
    return fmt::format("{}: {}", path.string(), error.message());
  } else {
    if (name_or_file == kNoFaults) {
      loaded.scenario.set_name(name_or_file);
      loaded.scenario.set_story("The clients work, and no fault is injected.");
      return {};
    }
    text = built_in_scenarios()[name_or_file];
    if (text.empty() && fs::exists(name_or_file, error)) {
      return fmt::format("{}: this is not a regular file", name_or_file);
    }
    if (text.empty()) {
      return fmt::format(
          "cannot find '{}': there is no such capsule or scenario file, and `{} list` shows no "
          "scenario with this name",
          name_or_file, program_name());
    }
  }
  // An empty file is probably the result of an interrupted save. Report an error, rather than
  // silently running a scenario without faults.
  if (has_only_comments(text)) {
    return sim::with_line_to_write(
        fmt::format("{}: the file is empty{}; it must contain a scenario or a capsule",
                    path.string(), trimmed(text).empty() ? "" : " except for comments"),
        sim::example_line({}));
  }
  if (!sim::looks_like_capsule(text)) {
    std::string wrong =
        sim::parse_scenario(text, path.string(), loaded.scenario, &loaded.locations);
    if (!wrong.empty() && (text.starts_with("nodes {") || text.find("\nnodes {") != text.npos)) {
      wrong = fmt::format("{0} is a cluster file, and no scenario; give it as --cluster {0}",
                          shell_word(path.string()));
    } else if (!wrong.empty()) {
      wrong = sim::with_line_to_write(wrong, sim::example_line(text));
    }
    loaded.is_built_in = std::ranges::count(sim::scenario_texts(), text) > 0;
    resolve_cluster_path(path, loaded.scenario);
    return wrong;
  }
  sim::Capsule capsule;
  const std::string wrong = sim::parse_capsule(text, path.string(), capsule, &loaded.locations);
  if (!wrong.empty()) return wrong;
  loaded.scenario = capsule.scenario();
  resolve_cluster_path(path, loaded.scenario);
  loaded.capsule = std::move(capsule);
  return {};
}

std::string load_for(const sim::Subject& subject, const std::string& name_or_file,
                     LoadedRun& loaded) {
  std::error_code ignored;
  const fs::path beside = fs::path(subject.source.file).parent_path() / (name_or_file + ".txtpb");
  const bool is_beside = !subject.source.file.empty() && fs::is_regular_file(beside, ignored) &&
                         !fs::is_regular_file(name_or_file, ignored);
  const std::string error = read_run(is_beside ? beside.string() : name_or_file, loaded);
  loaded.subject = subject;
  return error.empty() ? fit_to_subject(loaded) : error;
}

std::string load(const SubjectChoice& choice, const std::string& name_or_file, LoadedRun& loaded) {
  if (!choice.source.empty()) {
    sim::ClusterSource source = choice.source;
    if (read_run(name_or_file, loaded).empty()) {
      source.compose = loaded.scenario.compose();
      source.compose.MergeFrom(choice.source.compose);
    }
    loaded = LoadedRun();
    const std::string error = open_subject(choice, source, loaded);
    return error.empty() ? load_for(sim::Subject(loaded.subject), name_or_file, loaded) : error;
  }
  std::string error = load_for(choice.built_in, name_or_file, loaded);
  if (error.empty() && loaded.scenario.has_command()) {
    if (loaded.scenario.has_cluster()) return name_or_file + ": give either `cluster` or `command`";
    return open_subject(choice, {.command = loaded.scenario.command()}, loaded);
  }
  if (!error.empty() || !loaded.scenario.has_cluster()) return error;
  std::string path = loaded.scenario.cluster();
  if (std::error_code ignored; choice.open_cluster != nullptr && !fs::exists(path, ignored)) {
    const std::string moved = moved_cluster_file(name_or_file, path, loaded.scenario.has_compose());
    // A capsule with images, which are its inputs without a hash, is meant to travel.
    const bool travels =
        loaded.capsule && std::ranges::count(loaded.capsule->input(), 0U, &sim::RunInput::hash) > 0;
    if (moved.empty() || !travels) {
      return fmt::format(
          "{} needs the cluster file {}, which is not there; if it has moved, give --cluster {}",
          name_or_file, path, moved.empty() ? "FILE" : shell_word(moved));
    }
    path = moved;
  }
  if (std::error_code ignored; loaded.scenario.has_compose()) {
    const std::string near = moved_cluster_file(name_or_file, path, /*has_project=*/false);
    if (!near.empty() && !fs::equivalent(near, path, ignored)) {
      fmt::print(stderr, "{}",
                 sim::wrapped(program_name() + ": ",
                              fmt::format("warning: this runs {}; for its copy, add --cluster {}",
                                          printable(path), shell_word(near))));
    }
  }
  loaded.subject = {};
  return open_subject(choice, {.file = path, .compose = loaded.scenario.compose()}, loaded);
}

int load_error(const LoadedRun& loaded, const std::string& error) {
  const int code = usage_error(error);
  return loaded.blames_computer ? kExitEnvironment : code;
}

sim::ClusterSource source_in(const std::string& path, const sim::Subject& subject) {
  std::error_code ignored;
  const fs::path folder = fs::weakly_canonical(fs::absolute(path, ignored).parent_path(), ignored);
  const auto named = [&](const fs::path& target, const fs::path& top) {
    const fs::path down = folder.lexically_relative(top);
    return down.empty() || *down.begin() == ".." ? target : target.lexically_relative(folder);
  };
  sim::ClusterSource source = subject.source;
  if (!source.file.empty()) source.file = named(source.file, fs::path(source.file).parent_path());
  if (auto& command = source.command)
    command->set_directory(named(command->directory(), command->directory()));
  return source;
}

std::string spec_of(const LoadedRun& loaded, uint64_t seed,
                    const std::vector<std::string>& assignments, sim::RunSpec& spec) {
  sim::ScenarioPart culprit;
  const std::string error =
      sim::make_run_spec(loaded.subject, loaded.scenario, seed, assignments, spec, &culprit);
  if (!error.empty()) {
    return sim::with_line_to_write(
        sim::location_prefix(culprit, loaded.locations) + error,
        corrected_line(loaded.subject, loaded.scenario, seed, assignments, culprit));
  }
  for (const std::string& path :
       ignored_parameters(spec.subject, loaded.scenario.params(), spec.params)) {
    fmt::print(stderr, "{}: warning: the parameter {} means nothing in this run\n", program_name(),
               path);
  }
  if (spec.params.groups() > 1 && !sim::is_server_level(spec.params)) {
    fmt::print(stderr, "{}: warning: the node level simulates only the first of the {} groups\n",
               program_name(), spec.params.groups());
  }
  return {};
}

bool may_write_file(const std::string& path) {
  std::error_code ignored;
  const bool is_there = fs::exists(path, ignored);
  fs::create_directories(fs::path(path).parent_path(), ignored);
  std::FILE* file = std::fopen(path.c_str(), "ab");
  if (file == nullptr) {
    fmt::print(stderr, "{}: {}: {}\n", program_name(), path, std::strerror(errno));
    return false;
  }
  std::fclose(file);
  if (!is_there) fs::remove(fs::canonical(path, ignored), ignored);  // not a link that leads to it
  return true;
}

bool write_text_file(const std::string& path, std::string_view text) {
  std::FILE* file = std::fopen(path.c_str(), "wb");
  bool written = file != nullptr && std::fwrite(text.data(), 1, text.size(), file) == text.size();
  if (file != nullptr) written = std::fclose(file) == 0 && written;
  if (!written) fmt::print(stderr, "{}: {}: {}\n", program_name(), path, std::strerror(errno));
  return written;
}

}  // namespace tally::tools
