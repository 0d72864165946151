// A wrongly confirmed read rarely returns a stale value, because that also takes a new leader at
// just the right moment. So this oracle judges the cause. A node may answer a linearizable read
// only if, after the read arrived,
// - it sent messages as the leader, and a quorum has answered them (thesis §6.4), or
// - it asked its leader for a read index, and the leader has answered that question.
// The same holds for the leader's answer to such a question, in whose quorum the asking node
// counts.
//
// The oracle looks only at messages. Reads under a lease are left to sim/tally/lemmas.
#pragma once

#include <cstdint>
#include <map>
#include <utility>
#include <vector>

#include "core/types.h"
#include "core/wire/message.h"

namespace tally::sim {

class RaftOracles;
class TallyHost;

class ReadOracle {
 public:
  explicit ReadOracle(size_t node_count) : nodes_(node_count) {}

  void on_start(const TallyHost& host);
  void on_receive(const TallyHost& host, const Envelope& envelope);
  void on_send(const TallyHost& host, const Envelope& envelope, RaftOracles& oracles);
  void after_step(const TallyHost& host);

 private:
  // All times are those of the node's own clock.
  struct Read {
    Time arrived_at;
    // The term that a follower has named in its question, and 0 for a client's read.
    Term vouched_term;
  };
  struct ObservedNode {
    // The first arrival of each read, by its sender and its request id.
    std::map<std::pair<Endpoint, uint64_t>, Read> reads;
    // When the node last sent each of its questions for a read index, by request id.
    std::map<uint64_t, Time> questions;
    // For each other node: when this node, as a leader, sent the newest message that it answered.
    std::vector<Time> answered;
    // The entry with the members for which `confirmed_until` was last computed.
    LogIndex members_index;
    // All reads that arrived until this time are confirmed.
    Time confirmed_until = Time::min();
  };

  static Time quorum_time(const TallyHost& host, const ObservedNode& observed, NodeId voucher);
  static void remember_confirmed(const TallyHost& host, ObservedNode& observed);

  std::vector<ObservedNode> nodes_;
};

}  // namespace tally::sim
