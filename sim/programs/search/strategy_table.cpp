// Which seeds get which strategies. Judge a change with `./dev bench search`.
#include <vector>

#include "sim/programs/search/strategy.h"

namespace tally::sim {
namespace {

constexpr Strategy kRandomFaults;

// A seed has one of those that fit its file. The shares are weights.
constexpr StrategyRow kMainStrategies[] = {
    // Most bugs of real servers need a kill or a power loss between two calls.
    {"steps", 26, &kStepsOrTurn},
    // Only this one has every kind of fault, and assumes nothing.
    {"random faults", 12, &kRandomFaults},
    // Stale reads need it, and even then only few seeds show one.
    {"stages", 14, &kFailureInStages},
    // The least tested code of many servers, but each seed pays for a boot.
    {"first start", 12, &kFirstStartFaults},
    // A seed can delay only a few of a program's many locks.
    {"races", 12, &kRaces},
    // A server has few syncs, so few seeds fail them all.
    {"disk errors", 10, &kDiskErrors},
    // One seed has as many faults as ten others.
    {"storm", 10, &kStorm},
    // It has only a few variants.
    {"silent fail-over", 6, &kSilentFailOver},
    // These two cost as much as five to ten other seeds.
    {"heavy load", 3, &kHeavyLoad},
    {"long absence", 2, &kServerLease},
    // To an application, all shorter faults may be mere delays.
    {"long absence", 14, &kApplicationLease},
    // A file that these two fit was written to test just that.
    {"replacement", 35, &kMemberReplacement},
    {"long transactions", 25, &kLongTransactions},
};

// A seed has any number of these. The shares are percentages.
constexpr StrategyRow kAdditions[] = {
    // It costs a correct server nothing.
    {"early answer", 100, &kAfterEarlyAnswer},
    // These two risks are often harmless, and then only interrupt the main strategy.
    {"unsynced restart", 50, &kAfterUnsyncedRestart},
    {"unsynced rename", 50, &kAfterUnsyncedRename},
    // The restart also frees a node that is stuck, and so hides that.
    {"last power loss", 20, &kLastPowerLoss},
    // Most missing syncs show only here, but a failure on ext4 is more urgent.
    {"harsh disk", 60, &kHarshDisk},
    // Resets discard the late messages that other strategies need.
    {"socket resets", 30, &kSocketResets},
    // They make a run slower, and a limit shows in the first seed that has them.
    {"large values", 15, &kLargeValues},
    // For races in recoveries. Their breakpoints make a run slower.
    {"thread delays", 8, &kThreadDelays},
    // Tests trust in timing more often than servers do.
    {"busy computer", 8, &kBusyServer},
    {"busy computer", 40, &kBusyTest},
    {"slow loopback", 40, &kSlowLoopback},
    // A proxy that fails by it hides all other bugs.
    {"new addresses", 40, &kNewAddresses},
    // Lost writes and stale reads show best on keys that are used for long.
    {"new keys", 25, &kNewKeys},
    // It costs as much as the rest of a run, and its restarts free nodes that are stuck.
    {"every replica", 12, &kEveryReplica},
};

std::vector<StrategyRow> lots_for(const SeedDraw& draw) {
  std::vector<StrategyRow> lots;
  for (const StrategyRow& row : kMainStrategies) {
    if (row.strategy->fits(draw)) lots.insert(lots.end(), static_cast<size_t>(row.share), row);
  }
  return lots;
}

// Multiples of the golden ratio give even a short range of seeds nearly the right shares.
const StrategyRow& lot_of(uint64_t seed, const std::vector<StrategyRow>& lots) {
  constexpr uint64_t kGoldenRatio = 0x9e37'79b9'7f4a'7c15;
  return lots[scale(seed * kGoldenRatio, lots.size())];
}

}  // namespace

std::vector<StrategyRow> choose_strategies(const SeedDraw& draw) {
  std::vector<StrategyRow> chosen = {lot_of(draw.seed, lots_for(draw))};
  for (const StrategyRow& row : kAdditions) {
    if (draw.chance(row.name, row.share) && row.strategy->fits(draw)) chosen.push_back(row);
  }
  // The boot decides this one, and a first start with faults is nobody else's.
  if (chosen[0].strategy != &kFirstStartFaults && kBulkLoad.fits(draw))
    chosen.push_back({"bulk load", 100, &kBulkLoad});
  return chosen;
}

std::optional<uint64_t> dealt_turn(const SeedDraw& draw) {
  if (!draw.first_allowed({KILL, CRASH, CRASH_ALL})) return std::nullopt;
  constexpr uint64_t kCountedSeedsMax = 4096;
  const std::vector<StrategyRow> lots = lots_for(draw);
  uint64_t rank = 0;
  for (uint64_t seed = draw.seed - draw.seed % kCountedSeedsMax; seed < draw.seed; ++seed) {
    if (lot_of(seed, lots).strategy == lot_of(draw.seed, lots).strategy) ++rank;
  }
  return rank % 2 == 0 ? std::optional(rank / 2) : std::nullopt;
}

}  // namespace tally::sim
