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

// The positions of the events of each kind, oldest first.
using EventKinds = std::map<std::pair<MainEvent::Source, int>, std::vector<size_t>>;

// Returns the positions of all events that may get a line, the most telling first.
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
      const int64_t rank = events[position].rank + repeat_count++ * events[position].repeat_cost;
      if (rank <= style.rank_max) ranked.emplace_back(rank, position);
    }
  }
  std::ranges::sort(ranked, {}, [&](const auto& one) {
    return std::pair(one.first, style.leads_to_violation ? events.size() - one.second : one.second);
  });
  std::vector<size_t> positions;
  for (const auto& [rank, position] : ranked) positions.push_back(position);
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
    for (const auto& [kind, positions] : kinds_) {
      auto host = std::ranges::find_if(positions, [&](size_t one) { return lines.contains(one); });
      if (host == positions.end()) {
        if (events_[positions[0]].rank <= style_.rank_max) untold_count += positions.size();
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
    return all + fmt::format("{:>10}  and {}\n", "...", counted(untold_count, "other event"));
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
    if (!folded.empty()) {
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

std::string event_list_text(const std::vector<MainEvent>& events, const Chronicle& chronicle,
                            const EventListStyle& style) {
  CHECK(std::ranges::is_sorted(events, {}, &MainEvent::moment));
  EventKinds kinds;
  for (size_t position = 0; position < events.size(); ++position)
    kinds[events[position].kind].push_back(position);
  std::vector<size_t> chosen = by_merit(events, kinds, style);
  chosen.resize(std::min(chosen.size(), style.line_count_max));
  const EventList list(events, kinds, chronicle, style);
  // An event may need two lines.
  for (;; chosen.pop_back()) {
    std::string text = list.text(chosen);
    if (chosen.empty() || line_count(text) <= style.line_count_max) return text;
  }
}

}  // namespace tally::sim
