#include "sim/server/clients/failover_client.h"

#include <fmt/format.h>

#include "sim/server/hosts/port_oracle.h"
#include "sim/server/platform/addresses.h"
#include "sim/server/platform/server_options.h"

namespace tally::sim {
namespace {

std::vector<RespReply> take_replies(ByteConnection& connection) {
  std::vector<RespReply> replies;
  std::string_view bytes = connection.in;
  while (std::optional<RespReply> reply = take_reply(bytes)) replies.push_back(std::move(*reply));
  connection.in.erase(0, connection.in.size() - bytes.size());
  return replies;
}

}  // namespace

void FailoverClient::on_wake() {
  for (Caller& caller : callers_) receive(caller);
  follow_sentinel();
  for (Caller& caller : callers_) send(caller);
}

void FailoverClient::connect(std::optional<ByteConnection>& connection, uint32_t host) {
  connection.emplace(machine_, host, kRedisPort);
  if (machine_.env().params.server().passwords())
    connection->out = resp_command({"AUTH", kPassword});
}

// Callers connect only to a master that has just been named.
void FailoverClient::follow_sentinel() {
  const Params& params = machine_.env().params;
  if (sentinel_) {
    bool is_useful = sentinel_->receive();
    for (const RespReply& reply : take_replies(*sentinel_)) {
      if (reply.items.size() == 3 && reply.items[0].text == "message") {
        const std::string text = reply.items[2].text.substr(0, reply.items[2].text.rfind(' '));
        switch_to(text.substr(text.rfind(' ') + 1));
      } else if (reply.items.size() == 2) {
        is_asking_ = false;
        switch_to(reply.items[0].text);
      } else if (reply.type != '+' && reply.items.empty()) {
        is_useful = false;
      }
    }
    if (!is_useful) sentinel_.reset();
  }
  const auto is_connected = [](const Caller& one) { return one.connection.has_value(); };
  const bool must_ask = !sentinel_ || (!is_asking_ && !std::ranges::all_of(callers_, is_connected));
  if (must_ask && machine_.now() < ask_at_) return machine_.wake_at(ask_at_);
  if (!sentinel_) {
    connect(sentinel_, sentinel_count_++ % static_cast<uint32_t>(params.nodes()));
    sentinel_->out += resp_command({"SUBSCRIBE", "+switch-master"});
  }
  if (must_ask) {
    sentinel_->out += resp_command({"SENTINEL", "GET-MASTER-ADDR-BY-NAME", cluster_name(params)});
    is_asking_ = true;
    ask_at_ = machine_.now() + 2 * pause();
  }
  sentinel_->send();
}

void FailoverClient::switch_to(std::string_view host) {
  const Params& params = machine_.env().params;
  for (uint32_t master = 0; master < params.nodes(); ++master) {
    if (to_socket_address({master, kRedisPort}, params.server().ipv6()).host() != host) continue;
    for (Caller& caller : callers_) {
      if (caller.connection && caller.connection->host() == master) continue;
      machine_.trace(fmt::format("follows the master to n{}, and repeats {} increments of f{}",
                                 master + 1, std::exchange(caller.open_count, 0), caller.pipeline));
      connect(caller.connection, master);
    }
  }
}

void FailoverClient::receive(Caller& caller) {
  if (!caller.connection) return;
  const bool is_open = caller.connection->receive();
  for (const RespReply& reply : take_replies(*caller.connection)) {
    if (reply.type == '+' || caller.open_count == 0) continue;
    caller.connection->set_waiting_count(--caller.open_count);
    caller.due_at = machine_.now() + pause() * static_cast<int64_t>(1 + caller.pipeline / 4);
    if (reply.is_unknown()) {
      machine_.ports().judge_redis_error(caller.connection->request(caller.sent_at, "INCR"),
                                         reply.text);
      ++caller.unknown_count;
      machine_.oracles().excuse(excuse::kUnknownInPlannedRun, reply.text);
    }
    const std::optional<int64_t> value = reply.type == ':' ? reply.number() : std::nullopt;
    if (!value) continue;
    machine_.oracles().count_answer(/*is_judged=*/true);
    if (*value >= ++caller.count && *value <= caller.count + caller.unknown_count) continue;
    machine_.oracles().violate(
        Oracle::kPlannedStop, "a planned change of the master counts an increment twice",
        fmt::format("n{} replies {} to INCR f{}, but a client that repeats at +switch-master has "
                    "had only {} replies, and {} with UNKNOWN",
                    caller.connection->host() + 1, *value, caller.pipeline, caller.count,
                    caller.unknown_count));
  }
  if (!is_open) caller.connection.reset();
}

void FailoverClient::send(Caller& caller) {
  if (!caller.connection) return;
  if (caller.open_count == 0 && machine_.now() < caller.due_at)
    return machine_.wake_at(caller.due_at);
  if (caller.open_count == 0) {
    caller.sent_at = machine_.now();
    // Each increment needs a commit of its own, as those of many callers can.
    for (; caller.open_count < caller.pipeline; ++caller.open_count)
      caller.connection->out += fmt::format("INCR f{}\r\nPING\r\n", caller.pipeline);
    caller.connection->set_waiting_count(caller.open_count);
  }
  caller.connection->send();
}

}  // namespace tally::sim
