// World simulates one cluster with its clients, network, faults and oracles, from the start of the
// nodes to a verdict.
//
// Everything happens in one thread, in virtual time and in a fixed order. A run depends only on its
// RunSpec, and not on the real time, on files or on the environment. So the same RunSpec always
// gives the same run.
//
// A run has two phases. In the safety phase, all faults of the plan happen, and the oracles check
// that no rule of Raft is broken. In the liveness phase, the simulator heals all nodes or a
// majority of them, and stops the others. The healed nodes must then make progress (see
// sim/world/liveness.h).
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "core/note.h"
#include "sim/plan/scenario.pb.h"
#include "sim/world/cluster.h"
#include "sim/world/digest.h"
#include "sim/world/event_queue.h"
#include "sim/world/fault_runner.h"
#include "sim/world/host.h"
#include "sim/world/liveness.h"
#include "sim/world/narrator.h"
#include "sim/world/oracles.h"
#include "sim/world/run.h"
#include "sim/world/sim_clients.h"
#include "sim/world/sim_network.h"
#include "sim/world/story.h"
#include "sim/world/workload.h"

namespace tally::sim {

class World {
 public:
  explicit World(const RunSpec& spec);
  ~World();
  World(const World&) = delete;
  World& operator=(const World&) = delete;

  // Simulates the whole run and checks its results. Call this only once.
  RunResult run();
  // If RunSpec::explain is true, the simulator records all events and their causes. This function
  // returns that record. Do not call it if the option is off.
  const Story& story() const { return *story_; }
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
  enum class Phase : uint8_t { kSafety, kLiveness, kDone };

  // ---- world.cpp: the main loop, and the result
  void redraw();
  bool dispatch(const Event& event);
  void dispatch_to_host(const Event& event);
  void on_segment(const Event& event);
  void on_client_receive(const Event& event);
  void begin_local_read(Host& host);
  void after_step(Host& host);
  bool extend_safety_phase();
  void begin_liveness();
  VirtualTime calm_since() const;
  void fold(const Event& event);
  RunResult result();
  void fill_counts();
  bool is_over() const {
    return phase_ == Phase::kDone || oracles_.violation() || oracles_.limit();
  }

  // ---- world_trail.cpp: writes hashes of the run to a file, for comparison with another run
  std::string describe(const Event& event) const;
  void print_trail();

  // ---- world_verdict.cpp: the verdict at the end of the run
  void judge();
  void check_if_vacuous();
  void give_verdict(const std::optional<Violation>& violation);

  const RunSpec spec_;
  EventQueue queue_;
  SimNetwork network_;
  SimTcp tcp_;
  const std::unique_ptr<Workload> workload_;
  const std::unique_ptr<Cluster> cluster_;
  const Hosts& hosts_;
  Oracles& oracles_;
  SimClients clients_;
  const std::unique_ptr<Story> story_;
  Narrator narrator_;
  FaultRunner faults_;
  LivenessPhase liveness_;
  ServiceOracle service_;
  Digest digest_;
  RunResult result_;

  Phase phase_ = Phase::kSafety;
  // A run can switch to another random seed partway through, to see how else it could have
  // continued. This flag is true after that switch.
  bool is_redrawn_ = false;
  uint64_t event_count_ = 0;
  volatile uint64_t running_event_ = 0;
  // The message that is being delivered. This is a member, and not a local variable, so that its
  // memory is used again for the next message.
  Packet arrived_packet_;
  // The current event, described as text. Filled only if the user wants the events written to a
  // file, to compare two runs.
  std::string event_description_;
};

// Simulates the run that `spec` describes.
RunResult run(const RunSpec& spec);

}  // namespace tally::sim
