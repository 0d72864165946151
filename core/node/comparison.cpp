#include "core/node/comparison.h"

#include <algorithm>
#include <utility>

namespace tally {
namespace {

// A follower may lag by this many intervals, and is still compared.
constexpr size_t kKeptHashCount = 4;
constexpr int kPausesPerInterval = 10;

const StateHash* hash_at(const HashReport& report, LogIndex index) {
  const auto found = std::ranges::find(report.hashes, index, &StateHash::index);
  return found == report.hashes.end() ? nullptr : &*found;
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
  if (members_index_ != node_.raft->members_index()) judge();
}

void Comparison::on_report(NodeId peer, HashReport report) {
  report.hashes.resize(std::min(report.hashes.size(), kKeptHashCount));
  peers_[peer].report = std::move(report);
  if (is_reported(node_.state.applied_index())) take_hash();
  judge();
}

HashReport Comparison::report() const {
  HashReport report{.hashes = hashes_};
  for (const auto& [id, verdict] : verdicts_) {
    if (verdict.is_outvoted) report.outvoted.push_back(id);
  }
  return report;
}

LogIndex Comparison::judged_index() const {
  const auto own = verdicts_.find(node_.raft->id());
  return own == verdicts_.end() ? LogIndex(0) : own->second.index;
}

bool Comparison::is_reported(LogIndex index) const {
  return std::ranges::any_of(
      peers_, [&](const auto& each) { return hash_at(each.second.report, index) != nullptr; });
}

void Comparison::take_hash() {
  const LogIndex applied = node_.state.applied_index();
  const LogIndex newest = hashes_.empty() ? LogIndex(0) : hashes_.back().index;
  if (applied == newest || node_.raft->members().list().size() < 2) return;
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
  if (majority == sides.end()) return;
  for (const auto& [hash, ids] : sides) {
    for (const NodeId id : ids) {
      if (own.index >= verdicts_[id].index) verdicts_[id] = {own.index, hash != majority->first};
    }
  }
}

void Comparison::judge() {
  Raft& raft = *node_.raft;
  members_index_ = raft.members_index();
  const auto is_gone = [&](const auto& each) {
    return each.first != raft.id() && raft.members().find(each.first) == nullptr;
  };
  std::erase_if(peers_, is_gone);
  std::erase_if(differences_, is_gone);
  std::erase_if(verdicts_, is_gone);
  if (raft.members().list().empty()) return;
  for (const StateHash& own : hashes_) compare(own);
  const auto accuses = [&](const auto& each) {
    return std::ranges::count(each.second.report.outvoted, raft.id()) > 0;
  };
  const auto own = verdicts_.find(raft.id());
  raft.set_outvoted(own != verdicts_.end() ? own->second.is_outvoted
                                           : std::ranges::any_of(peers_, accuses));
}

}  // namespace tally
