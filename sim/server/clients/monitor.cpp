#include "sim/server/clients/monitor.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "sim/server/hosts/port_oracle.h"
#include "sim/server/platform/addresses.h"
#include "sim/world/narrator.h"

namespace tally::sim {

Monitor::Monitor(ClientMachine& machine, const RaftHosts& hosts)
    : machine_(machine),
      hosts_(hosts),
      period_(ms(machine.env().params.server().monitor_ms())),
      questions_(hosts.size()) {}

void Monitor::on_wake() {
  if (period_ == Duration(0)) return;
  for (uint32_t number = 0; number < questions_.size(); ++number) {
    std::optional<HttpConnection>& connection = questions_[number].connection;
    if (!connection) continue;
    if (const std::optional<HttpConnection::Response> response = connection->poll()) {
      connection.reset();
      check_answer(number, *response);
    }
  }
  if (machine_.now() >= next_at_) {
    next_at_ = machine_.now() + period_;
    ask(static_cast<uint32_t>(question_count_++ % hosts_.size()));
    check_sockets();
  }
  machine_.wake_at(next_at_);
}

void Monitor::ask(uint32_t number) {
  Question& question = questions_[number];
  // The metrics take much longer to compute than anything else in a run.
  question.metrics.reset();
  if (question_count_ % 64 == 11) question.metrics.emplace(host(number), machine_.env().params);
  question.asked_at = machine_.now();
  question.connection.emplace(machine_, number, kMetricsPort);
  question.connection->send(question.metrics ? "GET /metrics" : "GET /readyz");
}

void Monitor::check_answer(uint32_t number, const HttpConnection::Response& response) {
  const Question& question = questions_[number];
  if (question.metrics) {
    if (response.code != 0) question.metrics->judge_metrics(response.body, machine_.oracles());
    return;
  }
  if (response.code == 200) machine_.oracles().count_answer(/*is_judged=*/true);
  if (response.code > 200) {
    machine_.ports().judge_unreadiness({number, question.asked_at, "/readyz"}, response.body);
  }
  if (response.code != 200 || host(number).able_at() >= question.asked_at) return;
  machine_.trace(fmt::format("from n{}: ready", number + 1));
  machine_.oracles().violate(
      Oracle::kReadiness, "a server says that it is ready, but cannot answer",
      fmt::format(
          "n{} answers /readyz with 200, but since the question at {} ms it has been "
          "starting, stopping or seconds behind, or has had no leader, no data or a full disk",
          number + 1, ms_text(question.asked_at.time_since_epoch().count())));
}

void Monitor::check_sockets() {
  const Params& params = machine_.env().params;
  const SimTcp& tcp = *machine_.env().tcp;
  // Each command of a pipeline may wait for a whole timeout, and the server's clock may be slow.
  const Duration allowed =
      2 * (ms(params.raft().request_timeout_ms()) * params.workload().pipeline() + ms(2000));
  std::map<TcpSocket, VirtualTime> before = std::exchange(abandoned_, {});
  for (uint32_t number = 0; number < hosts_.size(); ++number) {
    if (hosts_[number]->state() != Host::State::kUp) continue;
    for (const TcpSocket socket : tcp.sockets_of(number)) {
      // While a link is cut, the server may still be trying to deliver its last bytes.
      const TcpEvents gone = tcp.was_disturbed(socket) ? kTcpBroken : kTcpPeerEnded;
      if ((tcp.readiness(socket) & gone) == 0) continue;
      const VirtualTime seen_at = before.try_emplace(socket, machine_.now()).first->second;
      abandoned_[socket] = seen_at;
      if (machine_.now() - std::max(seen_at, host(number).running_since()) <= allowed) continue;
      machine_.oracles().violate(
          Oracle::kResources, "a socket is not closed",
          fmt::format("n{} still has a connection at its port {}, although the other end has been "
                      "gone since {} ms",
                      number + 1, tcp.local_address(socket).port,
                      ms_text(seen_at.time_since_epoch().count())));
    }
  }
}

}  // namespace tally::sim
