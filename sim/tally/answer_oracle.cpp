#include "sim/tally/answer_oracle.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "core/text.h"
#include "sim/plan/levels.h"
#include "sim/world/narrator.h"

namespace tally::sim {
namespace {

uint32_t bit_of(Reason reason) { return uint32_t{1} << static_cast<int>(reason); }

// Returns the outcome that goes with `reason` if the log decides so, and nullopt if it cannot.
std::optional<Outcome> outcome_in_log(Reason reason) {
  switch (reason) {
    case Reason::kNone: return Outcome::kOk;
    case Reason::kKeysFull: return Outcome::kNotApplied;
    case Reason::kRefused:
    case Reason::kOtherCommand:
    case Reason::kNeverApplied:
    case Reason::kExpired:
    case Reason::kSessionsFull:
    case Reason::kStaleSequence:
    case Reason::kWindow: return Outcome::kRejected;
    default: return std::nullopt;
  }
}

std::string asker_text(Endpoint endpoint) {
  return is_client(endpoint) ? "a client" : endpoint_text(endpoint);
}

}  // namespace

AnswerOracle::AnswerOracle(const Params& params, size_t group, RaftOracles& oracles)
    : params_(params),
      group_(group),
      oracles_(oracles),
      timeout_(ms(params.raft().request_timeout_ms())),
      nodes_(static_cast<size_t>(params.nodes())) {}

void AnswerOracle::violate(std::string_view clause, const std::string& message) {
  oracles_.violate(Oracle::kAnswers, clause,
                   group_ == 0 ? message : fmt::format("in group {}: {}", group_ + 1, message));
}

void AnswerOracle::begin_service(const std::vector<uint32_t>& hosts, bool are_all_updated) {
  for (const uint32_t number : hosts) nodes_[number].serves_since = oracles_.event_time();
  are_all_updated_ = are_all_updated;
}

bool AnswerOracle::is_due(const RaftHost& host, VirtualTime since) const {
  if (nodes_[host.number()].serves_since > since) return false;
  if (handed_over_at_ + 2 * ms(params_.raft().election_timeout_ms()) <= since) return true;
  oracles_.excuse(excuse::kHandover, "a leader has lately handed over");
  return false;
}

// Returns for how long the entry after `index` has been committed.
Duration AnswerOracle::lag_after(LogIndex index) const {
  const auto commit = commit_times_.upper_bound(index);
  return commit == commit_times_.end() ? Duration(0) : oracles_.event_time() - commit->second;
}

bool AnswerOracle::is_behind(const Books& books) const {
  return lag_after(books.last_index) > timeout_ / 3;
}

// The node's own limit is 900 ms, by a clock that may be fast.
bool AnswerOracle::is_unready(const Books& books) const {
  return lag_after(books.applied) > ms(700);
}

bool AnswerOracle::must_serve(const RaftHost& host, VirtualTime since) const {
  const Books& books = nodes_[host.number()];
  if (!is_due(host, since)) return false;
  if (books.behind_at < since && !is_behind(books)) return !excuse_long_writes(host, since);
  oracles_.excuse(excuse::kFollowerIsBehind, fmt::format("n{} is behind", host.id().value()));
  return false;
}

// A request needs the disk of its own node, and those of any quorum.
bool AnswerOracle::excuse_long_writes(const RaftHost& host, VirtualTime since) const {
  std::vector<NodeId> prompt;
  std::string slow;
  for (uint32_t number = 0; number < nodes_.size(); ++number) {
    const Books& books = nodes_[number];
    if (books.long_write.at >= since) {
      add_to_list(slow, ", ",
                  fmt::format("n{} for {} ms in {} syncs", number + 1,
                              books.long_write.length / ms(1), books.long_write.sync_count));
    } else if (books.serves_since != VirtualTime::max()) {
      prompt.emplace_back(number + 1);
    }
  }
  if (slow.empty() ||
      (nodes_[host.number()].long_write.at < since && members_at_long_write_.has_quorum(prompt)))
    return false;
  oracles_.excuse(excuse::kLongWrite, fmt::format("n{} waits for disks that are busy with one "
                                                  "write: {}",
                                                  host.id().value(), slow));
  return true;
}

// A request may wait for the write before its own, too. A write that fills many segments can take
// longer than that allows. One that makes no progress is no cause.
void AnswerOracle::time_write(const Node& node, Books& books) {
  const VirtualTime now = oracles_.event_time();
  const bool has_advanced =
      std::exchange(books.synced_part_count, node.synced_part_count()) != node.synced_part_count();
  if (has_advanced && books.writing_since < now - timeout_ / 3) {
    books.long_write = {now, now - books.writing_since,
                        books.synced_part_count - books.part_count_before_write};
    members_at_long_write_ = node.raft().members();
  }
  const uint64_t durable = node.durable_persist_number();
  if (std::exchange(books.durable_persist_number, durable) != durable) {
    books.writing_since = VirtualTime::max();
  }
  if (durable < node.last_output().persist_number && books.writing_since > now) {
    books.writing_since = now;
    books.part_count_before_write = books.synced_part_count;
  }
}

bool AnswerOracle::must_be_ready(const RaftHost& host, VirtualTime since) const {
  const Books& books = nodes_[host.number()];
  if (!is_due(host, since)) return false;
  if (books.unready_at < since && !is_unready(books)) return true;
  oracles_.excuse(excuse::kFollowerIsBehind, fmt::format("n{} is behind", host.id().value()));
  return false;
}

VirtualTime AnswerOracle::had_write_at(const RaftHost& host) const {
  const Books& books = nodes_[host.number()];
  return std::ranges::all_of(books.open, &Request::is_read) ? books.answered_write_at
                                                            : oracles_.event_time();
}

void AnswerOracle::on_start(const RaftHost& host, const Node& node) {
  Books& books = nodes_[host.number()];
  // A reply of the last process may still be on its way.
  books = {.applied = node.state().applied_index(),
           .failed_at = books.failed_at,
           .rejected_at = books.rejected_at};
}

void AnswerOracle::on_receive(const RaftHost& host, const Envelope& envelope) {
  Books& books = nodes_[host.number()];
  if (const auto* response = std::get_if<ClientResponse>(&envelope.message)) {
    books.relayable_reasons |= bit_of(response->reason);
  }
  const auto* request = std::get_if<ClientRequest>(&envelope.message);
  if (request == nullptr) return;
  books.has_arrivals = true;
  ++books.copy_count;
  const auto earlier = std::ranges::find_if(books.open, [&](const Request& each) {
    return each.id == request->request_id && each.from == envelope.from && each.id != 0;
  });
  if (earlier != books.open.end()) {
    ++earlier->copy_count;
    earlier->waits_since = kNever;
    earlier->is_late = false;
    return;
  }
  Request& open = books.open.emplace_back();
  open.from = envelope.from;
  open.id = request->request_id;
  open.is_read = is_read(*request);
  open.wants_index = std::holds_alternative<ReadIndexRequest>(request->operation);
  const auto* query = std::get_if<QueryRequest>(&request->operation);
  open.is_empty_query = query != nullptr && query->query.empty();
  open.may_be_forwarded = request->forward && !request->forwarded;
  open.follows_previous = request->follows_previous;
  open.arrived_at = host.clock();
  open.arrived_virtually = oracles_.event_time();
  if (open.is_read) return;
  if (const Bytes* command = command_in(*request)) open.command = *command;
  const LogCommand command = log_command_of(*request, NodeLimits());
  open.origin = command.origin;
  open.print = SessionOracle::print_of(command);
}

void AnswerOracle::on_send(const RaftHost& host, const Node& node, const Envelope& envelope,
                           bool is_final) {
  const auto* response = std::get_if<ClientResponse>(&envelope.message);
  if (response == nullptr) return;
  Books& books = nodes_[host.number()];
  const auto is_it = [&](const Request& each) {
    return each.id == response->request_id && each.from == envelope.to;
  };
  const auto request = std::ranges::find_if(books.open, is_it);
  if (request == books.open.end()) {
    return violate("an answer contradicts the log",
                   fmt::format("n{} answers {}, which waits for no such answer", host.id().value(),
                               asker_text(envelope.to)));
  }
  // Nobody waits for the answer to a request without an id, and several may be open.
  // But its repetitions are refused with it.
  const Failure answer{host, node, books, *request, *response};
  if (request->id != 0) {
    judge(answer, is_final);
  } else if (response->reason == Reason::kBusy) {
    books.has_shed |= is_busy(answer);
  }
  const VirtualTime now = oracles_.event_time();
  if (!request->is_read) books.answered_write_at = now;
  if (!request->is_read && is_client(request->from)) {
    if (response->index != LogIndex(0) && outcome_in_log(response->reason)) {
      books.served_at = now;
    } else if (response->outcome != Outcome::kRejected) {
      books.unserved_at = now;
    }
  }
  if (response->outcome != Outcome::kOk) {
    if (!request->is_read) books.failed_write_at = now;
    if (!is_final) books.failed_at = now;
    if (!is_final && response->outcome == Outcome::kRejected) books.rejected_at = now;
  } else if (request->wants_index && response->index > node.state().applied_index()) {
    ++books.given_index_count;
    books.index_given_max = std::max(books.index_given_max, response->index);
  }
  --books.copy_count;
  if (--request->copy_count == 0) books.open.erase(request);
}

void AnswerOracle::judge(const Failure& answer, bool is_final) {
  const auto& [host, node, books, request, response] = answer;
  if (is_final && is_client(request.from)) oracles_.count_answer();
  // Where the network makes copies, a refusal of one says nothing about the others.
  const bool keeps_certainty = response.outcome != Outcome::kUnknown || !is_server_level(params_) ||
                               response.reason == Reason::kTimedOut ||
                               response.reason == Reason::kLeadershipLost ||
                               response.reason == Reason::kBadRequest;
  if ((books.relayable_reasons & bit_of(response.reason)) != 0 && keeps_certainty) return;
  if (request.is_read && response.outcome == Outcome::kOk) return;
  if (!request.is_read && response.index != LogIndex(0) &&
      outcome_in_log(response.reason) == response.outcome) {
    const Reason reason = response.reason == Reason::kRefused ? Reason::kNone : response.reason;
    return books.claims.push_back({request.print, reason, request.from});
  }
  const std::string_view objection = objection_to(answer);
  if (objection.empty()) return;
  violate("a failure has no cause",
          fmt::format("n{} answers a {} of {} with {} ({}) after {} ms, but {}", host.id().value(),
                      request.is_read ? "read" : "write", asker_text(request.from),
                      to_string(response.outcome), to_string(response.reason),
                      (host.clock() - request.arrived_at) / ms(1), objection));
}

void AnswerOracle::after_step(const RaftHost& host, const Node& node) {
  Books& books = nodes_[host.number()];
  const LogIndex applied = node.state().applied_index();
  if (applied != books.applied) sessions_.after_apply(node, oracles_);
  for (const Claim& claim : books.claims) {
    if (sessions_.decides(books.applied, applied, claim.print, claim.reason)) continue;
    violate("an answer contradicts the log",
            fmt::format("n{} tells {} that its write is {}, but no entry that it has just applied, "
                        "up to {}, decides the write in this way",
                        host.id().value(), asker_text(claim.to),
                        claim.reason == Reason::kNone ? "executed" : to_string(claim.reason),
                        applied.value()));
  }
  books.claims.clear();
  books.relayable_reasons = 0;
  books.has_shed = false;
  // A node may still lag by entries from before the last phase.
  const VirtualTime now = oracles_.event_time();
  if (node.raft().is_leader()) {
    commit_times_.try_emplace(commit_times_.end(), node.raft().commit_index(), now);
  }
  if (books.serves_since != VirtualTime::max()) {
    time_write(node, books);
    if (is_behind(books)) books.behind_at = now;
    if (is_unready(books)) books.unready_at = now;
  }
  books.applied = applied;
  books.last_index = node.raft().log().last_index();
  books.has_uncommitted = node.raft().commit_index() < node.raft().log().last_index();
  if (node.raft().transfer_to() != kNoNode) handed_over_at_ = oracles_.event_time();
  if (applied >= books.index_given_max) books.given_index_count = 0;
  if (!books.open.empty()) check_waiting(host, books);
}

// A request may wait twice: in a queue and in the log, or here and at the leader.
void AnswerOracle::check_waiting(const RaftHost& host, Books& books) {
  const Time now = host.clock();
  if (std::exchange(books.has_arrivals, false)) {
    for (Request& each : books.open) each.waits_since = std::min(each.waits_since, now);
  }
  Request& oldest = books.open.front();
  if (now - oldest.waits_since < timeout_) return;
  oldest.waits_since = now;
  if (!std::exchange(oldest.is_late, true)) return;
  violate("a request is never answered",
          fmt::format("n{} has had a {} of {} for {} ms, and its timeout is {} ms",
                      host.id().value(), oldest.is_read ? "read" : "write", asker_text(oldest.from),
                      (now - oldest.arrived_at) / ms(1), timeout_ / ms(1)));
}

}  // namespace tally::sim
