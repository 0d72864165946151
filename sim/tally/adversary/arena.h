// Arena is the world of the Raft level: bare nodes, their clocks, and the messages in flight. It
// carries out single moves, and decides nothing by itself.
#pragma once

#include <cstdint>
#include <memory>
#include <vector>

#include "sim/plan/scenario.pb.h"
#include "sim/tally/adversary/bare_node.h"

namespace tally::sim {

// A message that has been sent, and has not arrived.
struct Flight {
  std::unique_ptr<Message> message;
  MessageType type;
  int64_t from;
  int64_t to;
  int64_t sent_in;  // the number of the move, from 1
  int64_t ordinal;  // among the messages of this type that the move has sent to this node, from 0
  VirtualTime sent_at;
  // The directories of the sender and the receiver when the message was sent.
  uint64_t from_directory;
  uint64_t to_directory;
  bool is_from_founder;
  bool has_arrived_before = false;
};

// Tells what happens in an arena, if anybody asks.
class ArenaWatcher {
 public:
  virtual ~ArenaWatcher() = default;
  // Called before each move. `flight` is the message that it delivers, or null.
  virtual void on_move(const Move& move, const Flight* flight) = 0;
  virtual void on_step(const BareNode& node, const Output& output) = 0;
};

class Arena {
 public:
  // Starts all nodes. `watcher` may be null.
  Arena(uint64_t seed, const Params& params, RaftLemmas& lemmas, ArenaWatcher* watcher);
  Arena(const Arena&) = delete;

  // Returns when the move will happen if it is the next one. Each move takes a millisecond.
  VirtualTime time_of(const Move& move) const;
  // Returns false if the move would have no effect, or would destroy more than Raft survives.
  // REQUIRES: its kind is below RUN. It has a node but no role, and CHANGE has its members.
  bool allows(const Move& move);
  // REQUIRES: allows(move) has just returned true.
  void play(const Move& move);

  VirtualTime now() const { return now_; }
  int64_t node_count() const { return std::ssize(seats_); }
  const BareNode& node(int64_t id) const { return seats_[static_cast<size_t>(id - 1)].node; }
  // When the node wants its next step. REQUIRES: it is up.
  VirtualTime deadline(int64_t id) const;
  // The node of the last move, or 0.
  int64_t last_node() const { return last_node_; }
  // Returns kNoNode if no node leads.
  NodeId newest_leader() const;
  // How many moves were played.
  int64_t move_count() const { return move_count_; }
  // How often the nodes have reported each NoteKind.
  const std::vector<uint64_t>& note_counts() const { return note_counts_; }
  // Oldest first. The caller may remove messages, and so lose them.
  std::vector<Flight>& flights() { return flights_; }
  // Returns false if the member is an earlier node with the same id, whose disk is lost.
  bool is_present(const Member& member) const;
  // Returns true if the intact nodes among `ids` are a quorum of all members that may still count.
  // Bit i - 1 stands for node i.
  bool has_intact_quorum(uint32_t ids) const;
  // Returns the members to which CHANGE would change those of the leader.
  std::vector<Member> members_in(const Move& move) const;

 private:
  struct Seat {
    BareNode node;
    Duration clock_offset;
    // The node has lost this entry without noticing, and counts as damaged until it is back.
    LogIndex lost_index = {};
  };

  Seat& seat(int64_t id) { return seats_[static_cast<size_t>(id - 1)]; }
  Time clock(const Seat& seat) const { return Time(now_.time_since_epoch() + seat.clock_offset); }
  std::vector<Flight>::iterator find_flight(const Move& move);
  bool give_input(const Move& move, BareNode& node);
  bool admits(const Flight& flight) const;
  void start(const Move& move);
  void damage(const Move& move);
  void step(Seat& seat);
  void launch_messages(const RaftConfig& sender);

  RaftLemmas& lemmas_;
  ArenaWatcher* const watcher_;
  const Members founders_;
  const uint64_t piece_bytes_;
  std::vector<Envelope> sent_;  // in this move
  std::vector<Seat> seats_;
  std::vector<Flight> flights_;
  VirtualTime now_{};
  int64_t last_node_ = 0;
  int64_t move_count_ = 0;
  std::vector<uint64_t> note_counts_ = std::vector<uint64_t>(kNoteCount);
};

}  // namespace tally::sim
