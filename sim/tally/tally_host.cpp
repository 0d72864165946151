#include "sim/tally/tally_host.h"

#include <fmt/ranges.h>

#include <algorithm>
#include <utility>

#include "core/draw.h"
#include "core/raft/replaced.h"
#include "core/session/log_command.h"
#include "core/text.h"
#include "sim/plan/streams.h"
#include "sim/raft/message_narrator.h"
#include "sim/tally/disk_damage.h"
#include "sim/tally/local_reads.h"
#include "sim/tally/tally_oracles.h"
#include "sim/workload/workload.h"
#include "storage/log_format.h"

namespace tally::sim {
namespace {

// Returns a readable description of each client request in the log entry. request_text() creates
// the descriptions.
std::vector<std::string> command_texts(const Entry& entry, const Workload& workload) {
  std::vector<std::string> texts;
  if (entry.type != EntryType::kCommand) return texts;
  std::string_view data = entry.data.view();
  while (!data.empty()) {
    LogCommand command;
    ClientRequest request;
    if (!read_log_command(data, command)) return {"?"};
    if (command.kind == LogCommand::Kind::kTick) return {"tick"};
    if (command.kind == LogCommand::Kind::kExecute) {
      request.operation = ExecuteRequest{.session = command.session,
                                         .sequence = command.sequence,
                                         .first_outstanding = command.first_outstanding,
                                         .command = Bytes::short_lived(command.command)};
    } else if (command.kind == LogCommand::Kind::kExecuteOnce) {
      request.operation = ExecuteOnceRequest{
          .key = command.key, .lifetime = {}, .command = Bytes::short_lived(command.command)};
    } else if (command.kind == LogCommand::Kind::kCloseSession) {
      request.operation = CloseSessionRequest{command.session};
    }
    texts.push_back(request_text(request, workload));
  }
  return texts;
}

}  // namespace

NodeConfig node_config_of(const Params& params) {
  const auto& raft = params.raft();
  const auto& workload = params.workload();
  NodeConfig config;
  config.raft.election_timeout_min = ms(raft.election_timeout_ms());
  config.raft.heartbeat_interval = ms(raft.heartbeat_ms());
  config.raft.append_entry_count_max = static_cast<uint64_t>(raft.append_entries());
  config.raft.append_bytes_max = static_cast<uint64_t>(raft.append_bytes());
  config.raft.inflight_append_count_max = static_cast<uint64_t>(raft.inflight_appends());
  config.raft.deferral = us(raft.deferral_us());
  config.raft.lease = ms(raft.lease_ms());
  config.raft.aligns_heartbeats = params.groups() > 1;
  config.raft.feature_level = static_cast<FeatureLevel>(raft.feature_level());
  config.session_timeout = ms(workload.session_timeout_ms());
  config.session_count_max = static_cast<uint64_t>(workload.sessions_max());
  config.key_count_max = static_cast<uint64_t>(workload.keys_max());
  config.origin_key_count_max = config.key_count_max / 4 + 1;
  config.snapshot_log_bytes = static_cast<uint64_t>(raft.snapshot_bytes());
  config.snapshot_interval = ms(raft.snapshot_interval_ms());
  config.snapshot_piece_bytes = static_cast<uint64_t>(raft.snapshot_piece_bytes());
  config.kept_log_bytes = static_cast<uint64_t>(raft.kept_log_bytes());
  config.entry_command_count_max = static_cast<uint64_t>(raft.entry_increments());
  config.waiting_count_max = static_cast<uint64_t>(raft.waiting_requests());
  config.request_timeout = ms(raft.request_timeout_ms());
  return config;
}

WalConfig wal_config_of(const Params& params, uint64_t known_batch) {
  return {.segment_bytes = static_cast<uint64_t>(params.disk().segment_bytes()),
          .batch_bytes_max = static_cast<uint64_t>(params.disk().batch_bytes()),
          .known_batch = known_batch,
          .confirms_syncs = params.disk().confirm_syncs()};
}

NodeStatus status_of(const Node& node) {
  const Raft& raft = node.raft();
  return {.role = raft.role(),
          .term = raft.term(),
          .voted_for = raft.hard_state().voted_for,
          .leader = raft.leader(),
          .base_index = raft.log().base_index(),
          .last_index = raft.log().last_index(),
          .last_term = raft.log().last_term(),
          .durable_index = raft.durable_index(),
          .commit_index = raft.commit_index(),
          .applied_index = node.state().applied_index(),
          .is_changing_members = raft.is_changing_members(),
          .is_repairing = raft.is_repairing(),
          .votes_lost = raft.votes_lost(),
          .priority = raft.priority(),
          .session_count = node.state().session_count()};
}

TallyHost::TallyHost(const HostEnv& env, uint32_t number, TallyOracles& oracles,
                     LocalReads* local_reads)
    : RaftHost(env, number),
      oracles_(oracles),
      local_reads_(local_reads),
      log_watch_(number, env.params.disk().confirm_syncs(), disk_, oracles),
      crash_copies_(static_cast<uint64_t>(env.params.disk().crash_copies())) {
  choose_directory_id();
}

// Chooses the id of a new data directory.
void TallyHost::choose_directory_id() {
  directory_id_ =
      draw(env_.seed, static_cast<uint64_t>(Stream::kIdentity), number(), disk_replacement_count_) |
      1;
}

void TallyHost::jump_clock(Duration by) {
  Host::jump_clock(by);
  oracles_.on_clock_jump(by);
}

void TallyHost::set_seed(uint64_t seed) {
  Host::set_seed(seed);
  if (has_node()) own_node_->set_seed(election_seed());
}

void TallyHost::set_identity(uint64_t directory_id, uint64_t known_batch) {
  directory_id_ = directory_id;
  known_batch_ = known_batch;
}

bool TallyHost::is_founder() const {
  return number() < env_.params.nodes() - env_.params.spares() && disk_replacement_count_ == 0;
}

FeatureLevel TallyHost::feature_level() const {
  const Params::Raft& raft = env_.params.raft();
  const bool is_old = number() < raft.old_nodes() && is_founder() && start_count() <= 1;
  return static_cast<FeatureLevel>(is_old ? std::min(raft.old_feature_level(), raft.feature_level())
                                          : raft.feature_level());
}

NodeConfig TallyHost::node_config() const {
  NodeConfig config = node_config_of(env_.params);
  config.identity.cluster_id = 1;
  config.identity.group_id = 1;
  config.identity.node_id = id();
  config.identity.directory_id = directory_id();
  config.raft.id = id();
  config.raft.directory_id = directory_id();
  const int64_t voter_count = env_.params.nodes() - env_.params.spares();
  for (int64_t node = 1; node <= voter_count && is_founder(); ++node) {
    config.raft.voters.push_back(NodeId(static_cast<uint64_t>(node)));
  }
  config.raft.seed = election_seed();
  config.raft.priority = priority();
  config.raft.feature_level = feature_level();
  config.incarnation =
      draw(env_.seed, static_cast<uint64_t>(Stream::kIncarnation), number(), start_count());
  return config;
}

void TallyHost::create_node() {
  before_log_is_read();
  io_error_count_at_start_ = disk_.io_error_count();
  wal_.emplace(disk_, wal_config_of(env_.params, known_batch_));
  NodeConfig config = node_config();
  config.raft_observer = this;
  config.apply_observer = this;
  node_ = &own_node_.emplace(config, *this, static_cast<tally::Network&>(*this), *wal_,
                             env_.workload.machine_for(id(), start_count()));
  own_node_->start();
  if (node_->running()) newest_batch_ = std::max(newest_batch_, wal_->durable_batch());
  check_start();
}

void TallyHost::check_start() {
  if (!node_->running()) {
    refusal_ = node_->message();
    oracles_.on_start_refused(*this);
    return;
  }
  if (node_->raft().votes_lost()) log_watch_.on_vote_lost(known_batch_);
  crash_copies_.on_notes(node_->last_notes());
  oracles_.on_start(*this);
  is_start_checked_ = true;
}

// A step that begins after the power has failed has never happened.
void TallyHost::before_raft_step(const Raft& raft, Time now, std::span<const Input> inputs) {
  if (is_start_checked_ && !is_crashing()) oracles_.before_raft_step(raft, now, inputs);
}

void TallyHost::after_raft_step(const Raft& raft, const Output& output) {
  if (!is_start_checked_ || is_crashing()) return;
  oracles_.record_replacements(raft, output.persist_number, output.persist);
  oracles_.after_raft_step(raft, output);
}

void TallyHost::on_applied(const AppliedEntry& applied) {
  if (is_start_checked_ && !is_crashing() && !oracles_.violation())
    env_.workload.on_applied(id(), applied, oracles_);
}

void TallyHost::destroy_node() {
  // A full disk is no cause, and nothing else in a simulated run lets a node give up.
  if (!node_->running() && refusal_.empty() && disk_.io_error_count() == io_error_count_at_start_) {
    oracles_.violate(
        Oracle::kService, "a node stops without a cause",
        fmt::format("n{} stops, although no disk call has failed with an I/O error: {}",
                    id().value(), node_->message()));
  }
  node_ = nullptr;
  promised_members_.reset();
  own_node_.reset();
  wal_.reset();
}

std::string TallyHost::damage(const Fault& fault) {
  std::string what;
  if (fault.kind() == NEW_DISK) {
    disk_.wipe();
    ++disk_replacement_count_;
    choose_directory_id();
    known_batch_ = newest_batch_ = 0;
    log_watch_.on_new_disk();
    disk_copy_.reset();
    what = "the data directory is lost; a new node begins with an empty one";
  } else if (fault.kind() == LOST_WRITE) {
    what = log_watch_.lose_newest_batch();
  } else if (fault.kind() == WIPE || fault.kind() == OLD_COPY) {
    what = Host::damage(fault);
  } else if (fault.damage() == Fault::MISSING) {
    what = log_watch_.lose_file(file_to_lose(disk_, fault));
  } else {
    what = damage_files(disk_, fault);
  }
  if (what.empty()) return what;
  if (fault.kind() == WIPE || fault.kind() == OLD_COPY) known_batch_ = newest_batch_;
  first_start_after_damage_ = start_count() + 1;
  return what;
}

const Member* TallyHost::find_in(const Members& members) const {
  const Member* member = members.find(id());
  if (member == nullptr) return nullptr;
  // When a node loses its disk, its replacement gets the same node id but a new directory id. So
  // compare directory ids to tell the two apart.
  const bool is_same = is_listed_node(member->directory_id, directory_id(),
                                      /*was_added=*/!is_founder());
  return is_same ? member : nullptr;
}

void TallyHost::clear_damage_if_recovered() {
  if (start_count() < first_start_after_damage_ || !has_undamaged_node()) return;
  if (!are_other_groups_intact()) return;
  const Member* member = find_in(node_->raft().members());
  if (disk_replacement_count_ > 0 && (member == nullptr || !member->votes)) return;
  if (node_->raft().durable_index() >= log_watch_.lost_index()) first_start_after_damage_ = 0;
}

bool TallyHost::request_transfer(NodeId to) {
  own_node_->request_transfer(to);
  return request_wake();
}

bool TallyHost::report_gone(NodeId other) {
  own_node_->report_gone(other);
  return request_wake();
}

bool TallyHost::request_snapshot() {
  own_node_->request_snapshot();
  return request_wake();
}

// Another administrator, who has missed the last change, asks first. The node must refuse that.
bool TallyHost::request_members(std::vector<Member> members, std::string& refusal) {
  const std::vector<Member> current = node_->raft().members().list();
  if (members == current) return false;
  if (outdated_members_ != current &&
      own_node_->change_members(outdated_members_, members).empty()) {
    oracles_.violate(Oracle::kMembers, "a change is based on outdated members",
                     fmt::format("n{} accepts a change from an administrator who has missed the "
                                 "one before",
                                 id().value()));
  }
  refusal = own_node_->change_members(current, members);
  if (!refusal.empty()) return false;
  if (promised_members_ && *promised_members_ != members) {
    oracles_.violate(Oracle::kMembers, "two changes are accepted at once",
                     fmt::format("n{} accepts two different changes of the members for one step, "
                                 "and can begin only one",
                                 id().value()));
  }
  promised_members_ = std::move(members);
  outdated_members_ = current;
  return request_wake();
}

// Returns the node's current priority for becoming the leader. The priorities change at random
// during a run, to test that a leader hands over to a voter with a higher priority.
uint64_t TallyHost::priority() const {
  const int64_t period_ms = env_.params.raft().priority_ms();
  if (period_ms == 0) return RaftConfig().priority;
  // Freeze the nodes' election priorities once fault injection ends. Otherwise, the leader would
  // keep changing while we check that the cluster makes progress.
  const Duration end = ms(env_.params.duration_ms());
  const Duration elapsed = std::min(env_.queue.now().time_since_epoch(), end);
  const uint64_t bits = draw(env_.seed, static_cast<uint64_t>(Stream::kPriority), number(),
                             static_cast<uint64_t>(elapsed / ms(period_ms)));
  return scale(bits, 4);
}

// From time to time, returns limits of which each is its configured value or twice that value. This
// imitates an operator who changes the limits of a running node. Nodes with different limits must
// still reach the same state.
std::optional<NodeLimits> TallyHost::take_new_limits() {
  const Duration period = ms(env_.params.raft().limits_ms());
  if (period == Duration(0) || env_.queue.now() < next_limits_change_at_) return std::nullopt;
  next_limits_change_at_ = env_.queue.now() + period;
  uint64_t bits = draw(env_.seed, static_cast<uint64_t>(Stream::kLimits), number(),
                       env_.queue.now().time_since_epoch() / period);
  NodeLimits limits = node_config_of(env_.params);
  for (uint64_t* limit :
       {&limits.waiting_count_max, &limits.session_count_max, &limits.key_count_max,
        &limits.origin_key_count_max, &limits.snapshot_log_bytes, &limits.kept_log_bytes}) {
    *limit <<= bits & 1;
    bits >>= 1;
  }
  return limits;
}

void TallyHost::receive(Packet&& packet) {
  oracles_.answers().on_receive(*this, packet);
  own_node_->receive(std::move(packet));
}

void TallyHost::run_node() {
  if (const std::optional<NodeLimits> limits = take_new_limits()) own_node_->set_limits(*limits);
  own_node_->set_priority(priority());
  own_node_->wake();
  promised_members_.reset();
  crash_copies_.on_notes(node_->last_notes());
}

void TallyHost::send(Envelope&& envelope) {
  if (is_crashing()) return;
  const bool is_local = local_reads_ != nullptr && local_reads_->take_answer(number(), envelope);
  if (!is_local) check_sent(envelope);
  oracles_.answers().on_send(*this, *node_, envelope);
  if (!is_local) env_.network.send({std::move(envelope)});
}

void TallyHost::check_sent(const Envelope& envelope) {
  log_watch_.on_send(envelope.message);
  oracles_.on_send(*this, envelope);
}

void TallyHost::disk_synced(std::string_view file, uint64_t /*offset*/, std::string_view bytes) {
  const uint64_t batch = segment_number(file) ? log_watch_.on_synced(bytes) : 0;
  if (batch == 0) return;
  known_batch_ = std::max<uint64_t>(known_batch_, 1);
  // Damage can erase all numbers, so that a new log begins with low ones. Peers keep the high ones.
  newest_batch_ = batch < newest_batch_ ? newest_batch_ + 1 : batch;
}

void TallyHost::after_disk_change(std::string_view file) {
  if (file.empty()) log_watch_.on_directory_changed();
  if (!own_node_) return;  // a server gets no crash copies
  // Nothing can be expected of a disk with damage that its node has not seen yet.
  if (!has_node() || start_count() < first_start_after_damage_) return;
  if (!crash_copies_.take_step(file)) return;
  const WalConfig config = wal_config_of(env_.params, known_batch_);
  oracles_.check_crash_copy(*this,
                            CrashCopies::recover_copy(disk_, config, node_config().identity));
}

NodeStatus TallyHost::status() const { return status_of(*node_); }

std::string TallyHost::followers_text() const {
  std::string text;
  for (const Raft::Follower& follower : node_->raft().followers()) {
    add_to_list(text, ", ",
                fmt::format("n{} matches up to {} ({})", follower.id.value(),
                            follower.match_index.value(), follower.state));
  }
  return text;
}

std::string TallyHost::sessions_text() const {
  return fmt::to_string(fmt::join(node_->state().session_numbers(), ", "));
}

std::string TallyHost::entry_text(LogIndex index) const {
  const Entry& entry = node_->raft().log().at(index);
  if (entry.type == EntryType::kNoop) return "first entry of a new leader";
  std::string text;
  if (entry.type == EntryType::kMembers) {
    const std::optional<Members> members = Members::decode(entry.data.view());
    if (!members) return "?";
    return (members->is_changing() ? "members are " : "new members: ") + members_text(*members);
  }
  for (const std::string& command : command_texts(entry, env_.workload)) {
    add_to_list(text, "; ", command);
  }
  return text;
}

// Adds an effect for each of the entries that the node has just proposed, such as "proposes
// entry 7", followed by the entry's commands.
void TallyHost::add_proposals(const std::string& causes, Effects& effects) const {
  const Log& log = node_->raft().log();
  for (const Output::Accepted& accepted : node_->last_output().accepted) {
    if (accepted.index <= log.base_index() || accepted.index > log.last_index()) continue;
    add_effect(effects, fmt::format("proposes entry {}", accepted.index.value()));
    std::string unmentioned;
    for (const std::string& what : command_texts(log.at(accepted.index), env_.workload)) {
      // To keep the trace short, list only the commands that have not been mentioned yet.
      if (causes.find(what) == std::string::npos) add_to_list(unmentioned, ", ", what);
    }
    if (!unmentioned.empty()) effects.back().text += ": " + unmentioned;
  }
}

Effects TallyHost::step_effects(const std::string& causes) const {
  Effects effects;
  for (const Note& note : node_->last_notes()) {
    add_effect(effects, note_text(note));
    // When the node grants a vote, show where its own log ends. A reader of the trace can then
    // check that the candidate's log is at least as new.
    if (note.kind == NoteKind::vote_granted || note.kind == NoteKind::pre_vote_granted) {
      const Log& log = node_->raft().log();
      effects.back().text += fmt::format(" (this node's log ends at {}, term {})",
                                         log.last_index().value(), log.last_term().value());
    }
    if (note.kind == NoteKind::members_changed || note.kind == NoteKind::members_change_begun) {
      const Log& log = node_->raft().log();
      const LogIndex index(note.a);
      if (index > log.base_index() && index <= log.last_index())
        effects.back().text = fmt::format("entry {}: {}", note.a, entry_text(index));
    }
  }
  add_effect(effects, printable(node_->last_obstacle()));
  add_proposals(causes, effects);
  return effects;
}

}  // namespace tally::sim
