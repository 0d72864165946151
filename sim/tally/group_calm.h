// GroupCalm says whether anything could have made a request to one group fail: a fault, a lost or
// late message, a jam in a disk's queue, a change of the leader or of the members, or a member that
// is catching up. The other oracles judge whether those had a cause themselves.
#pragma once

#include <optional>
#include <vector>

#include "core/node/node.h"
#include "sim/raft/raft_host.h"
#include "sim/raft/raft_oracles.h"

namespace tally::sim {

class GroupCalm {
 public:
  // `oracles` must outlive this object.
  GroupCalm(const Params& params, const RaftOracles& oracles, size_t group);

  void after_step(const RaftHost& host, const Node& node);

  // Returns true if the member on `host` had no reason to fail a request that came at `since`.
  bool was_calm(const RaftHost& host, VirtualTime since) const;
  // Returns true if the node has had the same term and leader from `since` up to its last step.
  bool has_kept_leader(const RaftHost& host, VirtualTime since) const {
    return views_[host.number()].changed_at < since;
  }
  // Returns true if these were the node's term and leader after its last step.
  bool knows(const RaftHost& host, Term term, NodeId leader) const {
    return views_[host.number()].term == term && views_[host.number()].leader == leader;
  }
  bool has_led_since(const RaftHost& host, VirtualTime since) const {
    return has_kept_leader(host, since) && views_[host.number()].leader == host.id();
  }
  // Returns true if every member has run lately, and with the newest feature level.
  bool are_all_updated() const;

 private:
  struct View {
    Term term;
    NodeId leader;
    VirtualTime changed_at{};
    VirtualTime stepped_at{};
    bool is_updated = false;
    // The oldest entry that is being written, and how long the one before it has taken.
    LogIndex written{};
    std::optional<VirtualTime> written_since{};
    Duration write_time{};
  };

  bool is_member(const RaftHost& host) const;
  void time_writes(View& view, const Raft& raft);
  bool is_jammed(const View& view) const;

  const RaftOracles& oracles_;
  const Duration pace_;
  const Duration lag_max_;                 // a member that lacks an entry for longer is catching up
  const std::optional<Duration> jam_min_;  // empty: the disks have no queue
  const size_t group_;
  std::vector<View> views_;  // by host
  Members members_;          // those of the newest leader
  Term members_term_;
  VirtualTime disturbed_at_{};
  // The highest commit index, and what that was one and two samples ago.
  LogIndex committed_, sampled_, long_committed_;
  VirtualTime sampled_at_{};
};

}  // namespace tally::sim
