// Cluster is the simulator's interface to the system under test. It provides the hosts and the
// checks (oracles).
//
// To simulate a system of your own, use the interface in sim/foreign/system.h.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "sim/world/host.h"
#include "sim/world/oracles.h"

namespace tally::sim {

class ClientConnections;
class Narrator;
class SimClients;
struct RunResult;

// The simulator can test Tally as well as other replicated systems. This interface hides the
// differences. Subject::make_cluster creates the implementation.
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
  // Returns true if the ordinary clients must be served (see sim/world/service_oracle.h).
  virtual bool promises_service() const { return false; }
  // The fields of NodeStatus that some node has set in this run. The others are unknown, not zero.
  struct Reported {
    bool durable_index = true;
    bool commit_index = true;
    bool applied_index = true;
    bool leader = true;
  };
  virtual Reported reported() const { return {}; }
  // Returns true if a new leader need not append an entry. Until it does, it cannot commit the
  // entries of earlier terms, and followers may keep entries that it lacks.
  virtual bool may_lead_without_entry() const { return false; }
  // How often the nodes have reached the states and branches that their system has marked.
  virtual std::map<std::string, uint64_t> reached() const { return {}; }
  // Returns true if the system works only while all its nodes are running, and not just a majority.
  virtual bool needs_all_nodes() const { return false; }

  // Returns true if `host` should receive this packet. Returns false if a real node would refuse
  // the connection, for example because the sender's disk was wiped.
  virtual bool admit(const Host& /*host*/, const Packet& /*packet*/, VirtualTime /*sent_at*/) {
    return true;
  }
  // Called each time that the host's node has run, to check that the node has broken no rule.
  virtual void after_step(Host& host) = 0;

  // ---- Membership changes
  //
  // Two kinds of injected fault cause them: CHANGE_MEMBERS picks a new set of voters, and NEW_DISK
  // replaces a node with a new, empty one.

  // Returns the list of members that `leader` should switch to next, or nullopt if the membership
  // change is complete. A change takes several steps, so this is called repeatedly. `fault`
  // describes the change, and `targets` are the hosts that should become voters.
  virtual std::optional<std::vector<Member>> next_members(
      const Host& leader, const Fault& fault, const std::vector<uint32_t>& targets) const = 0;
  // Returns true if `host` must get an empty disk before `leader` can add it to the group. For
  // example, a system may require a removed node to discard its old data before it rejoins.
  virtual bool needs_new_disk(const Host& /*leader*/, const Host& /*host*/) const { return false; }
  // A node can never rejoin the group if all the members that it knows were replaced while it was
  // away. Returns the hosts in `running` that are in this situation.
  virtual std::vector<uint32_t> stranded_hosts(const std::vector<uint32_t>& /*running*/) const {
    return {};
  }
  // Called just before the simulator tries to replace the host's disk with an empty one. The old
  // node may still be running.
  virtual void before_new_disk(const Host& /*host*/) {}
  // Called when the host gets an empty disk. The old node has stopped, and no new one runs yet.
  virtual void on_new_disk(const Host& /*host*/) {}

  // ---- The server level

  // Returns an empty string if the running servers agree in all groups but the first, and otherwise
  // a sentence about a node that does not.
  virtual std::string other_groups_lag() const { return {}; }
  // Returns why no correct system could end that lag (sim/world/excuses.h), or an empty text.
  virtual std::string_view other_groups_excuse() const { return {}; }
  // Asks the ports and further groups of `nodes` what ordinary clients ask (see liveness.h).
  virtual void begin_last_round(const std::vector<NodeId>& /*nodes*/) {}
  // The questions of that round that still have no answer: their number, and one of them.
  virtual size_t open_question_count() const { return 0; }
  virtual std::string open_question() const { return {}; }

  // Returns what carries the requests of the clients, or null if SimNetwork does. Called once.
  virtual ClientConnections* connect_clients(SimClients& /*clients*/) { return nullptr; }
  // Called when the client's machine has sockets that are ready, and for events kClientWake.
  virtual void wake_client(uint32_t /*client*/) {}
  // These functions carry out a fault of the groups kServer or kThreads on a target. begin_fault()
  // returns false if it has no effect. If the fault has a period, step_fault() is then called for
  // one target after the other. `step` says how often it was this target's turn before.
  virtual bool begin_fault(const Fault& /*fault*/, Host& /*host*/) { return false; }
  virtual void step_fault(const Fault& /*fault*/, Host& /*host*/, uint64_t /*step*/) {}
  virtual void end_fault(const Fault& /*fault*/, Host& /*host*/) {}

  // ---- Real programs (Subject::is_emulated). Oracles::give_up() reports a limit of the emulation.

  // Called before the first event if the run is traced. `narrator` lives until finish() returns.
  virtual void set_narrator(Narrator& /*narrator*/) {}
  // A hash of all that the programs have done so far. It joins the run's digest after each event.
  virtual uint64_t digest() const { return 0; }
  // How long the healed nodes may take to answer. By default, the election timeout decides.
  virtual std::optional<Duration> recovery_time() const { return std::nullopt; }
  // Called once, after the workload has judged the run. Fills in RunResult::remarks and inputs. It
  // may still report to the oracles, or change the verdict.
  virtual void finish(RunResult& /*result*/) {}
  // Copies the files of the nodes into n1, n2 and so on below `directory`, which exists and is
  // empty. Called after finish(). Returns an error message, or "".
  virtual std::string save_files(const std::string& /*directory*/) { return {}; }

  // ---- Local reads
  //
  // Some simulated clients run inside a node's process, and read from that node without using the
  // network.

  // Starts these clients when the run begins.
  virtual void start_local_reads() {}
  // Stops these clients when the simulator stops injecting faults.
  virtual void stop_local_reads() {}
  // Call this at the end of the run. It reports the results of all local (in-process) reads to the
  // checker, which verifies them.
  virtual void finish_local_reads() {}
  // Returns a new read request for the node on `host`, from a client in the same process. Returns
  // nullopt if such reads are not supported, or have been turned off.
  virtual std::optional<Envelope> begin_local_read(const Host& /*host*/) { return std::nullopt; }
};

}  // namespace tally::sim
