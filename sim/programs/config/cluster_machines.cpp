// The part of the reader of cluster files that works out what runs on each machine.
#include <algorithm>
#include <utility>

#include "core/text.h"
#include "sim/plan/fault_kinds.h"
#include "sim/programs/config/compose_project.h"
#include "sim/programs/config/containers.h"
#include "sim/programs/config/field_reader.h"
#include "sim/programs/config/real_files.h"
#include "sim/programs/config/test_command.h"
#include "sim/world/narrator.h"

namespace tally::sim {
namespace {

class MachineReader : public FieldReader {
 public:
  explicit MachineReader(const FieldReader& so_far) : FieldReader(so_far) {}

  std::string read() {
    list_nodes();
    for (size_t number = 0; number < own_count_; ++number) read_node(number);
    if (project_ != nullptr && error_.empty()) read_project();
    if (setup_.data_nodes.empty()) refuse("nodes", "some nodes must have data");
    if (!error_.empty()) return error_;
    read_clients();
    read_setup();
    read_check();
    setup_.mounts = real_.mounts();
    setup_.warnings.insert(real_.warnings().begin(), real_.warnings().end());
    return error_;
  }

 private:
  bool is_test_of_others(size_t number) const {
    return setup_.test == number && server_count() > 0;
  }

  // Sets the placeholders that are the same on all machines.
  void list_nodes() {
    for (size_t number = 0; number < own_count_; ++number) read_name(number);
    if (project_ != nullptr) name_services();
    error_ = read_test_node(*this);
    values_["here"] = real_.here();
    for (uint32_t number = 0; number < kinds_.size(); ++number) {
      if (!is_test_of_others(number)) add_to_list(values_["ips"], ",", ip_of(number));
      values_[fmt::format("ip{}", number + 1)] = ip_of(number);
    }
    std::string peers;
    for (size_t number = 0; number < own_count_; ++number) {
      if (is_test_of_others(number)) continue;
      enter_machine(number, number + 1);
      const int kind = kinds_[number];
      add_to_list(peers, ",",
                  filled(fmt::format("nodes[{}].peer", kind), file_.nodes(kind).peer()));
    }
    if (!peers.empty()) values_["peers"] = peers;
  }

  std::string ip_of(uint32_t number) const { return os::ip_text(setup_.addresses.ip_of(number)); }

  bool has_no_model() const {
    return file_.has_model() ? file_.model() == "none" : file_.has_test() || project_ != nullptr;
  }

  void name_services() {
    for (const Replica& replica : project_->replicas()) {
      if (std::ranges::count(setup_.node_names, replica.name()) > 0)
        refuse("compose", "two nodes have the name " + replica.name());
      setup_.node_names.push_back(replica.name());
    }
    give_addresses(*project_, setup_);
  }

  void read_project() {
    add_services(*project_, setup_);
    // A command would not learn of a new address.
    const std::string text = print_text(file_);
    const bool names_addresses = text.find("{ip") != text.npos || text.find("{node}") != text.npos;
    connect_services(*project_, names_addresses, setup_);
    // Clients ask those that offer their port, or else any port, or else all that stay.
    std::map<int, std::vector<uint32_t>> by_rank;
    for (auto number = static_cast<uint32_t>(own_count_); number < kinds_.size(); ++number) {
      Launch& launch = setup_.nodes[number];
      enter_machine(number, number + 1);
      if (setup_.test != number) read_commands("compose", {}, launch);
      const std::set<std::string>& ports = launch.service->ports;
      const bool has_port =
          !has_client_program() && ports.contains(std::to_string(file_.clients().redis_port()));
      by_rank[setup_.is_spared(number) ? 3
              : has_port               ? 0
              : ports.empty()          ? 2
                                       : 1]
          .push_back(number);
    }
    if (!setup_.data_nodes.empty()) return;
    setup_.data_nodes = by_rank.begin()->second;
    if (!by_rank.contains(0) && !has_client_program() && !has_no_model() && kinds_.size() > 1) {
      warn("compose", fmt::format("the built-in client may ask the wrong services, because none "
                                  "has the port {} in `expose` or `ports`",
                                  file_.clients().redis_port()));
    }
  }

  void read_name(size_t number) {
    const ClusterFile::Nodes& kind = file_.nodes(kinds_[number]);
    const std::string field = fmt::format("nodes[{}].name", kinds_[number]);
    values_["id"] = std::to_string(number + 1);
    const std::string name =
        filled(field, kind.has_name() ? with_small_placeholders(kind.name(), values_) : "n{id}");
    refuse(field, host_name_error(name, setup_.node_names));
    setup_.node_names.push_back(name);
  }

  void enter_machine(size_t number, size_t id) {
    values_["id"] = std::to_string(id);
    values_["ip"] = ip_of(static_cast<uint32_t>(number));
    values_["name"] = setup_.host_name(number);
    if (number >= kinds_.size()) values_["node"] = ip_of(setup_.node_of_client(id));
  }

  std::string filled(const std::string& field, const std::string& text) {
    if (text.find('\0') != std::string::npos) refuse(field, "the text contains a zero byte");
    warn_of_capitals(field, text, values_);
    CleanText result = fill_placeholders(text, values_);
    refuse(field, result.error);
    return std::move(result.text);
  }

  std::vector<std::string> words(const std::string& field, const std::string& command) {
    CommandWords split = split_command(command);
    refuse(field, split.error);
    if (std::ranges::count(split.words, "#") > 0) warn(field, "'#' begins no comment in a command");
    for (std::string& word : split.words)
      word = filled(field, with_small_placeholders(word, values_));
    return std::move(split.words);
  }

  template <class Kind>
  std::map<std::string, std::string> environment_of(const std::string& group, const Kind& kind,
                                                    const ImagePtr& image) {
    std::map<std::string, std::string> all = usual_environment();
    all.insert({{"LANG", "C.UTF-8"}, {"TZ", "UTC0"}});
    // The simulator waits for lines of servers and clients, but a test must run as in a shell.
    if (!file_.has_test() || file_.test() != values_["name"])
      all.insert({{"PYTHONUNBUFFERED", "1"}, {"NO_COLOR", "1"}});
    if (image) add_image_environment(*image, values_["name"], all);
    add_simulator_variables(all);
    for (int i = 0; i < kind.environment_size(); ++i) {
      const std::string field = fmt::format("{}.environment[{}]", group, i);
      const std::optional<Variable> variable = read_variable(kind.environment(i));
      if (!variable) {
        refuse(field, excerpt(kind.environment(i)) + " must have the form NAME=VALUE");
        continue;
      }
      const std::string name = filled(field, variable->name);
      const std::string value = filled(field, with_small_placeholders(variable->value, values_));
      if (value.starts_with('"') || value.starts_with('\'') ||
          value.find('$') != std::string::npos) {
        warn(field, excerpt(value) + " stays as it is, because no shell reads it");
      }
      if (name == "ANTITHESIS_OUTPUT_DIR" || name == "ANTITHESIS_SDK_LOCAL_OUTPUT") {
        if (value != all[name])
          warn(field, name + " stays " + all[name] + ", where assertions are judged");
        continue;
      }
      all[name] = value;
      real_.show(value);
    }
    return all;
  }

  void add_file(const std::string& field, const ClusterFile::File& file, Launch& launch) {
    std::string path = filled(field + ".path", file.path());
    if (!path.starts_with('/'))
      path.insert(0, launch.start.directory == "/" ? "/" : launch.start.directory + "/");
    if (const ImagePtr& image = launch.start.image) {
      const ImageEntry* entry = image->entry_at(path);
      if (entry != nullptr && entry->is_directory())
        refuse(field, excerpt(path) + " is a folder of the image");
    }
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

  // Returns the command, with the files and the environment of `launch`. `advice` follows the
  // error if the image lacks the program.
  ProgramStart start_of(const std::string& field, std::vector<std::string> arguments,
                        const Launch& launch, const std::string& advice = "") {
    ProgramStart start = launch.start;
    start.arguments = std::move(arguments);
    if (start.arguments.empty()) {
      refuse(field,
             fmt::format("the command in `{}` is empty", field.substr(field.rfind('.') + 1)));
    }
    if (!error_.empty()) return start;
    if (std::string& name = start.arguments[0]; start.image && !lies_within(name, kClusterFolder)) {
      if (const std::string error = image_program_error(launch, name); !error.empty())
        refuse(field, error + advice);
    } else {
      const CleanText program = real_.find_program(name, launch.search_path());
      refuse(field, program.error);
      name = program.text;
    }
    for (const std::string& word : start.arguments) {
      if (!launch.files.contains(word)) refuse(field, real_.show(word));
    }
    return start;
  }

  ProgramStart command_of(const std::string& field, const std::string& text, const Launch& launch) {
    return start_of(field, words(field, text), launch);
  }

  // The same for a machine's main program, for which its image has defaults.
  ProgramStart run_of(const std::string& field, std::vector<std::string> arguments,
                      const Launch& launch) {
    if (const ImagePtr& image = launch.start.image) {
      arguments = image_command(image->config, arguments);
      if (arguments.empty())
        refuse(field, printable(image->name) +
                          " has neither ENTRYPOINT nor CMD; give a whole command in `run`");
    }
    return start_of(
        field, arguments, launch,
        entrypoint_advice({.arguments = arguments, .image = launch.start.image}).text());
  }

  ImagePtr open_image_in(const std::string& field, const std::string& name, bool is_root) {
    const std::string subject =
        fmt::format("the {} '{}'", is_root ? "root" : "image", printable(name));
    if (!is_root && setup_.images.contains(name)) return setup_.images[name];  // a service has it
    const std::optional<std::string> path = real_.find_input(name);
    if (!path) refuse(field, subject + " does not exist" + (is_root ? "" : saving_advice(name)));
    if (!path || !error_.empty()) return nullptr;
    try {
      if (!setup_.images.contains(*path))
        setup_.images.emplace(*path, is_root ? open_root(*path) : open_image(*path));
      return setup_.images[*path];
    } catch (const ImageError& error) {
      refuse(field, subject + ": " + error.text);
      setup_.blames_computer = error.is_environment;
      return nullptr;
    }
  }

  template <class Kind>
  ImagePtr image_of(const std::string& group, const Kind& kind) {
    if (!kind.has_image() && !kind.has_root()) return nullptr;
    const std::string field = group + (kind.has_root() ? ".root" : ".image");
    if (kind.has_image() && kind.has_root()) refuse(field, "give either `image` or `root`");
    return open_image_in(field, filled(field, kind.has_root() ? kind.root() : kind.image()),
                         kind.has_root());
  }

  // Returns a machine of this kind, without a command.
  template <class Kind>
  Launch machine_of(const std::string& group, const Kind& kind, const ImagePtr& image,
                    const std::vector<std::string>& data) {
    Launch launch;
    if (image) {
      launch.start.image = image;
      launch.volumes.clear();
      for (const std::string& path : data)
        refuse(group + ".data", add_volume(*image, path, launch.volumes));
      for (const std::string& path : image->config.volumes) {
        const std::string error = add_volume(*image, path, launch.volumes);
        if (!error.empty()) warn(group, "a VOLUME is lost at each start: " + error);
      }
      launch.start.directory = image->top.resolve(
          image->is_folder() && !data.empty() ? data[0] : image->config.directory);
      if (launch.start.directory.empty()) launch.start.directory = "/";
    }
    for (int i = 0; i < kind.files_size(); ++i) {
      add_file(fmt::format("{}.files[{}]", group, i), kind.files(i), launch);
    }
    launch.files[real_.here() + "/.here"];  // the folder exists even if all its files are hidden
    for (const auto& [name, value] : environment_of(group, kind, image)) {
      launch.start.environment.push_back(fmt::format("{}={}", name, value));
    }
    return launch;
  }

  Launch node_machine(const std::string& group, const ClusterFile::Nodes& kind,
                      const ImagePtr& image) {
    std::vector<std::string> data;
    for (const std::string& path : kind.data()) {
      if (!image)
        refuse(group + ".data",
               "`data` needs an `image` or a `root`; without one, the disk is /data");
      if (!data.emplace_back(filled(group + ".data", path)).starts_with('/'))
        refuse(group + ".data", "`data` needs a whole path, such as \"/var/lib/store\"");
    }
    return machine_of(group, kind, image, data);
  }

  std::vector<std::string> arguments_in(const std::string& field, const std::string& text) {
    std::vector<std::string> all = words(field, text);
    for (const std::string& word : all) refuse(field, real_.show(word));
    return all;
  }

  void read_member(const std::string& group, const ClusterFile::Nodes& kind, Launch& launch) {
    if (!kind.has_remove_member() && !kind.has_add_member() && !kind.has_join_with()) return;
    if (!kind.has_remove_member() || !kind.has_add_member() || !kind.has_probe()) {
      refuse(group, "to be replaced, these nodes need `remove_member`, `add_member` and `probe`");
    }
    if (server_count() < traits_of(NEW_DISK).nodes_min) {
      refuse(group + ".remove_member", "a member can be replaced only among at least three nodes");
    }
    launch.member = {command_of(group + ".remove_member", kind.remove_member(), launch),
                     command_of(group + ".add_member", kind.add_member(), launch),
                     arguments_in(group + ".join_with", kind.join_with())};
  }

  void read_commands(const std::string& group, const ClusterFile::Nodes& kind, Launch& launch) {
    read_member(group, kind, launch);
    if (kind.has_prepare()) launch.prepare = command_of(group + ".prepare", kind.prepare(), launch);
    if (kind.has_probe()) launch.probe = command_of(group + ".probe", kind.probe(), launch);
    for (int i = 0; i < file_.action_size(); ++i) {
      launch.actions[file_.action(i).name()] =
          command_of(fmt::format("action[{}].run", i), file_.action(i).run(), launch);
    }
  }

  // In an image, `upgrade` may begin with another one, and the rest then replaces `run`.
  void read_upgrade(const std::string& group, const ClusterFile::Nodes& kind, Launch& launch) {
    const std::string field = group + ".upgrade";
    std::vector<std::string> arguments = words(field, kind.upgrade());
    if (arguments.empty()) refuse(field, "the command in `upgrade` is empty");
    if (!error_.empty()) return;
    Launch next = launch;
    const std::string first = arguments[0];
    const std::optional<std::string> path = real_.find_input(first);
    const bool is_outside =
        launch.start.image && !first.starts_with('-') &&
        (lies_within(first, kClusterFolder) || !image_program_error(launch, first).empty());
    if (is_outside && (path ? may_be_image(*path) : !first.starts_with('/'))) {
      const ImagePtr image = open_image_in(field, first, path && is_plain_folder(*path));
      if (!image) return;
      const Launch machine = node_machine(group, kind, image);
      next.start = machine.start;
      for (const auto& volume : machine.volumes)
        refuse(field, add_volume(*launch.start.image, volume.first, launch.volumes, image));
      read_commands(group, kind, next);
      arguments.erase(arguments.begin());
      if (arguments.empty()) arguments = words(group + ".run", kind.run());
    }
    next.start = run_of(field, arguments, next);
    launch.upgrade = std::make_shared<Launch>(std::move(next));
  }

  void read_node(size_t number) {
    const ClusterFile::Nodes& kind = file_.nodes(kinds_[number]);
    const std::string group = fmt::format("nodes[{}]", kinds_[number]);
    enter_machine(number, number + 1);
    Launch launch = node_machine(group, kind, image_of(group, kind));
    if (launch.volumes.empty() && setup_.test == number) launch.volumes[std::string(kUnusedDisk)];
    if (launch.volumes.empty()) {
      refuse(group, printable(launch.start.image->name) +
                        " has no VOLUME, so each restart would lose everything; say where its disk "
                        "is, as in data: \"/var/lib/store\"");
    }
    launch.start = run_of(group + ".run", words(group + ".run", kind.run()), launch);
    launch.title =
        printable(kind.has_name() ? kind.name() : program_name_in(launch.start.arguments));
    launch.kind = kinds_[number];
    launch.first_start = arguments_in(group + ".first_start", kind.first_start());
    launch.leads_when = filled(group + ".leads_when", kind.leads_when());
    launch.ready_when = filled(group + ".ready_when", kind.ready_when());
    if (kind.has_ready_when()) part_of_line(group + ".ready_when", "ready_when", launch.ready_when);
    for (int i = 0; i < kind.fails_when_size(); ++i) {
      const std::string field = fmt::format("{}.fails_when[{}]", group, i);
      launch.fails_when.push_back(
          part_of_line(field, "fails_when", filled(field, kind.fails_when(i))));
    }
    if (setup_.test == number) {
      refuse(group + ".run", compiler_advice(launch.start.arguments));
    } else {
      read_commands(group, kind, launch);
    }
    launch.yield_points = {kind.yields_at().begin(), kind.yields_at().end()};
    const auto is_address = [](uint64_t value) {
      return value >= 4096 && value < 0x7fff'ffff'f000;
    };
    if (kind.yields_at_size() > 4 || !std::ranges::all_of(launch.yield_points, is_address)) {
      refuse(group + ".yields_at", "yields_at takes up to four addresses that verdicts have named");
    }
    if (kind.has_data() && !is_test_of_others(number))
      setup_.data_nodes.push_back(static_cast<uint32_t>(number));
    launch.may_exit = kind.may_exit();
    launch.memory_bytes =
        static_cast<uint64_t>(within(group + ".memory_mb", kind.memory_mb(), 16, 1 << 20)) << 20;
    launch.processor_count =
        static_cast<uint32_t>(within(group + ".processors", kind.processors(), 1, 64));
    if (kind.has_upgrade()) read_upgrade(group, kind, launch);
    setup_.nodes.push_back(std::move(launch));
  }

  Launch client_launch(const std::string& field, const std::string& command) {
    Launch launch =
        machine_of("clients", file_.clients(), image_of("clients", file_.clients()), {});
    launch.start = field == "clients.run" ? run_of(field, words(field, command), launch)
                                          : command_of(field, command, launch);
    return launch;
  }

  void read_clients() {
    const ClusterFile::Clients& kind = file_.clients();
    setup_.client_count = within("clients.count", kind.count(), 1, kProgramClientsMax);
    setup_.redis_port =
        static_cast<uint16_t>(within("clients.redis_port", kind.redis_port(), 1, 65535));
    setup_.has_free_clients = kind.free();
    // Then the servers' own assertions and exits are all that is judged.
    if (!file_.has_clients() && has_no_model() && file_.request().empty()) {
      setup_.has_free_clients = true;
      setup_.client_count = 0;
      return;
    }
    if (!has_client_program()) {
      const bool has_extras = kind.environment_size() > 0 || kind.files_size() > 0;
      if ((kind.has_image() || kind.has_root()) && !file_.has_setup() && !file_.has_check())
        refuse("clients",
               "the built-in client needs no `image` or `root`; give a command in `run`");
      if (kind.free() || (has_extras && !file_.has_setup() && !file_.has_check())) {
        refuse("clients", "clients with `free`, `environment` or `files` need a command in `run`");
      }
      return;
    }
    if (kind.has_redis_port()) {
      refuse("clients.redis_port", "redis_port is for the built-in client; remove it or `run`");
    }
    if (!kind.free() && print_text(kind).find("{node}") != std::string::npos) {
      setup_.readers.resize(setup_.data_nodes.size());
    } else if (is_eventual() && !kind.free()) {
      refuse("clients",
             "for eventual consistency, each client must read at its own node: give it {node}");
    }
    // One more client makes the final reads.
    for (size_t client = 0; client <= kProgramClientsMax; ++client) {
      enter_machine(kinds_.size() + client, client);
      if (!error_.empty()) return;
      setup_.clients.push_back(client_launch("clients.run", kind.run()));
      if (error_.empty()) add_readers();
      // A file such as {here}/key{id} need not exist for clients that only --set can add.
      if (std::cmp_greater(client, setup_.client_count - (kind.free() ? 1 : 0))) error_.clear();
    }
  }

  void add_readers() {
    for (size_t i = 0; i < setup_.readers.size(); ++i) {
      values_["node"] = ip_of(setup_.data_nodes[i]);
      setup_.readers[i].push_back(client_launch("clients.run", file_.clients().run()));
    }
    if (error_.empty() || is_eventual()) return;
    // A file such as {here}/{node}.pem need not exist for a node that no client has.
    error_.clear();
    setup_.readers.clear();
  }

  void read_setup() {
    if (!file_.has_setup()) return;
    const auto client = static_cast<size_t>(setup_.client_count);
    enter_machine(kinds_.size() + client, client);
    setup_.setup = client_launch("setup", file_.setup());
  }

  void read_check() {
    if (!file_.has_check()) return;
    enter_machine(kinds_.size(), 0);
    values_["history"] = kHistoryPath;
    setup_.check = client_launch("check", file_.check());
  }

  const size_t own_count_ =
      kinds_.size() - static_cast<size_t>(std::ranges::count(kinds_, kService));
  RealFiles real_{path_, print_text(file_)};
  Placeholders values_;
};

}  // namespace

std::string read_machines(const FieldReader& so_far) { return MachineReader(so_far).read(); }

}  // namespace tally::sim
