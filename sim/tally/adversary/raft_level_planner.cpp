#include "sim/tally/adversary/raft_level_planner.h"

#include <fmt/format.h>

#include <algorithm>
#include <initializer_list>

#include "core/user_text.h"
#include "sim/plan/chosen_oracles.h"
#include "sim/plan/param_drawer.h"
#include "sim/tally/adversary/adversary.h"
#include "sim/tally/adversary/draw_moves.h"

namespace tally::sim {
namespace {

constexpr int64_t kTimeoutMs = 1000;

// Returns the name of a field that the move has, but its kind ignores, or null.
const char* meaningless_field(const Move& move) {
  const Move::Kind kind = move.kind();
  const auto is = [&](std::initializer_list<Move::Kind> kinds) {
    return std::ranges::count(kinds, kind) > 0;
  };
  const bool delivers = is({Move::DELIVER, Move::DELIVER_COPY});
  const bool has_link = is({Move::HOLD, Move::CUT, Move::CUT_LARGE, Move::OPEN});
  if (move.has_node() && is({Move::WAIT, Move::RUN, Move::REPEAT})) return "node";
  if (move.has_peer() && !delivers && !has_link && !is({Move::TRANSFER, Move::GONE})) return "peer";
  if (move.has_message() && !delivers) return "message";
  if (move.has_sent_in() && !delivers) return "sent_in";
  if (move.has_count() && !delivers &&
      !is({Move::SNAPSHOT, Move::PRIORITY, Move::WAIT, Move::CRASH, Move::FORGET_VOTE,
           Move::RUN})) {
    return "count";
  }
  if (move.has_pick() && !is({Move::CHANGE, Move::START, Move::START_OLD, Move::DAMAGE,
                              Move::FORGET_VOTE, Move::RUN})) {
    return "pick";
  }
  if (move.has_until() && kind != Move::RUN) return "until";
  if (!move.voter().empty() && kind != Move::CHANGE) return "voter";
  if (!move.learner().empty() && kind != Move::CHANGE) return "learner";
  return move.batched() && kind >= Move::WAIT ? "batched" : nullptr;
}

class RaftLevelPlanner final : public Planner, public ChosenOracles {
 public:
  std::vector<Oracle> oracles() const override {
    using enum Oracle;
    return {kElectionSafety,
            kMembers,
            kLogMatching,
            kLeaderCompleteness,
            kLeaderAppendOnly,
            kMonotone,
            kDurability,
            kBeliefs,
            kDuties,
            kStateMachineSafety,
            kReads,
            kLeadership,
            kLogTime,
            kLiveness,
            kConvergence,
            kCrash,
            kCheck};
  }

  void adjust(Params& params) const override {
    params.set_level(Params::RAFT);
    params.mutable_raft()->set_election_timeout_ms(kTimeoutMs);
    params.mutable_raft()->set_heartbeat_ms(kTimeoutMs / 2);
    params.mutable_clock()->set_rate_ppm_max(0);
    params.mutable_workload()->set_clients(0);
  }
  Params draw(const Subject& /*subject*/, const Scenario& asked, uint64_t seed) const override {
    Params params = calm();
    if (!asked.swarm()) return params;
    const Params& given = asked.params();
    draw_raft_params(seed, params);
    if (given.has_nodes()) params.set_spares(std::min(params.spares(), given.nodes() - 1));
    return params;
  }
  void override_with(const Subject& /*subject*/, const Scenario& asked, uint64_t /*seed*/,
                     Params& params) const override {
    params.MergeFrom(asked.params());
    params.set_level(Params::RAFT);
  }

  std::vector<Fault> draw_faults(const Subject& /*subject*/, const Scenario& /*asked*/,
                                 uint64_t /*seed*/, const Params& /*params*/) const override {
    return {};
  }
  std::vector<Move> draw_moves(uint64_t seed, const Params& params) const override {
    const int64_t phase_count = ParamDrawer(seed).between("phases", 5, 55);
    std::vector<Move> moves;
    moves.reserve(static_cast<size_t>(8 * phase_count));
    for (int64_t phase = 0; phase < phase_count; ++phase) {
      draw_phase(seed, static_cast<uint64_t>(phase), params, moves);
    }
    draw_ending(seed, params, moves);
    return moves;
  }

  std::string variation_error(const Scenario& /*varied*/) const override {
    return "a scenario of the level 'raft' cannot be varied";
  }
  std::string error_in(const Subject& /*subject*/, const Params& params) const override {
    // Each move takes a millisecond, so nodes with shorter times would never get ahead.
    const Params::Raft& raft = params.raft();
    if (raft.election_timeout_ms() != kTimeoutMs) {
      return fmt::format("raft.election_timeout_ms is always {} at the level 'raft'", kTimeoutMs);
    }
    if (raft.heartbeat_ms() < kTimeoutMs / 10) {
      return fmt::format("raft.heartbeat_ms must be at least {} at the level 'raft'",
                         kTimeoutMs / 10);
    }
    if (params.nodes() <= kRaftLevelNodesMax) return {};
    return fmt::format("nodes is {}, but the level 'raft' has at most {}", params.nodes(),
                       kRaftLevelNodesMax);
  }
  PlanError error_in(const Subject& /*subject*/, const Fault& /*fault*/,
                     const Params& /*params*/) const override {
    return {"needs another level: the level 'raft' has moves in place of faults", "kind"};
  }

  PlanError move_error(const Move& move, const Params& params) const override {
    constexpr int64_t kCountMax = 1'000'000;
    if (!move.has_kind()) return {"needs the field kind (as in: kind: PROPOSE)", {}};
    if (move.kind() < Move::RUN && move.kind() != Move::WAIT && !move.has_node() &&
        !move.has_role()) {
      return {"needs the field node or role", {}};
    }
    if (const char* field = meaningless_field(move)) {
      return {fmt::format("has the field {}, which means nothing for the kind {}", field,
                          Move::Kind_Name(move.kind())),
              field};
    }
    if (move.has_role() && move.role() != LEADER && move.role() != SUBJECT) {
      return {"can only have the role LEADER or SUBJECT", "role"};
    }
    std::vector<int64_t> members(move.voter().begin(), move.voter().end());
    members.insert(members.end(), move.learner().begin(), move.learner().end());
    std::ranges::sort(members);
    if (std::ranges::adjacent_find(members) != members.end())
      return {"names a member twice", "voter"};
    if (move.has_node()) members.push_back(move.node());
    if (move.has_peer()) members.push_back(move.peer());
    for (const int64_t node : members) {
      if (node >= 1 && node <= params.nodes()) continue;
      return {fmt::format("names node {}; the cluster has nodes 1 .. {}", node, params.nodes()),
              {}};
    }
    if (move.count() < 0 || move.count() > kCountMax) {
      return {fmt::format("needs a count within 0 .. {}", kCountMax), "count"};
    }
    if (move.voter().empty() && !move.learner().empty()) return {"needs a voter", {}};
    if (move.pick() < 0) return {"has a pick below 0", "pick"};
    if (move.has_sent_in() && move.sent_in() < 1)
      return {"needs a sent_in of at least 1", "sent_in"};
    if (move.kind() == Move::RUN && move.count() == 0) return {"needs a count of steps", {}};
    if (move.has_until() && !parse_note_kind(move.until())) {
      return {fmt::format("names the unknown note {} (core/note.h lists all notes)",
                          excerpt(move.until())),
              "until"};
    }
    return {};
  }
};

}  // namespace

std::shared_ptr<const Planner> make_raft_level_planner() {
  return std::make_shared<RaftLevelPlanner>();
}

}  // namespace tally::sim
