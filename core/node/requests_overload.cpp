// What Requests does with more writes than the group can commit in time.
#include <algorithm>
#include <chrono>
#include <utility>

#include "core/check.h"
#include "core/node/requests.h"

namespace tally {
namespace {

bool awaits_first_commit(const Raft& raft) {
  return raft.is_leader() && raft.log().term_at(raft.commit_index()) != raft.term();
}

}  // namespace

// A write waits for room in the log for at most this long. That leaves its client the time to try
// again, and still to learn the outcome.
Duration Requests::queue_time_max() const { return node_.config.request_timeout / 6; }

// Returns true if `request` repeats a command that is under way, and will get the same answer.
bool Requests::try_join_original(Endpoint client, const ClientRequest& request) {
  // Clients repeat only what takes long, so a fast group need not keep track of its commands.
  const Time old_deadline =
      node_.now - node_.config.raft.heartbeat_interval + node_.config.request_timeout;
  for (; tracked_count_ < writes_.size(); ++tracked_count_) {
    const WaitingWrite& write = writes_[tracked_count_];
    if (write.index == LogIndex(0) || write.deadline > old_deadline) break;
    if (write.print) repeats_.begin(*write.print);
  }
  if (repeats_.empty()) return false;
  const std::optional<CommandPrint> print = print_of(request);
  return print && repeats_.try_join(*print, {client, request.request_id,
                                             node_.now + node_.config.request_timeout});
}

std::vector<Repeats::Copy> Requests::take_copies(const std::optional<CommandPrint>& print) {
  return print && !repeats_.empty() ? repeats_.finish(*print) : std::vector<Repeats::Copy>();
}

void Requests::add_or_queue_write(Endpoint client, ClientRequest&& request,
                                  uint64_t added_record_count) {
  pending_record_count_ += added_record_count;
  if (queue_.empty() && window_.has_room(node_.now)) {
    return add_write(client, request, added_record_count);
  }
  if (const std::optional<CommandPrint> print = print_of(request)) repeats_.begin(*print);
  queue_.push({client, std::move(request), added_record_count, node_.now});
}

void Requests::admit_queued() {
  if (queue_.empty()) return;
  CHECK(node_.raft->is_leader());
  if (lacks_disk_room() || node_.raft->is_quorum_disk_full()) {
    return refuse_queued(kNever, Reason::kDiskFull);
  }
  while (!queue_.empty() && window_.has_room(node_.now)) {
    const WriteQueue::Write write = queue_.take_next();
    add_write(write.client, write.request, write.added_record_count);
  }
}

// Refuses the queued writes that have arrived by the time `until`.
void Requests::refuse_queued(Time until, Reason reason) {
  if (queue_.empty() || queue_.oldest_arrived_at() > until) return;
  order_.on_refused();
  const size_t count_before = queue_.size();
  std::string error;
  if (reason == Reason::kBusy) {
    error = awaits_first_commit(*node_.raft)
                ? "the new leader is still waiting for its first commit"
            : node_.raft->is_commit_overdue()
                ? "the leader has committed nothing for an election timeout"
                : fmt::format(
                      "the group gets more writes than it can commit; its last commit took {} ms",
                      window_.commit_time() / std::chrono::milliseconds(1));
  }
  while (!queue_.empty() && queue_.oldest_arrived_at() <= until) {
    for (const WriteQueue::Write& write : queue_.take_oldest()) {
      pending_record_count_ -= write.added_record_count;
      answer_failure(write.client, write.request.request_id, Outcome::kNotApplied, reason, error);
      for (const Repeats::Copy& copy : take_copies(print_of(write.request))) {
        answer_failure(copy.client, copy.request_id, Outcome::kNotApplied, reason, error);
      }
    }
  }
  if (reason != Reason::kBusy) return;
  node_.note(NoteKind::request_refused_busy, kNoNode, count_before);
  shed_count_ += count_before - queue_.size();
  shed_at_ = node_.now;
}

Requests::Load Requests::load() const {
  const Duration waited = queue_.empty() ? Duration(0) : node_.now - queue_.oldest_arrived_at();
  const bool holds_back = waited >= node_.config.raft.heartbeat_interval ||
                          shed_at_ > node_.now - node_.config.request_timeout;
  // While nothing is committed, writes wait whatever their number.
  const bool commits = !awaits_first_commit(*node_.raft) && !node_.raft->is_commit_overdue();
  return {.commit_time = window_.commit_time(),
          .queue_time = waited,
          .queued_count = queue_.size(),
          .shed_count = shed_count_,
          .is_overloaded = holds_back && commits};
}

}  // namespace tally
