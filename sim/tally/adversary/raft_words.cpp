#include "sim/tally/adversary/raft_words.h"

#include <fmt/format.h>

#include <variant>

namespace tally {
namespace {

std::string position(LogIndex index, Term term) {
  if (index == LogIndex(0)) return "0";
  return fmt::format("{} (term {})", index.value(), term.value());
}

std::string describe_round(uint64_t round) {
  return round == 0 ? "" : fmt::format(", read round {}", round);
}

std::string describe(const VoteRequest& request) {
  return fmt::format("{} request{}, term {}: log ends at {}",
                     request.pre_vote ? "pre-vote" : "vote",
                     request.transfer ? " of a transfer" : "", request.term.value(),
                     position(request.last_log_index, request.last_log_term));
}

std::string describe(const VoteReply& reply) {
  return fmt::format("{} {}, term {}", reply.pre_vote ? "pre-vote" : "vote",
                     reply.granted    ? "granted"
                     : reply.abstains ? "refused as damaged"
                                      : "refused",
                     reply.term.value());
}

std::string describe(const AppendRequest& request) {
  const std::string after = position(request.prev_log_index, request.prev_log_term);
  if (request.entries.empty()) {
    return fmt::format("heartbeat, term {}: after {}, commit {}{}", request.term.value(), after,
                       request.commit_index.value(), describe_round(request.round));
  }
  return fmt::format("append, term {}: {}..{} after {}, commit {}{}", request.term.value(),
                     request.entries.front().index.value(), request.entries.back().index.value(),
                     after, request.commit_index.value(), describe_round(request.round));
}

std::string describe(const AppendReply& reply) {
  const std::string tail = describe_round(reply.round) + (reply.repair != 0 ? ", damaged" : "") +
                           (reply.full ? ", disk full" : "");
  if (reply.success) {
    return fmt::format("append answer, term {}: matches and durable up to {}{}", reply.term.value(),
                       reply.match_index.value(), tail);
  }
  return fmt::format("append answer, term {}: refused after {}, hint {}{}", reply.term.value(),
                     reply.prev_log_index.value(),
                     position(reply.conflict_index, reply.conflict_term), tail);
}

}  // namespace

std::string describe(const Message& message) {
  if (const auto* vote = std::get_if<VoteRequest>(&message)) return describe(*vote);
  if (const auto* vote_reply = std::get_if<VoteReply>(&message)) return describe(*vote_reply);
  if (const auto* append = std::get_if<AppendRequest>(&message)) return describe(*append);
  if (const auto* append_reply = std::get_if<AppendReply>(&message)) return describe(*append_reply);
  if (const auto* timeout_now = std::get_if<TimeoutNow>(&message)) {
    return fmt::format("campaign now, term {}", timeout_now->term.value());
  }
  if (const auto* piece = std::get_if<SnapshotRequest>(&message)) {
    return fmt::format("snapshot, term {}: up to {}, piece {} of {}{}", piece->term.value(),
                       position(piece->id.last.index, piece->id.last.term), piece->piece + 1,
                       piece->id.piece_count, describe_round(piece->round));
  }
  if (const auto* reply = std::get_if<SnapshotReply>(&message)) {
    return fmt::format("snapshot answer, term {}: needs piece {}{}", reply->term.value(),
                       reply->next_piece + 1, describe_round(reply->round));
  }
  return "not a Raft message";
}

std::string describe(const HardState& hard_state) {
  if (hard_state.voted_for == kNoNode) return fmt::format("term {}", hard_state.term.value());
  if (hard_state.voted_for == kForgottenVote) {
    return fmt::format("term {}, vote forgotten", hard_state.term.value());
  }
  return fmt::format("term {}, vote n{}", hard_state.term.value(), hard_state.voted_for.value());
}

std::string describe(const Members& members) {
  std::string voters;
  std::string learners;
  for (const Member& member : members.list()) {
    (member.votes ? voters : learners) += fmt::format(" {}", member.id.value());
  }
  std::string old;
  for (const Member& member : members.previous()) {
    if (member.votes) old += fmt::format(" {}", member.id.value());
  }
  return fmt::format("voters{}{}{}{}{}", voters, old.empty() ? "" : " and old voters", old,
                     learners.empty() ? "" : ", learners", learners);
}

std::string describe(const Entry& entry) {
  if (entry.type == EntryType::kMembers) return describe(*Members::decode(entry.data.view()));
  return entry.type == EntryType::kNoop ? "no-op" : fmt::format("\"{}\"", entry.data.view());
}

std::vector<std::string> describe_log(const Raft& raft) {
  std::vector<std::string> lines;
  for (LogIndex i = raft.log().base_index() + 1; i <= raft.log().last_index(); ++i) {
    const Entry& entry = raft.log().at(i);
    lines.push_back(fmt::format("  {}: term {}, {}{}", i.value(), entry.term.value(),
                                describe(entry), i <= raft.commit_index() ? ", committed" : ""));
  }
  if (lines.empty()) lines.push_back("  empty");
  return lines;
}

std::string describe_state(const Raft& raft) {
  std::string log = "empty log";
  const EntryMark& base = raft.log().base();
  for (LogIndex i = base.index + 1; i <= raft.log().last_index(); ++i) {
    log = (i == base.index + 1 ? "log of terms" : log) +
          fmt::format(" {}", raft.log().term_at(i).value());
  }
  if (base.index != LogIndex(0))
    log = "snapshot up to " + position(base.index, base.term) + ", " + log;
  if (raft.is_repairing()) log = "damaged, " + log;
  std::string leader;
  if (!raft.is_leader() && raft.leader() != kNoNode) {
    leader = fmt::format(" of n{}", raft.leader().value());
  }
  return fmt::format("n{} {}{}, {}; {}; commit {}, durable {}", raft.id().value(),
                     to_string(raft.role()), leader, describe(raft.hard_state()), log,
                     raft.commit_index().value(), raft.durable_index().value());
}

}  // namespace tally
