#include "tests/core/raft_harness.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <stdexcept>
#include <utility>

#include "core/check.h"
#include "tests/core/raft_harness_codec.h"

namespace tally {
namespace {

using namespace std::chrono_literals;

constexpr size_t kHistoryMax = 4000;

std::string name(NodeNumber node) { return fmt::format("n{}", node); }

// The harness throws this exception when a CHECK fails, so that only the current test fails and the
// program goes on.
struct CheckFailure : std::runtime_error {
  using std::runtime_error::runtime_error;
};
// Turns a failed CHECK into an exception. Do this only in tests, and never use the Raft object
// afterwards: its state is unknown.
void throw_check_failure(const std::string& message) { throw CheckFailure(message); }

// While an object of this class exists, a failed CHECK throws a CheckFailure.
class CheckGuard {
 public:
  CheckGuard() : before_(set_check_handler(throw_check_failure)) {}
  ~CheckGuard() { set_check_handler(before_); }
  CheckGuard(const CheckGuard&) = delete;
  CheckGuard& operator=(const CheckGuard&) = delete;

 private:
  CheckHandler before_;
};

std::string join(const std::vector<std::string>& words, std::string_view separator) {
  return fmt::format("{}", fmt::join(words, separator));
}

}  // namespace

RaftCluster::RaftCluster(const Options& options) {
  base_config_.seed = options.seed;
  base_config_.append_entry_count_max = options.append_entry_count_max;
  base_config_.append_bytes_max = options.append_bytes_max;
  base_config_.inflight_append_count_max = options.inflight_append_count_max;
  base_config_.deferral = options.deferral;
  base_config_.lease = options.lease;
  const uint64_t voter_count = options.voter_count == 0 ? options.node_count : options.voter_count;
  for (NodeNumber i = 1; i <= voter_count; ++i) base_config_.voters.push_back(NodeId(i));
  for (NodeNumber i = 1; i <= options.node_count; ++i) {
    Node node;
    node.id = NodeId(i);
    // Start each node's clock at a very different time, sometimes below zero. The clocks are
    // monotonic, and such clocks may start at any value.
    const auto number = static_cast<int64_t>(i);
    node.clock = Time(i % 2 == 0 ? 1000h * number : -1h * number);
    node.sync_at_once = options.sync_at_once;
    nodes_.push_back(std::move(node));
  }
  for (NodeNumber i = 1; i <= options.node_count; ++i) start(i);
  take_narration();
}

RaftCluster::Node& RaftCluster::find(NodeNumber node) {
  CHECK(node >= 1 && node <= nodes_.size(), "there is no n{}", node);
  return nodes_[node - 1];
}

const RaftCluster::Node& RaftCluster::find(NodeNumber node) const {
  CHECK(node >= 1 && node <= nodes_.size(), "there is no n{}", node);
  return nodes_[node - 1];
}

// ---- Nodes and disks

void RaftCluster::boot(NodeNumber number, HardState hard_state,
                       const std::vector<uint64_t>& terms) {
  DiskContents disk{hard_state, {}};
  for (uint64_t term : terms) {
    Entry entry;
    entry.index = LogIndex(disk.entries.size() + 1);
    entry.term = Term(term);
    entry.log_time = LogTime(entry.index.value());
    entry.type = EntryType::kCommand;
    entry.data = Bytes(fmt::format("t{}", term));
    disk.entries.push_back(std::move(entry));
  }
  boot(number, std::move(disk));
}

void RaftCluster::boot(NodeNumber number, DiskContents disk) {
  crash(number);
  find(number).disk = std::move(disk);
  start(number);
}

void RaftCluster::crash(NodeNumber number, size_t writes_kept) {
  Node& node = find(number);
  node.raft = nullptr;
  finish_writes(node, writes_kept);
  node.writes.clear();
  node.held.clear();
  node.deadline = kNever;
}

void RaftCluster::start(NodeNumber number) {
  Node& node = find(number);
  if (node.raft != nullptr) return;
  RaftConfig config = base_config_;
  config.id = node.id;
  if (number > config.voters.size()) config.voters.clear();
  node.raft = std::make_unique<Raft>(config, node.disk.hard_state,
                                     Log(EntryMark{}, node.disk.entries), std::nullopt, node.clock);
  invariants_.on_start(*node.raft, node.disk);
  step(number, {});
}

void RaftCluster::restart(NodeNumber number, Keep keep) {
  crash(number, keep == Keep::kAll ? SIZE_MAX : 0);
  start(number);
}

void RaftCluster::lose_entries(NodeNumber number, size_t count) {
  Node& node = find(number);
  CHECK(node.raft == nullptr, "n{} is up", number);
  node.disk.entries.resize(node.disk.entries.size() - count);
}

void RaftCluster::sync_at_once(NodeNumber number) {
  find(number).sync_at_once = true;
  sync(number);
}

void RaftCluster::sync(NodeNumber number, size_t count) {
  Node& node = find(number);
  if (node.raft == nullptr || node.writes.empty() || count == 0) return;
  const uint64_t synced = finish_writes(node, count);
  narrate(fmt::format("{} has synced #{}", name(number), synced));
  step(number, {Synced{synced}});
}

// Completes the node's oldest `count` disk writes, and sends the messages that waited for them.
//
// Returns the serial number of the last completed write. The caller must tell the node that this
// write is now durable.
uint64_t RaftCluster::finish_writes(Node& node, size_t count) {
  uint64_t synced = 0;
  for (; count > 0 && !node.writes.empty(); --count) {
    apply_to_disk(node, node.writes.front());
    synced = node.writes.front().number;
    node.writes.pop_front();
  }
  if (node.raft == nullptr) return synced;
  std::vector<Envelope> released;
  while (!node.held.empty() && node.held.front().persist_number <= synced) {
    released.push_back(std::move(node.held.front().envelope));
    node.held.pop_front();
  }
  narrate_sends(node, released, "now sends");
  for (const Envelope& envelope : released) transmit(node, envelope);
  return synced;
}

void RaftCluster::apply_to_disk(Node& node, const Write& write) {
  if (write.hard_state_changed) node.disk.hard_state = write.hard_state;
  if (write.first_index == LogIndex(0)) return;
  std::vector<Entry>& entries = node.disk.entries;
  if (write.first_index.value() > entries.size() + 1) {
    invariants_.fail(name(node.id) + " writes entries behind a hole");
    return;
  }
  entries.resize(write.first_index.value() - 1);
  entries.insert(entries.end(), write.entries.begin(), write.entries.end());
}

// ---- Time

void RaftCluster::advance(NodeNumber number, Duration duration) {
  Node& node = find(number);
  const Time end = node.clock + duration;
  while (node.raft != nullptr && node.deadline <= end && invariants_.violation().empty()) {
    node.clock = std::max(node.clock, node.deadline);
    step(number, {});
  }
  node.clock = end;
}

void RaftCluster::advance_all(Duration duration) {
  while (duration > Duration(0)) {
    Duration nearest = duration;
    for (const Node& node : nodes_) {
      if (node.raft != nullptr) nearest = std::min(nearest, node.deadline - node.clock);
    }
    nearest = std::max(nearest, Duration(1));
    for (const Node& node : nodes_) advance(node.id.value(), nearest);
    duration -= nearest;
  }
}

void RaftCluster::timeout(NodeNumber number) {
  Node& node = find(number);
  // A test of the leader is not the timeout that the caller means.
  for (bool is_early = true; is_early && node.raft != nullptr;) {
    output_.must_test_leader = false;
    advance(number, node.deadline - node.clock);
    is_early = output_.must_test_leader;
  }
}

void RaftCluster::expire_leader_contact(NodeNumber number) {
  Node& node = find(number);
  if (node.raft == nullptr || node.raft->is_leader()) return;
  const Time before_timeout = node.deadline - Duration(1);
  node.clock = std::max(node.clock,
                        std::min(node.clock + base_config_.election_timeout_min, before_timeout));
}

void RaftCluster::run(Duration duration) {
  deliver_all();
  while (duration > Duration(0) && invariants_.violation().empty()) {
    Duration nearest = duration;
    for (const Node& node : nodes_) {
      if (node.raft != nullptr) nearest = std::min(nearest, node.deadline - node.clock);
    }
    nearest = std::max(nearest, Duration(1));
    advance_all(nearest);
    deliver_all();
    duration -= nearest;
  }
}

// ---- Messages between the nodes

void RaftCluster::deliver_all() {
  // No test needs more than 20,000 messages. If there are more, two nodes are answering each other
  // endlessly.
  for (size_t count = 0; !pending_messages_.empty(); ++count) {
    if (count > 20000) return invariants_.fail("messages without end");
    const Envelope envelope = std::move(pending_messages_.front().envelope);
    pending_messages_.pop_front();
    deliver_envelope(envelope);
  }
}

void RaftCluster::deliver(NodeNumber from, NodeNumber to) {
  const std::vector<Envelope> chosen = in_flight(from, to);
  drop(from, to);
  for (const Envelope& envelope : chosen) deliver_envelope(envelope);
}

void RaftCluster::drop(NodeNumber from, NodeNumber to) {
  std::erase_if(pending_messages_, [&](const InFlightMessage& pending) {
    return (from == 0 || pending.envelope.from.value() == from) &&
           (to == 0 || pending.envelope.to.value() == to);
  });
}

std::vector<Envelope> RaftCluster::in_flight(NodeNumber from, NodeNumber to) const {
  std::vector<Envelope> chosen;
  for (const InFlightMessage& pending : pending_messages_) {
    const bool matches = (from == 0 || pending.envelope.from.value() == from) &&
                         (to == 0 || pending.envelope.to.value() == to);
    if (matches) chosen.push_back(pending.envelope);
  }
  return chosen;
}

void RaftCluster::set_cut(NodeNumber from, NodeNumber to, bool cut) {
  if (cut) cuts_.push_back({from, to});
  drop(from, to);
}

void RaftCluster::isolate(NodeNumber node) {
  cut(node, 0);
  cut(0, node);
}

bool RaftCluster::is_cut(NodeId from, NodeId to) const {
  return std::any_of(cuts_.begin(), cuts_.end(), [&](const Link& link) {
    return (link.from == 0 || link.from == from.value()) && (link.to == 0 || link.to == to.value());
  });
}

void RaftCluster::deliver_envelope(Envelope envelope) {
  Node& node = find(envelope.to.value());
  narrate(fmt::format("{} -> {}: {}", name(node_of(envelope.from)), name(node.id),
                      describe(envelope.message)));
  if (node.raft == nullptr) return narrate("  " + name(node.id) + " is down");
  step(node.id.value(), {Received{node_of(envelope.from), std::move(envelope.message)}});
}

void RaftCluster::transmit(Node& node, const Envelope& envelope) {
  invariants_.on_send(envelope, node.disk);
  const std::string damage = codec_round_trip_error(envelope);
  if (!damage.empty()) invariants_.fail(damage);
  history_.push_back(envelope);
  if (history_.size() > kHistoryMax) history_.pop_front();
  if (is_cut(node_of(envelope.from), node_of(envelope.to))) return;
  pending_messages_.push_back({++message_count_, envelope});
}

// ---- Requests of clients

bool RaftCluster::propose(NodeNumber node, const std::string& data) {
  step(node, {Propose{++context_count_, Bytes(data)}});
  return output_.refused.empty();
}

std::string RaftCluster::change_members(NodeNumber node, const std::vector<Member>& members) {
  std::string error = raft(node).members_change_error(members);
  step(node, {ChangeMembers{members}});
  return error;
}

uint64_t RaftCluster::read(NodeNumber node) {
  const uint64_t context = ++context_count_;
  narrate(fmt::format("{} is asked to read (r{})", name(node), context));
  step(node, {ReadRequest{context}});
  return context;
}

std::optional<LogIndex> RaftCluster::read_ready(uint64_t context) const {
  for (const Output::ReadReady& ready : reads_ready_) {
    if (ready.context == context) return ready.index;
  }
  return std::nullopt;
}

bool RaftCluster::read_refused(uint64_t context) const {
  return std::find(reads_refused_.begin(), reads_refused_.end(), context) != reads_refused_.end();
}

// ---- One step of a node, and its results

void RaftCluster::step(NodeNumber number, std::vector<Input> inputs) {
  Node& node = find(number);
  CHECK(node.raft != nullptr, "n{} is down", number);
  step_once(node, std::move(inputs));
  if (node.raft != nullptr && output_.must_test_leader) {
    // The harness has no requests. A leader that can be reached answers the test at once.
    const NodeId leader = node.raft->leader();
    if (is_up(leader.value()) && !is_cut(node.id, leader) && !is_cut(leader, node.id)) {
      const Output before = output_;
      step_once(node, {LeaderAnswered{}});
      output_ = before;
    }
  }
  while (node.sync_at_once && !node.writes.empty() && node.raft != nullptr) {
    const Output before = output_;
    const uint64_t synced = finish_writes(node, SIZE_MAX);
    step_once(node, {Synced{synced}});
    // step_once() has just overwritten output_. Restore the list of refused proposals, because the
    // caller still needs it.
    output_.refused = before.refused;
  }
}

void RaftCluster::step_once(Node& node, std::vector<Input> inputs) {
  for (const Input& input : inputs) {
    if (const auto* received = std::get_if<Received>(&input)) {
      invariants_.on_receive(node.id, *received);
    } else if (const auto* read = std::get_if<ReadRequest>(&input)) {
      invariants_.on_read_request(read->context);
    }
  }
  const CheckGuard guard;
  try {
    node.raft->step(node.clock, inputs, output_);
    take_output(node);
  } catch (const CheckFailure& failure) {
    invariants_.fail(fmt::format("{}: {}", name(node.id), failure.what()));
    crash(node.id.value());
  }
}

void RaftCluster::take_output(Node& node) {
  node.deadline = output_.deadline;
  for (const Note& note : output_.notes) {
    node.notes.push_back(note);
    narrate(fmt::format("  {}: {}", name(node.id), note_text(note)));
  }
  for (const Output::Accepted& accepted : output_.accepted) {
    narrate(fmt::format("  {} takes it as entry {}", name(node.id), accepted.index.value()));
  }
  if (!output_.refused.empty()) narrate("  " + name(node.id) + " refuses: does not lead");
  for (const Output::ReadReady& ready : output_.reads_ready) {
    reads_ready_.push_back(ready);
    narrate(fmt::format("  {} reads r{} once it has applied {}", name(node.id), ready.context,
                        ready.index.value()));
  }
  for (uint64_t context : output_.reads_refused) {
    reads_refused_.push_back(context);
    narrate(fmt::format("  {} fails r{}", name(node.id), context));
  }
  if (output_.lost_leadership) narrate("  " + name(node.id) + " tells its clients: not leading");
  take_persist(node);
  invariants_.on_step(*node.raft, output_, node.clock, all_disks());
  narrate_sends(node, output_.send_now, "sends");
  for (const Envelope& envelope : output_.send_now) transmit(node, envelope);
  narrate_sends(node, output_.send_when_durable, "will, once durable, send");
  for (const Envelope& envelope : output_.send_when_durable) {
    node.held.push_back({output_.persist_number, envelope});
  }
}

void RaftCluster::take_persist(Node& node) {
  const Output::Persist& persist = output_.persist;
  if (persist.empty()) return;
  const Log& log = node.raft->log();
  Write write{
      output_.persist_number, persist.hard_state, node.raft->hard_state(), persist.first_index, {}};
  std::vector<std::string> words;
  if (persist.hard_state) words.push_back(describe(write.hard_state));
  if (persist.first_index != LogIndex(0)) {
    for (LogIndex i = persist.first_index; i <= log.last_index(); ++i) {
      write.entries.push_back(log.at(i));
    }
    words.push_back(
        fmt::format("entries {}..{}", persist.first_index.value(), log.last_index().value()));
  }
  if (node.sync_at_once) {
    narrate(fmt::format("  {} writes and syncs {}", name(node.id), join(words, "; ")));
  } else {
    narrate(
        fmt::format("  {} starts write #{}: {}", name(node.id), write.number, join(words, "; ")));
  }
  node.writes.push_back(std::move(write));
}

// Adds one line for each sent message to the text that take_narration() returns. A message that
// goes to several nodes gets only one line.
void RaftCluster::narrate_sends(const Node& node, const std::vector<Envelope>& envelopes,
                                const std::string& verb) {
  for (size_t i = 0; i < envelopes.size();) {
    const std::string what = describe(envelopes[i].message);
    std::vector<std::string> receivers;
    for (; i < envelopes.size() && describe(envelopes[i].message) == what; ++i) {
      const NodeId to = node_of(envelopes[i].to);
      receivers.push_back(name(to) + (is_cut(node.id, to) ? " (cut off)" : ""));
    }
    narrate(fmt::format("  {} {} {}: {}", name(node.id), verb, join(receivers, ", "), what));
  }
}

// ---- Shortcuts, and functions that look at the nodes

void RaftCluster::elect(NodeNumber number) {
  for (const Node& node : nodes_) {
    if (node.id.value() != number) expire_leader_contact(node.id.value());
  }
  timeout(number);
  deliver_all();
  if (!is_up(number) || !raft(number).is_leader()) {
    invariants_.fail(fmt::format("n{} was to be elected and was not", number));
  }
}

NodeNumber RaftCluster::leader() const {
  const Node* leader = nullptr;
  for (const Node& node : nodes_) {
    if (node.raft == nullptr || !node.raft->is_leader()) continue;
    if (leader == nullptr || node.raft->term() > leader->raft->term()) leader = &node;
  }
  return leader == nullptr ? 0 : leader->id.value();
}

std::vector<uint64_t> RaftCluster::log_terms(NodeNumber node) const {
  std::vector<uint64_t> terms;
  const Log& log = raft(node).log();
  for (LogIndex i{1}; i <= log.last_index(); ++i) terms.push_back(log.term_at(i).value());
  return terms;
}

std::string RaftCluster::data_at(NodeNumber node, uint64_t index) const {
  return std::string(raft(node).log().at(LogIndex(index)).data.view());
}

size_t RaftCluster::note_count(NodeNumber number, NoteKind kind) const {
  const std::vector<Note>& notes = find(number).notes;
  return static_cast<size_t>(std::count_if(notes.begin(), notes.end(),
                                           [kind](const Note& note) { return note.kind == kind; }));
}

void RaftCluster::forget_notes() {
  for (Node& node : nodes_) node.notes.clear();
}

std::vector<std::string> RaftCluster::take_narration() { return std::exchange(narration_, {}); }

std::vector<const DiskContents*> RaftCluster::all_disks() const {
  std::vector<const DiskContents*> all;
  for (const Node& node : nodes_) all.push_back(&node.disk);
  return all;
}

}  // namespace tally
