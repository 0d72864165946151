#include "sim/explain/lanes.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>
#include <string_view>
#include <vector>

#include "core/check.h"
#include "core/text.h"
#include "sim/explain/layout.h"

namespace tally::sim {
namespace {

struct Symbol {
  char sign;
  std::string_view meaning;
  Colour colour;
};

// In the order of Standing.
constexpr Symbol kSymbols[] = {{'-', "follower", Colour::kNone},
                               {'l', "learner", Colour::kCyan},
                               {'.', "no member", Colour::kNone},
                               {'?', "candidate", Colour::kCyan},
                               {'=', "leader", Colour::kGreen},
                               {'~', "cut off", Colour::kYellow},
                               {'*', "cut off leader", Colour::kYellow},
                               {'r', "under repair", Colour::kMagenta},
                               {'s', "starting", Colour::kCyan},
                               {'p', "paused", Colour::kBlue},
                               {'x', "down", Colour::kRed},
                               {'#', "frozen", Colour::kBlue}};
static_assert(std::size(kSymbols) == static_cast<size_t>(Standing::kFrozen) + 1);

const Symbol& symbol_of(Standing standing) { return kSymbols[static_cast<size_t>(standing)]; }

// Maps times to the columns of the lanes.
struct Scale {
  size_t indent;
  size_t column_count;
  int64_t end_ns;

  size_t column_of(VirtualTime at) const {
    const __int128 scaled = __int128{at.time_since_epoch().count()} * column_count / end_ns;
    return std::min(static_cast<size_t>(scaled), column_count - 1);
  }
};

std::string tick_text(int64_t at_ms) {
  std::string seconds = fmt::format("{}.{:03}", at_ms / 1000, at_ms % 1000);
  seconds.erase(seconds.find_last_not_of('0') + 1);
  if (seconds.ends_with('.')) seconds.pop_back();
  return seconds + " s";
}

std::string axis_text(const Scale& scale) {
  constexpr int64_t kTickCountMax = 8;
  const int64_t end_ms = scale.end_ns / 1'000'000;
  int64_t step_ms = 1;
  // 1, 2, 5, 10, 20 and so on
  for (int turn = 0; step_ms * kTickCountMax < end_ms; ++turn)
    step_ms = turn % 3 == 1 ? step_ms / 2 * 5 : step_ms * 2;
  std::string line;
  for (int64_t at_ms = 0; at_ms <= end_ms; at_ms += step_ms) {
    const std::string tick = tick_text(at_ms);
    const size_t column = scale.indent + scale.column_of(VirtualTime(ms(at_ms)));
    if (column <= line.size() || column + tick.size() > kColumnCountMax) continue;
    line.append(column - line.size(), ' ').append(tick);
  }
  return line + "\n";
}

// Returns the span that each column shows: the gravest that begins in it, or else the one that goes
// on through it.
std::vector<Chronicle::Span> columns_of(const Chronicle::Lane& lane, const Scale& scale) {
  CHECK(!lane.spans.empty() && lane.spans.front().from == VirtualTime());
  std::vector<Chronicle::Span> columns;
  auto next = lane.spans.begin();
  const auto begins_in = [&](size_t column) {
    return next != lane.spans.end() && next->from.time_since_epoch().count() <= scale.end_ns &&
           scale.column_of(next->from) == column;
  };
  for (size_t column = 0; column < scale.column_count; ++column) {
    auto shown = begins_in(column) ? next : next - 1;
    for (; begins_in(column); ++next) {
      if (next->standing >= shown->standing) shown = next;
    }
    columns.push_back(*shown);
  }
  return columns;
}

// A leader's stretch begins with its term, if that fits and does not touch the next term.
std::string lane_text(const std::vector<Chronicle::Span>& columns, bool has_colours) {
  std::string line;
  for (auto begin = columns.begin(); begin != columns.end();) {
    const auto end = std::find_if(begin, columns.end(), [&](const Chronicle::Span& one) {
      return one.standing != begin->standing || one.term != begin->term;
    });
    const Symbol& symbol = symbol_of(begin->standing);
    std::string stretch(static_cast<size_t>(end - begin), symbol.sign);
    const std::string term = std::to_string(begin->term.value());
    const size_t gap = end != columns.end() && end->term > Term(0) ? 1 : 0;
    if (begin->term > Term(0) && term.size() + gap <= stretch.size())
      stretch.replace(0, term.size(), term);
    line += has_colours ? coloured(stretch, symbol.colour) : stretch;
    begin = end;
  }
  return line;
}

std::string violation_mark(const Scale& scale, VirtualTime at, bool has_colours) {
  const std::string words = fmt::format("violation at {} ms", at.time_since_epoch() / ms(1));
  const size_t column = scale.indent + scale.column_of(at);
  const bool fits_behind = column + 2 + words.size() <= kColumnCountMax;
  const std::string mark = fits_behind ? "^ " + words : words + " ^";
  return std::string(fits_behind ? column : column + 1 - mark.size(), ' ') +
         (has_colours ? coloured(mark, Colour::kRed) : mark) + "\n";
}

std::string legend_text(const std::set<Standing>& shown, size_t indent, LanesStyle style) {
  constexpr std::string_view kGap = "   ";
  std::string text(indent, ' ');
  size_t used = indent;
  for (const Standing standing : shown) {
    const Symbol& symbol = symbol_of(standing);
    std::string_view meaning = symbol.meaning;
    if (standing == Standing::kFollower && !style.has_roles) meaning = "running";
    if (standing == Standing::kDown && !style.has_roles) meaning = "not running";
    if (standing == Standing::kLeader && style.has_roles) meaning = "leader, with its term";
    const size_t width = 2 + meaning.size();
    if (used + kGap.size() + width > kColumnCountMax) {
      text.append("\n").append(used = indent, ' ');
    } else if (used > indent) {
      text += kGap;
      used += kGap.size();
    }
    const std::string sign(1, symbol.sign);
    text += fmt::format("{} {}", style.has_colours ? coloured(sign, symbol.colour) : sign, meaning);
    used += width;
  }
  return text + "\n";
}

}  // namespace

std::string lanes_text(const Chronicle& chronicle, VirtualTime end,
                       std::optional<VirtualTime> violation_at, LanesStyle style) {
  constexpr size_t kNameWidthMin = 8;
  constexpr size_t kNameWidthMax = 24;
  size_t width = kNameWidthMin;
  for (const Chronicle::Lane& lane : chronicle.lanes)
    width = std::clamp(lane.name.size(), width, kNameWidthMax);
  const Scale scale{width + 1, kColumnCountMax - width - 1,
                    std::max<int64_t>(1, end.time_since_epoch().count())};
  std::string text = axis_text(scale);
  std::set<Standing> shown;
  for (const Chronicle::Lane& lane : chronicle.lanes) {
    const std::vector<Chronicle::Span> columns = columns_of(lane, scale);
    for (const Chronicle::Span& column : columns) shown.insert(column.standing);
    // The end of a long name tells the replicas of a service apart.
    std::string name = lane.name;
    if (name.size() > width) name.replace(0, name.size() - width + 2, "..");
    text +=
        fmt::format("{:<{}} {}\n", printable(name), width, lane_text(columns, style.has_colours));
  }
  if (violation_at) text += violation_mark(scale, *violation_at, style.has_colours);
  return text + legend_text(shown, scale.indent, style);
}

}  // namespace tally::sim
