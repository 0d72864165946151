// Connects libraft to the simulator. This file implements the library's two interfaces: raft_io for
// input and output, and raft_fsm for the state machine.
#include "tools/libraft/node.h"

#include <fmt/format.h>

#include <algorithm>
#include <deque>
#include <functional>
#include <map>
#include <utility>

#include "core/check.h"
#include "core/counter/operations.h"
#include "core/draw.h"
#include "sim/workload/model_workload.h"
#include "tools/libraft/store.h"

namespace tally::libraft {
namespace {

using sim::NodeStatus;
using Result = sim::SystemAnswer::Result;
using std::chrono::milliseconds;

bool is_refusal(const raft_message& message) {
  switch (message.type) {
    case RAFT_IO_REQUEST_VOTE_RESULT: return !message.request_vote_result.vote_granted;
    case RAFT_IO_APPEND_ENTRIES_RESULT: return message.append_entries_result.rejected != 0;
    default: return false;
  }
}

class Node final : public sim::SystemNode {
 public:
  Node(sim::NodeEnv& env, bool is_map);

  void receive(NodeId from, std::string_view bytes) override;
  void request(sim::SystemRequest request) override;
  void wake() override;
  std::optional<NodeStatus> status() const override;
  LogEntry entry(LogIndex index) const override {
    return {Term(entry_at(index).term), view_of(entry_at(index).buf)};
  }
  std::string entry_text(LogIndex index) const override;
  bool reports_base_index() const override { return true; }
  bool is_status_tentative() const override { return is_map_; }
  const Counters* counters() const override {
    return is_map_ ? nullptr : static_cast<const Counters*>(machine_.get());
  }
  std::optional<std::vector<NodeId>> voters() const override;
  void transfer_leadership(NodeId to) override;
  void change_voters(const std::vector<NodeId>& voters) override {
    inputs_.push_back([this, voters] { change_one_voter(voters); });
  }

 private:
  // A client's request that libraft has not completed yet.
  struct PendingRequest {
    Node* node = nullptr;
    sim::SystemRequest request;
    // Used for an increment.
    struct raft_apply apply = {};
    // To avoid stale reads, we commit an empty log entry before each read. libraft calls this a
    // barrier, and offers no other method.
    struct raft_barrier barrier = {};
  };

  static Node& of(raft_io* io) { return *static_cast<Node*>(io->impl); }
  static Node& of(raft_fsm* fsm) { return *static_cast<Node*>(fsm->data); }
  void connect_disk();
  void connect_network_and_clock();
  void connect_machine();
  void send(raft_io_send* request, const raft_message& message, raft_io_send_cb sent);
  Store::Done as_input(std::function<void()> input) {
    return [this, input = std::move(input)] { inputs_.push_back(input); };
  }
  void submit(PendingRequest& pending);
  static void on_applied(void* pending, int status);
  void answer(const PendingRequest& pending, Result result);
  void change_one_voter(const std::vector<NodeId>& wanted);
  std::span<const raft_server> members() const {
    return {raft_.configuration.servers, raft_.configuration.n};
  }
  const raft_entry& entry_at(LogIndex index) const;

  sim::NodeEnv& env_;
  const bool is_map_;
  Store store_;
  // This is `mutable` because libraft takes a non-const pointer to it, even in functions that only
  // read it.
  mutable raft raft_ = {};
  raft_io io_ = {};
  raft_fsm fsm_ = {};
  struct raft_transfer transfer_ = {};
  raft_change change_ = {};
  raft_io_tick_cb on_tick_ = nullptr;
  raft_io_recv_cb on_message_ = nullptr;
  Duration tick_interval_{};
  Time next_tick_;
  // Queued calls into libraft, such as a received message or a timer tick, oldest first. wake()
  // executes them.
  std::deque<std::function<void()>> inputs_;
  // Messages and answers that must wait until the term and the vote are durable.
  std::vector<std::function<void()>> outputs_;
  std::map<uint64_t, PendingRequest> pending_requests_;
  std::unique_ptr<StateMachine> machine_ = std::make_unique<Counters>();
  // The result of the last increment or read: whether it succeeded, and the reply for the client.
  bool is_accepted_ = false;
  std::string reply_;
};

Node::Node(sim::NodeEnv& env, bool is_map) : env_(env), is_map_(is_map), store_(env) {
  if (is_map) machine_ = std::make_unique<sim::ModelStore>(sim::kv_model());
  io_.version = fsm_.version = 1;
  io_.impl = fsm_.data = this;
  connect_disk();
  connect_network_and_clock();
  connect_machine();
  const raft_id id = env.node_id().value();
  CHECK(raft_init(&raft_, &io_, &fsm_, id, address_of(id).c_str()) == 0);
  const sim::Params::Raft& params = env.params().raft();
  const auto election_ms = static_cast<unsigned>(params.election_timeout_ms());
  raft_set_election_timeout(&raft_, election_ms);
  raft_set_heartbeat_timeout(&raft_, static_cast<unsigned>(params.heartbeat_ms()));
  raft_set_install_snapshot_timeout(&raft_, 5 * election_ms);
  raft_set_max_catch_up_round_duration(&raft_, 5 * election_ms);
  // The library's main user, dqlite, switches pre-votes on, too.
  raft_set_pre_vote(&raft_, true);
  // The simulator's parameters give log sizes in bytes, but libraft expects numbers of entries.
  // Assume 30 bytes per entry.
  const auto entries_in = [](int64_t bytes) { return static_cast<unsigned>(bytes / 30 + 1); };
  raft_set_snapshot_threshold(&raft_, entries_in(params.snapshot_bytes()));
  raft_set_snapshot_trailing(&raft_, entries_in(params.kept_log_bytes()));
  CHECK(raft_start(&raft_) == 0, "{}", raft_errmsg(&raft_));
  wake();
}

// ---- The functions that the library calls

void Node::connect_disk() {
  io_.load = [](raft_io* io, raft_term* term, raft_id* vote, raft_snapshot** snapshot,
                raft_index* first_index, raft_entry** entries, size_t* count) {
    const Store& store = of(io).store_;
    *term = store.term();
    *vote = store.vote();
    *snapshot = store.log().snapshot.empty() ? nullptr : read_snapshot(store.log().snapshot);
    *first_index = store.log().first_index;
    *entries = make_batch(store.log().entries);
    *count = store.log().entries.size();
    return 0;
  };
  // libraft expects set_term() and set_vote() to block until the disk has synced, but nothing can
  // block in the simulator. Instead, the node sends nothing and handles no input until the sync is
  // complete, which looks the same to other nodes.
  io_.set_term = [](raft_io* io, raft_term term) {
    of(io).store_.set_term_and_vote(term, 0);
    return 0;
  };
  io_.set_vote = [](raft_io* io, raft_id vote) {
    of(io).store_.set_term_and_vote(of(io).store_.term(), vote);
    return 0;
  };
  io_.append = [](raft_io* io, raft_io_append* request, const raft_entry* entries, unsigned count,
                  raft_io_append_cb done) {
    of(io).store_.append({entries, count}, of(io).as_input([=] { done(request, 0); }));
    return 0;
  };
  io_.truncate = [](raft_io* io, raft_index index) {
    of(io).store_.truncate(index);
    return 0;
  };
  io_.snapshot_put = [](raft_io* io, unsigned trailing, raft_io_snapshot_put* request,
                        const raft_snapshot* snapshot, raft_io_snapshot_put_cb done) {
    of(io).store_.save_snapshot(*snapshot, trailing, of(io).as_input([=] { done(request, 0); }));
    return 0;
  };
  io_.snapshot_get = [](raft_io* io, raft_io_snapshot_get* request, raft_io_snapshot_get_cb done) {
    of(io).store_.wait_for_read(of(io).as_input([=] {
      const std::string& snapshot = of(io).store_.log().snapshot;
      if (snapshot.empty()) return done(request, nullptr, RAFT_NOTFOUND);
      done(request, read_snapshot(snapshot), 0);
    }));
    return 0;
  };
}

void Node::connect_network_and_clock() {
  io_.init = [](raft_io*, raft_id, const char*) { return 0; };
  io_.start = [](raft_io* io, unsigned tick_ms, raft_io_tick_cb tick, raft_io_recv_cb deliver) {
    Node& node = of(io);
    node.on_tick_ = tick;
    node.on_message_ = deliver;
    node.tick_interval_ = milliseconds(tick_ms);
    node.next_tick_ = node.env_.node_clock().now() + node.tick_interval_;
    return 0;
  };
  io_.send = [](raft_io* io, raft_io_send* request, const raft_message* message,
                raft_io_send_cb sent) {
    of(io).send(request, *message, sent);
    return 0;
  };
  io_.time = [](raft_io* io) {
    return static_cast<raft_time>(of(io).env_.node_clock().now().time_since_epoch() /
                                  milliseconds(1));
  };
  io_.random = [](raft_io* io, int low, int high) {
    return low +
           static_cast<int>(scale(of(io).env_.random_bits(), static_cast<uint64_t>(high - low)));
  };
}

void Node::send(raft_io_send* request, const raft_message& message, raft_io_send_cb sent) {
  const NodeId to(message.server_id);
  sim::SystemMessage encoded = encode_message(message, env_.is_traced());
  if (to == kNoNode || to.value() > static_cast<uint64_t>(env_.params().nodes())) {
    return env_.violate("the library sends a message to a node that does not exist",
                        fmt::format("its {} message is addressed to {}", encoded.name,
                                    to == kNoNode ? "node 0" : "an invalid node id"));
  }
  // Add a line to the trace if this node refuses a vote request or an append request. The refusal
  // would otherwise be invisible, because the trace shows only changes of the node's status.
  if (is_refusal(message) && env_.is_traced()) env_.trace("answers: " + encoded.text);
  outputs_.push_back([=, this, encoded = std::move(encoded)]() mutable {
    env_.send(to, std::move(encoded));
    if (sent != nullptr) inputs_.push_back([=] { sent(request, 0); });
  });
}

void Node::connect_machine() {
  fsm_.apply = [](raft_fsm* fsm, const raft_buffer* command, void** result) {
    Node& node = of(fsm);
    node.reply_.clear();
    node.is_accepted_ = node.machine_->apply(LogTime(), view_of(*command), node.reply_);
    *result = nullptr;
    return 0;
  };
  fsm_.snapshot = [](raft_fsm* fsm, raft_buffer** buffers, unsigned* count) {
    std::string bytes;
    const std::unique_ptr<SnapshotSource> source = of(fsm).machine_->begin_snapshot();
    for (std::string item; source->read(item); item.clear()) put_text(item, bytes);
    *buffers = new (raft_malloc(sizeof(raft_buffer))) raft_buffer(make_buffer(bytes));
    *count = 1;
    return 0;
  };
  fsm_.restore = [](raft_fsm* fsm, raft_buffer* buffer) {
    of(fsm).machine_ = of(fsm).machine_->make_new();
    for (PackedReader reader(view_of(*buffer)); !reader.rest().empty();) {
      CHECK(of(fsm).machine_->load(reader.text()).empty());
    }
    raft_free(buffer->base);
    return 0;
  };
}

// ---- The functions that the simulator calls

void Node::receive(NodeId from, std::string_view bytes) {
  inputs_.push_back([this, from, message = decode_message(bytes)]() mutable {
    const std::string address = address_of(from.value());
    message.server_id = from.value();
    message.server_address = address.c_str();
    on_message_(&io_, &message);
  });
}

void Node::wake() {
  const Time now = env_.node_clock().now();
  if (now >= next_tick_ && !store_.is_writing_vote()) {
    next_tick_ = now + tick_interval_;
    inputs_.push_back([this] { on_tick_(&io_); });
  }
  const raft_index stored_before = raft_.last_stored;
  while (!store_.is_writing_vote()) {
    for (const auto& output : std::exchange(outputs_, {})) output();
    if (inputs_.empty()) break;
    inputs_.front()();
    inputs_.pop_front();
  }
  store_.flush();
  env_.node_clock().set_deadline(store_.is_writing_vote() ? kNever : next_tick_);
  if (env_.is_traced() && raft_.last_stored > stored_before) {
    env_.trace(fmt::format("has stored its log up to entry {}", raft_.last_stored));
  }
  if (raft_state(&raft_) == RAFT_UNAVAILABLE) {
    if (is_map_) return env_.stop();
    env_.violate("the library shuts itself down", "its state is RAFT_UNAVAILABLE");
  }
}

void Node::request(sim::SystemRequest request) {
  PendingRequest& pending = pending_requests_[request.number];
  pending = {this, std::move(request)};
  inputs_.push_back([this, &pending] { submit(pending); });
}

void Node::submit(PendingRequest& pending) {
  pending.apply.data = pending.barrier.data = &pending;
  int error = 0;
  if (pending.request.is_read) {
    error = raft_barrier(&raft_, &pending.barrier, [](struct raft_barrier* done, int status) {
      on_applied(done->data, status);
    });
  } else {
    const raft_buffer command = make_buffer(pending.request.bytes);
    error = raft_apply(
        &raft_, &pending.apply, &command, 1,
        [](struct raft_apply* done, int status, void*) { on_applied(done->data, status); });
    if (error != 0) raft_free(command.base);
  }
  if (error != 0) answer(pending, Result::kNotApplied);
}

// libraft calls this function when a client's request has ended. If `status` is 0, the request's
// log entry was applied. Otherwise, the node has lost its leadership. The outcome is then unknown,
// because the next leader may still commit the entry.
void Node::on_applied(void* data, int status) {
  const PendingRequest& pending = *static_cast<PendingRequest*>(data);
  Node& node = *pending.node;
  if (status != 0) return node.answer(pending, Result::kUnknown);
  if (pending.request.is_read) {
    node.reply_.clear();
    node.is_accepted_ = node.machine_->read(pending.request.bytes, node.reply_);
  }
  node.answer(pending, node.is_accepted_ ? Result::kDone : Result::kRefused);
}

void Node::answer(const PendingRequest& pending, Result result) {
  outputs_.push_back([this, number = pending.request.number, result, reply = reply_] {
    // Redirect the client to the leader only if this node is a voter. A non-voter's information may
    // be outdated, and could cause an endless loop of redirects.
    const bool is_voter = std::ranges::count(*voters(), env_.node_id()) > 0;
    env_.answer({number, result, reply, is_voter ? status()->leader : kNoNode});
    pending_requests_.erase(number);
  });
}

void Node::transfer_leadership(NodeId to) {
  inputs_.push_back([this, to] { raft_transfer(&raft_, &transfer_, to.value(), nullptr); });
}

// Makes one change that brings the voters closer to `wanted`. libraft can change only one member at
// a time, and refuses while the previous change is incomplete.
void Node::change_one_voter(const std::vector<NodeId>& wanted) {
  const auto trace_if_ok = [&](int error, std::string_view what, raft_id id) {
    if (error == 0) env_.trace(fmt::format("{} n{}", what, id));
  };
  for (const NodeId voter : wanted) {
    const raft_id id = voter.value();
    const auto member = std::find_if(members().begin(), members().end(),
                                     [&](const raft_server& server) { return server.id == id; });
    // Adding a node takes two membership changes: it first joins without a vote, and later becomes
    // a voter.
    if (member == members().end()) {
      return trace_if_ok(raft_add(&raft_, &change_, id, address_of(id).c_str(), nullptr), "adds",
                         id);
    }
    if (member->role != RAFT_VOTER) {
      return trace_if_ok(raft_assign(&raft_, &change_, id, RAFT_VOTER, nullptr), "promotes", id);
    }
  }
  for (const raft_server member : members()) {
    if (std::count(wanted.begin(), wanted.end(), NodeId(member.id)) > 0) continue;
    return trace_if_ok(raft_remove(&raft_, &change_, member.id, nullptr), "removes", member.id);
  }
}

// ---- Functions that let the simulator inspect this node's state

// libraft keeps its log in a ring buffer. The oldest entry has the log index `log.offset` + 1, and
// is stored in `log.entries[log.front]`.
const raft_entry& Node::entry_at(LogIndex index) const {
  const raft_log& log = raft_.log;
  return log.entries[(log.front + index.value() - log.offset - 1) % log.size];
}

std::optional<NodeStatus> Node::status() const {
  NodeStatus status{.term = Term(raft_.current_term),
                    .voted_for = NodeId(raft_.voted_for),
                    .base_index = LogIndex(raft_.log.offset),
                    .last_index = LogIndex(raft_last_index(&raft_)),
                    .last_term = Term(raft_.log.snapshot.last_term),
                    .durable_index = LogIndex(raft_.last_stored),
                    .commit_index = LogIndex(raft_.commit_index),
                    .applied_index = LogIndex(raft_.last_applied),
                    .is_changing_members = raft_.configuration_uncommitted_index != 0};
  if (status.last_index > status.base_index) status.last_term = entry(status.last_index).term;
  if (raft_.state == RAFT_LEADER) {
    status.role = NodeStatus::Role::kLeader;
    status.leader = env_.node_id();
  } else if (raft_.state == RAFT_CANDIDATE) {
    status.role = raft_.candidate_state.in_pre_vote ? NodeStatus::Role::kPreCandidate
                                                    : NodeStatus::Role::kCandidate;
  } else if (raft_.state == RAFT_FOLLOWER) {
    status.leader = NodeId(raft_.follower_state.current_leader.id);
  }
  return status;
}

std::string Node::entry_text(LogIndex index) const {
  const raft_entry& entry = entry_at(index);
  if (entry.type == RAFT_COMMAND)
    return is_map_ ? std::string(view_of(entry.buf)) : command_text(view_of(entry.buf));
  return entry.type == RAFT_BARRIER ? "barrier" : "new members";
}

std::optional<std::vector<NodeId>> Node::voters() const {
  std::vector<NodeId> ids;
  for (const raft_server& member : members()) {
    if (member.role == RAFT_VOTER) ids.emplace_back(member.id);
  }
  return ids;
}

}  // namespace

std::unique_ptr<sim::SystemNode> start_node(sim::NodeEnv& env, bool is_map) {
  return std::make_unique<Node>(env, is_map);
}

}  // namespace tally::libraft
