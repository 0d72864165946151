// The random choices for the parameters of a run.
#pragma once

#define XXH_INLINE_ALL
#include <xxhash.h>

#include <cstdint>
#include <initializer_list>
#include <string_view>

#include "core/draw.h"
#include "sim/plan/scenario.pb.h"
#include "sim/plan/streams.h"

namespace tally::sim {

// Provides the random choices for the parameters of a run. Each choice is computed only from the
// seed and a name, such as "raft.heartbeat_ms". So adding a parameter does not change the choices
// for the others.
class ParamDrawer {
 public:
  explicit ParamDrawer(uint64_t seed) : seed_(seed) {}

  uint64_t bits(std::string_view path) const {
    return draw(seed_, static_cast<uint64_t>(Stream::kParam),
                XXH3_64bits(path.data(), path.size()));
  }
  int64_t between(std::string_view path, int64_t low, int64_t high) const {
    return low + static_cast<int64_t>(scale(bits(path), static_cast<uint64_t>(high - low) + 1));
  }
  bool chance(std::string_view path, int64_t percent) const {
    return between(path, 1, 100) <= percent;
  }
  int64_t one_of(std::string_view path, std::initializer_list<int64_t> values) const {
    return values.begin()[scale(bits(path), values.size())];
  }

 private:
  const uint64_t seed_;
};

// These functions draw what only the server level has, and adapt the other parameters to it. They
// are defined in levels.cpp.
void draw_server(const ParamDrawer& drawer, Params& params);
void draw_server_faults(const ParamDrawer& drawer, Params& params);

}  // namespace tally::sim
