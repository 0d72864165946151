#include "sim/shrink/shrink.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "sim/plan/levels.h"
#include "sim/plan/params.h"
#include "sim/plan/plan.h"
#include "sim/plan/progress.h"
#include "sim/shrink/shrink_cuts.h"
#include "sim/shrink/shrink_list.h"
#include "sim/shrink/shrink_moves.h"
#include "sim/shrink/shrink_numbers.h"
#include "sim/shrink/shrink_restage.h"
#include "sim/shrink/shrink_times.h"
#include "sim/shrink/shrinker.h"

namespace tally::sim {
namespace {

using google::protobuf::FieldDescriptor;
using ProtoMessage = google::protobuf::Message;

// Limits the length of the trial runs that test simplified versions of a failing run. A trial run
// may have kEventFactorMax times as many events as the failing run, plus kEventSlack. If it needs
// more, it is stopped and discarded.
constexpr int64_t kEventFactorMax = 4;
constexpr int64_t kEventSlack = 20'000;
// If a failing run stops failing after we simplify it, retry it with this many other seeds. The
// simplification may have changed the random timing, so that the run missed the bug only by chance.
constexpr uint64_t kReseedCount = 24;
constexpr uint64_t kCostlyReseedCountMax = 2;
// How many other seeds to try if a bug disappears when we remove nodes from a small failing run.
// Small runs are fast, so we can afford many tries.
constexpr uint64_t kSmallRunReseedCount = 60;
// When we retry a run with other seeds, all retries together may simulate about this many events.
// So a run of 5,000 events gets 40 retries.
constexpr int64_t kReseedEventsMax = 200'000;
// The maximum number of other seeds to try when a simplified run no longer shows the bug.
constexpr uint64_t kReseedCountMax = 80;
// We want to reproduce a bug with as few clients as possible. But a run with fewer clients has
// different timing, and may miss the bug by chance. So we try up to this many other seeds.
constexpr uint64_t kFewerClientsReseedCount = 4;
// To simplify a long failing run, we first try to hit the same bug in a short random run. These are
// the durations that we try, measured in election timeouts.
constexpr int64_t kSmallerRunTimeouts[] = {15, 30, 60};
// We try to reproduce a bug in shorter runs, with many seeds for each length. We move on to the
// next length after kSmallerRunSeedsMax seeds or kSmallerRunEventsMax simulated events, whichever
// comes first.
constexpr uint64_t kSmallerRunSeedsMax = 1000;
constexpr int64_t kSmallerRunEventsMax = 800'000;
// A bug that showed up in a long run can often be reproduced in a tiny one, if we try enough seeds.
// These constants set the size of the tiny runs: roughly how many client operations and faults each
// one gets.
constexpr int64_t kSmallerRunOperations = 20;
constexpr int64_t kSmallerRunFaults = 4;
// We simplify a failing run by removing client operations. Removing them one at a time is slow if
// there are many. So with at least this many, we first try to remove most of them at once.
constexpr size_t kManyOperations = 8;
// lower_indexes(), one of the steps that simplify a failing run, needs many simulations. It is too
// slow for runs with more operations than this.
constexpr size_t kLowerIndexesOperationsMax = 64;
// While we simplify a failing run, all messages on a link get the same delay for this many
// milliseconds. If each message drew its own delay, removing one message would change the delays of
// all later ones. Keep this far below any timeout, so that a retry gets a new delay.
constexpr int64_t kSteadyMs = 1;
constexpr int kSteadyTriesMax = 3;
// We try to tidy up a failing run: we shorten its idle periods, simplify its faults and round its
// times. That is slow, because every change needs a new simulation. So we do it only if the run has
// at most this many different times, such as "crash at 100 ms".
constexpr size_t kTimesMax = 40;
// When we simplify a run that hangs, we test many variants of it. To save time, we assume that a
// variant hangs once it reaches this many events. A normal run has about a tenth as many.
constexpr int64_t kHangEvents = 200'000;
// A run counts as short if it has at most this many operations and faults.
constexpr size_t kShortOperationsMax = 20;
constexpr size_t kShortFaultsMax = 10;
// If we cannot make a failing run short by removing parts of it, we search for a new, short run
// with the same failure. Each search gives up after this many simulated events.
constexpr int64_t kEndingSearchEventsMax = 5'000'000;
// The search for a short failing run has a budget, measured in simulated events. Each trial run is
// charged this many extra events, to account for the time that it takes to start.
constexpr int64_t kRunStartCostEvents = 2000;
// All budgets count events of the node level. One of the server level costs this many.
constexpr int64_t kServerEventCost = 4;
// How long a new cluster gets before the period that a shorter run repeats, in election timeouts.
constexpr int64_t kStartTimeouts = 5;
constexpr int kRoundsMax = 8;
constexpr int kCoarseRounds = 2;  // the first rounds only remove large parts of lists

int64_t count_of(size_t size) { return static_cast<int64_t>(size); }

void disable_noise(Params::Network& network) {
  network.set_heavy_tail_ppm(0);
  network.set_loss_ppm(0);
  network.set_duplicate_ppm(0);
  network.set_replay_ppm(0);
  network.set_corrupt_ppm(0);
  network.set_codec_ppm(0);
}

bool is_noise_free(const Params::Network& network) {
  return network.heavy_tail_ppm() == 0 && network.loss_ppm() == 0 && network.duplicate_ppm() == 0 &&
         network.replay_ppm() == 0 && (network.corrupt_ppm() == 0 || network.codec_ppm() == 0);
}

int64_t count_commands(const std::vector<ClientOperation>& operations) {
  return std::count_if(operations.begin(), operations.end(),
                       [](const ClientOperation& operation) { return !operation.get(); });
}

// The usual steps, for subjects whose runs are cheap. Each changes a copy of the smallest run found
// so far, and keeps the copy if it still fails in the same way.
class UsualSteps {
 public:
  explicit UsualSteps(Shrinker& shrinker) : shrinker_(shrinker) {}

  void run() {
    const RunRecord record = best_result_.record;
    shrinker_.prepare = [&best = best_result_](RunSpec& spec) {
      if (best.violates(Oracle::kHang)) return;
      const int64_t limit = count_of(best.event_count) * kEventFactorMax + kEventSlack;
      spec.params.set_event_count_max(std::min(limit, spec.params.event_count_max()));
    };
    shrinker_.on_simulated = [this](const RunResult& result) { event_count_ += cost_of(result); };
    if (is_hang() && count_of(best_result_.event_count) > kHangEvents) {
      shrinker_.finish = [this, budget = best_.params.event_count_max()] {
        return confirm_hang(budget);
      };
      step_ = "event limit";
      accept_change([](RunSpec& spec) { spec.params.set_event_count_max(kHangEvents); });
    }
    shrink_thoroughly(record);
    reduce_to_minimum();
    send_operations_before_healing();
  }

 private:
  void shrink_thoroughly(const RunRecord& record) {
    make_large_cuts(record);
    find_smaller_run();
    replace_random_with_recorded(shrinker_.record_best());
    if (is_server_level(best_.params)) restage_culprits();
    reduce_nodes(kReseedCount);
    trim_start_and_end();
    try_ending_variants(kEndingSearchEventsMax / 2);
    try_steady_delays();
    for (int round = 0; round < kRoundsMax; ++round) {
      const std::string before = best_text();
      reduce(round < kCoarseRounds ? Thoroughness::kCoarse : Thoroughness::kOneMinimal);
      shrinker_.loosen_steps();
      try_ending_variants(kEndingSearchEventsMax);
      if (round >= kCoarseRounds && best_text() == before) break;
    }
  }

  // These cuts come first, because they need no luck, make all later steps cheaper, and leave a
  // useful result if the time is short.
  void make_large_cuts(const RunRecord& record) {
    step_ = "trim the run";
    accept_change([&](RunSpec& spec) { keep_begun_faults(spec, record, failed_at_ms()); });
    const int64_t end_ms = std::min(failed_at_ms(), best_.params.duration_ms());
    accept_change([&](RunSpec& spec) { spec.params.set_duration_ms(end_ms); });
    if (is_server_level(best_.params)) remove_server_clients();
    // restage_culprits() removes more with fewer runs.
    if (!is_server_level(best_.params) || !culprits_period(best_result_))
      reduce_faults(Thoroughness::kCoarse);
  }

  // Most failures of servers need neither the ordinary clients, nor those beside them.
  void remove_server_clients() {
    step_ = "remove clients";
    if (best_.operations.empty()) accept_change(leave_out_clients);
    using Server = Params::Server;
    for (const auto clear :
         {&Server::clear_quota_ms, &Server::clear_table_ms, &Server::clear_careless_ms,
          &Server::clear_monitor_ms, &Server::clear_script_ms, &Server::clear_status_ms,
          &Server::clear_tallyctl_ms}) {
      accept_change([&](RunSpec& spec) { (spec.params.mutable_server()->*clear)(); });
    }
  }

  // The requests that the verdict names rarely need what happened long before or after them. A run
  // of only their time is cheap, so it can be tried with many seeds.
  void restage_culprits() {
    step_ = "keep the culprits";
    const std::optional<Period> period = culprits_period(best_result_);
    if (!period) return;
    const int64_t timeout_ms = best_.params.raft().election_timeout_ms();
    const int64_t last_event = event_count_ + kEndingSearchEventsMax / 2;
    for (uint64_t seed = 1; event_count_ < last_event && seed <= kReseedCountMax; ++seed) {
      RunSpec part = best_;
      part.seed = seed;
      const int64_t begin_ms = period->begin_ms - (timeout_ms << (seed % 4));
      keep_only_period(part, begin_ms, period->end_ms, kStartTimeouts * timeout_ms);
      if (2 * part.params.duration_ms() > best_.params.duration_ms() || accept(part)) break;
    }
    reduce_faults(Thoroughness::kCoarse);
  }

  int64_t cost_of(const RunResult& result) const {
    return std::max<int64_t>(1, count_of(result.event_count)) *
           (is_server_level(best_.params) ? kServerEventCost : 1);
  }

  int64_t failed_at_ms() const { return best_result_.sim_time / ms(1) + 1; }

  // ---- Running smaller variants of the failing run

  bool is_hang() const { return best_result_.violates(Oracle::kHang); }

  std::string best_text() const { return scenario_text(explicit_scenario(best_)); }

  bool accept(const RunSpec& candidate) { return shrinker_.accept(candidate); }
  bool accept_change(const Shrinker::Change& change) { return shrinker_.accept_change(change); }

  // A simplified run may miss the bug just by chance. So if `candidate` does not show the bug,
  // retry it with up to `seeds` other seeds. Keeps the first run that shows the bug, and returns
  // true if there is one.
  bool accept_with_any_seed(const RunSpec& candidate, uint64_t seeds) {
    if (accept(candidate)) return true;
    if (is_server_level(best_.params)) {
      const auto affordable = static_cast<uint64_t>(4 * kReseedEventsMax / cost_of(best_result_));
      seeds = std::min(seeds, std::max(kCostlyReseedCountMax, affordable));
    }
    for (uint64_t other = 1; other <= seeds && !shrinker_.is_out_of_time(); ++other) {
      RunSpec reseeded = candidate;
      reseeded.seed = other;
      if (accept(reseeded)) return true;
    }
    return false;
  }

  // ---- Starting with a smaller run

  // Returns true if the simulator has chosen the faults and operations of the run at random.
  bool is_random() const {
    Params::Faults faults = best_.params.faults();
    faults.set_interval_ms(0);
    return best_.operations.empty() && best_.params.workload().clients() > 0 &&
           faults.SerializeAsString() != calm_params().faults().SerializeAsString();
  }

  // Tries to replace the failing run with a much shorter random run that has the same failure.
  void find_smaller_run() {
    step_ = "try other seeds";
    if (!is_random()) return;
    // A bug that appeared in a long run can usually appear in a short one too, with a lucky seed.
    // So try a few short durations, each with hundreds of seeds. This is much faster than removing
    // operations one by one.
    for (const int64_t timeouts : kSmallerRunTimeouts) {
      RunSpec smaller = best_;
      Params& params = smaller.params;
      const int64_t duration_ms = timeouts * params.raft().election_timeout_ms();
      if (2 * duration_ms > params.duration_ms()) return;
      params.set_duration_ms(duration_ms);
      Params::Workload& workload = *params.mutable_workload();
      const int64_t lanes = workload.clients() * workload.pipeline();
      workload.set_think_us_max(2 * duration_ms * 1000 * lanes / kSmallerRunOperations);
      Params::Faults& faults = *params.mutable_faults();
      const int64_t interval_ms = duration_ms / kSmallerRunFaults;
      const bool has_interval = faults.interval_ms() > 0;
      faults.set_interval_ms(has_interval ? std::min(faults.interval_ms(), interval_ms)
                                          : interval_ms);
      faults.set_calm_start_ms(0);
      faults.set_calm_end_ms(0);
      smaller.noise.clear();
      const int64_t last_event = event_count_ + kSmallerRunEventsMax;
      for (smaller.seed = 1; smaller.seed <= kSmallerRunSeedsMax; ++smaller.seed) {
        if (event_count_ >= last_event || shrinker_.is_out_of_time()) break;
        smaller.plan = best_.subject.planner->draw_faults(best_.subject, {}, smaller.seed, params);
        smaller.healed = draw_healed(smaller.seed, params);
        if (accept(smaller)) return;
      }
    }
  }

  // ---- Recording what a random run did, so that we can edit and replay it

  // Tries to turn a random run into a fixed script. `record` says when each fault began and which
  // operations the clients sent, and we write these into the run's description. Each change is kept
  // only if the run still fails in the same way.
  void replace_random_with_recorded(const RunRecord& record) {
    step_ = "record choices";
    const auto begun_count = static_cast<size_t>(record.begun_ns_size());
    // Try to give each fault a fixed start time. For example, "crash when node 2 becomes leader"
    // turns into "crash at 350 ms".
    for (size_t position = 0; position < std::min(begun_count, best_.plan.size()); ++position) {
      const Trigger& trigger = best_.plan[position].trigger();
      if (!trigger.has_when() || trigger.when().has_step()) continue;
      const int64_t begun_ns = record.begun_ns(static_cast<int>(position));
      if (begun_ns < 0) continue;
      for (const int64_t at_ms : {begun_ns / 1'000'000, begun_ns / 1'000'000 + 1}) {
        const bool kept = accept_change([&](RunSpec& spec) {
          spec.plan[position].mutable_trigger()->Clear();
          spec.plan[position].mutable_trigger()->set_at_ms(at_ms);
        });
        if (kept) break;
      }
    }
    // These have picked no step so far, but might after any change.
    RunSpec named = best_;
    const auto picks = [](const Fault& fault) { return fault.trigger().when().step().has_pick(); };
    if (std::erase_if(named.plan, picks) > 0) accept(named);
    // The run can end at the violation, because nothing that happens afterwards matters.
    const int64_t end_ms = std::min(failed_at_ms(), best_.params.duration_ms());
    accept_change([&](RunSpec& spec) {
      restrict_to_period(spec, 0, end_ms);
      spec.params.set_duration_ms(end_ms);
    });
    // If the clients still choose their operations at random, make them replay the recorded
    // operations instead.
    if (best_.operations.empty() && !record.operation().empty()) {
      accept_change([&](RunSpec& spec) {
        spec.operations.assign(record.operation().begin(), record.operation().end());
      });
    }
  }

  // Tries to switch off random network errors, such as lost messages.
  void remove_random_noise() {
    step_ = "remove noise";
    if (is_noise_free(best_.params.network())) return;
    const auto silent = [](RunSpec& spec) { disable_noise(*spec.params.mutable_network()); };
    if (accept_change(silent) || shrinker_.is_out_of_time()) return;
    // Without random network errors, the bug disappeared, so at least one of them matters. Record
    // the errors and replay them from a fixed list. Later steps can then remove the unnecessary
    // ones.
    const RunRecord record = shrinker_.record_best();
    accept_change([&](RunSpec& spec) {
      silent(spec);
      spec.noise.assign(record.noise().begin(), record.noise().end());
    });
  }

  // Normally, the messages on a link take their delays from a random sequence, one after another.
  // If we remove a message, each later message gets its predecessor's delay, and the bug may
  // disappear. To avoid this, try a mode that picks the delay by send time instead.
  void try_steady_delays() {
    step_ = "steady delays";
    if (best_.params.steady_ms() > 0 || steady_tries_ == kSteadyTriesMax) return;
    ++steady_tries_;
    RunSpec steady = best_;
    steady.params.set_steady_ms(kSteadyMs);
    // Any change in timing can hide the bug by chance, so give the modified run several tries with
    // different random seeds.
    accept_with_any_seed(steady, seeds_worth_trying());
  }

  // A bug often depends on only a short period of the run. This function finds that period, and
  // removes the faults and operations before and after it.
  void trim_start_and_end() {
    step_ = "trim the run";
    // Use binary search to find how early we can stop the run and still get the same failure.
    int64_t too_early_ms = 0;
    while (best_.params.duration_ms() - too_early_ms > best_.params.raft().election_timeout_ms()) {
      const int64_t end_ms = (best_.params.duration_ms() + too_early_ms) / 2;
      const bool cut = accept_change([&](RunSpec& spec) {
        restrict_to_period(spec, 0, end_ms);
        spec.params.set_duration_ms(end_ms);
      });
      if (!cut) too_early_ms = end_ms;
    }
    // The failure may not need the faults and operations at the start of the run. So try to drop
    // all those before a cutoff time. Use binary search to find the latest cutoff with which the
    // run still fails.
    int64_t begin_ms = 0;
    int64_t too_late_ms = best_.params.duration_ms();
    while (too_late_ms - begin_ms > best_.params.raft().election_timeout_ms()) {
      const int64_t middle_ms = (begin_ms + too_late_ms) / 2;
      const bool cut = accept_change(
          [&](RunSpec& spec) { restrict_to_period(spec, middle_ms, spec.params.duration_ms()); });
      (cut ? begin_ms : too_late_ms) = middle_ms;
    }
  }

  // ---- Removing nodes

  // Chooses `count` nodes to keep in a smaller cluster. Picks those that faults hit most often,
  // because they are the most likely to matter.
  std::vector<int64_t> most_targeted_nodes(size_t count) const {
    std::map<int64_t, int64_t> named;
    for (const Fault& fault : best_.plan) {
      for (const Target& target : fault.target()) named[target.node()] += 1;
      if (fault.kind() != MESSAGES) continue;
      for (const Target& target : fault.peer()) named[target.node()] += 1;
    }
    std::vector<std::pair<int64_t, int64_t>> order;
    for (int64_t node = 1; node <= best_.params.nodes(); ++node) {
      order.emplace_back(-named[node], node);
    }
    // Sort the nodes so that those targeted by the most faults come first. Ties go to the lower
    // node number.
    std::sort(order.begin(), order.end());
    std::vector<int64_t> kept;
    for (size_t i = 0; i < count; ++i) kept.push_back(order[i].second);
    std::sort(kept.begin(), kept.end());
    return kept;
  }

  // Tries to reproduce the failure in a smaller cluster. The sizes tried are 3, 5 and 7 nodes,
  // smallest first, as long as they are below the current size. Other sizes are left out, because
  // real clusters rarely have an even number of nodes, or only one.
  void reduce_nodes(uint64_t seeds) {
    step_ = "remove nodes";
    for (const int64_t nodes : {3, 5, 7}) {
      if (nodes >= best_.params.nodes()) return;
      std::vector<int64_t> first;
      for (int64_t node = 1; node <= nodes; ++node) first.push_back(node);
      if (accept(restrict_to_nodes(best_, first))) return;
      if (accept_with_any_seed(
              restrict_to_nodes(best_, most_targeted_nodes(static_cast<size_t>(nodes))), seeds)) {
        return;
      }
    }
  }

  uint64_t seeds_worth_trying() const {
    const int64_t seeds =
        kReseedEventsMax / std::max<int64_t>(1, count_of(best_result_.event_count));
    // Always allow at least kReseedCount retries, however long each run takes to simulate.
    return std::clamp(static_cast<uint64_t>(seeds), kReseedCount, kReseedCountMax);
  }

  // Tries to remove most of the operations at once. This works for failures that occur with many
  // seeds, because each attempt is repeated with other seeds. Returns false if no operation could
  // be removed.
  //
  // Removing operations one by one would hardly ever work here. Unless steady_ms is set, the random
  // delay of a message depends on how many messages were sent before it. Removing a single
  // operation therefore changes the delays of all later messages. Because the run is then
  // completely different anyway, it is better to remove many operations at once.
  bool drop_most_operations() {
    step_ = "operations";
    const size_t before = best_.operations.size();
    for (const size_t step : {128u, 32u, 8u, 4u, 2u}) {
      if (best_.operations.size() < kManyOperations || best_.operations.size() < 2 * step) continue;
      RunSpec fewer = best_;
      fewer.operations = every_nth(best_.operations, step);
      if (accept_with_any_seed(fewer, kReseedCount)) continue;
      fewer.noise.clear();
      accept_with_any_seed(fewer, seeds_worth_trying());
    }
    while (best_.operations.size() >= kManyOperations && halve_operations()) {
    }
    return best_.operations.size() < before;
  }

  // Tries to make the failure happen with only half of the clients' operations: the first half, the
  // last half, or the half in the middle. Returns true if one of these works.
  bool halve_operations() {
    const auto begin = best_.operations.begin();
    const auto count = static_cast<ptrdiff_t>(best_.operations.size());
    for (const ptrdiff_t first : {ptrdiff_t{0}, count - count / 2, count / 4}) {
      RunSpec fewer = best_;
      fewer.operations.assign(begin + first, begin + first + count / 2);
      fewer.noise.clear();
      if (accept_with_any_seed(fewer, seeds_worth_trying())) return true;
    }
    return false;
  }

  bool has_raft_params() const { return best_.subject.parameters.contains("raft.snapshot_bytes"); }

  // Tries to make the nodes compact their logs much sooner. A bug that depends on log compaction
  // then needs fewer operations.
  void try_early_compaction() {
    if (best_.operations.size() < kManyOperations || !has_raft_params()) return;
    step_ = "compact earlier";
    RunSpec small = best_;
    small.params.mutable_disk()->set_segment_bytes(1024);  // the least that is allowed
    small.params.mutable_raft()->set_snapshot_bytes(100);
    small.params.mutable_raft()->set_kept_log_bytes(0);
    accept_with_any_seed(small, kReseedCount);
  }

  // Some bugs appear only when a limit is reached, and reaching a high limit takes many operations.
  // To allow a shorter failing run, this function tries to lower two limits to 1: the log entries
  // per message, and the number of stored idempotency keys.
  void try_low_limits() {
    if (best_.operations.size() < kManyOperations || !has_raft_params()) return;
    step_ = "lower limits";
    // The number of log entries in one AppendRequest.
    accept_change([](RunSpec& spec) { spec.params.mutable_raft()->set_append_entries(1); });
    // The number of stored idempotency keys.
    accept_change([](RunSpec& spec) { spec.params.mutable_workload()->set_keys_max(1); });
  }

  // Tries to give the clients a fixed list of operations, if they still choose them at random.
  // Later steps can then remove operations from the list.
  void make_operations_explicit() {
    if (!best_.operations.empty() || best_.params.workload().clients() == 0) return;
    step_ = "operations";
    const RunRecord record = shrinker_.record_best();
    RunSpec listed = best_;
    listed.operations.assign(record.operation().begin(), record.operation().end());
    // Replacing random operations with a fixed list changes the run's timing a little, which can
    // hide the bug by chance. So if the run no longer fails, try other seeds.
    accept_with_any_seed(listed, seeds_worth_trying());
  }

  // Suppose that a fault begins when log entry 10 is committed. If we remove three commands, the
  // log may never reach entry 10. So this function tries removing commands and lowering the index
  // together, here to 7.
  void lower_awaited_commits() {
    step_ = "lower indexes";
    for (size_t position = 0; position < best_.plan.size(); ++position) {
      const int64_t index = best_.plan[position].trigger().when().committed();
      if (index == 0 || best_.operations.size() < kManyOperations) continue;
      std::vector<ClientOperation> operations = best_.operations;
      const int64_t commands = count_commands(operations);
      reduce_list(operations, [&](const std::vector<ClientOperation>& fewer) {
        // Each command that we remove makes the log one entry shorter.
        const int64_t lowered = index - (commands - count_commands(fewer));
        return lowered > 0 && !fewer.empty() && accept_change([&](RunSpec& spec) {
                 spec.operations = fewer;
                 spec.plan[position].mutable_trigger()->mutable_when()->set_committed(lowered);
               });
      });
    }
  }

  // A request may contain a log index, such as the version of a record or the token of a lock.
  // Removing an earlier command makes this index point at the wrong entry, and the failure
  // disappears. So this step removes commands, and lowers the index by one for each of them. This
  // works only if the failure depends on a single log index.
  //
  // Shrinking does not know the format of requests, so it has to guess which numbers are log
  // indexes. It adds 1 to each number in turn, and picks those for which the failure disappears.
  void lower_indexes() {
    const size_t count = best_.operations.size();
    if (count < kManyOperations || count > kLowerIndexesOperationsMax) return;
    step_ = "lower indexes";
    for (size_t position = count - 1; position > 0; --position) {
      for (const NumberInText& number : numbers_in(best_.operations[position].request())) {
        RunSpec changed = best_;
        add_to_number(changed.operations[position], number, 1);
        const RunResult* result = shrinker_.result_of(changed);
        if (result == nullptr || shrinker_.fails_alike(*result)) continue;
        // This call may delete operations from the list that we are looping over. That would make
        // `position` invalid, so return in that case.
        if (reduce_operations_before(position, number)) return;
      }
    }
  }

  // Removes unneeded operations that come before `position`. Returns true if any were removed. The
  // request at `position` contains a log index, `index`. Each removed command means one log entry
  // fewer, so this function also lowers the index in that request by one per removed command.
  bool reduce_operations_before(size_t position, const NumberInText& index) {
    const auto middle = best_.operations.begin() + static_cast<ptrdiff_t>(position);
    std::vector<ClientOperation> earlier(best_.operations.begin(), middle);
    const std::vector<ClientOperation> later(middle, best_.operations.end());
    const int64_t commands = count_commands(earlier);
    return reduce_list(earlier, [&](const std::vector<ClientOperation>& fewer) {
      const int64_t removed = commands - count_commands(fewer);
      return removed < index.value && accept_change([&](RunSpec& spec) {
               spec.operations = fewer;
               spec.operations.insert(spec.operations.end(), later.begin(), later.end());
               // Suppose that this request refers to log entry 10 (`index`), and that we have just
               // deleted 3 earlier commands (`removed`). That entry is now entry 7, so change the
               // 10 in the request to 7.
               add_to_number(spec.operations[fewer.size()], index, -removed);
             });
    });
  }

  // ---- Starting again from the end of the run

  bool is_long() const {
    return best_.operations.size() > kShortOperationsMax || best_.plan.size() > kShortFaultsMax;
  }

  // Tries to reproduce the bug with short runs that resemble the end of the failing run. Gives up
  // after about `event_count` simulated events.
  void try_ending_variants(int64_t event_count) {
    // This function tries many runs. Skip it if the failure is a hang, because each run that hangs
    // takes a long time to simulate.
    if (is_hang()) return;
    step_ = "rebuild the run";
    int64_t last_event = event_count_ + event_count;
    while (is_long() && event_count_ < last_event && !shrinker_.is_out_of_time()) {
      accept(draw_ending_variant(best_, best_result_.sim_time / ms(1), ++ending_variant_count_));
      last_event -= kRunStartCostEvents;
    }
  }

  // ---- Simplifying a failing run

  // Makes one pass over the failing run, and removes the faults, operations and clients that are
  // not needed to reproduce the bug.
  void reduce(Thoroughness thoroughness) {
    remove_random_noise();
    make_operations_explicit();
    if (best_.operations.size() >= kManyOperations) try_steady_delays();
    reduce_faults(thoroughness);
    try_early_compaction();
    try_low_limits();
    if (best_.params.steady_ms() > 0) reduce_operations(thoroughness);
    // drop_most_operations() tries to remove most of the clients' operations at once. After it has
    // failed twice, stop calling it, because it is unlikely to succeed later.
    if (drop_most_failures_ < kCoarseRounds && !drop_most_operations()) ++drop_most_failures_;
    lower_awaited_commits();
    lower_indexes();
    reduce_operations(thoroughness);
    reduce_noise(thoroughness);
    // Try to reproduce the bug with fewer nodes. A smaller cluster may miss the bug by chance, so
    // try many seeds.
    reduce_nodes(kSmallRunReseedCount);
    reduce_clients();
    reset_params_to_defaults();
    shorten_run();
    // The next three steps try many small changes, and each change costs one simulation. For a run
    // with many faults and operations, that would take too long. So stop here in that case.
    if (time_points(best_).size() > kTimesMax) return;
    shorten_idle_periods();
    simplify_faults();
    round_times();
  }

  bool reduce_faults(Thoroughness thoroughness) {
    step_ = "remove faults";
    std::vector<Fault> plan = best_.plan;
    return reduce_list(
        plan,
        [&](const std::vector<Fault>& fewer) {
          return accept_change([&](RunSpec& spec) { spec.plan = fewer; });
        },
        thoroughness);
  }

  bool reduce_operations(Thoroughness thoroughness) {
    step_ = "operations";
    if (best_.operations.empty()) return false;
    std::vector<ClientOperation> operations = best_.operations;
    return reduce_list(
        operations,
        [&](const std::vector<ClientOperation>& fewer) {
          return accept_change([&](RunSpec& spec) {
            spec.operations = fewer;
            if (fewer.empty()) leave_out_clients(spec);
          });
        },
        thoroughness);
  }

  bool reduce_noise(Thoroughness thoroughness) {
    step_ = "remove noise";
    std::vector<NoiseEvent> noise = best_.noise;
    return reduce_list(
        noise,
        [&](const std::vector<NoiseEvent>& less) {
          return accept_change([&](RunSpec& spec) { spec.noise = less; });
        },
        thoroughness);
  }

  // Tries to reproduce the failure with fewer clients.
  void reduce_clients() {
    step_ = "remove clients";
    const auto& workload = best_.params.workload();
    if (best_.operations.empty()) {
      if (workload.clients() == 0) return;
      RunSpec none = best_;
      leave_out_clients(none);
      accept_with_any_seed(none, kReseedCount);
      return;
    }
    if (workload.clients() == 1 && workload.pipeline() == 1) return;
    // Try to reproduce the bug in the simplest way: with a single client that executes all
    // operations, one at a time.
    RunSpec one = best_;
    std::stable_sort(one.operations.begin(), one.operations.end(),
                     [](const auto& a, const auto& b) { return a.at_us() < b.at_us(); });
    std::set<int64_t> used;
    for (ClientOperation& operation : one.operations) {
      used.insert(operation.client());
      operation.set_client(0);
      operation.clear_lane();
    }
    for (NoiseEvent& noise : one.noise) {
      if (noise.has_client()) noise.set_client(0);
    }
    one.params.mutable_workload()->set_clients(1);
    one.params.mutable_workload()->set_pipeline(1);
    if (accept(one)) return;
    // The attempt above, with just one client, did not reproduce the failure. Next, try to drop
    // only the idle clients. For example, if only clients 0 and 3 have operations, keep those two
    // and renumber them 0 and 1.
    RunSpec fewer = best_;
    for (ClientOperation& operation : fewer.operations) {
      operation.set_client(std::distance(used.begin(), used.find(operation.client())));
    }
    std::erase_if(fewer.noise, [&](const NoiseEvent& noise) {
      return noise.has_client() && !used.contains(noise.client());
    });
    for (NoiseEvent& noise : fewer.noise) {
      if (!noise.has_client()) continue;
      noise.set_client(std::distance(used.begin(), used.find(noise.client())));
    }
    fewer.params.mutable_workload()->set_clients(count_of(used.size()));
    accept_with_any_seed(fewer, kFewerClientsReseedCount);
    // To simplify the failing run, check whether the bug still appears if each client sends only
    // one request at a time.
    accept_change([](RunSpec& spec) {
      spec.params.mutable_workload()->set_pipeline(1);
      for (ClientOperation& operation : spec.operations) operation.clear_lane();
    });
  }

  // ---- Simplifying parameters

  void reset_params_to_defaults() {
    step_ = "parameters";
    // The default values that will replace the run's parameters.
    Params calm = best_.subject.planner->calm();
    const auto& workload = best_.params.workload();
    // Copy these two settings from the failing run. With fewer clients, or fewer parallel requests
    // per client, we could not replay its operations.
    calm.mutable_workload()->set_clients(workload.clients());
    calm.mutable_workload()->set_pipeline(workload.pipeline());
    // These two flags select the state machine. Do not reset them to their defaults, because the
    // run's operations only work on the state machine that they were written for.
    calm.mutable_workload()->set_map(workload.map());
    calm.mutable_workload()->set_records(workload.records());
    // First, check whether the bug still appears if we reset almost all parameters to their
    // defaults at once.
    RunSpec candidate = best_;
    const int64_t from = best_.params.raft().election_timeout_ms();
    const int64_t to = calm.raft().election_timeout_ms();
    // We are about to change the run's election timeout from `from` to the default, `to`. Scale all
    // times in the run by the same factor, so that each fault still lasts the same number of
    // election timeouts.
    scale_times(candidate, to, from);
    const int64_t duration_ms = candidate.params.duration_ms();
    candidate.params = calm;
    candidate.params.set_nodes(best_.params.nodes());
    candidate.params.set_spares(best_.params.spares());
    candidate.params.set_groups(best_.params.groups());
    if (best_.params.has_level()) candidate.params.set_level(best_.params.level());
    candidate.params.set_duration_ms(duration_ms);
    candidate.params.set_steady_ms(best_.params.steady_ms());
    // If the bug is a hang, keep the current event limit. A higher limit would only make each
    // hanging run take longer.
    if (is_hang()) candidate.params.set_event_count_max(best_.params.event_count_max());
    if (candidate.params.SerializeAsString() == best_.params.SerializeAsString()) return;
    // Retrying with extra random seeds is slow, so stop doing it once this step has failed twice.
    const uint64_t extra_seeds = reset_params_failures_ < 2 ? kReseedCount : 0;
    // Check whether the simplified run still shows the bug. It may miss the bug by chance, so try
    // other random seeds too.
    if (accept_with_any_seed(candidate, extra_seeds)) return;
    ++reset_params_failures_;
    if (best_.params.service_ms() > 0) {
      RunSpec without_load = best_;
      without_load.params.set_service_ms(0);
      accept_with_any_seed(without_load, 0);
    }
    // Resetting all parameters at once went too far: the run no longer fails. So try to reset one
    // group at a time, such as the network parameters or the disk parameters.
    const auto* descriptor = calm.GetDescriptor();
    for (int i = 0; i < descriptor->field_count(); ++i) {
      const FieldDescriptor& group = *descriptor->field(i);
      if (group.cpp_type() != FieldDescriptor::CPPTYPE_MESSAGE) continue;
      if (calm.GetReflection()->HasField(best_.params, &group)) reset_param_group(calm, group);
    }
  }

  // Tries to reset one group of parameters, such as the network parameters, to their default
  // values. `calm` holds the default values.
  void reset_param_group(const Params& calm, const FieldDescriptor& group) {
    const auto& reflection = *calm.GetReflection();
    const ProtoMessage& values = reflection.GetMessage(calm, &group);
    const auto* fields = values.GetDescriptor();
    const auto set_field = [&](RunSpec& spec, const FieldDescriptor& field) {
      ProtoMessage& target = *reflection.MutableMessage(&spec.params, &group);
      if (field.cpp_type() == FieldDescriptor::CPPTYPE_BOOL) {
        target.GetReflection()->SetBool(&target, &field,
                                        values.GetReflection()->GetBool(values, &field));
      } else {
        target.GetReflection()->SetInt64(&target, &field,
                                         values.GetReflection()->GetInt64(values, &field));
      }
    };
    const bool reset_all = accept_if_timeouts_fit([&](RunSpec& spec) {
      for (int i = 0; i < fields->field_count(); ++i) set_field(spec, *fields->field(i));
    });
    if (reset_all) return;
    // Setting all these parameters to their defaults at once made the failure disappear. So try the
    // default for one parameter at a time.
    for (int i = 0; i < fields->field_count(); ++i) {
      accept_if_timeouts_fit([&](RunSpec& spec) { set_field(spec, *fields->field(i)); });
    }
  }

  // Default timeouts on slow links or disks would make a run fail for a reason of their own.
  bool accept_if_timeouts_fit(const Shrinker::Change& change) {
    RunSpec candidate = best_;
    change(candidate);
    return (!outlasts_timeouts(candidate.params) || outlasts_timeouts(best_.params)) &&
           accept(candidate);
  }

  // ---- Simplifying times

  // Shortens periods in which nothing is scheduled, by moving everything after them to an earlier
  // time.
  void shorten_idle_periods() {
    step_ = "cut idle time";
    for (size_t gap = 0; gap < time_points(best_).size(); ++gap) {
      for (const int64_t divisor : {16, 4, 2}) {
        const std::vector<int64_t> points = time_points(best_);
        if (gap >= points.size()) break;
        const int64_t before = gap == 0 ? 0 : points[gap - 1];
        const int64_t length = points[gap] - before;
        const int64_t cut_ms = length - length / divisor;
        if (cut_ms < 2) break;
        if (accept_change([&](RunSpec& spec) { move_earlier(spec, points[gap], cut_ms); })) break;
      }
    }
  }

  // Tries to shorten the run and its description.
  void shorten_run() {
    step_ = "healed nodes";
    // `spec.healed` lists the nodes that the simulator restarts and reconnects at the end of the
    // run. A run without frozen nodes is easier to understand.
    if (best_.subject.source.empty())
      accept_change([](RunSpec& spec) { spec.healed = all_nodes(spec.params); });
    step_ = "end earlier";
    // Make the run end earlier.
    const std::vector<int64_t> points = time_points(best_);
    const int64_t least_ms = points.empty() ? 1 : points.back() + 1;
    for (const int64_t part : {0, 1, 2, 4, 8}) {
      const int64_t duration_ms = best_.params.duration_ms();
      const int64_t shorter_ms = least_ms + (duration_ms - least_ms) * part / 16;
      if (shorter_ms >= duration_ms || shorter_ms < 1) continue;
      if (accept_change([&](RunSpec& spec) { spec.params.set_duration_ms(shorter_ms); })) return;
    }
  }

  // Tries to make each fault simpler to describe.
  void simplify_faults() {
    step_ = "simplify faults";
    for (size_t position = 0; position < best_.plan.size(); ++position) {
      // If this partition also cuts off the clients, check whether the run still fails when the
      // clients stay connected.
      if (best_.plan[position].clients()) {
        accept_change([&](RunSpec& spec) { spec.plan[position].clear_clients(); });
      }
      // A MESSAGES fault needs its list of peers. Without the list, "drop messages to n2" would
      // mean "drop messages to everyone".
      const bool needs_peers = best_.plan[position].kind() == MESSAGES;
      if (!needs_peers) {
        // Try to turn "cut n1 off from n2 and n3" into the simpler "cut n1 off from everyone".
        accept_change([&](RunSpec& spec) { spec.plan[position].clear_peer(); });
      }
      // Try to let the fault act on fewer nodes.
      for (int i = best_.plan[position].target_size() - 1; i >= 0; --i) {
        if (best_.plan[position].target_size() < 2) break;
        accept_change(
            [&](RunSpec& spec) { spec.plan[position].mutable_target()->DeleteSubrange(i, 1); });
      }
      // FLAP is a partition that begins and ends again and again. Try to replace it with a single
      // unbroken partition, which is simpler.
      if (best_.plan[position].kind() == FLAP) {
        accept_change([&](RunSpec& spec) {
          spec.plan[position].set_kind(PARTITION);
          spec.plan[position].clear_period_ms();
        });
      }
    }
  }

  // Makes the failing run easier to read: rounds its times, such as 1234 ms to 1000 ms, and
  // renumbers its faults from 1. A change is kept only if the run still fails.
  void round_times() {
    step_ = "round times";
    RunSpec before = best_;
    const std::vector<TimeField> fields = time_fields(before);
    for (size_t field = 0; field < fields.size(); ++field) {
      for (const int64_t rounded : rounder_values(fields[field].get(), fields[field].unit)) {
        if (accept_change([&](RunSpec& spec) { time_fields(spec)[field].set(rounded); })) break;
      }
    }
    step_ = "renumber faults";
    accept_change([](RunSpec& spec) {
      int64_t id = 0;
      for (Fault& fault : spec.plan) fault.set_id(++id);
    });
  }

  // ---- Final checks

  // Removes faults, operations and network errors (such as lost messages) from the failing run,
  // until each remaining one is needed for the failure, or the time is up.
  void reduce_to_minimum() {
    bool reduced = true;
    while (reduced && !shrinker_.is_out_of_time()) {
      reduced = reduce_faults(Thoroughness::kOneMinimal);
      reduced |= reduce_operations(Thoroughness::kOneMinimal);
      reduced |= reduce_noise(Thoroughness::kOneMinimal);
    }
  }

  // A later operation is sent only if the recovery happens to last that long.
  void send_operations_before_healing() {
    int64_t end_ms = best_.params.duration_ms();
    for (const ClientOperation& one : best_.operations)
      end_ms = std::max(end_ms, (one.at_us() + 999) / 1000);
    if (end_ms == best_.params.duration_ms()) return;
    accept_change([&](RunSpec& spec) { spec.params.set_duration_ms(end_ms + 1); });
  }

  // Checks that the run really hangs: it must not finish even after `budget` events. Returns "" if
  // confirmed, otherwise a warning for the user.
  std::string confirm_hang(int64_t budget) {
    step_ = "confirm hang";
    // So far, we have used a lower event limit to save time. Restore the original limit, and check
    // that the run still hangs.
    if (accept_change([&](RunSpec& spec) { spec.params.set_event_count_max(budget); })) return {};
    return fmt::format(
        "This run needs more than {} events, but it may not really hang. To find out, run it with "
        "--set event_count_max={}.",
        best_.params.event_count_max(), budget);
  }

  Shrinker& shrinker_;
  const RunSpec& best_ = shrinker_.best();
  const RunResult& best_result_ = shrinker_.best_result();
  std::string_view& step_ = shrinker_.step;
  int64_t event_count_ = 0;  // the cost of all runs so far
  uint64_t ending_variant_count_ = 0;
  int reset_params_failures_ = 0;
  int steady_tries_ = 0;
  int drop_most_failures_ = 0;
};

}  // namespace

ShrinkResult shrink(const RunSpec& spec, const std::string& expected, const ShrinkHooks& hooks) {
  Shrinker shrinker(spec, hooks);
  UsualSteps usual(shrinker);
  return shrinker.run(expected, [&] {
    if (is_raft_level(spec.params)) return shrink_moves(shrinker);
    spec.subject.shrink_steps != nullptr ? spec.subject.shrink_steps(shrinker) : usual.run();
  });
}

}  // namespace tally::sim
