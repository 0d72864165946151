// The part of LivenessPhase in which every healed member must serve ordinary clients.
#include <fmt/format.h>

#include <utility>

#include "sim/plan/levels.h"
#include "sim/plan/progress.h"
#include "sim/raft/liveness.h"

namespace tally::sim {
namespace {

// A server's own pauses can exceed a shorter timeout, however fast its disk is.
constexpr Duration kTimeoutMin = ms(10);

// Returns how long no question of the last round may be answered. A port that meets a limit tries
// again until its time is over, by a clock that may be slow. Before the handshake that succeeds,
// tallyctl may give up shorter ones, which together take as long.
Duration answer_time_max(const Params& params, Duration election_timeout_max) {
  const Duration connecting =
      is_server_level(params) ? 2 * us(attempt_us_min(params)) : Duration(0);
  return connecting + 3 * election_timeout_max + 2 * ms(params.raft().request_timeout_ms());
}

}  // namespace

// The leader must stay until the last slow messages and writes are over.
void LivenessPhase::make_ordinary() {
  const Duration timeout = us(shortest_timeout_us(env_.params));
  if (!env_.cluster.promises_service()) return set_goal(Goal::kNone);
  if (timeout < kTimeoutMin) {
    env_.oracles.excuse(excuse::kTimeoutTooShort, "the run ends without a last round");
    return set_goal(Goal::kNone);
  }
  is_ordinary_ = true;
  env_.network.make_ordinary(timeout / 50);
  for (const auto& host : env_.hosts) host->make_ordinary(timeout / 100);
  deadline_ =
      env_.queue.now() + 2 * us(round_us(env_.params)) + 3 * ms(env_.params.raft().heartbeat_ms());
  env_.queue.push(deadline_, EventKind::kPhase, 0);
}

void LivenessPhase::begin_last_round() {
  env_.narrator.write_line({env_.queue.now(),
                            {Who::kPhase},
                            "the leader has stayed; every healed member must now serve clients"});
  std::vector<NodeId> nodes;
  for (const uint32_t number : healed_) {
    const RaftHost& host = *env_.hosts[number];
    if (host.has_node() && host.find_in(leader()->members()) != nullptr) nodes.push_back(host.id());
  }
  goal_ = Goal::kServeClients;
  load_ends_at_ = env_.queue.now() + ms(env_.params.service_ms());
  env_.oracles.on_service_due();
  if (env_.params.service_ms() > 0) env_.schedule.resume();
  env_.cluster.begin_last_round(nodes);
  env_.clients.begin_last_round(
      std::move(nodes),
      answer_time_max(env_.params, election_timeout_max()) - election_timeout_max());
  continue_last_round();
  env_.queue.push(deadline_, EventKind::kPhase, 0);
}

void LivenessPhase::continue_last_round() {
  if (env_.queue.now() < load_ends_at_) {
    deadline_ = load_ends_at_ + answer_time_max(env_.params, election_timeout_max());
    return;
  }
  env_.schedule.stop();
  const size_t count = env_.clients.open_question_count() + env_.cluster.open_question_count();
  if (count == 0) {
    env_.clients.end_last_round();
    return set_goal(Goal::kNone);
  }
  if (std::exchange(open_question_count_, count) == count) return;
  deadline_ = env_.queue.now() + answer_time_max(env_.params, election_timeout_max());
}

void LivenessPhase::fail_last_round() {
  env_.oracles.violate(
      Oracle::kService, "a healed member does not serve its clients",
      fmt::format("all faults were over, and the nodes had the same state, but for {} ms {}",
                  answer_time_max(env_.params, election_timeout_max()) / ms(1),
                  env_.clients.open_question_count() > 0 ? env_.clients.open_question()
                                                         : env_.cluster.open_question()));
}

}  // namespace tally::sim
