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

Duration longest_wait(const std::vector<ClientWait>& waits, bool of_reads) {
  enum Change : uint8_t { kBegins, kIsServed, kFails };
  std::vector<std::pair<VirtualTime, Change>> changes;
  for (const ClientWait& wait : waits) {
    if (wait.is_read != of_reads) continue;
    const bool is_served =
        wait.status == Operation::Status::kOk || wait.status == Operation::Status::kRejected;
    changes.emplace_back(wait.begin, kBegins);
    changes.emplace_back(std::max(wait.begin, wait.end), is_served ? kIsServed : kFails);
  }
  std::ranges::sort(changes);
  int64_t waiting_count = 0;
  VirtualTime previous{};
  Duration unserved{0};
  Duration longest{0};
  for (const auto& [at, change] : changes) {
    if (waiting_count > 0) unserved += at - previous;
    previous = at;
    longest = std::max(longest, unserved);
    if (change == kIsServed) unserved = Duration(0);
    waiting_count += change == kBegins ? 1 : -1;
    CHECK(waiting_count >= 0, "a request ends before it begins");
  }
  return longest;
}

}  // namespace

std::vector<Story::Request> requests_in(const History& history) {
  std::vector<Story::Request> requests;
  requests.reserve(history.size());
  for (const Operation& operation : history) requests.push_back(as_request(operation));
  return requests;
}

// A leader that commits nothing may still answer reads.
Duration longest_time_without_service(const std::vector<ClientWait>& waits) {
  return std::max(longest_wait(waits, /*of_reads=*/false), longest_wait(waits, /*of_reads=*/true));
}

Duration longest_time_without_service(const std::vector<Story::Request>& requests,
                                      VirtualTime end) {
  std::vector<ClientWait> waits;
  for (const Story::Request& request : requests) {
    waits.push_back({.is_read = request.is_read,
                     .status = request.status,
                     .begin = VirtualTime(Duration(request.begin_ns)),
                     .end = request.end_ns ? VirtualTime(Duration(*request.end_ns)) : end});
  }
  return longest_time_without_service(waits);
}

}  // namespace tally::sim
