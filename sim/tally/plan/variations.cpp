#include "sim/tally/plan/variations.h"

#include <algorithm>
#include <string>
#include <vector>

#include "core/check.h"
#include "core/draw.h"
#include "sim/plan/fault_kinds.h"
#include "sim/plan/params.h"
#include "sim/plan/plan.h"
#include "sim/plan/scenario_texts.h"
#include "sim/plan/streams.h"
#include "sim/plan/text_format.h"
#include "sim/tally/plan/strain.h"

namespace tally::sim {
namespace {

// Most seeds produce a fully random run. But one seed in kSeedsPerVariation produces a variation: a
// run that follows a scenario file with small random changes (see variations.h).
constexpr uint64_t kSeedsPerVariation = 4;

// This file makes many random decisions from a single seed. The decisions must be independent of
// each other. So each decision has its own value in this enum, which is hashed with the seed.
enum class Aspect : uint64_t {
  kIsVariation,
  kWhich,
  kHealed,
  kFaultsStart,
  kFaultsDuration,
  kInterval,
  kLength,
  kClock,
  kNoise,
  kSilent,
  kTime,
  kBatches,
  kClients,
  kLoad,
};

class VariationDrawer {
 public:
  explicit VariationDrawer(uint64_t seed) : seed_(seed) {}

  int64_t between(Aspect aspect, int64_t low, int64_t high, uint64_t number = 0) const {
    const uint64_t bits = draw(seed_, static_cast<uint64_t>(Stream::kVariation),
                               static_cast<uint64_t>(aspect), number);
    return low + static_cast<int64_t>(scale(bits, static_cast<uint64_t>(high - low) + 1));
  }

  // Returns a time from the scenario, changed at random. About one call in four returns between
  // 50 and 150 percent of `time`. The other calls return `time` unchanged.
  int64_t jitter(int64_t time) {
    ++jitter_count_;
    const int64_t percent = between(Aspect::kTime, -250, 150, jitter_count_);
    return percent < 50 ? time : time * percent / 100;
  }

 private:
  const uint64_t seed_;
  // How often jitter() has been called. This count is mixed into the seed, so that each call gets
  // a different random number.
  uint64_t jitter_count_ = 0;
};

void jitter_times(VariationDrawer& drawer, Fault& fault) {
  Trigger& trigger = *fault.mutable_trigger();
  if (trigger.has_at_ms()) trigger.set_at_ms(drawer.jitter(trigger.at_ms()));
  if (trigger.has_after_ms()) trigger.set_after_ms(drawer.jitter(trigger.after_ms()));
  if (fault.has_duration_ms()) fault.set_duration_ms(drawer.jitter(fault.duration_ms()));
  if (fault.by_ms() > 1) fault.set_by_ms(drawer.jitter(fault.by_ms()));
}

// We want the clients to behave differently in each run. So this function copies random client
// settings from `drawn` to `params`. It does not change the number of clients or their speed,
// because the scenario may need a certain load.
void copy_client_settings(const Params& drawn, int64_t election_ms, Params& params) {
  const Params::Workload& from = drawn.workload();
  Params::Workload& to = *params.mutable_workload();
  to.set_session_timeout_ms(from.session_timeout_ms() / drawn.raft().election_timeout_ms() *
                            election_ms);
  to.set_leave_percent(from.leave_percent());
  to.set_keyed_percent(from.keyed_percent());
  to.set_keys_max(from.keys_max());
  to.set_asked_percent(from.asked_percent());
  to.set_reuse_percent(from.reuse_percent());
  to.set_stranger_percent(from.stranger_percent());
  to.set_resumed_percent(from.resumed_percent());
  to.set_pipelined_percent(from.pipelined_percent());
  to.set_no_retry_percent(from.no_retry_percent());
  to.set_unreached_percent(from.unreached_percent());
  // Do not tie any client to a single node. The scenario may remove that node from the group, and
  // the client would then get no answers at all.
}

// Returns the starting parameters for a run: the defaults, with a few random changes for variety.
// The caller then applies the scenario's own settings on top.
Params base_params(const VariationDrawer& drawer, const Params& drawn, const Scenario& scenario) {
  Params params = calm_params();
  const Params::Raft& given = scenario.params().raft();
  // In half of the runs, use random values for the client settings, such as how often clients end
  // their sessions. Skip this if the scenario lists exactly what the clients do.
  if (scenario.operation().empty() && drawer.between(Aspect::kClients, 1, 2) == 1) {
    const Params::Raft& raft = given.has_election_timeout_ms() ? given : params.raft();
    copy_client_settings(drawn, raft.election_timeout_ms(), params);
  }
  // Half of the runs get random sizes for messages, log entries and disk writes.
  if (drawer.between(Aspect::kBatches, 1, 2) == 1) return params;
  Params::Raft& raft = *params.mutable_raft();
  raft.set_append_entries(drawn.raft().append_entries());
  raft.set_inflight_appends(drawn.raft().inflight_appends());
  raft.set_entry_increments(drawn.raft().entry_increments());
  raft.set_snapshot_piece_bytes(drawn.raft().snapshot_piece_bytes());
  params.mutable_disk()->set_batch_bytes(drawn.disk().batch_bytes());
  return params;
}

// Copies some of the random parameters in `drawn`, such as the message loss rate, to `params`.
// Timeouts are never copied, because the scenario depends on its own timing.
void change_params(const VariationDrawer& drawer, const Params& drawn, Params& params) {
  // Replace the scenario's limit on the number of events. That limit is too low once
  // add_random_faults() has added more faults to the run.
  params.set_event_count_max(drawn.event_count_max());
  if (drawer.between(Aspect::kClock, 1, 2) == 1) *params.mutable_clock() = drawn.clock();
  params.set_service_ms(2 * params.raft().election_timeout_ms());
  params.mutable_workload()->set_silent_end(drawer.between(Aspect::kSilent, 1, 3) == 1);
  params.mutable_workload()->set_local_read_ms(drawn.workload().local_read_ms());
  if (drawer.between(Aspect::kNoise, 1, 2) == 1) return;
  Params::Network& network = *params.mutable_network();
  network.set_heavy_tail_ppm(std::max(network.heavy_tail_ppm(), drawn.network().heavy_tail_ppm()));
  network.set_loss_ppm(std::max(network.loss_ppm(), drawn.network().loss_ppm()));
  network.set_duplicate_ppm(std::max(network.duplicate_ppm(), drawn.network().duplicate_ppm()));
  network.set_replay_ppm(std::max(network.replay_ppm(), drawn.network().replay_ppm()));
  network.set_fifo(drawn.network().fifo());
}

// The length of the calm period, in election timeouts. This period has no random faults, so that
// the cluster can commit entries. A run without commits would test very little.
constexpr int64_t kCalmTimeouts = 15;

// Changes `params` so that the run gets random faults on top of the scenario's own, starting at a
// random time.
void add_random_faults(const VariationDrawer& drawer, const Params& drawn, Params& params) {
  const int64_t election_ms = params.raft().election_timeout_ms();
  const int64_t faults_start_ms = drawer.between(Aspect::kFaultsStart, 0, params.duration_ms() - 1);
  const int64_t calm_ms = kCalmTimeouts * election_ms;
  const bool faults_start_early = faults_start_ms < calm_ms;
  // The cluster needs a period without faults to commit entries. That is normally the beginning of
  // the run. If the faults start too early, add such a period at the end instead.
  const int64_t calm_end_ms = faults_start_early ? calm_ms : 0;
  const int64_t damage_majority = params.faults().damage_majority();
  Params::Faults& faults = *params.mutable_faults();
  faults = drawn.faults();
  faults.set_damage_majority(damage_majority);
  if (params.spares() == 0) {
    faults.set_change_members(0);
    faults.set_new_disk(0);
  }
  // How long the random faults go on.
  const int64_t faults_duration_ms = election_ms * drawer.between(Aspect::kFaultsDuration, 5, 40);
  const int64_t interval_ms = election_ms * drawer.between(Aspect::kInterval, 1, 6);
  // Limit the average time between faults, so that even a short run gets several of them. No single
  // wait is longer than twice the average, so the first fault comes in the first half of
  // `faults_duration_ms`.
  faults.set_interval_ms(std::min(interval_ms, faults_duration_ms / 4));
  faults.set_length_ms_max(election_ms * drawer.between(Aspect::kLength, 1, 6));
  faults.set_calm_start_ms(faults_start_ms);
  faults.set_calm_end_ms(calm_end_ms);
  for (const FaultKind kind : random_kinds()) {
    if (params.nodes() >= traits_of(kind).nodes_min) continue;
    set_weight(faults, kind, 0);
  }
  // The run ends at this time even if the scenario has not finished.
  params.set_duration_ms(faults_start_ms + faults_duration_ms + calm_end_ms);
}

// Makes `fault` end by the time `calm_from_ms`, so that the cluster can commit entries undisturbed
// for the rest of the run.
void end_before_calm_period(int64_t calm_from_ms, int64_t election_ms, Fault& fault) {
  Trigger& trigger = *fault.mutable_trigger();
  int64_t length_ms = calm_from_ms - trigger.at_ms();
  if (trigger.has_when()) {
    const int64_t deadline_ms = trigger.has_deadline_ms() ? trigger.deadline_ms() : calm_from_ms;
    trigger.set_deadline_ms(std::max(trigger.from_ms(), std::min(deadline_ms, calm_from_ms)));
    // A fault that waits for a condition may start late. Limit its duration to half of the run's
    // final calm period, so that it still ends well before the run does.
    length_ms = kCalmTimeouts / 2 * election_ms;
  }
  // Shorten the fault to `length_ms` if it would last longer. A missing duration means that there
  // is no time limit.
  if (!fault.has_duration_ms() || fault.duration_ms() > length_ms) fault.set_duration_ms(length_ms);
}

}  // namespace

Scenario vary(const Scenario& scenario, uint64_t seed) {
  VariationDrawer drawer(seed);
  const Params drawn = draw_params(seed);
  // Do not copy the scenario's expected results, because the changes may lead to other results.
  Scenario variation;
  variation.set_name(scenario.name());
  *variation.mutable_params() = base_params(drawer, drawn, scenario);
  variation.mutable_params()->MergeFrom(scenario.params());
  change_params(drawer, drawn, *variation.mutable_params());
  add_random_faults(drawer, drawn, *variation.mutable_params());
  std::vector<Fault> faults;
  for (const Fault& fault : scenario.fault()) {
    for (Fault& one : expand_repeats(fault)) faults.push_back(std::move(one));
  }
  for (Fault& fault : faults) {
    jitter_times(drawer, fault);
    // Remove the id that the scenario file gave this fault, because one of the random faults that
    // are added later could get the same id. assign_ids_and_validate() will assign an unused id.
    fault.clear_id();
    // A repair keeps the damaged log, so with random faults, a disk that stays small may not do.
    fault.clear_permanent();
    const int64_t calm_ms = variation.params().faults().calm_end_ms();
    const int64_t end_ms = variation.params().duration_ms() - calm_ms;
    if (fault.trigger().at_ms() >= end_ms) continue;
    if (calm_ms > 0) {
      end_before_calm_period(end_ms, variation.params().raft().election_timeout_ms(), fault);
    }
    *variation.add_fault() = std::move(fault);
  }
  // Turn leases off if clocks can jump. A leader with a lease trusts its clock, so after a jump it
  // could answer reads with old values. The run would then fail without any bug.
  const bool has_jumps = variation.params().faults().clock_jump() > 0 ||
                         std::any_of(variation.fault().begin(), variation.fault().end(),
                                     [](const Fault& each) { return each.kind() == CLOCK_JUMP; });
  if (has_jumps) variation.mutable_params()->mutable_raft()->set_lease_ms(0);
  *variation.mutable_noise() = scenario.noise();
  *variation.mutable_operation() = scenario.operation();
  if (drawer.between(Aspect::kHealed, 1, 2) == 1) *variation.mutable_healed() = scenario.healed();
  return variation;
}

bool is_variation(uint64_t seed) {
  return VariationDrawer(seed).between(Aspect::kIsVariation, 1, kSeedsPerVariation) == 1;
}

Scenario draw_variation(uint64_t seed) {
  const VariationDrawer drawer(seed);
  const std::span<const std::string_view> texts = scenario_texts();
  const int64_t which = drawer.between(Aspect::kWhich, 0, std::ssize(texts) - 1);
  Scenario read;
  const std::string error =
      parse_text(texts[static_cast<size_t>(which)], "a scenario", UnknownFields::kRefused, read);
  CHECK(error.empty(), "{}", error);
  Scenario variation = vary(read, seed);
  // A scenario may need its load without saying so.
  if (!read.params().workload().has_think_us_max() && drawer.between(Aspect::kLoad, 1, 100) > 20)
    lighten_load(*variation.mutable_params());
  return variation;
}

}  // namespace tally::sim
