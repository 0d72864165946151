// Cluster is the interface through which the simulator works with the system that it tests. It
// provides the hosts and the checks (oracles), and makes the decisions that involve several nodes.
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

  // Returns true if the host's node may receive this message, which has just arrived. Returns false
  // if a real node would have refused the sender, for example because the sender has lost its data.
  virtual bool admit(const Host& /*host*/, const Packet& /*packet*/, VirtualTime /*sent_at*/) {
    return true;
  }
  // Called each time that the host's node has run. Lets the oracles check the node.
  virtual void after_step(Host& host) = 0;

  // ---- Changes of the members

  // Returns the list of members for the next step of a membership change, or nullopt if the change
  // is complete. The caller then asks `leader` to switch to this list. Called repeatedly during the
  // faults CHANGE_MEMBERS and NEW_DISK. `targets` are the hosts that the fault acts on.
  virtual std::optional<std::vector<Member>> next_members(
      const Host& leader, const Fault& fault, const std::vector<uint32_t>& targets) const = 0;
  // Returns true if `host` must get an empty disk before `leader` can add it to the group.
  virtual bool needs_new_disk(const Host& /*leader*/, const Host& /*host*/) const { return false; }
  // Called before the simulator tries to give the host an empty disk. The old node may still run.
  virtual void before_new_disk(const Host& /*host*/) {}
  // Called when the host gets an empty disk. The old node has stopped, and no new one runs yet.
  virtual void on_new_disk(const Host& /*host*/) {}

  // ---- Local reads, whose clients run in the same process as a node

  // The simulator calls start_local_reads() when the run begins, stop_local_reads() when the faults
  // end, and finish_local_reads() after the last event.
  virtual void start_local_reads() {}
  virtual void stop_local_reads() {}
  virtual void finish_local_reads() {}
  // Begins the next read of the client that runs in the same process as the host's node. Returns
  // the request for the node, or nullopt if there is none.
  virtual std::optional<Envelope> begin_local_read(const Host& /*host*/) { return std::nullopt; }
};

}  // namespace tally::sim
