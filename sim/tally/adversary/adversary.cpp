#include "sim/tally/adversary/adversary.h"

#include <algorithm>

#include "core/check.h"
#include "core/draw.h"
#include "sim/plan/plan.h"

namespace tally::sim {
namespace {

// Beyond this, messages are lost, or a held link would collect thousands of heartbeats.
constexpr size_t kFlightsMax = 60;

bool is_large(const Flight& flight) {
  return flight.type == APPEND || flight.type == SNAPSHOT_PIECE;
}

// Each entry counts as one byte.
bool is_snapshot_due(const BareNode& node, const Params& params) {
  const LogIndex covered = node.disk.snapshot ? node.disk.snapshot->last.index : LogIndex(0);
  const auto count = static_cast<uint64_t>(params.raft().snapshot_bytes());
  return node.raft().commit_index() >= covered + count && !node.has_snapshot_to_store() &&
         node.raft().durable_index() > LogIndex(0);
}

}  // namespace

uint64_t Adversary::pick(uint64_t bound) {
  return run_.seed == 0 ? 0 : scale(draw(run_.seed, ++run_.draw_count), bound);
}

const Move* Adversary::next() {
  while (!is_healing()) {
    const bool has_ended =
        run_.until && arena_.note_counts()[static_cast<size_t>(*run_.until)] > run_.count_before;
    if (!has_ended && run_.steps_left-- > 0 && choose_step()) return &move_;
    if (run_.until && !has_ended && on_own_move) on_own_move(position_, spec_.moves[position_ - 1]);
    run_ = {};
    if (position_ == spec_.moves.size()) {
      heal();
    } else if (take(spec_.moves[position_++])) {
      return &move_;
    }
  }
  return choose_healing_step() ? &move_ : nullptr;
}

// Returns true if `move_` is now a move for the arena.
bool Adversary::take(const Move& planned) {
  const int64_t node = node_of(planned);
  run_.seed = static_cast<uint64_t>(planned.pick());
  if (planned.kind() == Move::RUN) {
    run_.steps_left = planned.count();
    if (planned.has_until()) {
      run_.until = parse_note_kind(planned.until());
      run_.count_before = arena_.note_counts()[static_cast<size_t>(*run_.until)];
    }
    constexpr std::array<uint64_t, 4> kPercents = {0, 0, 10, 50};
    run_.reorder_percent = kPercents[pick(4)];
    run_.batch_percent = kPercents[pick(4)];
    run_.copy_percent = kPercents[pick(3)];
    return false;
  }
  if (planned.kind() > Move::RUN) {
    restrict(planned, node);
    if (on_own_move) {
      move_ = planned;
      if (node != 0) move_.set_node(node);
      on_own_move(position_, move_);
    }
    return false;
  }
  move_ = planned;
  move_.clear_role();
  planned.kind() == Move::WAIT ? move_.clear_node() : move_.set_node(node);
  if (planned.has_sent_in()) {
    const auto sent_in = static_cast<size_t>(planned.sent_in());
    move_.set_sent_in(sent_in < position_ ? played_as_[sent_in - 1] : -1);
  }
  if (planned.kind() == Move::CHANGE && planned.voter().empty()) choose_members();
  if (!arena_.allows(move_)) {
    if (on_own_move) on_own_move(position_, planned);
    return false;
  }
  played_as_[position_ - 1] = arena_.move_count() + 1;
  return true;
}

int64_t Adversary::node_of(const Move& planned) const {
  const int64_t given = planned.node();
  if (!planned.has_role()) return given;
  if (planned.role() == SUBJECT && arena_.last_node() != 0) return arena_.last_node();
  // Several nodes may believe that they lead, and each must get its turn.
  const int64_t first = std::max<int64_t>(given, 1);
  for (int64_t i = 0; i < arena_.node_count(); ++i) {
    const int64_t id = 1 + (first - 1 + i) % arena_.node_count();
    if (arena_.node(id).is_up() && arena_.node(id).raft().is_leader()) return id;
  }
  return first;
}

// Adds, removes, promotes or demotes one or two nodes. It prefers a change that the leader accepts.
void Adversary::choose_members() {
  const BareNode& leader = arena_.node(move_.node());
  if (!leader.is_up() || !leader.raft().is_leader()) return;
  const Members& members = leader.raft().members();
  move_.clear_pick();
  for (int attempt = 0; attempt < 4; ++attempt) {
    move_.clear_voter();
    move_.clear_learner();
    const auto count = static_cast<uint64_t>(arena_.node_count());
    const uint64_t first = 1 + pick(count);
    const uint64_t second = chance(50) ? 1 + pick(count) : first;
    for (uint64_t id = 1; id <= count; ++id) {
      const Member* member = members.find(NodeId(id));
      const bool changes = id == first || id == second;
      if (member == nullptr ? !changes : changes && (!arena_.is_present(*member) || chance(25))) {
        continue;
      }
      const bool votes = member != nullptr && member->votes != changes;
      (votes ? move_.mutable_voter() : move_.mutable_learner())->Add(static_cast<int64_t>(id));
    }
    if (leader.raft().members_change_error(arena_.members_in(move_)).empty()) return;
  }
}

void Adversary::restrict(const Move& planned, int64_t node) {
  const Move::Kind kind = planned.kind();
  if (kind == Move::REPEAT) {
    for (Flight& flight : arena_.flights()) flight.has_arrived_before = false;
    return;
  }
  for (int64_t id = 1; id <= arena_.node_count(); ++id) {
    if (node != 0 && id != node) continue;
    if (kind == Move::PAUSE || kind == Move::HEAL) is_paused_[id] = kind == Move::PAUSE;
    if (kind == Move::HOLD_SYNCS || kind == Move::HEAL) holds_syncs_[id] = kind == Move::HOLD_SYNCS;
    if (kind == Move::PAUSE || kind == Move::HOLD_SYNCS) continue;
    for (int64_t peer = 1; peer <= arena_.node_count(); ++peer) {
      if (planned.has_peer() && peer != planned.peer()) continue;
      links_[id][peer] = kind;
    }
  }
}

// Chooses one thing that may happen now. If nothing may, time passes. Returns false if no node
// runs.
bool Adversary::choose_step() {
  std::vector<Flight>& flights = arena_.flights();
  if (flights.size() > kFlightsMax && latency_ == Duration(0)) {
    flights.erase(flights.begin() + static_cast<ptrdiff_t>(pick(kFlightsMax / 2)));
  }
  std::array<std::pair<int64_t, Move::Kind>, 3 * kRaftLevelNodesMax> disk_work;
  size_t work_count = 0;
  ByNode<bool> listens = {};
  for (int64_t id = 1; id <= arena_.node_count(); ++id) {
    if (listens[id] = is_awake(id); !listens[id]) continue;
    if (holds_syncs_[id]) continue;
    if (arena_.node(id).is_writing()) disk_work[work_count++] = {id, Move::SYNC};
    if (arena_.node(id).has_snapshot_to_store()) disk_work[work_count++] = {id, Move::STORE};
    if (is_snapshot_due(arena_.node(id), spec_.params)) {
      disk_work[work_count++] = {id, Move::SNAPSHOT};
    }
  }
  ready_.clear();
  for (size_t i = 0; i < flights.size();) {
    const Flight& flight = flights[i];
    const Move::Kind link = links_[flight.from][flight.to];
    if (link == Move::CUT || (link == Move::CUT_LARGE && is_large(flight))) {
      flights.erase(flights.begin() + static_cast<ptrdiff_t>(i));
      continue;
    }
    if (link != Move::HOLD && !flight.has_arrived_before && listens[flight.to] &&
        flight.sent_at + latency_ <= arena_.now()) {
      ready_.push_back(i);
    }
    ++i;
  }
  move_.Clear();
  if (work_count + ready_.size() == 0 || (run_.seed != 0 && chance(2))) {
    move_.set_kind(Move::TIMEOUT);
    for (int64_t id = 1; id <= arena_.node_count(); ++id) {
      if (listens[id] &&
          (!move_.has_node() || arena_.deadline(id) < arena_.deadline(move_.node()))) {
        move_.set_node(id);
      }
    }
    return move_.has_node();
  }
  if (const uint64_t choice = pick(work_count + ready_.size()); choice < work_count) {
    move_.set_node(disk_work[choice].first);
    move_.set_kind(disk_work[choice].second);
  } else {
    choose_message(ready_[chance(run_.reorder_percent) ? pick(ready_.size()) : 0]);
  }
  if (chance(run_.batch_percent)) move_.set_batched(true);
  return true;
}

// Names the message so that the move still finds it when shrinking has removed other moves.
void Adversary::choose_message(size_t position) {
  const Flight& flight = arena_.flights()[position];
  CHECK(is_awake(flight.to) && links_[flight.from][flight.to] != Move::CUT);
  // A request to take over is so rare that its copy would hardly ever arrive in a later term.
  const bool stays = flight.type == TIMEOUT_NOW ? pick(2) == 1 : chance(run_.copy_percent);
  move_.set_kind(stays ? Move::DELIVER_COPY : Move::DELIVER);
  move_.set_node(flight.to);
  move_.set_peer(flight.from);
  move_.set_message(flight.type);
  move_.set_sent_in(flight.sent_in);
  if (flight.ordinal > 0) move_.set_count(flight.ordinal);
}

}  // namespace tally::sim
