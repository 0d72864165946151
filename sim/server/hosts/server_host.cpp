#include "sim/server/hosts/server_host.h"

#include <algorithm>
#include <utility>

#include "core/check.h"
#include "core/draw.h"
#include "core/raft/replaced.h"
#include "net/redis/redis_server.h"
#include "sim/plan/streams.h"
#include "sim/raft/message_narrator.h"
#include "sim/server/platform/addresses.h"
#include "sim/server/platform/server_options.h"
#include "sim/tally/tally_oracles.h"
#include "sim/workload/workload.h"
#include "storage/log_format.h"

namespace tally::sim {

namespace {

// The least time between two turns that nothing from outside has caused. Without it, a server that
// always asks for another turn would stop the clock.
constexpr Duration kTurnTime = us(5);

// Random runs change their members only with spares, but a scenario needs none to remove a node.
bool may_lose_members(const Params& params, const RaftOracles& oracles) {
  return params.spares() > 0 || !oracles.changed_members().empty();
}

}  // namespace

ServerHost::ServerHost(const HostEnv& env, uint32_t number, TallyOracles& oracles,
                       ServerHostOwner& owner)
    : TallyHost(env, number, oracles), owner_(owner) {}

ServerHost::~ServerHost() {
  disk_.detach_client();
  env_.tcp->power_off(number());
}

bool ServerHost::has_process() const {
  return server_ != nullptr && server_->phase() != Server::Phase::kEnded && !is_withdrawn_;
}

bool ServerHost::is_starting_or_stopping() const {
  return has_process() && (server_->phase() != Server::Phase::kRunning || !has_node() ||
                           std::ranges::count(signals_, Signal::kStop) > 0);
}

const Node* ServerHost::node_in(size_t group) const {
  if (!has_node()) return nullptr;
  if (group == 0) return &node();
  const auto found = other_nodes_.find(group);
  return found != other_nodes_.end() && found->second->running() ? found->second : nullptr;
}

const Member* ServerHost::find_in_group(size_t group, const Members& members) const {
  if (group == 0) return find_in(members);
  const Member* member = members.find(id());
  const auto own = other_directory_ids_.find(group);
  const uint64_t directory = own == other_directory_ids_.end() ? 0 : own->second;
  return member != nullptr && is_listed_node(member->directory_id, directory, !is_founder())
             ? member
             : nullptr;
}

const Node* leader_in(const RaftHosts& hosts, size_t group) {
  const Node* leader = nullptr;
  for (const auto& host : hosts) {
    const Node* node = static_cast<const ServerHost&>(*host).node_in(group);
    if (host->state() != Host::State::kUp || node == nullptr || !node->raft().is_leader()) continue;
    if (leader == nullptr || node->raft().term() > leader->raft().term()) leader = node;
  }
  return leader;
}

// ---- The life of a process

void ServerHost::create_node() {
  options_ = server_options_of(env_, number(), is_founder());
  options_.priority = priority();
  options_.observer = this;
  // Every second node gets its certificate only when it restarts.
  if (options_.insecure && number() % 2 == 1 && start_count() <= 1) options_.tls.clear();
  follow_advice();
  inherit(owner_.past());
  restore_node_file();
  witnesses_.on_new_process();
  traced_refusals_.clear();
  SimPlatform::Config config{
      .tcp = *env_.tcp,
      .machine = number(),
      .seed = draw(env_.seed, static_cast<uint64_t>(Stream::kProcess), number(), start_count()),
      .clock = [this] { return clock(); },
      .disk = &disk_,
      .main_directory = main_directory_of(env_.params),
      .files = &files_,
      .has_dead_addresses = env_.params.server().names() == 2,
      .is_ipv6 = env_.params.server().ipv6()};
  if (narrator_of(env_.network) != nullptr) {
    config.on_log = [this](std::string_view lines) { on_log(lines); };
  }
  config.on_close = [this, misses = 0](const SocketAddress& remote, std::string_view head) mutable {
    if (remote.port == kMainPort) lost_peer_at_ = env_.queue.now();
    if (remote.port != kRedisPort) return;
    misses = head == "+P" ? 0 : misses + 1;
    has_missed_itself_ |= misses >= 3;
  };
  platform_ = std::make_unique<SimPlatform>(std::move(config));
  machine_ = env_.workload.machine_for(id(), start_count());
  server_ = std::make_unique<Server>(*platform_, options_, *machine_, [this](ServerOptions& fresh) {
    fresh = options_;
    return std::string();
  });
  started_at_ = env_.queue.now();
  is_failure_expected_ = env_.tcp->is_out_of_descriptors(number());
  server_->start();
  after_turn();
}

// Does what the messages of the last process have asked of the operator.
void ServerHost::follow_advice() {
  files_ = server_files();
  // This founder is right, even if a foreign or removed node has turned it away.
  if (may_lose_members(env_.params, oracles_) || may_meet_foreign_peer_) {
    for (const GroupOption& group : groups_of(options_)) {
      const std::string below = env_.params.groups() > 1 ? group.name + "/" : "";
      const std::string path =
          fmt::format("{}/{}{}", options_.data_directory, below, kObjectionFile);
      const bool is_main = below.empty() || group.name == group_name(0);
      if (!disk_.size(is_main ? kObjectionFile : path)) continue;
      files_[path] = "";
      oracles_.excuse(excuse::kRefusalOverruled, fmt::format("n{} ignores {}", id().value(), path));
    }
  }
  if (std::exchange(exit_text_, {}).find("keep NODE") == std::string::npos) return;
  oracles_.excuse(excuse::kLogMovedAway, fmt::format("n{} keeps only NODE", id().value()));
  Fault wipe;
  wipe.set_kind(WIPE);
  damage(wipe);
}

// The operator leaves --restore in the configuration, and the lost nodes in --peers.
void ServerHost::inherit(const Past& past) {
  if (!is_founder()) return;
  if (!past.backup.empty()) files_[options_.restore = "/tally.backup"] = past.backup;
  if (past.survivor.empty()) return;
  options_.members = peers_of(env_.params, env_.params.nodes());
  if (start_count() <= 1) disk_.restore(past.survivor);
}

void ServerHost::destroy_node() {
  const bool is_clean =
      !is_crashing() && server_->phase() == Server::Phase::kEnded && server_->failure().empty();
  for (const TcpSocket socket : std::exchange(sockets_at_stop_, {})) {
    if (!is_clean) stopped_sockets_.erase(socket);
  }
  if (probation_) end_probation();
  lag_ = {};
  watch_node(nullptr);
  other_nodes_.clear();
  handovers_.clear();
  server_.reset();
  platform_.reset();
  signals_.clear();
  logged_.clear();
  has_stepped_ = is_asked_to_stop_ = false;
  if (std::exchange(is_withdrawn_, false)) {
    replace_main_directory(*std::exchange(files_before_loss_, {}), disk_.copy());
  }
}

void ServerHost::receive(Packet&& /*packet*/) { CHECK(false, "a server gets only bytes"); }

void ServerHost::run_node() {
  has_stepped_ = false;
  logged_.clear();
  note_if_able();
  handle_signals();
  if (server_->phase() != Server::Phase::kEnded) server_->turn(Time::min());
  // A wrong count stays wrong, so this need not cost time in every turn.
  if (++turn_count_ % 16 == 0 && !is_crashing() && has_process()) server_->check_invariants();
  after_turn();
}

void ServerHost::after_turn() {
  owner_.on_turn(*this);
  if (is_crashing()) return;
  if (probation_ && has_process()) after_turn_in_probation();
  if (!has_process()) return judge_exit();
  note_if_able();
  if (env_.tcp->sockets_of(number()).size() >= options_.connection_count_max) {
    crowded_at_ = env_.queue.now();
  }
  const Time deadline = std::min(server_->deadline(), platform_->deadline(server_->poll_kind()));
  set_deadline(std::max(deadline, clock() + kTurnTime));
}

void ServerHost::note_if_able() {
  const bool is_able = has_node() && server_->phase() == Server::Phase::kRunning &&
                       node().raft().leader() != kNoNode &&
                       node().state().applied_index() != LogIndex(0) && !node().is_disk_full() &&
                       node().state().applied_index() >= lag_.overdue_in(node().raft().term());
  if (has_node()) {
    const NodeId leader = node().raft().leader();
    if (std::exchange(last_leader_, leader) != leader && has_led_) successor_at_ = env_.queue.now();
    has_led_ |= leader == id();
  }
  if (is_able) able_at_ = env_.queue.now();
}

void ServerHost::judge_exit() {
  if (is_withdrawn_) return;
  const std::string& failure = server_->failure();
  exit_text_ = failure.empty() ? "has stopped" : "exits with an error: " + failure;
  // A full disk may keep a server from starting, but must not end one that runs.
  const bool is_disk_at_fault = platform_->has_met(DiskStatus::kIoError) ||
                                (platform_->has_met(DiskStatus::kNoSpace) && !has_watched_node());
  // A founder that has never seen a leader ends if the others have gone on without it. It
  // cannot tell that from a foreign cluster at a peer's address, which does not know it either.
  const bool is_new = !has_promised_ || std::ssize(joined_groups_) + 1 < env_.params.groups();
  const bool is_left_out = (may_lose_members(env_.params, oracles_) || may_meet_foreign_peer_) &&
                           is_new && failure.find("refuses the connection") != std::string::npos;
  const bool is_exposed =
      (is_damaged() || has_lost_write()) && failure.find("is an older copy") != std::string::npos;
  if (is_left_out || is_exposed) {
    oracles_.excuse(is_exposed ? excuse::kExposedNodeExits : excuse::kFounderTurnedAway,
                    fmt::format("n{} may exit", id().value()));
  }
  const bool has_cause = failure.empty()
                             ? is_asked_to_stop_
                             : is_disk_at_fault || is_failure_expected_ || is_left_out ||
                                   is_exposed || starts_with_damaged_node_file_;
  for (const auto& [group, handover] : handovers_) {
    if (failure.empty()) handover.judge_exit(id(), group, clock(), oracles_);
  }
  if (has_cause) return;
  oracles_.violate(Oracle::kProcess, "a process ends without a cause",
                   fmt::format("n{} {}", id().value(), exit_text_));
}

bool ServerHost::send_signal(Signal signal) {
  if (!has_process()) return false;
  // A second SIGTERM would ask the server to give up its promises.
  const bool is_stopping = is_asked_to_stop_ || std::ranges::count(signals_, Signal::kStop) > 0;
  if (signal == Signal::kStop && is_stopping) return true;
  signals_.push_back(signal);
  env_.queue.push(env_.queue.now(), EventKind::kSocketsReady, number());
  return true;
}

void ServerHost::handle_signals() {
  // The operator edits the configuration file from time to time.
  const std::optional<NodeLimits> limits = take_new_limits();
  if (limits) {
    static_cast<NodeLimits&>(options_) = *limits;
    options_.record_count_max = static_cast<uint64_t>(env_.params.server().counters_max());
  }
  if (std::exchange(options_.priority, priority()) != priority() || limits) {
    signals_.push_back(Signal::kReload);
  }
  for (const Signal signal : std::exchange(signals_, {})) {
    if (signal == Signal::kReload) server_->reload();
    if (signal == Signal::kDescribe) server_->describe();
    if (signal != Signal::kStop) continue;
    is_asked_to_stop_ = true;
    for (auto& [group, handover] : handovers_) {
      if (const Node* node = node_in(group)) handover.on_stop(*node, clock());
    }
    sockets_at_stop_ = env_.tcp->sockets_of(number());
    stopped_sockets_.insert(sockets_at_stop_.begin(), sockets_at_stop_.end());
    server_->stop();
  }
}

// ---- Watching the node

void ServerHost::configure(size_t position, NodeConfig& node, WalConfig& wal) {
  const size_t group = group_at(env_.params, position);
  const NodeConfig given = node_config_of(env_.params);
  node.raft.election_timeout_min = given.raft.election_timeout_min;
  node.raft.heartbeat_interval = given.raft.heartbeat_interval;
  node.raft.append_entry_count_max = given.raft.append_entry_count_max;
  node.raft.append_bytes_max = given.raft.append_bytes_max;
  node.raft.inflight_append_count_max = given.raft.inflight_append_count_max;
  node.raft.deferral = given.raft.deferral;
  node.raft.lease = given.raft.lease;
  // The Redis clients need lifetimes.
  node.raft.feature_level = std::max(feature_level(), FeatureLevel::k2);
  node.raft.seed = draw(election_seed(), group);
  if (group == 0) node.raft_observer = this;
  if (group == 0) node.apply_observer = this;
  node.comparison_interval = 10 * given.raft.election_timeout_min;
  node.snapshot_piece_bytes = given.snapshot_piece_bytes;
  wal = wal_config_of(env_.params, wal.known_batch);
  if (group != 0) {
    other_directory_ids_[group] = node.raft.directory_id;
    return;
  }
  set_identity(node.raft.directory_id, wal.known_batch);
  before_log_is_read();
}

void ServerHost::check_undamaged_start(size_t group, const Node& node) {
  const Past& past = owner_.past();
  const uint64_t last = node.raft().log().last_index().value();
  if (node.raft().is_repairing()) {
    if (group == 0) return;  // TallyOracles knows more about it
    oracles_.violate(Oracle::kDurability, "recovery calls an undamaged disk damaged",
                     fmt::format("in group {}: n{}: {}", group + 1, id().value(), node.message()));
  } else if (!options_.restore.empty() && last < past.logs[group].size()) {
    oracles_.violate(Oracle::kBackup, "a restored node has another state than the backup",
                     fmt::format("n{} begins group {} after entry {}, but the backup ends at {}",
                                 id().value(), group + 1, last, past.logs[group].size()));
  }
}

void ServerHost::on_start(size_t position, const Node& node) {
  const size_t group = group_at(env_.params, position);
  if (group != 0) other_nodes_[group] = &node;
  if (group != 0 && node.running()) oracles_.answers(group).on_start(*this, node);
  if (node.running() && !is_damaged()) check_undamaged_start(group, node);
  if (!is_watched(group)) return;
  if (starts_with_damaged_node_file_) {
    oracles_.violate(
        Oracle::kIdentity, "a server starts with a damaged file NODE",
        fmt::format("n{} has read a damaged file NODE, and goes on to read its log", id().value()));
  }
  if (files_before_loss_ && node.running() && !node.raft().votes_lost()) {
    return begin_probation(node);
  }
  watch_node(&node);
  check_start();
  refusal_.clear();  // the server reports it, and ends
  if (!node.running()) return;
  if (node.raft().is_repairing()) witnesses_.forget();
  has_stepped_ = true;
  owner_.on_node_step(*this);
}

void ServerHost::on_receive(size_t position, const Envelope& envelope) {
  const size_t group = group_at(env_.params, position);
  if (is_watched(0)) oracles_.answers(group).on_receive(*this, envelope);
  handovers_[group].on_receive(envelope);
  if (!is_client(envelope.from) && !is_cut_off()) owner_.on_peer_receive(*this, position, envelope);
  // A receipt precedes each message.
  if (probation_ && group == 0 && !is_client(envelope.from)) {
    witnesses_.on_reached(node_of(envelope.from));
  }
  if (!is_watched(group)) return;
  lag_.on_receive(envelope.message, clock());
  owner_.on_node_receive(*this, envelope);
}

void ServerHost::on_reached(size_t position, NodeId peer) {
  const size_t group = group_at(env_.params, position);
  if (group == 0) witnesses_.on_reached(peer);
  if (!is_cut_off()) owner_.on_peer_reached(*this, position, peer);
}

void ServerHost::on_gone(size_t position, NodeId peer) {
  const size_t group = group_at(env_.params, position);
  handovers_[group].on_gone(peer, clock());
  if (!is_watched(group)) return;
  if (MessageNarrator* messages = narrator_of(env_.network)) {
    messages->narrator().add_cause(
        *this, fmt::format("notices that n{} refuses connections", peer.value()));
  }
}

void ServerHost::on_send(size_t position, const Envelope& envelope) {
  const size_t group = group_at(env_.params, position);
  handovers_[group].on_send(envelope);
  if (!is_client(envelope.to)) owner_.on_peer_send(*this, position, envelope);
  if (probation_) return on_send_in_probation(group, envelope.message);
  if (is_watched(group)) {
    check_sent(envelope);
    if (has_node()) witnesses_.on_sent(node().raft(), envelope.message);
    owner_.on_node_send(*this, envelope);
  }
  if (!is_watched(0) || !std::holds_alternative<ClientResponse>(envelope.message)) return;
  oracles_.answers(group).on_send(*this, group == 0 ? node() : *other_nodes_.at(group), envelope,
                                  /*is_final=*/envelope.to < RedisServer::kFirstEndpoint);
}

void ServerHost::on_heard(const RaftHost& peer, const Envelope& envelope) {
  witnesses_.on_heard(peer, envelope.message);
  const auto* vote = std::get_if<VoteReply>(&envelope.message);
  has_promised_ |= (vote != nullptr && !vote->pre_vote && vote->granted) ||
                   std::holds_alternative<AppendRequest>(envelope.message);
  const auto* reply = std::get_if<AppendReply>(&envelope.message);
  has_promised_ |= reply != nullptr && reply->success && reply->match_index != LogIndex(0);
}

void ServerHost::on_step(size_t position) {
  const size_t group = group_at(env_.params, position);
  if (const Node* node = node_in(group)) handovers_[group].after_step(node->raft());
  if (group != 0 && is_watched(0) && other_nodes_.at(group)->running()) {
    if (other_nodes_.at(group)->state().applied_index() > LogIndex(0)) joined_groups_.insert(group);
    owner_.on_other_node_step(*this, group, *other_nodes_.at(group));
    oracles_.answers(group).after_step(*this, *other_nodes_.at(group));
  }
  if (!is_watched(group) || !node().running()) return;
  has_stepped_ = true;
  owner_.on_node_step(*this);
}

void ServerHost::disk_synced(std::string_view file, uint64_t offset, std::string_view bytes) {
  if (!is_in_main_directory(file)) return;
  if (segment_number(file)) watch_batches(bytes);
  if (probation_) return;
  // From now on, the log itself says that it needs a repair.
  if (segment_number(file)) files_before_loss_.reset();
  TallyHost::disk_synced(file, offset, bytes);
}

const std::vector<Note>& ServerHost::last_notes() const {
  static const std::vector<Note> kNone;
  return has_stepped_ ? node().last_notes() : kNone;
}

// Keeps the lines of the text log for the trace, apart from those that repeat the node's notes.
void ServerHost::on_log(std::string_view lines) {
  const size_t node_at = lines.find(" node=");
  std::string_view text = lines.substr(lines.find(' ', node_at + 1) + 1);
  text = text.substr(0, text.find('\n'));
  const auto is_same = [&](const Note& note) { return text.ends_with(note_text(note)); };
  const bool is_of_other_group =
      text.starts_with("group=metadata") || text.starts_with("group=group");
  // All groups share their connections, so the first one tells of those.
  const std::string_view event = is_of_other_group ? text.substr(text.find(' ') + 1) : text;
  const bool is_routine = event.starts_with("listening") || event.starts_with("insecure") ||
                          event.starts_with("left out") ||
                          (is_of_other_group && event.starts_with("peer "));
  if (is_routine || std::ranges::any_of(last_notes(), is_same)) return;
  // A node that is refused calls again several times a second.
  if (event.starts_with("refused an incoming") &&
      !traced_refusals_.emplace(event.substr(std::min(event.find("error="), event.size())))
           .second) {
    return;
  }
  add_effect(logged_, fmt::format("logs '{}'", text));
}

Effects ServerHost::step_effects(const std::string& causes) const {
  Effects effects = has_stepped_ ? TallyHost::step_effects(causes) : Effects();
  effects.insert(effects.end(), logged_.begin(), logged_.end());
  return effects;
}

// ---- What the administrator asks for

bool ServerHost::request_transfer(NodeId to) {
  owner_.ask_for_transfer(to);
  return false;
}

bool ServerHost::request_snapshot() {
  owner_.ask_for_snapshot(id());
  return false;
}

}  // namespace tally::sim
