// The list of all oracles, with the rule that each one checks. Scenarios use it to name the
// violation that they expect, and `tallysim explain` prints the rule.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string_view>
#include <vector>

namespace tally::sim {

enum class Oracle : uint8_t {
  kElectionSafety,
  kMembers,
  kLogMatching,
  kLeaderCompleteness,
  kLeaderAppendOnly,
  kMonotone,
  kDurability,
  kBeliefs,
  kDuties,
  kService,
  kAnswers,
  kStateMachineSafety,
  kLinearizability,
  kExactlyOnce,
  kReads,
  kWitness,
  kSessions,
  kLifetimes,
  kCatchingUp,
  kLeadership,
  kLogTime,
  kLiveness,
  kConvergence,
  kReplies,
  kErrors,
  kPlannedStop,
  kReadiness,
  kResources,
  kProcess,
  kSetup,
  kClient,
  kLog,
  kWatch,
  kIsolation,
  kEventualConsistency,
  kAssertion,
  kRule,
  kTest,
  kIdentity,
  kCommands,
  kRecovery,
  kBackup,
  kDrill,
  kHang,
  kCodec,
  kSystem,
  kCrash,
  kCheck,
  kExpectation,
};

struct OracleDescription {
  Oracle oracle;
  std::string_view name;
  // A sentence for users that says what this oracle guarantees.
  std::string_view rule;
  // The fixed texts with which the oracle reports a violation. Empty if the texts are not fixed:
  // the oracle "check", for example, reports the condition of the failed CHECK.
  std::vector<std::string_view> clauses;
};

// Returns the oracles that a scenario may name in its `expect` block: all but kExpectation.
std::span<const OracleDescription> all_oracles();
const OracleDescription& description_of(Oracle oracle);
inline std::string_view name_of(Oracle oracle) { return description_of(oracle).name; }
std::optional<Oracle> oracle_named(std::string_view name);

}  // namespace tally::sim
