#include "net/server/batching.h"

#include <algorithm>
#include <utility>

namespace tally {
namespace {

// The leader waits at most this long for more requests, in order to write them to disk in one
// batch. Most waits end much earlier. A limit of half a millisecond proved too short on busy
// processors.
constexpr Duration kGatherMax = std::chrono::milliseconds(2);
// The largest number of client connections that the leader waits for. After answering clients, it
// waits briefly for their next requests, in order to write them to disk together. If it has
// answered on more connections than this, the wait would take too long, so the leader skips it.
constexpr size_t kAnsweredMax = 24;
// After a commit, the leader waits briefly for more requests, to write them to disk together. A
// wait is useless if fewer requests arrive than were just committed. After this many useless waits
// in a row, the leader waits only occasionally (see kSkippedMax).
constexpr uint64_t kMissedMax = 8;
// After a commit, the leader normally waits briefly for more requests. If that has repeatedly been
// useless, the leader skips the waits, except for one in every kSkippedMax. That one shows whether
// waiting helps again.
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
  // If the batch that has just been committed had only one command, there is probably just one
  // active client. Waiting to collect a larger batch would only delay that client's next request.
  if (batch_began == kNever || applied_count < 2) return;
  if (turn.answered_count == 0 || turn.answered_count > kAnsweredMax || !take_chance()) return;
  wanted_ = applied_count;
  keeps_until_ = turn.ended + std::min(turn.began - batch_began, kGatherMax);
}

bool Batching::take_chance() {
  if (missed_count_ < kMissedMax) return true;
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
