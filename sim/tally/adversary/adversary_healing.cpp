// The end of a run: a healed quorum must finish all that was begun.
#include <fmt/format.h>

#include <algorithm>

#include "sim/tally/adversary/adversary.h"

namespace tally::sim {
namespace {

// Nothing is slow or lost any more, but the nodes remember how slow things have been.
constexpr int kHealingTimeoutsMax = 200;
constexpr Duration kSlowestWaits = std::chrono::seconds(100);
// Nodes that only keep each other busy would use up that time very slowly.
constexpr int64_t kStepsPerHeartbeatMax = 32;

Duration healing_time(const Params& params) {
  return kHealingTimeoutsMax * ms(params.raft().election_timeout_ms()) + kSlowestWaits;
}

}  // namespace

void Adversary::heal() {
  arena_.flights().clear();
  for (const int64_t id : spec_.healed) healed_ |= 1U << (id - 1);
  const uint32_t all = (1U << arena_.node_count()) - 1;
  if (healed_ == 0 || !arena_.has_intact_quorum(healed_)) healed_ = all;
  if (!arena_.has_intact_quorum(healed_)) {
    is_excused_ = true;
    lemmas_.excuse(excuse::kNoElectableLeader, "no quorum of intact disks remains");
  }
  links_ = {};
  holds_syncs_ = {};
  for (int64_t id = 1; id <= arena_.node_count(); ++id) {
    is_paused_[id] = (healed_ >> (id - 1) & 1) == 0;
    for (int64_t from = 1; is_paused_[id] && from <= arena_.node_count(); ++from) {
      links_[from][id] = Move::CUT;
    }
  }
  healed_at_ = arena_.now();
  run_.steps_left =
      kStepsPerHeartbeatMax * (healing_time(spec_.params) / ms(spec_.params.raft().heartbeat_ms()));
}

bool Adversary::choose_healing_step() {
  if (is_excused_) return false;
  move_.Clear();
  for (int64_t id = 1; id <= arena_.node_count(); ++id) {
    if (is_paused_[id]) continue;
    const BareNode& node = arena_.node(id);
    move_.set_node(id);
    if (!node.is_up() || node.is_full()) {
      move_.set_kind(node.is_up() ? Move::FREE : Move::START);
      return true;
    }
    const auto leader = static_cast<int64_t>(node.raft().leader().value());
    if (node.output().must_test_leader && leader != 0 && is_awake(leader)) {
      move_.set_kind(Move::ANSWER);
      return true;
    }
  }
  for (int64_t id = 1; id <= arena_.node_count(); ++id) {
    const Raft* raft = is_awake(id) ? &arena_.node(id).raft() : nullptr;
    if (raft != nullptr && raft->is_leader() && has_recovered(*raft)) return false;
  }
  if (run_.steps_left-- > 0 && arena_.now() - healed_at_ < healing_time(spec_.params)) {
    return choose_step();
  }
  report_no_recovery();
  return false;
}

bool Adversary::has_recovered(const Raft& leader) const {
  const LogIndex commit = leader.commit_index();
  if (commit < std::max(leader.log().last_index(), lemmas_.committed_index()) ||
      leader.is_changing_members() || !leader.leadership()->pending_reads.empty()) {
    return false;
  }
  const std::vector<Member>& members = leader.members().list();
  // A forgotten vote may be with a voter that is not healed.
  const bool has_all_voters = std::ranges::all_of(members, [&](const Member& member) {
    return !member.votes ||
           (is_awake(static_cast<int64_t>(member.id.value())) && arena_.is_present(member));
  });
  size_t forgetful_count = 0;
  const bool is_same = std::ranges::all_of(members, [&](const Member& member) {
    const auto id = static_cast<int64_t>(member.id.value());
    if (!is_awake(id) || !arena_.is_present(member)) return true;
    const Raft& raft = arena_.node(id).raft();
    forgetful_count += raft.votes_lost() ? 1 : 0;
    return raft.term() == leader.term() && raft.commit_index() == commit &&
           (!raft.is_repairing() || raft.votes_lost());
  });
  if (!is_same || (forgetful_count == 1 && has_all_voters)) return false;
  if (forgetful_count > 0) {
    lemmas_.excuse(excuse::kForgottenVoteWaits, "a voter that may hold a forgotten vote is silent");
  }
  return true;
}

void Adversary::report_no_recovery() {
  if (!arena_.has_intact_quorum(healed_)) {
    is_excused_ = true;
    return lemmas_.excuse(excuse::kNoElectableLeader, "the healed nodes are no longer a quorum");
  }
  const std::string how_long =
      fmt::format("within {} s after healing", (arena_.now() - healed_at_) / ms(1000));
  for (int64_t id = 1; id <= arena_.node_count(); ++id) {
    if (!is_awake(id) || !arena_.node(id).raft().is_leader()) continue;
    return lemmas_.violate(
        Oracle::kConvergence, "the healed nodes do not reach the same state",
        mentioning("{} leads, but does not bring all healed members to the end of its log {}",
                   arena_.node(id).config.id, how_long));
  }
  lemmas_.violate(Oracle::kLiveness, "the healed nodes do not elect a leader",
                  fmt::format("no leader stays in office {}", how_long));
}

}  // namespace tally::sim
