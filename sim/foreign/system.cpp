#include "sim/foreign/system.h"

#include <utility>

#include "core/check.h"
#include "sim/plan/fault_kinds.h"

namespace tally::sim {
namespace {

MakeSystem chosen_system;

}  // namespace

void set_system(MakeSystem make) { chosen_system = std::move(make); }

bool has_own_system() { return chosen_system != nullptr; }

std::unique_ptr<System> make_system(const Params& /*params*/) {
  return has_own_system() ? chosen_system() : nullptr;
}

std::vector<NodeId> NodeEnv::first_voters() const {
  std::vector<NodeId> voters;
  const auto count = static_cast<uint64_t>(params().nodes() - params().spares());
  for (uint64_t id = 1; id <= count; ++id) voters.emplace_back(id);
  return voters;
}

SimTcp& NodeEnv::tcp() { CHECK(false, "this environment has no sockets"); }

std::optional<uint64_t> SystemNode::state_hash() const {
  if (counters() == nullptr) return std::nullopt;
  return counters()->hash();
}

bool System::survives(FaultKind kind) const {
  switch (kind) {
    case CRASH:
    case CRASH_ALL:
    case CRASH_POINT:
    case KILL:
    case PAUSE:
    case CLOCK_JUMP:
    case SLOW_DISK:
    case DISK_STALL: return true;
    default: return traits_of(kind).scope != FaultScope::kHost;
  }
}

}  // namespace tally::sim
