// Makes a fuzz target fail on slow inputs. A fuzzer's inputs are short, so that it can try many,
// and a parser that needs quadratic time is still quick on them. So some inputs are also tried with
// one of their parts repeated.
#pragma once

#include <cstddef>
#include <cstdint>
#include <ctime>
#include <string>
#include <string_view>

#include "core/check.h"
#include "core/draw.h"

namespace tally {

// Returns `bytes` with a part of up to 16 bytes repeated to 60 kB. `choice` decides which part.
// REQUIRES: `bytes` is not empty.
inline std::string stretched(std::string_view bytes, uint64_t choice) {
  const size_t begin = scale(draw(choice, 0), bytes.size());
  const size_t length_max = size_t{1} << scale(draw(choice, 1), 5);
  const std::string_view part = bytes.substr(begin, 1 + scale(draw(choice, 2), length_max));
  std::string longer(bytes.substr(0, begin));
  while (longer.size() < 60'000) longer += part;
  return longer.append(bytes.substr(begin));
}

// Calls `target` with the input, and for one input in 64 also with a stretched one. Fails if a call
// takes too much processor time.
template <class Target>
void fuzz_with_time_limit(const uint8_t* data, size_t size, Target target) {
#ifdef TALLY_SANITIZED
  constexpr std::clock_t kTicksMax = 5 * CLOCKS_PER_SEC;
#else
  constexpr std::clock_t kTicksMax = CLOCKS_PER_SEC;
#endif
  const auto run = [&](std::string_view input) {
    const std::clock_t begun = std::clock();
    target(input);
    const std::clock_t ticks = std::clock() - begun;
    CHECK(ticks <= kTicksMax, "an input of {} bytes took {} ms", input.size(),
          ticks * 1000 / CLOCKS_PER_SEC);
  };
  const std::string_view bytes(reinterpret_cast<const char*>(data), size);
  run(bytes);
  uint64_t choice = 0;
  for (const char byte : bytes.substr(0, 256)) choice = draw(choice, static_cast<uint8_t>(byte));
  if (size > 0 && size <= 4096 && scale(choice, 64) == 0) run(stretched(bytes, choice));
}

}  // namespace tally
