// A step is something that a node does, and that has a name without numbers
// (docs/reference/steps.md).
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "core/types.h"

namespace tally::sim {

enum class TcpSocket : uint32_t;

// Decides which faults make sense at a step.
enum class StepType : uint8_t {
  kReport,  // a line of the log, a note, or the start of an action
  kGrowth,  // a change of the disk that may need room
  kChange,  // any other
  kSync,
  // Only the faults that are made for them pick these two, and no step counts as coming after them.
  kSocket,  // a call on a connection between two nodes
  kRisk,    // see sim/plan/risks.h
};

struct NodeStep {
  StepType type = StepType::kReport;
  std::string_view name;
  std::span<const NodeId> peers = {};  // for the role NOTED_PEER
  TcpSocket socket = {};
  // The node may be about to end by itself, and a random fault must not hide that.
  bool is_spared = false;
  // It changes whenever the node writes or sends. Without it, each step is a crash point.
  std::optional<uint64_t> state = {};
};

// Such as "rename wal-#.tmp wal-#". Paths begin at the node's data directory, which itself is "".
std::string disk_step_name(std::string_view verb, std::string_view path,
                           std::string_view new_path = {});

// Gives the same names, and is quick if most calls are for the same file.
class DiskStepNames {
 public:
  // The result is valid until the next call.
  std::string_view of(std::string_view verb, std::string_view path, std::string_view new_path);

 private:
  std::string path_;
  std::string steady_path_;  // empty before the first call
  std::string name_;
};

}  // namespace tally::sim
