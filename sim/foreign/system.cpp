#include "sim/foreign/system.h"

#include <utility>

#include "sim/plan/fault_kinds.h"
#include "sim/tally/groups_system.h"

namespace tally::sim {
namespace {

// A user can call set_system() to test another system instead of Tally. This variable then holds
// the function that creates that system. Otherwise, it is null.
MakeSystem custom_system_factory;

}  // namespace

std::vector<NodeId> NodeEnv::first_voters() const {
  std::vector<NodeId> voters;
  const auto count = static_cast<uint64_t>(params().nodes() - params().spares());
  for (uint64_t id = 1; id <= count; ++id) voters.emplace_back(id);
  return voters;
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

void set_system(MakeSystem make) { custom_system_factory = std::move(make); }

bool has_own_system() { return custom_system_factory != nullptr; }

std::unique_ptr<System> make_system(const Params& params) {
  if (custom_system_factory) return custom_system_factory();
  return params.groups() > 1 ? make_groups_system(params) : nullptr;
}

}  // namespace tally::sim
