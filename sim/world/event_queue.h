// EventQueue holds the pending events of a simulated run and its virtual time.
//
// Events are handled in time order, and events with the same time in the order in which they were
// pushed. So repeating a run always gives the same order.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <vector>

#include "core/check.h"
#include "core/types.h"

namespace tally::sim {

// The true time of the simulated world, which starts at 0. Nodes never see it, because they read
// the clock of their own host, which may be wrong.
struct VirtualClock {
  using duration = Duration;
  using rep = duration::rep;
  using period = duration::period;
  static constexpr bool is_steady = true;
};
using VirtualTime = std::chrono::time_point<VirtualClock, Duration>;

inline constexpr int64_t kMillion = 1'000'000;
// Parameters and scenarios use whole milliseconds or microseconds. These functions convert them to
// Duration.
constexpr Duration ms(int64_t count) { return Duration(count * kMillion); }
constexpr Duration us(int64_t count) { return Duration(count * 1000); }

// Returns a number from which random values are computed, together with the seed. The values are
// the delays and other random properties of messages, disk calls, and wake-ups of nodes. The random
// streams kNetwork, kDisk and kGrouping use it (see sim/plan/streams.h).
//
// If `steady_ms` is 0, the function returns `ordinal`, so each message, disk call or wake-up gets
// its own random value. Otherwise it returns the number of the current interval of `steady_ms`
// milliseconds, so everything within one interval gets the same random value. This helps when a
// failing run is shrunk to a smaller one that still fails: if one message is removed, the delays of
// later messages stay the same.
inline uint64_t draw_key(int64_t steady_ms, VirtualTime now, uint64_t ordinal) {
  if (steady_ms == 0) return ordinal;
  return static_cast<uint64_t>(now.time_since_epoch() / std::chrono::milliseconds(steady_ms));
}

// The kinds of events. Each event also carries two numbers, `who` and `a`, whose meaning is
// explained below for each kind. Hosts, clients and faults are numbered from 0.
enum class EventKind : uint8_t {
  // A host starts its node. `who` is the host.
  kStart = 1,
  // A message arrives at a host. Event::who is the receiving host, and Event::a is the id of the
  // message.
  kDeliver,
  // A node's timer expires. Event::who is the node's host, and Event::a is the timer's serial
  // number. The host ignores the event if a newer timer has replaced this one.
  kTimer,
  // A node wakes up to handle its waiting input. The event's fields are:
  // - `who`: the host on which the node runs.
  // - `a`: how often the node has been started. This lets us ignore a wake-up that was scheduled
  //   before a restart.
  kWake,
  // A disk call, such as a write or a sync, completes. Event::who is the host that made the call,
  // and Event::a is the id of the call.
  kDisk,
  // A message arrives at a client. The field `who` is the client. The field `a` is the id of the
  // message in SimNetwork.
  kClientReceive,
  // A client notices that its connection to a node is broken. The event stores the client's number
  // in Event::who, and the node's id in Event::a.
  kClientConnectionLost,
  // It is time for a client thread to send its next request. Event::who is the client's number, and
  // Event::a is the thread's number.
  kClientOperation,
  // A client's timer expires. Event::who is the client, and Event::a is the timer's serial number.
  // The client ignores the event if a newer timer has replaced this one.
  kClientTimer,
  // A fault begins. Event::a is its index in the list of planned faults.
  kFault,
  // Some faults act at regular intervals. For example, a flapping network link is cut, restored,
  // cut again, and so on. This event triggers one such step. Its field Event::a identifies the
  // fault, as an index into the run's list of faults.
  kFaultStep,
  // A fault ends. Event::a is its index in the list of planned faults.
  kFaultEnd,
  // Time is up for the current phase of the run (injecting faults, or waiting for the nodes to
  // recover). The event carries no data.
  kPhase,
  // Some clients run in the same process as a node, and read from it directly. This event starts
  // one such read. Event::who is the host.
  kLocalRead,
  // Something of a TCP connection arrives at a machine. `who` is the machine: a host, or the number
  // of hosts plus a client. `a` is for SimTcp::on_segment().
  kSegment,
  // The sockets of a host have become ready while it was paused. `who` is the host.
  kSocketsReady,
  // A timer of a program on a client's machine expires, at the server level. `who` is the client.
  kClientWake,
  // The stage with the number `a` begins (see sim/world/stages.h).
  kStage,
};

// Events are small and cheap to copy. They do not contain messages or disk calls, only their ids.
// The data itself stays in SimNetwork or SimDisk.
struct Event {
  VirtualTime at;
  // 1 for the first event that was pushed, 2 for the second, and so on. Events with the same time
  // are handled in this order.
  uint64_t order = 0;
  EventKind kind = EventKind::kStart;
  // The meaning of `who` and `a` depends on `kind`: see EventKind.
  uint32_t who = 0;
  uint64_t a = 0;
};

class EventQueue {
 public:
  // The current time of the simulation, which is the time of the event that was popped last.
  VirtualTime now() const { return now_; }
  bool empty() const { return size() == 0; }
  size_t size() const { return soon_count_ + heap_.size(); }

  // Schedules an event. For example, push(t, EventKind::kDeliver, 2, 17) delivers message 17 to
  // host 2 at time t.
  // REQUIRES: at >= now()
  void push(VirtualTime at, EventKind kind, uint32_t who, uint64_t a = 0) {
    CHECK(at >= now_);
    const uint64_t order = ++pushed_count_;
    if (remembers_origins_) origins_.push_back(current_event_);
    if (soon_count_ == soon_.size()) {
      if (at >= soon_.front().at) return push_to_heap({at, order, kind, who, a});
      push_to_heap(soon_.front());
      std::copy(soon_.begin() + 1, soon_.end(), soon_.begin());
      --soon_count_;
    }
    size_t place = soon_count_++;
    // At the same time, the older event comes first.
    for (; place > 0 && soon_[place - 1].at <= at; --place) soon_[place] = soon_[place - 1];
    soon_[place] = {at, order, kind, who, a};
  }

  // Makes the queue remember, for each event, which earlier event has scheduled it. This is needed
  // to explain a failure later.
  // REQUIRES: nothing has been pushed yet.
  void remember_origins() { remembers_origins_ = true; }
  // Tells the queue which event is being handled now. The queue records it as the cause of all
  // events that are pushed from now on.
  void set_current_event(uint64_t number) { current_event_ = number; }
  // Returns the number of the earlier event that caused `event`, or 0 if no event caused it.
  // REQUIRES: remember_origins() was called.
  uint64_t origin_of(const Event& event) const { return origins_[event.order - 1]; }

  // Removes and returns the next event, and moves now() to its time.
  // REQUIRES: !empty()
  Event pop() {
    const bool is_soon =
        soon_count_ > 0 && (heap_.empty() || is_later(heap_.front(), soon_[soon_count_ - 1]));
    const Event next = is_soon ? soon_[--soon_count_] : pop_from_heap();
    now_ = next.at;
    return next;
  }

 private:
  static bool is_later(const Event& a, const Event& b) {
    return a.at != b.at ? a.at > b.at : a.order > b.order;
  }
  void push_to_heap(const Event& event) {
    heap_.push_back(event);
    std::push_heap(heap_.begin(), heap_.end(), [](auto& a, auto& b) { return is_later(a, b); });
  }
  Event pop_from_heap() {
    std::pop_heap(heap_.begin(), heap_.end(), [](auto& a, auto& b) { return is_later(a, b); });
    const Event next = heap_.back();
    heap_.pop_back();
    return next;
  }

  VirtualTime now_{};
  uint64_t pushed_count_ = 0;
  bool remembers_origins_ = false;
  uint64_t current_event_ = 0;
  // For each pushed event, the number of the earlier event that caused it. The elements are in push
  // order. Empty unless remember_origins() was called.
  std::vector<uint64_t> origins_;
  // Most events are due soon after they are pushed. They are kept in this small array, which is
  // faster than a heap. The first `soon_count_` elements are in use, sorted from the latest time to
  // the earliest. If the array is full, the event with the latest time goes to `heap_`.
  std::array<Event, 32> soon_;
  size_t soon_count_ = 0;
  std::vector<Event> heap_;
};

}  // namespace tally::sim
