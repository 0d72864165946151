// Turns a Chronicle into sentences, and rates how much each tells about the run.
// sim/explain/event_list.h chooses among them.
#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "core/note.h"
#include "sim/explain/layout.h"
#include "sim/world/chronicle.h"
#include "sim/world/run.h"

namespace tally::sim {

// The lower the rank of an event is, the sooner it gets a line.
namespace rank {
inline constexpr int kEssential = 0;     // the phases, and the requests that a violation names
inline constexpr int kPlot = 10;         // faults, leaders, and what a scenario is written for
inline constexpr int kConsequence = 20;  // such as a leader that steps down, or a repair
inline constexpr int kReaction = 30;     // such as a refused vote or request
inline constexpr int kDetail = 50;       // only `explain` tells these
}  // namespace rank

struct MainEvent {
  enum class Source : uint8_t {
    kFault,
    kMissedFault,
    kNoise,
    kNote,
    kTail,
    kLateCommit,
    kLine,
    kRequest
  };

  Chronicle::Moment moment;
  Who who;
  std::string text;
  // Events of one kind can be folded into one line. The number tells the kinds of a source apart.
  std::pair<Source, int> kind;
  int rank = rank::kDetail;  // of the first event of its kind
  int repeat_cost = 0;       // is added to the rank for each further one
  Colour colour = Colour::kNone;
  // If not empty, a fold lists the event with these words, and does not merely count it.
  std::string brief = {};
};

// Returns the events up to `end`, oldest first. `featured` are the notes that the run's scenario
// expects, and which therefore matter more than usual.
std::vector<MainEvent> main_events(const RunSpec& spec, const RunResult& result,
                                   const Chronicle& chronicle, VirtualTime end,
                                   const std::set<NoteKind>& featured);

}  // namespace tally::sim
