// ThreadDelays holds threads at the sites at which they synchronise (docs/reference/races.md).
//
// A search has a breakpoint on each site until a thread has been seen there. It keeps aiming at
// seen sites, and the first aim that is hit becomes a delay. It aims only between two milliseconds,
// as a fault does. So orders for its single delays give the same run.
#pragma once

#include <array>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "sim/process/base/machine_options.h"
#include "sim/process/tracer/code.h"

namespace tally::sim::os {

struct Kernel;
struct Thread;

class ThreadDelays {
 public:
  explicit ThreadDelays(Kernel& kernel) : kernel_(kernel) {}

  // Machine explains these.
  bool begin(const DelayOrder& order);
  bool end(int64_t id);
  void set_time(int64_t ms);
  const std::map<CodePlace, uint64_t>& delay_counts() const { return seen_; }

  // For a new start, whose clock may begin anew.
  void forget_holds();
  // Finds the sites of the running programs, so that not each copy of the simulator has to.
  void read_ahead() const;
  void begin_turn(const Thread& thread);
  // Call this once before each instruction with a breakpoint. True: the thread is parked.
  bool holds(Thread& thread);
  // Returns true if the breakpoint at which the thread stands is still needed.
  bool wants(const Thread& thread) const;
  // Code that a program generates can move, so it gets debug registers in place of breakpoints.
  std::vector<uint64_t> generated_sites(const Thread& thread) const;
  // When the last delay ends.
  int64_t held_until_ns() const { return ends_ns_.empty() ? 0 : ends_ns_.rbegin()->first; }

 private:
  enum Pool : uint8_t { kLikely, kUnlikely, kGenerated };
  struct Site {
    CodePlace place;
    Pool pool;
  };
  struct Aim {
    DelayOrder order;
    std::optional<Pool> pool;  // if the search has made it
    int64_t quiet_from_ms;     // no thread has passed from then until `passed_ms`
    int64_t passed_ms = -1;
    uint64_t pass_count = 0;  // in that millisecond
  };
  // A held thread takes signals, and Go then runs its other goroutines. So the hold is for whoever
  // comes back with this stack.
  struct Hold {
    DelayOrder order;
    int pid;
    uint64_t stack;
    int64_t until_ns;
    int passes_left = 200;  // of others, each of which costs a step
  };

  uint64_t random_below(uint64_t count);
  std::optional<Site> site_at(const Thread& thread) const;
  // Meanwhile it needs no breakpoint, which would cost a step for each pass.
  bool rests(const Aim& aim) const { return aim.pool && now_ms_ < rests_until_ms_[*aim.pool]; }
  void see(const Thread& thread, const Site& site);
  void aim(const Site& site, uint64_t ordinal);
  void aim_at_seen_site();
  void find_generated_sites();
  void send_scouts();
  bool watches_spins() const;
  bool may_spin(const Thread& thread) const;
  bool holds_spinner(Thread& thread);
  bool is_due(const Thread& thread, const Site& site, Aim& aim);
  void delay(Thread& thread, const Aim& aim);

  Kernel& kernel_;
  int64_t now_ms_ = -1;
  int64_t awake_from_ms_ = 0;  // no thread has run from then until `now_ms_`
  uint64_t search_version_ = 1;
  uint64_t aim_version_ = 1;
  std::vector<Aim> aims_;
  std::vector<Hold> holds_;
  std::set<std::pair<int64_t, int64_t>> ends_ns_;  // of all delays, with the ids of their orders
  int spin_passes_left_ = 0;
  std::map<uint64_t, int> spin_counts_;  // in this turn, by address

  std::optional<DelayOrder> search_;
  uint64_t draw_count_ = 0;
  int64_t aims_at_ms_ = 0;
  std::array<int64_t, 3> rests_until_ms_{};  // by pool
  std::map<CodePlace, uint64_t> seen_;
  std::array<std::vector<CodePlace>, 3> pools_;  // the seen sites that have not had their turn
  std::array<std::vector<CodePlace>, 3> used_;
  // The depths of the stacks with which threads were delayed. They tell a site's callers apart.
  std::map<CodePlace, std::set<uint64_t>> depths_;
  int64_t scans_at_ms_ = 0;
  int64_t scouts_at_ms_ = 0;
  std::vector<std::vector<uint64_t>> candidates_;  // in generated code, by mapping
  std::vector<uint64_t> scouts_;                   // those that are watched now
};

}  // namespace tally::sim::os
