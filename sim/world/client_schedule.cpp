#include "sim/world/client_schedule.h"

#include <algorithm>
#include <map>

namespace tally::sim {
namespace {

uint64_t lane_of(const ClientOperation& operation) {
  return static_cast<uint64_t>(operation.client()) * kLanesPerClient + 1 +
         static_cast<uint64_t>(operation.lane());
}

}  // namespace

std::vector<OperationId> ids_of(const std::vector<ClientOperation>& given) {
  std::map<uint64_t, uint64_t> counts;
  std::vector<OperationId> ids;
  for (const ClientOperation& each : given) ids.push_back({lane_of(each), ++counts[lane_of(each)]});
  return ids;
}

ClientSchedule::ClientSchedule(uint64_t seed, const Params& params,
                               const std::vector<ClientOperation>& given, EventQueue& queue,
                               Workload& workload)
    : seed_(seed), params_(params), queue_(queue), workload_(workload) {
  give(given);
}

void ClientSchedule::give(const std::vector<ClientOperation>& given) {
  given_.clear();
  if (!given.empty()) given_.resize(last_ordinary_lane(params_.workload()) + 1);
  for (const ClientOperation& operation : given) given_[lane_of(operation)].push_back(operation);
}

void ClientSchedule::release_until(VirtualTime end) {
  released_until_ = end;
  Lane lane;
  for (const OperationId& id : std::exchange(held_, {})) {
    lane.id = id;
    schedule_next(lane);
  }
}

void ClientSchedule::postpone(Duration pause) {
  rest_until(queue_.now() + pause);
  started_at_ += pause;
  for (StartedOperation& started : started_) started.at += pause;
}

void ClientSchedule::start(Duration first_pause_max) {
  first_pause_max_ = first_pause_max;
  started_at_ = queue_.now();
  Lane fresh;
  fresh.began_at = started_at_;
  for (uint64_t client = 0; client + 1 < client_count(); ++client) {
    for (int64_t lane = 1; lane <= params_.workload().pipeline(); ++lane) {
      fresh.id.lane = client * kLanesPerClient + static_cast<uint64_t>(lane);
      schedule_next(fresh);
    }
  }
}

// Returns how long the lane waits from now on, before it begins its next operation.
Duration ClientSchedule::think_time(const Lane& lane) const {
  const auto& workload = params_.workload();
  const auto up_to = [&](int64_t limit_us) {
    return Duration(static_cast<int64_t>(
        scale(bits(lane.id.lane, lane.id.sequence + 1, ClientAspect::kThinkTime),
              static_cast<uint64_t>(limit_us) * 1000)));
  };
  Duration pause = up_to(workload.think_us_max());
  if (const Duration burst = ms(workload.burst_ms()); burst > Duration(0)) {
    const Duration now = queue_.now().time_since_epoch();
    // The last phase has the whole load.
    const Duration until_burst =
        now > ms(params_.duration_ms()) ? Duration(0) : burst - now % (2 * burst);
    pause =
        std::min(pause, std::max(until_burst, Duration(0)) + up_to(workload.burst_think_us_max()));
  }
  // Slow answers do not make such a client send less, until all its lanes are busy.
  if (percent_chance(bits(client_of_lane(lane.id.lane), 0, ClientAspect::kOpenLoop),
                     workload.open_loop_percent())) {
    pause -= std::min(pause, queue_.now() - lane.began_at);
  }
  return pause;
}

void ClientSchedule::schedule_next(const Lane& lane) {
  const auto& workload = params_.workload();
  const auto push = [&](VirtualTime at) {
    queue_.push(at, EventKind::kClientOperation, client_of_lane(lane.id.lane),
                (lane.id.lane - 1) % kLanesPerClient);
  };
  if (!given_.empty()) {
    VirtualTime at = VirtualTime::max();
    if (lane.id.sequence < given_[lane.id.lane].size()) {
      const ClientOperation& next = given_[lane.id.lane][lane.id.sequence];
      at = started_at_ + us(next.at_us()) + Duration(next.plus_ns());
    }
    if (at < released_until_.value_or(VirtualTime::max())) return push(std::max(at, queue_.now()));
    if (released_until_) held_.insert(lane.id);
    return;
  }
  Duration pause = think_time(lane);
  if (percent_chance(bits(lane.id.lane, lane.id.sequence + 1, ClientAspect::kIdle),
                     workload.idle_percent())) {
    pause += ms(2 * workload.session_timeout_ms());
  }
  if (const Duration burst = us(params_.server().burst_us()); burst > Duration(0)) {
    pause += burst - (queue_.now() + pause).time_since_epoch() % burst;
  }
  if (const Duration beat = us(workload.think_us_max() / 2);
      beat > Duration(0) && (workload_.needs_overlaps() || workload.requests_per_key() > 0)) {
    const Duration lag = pause / 128;
    pause += beat - (queue_.now() + pause).time_since_epoch() % beat + lag;
  }
  if (lane.id.sequence == 0) pause %= first_pause_max_;
  push(queue_.now() + pause);
}

// The choice is computed from the run's seed and `started`, so it is the same on every call.
void ClientSchedule::choose(const StartedOperation& started, ClientOperation& operation) const {
  const OperationId& id = started.id;
  operation.Clear();
  if (!given_.empty()) {
    operation = given_[id.lane][id.sequence - 1];
  } else if (started.must_read || percent_chance(bits(id.lane, id.sequence, ClientAspect::kKind),
                                                 params_.workload().get_percent())) {
    workload_.draw_query(bits(id.lane, id.sequence, ClientAspect::kQuery), operation);
  } else {
    workload_.draw_command(id, operation);
  }
  if (add_details_) add_details_(id, given_.empty(), operation);
}

bool ClientSchedule::may_begin(const Lane& lane) const {
  const auto limit = given_.empty() ? static_cast<uint64_t>(params_.workload().operations_max())
                                    : given_[lane.id.lane].size();
  return !is_stopped_ && (limit == 0 || lane.id.sequence < limit);
}

bool ClientSchedule::take_turn(const Lane& lane) {
  if (is_stopped_) stopped_.push_back(lane.id);
  if (!may_begin(lane)) return false;
  if (queue_.now() >= rests_until_) return true;
  queue_.push(rests_until_, EventKind::kClientOperation, client_of_lane(lane.id.lane),
              (lane.id.lane - 1) % kLanesPerClient);
  return false;
}

void ClientSchedule::resume() {
  is_stopped_ = false;
  rests_until_ = {};
  Lane lane;
  lane.began_at = queue_.now();
  for (const OperationId& id : std::exchange(stopped_, {})) {
    lane.id = id;
    schedule_next(lane);
  }
}

void ClientSchedule::begin_next(Lane& lane) {
  ++lane.id.sequence;
  started_.push_back({queue_.now(), lane.id, queue_.now() < reads_until_});
  choose(started_.back(), lane.operation);
  lane.is_in_flight = true;
  lane.began_at = queue_.now();
}

void ClientSchedule::end(Lane& lane, std::optional<VirtualTime> sent_at, OperationResult result) {
  if (!sent_at) return end_unrecorded(lane, Operation::Status::kFailed);
  result.invoke_ns = sent_at->time_since_epoch().count();
  result.return_ns = queue_.now().time_since_epoch().count();
  end_unrecorded(lane, workload_.record(lane.id, lane.operation, std::move(result)));
}

void ClientSchedule::end_unrecorded(Lane& lane, Operation::Status status) {
  lane.is_in_flight = false;
  schedule_next(lane);
  count(status);
}

void ClientSchedule::leave_open(Lane& lane, std::optional<VirtualTime> sent_at) {
  lane.is_in_flight = false;
  if (!sent_at) return;
  count(workload_.record(lane.id, lane.operation,
                         {.invoke_ns = sent_at->time_since_epoch().count()}));
}

void ClientSchedule::count(Operation::Status status) {
  switch (status) {
    case Operation::Status::kOk: ++counts_.ok; break;
    case Operation::Status::kRejected: ++counts_.rejected; break;
    case Operation::Status::kUnknown: ++counts_.unknown; break;
    case Operation::Status::kFailed: ++counts_.failed; break;
  }
}

bool ClientSchedule::has_begun(const OperationId& id) const {
  return std::ranges::any_of(started_, [&](const StartedOperation& one) {
    return one.id.lane == id.lane && one.id.sequence == id.sequence;
  });
}

std::vector<ClientOperation> ClientSchedule::started_operations() const {
  std::vector<ClientOperation> all;
  for (const StartedOperation& started : started_) {
    ClientOperation& operation = all.emplace_back();
    choose(started, operation);
    operation.set_client(client_of_lane(started.id.lane));
    const auto lane = static_cast<int64_t>((started.id.lane - 1) % kLanesPerClient);
    const int64_t at_ns = (started.at - started_at_).count();
    operation.set_lane(lane);
    operation.set_at_us(at_ns / 1000);
    operation.set_plus_ns(at_ns % 1000);
    // Clear the fields that have their default values, so that the operations are shorter when they
    // are printed for people.
    if (lane == 0) operation.clear_lane();
    if (operation.plus_ns() == 0) operation.clear_plus_ns();
    if (operation.manner() == ClientOperation::NUMBERED) operation.clear_manner();
  }
  return all;
}

}  // namespace tally::sim
