#include "sim/programs/process/sockets/loopback.h"

#include "core/check.h"
#include "sim/programs/process/sockets/socket_layer.h"

namespace tally::sim::os {

void Loopback::slow_down(int64_t length_ns_max, uint64_t choice) {
  length_ns_max_ = length_ns_max;
  choice_ = choice;
}

// Half of the parcels are not delayed. For the others, each scale of time down to a thousandth of
// the longest delay is equally likely.
int64_t Loopback::delay_ns() const {
  constexpr uint64_t kScaleCount = 11;
  const uint64_t bits = draw(choice_, kernel_.options.number, count_);
  return bits % 2 == 0 ? 0 : length_ns_max_ >> scale(bits, kScaleCount);
}

void Loopback::send(const std::shared_ptr<Queue>& to, std::optional<Parcel> parcel) {
  ++count_;
  int64_t at_ns = kernel_.now_ns() + delay_ns();
  if (!to->late.empty()) at_ns = std::max(at_ns, to->late.back().first);
  const bool is_late = at_ns > kernel_.now_ns();
  if (parcel) {
    parcel->is_late = is_late;
    to->late_bytes += parcel->bytes.size();
  }
  to->late.emplace_back(at_ns, std::move(parcel));
  if (!is_late) return deliver_all(*to);
  arrivals_.emplace(at_ns, to);
}

void Loopback::deliver(Queue& queue, int64_t until_ns) const {
  while (!queue.late.empty() && queue.late.front().first <= until_ns) {
    std::optional<Parcel> parcel = std::move(queue.late.front().second);
    queue.late.pop_front();
    if (!parcel) {
      ++queue.reader_edges;
      continue;
    }
    CHECK(queue.late_bytes >= parcel->bytes.size());
    queue.late_bytes -= parcel->bytes.size();
    parcel->wall_ns = kernel_.wall_ns();
    queue.push(std::move(*parcel));
  }
}

void Loopback::deliver_all(Queue& queue) const { deliver(queue, kForeverNs); }

void Loopback::deliver_due() {
  for (; next_arrival_ns() <= kernel_.now_ns(); arrivals_.erase(arrivals_.begin())) {
    if (const auto queue = arrivals_.begin()->second.lock()) deliver(*queue, kernel_.now_ns());
  }
}

int64_t Loopback::next_arrival_ns() const {
  return arrivals_.empty() ? kForeverNs : arrivals_.begin()->first;
}

}  // namespace tally::sim::os
