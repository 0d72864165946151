#include "sim/tally/adversary/arena.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/check.h"
#include "core/raft/replaced.h"
#include "sim/world/sim_network.h"

namespace tally::sim {
namespace {

NodeId id_of(int64_t number) { return NodeId(static_cast<uint64_t>(number)); }

RaftConfig raft_config_of(const Params& params, int64_t id) {
  const Params::Raft& raft = params.raft();
  RaftConfig config;
  config.id = id_of(id);
  config.directory_id = static_cast<uint64_t>(id);
  const int64_t voter_count = params.nodes() - params.spares();
  for (int64_t voter = 1; voter <= voter_count && id <= voter_count; ++voter) {
    config.voters.push_back(id_of(voter));
  }
  config.election_timeout_min = ms(raft.election_timeout_ms());
  config.heartbeat_interval = ms(raft.heartbeat_ms());
  config.append_entry_count_max = static_cast<uint64_t>(raft.append_entries());
  config.append_bytes_max = static_cast<uint64_t>(raft.append_bytes());
  config.inflight_append_count_max = static_cast<uint64_t>(raft.inflight_appends());
  config.deferral = us(raft.deferral_us());
  config.lease = ms(raft.lease_ms());
  return config;
}

}  // namespace

Arena::Arena(uint64_t seed, const Params& params, RaftLemmas& lemmas, ArenaWatcher* watcher)
    : lemmas_(lemmas),
      watcher_(watcher),
      founders_(initial_members(raft_config_of(params, 1))),
      piece_bytes_(static_cast<uint64_t>(params.raft().snapshot_piece_bytes())) {
  seats_.reserve(static_cast<size_t>(params.nodes()));
  for (int64_t id = 1; id <= params.nodes(); ++id) {
    RaftConfig config = raft_config_of(params, id);
    config.seed = seed;
    // The clocks show very different times, so no node gets away with comparing two of them.
    Seat& added = seats_.emplace_back(Seat{{config, lemmas, sent_}, ms(id * 3 % 5 * 1'000'000)});
    added.node.start(config, clock(added), false);
    added.node.finish_write();
    added.node.step(clock(added), nullptr);
  }
}

VirtualTime Arena::deadline(int64_t id) const {
  const Time own = node(id).deadline();
  if (own == Time::min()) return now_;
  return VirtualTime(own.time_since_epoch() - seats_[static_cast<size_t>(id - 1)].clock_offset);
}

VirtualTime Arena::time_of(const Move& move) const {
  const VirtualTime next = now_ + ms(move.kind() == Move::WAIT ? move.count() : 1);
  const bool waits = move.kind() == Move::TIMEOUT && node(move.node()).is_up();
  return waits ? std::max(next, deadline(move.node())) : next;
}

NodeId Arena::newest_leader() const {
  const Raft* newest = nullptr;
  for (const Seat& one : seats_) {
    if (!one.node.is_up() || !one.node.raft().is_leader()) continue;
    if (newest == nullptr || one.node.raft().term() > newest->term()) newest = &one.node.raft();
  }
  return newest != nullptr ? newest->id() : kNoNode;
}

bool Arena::is_present(const Member& member) const {
  const RaftConfig& config = node(static_cast<int64_t>(member.id.value())).config;
  return member.directory_id == 0 ? !config.voters.empty()
                                  : member.directory_id == config.directory_id;
}

bool Arena::has_intact_quorum(uint32_t ids) const {
  const auto is_quorum = [&](const Members& members) {
    return members.quorum_value<bool>([&](NodeId id) {
      const Seat& one = seats_[id.value() - 1];
      return (ids >> (id.value() - 1) & 1) != 0 && !one.node.disk.is_damaged &&
             one.node.disk.last_index() >= one.lost_index && is_present(*members.find(id));
    });
  };
  const LogIndex committed = lemmas_.committed_index();
  const Members newest = lemmas_.committed_members(committed);
  if (!is_quorum(newest.list().empty() ? founders_ : newest)) return false;
  const auto is_safe = [&](const Entry& entry) {
    return entry.type != EntryType::kMembers ||
           (entry.index <= committed && lemmas_.committed_term(entry.index) == entry.term) ||
           is_quorum(*Members::decode(entry.data.view()));
  };
  return std::ranges::all_of(seats_, [&](const Seat& one) {
    if (!std::ranges::all_of(one.node.disk.entries, is_safe)) return false;
    if (!one.node.is_up()) return true;
    const Log& log = one.node.raft().log();
    for (LogIndex i = log.base_index() + 1; i <= log.last_index(); ++i) {
      if (!is_safe(log.at(i))) return false;
    }
    return true;
  });
}

std::vector<Member> Arena::members_in(const Move& move) const {
  std::vector<Member> members;
  for (const bool votes : {true, false}) {
    for (const int64_t id : votes ? move.voter() : move.learner()) {
      const Member* known = node(move.node()).raft().members().find(id_of(id));
      members.push_back({id_of(id), votes,
                         known != nullptr ? known->directory_id : node(id).config.directory_id});
    }
  }
  std::ranges::sort(members, {}, &Member::id);
  return members;
}

std::vector<Flight>::iterator Arena::find_flight(const Move& move) {
  int64_t skipped = 0;
  return std::ranges::find_if(flights_, [&](const Flight& flight) {
    return flight.to == move.node() && (!move.has_peer() || flight.from == move.peer()) &&
           (!move.has_message() || flight.type == move.message()) &&
           (move.has_sent_in() ? flight.sent_in == move.sent_in() && flight.ordinal == move.count()
                               : skipped++ == move.count());
  });
}

// Follows the rule by which a server takes the messages of a connection.
bool Arena::admits(const Flight& flight) const {
  const BareNode& receiver = node(flight.to);
  if (flight.to_directory != receiver.config.directory_id) return false;
  if (!counts_for_quorum(*flight.message)) return true;
  const Member* member = receiver.raft().members().find(id_of(flight.from));
  if (member == nullptr) return flight.is_from_founder;
  // A lost node's last answers may still arrive when its replacement has become a member.
  return is_present(*member) ||
         is_listed_node(member->directory_id, flight.from_directory, !flight.is_from_founder);
}

bool Arena::allows(const Move& move) {
  if (move.kind() == Move::WAIT) return true;
  const BareNode& one = node(move.node());
  const auto spares_quorum = [&] {
    if (has_intact_quorum(~(1U << (move.node() - 1)))) return true;
    lemmas_.excuse(excuse::kDamageSparesQuorum, "no quorum of intact disks would remain");
    return false;
  };
  switch (move.kind()) {
    case Move::START:
    case Move::START_OLD: return !one.is_up();
    case Move::DAMAGE:
    case Move::FORGET_VOTE: return one.disk.hard_state.term > Term(0) && spares_quorum();
    case Move::NEW_DISK: return spares_quorum();
    case Move::LOSE_WRITE: {
      const std::vector<Entry>& entries = one.disk.entries;
      const bool is_loose =
          !entries.empty() && entries.back().type != EntryType::kMembers &&
          entries.back().index <= lemmas_.committed_index() &&
          (!one.disk.snapshot || one.disk.snapshot->last.index < entries.back().index);
      return is_loose && spares_quorum() &&
             lemmas_.try_lose_entries(static_cast<uint32_t>(move.node() - 1), {entries.back()});
    }
    default: break;
  }
  if (!one.is_up()) return false;
  switch (move.kind()) {
    case Move::DELIVER:
    case Move::DELIVER_COPY: return find_flight(move) != flights_.end();
    case Move::SYNC:
    case Move::SYNC_PART: return one.is_writing();
    case Move::STORE: return one.has_snapshot_to_store();
    case Move::COMMITTED: return lemmas_.committed_index() > LogIndex(0);
    case Move::CHANGE: return !move.voter().empty();
    case Move::GONE: return move.has_peer() || one.raft().leader() != kNoNode;
    case Move::FILL: return !one.is_full();
    case Move::FREE: return one.is_full();
    case Move::JUMP: return deadline(move.node()) > now_ + ms(1);
    default: return true;
  }
}

void Arena::play(const Move& move) {
  CHECK(move.kind() < Move::RUN && sent_.empty());
  now_ = time_of(move);
  ++move_count_;
  const bool delivers = move.kind() == Move::DELIVER || move.kind() == Move::DELIVER_COPY;
  if (watcher_ != nullptr) watcher_->on_move(move, delivers ? &*find_flight(move) : nullptr);
  if (move.kind() == Move::WAIT) return;
  last_node_ = move.node();
  Seat& chosen = seat(move.node());
  if (move.kind() < Move::WAIT) {
    if (give_input(move, chosen.node) && !move.batched()) step(chosen);
  } else if (move.kind() == Move::JUMP) {
    const Duration by = deadline(move.node()) - now_;
    chosen.clock_offset += by;
    lemmas_.on_clock_jump(by);
  } else if (move.kind() == Move::START || move.kind() == Move::START_OLD) {
    start(move);
  } else {
    if (chosen.node.is_up()) {
      chosen.node.crash(move.kind() == Move::CRASH ? static_cast<uint64_t>(move.count()) : 0);
    }
    damage(move);
  }
  launch_messages(chosen.node.config);
}

void Arena::launch_messages(const RaftConfig& sender) {
  // Slow links deliver the flights in this order.
  CHECK(flights_.empty() || flights_.back().sent_at < now_);
  const auto earlier_count = std::ssize(flights_);
  for (Envelope& envelope : sent_) {
    const auto to = static_cast<int64_t>(envelope.to.value());
    CHECK(to >= 1 && to <= node_count() && to != last_node_);
    const MessageType type = type_of(envelope.message);
    const auto ordinal =
        std::count_if(flights_.begin() + earlier_count, flights_.end(),
                      [&](const Flight& other) { return other.to == to && other.type == type; });
    flights_.push_back({.message = std::make_unique<Message>(std::move(envelope.message)),
                        .type = type,
                        .from = last_node_,
                        .to = to,
                        .sent_in = move_count_,
                        .ordinal = ordinal,
                        .sent_at = now_,
                        .from_directory = sender.directory_id,
                        .to_directory = node(to).config.directory_id,
                        .is_from_founder = !sender.voters.empty()});
  }
  sent_.clear();
}

// Returns true if the node must take a step.
bool Arena::give_input(const Move& move, BareNode& node) {
  const auto context = static_cast<uint64_t>(move_count_);
  const LogIndex committed = lemmas_.committed_index();
  switch (move.kind()) {
    case Move::DELIVER:
    case Move::DELIVER_COPY: {
      const auto flight = find_flight(move);
      CHECK(flight != flights_.end());
      const bool is_admitted = admits(*flight);
      const bool stays = flight->has_arrived_before = move.kind() == Move::DELIVER_COPY;
      Message& message = *flight->message;
      if (is_admitted)
        node.add(Received{id_of(flight->from), stays ? message : std::move(message)});
      if (!stays) flights_.erase(flight);
      return is_admitted;
    }
    case Move::SYNC: node.finish_write(); break;
    case Move::SYNC_PART: node.add(PartlySynced{}); break;
    case Move::STORE: return node.store_snapshot();
    case Move::SNAPSHOT:
      return node.take_snapshot(static_cast<uint64_t>(move.count()), piece_bytes_);
    case Move::PROPOSE: node.add(Propose{context, Bytes(fmt::to_string(context))}); break;
    case Move::READ: node.add(ReadRequest{context}); break;
    case Move::COMMITTED:
      node.add(tally::Committed{committed, lemmas_.committed_term(committed)});
      break;
    case Move::TRANSFER: node.add(Transfer{id_of(move.peer())}); break;
    case Move::CHANGE: node.add(ChangeMembers{members_in(move)}); break;
    case Move::GONE:
      node.add(PeerGone{move.has_peer() ? id_of(move.peer()) : node.raft().leader()});
      break;
    case Move::FORWARD: node.add(Forwarded{}); break;
    case Move::ANSWER: node.add(LeaderAnswered{}); break;
    case Move::FILL:
    case Move::FREE: node.add(StorageFull{move.kind() == Move::FILL}); break;
    case Move::PRIORITY: node.raft().set_priority(static_cast<uint64_t>(move.count())); break;
    default: break;
  }
  return true;
}

void Arena::step(Seat& seat) {
  BareNode& node = seat.node;
  const auto tell = [&](const Output& output) { watcher_->on_step(node, output); };
  node.step(clock(seat), watcher_ != nullptr ? std::function(tell) : nullptr);
  for (const Note& note : node.output().notes) {
    ++note_counts_[static_cast<size_t>(note.kind)];
    // Nobody forges a message here, and only LOSE_WRITE takes entries from a node unnoticed.
    const bool is_false = note.kind == NoteKind::follower_lost_entries &&
                          seats_[note.peer.value() - 1].lost_index == LogIndex(0);
    if (!is_impossible(note.kind) && !is_false) continue;
    lemmas_.violate(Oracle::kBeliefs,
                    is_false ? "a leader sees a loss that has not happened"
                             : "a node takes a true message for a forged one",
                    fmt::format("n{} reports: {}", last_node_, note_text(note)));
  }
}

void Arena::start(const Move& move) {
  Seat& chosen = seat(move.node());
  RaftConfig config = chosen.node.config;
  if (move.kind() == Move::START_OLD) {
    config.lease = Duration(0);
    config.feature_level = FeatureLevel::k1;
  }
  chosen.node.start(config, clock(chosen), move.pick() % 2 == 1);
}

void Arena::damage(const Move& move) {
  Seat& chosen = seat(move.node());
  CHECK(!chosen.node.is_up());
  BareNode::Disk& disk = chosen.node.disk;
  if (move.kind() == Move::LOSE_WRITE) {
    chosen.lost_index = std::max(chosen.lost_index, disk.last_index());
    disk.entries.pop_back();
  } else if (move.kind() == Move::NEW_DISK) {
    disk = {};
    chosen.node.config.voters.clear();
    chosen.node.config.directory_id += 100;
    lemmas_.on_disk_replaced(chosen.node.config.id);
  } else if (move.kind() != Move::CRASH) {
    disk.is_damaged = true;
    if (move.pick() % 2 == 1) disk.snapshot.reset();
    disk.base = disk.snapshot ? disk.snapshot->last : EntryMark{};
    disk.entries.clear();
    if (move.kind() == Move::DAMAGE) return;
    const uint64_t term = disk.hard_state.term.value();
    disk.hard_state = {Term(term - std::min(term, static_cast<uint64_t>(move.count()))),
                       kForgottenVote};
  }
}

}  // namespace tally::sim
