#include "sim/server/drills/past.h"

#include <fmt/format.h>

#include <algorithm>
#include <numeric>
#include <utility>

#include "core/counter/operations.h"
#include "net/admin/unsafe_recover.h"
#include "net/backup/backup_file.h"
#include "sim/plan/levels.h"
#include "sim/raft/sim_clients.h"
#include "sim/server/drills/drill.h"
#include "sim/server/platform/backup_in_memory.h"
#include "sim/server/platform/server_options.h"
#include "sim/tally/tally_host.h"

namespace tally::sim {

namespace {

class PastDrill {
 public:
  PastDrill(ClientMachine& machine, Workload& workload)
      : drill_(machine, /*number=*/0),
        params_(machine.env().params),
        workload_(workload),
        members_(static_cast<size_t>(std::min<int64_t>(3, params_.nodes()))) {
    std::iota(members_.begin(), members_.end(), 0);
    past_.logs.resize(static_cast<size_t>(params_.groups()));
  }

  Past run() {
    for (const uint32_t number : members_) start(number);
    bool is_fine = drill_.expect_agreement(members_);
    for (size_t group = 0; group < past_.logs.size(); ++group) is_fine = is_fine && write(group);
    is_fine = is_fine && (is_recovered(params_) ? recover() : back_up());
    return is_fine ? std::move(past_) : Past();
  }

 private:
  void start(uint32_t number) {
    DrillComputer& computer = drill_.computer(number);
    // No node can go back to a release that lacks the level of its data.
    const Params::Raft& raft = params_.raft();
    const int64_t oldest = raft.old_nodes() > 0 ? raft.old_feature_level() : raft.feature_level();
    computer.feature_level = std::max(
        FeatureLevel::k2, static_cast<FeatureLevel>(std::min(oldest, raft.feature_level())));
    computer.on_any_step = [this](size_t group, const Node& node) {
      extend_log(group, node.raft().log(), node.raft().commit_index());
    };
    computer.start(drill_.peers_on(members_), {{"bootstrap", "true"}});
  }

  void extend_log(size_t group, const Log& from, LogIndex last) {
    std::vector<Entry>& log = past_.logs[group];
    while (log.size() < last.value()) log.push_back(from.at(LogIndex(log.size() + 1)));
  }

  bool write(size_t group) {
    const auto command = [&](tools::ClusterFlags flags, tools::Cluster cluster) {
      cluster.group = flags.group = group_name(group);
      tools::OperationRunner runner(flags, cluster);
      const bool is_done = group == 0 ? run_workload(runner) : write_once(runner, group);
      return is_done ? tools::kExitDone : tools::kExitNotApplied;
    };
    return drill_.expect_tallyctl(fmt::format("--group {} inc", group_name(group)), members_,
                                  command);
  }

  static bool write_once(tools::OperationRunner& runner, size_t group) {
    const Bytes command =
        group == 1 ? Bytes("put past a") : increment_command({.name = "past", .delta = 1});
    return runner.run(Client::Execute{command}).outcome == Outcome::kOk;
  }

  // The history gets the operations in its first nanoseconds, in a lane that no client uses.
  bool run_workload(tools::OperationRunner& runner) {
    const uint64_t count = 1 + drill_.pick(10);
    for (OperationId id{last_ordinary_lane(params_.workload()), 1}; id.sequence <= count;
         ++id.sequence) {
      ClientOperation operation;
      workload_.draw_command(id, operation);
      const std::string command = workload_.request(id, operation);
      Client::Done done = runner.run(Client::Execute{Bytes(command)});
      if (done.outcome != Outcome::kOk && done.reason != Reason::kRefused) return false;
      drill_.trace(fmt::format("the old cluster answers '{}' with {}",
                               workload_.command_text(command), workload_.reply_text(done.reply)));
      const auto at_ns = static_cast<int64_t>(2 * id.sequence);
      workload_.record(id, operation,
                       {.status = done.outcome == Outcome::kOk ? Operation::Status::kOk
                                                               : Operation::Status::kRejected,
                        .invoke_ns = at_ns,
                        .return_ns = at_ns + 1,
                        .index = done.index,
                        .reply = std::move(done.reply)});
    }
    return true;
  }

  bool back_up() {
    BackupInMemory file;
    const auto command = [&](const auto& flags, const auto& cluster) {
      return tools::take_backup(flags, cluster, file, nullptr);
    };
    if (!drill_.expect_tallyctl("backup", members_, command)) return false;
    const Backup backup = read_backup(file.bytes);
    for (size_t group = 0; group < past_.logs.size(); ++group) {
      const auto saved = std::ranges::find(backup.groups, group_name(group), &BackupGroup::name);
      past_.logs[group].resize(saved == backup.groups.end() ? 0 : saved->last.index.value());
    }
    past_.backup = std::move(file.bytes);
    return true;
  }

  bool recover() {
    drill_.wait(ms(200));  // so that n1 has all that was acknowledged
    for (const uint32_t number : members_) drill_.computer(number).lose_power();
    DrillComputer& survivor = drill_.computer(0);
    for (size_t group = 0; group < past_.logs.size(); ++group) {
      const std::string name = group_name(group);
      const auto command = [&](tools::ClusterFlags flags, const tools::Cluster& cluster) {
        flags.group = name;
        return tools::unsafe_recover(
            *cluster.platform, flags,
            {.directory =
                 params_.groups() > 1 ? directory_of_group(group) : main_directory_of(params_),
             .accepts_loss = true,
             .segment_bytes = wal_config_of(params_).segment_bytes});
      };
      const std::string words = fmt::format("--group {} unsafe-recover --accept-data-loss", name);
      const Drill::Said said = drill_.tallyctl(words, members_, command, &survivor);
      if (said.exit == tools::kExitDone) continue;
      return drill_.violate(Oracle::kRecovery, "unsafe-recover refuses a survivor", said.text);
    }
    survivor.lose_power();
    past_.survivor = survivor.disk().copy();
    for (const uint32_t number : members_) past_.founders.push_back({.id = NodeId(number + 1)});
    return read_recovered_logs(survivor);
  }

  // The run gets the disk as it was before this start.
  bool read_recovered_logs(DrillComputer& survivor) {
    size_t read_count = 0;
    survivor.on_any_step = nullptr;
    survivor.on_node_start = [&](size_t group, const Node& node) {
      past_.logs[group].resize(node.raft().log().base_index().value());
      extend_log(group, node.raft().log(), node.raft().log().last_index());
      ++read_count;
    };
    survivor.start(drill_.peers_on(members_));
    return drill_.expect("n1 runs again", [&] { return read_count == past_.logs.size(); });
  }

  Drill drill_;
  const Params& params_;
  Workload& workload_;
  std::vector<uint32_t> members_;
  Past past_;
};

}  // namespace

Past live_past(ClientMachine& machine, Workload& workload) {
  if (machine.env().params.server().past() == 0) return {};
  return PastDrill(machine, workload).run();
}

}  // namespace tally::sim
