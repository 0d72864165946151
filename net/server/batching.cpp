#include "net/server/batching.h"

#include <algorithm>
#include <utility>

namespace tally {
namespace {

// A wait fails if too few requests arrive. After this many failed waits in a row, the leader skips
// most waits (see kSkippedWaitsMax).
constexpr uint64_t kFailedWaitsMax = 8;
// The leader stops waiting for larger batches if that does not help. But it tries again on every
// 64th batch, because the load may have changed.
constexpr uint64_t kSkippedWaitsMax = 64;

}  // namespace

void Batching::on_turn(const Turn& turn) {
  const bool grew = std::exchange(last_, turn.last) != turn.last;
  const uint64_t applied_count =
      turn.applied_count - std::exchange(applied_count_, turn.applied_count);
  if (!turn.leads) {
    clients_paused_until_ = Time::min();
    batch_began_ = kNever;
    if (is_holding()) hold_until_ = Time::min();
    return;
  }
  if (turn.committed < turn.last) {
    if (batch_began_ == kNever) batch_began_ = turn.began;
    if (turn.polled_clients && grew)
      clients_paused_until_ = turn.ended + thresholds_.batch_wait_max;
    return;
  }
  clients_paused_until_ = Time::min();
  const Time batch_began = std::exchange(batch_began_, kNever);
  // Wait for more requests only right after a commit. That is when clients get their answers, and
  // are about to send their next requests.
  const bool just_committed = batch_began != kNever;
  if (!just_committed) return;
  // A batch with only one command suggests that there is only one client. Waiting for more requests
  // would just slow that client down.
  if (applied_count < 2) return;
  if (turn.answered_count == 0 || turn.answered_count > thresholds_.answered_clients_max ||
      !should_wait()) {
    return;
  }
  // If we have just committed 10 requests, the clients will probably send 10 new ones. Wait for
  // them, and write them to disk together.
  wanted_request_count_ = applied_count;
  hold_until_ = turn.ended + std::min(turn.began - batch_began, thresholds_.batch_wait_max);
}

bool Batching::should_wait() {
  if (failed_wait_count_ < kFailedWaitsMax) return true;
  // Waiting for more requests before a disk write has not paid off lately. Skip most waits, but
  // allow one now and then in case the load has changed.
  if (++skipped_wait_count_ < kSkippedWaitsMax) return false;
  skipped_wait_count_ = 0;
  return true;
}

void Batching::release(uint64_t held_count) {
  failed_wait_count_ = held_count >= wanted_request_count_ ? 0 : failed_wait_count_ + 1;
  wanted_request_count_ = 0;
  hold_until_ = kNever;
}

}  // namespace tally
