#include "sim/explain/service.h"

#include <fmt/format.h>

#include <string_view>
#include <utility>

#include "core/text.h"
#include "sim/explain/layout.h"
#include "sim/plan/plan.h"
#include "sim/workload/service_time.h"

namespace tally::sim {
namespace {

std::string outcomes_text(const OperationCounts& counts) {
  if (counts.ok == counts.total()) return counted(counts.ok, "operation") + " ok";
  std::string text =
      fmt::format("{}: {} ok", counted(counts.total(), "operation"), with_commas(counts.ok));
  for (const auto& [count, words] : {std::pair(counts.unknown, "unknown"),
                                     {counts.rejected, "refused"},
                                     {counts.failed, "not applied"}}) {
    if (count > 0) text += fmt::format(", {} {}", with_commas(count), words);
  }
  return text;
}

std::string values_text(const RunResult& result) {
  constexpr size_t kShownMax = 3;
  std::string text;
  size_t count = 0;
  for (const auto& [name, value] : result.values) {
    if (name != kProbeCounter && ++count <= kShownMax)
      add_to_list(text, ", ", fmt::format("{} = {}", name, value));
  }
  return count > kShownMax ? fmt::format("{} and {} more", text, count - kShownMax) : text;
}

}  // namespace

std::string span_text(Duration span) {
  const int64_t span_ms = (span + us(500)) / ms(1);
  if (span_ms < 1000) return fmt::format("{} ms", span_ms);
  const int64_t tenths = (span_ms + 50) / 100;
  return fmt::format("{}.{} s", tenths / 10, tenths % 10);
}

std::vector<Story::Request> requests_of(const RunResult& result, const Chronicle& chronicle) {
  return result.history.empty() ? chronicle.requests : requests_in(result.history);
}

std::vector<Outage> outages_of(const RunResult& result, const Chronicle& chronicle) {
  if (!chronicle.outages.empty()) return chronicle.outages;
  return longest_outages(requests_of(result, chronicle), VirtualTime(result.sim_time));
}

std::string service_text(const RunSpec& spec, const RunResult& result, const Chronicle& chronicle) {
  if (result.ops.total() == 0) return {};
  std::string text = outcomes_text(result.ops);
  // The model of a cluster file may promise less, or admit anomalies.
  if (result.is_ok() && spec.subject.source.empty() && !result.history.empty())
    text += result.ops.ok == result.ops.total() ? ", linearizable" : "; linearizable";
  std::string rest = values_text(result);
  if (const std::vector<Outage> outages = outages_of(result, chronicle); !outages.empty())
    add_to_list(rest, "; ", "longest time without service " + span_text(outages.front().length));
  constexpr std::string_view kLabel = "clients: ";
  if (!rest.empty() && kLabel.size() + text.size() + 2 + rest.size() > kColumnCountMax)
    return wrapped(kLabel, text) + wrapped(std::string(kLabel.size(), ' '), rest);
  add_to_list(text, "; ", rest);
  return wrapped(kLabel, text);
}

}  // namespace tally::sim
