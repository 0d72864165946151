#include "net/server/hosted_group.h"

#include <google/protobuf/text_format.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "core/check.h"
#include "core/counter/counters.h"
#include "core/counter/operations.h"
#include "core/records/records.h"
#include "core/records/request.h"
#include "net/server/group_observer.h"
#include "net/server/hash_reports.h"
#include "net/server/near_limits.h"
#include "net/server/node_commands.h"
#include "net/server/node_status.h"

namespace tally {
namespace {

// A starting node waits up to this long for answers from its peers. The answers reveal whether the
// node's disk was wiped or restored from an old backup.
constexpr Duration kPeerCheckTimeout = std::chrono::seconds(2);
// Every running member calls within this time (kRetryMax in net/tcp/peer_links.cpp).
constexpr Duration kSoleVoterWait = std::chrono::seconds(1);
// More batches than a log can have under way.
constexpr uint64_t kSkippedBatches = 1'000'000;
// Further messages that would have to wait for the file NODE are dropped, as if they were lost.
constexpr size_t kWithheldMax = 4096;
// How long the leader may hold back new entries from a follower that is not needed for a quorum.
// That follower then gets larger batches and needs fewer disk syncs. 2 ms saves fewer of them, and
// 20 ms no more.
constexpr Duration kDeferral = std::chrono::milliseconds(5);
// With several Raft groups, the configured log file size (--segment-bytes) is divided by the number
// of groups. This division never shrinks a file below this size.
constexpr uint64_t kDividedSegmentBytesMin = uint64_t{1} << 20;

// Returns true if the request contains a command with more than one counter operation.
bool has_several_operations(const ClientRequest& request) {
  const Bytes* command = command_in(request);
  if (command == nullptr) return false;
  std::string_view rest = command->view();
  const bool is_malformed = rest.empty() || !take_operation_name(rest);
  // A malformed command needs no handling here, because the node rejects it later with the right
  // error message.
  if (is_malformed) return false;
  return !rest.empty();  // take_operation() has removed the first operation
}

// Applies resolve_all_selector() to the command or query of a request for records.
std::string resolve_selector(ClientRequest& request) {
  if (auto* query = std::get_if<QueryRequest>(&request.operation)) {
    return resolve_all_selector(query->query);
  }
  auto* execute = std::get_if<ExecuteRequest>(&request.operation);
  auto* once = std::get_if<ExecuteOnceRequest>(&request.operation);
  if (execute == nullptr && once == nullptr) return {};
  Bytes& command = execute != nullptr ? execute->command : once->command;
  std::string text(command.view());
  std::string error = resolve_all_selector(text);
  if (text != command.view()) command = Bytes::short_lived(text);
  return error;
}

// A follower may miss its own removal, and see only that the others refuse it.
bool is_removed(const Raft& raft, const PeerLinks& links) {
  if (raft.is_leader() || raft.members().list().empty()) return false;
  if (raft.leader() != kNoNode && links.is_accepted_by(raft.leader())) return false;
  return !raft.is_listed() || links.is_refused_by_most();
}

// Builds the Raft node's configuration from the server's options. Each call picks new random seeds.
NodeConfig node_config(Platform& platform, const ServerOptions& options, const Identity& identity) {
  NodeConfig config;
  static_cast<NodeLimits&>(config) = options;
  config.identity = identity;
  config.raft.id = options.id;
  config.raft.directory_id = identity.directory_id;
  for (const PeerAddress& member : options.members) config.raft.voters.push_back(member.id);
  config.raft.election_timeout_min = options.election_timeout_min;
  config.raft.heartbeat_interval = options.heartbeat_interval;
  config.raft.seed = platform.random_word();
  config.raft.priority = options.priority;
  config.raft.lease = options.lease;
  // The leader may delay new entries for a follower that it does not need for a quorum. Keep this
  // delay short, because the leader will suddenly need that follower if another one fails.
  config.raft.deferral = std::min(kDeferral, options.heartbeat_interval);
  config.incarnation = platform.random_word();
  config.network_may_duplicate = false;
  config.work_per_wake = options.thresholds.work_per_wake;
  return config;
}

}  // namespace

HostedGroup::HostedGroup(const Process& process, size_t position, std::string directory,
                         std::unique_ptr<StateMachine> machine)
    : process_(process),
      options_(process.options),
      position_(position),
      name_(process.groups[position].name),
      log_(process.log, options_, is_only_group() ? "" : fmt::format("group={} ", name_)),
      machine_(std::move(machine)),
      has_counters_(dynamic_cast<const Counters*>(machine_.get()) != nullptr),
      started_at_(process.platform.now()),
      directory_(
          process.platform, options_, name_, *machine_, std::move(directory),
          [this](std::string_view level, const std::string& text) { log_.line(level, text); }),
      sessions_(options_.address_session_count_max,
                [this](LogIndex index) { return node_->state().has_session(index); }),
      batching_(options_.thresholds),
      front_ends_(process.platform, options_, process.port) {}

bool HostedGroup::has_records() const {
  return dynamic_cast<const Records*>(machine_.get()) != nullptr;
}

// Stops the disk's worker threads before the node and its storage are destroyed, because the
// threads access the memory of both.
HostedGroup::~HostedGroup() {
  if (directory_.is_open()) {
    disk().set_client(nullptr);
    disk().stop();
  }
}

// ---- Starting and stopping ----

void HostedGroup::undo_first_start() {
  // Peers remember the random id of this node's data directory. If a peer may have seen the id
  // already, we must keep it. If we came back with a new id, that peer would think our disk was
  // wiped, and refuse us.
  const bool known = transport_ != nullptr && transport_->links().may_be_known_to_peers();
  if (!known) directory_.undo_first_start();
  disconnect();
}

void HostedGroup::close() {
  if (node_file_.exists()) node_file_.store_batch_counts();
  disconnect();
}

void HostedGroup::disconnect() {
  if (directory_.is_open()) disk().set_client(nullptr);
  front_ends_.close();
  transport_ = nullptr;
}

bool HostedGroup::restore() {
  const std::optional<std::string> error = directory_.restore(wal_config());
  if (error && failure_.empty()) failure_ = *error;
  return error.has_value();
}

void HostedGroup::start_transport(bool serves_redis) {
  TransportConfig config;
  config.group = name_;
  config.kind = machine_->name();
  config.identity = directory_.identity();
  config.members = options_.members;
  if (serves_redis) {
    config.redis_address = options_.redis_advertise.empty() ? redis_listen_address(options_)
                                                            : options_.redis_advertise;
  }
  config.sessions = &sessions_;
  if (!has_counters_) config.client_frame_bytes_max = kSmallFrameBytesMax + kCommandBytesMax;
  TransportOwner& owner = *this;
  transport_ = std::make_unique<Transport>(process_.port, config, node_file_, owner);
  listening_since_ = now();
}

Time HostedGroup::listens_until() const {
  const PeerLinks& links = transport_->links();
  const NodeId objector = directory_.objector();
  if (objector != kNoNode && !links.is_accepted_by(objector)) return kNever;
  if (!links.has_tried_all()) return listening_since_ + kPeerCheckTimeout;
  const bool may_miss_members = node_file_.is_sole_voter() && !directory_.is_first_start();
  return listening_since_ + (may_miss_members ? kSoleVoterWait : Duration(0));
}

WalConfig HostedGroup::wal_config() const {
  WalConfig config;
  // Divide the configured log file size by the number of Raft groups. Each group has its own log
  // files, and even an empty one takes up its full size on disk.
  config.segment_bytes = std::max(options_.segment_bytes / process_.groups.size(),
                                  std::min(options_.segment_bytes, kDividedSegmentBytesMin));
  config.confirms_syncs = options_.confirms_syncs;
  config.known_batch = std::max(node_file_.batch(), transport_->receipts().known_batch());
  return config;
}

std::string HostedGroup::start_node() {
  WalConfig log_config = wal_config();
  Clock& clock = *this;
  Network& network = *this;
  NodeConfig config = node_config(process_.platform, options_, directory_.identity());
  config.raft.voters = node_file_.voters();
  config.raft.aligns_heartbeats = !is_only_group();
  config.splits_entries = !has_counters_;  // the Redis port reads counters directly
  if (options_.observer != nullptr) options_.observer->configure(position_, config, log_config);
  wal_ = std::make_unique<Wal>(disk(), log_config);
  node_ = std::make_unique<Node>(config, clock, network, *wal_, machine_->make_new());
  if (position_ == 0) {
    node_->set_leader_listener(options_.leader_listener);
  }
  node_->start();
  if (node_file_.predates_recovery(wal_->durable_batch())) {
    return fmt::format(
        "{}/NODE is from before the last 'tallyctl unsafe-recover', and would bring the abandoned "
        "cluster back. Restore a newer copy of that file. Without one, replace the node, or, if "
        "its group has no majority without it, run 'tallyctl unsafe-recover' again",
        directory_.path());
  }
  if (options_.observer != nullptr) options_.observer->on_start(position_, *node_);
  if (!node_->running()) {
    // The start may have failed because a different state machine wrote the log. If the file NODE
    // cannot rule this out, ask the operator to check --groups.
    const bool may_be_other_kind = node_file_.kind().empty() && !options_.groups.empty();
    return fmt::format("{}: {}{}", directory_.path(), node_->message(),
                       may_be_other_kind ? ". Also check that --groups still gives the right "
                                           "kind (counters or records) for this group"
                                         : "");
  }
  if (!node_->message().empty()) log_.line("warning", node_->message());
  started_ = true;
  directory_.on_node_started();
  if (node_file_.content().outvoted()) node_->resume_outvoted();
  backup_source_.emplace(*node_,
                         [this](Endpoint client) { return process_.port.is_connected(client); });
  transport_->receipts().on_start(node_->raft(), wal_->durable_batch());
  has_doubtful_snapshot_ =
      node_file_.is_sole_voter() && node_->raft().votes_lost() && node_->raft().snapshot();
  if (node_->raft().members().list().empty()) {
    // Other computers cannot connect to an address such as 0.0.0.0.
    const ListenAddress& listen = process_.port.config().listen;
    const SocketAddress& first = listen.candidates.front();
    const std::string address =
        first.is_wildcard() ? fmt::format("HOST:{}", first.port) : listen.text;
    log_.line("info",
              fmt::format("this node is waiting to be added to its group: use '{0} add {1}={2}', "
                          "or '{0} replace' if it takes the place of another node",
                          members_command_text(name_), options_.id.value(), address));
  }
  disk().hold_short_operations();
  return after_step();
}

std::string HostedGroup::start_redis(const ListenAddress& address) {
  RedisOwner& owner = *this;
  const std::string error = front_ends_.start_redis(address, sessions_, owner);
  if (!error.empty()) return error;
  log_.line("info", fmt::format("listening for redis address={}", address.text));
  return {};
}

std::string HostedGroup::start_records(const ListenAddress& address) {
  const std::string error = front_ends_.start_records(
      address,
      [this](Envelope&& envelope) {
        metrics_.on_request(/*from_client=*/true, [this] { return now(); });
        submit_or_hold_request(std::move(envelope));
      },
      [this](std::string_view put) {
        return node_->state().machine().added_record_count(put, 0) > 0;
      });
  if (!error.empty()) return "--http-listen: " + error;
  log_.line("info", fmt::format("listening for http address={}", options_.http_listen));
  return {};
}

// ---- One iteration of the event loop ----

Time HostedGroup::deadline(bool polls_clients) const {
  const bool has_disk_work = disk().delivered_count() != last_delivered_count_ ||
                             disk().held() != DataDirectory::Held::kNothing;
  if (has_new_input_ || has_disk_work || may_send_withheld() || progress_.can_continue())
    return Time::min();
  return std::min({node_deadline_, directory_.deadline(), transport_->deadline(), ports_.deadline(),
                   batching_.hold_until(), polls_clients ? front_ends_.deadline() : kNever});
}

void HostedGroup::begin_turn(Time at, bool had_events) {
  if (failure_.empty()) failure_ = directory_.check_files(at);
  if (failure_.empty()) failure_ = check_history();
  if (!failure_.empty()) return;
  if (may_send_withheld()) {
    for (Envelope& envelope : std::exchange(withheld_, {})) route(std::move(envelope));
  }
  if (at >= transport_->deadline()) transport_->on_time(at);
  // The Raft node has work to do if a message has arrived or a disk operation has finished.
  const bool has_work = has_new_input_ || progress_.can_continue() ||
                        disk().delivered_count() != last_delivered_count_;
  // The Redis and HTTP servers do not tell us when a request arrives. So assume that any socket
  // event may have been such a request.
  const bool may_have_request = had_events && !front_ends_.is_empty();
  // Run the Raft node only if it may have work to do, or if a deadline has passed.
  has_stepped_ = has_work || may_have_request ||
                 at >= std::min({node_deadline_, ports_.deadline(), front_ends_.deadline(),
                                 batching_.hold_until()});
  if (!has_stepped_) return;
  const std::string error = step(at);
  if (failure_.empty()) failure_ = error;
  has_new_input_ = false;
  last_delivered_count_ = disk().delivered_count();
}

void HostedGroup::end_turn(Time at, bool polled_clients, size_t answered) {
  answered += front_ends_.reply(at);
  maybe_hand_over();
  if (!has_stepped_) return;
  if (metrics_.expects_flush()) metrics_.on_flushed(now());
  const Raft& raft = node_->raft();
  // Tell `batching_` what happened in this iteration of the event loop. It then decides how long to
  // collect requests for the next disk write.
  batching_.on_turn({.began = at,
                     .ended = now(),
                     .polled_clients = polled_clients,
                     .answered_count = answered + std::exchange(forwarded_answer_count_, 0),
                     .leads = raft.is_leader() && raft.transfer_to() == kNoNode,
                     .last = raft.log().last_index(),
                     .committed = raft.commit_index(),
                     .applied_count = node_->applied_count()});
}

// Passes all received messages to the node, and lets it execute one step. Returns an empty string,
// or an error message if the node must stop.
std::string HostedGroup::step(Time at) {
  const size_t saved_count = front_ends_.submit(at);
  metrics_.on_combined(saved_count, at);
  // A front end may have combined the requests of ten clients into one. Count all ten, because the
  // leader waits for a certain number of requests before it writes to disk.
  const size_t held_count = held_requests_.size() + saved_count;
  if (batching_.is_holding() && batching_.should_release(at, held_count)) {
    batching_.release(held_count);
    for (Envelope& envelope : held_requests_) receive(std::move(envelope));
    held_requests_.clear();
  }
  node_->wake();
  if (options_.observer != nullptr) options_.observer->on_step(position_);
  if (!node_->running()) return fmt::format("the node is stopping: {}", node_->message());
  const std::string error = after_step();
  if (!error.empty()) return error;
  if (node_->raft().transfer_to() == kNoNode) handing_over_ = false;
  return {};
}

// Updates the metrics, the text log and the data directory's file "NODE" after a step of the node.
// Returns an empty string, or an error message if the node must stop.
//
// Must be called before the step's messages are sent: it checks whether the node runs on an
// outdated backup, and such a node must send nothing.
std::string HostedGroup::after_step() {
  const Time at = now();
  metrics_.on_step(at, *node_, !held_requests_.empty());
  log_.on_step(at, *node_, *wal_, directory_);
  node_file_.store_outvoted(node_->raft().is_outvoted());
  log_.on_missing_founders(transport_->missing_founders());
  readiness_.on_writes(node_->last_output().persist_number, node_->durable_persist_number(), at);
  readiness_.watch_commits(node_->raft(), at);
  for (const Note& note : node_->last_notes()) {
    if (note.kind == NoteKind::impossible_entry && transport_->links().is_outdated()) {
      return fmt::format(
          "node {} has sent log entry {}, which this release cannot apply, because the other nodes "
          "run a newer release. Install that release here, and start this node again",
          note.peer.value(), note.a);
    }
  }
  if (std::string error = check_history(); !error.empty()) return error;
  if (ports_.step(at, node_->raft(), transport_->links(), port_state_, front_ends_.redis()))
    progress_.report_soon();
  if (const std::string text = ports_.take_warning(); !text.empty()) log_.line("warning", text);
  progress_.after_step(at, *node_, binding_batch(), *transport_);
  backup_source_->on_time(at);
  return {};
}

// Returns the number of the log's durable writes, or 0 if nobody can rely on any of them.
uint64_t HostedGroup::binding_batch() const {
  const Raft& raft = node_->raft();
  if (raft.is_repair_postponed()) return 0;
  const bool is_bound =
      node_file_.batch() > 0 || raft.term() > directory_.first_term() || raft.is_repairing();
  return is_bound ? wal_->durable_batch() : 0;
}

// Returns an error message if the node must stop, because its data directory is an old copy.
std::string HostedGroup::check_history() {
  const Raft& raft = node_->raft();
  // A node does not follow a leader whose log contradicts its snapshot.
  const auto is_contradiction = [](const Note& note) {
    return note.kind == NoteKind::impossible_append || note.kind == NoteKind::impossible_snapshot;
  };
  if (has_doubtful_snapshot_ &&
      (raft.leader() != kNoNode || std::ranges::any_of(node_->last_notes(), is_contradiction))) {
    return fmt::format(
        "the data directory {} is an older copy from when this node was the only voter, so its "
        "snapshots may contain changes that the group never had. Move the files wal-* and "
        "snapshot-* elsewhere, keep NODE, and start this node again. The others will repair it",
        directory_.path());
  }
  const Receipts& receipts = transport_->receipts();
  // A node that could not read its log does not know how far that log reaches.
  if (raft.is_repair_postponed() || !receipts.expose(raft, wal_->durable_batch())) return {};
  // A repair begins only at a start, which must find the log too short even if no peer answers.
  node_file_.record_batch_count(std::max(receipts.known_batch(), wal_->durable_batch()) +
                                kSkippedBatches);
  node_file_.store_batch_counts();
  stores_failure_ = true;
  return fmt::format(
      "the data directory {} is an older copy, or the end of its log is damaged or missing: "
      "another node remembers that more was written to it. Start this node again, and the others "
      "will repair it{}",
      directory_.path(),
      node_file_.is_sole_voter() ? ". That drops what it has counted on its own" : "");
}

void HostedGroup::on_peer_reached(NodeId peer) {
  if (options_.observer != nullptr) options_.observer->on_reached(position_, peer);
  progress_.report_soon();
  has_new_input_ = true;
}

void HostedGroup::on_progress(NodeId peer, const net::LogProgress& progress) {
  progress_.on_progress(peer, progress);
  if (started_) node_->report_hashes(peer, hashes_in(progress));
  readiness_.on_commit_index(peer, LogIndex(progress.commit_index()), now());
  readiness_.on_last_index(peer, LogIndex(progress.last_index()));
  const bool has_news = ports_.on_progress(now(), peer, progress);
  if (has_news || node_file_.group_identity() == 0) has_new_input_ = true;
}

void HostedGroup::receive(Envelope&& envelope) {
  if (options_.observer != nullptr) options_.observer->on_receive(position_, envelope);
  node_->receive(std::move(envelope));
}

void HostedGroup::send(Envelope&& envelope) {
  if (options_.observer != nullptr) options_.observer->on_send(position_, envelope);
  if (node_file_.has_stored_batch() || binding_batch() == 0) return route(std::move(envelope));
  const auto* answer = std::get_if<ClientResponse>(&envelope.message);
  if (answer != nullptr && answer->outcome == Outcome::kNotApplied)
    return route(std::move(envelope));
  if (withheld_.size() < kWithheldMax) withheld_.push_back(std::move(envelope));
}

void HostedGroup::route(Envelope&& envelope) {
  auto* answer = std::get_if<ClientResponse>(&envelope.message);
  if (answer != nullptr && answer->reason == Reason::kRecordsFull) {
    log_.event(fmt::format(
        "a command was refused, because it would add more {}: there are {}, and --counters-max "
        "allows {}",
        machine_->name(), node_->state().machine().record_count(), options_.record_count_max));
  }
  if (answer != nullptr) {
    const Outcome outcome = answer->outcome;
    if (FrontEnd* front_end = front_ends_.owner_of(envelope.to)) {
      if (front_end->on_response(envelope.to, std::move(*answer))) metrics_.on_answer(outcome);
      return;
    }
    if (is_client(envelope.to)) {
      --unanswered_count_;
      metrics_.on_answer(outcome);
    } else {
      ++forwarded_answer_count_;
    }
  }
  transport_->receipts().sign(node_->raft(), wal_->durable_batch());
  transport_->send(std::move(envelope));
}

void HostedGroup::on_envelope(Envelope&& envelope) {
  const auto* request = std::get_if<ClientRequest>(&envelope.message);
  const bool from_client = request != nullptr && is_client(envelope.from);
  if (!started_) {
    if (!from_client) return;
    return refuse(envelope, Outcome::kNotApplied, Reason::kNotLeader, "the node is starting");
  }
  if (from_client && is_stopping()) {
    return refuse(envelope, Outcome::kNotApplied, Reason::kStopping, "the node is stopping");
  }
  has_new_input_ = true;
  // A link that loses large packets may bring heartbeats, but no reports of progress.
  if (const auto* append = std::get_if<AppendRequest>(&envelope.message)) {
    readiness_.on_commit_index(node_of(envelope.from), append->commit_index, now());
  }
  if (request == nullptr) return receive(std::move(envelope));
  metrics_.on_request(from_client, [this] { return now(); });
  // A client may not send a command with several operations directly. Only the Redis server that
  // runs inside each node may send such commands. They have long replies, and every node stores
  // each reply until the client acknowledges it. So a bad client could fill the nodes' memory by
  // never acknowledging the replies.
  if (from_client && has_counters_ && has_several_operations(*request)) {
    return refuse(envelope, Outcome::kRejected, Reason::kBadRequest,
                  "a command may change only one counter; to change several at once, use MULTI and "
                  "EXEC at the Redis port");
  }
  if (from_client && has_records()) {
    const std::string error = resolve_selector(std::get<ClientRequest>(envelope.message));
    if (!error.empty()) return refuse(envelope, Outcome::kRejected, Reason::kBadRequest, error);
  }
  if (from_client) ++unanswered_count_;
  submit_or_hold_request(std::move(envelope));
}

// Refuses a client's request. The answer contains `error`, a message for people that says why.
void HostedGroup::refuse(const Envelope& request, Outcome outcome, Reason reason,
                         const std::string& error) {
  ClientResponse refusal;
  refusal.request_id = std::get<ClientRequest>(request.message).request_id;
  refusal.outcome = outcome;
  refusal.reason = reason;
  refusal.error_msg = error;
  transport_->send({request.to, request.from, std::move(refusal)});
}

// Passes a client's request to the node, either now or a little later. Reads are always passed on
// at once. Writes wait in a queue while the leader is collecting several of them for a single disk
// write.
void HostedGroup::submit_or_hold_request(Envelope&& envelope) {
  has_new_input_ = true;
  auto* query = std::get_if<QueryRequest>(&std::get<ClientRequest>(envelope.message).operation);
  // The state of a node that belongs to no cluster yet is not out of date, but made up.
  if (query != nullptr && query->stale) {
    query->stale = !node_file_.awaits_founders() && !node_file_.is_waiting_to_join();
  }
  if (batching_.is_holding() && !is_read(std::get<ClientRequest>(envelope.message))) {
    held_requests_.push_back(std::move(envelope));
  } else {
    receive(std::move(envelope));
  }
}

void HostedGroup::on_redis_request(Envelope&& envelope) {
  if (is_removed(node_->raft(), transport_->links())) {
    // No leader will call, so this refusal is final, and the port does not ask again.
    ClientResponse refusal;
    refusal.request_id = std::get<ClientRequest>(envelope.message).request_id;
    refusal.outcome = Outcome::kRejected;
    refusal.reason = Reason::kNoMajority;
    front_ends_.redis()->on_response(envelope.from, std::move(refusal));
    return;
  }
  if (!is_read(std::get<ClientRequest>(envelope.message)))
    metrics_.on_request(true, [this] { return now(); });
  submit_or_hold_request(std::move(envelope));
}

std::string HostedGroup::on_snapshot_command() {
  if (!started_) return "the node has not started yet";
  has_new_input_ = true;
  node_->request_snapshot();
  return {};
}

net::BackupPart HostedGroup::on_backup_request(Endpoint client, const net::BackupRequest& request) {
  if (backup_source_) return backup_source_->answer(client, request, now());
  net::BackupPart part;
  part.set_error("it has not started yet");
  return part;
}

std::string HostedGroup::on_transfer_command(NodeId to) {
  has_new_input_ = true;
  return started_ ? transfer_leadership(*node_, to) : "the node is not the leader";
}

std::string HostedGroup::on_members_command(const net::MembersCommand& command) {
  has_new_input_ = true;
  if (started_ && ports_.must_move_master(now(), node_->raft(), command))
    return "the clients of Sentinel are moving to another master: try again in a moment";
  return started_ ? change_members(*node_, command, options_.members, node_file_)
                  : "the node is not the leader";
}

void HostedGroup::on_refused(Objection said) {
  // A new group is added to one node after the other.
  if (!failure_.empty() || (said.refusal == net::REFUSAL_GROUP && !is_only_group())) return;
  if (is_objection(said.refusal, node_file_)) {
    failure_ = said.text += advice_for_founder(said.refusal, node_file_);
    directory_.remember(said);
    stores_failure_ = true;
  } else if (transport_->links().is_refused_by_most() &&
             stops_if_most_refuse(said.refusal, node_file_, !started_)) {
    failure_ = said.text;
  }
}

void HostedGroup::on_peer_gone(NodeId peer) {
  has_new_input_ = true;
  if (!started_) return;
  if (options_.observer != nullptr) options_.observer->on_gone(position_, peer);
  node_->report_gone(peer);
}

bool HostedGroup::has_stopped() const {
  return !is_stopping() || (port_state_ == net::Ports::CLOSED && !handing_over_ &&
                            unanswered_count_ == 0 && front_ends_.has_stopped());
}

void HostedGroup::stop() {
  if (!started_ || is_stopping()) return;
  is_stopping_ = true;
  front_ends_.stop();
  has_new_input_ = true;
  maybe_hand_over();
}

// A new master makes clients of Sentinel drop their connections, so they get their answers first.
void HostedGroup::maybe_hand_over() {
  if (port_state_ == net::Ports::CLOSED) return;
  net::Ports::State state = is_stopping() ? net::Ports::CLOSED : net::Ports::OPEN;
  if (front_ends_.redis() != nullptr && front_ends_.redis()->is_draining())
    state = net::Ports::DRAINING;
  has_new_input_ |= std::exchange(port_state_, state) != state;
  if (state != net::Ports::CLOSED) return;
  handing_over_ = node_->raft().is_leader() && node_->raft().members().voter_count() > 1;
  // Drop to the lowest priority, so that no leader hands leadership to this node while it is
  // shutting down.
  node_->set_priority(0);
  if (handing_over_) node_->request_transfer(kNoNode);
}

void HostedGroup::reload_redis_users() {
  if (front_ends_.redis() == nullptr || options_.redis_users.empty()) return;
  const std::string error = front_ends_.redis()->reload_users();
  if (error.empty()) return log_.line("info", "reloaded the users in " + options_.redis_users);
  log_.line(
      "warning",
      "could not reload the users of the Redis port, so the old ones remain in use: " + error);
}

void HostedGroup::apply_options() {
  has_new_input_ = true;
  if (started_) {
    node_->set_limits(options_);
    node_->set_priority(options_.priority);
  }
  sessions_.set_limit(options_.address_session_count_max);
  front_ends_.set_limits(options_);
}

// ---- Information about this node ----

void HostedGroup::on_status_request(net::Status& status) {
  describe(status);
  add_near_limits(options_, process_.port, process_.hosted, status);
}

void HostedGroup::describe(net::Status& status) {
  status.set_id(options_.id.value());
  status.set_role("starting");
  status.set_not_ready("the node is starting");
  status.set_cluster(options_.cluster);
  status.set_group(name_);
  for (const GroupOption& group : process_.groups) status.add_groups(group.name);
  status.set_commit(options_.commit);
  status.set_uptime_ms(static_cast<uint64_t>(
      std::chrono::duration_cast<std::chrono::milliseconds>(now() - started_at_).count()));
  status.set_disk_free_bytes(disk().free_bytes());
  status.set_sync_count(disk().sync_count());
  status.set_insecure(process_.insecure);
  *status.mutable_ports() = ports_.own();
  transport_->add_status(status);
  if (!started_) return;
  describe_node(*node_, *wal_, options_, now(), status);
  status.set_lacks_inodes(status.disk_full() && disk().lacks_inodes());
  const Raft& raft = node_->raft();
  // Just after a restart, Raft may not know yet that this node is already a member of the group. So
  // also ask `node_file_`, which has the member list on disk.
  const bool is_joining = !raft.has_joined() && node_file_.is_waiting_to_join();
  // The operator needs the id of our data directory to add this node to the group. After the node
  // has joined, keep the id secret, because an attacker could use it to impersonate the node.
  if (is_joining) status.set_new_directory_id(directory_.identity().directory_id);
  status.set_sessions_refused(sessions_.refused_count());
  metrics_.add_to(status);
  log_.add_to(status, now());
  readiness_.judge(raft, options_.election_timeout_min, now(), status);
  if (status.not_ready().empty()) status.set_not_ready(ports_.problem());
}

void HostedGroup::write_status_file() {
  if (disk().is_changing(kDescriptionFile)) return;
  net::Status status;
  on_status_request(status);
  std::string text;
  CHECK(google::protobuf::TextFormat::PrintToString(status, &text));
  disk().replace_file(kDescriptionFile, std::move(text), [this](DiskStatus result) {
    const std::string line = fmt::format("description {}/{}", directory_.path(), kDescriptionFile);
    if (result == DiskStatus::kOk) return log_.line("info", line);
    log_.line("warning", fmt::format("{}: {}", line, to_string(result)));
  });
}

Metrics::Source HostedGroup::metrics() {
  const RedisServer* redis = front_ends_.redis();
  Metrics::Source source{&metrics_, {}, redis == nullptr ? nullptr : &redis->counts()};
  describe(source.status);
  return source;
}

}  // namespace tally
