// The input and the output of a simulated run. World (sim/world/world.h) turns a RunSpec into a
// RunResult.
#pragma once

#include <cstdint>
#include <cstdio>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/counter/history.h"
#include "sim/page/cycle.h"
#include "sim/plan/scenario.pb.h"
#include "sim/plan/subject.h"
#include "sim/world/client_schedule.h"
#include "sim/world/disk/sim_disk.h"
#include "sim/world/event_queue.h"
#include "sim/world/narrator.h"
#include "sim/world/oracles.h"
#include "sim/world/program_record.h"
#include "sim/world/scene.h"
#include "sim/world/steps/passes.h"
#include "sim/world/steps/work.h"

namespace tally::sim {

// Everything that determines a simulated run, and the options for recording it.
struct RunSpec {
  Subject subject;
  // If you add a field that affects the simulation, add it to sim/cli/runner/packing.cpp too.
  // Otherwise, runs in child processes will not get it.
  uint64_t seed = 0;
  // The run's settings, such as the number of nodes.
  // REQUIRES: they are valid, which you can check with params_error().
  Params params;
  // The faults to inject, such as crashes and partitions.
  // REQUIRES: they are valid, which you can check with assign_ids_and_validate().
  std::vector<Fault> plan;
  // The ids of the nodes that must make progress at the end of the run, when all faults are over.
  // The simulator restarts and reconnects them for this test. If the list is empty, it chooses the
  // nodes at random.
  // REQUIRES: all these nodes exist, and no id appears twice.
  std::vector<int64_t> healed;
  // Particular messages that the network must lose, delay, duplicate or corrupt, in addition to
  // those that it picks at random.
  std::vector<NoiseEvent> noise;
  // The operations that the clients perform. If this is empty, they are chosen at random.
  std::vector<ClientOperation> operations;
  std::vector<Move> moves;  // of the adversary, at the Raft level
  // Switches the run to another seed at the time `from`, to see how else it could have continued.
  struct Redraw {
    VirtualTime from;
    // The seed that replaces the run's original seed from the time `from` on. It changes the
    // delays, message losses and election timeouts, but not the planned faults or the clients'
    // requests. A test without servers gets a random order of threads, and keeps all else.
    uint64_t seed = 0;
  };
  std::optional<Redraw> redraw;
  // For an experiment on such a test: see Machine::hold_next_turn().
  struct SecondHold {
    VirtualTime at;
    Duration length;
  };
  std::optional<SecondHold> second_hold;
  // See TestRun::spins. A run that finds a new one begins again with it.
  std::vector<uint64_t> spins;

  // The remaining fields only affect what is reported about the run, and not what happens in it.

  // If this run is a random variation of a scenario, this is the scenario's name. Empty for all
  // other runs. Scenarios are the files in scenarios/.
  std::string variation_of;
  std::vector<std::string> strategies;  // that have drawn this run of a cluster file
  // If true, the simulator records the causes of each event. World::story() returns them after the
  // run.
  bool explain = false;
  // If true, World::chronicle() returns the main events after the run.
  bool keeps_chronicle = false;
  // If true, everything that happens at random is recorded in RunResult::record, so that another
  // run can repeat it.
  bool record = false;
  // If true, a test without servers fills TestRun::passes.
  bool lists_passes = false;
  // If true, programs that have failed liveness run on, and the message says if they recover.
  bool waits_for_recovery = true;
  // If several tests fail, the one with this clause is the violation.
  std::string sought_clause;
  // This function receives each line of the trace, a readable description of the run. Null if no
  // trace is wanted.
  TraceReader trace = nullptr;
  // If true, the trace also has the system calls of programs.
  bool traces_calls = false;
  // With this or `explain`, RunResult::scene also has the stacks of hangs and delays.
  bool takes_stacks = false;
  // If this is not empty, core files go into this folder: at each crash, and at `cores_at`.
  std::string cores;
  std::optional<VirtualTime> cores_at;
  // If this is not null, the run regularly writes a hash of all its events so far to this file.
  // Comparing the files of two runs shows where the runs begin to differ.
  std::FILE* trail = nullptr;
  // To find the exact event at which two runs begin to differ, set this range of event numbers.
  // Each event in the range is then written to the file `trail`, with its hash and a description.
  uint64_t trail_first = 0;
  uint64_t trail_last = 0;
};

// What a node with a test has done in a run.
struct TestRun {
  uint32_t node = 0;   // its number
  Duration length{0};  // if it hangs, until its last output
  uint64_t call_count = 0;
  bool has_long_solo = false;  // so long that its seeds should share it (see stages.h)
  bool uses_loopback = false;
  bool is_cut_short = false;     // by a crash or a hang, so that later tests have not run
  std::set<std::string> failed;  // fingerprints, also those that a lack may explain
  std::set<std::string> lacks;
  std::set<std::string> logged;  // see TestReport::logged
  uint64_t skipped_count = 0;
  Passes passes;  // see RunSpec::lists_passes
  // The addresses of atomic instructions at which its threads must yield, or would spin for ever.
  std::vector<uint64_t> spins;
};

// With the name of a node, this counts the runs in which it has served a final read from its data.
inline constexpr std::string_view kDataRead = "data_read_at_";
// These count what a state machine other than the counters has done.
inline constexpr const char* kMachineCommands = "machine_commands";
inline constexpr const char* kMachineQueries = "machine_queries";
inline constexpr const char* kMachineExpiries = "machine_expiries";
inline constexpr const char* kMachineLoads = "machine_snapshots_loaded";
inline constexpr const char* kMachineUpdates = "machine_updates";
inline constexpr const char* kMachineRollbacks = "machine_rollbacks";

// The verdict on a run, and what was recorded about it. sim/cli/runner/packing.cpp lists the fields
// that a run in a child process sends back.
struct RunResult {
  // How the run ended:
  // - kOk: the run has passed.
  // - kViolation: a check has failed.
  // - kVacuous: the run proves nothing, for example because none of its faults actually happened.
  // - kUndecided: the checker of the clients' answers used up its budget before it had a result.
  // - kUnsupported: the simulator has met a limit of its own, such as a system call that it lacks.
  enum class Verdict : uint8_t { kOk, kViolation, kVacuous, kUndecided, kUnsupported };
  Verdict verdict = Verdict::kOk;
  // An explanation of the verdict. It is set in three cases, and is otherwise empty:
  // - The run proved nothing (kVacuous).
  // - The checker or the simulator gave up (kUndecided, kUnsupported).
  // - The run passed because its scenario expected a rule to be broken. The text then describes
  //   that violation.
  std::string reason;
  std::optional<Violation> violation;  // exactly if the verdict is kViolation
  std::vector<Violation> also;         // further tests that have failed beside it
  std::optional<TestRun> test;
  uint64_t seed = 0;
  uint64_t digest = 0;  // 0 if the run's process has died
  // The value of the run's hash (`digest`) after every 64th event (Digest::kCheckpointInterval).
  // Comparing these values shows roughly where two runs begin to differ.
  std::vector<uint64_t> checkpoints;
  // One 16-bit checksum per event, plus a final one. If two runs differ, the first mismatch shows
  // at which event they diverged.
  std::vector<uint16_t> marks;
  uint64_t event_count = 0;
  Duration sim_time{0};
  // When the cluster was ready. The times of faults and operations count from here.
  Duration test_begin{0};
  OperationCounts ops;
  // How many log entries were committed during the safety phase, the first part of the run, in
  // which faults happen. If a violation stopped the run early, this is the count up to that point.
  uint64_t committed_count = 0;
  // The virtual time in milliseconds at which a node first became leader, or -1 if that never
  // happened.
  int64_t first_leader_ms = -1;
  // The leader at the end of the safety phase, or kNoNode if there was none. The safety phase is
  // the first part of a run, in which faults happen.
  NodeId leader_at_safety_end;
  // For each NoteKind: how many trace events of this kind the nodes have reported.
  std::vector<uint64_t> notes;
  // For each FaultKind: how many faults of this kind actually happened.
  std::vector<uint64_t> faults_fired;
  // The pairs of fault kinds that were active at the same time. They show which combinations of
  // faults the run has tested (see FaultRunner::coincided()).
  std::set<std::pair<FaultKind, FaultKind>> faults_coincided;
  // How many planned faults had no effect, for example because the node to crash was already down.
  // The count may be incomplete if the run stopped while faults were still being injected.
  uint64_t faults_without_effect = 0;
  // How often the simulator has declined a fault or let the nodes off, by reason.
  ExcuseCounts excuses;
  // Only Tally's nodes count their answers.
  AnswerCounts answers;
  // Only for Tally's nodes (see longest_outages()).
  Duration longest_without_service{0};
  // See RaftCluster::reached(), kDataRead and kMachineCommands.
  std::map<std::string, uint64_t> reached;
  // What the user should know although it changes no verdict, and how often it has happened.
  std::map<std::string, uint64_t> remarks;
  std::set<std::string> warnings;  // those remarks that a sweep must not fold away
  // A hash of each thing outside the RunSpec on which the run depends, such as a file, by name.
  std::map<std::string, uint64_t> inputs;
  // One item per node of a cluster file. The records are empty unless the run is traced.
  std::vector<NodeActivity> activity;
  std::vector<ProgramRecord> programs;
  std::vector<RequestRecord> requests;
  Work work;
  std::optional<Scene> scene;   // if the programs have failed; a child sends only its time
  std::vector<RaceSide> sides;  // if the run takes stacks, and its plan has few single delays
  std::vector<CoreFile> cores;
  // The assertions of these programs.
  std::vector<Property> properties;
  // The history of their clients as `check` reads it. Empty if `history` serves instead.
  std::string jepsen_history;
  Cycle cycle;  // of a violation of Oracle::kIsolation
  // The final values of all counters that the clients have incremented.
  std::map<std::string, int64_t> values;
  // For each of RunSpec::operations, what Workload::reply_to() knows.
  std::vector<std::optional<std::string>> replies;
  // How many messages the network has corrupted on purpose. The receivers must reject them.
  uint64_t frames_corrupted = 0;
  // How the changes of the members have ended.
  MemberChanges member_changes;
  // Statistics on the data that crashes and failed syncs have destroyed, summed over the disks of
  // all hosts.
  DiskLosses disk_losses;
  // A run normally fails if the nodes make no progress after the faults have ended. But the faults
  // can make an election impossible, for example by damaging so many logs that no majority can
  // vote. This flag is true if the lack of progress was excused for that reason.
  bool liveness_excused = false;
  // The simulator numbers all events of a run 1, 2, 3 and so on. This is the event in which it
  // injected the first fault of the plan, or 0 if it injected none.
  uint64_t first_fault_event = 0;
  // The random choices that this run made, such as which messages were lost, so that another run
  // can repeat them. Filled only if RunSpec::record is true.
  RunRecord record;
  // The requests of the clients, and the answers that they received. Filled only if the run uses
  // the counter state machine.
  History history;
  // These two are set only for runs in a child process: their processor time, and why they could
  // not use a copy of a boot.
  uint64_t cpu_ns = 0;
  std::string sharing_problem;
  // The runs of the Raft level that a sweep has added to this seed, and their processor time.
  uint64_t raft_run_count = 0;
  uint64_t raft_cpu_ns = 0;

  bool is_ok() const { return verdict == Verdict::kOk; }
  bool is_unsupported() const { return verdict == Verdict::kUnsupported; }
  bool is_known() const { return violation && !violation->known_as.empty(); }
  bool violates(Oracle oracle) const { return violation && violation->oracle == oracle; }
  // These two replace the verdict.
  void set_violation(Violation found);
  // REQUIRES: `other` is not kViolation.
  void set_verdict(Verdict other, std::string why);
};

std::string to_string(RunResult::Verdict verdict);
std::optional<RunResult::Verdict> verdict_named(std::string_view name);
// Returns the fingerprint of the violation, or else the name of the verdict.
std::string fingerprint(const RunResult& result);
// If `result` is spoilt by a spin that `spec` does not know, adds that, and returns true.
bool learn_spins(const RunResult& result, RunSpec& spec);
// Returns true if the run has ended as this fingerprint says.
bool ends_as(const RunResult& result, std::string_view expected);
// If it has not, but the oracle is the same, returns a sentence to append to the complaint.
std::string renaming_advice(const RunResult& result, std::string_view expected);

}  // namespace tally::sim
