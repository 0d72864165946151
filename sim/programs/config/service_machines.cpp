// Works out what runs on the machine of each service, from its keys and its image.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <filesystem>  // allow(os-header): a project is read before any run

#include "core/text.h"
#include "sim/programs/config/compose_project.h"
#include "sim/programs/config/containers.h"

namespace tally::sim {
namespace {

std::string quoted_for_shell(const std::string& word) {
  if (word.find_first_of(" \t\n\"'`$&|;<>()[]{}*?!#~\\") == word.npos) return word;
  return fmt::format("'{}'", fmt::join(parts_of(word, '\''), "'\\''"));
}

std::string saving_commands(const Project& project, const std::string& archive) {
  const std::string compose = "docker compose -f " + quoted_for_shell(project.path);
  std::string commands;
  if (!std::ranges::all_of(project.services, &Service::is_built))
    commands += compose + " pull --ignore-buildable && ";
  if (std::ranges::any_of(project.services, &Service::is_built)) commands += compose + " build && ";
  std::set<std::string> tags;
  for (const Service& service : project.services) {
    // A saved image has no digest of its registry, and without a tag, all versions would be saved.
    std::string tag = service.image.substr(0, service.image.find('@'));
    if (tag.find(':', tag.rfind('/') + 1) == tag.npos) tag += ":latest";
    if (tags.insert(quoted_for_shell(tag)).second && service.image.find('@') != tag.npos)
      commands += fmt::format("docker tag {} {} && ", quoted_for_shell(service.image),
                              quoted_for_shell(tag));
  }
  return fmt::format("{}docker save -o {} {}", commands, quoted_for_shell(archive),
                     fmt::join(tags, " "));
}

std::map<std::string, ImagePtr> images_of(const Project& project) {
  const std::string archive = std::filesystem::path(project.path).replace_filename("images.tar");
  std::set<std::string> missing;
  for (const Service& service : project.services) missing.insert(service.image);
  std::string why = "does not exist";
  if (std::error_code ignored; std::filesystem::exists(archive, ignored)) {
    try {
      std::map<std::string, ImagePtr> images = open_tagged_images(archive, missing);
      for (const auto& [tag, image] : images) missing.erase(tag);
      if (missing.empty()) return images;
    } catch (const ImageError& error) {
      throw ProjectError{archive + ": " + error.text, error.is_environment};
    }
    why = fmt::format("lacks {} for linux/amd64", fmt::join(missing, ", "));
  }
  throw ProjectError{
      fmt::format("{} {}. Tally contacts no registry or daemon. To make that file, run: {}",
                  archive, why, saving_commands(project, archive))};
}

// `command` is the service's own, or one that changes it. The result has no arguments.
ProgramStart service_start(const Service& service, const ServiceCommand& command,
                           const ImagePtr& image, const std::string& host_name) {
  const auto chosen = [&](std::string ServiceCommand::*field, const std::string& of_image) {
    return !(command.*field).empty()           ? command.*field
           : !(service.command.*field).empty() ? service.command.*field
                                               : of_image;
  };
  Account account = account_of(*image, chosen(&ServiceCommand::user, image->config.user));
  for (const std::string& group : service.groups)
    account.groups.push_back(account_of(*image, ":" + group).ids.group);
  std::map<std::string, std::string> variables = usual_environment();
  add_image_environment(*image, host_name, variables);
  const auto is_home = [](const std::string& line) { return line.starts_with("HOME="); };
  if (std::ranges::none_of(image->config.environment, is_home)) variables["HOME"] = account.home;
  for (const ServiceCommand* one : {&service.command, &command}) {
    for (const auto& [name, value] : one->environment) {
      if (value) variables[name] = *value;
      if (!value && name != "PATH") variables.erase(name);
    }
  }
  add_simulator_variables(variables);
  ProgramStart start{
      .directory = image->top.resolve(chosen(&ServiceCommand::directory, image->config.directory)),
      .image = image,
      .account = account};
  if (start.directory.empty()) start.directory = "/";
  for (const auto& [name, value] : variables)
    start.environment.push_back(fmt::format("{}={}", name, value));
  return start;
}

std::vector<std::string> main_command(const Service& service, const ImageConfig& config) {
  std::vector<std::string> all = service.entrypoint.value_or(config.entrypoint);
  std::vector<std::string> rest = service.command.words.value_or(std::vector<std::string>());
  if (!service.command.words && !service.entrypoint) rest = config.command;
  if (all == std::vector<std::string>{""}) all.clear();
  all.insert(all.end(), rest.begin(), rest.end());
  if (all.empty()) refuse_service(service, "it needs a `command`");
  return all;
}

void add_health_check(const Service& service, const HealthCheck& of_image, ServiceRules& rules,
                      Launch& launch) {
  const HealthCheck& own = service.health;
  std::vector<std::string> words = own.test.empty() ? of_image.test : own.test;
  if (words.size() < 2 || words[0] == "NONE") return;
  if (words[0] == "CMD-SHELL") words.insert(words.begin() + 1, {"/bin/sh", "-c"});
  launch.probe.emplace(launch.start).arguments.assign(words.begin() + 1, words.end());
  // A job often borrows the image of a server.
  rules.must_get_healthy = !own.test.empty() || (!service.command.words && !service.entrypoint);
  const auto take = [&](int64_t HealthCheck::*field, Duration& span) {
    const Duration given(own.*field > 0 ? own.*field : of_image.*field);
    if (given > Duration(0)) span = std::clamp<Duration>(given, ms(1), std::chrono::hours(1));
  };
  take(&HealthCheck::interval_ns, rules.health.interval);
  take(&HealthCheck::timeout_ns, rules.health.timeout);
  take(&HealthCheck::start_period_ns, rules.health.start_period);
  take(&HealthCheck::start_interval_ns, rules.health.start_interval);
  if (const int64_t count = own.retries > 0 ? own.retries : of_image.retries; count > 0)
    rules.health.retries = count;
}

Launch launch_of(const Replica& replica, const ImagePtr& image) try {
  const Service& service = *replica.service;
  Launch launch;
  launch.service = std::make_shared<ServiceRules>(service.rules);
  launch.title = printable(service.name);
  ServiceRules& rules = *launch.service;
  const std::string host_name = service.host_name.empty() ? replica.name() : service.host_name;
  rules.container = {host_name, "", {}, service.file_modes, service.rules.container.has_init};
  rules.host_line = service.full_name.empty() ? host_name : service.full_name + " " + host_name;
  for (const auto& [name, address] : service.extra_hosts)
    rules.container.extra_hosts += fmt::format("{} {}\n", address, name);
  launch.start = service_start(service, service.command, image, host_name);
  launch.start.arguments = main_command(service, image->config);
  for (const ServiceCommand& hook : service.post_start) {
    if (!hook.words || hook.words->empty())
      refuse_service(service, "`post_start` needs a `command`");
    rules.post_start.emplace_back(service_start(service, hook, image, host_name)).arguments =
        *hook.words;
    rules.post_start.back().leaves_children = true;
  }
  add_health_check(service, image->config.health, rules, launch);
  rules.stop_signal =
      service.stop_signal.empty() ? image->config.stop_signal : signal_named(service.stop_signal);
  for (const std::string& port : service.ports) rules.ports.insert(port.substr(0, port.find('/')));
  for (const std::string& port : image->config.ports)
    rules.ports.insert(port.substr(0, port.find('/')));
  launch.may_exit = rules.restart != ServiceRules::Restart::kNo;
  launch.files = service.files;
  if (const int64_t bytes = service.memory_bytes.value_or(0); bytes > 0)
    launch.memory_bytes = static_cast<uint64_t>(bytes);
  return launch;
} catch (const ImageError& error) {
  refuse_service(*replica.service, error.text);
}

void add_dependency(const Service& service, uint32_t number, uint32_t other,
                    StartCondition condition, ClusterSetup& setup) {
  const Launch& needed = setup.nodes[other];
  const auto refuse = [&](const char* why) {
    refuse_service(
        service, fmt::format("`depends_on` waits for {}, which {}", setup.node_names[other], why));
  };
  if (setup.test == other) refuse("is the test, and starts after all other services");
  if (condition == StartCondition::kHealthy) {
    if (!needed.probe) refuse("has no `healthcheck`");
    needed.service->must_get_healthy = needed.service->is_health_awaited = true;
  }
  if (condition == StartCondition::kCompleted) {
    if (needed.service->restart == ServiceRules::Restart::kAlways)
      refuse("`restart` never lets end");
    needed.service->runs_once = true;
  }
  setup.nodes[number].service->needs[other] = condition;
}

}  // namespace

void add_services(const Project& project, ClusterSetup& setup) {
  const std::map<std::string, ImagePtr> images = images_of(project);
  setup.images.insert(images.begin(), images.end());
  const std::vector<Replica> replicas = project.replicas();
  const auto first = static_cast<uint32_t>(setup.nodes.size());
  for (const Replica& replica : replicas) {
    Launch launch = launch_of(replica, images.at(replica.service->image));
    launch.kind = static_cast<int>(first + (replica.service - project.services.data()));
    add_mounts(project, replica, launch, setup);
    setup.nodes.push_back(std::move(launch));
  }
  for (uint32_t one = 0; one < replicas.size(); ++one) {
    const Service& service = *replicas[one].service;
    for (uint32_t other = 0; other < replicas.size(); ++other) {
      if (const auto need = service.needs.find(replicas[other].service->name);
          need != service.needs.end())
        add_dependency(service, first + one, first + other, need->second, setup);
    }
  }
}

}  // namespace tally::sim
