// NodeConfig contains the options of one node, and config_error() checks them.
#pragma once

#include <cstdint>
#include <string>

#include "core/limits.h"
#include "core/node/storage.h"
#include "core/raft/raft.h"

namespace tally {

class ApplyObserver;  // see core/session/replicated_state.h

// The configuration of one node. At run time, Node::set_limits() can change the fields inherited
// from NodeLimits, but not the fields declared here.
struct NodeConfig : NodeLimits {
  // REQUIRES: identity.node_id == raft.id
  Identity identity;
  RaftConfig raft;
  // The approximate size of each snapshot piece, at most kSnapshotPieceBytesMax. Keep it small,
  // because clients wait while the node encodes a piece.
  uint64_t snapshot_piece_bytes = 16 << 10;
  // A number that must be different at every start of every node. It lets the node recognise and
  // ignore late answers to messages that it sent before a restart.
  uint64_t incarnation = 0;
  // False: the Network delivers each message at most once, as TCP does. A follower can then pass on
  // the leader's refusal of a forwarded command as certain, because no other copy exists.
  bool network_may_duplicate = true;
  // How often nodes compare their states while entries arrive (core/node/comparison.h). It
  // must be the same on all nodes.
  Duration comparison_interval = std::chrono::seconds(10);
  // For how long one wake-up may apply entries, and for how long it may answer queries.
  Duration work_per_wake = std::chrono::milliseconds(5);
  // True: a wake-up may end between two commands of an entry. Whoever reads the state directly must
  // then mind ReplicatedState::is_within_entry().
  bool splits_entries = false;
  // For the simulator. They must outlive the node.
  RaftObserver* raft_observer = nullptr;
  ApplyObserver* apply_observer = nullptr;
};

// Returns an empty string if the options are valid. Otherwise returns a message that says what is
// wrong.
std::string config_error(const NodeConfig& config);

// The upper limit of NodeConfig::snapshot_piece_bytes.
inline constexpr uint64_t kSnapshotPieceBytesMax = 512 << 10;

}  // namespace tally
