#include "sim/world/trace_line.h"

#include <fmt/format.h>

#include <algorithm>

#include "sim/world/sim_network.h"

namespace tally::sim {

Who Who::of(Endpoint endpoint) {
  return is_client(endpoint) ? client(endpoint.value() - kFirstClient.value())
                             : node(endpoint.value());
}

std::string to_string(Who who) {
  switch (who.kind) {
    case Who::kNobody: break;
    case Who::kNode: return fmt::format("n{}", who.number);
    case Who::kClient: return fmt::format("client {}", who.number);
    case Who::kFault: return "fault";
    case Who::kPhase: return "phase";
    case Who::kExcuse: return "excuse";
    case Who::kWorld: return "world";
    case Who::kCheck: return "check";
    case Who::kOperator: return "operator";
  }
  return {};
}

std::string TraceLine::entry_text() const {
  return fmt::format("entry {}{}", entry.value(), is_of_records ? " of the records" : "");
}

std::string TraceLine::effects_text() const {
  constexpr int64_t kRepeatedEffectsMax = 3;
  std::string all;
  for (auto effect = effects.begin(); effect != effects.end(); ++effect) {
    const auto times = std::ranges::count(effects, effect->text, &Effect::text);
    if (times > kRepeatedEffectsMax &&
        std::ranges::find(effects, effect->text, &Effect::text) != effect)
      continue;
    all.append(all.empty() ? "" : "; ").append(effect->text);
    if (times > kRepeatedEffectsMax) all += fmt::format(" ({} times)", times);
  }
  return effects.empty() ? "no effect" : all;
}

std::string TraceLine::text() const {
  switch (kind) {
    case kStep:
      return effects.empty() && mark != Mark::kNone ? words : words + " -> " + effects_text();
    case kLog: return "| " + words;
    case kCommit: return fmt::format("commits {}: {}", entry_text(), words);
    case kOmission: return fmt::format("... {} lines in between", count);
    default: break;
  }
  return (kind == kFaultEnd ? "ends: " : "") + (fault_id ? fault_label() + " " : "") + words;
}

std::string TraceLine::repeats_text() const {
  if (repeat_count == 0) return {};
  return fmt::format(" (+{} like it until {} ms)", repeat_count,
                     repeats_until.time_since_epoch() / ms(1));
}

std::string_view TraceLine::mark_text() const {
  switch (mark) {
    case Mark::kNone: break;
    case Mark::kContradicted: return "contradicted later";
    case Mark::kViolation: return "violation";
    case Mark::kWrongAnswer: return "wrong answer";
  }
  return {};
}

std::string TraceLine::fault_label() const { return fmt::format("fault {}:", fault_id.value()); }

std::string to_string(const TraceLine& line) {
  return fmt::format("{:>10} ms  {:<9} {}", ms_text(line.at.time_since_epoch().count()),
                     to_string(line.who), line.text());
}

std::string ms_text(int64_t ns) {
  return fmt::format("{}.{:03}", ns / 1'000'000, ns / 1000 % 1000);
}

}  // namespace tally::sim
