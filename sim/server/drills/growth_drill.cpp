#include "sim/server/drills/growth_drill.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <string>
#include <vector>

#include "net/admin/admin.h"
#include "net/admin/members.h"
#include "net/admin/rebalance.h"
#include "sim/server/platform/addresses.h"
#include "storage/dump.h"
#include "storage/log_format.h"
#include "storage/snapshot_store.h"

namespace tally::sim {

namespace {

class GrowthDrill {
 public:
  GrowthDrill(Drill& drill, uint32_t first) : drill_(drill), members_{first} {}

  void run() {
    const auto count = static_cast<uint32_t>(drill_.params().nodes());
    const uint32_t second = (members_[0] + 1) % count;
    if (!add(second) || drill_.pick(2) == 0) return;
    const uint32_t third = (second + 1) % count;
    if (!add(third) || !list_members() || !rebalance()) return;
    if (drill_.pick(2) == 0 && !remove_first()) return;
    if (drill_.expect_increment(members_) && drill_.expect_agreement(members_)) dump_log(third);
  }

 private:
  // Runs `command` with or without --json, and expects the part of its output that fits.
  bool expect(const std::string& words, const Tallyctl::Command& command, const std::string& text,
              const std::string& json) {
    const bool is_json = drill_.pick(2) == 0;
    const auto run = [&](tools::ClusterFlags flags, const tools::Cluster& cluster) {
      flags.json = is_json;
      return command(flags, cluster);
    };
    return drill_.expect_tallyctl(words, members_, run, is_json ? json : text);
  }

  // Makes a change, after which the computers `voters` vote. Sometimes asks for its plan first.
  bool change(tools::MembersChange what, std::vector<uint32_t> voters) {
    std::ranges::sort(voters);
    for (uint32_t& voter : voters) ++voter;
    const std::string text =
        fmt::format("voter{} {}: a majority is {}", voters.size() > 1 ? "s" : "",
                    fmt::join(voters, ", "), voters.size() / 2 + 1);
    const std::string json = fmt::format("\"voters\":[{}]", fmt::join(voters, ","));
    const std::string words =
        fmt::format("members {} {}{}", what.verb, what.node, what.learner ? " --learner" : "");
    const auto command = [&](const auto& flags, const auto& cluster) {
      return tools::change_members(flags, cluster, what);
    };
    what.all_groups = drill_.params().groups() > 1;
    what.plan = drill_.pick(3) == 0;
    if (what.plan && !expect(words + " --plan", command, "after:  " + text, json)) return false;
    what.plan = false;
    return expect(words, command, text, json);
  }

  bool add(uint32_t number) {
    std::vector<uint32_t> all = members_;
    all.push_back(number);
    drill_.computer(number).disk().wipe();
    drill_.computer(number).start(drill_.peers_on(all), {{"join", "true"}});
    tools::MembersChange what;
    what.verb = "add";
    what.node = number + 1;
    what.added = fmt::format("{}={}", what.node, peer_address(drill_.params(), number));
    what.learner = drill_.pick(2) == 0;
    if (what.learner) {
      if (!change(what, members_)) return false;
      what.verb = "promote";
      what.added.clear();
      what.learner = false;
    }
    if (!change(what, all)) return false;
    members_ = all;
    return drill_.expect_agreement(members_);
  }

  bool remove_first() {
    tools::MembersChange what;
    what.verb = "remove";
    what.node = members_[0] + 1;
    const std::vector<uint32_t> rest(members_.begin() + 1, members_.end());
    if (!change(what, rest)) return false;
    drill_.computer(members_[0]).stop();
    members_ = rest;
    return true;
  }

  bool list_members() {
    const PeerAddress node = drill_.peers_on(members_).back();
    return expect(
        "members", tools::members_command,
        fmt::format("node {}  {}  voter", node.id.value(), node.address),
        fmt::format(R"({{"id":{},"address":"{}","role":"voter")", node.id.value(), node.address));
  }

  // There are at most three groups, so no node leads two of them afterwards.
  bool rebalance() {
    if (drill_.params().groups() > 3) return true;
    return expect("rebalance", tools::rebalance_command, "leads 1 group\n", R"("outcome":"ok")");
  }

  // The node has never crashed, so `tallyctl log dump` must find nothing wrong with its files.
  void dump_log(uint32_t number) {
    DrillComputer& computer = drill_.computer(number);
    computer.stop();
    if (!drill_.expect("a node has stopped", [&] { return !computer.has_process(); })) return;
    computer.disk().lock();
    Identity owner;
    for (const auto& [name, bytes] : computer.disk().copy()) {
      if (!segment_number(name) && !snapshot_index(name)) continue;
      size_t problem_count = 0;
      const std::string text = dump_file(name, bytes, owner, problem_count);
      if (problem_count == 0) continue;
      drill_.violate(Oracle::kDrill, "a step of the manual fails",
                     fmt::format("'tallyctl log dump' finds fault with {} of n{}: {}", name,
                                 number + 1, text.substr(text.find("!!"), 200)));
    }
  }

  Drill& drill_;
  std::vector<uint32_t> members_;  // the computers of the voters
};

}  // namespace

void run_growth_drill(Drill& drill, uint32_t first) { GrowthDrill(drill, first).run(); }

}  // namespace tally::sim
