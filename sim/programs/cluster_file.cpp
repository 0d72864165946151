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
#include "sim/programs/field_reader.h"
#include "sim/programs/list_append.h"
#include "sim/programs/real_files.h"
#include "sim/programs/watches.h"
#include "sim/world/digest.h"
#include "sim/world/narrator.h"

namespace tally::sim {
namespace {

// The limit of the parameter `nodes`.
constexpr int64_t kProgramNodesMax = 9;

constexpr FaultKind kProgramFaults[] = {
    PARTITION,  ISOLATE_LEADER, ONE_WAY,       BRIDGE,        RING,       FLAP,
    SLOW_LINK,  RESET_LINKS,    RESET_CLIENTS, CRASH,         CRASH_ALL,  CRASH_POINT,
    KILL,       STOP,           PAUSE,         STALL_THREADS, CLOCK_JUMP, SLOW_DISK,
    DISK_STALL, SYNC_FAILS,     DISK_FULL,     DELAY_THREADS};

// Few servers promise to survive these, so a file must list them.
constexpr FaultKind kProgramDamage[] = {BIT_ROT, CUT_FILE, WIPE};

// Reads what is not about one machine.
class ClusterReader : public FieldReader {
 public:
  using FieldReader::FieldReader;

  std::string read() {
    count_nodes();
    if (!error_.empty()) return error_;
    read_times();
    check_actions();
    read_faults();
    read_consistency();
    error_ = read_machines(*this);
    read_model();
    read_isolation();
    if (error_.empty()) read_requests();
    read_admissions();
    read_known_failures();
    setup_.harmless_lacks = {file_.harmless_lacks().begin(), file_.harmless_lacks().end()};
    return error_;
  }

 private:
  using Shape = ClientModel::Shape;

  void count_nodes() {
    if (file_.nodes().empty()) {
      refuse("nodes", "the file needs nodes, such as: nodes { count: 1 run: \"redis-server\" }");
    }
    for (int kind = 0; kind < file_.nodes_size(); ++kind) {
      const std::string field = fmt::format("nodes[{}]", kind);
      if (!file_.nodes(kind).has_count()) refuse(field, "these nodes need a `count`");
      if (!file_.nodes(kind).has_run() && !file_.nodes(kind).has_image())
        refuse(field, "these nodes need a command in `run`, or an `image`");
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
    if (needs_watches && !has_client_program())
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
