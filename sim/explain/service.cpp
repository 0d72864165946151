#include "sim/explain/service.h"

#include <fmt/format.h>

#include <algorithm>
#include <string_view>
#include <utility>

#include "core/check.h"
#include "core/text.h"
#include "sim/explain/layout.h"
#include "sim/plan/plan.h"

namespace tally::sim {
namespace {

using Status = Operation::Status;

Story::Request as_request(const Operation& operation) {
  const bool is_read = operation.kind == Operation::Kind::kGet;
  std::string answer = operation.has_value ? std::to_string(operation.value) : "ok";
  if (operation.status == Status::kRejected) {
    answer = operation.reject_reason == Operation::RejectReason::kBounds ? "out of bounds"
                                                                         : "too large for 64 bits";
  }
  return {.lane = operation.client,
          .is_read = is_read,
          .status = operation.status,
          .begin_ns = operation.invoke_ns,
          .end_ns = operation.return_ns,
          .text = is_read ? "get " + operation.counter
                          : fmt::format("{} {:+}", operation.counter, operation.delta),
          .answer = std::move(answer)};
}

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

std::string span_text(Duration span) {
  const int64_t span_ms = (span + us(500)) / ms(1);
  if (span_ms < 1000) return fmt::format("{} ms", span_ms);
  const int64_t tenths = (span_ms + 50) / 100;
  return fmt::format("{}.{} s", tenths / 10, tenths % 10);
}

}  // namespace

std::vector<Story::Request> requests_of(const RunResult& result, const Chronicle& chronicle) {
  if (result.history.empty()) return chronicle.requests;
  std::vector<Story::Request> requests;
  requests.reserve(result.history.size());
  for (const Operation& operation : result.history) requests.push_back(as_request(operation));
  return requests;
}

Duration longest_time_without_service(const std::vector<Story::Request>& requests,
                                      VirtualTime end) {
  enum Change : uint8_t { kBegins, kIsServed, kFails };
  std::vector<std::pair<int64_t, Change>> changes;
  const int64_t end_ns = end.time_since_epoch().count();
  for (const Story::Request& request : requests) {
    const bool is_served = request.status == Status::kOk || request.status == Status::kRejected;
    changes.emplace_back(request.begin_ns, kBegins);
    changes.emplace_back(std::max(request.begin_ns, request.end_ns.value_or(end_ns)),
                         is_served ? kIsServed : kFails);
  }
  std::ranges::sort(changes);
  int64_t waiting_count = 0;
  int64_t previous_ns = 0;
  int64_t unserved_ns = 0;
  int64_t longest_ns = 0;
  for (const auto& [at_ns, change] : changes) {
    if (waiting_count > 0) unserved_ns += at_ns - previous_ns;
    previous_ns = at_ns;
    longest_ns = std::max(longest_ns, unserved_ns);
    if (change == kIsServed) unserved_ns = 0;
    waiting_count += change == kBegins ? 1 : -1;
    CHECK(waiting_count >= 0, "a request ends before it begins");
  }
  return Duration(longest_ns);
}

std::string service_text(const RunSpec& spec, const RunResult& result, const Chronicle& chronicle) {
  if (result.ops.total() == 0) return {};
  std::string text = outcomes_text(result.ops);
  // The model of a cluster file may promise less, or admit anomalies.
  if (result.is_ok() && spec.subject.source.empty() && !result.history.empty())
    text += result.ops.ok == result.ops.total() ? ", linearizable" : "; linearizable";
  std::string rest = values_text(result);
  if (const auto requests = requests_of(result, chronicle); !requests.empty()) {
    const Duration longest = longest_time_without_service(requests, VirtualTime(result.sim_time));
    add_to_list(rest, "; ", "longest time without service " + span_text(longest));
  }
  constexpr std::string_view kLabel = "clients: ";
  if (!rest.empty() && kLabel.size() + text.size() + 2 + rest.size() > kColumnCountMax)
    return wrapped(kLabel, text) + wrapped(std::string(kLabel.size(), ' '), rest);
  add_to_list(text, "; ", rest);
  return wrapped(kLabel, text);
}

}  // namespace tally::sim
