#include "sim/process/base/addresses.h"

#include <fmt/format.h>

namespace tally::sim::os {

std::string ip_text(uint32_t ip) {
  return fmt::format("{}.{}.{}.{}", ip >> 24, ip >> 16 & 0xff, ip >> 8 & 0xff, ip & 0xff);
}

}  // namespace tally::sim::os
