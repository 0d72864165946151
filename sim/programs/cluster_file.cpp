#include "sim/programs/cluster_file.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <utility>

#include "core/text.h"
#include "sim/checker/transactions.h"
#include "sim/plan/fault_kinds.h"
#include "sim/plan/oracle_list.h"
#include "sim/plan/text_format.h"
#include "sim/programs/cluster.pb.h"
#include "sim/programs/command_text.h"
#include "sim/programs/list_append.h"
#include "sim/programs/real_files.h"
#include "sim/programs/watches.h"
#include "sim/world/digest.h"
#include "sim/world/narrator.h"

namespace tally::sim {
namespace {

// The limits of the parameters `nodes` and `workload.clients`.
constexpr int64_t kProgramNodesMax = 9;
constexpr int64_t kProgramClientsMax = 64;

constexpr FaultKind kProgramFaults[] = {
    PARTITION,  ISOLATE_LEADER, ONE_WAY,       BRIDGE,        RING,       FLAP,
    SLOW_LINK,  RESET_LINKS,    RESET_CLIENTS, CRASH,         CRASH_ALL,  CRASH_POINT,
    KILL,       STOP,           PAUSE,         STALL_THREADS, CLOCK_JUMP, SLOW_DISK,
    DISK_STALL, SYNC_FAILS,     DISK_FULL,     DELAY_THREADS};

// Few servers promise to survive these, so a file must list them.
constexpr FaultKind kProgramDamage[] = {BIT_ROT, CUT_FILE, WIPE};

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
    check_actions();
    read_faults();
    list_nodes();
    for (size_t number = 0; number < kinds_.size(); ++number) read_node(number);
    read_consistency();
    read_clients();
    read_setup();
    read_check();
    read_model();
    read_isolation();
    if (error_.empty()) read_requests();
    read_admissions();
    read_known_failures();
    setup_.harmless_lacks = {file_.harmless_lacks().begin(), file_.harmless_lacks().end()};
    setup_.mounts = real_.mounts();
    setup_.warnings.insert(real_.warnings().begin(), real_.warnings().end());
    return error_;
  }

 private:
  using Shape = ClientModel::Shape;

  void refuse(const std::string& field, const std::string& reason) {
    if (!error_.empty() || reason.empty()) return;
    std::string place = locations_.of(field);
    // Only the first item of a list in brackets has a position.
    if (place.empty()) place = locations_.of(field.substr(0, field.rfind('[')));
    error_ = (place.empty() ? path_ + ": " : place) + reason;
  }

  void warn(const std::string& field, const std::string& text) {
    setup_.warnings.insert(locations_.of(field) + text);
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
    setup_.has_given_start_time = file_.has_starts_within_ms();
    setup_.starts_within =
        span("starts_within_ms", file_.has_starts_within_ms(), file_.starts_within_ms(), 3 * unit);
    setup_.answers_within = span("answers_within_ms", file_.has_answers_within_ms(),
                                 file_.answers_within_ms(), std::max<int64_t>(1000, 5 * unit));
    setup_.recovers_within = span("recovers_within_ms", file_.has_recovers_within_ms(),
                                  file_.recovers_within_ms(), std::max<int64_t>(30'000, 30 * unit));
  }

  void check_actions() {
    std::set<std::string> names;
    for (int i = 0; i < file_.action_size(); ++i) {
      const std::string field = fmt::format("action[{}]", i);
      const ClusterFile::Action& action = file_.action(i);
      if (action.name().empty()) refuse(field, "this action needs a `name`");
      if (!action.has_run()) refuse(field, "this action needs a command in `run`");
      if (!names.insert(action.name()).second) {
        refuse(field + ".name", "two actions have the name " + excerpt(action.name()));
      }
    }
  }

  // Returns why the programs cannot have this kind of fault, or "".
  std::string kind_error(FaultKind kind) const {
    if (kind == ACTION) return file_.action().empty() ? "the fault ACTION needs an `action`" : "";
    if (kind == UPGRADE) return has_upgrade() ? "" : "the fault UPGRADE needs nodes with `upgrade`";
    if (kind == NEW_DISK) {
      return has_members() ? ""
                           : "the fault NEW_DISK needs nodes with `remove_member` and `add_member`";
    }
    if (std::ranges::count(kProgramFaults, kind) > 0) return {};
    if (std::ranges::count(kProgramDamage, kind) > 0) {
      if (std::ssize(kinds_) >= traits_of(kind).nodes_min) return {};
      return fmt::format("{} hits only a minority of the nodes, and so needs at least three",
                         FaultKind_Name(kind));
    }
    std::string names;
    for (const FaultKind one : kProgramFaults) add_to_list(names, ", ", FaultKind_Name(one));
    for (const FaultKind one : kProgramDamage) add_to_list(names, ", ", FaultKind_Name(one));
    return fmt::format("the fault {} does not exist for real programs; choose among {}",
                       FaultKind_Name(kind), names);
  }

  bool has_upgrade() const {
    return std::ranges::any_of(file_.nodes(), &ClusterFile::Nodes::has_upgrade);
  }

  bool has_members() const {
    return std::ranges::any_of(file_.nodes(), &ClusterFile::Nodes::has_remove_member);
  }

  void add_faults(const char* field, const google::protobuf::RepeatedField<int>& kinds) {
    for (int i = 0; i < kinds.size(); ++i) {
      const auto kind = static_cast<FaultKind>(kinds[i]);
      refuse(fmt::format("{}[{}]", field, i), kind_error(kind));
      setup_.faults.insert(kind);
    }
  }

  void read_faults() {
    if (file_.survives().empty())
      setup_.faults = {std::begin(kProgramFaults), std::end(kProgramFaults)};
    add_faults("survives", file_.survives());
    add_faults("also_survives", file_.also_survives());
    if (!file_.action().empty()) setup_.faults.insert(ACTION);
    if (has_upgrade()) setup_.faults.insert(UPGRADE);
    if (has_members()) setup_.faults.insert(NEW_DISK);
    setup_.may_draw_harsh_disk = file_.harsh_disk();
    for (int i = 0; i < file_.does_not_survive_size(); ++i) {
      const FaultKind kind = file_.does_not_survive(i);
      const std::string field = fmt::format("does_not_survive[{}]", i);
      if (std::ranges::count(kProgramDamage, kind) == 0) refuse(field, kind_error(kind));
      if (std::ranges::count(file_.survives(), kind) +
              std::ranges::count(file_.also_survives(), kind) >
          0) {
        refuse(field, fmt::format("{} is also listed as survived", FaultKind_Name(kind)));
      }
      setup_.faults.erase(kind);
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
    if (file_.model() == "none" ||
        (!file_.has_model() && (file_.has_check() || file_.request_size() > 0))) {
      if (!setup_.has_free_clients && file_.request().empty()) {
        refuse(file_.has_model() ? "model" : "check",
               "the model none needs clients with `free: true`, or a `request`");
      }
      if (setup_.is_eventual) refuse("consistency", "eventual consistency needs a `model`");
      return;
    }
    std::string names;
    for (const ClientModel& model : client_models()) {
      add_to_list(names, ", ", model.name);
      if (model.name == file_.model()) setup_.model = &model;
    }
    if (setup_.model == nullptr) {
      return refuse("model", fmt::format("{}; choose among {}, or none",
                                         file_.has_model() ? excerpt(file_.model()) + " is no model"
                                                           : "the file needs a `model`",
                                         names));
    }
    const bool has_own_order =
        setup_.model->plain_command.empty() || setup_.has_model(Shape::kWatch);
    if (setup_.is_eventual && has_own_order)
      return refuse("consistency",
                    "eventual consistency is not for queues and mutexes, watches or transactions");
    if (!setup_.has_model(Shape::kLists)) return read_operations();
    if (file_.operations_size() > 0)
      refuse("operations", "transactions have no `operations`; give each kind as a `request`");
  }

  void read_operations() {
    const ClientModel& model = *setup_.model;
    if (!setup_.is_linearizable() && setup_.has_free_clients)
      return refuse("clients.free",
                    "watches, logs and eventual consistency need clients that answer requests");
    std::set<std::string> all = model.commands;
    if (setup_.is_eventual) all = {words_in(model.plain_command)[0]};
    all.insert(model.reader);
    std::set<std::string>& chosen = setup_.operations;
    chosen = {file_.operations().begin(), file_.operations().end()};
    if (chosen.empty()) {
      chosen = all;
      // The client of a log need not know watches.
      const auto is_watch = [](const ClusterFile::Request& one) {
        return one.text().starts_with("watch ");
      };
      if (model.shape == Shape::kLog && std::ranges::none_of(file_.request(), is_watch))
        chosen.erase("watch");
    }
    const bool needs_watches = setup_.has_watches() || model.shape == Shape::kWatch;
    std::set<std::string> needed = {model.reader};
    if (needs_watches && all.contains("watch"))
      needed.insert({words_in(model.plain_command)[0], "watch"});
    if (!std::ranges::includes(all, chosen) || chosen.size() < 2 ||
        !std::ranges::includes(chosen, needed)) {
      for (const std::string& one : needed) all.erase(one);
      refuse("operations",
             fmt::format("the operations of this model are {}{}{}", fmt::join(needed, ", "),
                         all.empty()         ? ""
                         : needed.size() > 1 ? " and any of: "
                                             : " and one or more of: ",
                         fmt::join(all, ", ")));
    }
    if (needs_watches && !file_.clients().has_run())
      refuse("model", "the built-in client has no watches; give `clients` a command in `run`");
  }

  void read_isolation() {
    if (file_.has_isolation() && !setup_.has_model(Shape::kLists))
      refuse("isolation", "isolation is for the model list-append");
    if (const std::optional<Isolation> level = isolation_named(file_.isolation())) {
      setup_.isolation = *level;
    } else {
      refuse("isolation",
             fmt::format("{} is no isolation; choose among {}", excerpt(file_.isolation()),
                         fmt::join(kIsolationNames, ", ")));
    }
  }

  void read_consistency() {
    setup_.is_eventual = file_.consistency() == "eventual";
    if (!setup_.is_eventual && file_.consistency() != "linearizable") {
      refuse("consistency", excerpt(file_.consistency()) +
                                " is no consistency; choose among linearizable, eventual");
    }
    if (!setup_.data_nodes.empty()) return;
    refuse("nodes", "some nodes must have data");
    setup_.data_nodes = {0};
  }

  void read_admissions() {
    for (int i = 0; i < file_.admits_size(); ++i) {
      admit(fmt::format("admits[{}]", i), file_.admits(i), {});
    }
    for (int i = 0; i < file_.admits_after_size(); ++i) {
      const std::string field = fmt::format("admits_after[{}]", i);
      const ClusterFile::Admission& admission = file_.admits_after(i);
      if (admission.rule().empty() || admission.faults().empty()) {
        refuse(field, "admits_after needs a `rule`, and the `faults` that may break it");
      }
      std::set<FaultKind> kinds;
      for (int k = 0; k < admission.faults_size(); ++k) {
        refuse(fmt::format("{}.faults[{}]", field, k), kind_error(admission.faults(k)));
        kinds.insert(admission.faults(k));
      }
      admit(field, admission.rule(), kinds);
    }
  }

  // The file's own rules and assertions can have any name, so a strange one is no error.
  void admit(const std::string& field, const std::string& rule, const std::set<FaultKind>& kinds) {
    setup_.admitted.emplace(rule, kinds);
    std::vector<std::string> built_in;
    std::vector<std::string> judged;
    for (const OracleDescription& oracle : all_oracles()) {
      // A check program may run Elle, which has the same names.
      if (oracle.oracle == Oracle::kIsolation && !setup_.has_model(Shape::kLists)) continue;
      if (oracle.oracle == Oracle::kWatch && !setup_.has_watches()) continue;
      built_in.insert(built_in.end(), oracle.clauses.begin(), oracle.clauses.end());
      if ((oracle.oracle == Oracle::kLog && setup_.has_model(Shape::kLog)) ||
          oracle.oracle == Oracle::kWatch || oracle.oracle == Oracle::kIsolation ||
          (oracle.oracle == Oracle::kEventualConsistency && setup_.is_eventual))
        judged.insert(judged.end(), oracle.clauses.begin(), oracle.clauses.end());
    }
    const auto has_it = [&](const std::string& one) { return one.find(rule) != one.npos; };
    const bool seems_built_in = !closest_word(rule, built_in).empty() ||
                                std::ranges::count(built_in, rule) > 0 ||
                                std::ranges::any_of(judged, has_it);
    if (std::ranges::count(judged, rule) > 0 || !seems_built_in) return;
    warn(field, fmt::format("{} is no built-in rule that this file can admit{}{}", excerpt(rule),
                            judged.empty() ? "" : "; those are: ", fmt::join(judged, "; ")));
  }

  std::string part_of_line(const std::string& field, const char* name, std::string text) {
    if (trimmed(text).empty() || text.find('\n') != std::string::npos) {
      refuse(field, fmt::format("{} must be a part of one line", name));
    }
    return text;
  }

  void read_known_failures() {
    for (int i = 0; i < file_.known_size(); ++i) {
      setup_.known_failures.push_back(
          part_of_line(fmt::format("known[{}]", i), "known", file_.known(i)));
    }
  }

  std::string with_small_request_placeholders(const std::string& field, const std::string& text) {
    std::string all;
    for (size_t begin = 0; begin < text.size();) {
      const size_t end = std::min(text.find(' ', begin + 1), text.size());
      const size_t word = std::min(text.find_first_not_of(' ', begin), end);
      all += text.substr(begin, word - begin) +
             with_small_placeholders(text.substr(word, end - word), request_placeholders());
      begin = end;
    }
    warn_of_capitals(field, all, request_placeholders());
    return all;
  }

  bool only_reads(const std::string& request) const {
    if (setup_.model == nullptr || setup_.model->reader_changes_state) return false;
    if (setup_.has_model(Shape::kLists))
      return std::ranges::all_of(list_steps_in(request),
                                 [](const ListStep& one) { return !one.item; });
    ClientOperation operation;
    operation.set_request(request);
    const Call call = setup_.call_of(operation);
    return call.function == setup_.model->reader || is_of_watch(call);
  }

  void read_requests() {
    if (file_.has_keys()) setup_.key_count = within("keys", file_.keys(), 1, 256);
    if (file_.request().empty()) return;
    const ClientModel* model = setup_.model;
    if (setup_.has_free_clients) return refuse("request[0]", "free clients take no requests");
    if (setup_.is_linearizable() && model->sequential == nullptr)
      return refuse("request[0]", "the linearizable counter takes no `request`");
    if (file_.operations_size() > 0)
      return refuse("operations", "give either `operations` or `request`");
    for (int i = 0; i < file_.request_size(); ++i) {
      const ClusterFile::Request& request = file_.request(i);
      const std::string field = fmt::format("request[{}]", i);
      const std::string text = with_small_request_placeholders(field, request.text());
      const CleanText sample = final_request_from(text, "k0");
      setup_.requests.push_back(
          {.text = text,
           .weight = within(field + ".weight", request.weight(), 0, 1'000'000),
           .is_read = only_reads(sample.text),
           .is_sent_at_end = request.at_end()});
      refuse(field, sample.ok() ? requests_of(setup_).error(sample.text) : sample.error);
      if (!setup_.has_model(Shape::kLists)) continue;
      for (const ListStep& step : list_steps_in(sample.text)) {
        if (step.item &&
            step.item->find(final_request_from("{unique}", "").text) == std::string::npos)
          refuse(field, "the item of each append must be {unique}");
      }
    }
    if (std::ranges::max(setup_.requests, {}, &RequestTemplate::weight).weight == 0)
      refuse("request[0]", "some request needs a `weight` above 0");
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
    if (number >= kinds_.size()) values_["node"] = machine_ip(setup_.node_of_client(id));
  }

  void warn_of_capitals(const std::string& field, const std::string& text,
                        const Placeholders& values) {
    for (const std::string& name : placeholders_in_capitals(text, values)) {
      warn(field, name + " stays as it is; placeholders have small letters");
    }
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
  std::map<std::string, std::string> environment_of(const std::string& group, const Kind& kind) {
    std::map<std::string, std::string> all = {
        {"PATH", std::string(kProgramPath)},
        {"HOME", "/data"},
        {"LANG", "C.UTF-8"},
        {"TZ", "UTC0"},
        {"PYTHONUNBUFFERED", "1"},
        {"NO_COLOR", "1"},
        {"ANTITHESIS_OUTPUT_DIR", std::string(kSdkDirectory)},
        {"ANTITHESIS_SDK_LOCAL_OUTPUT", std::string(kSdkOutput)},
        // The search for leaks needs ptrace.
        {"ASAN_OPTIONS", "detect_leaks=0"}};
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
      all[name] = name == "ASAN_OPTIONS" ? all[name] + ":" + value : value;
      real_.show(value);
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

  // Returns the command in `text`, with the files and the environment of `launch`.
  ProgramStart command_of(const std::string& field, const std::string& text, const Launch& launch) {
    ProgramStart start{.arguments = words(field, text), .environment = launch.start.environment};
    if (start.arguments.empty()) {
      refuse(field,
             fmt::format("the command in `{}` is empty", field.substr(field.rfind('.') + 1)));
    }
    if (!error_.empty()) return start;
    const auto is_path = [](const std::string& one) { return one.starts_with("PATH="); };
    const std::string path = std::ranges::find_if(start.environment, is_path)->substr(5);
    const CleanText program = real_.find_program(start.arguments[0], path);
    refuse(field, program.error);
    start.arguments[0] = program.text;
    for (const std::string& word : start.arguments) {
      if (!launch.files.contains(word)) refuse(field, real_.show(word));
    }
    return start;
  }

  // Returns a machine of this kind, on which the command in `field` runs.
  template <class Kind>
  Launch launch_of(const std::string& group, const Kind& kind, const std::string& field,
                   const std::string& command) {
    Launch launch;
    for (int i = 0; i < kind.files_size(); ++i) {
      add_file(fmt::format("{}.files[{}]", group, i), kind.files(i), launch);
    }
    launch.files[real_.here() + "/.here"];  // the folder exists even if all its files are hidden
    for (const auto& [name, value] : environment_of(group, kind)) {
      launch.start.environment.push_back(fmt::format("{}={}", name, value));
    }
    launch.start = command_of(field, command, launch);
    return launch;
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
    if (std::ssize(kinds_) < traits_of(NEW_DISK).nodes_min) {
      refuse(group + ".remove_member", "a member can be replaced only among at least three nodes");
    }
    launch.member = {command_of(group + ".remove_member", kind.remove_member(), launch),
                     command_of(group + ".add_member", kind.add_member(), launch),
                     arguments_in(group + ".join_with", kind.join_with())};
  }

  void read_node(size_t number) {
    const ClusterFile::Nodes& kind = file_.nodes(kinds_[number]);
    const std::string group = fmt::format("nodes[{}]", kinds_[number]);
    enter_machine(number, number + 1);
    Launch launch = launch_of(group, kind, group + ".run", kind.run());
    launch.kind = kinds_[number];
    launch.first_start = arguments_in(group + ".first_start", kind.first_start());
    read_member(group, kind, launch);
    launch.leads_when = filled(group + ".leads_when", kind.leads_when());
    launch.ready_when = filled(group + ".ready_when", kind.ready_when());
    if (kind.has_ready_when()) part_of_line(group + ".ready_when", "ready_when", launch.ready_when);
    for (int i = 0; i < kind.fails_when_size(); ++i) {
      const std::string field = fmt::format("{}.fails_when[{}]", group, i);
      launch.fails_when.push_back(
          part_of_line(field, "fails_when", filled(field, kind.fails_when(i))));
    }
    if (kind.has_prepare()) launch.prepare = command_of(group + ".prepare", kind.prepare(), launch);
    if (kind.has_probe()) launch.probe = command_of(group + ".probe", kind.probe(), launch);
    if (kind.has_upgrade()) launch.upgrade = command_of(group + ".upgrade", kind.upgrade(), launch);
    for (int i = 0; i < file_.action_size(); ++i) {
      launch.actions[file_.action(i).name()] =
          command_of(fmt::format("action[{}].run", i), file_.action(i).run(), launch);
    }
    launch.yield_points = {kind.yields_at().begin(), kind.yields_at().end()};
    const auto is_address = [](uint64_t value) {
      return value >= 4096 && value < 0x7fff'ffff'f000;
    };
    if (kind.yields_at_size() > 4 || !std::ranges::all_of(launch.yield_points, is_address)) {
      refuse(group + ".yields_at", "yields_at takes up to four addresses that verdicts have named");
    }
    if (kind.has_data()) setup_.data_nodes.push_back(static_cast<uint32_t>(number));
    launch.may_exit = kind.may_exit();
    launch.memory_bytes =
        static_cast<uint64_t>(within(group + ".memory_mb", kind.memory_mb(), 16, 1 << 20)) << 20;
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
    // Then the servers' own assertions and exits are all that is judged.
    if (!file_.has_clients() && file_.model() == "none" && file_.request().empty()) {
      setup_.has_free_clients = true;
      setup_.client_count = 0;
      return;
    }
    if (!kind.has_run()) {
      const bool has_extras = kind.environment_size() > 0 || kind.files_size() > 0;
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
    } else if (setup_.is_eventual && !kind.free()) {
      refuse("clients",
             "for eventual consistency, each client must read at its own node: give it {node}");
    }
    // One more client makes the final reads.
    for (size_t client = 0; client <= kProgramClientsMax; ++client) {
      enter_machine(kinds_.size() + client, client);
      if (!error_.empty()) return;
      setup_.clients.push_back(launch_of("clients", kind, "clients.run", kind.run()));
      if (error_.empty()) add_readers();
      // A file such as {here}/key{id} need not exist for clients that only --set can add.
      if (std::cmp_greater(client, setup_.client_count - (kind.free() ? 1 : 0))) error_.clear();
    }
  }

  void add_readers() {
    for (size_t i = 0; i < setup_.readers.size(); ++i) {
      values_["node"] = machine_ip(setup_.data_nodes[i]);
      setup_.readers[i].push_back(
          launch_of("clients", file_.clients(), "clients.run", file_.clients().run()));
    }
    if (error_.empty() || setup_.is_eventual) return;
    // A file such as {here}/{node}.pem need not exist for a node that no client has.
    error_.clear();
    setup_.readers.clear();
  }

  void read_setup() {
    if (!file_.has_setup()) return;
    const auto client = static_cast<size_t>(setup_.client_count);
    enter_machine(kinds_.size() + client, client);
    setup_.setup = launch_of("clients", file_.clients(), "setup", file_.setup());
  }

  void read_check() {
    if (!file_.has_check()) return;
    enter_machine(kinds_.size(), 0);
    values_["history"] = kHistoryPath;
    setup_.check = launch_of("clients", file_.clients(), "check", file_.check());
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
