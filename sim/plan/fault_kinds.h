// A table with the properties of each kind of fault, such as a crash or a network partition.
//
// To add a kind of fault:
// 1. Add it to FaultKind in sim/plan/scenario.proto, and its weight to Params.Faults.
// 2. Add its row to the table in sim/plan/fault_kinds.cpp.
// 3. Describe it in sim/plan/plan_text.cpp. If it has fields of its own, check their values in
//    sim/plan/plan_check.cpp.
// 4. Implement it in sim/world/fault_runner.cpp or in a Cluster, let a Subject declare it, and
//    choose its random fields in sim/plan/draw_plan.cpp.
#pragma once

#include <cstdint>
#include <string_view>
#include <vector>

#include "sim/plan/scenario.pb.h"

namespace tally::sim {

// A category of faults, such as network faults. Each random run enables some of these categories.
enum class FaultGroup : uint8_t {
  kNetwork,   // links between nodes are cut
  kProcess,   // nodes crash or pause, or an operator sends them a command
  kSlow,      // disks, links or clocks misbehave, but no node fails
  kDisk,      // disks fail, are full, or damage stored data
  kMembers,   // administrators change the members of the group
  kServer,    // signals, sockets and addresses, which only the server level has
  kPrograms,  // threads, commands and files, which only real programs have
  kClients,   // the clients of Tally's nodes pause, or ask one node
  kScenario,  // has no weight among the random faults
};

// The part of the simulated world that a fault affects.
enum class FaultScope : uint8_t {
  kCut,       // cuts links between nodes until the fault ends
  kLink,      // slows down or resets links
  kMessages,  // affects single messages
  kHost,      // affects hosts, or the nodes that run on them
};

// The properties that all faults of one kind share.
struct FaultTraits {
  FaultKind kind;
  FaultGroup group;
  FaultScope scope;
  // The minimum and maximum number of targets, which are the nodes that the fault acts on.
  int targets_min = 1;
  int targets_max = 32;
  // The minimum number of nodes in the cluster. If there are fewer nodes, this kind of fault has no
  // effect.
  int64_t nodes_min = 1;
  // The fields of the protobuf message Fault that apply to this kind of fault, as names separated
  // by spaces. Fields that apply to all kinds, such as `trigger`, are not listed.
  std::string_view fields = {};
  // True if this kind of fault always has an effect, no matter what the nodes do. Each random run
  // gets at least one such fault, so that it is sure to test something.
  bool always_takes_effect = false;
  // True if the fault stops its target nodes, and they stay down until the fault ends.
  bool takes_down = false;
  // True if the fault damages data on disk. By default, the simulator injects such a fault only if
  // a quorum of the nodes stays undamaged, so that no committed entry is lost. The parameter
  // faults.damage_majority turns this protection off.
  bool damages_disk = false;
  // True if the fault takes effect only when a disk call or a message occurs, as in "fail the next
  // sync". If none occurs, the fault does nothing.
  bool waits_for_call = false;
  // True if the fault is an instant action, such as a clock jump, that leaves nothing to undo
  // later. Fault::period_ms can make the action repeat.
  bool is_instant = false;
};

const FaultTraits& traits_of(FaultKind kind);

// Besides the fields that all faults share, each kind of fault may have extra fields. For example,
// a slow disk has "factor". Returns true if `name` is an extra field of `kind`.
bool has_field(FaultKind kind, std::string_view name);

// All kinds that have a weight, which are all but MESSAGES.
const std::vector<FaultKind>& random_kinds();

// Returns the weight of a kind of fault in random plans (see set_weight()).
// REQUIRES: the kind is one of random_kinds().
int64_t weight_of(const Params::Faults& faults, FaultKind kind);

}  // namespace tally::sim
