// ProcessHost is a host whose node is a real program. It learns the node's role from its log, and
// reports every exit that no fault explains.
#pragma once

#include <string>
#include <vector>

#include "sim/programs/programs.h"
#include "sim/world/host.h"

namespace tally::sim {

class ProcessHost final : public Host {
 public:
  ProcessHost(Programs& programs, uint32_t number);

  // See Cluster::begin_fault().
  bool begin_fault(const Fault& fault);
  void end_fault(const Fault& fault);
  const Program& program() const { return program_; }

  void jump_clock(Duration by) override;
  void set_seed(uint64_t seed) override;
  bool has_node() const override { return program_.machine().is_running(); }
  Duration restart_delay() const override { return programs_.setup.election_timeout / 2; }
  std::string exit_text() const override { return exit_text_; }
  NodeStatus status() const override;
  const Members& members() const override { return members_; }
  const std::vector<Note>& last_notes() const override { return notes_; }
  std::string step_text(const std::string& causes) const override;

  // A program takes no commands, and shows neither log nor state.
  bool request_transfer(NodeId /*to*/) override { return false; }
  bool report_gone(NodeId /*other*/) override { return false; }
  bool request_snapshot() override { return false; }
  bool request_members(std::vector<Member> /*members*/, std::string& /*refusal*/) override {
    return false;
  }
  const StateMachine* machine() const override { return nullptr; }
  uint64_t state_hash() const override { return 0; }
  Term term_at(LogIndex /*index*/) const override { return {}; }
  std::string entry_text(LogIndex /*index*/) const override { return {}; }

 private:
  // What is known about the program since its last start.
  struct Life {
    VirtualTime started_at{};
    uint64_t earlier_disk_error_count = 0;
    bool had_full_disk = false;
    bool was_asked_to_stop = false;
    uint64_t election = 0;  // Programs::election_count when it last said that it leads
  };

  void create_node() override;
  void destroy_node() override { program_.machine().kill(); }
  void receive(Packet&& /*packet*/) override {}
  void run_node() override;
  void read_log(std::string_view line);
  void judge_exit();
  void run_soon();

  Programs& programs_;
  Members members_;
  Life life_;
  std::vector<Note> notes_;
  std::string exit_text_;
  Program program_;
};

}  // namespace tally::sim
