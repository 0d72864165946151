#include "sim/explain/event_list.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdint>
#include <map>

#include "core/check.h"
#include "core/text.h"
#include "sim/explain/story_text.h"

namespace tally::sim {
namespace {

// So many leaders get a line of their own, whatever else has happened.
constexpr int64_t kLeaderLineCount = 6;
// A fold of more leaders leaves their times to the lanes.
constexpr size_t kTimedLeaderCountMax = 12;

// The positions of the events of each kind, oldest first.
using EventKinds = std::map<std::pair<MainEvent::Source, int>, std::vector<size_t>>;

EventKinds kinds_of(const std::vector<MainEvent>& events) {
  CHECK(std::ranges::is_sorted(events, {}, &MainEvent::moment));
  EventKinds kinds;
  for (size_t position = 0; position < events.size(); ++position)
    kinds[events[position].kind].push_back(position);
  return kinds;
}

// Returns the positions of the events that may get a line, the most telling first.
std::vector<size_t> by_merit(const std::vector<MainEvent>& events, const EventKinds& kinds,
                             const EventListStyle& style) {
  std::vector<std::pair<int64_t, size_t>> ranked;
  for (const auto& [kind, positions] : kinds) {
    std::vector<size_t> order = positions;
    if (style.leads_to_violation) {
      std::ranges::reverse(order);
    } else if (order.size() > 2 && events[order[0]].rank <= rank::kPlot) {
      std::rotate(order.begin() + 1, order.end() - 1, order.end());  // the last says how it ended
    }
    for (int64_t repeat_count = 0; const size_t position : order) {
      int64_t rank = events[position].rank + repeat_count++ * events[position].repeat_cost;
      if (!events[position].brief.empty()) {
        // Its fold needs a line to stand in, and is the last resort.
        rank = repeat_count <= kLeaderLineCount ? rank::kEssential
                                                : std::min<int64_t>(rank, rank::kConsequence);
      }
      if (rank <= style.rank_max) ranked.emplace_back(rank, position);
    }
  }
  std::ranges::sort(ranked, {}, [&](const auto& one) {
    return std::pair(one.first, style.leads_to_violation ? events.size() - one.second : one.second);
  });
  std::vector<size_t> positions;
  for (const auto& [rank, position] : ranked) positions.push_back(position);
  positions.resize(std::min(positions.size(), style.line_count_max));
  return positions;
}

class EventList {
 public:
  EventList(const std::vector<MainEvent>& events, const EventKinds& kinds,
            const Chronicle& chronicle, const EventListStyle& style)
      : events_(events), kinds_(kinds), style_(style), names_(chronicle.node_names()) {}

  std::string text(const std::vector<size_t>& chosen) const {
    std::map<size_t, std::vector<size_t>> lines;  // for each chosen event: those that it stands for
    for (const size_t position : chosen) lines[position];
    size_t untold_count = 0;
    size_t fault_count = 0;  // among them
    for (const auto& [kind, positions] : kinds_) {
      auto host = std::ranges::find_if(positions, [&](size_t one) { return lines.contains(one); });
      if (host == positions.end()) {
        if (events_[positions[0]].rank > style_.rank_max) continue;
        untold_count += positions.size();
        if (kind.first == MainEvent::Source::kFault) fault_count += positions.size();
        continue;
      }
      for (auto one = positions.begin(); one != positions.end(); ++one) {
        if (lines.contains(*one)) {
          host = one;
        } else {
          lines[*host].push_back(*one);
        }
      }
    }
    std::string all;
    for (const auto& [position, folded] : lines) all += line(position, folded);
    if (untold_count == 0) return all;
    std::string rest = fault_count > 0 ? counted(fault_count, "other fault") : "";
    if (untold_count > fault_count)
      add_to_list(rest, " and ", counted(untold_count - fault_count, "minor event"));
    return all + fmt::format("{:>10}  and {}\n", "...", rest);
  }

 private:
  int64_t ms_of(size_t position) const {
    return events_[position].moment.at.time_since_epoch() / ms(1);
  }

  std::string line(size_t position, const std::vector<size_t>& folded) const {
    const MainEvent& event = events_[position];
    std::string words = event.text;
    const std::string time = fmt::format("{:>7} ms  ", ms_of(position));
    const std::string who = printable(name_of(event.who, names_)) + ":";
    std::string unbroken;  // replaces the end of the text once that is wrapped
    if (!folded.empty() && !event.brief.empty()) {
      std::string earlier, later;
      for (const size_t one : folded) {
        const std::string at =
            folded.size() > kTimedLeaderCountMax ? "" : fmt::format(" at {} ms", ms_of(one));
        add_to_list(one < position ? earlier : later, ", ", events_[one].brief + at);
      }
      if (!earlier.empty()) words += "; the leaders before: " + earlier;
      if (!later.empty()) words += "; the next leaders: " + later;
    } else if (!folded.empty()) {
      const bool is_earlier = folded.front() < position;
      const std::string more = fmt::format(" (+{} more", with_commas(uint64_t{folded.size()}));
      const std::string span = fmt::format(" {} {} ms)", is_earlier ? "since" : "until",
                                           ms_of(is_earlier ? folded.front() : folded.back()));
      const bool has_room = (time + who + words + more + span).size() < kColumnCountMax;
      words += has_room ? more + span : " " + std::string(more.size(), '+');
      unbroken = has_room ? "" : more.substr(1) + ")";
    }
    std::string lines = wrapped(time, who + " " + words);
    lines.replace(lines.size() - 1 - unbroken.size(), unbroken.size(), unbroken);
    if (style_.has_colours && lines.compare(time.size(), who.size(), who) == 0)
      lines.replace(time.size(), who.size(), coloured(who, event.colour));
    return lines;
  }

  const std::vector<MainEvent>& events_;
  const EventKinds& kinds_;
  const EventListStyle& style_;
  const NodeNames names_;
};

}  // namespace

std::vector<MainEvent> most_telling(const std::vector<MainEvent>& events,
                                    const EventListStyle& style) {
  std::vector<size_t> chosen = by_merit(events, kinds_of(events), style);
  std::ranges::sort(chosen);
  std::vector<MainEvent> told;
  for (const size_t position : chosen) told.push_back(events[position]);
  return told;
}

std::string event_list_text(const std::vector<MainEvent>& events, const Chronicle& chronicle,
                            const EventListStyle& style) {
  const EventKinds kinds = kinds_of(events);
  std::vector<size_t> chosen = by_merit(events, kinds, style);
  const EventList list(events, kinds, chronicle, style);
  // An event may need two lines. Very many leaders take more room than there is.
  for (;; chosen.pop_back()) {
    std::string text = list.text(chosen);
    if (chosen.size() <= style.line_count_max / 3 || line_count(text) <= style.line_count_max)
      return text;
  }
}

}  // namespace tally::sim
