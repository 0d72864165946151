#include "sim/explain/shorten.h"

#include <algorithm>
#include <cctype>
#include <map>
#include <string>
#include <tuple>
#include <utility>

namespace tally::sim {
namespace {

// The last steps show how the violation came about, however often they were seen before.
constexpr size_t kLastLineCount = 4;
constexpr size_t kKeyLineCountMin = 20;

// Turns "votes for n2 in term 17" into "votes for n# in term #".
std::string without_numbers(std::string_view text) {
  std::string shape;
  for (const char c : text) {
    if (std::isdigit(static_cast<unsigned char>(c)) == 0) {
      shape += c;
    } else if (!shape.ends_with('#')) {
      shape += '#';
    }
  }
  return shape;
}

// Lets a line stand for the later ones like it. Steps are alike if they have the same effects. With
// `is_loose`, the numbers may differ. A change of state never moves across a key event.
void fold_repeats(std::vector<WeighedLine>& lines, bool is_loose) {
  std::map<std::tuple<Who, size_t, std::string>, size_t> firsts;
  std::vector<WeighedLine> kept;
  size_t key_count = 0;
  for (size_t i = 0; i < lines.size(); ++i) {
    const auto& [line, weight, changes_state] = lines[i];
    key_count += weight == WeighedLine::kKey ? 1 : 0;
    const bool is_ordinary = weight == WeighedLine::kOrdinary;
    if (weight == WeighedLine::kKey || line.mark != TraceLine::Mark::kNone ||
        i + kLastLineCount >= lines.size() || (changes_state && !(is_loose && is_ordinary))) {
      kept.push_back(lines[i]);
      continue;
    }
    std::string shape = line.text();
    if (is_ordinary && line.kind == TraceLine::kStep)
      shape = without_numbers(line.words) + line.effects_text();
    if (is_ordinary && is_loose) shape = without_numbers(shape);
    const auto [first, is_new] =
        firsts.try_emplace({line.who, changes_state ? key_count + 1 : 0, shape}, kept.size());
    if (is_new) {
      kept.push_back(lines[i]);
      continue;
    }
    TraceLine& host = kept[first->second].line;
    host.repeat_count += 1 + line.repeat_count;
    host.repeats_until = std::max({host.repeats_until, line.repeats_until, line.at});
  }
  lines = std::move(kept);
}

// Returns for each line whether there is room for it. Later lines come first.
std::vector<bool> choose(const std::vector<WeighedLine>& lines, size_t line_count_max) {
  std::vector<bool> is_chosen(lines.size());
  size_t count = 0;
  const auto take = [&](WeighedLine::Weight weight, size_t until) {
    for (size_t i = lines.size(); i-- > 0 && count < until;) {
      if (is_chosen[i] || lines[i].weight > weight) continue;
      is_chosen[i] = true;
      ++count;
    }
  };
  take(WeighedLine::kOrdinary, kLastLineCount);
  take(WeighedLine::kNamed, SIZE_MAX);
  take(WeighedLine::kKey,
       count + std::max(std::min(kKeyLineCountMin, line_count_max), line_count_max / 2));
  take(WeighedLine::kDirect, line_count_max);
  take(WeighedLine::kOrdinary, line_count_max);
  return is_chosen;
}

}  // namespace

std::vector<TraceLine> shortened(std::vector<WeighedLine> lines, size_t line_count_max) {
  fold_repeats(lines, /*is_loose=*/false);
  if (lines.size() > line_count_max) fold_repeats(lines, /*is_loose=*/true);
  const std::vector<bool> is_chosen = choose(lines, line_count_max);
  std::vector<TraceLine> shown;
  for (size_t i = 0; i < lines.size(); ++i) {
    const bool is_gap = !shown.empty() && shown.back().kind == TraceLine::kOmission;
    // A placeholder for a single line would save nothing. The last line is always chosen.
    if (is_chosen[i] || (!is_gap && is_chosen[i + 1])) {
      shown.push_back(std::move(lines[i].line));
      continue;
    }
    if (!is_gap) shown.push_back({.at = lines[i].line.at, .kind = TraceLine::kOmission});
    shown.back().count += 1 + lines[i].line.repeat_count;
  }
  return shown;
}

}  // namespace tally::sim
