// ReadBarrier holds back the reads of Redis clients until this node is known to be up to date.
//
// Every node answers reads from its own memory. To make them linearizable, it asks the leader for a
// read index (ReadIndexRequest), and waits until it has applied the log up to this index. Only one
// question is under way at a time, and it serves all reads that had arrived when it was asked.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <string_view>
#include <vector>

#include "net/redis/connections.h"
#include "net/redis/parts.h"

namespace tally {

// What the reads in the first `covered_bytes` bytes of a connection's input may do.
struct ReadPass {
  size_t covered_bytes = 0;
  std::string_view error = {};  // not empty: they get this error, and not their values
  // True: this node's disk is full, or it is outvoted. The reads go to the leader, and `error` is
  // only for those that cannot.
  bool asks_leader = false;
};

class ReadBarrier {
 public:
  struct Released {
    RedisConnection& connection;
    ReadPass pass;
  };

  // The questions are sent from `endpoint`.
  ReadBarrier(RedisParts& parts, RedisConnections& connections, Endpoint endpoint)
      : parts_(parts), connections_(connections), endpoint_(endpoint) {}

  // Holds back a connection whose next command is a read. It has `input_bytes` bytes of commands.
  // The read fails after `wait_max`, if that is less than the timeout of requests.
  void hold(RedisConnection& connection, size_t input_bytes, Duration wait_max);
  // Holds a released connection once more after a short delay, at most until its old deadline.
  void hold_again(RedisConnection& connection, size_t input_bytes, Duration wait_max);
  // Handles timeouts, and asks for a read index if one is needed.
  void submit();
  void on_response(const ClientResponse& response);
  // Returns the next connection whose reads can be answered or have failed, if there is one.
  std::optional<Released> release();
  Time deadline() const;

 private:
  struct Failed {
    uint32_t index;
    std::string_view error;
  };
  bool is_up_to_date() const;
  bool is_out_of_reach() const;
  void ask_again(Time at);
  void fail_overdue();

  RedisParts& parts_;
  RedisConnections& connections_;
  const Endpoint endpoint_;
  // Each held connection is in one of these lists.
  std::vector<uint32_t> next_;    // these wait for the next question
  std::deque<uint32_t> covered_;  // these are served by the current question
  std::deque<Failed> failed_;
  uint64_t request_id_ = 0;             // of the last question
  Time answer_due_at_ = kNever;         // when to ask again; kNever: no question is under way
  std::optional<LogIndex> read_index_;  // the answer, until all of `covered_` are released
  Time ask_at_;                         // after a refusal: when the next question may be asked
  Time check_at_ = kNever;              // when to look for reads that have waited too long
};

}  // namespace tally
