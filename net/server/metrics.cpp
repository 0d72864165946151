#include "net/server/metrics.h"

#include <prometheus/text_serializer.h>

#include <algorithm>
#include <array>
#include <bit>
#include <sstream>
#include <utility>
#include <vector>

namespace tally {
namespace {

using prometheus::ClientMetric;
using prometheus::MetricFamily;
using prometheus::MetricType;

MetricFamily family(std::string name, std::string help, MetricType type) {
  MetricFamily result;
  result.name = std::move(name);
  result.help = std::move(help);
  result.type = type;
  return result;
}

void add_value(MetricFamily& out, uint64_t value, std::vector<ClientMetric::Label> labels = {}) {
  ClientMetric metric;
  metric.label = std::move(labels);
  metric.counter.value = static_cast<double>(value);
  metric.gauge.value = static_cast<double>(value);
  out.metric.push_back(std::move(metric));
}

void add_gauge(std::vector<MetricFamily>& out, std::string name, std::string help, uint64_t value) {
  out.push_back(family(std::move(name), std::move(help), MetricType::Gauge));
  add_value(out.back(), value);
}

void add_counter(std::vector<MetricFamily>& out, std::string name, std::string help,
                 uint64_t value) {
  out.push_back(family(std::move(name), std::move(help), MetricType::Counter));
  add_value(out.back(), value);
}

void add_speed(std::vector<MetricFamily>& out, const net::Status& status) {
  const auto add_time = [&](std::string name, std::string help, uint64_t time_us) {
    add_gauge(out, std::move(name), std::move(help), time_us);
    out.back().metric.back().gauge.value /= 1e6;
  };
  add_time("tally_sync_seconds", "How long the last write and sync of the log took",
           status.sync_us());
  add_time("tally_commit_seconds", "Only on the leader: how long a recent commit took",
           status.commit_us());
  add_time("tally_queue_seconds",
           "For how long the oldest write has waited for room in the leader's log",
           status.queue_us());
  add_gauge(out, "tally_overloaded",
            "1 while writes wait long for room in the log, or requests are refused for overload",
            status.overloaded());
  add_counter(out, "tally_shed_total", "Requests refused for overload", status.shed_requests());
}

void add_histogram(MetricFamily& out, const LatencyHistogram& latency, std::string stage) {
  ClientMetric metric;
  metric.label = {{"stage", std::move(stage)}};
  metric.histogram.sample_count = latency.count();
  metric.histogram.sample_sum = static_cast<double>(latency.sum().count()) / 1e9;
  uint64_t cumulative = 0;
  for (size_t i = 0; i + 1 < LatencyHistogram::kBucketCount; ++i) {
    cumulative += latency.buckets()[i];
    metric.histogram.bucket.push_back(
        {cumulative, static_cast<double>(LatencyHistogram::bound_us(i)) / 1e6});
  }
  out.metric.push_back(std::move(metric));
}

void add_redis(std::vector<MetricFamily>& families, const RedisCounts& redis) {
  add_gauge(families, "tally_redis_connections", "Redis clients that are connected now",
            redis.connections);
  add_counter(families, "tally_redis_connections_total",
              "Redis clients that have connected since the start", redis.accepted);
  add_counter(families, "tally_redis_connections_refused_total",
              "Redis clients refused because there were too many connections",
              redis.refused_connections);
  add_counter(
      families, "tally_redis_cut_off_total",
      "Redis clients disconnected because they did not read their replies or used too much memory",
      redis.cut_off);
  MetricFamily commands =
      family("tally_redis_commands_total", "Commands from Redis clients", MetricType::Counter);
  constexpr std::array<const char*, 4> kKinds{"increment", "read", "tally", "other"};
  static_assert(kKinds.size() == static_cast<size_t>(RedisCommandKind::kCount));
  for (size_t i = 0; i < kKinds.size(); ++i) {
    add_value(commands, redis.commands[i], {{"kind", kKinds[i]}});
  }
  families.push_back(std::move(commands));
  add_counter(families, "tally_redis_errors_total", "Error replies to Redis clients", redis.errors);
  MetricFamily refused = family("tally_redis_refused_total",
                                "Writes from Redis clients that were refused", MetricType::Counter);
  for (size_t i = 0; i < kRedisRefusalNames.size(); ++i) {
    add_value(refused, redis.refused[i], {{"reason", kRedisRefusalNames[i]}});
  }
  families.push_back(std::move(refused));
  add_counter(families, "tally_redis_shed_total",
              "Increments from Redis clients that were refused because too many were waiting",
              redis.shed);
  add_counter(families, "tally_redis_unknown_total",
              "Increments from Redis clients that ended with an unknown outcome", redis.unknown);
}

}  // namespace

void LatencyHistogram::add(Duration latency, uint64_t count) {
  const auto us = static_cast<uint64_t>(std::max<int64_t>(latency.count(), 0) / 1000);
  const size_t bucket = us == 0 ? 0 : static_cast<size_t>(std::bit_width(us - 1));
  buckets_[std::min(bucket, kBucketCount - 1)] += count;
  count_ += count;
  sum_ += latency * static_cast<int64_t>(count);
}

void Metrics::on_step(Time now, const Node& node, bool has_held_requests) {
  ++step_count_;
  for (const Note& note : node.last_notes()) ++notes_[static_cast<size_t>(note.kind)];
  const Raft& raft = node.raft();
  uint64_t count = node.proposed_count() - std::exchange(proposed_count_, node.proposed_count());
  if (!has_held_requests) {
    if (received_count_ > 0) proposed_.add(now - received_at_, received_count_);
    received_count_ = 0;
    // A combined request may wait for its session, so this step need not have proposed it.
    if (count > 0 || !raft.is_leader()) count += std::exchange(combined_count_, 0);
  }
  const LogIndex last = raft.log().last_index();
  if (raft.is_leader() && last > last_index_) {
    for (Stage* stage : stages()) stage->waiting.push_back({last, now, count});
  } else if (!raft.is_leader()) {
    for (Stage* stage : stages()) stage->waiting.clear();
  }
  last_index_ = last;
  applied_index_ = node.state().applied_index();
  advance(durable_, raft.durable_index(), now);
  if (raft.is_leader()) advance(replicated_, raft.replicated_index(), now);
  advance(committed_, raft.commit_index(), now);
  advance(applied_, applied_index_, now);
}

void Metrics::advance(Stage& stage, LogIndex index, Time now) {
  while (!stage.waiting.empty() && stage.waiting.front().last <= index) {
    stage.latency.add(now - stage.waiting.front().at, stage.waiting.front().count);
    stage.waiting.pop_front();
  }
}

// Returns the metrics of one group. The list has the same metrics in the same order for every
// group.
std::vector<MetricFamily> Metrics::collect(const net::Status& status) const {
  std::vector<MetricFamily> families;
  add_gauge(families, "tally_term", "The current Raft term. It increases with each election",
            status.term());
  MetricFamily role = family(
      "tally_role", "1 for the role that this node has now, 0 for the others", MetricType::Gauge);
  for (const char* each : {"leader", "follower", "candidate"}) {
    add_value(role, status.role() == each, {{"role", each}});
  }
  families.push_back(std::move(role));
  add_gauge(families, "tally_leader",
            "The id of the leader, or 0 if this node does not know of a leader", status.leader());
  MetricFamily index = family("tally_index",
                              "Log indexes: the first and last entry, and the last one that is "
                              "durable, committed, applied or in a snapshot",
                              MetricType::Gauge);
  add_value(index, status.first_index(), {{"what", "first"}});
  add_value(index, status.last_index(), {{"what", "last"}});
  add_value(index, status.durable_index(), {{"what", "durable"}});
  add_value(index, status.commit_index(), {{"what", "commit"}});
  add_value(index, status.applied_index(), {{"what", "applied"}});
  add_value(index, status.snapshot_index(), {{"what", "snapshot"}});
  families.push_back(std::move(index));
  add_gauge(families, "tally_counters", "Counters with a value other than 0", status.counters());
  add_gauge(families, "tally_sessions", "Open client sessions in the whole cluster",
            status.sessions());
  add_gauge(families, "tally_sessions_max", "This node's limit for open sessions (--sessions-max)",
            status.sessions_max());
  add_gauge(families, "tally_keys", "Idempotency keys that the cluster remembers", status.keys());
  add_gauge(families, "tally_keys_max",
            "The limit for remembered idempotency keys while this node is the leader (--keys-max)",
            status.keys_max());
  add_gauge(families, "tally_sessions_per_address_max",
            "How many sessions the clients from one IP address may have open at this node",
            status.sessions_per_address_max());
  add_counter(families, "tally_sessions_refused_total",
              "Sessions refused because the client's IP address already had too many",
              status.sessions_refused());
  add_gauge(families, "tally_counters_max",
            "This node refuses to create new counters once this many exist (--counters-max)",
            status.counters_max());
  add_gauge(families, "tally_waiting_requests", "Requests that are waiting for an answer",
            status.waiting());
  add_gauge(families, "tally_disk_free_bytes", "Free disk space for the data directory",
            status.disk_free_bytes());
  add_gauge(families, "tally_disk_full",
            "1 while this node cannot store increments because its disk is full",
            status.disk_full());
  add_gauge(families, "tally_disk_stalled_seconds",
            "For how long the disk has finished none of the log's writes. 0 below three seconds",
            status.disk_stalled_seconds());
  add_speed(families, status);
  add_gauge(families, "tally_quorum_full",
            "1 while this leader refuses increments because too many voters have a full disk, or "
            "some have a full disk and others do not answer",
            status.quorum_full());
  add_gauge(families, "tally_repairing",
            "1 while the other nodes are repairing this node's damaged log", status.repairing());
  add_gauge(families, "tally_repair_index",
            "The repair is complete when the log reaches this index. 0 if the index is not known "
            "yet, or if nothing is damaged",
            status.repair_index());
  add_counter(families, "tally_syncs_total", "Syncs of files to the disk", status.sync_count());
  add_counter(families, "tally_steps_total",
              "Steps of the node. Each step handles everything that has arrived", step_count_);
  add_counter(families, "tally_requests_total", "Requests from clients", request_count_);
  MetricFamily answers =
      family("tally_answers_total", "Answers to clients by outcome", MetricType::Counter);
  for (size_t i = 0; i < answers_.size(); ++i) {
    add_value(answers, answers_[i], {{"outcome", std::string(to_string(static_cast<Outcome>(i)))}});
  }
  families.push_back(std::move(answers));
  MetricFamily peers =
      family("tally_peer_connected", "1 while this node is connected to the other node",
             MetricType::Gauge);
  MetricFamily dropped = family("tally_peer_dropped_messages_total",
                                "Messages to the other node that were dropped because it was not "
                                "connected or the send queue was full",
                                MetricType::Counter);
  MetricFamily match =
      family("tally_peer_match_index",
             "Only on the leader: the index up to which the other node has stored the log",
             MetricType::Gauge);
  MetricFamily silent =
      family("tally_peer_silent_seconds",
             "Only on the leader: the age of the newest message that the other node has answered",
             MetricType::Gauge);
  MetricFamily differs =
      family("tally_peer_differs_at",
             "The log entry after which the other node has had another state, or 0 if it has not",
             MetricType::Gauge);
  for (const auto& peer : status.peers()) {
    const std::vector<ClientMetric::Label> labels{{"peer", std::to_string(peer.id())}};
    if (!peer.replication().empty()) {
      add_value(match, peer.match_index(), labels);
      ClientMetric& since = silent.metric.emplace_back();
      since.label = labels;
      since.gauge.value = static_cast<double>(peer.silent_ms()) / 1000;
    }
    add_value(peers, peer.connected(), labels);
    add_value(dropped, peer.dropped_messages(), labels);
    add_value(differs, peer.differs_at(), labels);
  }
  families.push_back(std::move(peers));
  families.push_back(std::move(dropped));
  families.push_back(std::move(match));
  families.push_back(std::move(silent));
  families.push_back(std::move(differs));
  MetricFamily notes =
      family("tally_notes_total", "Events in the node, by name. core/note.h explains them",
             MetricType::Counter);
  for (size_t i = 0; i < kNoteCount; ++i) {
    if (notes_[i] > 0) add_value(notes, notes_[i], {{"note", std::string(kNoteNames[i])}});
  }
  families.push_back(std::move(notes));
  MetricFamily latency =
      family("tally_stage_seconds",
             "How long increments take to reach each stage. The stage 'proposed' is the time from "
             "the arrival of a request until the node handles it. The other stages are measured "
             "from that moment, and only on the leader: durable (stored by the leader), replicated "
             "(stored by enough other nodes), committed, applied, replied",
             MetricType::Histogram);
  add_histogram(latency, proposed_, "proposed");
  add_histogram(latency, durable_.latency, "durable");
  add_histogram(latency, replicated_.latency, "replicated");
  add_histogram(latency, committed_.latency, "committed");
  add_histogram(latency, applied_.latency, "applied");
  add_histogram(latency, replied_.latency, "replied");
  families.push_back(std::move(latency));
  return families;
}

std::string Metrics::text(const std::vector<Source>& groups, const PortCounts& port) {
  std::vector<MetricFamily> families;
  for (const Source& group : groups) {
    std::vector<MetricFamily> own = group.metrics->collect(group.status);
    for (size_t i = 0; i < own.size(); ++i) {
      if (i == families.size()) families.push_back(family(own[i].name, own[i].help, own[i].type));
      for (ClientMetric& metric : own[i].metric) {
        if (groups.size() > 1) metric.label.push_back({"group", group.status.group()});
        families[i].metric.push_back(std::move(metric));
      }
    }
  }
  for (const Source& group : groups) {
    if (group.redis != nullptr) add_redis(families, *group.redis);
  }
  add_gauge(families, "tally_connections", "Connections that other nodes and clients have opened",
            groups.front().status.connections());
  families.push_back(family("tally_certificate_expiry_timestamp_seconds",
                            "Only with TLS: when this node's certificate, or one that signs it, "
                            "expires, in seconds since 1970",
                            MetricType::Gauge));
  if (const uint64_t expires_at = groups.front().status.certificate_expires_at(); expires_at != 0) {
    add_value(families.back(), expires_at);
  }
  add_counter(families, "tally_clients_cut_off_total",
              "Clients disconnected because they did not read their answers", port.cut_off);
  add_counter(families, "tally_sent_messages_total", "Messages to other nodes", port.peer_messages);
  add_counter(families, "tally_socket_writes_total",
              "Writes to the connections to other nodes. One write can carry many messages",
              port.peer_writes);

  std::ostringstream out;
  prometheus::TextSerializer().Serialize(out, families);
  return out.str();
}

}  // namespace tally
