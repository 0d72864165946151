#include "core/node/requests.h"

#include <algorithm>
#include <utility>

#include "core/check.h"
#include "core/draw.h"
#include "core/machine_call.h"

namespace tally {
namespace {

// Several commands can share one log entry. As soon as the commands in an entry have this many
// bytes together, the entry is full, and the next command begins a new one.
constexpr size_t kEntryFullBytes = 16 << 10;

// After this many election timeouts without a read, a node checks with the leader that its data is
// still up to date.
constexpr int kDummyReadTimeouts = 10;

// After this many election timeouts without a leader, a node refuses requests with the reason
// kNoMajority. An election normally takes less time, so the likely cause is that too many voters
// are down.
constexpr int kNoMajorityTimeouts = 5;

// About what a request takes beside its command or query.
constexpr size_t kRequestBytes = 48;

// Only the context of reads has this bit. So an answer shows whether it is for a read index, even
// after this node has given up on the request.
constexpr uint64_t kReadsBit = uint64_t{1} << 63;

// Returns the range of all requests in `waiting` whose `context` field has the given value. There
// may be several, or none if they were already answered.
// REQUIRES: `waiting` is sorted by context.
template <class Waiting>
auto find_by_context(std::deque<Waiting>& waiting, uint64_t context) {
  struct ByContext {
    bool operator()(const Waiting& request, uint64_t wanted) { return request.context < wanted; }
    bool operator()(uint64_t wanted, const Waiting& request) { return wanted < request.context; }
  };
  return std::equal_range(waiting.begin(), waiting.end(), context, ByContext());
}

}  // namespace

Requests::Requests(NodeParts& node)
    : node_(node),
      // Pick a random first request id between 1 and 2^62 - 1. Id 0 means "no request", and the
      // upper limit prevents overflow as ids count up.
      next_context_(
          draw(node.config.raft.seed, node.config.raft.id.value(), node.config.incarnation) >> 2 |
          1) {}

void Requests::admit(Envelope&& envelope, bool quorum_disk_full) {
  auto& request = std::get<ClientRequest>(envelope.message);
  const Endpoint client = envelope.from;
  if (!is_read(request)) order_.on_arrival(client, request, node_.raft->term());
  if (node_.raft->is_outvoted() && !std::holds_alternative<ReadIndexRequest>(request.operation))
    return pass_on(client, std::move(request));
  uint64_t added_record_count = 0;
  if (const Bytes* command = command_in(request); command != nullptr && !command->empty()) {
    const std::string error = command_error(command->view());
    if (!error.empty()) {
      answer_failure(client, request.request_id, Outcome::kRejected, Reason::kBadRequest, error);
      return;
    }
    // Commands in progress may take some of the room. A quick guess must leave half of the rest.
    const uint64_t free_count = free_record_count();
    const uint64_t room = free_count - std::min(free_count, pending_record_count_);
    added_record_count = node_.state.machine().added_record_count(command->view(), room / 2);
    if (added_record_count > room && node_.raft->is_leader()) {
      // The commands in progress may add fewer records than they have reserved. And only a leader
      // that has applied an entry of its term knows of all records that were removed.
      if (added_record_count <= free_count ||
          term_of(node_.state.applied_index()) != node_.raft->term()) {
        return answer_failure(client, request.request_id, Outcome::kNotApplied, Reason::kBusy);
      }
      answer_failure(client, request.request_id, Outcome::kRejected, Reason::kRecordsFull);
      order_.settle();
      return;
    }
  }
  // Each follower has a copy of the table of idempotency keys. If the request's key does not fit
  // into that table, refuse the request without asking the leader.
  if (std::holds_alternative<ExecuteOnceRequest>(request.operation) && !node_.raft->is_leader() &&
      !node_.state.has_room_for_key(log_command_of(request, node_.config))) {
    // We can promise "not applied", because the request has never left this node. (A forwarded
    // request might be duplicated by the network, and the leader might apply one copy and refuse
    // the other.)
    answer_failure(client, request.request_id, Outcome::kNotApplied, Reason::kKeysFull);
    // Nodes delete expired idempotency keys only when they apply a log entry. In an idle cluster,
    // that would never happen. So send the leader a dummy request that creates an entry. It closes
    // a session that does not exist, which is harmless.
    if (node_.raft->leader() != kNoNode) {
      node_.send(endpoint_of(node_.raft->leader()),
                 ClientRequest{.forwarded = true, .operation = CloseSessionRequest{}});
    }
    return;
  }
  if (waiting_count() >= node_.config.waiting_count_max) {
    node_.note(NoteKind::request_refused_busy, kNoNode, waiting_count());
    ++shed_count_;
    shed_at_ = node_.now;
    answer_failure(client, request.request_id, Outcome::kNotApplied, Reason::kBusy);
    return;
  }
  const bool leads = node_.raft->is_leader();
  const bool can_ask_leader =
      node_.raft->leader() != kNoNode && !request.forwarded && request.forward;
  if (is_read(request)) {
    if (!try_answer_read_index(client, request)) {
      admit_read(client, std::move(request), leads || can_ask_leader);
    }
    return;
  }
  if (!leads) {
    if (can_ask_leader) {
      if (keeps_order(client, request)) forward(client, std::move(request));
    } else {
      answer_refused(client, request.request_id);
    }
    return;
  }
  if (try_join_original(client, request)) return;
  const bool lacks_room = lacks_disk_room();
  if (lacks_room || quorum_disk_full) {
    node_.note(lacks_room ? NoteKind::request_refused_disk_full
                          : NoteKind::request_refused_followers_full);
    answer_failure(client, request.request_id, Outcome::kNotApplied, Reason::kDiskFull);
    return;
  }
  if (refuse_unknown_to_members(client, request)) return;
  if (refuse_without_room_for_reply(client, request)) return;
  if (keeps_order(client, request))
    add_or_queue_write(client, std::move(request), added_record_count);
}

// Handles a request without any look at the state.
void Requests::pass_on(Endpoint client, ClientRequest&& request) {
  const Raft& raft = *node_.raft;
  const bool may_forward = !raft.is_leader() && raft.leader() != kNoNode && request.forward &&
                           !request.forwarded && waiting_count() < node_.config.waiting_count_max;
  if (!may_forward) return answer_refused(client, request.request_id);
  if (is_read(request) || keeps_order(client, request)) forward(client, std::move(request));
}

bool Requests::lacks_disk_room() const {
  // No snapshot can replace uncommitted entries, so they must not fill the followers' disks.
  const bool has_long_tail = node_.storage.scarce_files_between(node_.raft->commit_index(),
                                                                node_.raft->log().last_index()) > 1;
  return node_.storage.is_full() || has_long_tail;
}

// Returns true if the write may be passed on now. Otherwise refuses it.
bool Requests::keeps_order(Endpoint client, const ClientRequest& request) {
  order_.settle();
  if (order_.is_in_order()) return true;
  answer_failure(client, request.request_id, Outcome::kNotApplied, Reason::kBusy,
                 "the write that must come before this one was not accepted");
  return false;
}

// Refuses a command that needs a higher feature level than the group has, and returns true then.
bool Requests::refuse_unknown_to_members(Endpoint client, const ClientRequest& request) {
  const FeatureLevel level = node_.state.feature_level();
  const Bytes* command = command_in(request);
  if (level == kNewestFeatureLevel || command == nullptr || command->empty()) return false;
  const FeatureLevel needed = node_.state.machine().level_of(command->view());
  if (needed <= level) return false;
  node_.note(NoteKind::request_refused_not_updated);
  // A raise may be among the entries that this leader has not applied yet, or be about to come.
  const Raft& raft = *node_.raft;
  const bool is_current = term_of(node_.state.applied_index()) == raft.term();
  const bool has_fallback = node_.state.machine().fallback_level_of(command->view()) <= level;
  const bool stays_below = has_fallback ? raft.common_level() < needed && !raft.awaits_level()
                                        : raft.has_member_without(needed);
  if (is_current && stays_below) {
    answer_failure(client, request.request_id, Outcome::kRejected, Reason::kNotUpdated,
                   "this command waits until all members of the group run a release that knows it, "
                   "and have been up together once. 'tallyctl status' shows their versions");
  } else {
    answer_failure(client, request.request_id, Outcome::kNotApplied, Reason::kBusy);
  }
  return true;
}

// Refuses a command if too many replies are stored already, and returns true then.
bool Requests::refuse_without_room_for_reply(Endpoint client, const ClientRequest& request) {
  const uint64_t bytes = node_.state.stored_reply_bytes();
  const uint64_t bytes_max = node_.config.stored_reply_bytes_max;
  if (bytes < bytes_max / 2 ||
      node_.state.has_room_for_reply(log_command_of(request, node_.config), bytes_max)) {
    return false;
  }
  node_.note(NoteKind::request_refused_replies_full, kNoNode, bytes);
  node_.waits_for_expiry = true;
  answer_failure(client, request.request_id, Outcome::kNotApplied, Reason::kBusy,
                 fmt::format("the replies that sessions and keys store have {} bytes, and the "
                             "limit is {} (stored_reply_bytes_max). They go when their clients "
                             "confirm them, or when they expire",
                             bytes, bytes_max));
  return true;
}

std::string Requests::command_error(std::string_view command) const {
  if (command.size() <= kCommandBytesMax) return node_.state.machine().command_error(command);
  return fmt::format("the command has {} bytes; at most {} are allowed", command.size(),
                     kCommandBytesMax);
}

// Returns how many more records, such as counters, the state machine may create. On a follower,
// this is only an estimate, because its state may be out of date.
uint64_t Requests::free_record_count() const {
  const uint64_t used = node_.state.machine().record_count();
  return node_.config.record_count_max - std::min(node_.config.record_count_max, used);
}

// Tries to answer a follower's request for a read index at once. Returns true on success.
bool Requests::try_answer_read_index(Endpoint from, const ClientRequest& request) {
  const auto* index_request = std::get_if<ReadIndexRequest>(&request.operation);
  if (index_request == nullptr || is_client(from)) return false;
  // A read needs a quorum to confirm the leader. In a group of three, the leader and the asking
  // follower are a quorum, so we can answer at once.
  const LogIndex index = node_.raft->read_index_for(node_of(from), index_request->term);
  if (index == LogIndex(0)) return false;
  answer(from, request.request_id, {.index = index});
  return true;
}

// Handles a new read. Normally, the read waits for the leader to say up to which index this node
// must apply the log before it answers. Two kinds of read do not wait:
// - If the client asks only for a state that includes the entry `at_least`, and this node has
//   applied that entry, it answers at once.
// - If no leader is known, or the request must not be forwarded to it, `can_confirm` is false. The
//   read then gets stale data if the client accepts that, and is refused otherwise.
void Requests::admit_read(Endpoint client, ClientRequest&& request, bool can_confirm) {
  WaitingRead read;
  read.client = client;
  read.request_id = request.request_id;
  read.arrived_at = node_.now;
  read.deadline = node_.now + node_.config.request_timeout;
  if (auto* query = std::get_if<QueryRequest>(&request.operation)) read.query = std::move(*query);
  const bool has_token = read.query && read.query->at_least.index != LogIndex(0);
  if (has_token && has_applied(read.query->at_least)) return answer_read(read);
  // A follower's test must not wait for a quorum, or for the disks (see test_leader()).
  if (request.forwarded && request.request_id == 0) {
    return answer_failure(client, 0, Outcome::kRejected, Reason::kBadRequest);
  }
  if (!can_confirm) {
    if (!try_answer_stale(read)) answer_refused(client, request.request_id);
    return;
  }
  if (new_reads_context_ == 0) new_reads_context_ = next_context_++ | kReadsBit;
  read.context = new_reads_context_;
  reads_.push_back(std::move(read));
  dummy_read_due_at_ = node_.now + kDummyReadTimeouts * node_.config.raft.election_timeout_min;
}

// All new reads share one request for the read index.
void Requests::ask_for_read_index() {
  const Raft& raft = *node_.raft;
  if (node_.now >= dummy_read_due_at_ && raft.leader() != kNoNode) {
    // No client has read for a while, so do a dummy read. Each read that the leader confirms
    // records "our data was current at this time". If the leader becomes unreachable, we use that
    // time to tell clients how old our data may be.
    admit_read(kNoClient, ClientRequest{.operation = ReadIndexRequest{}}, /*can_confirm=*/true);
  }
  // Unanswered reads can take all room, so that no forwarded write would show the leader's fault.
  const Duration patience =
      std::min(node_.config.raft.election_timeout_min, node_.config.request_timeout);
  if (const auto oldest = first_without_index();
      !raft.is_leader() && oldest != reads_.end() && node_.now - oldest->arrived_at >= patience) {
    node_.inputs.emplace_back(Forwarded{kRequestBytes});
  }
  const uint64_t context = std::exchange(new_reads_context_, 0);
  if (context == 0) return;
  if (raft.is_leader()) {
    node_.inputs.emplace_back(ReadRequest{context});
    return;
  }
  // True if we are sure that we have not voted in a later term than our current one. That requires
  // our term to be on disk, and our log to be undamaged, because a damaged log may have lost a
  // vote.
  const bool can_vouch_for_term = raft.is_term_durable() && !raft.is_repairing();
  ClientRequest index_request;
  index_request.request_id = context;
  index_request.forwarded = true;
  // By sending our term, we tell the leader that we have not voted in a later term. If a quorum
  // tells it the same, the leader knows that it has not been replaced. The leader may then be able
  // to skip a round of heartbeats. If we cannot vouch for our term, we send 0.
  index_request.operation = ReadIndexRequest{can_vouch_for_term ? raft.term() : Term(0)};
  node_.send(endpoint_of(raft.leader()), std::move(index_request));
}

void Requests::add_write(Endpoint client, const ClientRequest& request,
                         uint64_t added_record_count) {
  // Give each OpenSessionRequest a log entry of its own. The entry's index becomes the session's
  // number, so two sessions in one entry would get the same number.
  const bool opens = std::holds_alternative<OpenSessionRequest>(request.operation);
  if (opens) propose_commands();
  if (command_count_ == 0) commands_context_ = next_context_++;
  writes_.push_back({commands_context_, client, request.request_id,
                     node_.now + node_.config.request_timeout, LogIndex(0), added_record_count,
                     print_of(request)});
  append_log_command(log_command_of(request, node_.config), commands_);
  const bool full = ++command_count_ >= node_.config.entry_command_count_max ||
                    commands_.size() >= kEntryFullBytes;
  if (opens || full) propose_commands();
}

void Requests::propose_commands() {
  if (command_count_ == 0) return;
  if (command_count_ > 1) node_.note(NoteKind::commands_share_entry, kNoNode, command_count_);
  node_.inputs.emplace_back(Propose{commands_context_, Bytes(commands_)});
  window_.on_proposed(commands_.size());
  commands_.clear();
  command_count_ = 0;
}

// Forwards a request to the leader.
// REQUIRES: the leader is known.
void Requests::forward(Endpoint client, ClientRequest&& request) {
  const NodeId leader = node_.raft->leader();
  node_.note(NoteKind::request_forwarded, leader);
  size_t bytes = kRequestBytes;
  if (const Bytes* command = command_in(request)) bytes += command->size();
  if (const auto* read = std::get_if<QueryRequest>(&request.operation)) bytes += read->query.size();
  forwards_.push_back({next_context_, client, request.request_id,
                       node_.now + node_.config.request_timeout,
                       is_read(request) ? Outcome::kNotApplied : Outcome::kUnknown});
  node_.inputs.emplace_back(Forwarded{bytes});
  request.request_id = next_context_++;
  request.forwarded = true;
  node_.send(endpoint_of(leader), std::move(request));
}

// The test is a query, because leaders of release 0.8.0 answer one at once if they have applied the
// entry that it names. A refusal is as good as any other answer.
void Requests::test_leader(size_t bytes) {
  const LogIndex applied = node_.state.applied_index();
  QueryRequest test{.query = std::string(std::max<size_t>(bytes, 1), '\0'),
                    .at_least = {term_of(applied), applied}};
  node_.send(endpoint_of(node_.raft->leader()),
             ClientRequest{.forwarded = true, .operation = std::move(test)});
}

// Handles the leader's answer to a request from this node. Answers from an earlier leader are
// ignored, because fail_old_leader_requests() has already failed their requests.
void Requests::on_leader_answer(Endpoint from, const ClientResponse& response) {
  // Small messages may pass where large ones do not. So a read index says nothing about the link,
  // and once there is a test, only its answer counts, however late.
  const bool is_telling =
      node_.raft->awaits_test() ? response.request_id == 0 : (response.request_id & kReadsBit) == 0;
  if (is_telling && !is_client(from)) node_.inputs.emplace_back(LeaderAnswered{});
  if (response.request_id == 0) return;
  if (from != endpoint_of(leader_)) {
    node_.note(NoteKind::forward_answer_late);
    return;
  }
  const auto [forward, end] = find_by_context(forwards_, response.request_id);
  if (forward == end) {
    on_read_index(response);
    return;
  }
  ClientResponse relayed = response;
  relayed.request_id = forward->request_id;
  // The leader's data has become older on its way here.
  if (relayed.age != Duration(0)) relayed.age = kAgeUnknown;
  // The network may have duplicated the request that we forwarded. Even if the leader has refused
  // one copy, it may have executed the other. So if the leader answers "busy" or similar, tell the
  // client "outcome unknown".
  const bool other_copy_may_apply =
      relayed.outcome == Outcome::kNotApplied ||
      (relayed.outcome == Outcome::kRejected && may_have_been_executed(relayed.reason));
  if (other_copy_may_apply && node_.config.network_may_duplicate) {
    relayed.outcome = forward->outcome_without_answer;
  }
  node_.send(forward->client, std::move(relayed));
  forwards_.erase(forward);
}

// This follower has asked the leader how far it must apply the log before it may answer its waiting
// reads. This function handles the leader's answer.
void Requests::on_read_index(const ClientResponse& response) {
  const auto [first, end] = find_by_context(reads_, response.request_id);
  if (first == end || first->index != LogIndex(0)) {
    node_.note(NoteKind::forward_answer_late);
    return;
  }
  // Suppose we asked the leader for a read index twice, and the first reply was lost. The second
  // reply is at least as fresh. So use it for the reads that were waiting for the first reply, too.
  const auto first_waiting = first_without_index();
  if (response.outcome != Outcome::kOk) {
    fail_reads(first_waiting, end, response.reason, response.error_msg);
    return;
  }
  for (auto read = first_waiting; read != end; ++read) {
    read->index = response.index;
    read->by_lease = response.by_lease;
    if (read->query || read->client == kNoClient) continue;
    // Answer right away, because this client asked only for the read index. It wants no data, so we
    // need not wait until the log is applied up to that index.
    answer(read->client, read->request_id, {.index = response.index});
    read->client = kNoClient;
  }
  highest_read_index_ = std::max(highest_read_index_, response.index);
  node_.inputs.emplace_back(Committed{response.index, response.term});
  serve_reads();  // so that they make room for the requests that arrive in the same step
}

// Returns the first waiting read that has not yet got its read index from the leader.
std::deque<Requests::WaitingRead>::iterator Requests::first_without_index() {
  return std::partition_point(reads_.begin(), reads_.end(),
                              [](const WaitingRead& read) { return read.index != LogIndex(0); });
}

// Fails the requests that wait for a former leader, so that their clients can try again without
// waiting for a timeout.
void Requests::fail_old_leader_requests() {
  const NodeId leader = node_.raft->leader();
  leaderless_since_ = leader == kNoNode ? std::min(leaderless_since_, node_.now) : kNever;
  if (leader == leader_) return;
  fail_reads(first_without_index(), reads_.end(), Reason::kLeadershipLost);
  // Until a new leader is known, keep waiting for the commands that we forwarded, because the old
  // leader may still answer them.
  if (leader == kNoNode) return;
  const NodeId old_leader = std::exchange(leader_, leader);
  if (forwards_.empty()) return;
  node_.note(NoteKind::forwards_given_up, old_leader, forwards_.size(), leader.value());
  for (const Forward& forward : forwards_) {
    answer_failure(forward.client, forward.request_id, forward.outcome_without_answer,
                   Reason::kLeadershipLost);
  }
  forwards_.clear();
}

void Requests::handle_raft_output(const Output& output) {
  const Raft& raft = *node_.raft;
  // If the state machine is slower than the disks, the window must wait for it.
  window_.set_disk_room(node_.storage.uncommitted_bytes_max());
  window_.after_step(node_.now, raft.is_leader() ? raft.term() : Term(0), raft.log(),
                     node_.has_backlog ? std::max(window_.committed(), node_.state.applied_index())
                                       : raft.commit_index());
  if (output.must_test_leader) test_leader(output.test_bytes);
  if (!has_waiting()) return;
  if (output.lost_leadership || !output.refused.empty()) {
    refuse_queued(kNever, output.lost_leadership ? Reason::kNotLeader : Reason::kTransfer);
  }
  for (const Output::Accepted& accepted : output.accepted) {
    const auto [first, end] = find_by_context(writes_, accepted.context);
    for (auto write = first; write != end; ++write) write->index = accepted.index;
    proposed_count_ += static_cast<uint64_t>(end - first);
  }
  for (const uint64_t context : output.refused) {
    order_.on_refused();
    const auto [first, end] = find_by_context(writes_, context);
    for (auto write = first; write != end; ++write) {
      answer_refused(write->client, write->request_id);
      for (const Repeats::Copy& copy : take_copies(write->print)) {
        answer_refused(copy.client, copy.request_id);
      }
      pending_record_count_ -= write->added_record_count;
    }
    writes_.erase(first, end);
  }
  for (const Output::ReadReady& ready : output.reads_ready) {
    const auto [first, end] = find_by_context(reads_, ready.context);
    for (auto read = first; read != end; ++read) {
      read->index = ready.index;
      read->by_lease = ready.by_lease;
    }
  }
  for (const uint64_t context : output.reads_refused) {
    const auto [first, end] = find_by_context(reads_, context);
    fail_reads(first, end, Reason::kLeadershipLost);
  }
  if (!output.lost_leadership || writes_.empty()) return;
  // This node no longer leads. The next leader may still commit the entries of the waiting writes,
  // or drop them. So their outcome is unknown.
  node_.note(NoteKind::request_lost_leadership, kNoNode, writes_.size());
  for (; !writes_.empty(); pop_oldest_write()) {
    const WaitingWrite& write = writes_.front();
    for (const Repeats::Copy& copy : take_copies(write.print)) {
      answer_failure(copy.client, copy.request_id, Outcome::kUnknown, Reason::kLeadershipLost);
    }
    if (timed_out_count_ > 0) continue;
    answer_failure(write.client, write.request_id, Outcome::kUnknown, Reason::kLeadershipLost);
  }
  CHECK(pending_record_count_ == 0 && repeats_.empty() && repeats_.copy_count() == 0);
}

void Requests::on_applied(LogIndex index, std::span<const Answer> answers) {
  for (const Answer& each : answers) {
    note_answer(each);
    if (writes_.empty() || writes_.front().index != index) continue;
    const WaitingWrite& write = writes_.front();
    if (timed_out_count_ == 0) answer_write(write.client, write.request_id, each);
    for (const Repeats::Copy& copy : take_copies(write.print)) {
      answer_write(copy.client, copy.request_id, each);
    }
    pop_oldest_write();
  }
}

void Requests::answer_write(Endpoint client, uint64_t request_id, const Answer& result) {
  if (node_.raft->is_outvoted())
    return answer_failure(client, request_id, Outcome::kUnknown, Reason::kLeadershipLost);
  if (result.reply.size() <= kReplyBytesMax) return answer(client, request_id, result);
  answer_failure(
      client, request_id, Outcome::kUnknown, Reason::kBadRequest,
      fmt::format("the state machine has replied with {} bytes, and at most {} can be sent",
                  result.reply.size(), kReplyBytesMax));
}

// Removes the oldest write from writes_, because its client was answered.
void Requests::pop_oldest_write() {
  pending_record_count_ -= writes_.front().added_record_count;
  writes_.pop_front();
  if (timed_out_count_ > 0) --timed_out_count_;
  if (tracked_count_ > 0) --tracked_count_;
}

// Most answers need no trace event. This function records one for the unusual cases: duplicate
// commands and certain refusals.
void Requests::note_answer(const Answer& answer) {
  if (answer.duplicate) node_.note(NoteKind::retry_answered_from_session);
  switch (answer.reason) {
    case Reason::kExpired: return node_.note(NoteKind::session_unknown);
    case Reason::kSessionsFull: return node_.note(NoteKind::session_table_full);
    case Reason::kStaleSequence: return node_.note(NoteKind::stale_sequence_refused);
    case Reason::kRefused:
      node_.note(NoteKind::command_refused);
      if (const auto why = node_.state.machine().refusal_note(answer.reply)) node_.note(*why);
      return;
    case Reason::kOtherCommand: return node_.note(NoteKind::sequence_reused);
    default: return;
  }
}

// Answers the waiting reads, oldest first. Each read waits until the state machine has applied the
// log up to `read.index`, because it could otherwise return an old value.
void Requests::serve_reads() {
  serve_ready_reads();
  while (!reads_.empty()) {
    WaitingRead& read = reads_.front();
    if (read.index == LogIndex(0)) return;
    if (read.index <= node_.state.applied_index()) {
      answer_read(read);
    } else if (!node_.is_out_of_reach(read.index) || node_.raft->leader() == kNoNode ||
               node_.raft->is_leader()) {
      return;
    } else if (read.query) {
      forward(read.client, {.request_id = read.request_id, .operation = *std::move(read.query)});
    } else {
      answer_read(read);  // it has asked only for the index
    }
    reads_.pop_front();
  }
}

bool Requests::may_query() const {
  return !node_.reading.is_spent() && !node_.state.is_within_entry();
}

void Requests::serve_ready_reads() {
  for (; !ready_reads_.empty(); ready_reads_.pop_front()) {
    const WaitingRead& read = ready_reads_.front();
    if (read.deadline <= node_.now) {
      node_.note(NoteKind::request_timed_out);
      answer_failure(read.client, read.request_id, Outcome::kNotApplied, Reason::kTimedOut,
                     "the state machine was busy with earlier requests");
    } else if (may_query()) {
      answer_query(read);
    } else {
      return;
    }
  }
}

// Answers a read from the state machine, as soon as there is time for that.
void Requests::answer_read(const WaitingRead& read) {
  const LogIndex applied = node_.state.applied_index();
  const bool linearizable = read.index != LogIndex(0) && read.index <= applied;
  if (linearizable) up_to_date_at_ = std::max(up_to_date_at_, read.arrived_at);
  if (read.client == kNoClient) return;
  if (!read.query) {
    answer(read.client, read.request_id, {.index = read.index}, {}, read.by_lease);
    return;
  }
  if (ready_reads_.empty() && may_query()) return answer_query(read);
  Time& deadline = ready_reads_.emplace_back(read).deadline;
  // A read that accepts stale data comes here when it has timed out.
  if (deadline <= node_.now) deadline = node_.now + node_.config.request_timeout;
}

void Requests::answer_query(const WaitingRead& read) {
  const LogIndex applied = node_.state.applied_index();
  const bool linearizable = read.index != LogIndex(0) && read.index <= applied;
  if (node_.raft->is_outvoted()) return answer_refused(read.client, read.request_id);
  const Token& token = read.query->at_least;
  if (!has_applied(token)) {
    answer_failure(read.client, read.request_id, Outcome::kRejected, Reason::kBadRequest,
                   fmt::format("the log has no entry {} of term {}, which the token names. The "
                               "token comes from another cluster, or this cluster has lost data",
                               token.index.value(), token.term.value()));
    return;
  }
  Answer found{.index = applied};
  machine_call = {.query = read.query->query};
  const bool valid = node_.reading.spend(
      LogIndex(0), [&] { return node_.state.machine().read(read.query->query, found.reply); });
  machine_call = {};
  if (valid && found.reply.size() <= kReplyBytesMax) {
    const bool knows_age = up_to_date_at_ != Time::min();
    answer(read.client, read.request_id, found,
           linearizable ? Duration(0)
           : knows_age  ? node_.now - up_to_date_at_
                        : kAgeUnknown,
           read.by_lease);
    return;
  }
  const std::string error =
      valid ? fmt::format("the reply has {} bytes; at most {} are allowed, so ask for less at once",
                          found.reply.size(), kReplyBytesMax)
            : found.reply;
  // Send the applied index with the error, because the same query may succeed at another index.
  answer_failure(read.client, read.request_id, Outcome::kRejected, Reason::kBadRequest, error,
                 applied);
}

// Answers a read from this node's current state, which may be out of date, provided that the client
// allows this. Returns true if the read was answered.
bool Requests::try_answer_stale(const WaitingRead& read) {
  if (!read.query || !read.query->stale || !has_applied(read.query->at_least)) return false;
  answer_read(read);
  return true;
}

// Called when we cannot confirm that our data is up to date for the reads in [first, end). If a
// client accepts stale data, we answer anyway. Otherwise, we send it an error.
void Requests::fail_reads(std::deque<WaitingRead>::iterator first,
                          std::deque<WaitingRead>::iterator end, Reason reason,
                          const std::string& error) {
  for (auto read = first; read != end; ++read) {
    if (read->client == kNoClient || try_answer_stale(*read)) continue;
    answer_failure(read->client, read->request_id, Outcome::kNotApplied, reason, error);
  }
  reads_.erase(first, end);
}

// Returns true if this node has already applied the log entry with the index and term given in
// `token`.
bool Requests::has_applied(const Token& token) const {
  const Term term = term_of(token.index);
  return token.index <= node_.state.applied_index() &&
         // The client's token names a log entry by index and term, so our entry at that index must
         // have the same term. A term of 0 is unknown, and matches anything: we may have deleted
         // the entry, or the client may have sent only an index.
         (term == token.term || term == Term(0) || token.term == Term(0));
}

void Requests::fail_stuck_requests() {
  const Time now = node_.now;
  fail_old_leader_requests();
  if (!has_waiting()) return;
  refuse_queued(now - queue_time_max(), Reason::kBusy);
  while (timed_out_count_ < writes_.size() && writes_[timed_out_count_].deadline <= now) {
    const WaitingWrite& write = writes_[timed_out_count_++];
    node_.note(NoteKind::request_timed_out);
    answer_failure(write.client, write.request_id, Outcome::kUnknown, Reason::kTimedOut);
  }
  while (repeats_.deadline() <= now) {
    const Repeats::Copy copy = repeats_.take_oldest();
    node_.note(NoteKind::request_timed_out);
    answer_failure(copy.client, copy.request_id, Outcome::kUnknown, Reason::kTimedOut);
  }
  while (!reads_.empty() && reads_.front().deadline <= now) {
    const WaitingRead& read = reads_.front();
    node_.note(NoteKind::request_timed_out);
    const std::string why =
        read.index == LogIndex(0)
            ? "this node could not confirm in time that its state is up to date"
            : fmt::format("this node has applied the log only up to entry {}, and needs entry {}",
                          node_.state.applied_index().value(), read.index.value());
    fail_reads(reads_.begin(), reads_.begin() + 1, Reason::kTimedOut, why);
  }
  while (!forwards_.empty() && forwards_.front().deadline <= now) {
    const Forward& forward = forwards_.front();
    node_.note(NoteKind::request_timed_out);
    answer_failure(forward.client, forward.request_id, forward.outcome_without_answer,
                   Reason::kTimedOut);
    forwards_.pop_front();
  }
}

Time Requests::deadline() const {
  if (!ready_reads_.empty()) return node_.now;
  Time deadline = repeats_.deadline();
  if (!queue_.empty()) {
    if (window_.has_room(node_.now)) return node_.now;
    deadline = std::min(deadline, queue_.oldest_arrived_at() + queue_time_max());
  }
  if (timed_out_count_ < writes_.size()) {
    deadline = std::min(deadline, writes_[timed_out_count_].deadline);
  }
  if (!reads_.empty()) deadline = std::min(deadline, reads_.front().deadline);
  if (!forwards_.empty()) deadline = std::min(deadline, forwards_.front().deadline);
  return deadline;
}

void Requests::answer(Endpoint client, uint64_t request_id, const Answer& answer, Duration age,
                      bool by_lease) {
  ClientResponse response;
  response.request_id = request_id;
  response.outcome = answer.outcome;
  response.reason = answer.reason;
  response.index = answer.index;
  response.term = term_of(answer.index);
  response.age = age;
  response.by_lease = by_lease;
  response.reply = answer.reply;
  if (answer.outcome != Outcome::kOk) {
    response.leader_hint = node_.raft->leader();
    response.error_msg = to_string(answer.reason);
  }
  node_.send(client, std::move(response));
}

// Returns the term of the log entry at `index`, or 0 if the log does not have this entry any more.
Term Requests::term_of(LogIndex index) const {
  const Log& log = node_.raft->log();
  const bool held = index >= log.base_index() && index <= log.last_index();
  return held ? log.term_at(index) : Term(0);
}

// Sends a client an answer that reports a failure or an unknown outcome. `error` is a message for
// people. If it is empty, the name of `reason` is sent instead.
void Requests::answer_failure(Endpoint client, uint64_t request_id, Outcome outcome, Reason reason,
                              const std::string& error, LogIndex index) {
  ClientResponse response;
  response.request_id = request_id;
  response.index = index;
  response.outcome = outcome;
  response.reason = reason;
  response.leader_hint = node_.raft->leader();
  response.error_msg = error.empty() ? std::string(to_string(reason)) : error;
  node_.send(client, std::move(response));
}

// Tells a client that its request was refused and will never be applied. Do not call this for a
// request that has entered the log or was forwarded, because such a request may still be applied.
void Requests::answer_refused(Endpoint client, uint64_t request_id) {
  if (node_.raft->transfer_to() != kNoNode) {
    node_.note(NoteKind::request_refused_transfer, node_.raft->transfer_to());
    answer_failure(client, request_id, Outcome::kNotApplied, Reason::kTransfer);
    return;
  }
  if (node_.raft->leader() == kNoNode || node_.raft->is_leader()) {
    node_.note(NoteKind::request_refused_no_leader);
  } else {
    node_.note(NoteKind::request_refused_redirect, node_.raft->leader());
  }
  const Duration no_majority_timeout = kNoMajorityTimeouts * node_.config.raft.election_timeout_min;
  const bool no_majority = leaderless_since_ <= node_.now - no_majority_timeout;
  answer_failure(client, request_id, Outcome::kNotApplied,
                 no_majority ? Reason::kNoMajority : Reason::kNotLeader);
}

}  // namespace tally
