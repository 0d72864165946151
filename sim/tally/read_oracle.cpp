#include "sim/tally/read_oracle.h"

#include <fmt/format.h>

#include <algorithm>

#include "sim/raft/raft_oracles.h"
#include "sim/tally/tally_host.h"

namespace tally::sim {

void ReadOracle::on_start(const TallyHost& host) { nodes_[host.number()] = {}; }

// Returns the newest time after which a quorum is known to have followed this node. The node itself
// and `voucher` count as following it now.
Time ReadOracle::quorum_time(const TallyHost& host, const ObservedNode& observed, NodeId voucher) {
  const Members& members = host.node().raft().members();
  if (members.list().empty()) return Time::min();
  const Time now = host.clock();
  return members.quorum_value<Time>([&](NodeId id) {
    if (id == host.id() || id == voucher) return now;
    return id.value() <= observed.answered.size() ? observed.answered[id.value() - 1] : Time::min();
  });
}

// The members may change before a confirmed read is answered, so remember what is confirmed.
void ReadOracle::remember_confirmed(const TallyHost& host, ObservedNode& observed) {
  if (!host.node().raft().is_leader()) return;
  observed.members_index = host.node().raft().members_index();
  observed.confirmed_until =
      std::max(observed.confirmed_until, quorum_time(host, observed, kNoNode));
}

void ReadOracle::after_step(const TallyHost& host) {
  ObservedNode& observed = nodes_[host.number()];
  if (host.node().raft().members_index() == observed.members_index) return;
  remember_confirmed(host, observed);
}

void ReadOracle::on_receive(const TallyHost& host, const Envelope& envelope) {
  if (!host.has_node()) return;
  ObservedNode& observed = nodes_[host.number()];
  const auto on_reply = [&](const auto& reply) {
    if (reply.term != host.node().raft().term()) return;
    observed.answered.resize(nodes_.size(), Time::min());
    Time& answered = observed.answered[node_of(envelope.from).value() - 1];
    answered = std::max(answered, reply.sent_at);
  };
  if (const auto* append = std::get_if<AppendReply>(&envelope.message)) {
    on_reply(*append);
  } else if (const auto* snapshot = std::get_if<SnapshotReply>(&envelope.message)) {
    on_reply(*snapshot);
  } else if (const auto* request = std::get_if<ClientRequest>(&envelope.message)) {
    const auto* query = std::get_if<QueryRequest>(&request->operation);
    const auto* question = std::get_if<ReadIndexRequest>(&request->operation);
    const bool is_linearizable =
        query != nullptr && !query->stale && query->at_least.index == LogIndex(0);
    if (!is_linearizable && question == nullptr) return;
    observed.reads.try_emplace({envelope.from, request->request_id},
                               Read{host.clock(), question == nullptr ? Term(0) : question->term});
  } else if (const auto* response = std::get_if<ClientResponse>(&envelope.message)) {
    const auto question = observed.questions.find(response->request_id);
    if (question == observed.questions.end() || response->outcome != Outcome::kOk) return;
    observed.confirmed_until = std::max(observed.confirmed_until, question->second);
  }
  // The step that handles this message may confirm reads first, and then change the members.
  remember_confirmed(host, observed);
}

void ReadOracle::on_send(const TallyHost& host, const Envelope& envelope, RaftOracles& oracles) {
  ObservedNode& observed = nodes_[host.number()];
  if (const auto* request = std::get_if<ClientRequest>(&envelope.message)) {
    if (std::holds_alternative<ReadIndexRequest>(request->operation)) {
      observed.questions[request->request_id] = host.clock();
    }
  }
  const auto* response = std::get_if<ClientResponse>(&envelope.message);
  if (response == nullptr || response->outcome != Outcome::kOk) return;
  if (response->age != Duration(0) || response->by_lease) return;
  const auto found = observed.reads.find({envelope.to, response->request_id});
  if (found == observed.reads.end()) return;
  const Read& read = found->second;
  if (read.arrived_at <= observed.confirmed_until) return;
  // The node may have stepped down later in this step, so its term may be higher by now.
  const bool vouches = !is_client(envelope.to) && read.vouched_term != Term(0);
  const NodeId voucher = vouches ? node_of(envelope.to) : kNoNode;
  if (read.arrived_at <= quorum_time(host, observed, voucher)) return;
  oracles.violate(Oracle::kReads, "a read is answered without a fresh confirmation",
                  fmt::format("n{} answers a read that arrived {} us ago, but neither a quorum nor "
                              "its leader has answered a message that it has sent since",
                              host.id().value(), (host.clock() - read.arrived_at).count() / 1000));
}

}  // namespace tally::sim
