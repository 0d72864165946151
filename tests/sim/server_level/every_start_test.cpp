// Starts a whole server with every mixture of current, old, damaged and missing files, with each
// flag, and with and without its peers. A node that calls itself whole must have all that it has
// acknowledged, with its term and vote. The README's limits are the exceptions, and are counted.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <deque>
#include <functional>
#include <map>
#include <string>

#include "core/counter/counters.h"
#include "core/session/snapshot.h"
#include "net/backup/backup_file.h"
#include "sim/plan/params.h"
#include "sim/server/drills/drill_computer.h"
#include "sim/server/platform/server_options.h"
#include "sim/workload/workload.h"
#include "sim/world/sim_network.h"

namespace tally::sim {
namespace {

using StartFlags = DrillComputer::Flags;
constexpr const char* kBackupPath = "/tally.backup";

std::string small_backup() {
  ReplicatedState state(std::make_unique<Counters>());
  const Entry first{LogIndex(1), Term(1), {}, EntryType::kNoop, {}};
  state.apply(first);
  std::string data;
  SnapshotEncoder(state, kBackupBlockBytesMax).take_piece(data);
  BackupWriter writer;
  std::string file = writer.start("tally", 0);
  file +=
      writer.group({"counter", std::string(Counters().name()), 1, {first.index, first.term, {}}});
  file += writer.data(data);
  return file + writer.end();
}

class ThreeServers {
 public:
  ThreeServers() {
    params_.mutable_disk()->set_segment_bytes(kSegmentBytesMin);
    params_.mutable_raft()->set_snapshot_bytes(300);
    params_.mutable_raft()->set_kept_log_bytes(300);
    for (uint32_t host = 0; host < 3; ++host) {
      computers_.emplace_back(HostEnv{1, params_, queue_, network_, *workload_, &tcp_}, host,
                              [](std::string_view) {});
      computers_.back().files[kBackupPath] = small_backup();
    }
  }

  DrillComputer& operator[](size_t host) { return computers_[host]; }
  void start(size_t host, const StartFlags& flags) {
    computers_[host].start(peers_of(params_, 3), flags);
  }
  void run_for(
      Duration time, const std::function<bool()>& is_done = [] { return false; }) {
    const VirtualTime end = queue_.now() + time;
    queue_.push(end, EventKind::kPhase, 0);
    while (queue_.now() < end && !is_done()) {
      const Event event = queue_.pop();
      if (event.kind == EventKind::kPhase) continue;
      if (event.kind == EventKind::kSegment && !tcp_.on_segment(event)) continue;
      if (event.who < computers_.size()) computers_[event.who].on_event(event);
    }
  }
  // Starts all servers, and lets them elect a leader and count.
  void count(StartFlags flags) {
    flags.insert({{"redis_listen", "0.0.0.0:6379"}, {"redis_advertise", "127.0.0.1:1"}});
    for (size_t host = 0; host < 3; ++host) start(host, flags);
    run_for(ms(4000));
    const TcpSocket client = tcp_.connect(3, {0, 6379}).socket;
    for (int i = 0; i < 20; ++i) {
      run_for(ms(50));
      tcp_.send(client, "INCR a\r\n");
    }
    run_for(ms(30'000));  // until each NODE has the newest receipts
  }
  std::array<SimDisk::Files, 3> power_off() {
    for (DrillComputer& computer : computers_) computer.lose_power();
    return {computers_[0].disk().copy(), computers_[1].disk().copy(), computers_[2].disk().copy()};
  }

 private:
  Params params_ = calm_params();
  const std::unique_ptr<Workload> workload_ = built_in_requests().make_workload(1, params_);
  EventQueue queue_;
  SimNetwork network_{1, params_.network(), 0, 3, 1, {1, 1}, queue_};
  SimTcp tcp_{1, params_, queue_, network_};
  std::deque<DrillComputer> computers_;
};

// kFirst is only for NODE: a copy from before the first election.
enum class Age : uint8_t { kCurrent, kOld, kDamaged, kMissing, kFirst };
constexpr Age kAges[] = {Age::kCurrent, Age::kOld, Age::kDamaged, Age::kMissing};

struct Mixture {
  Age node_file;
  Age log;  // with its bookmark
  Age snapshot;

  Age age_of(const std::string& file) const {
    return file.starts_with("NODE") ? node_file : file.starts_with("snapshot") ? snapshot : log;
  }
  bool is_all(Age age) const { return node_file == age && log == age && snapshot == age; }
  std::string text() const {
    const auto name = [](Age age) {
      return std::array{"current", "old", "damaged", "missing", "first"}[static_cast<size_t>(age)];
    };
    return fmt::format("{} NODE, {} log, {} snapshot", name(node_file), name(log), name(snapshot));
  }
};

const std::map<std::string, StartFlags> kStartFlags{
    {"none", {}},
    {"bootstrap", {{"bootstrap", "true"}}},
    {"join", {{"join", "true"}}},
    {"restore", {{"bootstrap", "true"}, {"restore", kBackupPath}}}};

// The parameter is the flag with which the cluster was founded.
class EveryStart : public testing::TestWithParam<std::string> {
 protected:
  void SetUp() override {
    ThreeServers servers;
    const StartFlags& flags = kStartFlags.at(GetParam());
    servers.start(0, flags);
    servers.run_for(ms(1000));  // it waits for its peers
    copies_[Age::kFirst] = servers.power_off()[0];
    servers.count(flags);
    copies_[Age::kOld] = servers.power_off()[0];
    servers.count(flags);
    ASSERT_NE(servers[0].node(), nullptr) << servers[0].failure();
    vote_ = servers[0].node()->raft().hard_state();
    last_index_ = servers[0].node()->raft().durable_index();
    ASSERT_GT(last_index_, LogIndex(40));
    ASSERT_GT(servers[0].node()->raft().log().base_index(), LogIndex(20));
    newest_ = servers.power_off();
    copies_[Age::kDamaged] = copies_[Age::kCurrent] = newest_[0];
    for (auto& [name, bytes] : copies_[Age::kDamaged]) {
      if (!bytes.empty()) bytes[std::min<size_t>(200, bytes.size() / 2)] ^= 4;
    }
  }

  void check(const Mixture& mixture, const std::string& flag, bool has_peers) {
    SCOPED_TRACE(
        fmt::format("{}, flag {}, {} peers", mixture.text(), flag, has_peers ? "with" : "without"));
    ThreeServers servers;
    for (size_t peer = 1; has_peers && peer < 3; ++peer) {
      servers[peer].disk().restore(newest_[peer]);
      servers.start(peer, {});
    }
    const SimDisk::Files files = files_of(mixture);
    DrillComputer& tested = servers[0];
    tested.disk().restore(files);
    servers.start(0, kStartFlags.at(flag));
    servers.run_for(ms(5000), [&] { return tested.node() != nullptr || !tested.has_process(); });
    const Raft* raft = tested.node() != nullptr ? &tested.node()->raft() : nullptr;
    const bool has_wrong_backup = flag == "restore" && GetParam() != "restore";
    if (mixture.is_all(Age::kCurrent)) {
      EXPECT_EQ(raft != nullptr && !raft->is_repairing(), !has_wrong_backup);
    }
    if (raft == nullptr) {
      EXPECT_NE(tested.failure(), "");
      for (const auto& [name, bytes] : files) EXPECT_TRUE(tested.disk().media(name)) << name;
      ++counts_["refused"];
    } else if (raft->members().list().empty() && !raft->is_repairing()) {
      EXPECT_EQ(flag, "join");
      ++counts_["waits to be added"];
    } else if (raft->is_repairing() && (raft->votes_lost() || raft->hard_state() == vote_)) {
      ++counts_["repairs itself"];
    } else if (raft->hard_state() == vote_ && raft->log().last_index() >= last_index_) {
      ++counts_["whole"];
    } else if (!has_peers && tested.disk().media("NODE").value().find("awaits_founders") != kNone) {
      ++counts_["waits for the other founders"];
    } else if (!has_peers && mixture.log == Age::kOld && mixture.node_file == Age::kOld) {
      // These files could be those of a healthy node. That includes a snapshot beyond the log,
      // which a crash leaves if it comes right after the leader's snapshot has arrived.
      ++counts_["limit: an old copy that no peer exposes"];
    } else {
      ADD_FAILURE() << "it starts with " << hard_state_text(raft->hard_state()) << " and "
                    << raft->log().last_index().value() << " of " << last_index_.value()
                    << " entries. " << tested.node()->message();
    }
  }

  std::map<std::string, int> counts_;

 private:
  static constexpr size_t kNone = std::string::npos;

  SimDisk::Files files_of(const Mixture& mixture) const {
    SimDisk::Files files;
    for (const auto& [age, copy] : copies_) {
      for (const auto& file : copy) {
        if (mixture.age_of(file.first) == age) files.push_back(file);
      }
    }
    return files;
  }

  std::map<Age, SimDisk::Files> copies_;  // of the first server's disk
  std::array<SimDisk::Files, 3> newest_;
  HardState vote_;
  LogIndex last_index_;
};

TEST_P(EveryStart, ANodeThatCallsItselfWholeHasAllThatItAcknowledged) {
  for (const Age node_file :
       {Age::kCurrent, Age::kOld, Age::kFirst, Age::kDamaged, Age::kMissing}) {
    for (const Age log : kAges) {
      for (const Age snapshot : kAges) {
        for (const auto& [flag, options] : kStartFlags) {
          check({node_file, log, snapshot}, flag, /*has_peers=*/false);
          check({node_file, log, snapshot}, flag, /*has_peers=*/true);
        }
      }
    }
  }
  for (const auto& [outcome, count] : counts_) fmt::print("{:4} x {}\n", count, outcome);
}

INSTANTIATE_TEST_SUITE_P(FoundedWith, EveryStart, testing::Values("bootstrap", "restore"));

}  // namespace
}  // namespace tally::sim
