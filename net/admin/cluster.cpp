#include "net/admin/cluster.h"

#include <fmt/ranges.h>

#include <algorithm>
#include <set>
#include <utility>

#include "core/check.h"
#include "core/text.h"
#include "net/server/config.h"

namespace tally::tools {

void Cluster::list(std::vector<PeerAddress> listed) {
  nodes = std::move(listed);
  identity_options->listed.clear();
  for (const PeerAddress& node : nodes) identity_options->listed.push_back(node.address);
}

std::string parse_cluster(Platform& platform, const ClusterFlags& flags, Cluster& cluster) {
  cluster.platform = &platform;
  IdentityOptions& options = *cluster.identity_options;
  options.has_guessed_list = !flags.has_peers && flags.peers == ClusterFlags().peers;
  if (flags.identity) options.told = parse_identity_word(*flags.identity);
  if (flags.identity && !options.told) {
    return fmt::format(
        "--identity or TALLY_IDENTITY: '{}' is no identity. Give the word that 'tallyctl identity' "
        "prints, which has 16 hexadecimal digits for each group",
        flags.identity->substr(0, 100));
  }
  cluster.choice_timeout = timeout_of(flags) / 8;
  cluster.name = flags.cluster;
  cluster.group = flags.group;
  const std::string error = parse_members(flags.peers, cluster.nodes);
  if (!error.empty()) return "--peers: " + error;
  cluster.list(cluster.nodes);
  std::string wrong = cluster_or_group_name_error("--cluster", flags.cluster);
  if (wrong.empty()) wrong = cluster_or_group_name_error("--group", flags.group);
  if (!wrong.empty() || flags.tls.empty()) return wrong;
  const std::shared_ptr<TlsCredentials> credentials =
      platform.make_credentials(flags.tls, flags.cluster, kNoNode);
  wrong = credentials->load();
  cluster.credentials = credentials;
  return wrong.empty() ? "" : "--tls: " + wrong;
}

namespace {

// If a client has found no leader after this time, it asks the nodes for the current members of the
// group. The leader may be a new node that is not listed in --peers.
constexpr Duration kMemberLookupDelay = std::chrono::milliseconds(500);

// How long a read keeps trying when most nodes are down. This is enough time for nodes that have
// just restarted to elect a leader.
constexpr Duration kNoMajorityTimeout = std::chrono::seconds(1);

// One node and what is wrong with it, for use in an error message.
struct NodeError {
  std::string node;  // the name and the address of the node, such as "node 2 at HOST:PORT"
  std::string text;  // what is wrong
};

// Returns a message with the errors of all nodes. Nodes with the same error are named together.
std::string join_errors(std::vector<NodeError> errors) {
  std::string all;
  while (!errors.empty()) {
    const std::string text = errors.front().text;
    std::string nodes;
    for (const NodeError& each : errors) {
      if (each.text == text) nodes += (nodes.empty() ? "" : ", ") + each.node;
    }
    all += fmt::format("{}{}: {}", all.empty() ? "" : "; ", nodes, text);
    std::erase_if(errors, [&](const NodeError& each) { return each.text == text; });
  }
  return all;
}

std::string name_of(NodeId node, const std::string& address) {
  return fmt::format("node {} at {}", node.value(), address);
}

}  // namespace

std::string nodes_text(const std::vector<uint64_t>& ids) {
  return fmt::format("node{} {}", ids.size() == 1 ? "" : "s", fmt::join(ids, ", "));
}

Duration timeout_of(const ClusterFlags& flags) {
  return std::chrono::milliseconds(static_cast<int64_t>(flags.timeout_ms));
}

ClientConfig client_config(const ClusterFlags& flags, const Cluster& cluster, uint64_t seed) {
  ClientConfig config;
  for (const PeerAddress& node : cluster.nodes) config.nodes.push_back(node.id);
  config.seed = seed;
  config.secret = cluster.platform->random_bits();
  config.forward = flags.forward;
  // Retry soon. When a leader's process dies, the other nodes need only a few milliseconds to elect
  // a new leader.
  config.backoff = std::chrono::milliseconds(10);
  config.operation_timeout = timeout_of(flags);
  const auto share = config.operation_timeout / static_cast<int64_t>(cluster.nodes.size() + 1);
  config.attempt_timeout = std::min(config.attempt_timeout, share);
  return config;
}

CtlClient::CtlClient(const Cluster& cluster, const ClientConfig& config, OnDone on_done)
    : platform_(*cluster.platform),
      client_(config),
      network_(platform_, cluster.name, cluster.group, cluster.nodes, cluster.credentials.get(),
               static_cast<ClientNetworkOwner&>(*this)),
      on_done_(std::move(on_done)),
      attempt_timeout_(config.attempt_timeout),
      operation_timeout_(config.operation_timeout) {
  network_.require_kind(cluster.kind);
  network_.share_identity(cluster.identity());
  for (const PeerAddress& node : cluster.nodes) {
    node_states_.push_back({.node = node.id, .address = node.address, .text = {}});
  }
}

void CtlClient::start(Time now, uint64_t operation_id, Client::Operation operation) {
  client_.start(now, operation_id, std::move(operation));
}

void CtlClient::learn_nodes(const std::vector<PeerAddress>& nodes) {
  for (const PeerAddress& node : nodes) {
    client_.add_node(node.id);
    network_.set_node(node);
    const auto known = std::find_if(node_states_.begin(), node_states_.end(),
                                    [&](const NodeState& each) { return each.node == node.id; });
    if (known == node_states_.end()) {
      node_states_.push_back({.node = node.id, .address = node.address, .text = {}});
    } else {
      known->unreached = known->unreached && known->address == node.address;
      known->address = node.address;
    }
  }
}

void CtlClient::forget_errors() {
  for (NodeState& state : node_states_) {
    state = {.node = state.node, .address = state.address, .text = {}};
  }
  last_reason_ = Reason::kTimedOut;
  last_node_ = kNoNode;
  has_lost_request_ = false;
}

void CtlClient::close_session() {
  if (client_.open_count() > 0) return;
  client_.close_session();
  collect();
  network_.flush();
}

// If that leaves no node that was reached, they may all be too far away for one attempt.
void CtlClient::give_up_handshakes() {
  const bool has_begun = std::ranges::any_of(node_states_, &NodeState::waiting);
  const std::vector<NodeState> before = node_states_;
  network_.give_up_handshakes();
  // The last attempt may have begun only a moment ago. It must not hide why the others have failed.
  for (const NodeState& earlier : before) {
    std::string& text = state_of(earlier.node).text;
    if (earlier.text.empty()) continue;
    const bool is_new = earlier.text.find(text) == std::string::npos;
    text = is_new ? earlier.text + ", then " + text : earlier.text;
  }
  if (!has_begun || !std::ranges::all_of(node_states_, &NodeState::unreached)) return;
  attempt_timeout_ = std::max(attempt_timeout_, longer_poll_timeout(attempt_timeout_));
  client_.set_timeouts(attempt_timeout_, operation_timeout_);
}

void CtlClient::process_pending() {
  const Time now = platform_.now();
  if (now >= client_.next_wake_at()) {
    // On a timeout, close connections that are still in their handshake. Their requests were never
    // sent, so we can report them as definitely not executed.
    if (now >= client_.deadline()) give_up_handshakes();
    client_.wake(now);
  }
  collect();
  network_.flush();
  cached_now_.reset();
}

// Sends the queued requests, and calls on_done_ for each finished operation. That callback may
// start new operations, so repeat until nothing is left.
void CtlClient::collect() {
  const Time now = platform_.now();
  while (!client_.results().empty() || !client_.sends().empty()) {
    sends_.swap(client_.sends());
    for (Client::Send& send : sends_) {
      state_of(send.to).waiting = true;
      network_.send(send.to, std::move(send.request));
    }
    sends_.clear();
    results_.swap(client_.results());
    for (const Client::Done& done : results_) on_done_(done, now);
    results_.clear();
  }
}

// Many messages can arrive in one iteration of the event loop. Reading the clock for each would be
// slow. So this function reads it once, and returns that time for all of them.
Time CtlClient::cached_now() {
  if (!cached_now_) cached_now_ = platform_.now();
  return *cached_now_;
}

void CtlClient::on_response(NodeId from, const ClientResponse& response) {
  NodeState& state = state_of(from);
  state.waiting = false;
  state.unreached = false;
  state.leaderless = response.reason == Reason::kNoMajority;
  state.text.clear();
  last_node_ = from;
  if (response.outcome != Outcome::kOk) {
    last_reason_ = response.reason;
    state.text = to_string(response.reason);
    if (!response.error_msg.empty() && response.error_msg != state.text) {
      state.text += " (" + printable(response.error_msg) + ")";
    }
  }
  client_.on_response(cached_now(), from, response);
}

void CtlClient::on_node_broken(NodeId node, const std::string& why, bool maybe_arrived) {
  NodeState& state = state_of(node);
  state.waiting = false;
  state.unreached = !maybe_arrived;
  if (!why.empty()) state.text = printable(why);
  if (maybe_arrived) {
    has_lost_request_ = true;
    client_.on_connection_lost(cached_now(), node);
  } else {
    client_.on_connect_failed(cached_now(), node);
  }
}

CtlClient::NodeState& CtlClient::state_of(NodeId node) {
  return *std::find_if(node_states_.begin(), node_states_.end(),
                       [&](const NodeState& state) { return state.node == node; });
}

bool CtlClient::has_reached_nobody() const {
  return last_node_ == kNoNode &&
         std::all_of(node_states_.begin(), node_states_.end(),
                     [](const NodeState& state) { return state.unreached; });
}

bool CtlClient::has_found_listener() const {
  return std::ranges::any_of(node_states_, [&](const NodeState& state) {
    return network_.contact_with(state.node) == Contact::kListener;
  });
}

std::string CtlClient::peers_error(bool has_peers) const {
  // If a connection broke after the request was sent, the node may have executed the request. Do
  // not blame the addresses in this case, because the user needs to hear that the outcome is
  // unknown.
  if (!has_reached_nobody() || has_lost_request_) return {};
  if (!has_peers && !has_found_listener()) return std::string(kPeersMissing);
  if (!has_peers) {
    return "--peers is missing, and no node at the default addresses serves this client: " +
           node_errors();
  }
  return network_.are_all_hosts_unknown() ? "--peers: " + node_errors() : std::string();
}

bool CtlClient::finds_no_majority() const {
  // Return true if at least one node has answered "no majority", and all other nodes have said the
  // same or are unreachable.
  return last_reason_ == Reason::kNoMajority &&
         std::all_of(node_states_.begin(), node_states_.end(),
                     [](const NodeState& state) { return state.unreached || state.leaderless; });
}

std::string CtlClient::node_errors() const {
  std::vector<NodeError> errors;
  for (const NodeState& state : node_states_) {
    std::string text = state.text;
    if (state.waiting) {
      const std::string connection = network_.connection_error(state.node);
      text += text.empty() ? "" : ", then ";
      text += connection.empty() ? "no answer" : connection;
    }
    if (!text.empty()) errors.push_back({name_of(state.node, state.address), text});
  }
  return join_errors(std::move(errors));
}

OperationRunner::OperationRunner(const ClusterFlags& flags, const Cluster& cluster)
    : flags_(flags),
      cluster_(cluster),
      client_(cluster, client_config(flags, cluster, cluster.platform->random_word()),
              [this](const Client::Done& done, Time /*now*/) { result_ = done; }) {}

Client::Done OperationRunner::run(Client::Operation operation) {
  const bool reads = std::holds_alternative<Client::Query>(operation);
  Platform& platform = *cluster_.platform;
  const Time begun = platform.now();
  // A node may have closed its connection since the last operation. Notice this before sending,
  // because a command that is sent into a broken connection can get an unknown outcome.
  platform.poll(begun, Poll::kAll);
  client_.forget_errors();
  bool may_look_up = flags_.finds_members;
  result_.reset();
  client_.start(begun, 1, std::move(operation));
  for (client_.process_pending(); !result_; client_.process_pending()) {
    if (client_.is_refused_by_all() || !client_.peers_error(flags_.has_peers).empty()) break;
    platform.poll(client_.next_wake_at(), Poll::kAll);
    // If we cannot find the leader, our list of nodes may be outdated. Ask the nodes for the
    // current members.
    if (may_look_up && client_.finds_no_leader() && platform.now() - begun >= kMemberLookupDelay) {
      // Ask for the member list only once. Otherwise, a faulty node could keep us busy by returning
      // new, false addresses each time.
      may_look_up = false;
      client_.learn_nodes(with_current_members(cluster_).nodes);
    }
    const bool is_late = platform.now() - begun >= kNoMajorityTimeout;
    const bool is_impatient = flags_.is_impatient && !flags_.has_timeout;
    if (reads && is_impatient && is_late && client_.finds_no_majority()) break;
  }
  return result_.value_or(Client::Done{1, Outcome::kNotApplied, Reason::kTimedOut});
}

std::string_view explanation(Reason reason) {
  switch (reason) {
    case Reason::kNotLeader: return "the cluster has no leader at the moment";
    case Reason::kNoMajority:
      return "there has been no leader for a while, probably because too few nodes are running to "
             "form a majority. 'tallyctl status' shows which nodes are missing";
    case Reason::kBusy: return "too many requests are waiting at the node";
    case Reason::kTimedOut: return "no answer arrived in time";
    case Reason::kLeadershipLost: return "the leader has changed";
    case Reason::kTransfer: return "leadership is being handed over";
    case Reason::kDiskFull: return "a majority of the nodes have full disks";
    case Reason::kSessionsFull:
      return "no more sessions can be opened. tallyd limits them with --sessions-max and "
             "--sessions-per-address-max";
    case Reason::kKeysFull:
      return "no new keys can be stored at the moment. tallyd limits them with --keys-max and "
             "--keys-per-address-max";
    case Reason::kRecordsFull:
      return "the group has as many counters or records as the node's option --counters-max "
             "allows. Existing ones can still change. To make room for counters, list and remove "
             "old ones with 'tallyctl counters'";
    case Reason::kOtherCommand:
      return "this key was already used for an increment with a different amount, different "
             "limits or a different --expire. To repeat that increment, use the same. For a "
             "different "
             "increment, use a new key";
    case Reason::kNeverApplied:
      return "this key is blocked, because somebody asked for its outcome before the increment was "
             "applied. Use a new key";
    default: return {};
  }
}

std::string describe_failure(const CtlClient& client, Reason reason) {
  const std::string_view why =
      !client.has_reached_nobody() ? explanation(reason)
      : client.has_found_listener()
          ? "no node serves this client"
          : "no node can be reached. Check --peers, and whether the nodes are running";
  const std::string node_errors = client.node_errors();
  return fmt::format("({}){}{}{}{}", to_string(reason), why.empty() ? "" : ": ", why,
                     node_errors.empty() ? "" : "; ", node_errors);
}

namespace {

// Sends a question to all nodes, and collects their answers for ask_nodes().
class AnswerCollector final : public ClientNetworkOwner {
 public:
  explicit AnswerCollector(const Cluster& cluster) {
    for (const PeerAddress& node : cluster.nodes) {
      answers.push_back({.id = node.id, .address = node.address, .message = {}, .error = {}});
    }
  }

  void on_response(NodeId from, const ClientResponse& response) override {
    static_cast<void>(from), static_cast<void>(response);
  }
  void on_node_broken(NodeId node, const std::string& why, bool maybe_arrived) override {
    static_cast<void>(maybe_arrived);
    NodeAnswer& answer = find(node);
    if (!is_done(answer)) answer.error = why.empty() ? "could not be reached" : printable(why);
  }
  void on_node_message(NodeId from, const net::NetMessage& message) override {
    net::NetMessage& answer = find(from).message;
    answer = message;
    if (answer.has_status()) {
      net::Status& status = *answer.mutable_status();
      status.set_role(printable(status.role()));
      status.set_commit(printable(status.commit()));
      status.set_damage(printable(status.damage()));
    } else if (answer.has_command_reply()) {
      net::CommandReply& reply = *answer.mutable_command_reply();
      reply.set_error(printable(reply.error()));
    }
  }
  bool all_done() const { return std::all_of(answers.begin(), answers.end(), is_done); }

  std::vector<NodeAnswer> answers;

 private:
  static bool is_done(const NodeAnswer& answer) {
    return !answer.error.empty() ||
           answer.message.message_case() != net::NetMessage::MESSAGE_NOT_SET;
  }
  NodeAnswer& find(NodeId id) {
    return *std::find_if(answers.begin(), answers.end(),
                         [&](const NodeAnswer& answer) { return answer.id == id; });
  }
};

// Returns true if a client that keeps to `kept` must not believe the status in `answer`.
bool is_foreign(const NodeAnswer& answer, KeptIdentity& kept) {
  const net::Status& status = answer.message.status();
  // A node that is starting or joining has no identity yet.
  const bool is_new = status.has_identity() && status.identity() == 0 && status.role() != "leader";
  return answer.message.has_status() && !is_new && !kept.admit({status.identity()});
}

// The followers of a new cluster know its identity before their leader, which looks foreign in
// between. Asks such a leader again, at least once, because a silent node may have used up the
// time.
void wait_for_identity(const Cluster& cluster, const net::NetMessage& question, Time until,
                       NodeAnswer& answer) {
  while (answer.may_be_new()) {
    sleep_for(*cluster.platform, std::chrono::milliseconds(50));
    Cluster only = cluster;
    only.nodes = {{answer.id, answer.address}};
    NodeAnswer again = std::move(ask_nodes(only, question, kFirstPollTimeout).front());
    if (again.foreign || again.error.empty()) answer = std::move(again);
    if (cluster.platform->now() >= until) return;
  }
}

}  // namespace

std::vector<NodeAnswer> ask_nodes(const Cluster& cluster, const net::NetMessage& question,
                                  Duration timeout,
                                  const std::function<bool(const NodeAnswer&)>& enough) {
  Platform& platform = *cluster.platform;
  AnswerCollector collector(cluster);
  ClientNetwork network(platform, cluster.name, cluster.group, cluster.nodes,
                        cluster.credentials.get(), collector);
  const std::shared_ptr<KeptIdentity> kept = cluster.identity();
  network.share_identity(kept);
  const Time until = platform.now() + timeout;
  for (const PeerAddress& node : cluster.nodes) network.send(node.id, question);
  network.flush();
  const auto is_enough = [&] {
    return enough && network.choose_identity(/*is_patient=*/true) &&
           std::any_of(collector.answers.begin(), collector.answers.end(),
                       [&](const auto& each) { return !is_foreign(each, *kept) && enough(each); });
  };
  // A short lookup must not leave the choice of the cluster to the fastest node.
  const Time latest = std::max(until, platform.now() + cluster.choice_timeout);
  const auto deadline = [&] {
    const bool is_choosing = enough && kept->must_choose() && network.patient_until() != kNever;
    return is_choosing ? std::clamp(network.patient_until(), until, latest) : until;
  };
  while (!collector.all_done() && !is_enough() && platform.now() < deadline()) {
    platform.poll(deadline(), Poll::kAll);
    network.flush();
  }
  network.choose_identity(/*is_patient=*/false);
  for (NodeAnswer& answer : collector.answers) {
    if (is_foreign(answer, *kept)) {
      answer.foreign = answer.message.status();
      answer.error = kept->objection(answer.foreign->identity());
      answer.is_unconfirmed = kept->is_unconfirmed();
      answer.message.Clear();
    }
    answer.refused = network.is_refused_by(answer.id);
    answer.contact = network.contact_with(answer.id);
    const bool silent = answer.message.message_case() == net::NetMessage::MESSAGE_NOT_SET;
    if (!silent || !answer.error.empty()) continue;
    answer.timed_out = true;
    answer.error = network.connection_error(answer.id);
    if (answer.error.empty()) answer.error = "no answer in time";
  }
  return std::move(collector.answers);
}

bool is_peers_missing(const ClusterFlags& flags, const std::vector<NodeAnswer>& answers) {
  return !flags.has_peers &&
         std::all_of(answers.begin(), answers.end(), [](const NodeAnswer& answer) {
           return !answer.error.empty() && answer.contact != Contact::kListener;
         });
}

std::string refusal_error(const std::vector<NodeAnswer>& answers) {
  std::vector<NodeError> errors;
  for (const NodeAnswer& answer : answers) {
    if (answer.refused) errors.push_back({name_of(answer.id, answer.address), answer.error});
  }
  if (errors.size() <= answers.size() / 2) return {};
  return "no node accepts this client: " + join_errors(std::move(errors));
}

void sleep_for(Platform& platform, Duration time) {
  const Time until = platform.now() + time;
  while (platform.now() < until) platform.poll(until, Poll::kAll);
}

std::vector<NodeAnswer> ask_status(const Cluster& cluster, Duration timeout) {
  net::NetMessage question;
  question.mutable_status_request();
  const Time until = cluster.platform->now() + timeout;
  std::vector<NodeAnswer> answers = ask_nodes(cluster, question, timeout);
  for (NodeAnswer& answer : answers) wait_for_identity(cluster, question, until, answer);
  const net::Status* leader = find_leader(answers);
  if (leader == nullptr || leader->changing_members()) return answers;
  // A node may not know that it was removed from the group. If the leader does not list it as a
  // member, mark it as "removed".
  for (NodeAnswer& answer : answers) {
    const std::string& role = answer.message.status().role();
    const bool takes_part = role == "follower" || role == "candidate" || role == "learner";
    const auto is_node = [&](const net::Member& each) { return each.id() == answer.id.value(); };
    if (takes_part && std::none_of(leader->members().begin(), leader->members().end(), is_node)) {
      answer.message.mutable_status()->set_role("removed");
    }
  }
  return answers;
}

bool is_connected(const net::Status& leader, uint64_t node) {
  return std::any_of(leader.peers().begin(), leader.peers().end(),
                     [&](const auto& peer) { return peer.id() == node && peer.connected(); });
}

const net::Status* find_leader(const std::vector<NodeAnswer>& answers) {
  const net::Status* leader = nullptr;
  for (const NodeAnswer& answer : answers) {
    const net::Status& status = answer.message.status();
    if (status.role() != "leader") continue;
    if (leader == nullptr || status.term() > leader->term()) leader = &status;
  }
  return leader;
}

const net::Status* find_follower(const std::vector<NodeAnswer>& answers) {
  const net::Status* follower = nullptr;
  for (const NodeAnswer& answer : answers) {
    const net::Status& status = answer.message.status();
    if (status.leader() == status.id() || !is_connected(status, status.leader())) continue;
    if (follower == nullptr || status.term() > follower->term()) follower = &status;
  }
  return follower;
}

const net::Status* find_best_informed_node(const std::vector<NodeAnswer>& answers) {
  if (const net::Status* leader = find_leader(answers)) return leader;
  const net::Status* best = nullptr;
  for (const NodeAnswer& answer : answers) {
    const net::Status& status = answer.message.status();
    if (status.members().empty() || status.role() == "removed") continue;
    const auto log_of = [](const net::Status& each) {
      return std::pair(each.commit_index(), each.last_index());
    };
    if (best == nullptr || log_of(status) > log_of(*best)) best = &status;
  }
  return best;
}

namespace {

// Returns an empty string unless nodes wait for the other first members of their group.
std::string unfounded_text(const std::vector<NodeAnswer>& answers) {
  std::vector<uint64_t> waiting;
  std::set<uint64_t> missing;
  for (const NodeAnswer& answer : answers) {
    const net::Status& status = answer.message.status();
    if (!status.missing_founders().empty()) waiting.push_back(status.id());
    missing.insert(status.missing_founders().begin(), status.missing_founders().end());
  }
  if (waiting.empty()) return {};
  return fmt::format(
      "there is no leader, because a cluster is founded only when all its first members have met, "
      "and {} {} for {}. If the cluster is new, start what is missing with --bootstrap, and check "
      "the addresses; to choose other first members, empty the data directories. "
      "If it has run before, the waiting nodes have lost their data: see "
      "'When a majority is lost for good' in docs/counter/troubleshooting.md",
      nodes_text(waiting), waiting.size() == 1 ? "waits" : "wait",
      nodes_text({missing.begin(), missing.end()}));
}

// Explains why none of the nodes that answer is the leader, and what the user can do.
std::string explain_missing_leader(const std::vector<NodeAnswer>& answers) {
  constexpr std::string_view kElecting =
      "there is no leader at the moment. The nodes usually elect a leader within a few seconds, so "
      "try again. If there is still no leader, check the nodes' log output for the reason";
  const net::Status* follower = find_follower(answers);
  for (const NodeAnswer& answer : answers) {
    if (follower == nullptr || follower->leader() != answer.id.value()) continue;
    if (answer.error.empty()) continue;
    return fmt::format(
        "node {} follows node {}, but this client gets no answer from that node at {}. Check "
        "--peers. If the node has just failed, the others will soon elect a leader",
        follower->id(), follower->leader(), answer.address);
  }
  if (std::string text = unfounded_text(answers); !text.empty()) return text;
  const net::Status* status = find_best_informed_node(answers);
  if (status == nullptr) {
    return "the nodes that answer are still starting, or are no members of the group. Check "
           "--peers, and whether the members are running";
  }
  if (follower != nullptr &&
      std::ranges::count(answers, NodeId(follower->leader()), &NodeAnswer::id) == 0) {
    return fmt::format("node {} follows node {}, which --peers does not list", follower->id(),
                       follower->leader());
  }
  size_t voters = 0;
  size_t unfit_count = 0;
  size_t linked_count = 0;
  std::vector<uint64_t> silent;
  std::vector<NodeError> refusals;
  for (const net::Member& member : status->members()) {
    if (!member.votes()) continue;
    ++voters;
    const auto asked = std::ranges::find(answers, NodeId(member.id()), &NodeAnswer::id);
    const bool is_linked = member.id() == status->id() || is_connected(*status, member.id());
    const bool is_silent = asked == answers.end() || !asked->error.empty()
                               ? !is_linked
                               : asked->message.status().role() == "waiting";
    if (is_linked) ++linked_count;
    if (is_silent) silent.push_back(member.id());
    if (is_silent && asked != answers.end() && !asked->error.empty() && !asked->timed_out &&
        asked->contact == Contact::kListener) {
      refusals.push_back({nodes_text({member.id()}), asked->error});
    }
    for (const NodeAnswer& answer : answers) {
      const net::Status& own = answer.message.status();
      const bool is_unfit = own.repairing() || own.disk_stalled_seconds() > 0;
      if (own.id() == member.id() && is_unfit && !is_silent) ++unfit_count;
    }
  }
  const size_t majority = majority_of(voters);
  const size_t running = voters - silent.size();
  if (running >= majority + unfit_count && linked_count < majority) {
    std::vector<NodeError> errors;
    for (const net::Status::Peer& peer : status->peers()) {
      if (!peer.connected()) errors.push_back({nodes_text({peer.id()}), printable(peer.error())});
    }
    return fmt::format("there is no leader. Enough voters run, but node {} has no connection to {}",
                       status->id(), join_errors(std::move(errors)));
  }
  if (running >= majority + unfit_count) return std::string(kElecting);
  if (running >= majority) {
    return fmt::format(
        "there is no leader, because only {} of {} voters can vote, and a majority is {}. "
        "'tallyctl status' shows whose disk is damaged or hangs{}{}. If too many logs are damaged, "
        "see "
        "'When a majority is lost for good' in docs/counter/troubleshooting.md",
        running - unfit_count, voters, majority,
        silent.empty() ? "" : ". Start these nodes: ", fmt::join(silent, ", "));
  }
  if (!refusals.empty()) {
    return fmt::format(
        "there is no leader, because voters that run do not take part. Compare their --groups, "
        "--cluster and --peers: {}",
        join_errors(std::move(refusals)));
  }
  return fmt::format(
      "there is no leader, because only {} of {} voters {}, and a majority is {}. Restart {} of "
      "these nodes with {} old data: {}. If the data is lost for good, see 'When a majority is "
      "lost for good' in docs/counter/troubleshooting.md",
      running, voters, running == 1 ? "answers" : "answer", majority, majority - running,
      majority - running == 1 ? "its" : "their", fmt::join(silent, ", "));
}

}  // namespace

NoLeader why_no_leader(const ClusterFlags& flags, const std::vector<NodeAnswer>& answers) {
  if (is_peers_missing(flags, answers)) return {std::string(kPeersMissing), kExitUsage};
  const std::string refused = refusal_error(answers);
  if (!refused.empty()) return {refused, kExitUsage};
  const bool answered = std::any_of(answers.begin(), answers.end(),
                                    [](const NodeAnswer& answer) { return answer.error.empty(); });
  if (!answered) {
    std::vector<NodeError> errors;
    bool has_listener = false;
    for (const NodeAnswer& answer : answers) {
      errors.push_back({name_of(answer.id, answer.address), answer.error});
      has_listener = has_listener || answer.contact == Contact::kListener;
    }
    return {(has_listener ? "no node serves this client: " : "no node answers: ") +
                join_errors(std::move(errors)),
            flags.has_peers ? kExitNotApplied : kExitUsage};
  }
  return {explain_missing_leader(answers), kExitNotApplied};
}

namespace {

// Returns true if a node no longer answers at its `stored` address, but does answer at a different
// address listed in `cluster`.
bool has_moved_from(const PeerAddress& stored, const Cluster& cluster) {
  const auto answers = [&](const PeerAddress& node) {
    Cluster only = cluster;
    only.nodes = {node};
    return ask_status(only, kMemberLookupTimeout).front().error.empty();
  };
  return std::any_of(cluster.nodes.begin(), cluster.nodes.end(), [&](const PeerAddress& given) {
    return given.id == stored.id && !is_same_address(given.address, stored.address) &&
           answers(given) && !answers(stored);
  });
}

}  // namespace

Cluster with_current_members(Cluster cluster) {
  net::NetMessage question;
  question.mutable_status_request();
  const auto knows_members = [](const NodeAnswer& answer) {
    return answer.message.status().leader() != 0;
  };
  const std::vector<NodeAnswer> answers =
      ask_nodes(cluster, question, kMemberLookupTimeout, knows_members);
  if (cluster.identity()->trusts_nobody()) return cluster;
  for (const NodeAnswer& answer : answers) {
    const auto& members = answer.message.status().members();
    // Ignore an answer that lists more members than a group can have. No correct node sends one.
    if (members.size() > static_cast<int>(kMembersMax)) continue;
    for (const net::Member& member : members) {
      const PeerAddress found{NodeId(member.id()), member.address()};
      // Skip this member if its address is missing or invalid, or if the node has moved to another
      // address.
      if (!members_error({found}).empty() || has_moved_from(found, cluster)) continue;
      // Before adding this member, remove outdated entries: those with the same id or the same
      // address.
      std::erase_if(cluster.nodes, [&](const PeerAddress& node) {
        return node.id == found.id || is_same_address(node.address, found.address);
      });
      cluster.nodes.push_back(found);
    }
    // The member list has no addresses for the group's original members, because the nodes know
    // those from --peers. Fill the gaps from the list of peers that this node is connected to.
    const auto& peers = answer.message.status().peers();
    if (members.empty() || peers.size() > static_cast<int>(kMembersMax)) continue;
    for (const net::Status::Peer& peer : peers) {
      const PeerAddress found{NodeId(peer.id()), peer.address()};
      const bool is_known =
          std::any_of(cluster.nodes.begin(), cluster.nodes.end(), [&](const PeerAddress& node) {
            return node.id == found.id || is_same_address(node.address, found.address);
          });
      if (!is_known && peer.connected() && members_error({found}).empty()) {
        cluster.nodes.push_back(found);
      }
    }
  }
  std::sort(cluster.nodes.begin(), cluster.nodes.end(),
            [](const PeerAddress& a, const PeerAddress& b) { return a.id < b.id; });
  cluster.list(cluster.nodes);
  return cluster;
}

void keep_only(NodeId node, const ClusterFlags& flags, Cluster& cluster) {
  if (cluster.identity()->trusts_nobody()) {
    net::NetMessage question;
    question.mutable_status_request();
    ask_nodes(cluster, question, timeout_of(flags) / 2, [](const NodeAnswer&) { return true; });
  }
  std::erase_if(cluster.nodes, [&](const PeerAddress& each) { return each.id != node; });
}

std::string address_of(const net::Member& member, const std::vector<NodeAnswer>& answers) {
  if (!member.address().empty()) return member.address();
  if (const net::Status* leader = find_leader(answers)) {
    for (const net::Status::Peer& peer : leader->peers()) {
      if (peer.id() == member.id()) return peer.address();
    }
  }
  for (const NodeAnswer& answer : answers) {
    if (answer.id.value() == member.id()) return answer.address;
  }
  return {};
}

}  // namespace tally::tools
