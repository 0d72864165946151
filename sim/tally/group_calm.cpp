#include "sim/tally/group_calm.h"

#include <algorithm>
#include <utility>

#include "sim/plan/progress.h"

namespace tally::sim {

GroupCalm::GroupCalm(const Params& params, const Oracles& oracles, bool is_first_group)
    : oracles_(oracles),
      pace_(ms(pace_ms(params))),
      lag_max_(std::min(pace_, ms(params.raft().request_timeout_ms()) / 3)),
      is_first_group_(is_first_group),
      views_(static_cast<size_t>(params.nodes())) {}

void GroupCalm::after_step(const Host& host, const Node& node) {
  const VirtualTime now = oracles_.event_time();
  const Raft& raft = node.raft();
  View& view = views_[host.number()];
  view.stepped_at = now;
  if (view.term != raft.term() || view.leader != raft.leader()) {
    view = {raft.term(), raft.leader(), now, now};
    disturbed_at_ = now;
  }
  if (raft.is_leader() && raft.term() >= members_term_) {
    if (raft.transfer_to() != kNoNode || raft.is_changing_members()) disturbed_at_ = now;
    if (disturbed_at_ == now || now == sampled_at_) members_ = raft.members();
    members_term_ = raft.term();
  }
  committed_ = std::max(committed_, raft.commit_index());
  if (now - sampled_at_ >= lag_max_) {
    long_committed_ = std::exchange(sampled_, committed_);
    sampled_at_ = now;
  }
  const bool is_behind = raft.log().last_index() < long_committed_ || raft.is_repairing();
  const bool elects = raft.leader() == kNoNode && raft.term() > members_term_;
  if ((is_behind || elects) && is_member(host)) disturbed_at_ = now;
}

bool GroupCalm::is_member(const Host& host) const {
  return (is_first_group_ ? host.find_in(members_) : members_.find(host.id())) != nullptr;
}

bool GroupCalm::was_calm(const Host& host, VirtualTime since) const {
  return disturbed_at_ + 2 * pace_ <= since && is_member(host) && oracles_.calm_since() <= since;
}

bool GroupCalm::are_all_present() const {
  return std::ranges::all_of(members_.list(), [&](const Member& member) {
    return oracles_.event_time() - views_[member.id.value() - 1].stepped_at < pace_;
  });
}

}  // namespace tally::sim
