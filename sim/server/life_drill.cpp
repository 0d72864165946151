#include "sim/server/life_drill.h"

#include <fmt/format.h>

#include <map>
#include <optional>

#include "core/counter/operations.h"
#include "sim/server/group_rules.h"
#include "sim/server/server_options.h"

namespace tally::sim {

namespace {

class LifeDrill {
 public:
  LifeDrill(Drill& drill, const std::vector<uint32_t>& members)
      : drill_(drill), members_(members), rules_(drill.oracles()) {
    for (const uint32_t number : members_) {
      DrillComputer& computer = drill_.computer(number);
      computer.on_node_start = nullptr;
      computer.on_any_step = [this, &computer](size_t group, const Node& node) {
        rules_.after_step(group, node, computer.process_count());
      };
    }
  }
  ~LifeDrill() {
    for (const uint32_t number : members_) drill_.computer(number).on_any_step = nullptr;
  }

  void run() {
    for (int round = 0; round < 2 && !drill_.has_failed(); ++round) {
      const uint32_t victim = members_[drill_.pick(members_.size())];
      const bool is_cut = strike(victim);
      write(drill_.pick(group_count()), /*must_succeed=*/false);
      heal(victim, is_cut);
      for (size_t group = 0; group < group_count() && !drill_.has_failed(); ++group) {
        write(group, /*must_succeed=*/true);
      }
    }
    if (!drill_.has_failed()) drill_.expect_agreement(members_);
  }

 private:
  // How many increments of a group's counter were applied at least, and at most.
  struct Range {
    int64_t low = 0;
    int64_t high = 0;
  };

  size_t group_count() const { return static_cast<size_t>(drill_.params().groups()); }

  // Returns true if it has cut the victim off.
  bool strike(uint32_t victim) {
    const uint64_t kind = drill_.pick(4);
    if (kind == 0) drill_.cut_off(victim, +1);
    if (kind == 1) drill_.computer(victim).stop();
    for (const uint32_t number : members_) {
      if (kind < 2 || (kind == 2 && number != victim)) continue;
      drill_.computer(number).on_disk_point = [left = drill_.pick(12)]() mutable {
        return left-- == 0;
      };
    }
    return kind == 0;
  }

  void heal(uint32_t victim, bool is_cut) {
    if (is_cut) drill_.cut_off(victim, -1);
    for (const uint32_t number : members_) {
      DrillComputer& computer = drill_.computer(number);
      computer.on_disk_point = nullptr;
      drill_.run_until([&] { return !computer.is_stopping(); });
      if (!computer.has_process()) computer.start_again();
    }
  }

  // The second group has records, and the others have counters.
  void write(size_t group, bool must_succeed) {
    Client::Done done;
    const std::string words =
        fmt::format("--group {} {}", group_name(group), group == 1 ? "put t life" : "inc life");
    const Drill::Said said =
        drill_.tallyctl(words, members_, [&](tools::ClusterFlags flags, tools::Cluster cluster) {
          cluster.group = flags.group = group_name(group);
          if (!must_succeed) flags.timeout_ms = 2000;
          tools::OperationRunner runner(flags, cluster);
          done = runner.run(Client::Execute{
              group == 1 ? Bytes("put t life") : increment_command({.name = "life", .delta = 1})});
          if (done.outcome == Outcome::kOk) return tools::kExitDone;
          flags.console.print("{}", tools::describe_failure(runner.client(), done.reason));
          return done.outcome == Outcome::kUnknown ? tools::kExitUnknown : tools::kExitNotApplied;
        });
    if (must_succeed && said.exit != tools::kExitDone) {
      drill_.violate(
          "drill", "a step of the manual fails",
          fmt::format("the new cluster is healed, but 'tallyctl {}' fails: {}", words, said.text));
    }
    if (group == 1 || said.exit == tools::kExitNotApplied) return;
    Range& range = ranges_[group];
    ++range.high;
    if (said.exit != tools::kExitDone) return;
    const int64_t value = first_answer(done.reply).value;
    if (value <= range.low || value > range.high) {
      drill_.violate("linearizability", "no order explains what clients saw",
                     fmt::format("in the new cluster, 'tallyctl {}' prints {}, and not {} to {}",
                                 words, value, range.low + 1, range.high));
    }
    range.low = value;
  }

  Drill& drill_;
  const std::vector<uint32_t>& members_;
  GroupRules rules_;
  std::map<size_t, Range> ranges_;  // by group
};

}  // namespace

void run_life_drill(Drill& drill, const std::vector<uint32_t>& members) {
  LifeDrill(drill, members).run();
}

}  // namespace tally::sim
