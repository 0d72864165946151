// Reads the keys of each service. Compose has already brought them into their long forms.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <filesystem>  // allow(os-header): a project is read before any run
#include <utility>

#include "core/user_text.h"
#include "sim/plan/subject.h"
#include "sim/programs/config/compose_project.h"
#include "sim/programs/config/config_value.h"
#include "sim/programs/config/real_files.h"

namespace tally::sim {
namespace {

constexpr std::string_view kUsedKeys =
    "command configs container_name depends_on deploy domainname entrypoint env_file environment "
    "extra_hosts group_add healthcheck hostname image init links mem_limit networks post_start "
    "profiles "
    "restart scale secrets stdin_open stop_grace_period stop_signal tmpfs tty user volumes "
    "working_dir";
// These concern the host or the build, or only take rights and resources from a container.
constexpr std::string_view kIgnoredKeys =
    "annotations attach blkio_config build cap_add cap_drop cgroup_parent cpu_count cpu_percent "
    "cpu_period cpu_quota cpu_shares cpus cpuset develop dns_opt expose label_file labels logging "
    "mac_address mem_reservation mem_swappiness memswap_limit oom_kill_disable oom_score_adj "
    "pids_limit platform ports pull_policy read_only security_opt shm_size storage_opt sysctls "
    "ulimits";
constexpr std::string_view kIgnoredValues =
    "cgroup=private ipc=private ipc=shareable isolation=default network_mode=bridge runtime=runc "
    "userns_mode=host";
// The last parts of the names of sysctls that only tune or harden the network.
constexpr std::string_view kHarmlessSysctls =
    "accept_redirects disable_ipv6 ip_local_port_range ip_unprivileged_port_start secure_redirects "
    "send_redirects somaxconn tcp_max_syn_backlog tcp_syncookies";
// Docker's defaults, and those that servers use only for tuning.
constexpr std::string_view kHarmlessCapabilities =
    "AUDIT_WRITE CHOWN DAC_OVERRIDE FOWNER FSETID IPC_LOCK KILL MKNOD NET_BIND_SERVICE NET_RAW "
    "SETFCAP SETGID SETPCAP SETUID SYS_CHROOT SYS_NICE SYS_PTRACE SYS_RESOURCE";

bool is_listed_in(std::string_view list, std::string_view word) {
  return std::ranges::count(parts_of(list, ' '), word) > 0;
}

ServiceCommand service_command_in(const ConfigValue& keys) {
  ServiceCommand command{{}, {}, keys["user"].text(), keys["working_dir"].text()};
  if (keys["command"]) command.words = keys["command"].texts();
  for (const auto& [name, value] : keys["environment"].entries())
    command.environment[name] = value ? std::optional(value.text()) : std::nullopt;
  return command;
}

std::optional<os::Subnet> subnet_of(const ConfigValue& network) {
  for (const ConfigValue& range : network["ipam"]["config"].items()) {
    const ConfigValue subnet = range["subnet"];
    if (!subnet || subnet.text().find(':') != std::string::npos) continue;
    const uint32_t first = (range["ip_range"] ? range["ip_range"] : subnet).address();
    const uint32_t gateway = range["gateway"] ? range["gateway"].address() : first + 1;
    return os::Subnet{first + 2, subnet.subnet_bits(), gateway};
  }
  return std::nullopt;
}

std::string network_name(const ConfigValue& top, const std::string& key) {
  return top["networks"][key]["name"].text(top["name"].text() + "_" + key);
}

class ServiceReader {
 public:
  ServiceReader(const ConfigValue& top, const Project& project, const std::string& name)
      : top_(top), keys_(top["services"][name]), project_(project) {
    service.name = name;
    for (const ConfigValue& count : {keys_["scale"], keys_["deploy"]["replicas"]}) {
      if (count) service.count = count.number(100'000);
    }
    if (service.count > 0) read();
  }

  Service service;
  std::set<std::string> lacks;  // what it has, and the simulator does not
  std::set<std::string> ignored;

 private:
  void read() {
    read_program();
    read_life();
    read_names();
    for (const ConfigValue& mount : keys_["volumes"].items()) read_mount(mount);
    for (const std::string& path : keys_["tmpfs"].texts()) {
      service.mounts[path.substr(0, path.find(':'))] = {ServiceMount::Kind::kTemporary};
      if (path.find(':') != path.npos) ignored.insert("the options of tmpfs");
    }
    read_files("configs", "/");
    read_files("secrets", "/run/secrets/");
    read_rights();
    sort_keys();
  }

  void lack(const std::string& what) { lacks.insert(what); }

  void sort_keys() {
    for (const auto& [key, value] : keys_.entries()) {
      if (is_listed_in(kUsedKeys, key)) {
        value.add_unread_keys(key, ignored);
      } else if (is_listed_in(kIgnoredKeys, key) ||
                 (value.is_text() && is_listed_in(kIgnoredValues, key + "=" + value.text()))) {
        ignored.insert(key);
      } else if (value.is_on() && !key.starts_with("x-")) {
        lack(fmt::format("`{}`", key));
      }
    }
  }

  void read_rights() {
    for (const auto& [name, value] : keys_["sysctls"].entries()) {
      if (!is_listed_in(kHarmlessSysctls, name.substr(name.rfind('.') + 1)))
        lack(fmt::format("`sysctls: {}`", name));
    }
    for (const std::string& name : keys_["cap_add"].texts()) {
      if (!is_listed_in(kHarmlessCapabilities, name.substr(name.starts_with("CAP_") ? 4 : 0)))
        lack(fmt::format("`cap_add: {}`", name));
    }
    if (keys_["deploy"]["resources"]["reservations"]["devices"].is_on()) lack("`devices`");
  }

  void read_program() {
    service.is_built = static_cast<bool>(keys_["build"]);
    service.image = keys_["image"].text(project_.name + "-" + service.name);
    if (keys_["entrypoint"]) service.entrypoint = keys_["entrypoint"].texts();
    service.command = service_command_in(keys_);
    for (const ConfigValue& hook : keys_["post_start"].items()) {
      service.post_start.push_back(service_command_in(hook));
      if (hook["privileged"].is_on()) lack("`privileged`");
    }
    service.groups = keys_["group_add"].texts();
    for (const ConfigValue& limit :
         {keys_["mem_limit"], keys_["deploy"]["resources"]["limits"]["memory"]}) {
      if (limit && limit.text() != "-1") service.memory_bytes = limit.number(int64_t{1} << 50);
    }
  }

  void read_life() {
    using Restart = ServiceRules::Restart;
    ServiceRules& rules = service.rules;
    const ConfigValue policy = keys_["deploy"]["restart_policy"];
    const std::string restart =
        policy ? policy["condition"].text("any") : keys_["restart"].text("no");
    rules.restart = restart == "no" || restart == "none" ? Restart::kNo
                    : restart.starts_with("on-failure")  ? Restart::kOnFailure
                                                         : Restart::kAlways;
    if (restart.find(':') != restart.npos) ignored.insert("the limit of restart");
    rules.container.has_init = keys_["init"].is_on();
    rules.has_input = keys_["stdin_open"].is_on() || keys_["tty"].is_on();
    if (keys_["stop_grace_period"]) rules.stop_time = keys_["stop_grace_period"].span();
    service.stop_signal = keys_["stop_signal"].text();
    const ConfigValue health = keys_["healthcheck"];
    service.health = {health["test"].texts(),
                      health["interval"].span().count(),
                      health["timeout"].span().count(),
                      health["start_period"].span().count(),
                      health["start_interval"].span().count(),
                      health["retries"] ? health["retries"].number(INT64_MAX / 16) : 0};
    if (health["disable"].is_on()) service.health.test = {"NONE"};
    for (const auto& [name, need] : keys_["depends_on"].entries()) {
      const std::string condition = need["condition"].text();
      need.accept("required");  // compose has already refused a required service that is off
      service.needs[name] = condition == "service_healthy" ? StartCondition::kHealthy
                            : condition == "service_completed_successfully"
                                ? StartCondition::kCompleted
                                : StartCondition::kStarted;
    }
  }

  void read_names() {
    service.host_name = keys_["hostname"].text();
    service.container_name = keys_["container_name"].text();
    if (keys_["networks"].entries().empty()) service.networks[network_name(top_, "default")];
    for (const auto& [key, network] : keys_["networks"].entries()) {
      Service::Attachment& attachment = service.networks[network_name(top_, key)];
      for (const std::string& alias : network["aliases"].texts()) attachment.aliases.insert(alias);
      if (network["ipv4_address"]) attachment.address = network["ipv4_address"].address();
      if (network["ipv6_address"]) lack("`ipv6_address`");
    }
    if (keys_["domainname"] && keys_["hostname"])
      service.full_name = service.host_name + "." + keys_["domainname"].text();
    for (const std::string& link : keys_["links"].texts())
      service.links[link.substr(link.find(':') + 1)] = link.substr(0, link.find(':'));
    for (const ConfigValue& port : keys_["ports"].items())
      service.ports.insert(port["target"].text());
    for (const std::string& port : keys_["expose"].texts()) service.ports.insert(port);
    read_extra_hosts(keys_["extra_hosts"]);
  }

  // Versions of compose differ in the form.
  void read_extra_hosts(const ConfigValue& hosts) {
    const auto add = [&](const std::string& name, const std::string& address) {
      if (address == "host-gateway") {
        ignored.insert("host-gateway in extra_hosts");
      } else {
        service.extra_hosts.emplace(name, address);
      }
    };
    if (hosts.is_map()) {
      for (const auto& [name, address] : hosts.entries()) add(name, address.text());
      return;
    }
    for (const std::string& line : hosts.texts())
      add(line.substr(0, line.find_first_of("=:")), line.substr(line.find_first_of("=:") + 1));
  }

  ServiceMount bind_of(const std::string& source, bool is_read_only, bool must_exist) {
    namespace fs = std::filesystem;
    std::error_code error;
    const fs::path named = fs::path(project_.folder) / source;
    std::string path = fs::weakly_canonical(named, error);
    if (path.empty()) path = named.lexically_normal();
    if (path.ends_with('/')) path.pop_back();
    const auto is_of_host = [&](const char* folder) {
      return lies_within(path, folder) && !lies_within(project_.folder, folder);
    };
    if (source.ends_with(".sock") || path.empty() || is_of_host("/dev") || is_of_host("/proc") ||
        is_of_host("/sys") || fs::is_other(path, error)) {
      lack(fmt::format("the host's {} in `volumes`", source));
    } else if (lies_within(path, project_.folder + "/~") && !fs::exists(path, error)) {
      refuse_service(service, fmt::format("to mount {}, add --env HOME", excerpt(source)));
    } else if (must_exist && !fs::exists(path, error)) {
      refuse_service(service, fmt::format("it mounts {}, which does not exist", excerpt(source)));
    }
    return {.kind = ServiceMount::Kind::kBind, .source = path, .is_read_only = is_read_only};
  }

  void read_mount(const ConfigValue& keys) {
    const std::string target = keys["target"].text();
    // Compose takes a volume with a name of one letter for a drive of Windows.
    if (target.find(':') == 1)
      refuse_service(service, excerpt(target) + " in `volumes` is no path of Linux");
    const std::string type = keys["type"].text();
    const std::string source = keys["source"].text();
    if (source == "/dev/null") return service.files[target].clear();
    if (is_listed_in("/dev/random /dev/urandom", source) && target.starts_with("/dev/")) return;
    ServiceMount& mount = service.mounts[target];
    const bool is_read_only = type != "tmpfs" && keys["read_only"].is_on();
    const ConfigValue volume = top_["volumes"][source];
    const ConfigValue options = volume["driver_opts"];
    if (type == "tmpfs") {
      mount.kind = ServiceMount::Kind::kTemporary;
    } else if (type == "bind") {
      const ConfigValue creates = keys["bind"]["create_host_path"];
      mount = bind_of(source, is_read_only, /*must_exist=*/creates && !creates.is_on());
    } else if (type != "volume") {
      lack(fmt::format("`volumes` of the type {}", type));
    } else if (std::ranges::count(parts_of(options["o"].text(), ','), "bind") > 0) {
      mount = bind_of(options["device"].text(), is_read_only, /*must_exist=*/false);
    } else if (options["type"].text("tmpfs") != "tmpfs" ||
               volume["driver"].text("local") != "local") {
      lack(fmt::format("the `driver` or `driver_opts` of the volume {}", source));
    } else {
      const std::string subpath = keys["volume"]["subpath"].text();
      mount = {ServiceMount::Kind::kVolume,
               volume["name"].text(source),
               subpath,
               is_read_only,
               subpath.empty() && !keys["volume"]["nocopy"].is_on(),
               options["type"].is_on()};
    }
  }

  void read_files(const std::string& key, const std::string& folder) {
    for (const ConfigValue& use : keys_[key].items()) {
      const std::string name = use["source"].text();
      const std::string path = std::filesystem::path(folder) / use["target"].text(name);
      const ConfigValue file = top_[key][name];
      if (file["file"]) {
        service.mounts[path] =
            bind_of(file["file"].text(), /*is_read_only=*/true, /*must_exist=*/true);
      } else if (file["content"]) {
        service.files[path] = file["content"].text();
        service.file_modes[path] = use["mode"] ? use["mode"].file_mode() & 0555 : 0444;
      } else {
        lack(fmt::format("`{}` without `file` or `content`", key));
      }
    }
  }

  const ConfigValue& top_;
  const ConfigValue keys_;
  const Project& project_;
};

}  // namespace

void read_services(const Datum& config, Project& project, std::set<std::string>& warnings) {
  const ConfigValue top(config);
  project.name = top["name"].text();
  std::map<std::set<std::string>, std::vector<std::string>> names_by_lacks;
  std::set<std::string> ignored;
  int64_t count = 0;
  for (const auto& [name, keys] : top["services"].entries()) {
    ServiceReader reader(top, project, name);
    if (!reader.lacks.empty()) names_by_lacks[reader.lacks].push_back(name);
    ignored.merge(reader.ignored);
    count += reader.service.count;
    if (reader.service.count > 0) project.services.push_back(std::move(reader.service));
  }
  std::vector<std::string> reasons;
  for (const auto& [lacks, names] : names_by_lacks)
    reasons.push_back(fmt::format("service '{}': the simulator lacks {}", fmt::join(names, "', '"),
                                  fmt::join(lacks, ", ")));
  if (count < 1 || count > kProgramNodesMax)
    reasons.push_back(fmt::format("it starts {} containers, and a cluster has 1 to {} nodes", count,
                                  kProgramNodesMax));
  if (!reasons.empty()) throw ProjectError{fmt::to_string(fmt::join(reasons, "; "))};
  for (const auto& [name, network] : top["networks"].entries()) {
    const std::string own_name = network_name(top, name);
    if (const std::optional<os::Subnet> subnet = subnet_of(network))
      project.subnets[own_name] = *subnet;
    network.add_unread_keys("networks", ignored);
  }
  for (const auto& [name, volume] : top["volumes"].entries()) {
    if (volume["external"].is_on())
      warnings.insert(fmt::format("the external volume {} begins empty", excerpt(name)));
  }
  if (!ignored.empty())
    warnings.insert(
        fmt::format("these keys of the compose file are ignored: {}", fmt::join(ignored, ", ")));
}

}  // namespace tally::sim
