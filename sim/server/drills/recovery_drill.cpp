#include "sim/server/drills/recovery_drill.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "net/admin/unsafe_recover.h"
#include "net/identity/node_file.h"
#include "sim/server/drills/growth_drill.h"
#include "sim/server/platform/server_options.h"
#include "sim/server/platform/text_search.h"

namespace tally::sim {

namespace {

// An option with which a server must not start on a used directory, and a part of its error.
struct WrongOption {
  const char* name;
  const char* value;
  const char* error;
};
constexpr auto kWrongOptions = std::to_array<WrongOption>({
    {"cluster", "another", "check --data, --id, --cluster and --group"},
    {"groups", "counter=records", "clients expect counters"},
    {"groups", "counter=cats", "--groups: "},
    {"data", "/nowhere", "is empty. Only if the whole group is new"},
    {"insecure", "false", "--insecure"},
    {"peers", "77=10.0.0.77:8081", "must include this node itself"},
    {"peers", "1=http://n1:8081", "is a URL"},
    {"heartbeat_ms", "400", "500 ms is too short"},
    {"lease_ms", "501", "501 ms is too long"},
    {"sessions_max", "0", "is not a whole number from 1"},
    {"listen", "nowhere:8081", "cannot look up"},
    {"redis_listen", "0.0.0.0:6379", "Use --redis-advertise"},
    {"redis_users", "/etc/users", "needs --redis-listen"},
});

// Returns true if nothing but a bug can have taken an entry from the disk of the host's node.
bool is_intact(const ServerHost& host) {
  return host.has_undamaged_node() && !host.is_damaged() && !host.disk().was_ever_damaged() &&
         !host.has_lost_write();
}

// Returns true if the host is intact, and its disk says what its node says about the members.
bool is_settled(const ServerHost& host) {
  if (!is_intact(host)) return false;
  const NodeStatus status = host.status();
  return !status.is_changing_members && status.durable_index == status.last_index &&
         status.last_index != LogIndex(0) && host.find_in(host.members()) != nullptr;
}

class RecoveryDrill {
 public:
  RecoveryDrill(Drill& drill, const RaftHosts& hosts, const ServerHost& survivor)
      : drill_(drill), survivor_(survivor), own_(drill.computer(survivor.number())) {
    for (const auto& each : hosts) {
      const auto& host = static_cast<const ServerHost&>(*each);
      // A disk with damage that its node has not seen yet is among those that are lost.
      if (&host != &survivor && (host.start_count() == 0 || host.is_damaged())) continue;
      drill.computer(host.number()).disk().restore(host.disk().copy());
      if (host.has_node()) old_term_ = std::max(old_term_, host.status().term);
      if (&host != &survivor) others_.push_back(&host);
    }
  }

  void run() {
    if (drill_.pick(2) == 0 && !let_others_go_on()) return;
    std::vector<const ServerHost*> returning = others_;
    std::erase_if(returning, [&](const ServerHost* host) { return !must_stop(*host); });
    const std::string old_node_file = node_file_text();
    if (!recover() || !start_with_wrong_option()) return;
    if (drill_.pick(4) == 0 && !start_with_node_file(old_node_file)) return;
    if (!start_survivor()) return;
    if (!bring_back(returning) || !drill_.expect_increment({survivor_.number()})) return;
    own_.on_node_receive = nullptr;
    if (are_all_groups_recovered_) run_growth_drill(drill_, survivor_.number());
  }

 private:
  DrillComputer& computer_of(const ServerHost& host) { return drill_.computer(host.number()); }
  void start(const ServerHost& host, const DrillComputer::Flags& flags = {}) {
    computer_of(host).start(host.options().members, flags);
  }

  Drill::Said unsafe_recover(const std::string& group, bool accepts_loss, bool json) {
    std::vector<uint32_t> all(static_cast<size_t>(drill_.params().nodes()));
    for (uint32_t number = 0; number < all.size(); ++number) all[number] = number;
    const tools::UnsafeRecoverFlags recover_flags{
        .directory = survivor_.options().data_directory,
        .accepts_loss = accepts_loss,
        .segment_bytes = wal_config_of(drill_.params()).segment_bytes};
    return drill_.tallyctl(
        fmt::format("--group {} unsafe-recover{}", group,
                    accepts_loss ? " --accept-data-loss" : ""),
        all,
        [&](tools::ClusterFlags flags, const tools::Cluster& cluster) {
          flags.group = group;
          flags.json = json;
          return tools::unsafe_recover(*cluster.platform, flags, recover_flags);
        },
        &own_);
  }

  // The others run for a while without the survivor, so their logs and terms leave it behind.
  bool let_others_go_on() {
    for (const ServerHost* host : others_) start(*host);
    const Node* leader = nullptr;
    const auto has_leader = [&] {
      for (const ServerHost* host : others_) {
        leader = computer_of(*host).node();
        if (leader == nullptr || !leader->raft().is_leader()) continue;
        if (leader->raft().commit_index() == leader->raft().log().last_index()) return true;
      }
      return false;
    };
    const bool has_majority = others_.size() > 1 && drill_.run_until(has_leader) &&
                              is_settled(survivor_) && survivor_.members().voter_count() > 1 &&
                              leader->raft().members() == survivor_.members();
    if (has_majority && unsafe_recover(group_names().front(), false, false).exit == 0) {
      return drill_.violate(Oracle::kRecovery,
                            "unsafe-recover accepts a group that has its majority",
                            fmt::format("unsafe-recover offers to recover n{}, although the other "
                                        "nodes run and have a leader",
                                        own_.id().value()));
    }
    for (const ServerHost* host : others_) {
      DrillComputer& computer = computer_of(*host);
      if (computer.node() != nullptr)
        old_term_ = std::max(old_term_, computer.node()->raft().term());
      computer.lose_power();
    }
    return true;
  }

  std::string node_file_text() {
    const SimDisk::Files files = own_.disk().copy();
    const auto file = std::ranges::find(files, "NODE", &SimDisk::Files::value_type::first);
    return file == files.end() ? "" : file->second;
  }

  NodeFile node_file_of(DrillComputer& computer, size_t group = 0) {
    SimPlatform platform(computer.platform_config());
    NodeFile file;
    file.load(platform,
              group == 0 ? main_directory_of(drill_.params()) : directory_of_group(group));
    computer.disk().detach_client();
    return file;
  }

  // A former member believes a refusal only from a member whose data directory it knows, and only
  // a survivor that knows its directory can tell it from a stranger.
  bool must_stop(const ServerHost& host) {
    if (!is_settled(host) || survivor_.find_in(host.members()) == nullptr) return false;
    const NodeFile theirs = node_file_of(computer_of(host));
    const MemberList stored = theirs.members();
    const bool lists_survivor = stored.members.empty() ||
                                std::ranges::count(stored.members, survivor_.id(), &Member::id) > 0;
    return lists_survivor && theirs.peer_directory_id(own_.id()) == survivor_.directory_id() &&
           node_file_of(own_).peer_directory_id(host.id()) == host.directory_id();
  }

  std::vector<std::string> group_names() const {
    std::vector<std::string> names;
    while (std::ssize(names) < drill_.params().groups()) names.push_back(group_name(names.size()));
    return names;
  }

  // Returns false if the drill is over, which is no violation if the command may refuse.
  bool recover() {
    const std::vector<std::string> groups = group_names();
    const SimDisk::Files before = own_.disk().copy();
    const Drill::Said plan = unsafe_recover(groups.front(), false, /*json=*/true);
    if (drill_.pick(2) == 0) unsafe_recover(groups.front(), false, /*json=*/false);
    own_.disk().lock();
    if (own_.disk().copy() != before) {
      return drill_.violate(Oracle::kRecovery,
                            "unsafe-recover changes files without --accept-data-loss",
                            fmt::format("the files of n{} have changed", own_.id().value()));
    }
    if (plan.exit != 0) {
      return is_settled(survivor_) && survivor_.members().all().size() > 1 && report_refusal(plan);
    }
    kept_index_ = LogIndex(static_cast<uint64_t>(*number_after(plan.text, "\"last_index\":")));
    kept_term_ = Term(static_cast<uint64_t>(*number_after(plan.text, "\"last_term\":")));
    if (!accept_data_loss(groups.front())) return false;
    for (size_t i = 1; i < groups.size(); ++i) {
      const bool is_recovered = unsafe_recover(groups[i], true, false).exit == 0;
      own_.lose_power();
      // The manual's way on for a group that was still being restored.
      const NodeFile file = node_file_of(own_, i);
      if (!is_recovered && file.is_new() && file.restored_from() != 0) {
        own_.empty_group(i);
        own_.files = survivor_.files();
        restores_ = true;
      } else {
        are_all_groups_recovered_ &= is_recovered;
      }
    }
    own_.lose_power();
    return true;
  }

  void start_recovered(DrillComputer::Flags flags = {}) {
    if (!restores_) return start(survivor_, flags);
    flags.insert({{"bootstrap", "true"}, {"restore", survivor_.options().restore}});
    own_.start(drill_.peers_on({survivor_.number()}), flags);
  }

  bool start_with_node_file(const std::string& old) {
    const SimDisk::Files recovered = own_.disk().copy();
    SimDisk::Files files = recovered;
    for (auto& [name, content] : files) {
      if (name == "NODE") content = old;
    }
    own_.disk().restore(files);
    drill_.trace("the operator restores the file NODE from before the recovery");
    start_recovered();
    drill_.run_until([&] { return !own_.has_process() || own_.node() != nullptr; });
    if (own_.has_process()) {
      return drill_.violate(Oracle::kRecovery,
                            "a survivor starts with a file NODE from before its recovery",
                            fmt::format("n{} runs with its old identity", own_.id().value()));
    }
    own_.lose_power();
    own_.disk().restore(recovered);
    return true;
  }

  bool accept_data_loss(const std::string& group) {
    // The command cannot be ended halfway. So it runs on, and the disk goes back afterwards.
    std::optional<SimDisk::Files> at_power_loss;
    own_.on_disk_point = [&, left = drill_.pick(60)]() mutable {
      if (left-- == 0) at_power_loss = own_.disk().copy();
      return false;
    };
    Drill::Said said = unsafe_recover(group, true, false);
    own_.on_disk_point = nullptr;
    if (said.exit == 0 && at_power_loss) {
      drill_.trace("in fact, the power has failed during this command");
      own_.disk().restore(*at_power_loss);
      said = unsafe_recover(group, true, false);
      if (contains(said.text, "is the only member of its group")) return true;
    }
    return said.exit == 0 || report_refusal(said);
  }

  bool report_refusal(const Drill::Said& said) {
    return drill_.violate(Oracle::kRecovery, "unsafe-recover refuses a survivor",
                          fmt::format("n{} has a usable log, but unsafe-recover exits with {}: {}",
                                      own_.id().value(), said.exit, said.text));
  }

  bool start_with_wrong_option() {
    const WrongOption& wrong = kWrongOptions[drill_.pick(kWrongOptions.size())];
    start(survivor_, {{wrong.name, wrong.value}});
    drill_.run_until([&] { return !own_.has_process() || own_.node() != nullptr; });
    if (contains(own_.failure(), wrong.error)) return true;
    return drill_.violate(
        Oracle::kDrill, "a server starts although its options are wrong",
        fmt::format("with {}={}, n{} should end with '{}', but says '{}'", flag_of(wrong.name),
                    wrong.value, own_.id().value(), wrong.error, own_.failure()));
  }

  // Returns the first entry that the survivor has lost, or 0.
  LogIndex first_lost_entry(const Log& log) const {
    const auto is_lost = [&](LogIndex index, Term term) {
      return index > log.last_index() || (index > log.base_index() && log.term_at(index) != term);
    };
    if (is_intact(survivor_)) {
      const Raft& old = survivor_.node().raft();
      for (LogIndex i = old.log().base_index() + 1; i <= old.durable_index(); ++i) {
        if (is_lost(i, old.log().term_at(i))) return i;
        if (i > log.base_index() && log.at(i) != old.log().at(i)) return i;
      }
    }
    return is_lost(kept_index_, kept_term_) ? kept_index_ : LogIndex(0);
  }

  void check_start(const Raft& raft) {
    if (const LogIndex lost = first_lost_entry(raft.log()); lost != LogIndex(0)) {
      drill_.violate(Oracle::kRecovery, "unsafe-recover loses entries of the survivor",
                     fmt::format("n{} had entry {} on its disk, but starts without it",
                                 own_.id().value(), lost.value()));
    } else if (raft.log().last_term() <= old_term_) {
      drill_.violate(
          Oracle::kRecovery, "the new group uses a term of the old one",
          fmt::format("n{} forms its group in term {}, but the old one has reached {}",
                      own_.id().value(), raft.log().last_term().value(), old_term_.value()));
    }
  }

  bool start_survivor() {
    own_.on_node_start = [this](size_t group, const Node& node) {
      if (group == 0) check_start(node.raft());
    };
    own_.on_node_receive = [this](const Envelope& envelope) {
      if (!is_client(envelope.from))
        report_former(node_of(envelope.from), "is heard by the survivor");
    };
    start_recovered();
    return drill_.expect_agreement({survivor_.number()});
  }

  bool report_former(NodeId id, std::string_view what) {
    return drill_.violate(
        Oracle::kRecovery, "a former member is not shut out",
        fmt::format("n{} has come back with its old data after n{} was recovered, "
                    "and {}",
                    id.value(), own_.id().value(), what));
  }

  // The hosts may be a majority of the old group.
  bool bring_back(const std::vector<const ServerHost*>& hosts) {
    for (const ServerHost* host : hosts) {
      computer_of(*host).on_node_step = [this, host](const Node& node) {
        const Raft& raft = node.raft();
        if (!raft.is_leader() || raft.log().term_at(raft.commit_index()) != raft.term()) return;
        report_former(host->id(), "commits an entry");
      };
      start(*host);
    }
    for (const ServerHost* host : hosts) {
      DrillComputer& computer = computer_of(*host);
      drill_.run_until([&] { return !computer.has_process(); });
      computer.on_node_step = nullptr;
      if (computer.has_process()) return report_former(host->id(), "keeps running");
    }
    return !drill_.has_failed();
  }

  Drill& drill_;
  const ServerHost& survivor_;  // the run stands still, so this shows the moment of the disaster
  DrillComputer& own_;
  std::vector<const ServerHost*> others_;  // whose disks still exist
  Term old_term_;                          // the highest term of the old group
  // The end of the log that the command has promised to keep.
  LogIndex kept_index_;
  Term kept_term_;
  bool are_all_groups_recovered_ = true;
  bool restores_ = false;  // a group is restored again, with the survivor as its only founder
};

}  // namespace

void run_recovery_drill(Drill& drill, const RaftHosts& hosts, const ServerHost& survivor) {
  RecoveryDrill(drill, hosts, survivor).run();
}

}  // namespace tally::sim
