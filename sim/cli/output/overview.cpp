#include "sim/cli/output/overview.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <unistd.h>

#include <algorithm>
#include <climits>
#include <vector>

#include "core/cli/terminal.h"
#include "sim/explain/event_list.h"
#include "sim/explain/explain.h"
#include "sim/explain/lanes.h"
#include "sim/explain/layout.h"
#include "sim/explain/outages.h"
#include "sim/explain/service.h"
#include "sim/plan/plan.h"

namespace tally::tools {

Overview::Overview(const sim::World& world, const sim::RunResult& result,
                   const sim::Scenario& scenario)
    : spec_(world.spec()), chronicle_(world.chronicle()), result_(result) {
  for (const sim::Expect& expect : scenario.expect()) {
    for (const std::string& name : expect.seen())
      expected_notes_.insert(*sim::parse_note_kind(name));
  }
  if (result.violation) violation_at_ = sim::violation_time(result);
}

std::string Overview::lanes() const {
  if (spec_.subject.source.command || result_.violates(sim::Oracle::kSetup)) return {};
  return "\n" + sim::lanes_text(chronicle_, sim::VirtualTime(result_.sim_time), violation_at_,
                                {.has_roles = spec_.subject.reports(NoteKind::committed),
                                 .has_colours = has_colours(STDOUT_FILENO)});
}

std::string Overview::with_events(size_t line_count_max, int rank_max) const {
  const std::string picture = lanes();
  if (picture.empty()) return {};
  const sim::VirtualTime end = violation_at_.value_or(sim::VirtualTime(result_.sim_time));
  const std::string events =
      event_list_text(main_events(spec_, result_, chronicle_, end, expected_notes_), chronicle_,
                      {.line_count_max = line_count_max,
                       .rank_max = rank_max,
                       .leads_to_violation = violation_at_.has_value(),
                       .has_colours = has_colours(STDOUT_FILENO)});
  return events.empty() ? picture : picture + "\n" + events;
}

std::string Overview::on_one_screen(size_t other_line_count) const {
  constexpr size_t kScreenLineCount = 42;
  // Many nodes or a long verdict do not crowd the events out.
  constexpr size_t kEventLineCountMin = 8;
  const size_t used = other_line_count + sim::line_count(lanes()) + 1;
  return with_events(std::max(kScreenLineCount, used + kEventLineCountMin) - used,
                     sim::rank::kDetail - 10);
}

std::string Overview::in_detail(bool is_whole) const {
  constexpr size_t kEventLineCountMax = 60;
  return is_whole ? with_events(SIZE_MAX, INT_MAX)
                  : with_events(kEventLineCountMax, sim::rank::kDetail + 20);
}

std::string Overview::outcome() const {
  std::string text = result_.violation ? "" : outages_text(spec_, chronicle_);
  text += service_text(spec_, result_, chronicle_);
  std::vector<std::string> frozen;
  for (const sim::Chronicle::Lane& lane : chronicle_.lanes) {
    if (lane.spans.back().standing == sim::Standing::kFrozen) frozen.push_back(lane.name);
  }
  if (frozen.empty()) return text;
  return text +
         sim::wrapped("frozen: ",
                      fmt::format("{} after the faults, so the other nodes must recover alone",
                                  fmt::join(frozen, ", ")));
}

}  // namespace tally::tools
