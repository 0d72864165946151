#include "sim/tally/groups_system.h"

#include <fmt/format.h>

#include <algorithm>
#include <deque>
#include <map>
#include <utility>

#include "core/check.h"
#include "core/counter/operations.h"
#include "core/packed.h"
#include "core/wire/codec.h"
#include "sim/foreign/general_oracles.h"
#include "sim/tally/shared_disk.h"
#include "sim/tally/tally_host.h"
#include "sim/workload/counters.h"
#include "sim/world/narrator.h"

namespace tally::sim {
namespace {

constexpr uint64_t kClusterId = 1;

// The messages that are waiting to be sent, combined into one packet for each receiving node.
using Outbox = std::map<NodeId, SystemMessage>;

// Returns the number in the name of the request's counter, such as 7 for "c7". This number decides
// which group handles the request. A name without digits, such as "liveness", gives 0.
uint64_t counter_number(const SystemRequest& request) {
  std::string_view bytes = request.bytes;
  Increment increment;
  if (request.is_read) {
    increment.name = PackedReader(bytes).text();
  } else {
    CHECK(take_operation(bytes, increment));
  }
  uint64_t number = 0;
  for (const char c : increment.name) {
    if (c >= '0' && c <= '9') number = 10 * number + static_cast<uint64_t>(c - '0');
  }
  return number;
}

SystemAnswer::Result result_of(const ClientResponse& response) {
  if (response.outcome == Outcome::kOk) return SystemAnswer::Result::kDone;
  if (response.outcome == Outcome::kUnknown) return SystemAnswer::Result::kUnknown;
  return response.reason == Reason::kRefused ? SystemAnswer::Result::kRefused
                                             : SystemAnswer::Result::kNotApplied;
}

// Each simulated computer runs one node for each of several Raft groups. A GroupNode is one of
// these nodes. The groups are numbered from 1.
class GroupNode final : public SystemNode, private Clock, private Network {
 public:
  // `workload` describes the requests of clients in the trace.
  GroupNode(NodeEnv& env, uint64_t group, Disk& disk, Outbox& outbox, const Workload& workload)
      : env_(env),
        group_(group),
        outbox_(outbox),
        workload_(workload),
        wal_(disk, wal_config_of(env.params())),
        node_(make_config(), *this, *this, wal_, std::make_unique<Counters>()) {
    node_.start();
    if (!node_.running() || node_.raft().is_repairing()) {
      env_.violate("an undamaged disk is not recovered",
                   fmt::format("g{}: {}", group_, node_.message()));
    }
  }

  bool is_running() const { return node_.running(); }
  Time deadline() const { return deadline_; }

  // `bytes` contains encoded messages for all groups. This node takes only the messages for its own
  // group.
  void receive(NodeId /*from*/, std::string_view bytes) override {
    while (!bytes.empty()) {
      const uint64_t group = peek_group_id(bytes);
      Envelope envelope;
      size_t consumed = 0;
      std::string error;
      const FrameStatus status =
          decode_frame(bytes, {kClusterId, group}, envelope, consumed, error);
      CHECK(status == FrameStatus::kOk, "{}", error);
      if (group == group_) node_.receive(std::move(envelope));
      bytes.remove_prefix(consumed);
    }
  }

  // Passes a client's request to the node.
  void request(SystemRequest request) override {
    ClientRequest message{
        .request_id = request.number, .forward = request.is_read, .operation = {}};
    if (request.is_read) {
      message.operation = QueryRequest{.query = std::move(request.bytes)};
    } else {
      // An ExecuteOnceRequest needs a key, which lets the node recognise a retry. Any unused key
      // will do here, because the request is never forwarded and arrives only once. The key expires
      // quickly, so that stored keys do not make the snapshots large.
      message.operation = ExecuteOnceRequest{.key = {env_.random_bits(), request.number},
                                             .lifetime = ms(1),
                                             .command = Bytes::short_lived(request.bytes)};
    }
    node_.receive({kFirstClient, endpoint_of(env_.node_id()), std::move(message)});
  }

  void wake() override {
    node_.wake();
    // The simulator traces only the first Raft group automatically. So we write the events of all
    // other groups to the trace here.
    if (!env_.is_traced() || group_ == 1) return;
    for (const Note& note : node_.last_notes()) {
      env_.trace(fmt::format("g{}: {}", group_, note_text(note)));
    }
  }

  std::optional<NodeStatus> status() const override { return status_of(node_); }
  LogEntry entry(LogIndex index) const override {
    const Entry& found = node_.raft().log().at(index);
    return {found.term, found.data.view()};
  }
  const Counters* counters() const override {
    return &static_cast<const Counters&>(node_.state().machine());
  }
  void transfer_leadership(NodeId to) override { node_.request_transfer(to); }
  void take_snapshot() override { node_.request_snapshot(); }

 private:
  NodeConfig make_config() const {
    const NodeId id = env_.node_id();
    NodeConfig config = node_config_of(env_.params());
    config.identity = {kClusterId, group_, id, id.value()};
    config.raft.id = id;
    config.raft.directory_id = id.value();
    const std::vector<NodeId> voters = env_.first_voters();
    if (id <= voters.back()) config.raft.voters = voters;
    config.raft.aligns_heartbeats = true;
    config.raft.seed = env_.random_bits();
    config.incarnation = env_.random_bits();
    return config;
  }

  Time now() override { return env_.node_clock().now(); }
  void set_deadline(Time deadline) override { deadline_ = deadline; }

  void send(Envelope&& envelope) override {
    if (is_client(envelope.to)) {
      const auto& response = std::get<ClientResponse>(envelope.message);
      return env_.answer(
          {response.request_id, result_of(response), response.reply, response.leader_hint});
    }
    SystemMessage& packet = outbox_[node_of(envelope.to)];
    encode_frame(envelope, {kClusterId, group_}, packet.bytes);
    if (!env_.is_traced()) return;
    add_to_list(packet.text, "; ",
                fmt::format("g{}: {}", group_, message_text({std::move(envelope)}, workload_)));
  }

  NodeEnv& env_;
  const uint64_t group_;
  Outbox& outbox_;
  const Workload& workload_;
  Time deadline_ = kNever;
  Wal wal_;
  Node node_;
};

// One process with a node of each group.
class Process final : public SystemNode {
 public:
  // Starts one Raft node per group. `oracles` has one checker for each group. `start_count` must
  // change on every restart, so that the checkers notice the restart.
  Process(NodeEnv& env, std::deque<GeneralOracles>& oracles, uint64_t start_count)
      : env_(env),
        oracles_(oracles),
        start_count_(start_count),
        workload_(0, env.params()),
        disk_(env.node_disk()) {
    for (uint64_t group = 1; group <= oracles.size(); ++group) {
      nodes_.emplace_back(env, group, disk_.add_part(fmt::format("g{}.", group)), outbox_,
                          workload_);
    }
    end_step();
  }

  void receive(NodeId from, std::string_view bytes) override {
    for (GroupNode& node : nodes_) node.receive(from, bytes);
  }
  void request(SystemRequest request) override {
    GroupNode& node = nodes_[counter_number(request) % nodes_.size()];
    node.request(std::move(request));
  }
  void wake() override {
    for (GroupNode& node : nodes_) node.wake();
    end_step();
  }
  std::optional<NodeStatus> status() const override { return nodes_.front().status(); }
  bool reports_base_index() const override { return true; }
  LogEntry entry(LogIndex index) const override { return nodes_.front().entry(index); }
  void transfer_leadership(NodeId to) override {
    for (GroupNode& node : nodes_) node.transfer_leadership(to);
  }
  void take_snapshot() override {
    for (GroupNode& node : nodes_) node.take_snapshot();
  }

 private:
  // Checks each of this process's Raft nodes for bugs, and then sends their queued messages.
  void end_step() {
    Time deadline = kNever;
    for (size_t i = 0; i < nodes_.size(); ++i) {
      // If one Raft node has stopped, end the whole process, as the real server does.
      if (!nodes_[i].is_running()) return env_.stop();
      deadline = std::min(deadline, nodes_[i].deadline());
      oracles_[i].after_step({env_.node_id(), start_count_, nodes_[i]});
      if (const std::optional<Violation>& violation = oracles_[i].violation()) {
        env_.violate(violation->clause, fmt::format("g{}: {}", i + 1, violation->message));
      }
    }
    env_.node_clock().set_deadline(deadline);
    for (auto& [to, packet] : std::exchange(outbox_, {})) env_.send(to, std::move(packet));
  }

  NodeEnv& env_;
  std::deque<GeneralOracles>& oracles_;
  const uint64_t start_count_;
  const CounterWorkload workload_;
  SharedDisk disk_;
  Outbox outbox_;
  std::deque<GroupNode> nodes_;
};

class GroupsSystem final : public System {
 public:
  explicit GroupsSystem(int64_t group_count) : group_count_(group_count) {
    for (int64_t group = 0; group < group_count; ++group) oracles_.emplace_back(no_hosts_);
  }

  std::unique_ptr<SystemNode> start_node(NodeEnv& env) override {
    return std::make_unique<Process>(env, oracles_, ++start_count_);
  }
  bool survives(FaultKind kind) const override {
    return kind == SYNC_FAILS || kind == DISK_FULL || kind == TRANSFER || kind == TAKE_SNAPSHOT ||
           System::survives(kind);
  }
  // Every group needs at least one counter.
  void adjust(Params& params) const override {
    params.mutable_workload()->set_names(std::max(params.workload().names(), group_count_));
  }

 private:
  const int64_t group_count_;
  // An empty list of hosts, because the constructor of GeneralOracles requires a list. That class
  // uses it only in is_quorum(), which is never called here.
  const Hosts no_hosts_;
  std::deque<GeneralOracles> oracles_;
  uint64_t start_count_ = 0;
};

}  // namespace

std::unique_ptr<System> make_groups_system(const Params& params) {
  return std::make_unique<GroupsSystem>(params.groups());
}

}  // namespace tally::sim
