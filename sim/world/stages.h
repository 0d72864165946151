// Runs with Params.boot_seed can share their beginnings.
//
// Such a run has a boot, which does not depend on its seed, its faults or its operations, and has a
// calm network and calm disks. Then
// comes the test, in stages of equal length. Each stage takes only its own faults and operations
// from the plan. So a run that is paused before a stage can go on as any other run that agrees up
// to there, and nothing tells it from that run.
//
// A test without servers has only the stage 0. Its boot is its solo: all that it does before a
// delay could change the order of threads. Its times count from its start, and faults that are due
// in the boot begin at the end of it. Only its wall clock is set before.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>

#include "sim/world/run.h"

namespace tally::sim {

// So many consecutive random seeds have the same boot.
inline constexpr uint64_t kSeedsPerBoot = 16;
// Up to this seed, each run of a test has its own random numbers, as each run in a shell has.
inline constexpr uint64_t kLastUnsharedTestSeed = 100;

inline bool has_stages(const Params& params) { return params.boot_seed() > 0; }
inline int64_t stage_ms(const Params& params) {
  return std::max<int64_t>(1, params.raft().election_timeout_ms() / 2);
}
// A boot that ends with all files written back cannot tell a harsh disk from another.
inline bool has_harsh_boot(const Params& params) {
  return params.disk().harsh() && !(has_stages(params) && params.disk().written_back());
}
inline bool is_lone_test(const RunSpec& spec) {
  return spec.subject.has_test && spec.params.nodes() == 1;
}
inline bool sets_wall_clock(const Fault& fault) {
  return fault.kind() == CLOCK_JUMP && fault.trigger().has_at_ms() && fault.trigger().at_ms() == 0;
}
// No stage before this time needs to know the fault.
inline int64_t earliest_ms(const Fault& fault) {
  return fault.trigger().has_at_ms() ? fault.trigger().at_ms() : fault.trigger().from_ms();
}

// Returns the last stage before which two runs of one subject are the same. That is 0 if they share
// only their boot, and nullopt if they share nothing.
std::optional<uint64_t> last_common_stage(const RunSpec& a, const RunSpec& b);

// Sets Subject::calm_test, and what follows from it.
void set_calm_test(std::shared_ptr<const TestRun> calm, Subject& subject);

// Copies the parameters on which a boot does not depend.
void take_test_params(const Params& from, Params& to);

}  // namespace tally::sim
