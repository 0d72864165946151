#include "core/node/write_queue.h"

#include "core/check.h"

namespace tally {
namespace {

// So many lines may keep their places without a write.
constexpr size_t kEmptyLinesMax = 100'000;

uint64_t session_number_in(const ClientRequest& request) {
  if (const auto* execute = std::get_if<ExecuteRequest>(&request.operation)) {
    return execute->session.number;
  }
  const auto* close = std::get_if<CloseSessionRequest>(&request.operation);
  return close == nullptr ? 0 : close->session.number;
}

}  // namespace

void WriteQueue::push(Write&& write) {
  if (lines_.size() > writes_.size() + kEmptyLinesMax) {
    std::erase_if(lines_, [](const auto& line) { return line.second.empty(); });
    std::erase_if(turns_, [&](const LineId& id) { return !lines_.contains(id); });
  }
  uint64_t& session = last_sessions_[is_client(write.client) ? Endpoint(0) : write.client];
  if (!write.request.follows_previous) session = session_number_in(write.request);
  const LineId id(write.client, session);
  const auto [line, is_new] = lines_.try_emplace(id);
  if (is_new) turns_.push_back(id);
  line->second.push_back(writes_.insert(writes_.end(), {std::move(write), id}));
}

WriteQueue::Write WriteQueue::take_next() {
  CHECK(!empty() && turns_.size() == lines_.size());
  for (;;) {
    const auto line = lines_.find(turns_.front());
    turns_.pop_front();
    if (!line->second.empty()) {
      turns_.push_back(line->first);
      return take_first_of(line->second);
    }
    lines_.erase(line);
  }
}

std::vector<WriteQueue::Write> WriteQueue::take_oldest() {
  Line& line = lines_.at(writes_.front().line);
  CHECK(line.front() == writes_.begin());
  std::vector<Write> chain;
  do {
    chain.push_back(take_first_of(line));
  } while (!line.empty() && line.front()->write.request.follows_previous);
  return chain;
}

WriteQueue::Write WriteQueue::take_first_of(Line& line) {
  Write write = std::move(line.front()->write);
  writes_.erase(line.front());
  line.pop_front();
  return write;
}

}  // namespace tally
