#include "sim/programs/config/templates.h"

#include <fmt/format.h>

#include <algorithm>
#include <iterator>
#include <utility>

#include "core/text.h"
#include "core/user_text.h"
#include "sim/plan/param_drawer.h"
#include "sim/programs/config/containers.h"
#include "sim/world/client_schedule.h"
#include "sim/world/workload.h"

namespace tally::sim {
namespace {

using CommandKind = TemplateCommand::Kind;

constexpr std::string_view kTemplateFolder = "/opt/antithesis/test/v1";
// In the order of the kinds.
constexpr std::string_view kCommandPrefixes[] = {
    "first_",   "singleton_driver_", "parallel_driver_", "serial_driver_",
    "anytime_", "eventually_",       "finally_"};

void add_commands(const Machine& machine, uint32_t node, const std::string& folder,
                  ClusterSetup& setup, TestTemplate& all) {
  for (const auto& file : machine.list_files(fmt::format("{}/{}", kTemplateFolder, folder))) {
    const ImageEntry entry{.mode = file.second};
    const std::string name = fmt::format("{}/{}", folder, file.first);
    const auto* prefix = std::ranges::find_if(
        kCommandPrefixes, [&](std::string_view one) { return file.first.starts_with(one); });
    const bool is_command = prefix != std::end(kCommandPrefixes);
    if (entry.is_directory() || file.first.starts_with("helper_")) continue;
    if (is_command != entry.is_program()) {
      setup.warnings.insert(
          fmt::format("the test command {} is left out, because {}", printable(name),
                      is_command ? "it is not executable" : "its name has no known prefix"));
    }
    if (!is_command || !entry.is_program()) continue;
    all.push_back({static_cast<CommandKind>(prefix - kCommandPrefixes), node, printable(name),
                   fmt::format("{} {}", setup.node_names[node], name), setup.nodes[node].start});
    all.back().start.arguments = {fmt::format("{}/{}", kTemplateFolder, name)};
  }
}

// It only draws. TemplateClients runs and judges the commands.
class TemplateWorkload final : public Workload {
 public:
  TemplateWorkload(std::shared_ptr<const ClusterSetup> setup, uint64_t seed)
      : setup_(std::move(setup)), seed_(seed) {}

  void redraw(uint64_t seed, const Params& /*params*/) override { seed_ = seed; }
  bool needs_overlaps() const override { return ParamDrawer(seed_).chance("overlaps", 50); }
  void draw_command(const OperationId& id, ClientOperation& operation) const override {
    const auto all = TemplateChoice(*setup_, seed_).candidates(id.lane, id.sequence);
    operation.set_request(all.at(scale(draw(seed_, id.lane, id.sequence), all.size()))->request);
  }

  std::unique_ptr<StateMachine> make_machine() const override { return nullptr; }
  void draw_query(uint64_t /*random*/, ClientOperation& /*operation*/) const override {}
  void choose_probe(ClientOperation& /*operation*/) const override {}
  std::string request(const OperationId& /*id*/, const ClientOperation& operation) const override {
    return operation.request();
  }
  std::string forged_command(const ClientOperation& /*operation*/) const override { return {}; }
  Operation::Status record(const OperationId& /*id*/, const ClientOperation& /*operation*/,
                           OperationResult result) override {
    return result.status;
  }
  void judge(const StateMachine* /*final_state*/, Oracles& /*oracles*/,
             RunResult& /*result*/) override {}
  std::string command_text(std::string_view command) const override { return printable(command); }
  std::string query_text(std::string_view query) const override { return printable(query); }
  std::string reply_text(std::string_view reply) const override { return printable(reply); }

 private:
  const std::shared_ptr<const ClusterSetup> setup_;
  uint64_t seed_;
};

}  // namespace

std::vector<TestTemplate> find_templates(ClusterSetup& setup) {
  std::map<std::string, TestTemplate> by_name;
  for (uint32_t node = 0; node < setup.nodes.size(); ++node) {
    // As in Antithesis, a container that has ended runs no commands.
    if (!setup.nodes[node].service || setup.nodes[node].service->runs_once) continue;
    with_lone_machine(setup, setup.nodes[node], [&](const Machine& machine) {
      for (const auto& [name, mode] : machine.list_files(std::string(kTemplateFolder))) {
        if (name.starts_with("helper_")) continue;
        add_commands(machine, node, name, setup, by_name[name]);
        if (ImageEntry{.mode = mode}.is_program()) {
          setup.warnings.insert(
              fmt::format("the test command {} is left out, because it is in no subdirectory of {}",
                          printable(name), kTemplateFolder));
        }
      }
    });
  }
  std::vector<TestTemplate> all;
  for (auto& [name, commands] : by_name) {
    if (!commands.empty()) all.push_back(std::move(commands));
  }
  return all;
}

const TemplateCommand* command_named(const ClusterSetup& setup, const std::string& request) {
  for (const TestTemplate& commands : setup.templates) {
    const auto found = std::ranges::find(commands, request, &TemplateCommand::request);
    if (found != commands.end()) return &*found;
  }
  return nullptr;
}

// Templates and last commands take turns, so that a few seeds have them all.
TemplateChoice::TemplateChoice(const ClusterSetup& setup, uint64_t seed,
                               const std::vector<ClientOperation>& given) {
  const TestTemplate* chosen = &setup.templates[seed % setup.templates.size()];
  for (const TestTemplate& one : setup.templates) {
    if (!given.empty() &&
        std::ranges::count(one, given[0].request(), &TemplateCommand::request) > 0)
      chosen = &one;
  }
  const auto of_kinds = [&](std::initializer_list<CommandKind> kinds) {
    Commands all;
    for (const TemplateCommand& command : *chosen) {
      if (std::ranges::count(kinds, command.kind) > 0) all.push_back(&command);
    }
    return all;
  };
  const auto pick = [](const Commands& all, uint64_t number) {
    return all.empty() ? nullptr : all[number % all.size()];
  };
  const ParamDrawer drawer(seed);
  first = pick(of_kinds({CommandKind::kFirst}), drawer.bits("first"));
  drivers = of_kinds({CommandKind::kParallel, CommandKind::kSerial});
  if (drivers.empty() || drawer.chance("singleton", 35))
    singleton = pick(of_kinds({CommandKind::kSingleton}), drawer.bits("which singleton"));
  anytime = of_kinds({CommandKind::kAnytime});
  last = pick(of_kinds({CommandKind::kEventually, CommandKind::kFinally}),
              seed / setup.templates.size());
  eventually = last != nullptr && last->kind == CommandKind::kEventually
                   ? last
                   : pick(of_kinds({CommandKind::kEventually}), drawer.bits("eventually"));
}

TemplateChoice::Commands TemplateChoice::candidates(uint64_t lane, uint64_t sequence) const {
  if ((client_of_lane(lane) + 1) % kTemplateClientCount == 0) return anytime;
  if (singleton == nullptr) return drivers;
  return lane == 1 && sequence == 1 ? Commands{singleton} : Commands();
}

Requests template_requests(const std::shared_ptr<const ClusterSetup>& setup) {
  const auto make = [setup](uint64_t seed, const Params& /*params*/) {
    return std::make_unique<TemplateWorkload>(setup, seed);
  };
  const auto error = [setup](const std::string& request) -> std::string {
    const TemplateCommand* command = command_named(*setup, request);
    if (command != nullptr && (command->is_driver() || command->kind == CommandKind::kAnytime))
      return {};
    return excerpt(request) +
           " is not SERVICE TEMPLATE/COMMAND, for a driver or an anytime_ command";
  };
  return {.make_workload = make, .error = error};
}

}  // namespace tally::sim
