#include "tests/core/forger.h"

#include <algorithm>
#include <string>

namespace tally {

uint64_t Forger::choose(uint64_t count) {
  if (bytes_.empty()) return 0;
  const auto byte = static_cast<uint8_t>(bytes_.front());
  bytes_.remove_prefix(1);
  return byte % count;
}

uint64_t Forger::number_near(uint64_t correct) {
  switch (choose(12)) {
    case 5: return correct + 1;
    case 6: return correct - 1;
    case 7: return 0;
    case 8: return UINT64_MAX;
    case 9: return UINT64_MAX - 1;
    case 10: return correct + (uint64_t{1} << choose(64));
    case 11: return choose(16);
    default: return correct;
  }
}

Time Forger::time_near(Time correct) {
  switch (choose(8)) {
    case 4: return Time::max();
    case 5: return Time::min();
    case 6: return correct + Duration(1);
    case 7: return correct - Duration(static_cast<int64_t>(choose(256)) * 10'000'000);
    default: return correct;
  }
}

// A forged message needs a log index and a term. Copy them from one of the receiver's last entries,
// so that they look real. Sometimes change them, to test wrong values too.
EntryMark Forger::mark(const Raft& receiver) {
  const Log& log = receiver.log();
  const uint64_t back = std::min(choose(4), log.last_index() - log.base_index());
  const EntryMark correct = log.mark_at(log.last_index() - back);
  const LogIndex index = near(correct.index);
  const Term term = near(correct.term);
  return {index, term, near(correct.log_time)};
}

VoteRequest Forger::vote_request(const Raft& receiver) {
  VoteRequest request;
  request.term = near(receiver.term() + 1);
  request.pre_vote = choose(2) == 1;
  const EntryMark last = mark(receiver);
  request.last_log_index = last.index;
  request.last_log_term = last.term;
  request.transfer = choose(2) == 1;
  return request;
}

AppendRequest Forger::append_request(const Raft& receiver) {
  AppendRequest request;
  request.term = near(receiver.term());
  const EntryMark prev = mark(receiver);
  request.prev_log_index = prev.index;
  request.prev_log_term = prev.term;
  request.commit_index = near(receiver.commit_index());
  request.round = number_near(0);
  request.sent_at = time_near(Time());
  request.repair = number_near(0);
  request.repair_index = near(receiver.log().last_index());
  // Give the entries consecutive indexes, starting right after prev_log_index. The decoder rejects
  // a message with a gap, so Raft would never see such a message.
  const uint64_t count = std::min(choose(4), UINT64_MAX - prev.index.value());
  for (uint64_t i = 1; i <= count; ++i) {
    Entry entry;
    entry.index = prev.index + i;
    entry.term = near(request.term);
    entry.log_time = near(prev.log_time);
    entry.type = choose(2) == 0 ? EntryType::kNoop : EntryType::kCommand;
    if (entry.type == EntryType::kCommand) entry.data = Bytes(std::string(choose(9), 'x'));
    request.entries.push_back(std::move(entry));
  }
  request.lease = Duration(static_cast<int64_t>(number_near(0)));
  return request;
}

AppendReply Forger::append_reply(const Raft& receiver, Time now) {
  const LogIndex last = receiver.log().last_index();
  AppendReply reply;
  reply.term = near(receiver.term());
  reply.success = choose(2) == 1;
  reply.match_index = near(last);
  reply.conflict_index = near(last);
  reply.conflict_term = near(receiver.log().last_term());
  reply.prev_log_index = near(last);
  reply.round = number_near(choose(4));
  reply.sent_at = time_near(now);
  reply.full = choose(4) == 3;
  reply.repair = choose(4) == 3 ? number_near(7) : 0;
  reply.priority = choose(4) == 3 ? number_near(7) : 1;
  return reply;
}

SnapshotId Forger::snapshot_id(const Raft& receiver) {
  SnapshotId id;
  id.last = mark(receiver);
  if (id.last.index == LogIndex(0)) id.last.index = LogIndex(1);  // the codec rejects index 0
  id.piece_count = std::max<uint64_t>(1, number_near(1));
  id.hash = number_near(0);
  return id;
}

Message Forger::message(const Raft& receiver, Time now) {
  switch (choose(8)) {
    case 0: return vote_request(receiver);
    case 1: {
      VoteReply reply;
      reply.term = near(receiver.term());
      reply.pre_vote = choose(2) == 1;
      reply.granted = choose(2) == 1;
      return reply;
    }
    case 2:
    case 3: return append_request(receiver);
    case 4: return append_reply(receiver, now);
    case 5: {
      SnapshotRequest request;
      request.term = near(receiver.term());
      request.id = snapshot_id(receiver);
      request.piece = number_near(0) % request.id.piece_count;
      request.round = number_near(0);
      request.sent_at = time_near(Time());
      return request;
    }
    case 6: {
      SnapshotReply reply;
      reply.term = near(receiver.term());
      reply.id = snapshot_id(receiver);
      reply.next_piece = number_near(0);
      reply.round = number_near(0);
      reply.sent_at = time_near(now);
      return reply;
    }
    default: return TimeoutNow{near(receiver.term())};
  }
}

}  // namespace tally
