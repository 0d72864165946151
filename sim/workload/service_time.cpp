#include "sim/workload/service_time.h"

#include <fmt/format.h>

#include <algorithm>
#include <string>
#include <utility>

#include "core/check.h"

namespace tally::sim {
namespace {

Story::Request as_request(const Operation& operation) {
  const bool is_read = operation.kind == Operation::Kind::kGet;
  std::string answer = operation.has_value ? std::to_string(operation.value) : "ok";
  if (operation.status == Operation::Status::kRejected) {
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

Duration longest_wait(const std::vector<Story::Request>& requests, bool of_reads, VirtualTime end) {
  enum Change : uint8_t { kBegins, kIsServed, kFails };
  std::vector<std::pair<int64_t, Change>> changes;
  const int64_t end_ns = end.time_since_epoch().count();
  for (const Story::Request& request : requests) {
    if (request.is_read != of_reads) continue;
    const bool is_served =
        request.status == Operation::Status::kOk || request.status == Operation::Status::kRejected;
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

}  // namespace

std::vector<Story::Request> requests_in(const History& history) {
  std::vector<Story::Request> requests;
  requests.reserve(history.size());
  for (const Operation& operation : history) requests.push_back(as_request(operation));
  return requests;
}

// A leader that commits nothing may still answer reads.
Duration longest_time_without_service(const std::vector<Story::Request>& requests,
                                      VirtualTime end) {
  return std::max(longest_wait(requests, /*of_reads=*/false, end),
                  longest_wait(requests, /*of_reads=*/true, end));
}

}  // namespace tally::sim
