// TestRole is the role of the node whose program is a test. The program must end in time and pass.
// With `test_after_healing`, it first runs as mere load. The host stays up all the time.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "sim/programs/nodes/endless_output.h"
#include "sim/programs/nodes/process_host.h"
#include "sim/programs/nodes/test_verdict.h"
#include "sim/programs/runners/test_output.h"

namespace tally::sim {

class TestRole final : public ProcessHost {
 public:
  TestRole(Programs& programs, NodeRecords& records, uint32_t number);

  // The base classes explain the following functions.
  void on_cluster_ready() override;
  bool has_reached(Goal goal) const override { return goal != Goal::kDone || is_judged_; }
  void heal() override;
  void on_cluster_recovered() override;
  void set_seed(uint64_t seed) override;
  bool has_process() const override { return true; }

  // For a test without servers: the run goes on with its own seed.
  void end_boot();
  // True once it has ended, or has used up its time.
  bool is_judged() const { return is_judged_; }
  const TestRun& result() const { return result_; }
  // Of all threads, when a test has failed at this time. Empty unless the run takes stacks.
  std::vector<Stack> stacks_at(VirtualTime at) const;

 private:
  // One run of the program.
  struct Attempt {
    Attempt(VirtualTime now, uint64_t more_count) : began_at(now), repeats(more_count) {}

    VirtualTime began_at;
    EndlessOutput repeats;
    VirtualTime printed_at = began_at;
    TestOutput output = {};
    std::vector<Ending> crashes = {};  // the first ones
    bool prints_for_ever = false;
    uint64_t line_count = 0;
    size_t failed_count = 0;  // of tests, when the stacks were last taken
    std::map<VirtualTime, std::vector<Stack>> stacks = {};
  };

  void create_node() override;
  void run_node() override;
  void read_log(std::string_view line) override;

  void begin_experiment();
  void keep_stacks(std::vector<Stack> stacks);
  // Call this each time that the program has run. Returns when it must be called at the latest.
  VirtualTime judge_if_over();
  VirtualTime deadline() const;
  bool has_long_solo() const;
  TestVerdict verdict_of(const TestReport& report) const;
  void end_load();
  void judge(TestVerdict verdict);
  void doubt_overshadowed(const TestReport& report);
  void remark_on_made_up();
  std::string differences_from_shell() const;
  void explain(Finding& finding) const;
  std::string why_late() const;
  bool fails_without_faults(const Finding& finding) const;
  void set_doubtful_aside(std::vector<Finding>& findings);

  const TestRun* const calm_ = programs_.spec.subject.calm_test.get();
  std::unique_ptr<Attempt> attempt_;  // the deciding one stays
  bool is_load_ = programs_.setup.tests_after_healing;
  VirtualTime begins_at_ = VirtualTime::max();  // of the next attempt
  std::optional<VirtualTime> healed_at_;
  bool is_judged_ = false;
  TestRun result_;
};

}  // namespace tally::sim
