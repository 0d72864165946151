// Fits the main events of a run into a given number of lines.
//
// Each kind of event gets its first line before any kind gets many. The events that get no line are
// counted in a line of their kind, as in "(+7 more until 9200 ms)", or else at the end. A new
// leader is always named.
#pragma once

#include <cstddef>
#include <string>
#include <vector>

#include "sim/explain/main_events.h"

namespace tally::sim {

struct EventListStyle {
  size_t line_count_max = 0;
  int rank_max = 0;  // events of a higher rank get no line, even if there is room
  // If true, the latest events of each kind are preferred, because a violation follows them.
  bool leads_to_violation = false;
  bool has_colours = false;
};

// Returns the events that would get a line if each needed only one, oldest first.
std::vector<MainEvent> most_telling(const std::vector<MainEvent>& events,
                                    const EventListStyle& style);

// Returns whole lines. `events` must be sorted by time. `chronicle` has the names of the nodes.
std::string event_list_text(const std::vector<MainEvent>& events, const Chronicle& chronicle,
                            const EventListStyle& style);

}  // namespace tally::sim
