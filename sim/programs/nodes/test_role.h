// TestRole is the role of the node whose program is a test. The program runs once, and must end in
// time and pass. The host stays up before and after that.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "sim/programs/nodes/endless_output.h"
#include "sim/programs/nodes/process_host.h"
#include "sim/programs/runners/test_output.h"

namespace tally::sim {

class TestRole final : public ProcessHost {
 public:
  TestRole(Programs& programs, NodeRecords& records, uint32_t number);

  // The base classes explain the following functions.
  void on_cluster_ready() override;
  bool has_reached(Goal goal) const override { return goal != Goal::kDone || is_judged_; }
  void heal() override;
  void set_seed(uint64_t seed) override;
  bool has_process() const override { return true; }

  // True once it has ended, or has used up its time.
  bool is_judged() const { return is_judged_; }
  const TestRun& result() const { return result_; }
  // Of all threads, when a test has failed at this time. Empty unless the run takes stacks.
  std::vector<Stack> stacks_at(VirtualTime at) const;

 private:
  void create_node() override;
  void run_node() override;
  void read_log(std::string_view line) override;

  void begin_experiment();
  void keep_stacks(std::vector<Stack> stacks);
  // Call this each time that the program has run. Returns when it must be called at the latest.
  VirtualTime judge_if_over();
  VirtualTime deadline() const;
  void judge();
  std::string why_late() const;
  bool fails_without_faults(const Finding& finding) const;
  void set_doubtful_aside(std::vector<Finding>& findings);

  const TestRun* const calm_ = programs_.spec.subject.calm_test.get();
  TestOutput output_;
  EndlessOutput repeats_{calm_ == nullptr || calm_->is_cut_short ? 0 : 10 * calm_->call_count};
  std::vector<Ending> crashes_;  // the first ones
  bool prints_for_ever_ = false;
  VirtualTime begins_at_ = VirtualTime::max();
  std::optional<VirtualTime> began_at_;
  std::optional<VirtualTime> healed_at_;
  VirtualTime printed_at_;
  bool is_judged_ = false;
  TestRun result_;
  uint64_t line_count_ = 0;
  size_t failed_count_ = 0;  // of tests, when the stacks were last taken
  std::map<VirtualTime, std::vector<Stack>> stacks_;
};

}  // namespace tally::sim
