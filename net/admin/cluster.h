// The code that all subcommands of tallyctl use: the description of the cluster, the exit codes, a
// client that uses the network, and a function that asks all nodes the same question.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/client/client.h"
#include "core/text.h"
#include "net/admin/console.h"
#include "net/system/platform.h"
#include "net/tcp/client_network.h"

namespace tally::tools {

// The exit codes of tallyctl. They are in docs/reference/interfaces.md, and scripts rely on them.
inline constexpr int kExitDone = 0;
inline constexpr int kExitViolation = 1;
inline constexpr int kExitUsage = 2;
inline constexpr int kExitNotApplied = 3;
inline constexpr int kExitUnknown = 4;
inline constexpr int kExitRejected = 5;

struct ClusterFlags {
  std::string peers = "1=127.0.0.1:8081,2=127.0.0.1:8082,3=127.0.0.1:8083";
  bool has_peers = false;  // the user has specified `peers`
  std::string cluster = "tally";
  std::string group = "counter";
  std::string tls;               // the directory with the TLS certificate; empty: no TLS
  uint64_t timeout_ms = 10'000;  // the timeout of each operation
  bool forward = true;
  bool json = false;
  // If true, the client may discover and use group members that are not listed in --peers.
  bool finds_members = true;
  // If true, a read gives up after a second when most nodes are down, unless `has_timeout`.
  bool is_impatient = true;
  Console console = {};
  std::optional<std::string> identity = {};  // the word of `tallyctl identity`
  // The user has specified these flags.
  bool has_cluster = false;
  bool has_group = false;
  bool has_timeout = false;
};

struct Cluster {
  Platform* platform = nullptr;  // through which the nodes are reached
  std::shared_ptr<IdentityOptions> identity_options = std::make_shared<IdentityOptions>();
  // The identity of each group that this client keeps to. All copies of this object share them.
  using Identities = std::map<std::string, std::shared_ptr<KeptIdentity>>;
  std::shared_ptr<Identities> identities = std::make_shared<Identities>();

  std::shared_ptr<KeptIdentity> identity() const {
    return identities->try_emplace(group, std::make_shared<KeptIdentity>(identity_options))
        .first->second;
  }
  // Sets `nodes`. Most of them must belong to a cluster that is to be trusted, even if fewer are
  // asked later.
  void list(std::vector<PeerAddress> listed);

  std::string name;
  std::string group;
  std::vector<PeerAddress> nodes;
  std::shared_ptr<const TlsCredentials> credentials;  // null: no TLS
  // The name of the state machine that the requests are meant for. Empty if any will do.
  std::string kind = {};
  // How long a lookup of the members may take if slow nodes could change the choice of a cluster.
  Duration choice_timeout = {};
};

// Converts the flags into a description of the cluster. Returns an empty string on success, and
// otherwise an error message.
std::string parse_cluster(Platform& platform, const ClusterFlags& flags, Cluster& cluster);

// Returns a text such as "node 2" or "nodes 2, 3".
std::string nodes_text(const std::vector<uint64_t>& ids);

// Returns the value of --timeout-ms.
// REQUIRES: the value is at most one hour.
Duration timeout_of(const ClusterFlags& flags);
// Returns the configuration of a client. The timeout of each attempt is made short enough for the
// client to try every node before the whole operation times out.
ClientConfig client_config(const ClusterFlags& flags, const Cluster& cluster, uint64_t seed);

// The error message that tallyctl prints if no node answers at the default addresses, and the user
// has not specified other addresses with --peers.
inline constexpr std::string_view kPeersMissing =
    "--peers is missing, and no node answers at the default addresses on this computer. Say where "
    "your cluster is, with --peers 1=HOST:PORT,2=HOST:PORT,... or in the environment variable "
    "TALLY_PEERS";

// A client that talks to the cluster over the real network. After each iteration of your event
// loop, call process_pending() to send the queued requests and receive results.
class CtlClient final : private ClientNetworkOwner {
 public:
  // Called when an operation has ended. `now` is the time at which the answer was received, or
  // slightly later.
  using OnDone = std::function<void(const Client::Done& done, Time now)>;

  CtlClient(const Cluster& cluster, const ClientConfig& config, OnDone on_done);

  // Starts an operation. When it has ended, its result goes to the callback that was passed to the
  // constructor. The result contains `operation_id`, so that the caller knows which operation has
  // ended.
  // REQUIRES: fewer than ClientConfig::operations_max operations are in progress.
  void start(Time now, uint64_t operation_id, Client::Operation operation);
  // Adds nodes that this client can use, or changes their addresses.
  void learn_nodes(const std::vector<PeerAddress>& nodes);
  // Closes the session of this client in the cluster, without waiting for an answer. Should be
  // called at the end. Does nothing if any operation is still in progress.
  void close_session();
  // Handles timeouts, reports the operations that have ended, and sends the queued requests. Must
  // be called after every iteration of the event loop.
  void process_pending();
  // Returns the time of the next timeout or retry. The caller must call process_pending() by then,
  // even if no message arrives.
  Time next_wake_at() const { return client_.next_wake_at(); }
  // Forgets what went wrong so far, so that later error messages are only about later operations.
  void forget_errors();
  size_t open_count() const { return client_.open_count(); }
  bool has_room() const { return client_.has_room(); }
  // Returns an error message with the last problem of each node, such as "node 2 at HOST:PORT:
  // disk_full; node 3 at ...". Returns an empty string if there was no problem.
  std::string node_errors() const;
  // Returns why an operation has failed. This is normally done.reason. But kTimedOut tells the user
  // little, so it is replaced by the last error that a node has reported, if there is one.
  Reason reason_of(const Client::Done& done) const {
    return done.reason == Reason::kTimedOut ? last_reason_ : done.reason;
  }
  // Returns true if the most recent refusal from a node was "I am not the leader" or "there has
  // been no leader for a long time".
  bool finds_no_leader() const {
    return last_reason_ == Reason::kNotLeader || last_reason_ == Reason::kNoMajority;
  }
  // Returns true if the cluster has probably lost its majority: every reachable node has had no
  // leader for a long time. There is then no point in retrying a read.
  bool finds_no_majority() const;
  // Returns the node that was the last to answer, or kNoNode if no node has answered.
  NodeId last_node() const { return last_node_; }
  // Returns true if all nodes have refused the handshake, for example because they belong to
  // another cluster. It is then useless to try again.
  bool is_refused_by_all() const { return network_.refusal_count() == node_states_.size(); }
  // Returns true if this client has tried to connect to every node, and all attempts have failed.
  bool has_reached_nobody() const;
  // Returns true if some program listens at one of the addresses.
  bool has_found_listener() const;
  // Returns an error message if no node can be reached because --peers is missing or none of its
  // host names can be resolved. Retrying does not help then. Otherwise, returns an empty string.
  std::string peers_error(bool has_peers) const;
  // Returns true if more than half of the nodes have refused the handshake, and none has accepted
  // it. The remaining nodes are then too few to execute an operation.
  bool is_refused_by_most() const { return network_.refusal_count() > node_states_.size() / 2; }

 private:
  void on_response(NodeId from, const ClientResponse& response) override;
  void on_node_broken(NodeId node, const std::string& why, bool maybe_arrived) override;
  Time cached_now();
  void give_up_handshakes();
  void collect();

  // The last problem with one node.
  struct NodeState {
    NodeId node;
    std::string address;
    bool waiting = false;     // the node has not answered the last request
    std::string text;         // an error message; empty: no problem so far
    bool unreached = false;   // the last attempt to connect has failed
    bool leaderless = false;  // the last answer of the node was Reason::kNoMajority
  };
  NodeState& state_of(NodeId node);

  Platform& platform_;
  Client client_;
  ClientNetwork network_;
  OnDone on_done_;
  Duration attempt_timeout_;
  const Duration operation_timeout_;
  // The arrival time of the first message in this iteration of the event loop, or empty if none has
  // arrived yet. Later messages reuse this time, which saves reading the clock.
  std::optional<Time> cached_now_;
  std::vector<Client::Send> sends_;     // used by collect(); kept here to reuse its memory
  std::vector<Client::Done> results_;   // used by collect(); kept here to reuse its memory
  std::vector<NodeState> node_states_;  // one element for each node of the cluster
  // The reason for the most recent failure that a node has reported. It is kTimedOut if no node has
  // reported one.
  Reason last_reason_ = Reason::kTimedOut;
  NodeId last_node_ = kNoNode;
  bool has_lost_request_ = false;  // a connection broke after a request may have reached its node
};

// Executes one operation at a time, and waits for its outcome.
class OperationRunner {
 public:
  // REQUIRES: `flags` and `cluster` outlive this object.
  OperationRunner(const ClusterFlags& flags, const Cluster& cluster);
  ~OperationRunner() { client_.close_session(); }

  // Gives up before the timeout if waiting is useless, for example because all nodes refuse this
  // client. The result then has the reason kTimedOut.
  // REQUIRES: no earlier call has ended with the reason kTimedOut.
  Client::Done run(Client::Operation operation);
  // Returns the client, which knows what went wrong at each node.
  const CtlClient& client() const { return client_; }

 private:
  const ClusterFlags& flags_;
  const Cluster& cluster_;
  std::optional<Client::Done> result_;
  CtlClient client_;
};

// Returns a human-readable explanation of `reason`, or an empty string if the name of the reason is
// clear enough.
std::string_view explanation(Reason reason);
// Returns the error message for a failed operation. It explains `reason`, and lists the last
// problem that `client` had with each node.
std::string describe_failure(const CtlClient& client, Reason reason);

// The answer of one node to ask_nodes().
struct NodeAnswer {
  NodeId id;
  std::string address;
  // The node's answer, or empty if none arrived in time. Control characters in `role`, `commit`,
  // `damage` and `error` are replaced, for safe printing.
  net::NetMessage message;
  // The reason why the node has not answered. Empty if it has answered.
  std::string error;
  // True if this client seems misconfigured: the node rejected it with a permanent error, such as a
  // wrong cluster name, and no other node accepted it.
  bool refused = false;
  bool timed_out = false;  // the waiting has ended before there was an answer or an error
  // The status of a node that belongs to another cluster, or may do so. It has an `error` and no
  // `message`, so that nothing relies on it by accident.
  std::optional<net::Status> foreign = {};
  bool is_unconfirmed = false;  // it is foreign only in the sense of KeptIdentity::is_unconfirmed()
  Contact contact = Contact::kNobodyListens;

  // What the node has said, whatever its cluster.
  const net::Status& said() const { return foreign ? *foreign : message.status(); }
  // Whether the node counts as foreign only because it leads, and has no identity yet.
  bool may_be_new() const {
    return foreign && !is_unconfirmed && foreign->has_identity() && foreign->identity() == 0;
  }
};
// Sends `question` to all nodes, and returns one NodeAnswer for each. Waits at most `timeout` for
// the answers. The optional callback `enough` sees each answer, and can end the wait early by
// returning true.
std::vector<NodeAnswer> ask_nodes(const Cluster& cluster, const net::NetMessage& question,
                                  Duration timeout,
                                  const std::function<bool(const NodeAnswer&)>& enough = {});

// Returns true if the user has probably forgotten --peers: the flag is missing, and none of the
// default addresses has answered.
bool is_peers_missing(const ClusterFlags& flags, const std::vector<NodeAnswer>& answers);

// Returns an error message if a majority of the nodes refused this client and none accepted it.
// Otherwise, returns an empty string. Report the message as a usage error, because the user
// probably gave a wrong cluster name or certificate.
std::string refusal_error(const std::vector<NodeAnswer>& answers);

// How long tallyctl waits for a node when it looks up the current members of the group. Nodes
// usually answer at once, so the time is short: a silent node should not delay the user.
inline constexpr Duration kMemberLookupTimeout = std::chrono::milliseconds(100);

// Asks the nodes in `cluster` for the members of the group, and returns `cluster` with these
// members and their current addresses. So --peers does not have to contain nodes that were added
// later. If a node answers only at its address in `cluster`, it keeps this address.
//
// An attacker who answers at an address in `cluster` can name any addresses. With TLS, this does
// not help him: each node must prove with its certificate that it belongs to the cluster, no matter
// who has named its address. Without TLS, he could already answer all requests himself.
Cluster with_current_members(Cluster cluster);
// Drops the other nodes from `cluster`. If no cluster is trusted yet, they have their say first.
void keep_only(NodeId node, const ClusterFlags& flags, Cluster& cluster);
// Asks all nodes for their status. A node that the leader no longer lists as a member gets the role
// "removed" in the result, even if that node reports another role.
std::vector<NodeAnswer> ask_status(const Cluster& cluster, Duration timeout);
// A command that asks again and again waits only this long for each answer, so that a dead node
// does not hold it up. If the answers that it needs are missing, the nodes may be far away, and it
// waits longer the next time.
inline constexpr Duration kFirstPollTimeout = std::chrono::milliseconds(500);
inline Duration longer_poll_timeout(Duration timeout) {
  return std::min(2 * timeout, 4 * kFirstPollTimeout);
}
// Returns true if the leader is connected to the member `node`. A running member is not always
// connected: if its data directory was replaced, the leader no longer recognises it and refuses the
// connection.
bool is_connected(const net::Status& leader, uint64_t node);
// Returns the status of the leader with the highest term. Returns null if no node says that it is
// the leader.
const net::Status* find_leader(const std::vector<NodeAnswer>& answers);
// Returns the status of the node with the highest term among those that are connected to a leader
// other than themselves, or null. It names the leader even if that cannot be reached from here.
const net::Status* find_follower(const std::vector<NodeAnswer>& answers);

// Returns the status of the node that knows best who the members are. This is the leader or, if
// there is none, the member with the longest log. Returns null if no answer lists any members.
const net::Status* find_best_informed_node(const std::vector<NodeAnswer>& answers);

// The error message and the exit code of a command that needs the leader, if no leader was found.
struct NoLeader {
  std::string text;
  int exit = kExitNotApplied;
};

NoLeader why_no_leader(const ClusterFlags& flags, const std::vector<NodeAnswer>& answers);

// Returns the address of `member`. If it has none, looks the address up in `answers`, the result of
// ask_status().
std::string address_of(const net::Member& member, const std::vector<NodeAnswer>& answers);

void sleep_for(Platform& platform, Duration time);

}  // namespace tally::tools
