#include "net/server/near_limits.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdint>
#include <string>
#include <string_view>

#include "net/server/hosted_group.h"

namespace tally {
namespace {

// The status must fit into a small frame, whatever the number of groups.
constexpr int kWarningCountMax = 16;

struct LimitWarnings {
  static bool is_near(uint64_t used, uint64_t limit) { return limit > 0 && 5 * used >= 4 * limit; }

  void add(uint64_t used, uint64_t limit, std::string_view what, std::string_view option) const {
    if (!is_near(used, limit) || status.near_limits_size() == kWarningCountMax) return;
    status.add_near_limits(fmt::format("{}{} of {} {} ({})", prefix, used, limit, what, option));
  }

  void add_port(const ClientSlots& slots, std::string_view port) const {
    add(slots.count(), options.connection_count_max,
        fmt::format("connections to {} are open", port), "--connections-max, and ulimit -Hn");
    if (!is_near(slots.count(), options.address_connection_count_max)) return;
    add(slots.largest_share(), options.address_connection_count_max,
        fmt::format("connections to {} come from one address", port),
        "--connections-per-address-max");
  }

  void add_group(const HostedGroup& group) const {
    const Node& node = *group.node();
    const ReplicatedState& state = node.state();
    add(node.waiting_count(), options.waiting_count_max, "requests are waiting",
        "--waiting-requests-max");
    if (is_near(state.session_count(), options.address_session_count_max)) {
      add(group.sessions().largest_share(), options.address_session_count_max,
          "sessions belong to one address", "--sessions-per-address-max");
    }
    if (!node.raft().is_leader()) return;
    add(state.stored_reply_bytes(), options.stored_reply_bytes_max, "bytes of replies are stored",
        "--stored-reply-bytes-max");
    // An address gets at most half of the room that the others leave (Keys::has_room_for()).
    const uint64_t held = state.largest_key_share();
    const uint64_t usable = usable_keys(options.key_count_max);
    const uint64_t room = held + usable - std::min<uint64_t>(usable, state.key_count());
    add(held, std::min(options.origin_key_count_max, (room + 1) / 2), "keys belong to one address",
        "--keys-per-address-max, and half of what others leave of --keys-max");
    if (group.name() == status.group()) return;
    add(group.record_count(), options.record_count_max, group.machine().name() + " exist",
        "--counters-max");
    add(state.session_count(), options.session_count_max, "sessions are open", "--sessions-max");
    add(state.key_count(), options.key_count_max, "keys are in use", "--keys-max");
  }

  const ServerOptions& options;
  net::Status& status;
  std::string prefix = {};
};

}  // namespace

void add_near_limits(const ServerOptions& options, const Port& port,
                     const std::vector<std::unique_ptr<HostedGroup>>& groups, net::Status& status) {
  const LimitWarnings of_ports{options, status};
  of_ports.add_port(port.slots(), "the main port");
  for (const auto& group : groups) {
    if (const RedisServer* redis = group->front_ends().redis())
      of_ports.add_port(redis->slots(), "the Redis port");
    if (const RecordsServer* records = group->front_ends().records()) {
      of_ports.add(records->http().connection_count(), records->http().connection_count_max(),
                   "connections to the HTTP port are open", "--connections-max, but at most 1,000");
      of_ports.add(records->http().largest_share(), options.address_connection_count_max,
                   "connections to the HTTP port come from one address",
                   "--connections-per-address-max");
    }
  }
  for (const auto& group : groups) {
    if (!group->is_serving()) continue;
    const std::string prefix = groups.size() > 1 ? fmt::format("group '{}': ", group->name()) : "";
    LimitWarnings{options, status, prefix}.add_group(*group);
  }
}

}  // namespace tally
