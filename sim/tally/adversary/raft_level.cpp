#include "sim/tally/adversary/raft_level.h"

#include <algorithm>
#include <memory>
#include <optional>

#include "sim/plan/declared.h"
#include "sim/tally/adversary/adversary.h"
#include "sim/tally/adversary/move_narrator.h"
#include "sim/tally/adversary/raft_level_planner.h"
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
    if (narrator_) {
      adversary_->on_own_move = [this](size_t number, const Move& move) {
        narrator_->on_own_move(number, move);
      };
      narrator_->record_states(*arena_, 0);
    }
    after_event();
  }

  void after_event() override {
    if (lemmas_.violation()) return;
    const bool was_healing = adversary_->is_healing();
    move_ = adversary_->next();
    if (adversary_->is_healing() && !was_healing) {
      fill_counts();
      planned_count_ = arena_->move_count();
      if (narrator_)
        narrator_->on_healing(*arena_, adversary_->healed(), adversary_->lasting_trouble());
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
      narrator_->record_states(*arena_, adversary_->frozen());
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

}  // namespace

Subject raft_level_subject() {
  Subject subject;
  subject.make_cluster = [](const RunEnv& run) { return std::make_unique<RaftLevelCluster>(run); };
  subject.requests.make_workload = built_in_requests().make_workload;
  subject.planner = make_raft_level_planner();
  declare(subject,
          {"nodes", "spares", "event_count_max", "raft.heartbeat_ms", "raft.append_entries",
           "raft.append_bytes", "raft.inflight_appends", "raft.deferral_us", "raft.lease_ms",
           "raft.snapshot_bytes", "raft.snapshot_piece_bytes", "network.latency_us_max"});
  for (size_t number = 0; number < static_cast<size_t>(NoteKind::snapshot_unreadable); ++number) {
    using enum NoteKind;
    const auto note = static_cast<NoteKind>(number);
    constexpr NoteKind kOfNode[] = {snapshot_resumed, snapshot_begun,      snapshot_failed,
                                    recovered,        recovered_torn_tail, repair_begun};
    if (std::ranges::count(kOfNode, note) == 0) subject.notes.push_back(note);
  }
  subject.outline = outline_of_moves;
  subject.outlines_passing_runs = true;
  return subject;
}

}  // namespace tally::sim
