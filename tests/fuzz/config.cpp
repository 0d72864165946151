// Fuzz target for the parsers of configuration files, member lists and addresses. `./dev fuzz
// config` builds and runs it.
#include "net/server/config.h"

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "tests/fuzz/slow_inputs.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  tally::fuzz_with_time_limit(data, size, [](std::string_view bytes) {
    const std::string text(bytes);
    tally::ServerOptions options;
    tally::OptionPositions places;
    if (tally::parse_config(text, "fuzz", options, places).empty()) {
      tally::options_error(options, places);
    }
    std::vector<tally::PeerAddress> members;
    tally::parse_members(text, members);
  });
  return 0;
}
