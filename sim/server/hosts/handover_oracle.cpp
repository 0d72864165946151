#include "sim/server/hosts/handover_oracle.h"

#include <fmt/format.h>

#include <variant>

namespace tally::sim {

namespace {

bool can_take_over(const AppendReply& reply) {
  return reply.success && !reply.full && reply.repair == 0;
}

}  // namespace

void HandoverOracle::on_receive(const Envelope& envelope) {
  const auto* reply = std::get_if<AppendReply>(&envelope.message);
  if (reply == nullptr) return;
  const NodeId from = node_of(envelope.from);
  last_replies_[from] = *reply;
  if (debt_ && debt_->successor == from && !can_take_over(*reply)) debt_.reset();
}

void HandoverOracle::on_gone(NodeId peer, Time now) {
  gone_at_[peer] = now;
  if (debt_ && debt_->successor == peer) debt_.reset();
}

void HandoverOracle::on_send(const Envelope& envelope) {
  if (std::holds_alternative<TimeoutNow>(envelope.message)) debt_.reset();
}

void HandoverOracle::after_step(const Raft& raft) {
  if (debt_ && (!raft.is_leader() || raft.is_changing_members())) debt_.reset();
}

void HandoverOracle::on_stop(const Node& node, Time now) {
  const Raft& raft = node.raft();
  if (!raft.is_leader() || raft.transfer_to() != kNoNode) return;
  const Duration timeout = node.config().raft.election_timeout_min;
  for (const auto& [id, reply] : last_replies_) {
    const bool is_fresh = reply.term == raft.term() && now - reply.sent_at < timeout / 2;
    const bool is_gone = gone_at_.contains(id) && gone_at_[id] >= reply.sent_at;
    if (is_fresh && !is_gone && can_take_over(reply) && raft.members().is_voter(id)) {
      debt_ = Debt{id, now + timeout};
    }
  }
}

void HandoverOracle::judge_exit(NodeId id, size_t group, Time now, RaftOracles& oracles) const {
  if (!debt_ || now >= debt_->until) return;
  oracles.violate(Oracle::kPlannedStop, "a leader stops without a handover",
                  fmt::format("n{} exits as the leader of group {}, and has asked nobody to take "
                              "over, although n{} has just answered it",
                              id.value(), group + 1, debt_->successor.value()));
}

}  // namespace tally::sim
