// DrillComputer is a computer in a drill (sim/server/drills/drill.h). It starts servers as
// tallyd does, from a configuration file and flags. Its disk never fails, but it can lose its
// power.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "net/server/group_observer.h"
#include "net/server/server.h"
#include "sim/raft/raft_host.h"
#include "sim/server/platform/sim_platform.h"

namespace tally::sim {

class DrillComputer final : private GroupObserver, private SimDiskHost {
 public:
  // Options by their names in the configuration file, such as {"join", "true"}.
  using Flags = std::map<std::string, std::string>;
  using Trace = std::function<void(std::string_view)>;

  DrillComputer(const HostEnv& env, uint32_t number, Trace trace);
  ~DrillComputer() override { disk_.detach_client(); }

  NodeId id() const { return NodeId(number_ + 1); }
  SimDisk& disk() { return disk_; }
  // The configuration of a new process on this computer.
  SimPlatform::Config platform_config();

  // REQUIRES: !has_process()
  void start(const std::vector<PeerAddress>& peers, const Flags& flags = {});
  // The same, and starts the server again whenever it exits, until stop() or lose_power().
  void start_supervised(const std::vector<PeerAddress>& peers, const Flags& flags);
  // Sends SIGTERM.
  void stop();
  void lose_power();
  // Deletes the files of a group, which must not be the first. REQUIRES: !has_process()
  void empty_group(size_t group);
  void on_event(const Event& event);

  bool has_process() const { return server_ != nullptr; }
  // The node of the first group, or null unless it runs.
  const Node* node() const { return node_; }
  // The error with which the last process has ended, or refused its options.
  const std::string& failure() const { return failure_; }

  // Files outside the data directory, by their paths.
  std::map<std::string, std::string> files;
  // The newest level that its servers know. Empty: that of this release.
  std::optional<FeatureLevel> feature_level;
  // The following may be empty. The first two see every group, and the next two only the first one.
  std::function<void(size_t group, const Node&)> on_node_start;
  std::function<void(size_t group, const Node&)> on_any_step;
  std::function<void(const Node&)> on_node_step;
  std::function<void(const Envelope&)> on_node_receive;
  // Called before and after each write and sync. The power fails if it returns true.
  std::function<bool()> on_disk_point;

 private:
  std::string read_options(const std::vector<PeerAddress>& peers, const Flags& flags,
                           ServerOptions& options);
  void turn();
  void end_process();

  void configure(size_t position, NodeConfig& node, WalConfig& wal) override;
  void on_start(size_t position, const Node& node) override;
  void on_receive(size_t position, const Envelope& envelope) override;
  void on_gone(size_t /*position*/, NodeId /*peer*/) override {}
  void on_send(size_t /*position*/, const Envelope& /*envelope*/) override {}
  void on_step(size_t position) override;

  void disk_schedule(uint64_t op_id, Duration delay) override;
  uint64_t disk_draw(uint64_t file_key, uint64_t ordinal, uint64_t aspect, uint64_t key) override;
  void disk_point(DiskPoint point, std::string_view file) override;
  void disk_synced(std::string_view, uint64_t, std::string_view) override {}

  const HostEnv env_;
  const uint32_t number_;
  const Trace trace_;
  SimDisk disk_;
  const std::unique_ptr<StateMachine> machine_;
  std::unique_ptr<SimPlatform> platform_;
  std::unique_ptr<Server> server_;
  const Node* node_ = nullptr;
  std::map<size_t, const Node*> nodes_;  // by group
  std::string failure_;
  std::function<void()> restart_;  // empty: there is no supervisor
  uint64_t process_count_ = 0;
  VirtualTime timer_at_ = VirtualTime::max();  // the earliest timer event in the queue
};

}  // namespace tally::sim
