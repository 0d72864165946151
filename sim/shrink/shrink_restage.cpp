#include "sim/shrink/shrink_restage.h"

#include <algorithm>
#include <vector>

#include "core/draw.h"
#include "sim/plan/plan.h"
#include "sim/shrink/shrink_numbers.h"

namespace tally::sim {
namespace {

constexpr int64_t kFaultsMax = 6;
constexpr int64_t kOperationsMax = 20;

// The random choices of one attempt.
class AttemptDrawer {
 public:
  explicit AttemptDrawer(uint64_t attempt) : attempt_(attempt) {}
  int64_t between(int64_t low, int64_t high) {
    const uint64_t bits = draw(attempt_, ++count_);
    return low + static_cast<int64_t>(scale(bits, static_cast<uint64_t>(high - low) + 1));
  }
  bool one_in(int64_t count) { return between(1, count) == 1; }

 private:
  const uint64_t attempt_;
  uint64_t count_ = 0;
};

// We shorten the run `spec` by cutting off its beginning, and this function picks a random time for
// the cut. The time is shortly before the end of the run (`end_ms`), or shortly before one of the
// last faults.
int64_t draw_begin_ms(const RunSpec& spec, int64_t end_ms, AttemptDrawer& drawer) {
  std::vector<int64_t> times = {end_ms};
  for (const Fault& fault : spec.plan) {
    if (fault.trigger().has_at_ms()) times.push_back(std::min(fault.trigger().at_ms(), end_ms));
  }
  std::sort(times.rbegin(), times.rend());
  const int64_t which = drawer.between(0, std::min(std::ssize(times) - 1, kFaultsMax));
  const int64_t lead_ms = drawer.between(0, 6 * spec.params.raft().election_timeout_ms());
  return std::max<int64_t>(0, times[static_cast<size_t>(which)] - lead_ms);
}

// Returns the faults for a shorter copy of the failing run `spec`. The copy skips everything before
// `begin_ms`.
std::vector<Fault> draw_faults(const RunSpec& spec, int64_t begin_ms, AttemptDrawer& drawer) {
  const Params::Raft& raft = spec.params.raft();
  const int64_t shift_ms_max = drawer.one_in(3) ? raft.election_timeout_ms() : raft.heartbeat_ms();
  std::vector<Fault> plan;
  for (Fault fault : spec.plan) {
    Trigger& trigger = *fault.mutable_trigger();
    if (trigger.has_at_ms() && trigger.at_ms() < begin_ms) {
      // We are cutting off the beginning of the run. But the bug may depend on an early fault, such
      // as a membership change. So keep a few of these faults, chosen at random.
      const bool keep_fault = drawer.one_in(std::ssize(spec.plan));
      if (!keep_fault) continue;
      // This fault's original time is in the part of the run that we cut off. Move the fault to a
      // random time near the new start.
      trigger.set_at_ms(drawer.between(0, 3 * raft.election_timeout_ms()));
    } else if (trigger.has_at_ms()) {
      // We do not know which timing triggers the bug. So in half of the cases, move the fault a
      // little earlier or later.
      const int64_t shift_ms = drawer.one_in(2) ? drawer.between(-shift_ms_max, shift_ms_max) : 0;
      trigger.set_at_ms(std::max<int64_t>(0, trigger.at_ms() - begin_ms + shift_ms));
    } else {
      if (drawer.between(1, std::ssize(spec.plan)) > kFaultsMax) continue;
      trigger.set_from_ms(std::max<int64_t>(0, trigger.from_ms() - begin_ms));
      trigger.clear_deadline_ms();
    }
    if (fault.has_place()) fault.set_place(drawer.between(0, kDamageOffsetMax));
    plan.push_back(std::move(fault));
  }
  return plan;
}

// Picks a few of the operations after `begin_ms` in `spec`. The choice is random, because we don't
// know which ones trigger the bug.
std::vector<ClientOperation> draw_operations(const RunSpec& spec, int64_t begin_ms,
                                             AttemptDrawer& drawer) {
  // Some bugs appear only if a single client executes many operations. So in one of three cases,
  // give all operations to the same client.
  const bool one_client = drawer.one_in(3);
  std::vector<ClientOperation> late;
  for (ClientOperation operation : spec.operations) {
    operation.set_at_us(operation.at_us() - begin_ms * 1000);
    if (one_client) operation.set_client(0);
    if (operation.at_us() >= 0) late.push_back(std::move(operation));
  }
  std::stable_sort(late.begin(), late.end(),
                   [](const auto& a, const auto& b) { return a.at_us() < b.at_us(); });
  if (late.empty()) return {spec.operations.front()};
  // Pick `wanted` operations at random, to keep the run short. Favor late operations, because they
  // are closest to the failure.
  int64_t wanted = std::min(std::ssize(late), drawer.between(kOperationsMax / 2, kOperationsMax));
  std::vector<ClientOperation> chosen;
  for (int64_t left = drawer.between(wanted, std::ssize(late)); left > 0; --left) {
    if (drawer.between(1, left) > wanted) continue;
    chosen.push_back(late.end()[-left]);
    --wanted;
  }
  return chosen;
}

// We copy `operations` from a long failing run into a much shorter run, to reproduce the failure. A
// request may mention a log index, such as 500, that the short run never reaches. So this function
// replaces each large number in the requests with a small random one.
void lower_numbers(std::vector<ClientOperation>& operations, AttemptDrawer& drawer) {
  int64_t index_max = 3;  // the log begins with a few entries that contain no command
  for (ClientOperation& operation : operations) {
    const std::vector<NumberInText> numbers = numbers_in(operation.request());
    // Go from right to left. A replacement can change a number's length, which would invalidate the
    // offsets of the numbers to its right.
    for (auto number = numbers.rbegin(); number != numbers.rend(); ++number) {
      if (number->value <= index_max) continue;
      add_to_number(operation, *number, drawer.between(1, index_max) - number->value);
    }
    if (!operation.get()) ++index_max;
  }
}

// Randomly makes snapshots more frequent or the network slower. This helps a short run to hit bugs
// that need a snapshot or a busy follower, which normally takes a long run.
void change_params(Params& params, AttemptDrawer& drawer) {
  if (drawer.one_in(2)) {
    Params::Raft& raft = *params.mutable_raft();
    raft.set_snapshot_bytes(std::max<int64_t>(30, raft.snapshot_bytes() / drawer.between(1, 8)));
  }
  if (drawer.one_in(3)) {
    Params::Network& network = *params.mutable_network();
    const int64_t slow_us = params.raft().election_timeout_ms() * 1000 / drawer.between(10, 40);
    network.set_latency_us_max(std::max(network.latency_us_max(), slow_us));
  }
}

// `noise` lists the network errors of the original run, such as lost messages. This function makes
// the same kinds of errors happen at random in a new run. The list itself cannot be reused, because
// the new run sends different messages.
void make_noise_random(const std::vector<NoiseEvent>& noise, Params::Network& network,
                       AttemptDrawer& drawer) {
  // Pick an error rate between 1% and 10% of all messages (ppm means parts per million).
  const int64_t ppm = drawer.between(10'000, 100'000);
  for (const NoiseEvent& event : noise) {
    switch (event.effect()) {
      case NoiseEvent::CORRUPT:  // the receiver drops a corrupted message, so it is lost, too
      case NoiseEvent::LOSE: network.set_loss_ppm(ppm); break;
      case NoiseEvent::DELAY: network.set_heavy_tail_ppm(ppm); break;
      case NoiseEvent::DUPLICATE: network.set_duplicate_ppm(ppm); break;
      case NoiseEvent::REPLAY: network.set_replay_ppm(ppm); break;
    }
  }
}

}  // namespace

RunSpec draw_ending_variant(const RunSpec& spec, int64_t failed_at_ms, uint64_t attempt) {
  AttemptDrawer drawer(attempt);
  const int64_t end_ms = std::min(failed_at_ms, spec.params.duration_ms());
  const int64_t begin_ms = draw_begin_ms(spec, end_ms, drawer);
  // Make a shorter, randomly changed copy of the failing run. With luck, it shows the same bug.
  RunSpec shorter = spec;
  shorter.seed = attempt;
  shorter.plan = draw_faults(spec, begin_ms, drawer);
  if (!spec.operations.empty()) shorter.operations = draw_operations(spec, begin_ms, drawer);
  if (drawer.one_in(2)) lower_numbers(shorter.operations, drawer);
  change_params(shorter.params, drawer);
  if (drawer.one_in(2)) make_noise_random(spec.noise, *shorter.params.mutable_network(), drawer);
  // Some bugs appear only when the table of idempotency keys is full. So sometimes make the table
  // small enough for this short run to fill it.
  const auto has_key = [](const auto& each) { return each.manner() == ClientOperation::KEYED; };
  if (std::ranges::any_of(shorter.operations, has_key) && drawer.one_in(2)) {
    shorter.params.mutable_workload()->set_keys_max(drawer.between(1, kOperationsMax));
  }
  shorter.noise.clear();
  shorter.params.set_duration_ms(end_ms - begin_ms + spec.params.raft().election_timeout_ms());
  return shorter;
}

}  // namespace tally::sim
