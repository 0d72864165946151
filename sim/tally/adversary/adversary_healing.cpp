// The end of a run: a healed quorum must finish all that was begun.
#include <fmt/format.h>

#include <algorithm>

#include "core/check.h"
#include "sim/plan/param_drawer.h"
#include "sim/tally/adversary/adversary.h"

namespace tally::sim {
namespace {

// Nothing is lost any more, but the nodes remember how slow things have been.
constexpr int kHealingTimeoutsMax = 200;
constexpr Duration kSlowestWaits = std::chrono::seconds(100);
// Enough for many elections, and for each node to begin the largest snapshot several times.
constexpr int kHealingRoundTripsMax = 1000;
// Nodes that only keep each other busy would use up that time very slowly.
constexpr int64_t kStepsPerHeartbeatMax = 32;

// Each move takes a millisecond anyway.
Duration latency_of(const Params& params) {
  return ms((params.network().latency_us_max() - 1) / 1000);
}

Duration healing_time(const Params& params) {
  return kHealingTimeoutsMax * ms(params.raft().election_timeout_ms()) + kSlowestWaits +
         kHealingRoundTripsMax * 2 * latency_of(params);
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
  latency_ = latency_of(spec_.params);
  const int64_t style = ParamDrawer(spec_.seed).between("others_crash_as", 0, 2);
  if (latency_ > Duration(0) && healed_ != all && style > 0) {
    others_crash_as_ = style == 1 ? Raft::Role::kCandidate : Raft::Role::kLeader;
  }
  for (int64_t id = 1; id <= arena_.node_count(); ++id) {
    is_paused_[id] = !is_healed(id) && !others_crash_as_;
    for (int64_t from = 1; is_paused_[id] && from <= arena_.node_count(); ++from) {
      links_[from][id] = Move::CUT;
    }
  }
  healed_at_ = arena_.now();
  run_.steps_left =
      kStepsPerHeartbeatMax * (healing_time(spec_.params) / ms(spec_.params.raft().heartbeat_ms()));
}

std::string Adversary::lasting_trouble() const {
  if (latency_ == Duration(0)) return {};
  return fmt::format("messages take {} ms{}", spec_.params.network().latency_us_max() / 1000,
                     others_crash_as_ ? ", and the other nodes crash in each election" : "");
}

bool Adversary::choose_healing_step() {
  CHECK(is_healing() && position_ == spec_.moves.size());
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
    const Raft& raft = node.raft();
    if (!is_healed(id) && (raft.is_leader() || raft.role() == others_crash_as_) &&
        !node.is_writing()) {
      move_.set_kind(Move::CRASH);
      return true;
    }
    const auto leader = static_cast<int64_t>(raft.leader().value());
    if (node.output().must_test_leader && leader != 0 && is_awake(leader)) {
      move_.set_kind(Move::ANSWER);
      return true;
    }
  }
  for (int64_t id = 1; id <= arena_.node_count(); ++id) {
    const Raft* raft = is_healed(id) ? &arena_.node(id).raft() : nullptr;
    if (raft != nullptr && raft->is_leader() && has_recovered(*raft)) return false;
  }
  if (run_.steps_left-- > 0 && arena_.now() - healed_at_ < healing_time(spec_.params)) {
    const bool has_step = choose_step();
    CHECK(has_step, "no healed node runs");
    if (move_.kind() == Move::TIMEOUT) wait_for_next_arrival();
    return true;
  }
  report_no_recovery();
  return false;
}

// Replaces the move TIMEOUT if a message arrives before it.
void Adversary::wait_for_next_arrival() {
  if (arena_.flights().empty()) return;
  const VirtualTime arrival = arena_.flights().front().sent_at + latency_;
  if (arrival <= arena_.now() || arrival >= arena_.time_of(move_)) return;
  move_.Clear();
  move_.set_kind(Move::WAIT);
  move_.set_count(std::chrono::ceil<std::chrono::milliseconds>(arrival - arena_.now()).count());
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
           (is_healed(static_cast<int64_t>(member.id.value())) && arena_.is_present(member));
  });
  size_t forgetful_count = 0;
  const bool is_same = std::ranges::all_of(members, [&](const Member& member) {
    const auto id = static_cast<int64_t>(member.id.value());
    if (!is_healed(id) || !arena_.is_present(member)) return true;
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
    if (!is_healed(id) || !arena_.node(id).raft().is_leader()) continue;
    return lemmas_.violate(
        Oracle::kConvergence, "the healed nodes do not reach the same state",
        mentioning("{} leads, but does not bring all healed members to the end of its log {}",
                   arena_.node(id).config.id, how_long));
  }
  lemmas_.violate(Oracle::kLiveness, "the healed nodes do not elect a leader",
                  fmt::format("no leader stays in office {}", how_long));
}

}  // namespace tally::sim
