// SCAN. Its cursor is a place in the order of the names' hashes (core/counter/scan_order.h), so no
// node remembers anything about a scan, and any node can continue one.
#pragma once

#include "net/redis/call.h"

namespace tally {

// Matches as Redis does. fnmatch() differs in its classes, and depends on the locale.
bool matches_glob(std::string_view pattern, std::string_view name);

// REQUIRES: the number of arguments is right, and this node's counters are up to date.
void answer_scan(const RedisCall& call);

}  // namespace tally
