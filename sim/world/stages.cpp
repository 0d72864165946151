#include "sim/world/stages.h"

#include <map>
#include <utility>
#include <vector>

namespace tally::sim {
namespace {

bool is_same(const google::protobuf::MessageLite& a, const google::protobuf::MessageLite& b) {
  return a.SerializeAsString() == b.SerializeAsString();
}

bool has_same_solo(const RunSpec& a, const RunSpec& b) {
  const auto clocks_of = [](const RunSpec& spec) {
    std::map<size_t, int64_t> by_position;
    for (size_t i = 0; i < spec.plan.size(); ++i) {
      if (sets_wall_clock(spec.plan[i])) by_position[i] = spec.plan[i].by_ms();
    }
    return by_position;
  };
  return clocks_of(a) == clocks_of(b) && a.spins == b.spins && a.lists_passes == b.lists_passes &&
         a.takes_stacks == b.takes_stacks;
}

bool has_same_boot(const RunSpec& a, const RunSpec& b) {
  for (const RunSpec* spec : {&a, &b}) {
    const auto is_early = [](const Fault& fault) { return fault.trigger().first_start(); };
    if (!has_stages(spec->params) || std::ranges::any_of(spec->plan, is_early)) return false;
  }
  const auto boot_params = [](Params params) {
    take_test_params({}, params);
    return params;
  };
  return is_same(boot_params(a.params), boot_params(b.params)) &&
         has_harsh_boot(a.params) == has_harsh_boot(b.params) &&
         std::ranges::equal(a.noise, b.noise, is_same) && (!is_lone_test(a) || has_same_solo(a, b));
}

Params params_of_every_stage(const RunSpec& spec) {
  Params params;
  take_test_params(spec.params, params);
  params.clear_duration_ms();
  params.clear_event_count_max();
  return params;
}

// Returns the earliest time of any item behind the common beginning of two lists.
template <class Item, class TimeOf>
int64_t first_difference_ms(const std::vector<Item>& a, const std::vector<Item>& b,
                            TimeOf time_of) {
  int64_t first_ms = INT64_MAX;
  auto [one, other] = std::ranges::mismatch(a, b, is_same);
  for (; one != a.end(); ++one) first_ms = std::min(first_ms, time_of(*one));
  for (; other != b.end(); ++other) first_ms = std::min(first_ms, time_of(*other));
  return first_ms;
}

}  // namespace

void set_calm_test(std::shared_ptr<const TestRun> calm, Subject& subject) {
  if (calm && calm->has_long_solo) subject.seeds_per_boot = kSeedsPerBoot;
  subject.calm_test = std::move(calm);
}

void take_test_params(const Params& from, Params& to) {
  const int64_t client_count = to.workload().clients();
  const int64_t bulk_writes = to.workload().bulk_writes();
  to.set_duration_ms(from.duration_ms());
  to.set_event_count_max(from.event_count_max());
  *to.mutable_faults() = from.faults();
  *to.mutable_workload() = from.workload();
  to.mutable_workload()->set_clients(client_count);
  to.mutable_workload()->set_bulk_writes(bulk_writes);
  *to.mutable_network() = from.network();
  to.mutable_tcp()->set_split_percent(from.tcp().split_percent());
  *to.mutable_disk() = from.disk();
}

std::optional<uint64_t> last_common_stage(const RunSpec& a, const RunSpec& b) {
  if (!has_same_boot(a, b)) return std::nullopt;
  if (is_lone_test(a) || a.seed != b.seed || a.redraw || b.redraw ||
      a.takes_stacks != b.takes_stacks || a.operations.empty() != b.operations.empty() ||
      !is_same(params_of_every_stage(a), params_of_every_stage(b))) {
    return 0;
  }
  int64_t end_ms = std::min({a.params.duration_ms() - 1, b.params.duration_ms() - 1,
                             first_difference_ms(a.plan, b.plan, earliest_ms)});
  using Operations = std::vector<ClientOperation>;
  std::map<std::pair<int64_t, int64_t>, std::pair<Operations, Operations>> lanes;
  for (const auto& one : a.operations) lanes[{one.client(), one.lane()}].first.push_back(one);
  for (const auto& one : b.operations) lanes[{one.client(), one.lane()}].second.push_back(one);
  const auto time_of = [](const ClientOperation& one) { return one.at_us() / 1000; };
  for (const auto& [lane, both] : lanes) {
    end_ms = std::min(end_ms, first_difference_ms(both.first, both.second, time_of));
  }
  return end_ms / stage_ms(a.params);
}

}  // namespace tally::sim
