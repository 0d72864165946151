// RaftHost is a host whose node exchanges messages through SimNetwork, shows its role and its log,
// and takes an administrator's commands. TallyHost implements it for Tally's own node, and
// ForeignHost for the node of any other system.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "core/note.h"
#include "core/raft/members.h"
#include "core/state_machine.h"
#include "sim/world/host.h"
#include "sim/world/node_status.h"
#include "sim/world/trace_line.h"

namespace tally::sim {

class RaftHost : public Host {
 public:
  using Host::Host;

  // Returns true if this host's disk was replaced by an empty one, and its node is still waiting to
  // become a voter. Until then, the node does not count towards a quorum.
  virtual bool is_pending_replacement() const { return false; }
  // Looks up this node in `members`, and returns null if it is not there. By default, a matching id
  // is enough. A subclass may be stricter: in Tally, a node with a new disk is a different member.
  virtual const Member* find_in(const Members& members) const { return members.find(id()); }
  // Returns true if the node's process is alive and is not repairing a damaged log. Only then can
  // the node be part of a quorum.
  bool has_undamaged_node() const { return has_node() && !status().is_repairing; }
  virtual bool is_starting_or_stopping() const { return false; }

  // Each function below passes an event to the node, like Host::on_timer(). last_notes() then says
  // what the node did.

  bool on_deliver(Packet&& packet);
  // `to` may be kNoNode only if can_choose_successor() returns true.
  virtual bool request_transfer(NodeId to) = 0;
  virtual bool can_choose_successor() const { return false; }
  // Tells the node that the process of another node has ended.
  virtual bool report_gone(NodeId other) = 0;
  virtual bool request_snapshot() = 0;
  // Asks the node to change the members of the group to `members`. If the node refuses, sets
  // `refusal` to the reason.
  virtual bool request_members(std::vector<Member> members, std::string& refusal) = 0;

  // The following functions describe the node.
  // REQUIRES: has_node()

  virtual NodeStatus status() const = 0;
  // Returns the members of the group, as far as this node knows them.
  virtual const Members& members() const = 0;
  // Returns the node's state machine. May return null for a system other than Tally, which need not
  // give the simulator access to its state machine.
  virtual const StateMachine* machine() const = 0;
  // Returns a hash of the node's replicated state. Nodes with the same state have the same hash.
  virtual uint64_t state_hash() const = 0;
  // term_at() returns the term of a log entry, and entry_text() describes the entry's content.
  // REQUIRES: the node's log contains the entry.
  virtual Term term_at(LogIndex index) const = 0;
  virtual std::string entry_text(LogIndex index) const = 0;
  // A leader keeps track of each follower's progress. This function returns that progress as text.
  // By default, and on nodes that are not the leader, the text is empty.
  virtual std::string followers_text() const { return {}; }
  // Lists the open client sessions of the node. Returns an empty string if there are none.
  virtual std::string sessions_text() const { return {}; }
  // Returns what the node reported when it last ran, such as "became leader". These reports appear
  // in the trace.
  virtual const std::vector<Note>& last_notes() const = 0;
  // Describes for the trace what the node has just done, such as "became candidate".
  //
  // `causes` says what made the node act, such as "its timer went off". The result need not repeat
  // details from `causes`.
  virtual Effects step_effects(const std::string& causes) const = 0;

 protected:
  // Gives a message to the node. The node may just queue the message, and handle it in the next
  // run_node().
  virtual void receive(Packet&& packet) = 0;
};

// All hosts of a run, indexed by their numbers.
using RaftHosts = std::vector<std::unique_ptr<RaftHost>>;

// Returns the host of the current leader. If several nodes believe that they lead, returns the one
// with the highest term. Returns null if no node leads.
const RaftHost* leader_of(const RaftHosts& hosts);
// Returns the host whose node has the highest term, or null if no node runs. While there is no
// leader, faults that are meant for the leader use this host instead.
const RaftHost* host_with_highest_term(const RaftHosts& hosts);

}  // namespace tally::sim
