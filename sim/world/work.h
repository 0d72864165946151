// What a run or a sweep of real programs has got done, of all that its cluster file asks for.
#pragma once

#include <cstdint>
#include <map>
#include <string>

namespace tally::sim {

struct Attempts {
  uint64_t good = 0;
  uint64_t bad = 0;
  uint64_t unfinished = 0;

  uint64_t total() const { return good + bad + unfinished; }
  void add(const Attempts& other) {
    good += other.good;
    bad += other.bad;
    unfinished += other.unfinished;
  }
};
using AttemptsByName = std::map<std::string, Attempts>;

struct Work {
  AttemptsByName requests;  // that began before healing: answered, failed, unknown
  AttemptsByName actions;   // succeeded, failed, interrupted
  AttemptsByName faults;    // that began: with an effect, without
};

}  // namespace tally::sim
