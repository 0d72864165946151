#include "sim/foreign/system.h"

#include <utility>

#include "sim/plan/fault_kinds.h"
#include "sim/tally/groups_system.h"

namespace tally::sim {
namespace {

// A user can call set_system() to test another system instead of Tally. This variable then holds
// the function that creates that system. Otherwise, it is null.
MakeSystem make_own_system;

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

void set_system(MakeSystem make) { make_own_system = std::move(make); }

bool has_own_system() { return make_own_system != nullptr; }

std::unique_ptr<System> make_system(const Params& params) {
  if (make_own_system) return make_own_system();
  return params.groups() > 1 ? make_groups_system(params) : nullptr;
}

}  // namespace tally::sim
