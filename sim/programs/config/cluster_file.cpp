#include "sim/programs/config/cluster_file.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <google/protobuf/util/time_util.h>

#include <algorithm>
#include <filesystem>  // allow(os-header): a project is read before any run
#include <utility>

#include "core/text.h"
#include "sim/plan/fault_kinds.h"
#include "sim/plan/text_format.h"
#include "sim/programs/config/cluster.pb.h"
#include "sim/programs/config/command_text.h"
#include "sim/programs/config/compose_project.h"
#include "sim/programs/config/field_reader.h"
#include "sim/programs/config/real_files.h"
#include "sim/programs/config/templates.h"
#include "sim/programs/config/test_command.h"
#include "sim/world/digest.h"
#include "sim/world/narrator.h"

namespace tally::sim {
namespace {

constexpr FaultKind kProgramFaults[] = {
    PARTITION,  ISOLATE_LEADER, ONE_WAY,       BRIDGE,        RING,       FLAP,
    SLOW_LINK,  RESET_LINKS,    RESET_CLIENTS, CRASH,         CRASH_ALL,  CRASH_POINT,
    KILL,       STOP,           PAUSE,         STALL_THREADS, CLOCK_JUMP, SLOW_DISK,
    DISK_STALL, SYNC_FAILS,     DISK_FULL,     DELAY_THREADS, BUSY,       SLOW_LOOPBACK};
// Otherwise, the first failure of an application would often be that of its database.
constexpr FaultKind kProjectFaults[] = {
    PARTITION, ONE_WAY, BRIDGE,        RING,          FLAP, SLOW_LINK,     RESET_LINKS, KILL,
    STOP,      PAUSE,   STALL_THREADS, DELAY_THREADS, BUSY, SLOW_LOOPBACK, MOVE_ADDRESS};

// For a test without servers. Hardly any would survive a thread that stalls for seconds.
constexpr FaultKind kLoneTestFaults[] = {DELAY_THREADS, BUSY, SLOW_LOOPBACK, CLOCK_JUMP};

// Few servers promise to survive these, so a file must list them.
constexpr FaultKind kProgramDamage[] = {BIT_ROT, CUT_FILE, WIPE};

uint64_t hash_of(const google::protobuf::Message& message) {
  Digest digest;
  digest.fold(std::string_view(message.SerializeAsString()));
  digest.end_event(1);
  return digest.value();
}

// Reads the times and the faults, and calls the other parts.
class ClusterReader : public FieldReader {
 public:
  using FieldReader::FieldReader;

  // With a `command`, the file has one node, which stands for it.
  std::string read(const TestCommand* command = nullptr) {
    count_nodes();
    if (!error_.empty()) return error_;
    read_times();
    read_date();
    if (!error_.empty()) return error_;
    check_actions();
    read_faults();
    error_ = command != nullptr ? set_up_test(*command, setup_) : read_machines(*this);
    error_ = read_model(*this);
    if (project_ != nullptr && error_.empty()) read_templates();
    check_admitted_faults();
    setup_.harmless_lacks = {file_.harmless_lacks().begin(), file_.harmless_lacks().end()};
    return error_;
  }

 private:
  void count_nodes() {
    if (file_.nodes().empty() && project_ == nullptr) {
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
    if (project_ != nullptr) kinds_.insert(kinds_.end(), project_->replicas().size(), kService);
    if (std::ssize(kinds_) > kProgramNodesMax)
      refuse("compose", fmt::format("a cluster has at most {} nodes", kProgramNodesMax));
  }

  void read_templates() {
    std::vector<TestTemplate> found = find_templates(setup_);
    if (found.empty() && !setup_.has_workload()) {
      setup_.warnings.insert(
          "the project has no `test`, test template or client, so only crashes and health are "
          "checked, and any assertions of its services");
    }
    if (found.empty()) return;
    if (setup_.has_workload() || setup_.check)
      return warn(
          "compose",
          "the test templates do not run, because this file has a workload or `check` of its own");
    setup_.templates = std::move(found);
    setup_.client_count = kTemplateClientCount;
    for (const TestTemplate& commands : setup_.templates) {
      for (const TemplateCommand& command : commands)
        setup_.nodes[command.node].service->runs_commands = true;
    }
    for (size_t number = 0; number < kinds_.size(); ++number) {
      if (!setup_.is_spared(number)) return;
    }
    setup_.warnings.insert("all services have test commands, so none is killed, stopped or paused");
    std::erase_if(setup_.faults, [](FaultKind kind) { return !can_hit_test(kind); });
  }

  // Real files seem to be from before 2026 (see FileTimes), and a run's own must be newer.
  void read_date() {
    const std::string& date = file_.date();
    google::protobuf::Timestamp time;
    setup_.date = date + "T00:00:00Z";
    const bool is_date = google::protobuf::util::TimeUtil::FromString(setup_.date, &time);
    setup_.epoch_s = time.seconds();
    constexpr int64_t kYear2026 = 1'767'225'600;
    constexpr int64_t kYear2100 = 4'102'444'800;
    if (is_date && time.seconds() >= kYear2026 && time.seconds() < kYear2100) return;
    refuse("date", excerpt(date) + " is no date from 2026 to 2099, such as 2027-03-01");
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
      refuse(field, kind_error(ACTION));
      if (!action.has_run()) refuse(field, "this action needs a command in `run`");
      if (!names.insert(action.name()).second) {
        refuse(field + ".name", "two actions have the name " + excerpt(action.name()));
      }
    }
  }

  // Returns why the programs cannot have this kind of fault, or "".
  std::string kind_error(FaultKind kind) const {
    if (server_count() == 0 && std::ranges::count(kLoneTestFaults, kind) == 0)
      return "a test without servers meets only DELAY_THREADS, BUSY, SLOW_LOOPBACK and CLOCK_JUMP";
    if (kind == IDLE) return "IDLE only holds back requests, and belongs in no list of faults";
    if (kind == ACTION) return file_.action().empty() ? "the fault ACTION needs an `action`" : "";
    if (kind == UPGRADE) return has_upgrade() ? "" : "the fault UPGRADE needs nodes with `upgrade`";
    if (kind == MOVE_ADDRESS)
      return project_ != nullptr ? "" : "the fault MOVE_ADDRESS needs a `compose` project";
    if (kind == NEW_DISK) {
      return has_members() ? ""
                           : "the fault NEW_DISK needs nodes with `remove_member` and `add_member`";
    }
    if (std::ranges::count(kProgramFaults, kind) > 0) return {};
    if (std::ranges::count(kProgramDamage, kind) > 0) {
      if (server_count() >= traits_of(kind).nodes_min) return {};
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
    if (file_.survives().empty() && project_ != nullptr)
      setup_.faults = {std::begin(kProjectFaults), std::end(kProjectFaults)};
    std::erase_if(setup_.faults, [&](FaultKind kind) { return !kind_error(kind).empty(); });
    if (!file_.has_test()) setup_.faults.erase(SLOW_LOOPBACK);  // few servers talk to themselves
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

  void check_admitted_faults() {
    for (int i = 0; i < file_.admits_after_size(); ++i) {
      const ClusterFile::Admission& admission = file_.admits_after(i);
      for (int k = 0; k < admission.faults_size(); ++k)
        refuse(fmt::format("admits_after[{}].faults[{}]", i, k), kind_error(admission.faults(k)));
    }
  }
};

std::string read_with_project(const std::string& path, const ClusterFile& file,
                              const FieldLocations& locations, ClusterSetup& setup) {
  const std::string compose = std::filesystem::path(path).parent_path() / file.compose();
  try {
    const Project project = load_project(compose, setup.compose, setup.warnings);
    ClusterFile whole = file;
    whole.set_compose(project.content);
    setup.hash = hash_of(whole);
    return ClusterReader(path, file, locations, setup, &project).read();
  } catch (const ProjectError& error) {
    setup.blames_computer = error.is_environment;
    return fmt::format("{}: {}", compose, error.text);
  }
}

}  // namespace

std::string read_cluster_file(const std::string& path, ClusterSetup& setup) {
  const CleanText text = read_cluster_text(path);
  ClusterFile file;
  FieldLocations locations;
  std::string error = text.ok()
                          ? parse_text(text.text, path, UnknownFields::kRefused, file, &locations)
                          : fmt::format("{}: {}", printable(path), text.error);
  if ((!error.empty() || file.ByteSizeLong() == 0) && is_compose_file(path)) {
    file.Clear();
    file.set_compose(std::filesystem::path(path).filename());
    return read_with_project(path, file, {}, setup);
  }
  if (!error.empty()) return error;
  if (file.has_compose()) return read_with_project(path, file, locations, setup);
  if (!setup.compose.environment().empty())
    return "--env needs a command after --, or a compose project; a cluster file has the field "
           "`environment`";
  setup.compose.Clear();
  setup.hash = hash_of(file);
  return ClusterReader(path, file, locations, setup).read();
}

std::string read_test_command(const TestCommand& command, ClusterSetup& setup) {
  ClusterFile file;
  file.set_test("n1");
  if (command.has_date()) file.set_date(command.date());
  file.add_nodes()->set_count(1);
  file.mutable_nodes(0)->set_run("");
  setup.hash = hash_of(command);
  return ClusterReader("", file, {}, setup).read(&command);
}

}  // namespace tally::sim
