#include "sim/world/host.h"

#include <algorithm>
#include <utility>

#include "core/check.h"
#include "core/draw.h"
#include "sim/plan/streams.h"
#include "sim/world/sim_tcp.h"

namespace tally::sim {

Host::Host(const HostEnv& env, uint32_t number)
    : env_(env), disk_(*this), number_(number), seed_(env.seed) {
  const auto& clock = env_.params.clock();
  const auto draw_up_to = [&](uint64_t aspect, int64_t bound) {
    if (bound == 0) return int64_t{0};
    const uint64_t bits = draw(env_.seed, static_cast<uint64_t>(Stream::kClock), number_, aspect);
    return static_cast<int64_t>(scale(bits, static_cast<uint64_t>(bound) + 1));
  };
  clock_offset_ = us(draw_up_to(1, clock.offset_ms_max() * 1000));
  clock_rate_ = kMillion - clock.rate_ppm_max() + draw_up_to(2, 2 * clock.rate_ppm_max());
  set_disk_latency(env_.params.disk());
}

void Host::set_disk_latency(const Params::Disk& disk) {
  disk_.set_latency({.write_min = us(disk.write_us_min()),
                     .write_max = us(disk.write_us_max()),
                     .sync_min = us(disk.sync_us_min()),
                     .sync_max = us(disk.sync_us_max()),
                     .bytes_per_ms = static_cast<uint64_t>(disk.bytes_per_ms())});
}

void Host::make_ordinary(Duration call_max) {
  const Params::Disk& disk = env_.params.disk();
  const auto capped = [&](int64_t time_us) { return std::min(us(time_us), call_max); };
  disk_.set_latency({.write_min = capped(disk.write_us_min()),
                     .write_max = capped(disk.write_us_max()),
                     .sync_min = capped(disk.sync_us_min()),
                     .sync_max = capped(disk.sync_us_max())});
  set_disk_faults({});
  is_ordinary_ = true;
}

uint64_t Host::election_seed() const {
  return draw(seed_, static_cast<uint64_t>(Stream::kElection), number_);
}

void Host::start() {
  CHECK(state_ == State::kDown);
  ++start_count_;
  state_ = State::kUp;
  refusal_.clear();
  if (env_.tcp != nullptr) env_.tcp->power_on(number_);
  create_node();
  if (!refusal_.empty()) return kill();
  end_callback();
}

void Host::drop_node() {
  disk_.detach_client();
  if (env_.tcp != nullptr) env_.tcp->end_process(number_);
  destroy_node();
  deadline_ = kNever;
  timer_at_ = VirtualTime::max();
  ++timer_generation_;
  wake_pending_ = false;
  for (const Event& event : deferred_events_) {
    if (event.kind == EventKind::kDeliver) env_.network.drop(event.a);
  }
  deferred_events_.clear();
  crashing_ = false;
}

void Host::cut_power_of_sockets() {
  if (env_.tcp != nullptr) env_.tcp->power_off(number_);
}

void Host::crash() {
  if (state_ == State::kDown) return;
  cut_power_of_sockets();
  drop_node();
  disk_.crash();
  disk_free_at_ = {};
  disk_slowed_until_ = std::min(disk_slowed_until_, env_.queue.now());
  state_ = State::kDown;
}

void Host::kill() {
  if (state_ == State::kDown) return;
  drop_node();
  state_ = State::kDown;
}

std::string Host::damage(const Fault& fault) {
  const auto place = static_cast<uint64_t>(fault.place());
  std::string what;
  switch (fault.kind()) {
    case BIT_ROT: what = disk_.flip_bit(place, fault.file()); break;
    case MISDIRECTED_WRITE: what = disk_.misdirect_write(place, fault.file()); break;
    case READ_ERROR: what = disk_.make_unreadable(place, fault.file()); break;
    case WIPE:
      disk_.wipe();
      what = "its disk is wiped";
      break;
    case OLD_COPY:
      if (!disk_copy_) break;  // NEW_DISK has replaced the disk since then, and deleted the copy
      disk_.restore(*disk_copy_);
      what = "its disk is replaced with an older copy";
      break;
    default: CHECK(false, "fault kind {} is no damage", static_cast<int>(fault.kind()));
  }
  if (!what.empty()) first_start_after_damage_ = start_count_ + 1;
  return what;
}

void Host::pause() {
  if (state_ == State::kUp) state_ = State::kPaused;
}

void Host::resume() {
  if (state_ != State::kPaused) return;
  state_ = State::kUp;
  resumed_at_ = env_.queue.now();
  for (const Event& event : deferred_events_) {
    env_.queue.push(env_.queue.now(), event.kind, event.who, event.a);
  }
  deferred_events_.clear();
}

void Host::freeze() { state_ = State::kFrozen; }

bool Host::on_timer(uint64_t generation) {
  if (!timer_is_current(generation)) return false;
  timer_at_ = VirtualTime::max();
  if (!has_process()) return false;
  // The node has moved its deadline to a later time since this timer event was scheduled. So do not
  // wake the node yet, but schedule another timer event.
  if (now() < deadline_) {
    rearm_timer();
    return false;
  }
  return wake_node();
}

bool Host::on_wake(uint64_t incarnation) {
  if (incarnation != start_count_ || !wake_pending_) return false;
  wake_pending_ = false;
  return has_process() && wake_node();
}

bool Host::on_disk(uint64_t operation) {
  disk_.complete(operation);
  return request_wake();
}

// New input has arrived for the node. Either run the node now, or wait a short random time so that
// it can handle several inputs together. Returns true only if the node ran now and is still alive.
bool Host::request_wake() {
  if (crashing_ || !has_process()) return end_callback();
  const int64_t grouping_us = env_.params.raft().grouping_us();
  if (grouping_us == 0 || is_ordinary_) return wake_node();
  if (wake_pending_) return false;
  wake_pending_ = true;
  // Wake the node a little later, so that more messages can arrive and be handled in one batch.
  const uint64_t key = draw_key(env_.params.steady_ms(), env_.queue.now(), ++wake_count_);
  const uint64_t bits = draw(seed_, static_cast<uint64_t>(Stream::kGrouping), number_, key);
  // Turn the random bits into a delay of at most `grouping_us` microseconds.
  const uint64_t after = scale(bits, static_cast<uint64_t>(us(grouping_us).count()));
  env_.queue.push(env_.queue.now() + Duration(static_cast<int64_t>(after)), EventKind::kWake,
                  number_, start_count_);
  return false;
}

bool Host::wake_node() {
  run_node();
  return end_callback();
}

// Call this after each call into the node. Destroys the node if it crashed or stopped during the
// call. Returns true if it is still alive.
bool Host::end_callback() {
  if (state_ == State::kDown) return false;
  if (crashing_ || !has_process()) {
    exit_reason_ = crashing_ ? ExitReason::kCrashPoint : ExitReason::kStopped;
    if (crashing_) {
      // The simulator has cut the power during a disk call. Unsynced writes may be lost.
      crash();
    } else {
      // The node has exited, but the host still has power. So use kill(), which removes the
      // process but keeps unsynced writes in the page cache.
      kill();
    }
    return false;
  }
  return true;
}

Time Host::to_local_time(VirtualTime at) const {
  // Compute `ns * clock_rate_ / kMillion` without overflowing 64 bits: handle the whole
  // milliseconds and the remaining nanoseconds separately.
  const int64_t ns = at.time_since_epoch().count();
  const int64_t passed = ns / kMillion * clock_rate_ + ns % kMillion * clock_rate_ / kMillion;
  return Time(Duration(passed)) + clock_offset_;
}

VirtualTime Host::to_virtual_time(Time local_time) const {
  const __int128 scaled =
      static_cast<__int128>((local_time - clock_offset_).time_since_epoch().count()) * kMillion;
  const auto at = static_cast<int64_t>((scaled + clock_rate_ - 1) / clock_rate_);
  return VirtualTime(Duration(at));
}

void Host::set_deadline(Time deadline) {
  if (deadline == deadline_ && timer_at_ != VirtualTime::max()) return;
  deadline_ = deadline;
  rearm_timer();
}

// Makes sure that a timer event is scheduled at or before the node's deadline.
void Host::rearm_timer() {
  if (deadline_ == kNever) return;
  // No new timer is needed if one is already set to fire before the deadline. Check this first, to
  // avoid the slow division in to_virtual_time().
  if (timer_at_ != VirtualTime::max() && to_local_time(timer_at_) < deadline_) return;
  const VirtualTime at = std::max(to_virtual_time(deadline_), env_.queue.now());
  // Nodes postpone their deadlines all the time, and a new timer event for each change would flood
  // the queue. So if a deadline moves from 100 ms to 150 ms, keep the event at 100 ms. When it
  // fires, on_timer() sees that it is too early, and schedules an event at 150 ms.
  if (at >= timer_at_) return;
  timer_at_ = at;
  env_.queue.push(at, EventKind::kTimer, number_, ++timer_generation_);
}

void Host::disk_schedule(uint64_t op_id, Duration delay) {
  const VirtualTime done_at = std::max(env_.queue.now(), disk_free_at_) + delay;
  if (env_.params.disk().bytes_per_ms() > 0 && !is_ordinary_) disk_free_at_ = done_at;
  if (is_disk_slowed_) disk_slowed_until_ = std::max(disk_slowed_until_, done_at);
  env_.queue.push(done_at, EventKind::kDisk, number_, op_id);
}

uint64_t Host::disk_draw(uint64_t file_key, uint64_t ordinal, uint64_t aspect, uint64_t key) {
  const uint64_t when = draw_key(env_.params.steady_ms(), env_.queue.now(), ordinal);
  return draw(seed_, static_cast<uint64_t>(Stream::kDisk), number_, file_key, when, aspect, key);
}

void Host::disk_point(DiskPoint point, std::string_view file) {
  if (point == DiskPoint::kAfterWrite || point == DiskPoint::kAfterSync) after_disk_change(file);
  const auto number = static_cast<size_t>(point);
  const uint64_t ordinal = ++point_counts_[number];
  if (!crash_points_.next[number] && !crash_points_.ordinals[number].contains(ordinal)) return;
  last_crash_point_ = point;
  crashing_ = true;
  disk_.freeze();
  cut_power_of_sockets();
}

}  // namespace tally::sim
