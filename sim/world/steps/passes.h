// The points at which threads of real programs can be held, and the passes that they make there.
#pragma once

#include <compare>
#include <cstdint>
#include <string>
#include <vector>

namespace tally::sim {

struct CodePlace {
  std::string file;  // without its folder
  uint64_t address = 0;

  auto operator<=>(const CodePlace&) const = default;
};

// The file of a site in code that a program has generated.
inline constexpr const char* kGeneratedFile = "[generated]";

// A site, or the return of one thread from a system call. At a site, the passes of all threads
// count together, unless there is a `tid`.
struct HoldPoint {
  CodePlace site = {};
  std::string call = {};
  int tid = 0;

  bool is_call() const { return !call.empty(); }
  auto operator<=>(const HoldPoint&) const = default;
};

// What the threads of a machine have passed while they were not alone.
struct Passes {
  struct Point {
    HoldPoint where;
    bool is_likely = false;  // a site in the program's own code, on the side where races are
  };
  struct Pass {
    uint32_t point = 0;    // a position in `points`
    uint32_t ordinal = 0;  // from 1 on, at that point
    int tid = 0;
  };

  std::vector<Point> points;
  // Sites in generated code. Only four can be watched at a time, so their passes are unknown.
  std::vector<uint64_t> generated;
  std::vector<Pass> all;  // in their order; hot points have only their first ones
};

}  // namespace tally::sim
