// The fault plan of a run: which faults happen, when they begin, and which nodes they affect. The
// plan is complete before the run starts, and no random choices are needed during the run.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/note.h"
#include "sim/plan/planner.h"
#include "sim/plan/scenario.pb.h"

namespace tally::sim {

// To choose which byte of a disk to damage, we draw a random number up to this limit, and take it
// modulo the data's size. The limit is larger than any simulated disk, so every byte can be hit.
inline constexpr int64_t kDamageOffsetMax = (int64_t{1} << 50) - 1;

// The counter that a client increments after the faults, to test that the nodes work again.
inline constexpr std::string_view kProbeCounter = "liveness";

// Returns the scenario that is used when the user names none. For three seeds in four, it generates
// random parameters and faults. For the fourth, it runs a prepared test from scenarios/ with
// small random changes.
Scenario swarm_scenario();
// Returns a special scenario in which each run picks a random file from scenarios/ and changes it
// slightly. Users select it with `--scenario like:all`.
Scenario all_variations();
bool is_all_variations(const Scenario& scenario);

// Some faults may do nothing, for example because they wait for an event that never happens.
// Returns true if `fault` is sure to have an effect, like a crash at a fixed time. The function
// assumes that no other fault interferes, for example by crashing the same node first.
bool is_sure_to_take_effect(const Fault& fault, const Params& params);

// The limit for the start times and durations of faults, in milliseconds (about 11 days). This is
// longer than any run, but still fits into 64 bits when converted to nanoseconds.
inline constexpr int64_t kPlanMsMax = 1'000'000'000;

// Expands a repeating fault into separate faults that each happen once. For example, a fault with
// `times` 3 and `every_ms` 100 becomes three faults, 100 ms apart.
// REQUIRES: repeat_error(fault) is empty.
std::vector<Fault> expand_repeats(const Fault& fault);

// For each fault in `plan` that targets "a random follower", chooses the follower now and stores
// the choice in the fault. Faults that already have a choice are left unchanged.
void draw_random_followers(uint64_t seed, const Params& params, std::vector<Fault>& plan);

// Returns the ids of all nodes, in ascending order.
std::vector<int64_t> all_nodes(const Params& params);
// Chooses the nodes to heal (restart and reconnect) at the end of a run: either all nodes, or a
// random quorum. Returns their ids in ascending order.
std::vector<int64_t> draw_healed(uint64_t seed, const Params& params);

// Checks the fields `times` and `every_ms`, which make a fault repeat. The result is empty if they
// are valid.
PlanError repeat_error(const Fault& fault);

// Fills in missing fault ids and the target of ISOLATE_LEADER, and validates the faults. On an
// error, `culprit` is the index of the first invalid fault.
PlanError assign_ids_and_validate(const Subject& subject, std::vector<Fault>& plan,
                                  const Params& params, size_t& culprit);

// Returns true if the fault stops its target nodes, and they stay down until the fault ends.
bool takes_down(const Fault& fault);
// A TRANSFER fault asks the leader to hand leadership over. Returns true if `transfer` names no
// successor, and leaves the choice to the leader.
bool lets_leader_choose(const Fault& transfer);
// Returns true if the fault ends after a set duration. Returns false for an instant action, such as
// flipping a bit, and for a fault that lasts until the simulator stops all faults.
bool has_end(const Fault& fault);

// Converts the name of an event that nodes report, such as "became_leader", into its NoteKind.
// Returns nullopt if the name is unknown. core/note.h lists all these events.
std::optional<NoteKind> parse_note_kind(std::string_view name);

// Returns a text that says when a fault begins, such as "at 400 ms" or "as soon as n2 is the
// leader".
std::string trigger_text(const Trigger& trigger);

// Returns a text that describes a fault, such as "fault 3: crash n2 for 400 ms". Used in traces and
// reports.
std::string fault_text(const Fault& fault);
// What the user calls the nodes, by their hosts. All others are n1, n2 and so on.
using NodeNames = std::vector<std::string>;
std::string node_name(uint32_t host, const NodeNames& names);
// The same as fault_text(), without the number.
std::string fault_action_text(const Fault& fault, const NodeNames& names = {});
// Such as "5.12 ms".
std::string delay_text(int64_t length_us);
// The length of DELAY_THREADS, BUSY or SLOW_LOOPBACK.
inline int64_t delay_us_of(const Fault& fault) {
  return fault.has_by_us() ? fault.by_us() : 1000 * fault.by_ms();
}
// Describes the targets or the peers of a fault, such as "the leader, 2 random followers".
std::string targets_text(const google::protobuf::RepeatedPtrField<Target>& targets,
                         const NodeNames& names = {});

// Returns a sentence that says what the network does to one particular message. For example, it may
// say that the first append message from n1 to n2 after 1204 ms is lost.
std::string noise_text(const NoiseEvent& noise);
// Returns a sentence that describes an operation, such as "client 0 increments c1 by 10".
std::string operation_text(const ClientOperation& operation);
// Returns a noun phrase that describes an operation, such as "client 0's increment of c1 by 10" or
// "client 2's read of c0".
std::string operation_name(const ClientOperation& operation);

// Returns the name of a group of scenarios in lower case, such as "election".
std::string group_name(Group group);

// Returns the name of a kind of fault in lower case, such as "crash" or "isolate_leader".
std::string fault_name(FaultKind kind);

// Sets the weight of a kind of fault, which says how often random plans contain this kind. With the
// weight 0, they never contain it.
// REQUIRES: the kind is one of random_kinds().
void set_weight(Params::Faults& faults, FaultKind kind, int64_t weight);

}  // namespace tally::sim
