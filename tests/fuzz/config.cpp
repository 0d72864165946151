// Fuzz target for the parsers of configuration files, member lists and addresses. `./dev fuzz
// config` builds and runs it.
#include "net/server/config.h"

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string text(reinterpret_cast<const char*>(data), size);
  tally::ServerOptions options;
  tally::OptionPositions places;
  if (tally::parse_config(text, "fuzz", options, places).empty()) {
    tally::options_error(options, places);
  }
  std::vector<tally::PeerAddress> members;
  tally::parse_members(text, members);
  return 0;
}
