#include "core/node/node.h"

#include <algorithm>
#include <utility>

#include "core/check.h"

namespace tally {
namespace {

// A follower may wait a little before it applies committed entries. But it should not wait when it
// is far behind. So once more than this many entries pile up, it applies them immediately.
constexpr uint64_t kPostponedEntriesMax = 64;
// A node refuses to start if its stored term is above this limit, because future elections could
// overflow the term.
constexpr Term kTermMax{uint64_t{1} << 63};

}  // namespace

Node::Node(const NodeConfig& config, Clock& clock, Network& network, Storage& storage,
           std::unique_ptr<StateMachine> machine)
    : clock_(clock),
      parts_{.config = config,
             .network = network,
             .storage = storage,
             .state = ReplicatedState(std::move(machine)),
             .applying = {clock, config.work_per_wake},
             .reading = {clock, config.work_per_wake}},
      requests_(parts_),
      log_writer_(parts_),
      snapshots_(parts_),
      ticks_(parts_) {
  const std::string error = config_error(config);
  CHECK(error.empty(), "{}", error);
}

Node::~Node() { report_leader(kNoNode); }

Recovered::Outcome Node::start() {
  CHECK(!parts_.raft.has_value());
  Recovered recovered = parts_.storage.recover(parts_.config.identity, this);
  parts_.message = recovered.message;
  if (recovered.outcome == Recovered::Outcome::kRefused) return recovered.outcome;
  if (recovered.hard_state.term > kTermMax) {
    parts_.message = fmt::format(
        "the term {} is so high that it leaves no room for elections. Real elections cannot reach "
        "such a term, so somebody has sent forged messages. If all other nodes are running without "
        "this error, move the files wal-* and snapshot-* of this node to another directory, but "
        "leave the file NODE where it is, and restart the node: the other nodes will then repair "
        "it. If several nodes report this error, do not change anything on their disks, because "
        "they could not be repaired afterwards. 'tallyctl log dump' still shows what they have "
        "stored",
        recovered.hard_state.term.value());
    return Recovered::Outcome::kRefused;
  }
  const bool damaged = recovered.outcome == Recovered::Outcome::kDamaged;
  const std::string error = snapshots_.load(recovered);
  if (!error.empty()) {
    parts_.message = fmt::format("the snapshot up to entry {} cannot be loaded: {}",
                                 recovered.snapshot->last.index.value(), error);
    return Recovered::Outcome::kRefused;
  }
  for (const Entry& entry : recovered.entries) {
    const std::string apply_error =
        entry.index > parts_.state.applied_index() ? parts_.state.entry_error(entry) : "";
    if (apply_error.empty()) continue;
    parts_.message = fmt::format(
        "this release cannot apply entry {} of the log: {}. The entry was written by an older or "
        "newer release that accepts other commands. Start that release again",
        entry.index.value(), apply_error);
    return Recovered::Outcome::kRefused;
  }
  const Time now = clock_.now();
  snapshots_.schedule_next(now);
  Raft& raft = parts_.raft.emplace(
      parts_.config.raft, recovered.hard_state, Log(recovered.base, std::move(recovered.entries)),
      recovered.snapshot, now, damaged ? parts_.config.incarnation | 1 : 0, parts_.state.members());
  if (recovered.may_be_whole) raft.postpone_repair();
  if (damaged && raft.members().all().size() == 1) {
    parts_.message +=
        ". But this group has no other nodes that vote. If it has a learner, run 'tallyctl "
        "unsafe-recover' there. Otherwise, either restore a backup of the whole data directory, "
        "which loses all changes since that backup, or keep the undamaged beginning of the log "
        "with that command";
  }
  wake();
  parts_.note(NoteKind::recovered, kNoNode, raft.term().value(), raft.log().last_index().value());
  if (damaged) parts_.note(NoteKind::repair_begun);
  if (recovered.torn_bytes > 0) {
    parts_.note(NoteKind::recovered_torn_tail, kNoNode, recovered.torn_bytes);
  }
  return recovered.outcome;
}

void Node::set_limits(const NodeLimits& limits) {
  static_cast<NodeLimits&>(parts_.config) = limits;
  snapshots_.schedule_next(clock_.now());
}

std::string Node::change_members(const std::vector<Member>& from, std::vector<Member> to) {
  if (!raft().is_leader()) return "this node is not the leader";
  const auto are_current = [&](const std::vector<Member>& members) {
    return !raft().members().is_changing() && Members(members) == raft().members();
  };
  if (are_current(to)) return {};
  if (!are_current(from)) {
    return "the members have changed in the meantime: check the current members and try again";
  }
  if (members_requested_ && *members_requested_ != to) {
    return "another change of the members is just beginning: check the members and try again";
  }
  std::string error = raft().members_change_error(to);
  if (error.empty()) members_requested_ = std::move(to);
  return error;
}

void Node::receive(Envelope&& envelope) {
  if (running()) inbox_.push_back(std::move(envelope));
}

void Node::on_storage_done(bool durable, const std::string& error) {
  log_writer_.on_storage_done(durable, error);
  if (running()) return;
  clock_.set_deadline(kNever);
  report_leader(kNoNode);
}

void Node::on_snapshot_written(bool ok, const std::string& error) {
  if (running()) snapshots_.on_written(ok, error);
}

void Node::on_snapshot_read(const SnapshotId& id, uint64_t piece, std::string data) {
  if (running()) snapshots_.on_read(id, piece, data);
}

void Node::wake() {
  if (!running()) return;
  const Time now = clock_.now();
  parts_.now = now;
  parts_.applying.renew();
  parts_.reading.renew();
  const bool had_backlog = parts_.has_backlog;

  // Build a fresh list of inputs for Raft: peers that have gone, finished disk writes, and new
  // messages.
  parts_.notes.clear();
  parts_.obstacle.clear();
  parts_.inputs.clear();
  for (const NodeId node : gone_peers_) parts_.inputs.emplace_back(PeerGone{node});
  gone_peers_.clear();
  const bool synced = log_writer_.report_synced();
  snapshots_.make_room(now);
  requests_.admit_queued();
  if (!inbox_.empty()) process_inbox();
  requests_.propose_commands();
  requests_.ask_for_read_index();
  ticks_.propose_if_due();
  snapshots_.advance(now);
  if (transfer_requested_) parts_.inputs.emplace_back(Transfer{*transfer_requested_});
  transfer_requested_.reset();
  if (members_requested_) {
    parts_.inputs.emplace_back(ChangeMembers{*std::move(members_requested_)});
  }
  members_requested_.reset();

  RaftObserver* const observer = parts_.config.raft_observer;
  if (observer != nullptr) observer->before_raft_step(*parts_.raft, now, parts_.inputs);
  parts_.raft->step(now, parts_.inputs, output_);
  if (observer != nullptr) observer->after_raft_step(*parts_.raft, output_);

  // Do everything that Raft has decided.
  for (const Note& note : output_.notes) parts_.notes.push_back(note);
  for (Envelope& envelope : output_.send_now) parts_.network.send(std::move(envelope));
  if (output_.must_restore_snapshot) {
    snapshots_.restore();
    applied_at_ = now;
  }
  log_writer_.persist(output_);
  ticks_.handle_raft_output(output_);
  const bool has_requests = requests_.has_waiting();
  requests_.handle_raft_output(output_);
  if (!should_postpone_apply(now, synced)) apply_committed();
  if (has_requests) requests_.serve_reads();
  if (!output_.snapshot_sends.empty() || !output_.snapshot_pieces.empty()) {
    snapshots_.handle_pieces(output_);
  }
  requests_.fail_stuck_requests();
  comparison_.after_step(applied_at_);
  update_deadline(now);
  // After the end of a backlog, the next wake-up finds room for the queued writes.
  if (had_backlog || parts_.has_backlog) clock_.set_deadline(now);
  report_leader(parts_.raft->leader());
}

void Node::process_inbox() {
  const bool quorum_disk_full = parts_.raft->is_quorum_disk_full();
  for (Envelope& envelope : inbox_) {
    if (std::holds_alternative<ClientRequest>(envelope.message)) {
      requests_.admit(std::move(envelope), quorum_disk_full);
    } else if (auto* response = std::get_if<ClientResponse>(&envelope.message)) {
      requests_.on_leader_answer(envelope.from, *response);
    } else if (!is_client(envelope.from) && can_apply_entries(envelope)) {
      // Construct the input directly in the vector. This saves moving the Message a second time,
      // which is slow.
      auto& received = std::get<Received>(parts_.inputs.emplace_back(std::in_place_type<Received>));
      received.from = node_of(envelope.from);
      received.message = std::move(envelope.message);
    }
  }
  inbox_.clear();
}

// Returns false if the message contains a log entry that this node cannot apply, such as one from a
// newer release or an attacker.
bool Node::can_apply_entries(const Envelope& envelope) {
  const auto* append = std::get_if<AppendRequest>(&envelope.message);
  if (append == nullptr) return true;
  for (const Entry& entry : append->entries) {
    const std::string error = parts_.state.entry_error(entry);
    if (error.empty()) continue;
    parts_.obstacle =
        fmt::format("the leader's entry {} cannot be applied: {}", entry.index.value(), error);
    // This node cannot apply the entry, so reject the whole message. If the entry were committed,
    // every node would get stuck trying to apply it.
    parts_.note(NoteKind::impossible_entry, node_of(envelope.from), entry.index.value());
    return false;
  }
  return true;
}

// Returns true if this node should postpone applying committed entries.
//
// A follower should first acknowledge new entries, because the leader is waiting for this. So it
// applies committed entries only when the current write is durable and was acknowledged. The next
// write may have begun by then, so the disk and the state machine can work at the same time.
//
// Entries are not postponed if somebody needs the follower's newest state, for example a client
// that waits for an answer. They are never postponed for more than one heartbeat interval, because
// a disk can hang.
//
// `synced` says whether a write has become durable since the last wake-up.
bool Node::should_postpone_apply(Time now, bool synced) {
  const uint64_t behind = parts_.raft->commit_index() - parts_.state.applied_index();
  const bool waited_for =
      parts_.raft->is_leader() || requests_.waits_for_apply() || parts_.has_backlog;
  if (waited_for || behind == 0 || behind > kPostponedEntriesMax ||
      log_writer_.is_writing() == synced || parts_.storage.is_full()) {
    apply_postponed_since_ = kNever;
    return false;
  }
  apply_postponed_since_ = std::min(apply_postponed_since_, now);
  return now - apply_postponed_since_ < parts_.config.raft.heartbeat_interval;
}

void Node::apply_committed() {
  // Reads and snapshots need the state between two entries. So a wake-up that continues an entry
  // begins no other.
  const LogIndex last = parts_.state.is_within_entry() ? parts_.state.applied_index() + 1
                                                       : parts_.raft->commit_index();
  const size_t commands_per_call = parts_.config.splits_entries ? 1 : SIZE_MAX;
  while (parts_.state.applied_index() < last && !parts_.applying.is_spent()) {
    const Entry& entry = parts_.raft->log().at(parts_.state.applied_index() + 1);
    if (!parts_.state.is_within_entry()) time_before_entry_ = parts_.state.log_time();
    const std::span<const Answer> answers = parts_.applying.spend(
        entry.index, [&] { return parts_.state.apply(entry, commands_per_call); });
    if (parts_.state.is_within_entry()) continue;
    if (ApplyObserver* observer = parts_.config.apply_observer)
      observer->on_applied({entry, answers, parts_.state, snapshots_.reads_state()});
    comparison_.on_applied(time_before_entry_);
    applied_count_ += answers.size();
    applied_at_ = parts_.now;
    parts_.waits_for_expiry = false;
    snapshots_.on_applied(entry.data.size());
    requests_.on_applied(entry.index, answers);
  }
  parts_.has_backlog = parts_.state.applied_index() < parts_.raft->commit_index();
}

const TimedCall& Node::last_longest_call() const {
  const TimedCall& applying = parts_.applying.longest_call();
  const TimedCall& reading = parts_.reading.longest_call();
  return applying.time < reading.time ? reading : applying;
}

LogTime Node::estimated_log_time() const {
  const Time now = clock_.now();
  const Duration elapsed = now - std::min(applied_at_, now);
  return saturating_add(parts_.state.log_time(), static_cast<uint64_t>(elapsed.count()));
}

void Node::update_deadline(Time now) {
  const bool applies_next =
      parts_.state.applied_index() < parts_.raft->commit_index() && !log_writer_.is_writing();
  const Time deadline = std::min({output_.deadline, requests_.deadline(), snapshots_.deadline(now),
                                  ticks_.deadline(), applies_next ? now : kNever});
  clock_.set_deadline(deadline);
}

// Tells the listener who leads, unless it already knows.
void Node::report_leader(NodeId leader) {
  if (leader == reported_leader_ && (leader == kNoNode || parts_.raft->term() == reported_term_)) {
    return;
  }
  reported_leader_ = leader;
  reported_term_ = parts_.raft->term();
  if (leader_listener_ == nullptr) return;
  leader_listener_->on_leader({leader, reported_term_, leader == parts_.raft->id()});
}

}  // namespace tally
