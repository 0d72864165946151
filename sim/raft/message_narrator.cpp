#include "sim/raft/message_narrator.h"

#include <fmt/format.h>

#include <string_view>

#include "core/client/client.h"
#include "core/text.h"

namespace tally::sim {
namespace {

// Returns what a successful answer contains.
std::string result_text(const ClientResponse& response, const Workload& workload) {
  // Some requests, such as opening a session, return only a log index and leave `reply` empty. Show
  // that index as the result.
  if (response.reply.empty()) return fmt::format("index {}", response.index.value());
  return printable(workload.reply_text(response.reply));
}

// Returns true if the message is a client's request or an answer to one. This includes requests and
// answers that nodes forward to each other.
bool is_client_message(const Message& message) {
  return std::holds_alternative<ClientRequest>(message) ||
         std::holds_alternative<ClientResponse>(message);
}

// Returns true for the messages that the trace leaves out if they have no effect: a heartbeat from
// the node's leader, an acknowledgement to a leader, and requests, which have lines of their own.
bool is_routine(const RaftHost& host, const Packet& packet) {
  if (!host.has_node()) return true;
  const NodeStatus status = host.status();
  const bool is_from_leader = packet.from == endpoint_of(status.leader);
  if (packet.foreign != nullptr) {
    return (packet.foreign->type == HEARTBEAT && is_from_leader) ||
           (packet.foreign->type == APPEND_REPLY && status.is_leader());
  }
  if (const auto* append = std::get_if<AppendRequest>(&packet.message)) {
    return append->entries.empty() && is_from_leader && append->term == status.term;
  }
  if (const auto* reply = std::get_if<AppendReply>(&packet.message)) {
    return reply->success && status.is_leader() && reply->term == status.term;
  }
  return is_client_message(packet.message);
}

// Returns the words that follow a result and name its request, such as " for 'get c0'". Returns an
// empty string if the request is not known.
std::string for_request(std::string_view request) {
  return request.empty() ? "" : fmt::format(" for '{}'", request);
}

std::string append_text(const AppendRequest& append) {
  if (append.entries.empty()) {
    return fmt::format("heartbeat: term {}, after {} (term {}), commit {}", append.term.value(),
                       append.prev_log_index.value(), append.prev_log_term.value(),
                       append.commit_index.value());
  }
  return fmt::format("append: term {}, entries {}..{} after {} (term {}), commit {}",
                     append.term.value(), append.entries.front().index.value(),
                     append.entries.back().index.value(), append.prev_log_index.value(),
                     append.prev_log_term.value(), append.commit_index.value());
}

}  // namespace

std::string request_text(const ClientRequest& request, const Workload& workload) {
  if (const Bytes* command = command_in(request)) {
    const std::string what = command->empty() ? "look up the outcome"
                                              : printable(workload.command_text(command->view()));
    if (const auto* once = std::get_if<ExecuteOnceRequest>(&request.operation)) {
      return fmt::format("{} (key {:04x})", what, once->key.high >> 48);
    }
    const auto& execute = std::get<ExecuteRequest>(request.operation);
    return fmt::format("{} (session {}, sequence {})", what, execute.session.number,
                       execute.sequence);
  }
  if (const auto* query = std::get_if<QueryRequest>(&request.operation)) {
    return printable(workload.query_text(query->query));
  }
  if (std::holds_alternative<ReadIndexRequest>(request.operation)) return "read index request";
  if (const auto* close = std::get_if<CloseSessionRequest>(&request.operation)) {
    return fmt::format("close session {}", close->session.number);
  }
  return "open a session";
}

std::string members_text(const Members& members) {
  std::string text;
  for (const Member& member : members.list()) {
    add_to_list(text, ", ",
                fmt::format("n{}{}", member.id.value(), member.votes ? "" : " (learner)"));
  }
  if (!members.is_changing()) return text;
  const Members next = members.without_previous();
  std::string leaving;
  for (const Member& member : members.all()) {
    if (!members.is_voter(member.id) || next.is_voter(member.id)) continue;
    add_to_list(leaving, ", ", fmt::format("n{}", member.id.value()));
  }
  return fmt::format("changing to {} (joint consensus{}{})", text,
                     leaving.empty() ? "" : "; still voting: ", leaving);
}

std::string message_text(const Packet& packet, const Workload& workload) {
  if (packet.foreign != nullptr) return printable(packet.foreign->text);
  const Message& message = packet.message;
  if (const auto* append = std::get_if<AppendRequest>(&message)) return append_text(*append);
  if (const auto* reply = std::get_if<AppendReply>(&message)) {
    if (reply->success) {
      return fmt::format("append reply: term {}, log matches up to {}", reply->term.value(),
                         reply->match_index.value());
    }
    return fmt::format(
        "append refused: term {}, log does not match at {}, may match up to {} (term {})",
        reply->term.value(), reply->prev_log_index.value(), reply->conflict_index.value(),
        reply->conflict_term.value());
  }
  if (const auto* vote = std::get_if<VoteRequest>(&message)) {
    return fmt::format("{} request{}: term {}, log ends at {} (term {})",
                       vote->pre_vote ? "pre-vote" : "vote",
                       vote->transfer ? " (leadership transfer)" : "", vote->term.value(),
                       vote->last_log_index.value(), vote->last_log_term.value());
  }
  if (const auto* vote = std::get_if<VoteReply>(&message)) {
    return fmt::format("{} {}: term {}", vote->pre_vote ? "pre-vote" : "vote",
                       vote->granted ? "granted" : "refused", vote->term.value());
  }
  if (const auto* request = std::get_if<ClientRequest>(&message)) {
    return request_text(*request, workload);
  }
  if (const auto* snapshot = std::get_if<SnapshotRequest>(&message)) {
    return fmt::format("snapshot: term {}, piece {} of {} of the snapshot up to {}",
                       snapshot->term.value(), snapshot->piece + 1, snapshot->id.piece_count,
                       snapshot->id.last.index.value());
  }
  if (const auto* snapshot = std::get_if<SnapshotReply>(&message)) {
    return fmt::format("snapshot reply: term {}, has {} of {} pieces of the snapshot up to {}",
                       snapshot->term.value(), snapshot->next_piece, snapshot->id.piece_count,
                       snapshot->id.last.index.value());
  }
  if (const auto* timeout_now = std::get_if<TimeoutNow>(&message)) {
    return fmt::format("campaign now: term {}", timeout_now->term.value());
  }
  const auto& response = std::get<ClientResponse>(message);
  if (response.outcome == Outcome::kOk) return "answer: " + result_text(response, workload);
  if (response.reason == Reason::kNone) {
    return fmt::format("answer: {}", to_string(response.outcome));
  }
  return fmt::format("answer: {} ({})", to_string(response.outcome),
                     response.reason == Reason::kRefused
                         ? printable(workload.reply_text(response.reply))
                         : std::string(to_string(response.reason)));
}

MessageNarrator::SentRequest MessageNarrator::request_of(const Packet& answer) const {
  const auto found =
      requests_.find({answer.to.value(), std::get<ClientResponse>(answer.message).request_id});
  return found == requests_.end() ? SentRequest() : found->second;
}

std::string MessageNarrator::text_of(const Packet& packet) const {
  if (!std::holds_alternative<ClientResponse>(packet.message)) {
    return message_text(packet, workload_);
  }
  return message_text(packet, workload_) + for_request(request_of(packet).text);
}

// Describes a message that has just arrived, such as "from n2: vote granted: term 1".
std::string MessageNarrator::arrival_text(const Packet& packet, Duration late_by) const {
  const std::string age =
      late_by == Duration(0) ? "" : fmt::format(", sent {} ms ago", late_by.count() / 1'000'000);
  return fmt::format("from {}{}: {}", endpoint_text(packet.from), age, text_of(packet));
}

void MessageNarrator::add_message_cause(const RaftHost& host, const Packet& packet,
                                        Duration late_by) {
  narrator_.add_cause(host, arrival_text(packet, late_by));
  Narrator::Pending& node = narrator_.pending(host.number());
  node.has_news |= !is_routine(host, packet);
  if (std::holds_alternative<ClientResponse>(packet.message))
    node.answered.insert(request_of(packet).text);
}

void MessageNarrator::on_sent(VirtualTime at, const Packet& packet) {
  const std::string to = endpoint_text(packet.to);
  if (const auto* request = std::get_if<ClientRequest>(&packet.message)) {
    const std::string text = request_text(*request, workload_);
    requests_[{packet.from.value(), request->request_id}] = {
        text, std::holds_alternative<QueryRequest>(request->operation)};
    // Print only requests sent by clients. Requests that nodes forward already appear elsewhere in
    // the trace.
    if (!is_client(packet.from)) return;
    // The lowest bits of a request id hold the number of the attempt: 1 for the first attempt, and
    // 2 or more for a retry.
    const bool again = (request->request_id & ((uint64_t{1} << kAttemptBits) - 1)) > 1;
    narrator_.write_line(
        {at, Who::of(packet.from), fmt::format("asks {}{}: {}", to, again ? " again" : "", text)});
    return;
  }
  const auto* response = std::get_if<ClientResponse>(&packet.message);
  // Collect this message instead of printing it now, so that everything the node does in this step
  // appears on one trace line.
  Narrator::Pending& node = narrator_.pending(packet.from.value() - 1);
  if (response == nullptr || response->outcome != Outcome::kOk)
    return add_effect(node.sent, fmt::format("sends {}: {}", to, text_of(packet)));
  const auto [request, is_query] = request_of(packet);
  std::string text = fmt::format("answers {}: {}", to, result_text(*response, workload_));
  const bool told = node.causes.find(request) != std::string::npos;
  if (!told) text += for_request(request);
  add_effect(node.effects, text);
  if (!is_query) return;
  // If the node has just received the leader's answer to this request, it is only passing that
  // answer on.
  const bool is_forwarded = node.answered.contains(request);
  // Record whether the node has answered the read from its own data.
  node.read |= !is_forwarded;
}

void MessageNarrator::record_message_fate(VirtualTime at, const Packet& packet, MessageType type,
                                          VirtualTime sent_at, MessageFate fate) {
  if (story_ == nullptr) return;
  story_->add_message(
      {.sent_at = sent_at,
       .at = at,
       .from = packet.from,
       .to = packet.to,
       .type = type,
       .fate = fate,
       .text = text_of(packet),
       .name = packet.foreign != nullptr && type == OTHER ? printable(packet.foreign->name) : ""});
}

void MessageNarrator::on_lost(VirtualTime at, const Packet& packet, bool by_chance) {
  if (!by_chance && !is_client_message(packet.message)) return;
  const std::string text =
      fmt::format("lost on the way to {}: {}", endpoint_text(packet.to), text_of(packet));
  if (is_client(packet.from)) {
    narrator_.write_line(
        {.at = at, .who = Who::of(packet.from), .words = text, .is_noise = by_chance});
    return;
  }
  Narrator::Pending& node = narrator_.pending(packet.from.value() - 1);
  add_effect(node.effects, text, Effect::kLostMessage);
  node.noise |= by_chance;
}

void MessageNarrator::on_lost_in_flight(VirtualTime at, const Packet& packet) {
  if (!is_client_message(packet.message)) return;
  narrator_.write_line(
      {at, Who::of(packet.to),
       fmt::format("misses a message from {}, because the link was cut or reset: {}",
                   endpoint_text(packet.from), text_of(packet))});
}

void MessageNarrator::on_ignored(VirtualTime at, const Packet& packet) {
  if (story_ != nullptr) story_->ignore_last_message();
  narrator_.write_line(
      {at, Who::of(packet.to),
       fmt::format("ignores a message from {}, because one of the two nodes does not accept "
                   "the other as a member: {}",
                   endpoint_text(packet.from), text_of(packet))});
}

void MessageNarrator::on_client_receive(VirtualTime at, const Packet& packet, Duration late_by) {
  narrator_.write_line({at, Who::of(packet.to), arrival_text(packet, late_by)});
}

void MessageNarrator::step(VirtualTime at, const RaftHost& host, bool always) {
  Narrator::Pending& node = narrator_.pending(host.number());
  if (node.read) {
    node.effects.back().text +=
        fmt::format(", from its state after entry {}", host.status().applied_index.value());
  }
  narrator_.step(at, host, host.step_effects(node.causes), host.last_notes(), always);
}

}  // namespace tally::sim
