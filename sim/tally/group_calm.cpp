#include "sim/tally/group_calm.h"

#include <algorithm>
#include <utility>

#include "sim/plan/progress.h"
#include "sim/tally/tally_host.h"

namespace tally::sim {

GroupCalm::GroupCalm(const Params& params, const RaftOracles& oracles, size_t group)
    : oracles_(oracles),
      pace_(ms(pace_ms(params))),
      lag_max_(std::min(pace_, ms(params.raft().request_timeout_ms()) / 3)),
      jam_min_(params.disk().bytes_per_ms() > 0
                   ? std::optional(ms(params.raft().election_timeout_ms()))
                   : std::nullopt),
      group_(group),
      views_(static_cast<size_t>(params.nodes())) {}

void GroupCalm::after_step(const RaftHost& host, const Node& node) {
  const VirtualTime now = oracles_.event_time();
  const Raft& raft = node.raft();
  View& view = views_[host.number()];
  view.stepped_at = now;
  time_writes(view, raft);
  if (view.term != raft.term() || view.leader != raft.leader()) {
    view = {raft.term(), raft.leader(), now, now};
    disturbed_at_ = now;
  }
  if (raft.is_leader() && raft.term() >= members_term_) {
    if (raft.transfer_to() != kNoNode || raft.is_changing_members()) disturbed_at_ = now;
    if (disturbed_at_ == now || now == sampled_at_) members_ = raft.members();
    members_term_ = raft.term();
  }
  view.is_updated = node.config().raft.feature_level == kNewestFeatureLevel && is_member(host);
  committed_ = std::max(committed_, raft.commit_index());
  if (now - sampled_at_ >= lag_max_) {
    long_committed_ = std::exchange(sampled_, committed_);
    sampled_at_ = now;
  }
  const bool is_behind = raft.log().last_index() < long_committed_ || raft.is_repairing();
  const bool elects = raft.leader() == kNoNode && raft.term() > members_term_;
  if ((is_behind || elects) && is_member(host)) disturbed_at_ = now;
}

bool GroupCalm::is_member(const RaftHost& host) const {
  return static_cast<const TallyHost&>(host).find_in_group(group_, members_) != nullptr;
}

bool GroupCalm::was_calm(const RaftHost& host, VirtualTime since) const {
  return disturbed_at_ + 2 * pace_ <= since && is_member(host) && oracles_.calm_since() <= since &&
         std::ranges::none_of(views_, [&](const View& view) { return is_jammed(view); });
}

void GroupCalm::time_writes(View& view, const Raft& raft) {
  const VirtualTime now = oracles_.event_time();
  if (view.written_since && raft.durable_index() >= view.written) {
    view.write_time = now - *std::exchange(view.written_since, std::nullopt);
  }
  if (view.written_since || raft.durable_index() >= raft.log().last_index()) return;
  view.written = raft.durable_index() + 1;
  view.written_since = now;
}

// Other files can hold a write up for so long that no node could tell this from a disk that hangs.
bool GroupCalm::is_jammed(const View& view) const {
  const VirtualTime now = oracles_.event_time();
  return jam_min_ && view.written_since && now - view.stepped_at < pace_ &&
         now - *view.written_since > std::max(*jam_min_, 3 * view.write_time);
}

bool GroupCalm::are_all_updated() const {
  return std::ranges::all_of(members_.list(), [&](const Member& member) {
    const View& view = views_[member.id.value() - 1];
    return view.is_updated && oracles_.event_time() - view.stepped_at < pace_;
  });
}

}  // namespace tally::sim
