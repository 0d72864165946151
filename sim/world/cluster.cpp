#include "sim/world/cluster.h"

#include <fmt/format.h>

#include "sim/plan/plan.h"
#include "sim/world/fault_runner.h"
#include "sim/world/sim_tcp.h"

namespace tally::sim {

void Cluster::power_on() {
  for (Host* host : all_hosts_) {
    host->on_step([this, host](const NodeStep& step) { return run_.faults.on_step(*host, step); });
    run_.hosts.queue.push(VirtualTime(), EventKind::kStart, host->number());
  }
}

void Cluster::count_note(const Host& host, NoteKind kind, NodeId peer) {
  ++run_.result.notes[static_cast<size_t>(kind)];
  run_.faults.on_note(host, kind, peer);
  if (kind == NoteKind::became_leader && run_.result.first_leader_ms < 0) {
    run_.result.first_leader_ms = run_.hosts.queue.now().time_since_epoch() / ms(1);
  }
}

void Cluster::end_faults() {
  if (Chronicle* chronicle = run_.narrator.chronicle();
      chronicle != nullptr && run_.faults.has_begun())
    chronicle->record_line(run_.hosts.queue.now(), {Who::kPhase}, "all faults end");
  run_.faults.stop();
  run_.hosts.network.heal();
  run_.hosts.tcp->heal();
  run_.clients.stop();
}

void Cluster::check_if_vacuous(bool needs_answers) {
  RunResult& result = run_.result;
  if (oracles().violation() || result.verdict != RunResult::Verdict::kOk) return;
  uint64_t fired = 0;
  for (const uint64_t count : run_.faults.fired()) fired += count;
  // What the nodes happen to use is up to them, so only a whole sweep must have hit that.
  for (const auto& [kind, count] : run_.faults.unfelt()) fired += count;
  // One answer may belong to the simulator's own health check at the end of the run. So only a
  // second answer proves that a client got one.
  if (needs_answers && run_.clients.counts().ok + run_.clients.counts().rejected < 2) {
    result.reason = "the clients received too few answers to check";
  } else if (!run_.spec.plan.empty() && fired == 0) {
    result.reason = "none of the planned faults had an effect";
    if (const Fault* fault = run_.faults.first_untriggered()) {
      result.reason += fmt::format("; fault {} was to begin {}, which never happened", fault->id(),
                                   trigger_text(fault->trigger()));
    }
  } else if (run_.spec.plan.empty() && run_.spec.params.faults().interval_ms() > 0) {
    result.reason = "this random run has drawn no fault";
  }
  if (!result.reason.empty()) result.verdict = RunResult::Verdict::kVacuous;
}

}  // namespace tally::sim
