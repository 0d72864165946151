#include "net/server/progress_keeper.h"

#include <algorithm>
#include <chrono>
#include <utility>
#include <vector>

#include "core/next_multiple.h"

namespace tally {
namespace {

// How often a node tells its peers how far its log has grown. If the node later loses the end of
// its log, it finds this out from its peers at its next start.
constexpr Duration kProgressReportInterval = std::chrono::seconds(1);
// When a peer connects or disconnects, this node saves the latest count of log writes that each
// peer has reported. It first waits this long, so that a peer that has just connected can report
// its count.
constexpr Duration kStoreBatchCountsDelay = 2 * kProgressReportInterval;

}  // namespace

void ProgressKeeper::start(Transport& transport) {
  // This node has not read its log yet. Until it has, it uses the list of members that is saved in
  // the data directory's file "NODE".
  members_.members = node_file_.members().members;
  if (!members_.members.empty() || node_file_.was_added()) transport.set_members(members_);
}

void ProgressKeeper::on_node_started(const RaftConfig& config) {
  if (members_.members.empty()) members_.members = initial_members(config).list();
}

bool ProgressKeeper::after_step(Time at, const Node& node, uint64_t batch, Transport& transport) {
  update_members(node.raft(), transport);
  if (transport.links().known_batch() > batch) return false;
  report_progress(at, node, batch, transport);
  store_batch_counts(at, node, batch, transport);
  return true;
}

// If the group's members have changed, passes the new list to the transport, and saves it in the
// data directory's file "NODE". A restarting node needs this copy to find its peers, because it
// connects to them before it reads its log.
void ProgressKeeper::update_members(const Raft& raft, Transport& transport) {
  std::vector<Member> members = raft.reachable_members();
  if (members != members_.members || raft.members_index() != members_.index) {
    members_ = {.index = raft.members_index(), .members = std::move(members)};
    transport.set_members(members_);
  }
  // An uncommitted change of the members can still be undone, so store only committed ones.
  if (members_.index <= raft.commit_index()) node_file_.store_members(members_);
}

// Tells the peers and the clients what they must know about this node.
void ProgressKeeper::report_progress(Time at, const Node& node, uint64_t batch,
                                     Transport& transport) {
  const bool has_news = identity_keeper_.step(node.raft());
  transport.announce_identity(node.feature_level() >= FeatureLevel::k2);
  if (!has_news && at < progress_due_at_) return;
  progress_due_at_ = next_multiple(at, kProgressReportInterval);
  net::LogProgress progress;
  progress.set_commit_index(node.raft().commit_index().value());
  identity_keeper_.fill_in(progress);
  transport.broadcast_log_progress(batch, std::move(progress));
}

void ProgressKeeper::store_batch_counts(Time at, const Node& node, uint64_t batch,
                                        Transport& transport) {
  // A stopped peer may be restarted from an old backup. Its log then has fewer writes than the peer
  // last reported to us, which reveals the loss. The reported counts must survive our own restart
  // too. So save them to disk soon after any peer stops or starts.
  if (transport.take_peer_change()) {
    peers_settled_at_ = at + kStoreBatchCountsDelay;
    store_batch_counts_at_ = std::min(store_batch_counts_at_, peers_settled_at_);
  }
  // Record the name of the state machine only when there is a leader, which shows that the group
  // agrees with it. Until then, the operator can still correct a wrong --groups.
  if (node_file_.kind().empty() && node.raft().leader() != kNoNode) {
    node_file_.set_kind(node.state().machine().name());
    store_batch_counts_at_ = at;
  }
  node_file_.record_batch_count(batch);
  if (at < store_batch_counts_at_) return;
  store_batch_counts_at_ = at + thresholds_.store_batch_counts_interval;
  // This write may come too early for the report of a peer that has only just connected.
  if (at < peers_settled_at_) {
    store_batch_counts_at_ = std::min(store_batch_counts_at_, at + kStoreBatchCountsDelay);
  }
  node_file_.store_batch_counts();
}

}  // namespace tally
