#include "sim/server/drills/history_drill.h"

#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "core/counter/operations.h"
#include "net/admin/health.h"
#include "net/admin/members.h"
#include "net/admin/unsafe_recover.h"
#include "net/identity/refusal_policy.h"
#include "net/identity/word.h"
#include "sim/server/drills/drill.h"
#include "sim/server/platform/addresses.h"
#include "sim/server/platform/server_options.h"
#include "sim/server/platform/text_search.h"
#include "sim/tally/tally_host.h"

namespace tally::sim {

namespace {

class HistoryDrill {
 public:
  HistoryDrill(ClientMachine& machine, uint64_t number)
      : drill_(machine, number, /*computers_min=*/5),
        options_(server_options_of(machine.env(), 0, /*is_founder=*/true)) {}

  bool run() {
    switch (drill_.pick(10)) {
      case 0: return grow_from_a_template();
      case 1: return bootstrap_wiped_nodes();
      case 2: return miss_changes();
      case 3: return boot_abandoned_nodes();
      case 4: return meet_a_cluster_with_a_past();
      case 5: return restore_a_young_copy();
      case 6: return bootstrap_wiped_nodes_alone();
      case 7: return lose_a_founder();
      default: return restore_an_old_copy();
    }
  }

 private:
  using Computers = std::vector<uint32_t>;

  // ---- What can go wrong

  // Only n2 has what the copy lacks, and fails after the copy has reached it.
  bool restore_a_young_copy() {
    if (!found(kThree)) return false;
    at(2).lose_power();
    if (!count({0, 1})) return false;
    const SimDisk::Files copy = at(0).disk().copy();
    if (!count({0, 1})) return false;
    at(0).lose_power();
    at(0).disk().restore(copy);
    start(0, kThree);
    if (!drill_.expect("n1 runs again", [&] { return at(0).node() != nullptr; })) return false;
    at(1).lose_power();
    start(2, kThree);
    if (!count_if_possible({0, 2})) return false;
    start(1, kThree);
    return drill_.expect_agreement(kThree) && count(kThree);
  }

  bool restore_an_old_copy() {
    SimDisk::Files copy;
    auto go_on = [&, left = drill_.pick(4)]() mutable {
      if (left-- == 0) copy = at(0).disk().copy();
      return count(members_);
    };
    if (!found({0}) || !go_on() || !change("add", 1) || !go_on() || !change("add", 2) || !go_on()) {
      return false;
    }
    if (flip() && !(change("add", 3) && change("remove", 1))) return false;
    if ((flip() && !change("replace", 2)) || !go_on() || !settle()) return false;
    at(0).lose_power();
    at(0).disk().restore(copy);
    if (drill_.pick(4) == 0) keep_only_node_files(0);
    const Computers peers = flip() ? members_ : Computers{0};
    if (drill_.pick(3) == 0) {
      run_copy_without_witnesses(peers);
    } else {
      start(0, peers);
      if (!count_if_possible({0})) return false;
    }
    // The operator reads the log, and does what it says.
    const bool is_asked = drill_.run_until([&] { return contains(at(0).failure(), "keep NODE"); });
    if (is_asked) {
      at(0).lose_power();
      keep_only_node_files(0);
      start(0, peers);
    }
    return drill_.expect_agreement(members_) && count({0});
  }

  // Nothing can keep the copy from counting meanwhile. But that must end when the others return.
  void run_copy_without_witnesses(const Computers& peers) {
    drill_.wait(ms(3000));
    for (const uint32_t number : members_) shut_down(number);
    start(0, peers);
    for (uint64_t left = drill_.pick(40); left > 0 && increment({0}); --left) {
      if (drill_.pick(20) != 0) continue;
      at(0).lose_power();
      start(0, peers);
    }
    for (const uint32_t number : members_) {
      if (number != 0) start(number, members_);
    }
  }

  bool grow_from_a_template() {
    if (!found({0}) || !turn_away_two("new nodes with --bootstrap")) return false;
    return count(kThree) && change("add", 1) && change("add", 2) && count({2});
  }

  bool bootstrap_wiped_nodes() {
    if (!found(kThree)) return false;
    empty(1);
    empty(2);
    return turn_away_two("wiped nodes with --bootstrap");
  }

  // Containers keep --bootstrap. The only node with the data is down, and cannot turn them away.
  bool bootstrap_wiped_nodes_alone() {
    if (!found(kThree)) return false;
    at(0).lose_power();
    for (const uint32_t number : {1u, 2u}) {
      empty(number);
      at(number).on_node_step = [this, number](const Node& node) {
        if (!node.raft().is_leader()) return;
        drill_.violate(
            Oracle::kIdentity, "a cluster has two histories",
            fmt::format("two wiped nodes with --bootstrap elect n{} while n1 is down", number + 1));
      };
      start(number, kThree, "bootstrap");
    }
    drill_.wait(ms(5000));
    return !drill_.has_failed();
  }

  // The power of n3 fails while the founders meet. If the others found the cluster, any two serve.
  bool lose_a_founder() {
    members_ = kThree;
    at(2).on_disk_point = [left = drill_.pick(100)]() mutable { return left-- == 0; };
    for (const uint32_t number : {0u, 1u}) start(number, kThree, "bootstrap");
    at(2).start(drill_.peers_on(kThree), {{"bootstrap", "true"}});
    drill_.wait(ms(4000));
    at(2).on_disk_point = nullptr;
    at(2).lose_power();
    const Node* first = at(0).node();
    if (first != nullptr && first->raft().leader() != kNoNode) {
      at(1).lose_power();
      members_ = {0, 2};
    }
    start(2, kThree, "bootstrap");
    return drill_.expect_agreement(members_) && count(members_);
  }

  bool miss_changes() {
    if (!found(kThree)) return false;
    at(0).lose_power();
    if (!change("add", 3) || !change("add", 4) || !change("remove", 1)) return false;
    if (flip() && !change("remove", 2)) return false;
    start(0, members_);
    return drill_.expect_agreement(members_) && count({0});
  }

  bool boot_abandoned_nodes() {
    if (!found(kThree)) return false;
    for (const uint32_t number : kThree) at(number).lose_power();
    for (const GroupOption& group : groups_of(options_)) recover(group.name);
    members_ = {0};
    start(0, kThree);
    if (!settle() || !learn_identity() || !count({0})) return false;
    if (flip()) return turn_away_two("abandoned nodes") && count(kThree);
    // Nobody can tell them, so only the identity protects the clients.
    at(0).lose_power();
    for (const uint32_t number : {1u, 2u}) start(number, kThree);
    if (!drill_.expect_agreement({1, 2}) || !count_if_possible(kThree)) return false;
    start(0, kThree);
    return drill_.expect("the abandoned nodes stop", [&] {
      return !at(1).node() && !at(2).node();
    }) && count(kThree);
  }

  // The other cluster has once had all three addresses, and gets one of them back.
  bool meet_a_cluster_with_a_past() {
    if (!found(kThree) || !change("add", 3) || !change("add", 4)) return false;
    if (!change("remove", 0) || !change("remove", 1)) return false;
    const Computers theirs = members_;
    shut_down(2);
    at(2).disk().lock();
    const SimDisk::Files their_disk = at(2).disk().copy();
    if (!found(kThree) || !count(kThree)) return false;
    at(2).lose_power();
    at(2).disk().restore(their_disk);
    start(2, theirs);
    if (!drill_.expect_agreement(theirs) || !drill_.expect_agreement({0, 1})) return false;
    if (!count(kThree)) return false;
    at(0).lose_power();
    at(1).lose_power();
    if (flip()) identity_.reset();  // one address of three is not enough
    return count_if_possible(kThree);
  }

  // n2 and n3 would be a majority. They meet n1, which then is down for a while.
  bool turn_away_two(const std::string& who) {
    for (const uint32_t number : {1u, 2u}) {
      at(number).on_node_step = [this, who](const Node& node) {
        if (!node.raft().is_leader()) return;
        drill_.violate(Oracle::kIdentity, "nodes that were turned away elect a leader",
                       fmt::format("two {} elect a leader, although n1 has answered them", who));
      };
      start(number, kThree, "bootstrap");
    }
    drill_.wait(ms(1500));
    shut_down(0);
    if (flip()) {
      for (const uint32_t number : {1u, 2u}) restart_with_files_of_release_0_8(number);
    }
    drill_.wait(ms(static_cast<int64_t>(drill_.pick(5000))));
    start(0, kThree, "bootstrap");
    return drill_.expect("n1 runs again", [&] { return at(0).node() != nullptr; });
  }

  // ---- The operator's steps

  DrillComputer& at(uint32_t number) { return drill_.computer(number); }
  bool flip() { return drill_.pick(2) == 0; }

  void start(uint32_t number, const Computers& peers, const std::string& flag = "") {
    at(number).start_supervised(drill_.peers_on(peers), flag.empty()
                                                            ? DrillComputer::Flags()
                                                            : DrillComputer::Flags{{flag, "true"}});
  }

  void shut_down(uint32_t number) {
    at(number).stop();
    drill_.expect("a node has stopped", [&] { return !at(number).has_process(); });
  }

  void empty(uint32_t number) {
    at(number).lose_power();
    at(number).disk().wipe();
    at(number).on_node_step = nullptr;
  }

  void keep_only_node_files(uint32_t number) {
    SimDisk::Files files = at(number).disk().copy();
    std::erase_if(files, [](const auto& file) { return !file.first.ends_with("NODE"); });
    at(number).disk().restore(files);
  }

  // A file NODE of 0.8.0 awaits no founders. Only the file REFUSED then holds the node back.
  void restart_with_files_of_release_0_8(uint32_t number) {
    constexpr std::string_view kWait = "awaits_founders: true\n";
    at(number).lose_power();
    SimDisk::Files files = at(number).disk().copy();
    for (auto& [name, text] : files) {
      if (!name.ends_with("NODE") || !contains(text, kWait)) continue;
      const std::string objection = name.substr(0, name.rfind("NODE")).append(kObjectionFile);
      if (std::ranges::count(files, objection, &SimDisk::Files::value_type::first) == 0) continue;
      text.erase(text.find(kWait), kWait.size());
      text.resize(text.size() - checksum_line({}).size());
      text += checksum_line(text);
    }
    at(number).disk().restore(files);
    start(number, kThree, "bootstrap");
  }

  // The wait is for the other groups, and for the files NODE.
  bool settle() {
    if (!drill_.expect_agreement(members_)) return false;
    drill_.wait(ms(drill_.params().groups() > 1 ? 3000 : 300));
    return true;
  }

  bool found(const Computers& founders) {
    members_ = founders;
    value_ = 0;
    for (const uint32_t number : founders) empty(number);
    for (const uint32_t number : founders) start(number, founders, "bootstrap");
    return settle() && learn_identity() && count(founders) && drill_.expect_agreement(members_);
  }

  bool change(const std::string& verb, uint32_t number) {
    const Computers before = members_;
    tools::MembersChange what;
    what.verb = verb;
    what.node = number + 1;
    what.all_groups = drill_.params().groups() > 1;
    std::erase(members_, number);
    if (verb != "remove") {
      members_.push_back(number);
      empty(number);
      start(number, members_, "join");
      what.added = fmt::format("{}={}", what.node, peer_address(drill_.params(), number));
    }
    const bool is_done = drill_.expect_tallyctl(fmt::format("members {} {}", verb, what.node),
                                                before, [&](const auto& flags, const auto& nodes) {
                                                  return tools::change_members(flags, nodes, what);
                                                });
    if (verb == "remove") shut_down(number);
    return is_done;
  }

  void recover(const std::string& group) {
    const tools::UnsafeRecoverFlags how{
        .directory = options_.data_directory,
        .accepts_loss = true,
        .segment_bytes = wal_config_of(drill_.params()).segment_bytes};
    const auto command = [&](tools::ClusterFlags flags, const tools::Cluster& cluster) {
      flags.group = group;
      return tools::unsafe_recover(*cluster.platform, flags, how);
    };
    drill_.tallyctl("unsafe-recover --accept-data-loss", kThree, command, &at(0));
  }

  bool learn_identity() {
    const std::string said = drill_.tallyctl("identity", members_, tools::identity_command).text;
    identity_ = parse_identity_word(said.substr(0, said.find('\n')));
    return identity_ || drill_.violate(Oracle::kDrill, "a step of the manual fails", said);
  }

  // ---- The client, and the oracle: each acknowledged value is above the one before.

  std::optional<int64_t> increment(const Computers& peers) {
    std::optional<int64_t> value;
    drill_.tallyctl("inc drill", peers, [&](const auto& flags, tools::Cluster cluster) {
      // Undo what the search for the members has found and chosen.
      cluster.list(drill_.peers_on(peers));
      cluster.identities->clear();
      cluster.identity_options->told = identity_;
      const Client::Done done =
          tools::OperationRunner(flags, cluster)
              .run(Client::Execute{increment_command({.name = "drill", .delta = 1})});
      if (done.outcome != Outcome::kOk) return tools::kExitNotApplied;
      value = first_answer(done.reply).value;
      flags.console.print("{}", *value);
      return tools::kExitDone;
    });
    return value;
  }

  bool count_if_possible(const Computers& peers) {
    const std::optional<int64_t> value = increment(peers);
    if (value && *value <= value_) {
      return drill_.violate(Oracle::kIdentity, "a cluster has two histories",
                            fmt::format("an increment returns {}, although the cluster has "
                                        "acknowledged {} before",
                                        *value, value_));
    }
    value_ = value.value_or(value_);
    return !drill_.has_failed();
  }

  bool count(const Computers& peers) {
    const int64_t before = value_;
    if (!count_if_possible(peers)) return false;
    return value_ > before || drill_.violate(Oracle::kDrill, "a step of the manual fails",
                                             "an increment is not acknowledged");
  }

  inline static const Computers kThree{0, 1, 2};

  Drill drill_;
  const ServerOptions options_;
  Computers members_;
  std::optional<std::set<uint64_t>> identity_;  // what the client is told
  int64_t value_ = 0;                           // the last one that was acknowledged
};

}  // namespace

void run_history_drill(ClientMachine& machine, uint64_t number) {
  HistoryDrill(machine, number).run();
}

}  // namespace tally::sim
