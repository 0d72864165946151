// The fault plan of a run: which faults happen, when they begin, and which nodes they affect. The
// plan is complete before the run starts, and no random choices are needed during the run.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/note.h"
#include "sim/plan/scenario.pb.h"

namespace tally::sim {

// The largest random value for Fault::place, which selects the byte to damage. It is larger than
// the number of bytes on any simulated disk, so every byte can be selected.
inline constexpr int64_t kPlaceMax = (int64_t{1} << 50) - 1;

// Chooses the faults of a run at random. All of them begin before Params::duration_ms is over. The
// faults are sorted by time, and their ids are counted from 1. Each fault has its own random
// numbers, so removing one fault from the plan does not change the others.
std::vector<Fault> draw_plan(uint64_t seed, const Params& params);

// Returns true if the fault is sure to have an effect, whatever the nodes do. For example, a crash
// of n2 at a fixed time is sure to happen. A fault that waits for a condition is not, because the
// condition may never become true. The function assumes that no earlier fault has stopped the
// target.
bool is_certain(const Fault& fault, const Params& params);

// Makes sure that at least one fault in the plan will have an effect, so that the run tests
// something. If no fault is sure to have one (see is_certain()), replaces the last fault with the
// crash of a node. It does this even if the parameters allow no crashes. An empty plan stays empty.
void make_certain(uint64_t seed, const Params& params, std::vector<Fault>& plan);

// The limit for the start times and durations of faults, in milliseconds (about 11 days). This is
// longer than any run, but still fits into 64 bits when converted to nanoseconds.
inline constexpr int64_t kPlanMsMax = 1'000'000'000;

// The last kind of fault that random plans can contain. All kinds after it in the enum FaultKind
// are used only in scenario files.
inline constexpr FaultKind kLastDrawnKind = FALSE_ALARM;

// Expands a repeating fault into separate faults that each happen once. For example, a fault with
// `times` 3 and `every_ms` 100 becomes three faults, 100 ms apart.
// REQUIRES: repeat_error(fault) is empty.
std::vector<Fault> without_repeats(const Fault& fault);

// Chooses a follower for each target with the role RANDOM_FOLLOWER, and stores the choice in
// Target::pick. This is done in advance, so that no random choices are needed during the run. The
// choice depends on the seed and the fault's id. A target that already has a `pick` keeps it.
void draw_picks(uint64_t seed, const Params& params, std::vector<Fault>& plan);

// Chooses at random which nodes the simulator heals at the end of a run, to test whether they
// recover. Returns their ids in ascending order.
//
// In half of the runs it chooses all nodes, and in the other half just enough for a quorum. If the
// members can change during the run, it always chooses all nodes, because nobody knows in advance
// which of them will form a quorum.
std::vector<int64_t> draw_healed(uint64_t seed, const Params& params);

// An error in a fault of the plan. `text` is the error message, or empty if there is no error.
// `field` is the path of the wrong field, such as "trigger.at_ms" or "target[1].node". It is empty
// if the error concerns the whole fault.
struct PlanError {
  std::string text;
  std::string field;
  bool empty() const { return text.empty(); }
};

// Checks the fields `times` and `every_ms`, which make a fault repeat. The result is empty if they
// are valid.
PlanError repeat_error(const Fault& fault);

// Checks that every fault in the plan is valid for these parameters. Also gives an id to each fault
// that has none: its position in the plan, counted from 1. Returns the first error, and sets
// `culprit` to the index in `plan` of the fault with the error.
PlanError complete_plan(std::vector<Fault>& plan, const Params& params, size_t& culprit);

// Returns true if the fault stops its target nodes, and they stay down until the fault ends.
bool takes_down(const Fault& fault);
// A TRANSFER fault asks the leader to hand leadership over. Returns true if `transfer` names no
// successor, and leaves the choice to the leader.
bool lets_leader_choose(const Fault& transfer);
// Returns true if the fault lasts for a set duration and then ends. Returns false in two cases:
// - The fault is over at once, as damage to a disk is.
// - No duration is given, so the fault lasts until the simulator heals the nodes at the end of
//   the run.
bool has_end(const Fault& fault);

// Converts the name of an event that nodes report, such as "became_leader", into its NoteKind.
// Returns nullopt if the name is unknown. core/note.h lists all these events.
std::optional<NoteKind> note_named(std::string_view name);

// Returns a text that says when a fault begins, such as "at 400 ms" or "as soon as n2 leads".
std::string trigger_text(const Trigger& trigger);

// Returns a text that describes a fault, such as "fault 3: crash n2 for 400 ms". Used in traces and
// reports.
std::string fault_text(const Fault& fault);

// Returns a sentence that says what the network does to one particular message. For example, it may
// say that the first append message from n1 to n2 after 1204 ms is lost.
std::string noise_text(const NoiseEvent& noise);
// Returns a sentence that describes an operation, such as "client 0 increments c1 by 10".
std::string operation_text(const ClientOperation& operation);
// Returns a noun phrase that describes an operation, such as "client 0's increment of c1 by 10" or
// "client 2's get of c0".
std::string operation_name(const ClientOperation& operation);

// Returns the name of a group of scenarios in lower case, such as "election".
std::string group_name(Group group);

// Returns the name of a kind of fault in lower case, such as "crash" or "isolate_leader".
std::string fault_name(FaultKind kind);

// Sets the weight of a kind of fault, which says how often random plans contain this kind. With the
// weight 0, they never contain it.
// REQUIRES: kind <= kLastDrawnKind
void set_weight(Params::Faults& faults, FaultKind kind, int64_t weight);

}  // namespace tally::sim
