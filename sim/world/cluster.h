// Cluster is the interface through which the simulator works with the system that it tests. It
// provides the hosts and the checks (oracles). It also decides, for example, whether a node accepts
// a peer's messages, and which step of a membership change comes next.
//
// There are two implementations: TallyCluster for Tally's own nodes, and ForeignCluster for any
// other system. To simulate a system of your own, use the interface in sim/foreign/system.h.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "sim/world/host.h"
#include "sim/world/oracles.h"

namespace tally::sim {

class Cluster {
 public:
  virtual ~Cluster() = default;

  virtual const Hosts& hosts() const = 0;
  virtual Oracles& oracles() = 0;
  // Returns true if the nodes recognise a command that a client has sent twice. If they do not, a
  // client never repeats a command that may have been executed.
  virtual bool has_sessions() const = 0;
  // Returns true if the nodes report their roles and their logs to the simulator. If they do not,
  // the simulator can check only the answers that the clients get.
  virtual bool has_status() const = 0;

  // Returns true if the node on this host may receive the message, which has just arrived. Returns
  // false if a real node would have refused the sender's connection. For example, a real node
  // refuses a peer whose disk was wiped, because that peer has forgotten its votes and its log.
  virtual bool admit(const Host& /*host*/, const Packet& /*packet*/, VirtualTime /*sent_at*/) {
    return true;
  }
  // Called each time that the host's node has run, to check that the node has broken no rule.
  virtual void after_step(Host& host) = 0;

  // ---- Changes of the members

  // Returns the list of members for the next step of a membership change, or nullopt if the change
  // is complete. The caller then asks `leader` to switch to this list. The simulator treats a
  // membership change as a fault (CHANGE_MEMBERS or NEW_DISK), and calls this repeatedly while the
  // fault lasts. `targets` are the hosts that should become voters.
  virtual std::optional<std::vector<Member>> next_members(
      const Host& leader, const Fault& fault, const std::vector<uint32_t>& targets) const = 0;
  // Returns true if `host` must get an empty disk before `leader` can add it to the group. For
  // example, a system may require a removed node to discard its old data before it rejoins.
  virtual bool needs_new_disk(const Host& /*leader*/, const Host& /*host*/) const { return false; }
  // Returns those of the `running` hosts whose nodes can never rejoin the group, because all
  // members that they know were replaced in their absence.
  virtual std::vector<uint32_t> left_behind(const std::vector<uint32_t>& /*running*/) const {
    return {};
  }
  // Called before the simulator replaces the host's disk with an empty one. At this point, the old
  // node might still be running, and the replacement can still be cancelled.
  virtual void before_new_disk(const Host& /*host*/) {}
  // Called when the host gets an empty disk. The old node has stopped, and no new one runs yet.
  virtual void on_new_disk(const Host& /*host*/) {}

  // ---- Local reads: reads by a client that runs in the same process as a node

  // A local client runs in the same process as a node, and reads from that node.
  // start_local_reads() starts these clients when the run begins. stop_local_reads() stops them
  // when the simulator stops injecting faults. finish_local_reads() submits their answers for
  // checking after the last event.
  virtual void start_local_reads() {}
  virtual void stop_local_reads() {}
  virtual void finish_local_reads() {}
  // Begins the next read of the client that shares a process with the node on `host`. Returns the
  // request to pass to the node, or nullopt if the client has nothing to read.
  virtual std::optional<Envelope> begin_local_read(const Host& /*host*/) { return std::nullopt; }
};

}  // namespace tally::sim
