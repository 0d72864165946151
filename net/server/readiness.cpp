#include "net/server/readiness.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <chrono>
#include <vector>

#include "core/env.h"
#include "core/raft/patience.h"
#include "core/text.h"

namespace tally {
namespace {

// A little less than the time between two reports of a peer.
constexpr Duration kLagMax = std::chrono::milliseconds(900);
constexpr std::chrono::seconds kStallMin{3};
// A group that has entries to commit, and commits none for this many election timeouts, is stalled.
constexpr int kCommitStallTimeouts = 2;
constexpr Duration kSlowCommitMin = std::chrono::seconds(1);
constexpr Duration kSlowCommitMemory = std::chrono::seconds(15);

}  // namespace

std::string free_now_text(uint64_t free_bytes) {
  return free_bytes == kUnknownFreeBytes ? "" : fmt::format("; only {} are free now", free_bytes);
}

void Readiness::on_commit_index(NodeId peer, LogIndex index, Time now) {
  Commits& commits = commits_.try_emplace(peer, Commits{index, index, now}).first->second;
  index = commits.highest = std::max(commits.highest, index);
  if (now - commits.next_reported_at >= kLagMax) commits = {commits.next, index, now, index};
}

void Readiness::on_writes(uint64_t count, uint64_t durable_count, Time now) {
  if (write_count_ <= durable_write_count_ || durable_count > durable_write_count_) {
    writing_since_ = now;
  }
  write_count_ = std::max(write_count_, count);
  durable_write_count_ = durable_count;
}

// Returns for how long this node has waited for its leader's next commit, or 0 if that is not long.
// A slow disk has a warning of its own.
Duration Readiness::slow_wait(const Raft& raft, Time now) const {
  const Duration time = now - std::min(now, std::max(commit_awaited_since_, led_since_));
  return time >= std::max(kSlowCommitMin, Patience::kFactor * raft.disk_time()) ? time
                                                                                : Duration(0);
}

void Readiness::watch_commits(const Raft& raft, Time now) {
  const std::pair leadership(raft.leader(), raft.term());
  if (std::exchange(leadership_, leadership) != leadership) {
    led_since_ = now;
    slow_commit_at_ = Time::min();
  }
  if (commit_index_ != raft.commit_index() && slow_wait(raft, now) > Duration(0)) {
    slow_commit_at_ = now;
    slow_commit_time_ = slow_wait(raft, now);
  }
  if (commit_index_ != raft.commit_index()) commit_awaited_since_ = kNever;
  commit_index_ = raft.commit_index();
  const auto leaders = last_indexes_.find(raft.leader());
  const bool leader_has_more = leaders != last_indexes_.end() && commit_index_ < leaders->second;
  if (leader_has_more || commit_index_ < raft.log().last_index()) {
    commit_awaited_since_ = std::min(commit_awaited_since_, now);
  }
}

void Readiness::judge(const Raft& raft, Duration election_timeout, Time now,
                      net::Status& status) const {
  const auto waited = std::chrono::floor<std::chrono::seconds>(now - writing_since_);
  // A disk that is always slow does not hang.
  const bool is_late = waited >= kStallMin && waited >= Patience::kFactor * raft.disk_time();
  if (write_count_ > durable_write_count_ && !status.disk_full() && is_late) {
    status.set_disk_stalled_seconds(static_cast<uint64_t>(waited.count()));
  }
  const Duration patience = std::max(election_timeout, Patience::kFactor * raft.disk_time());
  if (commit_awaited_since_ <= now - kCommitStallTimeouts * patience) {
    status.set_commit_stalled_ms(
        static_cast<uint64_t>((now - commit_awaited_since_) / std::chrono::milliseconds(1)));
  }
  if (slow_commit_at_ >= now - kSlowCommitMemory) {
    status.set_slow_commit_ms(
        static_cast<uint64_t>(slow_commit_time_ / std::chrono::milliseconds(1)));
    status.set_awaits_slow_commit(slow_wait(raft, now) > Duration(0));
  }
  status.set_doubts_leader(raft.doubts_leader());
  std::vector<NodeId> answering{raft.id()};
  for (const net::Status::Peer& peer : status.peers()) {
    const bool counts = peer.connected() && !peer.silent() && peer.replication() != "repair";
    if (counts) answering.emplace_back(peer.id());
  }
  status.set_lacks_quorum(raft.is_leader() && !raft.members().has_quorum(answering));
  status.set_not_ready(problem(status));
}

std::string Readiness::problem(const net::Status& status) const {
  if (status.role() == "waiting") return "the node is waiting to be added to its group";
  if (status.role() == "removed") return "the node is no member of its group";
  if (status.outvoted()) return "the node's state differs from that of a majority";
  if (!status.missing_founders().empty()) {
    return fmt::format("the cluster is founded when all its first members have met; missing: {}",
                       fmt::join(status.missing_founders(), ", "));
  }
  if (const uint64_t seconds = status.disk_stalled_seconds()) {
    return fmt::format("the disk has not finished a write for {} seconds", seconds);
  }
  if (status.leader() == 0) {
    // A node may hear nothing after the first step of its removal, in which it still votes, or
    // miss even that. The others then refuse it.
    const bool is_unknown = std::ranges::any_of(status.peers(), [](const net::Status::Peer& peer) {
      return peer.refusal() == net::REFUSAL_UNKNOWN_NODE;
    });
    const bool is_leaving =
        status.changing_members() &&
        std::ranges::count(status.members(), status.id(), &net::Member::id) == 0;
    return is_leaving || is_unknown
               ? "the node is no member of its group, or is about to be removed"
               : "no leader is known";
  }
  if (!status.obstacle().empty()) return printable(status.obstacle());
  if (status.applied_index() == 0) return "no log entry has been applied yet";
  if (status.lacks_inodes()) return "the disk is full: writes are refused until inodes are free";
  if (status.disk_full()) {
    return fmt::format("the disk is full: writes are refused until {} bytes are free{}",
                       status.disk_needed_bytes(), free_now_text(status.disk_free_bytes()));
  }
  if (status.quorum_full()) {
    return "writes are refused because too many voters have a full disk or do not answer";
  }
  if (status.lacks_quorum()) return "the node leads, but too few voters answer it";
  if (status.certificate_expires_at() < status.wall_time()) {
    return "the node's certificate has expired, so nobody can connect with TLS";
  }
  std::string stall =
      status.commit_stalled_ms() == 0
          ? ""
          : fmt::format("the node has seen no commit for {} ms", status.commit_stalled_ms());
  if (status.leader() == status.id()) return stall;
  const auto is_leader = [&](const net::Status::Peer& peer) {
    return peer.id() == status.leader() && peer.connected();
  };
  if (std::none_of(status.peers().begin(), status.peers().end(), is_leader)) {
    return fmt::format("there is no connection to the leader, node {}", status.leader());
  }
  const auto commits = commits_.find(NodeId(status.leader()));
  if (commits != commits_.end() && status.applied_index() < commits->second.due.value()) {
    return fmt::format("the node is behind: it has applied {} of {} log entries",
                       status.applied_index(), commits->second.next.value());
  }
  if (status.doubts_leader()) {
    return fmt::format("the leader, node {}, answers no requests", status.leader());
  }
  return stall;
}

}  // namespace tally
