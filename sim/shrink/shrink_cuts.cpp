#include "sim/shrink/shrink_cuts.h"

#include <algorithm>

#include "sim/explain/explain.h"
#include "sim/shrink/shrink_times.h"

namespace tally::sim {
namespace {

// Updates the node number in a fault's condition, such as "node 4 leads", after the nodes have
// been renumbered. Returns false if the condition names a node that has been removed.
template <class Renumber>
bool renumber_condition(Fault& fault, Renumber renumber) {
  if (!fault.trigger().has_when()) return true;
  Condition& when = *fault.mutable_trigger()->mutable_when();
  if (when.has_node_leads()) {
    when.set_node_leads(renumber(when.node_leads()));
    return when.node_leads() > 0;
  }
  if (when.has_appended() && when.appended().has_node()) {
    when.mutable_appended()->set_node(renumber(when.appended().node()));
    return when.appended().node() > 0;
  }
  if (when.step().has_node()) {
    when.mutable_step()->set_node(renumber(when.step().node()));
    return when.step().node() > 0;
  }
  if (when.has_note() && when.note().has_node()) {
    when.mutable_note()->set_node(renumber(when.note().node()));
    return when.note().node() > 0;
  }
  return true;
}

}  // namespace

std::optional<Period> culprits_period(const RunResult& result) {
  const auto ms_of = [&](int64_t ns) { return (Duration(ns) - result.test_begin) / ms(1); };
  std::optional<Period> period;
  for (const InvolvedRequest& one : involved_requests(result)) {
    if (!period) period = {ms_of(one.invoke_ns), 1};
    period->begin_ms = std::min(period->begin_ms, ms_of(one.invoke_ns));
    period->end_ms = std::max(period->end_ms, ms_of(one.return_ns.value_or(one.invoke_ns)) + 1);
  }
  return period;
}

void restrict_to_period(RunSpec& spec, int64_t begin_ms, int64_t end_ms) {
  const auto outside = [&](int64_t at_ms) { return at_ms < begin_ms || at_ms >= end_ms; };
  std::vector<Fault> plan;
  for (const Fault& fault : spec.plan) {
    const Trigger& trigger = fault.trigger();
    if (trigger.has_when() || trigger.first_start() || !outside(trigger.at_ms()))
      plan.push_back(fault);
  }
  spec.plan = std::move(plan);
  std::vector<ClientOperation> operations;
  for (const ClientOperation& operation : spec.operations) {
    if (!outside(operation.at_us() / 1000)) operations.push_back(operation);
  }
  // An empty list would mean "random operations" rather than "no operations", so do not store it.
  if (!operations.empty()) spec.operations = std::move(operations);
  std::erase_if(spec.noise, [&](const NoiseEvent& noise) {
    return noise.at_us() > 0 && outside(noise.at_us() / 1000);
  });
}

void keep_only_period(RunSpec& spec, int64_t begin_ms, int64_t end_ms, int64_t new_begin_ms) {
  for (Fault& fault : spec.plan) {
    const int64_t early_ms = begin_ms - fault.trigger().at_ms();
    if (!fault.trigger().has_at_ms() || early_ms <= 0 || early_ms >= fault.duration_ms()) continue;
    fault.mutable_trigger()->set_at_ms(begin_ms);
    fault.set_duration_ms(fault.duration_ms() - early_ms);
  }
  spec.noise.clear();
  restrict_to_period(spec, begin_ms, end_ms);
  spec.params.set_duration_ms(std::min(end_ms, spec.params.duration_ms()));
  if (begin_ms > new_begin_ms) move_earlier(spec, begin_ms, begin_ms - new_begin_ms);
}

RunSpec restrict_to_nodes(const RunSpec& spec, const std::vector<int64_t>& kept) {
  const auto renumber = [&](int64_t node) {
    const auto found = std::lower_bound(kept.begin(), kept.end(), node);
    return found == kept.end() || *found != node ? int64_t{0} : found - kept.begin() + 1;
  };
  RunSpec smaller = spec;
  smaller.params.set_nodes(std::ssize(kept));
  const int64_t first_spare = spec.params.nodes() - spec.params.spares() + 1;
  const int64_t spares = kept.end() - std::lower_bound(kept.begin(), kept.end(), first_spare);
  smaller.params.set_spares(std::min(spares, smaller.params.nodes() - 1));
  smaller.healed.clear();
  smaller.plan.clear();
  for (Fault fault : spec.plan) {
    bool emptied = !renumber_condition(fault, renumber);
    for (auto* side : {fault.mutable_target(), fault.mutable_peer()}) {
      const int before = side->size();
      google::protobuf::RepeatedPtrField<Target> left;
      for (Target target : *side) {
        if (target.has_node() && renumber(target.node()) == 0) continue;
        if (target.has_node()) target.set_node(renumber(target.node()));
        *left.Add() = target;
      }
      *side = left;
      emptied |= before > 0 && left.empty();
    }
    if (!emptied) smaller.plan.push_back(std::move(fault));
  }
  smaller.noise.clear();
  for (NoiseEvent noise : spec.noise) {
    const bool kept_ends = (!noise.has_from() || renumber(noise.from()) > 0) &&
                           (!noise.has_to() || renumber(noise.to()) > 0);
    if (!kept_ends) continue;
    if (noise.has_from()) noise.set_from(renumber(noise.from()));
    if (noise.has_to()) noise.set_to(renumber(noise.to()));
    smaller.noise.push_back(noise);
  }
  return smaller;
}

void keep_begun_faults(RunSpec& spec, const RunRecord& record, int64_t end_ms) {
  std::vector<Fault> begun;
  for (size_t position = 0; const int64_t begun_ns : record.begun_ns()) {
    if (begun_ns >= 0 && begun_ns / 1'000'000 < end_ms) begun.push_back(spec.plan[position]);
    ++position;
  }
  spec.plan = std::move(begun);
}

void end_faults_with_run(RunSpec& spec) {
  for (Fault& fault : spec.plan) {
    const int64_t left_ms = spec.params.duration_ms() - fault.trigger().at_ms();
    if (fault.duration_ms() > left_ms) fault.set_duration_ms(left_ms);
  }
}

void leave_out_clients(RunSpec& spec) {
  spec.params.mutable_workload()->set_clients(0);
  spec.params.mutable_workload()->set_pipeline(1);
  std::erase_if(spec.noise, [](const NoiseEvent& noise) { return noise.has_client(); });
}

}  // namespace tally::sim
