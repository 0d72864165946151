#include "sim/tally/adversary/raft_level.h"

#include <fmt/format.h>

#include <algorithm>
#include <memory>
#include <optional>

#include "core/user_text.h"
#include "sim/plan/chosen_oracles.h"
#include "sim/plan/declared.h"
#include "sim/plan/param_drawer.h"
#include "sim/plan/planner.h"
#include "sim/tally/adversary/adversary.h"
#include "sim/tally/adversary/draw_moves.h"
#include "sim/tally/adversary/move_narrator.h"
#include "sim/workload/workload.h"
#include "sim/world/cluster.h"

namespace tally::sim {
namespace {

// Makes each move an event of the world, which adds digests, traces and capsules. There are no
// hosts, clients or faults.
class RaftLevelCluster final : public Cluster {
 public:
  explicit RaftLevelCluster(const RunEnv& run) : Cluster(run), lemmas_(run.spec.params) {}

  Oracles& oracles() override { return lemmas_; }

  void start() override {
    if (run_.narrator.is_enabled() || run_.narrator.chronicle() != nullptr) narrator_.emplace(run_);
    arena_.emplace(run_.spec.seed, run_.spec.params, lemmas_, narrator_ ? &*narrator_ : nullptr);
    adversary_.emplace(run_.spec, *arena_, lemmas_);
    if (narrator_) narrator_->record_states(*arena_, 0);
    after_event();
  }

  void after_event() override {
    if (lemmas_.violation()) return;
    const bool was_healing = adversary_->is_healing();
    move_ = adversary_->next();
    if (adversary_->is_healing() && !was_healing) {
      fill_counts();
      planned_count_ = arena_->move_count();
      if (narrator_) narrator_->on_healing(*arena_, adversary_->healed());
    }
    is_over_ = move_ == nullptr;
    if (!is_over_) run_.hosts.queue.push(arena_->time_of(*move_), EventKind::kPhase, 0);
  }

  void on_event(const Event& /*event*/) override {
    if (run_.spec.record) *run_.result.record.add_move() = *move_;
    arena_->play(*move_);
    RunResult& result = run_.result;
    if (result.first_leader_ms < 0 &&
        arena_->note_counts()[static_cast<size_t>(NoteKind::became_leader)] > 0) {
      result.first_leader_ms = arena_->now().time_since_epoch() / ms(1);
    }
  }

  void record(Digest& digest) override {
    digest.fold(static_cast<uint64_t>(move_->kind()) << 8 | static_cast<uint64_t>(move_->node()));
    const std::vector<Flight>& flights = arena_->flights();
    for (size_t i = flights.size(); i > 0 && flights[i - 1].sent_in == arena_->move_count(); --i) {
      digest.fold(*flights[i - 1].message);
    }
    if (narrator_) {
      narrator_->record_states(*arena_, adversary_->is_healing() ? ~adversary_->healed() : 0);
    }
  }

  void finish(Digest& digest) override {
    digest.fold(lemmas_.committed_index().value());
    run_.result.liveness_excused = adversary_->is_excused();
    if (narrator_) narrator_->on_end(*arena_);
    // If the recovery has not come about, its moves are no cause of that.
    auto& recorded = *run_.result.record.mutable_move();
    if (run_.spec.record && is_over_)
      recorded.erase(recorded.begin() + planned_count_, recorded.end());
  }

  void fill_counts() override {
    RunResult& result = run_.result;
    if (!arena_) return;
    result.notes = arena_->note_counts();
    result.member_changes = lemmas_.member_changes();
    if (std::exchange(has_counted_commits_, true)) return;
    result.committed_count = lemmas_.committed_index().value();
    result.leader_at_safety_end = arena_->newest_leader();
  }

  void after_step(Host& /*host*/) override {}
  const Host* leader() const override { return nullptr; }
  Side leaders_side() const override { return {}; }
  bool begin_fault(const Fault& /*fault*/, Host& /*host*/) override { return false; }
  void step_fault(const Fault& /*fault*/, const std::vector<uint32_t>& /*targets*/,
                  const std::vector<uint32_t>& /*peers*/, uint64_t /*step*/) override {}
  void end_fault(const Fault& /*fault*/, Host& /*host*/) override {}
  bool may_damage(const Host& /*host*/) override { return false; }

 private:
  RaftLemmas lemmas_;
  std::optional<MoveNarrator> narrator_;
  // These two begin in start(), where a failed CHECK is a verdict.
  std::optional<Arena> arena_;
  std::optional<Adversary> adversary_;
  const Move* move_ = nullptr;  // of the next event
  int64_t planned_count_ = 0;   // the moves before healing
  bool has_counted_commits_ = false;
};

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

  std::optional<std::string> adapt(const Subject& /*subject*/,
                                   Scenario& /*built_in*/) const override {
    return std::nullopt;
  }
  std::optional<std::string> misfit_of(const Subject& /*subject*/,
                                       const Fault& /*fault*/) const override {
    return std::nullopt;
  }

  void adjust(Params& params) const override {
    params.set_level(Params::RAFT);
    params.mutable_raft()->set_election_timeout_ms(1000);
    params.mutable_raft()->set_heartbeat_ms(500);
    params.mutable_clock()->set_rate_ppm_max(0);
    params.mutable_workload()->set_clients(0);
  }
  Params draw(const Subject& /*subject*/, const Scenario& asked, uint64_t seed) const override {
    Params params = calm();
    if (!asked.swarm()) return params;
    // The draws that depend on these two must fit what was asked for.
    const Params& given = asked.params();
    if (given.raft().has_election_timeout_ms()) {
      params.mutable_raft()->set_election_timeout_ms(given.raft().election_timeout_ms());
    }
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
    return moves;
  }

  std::string variation_error(const Scenario& /*varied*/) const override {
    return "a scenario of the level 'raft' cannot be varied";
  }
  std::string error_in(const Subject& /*subject*/, const Params& params) const override {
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

Subject raft_level_subject() {
  Subject subject;
  subject.make_cluster = [](const RunEnv& run) { return std::make_unique<RaftLevelCluster>(run); };
  subject.requests.make_workload = built_in_requests().make_workload;
  subject.planner = std::make_shared<RaftLevelPlanner>();
  declare(subject, {"nodes", "spares", "event_count_max", "raft.election_timeout_ms",
                    "raft.heartbeat_ms", "raft.append_entries", "raft.append_bytes",
                    "raft.inflight_appends", "raft.deferral_us", "raft.lease_ms"});
  for (size_t number = 0; number < static_cast<size_t>(NoteKind::snapshot_unreadable); ++number) {
    using enum NoteKind;
    const auto note = static_cast<NoteKind>(number);
    constexpr NoteKind kOfNode[] = {snapshot_resumed, snapshot_begun,      snapshot_failed,
                                    recovered,        recovered_torn_tail, repair_begun};
    if (std::ranges::count(kOfNode, note) == 0) subject.notes.push_back(note);
  }
  subject.outline = outline_of_moves;
  return subject;
}

}  // namespace tally::sim
