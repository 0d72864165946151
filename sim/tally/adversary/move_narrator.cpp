#include "sim/tally/adversary/move_narrator.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <span>

#include "sim/tally/adversary/raft_words.h"

namespace tally::sim {
namespace {

std::string move_text(const Move& move, const Flight* flight) {
  const char* snapshot = move.pick() % 2 == 1 ? " and its snapshot" : "";
  switch (move.kind()) {
    case Move::DELIVER:
    case Move::DELIVER_COPY:
      return fmt::format("n{} -> n{}: {}", flight->from, flight->to, describe(*flight->message));
    case Move::SYNC: return "its write becomes durable";
    case Move::SYNC_PART: return "its write makes progress";
    case Move::STORE: return "its disk takes the next step with the leader's snapshot";
    case Move::TIMEOUT: return "its timer goes off";
    case Move::PROPOSE: return "a client proposes an entry";
    case Move::READ: return "a client asks to read";
    case Move::COMMITTED: return "hears of the newest committed entry";
    case Move::TRANSFER:
      return move.has_peer() ? fmt::format("is asked to hand over to n{}", move.peer())
                             : "is asked to hand over";
    case Move::CHANGE:
      return fmt::format("is asked to change to voters {}{}{}", fmt::join(move.voter(), " "),
                         move.learner().empty() ? "" : ", learners ",
                         fmt::join(move.learner(), " "));
    case Move::SNAPSHOT: return "takes a snapshot, if it has committed anything new";
    case Move::GONE:
      return fmt::format("is told that {} has ended",
                         move.has_peer() ? fmt::format("n{}", move.peer()) : "its leader");
    case Move::FORWARD: return "forwards a request";
    case Move::ANSWER: return "its leader answers a request";
    case Move::FILL: return "its disk becomes full";
    case Move::FREE: return "its disk has room again";
    case Move::PRIORITY: return fmt::format("gets the priority {}", move.count());
    case Move::WAIT: return fmt::format("{} ms have passed", move.count());
    case Move::JUMP: return "its clock jumps to its next deadline";
    case Move::CRASH:
      return move.count() > 0 ? "crashes; some of its write may survive" : "crashes";
    case Move::START: return "starts";
    case Move::START_OLD: return "starts without leases, and with the lowest feature level";
    case Move::DAMAGE: return fmt::format("crashes, and loses its log{}", snapshot);
    case Move::FORGET_VOTE: return fmt::format("crashes, and loses its vote, its log{}", snapshot);
    case Move::LOSE_WRITE: return "crashes, and loses its last entry without noticing";
    default: return "crashes, and gets a new disk";
  }
}

std::string disk_text(const BareNode::Disk& disk) {
  std::string terms;
  for (const Entry& entry : disk.entries) terms += fmt::format(" {}", entry.term.value());
  const uint64_t base = disk.base.index.value();
  return fmt::format("{}; {}{}", describe(disk.hard_state),
                     base == 0 ? "" : fmt::format("snapshot up to {}, ", base),
                     terms.empty() ? "empty log" : "log of terms" + terms);
}

std::string state_text(const BareNode& node) {
  if (!node.is_up())
    return fmt::format("n{} down, {}", node.config.id.value(), disk_text(node.disk));
  const Raft& raft = node.raft();
  const bool has_changed = raft.members_index() != LogIndex(0);
  return describe_state(raft) + (has_changed ? "; " + describe(raft.members()) : "");
}

Standing standing_of(const Raft& raft) {
  if (raft.is_repairing()) return Standing::kRepairing;
  if (raft.is_leader()) return Standing::kLeader;
  if (raft.role() != Raft::Role::kFollower) return Standing::kCandidate;
  if (raft.members().find(raft.id()) == nullptr) return Standing::kOutsider;
  return raft.members().is_voter(raft.id()) ? Standing::kFollower : Standing::kLearner;
}

void record_raft(const Raft& raft, Story& story, Story::NodeState& state) {
  const Log& log = raft.log();
  static_cast<NodeStatus&>(state) = {.role = raft.role(),
                                     .term = raft.term(),
                                     .voted_for = raft.hard_state().voted_for,
                                     .leader = raft.leader(),
                                     .base_index = log.base_index(),
                                     .last_index = log.last_index(),
                                     .last_term = log.last_term(),
                                     .durable_index = raft.durable_index(),
                                     .commit_index = raft.commit_index(),
                                     .applied_index = raft.commit_index(),
                                     .is_repairing = raft.is_repairing()};
  state.host_state = Host::State::kUp;
  state.votes = raft.members().is_voter(raft.id());
  state.is_member = raft.members().find(raft.id()) != nullptr;
  story.record_log_entries(
      state.host, state, [&](LogIndex index) { return log.term_at(index); },
      [&](LogIndex index) { return describe(log.at(index)); });
  story.record_detail(state.host, Story::Topic::kMembers, describe(raft.members()));
}

}  // namespace

void MoveNarrator::write(Who who, std::string words, TraceLine::Kind kind) {
  run_.narrator.write_line({run_.hosts.queue.now(), who, std::move(words), kind});
}

void MoveNarrator::on_move(const Move& move, const Flight* flight) {
  const VirtualTime now = run_.hosts.queue.now();
  const Who who =
      move.has_node() ? Who::node(static_cast<uint64_t>(move.node())) : Who{Who::kWorld};
  if (Chronicle* chronicle = run_.narrator.chronicle(); chronicle && move.kind() >= Move::CRASH) {
    chronicle->record_line(now, who, move_text(move, flight));
  }
  // A leader is told with the votes that have reached it, and not with all that were cast.
  const auto* vote = flight != nullptr ? std::get_if<VoteReply>(flight->message.get()) : nullptr;
  if (Chronicle* chronicle = run_.narrator.chronicle();
      chronicle && vote && vote->granted && !vote->pre_vote) {
    chronicle->record_note(now, static_cast<uint32_t>(flight->from - 1),
                           {NoteKind::vote_granted, NodeId(who.number), vote->term.value()});
  }
  if (!run_.narrator.is_enabled()) return;
  write(who, move_text(move, flight) + (move.batched() ? " (waits for its next step)" : ""),
        TraceLine::kPlain);
  if (run_.story == nullptr || !move.has_node()) return;
  run_.story->mark_host_affected(static_cast<uint32_t>(move.node() - 1));
  if (flight == nullptr) return;
  run_.story->add_message({.sent_at = flight->sent_at,
                           .at = now,
                           .from = Endpoint(static_cast<uint64_t>(flight->from)),
                           .to = Endpoint(static_cast<uint64_t>(flight->to)),
                           .type = flight->type,
                           .text = describe(*flight->message)});
}

void MoveNarrator::on_own_move(size_t number, const Move& move) {
  const bool is_idle = move.kind() < Move::RUN;
  if (is_idle) idle_moves_.push_back(number);
  const bool is_run = move.kind() == Move::RUN;
  if (is_run) cut_runs_.push_back(number);
  if (!run_.narrator.is_enabled()) return;
  const char* outcome = is_idle ? " has no effect" : is_run ? " ends without its note" : "";
  write({Who::kWorld}, fmt::format("move {}{}: {}", number, outcome, move.ShortDebugString()),
        TraceLine::kAside);
}

void MoveNarrator::on_step(const BareNode& node, const Output& output) {
  const uint64_t id = node.config.id.value();
  const auto host = static_cast<uint32_t>(id - 1);
  for (const Note& note : output.notes) {
    if (Chronicle* chronicle = run_.narrator.chronicle();
        chronicle && note.kind != NoteKind::vote_granted) {
      chronicle->record_note(run_.hosts.queue.now(), host, note);
    }
  }
  if (!run_.narrator.is_enabled()) return;
  if (run_.story != nullptr) run_.story->mark_messages_handled(host);
  const Who who = Who::node(id);
  for (const Note& note : output.notes) write(who, note_text(note), TraceLine::kDetail);
  const auto tell = [&](const char* verb, uint64_t to, const Message& message) {
    write(who, fmt::format("{} n{}: {}", verb, to, describe(message)), TraceLine::kAside);
  };
  for (const Envelope& one : output.send_now) tell("sends", one.to.value(), one.message);
  for (const auto& piece : output.snapshot_sends) tell("sends", piece.to.value(), piece.request);
  for (const Envelope& one : output.send_when_durable) {
    tell("will, once durable, send", one.to.value(), one.message);
  }
  tell_state(node);
}

void MoveNarrator::tell_state(const BareNode& node) {
  const uint64_t id = node.config.id.value();
  const std::string text = state_text(node);
  if (std::exchange(states_[id - 1], text) != text) write(Who::node(id), text, TraceLine::kDetail);
}

void MoveNarrator::record_states(const Arena& arena, uint32_t frozen) {
  for (uint32_t host = 0; host < arena.node_count(); ++host) {
    const BareNode& node = arena.node(host + 1);
    if (run_.narrator.is_enabled() && arena.last_node() == host + 1) tell_state(node);
    if (Chronicle* chronicle = run_.narrator.chronicle()) {
      const Standing standing = (frozen >> host & 1) != 0 ? Standing::kFrozen
                                : node.is_up()            ? standing_of(node.raft())
                                                          : Standing::kDown;
      chronicle->record_standing(run_.hosts.queue.now(), host, standing,
                                 node.is_up() ? node.raft().term() : Term(0));
    }
    if (run_.story == nullptr) continue;
    Story::NodeState state;
    state.host = host;
    if (node.is_up()) record_raft(node.raft(), *run_.story, state);
    run_.story->record_state(state);
  }
}

void MoveNarrator::on_healing(const Arena& arena, uint32_t healed, const std::string& trouble) {
  std::string names;
  for (int64_t id = 1; id <= arena.node_count(); ++id) {
    if ((healed >> (id - 1) & 1) != 0) add_to_list(names, ", ", fmt::format("n{}", id));
  }
  run_.narrator.write_main_line(run_.hosts.queue.now(), {Who::kPhase},
                                "heals " + names + ", and loses all messages in flight" +
                                    (trouble.empty() ? "" : "; from now on, " + trouble));
}

void MoveNarrator::on_end(const Arena& arena) {
  const auto remark = [&](const char* what, const std::vector<size_t>& numbers) {
    constexpr size_t kListedMax = 10;
    if (numbers.empty()) return;
    const std::span listed(numbers.data(), std::min(numbers.size(), kListedMax));
    ++run_.result.remarks[fmt::format("{}: move {}{}", what, fmt::join(listed, ", "),
                                      numbers.size() > kListedMax ? ", ..." : "")];
  };
  remark("no effect", idle_moves_);
  remark("ended before its note", cut_runs_);
  if (!run_.narrator.is_enabled()) return;
  write({Who::kWorld}, "the nodes at the end:", TraceLine::kPlain);
  for (int64_t id = 1; id <= arena.node_count(); ++id) {
    write(Who::node(static_cast<uint64_t>(id)), state_text(arena.node(id)), TraceLine::kDetail);
    if (!arena.node(id).is_up() || id != arena.last_node()) continue;
    write(Who::node(static_cast<uint64_t>(id)),
          fmt::format("n{} has on its disk: {}", id, disk_text(arena.node(id).disk)),
          TraceLine::kDetail);
  }
}

// A message is told when it arrives, or if the last step sends it. A run that does not recover
// shows how the recovery begins, because its end only repeats itself.
Outline outline_of_moves(const RunResult& result, const Story& story, size_t line_count_max) {
  constexpr uint64_t kHealingStepCount = 20;
  std::vector<TraceLine> lines(story.lines().begin(), story.lines().end());
  if (line_count_max == 0 || lines.empty()) return {lines, "all steps:\n"};
  const uint64_t last = lines.back().event;
  const auto healing = std::ranges::find(lines, Who{Who::kPhase}, &TraceLine::who);
  const bool is_stuck = result.violates(Oracle::kLiveness) || result.violates(Oracle::kConvergence);
  const uint64_t healed = healing == lines.end() ? 0 : healing->event;
  const uint64_t end = is_stuck ? std::min(last, healed + kHealingStepCount) : last;
  const auto failing = std::ranges::find(lines, last, &TraceLine::event);
  if (result.violation && !is_stuck) failing->mark = TraceLine::Mark::kViolation;
  const uint64_t first = end - std::min<uint64_t>(end, line_count_max);
  Outline outline{{},
                  first == 0 && end == last ? "all steps:\n"
                  : is_stuck                ? "the beginning of the recovery, and its end:\n"
                                            : "the last steps:\n"};
  for (TraceLine& line : lines) {
    if (line.kind == TraceLine::kAside && line.event != last) continue;
    if (line.event == last || line.who.kind == Who::kPhase ||
        (line.event > first && line.event <= end)) {
      outline.lines.push_back(std::move(line));
      continue;
    }
    if (outline.lines.empty() || outline.lines.back().kind != TraceLine::kOmission) {
      outline.lines.push_back({.at = line.at, .kind = TraceLine::kOmission});
    }
    ++outline.lines.back().count;
  }
  return outline;
}

}  // namespace tally::sim
