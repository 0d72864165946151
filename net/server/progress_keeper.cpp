#include "net/server/progress_keeper.h"

#include <algorithm>
#include <chrono>
#include <utility>
#include <vector>

#include "core/next_multiple.h"
#include "net/server/hash_reports.h"

namespace tally {
namespace {

constexpr Duration kProgressReportInterval = std::chrono::seconds(1);
// When a leader has gone, the election gets the disk first.
constexpr Duration kStoreBatchCountsDelay = std::chrono::milliseconds(100);
// Writing the file NODE takes two syncs, and must leave nearly all of a slow disk to the log.
constexpr int kSyncsPerStoreMin = 40;

}  // namespace

void ProgressKeeper::after_step(Time at, const Node& node, uint64_t batch, Transport& transport) {
  const Raft& raft = node.raft();
  update_members(raft, transport);
  transport.set_needs(/*leader=*/raft.leader() == kNoNode, /*repair=*/raft.is_repairing());
  transport.receipts().sign(raft, batch);
  transport.send_due_receipts(at);
  // The identity needs a moment in which the file NODE is at rest, so it comes first.
  report_progress(at, node, node_file_.has_stored_batch() ? batch : 0, transport);
  store_batch_counts(at, node, batch, transport);
}

// If the group's members have changed, passes the new list to the transport, and saves it in the
// data directory's file "NODE". A restarting node needs this copy to find its peers, because it
// connects to them before it reads its log.
void ProgressKeeper::update_members(const Raft& raft, Transport& transport) {
  // After a restart, only the file knows that the last change is committed. Those whom that change
  // has removed must not pass for members again.
  const bool is_changing =
      raft.is_changing_members() &&
      (raft.members().is_changing() || node_file_.members_index() != raft.members_index() ||
       node_file_.members().members != raft.members().list());
  // Outside a change, the list can be compared without a copy.
  const bool is_known = raft.members_index() == members_.index &&
                        (is_changing ? raft.reachable_members() == members_.members
                                     : raft.members().list() == members_.members);
  if (!is_known) {
    members_ = {.index = raft.members_index(),
                .members = is_changing ? raft.reachable_members() : raft.members().list()};
    transport.set_members(members_);
  }
  // An uncommitted change of the members can still be undone, so store only committed ones.
  if (members_.index <= raft.commit_index()) node_file_.store_members(members_);
}

// Tells the peers and the clients what they must know about this node.
void ProgressKeeper::report_progress(Time at, const Node& node, uint64_t batch,
                                     Transport& transport) {
  const bool has_news = identity_keeper_.step(node.raft());
  transport.announce_identity();
  if (!has_news && at < progress_due_at_) return;
  progress_due_at_ = next_multiple(at, kProgressReportInterval);
  net::LogProgress progress;
  progress.set_commit_index(node.raft().commit_index().value());
  progress.set_last_index(node.raft().log().last_index().value());
  put_hashes(node.comparison().report(), progress);
  *progress.mutable_ports() = ports_;
  identity_keeper_.fill_in(progress);
  transport.broadcast_log_progress(batch, std::move(progress));
}

void ProgressKeeper::store_batch_counts(Time at, const Node& node, uint64_t batch,
                                        Transport& transport) {
  // A stopped peer may be restarted from an old backup. Its log then has fewer writes than the peer
  // last reported to us, which reveals the loss. The reported counts must survive our own restart
  // too. So save them to disk soon after any peer stops or starts.
  if (transport.take_peer_change()) {
    store_batch_counts_at_ = std::min(store_batch_counts_at_, at + kStoreBatchCountsDelay);
  }
  node_file_.record_batch_count(batch);
  // Record the name of the state machine only when there is a leader, which shows that the group
  // agrees with it. Until then, the operator can still correct a wrong --groups.
  if (node_file_.kind().empty() && node.raft().leader() != kNoNode) {
    node_file_.set_kind(node.state().machine().name());
  }
  // Peers that come and go must not keep one write of the file waiting behind another for ever.
  if (at < std::max(store_batch_counts_at_, rests_until_) || !node_file_.is_stored()) return;
  store_batch_counts_at_ = at + thresholds_.store_batch_counts_interval;
  rests_until_ = at + kSyncsPerStoreMin * node.raft().disk_time();
  node_file_.store_batch_counts();
}

}  // namespace tally
