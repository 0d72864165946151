#include "net/server/batching.h"

#include <algorithm>
#include <utility>

namespace tally {
namespace {

// The leader waits at most this long for more requests, in order to write them to disk in one
// batch. Most waits end much earlier. A limit of half a millisecond proved too short on busy
// processors.
constexpr Duration kGatherMax = std::chrono::milliseconds(2);
// If the leader has just answered more than this many clients, it does not wait to batch their next
// requests. Waiting for all of them would take too long.
constexpr size_t kAnsweredMax = 24;
// After committing, say, 5 requests, the leader waits briefly for 5 new ones, to write them to disk
// together. If fewer arrive, that is a miss. After 8 misses in a row, the leader concludes that
// waiting does not pay off, and tries it only occasionally (see kSkippedMax).
constexpr uint64_t kMissedMax = 8;
// If waiting for a larger batch has repeatedly been useless, the leader mostly stops doing so. It
// still waits at one in every kSkippedMax opportunities, to find out whether waiting helps again.
constexpr uint64_t kSkippedMax = 64;

}  // namespace

void Batching::on_turn(const Turn& turn) {
  const bool grew = std::exchange(last_, turn.last) != turn.last;
  const uint64_t applied_count =
      turn.applied_count - std::exchange(applied_count_, turn.applied_count);
  if (!turn.leads) {
    deaf_until_ = Time::min();
    batch_began_ = kNever;
    if (keeps()) keeps_until_ = Time::min();
    return;
  }
  if (turn.committed < turn.last) {
    if (batch_began_ == kNever) batch_began_ = turn.began;
    if (turn.heard && grew) deaf_until_ = turn.ended + kGatherMax;
    return;
  }
  deaf_until_ = Time::min();
  const Time batch_began = std::exchange(batch_began_, kNever);
  // Waiting for more requests pays off when several clients have just been answered and are about
  // to send again. So wait only if a batch with two or more commands has just been committed. With
  // one command, there is probably only one client, and waiting would just slow it down.
  if (batch_began == kNever || applied_count < 2) return;
  if (turn.answered_count == 0 || turn.answered_count > kAnsweredMax || !take_chance()) return;
  wanted_ = applied_count;
  keeps_until_ = turn.ended + std::min(turn.began - batch_began, kGatherMax);
}

bool Batching::take_chance() {
  if (missed_count_ < kMissedMax) return true;
  // After a commit, the leader normally waits briefly for more requests, to write them to disk
  // together. Lately, too few have arrived each time. So skip the wait, except for an occasional
  // try to see whether that has changed.
  if (++skipped_count_ < kSkippedMax) return false;
  skipped_count_ = 0;
  return true;
}

void Batching::release(uint64_t kept) {
  missed_count_ = kept >= wanted_ ? 0 : missed_count_ + 1;
  wanted_ = 0;
  keeps_until_ = kNever;
}

}  // namespace tally
