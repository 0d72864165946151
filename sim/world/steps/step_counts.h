// StepCounts counts the steps of a run, and has the rule by which a fault finds a rare one.
//
// The nth time that a step is taken, a waiting fault begins with the chance 1 / (n * s), where s
// is half the number of steps so far at which it could begin, without those of starts. So a step
// that is taken once gets nearly as many faults as one that is taken all the time. Some faults
// count places instead: a step of one node after one other step. That tells the sync of a
// compaction from that of each write.
//
// Steps with no write or send between them are one crash point, and only one of them can get a
// kill or a power loss: the change of the disk if there is one, and otherwise the first line.
//
// A connection is reset at a step on a socket with the chance 1 / (8 * n). A send that follows a
// line of the log is as rare as that line.
#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <unordered_map>
#include <vector>

#include "sim/plan/scenario.pb.h"
#include "sim/plan/subject.h"
#include "sim/world/steps/step.h"
#include "sim/world/steps/work.h"

namespace tally::sim {

class StepCounts {
 public:
  struct Passage {
    StepType type;
    uint32_t step;  // for name()
    uint32_t after;
    uint64_t place;  // a hash
    uint64_t count;  // of this place, with this one
    int64_t at_ms;
    int64_t count_in_ms;
    bool follows_start;         // of any node
    uint64_t socket_count = 0;  // the n of a step on a socket
    bool is_crash_point = true;
  };

  // Times count from a new origin, and what was so far no longer counts for s.
  void begin_period();
  void on_start(uint32_t host) { last_steps_.at(host) = first_lines_.at(host) = 0; }
  Passage pass(uint32_t host, const NodeStep& step, int64_t at_ms, bool follows_start);
  // Applies the rule. The result is a hash of the fault's StepSeen.pick, the place and n.
  bool picks(const Fault& fault, const Passage& passage) const;
  // The fault has taken this step, so no other that was dealt its turn will.
  void on_picked(const Fault& fault, const Passage& passage);
  void count_fault(const Passage& passage, FaultKind kind);

  // The step 0 is the start of a node, and has the name "".
  const std::string& name(uint32_t step) const { return steps_[step].name; }
  StepTable table() const;

 private:
  using ByHost = std::array<uint32_t, kProgramNodesMax>;

  struct Known {
    std::string name;
    uint64_t hash = 0;
    StepRow row = {};
    uint64_t counted_period = UINT64_MAX;  // the last one in which it counts for s
    uint64_t dealt_period = UINT64_MAX;    // the last one in which it has had its turn
    bool precedes_change = false;  // a line; last time, its crash point ended with such a step
    // By host: the position in `places_` of the last passage. The next one mostly has the same.
    ByHost last_places{};
    uint64_t socket_count = 0;  // in this period; for a line, of the sends that have followed it
  };
  struct Place {
    uint64_t hash = 0;
    uint64_t count = 0;
    uint64_t counted_period = UINT64_MAX;
    uint64_t period = UINT64_MAX;  // this and the next are of the last passage
    int64_t at_ms = 0;
    int64_t count_in_ms = 0;
  };

  // Each StepType is a class, and so are the lines that are no crash points.
  static constexpr size_t kSameStateClass = 6;
  using ByClass = std::array<uint64_t, kSameStateClass + 1>;

  uint64_t count_socket_step(uint32_t host, uint32_t step);
  bool begins_crash_point(uint32_t host, uint32_t number, const NodeStep& step);

  std::vector<Known> steps_ = std::vector<Known>(1);
  std::unordered_map<uint64_t, uint32_t> step_by_hash_;
  std::vector<Place> places_;
  std::unordered_map<uint64_t, uint32_t> place_by_hash_;
  ByHost last_steps_{};
  ByHost unsent_lines_{};                            // the last line, until a send follows
  ByHost first_lines_{};                             // of the present crash point, or 0
  std::array<uint64_t, kProgramNodesMax> states_{};  // at that line
  ByClass place_counts_{};                           // in this period
  ByClass step_counts_{};
  uint64_t period_ = 0;
};

}  // namespace tally::sim
