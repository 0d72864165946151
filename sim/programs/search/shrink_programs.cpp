#include "sim/programs/search/shrink_programs.h"

#include <algorithm>
#include <functional>
#include <optional>
#include <span>
#include <utility>

#include "sim/plan/plan.h"
#include "sim/programs/search/delay_plans.h"
#include "sim/programs/search/experiments.h"
#include "sim/programs/search/shrink_holds.h"
#include "sim/programs/search/shrink_risks.h"
#include "sim/programs/search/shrink_suspects.h"
#include "sim/shrink/shrink_cuts.h"
#include "sim/shrink/shrink_times.h"
#include "sim/world/stages.h"

namespace tally::sim {
namespace {

// A change must fit whatever earlier ones of its list have done, so it names no positions.
using Change = Shrinker::Change;
using Changes = std::vector<Change>;
using Operations = std::vector<ClientOperation>;

Change both(const Change& first, const Change& second) {
  return [=](RunSpec& spec) {
    first(spec);
    second(spec);
  };
}

Change only(const Operations& operations) {
  return [=](RunSpec& spec) { spec.operations = operations; };
}

Change only(const std::vector<Fault>& plan) {
  return [=](RunSpec& spec) { spec.plan = plan; };
}

template <class Item>
bool is_among(const Item& item, const std::vector<Item>& items) {
  const std::string bytes = item.SerializeAsString();
  return std::ranges::any_of(items,
                             [&](const Item& one) { return one.SerializeAsString() == bytes; });
}

// The last operation stays, because it can only go with the clients, which needs a new boot.
Change without(const Operations& operations) {
  return [=](RunSpec& spec) {
    Operations rest = spec.operations;
    std::erase_if(rest, [&](const ClientOperation& one) { return is_among(one, operations); });
    if (!rest.empty()) spec.operations = std::move(rest);
  };
}

Change without(const std::vector<Fault>& faults) {
  return [=](RunSpec& spec) {
    std::erase_if(spec.plan, [&](const Fault& one) { return is_among(one, faults); });
  };
}

void remove_clients(RunSpec& spec) {
  spec.operations.clear();
  leave_out_clients(spec);
}

Change ending_at(int64_t end_ms) {
  return [=](RunSpec& spec) {
    // A test ends by itself, and the end of its faults would cut a hold short.
    if (end_ms >= spec.params.duration_ms() || is_lone_test(spec)) return;
    restrict_to_period(spec, 0, end_ms);
    spec.params.set_duration_ms(std::max<int64_t>(1, end_ms));
  };
}

// The run ends so long after its last fault or operation has begun.
Change ending_after(int64_t rest_ms) {
  return [=](RunSpec& spec) {
    int64_t last_ms = 0;
    for (const Fault& fault : spec.plan) last_ms = std::max(last_ms, earliest_ms(fault));
    for (const ClientOperation& one : spec.operations)
      last_ms = std::max(last_ms, one.at_us() / 1000);
    ending_at(last_ms + rest_ms)(spec);
  };
}

// Shortens the first `count` periods in which nothing is planned.
Change with_gaps_of(int64_t gap_ms, size_t count) {
  return [=](RunSpec& spec) {
    const std::vector<int64_t> points = time_points(spec);
    for (size_t i = std::min(count, points.size()); i-- > 0;) {
      const int64_t length_ms = points[i] - (i == 0 ? 0 : points[i - 1]);
      if (length_ms > gap_ms) move_earlier(spec, points[i], length_ms - gap_ms);
    }
  };
}

Change rounded_to(int64_t grain_ms) {
  return [=](RunSpec& spec) {
    for (const TimeField& field : time_fields(spec)) {
      const int64_t grain = grain_ms * field.unit;
      if (field.get() >= grain) field.set((field.get() + grain / 2) / grain * grain);
    }
  };
}

Change changing_fault(int64_t id, const std::function<void(Fault&)>& change) {
  return [=](RunSpec& spec) {
    for (Fault& fault : spec.plan) {
      if (fault.id() == id) change(fault);
    }
  };
}

void calm_down_test(RunSpec& spec) {
  Params calm = spec.subject.planner->calm();
  calm.set_duration_ms(spec.params.duration_ms());
  calm.mutable_faults()->set_damage_majority(spec.params.faults().damage_majority());
  calm.mutable_workload()->set_pipeline(spec.params.workload().pipeline());
  calm.mutable_workload()->set_value_bytes_max(spec.params.workload().value_bytes_max());
  calm.mutable_workload()->set_slow_request_us(spec.params.workload().slow_request_us());
  calm.mutable_workload()->set_read_replicas(spec.params.workload().read_replicas());
  if (spec.operations.empty()) *calm.mutable_workload() = spec.params.workload();
  *calm.mutable_network() = spec.params.network();
  *calm.mutable_tcp() = spec.params.tcp();
  *calm.mutable_disk() = spec.params.disk();
  take_test_params(calm, spec.params);
  spec.healed.clear();
  for (int64_t id = 0; Fault & fault : spec.plan) fault.set_id(++id);
}

void calm_down_world(RunSpec& spec) {
  const Params calm = spec.subject.planner->calm();
  *spec.params.mutable_network() = calm.network();
  *spec.params.mutable_tcp() = calm.tcp();
  // Without this, a bug of the first start could pass for the failure.
  const bool is_written_back = spec.params.disk().written_back();
  *spec.params.mutable_disk() = calm.disk();
  spec.params.mutable_disk()->set_written_back(is_written_back);
  *spec.params.mutable_clock() = calm.clock();
}

void remove_bulk_load(RunSpec& spec) { spec.params.mutable_workload()->set_bulk_writes(0); }
void read_no_replicas(RunSpec& spec) { spec.params.mutable_workload()->set_read_replicas(false); }

void remove_idle_clients(RunSpec& spec) {
  if (spec.operations.empty()) return;
  int64_t count = 0;
  for (const ClientOperation& one : spec.operations) count = std::max(count, one.client() + 1);
  spec.params.mutable_workload()->set_clients(count);
}

class ProgramSteps {
 public:
  explicit ProgramSteps(Shrinker& shrinker) : shrinker_(shrinker) {}

  void run() {
    shrinker_.prepare = [](RunSpec& spec) { spec.record = true; };
    list_what_happened();
    single_out(DELAY_THREADS);
    try_suspects();
    reduce_faults();
    share_boot();
    shrinker_.loosen_steps();
    reduce_operations();
    single_out(BUSY);
    single_out(DELAY_THREADS);
    end_early();
    reduce_to_minimum();
    tidy_up();
    change_boot();
    time_risks(shrinker_);
    reduce_to_minimum();
    name_cause();
  }

 private:
  // ---- Trying changes

  std::optional<size_t> try_first(std::span<const Change> changes) {
    return shrinker_.accept_first(changes);
  }

  // Keeps every change that works, and returns true if there is one.
  bool try_each(std::span<const Change> changes) {
    const size_t count = changes.size();
    while (const std::optional<size_t> kept = try_first(changes))
      changes = changes.subspan(*kept + 1);
    return changes.size() < count;
  }

  // Tries to do without each part of `size` items. The earliest comes first: each run then shares
  // at least as much with the best one as the run before it.
  template <class Item>
  bool try_without_parts(const std::vector<Item>& items, size_t size) {
    Changes changes;
    for (auto begin = items.begin(); begin != items.end();) {
      const auto end = begin + std::min(static_cast<ptrdiff_t>(size), items.end() - begin);
      changes.push_back(without(std::vector<Item>(std::exchange(begin, end), end)));
    }
    return try_each(changes);
  }

  // ---- The steps

  int64_t timeout_ms() const { return best_.params.raft().election_timeout_ms(); }

  int64_t single_hold_count() const { return std::ranges::count_if(best_.plan, is_single_hold); }

  // A story shows the places of single holds, so they stay only if they are confirmed.
  void single_out(FaultKind kind) {
    const RunSpec before = best_;
    if (!single_out_holds(shrinker_, kind)) return;
    if (is_lone_test(best_)) move_holds_to_race(shrinker_);
    if (Cause race = test_holds(shrinker_); race.is_found()) {
      race_ = std::move(race);
      confirmed_count_ = single_hold_count();
    } else {
      shrinker_.accept(before);
    }
  }

  void name_cause() {
    if (single_hold_count() > 0) {
      if (single_hold_count() != confirmed_count_) race_ = test_holds(shrinker_);
      if (race_.is_found()) find_sides(shrinker_, race_);
      shrinker_.cause = race_;
    } else if (std::ranges::any_of(best_.plan, holds_threads)) {
      shrinker_.cause = is_lone_test(best_) ? test_seeds_without_faults(shrinker_) : Cause();
    } else if (is_lone_test(best_)) {
      shrinker_.cause = test_other_causes(shrinker_);
    }
  }

  void list_what_happened() {
    step_ = "record choices";
    const RunRecord record = best_result_.record;
    const int64_t end_ms = failed_at_ms(best_result_);
    const Change listed = only(Operations(record.operation().begin(), record.operation().end()));
    const Change begun = [&](RunSpec& spec) { keep_begun_faults(spec, record, end_ms); };
    const Change timed = [&](RunSpec& spec) {
      for (int i = 0; const int64_t begun_ns : record.begun_ns()) {
        Trigger& trigger = *spec.plan[static_cast<size_t>(i++)].mutable_trigger();
        if (!trigger.has_when() || trigger.when().has_step() || begun_ns < 0) continue;
        trigger.Clear();
        trigger.set_at_ms(begun_ns / kMillion + 1);
      }
    };
    const Change cut = both(both(listed, begun), ending_at(end_ms));
    try_first(Changes{both(timed, cut), cut, both(listed, begun), listed, begun});
    pin_risks(shrinker_);
    share_boot();
    try_each(
        Changes{remove_bulk_load, read_no_replicas,
                [](RunSpec& spec) { spec.params.mutable_workload()->set_value_bytes_max(0); },
                [](RunSpec& spec) { spec.params.mutable_workload()->set_slow_request_us(0); }});
  }

  // A scenario may have no boot that its variations could share.
  void share_boot() {
    const auto is_early = [](const Fault& fault) { return fault.trigger().first_start(); };
    if (has_stages(best_.params) || std::ranges::any_of(best_.plan, is_early)) return;
    if (best_.subject.seeds_per_boot == 1) return;
    step_ = "share the boot";
    try_first(Changes{[](RunSpec& spec) {
      spec.params.set_boot_seed(static_cast<int64_t>(std::max<uint64_t>(1, spec.seed)));
    }});
  }

  void try_suspects() {
    step_ = "only the suspects";
    const std::vector<Operations> operations = suspect_operations(best_, best_result_);
    Changes changes;
    for (const std::vector<Fault>& plan : suspect_faults(best_, best_result_)) {
      changes.push_back(operations.empty() ? only(plan) : both(only(plan), only(operations[0])));
    }
    for (const Operations& some : operations) changes.push_back(only(some));
    try_first(changes);
    end_early();
  }

  void end_early() {
    step_ = "end earlier";
    try_first(Changes{ending_at(failed_at_ms(best_result_))});
    try_first(Changes{ending_after(timeout_ms() / 10), ending_after(timeout_ms())});
  }

  void reduce_faults() {
    step_ = "remove faults";
    for (size_t size = best_.plan.size(); (size = std::min(size, best_.plan.size()) / 2) > 1;)
      try_without_parts(std::vector(best_.plan), size);
    try_without_parts(std::vector(best_.plan), 1);
  }

  void reduce_operations() {
    step_ = "operations";
    const auto unnamed = [&] {
      Operations rest = best_.operations;
      const Operations named = named_operations(best_, best_result_);
      std::erase_if(rest, [&](const ClientOperation& one) { return is_among(one, named); });
      return rest;
    };
    Operations reads = unnamed();
    std::erase_if(reads, [](const ClientOperation& one) { return !one.get(); });
    Operations commands = unnamed();
    std::erase_if(commands, [](const ClientOperation& one) { return one.get(); });
    if (!try_first(Changes{without(unnamed())}))
      try_each(Changes{without(reads), without(commands)});
    for (size_t size = unnamed().size(); (size = std::min(size, unnamed().size()) / 2) > 1;) {
      try_without_parts(unnamed(), size);
    }
  }

  // Afterwards, no single fault or operation can be removed, unless the time has run out.
  void reduce_to_minimum() {
    for (bool has_reduced = true; has_reduced;) {
      step_ = "operations";
      has_reduced = try_without_parts(Operations(best_.operations), 1);
      step_ = "remove faults";
      has_reduced |= try_without_parts(std::vector(best_.plan), 1);
    }
  }

  void tidy_up() {
    step_ = "simplify faults";
    Changes changes;
    for (const Fault& fault : best_.plan) {
      const auto add = [&](const std::function<void(Fault&)>& change) {
        changes.push_back(changing_fault(fault.id(), change));
      };
      if (fault.clients()) add([](Fault& one) { one.clear_clients(); });
      if (fault.kind() == FLAP) {
        add([](Fault& one) {
          one.set_kind(PARTITION);
          one.clear_period_ms();
        });
      }
      for (int i = fault.target_size() - 1; i >= 0 && fault.target_size() > 1; --i) {
        add([i](Fault& one) { one.mutable_target()->DeleteSubrange(i, 1); });
      }
    }
    try_each(changes);
    const Change neat = both(end_faults_with_run, calm_down_test);
    if (is_lone_test(best_)) return static_cast<void>(try_first(Changes{neat}));
    step_ = "cut idle time";
    const int64_t short_ms = std::max<int64_t>(1, timeout_ms() / 10);
    try_first(Changes{with_gaps_of(short_ms, SIZE_MAX), with_gaps_of(timeout_ms(), SIZE_MAX),
                      with_gaps_of(short_ms, 1)});
    step_ = "round times";
    try_first(Changes{both(rounded_to(100), neat), both(rounded_to(10), neat),
                      both(rounded_to(1), neat), neat});
  }

  void change_boot() {
    step_ = "parameters";
    const Change mild = [](RunSpec& spec) { spec.params.mutable_disk()->set_harsh(false); };
    try_each(Changes{read_no_replicas, remove_bulk_load});
    if (best_.operations.size() <= 1 && named_operations(best_, best_result_).empty()) {
      try_first(Changes{remove_clients});
    }
    try_first(Changes{both(remove_idle_clients, calm_down_world), mild});
  }

  Shrinker& shrinker_;
  const RunSpec& best_ = shrinker_.best();
  const RunResult& best_result_ = shrinker_.best_result();
  std::string_view& step_ = shrinker_.step;
  Cause race_;
  int64_t confirmed_count_ = 0;  // of the single holds of `race_`
};

}  // namespace

void shrink_programs(Shrinker& shrinker) { ProgramSteps(shrinker).run(); }

}  // namespace tally::sim
