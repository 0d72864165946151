// Reads the keys of each service. Compose has already brought them into their long forms.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <charconv>
#include <filesystem>  // allow(os-header): a project is read before any run
#include <utility>

#include "core/user_text.h"
#include "sim/plan/subject.h"
#include "sim/programs/config/compose_project.h"
#include "sim/programs/config/real_files.h"

namespace tally::sim {
namespace {

constexpr std::string_view kUsedKeys =
    "command configs container_name depends_on deploy domainname entrypoint env_file environment "
    "extra_hosts group_add healthcheck hostname image links mem_limit networks post_start profiles "
    "restart scale secrets stdin_open stop_grace_period stop_signal tmpfs tty user volumes "
    "working_dir";
// These concern the host or the build, or only take rights and resources from a container.
constexpr std::string_view kIgnoredKeys =
    "annotations attach blkio_config build cap_add cap_drop cgroup_parent cpu_count cpu_percent "
    "cpu_period cpu_quota cpu_shares cpus cpuset develop expose init label_file labels logging "
    "mac_address mem_reservation mem_swappiness memswap_limit oom_kill_disable oom_score_adj "
    "pids_limit platform ports pull_policy read_only security_opt shm_size storage_opt ulimits";
// Docker's defaults, and those that servers use only for tuning.
constexpr std::string_view kHarmlessCapabilities =
    "AUDIT_WRITE CHOWN DAC_OVERRIDE FOWNER FSETID IPC_LOCK KILL MKNOD NET_BIND_SERVICE NET_RAW "
    "SETFCAP SETGID SETPCAP SETUID SYS_CHROOT SYS_NICE SYS_PTRACE SYS_RESOURCE";

bool is_listed_in(std::string_view list, std::string_view word) {
  return std::ranges::count(parts_of(list, ' '), word) > 0;
}

// A part of the configuration, which may be missing. A part of the wrong type throws.
class ConfigValue {
 public:
  ConfigValue(const Datum* datum, std::string path) : datum_(datum), path_(std::move(path)) {}

  explicit operator bool() const { return datum_ != nullptr && !datum_->is_nil(); }
  ConfigValue operator[](const std::string& key) const {
    return {has_kind(Datum::Kind::kMap) ? datum_->find(key) : nullptr,
            path_.empty() ? key : path_ + "." + key};
  }
  std::map<std::string, ConfigValue> entries() const {
    std::map<std::string, ConfigValue> all;
    for (size_t i = 0; has_kind(Datum::Kind::kMap) && i < datum_->items.size(); i += 2)
      all.emplace(datum_->items[i].text, (*this)[datum_->items[i].text]);
    return all;
  }
  std::vector<ConfigValue> items() const {
    std::vector<ConfigValue> all;
    for (size_t i = 0; has_kind(Datum::Kind::kList) && i < datum_->items.size(); ++i)
      all.emplace_back(&datum_->items[i], path_);
    return all;
  }
  bool is_map() const { return *this && datum_->kind == Datum::Kind::kMap; }
  bool is_on() const {
    return *this && !datum_->is_atom("false") && !(datum_->text.empty() && datum_->items.empty());
  }

  std::string text(const std::string& otherwise = "") const {
    if (!*this) return otherwise;
    if (datum_->is_collection() || is_map() || datum_->text.find('\0') != std::string::npos)
      refuse();
    std::string plain = datum_->text;
    for (size_t at = 0; (at = plain.find("$$", at)) != plain.npos; ++at) plain.erase(at, 1);
    return plain;
  }
  std::vector<std::string> texts() const {
    std::vector<std::string> all;
    for (const ConfigValue& item : items()) all.push_back(item.text());
    return all;
  }
  int64_t number(int64_t most) const { return number_in(text(), most); }
  // Newer versions of compose print an octal string, and older ones a number.
  uint32_t file_mode() const {
    return static_cast<uint32_t>(
        number_in(text(), 07777, datum_->kind == Datum::Kind::kString ? 8 : 10));
  }
  // 0 if it is missing, or too short to matter.
  Duration span() const {
    return parse_time_span(text(), std::chrono::hours(24)).value_or(std::chrono::milliseconds(0));
  }
  // Also takes a subnet.
  uint32_t address() const {
    const std::string whole = text().substr(0, text().find('/'));
    if (std::ranges::count(whole, '.') != 3) refuse();
    uint32_t ip = 0;
    for (const std::string_view part : parts_of(whole, '.'))
      ip = ip << 8 | static_cast<uint32_t>(number_in(part, 255));
    if (ip >> 24 == 0 || ip >> 24 >= 224 || ip >> 16 == 0x7f00) refuse();
    return ip;
  }

 private:
  [[noreturn]] void refuse() const {
    throw ProjectError{
        fmt::format("`{}` cannot be {}", path_, excerpt(datum_text(*datum_, Syntax::kJson)))};
  }
  bool has_kind(Datum::Kind kind) const {
    if (*this && datum_->kind != kind) refuse();
    return static_cast<bool>(*this);
  }
  int64_t number_in(std::string_view digits, int64_t most, int base = 10) const {
    int64_t value = -1;
    if (std::from_chars(digits.begin(), digits.end(), value, base).ptr != digits.end() ||
        value < 0 || value > most)
      refuse();
    return value;
  }

  const Datum* datum_;
  std::string path_;
};

ServiceCommand service_command_in(const ConfigValue& keys) {
  ServiceCommand command{{}, {}, keys["user"].text(), keys["working_dir"].text()};
  if (keys["command"]) command.words = keys["command"].texts();
  for (const auto& [name, value] : keys["environment"].entries())
    command.environment[name] = value ? std::optional(value.text()) : std::nullopt;
  return command;
}

// What the services have that the simulator does not, and which ones have it.
using Lacks = std::map<std::string, std::set<std::string>>;

class ServiceReader {
 public:
  ServiceReader(const ConfigValue& top, const Project& project, const std::string& name,
                Lacks& lacks)
      : top_(top), keys_(top["services"][name]), project_(project), lacks_(lacks) {
    service_.name = name;
  }

  Service read(std::set<std::string>& ignored) {
    sort_keys(ignored);
    read_program();
    read_life();
    read_names();
    for (const ConfigValue& mount : keys_["volumes"].items()) read_mount(mount);
    for (const std::string& path : keys_["tmpfs"].texts())
      service_.mounts[path.substr(0, path.find(':'))] = {ServiceMount::Kind::kTemporary};
    read_files("configs", "/");
    read_files("secrets", "/run/secrets/");
    return service_;
  }

 private:
  void lack(const std::string& what) { lacks_[what].insert(service_.name); }

  void sort_keys(std::set<std::string>& ignored) {
    for (const auto& [key, value] : keys_.entries()) {
      if (is_listed_in(kIgnoredKeys, key) || (key == "network_mode" && value.text() == "bridge") ||
          (key == "ipc" && is_listed_in("private shareable", value.text()))) {
        ignored.insert(key);
      } else if (value.is_on() && !is_listed_in(kUsedKeys, key) && !key.starts_with("x-")) {
        lack(fmt::format("`{}`", key));
      }
    }
    for (const std::string& name : keys_["cap_add"].texts()) {
      if (!is_listed_in(kHarmlessCapabilities, name.substr(name.starts_with("CAP_") ? 4 : 0)))
        lack(fmt::format("`cap_add: {}`", name));
    }
    if (keys_["deploy"]["resources"]["reservations"]["devices"].is_on()) lack("`devices`");
  }

  void read_program() {
    service_.is_built = static_cast<bool>(keys_["build"]);
    service_.image = keys_["image"].text(project_.name + "-" + service_.name);
    if (keys_["entrypoint"]) service_.entrypoint = keys_["entrypoint"].texts();
    service_.command = service_command_in(keys_);
    for (const ConfigValue& hook : keys_["post_start"].items()) {
      service_.post_start.push_back(service_command_in(hook));
      if (hook["privileged"].is_on()) lack("`privileged`");
    }
    service_.groups = keys_["group_add"].texts();
    for (const ConfigValue& count : {keys_["scale"], keys_["deploy"]["replicas"]}) {
      if (count) service_.count = count.number(100'000);
    }
    for (const ConfigValue& limit :
         {keys_["mem_limit"], keys_["deploy"]["resources"]["limits"]["memory"]}) {
      if (limit && limit.text() != "-1") service_.memory_bytes = limit.number(int64_t{1} << 50);
    }
  }

  void read_life() {
    using Restart = ServiceRules::Restart;
    ServiceRules& rules = service_.rules;
    const ConfigValue policy = keys_["deploy"]["restart_policy"];
    const std::string restart =
        policy ? policy["condition"].text("any") : keys_["restart"].text("no");
    rules.restart = restart == "no" || restart == "none" ? Restart::kNo
                    : restart.starts_with("on-failure")  ? Restart::kOnFailure
                                                         : Restart::kAlways;
    rules.has_input = keys_["stdin_open"].is_on() || keys_["tty"].is_on();
    if (keys_["stop_grace_period"]) rules.stop_time = keys_["stop_grace_period"].span();
    service_.stop_signal = keys_["stop_signal"].text();
    const ConfigValue health = keys_["healthcheck"];
    service_.health = {health["test"].texts(), health["interval"].span().count(),
                       health["timeout"].span().count()};
    if (health["disable"].is_on()) service_.health.test = {"NONE"};
    for (const auto& [name, need] : keys_["depends_on"].entries()) {
      const std::string condition = need["condition"].text();
      service_.needs[name] = condition == "service_healthy" ? StartCondition::kHealthy
                             : condition == "service_completed_successfully"
                                 ? StartCondition::kCompleted
                                 : StartCondition::kStarted;
    }
  }

  void read_names() {
    service_.host_name = keys_["hostname"].text();
    std::set<std::string> names = {service_.name, keys_["container_name"].text(),
                                   service_.host_name};
    for (const auto& [key, network] : keys_["networks"].entries()) {
      for (const std::string& alias : network["aliases"].texts()) names.insert(alias);
      names.erase("");
      for (const std::string& name : names)
        service_.aliases.insert(
            fmt::format("{}.{}", name, top_["networks"][key]["name"].text(key)));
      if (network["ipv6_address"]) lack("`ipv6_address`");
      if (!network["ipv4_address"]) continue;
      if (service_.address) lack("a second `ipv4_address`");
      service_.address = network["ipv4_address"].address();
    }
    if (keys_["domainname"] && keys_["hostname"])
      service_.full_name = service_.host_name + "." + keys_["domainname"].text();
    service_.aliases.merge(names);
    service_.aliases.erase("");
    for (const std::string& link : keys_["links"].texts())
      service_.links[link.substr(link.find(':') + 1)] = link.substr(0, link.find(':'));
    for (const ConfigValue& port : keys_["ports"].items())
      service_.ports.insert(port["target"].text());
    for (const std::string& port : keys_["expose"].texts()) service_.ports.insert(port);
    read_extra_hosts(keys_["extra_hosts"]);
  }

  // Versions of compose differ in the form.
  void read_extra_hosts(const ConfigValue& hosts) {
    const auto add = [&](const std::string& name, const std::string& address) {
      if (address != "host-gateway") service_.extra_hosts += fmt::format("{} {}\n", address, name);
    };
    if (hosts.is_map()) {
      for (const auto& [name, address] : hosts.entries()) add(name, address.text());
      return;
    }
    for (const std::string& line : hosts.texts())
      add(line.substr(0, line.find_first_of("=:")), line.substr(line.find_first_of("=:") + 1));
  }

  ServiceMount bind_of(const std::string& source, bool is_read_only) {
    namespace fs = std::filesystem;
    std::error_code ignored;
    const fs::path named = fs::path(project_.folder) / source;
    std::string path = fs::weakly_canonical(named, ignored);
    if (path.empty()) path = named.lexically_normal();
    if (path.ends_with('/')) path.pop_back();
    const auto is_of_host = [&](const char* folder) {
      return lies_within(path, folder) && !lies_within(project_.folder, folder);
    };
    if (source.ends_with(".sock") || path.empty() || is_of_host("/dev") || is_of_host("/proc") ||
        is_of_host("/sys") || fs::is_other(path, ignored))
      lack(fmt::format("the host's {} in `volumes`", source));
    return {.kind = ServiceMount::Kind::kBind, .source = path, .is_read_only = is_read_only};
  }

  void read_mount(const ConfigValue& keys) {
    const std::string target = keys["target"].text();
    // Compose takes a volume with a name of one letter for a drive of Windows.
    if (target.find(':') == 1)
      refuse_service(service_, excerpt(target) + " in `volumes` is no path of Linux");
    if (keys["source"].text() == "/dev/null") return service_.files[target].clear();
    ServiceMount& mount = service_.mounts[target];
    const std::string type = keys["type"].text();
    const std::string source = keys["source"].text();
    const bool is_read_only = keys["read_only"].is_on();
    const ConfigValue volume = top_["volumes"][source];
    const ConfigValue options = volume["driver_opts"];
    if (type == "tmpfs") {
      mount.kind = ServiceMount::Kind::kTemporary;
    } else if (type == "bind") {
      mount = bind_of(source, is_read_only);
    } else if (type != "volume") {
      lack(fmt::format("`volumes` of the type {}", type));
    } else if (std::ranges::count(parts_of(options["o"].text(), ','), "bind") > 0) {
      mount = bind_of(options["device"].text(), is_read_only);
    } else if (options["type"].text("tmpfs") != "tmpfs" ||
               volume["driver"].text("local") != "local") {
      lack(fmt::format("the `driver` or `driver_opts` of the volume {}", source));
    } else {
      const std::string subpath = keys["volume"]["subpath"].text();
      mount = {ServiceMount::Kind::kVolume, volume["name"].text(source), subpath, is_read_only,
               subpath.empty() && !keys["volume"]["nocopy"].is_on()};
    }
  }

  void read_files(const std::string& key, const std::string& folder) {
    for (const ConfigValue& use : keys_[key].items()) {
      const std::string name = use["source"].text();
      const std::string path = std::filesystem::path(folder) / use["target"].text(name);
      const ConfigValue file = top_[key][name];
      if (file["file"]) {
        service_.mounts[path] = bind_of(file["file"].text(), true);
      } else if (file["content"]) {
        service_.files[path] = file["content"].text();
        service_.file_modes[path] = use["mode"] ? use["mode"].file_mode() & 0555 : 0444;
      } else {
        lack(fmt::format("`{}` without `file` or `content`", key));
      }
    }
  }

  const ConfigValue& top_;
  const ConfigValue keys_;
  const Project& project_;
  Lacks& lacks_;
  Service service_;
};

}  // namespace

void read_services(const Datum& config, Project& project, std::set<std::string>& warnings) {
  const ConfigValue top(&config, "");
  project.name = top["name"].text();
  Lacks lacks;
  std::set<std::string> ignored;
  int64_t count = 0;
  for (const auto& [name, keys] : top["services"].entries()) {
    Service service = ServiceReader(top, project, name, lacks).read(ignored);
    count += service.count;
    if (service.count > 0) project.services.push_back(std::move(service));
  }
  std::vector<std::string> reasons;
  for (const auto& [what, names] : lacks)
    reasons.push_back(
        fmt::format("service '{}': the simulator lacks {}", fmt::join(names, "', '"), what));
  if (count < 1 || count > kProgramNodesMax)
    reasons.push_back(fmt::format("it starts {} containers, and a cluster has 1 to {} nodes", count,
                                  kProgramNodesMax));
  if (!reasons.empty()) throw ProjectError{fmt::to_string(fmt::join(reasons, "; "))};
  for (const auto& [name, network] : top["networks"].entries()) {
    for (const ConfigValue& range : network["ipam"]["config"].items()) {
      const ConfigValue subnet = range["subnet"];
      if (!project.subnet && subnet && subnet.text().find(':') == std::string::npos)
        project.subnet = subnet.address();
    }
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
