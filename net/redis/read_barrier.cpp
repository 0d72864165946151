#include "net/redis/read_barrier.h"

#include <algorithm>
#include <utility>

#include "net/redis/errors.h"

namespace tally {
namespace {

// The delay before a refused question is asked again.
constexpr Duration kRetryDelay = std::chrono::milliseconds(10);
// Without an answer after this time, the question was probably lost.
constexpr Duration kAnswerTimeout = std::chrono::seconds(1);

}  // namespace

void ReadBarrier::hold(RedisConnection& connection, size_t input_bytes, Duration wait_max) {
  connection.awaits_read_index = true;
  connection.covered_bytes = input_bytes;
  connection.read_deadline = parts_.now + std::min(wait_max, parts_.config.limits.request_timeout);
  check_at_ = std::min(check_at_, connection.read_deadline);
  next_.push_back(connection.index);
}

void ReadBarrier::hold_again(RedisConnection& connection, size_t input_bytes, Duration wait_max) {
  hold(connection, input_bytes, std::min(wait_max, connection.read_deadline - parts_.now));
  ask_at_ = parts_.now + kRetryDelay;
}

void ReadBarrier::submit() {
  if (parts_.now >= answer_due_at_) ask_again(parts_.now);
  if (parts_.now >= check_at_) fail_overdue();
  if (answer_due_at_ != kNever || read_index_ || next_.empty() || parts_.now < ask_at_) return;
  answer_due_at_ = parts_.now + kAnswerTimeout;
  covered_.assign(next_.begin(), next_.end());
  next_.clear();
  parts_.owner.on_redis_request(
      {endpoint_, endpoint_of(parts_.config.node),
       ClientRequest{.request_id = ++request_id_, .operation = ReadIndexRequest{}}});
}

void ReadBarrier::on_response(const ClientResponse& response) {
  if (answer_due_at_ == kNever || response.request_id != request_id_) return;
  answer_due_at_ = kNever;
  if (response.outcome == Outcome::kOk) {
    if (!covered_.empty()) read_index_ = response.index;
  } else if (response.reason == Reason::kNoMajority) {
    // There has been no leader for longer than an election takes, so waiting is unlikely to help.
    for (const uint32_t index : covered_) failed_.push_back({index, kNoLeader});
    covered_.clear();
  } else {
    ask_again(parts_.now + kRetryDelay);
  }
}

void ReadBarrier::ask_again(Time at) {
  answer_due_at_ = kNever;
  ask_at_ = at;
  next_.insert(next_.begin(), covered_.begin(), covered_.end());
  covered_.clear();
}

void ReadBarrier::fail_overdue() {
  check_at_ = kNever;
  const bool is_behind = read_index_ && !is_up_to_date();
  const auto fail_if_overdue = [&](uint32_t index) {
    const Time due_at = connections_.at(index).read_deadline;
    if (due_at > parts_.now) {
      check_at_ = std::min(check_at_, due_at);
      return false;
    }
    failed_.push_back({index, is_behind ? kBehindLeader : kNoLeader});
    return true;
  };
  if (!is_up_to_date()) std::erase_if(covered_, fail_if_overdue);
  std::erase_if(next_, fail_if_overdue);
  if (covered_.empty()) read_index_.reset();
}

bool ReadBarrier::is_up_to_date() const {
  return read_index_ && parts_.owner.redis_state().applied_index() >= *read_index_;
}

bool ReadBarrier::is_out_of_reach() const {
  return read_index_ && parts_.owner.redis_is_out_of_reach(*read_index_);
}

std::optional<ReadBarrier::Released> ReadBarrier::release() {
  Failed next{};
  const bool asks_leader = failed_.empty() && is_out_of_reach();
  if (!failed_.empty()) {
    next = failed_.front();
    failed_.pop_front();
  } else if (asks_leader || is_up_to_date()) {
    next = {covered_.front(), asks_leader ? kBehindLeader : std::string_view()};
    covered_.pop_front();
    if (covered_.empty()) read_index_.reset();
  } else {
    return {};
  }
  RedisConnection& connection = connections_.at(next.index);
  connection.awaits_read_index = false;
  return Released{connection, {connection.covered_bytes, next.error, asks_leader}};
}

Time ReadBarrier::deadline() const {
  if (!failed_.empty() || is_up_to_date() || is_out_of_reach()) return Time::min();
  const bool asks = answer_due_at_ == kNever && !read_index_ && !next_.empty();
  return std::min({check_at_, answer_due_at_, asks ? ask_at_ : kNever});
}

}  // namespace tally
