// ForeignHost is a simulated computer for testing systems other than Tally. It runs one node of
// such a system, and connects that node to the simulator through the interfaces in
// sim/foreign/system.h.
#pragma once

#include <array>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "sim/foreign/log_view.h"
#include "sim/foreign/system.h"
#include "sim/raft/raft_host.h"
#include "sim/raft/raft_oracles.h"

namespace tally::sim {

// The events that the simulator can detect in any Raft implementation, by watching a node's status.
// A test can use them as triggers, as in "crash the node that becomes leader".
inline constexpr std::array kGeneralNotes = {NoteKind::recovered,
                                             NoteKind::higher_term_seen,
                                             NoteKind::became_candidate,
                                             NoteKind::vote_granted,
                                             NoteKind::became_leader,
                                             NoteKind::stepped_down_higher_term,
                                             NoteKind::stepped_down_no_quorum,
                                             NoteKind::leader_found,
                                             NoteKind::entries_appended,
                                             NoteKind::log_truncated,
                                             NoteKind::committed,
                                             NoteKind::snapshot_saved,
                                             NoteKind::snapshot_installed,
                                             NoteKind::members_change_begun,
                                             NoteKind::members_changed};

// Returns the name under which a sweep counts a state of NodeEnv::reach().
std::string state_label(std::string_view state);

class ForeignHost final : public RaftHost, private NodeEnv {
 public:
  // Creates the simulated computer for one node of `system`. If `is_traced` is false, the node can
  // save time by not formatting trace messages.
  ForeignHost(const HostEnv& env, uint32_t number, System& system, RaftOracles& oracles,
              bool is_traced);

  // REQUIRES: has_node()
  const SystemNode& node() const { return *node_; }
  const LogView& log() const { return *log_; }
  // How often the nodes of this host have reached each state, and taken each rare branch.
  const std::map<std::string, uint64_t, std::less<>>& reached() const { return reached_; }
  bool has_read_params() const { return has_read_params_; }

  // The class Host explains the following functions.
  bool request_transfer(NodeId to) override;
  bool report_gone(NodeId /*other*/) override { return false; }
  bool request_snapshot() override;
  bool request_members(std::vector<Member> members, std::string& refusal) override;
  bool has_node() const override { return node_ != nullptr && !has_stopped_; }
  NodeStatus status() const override { return status_; }
  const Members& members() const override;
  const StateMachine* machine() const override { return node_->counters(); }
  uint64_t state_hash() const override { return node_->state_hash().value_or(0); }
  Term term_at(LogIndex index) const override {
    return log_->at(index).value_or(LogView::Entry()).term;
  }
  std::string entry_text(LogIndex index) const override { return log_->text(index); }
  const std::vector<Note>& last_notes() const override { return notes_; }
  Effects step_effects(const std::string& /*causes*/) const override { return step_effects_; }

 private:
  void create_node() override;
  void destroy_node() override { node_.reset(); }
  void receive(Packet&& packet) override;
  void run_node() override;

  // These functions implement NodeEnv, through which the node uses this host.
  NodeId node_id() const override { return id(); }
  const Params& params() const override {
    has_read_params_ = true;
    return env_.params;
  }
  Clock& node_clock() override { return *this; }
  Disk& node_disk() override { return disk_; }
  uint64_t random_bits() override;
  void send(NodeId to, SystemMessage message) override;
  SimTcp& tcp() override { return *env_.tcp; }
  void answer(SystemAnswer answer) override;
  void stop() override { has_stopped_ = true; }
  bool is_traced() const override { return is_traced_; }
  void trace(std::string_view text) override;
  void violate(std::string_view rule, std::string details) override;
  bool rare_branch(std::string_view name) override;
  void reach(std::string_view state) override;

  // Returns true if the node has stopped or crashed. From then on, the host ignores the node's
  // calls, because a dead process could not make them. Such calls can still come, because the
  // simulator cannot interrupt the node's code in the middle of a function.
  bool has_ended() const { return has_stopped_ || is_crashing(); }
  void note(NoteKind kind, std::string_view format, uint64_t a, uint64_t b = 0);
  void note_role_changes(const NodeStatus& now);
  void note_log_changes(const NodeStatus& now);
  void read_status();
  void end_step(const NodeStatus& now);

  System& system_;
  RaftOracles& oracles_;
  const bool is_traced_;
  std::unique_ptr<SystemNode> node_;
  std::optional<LogView> log_;
  NodeStatus status_;  // after the node's last step
  std::map<std::string, uint64_t, std::less<>> reached_;
  // How often each rare branch was offered, for drawing whether it is taken.
  std::map<std::string, uint64_t, std::less<>> offered_;
  bool has_stopped_ = false;
  mutable bool has_read_params_ = false;  // by a node, through NodeEnv
  // How often the node has called random_bits() since its start.
  uint64_t random_count_ = 0;
  // Remembers which client sent a request, so that the host can send the node's answer back to that
  // client. SystemRequest::number is the index into `senders_`.
  struct Sender {
    Endpoint client;
    uint64_t request_id = 0;
  };
  std::vector<Sender> senders_;
  // The node's status before its current step. Comparing it with the new status shows what the step
  // has changed.
  NodeStatus previous_status_;
  // The events from the node's last step, such as "became leader", in two forms:
  // - notes_ is for the simulator, which can start a fault when a certain event happens.
  // - step_effects_ is for people, who read it in the trace.
  std::vector<Note> notes_;
  Effects step_effects_;
  // The text that the node has written with trace() during its current step. It is added to the
  // trace when the step ends.
  Effects traced_;
  // members() returns a reference to this object.
  mutable Members members_;
};

}  // namespace tally::sim
