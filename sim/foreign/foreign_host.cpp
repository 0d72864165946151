#include "sim/foreign/foreign_host.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "core/check.h"
#include "core/draw.h"
#include "core/text.h"
#include "sim/plan/streams.h"
#include "sim/workload/calls/call_workload.h"
#include "sim/world/narrator.h"
#include "sim/world/workload.h"

namespace tally::sim {

ForeignHost::ForeignHost(const HostEnv& env, uint32_t number, System& system, RaftOracles& oracles,
                         bool is_traced)
    : RaftHost(env, number), system_(system), oracles_(oracles), is_traced_(is_traced) {}

void ForeignHost::create_node() {
  has_stopped_ = false;
  random_count_ = 0;
  senders_.clear();
  traced_.clear();
  notes_.clear();
  step_effects_.clear();
  node_ = system_.start_node(*this);
  CHECK(node_ != nullptr, "System::start_node() must return a node");
  log_.emplace(*node_, is_traced_);
  if (has_stopped_) {
    refusal_ = "the node stopped during startup";
    if (is_damaged() || is_crashing()) return;
    oracles_.violate(Oracle::kDurability, "recovery refuses its own directory",
                     fmt::format("n{} stops during startup, although no fault has damaged its disk",
                                 id().value()));
    return;
  }
  read_status();
  const NodeStatus now = status();
  note(NoteKind::recovered,
       node_->status() ? "has read its disk: term {}, log ends at {}" : "has read its disk",
       now.term.value(), now.last_index.value());
  previous_status_ = now;
  previous_status_.role = NodeStatus::Role::kFollower;
  end_step(now);
}

void ForeignHost::receive(Packet&& packet) {
  // Without this, a message whose effect comes after a sync would be left out of stories.
  if (is_traced_ && node_->is_status_tentative()) trace("arrives while the node waits for a sync");
  if (packet.foreign != nullptr) return node_->receive(node_of(packet.from), packet.foreign->bytes);
  auto& request = std::get<ClientRequest>(packet.message);
  senders_.push_back({packet.from, request.request_id});
  const Bytes* command = command_in(request);
  node_->request({.number = senders_.size() - 1,
                  .is_read = command == nullptr,
                  .bytes = command != nullptr
                               ? std::string(command->view())
                               : std::move(std::get<QueryRequest>(request.operation).query)});
}

void ForeignHost::run_node() {
  notes_.clear();
  step_effects_.clear();
  node_->wake();
  if (has_ended()) return;
  read_status();
  end_step(status_);
}

void ForeignHost::read_status() {
  status_ = node_->status().value_or(NodeStatus());
  log_->update(status_);
  if (status_.is_leader() && status_.leader == kNoNode) status_.leader = id();
}

bool ForeignHost::request_transfer(NodeId to) {
  node_->transfer_leadership(to);
  return request_wake();
}

bool ForeignHost::request_snapshot() {
  node_->take_snapshot();
  return request_wake();
}

bool ForeignHost::request_members(std::vector<Member> members, std::string& /*refusal*/) {
  std::vector<NodeId> voters;
  for (const Member& member : members) voters.push_back(member.id);
  node_->change_voters(voters);
  return request_wake();
}

const Members& ForeignHost::members() const {
  std::vector<Member> list;
  if (const std::optional<std::vector<NodeId>> voters = node_->voters()) {
    for (const NodeId voter : *voters) list.push_back({.id = voter});
  } else {
    const auto count = static_cast<uint64_t>(env_.params.nodes() - env_.params.spares());
    for (uint64_t voter = 1; voter <= count; ++voter) list.push_back({.id = NodeId(voter)});
  }
  members_ = list.empty() ? Members() : Members(std::move(list));
  return members_;
}

// ---- What the node asks of its host

uint64_t ForeignHost::random_bits() {
  return draw(election_seed(), start_count(), ++random_count_);
}

void ForeignHost::send(NodeId to, SystemMessage message) {
  if (has_ended()) return;
  CHECK(to != kNoNode && to.value() <= static_cast<uint64_t>(env_.params.nodes()),
        "n{} sends a message to node {}, which does not exist", id().value(), to.value());
  MessageType type = OTHER;
  if (!MessageType_Parse(message.name, &type)) type = OTHER;
  if (is_traced_ && message.text.empty()) message.text = message.name;
  auto foreign = std::make_shared<ForeignMessage>(ForeignMessage{
      std::move(message.bytes), std::move(message.name), type, std::move(message.text)});
  env_.network.send({{endpoint_of(id()), endpoint_of(to), {}}, std::move(foreign)});
}

void ForeignHost::answer(SystemAnswer answer) {
  if (has_ended()) return;
  CHECK(answer.number < senders_.size(),
        "n{} answers a request that it has not received since its start", id().value());
  if (!env_.workload.has_counters()) answer.reply.insert(0, 1, kCallReplyMark);
  CHECK(answer.result != SystemAnswer::Result::kDone || !answer.reply.empty(),
        "n{} answers kDone without a reply", id().value());
  const Sender& sender = senders_[answer.number];
  ClientResponse response{.request_id = sender.request_id,
                          .reply = std::move(answer.reply),
                          .leader_hint = answer.leader};
  switch (answer.result) {
    case SystemAnswer::Result::kDone: break;
    case SystemAnswer::Result::kRefused:
      response.outcome = Outcome::kRejected;
      response.reason = Reason::kRefused;
      break;
    case SystemAnswer::Result::kNotApplied: response.outcome = Outcome::kNotApplied; break;
    case SystemAnswer::Result::kUnknown: response.outcome = Outcome::kUnknown; break;
  }
  env_.network.send({{endpoint_of(id()), sender.client, std::move(response)}});
}

void ForeignHost::trace(std::string_view text) {
  if (is_traced_) add_effect(traced_, std::string(text));
}

void ForeignHost::violate(std::string_view rule, std::string details) {
  if (!has_ended())
    oracles_.violate(Oracle::kSystem, rule, fmt::format("n{}: {}", id().value(), details));
}

bool ForeignHost::rare_branch(std::string_view name) {
  if (has_ended()) return false;
  uint64_t& taken_count = reached_[fmt::format("branch '{}'", printable(name))];
  const int64_t percent = env_.params.workload().rare_branch_percent();
  if (percent == 0 || env_.queue.now() >= VirtualTime(ms(env_.params.duration_ms()))) return false;
  uint64_t key = 0;
  for (const char c : name) key = draw(key, static_cast<uint8_t>(c));
  // All nodes of a run switch the same branches on.
  if (percent < 100 && draw(env_.seed, key) % 2 == 0) return false;
  if (!percent_chance(draw(election_seed(), key, ++offered_[std::string(name)]), percent))
    return false;
  ++taken_count;
  if (is_traced_)
    add_effect(traced_, fmt::format("takes the rare branch '{}'", printable(name)),
               Effect::kRareBranch);
  return true;
}

void ForeignHost::reach(std::string_view state) {
  if (!has_ended()) ++reached_[state_label(state)];
}

std::string state_label(std::string_view state) {
  return fmt::format("state '{}'", printable(state));
}

// ---- Notes and texts for the trace

// Records something that the node has done, such as winning an election. If tracing is on, also
// describes it in the trace.
void ForeignHost::note(NoteKind kind, std::string_view format, uint64_t a, uint64_t b) {
  notes_.push_back({kind, kNoNode, a, b});
  if (is_traced_) add_effect(step_effects_, fmt::format(fmt::runtime(format), a, b));
}

// Called after the node has run. Finds out what the node has done, by comparing its new status with
// the previous one.
void ForeignHost::end_step(const NodeStatus& now) {
  note_role_changes(now);
  note_log_changes(now);
  for (Effect& effect : std::exchange(traced_, {})) step_effects_.push_back(std::move(effect));
  previous_status_ = now;
}

void ForeignHost::note_role_changes(const NodeStatus& now) {
  const uint64_t term = now.term.value();
  const bool is_new_term = now.term != previous_status_.term;
  if (previous_status_.is_leader() && (is_new_term || !now.is_leader())) {
    note(is_new_term ? NoteKind::stepped_down_higher_term : NoteKind::stepped_down_no_quorum,
         "no longer leader of term {}", previous_status_.term.value());
  }
  if (now.is_leader()) {
    if (previous_status_.is_leader() && !is_new_term) return;
    return note(NoteKind::became_leader, "elected leader of term {}, log ends at {}", term,
                now.last_index.value());
  }
  if (is_new_term && now.role == NodeStatus::Role::kCandidate) {
    return note(NoteKind::became_candidate, "campaigns in term {}", term);
  }
  if (is_new_term) note(NoteKind::higher_term_seen, "learns of term {}", term);
  if (now.voted_for != kNoNode && (is_new_term || now.voted_for != previous_status_.voted_for)) {
    note(NoteKind::vote_granted, "votes for n{} in term {}", now.voted_for.value(), term);
  }
  if (now.leader != kNoNode && now.leader != previous_status_.leader) {
    note(NoteKind::leader_found, "follows n{} in term {}", now.leader.value(), term);
  }
}

void ForeignHost::note_log_changes(const NodeStatus& now) {
  const LogIndex old_end = previous_status_.last_index;
  if (now.base_index > previous_status_.base_index) {
    if (now.base_index > std::max(old_end, previous_status_.applied_index) ||
        now.base_index > now.applied_index) {
      note(NoteKind::snapshot_installed, "replaces its log with a snapshot up to entry {}",
           now.base_index.value());
    } else {
      note(NoteKind::snapshot_saved, "compacts its log up to entry {}", now.base_index.value());
    }
  }
  // The term 0 is unknown.
  const Term old_term = previous_status_.last_term;
  const Term new_term = old_end > now.base_index ? term_at(old_end) : Term(0);
  const bool is_replaced = now.last_index < old_end ||
                           (old_term != Term(0) && new_term != Term(0) && old_term != new_term);
  const bool has_term = now.last_term != Term(0);
  if (is_replaced) {
    note(NoteKind::log_truncated,
         has_term ? "drops entries: its log now ends at {} (term {})"
                  : "drops entries: its log now ends at {}",
         now.last_index.value(), now.last_term.value());
  } else if (now.last_index > std::max(old_end, now.base_index)) {
    note(NoteKind::entries_appended,
         has_term ? "its log grows to entry {} (term {})" : "its log grows to entry {}",
         now.last_index.value(), now.last_term.value());
  }
  if (now.commit_index > previous_status_.commit_index) {
    note(NoteKind::committed, "committed up to {}", now.commit_index.value());
  }
  if (now.is_changing_members && !previous_status_.is_changing_members) {
    note(NoteKind::members_change_begun, "a membership change begins", 0);
  } else if (previous_status_.is_changing_members && !now.is_changing_members) {
    note(NoteKind::members_changed, "the membership change ends", 0);
  }
}

}  // namespace tally::sim
