#include "sim/programs/story/log_steps.h"

#include "core/user_text.h"
#include "sim/explain/program_log.h"
#include "sim/programs/models/words.h"

namespace tally::sim {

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

}  // namespace tally::sim
