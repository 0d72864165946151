#include "core/node/write_queue.h"

#include "core/check.h"

namespace tally {
namespace {

// So many lines may keep their places without a write.
constexpr size_t kEmptyLinesMax = 100'000;

// Returns a number for the session that the request opens, uses or closes, or 0. It depends on the
// secret, so that nobody can fill the line of another.
uint64_t session_tag_of(const ClientRequest& request) {
  if (const auto* open = std::get_if<OpenSessionRequest>(&request.operation))
    return open->secret.low;
  if (const auto* execute = std::get_if<ExecuteRequest>(&request.operation)) {
    return execute->session.secret.low + execute->session.number;
  }
  // A key has no session. In one line for a whole follower, others would take the place that a
  // refused client has waited for. Administrators have no address, and are trusted with a line
  // for each key.
  if (const auto* once = std::get_if<ExecuteOnceRequest>(&request.operation)) {
    if (!request.forwarded) return 0;
    return once->origin != Origin(0) ? once->origin.value() : once->key.high;
  }
  const auto* close = std::get_if<CloseSessionRequest>(&request.operation);
  return close == nullptr ? 0 : close->session.secret.low + close->session.number;
}

}  // namespace

void WriteQueue::push(Write&& write) {
  if (lines_.size() > writes_.size() + kEmptyLinesMax) {
    std::erase_if(lines_, [](const auto& line) { return line.second.writes.empty(); });
  }
  // A client's address may change from one attempt to the next, but its session does not.
  const Endpoint sender = is_client(write.client) ? Endpoint(0) : write.client;
  uint64_t& session = last_sessions_[sender];
  if (!write.request.follows_previous) session = session_tag_of(write.request);
  const LineId id(session == 0 ? write.client : sender, session);
  const auto [line, is_new] = lines_.try_emplace(id);
  if (is_new) line->second.ticket = take_place(sender, write.request);
  turns_.try_emplace(line->second.ticket, id);
  line->second.writes.push_back(writes_.insert(writes_.end(), {std::move(write), id}));
}

// Returns the ticket for a new line. A session inherits that of the request which has opened it.
uint64_t WriteQueue::take_place(Endpoint sender, const ClientRequest& request) {
  const auto* execute = std::get_if<ExecuteRequest>(&request.operation);
  if (execute == nullptr || execute->session.number == 0) return next_ticket_++;
  const auto opener = lines_.find({sender, execute->session.secret.low});
  if (opener == lines_.end() || !opener->second.writes.empty()) return next_ticket_++;
  return lines_.extract(opener).mapped().ticket;
}

WriteQueue::Write WriteQueue::take_next() {
  CHECK(!turns_.empty());
  const LineId id = turns_.extract(turns_.begin()).mapped();
  Line& line = lines_.at(id);
  Write write = take_first_of(line);
  if (line.writes.empty()) {
    if (!std::holds_alternative<OpenSessionRequest>(write.request.operation)) lines_.erase(id);
  } else {
    line.ticket = next_ticket_++;
    turns_.emplace(line.ticket, id);
  }
  return write;
}

std::vector<WriteQueue::Write> WriteQueue::take_oldest() {
  Line& line = lines_.at(writes_.front().line);
  CHECK(line.writes.front() == writes_.begin());
  std::vector<Write> chain;
  do {
    chain.push_back(take_first_of(line));
  } while (!line.writes.empty() && line.writes.front()->write.request.follows_previous);
  if (line.writes.empty()) turns_.erase(line.ticket);
  return chain;
}

WriteQueue::Write WriteQueue::take_first_of(Line& line) {
  Write write = std::move(line.writes.front()->write);
  writes_.erase(line.writes.front());
  line.writes.pop_front();
  return write;
}

}  // namespace tally
