// Gets the configuration of a project from compose.
#include "sim/programs/config/compose_project.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <array>
#include <cstdlib>
#include <filesystem>  // allow(os-header): a project is read before any run

#include "core/text.h"
#include "core/user_text.h"
#include "sim/explain/program_log.h"
#include "sim/programs/config/real_files.h"
#include "sim/programs/process/real_command.h"

namespace tally::sim {
namespace {

namespace fs = std::filesystem;

// No other variable of the user's shell may reach a run.
std::vector<std::string> compose_environment(const Project& project, const ComposeRecord& record) {
  std::map<std::string, std::string> all = {{"PWD", project.folder}};
  for (const auto& [name, rest] : {std::pair("HOME", "/.docker"), std::pair("DOCKER_CONFIG", "")}) {
    // allow(environment): docker only finds its plugins there
    if (const char* value = std::getenv(name)) all["DOCKER_CONFIG"] = std::string(value) + rest;
  }
  // Host names and tags have the project's name, which is that of its folder unless it is given.
  if (const std::optional<Datum> old = object_in(record.config()); old && old->find("name"))
    all["COMPOSE_PROJECT_NAME"] = old->find("name")->text;
  for (const std::string& one : record.environment()) {
    if (std::string error = add_given_variable(one, all); !error.empty()) throw ProjectError{error};
  }
  std::vector<std::string> lines;
  lines.reserve(all.size());
  for (const auto& [name, value] : all) lines.push_back(fmt::format("{}={}", name, value));
  return lines;
}

// As `docker compose up` does, a file with a default name takes the first override file beside it.
std::vector<std::string> files_of(const Project& project) {
  const fs::path folder = project.folder;
  const fs::path name = fs::path(project.path).filename();
  if (name.stem() != "compose" && name.stem() != "docker-compose") return {folder / name};
  for (const char* other : {"compose.override.yml", "compose.override.yaml",
                            "docker-compose.override.yml", "docker-compose.override.yaml"}) {
    if (std::error_code ignored; name.extension() != ".json" && fs::exists(folder / other, ignored))
      return {folder / name, folder / other};
  }
  return {folder / name};
}

std::string text_of_files(const Project& project) {
  std::string text;
  for (const std::string& file : files_of(project)) text += read_cluster_text(file).text;
  return text;
}

// Returns true if compose may have put values into the project that are in none of its files. An
// included or extended file can bring its own .env.
bool may_have_secrets(const Project& project, const ComposeRecord& record) {
  const auto is_name = [](const std::string& one) { return one.find('=') == one.npos; };
  const std::string text = text_of_files(project);
  const auto has_key = [&](const char* key) { return text.find(key) != text.npos; };
  std::error_code ignored;
  return fs::exists(project.folder + "/.env", ignored) ||
         std::ranges::any_of(record.environment(), is_name) ||
         std::ranges::any_of(std::array{"env_file", "include", "extends"}, has_key);
}

std::optional<Datum> copy_in(const ComposeRecord& record) {
  std::optional<Datum> copy = object_in(record.config());
  if (copy && copy->find("services") == nullptr) copy.reset();
  return copy;
}

// Returns nullopt if compose is not installed. Its version 1 prints no JSON.
std::optional<CommandOutput> ask_compose(const Project& project, const ComposeRecord& record) {
  using Words = std::vector<std::string>;
  for (const Words& tool : {Words{"docker-compose"}, Words{"docker", "compose"}}) {
    const auto run = [&](Words command) {
      command.insert(command.begin(), tool.begin(), tool.end());
      return run_real_command(command, compose_environment(project, record));
    };
    Words words;
    for (const std::string& file : files_of(project)) words.insert(words.end(), {"-f", file});
    words.insert(words.end(), {"config", "--format", "json"});
    const CommandOutput config = run(words);
    if (config.has_succeeded) return config;
    const CommandOutput version = run({"version", "--short"});
    if (version.has_succeeded && !version.output.starts_with("1.")) return config;
  }
  return std::nullopt;
}

// Without the times and levels of its logger.
std::set<std::string> messages_of_compose(const std::string& errors) {
  std::set<std::string> messages;
  for (std::string_view line : parts_of(errors, '\n')) {
    constexpr std::string_view kField = " msg=\"";
    if (line.find(kField) != line.npos && line.ends_with('"')) {
      line.remove_suffix(1);
      line.remove_prefix(std::min(line.size(), line.find(kField) + kField.size()));
    }
    std::string message(trimmed(line));
    std::erase(message, '\\');
    if (!message.empty()) messages.insert(printable(message));
  }
  return messages;
}

Datum config_in(const std::string& text) {
  std::optional<Datum> config = object_in(text);
  if (!config || config->find("services") == nullptr)
    throw ProjectError{
        "it has no services, or is not what `docker compose config --format json` prints"};
  return std::move(*config);
}

Datum saved_config(const std::string& path, const ComposeRecord& record,
                   std::set<std::string>& warnings) {
  if (!record.environment().empty())
    warnings.insert("--env cannot change the saved output of compose");
  const CleanText text = read_cluster_text(path);
  if (!text.ok()) throw ProjectError{text.error};
  return config_in(text.text);
}

// Returns nullopt if the copy in `record` must stand in for the project.
std::optional<Datum> find_config(const Project& project, const ComposeRecord& record,
                                 std::set<std::string>& warnings) {
  std::error_code ignored;
  if (!fs::exists(project.path, ignored)) {
    if (copy_in(record)) return std::nullopt;
    throw ProjectError{"there is no such compose file"};
  }
  const CleanText text = read_cluster_text(project.path);
  if (!text.ok()) throw ProjectError{text.error};
  // People can write JSON too, but compose always prints a name.
  if (const std::optional<Datum> saved = object_in(text.text); saved && saved->find("name")) {
    return saved_config(project.path, record, warnings);
  }
  const std::optional<CommandOutput> asked = ask_compose(project, record);
  const std::set<std::string> said = messages_of_compose(asked ? asked->errors : "");
  if (asked && asked->has_succeeded) {
    for (const std::string& message : said) warnings.insert("compose says: " + message);
    return config_in(asked->output);
  }
  const std::string why =
      asked ? fmt::format("compose, which gets variables only from .env and --env, says: {}",
                          fmt::join(said, "; "))
            : "Docker Compose 2 or later is not installed";
  if (copy_in(record)) {
    warnings.insert("the project is run as it was recorded, because " + why);
    return std::nullopt;
  }
  if (asked) throw ProjectError{why};
  const std::string saved = fs::path(project.path).replace_extension(".json");
  if (saved != project.path && fs::exists(saved, ignored)) {
    warnings.insert(fmt::format("the project is read from {}, because {}", printable(saved), why));
    return saved_config(saved, record, warnings);
  }
  throw ProjectError{
      fmt::format("{}. Install Docker's compose plugin, or conda-forge's docker-compose; no daemon "
                  "is needed. Or save the output of `docker compose config --format json "
                  "--no-path-resolution` elsewhere, and copy it to {}",
                  why, saved),
      true};
}

// Lets the project move: paths near it become relative, and what only builds need is left out.
void make_portable(Datum& datum, const fs::path& folder, int depth) {
  const bool is_map = datum.kind == Datum::Kind::kMap;
  for (size_t i = is_map ? 1 : 0; i < datum.items.size(); i += is_map ? 2 : 1) {
    // At the depth 1, the keys are the user's names.
    const std::string key = is_map && depth != 1 ? datum.items[i - 1].text : "";
    Datum& value = datum.items[i];
    if (key == "build" || key == "develop" || key == "env_file" || key == "label_file" ||
        (key.starts_with("x-") && depth <= 2)) {
      if (depth <= 2) value.items.clear();
    }
    if (key != "environment") make_portable(value, folder, depth + 1);
    if ((key != "source" && key != "file" && key != "device") || !value.text.starts_with('/'))
      continue;
    const std::string top = folder.string().substr(0, folder.string().find('/', 1));
    if (lies_within(value.text, top)) value.text = fs::path(value.text).lexically_relative(folder);
  }
}

}  // namespace

void refuse_service(const Service& service, const std::string& reason) {
  throw ProjectError{fmt::format("service '{}': {}", service.name, reason)};
}

std::string Replica::name() const {
  return service->count == 1 ? service->name : fmt::format("{}-{}", service->name, number);
}

std::vector<Replica> Project::replicas() const {
  std::vector<Replica> all;
  for (const Service& service : services) {
    for (int64_t number = 1; number <= service.count; ++number) all.push_back({&service, number});
  }
  return all;
}

bool is_compose_file(const std::string& path) {
  const CleanText file = read_cluster_text(path);
  const std::string text = "\n" + file.text;
  if (trimmed(text).starts_with('{') || text.find("\nservices:") != text.npos) return true;
  const std::string extension = lower_case(fs::path(path).extension().string());
  return extension == ".yaml" || extension == ".yml" || extension == ".json";
}

Project load_project(const std::string& path, ComposeRecord& record,
                     std::set<std::string>& warnings) {
  std::error_code ignored;
  Project project;
  project.path = path;
  project.folder = fs::weakly_canonical(fs::absolute(path, ignored).parent_path(), ignored);
  std::optional<Datum> copy = copy_in(record);
  std::optional<Datum> found = find_config(project, record, warnings);
  Datum& config = found ? *found : *copy;
  make_portable(config, project.folder, 0);
  read_services(config, project, warnings);
  project.content = datum_text(config, Syntax::kJson);
  record.set_config(project.content);
  if (!found || !may_have_secrets(project, record)) return project;
  const Datum name{.kind = Datum::Kind::kMap,
                   .items = {{.kind = Datum::Kind::kString, .text = "name"},
                             {.kind = Datum::Kind::kString, .text = project.name}}};
  record.set_config(datum_text(name, Syntax::kJson));
  // Even a hash would give a short password away. A file with a copy expects the hash of one.
  if (!copy) project.content = text_of_files(project);
  return project;
}

}  // namespace tally::sim
