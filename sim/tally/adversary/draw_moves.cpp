#include "sim/tally/adversary/draw_moves.h"

#include <algorithm>
#include <array>
#include <string>

#include "core/draw.h"
#include "core/note.h"
#include "sim/plan/param_drawer.h"
#include "sim/plan/streams.h"

namespace tally::sim {
namespace {

// A kind of strike. A run has it with a weight of `least`, or up to `most` above that.
struct Strike {
  Move::Kind kind;
  uint64_t least;
  uint64_t most;
  uint64_t leader_percent;  // how often it hits a leader
};
constexpr Strike kStrikes[] = {
    {Move::PROPOSE, 4, 6, 95},  {Move::READ, 0, 6, 90},        {Move::COMMITTED, 0, 2, 0},
    {Move::TRANSFER, 0, 6, 95}, {Move::CHANGE, 0, 18, 100},    {Move::SNAPSHOT, 0, 8, 50},
    {Move::TIMEOUT, 1, 6, 10},  {Move::GONE, 0, 6, 20},        {Move::FORWARD, 0, 3, 0},
    {Move::ANSWER, 0, 1, 0},    {Move::FILL, 0, 3, 30},        {Move::FREE, 1, 3, 0},
    {Move::PRIORITY, 0, 1, 0},  {Move::SYNC_PART, 0, 1, 50},   {Move::WAIT, 0, 6, 0},
    {Move::JUMP, 0, 3, 10},     {Move::CRASH, 0, 6, 30},       {Move::START, 3, 6, 0},
    {Move::DAMAGE, 0, 4, 20},   {Move::FORGET_VOTE, 0, 4, 20}, {Move::LOSE_WRITE, 0, 2, 10},
    {Move::NEW_DISK, 0, 3, 20}, {Move::REPEAT, 0, 6, 0}};

// Each of these begins a time in which a node depends on something that has not happened yet.
constexpr NoteKind kLikelyEnds[] = {NoteKind::became_leader,
                                    NoteKind::became_leader,
                                    NoteKind::became_leader,
                                    NoteKind::became_candidate,
                                    NoteKind::vote_granted,
                                    NoteKind::entries_appended,
                                    NoteKind::committed,
                                    NoteKind::committed,
                                    NoteKind::log_truncated,
                                    NoteKind::members_change_begun,
                                    NoteKind::members_changed,
                                    NoteKind::transfer_sent,
                                    NoteKind::snapshot_piece_received,
                                    NoteKind::snapshot_installed,
                                    NoteKind::follower_damaged,
                                    NoteKind::repair_index_known};

class PhaseDrawer {
 public:
  PhaseDrawer(uint64_t seed, uint64_t phase, const Params& params, std::vector<Move>& moves)
      : seed_(draw(seed, static_cast<uint64_t>(Stream::kMove))),
        phase_(phase),
        params_(params),
        moves_(moves) {}

  void draw_all() {
    if (chance(60)) draw_obstacles();
    Move& run = add(Move::RUN);
    run.set_count(between(1, int64_t{2} << between(0, 6)));
    run.set_pick(between(1, 1'000'000));
    if (chance(65)) {
      const auto any = static_cast<int64_t>(NoteKind::snapshot_unreadable) - 1;
      const auto likely = kLikelyEnds[between(0, std::ssize(kLikelyEnds) - 1)];
      run.set_until(
          std::string(kNoteNames[chance(50) ? static_cast<int64_t>(likely) : between(0, any)]));
      run.set_count(run.count() + 20);
    }
    for (int64_t left = between(1, 2); left > 0; --left) draw_strike();
  }

 private:
  int64_t between(int64_t low, int64_t high) {
    const uint64_t bits = draw(seed_, phase_, ++draw_count_);
    return low + static_cast<int64_t>(scale(bits, static_cast<uint64_t>(high - low + 1)));
  }
  bool chance(uint64_t percent) { return static_cast<uint64_t>(between(1, 100)) <= percent; }
  int64_t any_node() { return between(1, params_.nodes()); }

  Move& add(Move::Kind kind, int64_t node = 0, int64_t peer = 0) {
    Move& move = moves_.emplace_back();
    move.set_kind(kind);
    if (node != 0) move.set_node(node);
    if (peer != 0) move.set_peer(peer);
    return move;
  }

  void draw_obstacles() {
    add(Move::HEAL);
    constexpr std::array kKinds = {Move::HOLD, Move::HOLD, Move::CUT, Move::CUT, Move::CUT_LARGE};
    const Move::Kind kind = kKinds[static_cast<size_t>(between(0, 4))];
    const int64_t style = between(0, 4);
    const int64_t one = any_node();
    const int64_t other = params_.nodes() > 3 && chance(50) ? any_node() : one;
    if (style == 1) {
      for (int64_t left = between(1, params_.nodes()); left > 0; --left) {
        const int64_t from = any_node();
        add(kind, from, any_node());
      }
    } else if (style == 2) {
      add(kind, one).set_role(chance(50) ? LEADER : SUBJECT);
    } else if (style > 2) {
      for (const int64_t node : {one, other}) {
        add(kind, node);
        add(kind, 0, node);
        if (one == other) break;
      }
      if (one != other) {
        add(Move::OPEN, one, other);
        add(Move::OPEN, other, one);
      }
    }
    if (chance(20)) add(Move::PAUSE, any_node());
    if (chance(35)) add(Move::HOLD_SYNCS, any_node());
    if (chance(10)) add(Move::HOLD_SYNCS).set_role(SUBJECT);
  }

  // Each run leaves some kinds out, so that the others meet more often (swarm testing).
  uint64_t weight_of(const Strike& strike) const {
    // A replaced node needs a change of the members, and a wrong clock voids the rules for leases.
    if (strike.kind == Move::NEW_DISK && weight_of(kStrikes[4]) == 0) return 0;
    if (strike.kind == Move::JUMP && params_.raft().lease_ms() > 0) return 0;
    const uint64_t bits = draw(seed_, static_cast<uint64_t>(strike.kind));
    const bool is_on = bits % 10 < 6 || (strike.kind == Move::CHANGE && params_.spares() > 0);
    return strike.least + (is_on ? 1 + scale(bits, strike.most) : 0);
  }

  const Strike& choose_strike() {
    std::array<int64_t, std::size(kStrikes)> sums{};
    int64_t sum = 0;
    for (size_t i = 0; i < sums.size(); ++i) {
      sums[i] = sum += static_cast<int64_t>(weight_of(kStrikes[i]));
    }
    return kStrikes[std::ranges::lower_bound(sums, between(1, sum)) - sums.begin()];
  }

  void draw_strike() {
    const Strike& strike = choose_strike();
    Move move;
    move.set_kind(strike.kind);
    move.set_node(any_node());
    if (chance(strike.leader_percent)) {
      move.set_role(LEADER);
    } else if (chance(40)) {
      move.set_role(SUBJECT);
    }
    if (strike.kind < Move::WAIT && chance(20)) move.set_batched(true);
    int64_t count = 1;
    switch (strike.kind) {
      case Move::PROPOSE: count = between(1, 3); break;
      case Move::TRANSFER:
      case Move::GONE:
        if (chance(strike.kind == Move::GONE ? 30 : 70)) move.set_peer(any_node());
        break;
      case Move::CHANGE: move.set_pick(between(1, 1'000'000)); break;
      case Move::SNAPSHOT: move.set_count(chance(70) ? 0 : between(1, 3)); break;
      case Move::PRIORITY: move.set_count(between(0, 2)); break;
      case Move::CRASH: move.set_count(chance(50) ? 0 : between(1, 4)); break;
      case Move::DAMAGE: move.set_pick(between(0, 1)); break;
      case Move::FORGET_VOTE:
        move.set_pick(between(0, 1));
        move.set_count(between(0, 3));
        break;
      case Move::WAIT:
        add(Move::WAIT).set_count(params_.raft().election_timeout_ms() * between(1, 20) / 10);
        return;
      case Move::REPEAT: add(Move::REPEAT); return;
      case Move::START:
      case Move::FREE:
      case Move::FORWARD:
        for (int64_t node = 1; node <= params_.nodes(); ++node) {
          if (chance(70)) add(strike.kind, node);
        }
        return;
      default: break;
    }
    const bool crashes = strike.kind >= Move::CRASH;
    moves_.insert(moves_.end(), static_cast<size_t>(count), move);
    if (!crashes || (strike.kind == Move::CRASH && chance(50))) return;
    Move& start = add(chance(15) ? Move::START_OLD : Move::START);
    start.set_role(SUBJECT);
    if (chance(25)) start.set_pick(1);
  }

  const uint64_t seed_;
  const uint64_t phase_;
  const Params& params_;
  std::vector<Move>& moves_;
  uint64_t draw_count_ = 0;
};

}  // namespace

void draw_raft_params(uint64_t seed, Params& params) {
  const ParamDrawer drawer(seed);
  params.set_nodes(drawer.one_of("nodes", {2, 3, 3, 3, 3, 4, 4, 5}));
  if (drawer.chance("has_spares", 40))
    params.set_spares(drawer.between("spares", 0, params.nodes() - 1));
  Params::Raft& raft = *params.mutable_raft();
  const int64_t timeout_ms = raft.election_timeout_ms();
  raft.set_heartbeat_ms(timeout_ms / drawer.between("raft.heartbeat_ms", 2, 3));
  raft.set_append_entries(drawer.one_of("raft.append_entries", {1, 1, 2, 3, 4}));
  if (drawer.chance("raft.append_bytes", 10)) raft.set_append_bytes(4);
  raft.set_inflight_appends(drawer.between("raft.inflight_appends", 1, 3));
  raft.set_lease_ms(drawer.chance("raft.lease_ms", 40) ? timeout_ms : 0);
  raft.set_deferral_us(drawer.chance("raft.deferral_us", 20) ? 100 * timeout_ms : 0);
  // Faults should also meet a snapshot that is half sent.
  if (drawer.chance("has_small_pieces", 30)) raft.set_snapshot_piece_bytes(16384);
  if (drawer.chance("has_eager_snapshots", 25)) {
    raft.set_snapshot_bytes(drawer.between("raft.snapshot_bytes", 1, 3));
  }
  if (!drawer.chance("has_slow_links", params.nodes() == 5 ? 30 : 8)) return;
  params.mutable_network()->set_latency_us_max(
      timeout_ms * drawer.one_of("network.latency_us_max", {150, 150, 600, 1500}));
  if (drawer.chance("raft.snapshot_piece_bytes", 50)) raft.set_snapshot_piece_bytes(4096);
}

void draw_phase(uint64_t seed, uint64_t phase, const Params& params, std::vector<Move>& moves) {
  PhaseDrawer(seed, phase, params, moves).draw_all();
}

void draw_ending(uint64_t seed, const Params& params, std::vector<Move>& moves) {
  if (!ParamDrawer(seed).chance("ending", params.network().latency_us_max() > 1000 ? 80 : 10))
    return;
  for (int64_t node = 1; node <= params.nodes(); ++node) {
    Move& move = moves.emplace_back();
    move.set_kind(Move::SNAPSHOT);
    move.set_node(node);
  }
}

}  // namespace tally::sim
