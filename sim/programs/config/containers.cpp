#include "sim/programs/config/containers.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

#include "core/text.h"
#include "sim/programs/config/real_files.h"
#include "sim/world/sim_tcp.h"

namespace tally::sim {

std::string saving_advice(const std::string& name) {
  const auto is_plain = [](char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9');
  };
  const auto may_occur = [&](char c) {
    return is_plain(c) || std::string_view("._-/:@").find(c) != std::string_view::npos;
  };
  const std::string image = name.substr(name.starts_with("docker://") ? 9 : 0);
  if (image.empty() || !is_plain(image[0]) || !std::ranges::all_of(image, may_occur) ||
      image.find(".tar") != std::string::npos || image.ends_with(".tgz"))
    return {};
  std::string file =
      image.substr(0, image.find('@')).substr(image.rfind('/', image.find('@')) + 1) + ".tar";
  std::ranges::replace(file, ':', '-');
  return fmt::format(
      ". Tally contacts no registry. Beside the cluster file, run `docker pull {0} && docker save "
      "-o {1} {0}` or `skopeo copy docker://{0} docker-archive:{1}`, and name \"{1}\"",
      image, file);
}

void add_image_environment(const Image& image, const std::string& host_name,
                           std::map<std::string, std::string>& all) {
  all.erase("LANG");
  all.erase("TZ");
  all["PATH"] = kProgramPath.substr(0, kProgramPath.rfind(':'));
  all["HOME"] = image.account.home;
  all["HOSTNAME"] = host_name;
  for (const std::string& one : image.config.environment) {
    const size_t equals = one.find('=');
    if (equals != std::string::npos) all[one.substr(0, equals)] = one.substr(equals + 1);
  }
}

std::vector<std::string> image_command(const ImageConfig& config, std::vector<std::string> words) {
  std::vector<std::string> all = config.entrypoint;
  if (words.empty()) {
    words = config.command;
  } else if (!words[0].starts_with('-')) {
    return words;
  } else {
    if (all.empty() && config.command.empty()) return {};
    if (all.empty()) all = {config.command[0]};
    if (words[0] == "--") words.erase(words.begin());
  }
  all.insert(all.end(), words.begin(), words.end());
  return all;
}

FailureText entrypoint_advice(const ProgramStart& run) {
  if (!run.image || run.image->config.entrypoint.empty() || run.arguments.empty()) return {};
  const std::vector<std::string>& entrypoint = run.image->config.entrypoint;
  // A whole command may begin with it too, with or without its folder.
  const auto is_same = [](const std::string& a, const std::string& b) {
    return a == b || a.ends_with("/" + b) || b.ends_with("/" + a);
  };
  if (std::ranges::mismatch(entrypoint, run.arguments, is_same).in1 == entrypoint.end()) return {};
  return FailureText::sentence(fmt::format(
      "`run` skips the image's ENTRYPOINT {}; to pass its words to ENTRYPOINT, as `docker run` "
      "does, begin them with \"-- \"",
      excerpt(fmt::to_string(fmt::join(entrypoint, " ")))));
}

std::string image_program_error(const Launch& launch, const std::string& name) {
  const Image& image = *launch.start.image;
  const bool is_path = name.find('/') != std::string::npos;
  const std::string folders = is_path ? "" : launch.search_path();
  bool exists = false;
  for (const std::string_view folder : parts_of(folders, ':')) {
    std::string path = is_path ? name : fmt::format("{}/{}", folder, name);
    if (!path.starts_with('/')) path.insert(0, launch.start.directory + "/");
    const std::string resolved = image.top.resolve(path);
    const ImageEntry* entry = image.top.find(resolved);
    const auto has_it = [&](const auto& volume) { return lies_within(resolved, volume.first); };
    const auto is_given = [&](const auto& file) {
      return image.top.resolve(file.first) == resolved;
    };
    if ((entry != nullptr && entry->is_program()) || std::ranges::any_of(launch.files, is_given) ||
        lies_within(resolved, kClusterFolder) ||
        (name.starts_with('/') && std::ranges::any_of(launch.volumes, has_it)))
      return {};
    exists |= entry != nullptr;
  }
  return fmt::format("the program {} is not {} {}", excerpt(name),
                     exists    ? "executable in"
                     : is_path ? "in"
                               : "in the PATH of",
                     printable(image.name));
}

std::string add_volume(const Image& image, const std::string& path, Volumes& volumes,
                       const ImagePtr& source) {
  const std::string resolved = image.top.resolve(path);
  const std::string refusal = fmt::format("the disk cannot be at {}, because ", excerpt(path));
  for (const std::string_view own : std::initializer_list<std::string_view>{
           "/dev", "/proc", "/sys", "/etc/hosts", "/usr/lib/libvoidstar.so", kSdkDirectory,
           kClusterFolder}) {
    if (lies_within(resolved, own) || lies_within(std::string(own), resolved))
      return fmt::format("{}{} is the simulator's", refusal, own);
  }
  for (std::string up = resolved; !up.empty(); up.resize(up.rfind('/'))) {
    if (image.top.find(up) != nullptr && !image.top.find(up)->is_directory())
      return refusal + excerpt(up) + " is no folder";
  }
  const auto is_inside = [&](const auto& one) {
    return !one.second && lies_within(one.first, resolved);
  };
  volumes.try_emplace(resolved, std::ranges::any_of(volumes, is_inside) ? nullptr : source);
  return {};
}

void with_lone_machine(const ClusterSetup& setup, const Launch& launch,
                       const std::function<void(Machine&)>& use) {
  const Params params;
  EventQueue queue;
  SimNetwork network(0, params.network(), 0, 1, 1, {}, queue);
  SimTcp tcp(0, params, queue, network);
  MachineOptions options{.tcp = &tcp};
  setup.give_files(launch, options);
  Machine machine(options);
  use(machine);
}

std::string image_start_error(const ClusterSetup& setup) {
  std::vector<const Launch*> launches;
  for (const Launch& node : setup.nodes) {
    if (node.prepare || (!launches.empty() && launches.back()->kind == node.kind)) continue;
    launches.push_back(&node);
    if (node.upgrade) launches.push_back(node.upgrade.get());
  }
  if (!setup.clients.empty()) launches.push_back(&setup.clients.front());
  for (const Launch* launch : launches) {
    if (!launch->start.image) continue;
    std::string error;
    with_lone_machine(setup, *launch,
                      [&](Machine& machine) { error = machine.start(launch->start); });
    if (launch->service && !error.empty()) {
      // Another service may yet put the program into a shared volume.
      const auto may_get_it = [&](const auto& mount) {
        return !mount.second.volume.empty() && mount.second.real_path.empty();
      };
      if (!launch->service->needs.empty() &&
          std::ranges::any_of(launch->service->container.mounts, may_get_it))
        continue;
      return fmt::format("service '{}': {}",
                         setup.node_names[static_cast<size_t>(launch - setup.nodes.data())], error);
    }
    if (!error.empty())
      return printable(launch->start.image->name + ": " + error) +
             entrypoint_advice(launch->start).text();
  }
  return {};
}

}  // namespace tally::sim
