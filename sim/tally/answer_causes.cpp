// The part of AnswerOracle that knows what each reason for a failure claims.
#include <algorithm>
#include <set>

#include "core/counter/change.h"
#include "core/counter/counters.h"
#include "sim/plan/levels.h"
#include "sim/tally/answer_oracle.h"

namespace tally::sim {
namespace {

constexpr const char* kIsHealthy = "all faults are over, and the group has recovered";

// Returns how many records `command` can add at most.
uint64_t new_record_count(const StateMachine& machine, std::string_view command) {
  const auto* counters = dynamic_cast<const Counters*>(&machine);
  if (counters == nullptr) return 1;
  std::set<std::string_view> names;
  while (!command.empty()) {
    const std::optional<std::string_view> name = take_operation_name(command);
    if (!name) break;
    if (!counters->look_up(*name)) names.insert(*name);
  }
  return names.size();
}

Outcome outcome_of(Reason reason, bool is_read, Outcome given) {
  switch (reason) {
    case Reason::kTimedOut:
    case Reason::kLeadershipLost: return is_read ? Outcome::kNotApplied : Outcome::kUnknown;
    case Reason::kRecordsFull:
    case Reason::kNotUpdated: return Outcome::kRejected;
    case Reason::kBadRequest: return given;  // a reply may be too long
    default: return Outcome::kNotApplied;
  }
}

}  // namespace

std::string_view AnswerOracle::objection_to(const Failure& failure) const {
  const auto& [host, node, books, request, response] = failure;
  const auto unless = [](bool has_cause, std::string_view text) { return has_cause ? "" : text; };
  if (response.outcome != outcome_of(response.reason, request.is_read, response.outcome)) {
    return "this outcome does not go with this reason";
  }
  const auto may_fail = [&] {
    return !must_serve(failure.host, failure.request.arrived_virtually);
  };
  const StateMachine& machine = node.state().machine();
  switch (response.reason) {
    case Reason::kNotLeader:
      return unless((!node.raft().is_leader() && !request.may_be_forwarded &&
                     node.raft().leader() != kNoNode) ||
                        may_fail(),
                    kIsHealthy);
    case Reason::kTimedOut:
      if (host.clock() - request.arrived_at < timeout_) return "the request still had time";
      [[fallthrough]];
    case Reason::kNoMajority:
    case Reason::kLeadershipLost:
    case Reason::kTransfer: return unless(may_fail(), kIsHealthy);
    case Reason::kBusy: return unless(is_busy(failure), "no queue is at its limit");
    case Reason::kDiskFull:
      return unless(!request.is_read && may_fail(), "a quorum has room on its disks");
    case Reason::kKeysFull: {
      const auto limit = static_cast<size_t>(params_.workload().keys_max());
      // An address gets a quarter of the table, and a twentieth of that for its questions.
      const size_t own = request.origin == Origin(0) ? limit - limit / 20
                         : request.command.empty()   ? (limit / 4 + 1) / 20 + 1
                                                     : limit / 4 + 1;
      return unless(node.state().key_count() >= own, "its table of keys has room");
    }
    case Reason::kRecordsFull: {
      const uint64_t count = new_record_count(machine, request.command.view());
      return unless(count > 0 && machine.record_count() + count > node.config().record_count_max,
                    "its table has room for all that the command can add");
    }
    case Reason::kNotUpdated:
      return unless(may_fail() || !are_all_updated_, "all members run, and know every command");
    case Reason::kBadRequest:
      // The witness judges what other state machines refuse.
      return unless(dynamic_cast<const Counters*>(&machine) == nullptr || request.is_empty_query,
                    "the request is valid");
    default: return "only the log can decide that";
  }
}

bool AnswerOracle::is_busy(const Failure& failure) const {
  const auto& [host, node, books, request, response] = failure;
  const Raft& raft = node.raft();
  // A write waits for room in the log for a sixth of its time. It takes along its repetitions, and
  // the writes that must follow it.
  const bool commits = books.has_uncommitted || raft.commit_index() < raft.log().last_index();
  const Time shed_until = host.clock() - timeout_ / 6;
  const auto is_old_write = [&](const Request& each) {
    return !each.is_read && each.arrived_at <= shed_until;
  };
  books.has_shed |= raft.is_leader() && commits && std::ranges::any_of(books.open, is_old_write);
  // A node also reads for itself, once in ten election timeouts.
  const auto own_count =
      static_cast<size_t>(1 + timeout_ / (10 * ms(params_.raft().election_timeout_ms())));
  const size_t other_count = books.copy_count - 1 + books.given_index_count + own_count;
  if (other_count >= static_cast<size_t>(params_.raft().waiting_requests())) return true;
  if (request.is_read) return false;
  if (request.follows_previous && (books.failed_write_at >= request.arrived_virtually - timeout_ ||
                                   !must_serve(host, request.arrived_virtually))) {
    return true;
  }
  if (!raft.is_leader()) return false;
  if (request.follows_previous && has_waiting_repetition(books)) return true;
  const LogIndex applied = node.state().applied_index();
  const bool is_new_leader =
      applied < raft.log().base_index() || raft.log().term_at(applied) != raft.term();
  const bool awaits_level =
      !request.command.empty() &&
      node.state().machine().level_of(request.command.view()) > node.feature_level();
  return books.has_shed || is_new_leader || awaits_level || may_fill_table(failure);
}

// A repetition waits for the answer to its original instead of entering the log. So the write after
// it in a chain has nothing to follow.
bool AnswerOracle::has_waiting_repetition(const Books& books) {
  std::set<uint64_t> prints;
  return std::ranges::any_of(books.open, [&](const Request& each) {
    return !each.command.empty() && !prints.insert(each.print).second;
  });
}

// Returns true if the writes under way could take the room that the request needs.
bool AnswerOracle::may_fill_table(const Failure& failure) const {
  const Node& node = failure.node;
  const StateMachine& machine = node.state().machine();
  const uint64_t count = new_record_count(machine, failure.request.command.view());
  uint64_t bytes = 0;
  for (const Request& each : failure.books.open) {
    if (&each != &failure.request || each.copy_count > 1) bytes += each.command.size();
  }
  const Log& log = node.raft().log();
  for (LogIndex i = node.state().applied_index() + 1; i <= log.last_index(); ++i) {
    bytes += log.at(i).data.size();
  }
  return count > 0 && bytes > 0 &&
         machine.record_count() + count + bytes > node.config().record_count_max;
}

}  // namespace tally::sim
