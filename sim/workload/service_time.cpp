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

void add_outages(const std::vector<ClientWait>& waits, bool of_reads, std::vector<Outage>& all) {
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
  Outage open{.begin = {}, .end = {}, .is_of_reads = of_reads, .has_ended = false};
  for (const auto& [at, change] : changes) {
    if (waiting_count > 0) open.length += at - open.end;
    if (open.length == Duration(0)) open.begin = at;
    open.end = at;
    if (change == kIsServed && open.length > Duration(0)) {
      all.emplace_back(open).has_ended = true;
      open.begin = at;
      open.length = Duration(0);
    }
    waiting_count += change == kBegins ? 1 : -1;
    CHECK(waiting_count >= 0, "a request ends before it begins");
  }
  if (open.length > Duration(0)) all.push_back(open);
}

}  // namespace

std::vector<Story::Request> requests_in(const History& history) {
  std::vector<Story::Request> requests;
  requests.reserve(history.size());
  for (const Operation& operation : history) requests.push_back(as_request(operation));
  return requests;
}

std::vector<Outage> longest_outages(const std::vector<ClientWait>& waits) {
  constexpr size_t kCountMax = 3;
  std::vector<Outage> all;
  // A leader that commits nothing may still answer reads.
  for (const bool of_reads : {false, true}) add_outages(waits, of_reads, all);
  std::vector<Outage> longest;
  while (!all.empty() && longest.size() < kCountMax) {
    const Outage next = longest.emplace_back(*std::ranges::max_element(all, {}, &Outage::length));
    std::erase_if(all,
                  [&](const Outage& one) { return one.begin < next.end && one.end > next.begin; });
  }
  return longest;
}

std::vector<Outage> longest_outages(const std::vector<Story::Request>& requests, VirtualTime end) {
  std::vector<ClientWait> waits;
  for (const Story::Request& request : requests) {
    waits.push_back({.is_read = request.is_read,
                     .status = request.status,
                     .begin = VirtualTime(Duration(request.begin_ns)),
                     .end = request.end_ns ? VirtualTime(Duration(*request.end_ns)) : end});
  }
  return longest_outages(waits);
}

}  // namespace tally::sim
