// World simulates one cluster with its clients, network, faults and oracles, from the start of the
// nodes to a verdict.
//
// Everything happens in one thread, in virtual time and in a fixed order. A run depends only on its
// RunSpec, and not on the real time, on files or on the environment. So the same RunSpec always
// gives the same run.
//
// The world has time, links, disks and power. It leaves the phases of a run, and all else that
// depends on the system under test, to the Cluster.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "sim/plan/scenario.pb.h"
#include "sim/world/chronicle.h"
#include "sim/world/client_schedule.h"
#include "sim/world/cluster.h"
#include "sim/world/digest.h"
#include "sim/world/event_queue.h"
#include "sim/world/fault_runner.h"
#include "sim/world/host.h"
#include "sim/world/narrator.h"
#include "sim/world/oracles.h"
#include "sim/world/run.h"
#include "sim/world/sim_network.h"
#include "sim/world/sim_tcp.h"
#include "sim/world/story.h"
#include "sim/world/workload.h"

namespace tally::sim {

class World {
 public:
  explicit World(const RunSpec& spec);
  ~World();
  World(const World&) = delete;
  World& operator=(const World&) = delete;

  // Simulates the whole run, or the rest of it, and checks its results. Call this only once.
  RunResult run();
  // Simulates until this stage or a later one is about to begin (see sim/world/stages.h). Returns
  // false if the run ends first.
  bool run_to_stage(uint64_t stage);
  // Makes a paused run go on as `spec`.
  // REQUIRES: last_common_stage(spec(), spec) is at least the stage at which the run is paused.
  void switch_to(const RunSpec& spec);
  // `reader` is called after each event, with its number. It must not change the run.
  void set_progress_reader(std::function<void(uint64_t)> reader) {
    on_progress_ = std::move(reader);
  }
  const RunSpec& spec() const { return spec_; }
  VirtualTime now() const { return queue_.now(); }
  // If RunSpec::explain is true, the simulator records all events and their causes. This function
  // returns that record. Do not call it if the option is off.
  const Story& story() const { return *story_; }
  // REQUIRES: RunSpec::keeps_chronicle or RunSpec::explain is true.
  const Chronicle& chronicle() const { return *chronicle_; }
  // See Cluster::save_files(). Call this after run().
  std::string save_files(const std::string& directory) const {
    return cluster_->save_files(directory);
  }
  // The number of the event that is being handled, or 0 outside the loop of events. A signal
  // handler may read it.
  const volatile uint64_t& running_event() const { return running_event_; }
  // Returns the result for a run that was aborted by a failed CHECK. `message` is the CHECK's error
  // message. The failure is reported as a violation named "check".
  RunResult result_of_failed_check(const std::string& message);

 private:
  // ---- world.cpp: the main loop, and the result
  void step(const Event& event);
  void end_at_event_limit();
  void redraw();
  bool dispatch(const Event& event);
  void dispatch_to_host(const Event& event);
  void on_segment(const Event& event);
  void fold(const Event& event);
  void complete_result();
  RunResult result_with_follow_up();
  void fill_counts();
  void give_verdict(const std::optional<Violation>& violation);
  bool is_over() const { return cluster_->is_over() || oracles_.violation() || oracles_.limit(); }

  // ---- world_trail.cpp: writes hashes of the run to a file, for comparison with another run
  std::string describe(const Event& event) const;
  void print_trail();

  RunSpec spec_;
  EventQueue queue_;
  SimNetwork network_;
  SimTcp tcp_;
  const std::unique_ptr<Workload> workload_;
  ClientSchedule clients_;
  const std::unique_ptr<Story> story_;
  const std::unique_ptr<Chronicle> chronicle_;
  Narrator narrator_;
  RunResult result_;
  const std::unique_ptr<Cluster> cluster_;
  const Hosts& hosts_;
  Oracles& oracles_;
  FaultRunner faults_;
  Digest digest_;

  // A run can switch to another random seed partway through, to see how else it could have
  // continued. This flag is true after that switch.
  bool is_redrawn_ = false;
  bool has_started_ = false;
  std::optional<Event> paused_at_;
  uint64_t event_count_ = 0;
  uint64_t answers_before_last_tenth_ = 0;  // of the events that Params.event_count_max allows
  bool is_too_long_ = false;
  std::function<void(uint64_t)> on_progress_;
  volatile uint64_t running_event_ = 0;
  // The current event, described as text. Filled only if the user wants the events written to a
  // file, to compare two runs.
  std::string event_description_;
};

// Simulates the run that `spec` describes.
RunResult run(const RunSpec& spec);

}  // namespace tally::sim
