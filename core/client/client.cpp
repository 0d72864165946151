#include "core/client/client.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "core/check.h"
#include "core/draw.h"

namespace tally {
namespace {

constexpr uint64_t kBackoffDoublingsMax = 4;

// All attempts from this one on share a bit, which is never cleared.
constexpr uint64_t kFirstUntrackedAttempt = 63;
constexpr uint64_t attempt_bit(uint64_t attempt) {
  return uint64_t{1} << std::min(attempt, kFirstUntrackedAttempt);
}

// The length of a command or a query, and the largest length that the nodes accept for it.
struct RequestSize {
  size_t bytes = 0;
  size_t bytes_max = kCommandBytesMax;
};

RequestSize size_of(const Client::Operation& operation) {
  if (const auto* execute = std::get_if<Client::Execute>(&operation)) {
    const bool has_key = std::holds_alternative<Client::Execute::Keyed>(execute->identity);
    return {execute->command.size(), has_key ? kKeyedCommandBytesMax : kCommandBytesMax};
  }
  const auto* query = std::get_if<Client::Query>(&operation);
  return {query == nullptr ? 0 : query->query.size()};
}

}  // namespace

Client::Client(const ClientConfig& config) : config_(config) {
  CHECK(!config_.nodes.empty());
  CHECK(config_.operations_max > 0 && config_.operations_max <= kSessionWindow);
  target_index_ = scale(draw(config_.seed, 0), config_.nodes.size());
  set_target(config_.first_node);
}

void Client::start(Time now, uint64_t operation_id, Operation operation) {
  CHECK(open_count_ < config_.operations_max);
  // Refuse a request that is too long. A node would just close the connection, and the outcome
  // would be unknown.
  if (const RequestSize size = size_of(operation); size.bytes > size.bytes_max) {
    results_.push_back(
        {.operation_id = operation_id,
         .outcome = Outcome::kNotApplied,
         .reason = Reason::kBadRequest,
         .error = fmt::format(
             "the request is {} bytes long, but the limit is {} bytes{}", size.bytes,
             size.bytes_max,
             size.bytes_max == kKeyedCommandBytesMax ? " with an idempotency key" : "")});
    return;
  }
  Request& request = add_operation(now, operation_id, std::move(operation));
  if (is_opening_session_ && needs_session(request)) hurry_session(now);
  // Fast path: if no earlier request is due for a retry or a timeout, we can handle the new request
  // without looping over them all.
  if (now < next_wake_at_) {
    maybe_close_idle_session(now);
    maybe_open_session();
    if (now < next_wake_at_) {
      schedule_wake(request.times_out_at);
      if (!waits_for_session(request)) send(now, request);
      return;
    }
  }
  schedule_wake(now);
  process_requests(now);
}

void Client::start_chain(Time now, uint64_t first_operation_id, std::span<Operation> operations) {
  CHECK(open_count_ + operations.size() <= config_.operations_max);
  const uint64_t chain = request_count_ + 1;
  for (size_t i = 0; i < operations.size(); ++i) {
    Request& request = add_operation(now, first_operation_id + i, std::move(operations[i]));
    CHECK(is_write(request) && !needs_session(request));
    request.chain = chain;
    schedule_wake(request.times_out_at);
    send(now, request, /*follows_previous=*/i > 0);
  }
}

Client::Request& Client::add_operation(Time now, uint64_t operation_id, Operation&& operation) {
  ++open_count_;
  Request& request = add_request();
  request.operation_id = operation_id;
  request.operation = std::move(operation);
  request.times_out_at = now + config_.operation_timeout;
  request.wake_at = now;
  return request;
}

Client::Request& Client::add_request() {
  if (free_requests_.empty()) {
    requests_.push_back(std::make_unique<Request>());
  } else {
    requests_.push_back(std::move(free_requests_.back()));
    free_requests_.pop_back();
    // This is faster than assigning Request{}, which would build a temporary object and move it.
    std::destroy_at(requests_.back().get());
    new (requests_.back().get()) Request;
  }
  requests_.back()->number = ++request_count_;
  return *requests_.back();
}

// Returns the request with this number, or requests_.end(). Usually, the numbers in requests_ have
// no gaps, so the position can be computed from the number. Otherwise a binary search finds it.
Client::Requests::iterator Client::find(uint64_t number) {
  const uint64_t place = requests_.empty() ? 0 : number - requests_.front()->number;
  if (place < requests_.size() && requests_[place]->number == number) {
    return requests_.begin() + static_cast<ptrdiff_t>(place);
  }
  const auto found = std::lower_bound(
      requests_.begin(), requests_.end(), number,
      [](const auto& request, uint64_t wanted) { return request->number < wanted; });
  return found != requests_.end() && (*found)->number == number ? found : requests_.end();
}

void Client::forget_finished() {
  if (finished_count_ == 0) return;
  const auto kept = std::stable_partition(requests_.begin(), requests_.end(),
                                          [](const auto& request) { return !request->finished; });
  std::move(kept, requests_.end(), std::back_inserter(free_requests_));
  requests_.erase(kept, requests_.end());
  finished_count_ = 0;
}

void Client::on_response(Time now, NodeId from, const ClientResponse& response) {
  const auto found = find(response.request_id >> kAttemptBits);
  if (found == requests_.end()) return;  // the operation has already ended
  Request& request = **found;
  const uint64_t attempt = response.request_id & ((uint64_t{1} << kAttemptBits) - 1);
  const bool newest = attempt == request.attempt_count && request.in_flight;
  if (try_fall_back(now, request, attempt, response)) return process_requests(now);
  switch (response.outcome) {
    case Outcome::kOk: finish(request, Outcome::kOk, Reason::kNone, response); break;
    case Outcome::kRejected: on_rejection(now, request, response); break;
    case Outcome::kUnknown:
    case Outcome::kNotApplied:
      if (may_have_been_executed(response.reason)) {
        // The command may have been applied even though the leader refused it. The network can
        // duplicate a forwarded command, and the leader may have refused only the second copy.
        request.maybe_applied = true;
        on_rejection(now, request, response);
        break;
      }
      if (response.outcome == Outcome::kNotApplied && attempt < kFirstUntrackedAttempt) {
        // A late refusal removes the doubt that the timeout of its attempt has raised.
        request.unrefused_attempts &= ~attempt_bit(attempt);
        if (request.unrefused_attempts == 0) request.maybe_applied = false;
      }
      // A leader that refuses an earlier attempt is slow, not gone. Wait for its next answer, or
      // every attempt might be replaced just before its refusal, and the last would stay unknown.
      if (!newest && request.in_flight && response.reason == Reason::kBusy) {
        request.wake_at = std::min(request.times_out_at, now + 2 * config_.attempt_timeout);
      }
      request.found_leader_busy |= response.reason == Reason::kBusy;
      // Only a failure of the newest attempt matters. The client has already handled the earlier
      // attempts, for example when they timed out.
      if (!newest && !is_too_late_to_queue(now, request)) return;
      if (!newest) {
        give_up(request, Reason::kBusy);
        break;
      }
      if (!request.operation) sessions_full_ = false;
      if (response.outcome == Outcome::kUnknown) request.maybe_applied = true;
      if (response.leader_hint != kNoNode) {
        set_target(response.leader_hint);
      } else if (config_.nodes[target_index_] == from) {
        target_index_ = (target_index_ + 1) % config_.nodes.size();
      }
      if (request.operation && should_give_up(request, response)) {
        request.in_flight = false;
        give_up(request, response.reason, response);
        break;
      }
      if (request.found_disks_full && response.reason == Reason::kDiskFull) {
        fail_commands_without_session(response.reason, response);
      }
      request.found_disks_full = response.reason == Reason::kDiskFull;
      schedule_retry(now, request, /*at_once=*/false);
      if (is_too_late_to_queue(now, request)) {
        give_up(request, Reason::kBusy,
                response.reason == Reason::kBusy ? response : ClientResponse());
      }
      break;
  }
  if (finished_count_ == 1 && request.finished) {
    free_requests_.push_back(std::move(*found));
    if (found == requests_.begin()) {
      requests_.pop_front();  // the usual case, and faster than erase()
    } else {
      requests_.erase(found);
    }
    finished_count_ = 0;
  }
  process_requests(now);
}

// Returns true if `response` refuses an attempt as too new, and the request goes on with its
// fallback.
bool Client::try_fall_back(Time now, Request& request, uint64_t attempt,
                           const ClientResponse& response) {
  if (response.reason != Reason::kNotUpdated && response.reason != Reason::kBadRequest)
    return false;
  const auto* execute = request.operation ? std::get_if<Execute>(&*request.operation) : nullptr;
  if (execute == nullptr || execute->fallback.empty()) return false;
  if (request.first_fallback_attempt != 0 && attempt >= request.first_fallback_attempt)
    return false;
  if (response.outcome != Outcome::kRejected) {
    request.maybe_applied = true;
  } else if (attempt < kFirstUntrackedAttempt) {
    request.unrefused_attempts &= ~attempt_bit(attempt);
    if (request.unrefused_attempts == 0) request.maybe_applied = false;
  }
  // A chain is sent again as a whole.
  for (const auto& each : requests_) {
    const bool is_along =
        each.get() == &request || (request.chain != 0 && each->chain == request.chain);
    if (is_along && each->first_fallback_attempt == 0) {
      each->first_fallback_attempt = each->attempt_count + 1;
    }
  }
  if (attempt == request.attempt_count && request.in_flight) {
    schedule_retry(now, request, /*at_once=*/true);
  }
  return true;
}

// The newest attempt to send `request` has failed: `response` says kNotApplied or kUnknown. Returns
// true if the client should give up, and false if it should try again.
bool Client::should_give_up(const Request& request, const ClientResponse& response) const {
  // This combination means that the command was executed, but its reply was too long to send. Do
  // not retry, because the reply would be too long again.
  if (response.outcome == Outcome::kUnknown && response.reason == Reason::kBadRequest) return true;
  // A leader whose disk has just become full makes way for another, so ask once more. The same
  // answer again means that no leader can write.
  if (response.reason == Reason::kDiskFull && request.found_disks_full) return true;
  const bool keys_full = response.reason == Reason::kKeysFull;
  if (!request.maybe_applied) {
    // Give up if the cluster's table of idempotency keys is full. Retrying is pointless, because
    // the table can stay full for days.
    return keys_full || !config_.retry;
  }
  // The leader's table of idempotency keys is full, so it could not add this command's key. If an
  // earlier attempt had been applied, the key would be in the table already. So the command was
  // never applied, and we can safely give up.
  if (!keys_full) return false;
  // Only the leader's answers have a nonzero index. Do not rely on a follower's answer, because its
  // data may be out of date.
  return response.index != LogIndex(0);
}

// Returns true if a busy leader has refused the write, and might accept another attempt so late
// that its answer misses the deadline, which would turn a certain outcome into an unknown one.
bool Client::is_too_late_to_queue(Time now, const Request& request) const {
  const Duration needed = std::max(config_.operation_timeout / 3, 3 * (now - request.attempted_at));
  return request.found_leader_busy && is_write(request) && !request.in_flight &&
         !request.maybe_applied && request.times_out_at - request.wake_at < needed;
}

// Handles an answer that refuses the request for good.
void Client::on_rejection(Time now, Request& request, const ClientResponse& response) {
  const Reason reason = response.reason;
  switch (reason) {
    case Reason::kRefused:
    case Reason::kOtherCommand:
    case Reason::kNeverApplied: finish(request, Outcome::kRejected, reason, response); return;
    case Reason::kExpired:
      // The session has expired. Normally, this class manages the session and opens a new one. But
      // if the caller supplied its own session, only the caller can replace it. In that case, end
      // the operation and report the expiry.
      if (!needs_session(request)) {
        request.in_flight = false;
        finish(request, request.maybe_applied ? Outcome::kUnknown : Outcome::kRejected, reason);
        return;
      }
      // Stop waiting for this attempt. Its session has expired, so the nodes will never execute it.
      request.in_flight = false;
      request.wake_at = now;  // send it again as soon as the next session is open
      schedule_wake(now);
      drop_expired_session();
      // If the command may have been executed before the session expired, report an unknown
      // outcome. Resending it in a new session could execute it twice.
      if (request.maybe_applied && !request.finished) give_up(request, reason);
      return;
    case Reason::kSessionsFull:
      if (request.operation) return finish(request, Outcome::kRejected, reason);
      sessions_full_ = true;
      schedule_retry(now, request, /*at_once=*/false);
      return;
    default:
      request.in_flight = false;
      if (request.operation) return give_up(request, reason, response);
      // The request to open a session was refused, for example because this client has no
      // permission to change anything. So the commands that wait for the session cannot be
      // executed.
      return fail_commands_without_session(reason, response);
  }
}

void Client::fail_commands_without_session(Reason reason, const ClientResponse& response) {
  for (const auto& each : requests_) {
    if (!each->finished && waits_for_session(*each)) give_up(*each, reason, response);
  }
}

// Forgets the expired session. Commands that were certainly not applied are sent again in the next
// session. The other unfinished commands end with an unknown outcome, because sending them again in
// a new session could apply them twice.
void Client::drop_expired_session() {
  session_ = {};
  next_sequence_ = 1;
  first_outstanding_ = 0;
  for (const auto& request : requests_) {
    if (request->finished || request->sequence == 0) continue;
    if (request->in_flight || request->maybe_applied) {
      give_up(*request, Reason::kExpired);
    } else {
      request->sequence = 0;
    }
  }
}

void Client::on_connection_lost(Time now, NodeId node) {
  retry_requests_to(now, node, /*maybe_arrived=*/true);
}

void Client::on_connect_failed(Time now, NodeId node) {
  retry_requests_to(now, node, /*maybe_arrived=*/false);
}

// Called when the connection to `node` fails. Schedules a retry of all requests in flight to that
// node. `maybe_arrived` says whether it may have received them.
void Client::retry_requests_to(Time now, NodeId node, bool maybe_arrived) {
  for (const auto& request : requests_) {
    if (!request->in_flight || request->target != node) continue;
    if (maybe_arrived) request->maybe_applied = true;
    schedule_retry(now, *request, /*at_once=*/false);
  }
  if (config_.nodes[target_index_] == node) {
    target_index_ = (target_index_ + 1) % config_.nodes.size();
  }
  process_requests(now);
}

void Client::wake(Time now) { process_requests(now); }

// Ends the operations whose time is up, sends the requests that are due, and removes finished
// requests from requests_.
void Client::process_requests(Time now) {
  if (now >= next_wake_at_) {
    for (const auto& request : requests_) {
      if (request->finished || !request->operation || now < request->times_out_at) continue;
      const bool no_session = waits_for_session(*request) && sessions_full_;
      give_up(*request, no_session ? Reason::kSessionsFull : Reason::kTimedOut);
    }
  }
  maybe_close_idle_session(now);
  maybe_open_session();
  if (now >= next_wake_at_) send_due_requests(now);
  forget_finished();
}

// Sends every request that is due, and sets next_wake_at_ to the time at which the next request
// will be due.
void Client::send_due_requests(Time now) {
  next_wake_at_ = kNever;
  holds_back_request_ = false;
  // The chain of the previous unfinished request, and whether that request was sent just now.
  uint64_t chain = 0;
  bool was_sent = false;
  for (const auto& each : requests_) {
    Request& request = *each;
    if (request.finished) continue;
    // The first unfinished request of a chain decides when all of them are sent.
    const bool follows = request.chain != 0 && request.chain == chain;
    was_sent = (follows ? was_sent : now >= request.wake_at) && send_again(now, request, follows);
    if (request.finished) continue;
    chain = request.chain;
    schedule_wake(request.times_out_at);
    if (follows && now >= request.wake_at) {
      holds_back_request_ = true;
    } else if (!waits_for_session(request)) {
      schedule_wake(request.wake_at);
    }
  }
}

// Makes the next attempt of a request, if one is allowed. Returns true if it has made one.
bool Client::send_again(Time now, Request& request, bool follows_previous) {
  if (request.in_flight) {
    request.maybe_applied = true;
    if (config_.nodes[target_index_] == request.target && !follows_previous) {
      target_index_ = (target_index_ + 1) % config_.nodes.size();
    }
  }
  if (!key_allows_attempt(now, request)) {
    // The answer to the attempt that is under way may still come.
    request.wake_at = kNever;
    if (!request.in_flight) give_up(request, Reason::kTimedOut);
    return false;
  }
  if (request.in_flight) schedule_retry(now, request, /*at_once=*/true);
  if (request.finished || waits_for_session(request)) return false;
  send(now, request, follows_previous);
  return true;
}

// See kRepeatedKeyLifetimeMin.
bool Client::key_allows_attempt(Time now, const Request& request) {
  const auto* execute = request.operation ? std::get_if<Execute>(&*request.operation) : nullptr;
  if (execute == nullptr || execute->command.empty() || !request.first_sent_at) return true;
  const auto* keyed = std::get_if<Execute::Keyed>(&execute->identity);
  if (keyed == nullptr) return true;
  if (request.maybe_applied && keyed->lifetime < kRepeatedKeyLifetimeMin) return false;
  return now - *request.first_sent_at <= keyed->lifetime / 2;
}

// Closes the client's session if it has not been used for `session_idle_max`. The session stays
// open while it has an unfinished request, because that request may still be applied.
void Client::maybe_close_idle_session(Time now) {
  if (!has_session() || now - session_used_at_ < config_.session_idle_max) return;
  const bool in_use = std::any_of(requests_.begin(), requests_.end(), [](const auto& request) {
    return !request->finished && request->sequence != 0;
  });
  if (!in_use) close_session();
}

// Asks a node to close the client's session. The node forwards this request to the leader if
// necessary. The request is not added to requests_, because nobody waits for its answer.
void Client::close_session() {
  if (!has_session()) return;
  Send& out = sends_.emplace_back();
  out.to = config_.nodes[target_index_];
  out.request.request_id = ++request_count_ << kAttemptBits | 1;
  out.request.operation = CloseSessionRequest{std::exchange(session_, {})};
}

// Starts opening a session if a command needs one and we have none. Stops trying when no command
// needs it any more.
void Client::maybe_open_session() {
  if (has_session() && !is_opening_session_) return;
  const bool wanted =
      !has_session() && std::any_of(requests_.begin(), requests_.end(), [](const auto& request) {
        return !request->finished && needs_session(*request);
      });
  if (wanted == is_opening_session_) return;
  is_opening_session_ = wanted;
  sessions_full_ = false;
  if (!wanted) {
    session_request().finished = true;
    ++finished_count_;
    return;
  }
  add_request().times_out_at = kNever;
  next_wake_at_ = Time::min();
}

// REQUIRES: the client is opening its session, or has just stopped.
Client::Request& Client::session_request() {
  const auto found = std::find_if(requests_.begin(), requests_.end(), [](const auto& request) {
    return !request->finished && !request->operation;
  });
  CHECK(found != requests_.end());
  return **found;
}

// A new command gets an attempt at once, and short pauses at first. So must the request for its
// session, or the command might time out in a pause that earlier commands have caused.
void Client::hurry_session(Time now) {
  Request& request = session_request();
  request.forgotten_attempt_count = request.attempt_count - (request.in_flight ? 1 : 0);
  if (!request.in_flight) schedule_retry(now, request, /*at_once=*/true);
}

void Client::send(Time now, Request& request, bool follows_previous) {
  ++request.attempt_count;
  CHECK(request.attempt_count < uint64_t{1} << kAttemptBits);
  Send& out = sends_.emplace_back();
  out.to = config_.nodes[target_index_];
  out.request.request_id = (request.number << kAttemptBits) | request.attempt_count;
  out.operation_id = request.operation_id;
  out.request.forward = config_.forward;
  out.request.follows_previous = follows_previous;
  if (!request.operation) {
    out.request.operation = OpenSessionRequest{config_.secret, config_.is_in_node};
  } else if (const auto* query = std::get_if<Query>(&*request.operation)) {
    out.request.operation = *query;
  } else if (const auto* open = std::get_if<OpenSession>(&*request.operation)) {
    out.request.operation = OpenSessionRequest{open->secret};
  } else {
    const auto& execute = std::get<Execute>(*request.operation);
    const bool falls_back = request.first_fallback_attempt != 0 && !execute.fallback.empty();
    const Bytes& command = falls_back ? execute.fallback : execute.command;
    if (const auto* keyed = std::get_if<Execute::Keyed>(&execute.identity)) {
      out.request.operation =
          ExecuteOnceRequest{keyed->key, keyed->lifetime, command, keyed->origin};
    } else if (const auto* numbered = std::get_if<Execute::Numbered>(&execute.identity)) {
      out.request.operation = ExecuteRequest{numbered->session, numbered->sequence,
                                             numbered->first_outstanding, command};
    } else {
      if (request.sequence == 0) request.sequence = next_sequence_++;
      out.request.operation =
          ExecuteRequest{session_, request.sequence, first_outstanding(), command};
    }
  }
  request.in_flight = true;
  request.target = out.to;
  request.unrefused_attempts |= attempt_bit(request.attempt_count);
  request.attempted_at = now;
  request.wake_at = now + config_.attempt_timeout;
  schedule_wake(request.wake_at);
  if (!request.first_sent_at) request.first_sent_at = now;
}

void Client::schedule_retry(Time now, Request& request, bool at_once) {
  request.in_flight = false;
  if (!config_.retry_if_maybe_applied && request.maybe_applied && is_write(request)) {
    return give_up(request, Reason::kTimedOut);
  }
  request.wake_at = now;
  schedule_wake(now);
  if (at_once) return;
  // The waiting time doubles with each attempt. Otherwise, many clients that repeat their requests
  // at the same time could overload a cluster that has just elected its leader.
  const uint64_t attempts = request.attempt_count - request.forgotten_attempt_count;
  const uint64_t doublings = std::min<uint64_t>(attempts - 1, kBackoffDoublingsMax);
  const auto backoff = static_cast<uint64_t>(config_.backoff.count()) << doublings;
  const uint64_t bits = draw(config_.seed, 1, request.number, request.attempt_count);
  request.wake_at += Duration(static_cast<int64_t>(backoff / 2 + scale(bits, backoff)));
}

void Client::add_node(NodeId node) {
  const auto found = std::find(config_.nodes.begin(), config_.nodes.end(), node);
  if (found == config_.nodes.end()) config_.nodes.push_back(node);
}

void Client::set_nodes(std::vector<NodeId> nodes) {
  CHECK(!nodes.empty());
  const NodeId target = config_.nodes[target_index_];
  config_.nodes = std::move(nodes);
  target_index_ %= config_.nodes.size();
  set_target(target);
}

void Client::set_target(NodeId node) {
  const auto found = std::find(config_.nodes.begin(), config_.nodes.end(), node);
  if (found != config_.nodes.end()) {
    target_index_ = static_cast<size_t>(found - config_.nodes.begin());
  }
}

void Client::finish(Request& request, Outcome outcome, Reason reason,
                    const ClientResponse& response) {
  if (request.finished) return;
  request.finished = true;
  ++finished_count_;
  if (request.sequence == first_outstanding_) first_outstanding_ = 0;
  const bool answered = outcome == Outcome::kOk || outcome == Outcome::kRejected;
  if (answered && (!request.operation || request.sequence != 0)) {
    // The cluster closes a session that is not used for a while, and we want to replace ours before
    // then. We do not know exactly when this request reached the cluster. To be safe, record the
    // earliest possible time: when we first sent it.
    session_used_at_ = std::max(session_used_at_, *request.first_sent_at);
  }
  if (!request.operation) {
    session_ = SessionId(response.index.value(), config_.secret);
    next_sequence_ = 1;
    first_outstanding_ = 0;
    is_opening_session_ = false;
    sessions_full_ = false;
    // The session is open, so the commands that were waiting for it can be sent. Move the client's
    // next deadline into the past, so that it sends them at the next opportunity.
    next_wake_at_ = Time::min();
    return;
  }
  if (request.chain != 0 && holds_back_request_) next_wake_at_ = Time::min();
  --open_count_;
  results_.push_back({request.operation_id, outcome, reason, response.index, response.term,
                      response.age, response.by_lease, response.reply, request.first_sent_at,
                      response.error_msg});
}

// Gives up on a request, for example after a timeout. Reports kNotApplied if we are sure that it
// was not applied and never will be, and kUnknown otherwise.
void Client::give_up(Request& request, Reason reason, const ClientResponse& response) {
  const bool unknown = is_write(request) && (request.in_flight || request.maybe_applied);
  finish(request, unknown ? Outcome::kUnknown : Outcome::kNotApplied, reason, response);
}

// Returns the lowest sequence number for which the client has no answer yet. Each command contains
// this number, so that the nodes can delete their stored answers to all earlier commands.
uint64_t Client::first_outstanding() const {
  if (first_outstanding_ != 0) return first_outstanding_;
  first_outstanding_ = next_sequence_;
  for (const auto& request : requests_) {
    if (request->finished || request->sequence == 0) continue;
    first_outstanding_ = std::min(first_outstanding_, request->sequence);
  }
  return first_outstanding_;
}

bool Client::is_write(const Request& request) {
  return request.operation && !std::holds_alternative<Query>(*request.operation);
}

// Returns true if the request is a command for which the caller gave no session and no idempotency
// key. The Client must then supply a session, so that a retry does not execute the command twice.
bool Client::needs_session(const Request& request) {
  const auto* execute = request.operation ? std::get_if<Execute>(&*request.operation) : nullptr;
  return execute != nullptr && std::holds_alternative<std::monostate>(execute->identity);
}

std::optional<Time> Client::first_sent_at(uint64_t operation_id) const {
  for (const auto& request : requests_) {
    if (request->operation && request->operation_id == operation_id) return request->first_sent_at;
  }
  return {};
}

Time Client::deadline() const {
  Time deadline = kNever;
  uint64_t chain = 0;
  for (const auto& request : requests_) {
    deadline = std::min(deadline, request->times_out_at);
    const bool follows = request->chain != 0 && request->chain == chain;
    if (!follows && !waits_for_session(*request)) deadline = std::min(deadline, request->wake_at);
    chain = request->chain;
  }
  return deadline;
}

}  // namespace tally
