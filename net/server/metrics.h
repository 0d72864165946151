// Metrics: counts events on a node, and measures how long increments take until they are durable,
// committed, applied and answered.
//
// The class does not use locks, so only the thread that runs the event loop may use it.
#pragma once

#include <array>
#include <cstdint>
#include <deque>
#include <string>
#include <vector>

#include "core/node/node.h"
#include "core/note.h"
#include "core/wire/message.h"
#include "net/redis/redis_server.h"
#include "net/tcp/net.pb.h"
#include "net/tcp/port.h"

namespace prometheus {
struct MetricFamily;
}  // namespace prometheus

namespace tally {

// A histogram of durations. The upper bounds of its buckets are 1, 2, 4, 8, ... microseconds.
class LatencyHistogram {
 public:
  static constexpr size_t kBucketCount = 28;  // the last bucket also contains all longer durations

  // Adds `count` events that took the time `latency` each.
  void add(Duration latency, uint64_t count = 1);

  const std::array<uint64_t, kBucketCount>& buckets() const { return buckets_; }
  uint64_t count() const { return count_; }
  Duration sum() const { return sum_; }
  // Returns the upper bound of bucket number `i`, in microseconds.
  static uint64_t bound_us(size_t i) { return uint64_t{1} << i; }

 private:
  std::array<uint64_t, kBucketCount> buckets_{};
  uint64_t count_ = 0;
  Duration sum_{0};
};

class Metrics {
 public:
  // Must be called for each request that arrives. `from_client` is false if another node has
  // forwarded the request. `now` is a function that reads the clock.
  template <class Clock>
  void on_request(bool from_client, const Clock& now) {
    request_count_ += from_client;
    // To save time, read the clock only for the first request of each batch.
    if (received_count_++ == 0) received_at_ = now();
  }
  // Call this when the requests of several clients were combined into one, so that the metrics
  // still count every client. `saved_count` is the number of clients minus the number of requests.
  void on_combined(uint64_t saved_count, Time now) {
    if (received_count_ == 0) received_at_ = now;
    request_count_ += saved_count;
    received_count_ += saved_count;
    combined_count_ += saved_count;
  }
  // Updates the metrics. Call this after each step of `node`. `has_held_requests` is true if the
  // server is keeping some requests back for the next batch.
  void on_step(Time now, const Node& node, bool has_held_requests);
  // Records the latency of the commands that were just answered. Must be called each time the
  // server has sent the node's answers to the clients.
  void on_flushed(Time now) { advance(replied_, applied_index_, now); }
  // Returns true if on_flushed() has any latencies to record. Otherwise, the caller can skip that
  // call.
  bool expects_flush() const {
    return !replied_.waiting.empty() && replied_.waiting.front().last <= applied_index_;
  }
  // Must be called for each answer to a client.
  void on_answer(Outcome outcome) { ++answers_[static_cast<size_t>(outcome)]; }
  // Like on_answer(), for each client of a combined request but the first.
  void on_shared_answer(Outcome outcome) {
    on_answer(outcome);
    if (outcome != Outcome::kOk && combined_count_ > 0) --combined_count_;
  }

  // Copies the histogram of command latencies into `status`.
  void add_to(net::Status& status) const {
    for (const uint64_t count : replied_.latency.buckets()) status.add_command_latencies(count);
  }
  // The sources of the metrics of one group.
  struct Source {
    const Metrics* metrics = nullptr;
    net::Status status;
    const RedisCounts* redis = nullptr;  // null: the group does not serve Redis clients
  };
  // Returns all metrics of a process in the text format of Prometheus. If there are several groups,
  // the metrics of each group have the label "group".
  // REQUIRES: `groups` is not empty.
  static std::string text(const std::vector<Source>& groups, const PortCounts& port);

 private:
  // The log entries that the leader has added in one step.
  struct Batch {
    LogIndex last;   // the index of the last of these entries
    Time at;         // when the entries were added
    uint64_t count;  // the number of commands in these entries
  };
  // Measures how long log entries take to reach one stage, such as "durable" or "committed".
  struct Stage {
    LatencyHistogram latency;   // for each command: the time from the proposal to this stage
    std::deque<Batch> waiting;  // batches that have not reached this stage yet, oldest first
  };
  // Call this when the log entries up to `index` have reached a stage, such as "committed". Records
  // how long each entry took from its proposal to that stage.
  static void advance(Stage& stage, LogIndex index, Time now);
  std::vector<prometheus::MetricFamily> collect(const net::Status& status) const;
  std::array<Stage*, 5> stages() {
    return {&durable_, &replicated_, &committed_, &applied_, &replied_};
  }

  uint64_t step_count_ = 0;
  uint64_t request_count_ = 0;
  std::array<uint64_t, 4> answers_{};         // the number of answers for each Outcome
  std::array<uint64_t, kNoteCount> notes_{};  // how often the node has reported each kind of event
  Time received_at_;             // when the first of the received_count_ requests arrived
  uint64_t received_count_ = 0;  // requests that arrived since the last step of the node
  uint64_t combined_count_ = 0;  // requests saved by combining that no batch has counted yet
  LatencyHistogram proposed_;  // the time from the arrival of requests to the next step of the node
  LogIndex last_index_;        // the index of the last log entry after the previous step
  uint64_t proposed_count_ = 0;  // Node::proposed_count() after the previous step
  LogIndex applied_index_;       // the applied index after the previous step
  Stage durable_;                // reached when a batch is durable on this node
  Stage replicated_;  // reached when a quorum, including this node, has stored a batch durably
  Stage committed_;   // reached when a batch is committed
  Stage applied_;     // reached when a batch is applied on this node
  Stage replied_;     // reached when the answers were passed to the kernel for sending
};

}  // namespace tally
