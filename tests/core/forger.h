// Forger creates Raft messages as an attacker would. Each number in such a message is either the
// correct one, slightly wrong, or extremely large. Tests and the fuzzer send these messages to
// nodes and check that the nodes cope with them.
#pragma once

#include <cstdint>
#include <string_view>

#include "core/raft/raft.h"

namespace tally {

class Forger {
 public:
  // `bytes` is the source of randomness: each random choice consumes one byte. When no bytes are
  // left, every choice is 0.
  explicit Forger(std::string_view bytes) : bytes_(bytes) {}

  bool is_done() const { return bytes_.empty(); }
  // Returns a random number from 0 to `count` - 1. The randomness comes from the constructor's
  // `bytes`: each call consumes one byte.
  uint64_t choose(uint64_t count);
  // Creates a random Raft message, of a random type, for the node `receiver`. To make the message
  // look plausible, the function uses that node's state and `now`, the current time on its clock.
  Message message(const Raft& receiver, Time now);

 private:
  // Chooses a value for a field of a forged message. The argument is the field's correct value. The
  // result is this value, a number near it, or an extreme number such as 0.
  uint64_t number_near(uint64_t correct);
  template <class Kind>
  Kind near(Kind correct) {
    return Kind(number_near(correct.value()));
  }
  Time time_near(Time correct);
  EntryMark mark(const Raft& receiver);
  VoteRequest vote_request(const Raft& receiver);
  AppendRequest append_request(const Raft& receiver);
  AppendReply append_reply(const Raft& receiver, Time now);
  SnapshotId snapshot_id(const Raft& receiver);

  std::string_view bytes_;
};

}  // namespace tally
