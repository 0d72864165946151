// Tells what has happened in a run: a lane for each node, the main events, and what the clients
// got.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <set>
#include <string>

#include "core/note.h"
#include "sim/world/world.h"

namespace tally::tools {

// The functions return whole lines, which have colours if stdout is a terminal.
class Overview {
 public:
  // `result` must be as the checkers have left it, before a scenario's expectations are applied.
  // The arguments must outlive this object. REQUIRES: the run has kept a chronicle.
  Overview(const sim::World& world, const sim::RunResult& result, const sim::Scenario& scenario);

  // Empty for a single command, and for a cluster that could not be set up.
  std::string lanes() const;
  // The lanes, and as many events as fit on one screen beside `other_line_count` lines.
  std::string on_one_screen(size_t other_line_count) const;
  // The lanes, and also the minor events: about two screens, unless `is_whole`.
  std::string in_detail(bool is_whole) const;
  // The outages, what the clients got, and which nodes were frozen.
  std::string outcome() const;

 private:
  std::string with_events(size_t line_count_max, int rank_max) const;

  const sim::RunSpec& spec_;
  const sim::Chronicle& chronicle_;
  const sim::RunResult& result_;
  std::set<NoteKind> expected_notes_;
  std::optional<sim::VirtualTime> violation_at_;
};

}  // namespace tally::tools
