// The part of ProcessHost that makes steps of what its program does.
#include <algorithm>

#include "core/text.h"
#include "core/user_text.h"
#include "sim/programs/process_host.h"

namespace tally::sim {
namespace {

// Returns "" for a line without words, and for one of a stack trace.
std::string line_step_name(std::string_view line) {
  constexpr int kWordCountMax = 12;
  const size_t first = line.find_first_not_of(" \t");
  if (first == line.npos || (first > 0 && (line[first] < '0' || line[first] > '9'))) return {};
  std::string shape = shape_of_line(trimmed(line));
  int count = 0;
  const auto ends_last_word = [&](char c) { return c == ' ' && ++count == kWordCountMax; };
  shape.erase(std::ranges::find_if(shape, ends_last_word), shape.end());
  return shape.empty() ? shape : "print " + shape;
}

}  // namespace

bool ProcessHost::on_program_step(StepType type, std::string_view text) {
  constexpr size_t kLineBytesMax = 600;
  constexpr Duration kDyingTime = ms(100);
  std::string name(text.substr(0, kLineBytesMax));
  if (type == StepType::kReport) {
    const std::string line = without_colours(name);
    name = line_step_name(line);
    if (name.empty()) return false;
    if (line.starts_with("Traceback") || (is_error_line(line) && error_steps_.insert(name).second))
      spared_until_ = programs_.now() + kDyingTime;
  }
  const bool waits = take_step(
      {.type = type, .name = printable(name), .is_spared = programs_.now() < spared_until_});
  if (waits) waits_at_ = programs_.now();
  return waits;
}

void ProcessHost::take_action_step(const std::string& name) {
  take_step({.name = "run " + printable(name)});
}

}  // namespace tally::sim
