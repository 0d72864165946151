// What a run or a sweep has got done: the steps of its nodes, and what a cluster file asks for.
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

struct StepRow {
  uint64_t count = 0;
  std::map<std::string, uint64_t> faults;  // that began at this step and had an effect, by kind
};
using StepTable = std::map<std::string, StepRow>;

struct Work {
  AttemptsByName requests;  // that began before healing: answered, failed, unknown
  AttemptsByName actions;   // succeeded, failed, interrupted
  AttemptsByName commands;  // of test templates, like actions
  AttemptsByName faults;    // that began: with an effect, without
  // What the model needs to see before healing: how often it has, and the attempts that gave none.
  AttemptsByName checks;
  StepTable steps;
  // The places at which threads were seen to synchronise, and how often one was delayed there.
  std::map<std::string, uint64_t> places;
  uint64_t longest_delay_us = 0;  // of a thread
};

}  // namespace tally::sim
