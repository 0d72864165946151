// FaultRunner executes the fault plan of a run. It decides when each fault begins and which hosts
// it hits, such as the current leader. It then applies the fault until it ends. It knows the
// faults of links, disks, clocks and power, and leaves all other kinds to the Cluster.
//
// FaultRunner never sees the seed: all random choices were made before the run began.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/note.h"
#include "sim/plan/scenario.pb.h"
#include "sim/world/cluster.h"
#include "sim/world/event_queue.h"
#include "sim/world/host.h"
#include "sim/world/narrator.h"
#include "sim/world/oracles.h"
#include "sim/world/sim_network.h"
#include "sim/world/steps/step_counts.h"
#include "sim/world/story.h"

namespace tally::sim {

class FaultRunner {
 public:
  // The parts of the simulated world that faults act on. They must outlive the FaultRunner.
  struct Env {
    const Params& params;
    const std::vector<Fault>& plan;
    EventQueue& queue;
    SimNetwork& network;
    SimTcp& tcp;
    const Hosts& hosts;
    Cluster& cluster;
    Narrator& narrator;
    // Records which event led to which other event, so that failures can be explained. Null if this
    // record is not needed.
    Story* story;
  };
  explicit FaultRunner(const Env& env);

  // Schedules the faults that begin at a fixed time. All other faults begin when their condition
  // becomes true. Their times count from now. Only the faults with this Trigger.first_start are
  // affected.
  void schedule(bool in_first_start = false);
  // The same for the faults of one stage, whose times count from `origin`.
  void schedule_stage(VirtualTime origin, uint64_t stage);
  // The same for the faults that are `chosen`. Those that are overdue begin now.
  void schedule_some(VirtualTime origin, const std::function<bool(const Fault&)>& chosen);
  // Call this if the faults of later stages have changed.
  void on_new_plan() { fault_states_.resize(env_.plan.size()); }
  // The simulator calls begin() when a fault starts, and end() when it is over. If the fault
  // repeats, step() is called for each repetition. `position` is the fault's index in the list of
  // faults.
  void begin(size_t position);
  void step(size_t position);
  void end(size_t position);
  // Call this for each trace event that a node reports, because such an event can trigger a fault.
  void on_note(const Host& host, NoteKind kind, NodeId peer) {
    open_windows();
    if (!note_waiters_[static_cast<size_t>(kind)].empty()) count_note(host, kind, peer);
  }
  // Call this before a node changes its disk, and after its other steps. Returns true if a fault
  // begins at this very time, for which the node should wait if it can.
  bool on_step(const Host& host, const NodeStep& step);
  // Call this after each event of the run. Schedules the faults whose conditions became true in
  // this event.
  void after_event() {
    open_windows();
    if (!state_waiters_.empty()) check_conditions();
    if (!due_faults_.empty()) schedule_due_faults();
    if (!exposures_.empty()) count_felt_faults();
    if (env_.network.has_affected_messages()) trace_affected_messages();
  }
  // Ends all faults, and prevents further ones until the end of the run. Hosts that are down or
  // paused stay in that state until the caller starts or resumes them.
  void stop();

  // Kills, pauses or cuts off hosts apart from the plan, until bring_back(). That counts as a fault
  // of this kind. `why` ends its line in the trace. REQUIRES: no host is away.
  void take_away(FaultKind kind, const std::vector<uint32_t>& numbers, std::string_view why);
  // Returns false if no host was away.
  bool bring_back();

  // Starts a node on the host, if the host is down and no active fault prevents the start.
  void start_node(Host& host);
  void on_start_event(Host& host);
  // Call this after every call into a node. If `reason` says that the node crashed or stopped, this
  // function updates the fault statistics and makes sure that the node restarts later.
  void handle_node_exit(Host& host, Host::ExitReason reason);
  // Call this for a node that may live on after its sync has failed.
  void count_failed_sync(const Host& host);
  // Takes the host's node down. If `fault` is a KILL, only the process ends. Otherwise the host
  // loses power. Returns false if the host was already down.
  bool take_down(const Fault& fault, Host& host);
  // Calls Host::damage(). Returns false if there was nothing to damage.
  bool damage_disk(const Fault& fault, Host& host);
  void set_disk_faults(Host& host);

  // A fault that has begun, with the hosts and links that it has hit (see FaultState).
  struct Hit {
    const Fault& fault;
    const std::vector<uint32_t>& targets;
    const std::vector<bool>& links;
    const std::vector<uint32_t>& peers;
    VirtualTime begun_at;

    std::string text(const NodeNames& names) const;
  };
  // Returns those that had not ended at the time `since`.
  std::vector<Hit> hits_since(VirtualTime since) const;

  // For each FaultKind, the number of faults of this kind that had an effect.
  const std::vector<uint64_t>& fired() const { return fired_; }
  // The faults that have ended before the nodes used what they disturb.
  const std::map<FaultKind, uint64_t>& unfelt() const { return unfelt_; }
  // For each kind, when the first fault began that has had an effect, even in the running event.
  std::map<FaultKind, VirtualTime> first_fired_at() const;
  // The pairs of fault kinds that have acted at the same time. They show which combinations of
  // faults were tested. In each pair, the kind with the lower number comes first.
  const std::set<std::pair<FaultKind, FaultKind>>& coincided() const { return coincided_; }
  // How many faults of the plan had no effect, for example because the node that should crash was
  // already down. The count is complete after stop().
  uint64_t no_effect_count() const { return no_effect_count_; }
  // The first fault whose condition has not become true in time, or null. Valid after stop().
  const Fault* first_untriggered() const {
    return first_untriggered_ ? &env_.plan[*first_untriggered_] : nullptr;
  }
  // Returns true once any fault has begun.
  bool has_begun() const { return has_begun_; }
  // Returns the time at which each fault began, as its trigger counts, in the order of the plan.
  // The time is -1 for a fault that never began.
  std::vector<int64_t> begun_ns() const;
  // If the fault has picked a step, returns a trigger that names it, and gives the same run.
  // Otherwise returns its own.
  Trigger named_trigger(size_t position) const;
  StepTable step_table() const { return steps_.table(); }

 private:
  // The state of one fault in the plan.
  struct FaultState {
    // True while the fault is waiting for the condition that starts it, such as "node 2 leads".
    bool armed = false;
    size_t armed_as = 0;  // the first one is 1
    bool begun = false;
    std::optional<VirtualTime> ended_at;
    // For a fault of kind FLAP, which cuts links and restores them again and again: true while its
    // links are cut.
    bool flap_cut = false;
    // For a fault that repeats its action every Fault::period_ms: how often it has acted so far.
    uint64_t step_count = 0;
    bool misses_leader = false;  // an ISOLATE_LEADER has hit another node, so it is a PARTITION
    VirtualTime origin{};        // from which the times of its trigger count
    VirtualTime begun_at{};
    // A fault such as "fail the next sync" or "drop the next vote request" does nothing until that
    // sync or message occurs. This flag is set when it does. For faults that act at once, the flag
    // stays false.
    bool hit = false;
    // The kind of trace event that triggers the fault, or nullopt if the fault has another trigger.
    std::optional<NoteKind> note;
    // If the fault is triggered by a trace event, such as "became leader": how many more times that
    // event must occur before the fault begins.
    uint64_t notes_left = 0;
    // The host that triggered the fault, if any. For example, if the fault begins when a leader is
    // elected, this is the new leader. Scenario files call this host SUBJECT.
    std::optional<uint32_t> subject;
    std::vector<NodeId> noted_peers;
    TcpSocket socket{};                          // of the step
    std::optional<StepCounts::Passage> passage;  // of the step that has triggered the fault
    // The hosts that the fault acts on. Set when the fault begins.
    std::vector<uint32_t> targets;
    // The hosts on the other side of a network fault. For example, a partition separates `targets`
    // from `peers`. Set when the fault begins.
    std::vector<uint32_t> peers;
    // True for each link that the fault acts on. The link from host A to host B has the index A *
    // (number of hosts) + B.
    std::vector<bool> affected_links;
    // How many bytes each target's disk can hold during a DISK_FULL fault. Empty for other faults.
    std::vector<uint64_t> capacities;
  };

  // ---- Deciding when a fault begins and which hosts it affects (defined in fault_triggers.cpp)
  void schedule_fault(size_t position, VirtualTime origin);
  void open_windows() {
    while (!early_.empty() && early_.begin()->first <= env_.queue.now())
      begin_to_wait(early_.extract(early_.begin()).mapped());
  }
  void begin_to_wait(size_t position);
  void count_note(const Host& host, NoteKind kind, NodeId peer);
  void check_conditions();
  bool is_condition_met(size_t position);
  void schedule_due_faults();
  void disarm(size_t position);
  void cancel_fault(size_t position, const std::string& reason);
  bool resolve_targets(size_t position);
  bool resolve(const Target& target, const FaultState& state, std::vector<uint32_t>& found) const;

  // ---- fault_steps.cpp
  bool waits_for(size_t position, const Host& host, const NodeStep& step,
                 const StepCounts::Passage& passage) const;
  std::string step_text(size_t position, const NodeNames& names) const;
  std::vector<std::pair<Who, std::string>> steps_of(size_t position) const;

  // ---- fault_runner.cpp: lets faults act on hosts and links
  void choose_links(size_t position);
  void mark_link_affected(FaultState& state, uint32_t from, uint32_t to);
  void apply_to_links(size_t position, int change);
  void begin_message_fault(size_t position);
  void trace_affected_messages();
  void record_affected_hosts(const FaultState& state);
  bool apply_to_hosts(size_t position, std::vector<uint32_t>& unaffected);
  bool apply_to_host(const Fault& fault, Host& host);
  bool damage(const Fault& fault, Host& host);
  void trace_undone_names(const Host& host);
  void count_fired(size_t position);
  // The kind as which the fault counts, once it has begun.
  FaultKind kind_of_effect(size_t position) const;
  void note_first_firing(FaultKind kind, VirtualTime begun_at);
  bool is_felt(size_t position) const;
  void count_felt_faults();
  bool acts_on(size_t position, uint32_t number) const;
  bool keeps_host_down(size_t position, uint32_t number) const;
  void release_host(const Fault& fault, Host& host);

  const Env env_;
  // The state of each fault, indexed by its position in the plan.
  std::vector<FaultState> fault_states_;
  // So that an event costs no more in a long plan, these list only the faults that it can concern,
  // by their positions. First those that have begun, and may still act on a host or a link.
  std::set<size_t> in_force_;
  // The armed faults whose Trigger.from_ms has not come, by that time.
  std::multimap<VirtualTime, size_t> early_;
  // The other armed faults wait for a note, for a state such as "node 2 leads", or for a step.
  std::array<std::set<size_t>, kNoteCount> note_waiters_;
  std::set<size_t> state_waiters_;
  std::vector<size_t> step_waiters_;
  size_t armed_count_ = 0;
  // The faults whose start condition, such as "a leader is elected", has just become true. They
  // have not been scheduled yet. Each element is an index into the list of planned faults.
  std::vector<size_t> due_faults_;
  StepCounts steps_;
  std::vector<uint32_t> absent_;  // see take_away()
  Fault absence_;
  std::map<uint32_t, VirtualTime> restarts_at_;  // by host, after its last exit
  VirtualTime start_ends_at_{};                  // of the node that has started last
  VirtualTime step_origin_{};                    // of the faults that were scheduled last
  bool stopped_ = false;
  bool has_begun_ = false;
  uint64_t no_effect_count_ = 0;
  std::optional<size_t> first_untriggered_;
  // How many times damage_disk() has really changed a disk.
  uint64_t damage_count_ = 0;
  std::vector<uint64_t> fired_;
  std::map<FaultKind, VirtualTime> first_fired_at_;
  // For the active faults that have had no effect yet: Cluster::exposure_to() when they began.
  std::map<size_t, uint64_t> exposures_;
  std::map<FaultKind, uint64_t> unfelt_;
  std::set<std::pair<FaultKind, FaultKind>> coincided_;
};

}  // namespace tally::sim
