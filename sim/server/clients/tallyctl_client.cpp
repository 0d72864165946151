#include "sim/server/clients/tallyctl_client.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "core/counter/operations.h"
#include "net/admin/admin.h"
#include "sim/server/hosts/port_oracle.h"
#include "sim/server/platform/addresses.h"
#include "sim/server/platform/server_options.h"
#include "sim/server/platform/text_search.h"
#include "sim/workload/workload.h"
#include "sim/world/narrator.h"

namespace tally::sim {

namespace {

// The other processes of the machine have other numbers.
constexpr uint64_t kFirstQuestionProcess = uint64_t{1} << 34;

constexpr std::string_view kNoAdministrator = "its certificate is not an administrator's";

}  // namespace

TallyctlClient::TallyctlClient(ClientMachine& machine, const RaftHosts& hosts)
    : machine_(machine),
      hosts_(hosts),
      period_(ms(machine.env().params.server().tallyctl_ms())),
      next_at_(period_),
      picker_(machine.env().seed, Stream::kTallyctl) {}

void TallyctlClient::on_wake() {
  if (period_ == Duration(0)) return;
  if (process_ != nullptr) process_->on_wake();
  if (process_ != nullptr && process_->is_done()) judge();
  if (process_ != nullptr) return;
  if (machine_.now() >= next_at_) {
    next_at_ = machine_.now() + period_;
    ask();
  }
  machine_.wake_at(next_at_);
}

// Returns the hosts of the members, or none unless they have all been calm members of all groups.
std::vector<uint32_t> TallyctlClient::calm_members(VirtualTime since) const {
  std::vector<uint32_t> numbers;
  for (size_t group = 0; group < static_cast<size_t>(machine_.env().params.groups()); ++group) {
    const Node* leader = leader_in(hosts_, group);
    if (leader == nullptr) return {};
    std::vector<uint32_t> own;
    for (const Member& member : leader->raft().members().list()) {
      own.push_back(static_cast<uint32_t>(member.id.value() - 1));
      if (!machine_.ports().must_serve({own.back(), since, {}}, group)) return {};
    }
    std::ranges::sort(own);
    if (group > 0 && own != numbers) return {};
    numbers = std::move(own);
  }
  return numbers;
}

void TallyctlClient::ask() {
  const Params& params = machine_.env().params;
  // Names are left out, because lookups fail at random.
  std::vector<PeerAddress> peers;
  for (const uint32_t host : calm_members(machine_.now())) {
    peers.push_back(
        {NodeId(host + 1), to_socket_address({host, kMainPort}, params.server().ipv6()).text()});
  }
  if (peers.empty()) return;
  const size_t group = picker_.pick(static_cast<uint64_t>(params.groups()));
  Access access{.group = group_name(group)};
  if (needs_tls(params)) access.permission = static_cast<Permission>(1 + picker_.pick(3));
  const bool is_json = picker_.one_in(2);
  question_ = draw_question(*leader_in(hosts_, group), access, is_json);
  if (picker_.one_in(8)) {
    (picker_.one_in(2) ? access.other_cluster.emplace() : access.group) = "wrong";
    const bool fails_in_tls = needs_tls(params) && access.other_cluster;
    question_ = {picker_.pick_of({"status", "members"}), tools::members_command,
                 fails_in_tls ? std::nullopt : std::optional(tools::kExitUsage),
                 fails_in_tls ? "*certificate*" : "*'wrong'*"};
    if (question_.words == "status") question_.command = tools::status_command;
  }
  question_.words = fmt::format(
      "{}--group {}{}{} {}", access.other_cluster ? "--cluster wrong " : "", access.group,
      needs_tls(params) ? fmt::format(" --tls {}", to_string(access.permission)) : "",
      is_json ? " --json" : "", question_.words);
  asked_at_ = machine_.now();
  process_ = std::make_unique<Tallyctl>(
      machine_, kFirstQuestionProcess + ++process_count_, question_.words, peers,
      [this, is_json, peers](tools::ClusterFlags flags, tools::Cluster cluster) {
        flags.json = is_json;
        cluster.list(peers);
        return question_.command(flags, cluster);
      },
      access);
}

TallyctlClient::Question TallyctlClient::draw_question(const Node& leader, const Access& access,
                                                       bool is_json) {
  ModelMembers now;
  for (const Member& member : leader.raft().members().list()) now[member.id.value()] = member.votes;
  switch (picker_.pick(8)) {
    case 0: return {"status", tools::status_command};
    case 1:
      return {"members", tools::members_command, tools::kExitDone,
              list_pattern(now, leader.raft().id().value(), is_json)};
    case 2:
      if (access.group == group_name(0) && machine_.env().workload.has_counters())
        return draw_operation(access);
      break;
    case 3:
    case 4:
      if (access.permission < Permission::kAdminister) return draw_forbidden();
      break;
    default: break;
  }
  return draw_plan(now, is_json);
}

std::string TallyctlClient::draw_list(const ModelMembers& now) {
  std::string list;
  for (const auto& [id, votes] : now) {
    if (picker_.one_in(2)) add_to_list(list, ",", std::to_string(id));
  }
  return picker_.one_in(6) ? list + picker_.pick_of({",", ",1", ",99", "x"}) : list;
}

TallyctlClient::Question TallyctlClient::draw_plan(const ModelMembers& now, bool is_json) {
  tools::MembersChange change;
  change.plan = true;
  change.verb =
      picker_.pick_of({"set", "set", "set", "remove", "remove", "promote", "move", "add"});
  change.node = 1 + picker_.pick(hosts_.size() + 1);
  std::string words = fmt::format("members {} --plan", change.verb);
  if (change.verb == "set") {
    if (!picker_.one_in(3)) words += " --voters=" + change.voters.emplace(draw_list(now));
    if (picker_.one_in(3)) words += " --learners=" + change.learners.emplace(draw_list(now));
  } else if (change.verb == "add") {
    // The last one is the address of another node.
    const std::string taken =
        to_socket_address({static_cast<uint32_t>(now.begin()->first - 1), kMainPort}).text();
    words += " " + (change.added = picker_.pick_of({"9", "0=a:1", "99=a", "98=a:1,99=b:1",
                                                    "9223372036854775808=a:1", "99=" + taken}));
    if (change.added.ends_with(taken) && needs_tls(machine_.env().params)) change.added = "99";
  } else {
    if (change.verb == "move") change.node = 99;
    words += fmt::format(" {}", change.node);
  }
  const auto command = [change](const auto& flags, const auto& cluster) {
    return tools::change_members(flags, cluster, change);
  };
  const std::optional<ModelMembers> after = members_after(now, change);
  if (!after) return {words, command, tools::kExitUsage, "*tallyctl: *"};
  if (std::ranges::none_of(*after, [](const auto& member) { return member.second; })) {
    return {"status", tools::status_command};
  }
  return {words, command, tools::kExitDone, plan_pattern(now, *after, is_json)};
}

// Only the permission is judged here. AnswerOracle judges the answers of the nodes.
TallyctlClient::Question TallyctlClient::draw_operation(const Access& access) {
  const bool writes = picker_.one_in(2);
  const bool is_forbidden = writes && access.permission == Permission::kRead;
  const auto command = [writes, is_forbidden](const auto& flags, const auto& cluster) {
    tools::OperationRunner runner(flags, cluster);
    const Client::Done done =
        writes ? runner.run(Client::Execute{increment_command({.name = "asked", .delta = 0})})
               : runner.run(Client::Query{value_query("asked")});
    flags.console.print("{} ({})\n", to_string(done.outcome), to_string(done.reason));
    const bool is_refused =
        is_forbidden ? done.outcome != Outcome::kOk : done.reason == Reason::kBadRequest;
    return is_refused ? tools::kExitRejected : tools::kExitDone;
  };
  return {writes ? "inc asked 0" : "get asked", command,
          is_forbidden ? tools::kExitRejected : tools::kExitDone, "*",
          is_forbidden ? "its certificate may only read" : "it has the permission"};
}

TallyctlClient::Question TallyctlClient::draw_forbidden() {
  const auto snapshot = [](const auto& flags, tools::Cluster cluster) {
    tools::keep_only(cluster.nodes.front().id, flags, cluster);
    return tools::snapshot_command(flags, cluster);
  };
  if (picker_.one_in(2)) {
    return {"snapshot",     snapshot,         tools::kExitUsage,
            "*permission*", kNoAdministrator, "*nothing has changed*"};
  }
  const auto transfer = [](const auto& flags, const auto& cluster) {
    return tools::transfer_command(flags, cluster, 0);
  };
  return {"transfer", transfer, std::nullopt, "*", kNoAdministrator};
}

void TallyctlClient::judge() {
  const std::unique_ptr<Tallyctl> process = std::move(process_);
  const bool is_judged = !calm_members(asked_at_).empty();
  machine_.oracles().count_answer(is_judged);
  const bool has_right_exit =
      question_.exit ? process->exit_code() == question_.exit : !process->has_succeeded();
  if (!is_judged || (has_right_exit && matches(process->said(), question_.output))) return;
  if (!question_.needless.empty() && matches(process->said(), question_.needless)) return;
  std::string wrong =
      has_right_exit ? "should print " + first_difference(process->said(), question_.output)
                     : fmt::format("exits with {} and says '{}', but should exit with {}",
                                   process->exit_code().value_or(0), complaint_in(process->said()),
                                   question_.exit ? std::to_string(*question_.exit) : "an error");
  if (!question_.reason.empty()) wrong += fmt::format(", because {}", question_.reason);
  machine_.oracles().violate(Oracle::kCommands, "tallyctl gives a wrong result in a calm cluster",
                             fmt::format("'tallyctl {}' {}", question_.words, wrong));
}

}  // namespace tally::sim
