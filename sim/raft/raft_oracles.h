// What the judges of nodes with logs know. Implemented in sim/tally/tally_oracles.h for Tally, and
// in sim/foreign/general_oracles.h for other systems.
#pragma once

#include <vector>

#include "core/types.h"
#include "sim/world/oracles.h"

namespace tally::sim {

class RaftOracles : public Oracles {
 public:
  // Returns the highest log index that any node has committed.
  virtual LogIndex committed_index() const = 0;
  // During a membership change, the nodes can have different member lists. This function returns
  // true only if `ids` is a quorum according to all of these lists. Empty lists are ignored.
  virtual bool is_quorum(const std::vector<NodeId>& ids) const = 0;
  virtual MemberChanges member_changes() const { return {}; }
  // Returns the members after the last committed change. Empty: there was none.
  virtual std::vector<NodeId> changed_members() const { return {}; }
  // Call this when a node answers a client with "session expired". It reports a bug if the session
  // is in fact still open. `index` is the log index that came with the answer
  // (ClientResponse::index).
  virtual void on_session_expired(const SessionId& /*session*/, LogIndex /*index*/) {}
};

}  // namespace tally::sim
