#include "sim/server/hosts/port_oracle.h"

#include <fmt/format.h>

#include "core/text.h"

namespace tally::sim {
namespace {

constexpr size_t kRecordsGroup = 1;

// One timeout must do for all the writes that a request needs, such as opening a session. So it
// may run out if the node is still busy with one after this time.
VirtualTime half_time(const Params& params, const PortRequest& request) {
  return request.sent_at + ms(params.raft().request_timeout_ms()) / 2;
}

}  // namespace

PortOracle::PortOracle(const Params& params, const RaftHosts& hosts, TallyOracles& oracles)
    : params_(params),
      hosts_(hosts),
      oracles_(oracles),
      loads_(static_cast<size_t>(params.nodes())) {}

void PortOracle::on_waiting(uint32_t host, size_t before, size_t now) {
  Load& load = loads_[host];
  const auto note_if_full = [&] {
    if (load.waiting_count < static_cast<size_t>(params_.raft().waiting_requests())) return;
    load.full_at = oracles_.event_time();
  };
  note_if_full();
  while (!load.abandoned.empty() && load.abandoned.begin()->first < oracles_.event_time()) {
    load.waiting_count -= load.abandoned.extract(load.abandoned.begin()).mapped();
  }
  load.waiting_count += now - before;
  note_if_full();
}

void PortOracle::on_abandoned(uint32_t host, size_t count) {
  // Each command of a pipeline may wait for a whole timeout.
  const Duration time = ms(params_.raft().request_timeout_ms()) * static_cast<int64_t>(count + 1);
  if (count > 0) loads_[host].abandoned.emplace(oracles_.event_time() + time, count);
}

bool PortOracle::must_serve(const PortRequest& request, size_t group) const {
  return oracles_.answers(group).must_serve(server(request), request.sent_at);
}

bool PortOracle::may_follower_stand_in(uint32_t host, VirtualTime at, LogIndex since) {
  constexpr Duration kProbeTime = ms(3000);  // until a leader has seen that its address is back
  if (must_serve({host, at - kProbeTime, {}}, 0)) return false;
  for (const auto& each : hosts_) {
    if (!static_cast<const ServerHost&>(*each).has_missed_itself() ||
        !oracles_.has_led_since(each->id(), since))
      continue;
    oracles_.excuse(excuse::kFollowerStandsIn,
                    fmt::format("n{} has not reached its own address", each->id().value()));
    return true;
  }
  return false;
}

void PortOracle::demand(bool has_cause, const PortRequest& request, std::string_view reply) {
  oracles_.count_answer();
  if (has_cause) return;
  oracles_.violate(Oracle::kAnswers, "a port fails without a cause",
                   fmt::format("n{} answers '{}' with {}, but no fault, no limit and no refusal of "
                               "its node explains that",
                               request.host + 1, printable(request.text), printable(reply)));
}

bool PortOracle::has_redis_cause(const PortRequest& request, std::string_view error) const {
  const ServerHost& host = server(request);
  const AnswerOracle& node = oracles_.answers();
  const std::string_view code = error.substr(0, error.find(' '));
  const bool has_node_failed = node.failed_port_at(host) >= request.sent_at;
  if (code == "UNKNOWN" || code == "CLUSTERDOWN") {
    return has_node_failed || node.had_write_at(host) >= half_time(params_, request) ||
           !must_serve(request, 0);
  }
  if (code == "TRYAGAIN") {
    return has_node_failed || loads_[request.host].full_at >= request.sent_at ||
           !must_serve(request, 0);
  }
  if (code == "MOVED") {
    return params_.server().redirect() && (!must_serve(request, 0) || !host.status().is_leader());
  }
  if (error.starts_with("ERR max number of clients")) return was_crowded(request);
  const bool is_final_refusal = error.starts_with("ERR NOT_APPLIED") || code == "EXPIRED" ||
                                code == "STALE" || code == "WINDOW" || code == "ABANDONED";
  return is_final_refusal && node.rejected_port_at(host) >= request.sent_at;
}

void PortOracle::judge_redis_error(const PortRequest& request, std::string_view error) {
  demand(has_redis_cause(request, error), request, fmt::format("'{}'", error));
}

// For ten seconds of its own clock, a former master ends old connections at a plain write. There is
// no such limit for those that were open within ten seconds after it lost a member, which may have
// had subscribers (net/redis/README.md).
bool PortOracle::is_behind_fence(const PortRequest& request) const {
  const ServerHost& host = server(request);
  const Duration ten_seconds = ms(10'000) * 5 / 4;
  // The naming of a successor waits for the last answers.
  const Duration naming_time = (ms(3000) + ms(params_.raft().request_timeout_ms())) * 5 / 4;
  const bool is_orphan = host.lost_peer_at() >= request.connected_at - ten_seconds;
  const VirtualTime named_since =
      is_orphan ? std::min(request.connected_at, request.sent_at - ten_seconds)
                : request.sent_at - ten_seconds;
  // In a group that serves, the last answers are late only if they wait for room for a session.
  const bool awaits_answers = oracles_.answers().rejected_port_at(host) >= host.successor_at() &&
                              host.successor_at() >= request.connected_at - naming_time;
  return host.successor_at() >= named_since - naming_time &&
         (awaits_answers || !oracles_.answers().must_serve(host, request.connected_at));
}

void PortOracle::judge_redis_end(const PortRequest& request) {
  // Beyond its limits, a server closes connections that are idle or use much memory. And it sends
  // the clients of Sentinel away if it cannot serve one of them.
  const Params::Server& limits = params_.server();
  const ServerHost& host = server(request);
  const bool is_plain_write = request.text.starts_with("INCR") ||
                              request.text.starts_with("DECR") || request.text == "MULTI";
  const auto is_fenced = [&] {
    if (!has_subscribers_ || !is_plain_write ||
        !(is_behind_fence(request) ||
          may_follower_stand_in(request.host, request.connected_at, LogIndex(0))))
      return false;
    oracles_.excuse(excuse::kFormerMasterCloses,
                    fmt::format("n{} closes a connection at a write", request.host + 1));
    return true;
  };
  const auto is_sent_elsewhere = [&] {
    if (!limits.redirect()) return false;
    oracles_.excuse(excuse::kRedirectingServerCloses,
                    fmt::format("n{} closes a connection", request.host + 1));
    return true;
  };
  demand(!must_serve(request, 0) || was_crowded(request) ||
             oracles_.answers().failed_port_at(host) >= request.sent_at || is_fenced() ||
             is_sent_elsewhere(),
         request, "the end of the connection");
}

void PortOracle::judge_http_error(const PortRequest& request, int status, std::string_view body) {
  const AnswerOracle& node = oracles_.answers(kRecordsGroup);
  if (status == 0 && was_crowded(request)) return demand(true, request, {});
  const bool is_transient = status == 0 || status == 503 || status == 504;
  const bool has_cause =
      is_transient ? node.failed_port_at(server(request)) >= request.sent_at ||
                         node.had_write_at(server(request)) >= half_time(params_, request) ||
                         !must_serve(request, kRecordsGroup)
                   : node.rejected_port_at(server(request)) >= request.sent_at;
  demand(has_cause, request,
         status == 0 ? "the end of the connection" : fmt::format("{} '{}'", status, body));
}

void PortOracle::judge_unreadiness(const PortRequest& request, std::string_view body) {
  bool has_cause = false;
  for (size_t group = 0; group < static_cast<size_t>(params_.groups()); ++group) {
    has_cause =
        has_cause || !oracles_.answers(group).must_be_ready(server(request), request.sent_at);
  }
  demand(has_cause, request, fmt::format("'{}'", body));
}

void PortOracle::judge_tallyctl_error(const PortRequest& request, size_t group,
                                      std::string_view error) {
  demand(!must_serve(request, group), request, fmt::format("'{}'", error));
}

}  // namespace tally::sim
