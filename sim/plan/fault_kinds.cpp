#include "sim/plan/fault_kinds.h"

#include "core/check.h"

namespace tally::sim {
namespace {

using enum FaultGroup;
using enum FaultScope;

// The properties of each FaultKind, in the order of the enum. The enum begins at 1, so the row for
// kind k has the index k - 1.
constexpr FaultTraits kTraits[] = {
    {.kind = PARTITION,
     .group = kNetwork,
     .scope = kCut,
     .nodes_min = 2,
     .fields = "peer clients sent_arrive",
     .always_takes_effect = true},
    {.kind = ISOLATE_LEADER,
     .group = kNetwork,
     .scope = kCut,
     .targets_max = 1,
     .nodes_min = 2,
     .fields = "clients sent_arrive",
     .always_takes_effect = true},
    {.kind = ONE_WAY,
     .group = kNetwork,
     .scope = kCut,
     .nodes_min = 2,
     .fields = "peer sent_arrive",
     .always_takes_effect = true},
    {.kind = BRIDGE,
     .group = kNetwork,
     .scope = kCut,
     .targets_max = 1,
     .nodes_min = 3,
     .fields = "peer sent_arrive",
     .always_takes_effect = true},
    {.kind = RING,
     .group = kNetwork,
     .scope = kCut,
     .targets_min = 0,
     .targets_max = 0,
     .nodes_min = 4,
     .fields = "sent_arrive",
     .always_takes_effect = true},
    {.kind = FLAP,
     .group = kNetwork,
     .scope = kCut,
     .nodes_min = 2,
     .fields = "peer period_ms sent_arrive",
     .always_takes_effect = true},
    {.kind = CRASH,
     .group = kProcess,
     .scope = kHost,
     .fields = "loses",
     .always_takes_effect = true,
     .takes_down = true},
    {.kind = CRASH_ALL,
     .group = kProcess,
     .scope = kHost,
     .targets_min = 0,
     .targets_max = 0,
     .fields = "loses",
     .always_takes_effect = true,
     .takes_down = true},
    {.kind = CRASH_POINT,
     .group = kProcess,
     .scope = kHost,
     .targets_max = 1,
     .fields = "point ordinal",
     .waits_for_call = true},
    {.kind = KILL,
     .group = kProcess,
     .scope = kHost,
     .always_takes_effect = true,
     .takes_down = true},
    {.kind = PAUSE, .group = kProcess, .scope = kHost, .always_takes_effect = true},
    {.kind = CLOCK_JUMP,
     .group = kSlow,
     .scope = kHost,
     .fields = "by_ms",
     .always_takes_effect = true,
     .is_instant = true},
    {.kind = SLOW_DISK,
     .group = kSlow,
     .scope = kHost,
     .fields = "factor",
     .always_takes_effect = true},
    {.kind = SLOW_LINK,
     .group = kSlow,
     .scope = kLink,
     .nodes_min = 2,
     .fields = "peer by_ms",
     .always_takes_effect = true},
    {.kind = RESET_LINKS,
     .group = kSlow,
     .scope = kLink,
     .nodes_min = 2,
     .fields = "silence one_connection",
     .always_takes_effect = true,
     .is_instant = true},
    {.kind = DISK_STALL, .group = kDisk, .scope = kHost, .always_takes_effect = true},
    {.kind = SYNC_FAILS, .group = kDisk, .scope = kHost, .fields = "file", .waits_for_call = true},
    {.kind = DISK_FULL,
     .group = kDisk,
     .scope = kHost,
     .fields = "room_bytes permanent copy_on_write",
     .always_takes_effect = true},
    {.kind = BIT_ROT,
     .group = kDisk,
     .scope = kHost,
     .nodes_min = 3,
     .fields = "place file restart aim damage block_bytes group",
     .damages_disk = true},
    {.kind = MISDIRECTED_WRITE,
     .group = kDisk,
     .scope = kHost,
     .nodes_min = 3,
     .fields = "place file restart aim",
     .damages_disk = true},
    {.kind = READ_ERROR,
     .group = kDisk,
     .scope = kHost,
     .nodes_min = 3,
     .fields = "place file restart aim",
     .damages_disk = true},
    {.kind = WIPE,
     .group = kDisk,
     .scope = kHost,
     .nodes_min = 3,
     .fields = "group",
     .takes_down = true,
     .damages_disk = true},
    {.kind = TRANSFER,
     .group = kProcess,
     .scope = kHost,
     .nodes_min = 2,
     .fields = "period_ms",
     .is_instant = true},
    {.kind = TAKE_SNAPSHOT, .group = kProcess, .scope = kHost, .is_instant = true},
    {.kind = LOST_WRITE,
     .group = kDisk,
     .scope = kHost,
     .nodes_min = 3,
     .takes_down = true,
     .damages_disk = true},
    {.kind = OLD_COPY, .group = kDisk, .scope = kHost, .nodes_min = 3, .damages_disk = true},
    {.kind = CHANGE_MEMBERS,
     .group = kMembers,
     .scope = kHost,
     .nodes_min = 2,
     .fields = "period_ms"},
    {.kind = NEW_DISK,
     .group = kMembers,
     .scope = kHost,
     .targets_max = 1,
     .nodes_min = 3,
     .fields = "period_ms",
     .damages_disk = true},
    {.kind = FALSE_ALARM,
     .group = kSlow,
     .scope = kLink,
     .targets_max = 1,
     .nodes_min = 2,
     .fields = "peer",
     .is_instant = true},
    {.kind = STOP, .group = kServer, .scope = kHost, .takes_down = true},
    {.kind = ROLLING_RESTART, .group = kServer, .scope = kHost, .fields = "period_ms"},
    {.kind = RELOAD, .group = kServer, .scope = kHost, .is_instant = true},
    {.kind = NO_DESCRIPTORS, .group = kServer, .scope = kHost, .always_takes_effect = true},
    {.kind = RESET_CLIENTS, .group = kServer, .scope = kHost, .is_instant = true},
    {.kind = MOVE_ADDRESS, .group = kServer, .scope = kHost, .nodes_min = 2, .fields = "period_ms"},
    {.kind = FOREIGN_NODE,
     .group = kServer,
     .scope = kHost,
     .targets_max = 1,
     .nodes_min = 3,
     .takes_down = true},
    {.kind = SECOND_BOOTSTRAP, .group = kServer, .scope = kHost, .targets_max = 1},
    {.kind = UNSAFE_RECOVER,
     .group = kServer,
     .scope = kHost,
     .targets_max = 1,
     .nodes_min = 2,
     .is_instant = true},
    {.kind = BACKUP, .group = kServer, .scope = kHost, .targets_max = 1, .is_instant = true},
    {.kind = STALL_THREADS,
     .group = kPrograms,
     .scope = kHost,
     .fields = "place",
     .always_takes_effect = true},
    {.kind = MESSAGES,
     .group = kScenario,
     .scope = kMessages,
     .targets_min = 0,
     .fields = "peer message message_name effect by_ms count larger_than_bytes",
     .waits_for_call = true},
    {.kind = ACTION,
     .group = kPrograms,
     .scope = kHost,
     .targets_max = 1,
     .fields = "action alone",
     .is_instant = true},
    {.kind = UPGRADE, .group = kPrograms, .scope = kHost, .fields = "period_ms"},
    {.kind = CUT_FILE,
     .group = kPrograms,
     .scope = kHost,
     .nodes_min = 3,
     .fields = "place file",
     .takes_down = true,
     .damages_disk = true},
    {.kind = IDLE,
     .group = kClients,
     .scope = kHost,
     .targets_min = 0,
     .targets_max = 0,
     .fields = "reads"},
    {.kind = ASK, .group = kClients, .scope = kHost, .targets_max = 1, .fields = "period_ms"},
    {.kind = DELAY_THREADS,
     .group = kPrograms,
     .scope = kHost,
     .fields = "by_ms by_us place file ordinal"},
    {.kind = BUSY, .group = kPrograms, .scope = kHost, .fields = "by_us place count call ordinal"},
    {.kind = SLOW_LOOPBACK, .group = kPrograms, .scope = kHost, .fields = "by_us place"},
};

constexpr bool has_row_for_every_kind() {
  int kind = FaultKind_MIN;
  for (const FaultTraits& traits : kTraits) {
    if (traits.kind != kind++) return false;
  }
  return kind == FaultKind_MAX + 1;
}
static_assert(has_row_for_every_kind(),
              "each kind of fault needs a row, in the order of FaultKind");

}  // namespace

const FaultTraits& traits_of(FaultKind kind) {
  CHECK(kind >= FaultKind_MIN && kind <= FaultKind_MAX);
  return kTraits[kind - FaultKind_MIN];
}

const std::vector<FaultKind>& random_kinds() {
  static const std::vector<FaultKind> kKinds = [] {
    std::vector<FaultKind> kinds;
    for (const FaultTraits& traits : kTraits) {
      if (traits.group != kScenario) kinds.push_back(traits.kind);
    }
    return kinds;
  }();
  return kKinds;
}

// Kind N has the field number N + 2.
int64_t weight_of(const Params::Faults& faults, FaultKind kind) {
  const auto* field = faults.GetDescriptor()->FindFieldByNumber(kind + 2);
  return faults.GetReflection()->GetInt64(faults, field);
}

bool has_field(FaultKind kind, std::string_view name) {
  std::string_view left = traits_of(kind).fields;
  while (!left.empty()) {
    const size_t end = left.find(' ');
    if (left.substr(0, end) == name) return true;
    if (end == std::string_view::npos) return false;
    left.remove_prefix(end + 1);
  }
  return false;
}

}  // namespace tally::sim
