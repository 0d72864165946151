// Holds lets threads stand still (docs/reference/races.md): at the sites at which they synchronise,
// and when they return from system calls. Each hold comes from an order, or from a search
// (hold_searches.cpp), and is reported as the order that would have made it.
#pragma once

#include <array>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "sim/programs/process/base/machine_options.h"
#include "sim/programs/process/base/times.h"
#include "sim/programs/process/tracer/code.h"

namespace tally::sim::os {

struct Kernel;
struct Thread;

class Holds {
 public:
  explicit Holds(Kernel& kernel) : kernel_(kernel) {}

  // Machine explains these.
  void begin(const Hold& order);
  bool begin(const HoldSearch& search);
  bool end(int64_t id);
  void set_time(int64_t ms);
  const std::map<CodePlace, uint64_t>& counts() const { return seen_; }
  const Passes& passes() const { return passes_; }
  void hold_next_turn(int64_t at_ns, int64_t length_ns);

  // No thread is held after a call any more.
  void end_at_calls();
  // Call this when the thread ends.
  void forget(const Thread& thread) { held_after_calls_.erase(&thread); }
  // For a new start, whose clock may begin anew.
  void forget_holds();
  // Threads get ids that earlier ones have had, so an order for one of them must not come earlier.
  void note_new_ids() { ids_from_ms_ = std::max<int64_t>(0, now_ms_ + 1); }
  // Finds the sites of the running programs, so that not each copy of the simulator has to.
  void read_ahead() const;
  // Returns true if the thread is held instead of its turn.
  bool keeps_from_turn(Thread& thread);
  // Returns the time if it has called MachineOptions::on_last_turn, which must be called again.
  std::optional<Time> tell_last_turn(const Thread& thread) const;
  void begin_turn(const Thread& thread);
  // Call this once before each instruction with a breakpoint.
  bool ends_turn(Thread& thread);
  void after_call(Thread& thread);
  // Returns true if the breakpoint at which the thread stands is still needed.
  bool wants(const Thread& thread) const;
  // Code that a program generates can move, so it gets debug registers in place of breakpoints.
  std::vector<uint64_t> generated_sites(const Thread& thread) const;
  // When the next hold after a call ends, or kForeverNs.
  int64_t next_end_after_call_ns();
  // When the last hold at a site ends.
  int64_t held_until_ns() const { return ends_ns_.empty() ? 0 : ends_ns_.rbegin()->first; }

 private:
  static constexpr uint64_t kListedPassesMax = 2000;  // at one point

  enum Pool : uint8_t { kLikely, kUnlikely, kGenerated };
  struct Site {
    CodePlace place;
    Pool pool;
  };
  struct Aim {
    Hold order;
    uint64_t passes_left;
    std::optional<Pool> pool;  // if the search has made it
    int64_t quiet_from_ms;     // no thread has passed from then until `passed_ms`
    int64_t passed_ms = -1;
    uint64_t pass_count = 0;   // in that millisecond
    uint64_t total_count = 0;  // of all threads
  };
  // A held thread takes signals, and Go then runs its other goroutines. So the hold is for whoever
  // comes back with this stack.
  struct Stay {
    Hold order;
    int pid;
    uint64_t stack;
    int64_t until_ns;
    int passes_left = 200;  // of others, each of which costs a step
  };

  static HoldPoint point_after_call(const Thread& thread);
  std::vector<const Tracee*> racing_tasks() const;
  Time own_time() const;
  std::optional<Site> site_at(const Thread& thread) const;
  bool watches_spins() const;
  bool may_spin(const Thread& thread) const;
  bool parks_spinner(Thread& thread);
  void hold_at_site(Thread& thread, const Aim& aim);
  void hold_after_call(Thread& thread, const Hold& order);
  void on_held(Thread& thread, const Hold& order, int64_t until_ns, int64_t ordered_ms);

  bool is_tracing() const;
  bool is_listing() const;
  bool watches_sites() const { return search_ || is_listing() || is_tracing(); }
  bool watches(const Site& site) const { return lists(site) || traces(site); }
  bool lists(const Site& site) const;
  bool traces(const Site& site) const;
  void list_pass(const Thread& thread, const Passes::Point& point, uint64_t ordinal);

  // ---- hold_searches.cpp
  void search_after_call(Thread& thread, uint64_t ordinal);
  uint64_t random_below(uint64_t count);
  int64_t search_ms() const { return search_->length_us / 1000; }
  // Meanwhile it needs no breakpoint, which would cost a step for each pass.
  bool rests(const Aim& aim) const { return aim.pool && now_ms_ < rests_until_ms_[*aim.pool]; }
  void see(const Thread& thread, const Site& site);
  void aim(const Site& site, uint64_t ordinal);
  void aim_at_seen_site();
  void find_generated_sites();
  void send_scouts();
  void scout_in_turn();
  bool is_due_in_search(const Thread& thread, const Site& site, Aim& aim);

  Kernel& kernel_;
  int64_t now_ms_ = -1;
  int64_t ids_from_ms_ = 0;
  int64_t awake_from_ms_ = 0;   // no thread has run from then until `now_ms_`
  uint64_t watch_version_ = 1;  // grows when more sites are watched
  uint64_t aim_version_ = 1;
  std::vector<Aim> aims_;
  std::vector<Stay> stays_;
  std::set<std::pair<int64_t, int64_t>> ends_ns_;  // of all holds at sites, with their ids
  int spin_passes_left_ = 0;
  std::map<uint64_t, int> spin_counts_;  // in this turn, by address

  std::multimap<std::pair<HoldPoint, uint64_t>, Hold> call_orders_;  // also by their ordinals
  std::set<const Thread*> held_after_calls_;  // some are free again; their order must never show

  std::set<int64_t> traced_ends_ns_;
  std::map<CodePlace, uint64_t> traced_counts_;  // since the last traced hold has begun
  std::map<CodePlace, uint64_t> listed_counts_;
  Passes passes_;
  std::map<HoldPoint, uint32_t> point_numbers_;  // in `passes_`
  int64_t next_turn_at_ns_ = kForeverNs;
  int64_t next_turn_length_ns_ = 0;
  struct Gate {
    uint64_t address = 0;
    uint64_t depth = 0;  // of the stack, which tells callers apart
    int64_t until_ns = 0;
  } gate_;  // where that turn would have begun

  std::vector<HoldSearch> call_searches_;
  std::optional<HoldSearch> search_;  // at sites
  uint64_t draw_count_ = 0;
  int64_t aims_at_ms_ = 0;
  std::array<int64_t, 3> rests_until_ms_{};  // by pool
  std::map<CodePlace, uint64_t> seen_;
  std::array<std::vector<CodePlace>, 3> pools_;  // the seen sites that have not had their turn
  std::array<std::vector<CodePlace>, 3> used_;
  // The depths of the stacks with which threads were delayed. They tell a site's callers apart.
  std::map<CodePlace, std::set<uint64_t>> depths_;
  uint64_t scouted_turn_count_ = 0;
  int64_t scans_at_ms_ = 0;
  int64_t scouts_at_ms_ = 0;
  std::vector<std::vector<uint64_t>> candidates_;  // in generated code, by mapping
  std::vector<uint64_t> scouts_;                   // those that are watched now
};

}  // namespace tally::sim::os
