// What experiments have found out about a failure that depends on the timing of real programs.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "sim/plan/scenario.pb.h"
#include "sim/world/scene.h"

namespace tally::sim {

struct Cause {
  enum Kind : uint8_t { kNotFound, kRace, kClock, kNetwork, kRandomNumbers };

  bool is_found() const { return kind != kNotFound; }
  // Another run may give a better story than a race with several delays, or with one side.
  bool is_whole() const {
    return kind == kRace ? sides.size() == 2 && !sides[1].is_held : is_found();
  }

  Kind kind = kNotFound;
  // Of so many runs with the cause, and as many without it, these have failed.
  int run_count = 0;
  int with_count = 0;
  int without_count = 0;
  std::vector<RaceSide> sides = {};  // of kRace
  Fault fault = {};                  // of kClock and kNetwork
};

// Such as "RACE". REQUIRES: cause.is_found()
std::string_view label_of(const Cause& cause);
// One sentence, without a capital or a full stop. `is_test`: a test has failed, and not a server.
std::string cause_sentence(const Cause& cause, bool is_test);
// A whole line for each side of a race.
std::string sides_text(const Cause& cause);

}  // namespace tally::sim
