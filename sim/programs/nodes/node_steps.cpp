#include "sim/programs/nodes/node_steps.h"

#include "core/text.h"
#include "core/user_text.h"
#include "sim/programs/models/words.h"
#include "sim/replay/program_log.h"

namespace tally::sim {
namespace {

// Returns "" for a line without words, and for one of a stack trace.
std::string line_step_name(std::string_view line) {
  constexpr int kWordCountMax = 12;
  // Some loggers pad their level or their time.
  const bool has_time = trimmed(line).find_first_of("0123456789") == 0;
  if ((line.starts_with('\t') || line.starts_with("  ")) && !has_time) return {};
  std::string name;
  int count = 0;
  for (const std::string& word : words_in(shape_of_line(line))) {
    const bool is_number = word.size() >= 4 && word.find_first_not_of("abcdef") == word.npos &&
                           word != "added" && word != "dead";
    if (!is_number && ++count <= kWordCountMax) name += " " + word;
  }
  return name.empty() ? name : "print" + name;
}

}  // namespace

bool NodeSteps::on_program_step(VirtualTime now, StepType type, std::string_view text) {
  constexpr size_t kLineBytesMax = 600;
  constexpr Duration kDyingTime = ms(100);
  std::string name(text.substr(0, kLineBytesMax));
  if (type == StepType::kReport) {
    const std::string line = without_colours(name);
    name = line_step_name(line);
    if (name.empty()) return false;
    if (line.starts_with("Traceback") || (is_error_line(line) && error_steps_.insert(name).second))
      spared_until_ = now + kDyingTime;
  }
  const bool waits =
      take_({.type = type, .name = printable(name), .is_spared = now < spared_until_});
  if (waits) waits_at_ = now;
  return waits;
}

void NodeSteps::on_command(const std::string& name) { take_({.name = "run " + printable(name)}); }

}  // namespace tally::sim
