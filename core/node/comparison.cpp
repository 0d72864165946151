#include "core/node/comparison.h"

#include <algorithm>
#include <utility>

namespace tally {
namespace {

// A follower may lag by this many intervals, and is still compared.
constexpr size_t kKeptHashCount = 4;
constexpr int kPausesPerInterval = 10;

const StateHash* hash_at(const HashReport& report, LogIndex index) {
  const auto found = std::ranges::find(report, index, &StateHash::index);
  return found == report.end() ? nullptr : &*found;
}

}  // namespace

void Comparison::on_applied(LogTime before) {
  const auto interval = static_cast<uint64_t>(node_.config.comparison_interval.count());
  const LogTime time = node_.state.log_time();
  // A hash may take long, and no peer remembers those from the early part of a long log.
  const bool is_due =
      before.value() / interval != time.value() / interval &&
      saturating_add(time, kKeptHashCount * interval) > node_.raft->log().last_log_time();
  if (is_due || is_reported(node_.state.applied_index())) take_hash();
}

void Comparison::after_step(Time applied_at) {
  if (applied_at <= node_.now - node_.config.comparison_interval / kPausesPerInterval) take_hash();
  const Raft& raft = *node_.raft;
  if (members_index_ != raft.members_index()) judge();
  // The only voter is the majority, even before it has applied anything.
  if (raft.is_outvoted() && raft.members().has_quorum({raft.id()})) node_.raft->set_outvoted(false);
}

void Comparison::on_report(NodeId peer, HashReport report) {
  report.resize(std::min(report.size(), kKeptHashCount));
  peers_[peer].report = std::move(report);
  if (is_reported(node_.state.applied_index())) take_hash();
  judge();
}

bool Comparison::is_reported(LogIndex index) const {
  return std::ranges::any_of(
      peers_, [&](const auto& each) { return hash_at(each.second.report, index) != nullptr; });
}

void Comparison::take_hash() {
  const LogIndex applied = node_.state.applied_index();
  const LogIndex newest = hashes_.empty() ? LogIndex(0) : hashes_.back().index;
  if (applied == newest || node_.raft->members().list().size() < 2) return;
  if (node_.state.is_within_entry()) return;
  if (hashes_.size() == kKeptHashCount) hashes_.erase(hashes_.begin());
  hashes_.push_back({applied, node_.state.state_hash()});
  judge();
}

void Comparison::compare(const StateHash& own) {
  std::map<uint64_t, std::vector<NodeId>> sides{{own.hash, {node_.raft->id()}}};
  for (auto& [id, peer] : peers_) {
    const StateHash* theirs = hash_at(peer.report, own.index);
    if (theirs == nullptr) continue;
    sides[theirs->hash].push_back(id);
    if (own.index < peer.compared_index) continue;
    peer.compared_index = own.index;
    if (theirs->hash == own.hash) {
      differences_.erase(id);
    } else {
      differences_.try_emplace(id, own.index);
    }
  }
  const auto majority = std::ranges::find_if(
      sides, [&](const auto& side) { return node_.raft->members().has_quorum(side.second); });
  if (majority == sides.end() || own.index < judged_index_) return;
  judged_index_ = own.index;
  node_.raft->set_outvoted(majority->first != own.hash);
}

void Comparison::judge() {
  const Raft& raft = *node_.raft;
  members_index_ = raft.members_index();
  const auto is_gone = [&](const auto& each) { return raft.members().find(each.first) == nullptr; };
  std::erase_if(peers_, is_gone);
  std::erase_if(differences_, is_gone);
  if (raft.members().list().empty()) return;
  for (const StateHash& own : hashes_) compare(own);
}

}  // namespace tally
