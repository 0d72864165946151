#include "sim/server/hosts/witnesses.h"

#include <algorithm>
#include <variant>

namespace tally::sim {

void Witnesses::on_sent(const Raft& raft, const Message& message) {
  if (const auto* append = std::get_if<AppendRequest>(&message)) {
    durable_at_.try_emplace({append->term, append->commit_index}, raft.durable_index());
  }
}

void Witnesses::on_heard(const RaftHost& peer, const Message& message) {
  Position durable;
  if (const auto* append = std::get_if<AppendRequest>(&message)) {
    const auto found = durable_at_.find({append->term, append->commit_index});
    if (found != durable_at_.end()) durable = {append->term, found->second};
  } else if (const auto* reply = std::get_if<AppendReply>(&message)) {
    if (reply->success) durable = {reply->term, reply->match_index};
  } else if (const auto* vote = std::get_if<VoteReply>(&message)) {
    if (vote->granted && !vote->pre_vote) durable.first = vote->term;
  }
  Heard& heard = heard_[peer.id()];
  if (heard.start_count == peer.start_count()) durable = std::max(durable, heard.durable);
  heard = {&peer, peer.start_count(), durable};
}

NodeId Witnesses::find(Position started) const {
  for (const auto& [id, heard] : heard_) {
    const bool remembers = heard.start_count == heard.peer->start_count();
    if (remembers && reached_.contains(id) && heard.durable > started) return id;
  }
  return kNoNode;
}

}  // namespace tally::sim
