// A risk is a step at which a power loss would take something that a program seems to rely on. It
// only chooses the moment of a fault; the checkers decide whether harm was done.
#pragma once

#include <algorithm>
#include <string_view>

#include "sim/plan/scenario.pb.h"

namespace tally::sim {

// A write is acknowledged that no majority has synced. The peers have synced it.
inline constexpr std::string_view kEarlyAnswer = "risk early answer";
// The same, if most answers of the run were not early.
inline constexpr std::string_view kRareEarlyAnswer = "risk rare early answer";
// The same, if at most a bare majority has even written it: this node and the peers.
inline constexpr std::string_view kThinEarlyAnswer = "risk thin early answer";
// A restarted node is up, and has changes that are not durable.
inline constexpr std::string_view kUnsyncedRestart = "risk unsynced restart";
// A file has got a new name that can reach the disk before its contents do.
inline constexpr std::string_view kUnsyncedRename = "risk unsynced rename";
// A program learns that a sync has failed, and may go on as if it had not.
inline constexpr std::string_view kFailedSync = "risk failed sync";

struct Risk {
  std::string_view name;  // in scenarios and JSON
  std::string_view text;  // in messages
};
inline constexpr Risk kRisks[] = {
    {kEarlyAnswer, "an answer before a majority has synced"},
    {kRareEarlyAnswer, "an unusual answer before a majority has synced"},
    {kThinEarlyAnswer, "an answer for an unsynced write that few nodes have"},
    {kUnsyncedRestart, "a restart with unsynced data"},
    {kUnsyncedRename, "a rename of unsynced data"},
    {kFailedSync, "a failed sync"}};

// Returns null if the step is no risk.
inline const Risk* find_risk(std::string_view step) {
  const Risk* found = std::ranges::find(kRisks, step, &Risk::name);
  return found == std::end(kRisks) ? nullptr : found;
}

inline bool waits_for_risk(const Fault& fault) {
  return fault.trigger().when().step().name().starts_with("risk ");
}

}  // namespace tally::sim
