// TallyHost is a simulated computer that runs one Tally node. It creates the node from the
// parameters of the run, and passes the node's messages and disk writes to the simulator's checks.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "core/node/node.h"
#include "sim/raft/raft_host.h"
#include "sim/tally/crash_copies.h"
#include "sim/tally/log_watch.h"
#include "storage/wal.h"

namespace tally::sim {

class LocalReads;
class TallyOracles;

// These functions build the configuration of a node and of its log from the parameters of a run.
// The caller must still fill in the node's identity, its voters and its random seeds.
NodeConfig node_config_of(const Params& params);
WalConfig wal_config_of(const Params& params, uint64_t known_batch = 0);
// Returns what the simulator needs to know about a node.
// REQUIRES: the node has started.
NodeStatus status_of(const Node& node);

class TallyHost : public RaftHost,
                  protected RaftObserver,
                  protected ApplyObserver,
                  private tally::Network {
 public:
  // Creates a simulated computer that runs one Tally node. Pass `local_reads` to also run a
  // read-only client on this computer; it may be null.
  TallyHost(const HostEnv& env, uint32_t number, TallyOracles& oracles,
            LocalReads* local_reads = nullptr);

  // Checks whether the node has recovered from a disk fault, and if so, clears the "damaged" flag.
  // Call this after every event while that flag is set.
  void clear_damage_if_recovered();
  // Returns true if this host's disk has ever silently lost a write. The node may then lack log
  // entries that it has acknowledged, and the simulator must not report this as a bug in the node.
  bool has_lost_write() const { return log_watch_.lost_index() != LogIndex(0); }
  // Returns how many batches of log entries the node is known to have written. If a restarting node
  // finds fewer on its disk, it has lost data.
  uint64_t known_batch() const { return known_batch_; }
  uint64_t lost_segment() const { return log_watch_.lost_segment(); }
  // The id of the node's data directory. It changes when the fault NEW_DISK replaces the directory.
  uint64_t directory_id() const { return directory_id_; }
  // Like find_in(), for the members of any group, counted from 0.
  virtual const Member* find_in_group(size_t /*group*/, const Members& members) const {
    return find_in(members);
  }
  // REQUIRES: has_node()
  const Node& node() const { return *node_; }
  // The log of that node. Null if a subclass runs the node.
  const Wal* wal() const { return wal_ ? &*wal_ : nullptr; }

  // The classes Host and RaftHost explain the following functions.
  std::string damage(const Fault& fault) override;
  bool is_pending_replacement() const override {
    return disk_replacement_count_ > 0 && is_damaged();
  }
  const Member* find_in(const Members& members) const override;
  bool request_transfer(NodeId to) override;
  bool can_choose_successor() const override { return true; }
  bool report_gone(NodeId other) override;
  bool request_snapshot() override;
  bool request_members(std::vector<Member> members, std::string& refusal) override;
  void jump_clock(Duration by) override;
  void set_seed(uint64_t seed) override;
  bool has_node() const override { return node_ != nullptr && node_->running(); }
  NodeStatus status() const override;
  const Members& members() const override { return node_->raft().members(); }
  const StateMachine* machine() const override { return &node_->state().machine(); }
  uint64_t state_hash() const override { return node_->state().state_hash(); }
  Term term_at(LogIndex index) const override { return node_->raft().log().term_at(index); }
  std::string entry_text(LogIndex index) const override;
  std::string followers_text() const override;
  std::string sessions_text() const override;
  const std::vector<Note>& last_notes() const override { return node_->last_notes(); }
  Effects step_effects(const std::string& causes) const override;

 protected:
  // A subclass that runs the node in another way tells this class about it with these functions.
  void before_log_is_read() {
    log_watch_.before_start();
    is_start_checked_ = false;
  }
  void set_identity(uint64_t directory_id, uint64_t known_batch);
  void watch_node(const Node* node) { node_ = node; }
  bool has_watched_node() const { return node_ != nullptr; }
  // Lets the oracles judge the start of the watched node.
  void check_start();
  void check_sent(const Envelope& envelope);
  void disk_synced(std::string_view file, uint64_t offset, std::string_view bytes) override;

  // Returns true if the node is one of the voters with which the cluster begins.
  bool is_founder() const;
  bool has_new_disk() const { return disk_replacement_count_ > 0; }
  // Returns false while a group other than the first suffers from damage to this disk.
  virtual bool are_other_groups_intact() const { return true; }
  // The newest level that the next process knows.
  FeatureLevel feature_level() const;
  uint64_t priority() const;
  std::optional<NodeLimits> take_new_limits();

  TallyOracles& oracles_;

 private:
  void create_node() override;
  void destroy_node() override;
  void receive(Packet&& packet) override;
  void run_node() override;
  void send(Envelope&& envelope) override;
  void after_disk_change(std::string_view file) override;
  void before_raft_step(const Raft& raft, Time now, std::span<const Input> inputs) override;
  void after_raft_step(const Raft& raft, const Output& output) override;
  void on_applied(const AppliedEntry& applied) override;

  void choose_directory_id();
  NodeConfig node_config() const;
  void add_proposals(const std::string& causes, Effects& effects) const;

  LocalReads* const local_reads_;
  // The node and its write-ahead log. Both are nullopt while the host is down.
  std::optional<Wal> wal_;
  std::optional<Node> own_node_;
  const Node* node_ = nullptr;     // `own_node_`, or the node of a subclass
  bool is_start_checked_ = false;  // the oracles see the steps of a node only from then on
  LogWatch log_watch_;
  CrashCopies crash_copies_;
  // What SimDisk::io_error_count() returned when the node started.
  uint64_t io_error_count_at_start_ = 0;
  // The members before the last change that a node on this host has accepted.
  std::vector<Member> outdated_members_;
  // The change that the node has promised to begin in its next step.
  std::optional<std::vector<Member>> promised_members_;
  // When the node gets new limits again (see take_new_limits()).
  VirtualTime next_limits_change_at_;
  // How many times the fault NEW_DISK has replaced this host's data directory by an empty one. The
  // id of the data directory is computed from this number.
  uint64_t disk_replacement_count_ = 0;
  uint64_t directory_id_ = 0;
  // The log is written in numbered batches. This is the number of the latest batch that became
  // durable, even if a fault has since destroyed that batch.
  uint64_t newest_batch_ = 0;
  // A batch number that the log has certainly reached. The node is given this number when it
  // starts. If its log ends at an earlier batch, the node knows that it has lost data.
  //
  // In a real cluster, the peers remember this number for the node, but their value is often out of
  // date. To imitate this, the simulator uses the lowest possible value: 1, or 0 before the first
  // sync. Only a fault that wipes the disk or restores an old copy raises it to newest_batch_,
  // because the node could not otherwise notice the loss.
  uint64_t known_batch_ = 0;
};

}  // namespace tally::sim
