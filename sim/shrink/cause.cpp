#include "sim/shrink/cause.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/check.h"
#include "core/text.h"
#include "sim/plan/plan.h"

namespace tally::sim {
namespace {

// A machine starts at midnight.
std::string time_of_day_text(int64_t jump_ms) {
  constexpr int64_t kDayMs = 86'400'000;
  const int64_t ms = (jump_ms % kDayMs + kDayMs) % kDayMs;
  const std::string days =
      jump_ms < kDayMs ? ""
                       : ", " + counted(static_cast<uint64_t>(jump_ms / kDayMs), "day") + " later";
  return fmt::format("{:02}:{:02}:{:02}.{:03} UTC{}", ms / 3'600'000, ms / 60'000 % 60,
                     ms / 1000 % 60, ms % 1000, days);
}

}  // namespace

std::string_view label_of(const Cause& cause) {
  constexpr std::string_view kLabels[] = {"", "RACE", "CLOCK", "NETWORK", "RANDOM"};
  CHECK(cause.is_found());
  return kLabels[cause.kind];
}

std::string cause_sentence(const Cause& cause, bool is_test) {
  const auto rates = [&](std::string_view with, std::string_view without) {
    return fmt::format("{} in {} of {} runs {}, and in {} of {} {}",
                       is_test ? "the test fails" : "the failure comes", cause.with_count,
                       cause.run_count, with, cause.without_count, cause.run_count, without);
  };
  switch (cause.kind) {
    case Cause::kRace:
      return std::ranges::count(cause.sides, true, &RaceSide::is_held) > 1
                 ? rates("with these delays", "without one of them")
                 : rates("with this delay", "without it");
    case Cause::kClock:
      // Without its fault, the clock stays as it is. Many other times may fail too.
      return rates("with its wall clock set to " + time_of_day_text(cause.fault.by_ms()),
                   cause.fault.by_ms() != 0 ? "when it starts at midnight" : "at random times");
    case Cause::kNetwork:
      return rates("with loopback traffic up to " + delay_text(cause.fault.by_us()) + " late",
                   "without that");
    case Cause::kRandomNumbers:
      return rates("with this seed's random numbers and order of files, in any order of threads",
                   "with others");
    case Cause::kNotFound: break;
  }
  return "the cause was not found, because no experiment has confirmed one";
}

std::string sides_text(const Cause& cause) {
  constexpr size_t kColumnsMax = 100;
  std::vector<std::pair<std::string, std::string>> rows;
  size_t width = 0;
  size_t place_width = 0;
  for (const RaceSide& side : cause.sides) {
    const std::string deed = side.is_held ? "waits here for " + delay_text(side.length / us(1))
                             : side.where.empty() ? "gets ahead"
                                                  : "gets here";
    rows.emplace_back(
        printable(fmt::format("  {}{} {}", side.is_held ? "" : "meanwhile, ", side.thread, deed)),
        printable(side.where) + (side.call.empty() ? "" : ", after " + side.call + "()"));
    width = std::max(width, rows.back().first.size() + 3);
    place_width = std::max(place_width, rows.back().second.size());
  }
  std::string text;
  for (const auto& [head, place] : rows) {
    text += place.empty()                        ? head + "\n"
            : width + place_width <= kColumnsMax ? fmt::format("{:<{}}{}\n", head, width, place)
                                                 : fmt::format("{}\n    {}\n", head, place);
  }
  return text;
}

}  // namespace tally::sim
