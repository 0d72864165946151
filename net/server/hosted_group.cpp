#include "net/server/hosted_group.h"

#include <google/protobuf/text_format.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "core/check.h"
#include "core/counter/counters.h"
#include "core/counter/operations.h"
#include "core/next_multiple.h"
#include "core/records/records.h"
#include "net/server/group_observer.h"
#include "storage/log_format.h"
#include "storage/migration/migration.h"

namespace tally {
namespace {

// How often a node tells its peers how far its log has grown. If the node later loses the end of
// its log, it finds this out from its peers at its next start.
constexpr Duration kProgressReportInterval = std::chrono::seconds(1);
// When a peer connects or disconnects, this node saves the latest count of log writes that each
// peer has reported. It first waits this long, so that a peer that has just connected can report
// its count.
constexpr Duration kStoreBatchCountsDelay = 2 * kProgressReportInterval;
// How often a node looks whether its files have been deleted.
constexpr Duration kCheckFilesInterval = std::chrono::seconds(1);
// Further messages that would have to wait for the file NODE are dropped, as if they were lost.
constexpr size_t kWithheldMax = 4096;
// How long the leader may hold back new entries from a follower that is not needed for a quorum.
// That follower then gets larger batches and needs fewer disk syncs.
constexpr Duration kDeferral = std::chrono::milliseconds(5);
// After a node has failed to use an entry or a snapshot from the leader, it reports the problem for
// this many election timeouts.
constexpr int64_t kObstacleTimeouts = 5;
// The maximum number of connections to the HTTP port. It limits the memory for HTTP requests and
// answers to about 200 MB.
constexpr uint64_t kHttpConnectionsMax = 1000;
// With several Raft groups, the configured log file size (--segment-bytes) is divided by the number
// of groups. This division never shrinks a file below this size.
constexpr uint64_t kDividedSegmentBytesMin = uint64_t{1} << 20;

const char* role_text(const Raft& raft) {
  switch (raft.role()) {
    case Raft::Role::kLeader: return "leader";
    case Raft::Role::kFollower:
      if (raft.members().list().empty()) return "waiting";
      if (raft.members().find(raft.id()) == nullptr) return "removed";
      return raft.members().is_voter(raft.id()) ? "follower" : "learner";
    case Raft::Role::kPreCandidate:
    case Raft::Role::kCandidate: return "candidate";
  }
  return "?";
}

// Returns true if events of this kind are interesting for an operator. The node's text log contains
// only these events. All others are only counted in the metrics.
bool is_worth_logging(NoteKind kind) {
  switch (kind) {
    case NoteKind::election_timeout:
    case NoteKind::became_leader:
    case NoteKind::leader_found:
    case NoteKind::stepped_down_higher_term:
    case NoteKind::stepped_down_no_quorum:
    case NoteKind::stepped_down_slow_disk:
    case NoteKind::stepped_down_full_disk:
    case NoteKind::disk_full:
    case NoteKind::disk_has_room:
    case NoteKind::repair_begun:
    case NoteKind::repair_waits:
    case NoteKind::repair_complete:
    case NoteKind::follower_damaged:
    case NoteKind::follower_whole:
    case NoteKind::follower_lost_entries:
    case NoteKind::transfer_begun:
    case NoteKind::transfer_refused:
    case NoteKind::transfer_given_up:
    case NoteKind::transfer_received:
    case NoteKind::log_truncated:
    case NoteKind::snapshot_needed:
    case NoteKind::snapshot_installed:
    case NoteKind::snapshot_failed:
    case NoteKind::snapshot_saved:
    case NoteKind::recovered:
    case NoteKind::recovered_torn_tail:
    case NoteKind::leader_gone:
    case NoteKind::feature_level_raised:
    case NoteKind::request_lost_leadership: return true;
    default: return false;
  }
}

bool is_log_file(const std::string& name) { return segment_number(name).has_value(); }

std::vector<uint64_t> voters_of(const ServerOptions& options) {
  std::vector<uint64_t> voters;
  for (const PeerAddress& member : options.members) voters.push_back(member.id.value());
  std::sort(voters.begin(), voters.end());
  return voters;
}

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
  if (options.wire_version < kWireVersion) config.raft.feature_level = FeatureLevel::k1;
  // The leader may delay new entries for a follower that it does not need for a quorum. Keep this
  // delay short, because the leader will suddenly need that follower if another one fails.
  config.raft.deferral = std::min(kDeferral, options.heartbeat_interval);
  config.incarnation = platform.random_word();
  config.network_may_duplicate = false;
  return config;
}

}  // namespace

HostedGroup::HostedGroup(const Process& process, size_t position, std::string directory,
                         std::unique_ptr<StateMachine> machine)
    : process_(process),
      options_(process.options),
      position_(position),
      name_(process.groups[position].name),
      directory_(std::move(directory)),
      log_prefix_(is_only_group() ? "" : fmt::format("group={} ", name_)),
      machine_(std::move(machine)),
      has_counters_(dynamic_cast<const Counters*>(machine_.get()) != nullptr),
      had_node_file_(has_node_file(process.platform, directory_)),
      started_at_(process.platform.now()),
      sessions_(options_.address_session_count_max,
                [this](LogIndex index) { return node_->state().has_session(index); }),
      batching_(options_.thresholds) {}

bool HostedGroup::has_records() const {
  return dynamic_cast<const Records*>(machine_.get()) != nullptr;
}

// Stops the disk's worker threads before the node and its storage are destroyed, because the
// threads access the memory of both.
HostedGroup::~HostedGroup() {
  if (disk_ != nullptr) {
    disk_->set_client(nullptr);
    disk_->stop();
  }
}

// ---- Starting and stopping ----

void HostedGroup::undo_first_start() {
  // Peers remember the random id of this node's data directory. If a peer may have seen the id
  // already, we must keep it. If we came back with a new id, that peer would think our disk was
  // wiped, and refuse us.
  const bool known = transport_ != nullptr && transport_->may_be_known_to_peers();
  // Delete the node's identity file only if it is new and unused: this start created it, no peer
  // knows the identity, and the node never ran. A node that ran may have written a log.
  if (!had_node_file_ && !known && !started_) node_file_.remove();
  disconnect();
}

void HostedGroup::close() {
  if (node_file_.exists()) node_file_.store_batch_counts();
  disconnect();
}

void HostedGroup::disconnect() {
  if (disk_ != nullptr) disk_->set_client(nullptr);
  front_ends_.clear();
  redis_ = nullptr;
  records_ = nullptr;
  transport_ = nullptr;
}

std::string HostedGroup::open_directory() {
  OpenedDirectory opened = process_.platform.open_directory(directory_);
  disk_ = std::move(opened.directory);
  return opened.error;
}

std::string HostedGroup::load_identity() {
  const MigrationResult migration = migrate_data_directory(*disk_, [this] {
    process_.platform.poll(kNever, Poll::kAll);
    return true;
  });
  if (!migration.error.empty()) return fmt::format("{}: {}", directory_, migration.error);
  if (migration.outcome == MigrationResult::Outcome::kMigrated) {
    log("info", "migrated the data directory of release a6ac1cb; its sessions have expired");
  }
  node_file_.store_in(*disk_);
  std::string error = node_file_.load(process_.platform, directory_);
  if (!error.empty()) return error;
  identity_ = {name_id(options_.cluster), name_id(name_), options_.id,
               process_.platform.random_word() | 1};
  const std::vector<uint64_t> first_voters =
      options_.join ? std::vector<uint64_t>() : voters_of(options_);
  if (node_file_.exists()) {
    error = node_file_.check(identity_, voters_of(options_));
    if (!error.empty()) return error;
    if (!node_file_.kind().empty() && node_file_.kind() != machine_->name()) {
      return fmt::format(
          "the data directory {} contains {}, but this node was started to store {} in the group "
          "'{}'. Check --data and --groups, and whether this is the right program",
          directory_, node_file_.kind(), machine_->name(), name_);
    }
    first_start_ = node_file_.batch() == 0;
    identity_.directory_id = node_file_.directory_id();
    if (options_.bootstrap || options_.join) {
      log("info", fmt::format("{} ignored: this node has used its data directory before",
                              options_.join ? "join" : "bootstrap"));
    }
    return {};
  }
  std::vector<std::string> files = disk_->list();
  // A first start that was interrupted may have left its temporary file.
  std::erase(files, "NODE.new");
  if (std::any_of(files.begin(), files.end(), is_log_file)) {
    return fmt::format(
        "{} contains a log, but the file NODE is missing. That file says which node the log "
        "belongs to. Restore it from any copy of this directory",
        directory_);
  }
  for (const std::string& other : process_.platform.list_directories(directory_)) {
    if (!has_node_file(process_.platform, fmt::format("{}/{}", directory_, other))) continue;
    return fmt::format(
        "{} contains no data for the group '{}', but it does contain data for the group '{}'. "
        "Check the names in --groups",
        directory_, name_, other);
  }
  if (!options_.bootstrap && !options_.join) {
    return fmt::format(
        "{0} is empty. Only if the whole group is new, start each node with --bootstrap. "
        "If this node has run before, do not use --bootstrap. Check --data and whether the disk "
        "is mounted, or restore the data directory (at least the file NODE) from any copy. The "
        "other nodes will then repair it. "
        "If its data is lost, or if you are adding it to a running cluster, start it with "
        "--join, and then use '{1} replace' or '{1} add'",
        directory_, members_command_text(name_));
  }
  if (!files.empty()) {
    return fmt::format(
        "{} is not empty: it contains {}, which does not belong to Tally. Give this node a "
        "directory of its own",
        directory_, files.front());
  }
  first_start_ = true;
  node_file_.create(identity_, options_.cluster, name_, first_voters);
  return {};
}

void HostedGroup::start_transport(bool serves_redis) {
  TransportConfig config;
  config.group = name_;
  config.kind = machine_->name();
  config.identity = identity_;
  config.members = options_.members;
  if (serves_redis) {
    config.redis_address = options_.redis_advertise.empty() ? redis_listen_address(options_)
                                                            : options_.redis_advertise;
  }
  config.sessions = &sessions_;
  if (!has_counters_) config.client_frame_bytes_max = kSmallFrameBytesMax + kCommandBytesMax;
  TransportOwner& owner = *this;
  transport_ = std::make_unique<Transport>(process_.port, config, node_file_, owner);
  // This node has not read its log yet. Until it has, it uses the list of members that is saved in
  // the data directory's file "NODE".
  members_.members = node_file_.members().members;
  if (!members_.members.empty() || node_file_.was_added()) transport_->set_members(members_);
}

std::string HostedGroup::start_node() {
  WalConfig wal_config;
  // Divide the configured log file size by the number of Raft groups. Each group has its own log
  // files, and even an empty one takes up its full size on disk.
  wal_config.segment_bytes = std::max(options_.segment_bytes / process_.groups.size(),
                                      std::min(options_.segment_bytes, kDividedSegmentBytesMin));
  wal_config.confirms_syncs = options_.confirms_syncs;
  wal_config.known_batch = std::max(node_file_.batch(), transport_->known_batch());
  Clock& clock = *this;
  Network& network = *this;
  NodeConfig config = node_config(process_.platform, options_, identity_);
  config.raft.voters = node_file_.voters();
  config.raft.aligns_heartbeats = !is_only_group();
  if (options_.observer != nullptr) options_.observer->configure(position_, config, wal_config);
  wal_ = std::make_unique<Wal>(*disk_, wal_config);
  node_ = std::make_unique<Node>(config, clock, network, *wal_, machine_->make_new());
  if (position_ == 0) {
    node_->set_leader_listener(options_.leader_listener);
  }
  node_->start();
  if (options_.observer != nullptr) options_.observer->on_start(position_, *node_);
  if (!node_->running()) {
    // The start may have failed because a different state machine wrote the log. If the file NODE
    // cannot rule this out, ask the operator to check --groups.
    const bool may_be_other_kind = node_file_.kind().empty() && !options_.groups.empty();
    return fmt::format("{}: {}{}", directory_, node_->message(),
                       may_be_other_kind ? ". Also check that --groups still gives the right "
                                           "kind (counters or records) for this group"
                                         : "");
  }
  if (!node_->message().empty()) log("warning", node_->message());
  started_ = true;
  if (members_.members.empty()) members_.members = initial_members(config.raft).list();
  if (node_->raft().members().list().empty()) {
    log("info", fmt::format("this node is waiting to be added to its group: use '{0} add {1}={2}', "
                            "or '{0} replace' if it takes the place of another node",
                            members_command_text(name_), options_.id.value(),
                            process_.port.config().listen.text));
  }
  disk_->hold_short_operations();
  return after_step();
}

std::string HostedGroup::start_redis(const ListenAddress& address) {
  RedisConfig config;
  config.node = options_.id;
  config.listen = address;
  config.thresholds = options_.thresholds;
  config.seed = process_.platform.random_word();
  config.forward = options_.redis_forward;
  config.users_file = options_.redis_users;
  config.credentials = process_.port.config().credentials;
  config.allows_plain = options_.insecure;
  config.limits = options_;
  config.connection_count_max = options_.connection_count_max;
  config.address_connection_count_max = options_.address_connection_count_max;
  config.sessions = &sessions_;
  RedisOwner& owner = *this;
  redis_ = std::make_unique<RedisServer>(process_.platform, config, owner);
  const std::string error = redis_->start();
  if (!error.empty()) return error;
  front_ends_.push_back(redis_.get());
  log("info", fmt::format("listening for redis address={}", address.text));
  return {};
}

std::string HostedGroup::start_records(const ListenAddress& address) {
  const HttpConfig http = {
      .connection_count_max = std::min(options_.connection_count_max, kHttpConnectionsMax),
      .credentials = process_.port.config().credentials,
      .allows_plain = options_.insecure,
      .kind = kOfClient,
      .thresholds = options_.thresholds};
  const uint64_t seed = process_.platform.random_word();
  const uint64_t secret = process_.platform.random_word();
  records_ = std::make_unique<RecordsServer>(
      process_.platform, http,
      SessionPoolConfig{
          .node = options_.id, .seed = seed, .secret = {secret, process_.platform.random_word()}},
      [this](Envelope&& envelope) {
        metrics_.on_request(/*from_client=*/true, [this] { return now(); });
        submit_or_hold_request(std::move(envelope));
      });
  records_->set_limits(options_);
  const std::string error = records_->start(address);
  if (!error.empty()) return "--http-listen: " + error;
  front_ends_.push_back(records_.get());
  log("info", fmt::format("listening for http address={}", options_.http_listen));
  return {};
}

// ---- One iteration of the event loop ----

Time HostedGroup::deadline(bool polls_clients) const {
  const bool has_disk_work = disk_->delivered_count() != last_delivered_count_ ||
                             disk_->held() != DataDirectory::Held::kNothing;
  if (has_new_input_ || has_disk_work || may_send_withheld()) return Time::min();
  return std::min({node_deadline_, check_files_at_, transport_->deadline(), batching_.hold_until(),
                   polls_clients ? front_end_deadline() : kNever});
}

void HostedGroup::begin_turn(Time at, bool had_events) {
  if (failure_.empty()) failure_ = check_files(at);
  if (!failure_.empty()) return;
  if (may_send_withheld()) {
    for (Envelope& envelope : std::exchange(withheld_, {})) route(std::move(envelope));
  }
  if (at >= transport_->deadline()) transport_->on_time(at);
  // The Raft node has work to do if a message has arrived or a disk operation has finished.
  const bool has_work = has_new_input_ || disk_->delivered_count() != last_delivered_count_;
  // The Redis and HTTP servers do not tell us when a request arrives. So assume that any socket
  // event may have been such a request.
  const bool may_have_request = had_events && !front_ends_.empty();
  // Run the Raft node only if it may have work to do, or if a deadline has passed.
  has_stepped_ = has_work || may_have_request ||
                 at >= std::min({node_deadline_, front_end_deadline(), batching_.hold_until()});
  if (!has_stepped_) return;
  const std::string error = step(at);
  if (failure_.empty()) failure_ = error;
  has_new_input_ = false;
  last_delivered_count_ = disk_->delivered_count();
}

// Returns an error message if the node must stop because it cannot trust its data directory.
std::string HostedGroup::check_files(Time at) {
  if (disk_->has_failed_to_sync()) {
    return fmt::format("the node is stopping: sync of the directory {} failed", directory_);
  }
  if (node_file_.store_error() != logged_store_error_) {
    logged_store_error_ = node_file_.store_error();
    if (logged_store_error_.empty()) {
      log("info", fmt::format("{}/NODE was written", directory_));
    } else {
      log("warning", logged_store_error_ + "; the node keeps running and tries again");
    }
  }
  if (at < check_files_at_) return {};
  check_files_at_ = next_multiple(at, kCheckFilesInterval);
  const std::string lost = disk_->find_lost_file();
  if (lost.empty()) return {};
  return fmt::format(
      "the node is stopping: {} while the node was running, so a restart would not find what the "
      "node writes. If the data is gone, replace this node with '{} replace'",
      lost == "."
          ? fmt::format("the data directory {} was deleted, moved or replaced", directory_)
          : fmt::format("the file {}/{} was deleted, replaced or cut short", directory_, lost),
      members_command_text(name_));
}

void HostedGroup::end_turn(Time at, bool polled_clients, size_t answered) {
  for (FrontEnd* front_end : front_ends_) answered += front_end->reply(at);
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

// Returns the time by which step() must run again, so that the Redis and HTTP servers can handle
// their timeouts and other pending work.
Time HostedGroup::front_end_deadline() const {
  Time deadline = kNever;
  for (const FrontEnd* front_end : front_ends_) {
    deadline = std::min(deadline, front_end->deadline());
  }
  return deadline;
}

// Passes all received messages to the node, and lets it execute one step. Returns an empty string,
// or an error message if the node must stop.
std::string HostedGroup::step(Time at) {
  size_t saved_count = 0;
  for (FrontEnd* front_end : front_ends_) saved_count += front_end->submit(at);
  metrics_.on_combined(saved_count);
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
  for (const Note& note : node_->last_notes()) {
    if (is_worth_logging(note.kind)) log("info", note_text(note));
    if (note.kind == NoteKind::session_table_full || is_impossible(note.kind)) {
      log_event(
          note_text(note) +
          (node_->raft().distrusted() == kNoNode
               ? ""
               : ". If this keeps happening, run 'tallyctl status' to see how to repair the node"));
    }
    if (note.kind == NoteKind::impossible_entry && transport_->is_outdated()) {
      return fmt::format(
          "node {} has sent log entry {}, which this release cannot apply, because the other nodes "
          "run a newer release. Install that release here, and start this node again",
          note.peer.value(), note.a);
    }
    if (note.kind == NoteKind::disk_full) {
      log("warning",
          fmt::format("writes are refused until {} bytes are free in {}; only {} are free now",
                      wal_->room_needed_bytes(), directory_, disk_->free_bytes()));
    }
  }
  if (!node_->last_obstacle().empty()) {
    obstacle_ = node_->last_obstacle().substr(0, kFrameTextBytesMax);
    if (at >= obstacle_until_) log("warning", obstacle_);
    // The leader keeps sending the data that this node cannot use. So if no new error follows soon,
    // the problem is solved, and the status should stop showing it.
    obstacle_until_ = at + kObstacleTimeouts * options_.election_timeout_min;
  }
  update_members();
  const uint64_t batch = wal_->durable_batch();
  first_start_ = first_start_ && batch == 0;
  if (transport_->known_batch() > batch) {
    // This node has lost log entries: it once told a peer that it had written more than its log now
    // contains. The log can be repaired only at startup, so stop and ask the operator to restart
    // the node.
    return fmt::format(
        "the data directory {} is an older copy, or the end of its log is damaged or missing: "
        "another node remembers that more was written to it. Start this node again, and the others "
        "will repair it",
        directory_);
  }
  if (at >= progress_due_at_) {
    progress_due_at_ = next_multiple(at, kProgressReportInterval);
    transport_->broadcast_log_progress(batch);
  }
  // A stopped peer may be restarted from an old backup. Its log then has fewer writes than the peer
  // last reported to us, which reveals the loss. The reported counts must survive our own restart
  // too. So save them to disk soon after any peer stops or starts.
  if (transport_->take_peer_change()) {
    store_batch_counts_at_ = std::min(store_batch_counts_at_, at + kStoreBatchCountsDelay);
  }
  // Record the name of the state machine only when there is a leader, which shows that the group
  // agrees with it. Until then, the operator can still correct a wrong --groups.
  if (node_file_.kind().empty() && node_->raft().leader() != kNoNode) {
    node_file_.set_kind(machine_->name());
    store_batch_counts_at_ = at;
  }
  node_file_.record_batch_count(batch);
  if (at < store_batch_counts_at_) return {};
  store_batch_counts_at_ = at + options_.thresholds.store_batch_counts_interval;
  node_file_.store_batch_counts();
  return {};
}

// If the group's members have changed, passes the new list to the transport, and saves it in the
// data directory's file "NODE". A restarting node needs this copy to find its peers, because it
// connects to them before it reads its log.
void HostedGroup::update_members() {
  const Raft& raft = node_->raft();
  std::vector<Member> members = raft.reachable_members();
  if (members != members_.members || raft.members_index() != members_.index) {
    members_ = {.index = raft.members_index(), .members = std::move(members)};
    transport_->set_members(members_);
  }
  // An uncommitted change of the members can still be undone, so store only committed ones.
  if (members_.index <= raft.commit_index()) node_file_.store_members(members_);
}

void HostedGroup::receive(Envelope&& envelope) {
  if (options_.observer != nullptr) options_.observer->on_receive(position_, envelope);
  node_->receive(std::move(envelope));
}

void HostedGroup::send(Envelope&& envelope) {
  if (options_.observer != nullptr) options_.observer->on_send(position_, envelope);
  if (node_file_.has_stored_batch() || wal_->durable_batch() == 0)
    return route(std::move(envelope));
  const auto* answer = std::get_if<ClientResponse>(&envelope.message);
  if (answer != nullptr && answer->outcome == Outcome::kNotApplied)
    return route(std::move(envelope));
  if (withheld_.size() < kWithheldMax) withheld_.push_back(std::move(envelope));
}

void HostedGroup::route(Envelope&& envelope) {
  auto* answer = std::get_if<ClientResponse>(&envelope.message);
  if (answer != nullptr && answer->reason == Reason::kRecordsFull) {
    log_event(fmt::format(
        "a command was refused, because it would add more {}: there are {}, and --counters-max "
        "allows {}",
        machine_->name(), node_->state().machine().record_count(), options_.record_count_max));
  }
  if (answer != nullptr) {
    const Outcome outcome = answer->outcome;
    for (FrontEnd* front_end : front_ends_) {
      if (!front_end->owns(envelope.to)) continue;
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
  transport_->send(std::move(envelope));
}

void HostedGroup::on_envelope(Envelope&& envelope) {
  const auto* request = std::get_if<ClientRequest>(&envelope.message);
  const bool from_client = request != nullptr && is_client(envelope.from);
  if (!started_) {
    if (!from_client) return;
    return refuse(envelope, Outcome::kNotApplied, Reason::kNotLeader, "the node is starting");
  }
  if (from_client && is_stopping_) {
    return refuse(envelope, Outcome::kNotApplied, Reason::kStopping, "the node is stopping");
  }
  has_new_input_ = true;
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
  if (batching_.is_holding() && !is_read(std::get<ClientRequest>(envelope.message))) {
    held_requests_.push_back(std::move(envelope));
  } else {
    receive(std::move(envelope));
  }
}

void HostedGroup::on_redis_request(Envelope&& envelope) {
  if (!is_read(std::get<ClientRequest>(envelope.message)))
    metrics_.on_request(true, [this] { return now(); });
  submit_or_hold_request(std::move(envelope));
}

std::string HostedGroup::redis_leader_address() const {
  return transport_->redis_address(node_->raft().leader());
}

std::string HostedGroup::on_snapshot_command() {
  if (!started_) return "the node has not started yet";
  has_new_input_ = true;
  node_->request_snapshot();
  return {};
}

std::string HostedGroup::on_transfer_command(NodeId to) {
  if (!started_ || !node_->raft().is_leader()) return "the node is not the leader";
  if (to == options_.id) return "it is already the leader";
  if (to != kNoNode && !node_->raft().members().is_voter(to)) {
    return fmt::format("node {} is not a voter. 'tallyctl members' lists all members", to.value());
  }
  // Refuse to transfer the leadership to a follower that cannot take over. The attempt would only
  // block the clients, because the leader accepts no increments during a transfer.
  for (const Raft::Follower& follower : node_->raft().followers()) {
    if (follower.id != to) continue;
    if (follower.is_silent) return fmt::format("node {} does not answer the leader", to.value());
    if (follower.state == "repair") return fmt::format("node {} is being repaired", to.value());
  }
  has_new_input_ = true;
  node_->request_transfer(to);
  return {};
}

std::string HostedGroup::on_members_command(const net::MembersCommand& command) {
  if (!started_ || !node_->raft().is_leader()) return "the node is not the leader";
  const auto read = [&](const auto& messages) {
    std::vector<Member> members;
    for (const net::Member& message : messages) {
      Member member = from_message(message);
      // Clients do not know the data directory ids of existing members, so fill them in from the
      // current member list.
      const Member* current = node_->raft().members().find(member.id);
      if (current != nullptr && member.directory_id == 0) {
        member.directory_id = current->directory_id;
      }
      members.push_back(std::move(member));
    }
    return members;
  };
  std::vector<Member> to = read(command.to());
  // Fill in each member's network address and data directory id, where they are missing. The list
  // of members becomes part of the log, so nodes that are added later can read this information
  // there.
  fill_in_addresses(to, options_.members);
  for (Member& member : to) {
    if (member.directory_id != 0) continue;
    member.directory_id =
        member.id == options_.id ? identity_.directory_id : node_file_.peer_directory_id(member.id);
  }
  std::vector<PeerAddress> addresses;
  for (const Member& member : to) {
    if (!member.address.empty()) addresses.push_back({member.id, member.address});
  }
  const std::string error = members_error(addresses);
  has_new_input_ = true;
  return error.empty() ? node_->change_members(read(command.from()), to) : error;
}

// Called when a peer has refused the handshake of this node. Decides whether this node must stop.
//
// If this node's log is still empty, the node stops if any peer knows it with another data
// directory: the node's disk was wiped, so it has forgotten its votes and must not vote again. It
// also stops if most peers refuse it for any reason, because its options are probably wrong.
//
// If the log is not empty, a single peer cannot stop the node, because the peer itself may be
// wrong. The node stops only if most peers refuse it and one of them knows it with another data
// directory.
//
// There is one exception: REFUSAL_LEFT_BEHIND. It means that the group continues without this node
// ('tallyctl unsafe-recover'). This node then stops even if only a single peer has sent the
// refusal. Otherwise it could form a second group together with other nodes that were left behind.
void HostedGroup::on_refused(net::Refusal refusal, const std::string& error) {
  if (!failure_.empty() || refusal == net::REFUSAL_TOO_MANY) return;
  if (refusal == net::REFUSAL_LEFT_BEHIND) {
    failure_ = error;
    return;
  }
  // To add a Raft group, the operator restarts the processes one by one with the new configuration.
  // A peer that has not been restarted yet does not know the group, and refuses our connection.
  // That is expected, so keep running.
  if (refusal == net::REFUSAL_GROUP && !is_only_group()) return;
  // A refused connection is not fatal for a node that was started with --join. The peer may not
  // know yet that the node has been added.
  if (node_file_.voters().empty()) return;
  const bool other_directory = refusal == net::REFUSAL_OTHER_DIRECTORY;
  const bool refused_by_most = 2 * transport_->refusing_count() > options_.members.size() - 1;
  if (first_start_ ? other_directory || refused_by_most : other_directory && refused_by_most) {
    failure_ = error;
  }
}

void HostedGroup::on_peer_gone(NodeId peer) {
  has_new_input_ = true;
  if (!started_) return;
  if (options_.observer != nullptr) options_.observer->on_gone(position_, peer);
  node_->report_gone(peer);
}

bool HostedGroup::has_stopped() const {
  const auto is_done = [](const FrontEnd* front_end) { return front_end->has_stopped(); };
  return !is_stopping_ || (!handing_over_ && unanswered_count_ == 0 &&
                           std::all_of(front_ends_.begin(), front_ends_.end(), is_done));
}

void HostedGroup::stop() {
  if (!started_ || std::exchange(is_stopping_, true)) return;
  for (FrontEnd* front_end : front_ends_) front_end->stop(now());
  has_new_input_ = true;
  handing_over_ = node_->raft().is_leader() && node_->raft().members().voter_count() > 1;
  // Drop to the lowest priority, so that no leader hands leadership to this node while it is
  // shutting down.
  node_->set_priority(0);
  if (handing_over_) node_->request_transfer(kNoNode);
}

void HostedGroup::reload_redis_users() {
  if (redis_ == nullptr || options_.redis_users.empty()) return;
  const std::string error = redis_->reload_users();
  if (error.empty()) return log("info", "reloaded the users in " + options_.redis_users);
  log("warning",
      "could not reload the users of the Redis port, so the old ones remain in use: " + error);
}

void HostedGroup::apply_options() {
  has_new_input_ = true;
  if (started_) {
    node_->set_limits(options_);
    node_->set_priority(options_.priority);
  }
  sessions_.set_limit(options_.address_session_count_max);
  for (FrontEnd* front_end : front_ends_) front_end->set_limits(options_);
}

// ---- Information about this node ----

void HostedGroup::on_status_request(net::Status& status) {
  status.set_id(options_.id.value());
  status.set_role("starting");
  status.set_cluster(options_.cluster);
  status.set_group(name_);
  for (const GroupOption& group : process_.groups) status.add_groups(group.name);
  status.set_commit(options_.commit);
  status.set_uptime_ms(static_cast<uint64_t>(
      std::chrono::duration_cast<std::chrono::milliseconds>(now() - started_at_).count()));
  status.set_disk_free_bytes(disk_->free_bytes());
  status.set_sync_count(disk_->sync_count());
  status.set_insecure(process_.insecure);
  transport_->add_status(status);
  if (!started_) return;
  const Raft& raft = node_->raft();
  status.set_role(role_text(raft));
  for (const Member& member : raft.members().list()) {
    net::Member& out = *status.add_members();
    out = to_message(member);
    out.clear_directory_id();
  }
  status.set_changing_members(raft.is_changing_members());
  // Just after a restart, Raft may not know yet that this node is already a member of the group. So
  // also ask `node_file_`, which has the member list on disk.
  const bool is_joining = !raft.has_joined() && node_file_.is_waiting_to_join();
  // The operator needs the id of our data directory to add this node to the group. After the node
  // has joined, keep the id secret, because an attacker could use it to impersonate the node.
  if (is_joining) status.set_new_directory_id(identity_.directory_id);
  status.set_priority(raft.priority());
  status.set_transfer_to(raft.transfer_to().value());
  status.set_term(raft.term().value());
  status.set_leader(raft.leader().value());
  status.set_first_index(raft.log().base().index.value() + 1);
  status.set_last_index(raft.log().last_index().value());
  status.set_durable_index(raft.durable_index().value());
  status.set_commit_index(raft.commit_index().value());
  status.set_applied_index(node_->state().applied_index().value());
  status.set_snapshot_index(raft.snapshot() ? raft.snapshot()->last.index.value() : 0);
  status.set_counters(node_->state().machine().record_count());
  status.set_sessions(node_->state().session_count());
  status.set_sessions_max(options_.session_count_max);
  status.set_keys(node_->state().key_count());
  status.set_keys_max(options_.key_count_max);
  status.set_sessions_per_address_max(options_.address_session_count_max);
  status.set_sessions_refused(sessions_.refused_count());
  status.set_counters_max(options_.record_count_max);
  status.set_state_hash(node_->state().state_hash());
  status.set_waiting(node_->waiting_count());
  metrics_.add_to(status);
  for (const Raft::Follower& follower : raft.followers()) {
    for (net::Status::Peer& peer : *status.mutable_peers()) {
      if (peer.id() != follower.id.value()) continue;
      peer.set_replication(std::string(follower.state));
      peer.set_match_index(follower.match_index.value());
      peer.set_snapshot_pieces(follower.piece_count);
      peer.set_snapshot_pieces_received(follower.received_piece_count);
      peer.set_silent(follower.is_silent);
      peer.set_silent_ms(static_cast<uint64_t>(
          std::chrono::duration_cast<std::chrono::milliseconds>(now() - follower.contact_at)
              .count()));
    }
  }
  status.set_disk_full(wal_->is_full());
  status.set_disk_needed_bytes(wal_->room_needed_bytes());
  status.set_quorum_full(raft.is_quorum_disk_full());
  status.set_distrusted(raft.distrusted().value());
  if (now() < obstacle_until_) status.set_obstacle(obstacle_);
  status.set_repairing(raft.is_repairing());
  status.set_repair_index(raft.repair_index().value());
  if (raft.is_repairing()) status.set_damage(node_->message());
}

void HostedGroup::write_status_file() {
  if (disk_->is_changing(kDescriptionFile)) return;
  net::Status status;
  on_status_request(status);
  std::string text;
  CHECK(google::protobuf::TextFormat::PrintToString(status, &text));
  disk_->replace_file(kDescriptionFile, std::move(text), [this](DiskStatus result) {
    const std::string line = fmt::format("description {}/{}", directory_, kDescriptionFile);
    if (result == DiskStatus::kOk) return log("info", line);
    log("warning", fmt::format("{}: {}", line, to_string(result)));
  });
}

Metrics::Source HostedGroup::metrics() {
  Metrics::Source source{&metrics_, {}, redis_ == nullptr ? nullptr : &redis_->counts()};
  on_status_request(source.status);
  return source;
}

}  // namespace tally
