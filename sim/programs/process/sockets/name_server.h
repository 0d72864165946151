// The name server that Docker gives to each container. It takes no time, and speaks only UDP.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "sim/programs/process/sockets/socket_name.h"

namespace tally::sim::os {

struct SocketLayer;

inline constexpr uint32_t kNameServerIp = 0x7f00'000b;

bool is_name_server(const SocketLayer& kernel, const SocketName& name);
// Returns nullopt if `query` is none (RFC 1035, section 4).
std::optional<std::string> answer_query(SocketLayer& kernel, std::string_view query);

}  // namespace tally::sim::os
