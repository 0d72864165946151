#include "sim/programs/cluster_file.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <utility>

#include "core/text.h"
#include "sim/plan/fault_kinds.h"
#include "sim/plan/text_format.h"
#include "sim/programs/cluster.pb.h"
#include "sim/programs/command_text.h"
#include "sim/programs/real_files.h"
#include "sim/world/digest.h"
#include "sim/world/narrator.h"

namespace tally::sim {
namespace {

// The limits of the parameters `nodes` and `workload.clients`.
constexpr int64_t kProgramNodesMax = 9;
constexpr int64_t kProgramClientsMax = 64;

constexpr FaultKind kProgramFaults[] = {
    PARTITION,   ISOLATE_LEADER, ONE_WAY,    BRIDGE,    RING,        FLAP,       SLOW_LINK,
    RESET_LINKS, RESET_CLIENTS,  CRASH,      CRASH_ALL, CRASH_POINT, KILL,       STOP,
    PAUSE,       STALL_THREADS,  CLOCK_JUMP, SLOW_DISK, DISK_STALL,  SYNC_FAILS, DISK_FULL};

// Keeps the first error and goes on, so that the steps need not check for one. A `field` is a path
// such as "nodes[0].run".
class ClusterReader {
 public:
  ClusterReader(const std::string& path, const ClusterFile& file, const FieldLocations& locations,
                ClusterSetup& setup)
      : path_(path),
        file_(file),
        locations_(locations),
        real_(path, print_text(file)),
        setup_(setup) {}

  std::string read() {
    count_nodes();
    if (!error_.empty()) return error_;
    read_times();
    read_faults();
    list_nodes();
    for (size_t number = 0; number < kinds_.size(); ++number) read_node(number);
    read_clients();
    read_model();
    setup_.harmless_lacks = {file_.harmless_lacks().begin(), file_.harmless_lacks().end()};
    setup_.mounts = real_.mounts();
    return error_;
  }

 private:
  void refuse(const std::string& field, const std::string& reason) {
    if (!error_.empty() || reason.empty()) return;
    std::string place = locations_.of(field);
    // Only the first item of a list in brackets has a position.
    if (place.empty()) place = locations_.of(field.substr(0, field.rfind('[')));
    error_ = (place.empty() ? path_ + ": " : place) + reason;
  }

  int64_t within(const std::string& field, int64_t value, int64_t low, int64_t high) {
    if (value >= low && value <= high) return value;
    refuse(field, fmt::format("{} is {}; it must lie within {} .. {}",
                              field.substr(field.rfind('.') + 1), value, low, high));
    return low;
  }

  void count_nodes() {
    if (file_.nodes().empty()) {
      refuse("nodes", "the file needs nodes, such as: nodes { count: 1 run: \"redis-server\" }");
    }
    for (int kind = 0; kind < file_.nodes_size(); ++kind) {
      const std::string field = fmt::format("nodes[{}]", kind);
      if (!file_.nodes(kind).has_count()) refuse(field, "these nodes need a `count`");
      if (!file_.nodes(kind).has_run()) refuse(field, "these nodes need a command in `run`");
      const int64_t count =
          within(field + ".count", file_.nodes(kind).count(), 1, kProgramNodesMax);
      kinds_.insert(kinds_.end(), static_cast<size_t>(count), kind);
      if (std::ssize(kinds_) > kProgramNodesMax) {
        refuse(field + ".count", fmt::format("a cluster has at most {} nodes", kProgramNodesMax));
      }
    }
  }

  void read_times() {
    const int64_t unit = within("election_timeout_ms", file_.election_timeout_ms(), 10, 30'000);
    const auto span = [&](const char* field, bool is_given, int64_t given, int64_t otherwise) {
      return ms(is_given ? within(field, given, 1, 1'000'000) : otherwise);
    };
    setup_.election_timeout = ms(unit);
    setup_.starts_within =
        span("starts_within_ms", file_.has_starts_within_ms(), file_.starts_within_ms(), 3 * unit);
    setup_.answers_within = span("answers_within_ms", file_.has_answers_within_ms(),
                                 file_.answers_within_ms(), std::max<int64_t>(1000, 5 * unit));
    setup_.recovers_within = span("recovers_within_ms", file_.has_recovers_within_ms(),
                                  file_.recovers_within_ms(), std::max<int64_t>(30'000, 30 * unit));
  }

  void read_faults() {
    std::string names;
    for (const FaultKind kind : kProgramFaults) {
      add_to_list(names, ", ", FaultKind_Name(kind));
      if (file_.survives().empty()) setup_.faults.insert(kind);
    }
    for (int i = 0; i < file_.survives_size(); ++i) {
      setup_.faults.insert(file_.survives(i));
      if (std::ranges::count(kProgramFaults, file_.survives(i)) > 0) continue;
      refuse(fmt::format("survives[{}]", i),
             fmt::format("the fault {} does not exist for real programs; choose among {}",
                         FaultKind_Name(file_.survives(i)), names));
    }
    if (file_.survives().empty() && !locations_.of("survives").empty()) {
      refuse("survives",
             "the list is empty; leave it out for all faults, or run --scenario no-faults");
    }
    const auto can_happen = [&](FaultKind kind) {
      return traits_of(kind).nodes_min <= std::ssize(kinds_);
    };
    if (std::ranges::none_of(setup_.faults, can_happen)) {
      refuse("survives", "none of these faults can happen with " + counted(kinds_.size(), "node"));
    }
  }

  void read_model() {
    if (file_.model() == "none") {
      if (!setup_.has_free_clients)
        refuse("model", "the model none needs clients with `free: true`");
      return;
    }
    std::string names;
    for (const ClientModel& model : client_models()) {
      add_to_list(names, ", ", model.name);
      if (model.name == file_.model()) setup_.model = &model;
    }
    if (setup_.model == nullptr) {
      return refuse("model", fmt::format("{}; choose among {}, or none for free clients",
                                         file_.has_model() ? excerpt(file_.model()) + " is no model"
                                                           : "the file needs a `model`",
                                         names));
    }
    std::set<std::string> all = setup_.model->commands;
    all.insert(setup_.model->reader);
    setup_.operations = {file_.operations().begin(), file_.operations().end()};
    if (setup_.operations.empty()) setup_.operations = all;
    if (!std::ranges::includes(all, setup_.operations) || setup_.operations.size() < 2 ||
        !setup_.operations.contains(setup_.model->reader)) {
      refuse("operations",
             fmt::format("the operations of this model are {} and one or more of: {}",
                         setup_.model->reader, fmt::join(setup_.model->commands, ", ")));
    }
  }

  // Sets the placeholders that are the same on all machines.
  void list_nodes() {
    values_["here"] = real_.here();
    for (uint32_t number = 0; number < kinds_.size(); ++number) {
      add_to_list(values_["ips"], ",", machine_ip(number));
      values_[fmt::format("ip{}", number + 1)] = machine_ip(number);
    }
    std::string peers;
    for (size_t number = 0; number < kinds_.size(); ++number) {
      enter_machine(number, number + 1);
      const int kind = kinds_[number];
      add_to_list(peers, ",",
                  filled(fmt::format("nodes[{}].peer", kind), file_.nodes(kind).peer()));
    }
    if (!peers.empty()) values_["peers"] = peers;
  }

  void enter_machine(size_t number, size_t id) {
    values_["id"] = std::to_string(id);
    values_["ip"] = machine_ip(static_cast<uint32_t>(number));
    values_["name"] = machine_name(number, kinds_.size());
  }

  std::string filled(const std::string& field, const std::string& text) {
    if (text.find('\0') != std::string::npos) refuse(field, "the text contains a zero byte");
    CleanText result = fill_placeholders(text, values_);
    refuse(field, result.error);
    return std::move(result.text);
  }

  std::vector<std::string> words(const std::string& field, const std::string& command) {
    CommandWords split = split_command(command);
    refuse(field, split.error);
    for (std::string& word : split.words) word = filled(field, word);
    return std::move(split.words);
  }

  template <class Kind>
  std::map<std::string, std::string> environment_of(const std::string& group, const Kind& kind) {
    std::map<std::string, std::string> all = {{"PATH", std::string(kProgramPath)},
                                              {"HOME", "/data"},
                                              {"LANG", "C.UTF-8"},
                                              {"TZ", "UTC0"},
                                              {"PYTHONUNBUFFERED", "1"}};
    for (int i = 0; i < kind.environment_size(); ++i) {
      const std::string field = fmt::format("{}.environment[{}]", group, i);
      const std::string text = filled(field, kind.environment(i));
      const size_t equals = text.find('=');
      if (equals == 0 || equals == std::string::npos) {
        refuse(field, excerpt(text) + " must have the form NAME=VALUE");
      }
      all[text.substr(0, equals)] = text.substr(equals + 1);
      real_.show(text);
    }
    return all;
  }

  void add_file(const std::string& field, const ClusterFile::File& file, Launch& launch) {
    std::string path = filled(field + ".path", file.path());
    if (!path.starts_with('/')) path.insert(0, "/data/");
    for (const std::string_view part : {"//", "/./", "/../"}) {
      if ((path + "/").find(part) == std::string::npos && path != "/data" && path != "/tmp")
        continue;
      refuse(field, "this file needs a plain `path`, such as \"/etc/store.conf\"");
    }
    for (const auto& [other, text] : launch.files) {
      if (!(path + "/").starts_with(other + "/") && !other.starts_with(path + "/")) continue;
      refuse(field, fmt::format("the file {} is in the way", excerpt(other)));
    }
    launch.files[path] = filled(field + ".text", file.text());
  }

  template <class Kind>
  Launch launch_of(const std::string& group, const Kind& kind) {
    Launch launch;
    for (int i = 0; i < kind.files_size(); ++i) {
      add_file(fmt::format("{}.files[{}]", group, i), kind.files(i), launch);
    }
    launch.files[real_.here() + "/.here"];  // the folder exists even if all its files are hidden
    const std::map<std::string, std::string> environment = environment_of(group, kind);
    for (const auto& [name, value] : environment) {
      launch.start.environment.push_back(fmt::format("{}={}", name, value));
    }
    const std::string field = group + ".run";
    std::vector<std::string>& arguments = launch.start.arguments;
    arguments = words(field, kind.run());
    if (arguments.empty()) refuse(field, "the command in `run` is empty");
    if (!error_.empty()) return launch;
    const CleanText program = real_.find_program(arguments[0], environment.at("PATH"));
    refuse(field, program.error);
    arguments[0] = program.text;
    for (const std::string& word : arguments) {
      if (!launch.files.contains(word)) refuse(field, real_.show(word));
    }
    return launch;
  }

  void read_node(size_t number) {
    const ClusterFile::Nodes& kind = file_.nodes(kinds_[number]);
    const std::string group = fmt::format("nodes[{}]", kinds_[number]);
    enter_machine(number, number + 1);
    Launch launch = launch_of(group, kind);
    launch.first_start = words(group + ".first_start", kind.first_start());
    for (const std::string& word : launch.first_start) {
      refuse(group + ".first_start", real_.show(word));
    }
    launch.leads_when = filled(group + ".leads_when", kind.leads_when());
    launch.may_exit = kind.may_exit();
    launch.processor_count =
        static_cast<uint32_t>(within(group + ".processors", kind.processors(), 1, 64));
    setup_.nodes.push_back(std::move(launch));
  }

  void read_clients() {
    const ClusterFile::Clients& kind = file_.clients();
    setup_.client_count = within("clients.count", kind.count(), 1, kProgramClientsMax);
    setup_.redis_port =
        static_cast<uint16_t>(within("clients.redis_port", kind.redis_port(), 1, 65535));
    setup_.has_free_clients = kind.free();
    if (!kind.has_run()) {
      if (kind.free() || kind.environment_size() > 0 || kind.files_size() > 0) {
        refuse("clients", "clients with `free`, `environment` or `files` need a command in `run`");
      }
      return;
    }
    if (kind.has_redis_port()) {
      refuse("clients.redis_port", "redis_port is for the built-in client; remove it or `run`");
    }
    // One more client makes the final reads.
    for (size_t client = 0; client <= kProgramClientsMax; ++client) {
      enter_machine(kinds_.size() + client, client);
      if (!error_.empty()) return;
      setup_.clients.push_back(launch_of("clients", kind));
      // A file such as {here}/key{id} need not exist for clients that only --set can add.
      if (std::cmp_greater(client, setup_.client_count - (kind.free() ? 1 : 0))) error_.clear();
    }
  }

  const std::string path_;
  const ClusterFile& file_;
  const FieldLocations& locations_;
  RealFiles real_;
  ClusterSetup& setup_;
  std::vector<int> kinds_;  // for each node, its index in ClusterFile.nodes
  Placeholders values_;
  std::string error_;
};

}  // namespace

std::string machine_name(size_t number, size_t node_count) {
  return number < node_count ? fmt::format("n{}", number + 1)
                             : fmt::format("client{}", number - node_count);
}

std::string read_cluster_file(const std::string& path, ClusterSetup& setup) {
  const CleanText text = read_cluster_text(path);
  if (!text.ok()) return fmt::format("{}: {}", printable(path), text.error);
  ClusterFile file;
  FieldLocations locations;
  std::string error = parse_text(text.text, path, UnknownFields::kRefused, file, &locations);
  if (!error.empty()) return error;
  Digest digest;
  digest.fold(std::string_view(file.SerializeAsString()));
  digest.end_event(1);
  setup.hash = digest.value();
  return ClusterReader(path, file, locations, setup).read();
}

}  // namespace tally::sim
