#include "sim/server/hosts/message_trace.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/session/log_command.h"
#include "core/text.h"
#include "sim/raft/message_narrator.h"

namespace tally::sim {

namespace {

// A message that has not arrived after this long is forgotten.
constexpr Duration kInFlightMax = ms(30'000);

}  // namespace

std::string MessageTrace::key_of(const Packet& packet) const {
  const auto* request = std::get_if<ClientRequest>(&packet.message);
  const auto* response = std::get_if<ClientResponse>(&packet.message);
  const auto* append = std::get_if<AppendRequest>(&packet.message);
  const auto* reply = std::get_if<AppendReply>(&packet.message);
  const uint64_t mark = request != nullptr    ? request->request_id
                        : response != nullptr ? response->request_id
                        : append != nullptr   ? uint64_t(append->sent_at.time_since_epoch().count())
                        : reply != nullptr    ? uint64_t(reply->sent_at.time_since_epoch().count())
                                              : 0;
  return fmt::format("{} {}", mark, message_text(packet, env_.workload));
}

void MessageTrace::send(const Packet& packet) {
  narrator_of(env_.network)->on_sent(env_.queue.now(), packet);
  std::deque<InFlight>& all = in_flight_[packet.to];
  while (!all.empty() && all.front().sent_at + kInFlightMax < env_.queue.now()) all.pop_front();
  all.push_back({packet.from, key_of(packet), env_.queue.now()});
}

// Finds the newest message that `packet` can be, because older ones were probably lost, and records
// its arrival.
std::optional<MessageTrace::InFlight> MessageTrace::receive(const Packet& packet,
                                                            bool knows_sender) {
  std::deque<InFlight>& all = in_flight_[packet.to];
  const std::string key = key_of(packet);
  const auto found = std::find_if(all.rbegin(), all.rend(), [&](const InFlight& each) {
    return each.key == key && (knows_sender ? each.from == packet.from : is_client(each.from));
  });
  if (found == all.rend()) return std::nullopt;
  const InFlight sent = *found;
  all.erase(std::next(found).base());
  Packet arrived = packet;
  arrived.from = sent.from;
  narrator_of(env_.network)
      ->record_message_fate(env_.queue.now(), arrived, type_of(arrived), sent.sent_at,
                            MessageFate::kArrived);
  return sent;
}

void MessageTrace::on_client_send(uint32_t client, NodeId to, const ClientRequest& request) {
  send({{kFirstClient + client, endpoint_of(to), request}});
}

void MessageTrace::on_client_receive(const Packet& packet) {
  receive(packet, /*knows_sender=*/true);
  narrator_of(env_.network)->on_client_receive(env_.queue.now(), packet, Duration(0));
}

void MessageTrace::on_node_send(const RaftHost& host, const Envelope& envelope) {
  Packet packet{envelope};
  if (is_client(packet.to)) {
    const auto client = clients_.find({host.number(), packet.to});
    if (client == clients_.end()) return;
    packet.to = client->second;
  }
  send(packet);
}

void MessageTrace::on_node_receive(const RaftHost& host, const Envelope& envelope) {
  MessageNarrator& messages = *narrator_of(env_.network);
  Packet packet{envelope};
  const bool is_from_client = is_client(packet.from);
  const bool is_from_front_end = packet.from.value() >> 63 != 0;
  const std::optional<InFlight> sent =
      is_from_front_end ? std::nullopt : receive(packet, !is_from_client);
  if (is_from_client && !sent) {
    clients_.erase({host.number(), packet.from});
    const char* from = is_from_front_end ? "its Redis port" : "a client";
    messages.narrator().add_cause(
        host, fmt::format("from {}: {}", from, message_text(packet, env_.workload)));
    return;
  }
  if (is_from_client) packet.from = clients_[{host.number(), packet.from}] = sent->from;
  const Duration age = sent ? env_.queue.now() - sent->sent_at : Duration(0);
  messages.add_message_cause(host, packet,
                             age > 2 * env_.network.normal_latency_max() ? age : Duration(0));
}

void MessageTrace::on_node_step(size_t group, const Node& node) {
  const Raft& raft = node.raft();
  Narrator& narrator = narrator_of(env_.network)->narrator();
  LogIndex& last = committed_[group];
  while (group <= 1 && last < std::min(raft.commit_index(), raft.log().last_index())) {
    if (++last <= raft.log().base_index() || raft.log().at(last).type != EntryType::kCommand)
      continue;
    std::string_view data = raft.log().at(last).data.view();
    for (LogCommand one; !data.empty() && read_log_command(data, one); one = {}) {
      if (one.command.empty()) continue;
      const std::string what =
          group == 0 ? env_.workload.command_text(one.command) : std::string(one.command);
      const std::string whose =
          one.kind == LogCommand::Kind::kExecuteOnce
              ? fmt::format("key {:04x}", one.key.high >> 48)
              : fmt::format("session {}, sequence {}", one.session.number, one.sequence);
      narrator.write_line({.at = env_.queue.now(),
                           .who = Who::node(raft.id().value()),
                           .words = fmt::format("{} ({})", printable(what), whose),
                           .kind = TraceLine::kCommit,
                           .entry = last,
                           .is_of_records = group != 0});
    }
  }
}

}  // namespace tally::sim
