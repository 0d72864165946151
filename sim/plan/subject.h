// A Subject says what is simulated: Tally's nodes, a system of one's own, or unchanged programs.
// Plans, the world, shrinking and the command line know nothing else about it.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "core/note.h"
#include "sim/plan/scenario.pb.h"

namespace tally::sim {

class Cluster;
class Workload;
struct HostEnv;

// What a run tells about itself. It must not change what happens in the run.
enum class Tracing : uint8_t {
  kNone,
  kSteps,
  kCalls,  // the steps, and the system calls of programs
};

// What the clients ask, and how the answers are judged.
struct Requests {
  std::function<std::unique_ptr<Workload>(uint64_t seed, const Params&)> make_workload = {};
  // True if the operations are those of counters, unless workload.map or workload.records is set.
  bool has_counters = false;
  // Returns what is wrong with ClientOperation.request in a scenario, or "". May be null.
  std::function<std::string(const std::string& request)> error = {};
};

struct Subject {
  // ---- How a run is built

  std::function<std::unique_ptr<Cluster>(const HostEnv&, Workload&, Tracing)> make_cluster = {};
  Requests requests = {};

  // ---- Parameters. They are drawn or calm, then adjusted, and then overridden by the user.

  // If not 0, every run has this many nodes, and no spares.
  int64_t node_count = 0;
  // If not 0, this is raft.election_timeout_ms, with which all drawn times scale.
  int64_t election_timeout_ms = 0;
  // `redraw` changes only drawn parameters, and `adjust` then both kinds. Each may be null.
  std::function<void(uint64_t seed, Params&)> redraw = {};
  std::function<void(Params&)> adjust = {};
  // The parameters that matter besides those of every world (see sim/plan/fit.cpp): paths such as
  // "network.fifo", or groups such as "tcp". All others keep their defaults, and are not shown.
  std::set<std::string> parameters = {};
  bool has_server_level = false;

  // ---- Faults

  // The kinds that the subject promises to survive. No others are drawn or accepted.
  std::set<FaultKind> faults = {};
  // The notes that its nodes report. Random faults wait for no others, and aim at roles only if
  // became_leader is among them.
  std::vector<NoteKind> notes = {};
  // True if the nodes are Tally's, for which the built-in scenarios, their variations and the
  // finer kinds of damage were written. Then plans and scenarios need no fitting.
  bool is_native = false;
  // True if a fault can select messages by MessageType.
  bool names_messages_like_tally = false;

  // ---- Verdicts

  // What a sweep must find in Cluster::reached().
  std::vector<std::string> required_states = {};
  // True if the nodes are real processes on an emulated Linux. Runs are then costly, and the
  // emulation may be at fault: failures are repeated, and a crash of the simulator is no finding.
  bool is_emulated = false;
  // The absolute path of the file that describes this subject, or "" if it is built in.
  std::string cluster_file = {};

  bool reports(NoteKind note) const { return is_native || std::ranges::count(notes, note) > 0; }
  bool has_counters(const Params& params) const {
    return requests.has_counters && !params.workload().map() && !params.workload().records();
  }
};

// Why a cluster file gives no Subject.
struct ClusterError {
  std::string text;
  // True if this computer is at fault and not the file, for example because it forbids ptrace.
  bool is_environment = false;
};

// Reads a cluster file into `subject`. The caller sets Subject::cluster_file.
using OpenCluster = std::optional<ClusterError> (*)(const std::string& path, Subject& subject);

}  // namespace tally::sim
