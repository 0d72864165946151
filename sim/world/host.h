// Host is a simulated computer with a clock, a disk and, while it is up, one running node.
//
// The clock and the disk survive a crash, but the node does not. For its node, the host implements
// the interface Clock. For its disk, it implements SimDiskHost.
//
// The simulated world knows a node only through the virtual functions of this class. ProcessHost
// implements them for real programs. RaftHost adds what nodes with leaders and logs show.
//
// A host also does the following:
// - It stores the events for a paused node until the node resumes.
// - It makes the node run when input has arrived: either immediately, or after a random delay, so
//   that the node handles several inputs together.
// - It can crash the node in the middle of a callback, exactly at a chosen disk call. The node's
//   code continues until the callback returns, but nothing that it does after the disk call has an
//   effect. The host then destroys the node.
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "core/env.h"
#include "sim/plan/scenario.pb.h"
#include "sim/world/disk/sim_disk.h"
#include "sim/world/event_queue.h"
#include "sim/world/sim_network.h"

namespace tally::sim {

class SimTcp;

class Workload;

// The parts of the simulated world that all hosts of a run share. They must outlive the hosts.
struct HostEnv {
  uint64_t seed;
  const Params& params;
  EventQueue& queue;
  SimNetwork& network;
  Workload& workload;
  SimTcp* tcp = nullptr;  // null: the hosts have no sockets
};

class Host : public tally::Clock, private SimDiskHost {
 public:
  enum class State : uint8_t {
    // No node runs: it has not been started, has crashed, has stopped, or has refused to start.
    kDown,
    kUp,
    // The node exists, but does not run. Its events are stored until resume().
    kPaused,
    // The host is stopped for the rest of the run. At the end of a run, the simulator freezes some
    // hosts to test whether the others can make progress without them.
    kFrozen,
  };

  // `number` is the index of the host, starting at 0. Its node has the id `number` + 1.
  Host(const HostEnv& env, uint32_t number);

  // Starts a node that recovers from the data on the disk. If the node refuses to start, the host
  // stays down, and refusal() says why.
  // REQUIRES: the host is down.
  void start();
  // Simulates a power loss. Writes that were not synced may be lost; random numbers derived from
  // the seed decide which. Does nothing if the host is down.
  void crash();
  // Decides what the next crash() takes.
  virtual void choose_loss(Fault::Loss /*loss*/) {}
  // Kills only the node's process. The host keeps its power, so everything that the node wrote
  // stays in the page cache. Does nothing if the host is down.
  void kill();
  // Pauses the node until resume(). Does nothing unless the host is up.
  void pause();
  // Resumes a paused node. Events that arrived during the pause are now delivered in their original
  // order.
  void resume();
  // Stops this host for the rest of the run. At the end of a run, the simulator uses this to test
  // whether the other hosts can make progress without it.
  void freeze();
  // Sets the host's clock forward by `by`. The node's timer then expires earlier, because it uses
  // this clock.
  virtual void jump_clock(Duration by) {
    clock_offset_ += by;
    clock_reading_ += by;
    rearm_timer();
  }
  // The combined effect of all active faults on this host's disk.
  struct DiskFaults {
    // Disk calls take this many times as long as normal.
    uint32_t slowdown = 1;
    // Disk calls hang: none completes until the fault ends.
    bool stalled = false;
    // The next sync of a file whose name begins like this fails. "" includes the directory.
    std::optional<std::string_view> failing_sync;
    // The total size that the files on the disk may have, in bytes.
    uint64_t capacity = UINT64_MAX;
    bool is_copy_on_write = false;  // see SimDisk::set_copy_on_write()
  };
  // A call that has begun on a slowed disk stays slow after the fault. Returns when the last ends.
  VirtualTime disk_slowed_until() const { return disk_slowed_until_; }
  void set_disk_faults(const DiskFaults& faults) {
    disk_.set_slowdown(faults.slowdown);
    is_disk_slowed_ = faults.slowdown > 1;
    if (disk_stalled_ != faults.stalled) disk_.set_stalled(faults.stalled);
    disk_stalled_ = faults.stalled;
    disk_.fail_next_sync(faults.failing_sync);
    disk_.set_capacity(faults.capacity);
    disk_.set_copy_on_write(faults.is_copy_on_write);
  }
  void set_disk_latency(const Params::Disk& disk);
  // From now on, the disk has room, no queue, and no call that takes longer than `call_max`, and
  // the node handles each input at once.
  void make_ordinary(Duration call_max);
  // Damages the data on this host's disk. Returns a description for the trace, or "" if there was
  // nothing to damage.
  // REQUIRES: `fault` is of a kind that damages data.
  virtual std::string damage(const Fault& fault);
  // Stores a copy of the disk's current content. The simulated fault OLD_COPY later replaces the
  // content of the disk with this copy, as if somebody had restored an old backup.
  void copy_disk() { disk_copy_ = disk_.copy(); }
  // Returns true if this host's disk was damaged, and its node has not yet restarted and fully
  // recovered (log restored, able to vote again).
  bool is_damaged() const { return first_start_after_damage_ != 0; }
  // Returns true while no fault may hit this host.
  bool is_shielded() const { return is_shielded_; }
  virtual bool is_spared(FaultKind /*kind*/) const { return is_shielded_; }
  // Says when the simulator should crash this host. A crash can happen before a disk write, after a
  // write, before a sync, or after a sync. The enum DiskPoint names these four moments.
  struct CrashPoints {
    // Says where the host should crash next, indexed by DiskPoint. For example, next[kBeforeSync] =
    // true means "crash just before the next sync".
    std::array<bool, 4> next{};
    // The host counts its disk writes and syncs over the whole run. It crashes when a count reaches
    // a number listed here. For example, ordinals[kBeforeSync] = {3} means "crash just before the
    // third sync".
    std::array<std::set<uint64_t>, 4> ordinals;
  };
  void set_crash_points(CrashPoints&& points) { crash_points_ = std::move(points); }
  // Returns how many times this host has reached `point`, such as "just before a sync". The count
  // covers the whole run, and is not reset by a restart.
  uint64_t point_count(DiskPoint point) const { return point_counts_[static_cast<size_t>(point)]; }
  // Returns where this host last crashed during a disk call, for example "just before a sync".
  // REQUIRES: the host has crashed during a disk call at least once.
  DiskPoint last_crash_point() const { return *last_crash_point_; }

  // `listener` is FaultRunner::on_step().
  void on_step(std::function<bool(const NodeStep&)> listener) {
    step_listener_ = std::move(listener);
  }
  // Returns false if the node's code always runs to the end of its turn.
  virtual bool can_wait_at_step() const { return false; }

  // Each function below passes an event to the node. It returns true if the node has handled the
  // event and is still alive. An event that the node has only queued for later does not count as
  // handled.

  bool on_timer(uint64_t generation);
  // Wakes the node, so that it handles the input that is waiting. `incarnation` is the value that
  // start_count() had when the wake-up was scheduled. If the node has restarted since then, the
  // wake-up is ignored.
  bool on_wake(uint64_t incarnation);
  bool on_disk(uint64_t operation);
  bool on_sockets_ready() { return has_process() && request_wake(); }
  // Stores an event that arrives while the host is paused. The event is handled when the host
  // resumes.
  void defer_event(const Event& event) { deferred_events_.push_back(event); }
  // Returns true if `generation` is the number of the newest timer event. Older timer events are
  // out of date and must be ignored.
  bool timer_is_current(uint64_t generation) const { return generation == timer_generation_; }

  // Replaces the host's random seed. The seed determines the delays of the disk, what a crash does
  // to the disk, and the node's election timeouts.
  virtual void set_seed(uint64_t seed) { seed_ = seed; }

  // The host's number, from 0.
  uint32_t number() const { return number_; }
  // The id of the node that runs on this host. Hosts are numbered from 0, and nodes from 1.
  NodeId id() const { return NodeId(number_ + 1); }
  State state() const { return state_; }
  // Returns true if the node's process is alive, even if the simulator has suspended it. Returns
  // false before the node's first start, and after it has crashed or exited.
  virtual bool has_node() const = 0;
  // Like has_node(), but also true while a process prepares to start its node, or is about to exit.
  virtual bool has_process() const { return has_node(); }
  // How long after a process has ended by itself the next one starts.
  virtual Duration restart_delay() const { return Duration(0); }
  // Returns true while not even healing or the end of a fault can shorten that time.
  virtual bool is_backing_off() const { return false; }
  // Says for the trace why the last process has ended by itself.
  virtual std::string exit_text() const { return "stops itself after an error"; }
  const SimDisk& disk() const { return disk_; }
  // How many times a node was started on this host.
  uint64_t start_count() const { return start_count_; }
  // A node can go down while its code is running. This enum says why:
  // - kNone: it did not go down.
  // - kCrashPoint: the simulator crashed the host during a disk call.
  // - kStopped: the node shut itself down, for example because a sync failed.
  enum class ExitReason : uint8_t { kNone, kCrashPoint, kStopped };
  // Returns the reason why the node went down (a crash or its own shutdown), and then clears that
  // reason. Returns kNone if there is nothing new to report.
  ExitReason take_exit_reason() { return std::exchange(exit_reason_, ExitReason::kNone); }
  // The reason why the node refused to start. Empty if the last start succeeded.
  const std::string& refusal() const { return refusal_; }

  // Returns the current time on this host's own clock, which may be wrong.
  Time clock() const {
    if (clock_read_at_ == env_.queue.now()) return clock_reading_;
    clock_read_at_ = env_.queue.now();
    return clock_reading_ = to_local_time(clock_read_at_);
  }

  // These two functions implement tally::Clock, with which the node reads the time and sets its
  // timer.
  Time now() override { return clock(); }
  void set_deadline(Time deadline) override;

 protected:
  // Returns what this host's clock shows at the virtual time `at`.
  Time to_local_time(VirtualTime at) const;
  // Converts a time on this host's clock to the simulator's time. Rounds up, so that a timer never
  // fires early.
  VirtualTime to_virtual_time(Time local_time) const;

  // Creates the node, and lets it recover from the disk. If the node refuses to start, this
  // function stores the reason in `refusal_`.
  virtual void create_node() = 0;
  virtual void destroy_node() = 0;
  // Lets the node handle its input and its timer.
  virtual void run_node() = 0;

  // Called when a write or a sync has completed, before the node learns of it.
  virtual void after_disk_change(std::string_view /*file*/) {}

  // Returns true if the node should wait for a fault.
  bool take_step(const NodeStep& step) {
    return step_listener_ && state_ != State::kDown && !crashing_ && step_listener_(step);
  }
  bool request_wake();
  uint64_t election_seed() const;
  // When the last pause has ended.
  VirtualTime resumed_at() const { return resumed_at_; }
  // Returns true if the host has lost power while the node's code was running. The simulator cannot
  // stop a function halfway, so it lets the code finish, but drops all messages that the node still
  // sends.
  bool is_crashing() const { return crashing_; }

  const HostEnv env_;
  SimDisk disk_;
  mutable VirtualTime clock_read_at_ = VirtualTime::min();
  mutable Time clock_reading_;
  bool is_ordinary_ = false;
  // With disk.bytes_per_ms: when the disk has done all calls that it has begun, on any file.
  VirtualTime disk_free_at_;
  bool is_disk_slowed_ = false;
  VirtualTime disk_slowed_until_;
  std::string refusal_;
  bool is_shielded_ = false;
  // The node first sees the damage to its disk when it starts for the Nth time, and this field is
  // N. For example, N is 4 if the node had started three times before the damage. The field is 0 if
  // there is no damage, or if the node has recovered.
  uint64_t first_start_after_damage_ = 0;
  // An earlier copy of the disk's files, used to simulate an operator who restores an old backup.
  // Replacing the disk discards the copy.
  std::optional<SimDisk::Files> disk_copy_;

 private:
  // These functions implement SimDiskHost, through which the disk communicates with this host.
  void disk_schedule(uint64_t op_id, Duration delay) override;
  uint64_t disk_draw(uint64_t file_key, uint64_t ordinal, uint64_t aspect, uint64_t key) override;
  void disk_point(DiskPoint point, std::string_view file) override;
  void disk_step(StepType type, std::string_view verb, std::string_view file,
                 std::string_view new_name) override {
    take_step({type, step_names_.of(verb, file, new_name)});
  }
  void disk_synced(std::string_view /*file*/, uint64_t /*offset*/,
                   std::string_view /*bytes*/) override {}

  void rearm_timer();
  void cut_power_of_sockets();
  bool wake_node();
  bool end_callback();
  void drop_node();

  const uint32_t number_;
  // The speed of this host's clock, in millionths of the correct speed. An exact clock has the
  // value 1,000,000, and a clock that runs 1 % fast has 1,010,000.
  int64_t clock_rate_;
  Duration clock_offset_;
  State state_ = State::kDown;
  uint64_t start_count_ = 0;
  VirtualTime resumed_at_{};
  // The seed for this host's random choices, such as disk delays. It can change during a run, so do
  // not derive permanent ids from it. Use HostEnv::seed for those.
  uint64_t seed_;

  // The time at which the node's timer should expire, on this host's own clock.
  Time deadline_ = kNever;
  // When the next timer event is due, or VirtualTime::max() if there is none. This can be earlier
  // than the node's deadline, because we do not reschedule the event each time the node postpones
  // its deadline.
  VirtualTime timer_at_ = VirtualTime::max();
  // The serial number of the newest timer event. Resetting the timer can leave old events in the
  // queue, so the host ignores any timer event with a different number.
  uint64_t timer_generation_ = 0;
  // True if a wake-up of the node (an event of kind kWake) is already scheduled. New input then
  // needs no further wake-up, because the node handles all waiting input at once.
  bool wake_pending_ = false;
  // How many wake-ups have been scheduled so far. Used only as an input to the random number
  // generator that picks the delay of each wake-up.
  uint64_t wake_count_ = 0;
  // Events that arrived while the host was paused, in order.
  std::vector<Event> deferred_events_;

  std::function<bool(const NodeStep&)> step_listener_;
  DiskStepNames step_names_;
  bool disk_stalled_ = false;
  CrashPoints crash_points_;
  std::array<uint64_t, 4> point_counts_{};
  std::optional<DiskPoint> last_crash_point_;
  // The simulator can crash the host in the middle of a disk call. It cannot destroy the node right
  // then, because the node's code is still on the call stack. So it sets this flag, and destroys
  // the node once that code has returned.
  bool crashing_ = false;
  ExitReason exit_reason_ = ExitReason::kNone;
};

// All hosts of a run, indexed by their numbers.
using Hosts = std::vector<Host*>;

}  // namespace tally::sim
