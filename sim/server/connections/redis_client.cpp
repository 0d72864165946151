#include "sim/server/connections/redis_client.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <utility>

#include "core/draw.h"
#include "sim/plan/streams.h"
#include "sim/server/hosts/port_oracle.h"
#include "sim/server/hosts/server_host.h"
#include "sim/server/platform/addresses.h"
#include "sim/server/platform/server_options.h"
#include "sim/server/platform/text_search.h"

namespace tally::sim {

namespace {

using Denial = OperationResult::Denial;

// All increments of a counter have the same sign, so its distance from 0 only grows.
uint64_t magnitude(int64_t value) {
  return value < 0 ? 0 - static_cast<uint64_t>(value) : static_cast<uint64_t>(value);
}

bool has_bounds(const ClientOperation& operation) {
  return operation.has_lower() || operation.has_upper();
}

// An EXEC stands for its transaction.
std::string whole_request(const std::string& command, const ClientOperation& operation) {
  if (command != "EXEC") return command;
  return fmt::format("MULTI, INCRBY {0} {1}, GET {0}, EXEC", operation.counter(), operation.add());
}

}  // namespace

OperationResult counter_result(const CounterAnswer& answer) {
  OperationResult result;
  result.status = answer.error == CounterAnswer::Error::kNone ? Operation::Status::kOk
                                                              : Operation::Status::kRejected;
  // The second answer is for the read that a PIPELINED operation contains.
  append_answer(answer, result.reply);
  append_answer(answer, result.reply);
  return result;
}

RedisClient::RedisClient(ClientMachine& machine, SimClients& clients, const RaftHosts& hosts)
    : machine_(machine),
      clients_(clients),
      hosts_(hosts),
      backoff_(ms(1 + machine.env().params.raft().election_timeout_ms() / 4)),
      wants_session_(
          percent_chance(draw(machine.env().seed, static_cast<uint64_t>(Stream::kServerClients),
                              machine.client(), 0),
                         machine.env().params.server().session_percent())),
      next_host_(static_cast<uint32_t>(scale(
          draw(machine.env().seed, static_cast<uint64_t>(Stream::kServerClients), machine.client()),
          hosts.size()))) {}

void RedisClient::begin(uint64_t lane, const OperationId& id, const ClientOperation& operation) {
  const Duration timeout = ms(machine_.env().params.workload().operation_timeout_ms());
  open_[lane] = {id, operation, machine_.now() + timeout, machine_.now()};
  // Operations that begin at the same time are sent together.
  machine_.wake_at(machine_.now());
}

void RedisClient::on_wake() {
  if (connection_) {
    const bool is_open = connection_->receive();
    std::string_view bytes = connection_->in;
    while (const std::optional<RespReply> reply = take_reply(bytes)) on_reply(*reply);
    connection_->in.erase(0, connection_->in.size() - bytes.size());
    if (!is_open) disconnect(connection_->end_text(), /*has_server_ended_it=*/true);
  }
  const auto is_overdue = [&](const auto& each) {
    return !each.second.send_at && machine_.now() >= each.second.gives_up_at;
  };
  const VirtualTime connected_by = connect_at_ + 4 * backoff_;
  const bool is_connecting = connection_ && !connection_->is_established();
  if (std::ranges::any_of(open_, is_overdue) || (is_connecting && machine_.now() >= connected_by)) {
    disconnect("gets no answer in time", /*has_server_ended_it=*/false);
  } else if (connection_ && wants_other_host_ && sent_.empty()) {
    disconnect("is closed by the client", /*has_server_ended_it=*/false);
  }
  send_due();
  if (!connection_ && !open_.empty() && machine_.now() >= connect_at_) connect();
  if (connection_ && !connection_->is_established()) machine_.wake_at(connect_at_ + 4 * backoff_);
  if (!connection_ && !open_.empty()) machine_.wake_at(connect_at_);
  for (const auto& [lane, open] : open_) {
    machine_.wake_at(open.gives_up_at);
    if (open.send_at > machine_.now()) machine_.wake_at(*open.send_at);
  }
}

void RedisClient::connect() {
  connection_.emplace(machine_, next_host_, kRedisPort);
  connect_at_ = machine_.now();
  next_host_ = (next_host_ + 1) % static_cast<uint32_t>(hosts_.size());
  wants_other_host_ = has_had_error_ = false;
  if (machine_.env().params.server().passwords()) put({"AUTH", kPassword}, {}, "OK");
}

void RedisClient::disconnect(std::string_view why, bool has_server_ended_it) {
  const SimTcp& tcp = *machine_.env().tcp;
  const auto& host = static_cast<const ServerHost&>(*hosts_[connection_->host()]);
  const bool is_planned = has_server_ended_it && !tcp.was_disturbed(connection_->socket()) &&
                          host.owes_answers(SimTcp::other_end(connection_->socket()));
  if (machine_.is_traced()) {
    machine_.trace(fmt::format("its Redis connection to n{} {}; commands without a reply: {}",
                               host.id().value(), why, sent_.size()),
                   TraceLine::kConnectionEnd);
  }
  if (has_server_ended_it && !has_had_error_ && !sent_.empty() &&
      !tcp.was_disturbed(connection_->socket())) {
    machine_.ports().judge_redis_end(connection_->request(sent_.front().at, sent_.front().text));
  }
  connection_.reset();
  connect_at_ = machine_.now() + backoff_;
  last_seen_.clear();
  for (const Sent& sent : std::exchange(sent_, {})) {
    if (!sent.lane) continue;
    // Libraries repeat these commands. That is only right if the server has not executed them.
    if (is_planned && !has_key(open_.at(*sent.lane))) {
      on_not_applied(*sent.lane, Denial::kPlannedStop);
    } else {
      on_unknown(*sent.lane);
    }
  }
}

// ---- Sending

bool RedisClient::has_key(const Open& open) const {
  const ClientOperation::Manner manner = open.operation.manner();
  return !open.operation.get() &&
         (manner == ClientOperation::KEYED || manner == ClientOperation::RESUMED ||
          manner == ClientOperation::ASKED || has_bounds(open.operation));
}

void RedisClient::send_due() {
  const bool can_send = connection_ && connection_->is_established() && !wants_other_host_;
  for (auto each = open_.begin(); each != open_.end();) {
    auto& [lane, open] = *each++;
    if (!open.send_at) continue;
    if (machine_.now() >= open.gives_up_at) {
      on_not_applied(lane, Denial::kNone);
    } else if (can_send && machine_.now() >= *open.send_at) {
      send(lane, open);
    }
  }
  if (connection_) connection_->send();
}

void RedisClient::send(uint64_t lane, Open& open) {
  const ClientOperation& operation = open.operation;
  const std::string& name = operation.counter();
  const std::string delta = std::to_string(operation.add());
  open.send_at.reset();
  if (!open.first_sent_at) {
    open.first_sent_at = machine_.now();
    choose_session(open);
  }
  if (operation.get()) {
    put({open.id.sequence % 4 == 0 ? "MGET" : "GET", name}, lane);
  } else if (open.may_be_applied && operation.manner() == ClientOperation::RESUMED) {
    std::vector<std::string> words = identity_words(open, /*is_increment=*/false);
    words.insert(words.begin(), {"TALLY.OUTCOME", name});
    put(words, lane);
  } else if (has_key(open)) {
    std::vector<std::string> words = identity_words(open, /*is_increment=*/true);
    words.insert(words.begin(), {"TALLY.INCRBY", name, delta});
    if (operation.has_lower())
      words.insert(words.end(), {"MIN", std::to_string(operation.lower())});
    if (operation.has_upper())
      words.insert(words.end(), {"MAX", std::to_string(operation.upper())});
    if (operation.manner() == ClientOperation::ASKED) words.insert(words.end(), {"FOR", "1s"});
    put(words, lane);
  } else if (operation.manner() == ClientOperation::PIPELINED) {
    put({"MULTI"}, {}, "OK");
    put({"INCRBY", name, delta}, {}, "QUEUED");
    put({"GET", name}, {}, "QUEUED");
    put({"EXEC"}, lane);
  } else if (operation.add() == 1 || operation.add() == -1) {
    put({operation.add() == 1 ? "INCR" : "DECR", name}, lane);
  } else {
    put({"INCRBY", name, delta}, lane);
  }
  send_other_command(open);
}

void RedisClient::choose_session(Open& open) {
  if (!wants_session_ || !has_key(open) || open.operation.manner() == ClientOperation::ASKED)
    return;
  if (!session_.empty()) {
    open.session = session_;
    open.number = ++numbered_count_;
  } else if (std::ranges::count(sent_, "TALLY.OPEN", &Sent::text) == 0) {
    put({"TALLY.OPEN"}, {});
  }
}

// Returns the words by which the cluster recognises a repetition.
std::vector<std::string> RedisClient::identity_words(const Open& open, bool is_increment) const {
  if (open.session.empty()) return {"ONCE", fmt::format("k{}.{}", open.id.lane, open.id.sequence)};
  std::vector<std::string> words{"SESSION", open.session, "SEQ", std::to_string(open.number)};
  uint64_t first = open.number;
  for (const auto& [lane, other] : open_) {
    if (other.session == open.session) first = std::min(first, other.number);
  }
  if (is_increment) words.insert(words.end(), {"FIRST", std::to_string(first)});
  return words;
}

// Sometimes adds a command whose reply is known, which shows whether replies keep their order.
void RedisClient::send_other_command(const Open& open) {
  const uint64_t bits = draw(machine_.env().seed, static_cast<uint64_t>(Stream::kServerClients),
                             open.id.lane, open.id.sequence);
  const std::string mark = fmt::format("m{}-{}", open.id.lane, open.id.sequence);
  switch (scale(bits, 100)) {
    case 0: return put({"PING"}, {}, "PONG");
    case 1: return put({"INFO"}, {}, "# ");
    case 2: return put({"CLIENT", "SETNAME", mark}, {}, "OK");
    case 3: return put({"SELECT", "0"}, {}, "OK");
    case 4: return put({"HELLO", "2"}, {}, "[server");
    case 5: return put({"COMMAND", "INFO", "get"}, {}, "[[get");
    case 6: return put({"CONFIG", "GET", "save"}, {}, "[");
    case 7: return put({"EXISTS", "never-used"}, {}, "0");
    case 8: return put({"NO-SUCH-COMMAND", mark}, {}, "ERR");
    case 9: return put({"SENTINEL", "MASTERS"}, {}, "[");
    default: break;
  }
  if (scale(bits, 100) < 25) put({"ECHO", mark}, {}, mark);
}

void RedisClient::put(const std::vector<std::string>& words, std::optional<uint64_t> lane,
                      std::string expected) {
  connection_->out += resp_command(words);
  sent_.push_back(
      {fmt::to_string(fmt::join(words, " ")), lane, std::move(expected), machine_.now()});
  connection_->set_waiting_count(sent_.size());
  if (lane && machine_.is_traced()) {
    machine_.trace(fmt::format("asks n{} over Redis: {}", connection_->host() + 1,
                               whole_request(sent_.back().text, open_.at(*lane).operation)),
                   TraceLine::kPortRequest);
  }
}

// ---- Receiving

void RedisClient::on_reply(const RespReply& reply) {
  const uint32_t node = connection_->host() + 1;
  // A server may send an error before it closes a connection that it has no room for.
  if (sent_.empty() && reply.type == '-') return;
  Sent sent{"nothing", {}, "?"};
  if (!sent_.empty()) {
    sent = std::move(sent_.front());
    sent_.pop_front();
  }
  connection_->set_waiting_count(sent_.size());
  answered_ = sent.text;
  if (sent.lane && machine_.is_traced()) {
    machine_.trace(fmt::format("from n{}: {} for '{}'", node, reply.describe(),
                               whole_request(answered_, open_.at(*sent.lane).operation)));
  }
  if (answered_ == "TALLY.OPEN" && reply.type == '$') {
    session_ = reply.text;
    numbered_count_ = 0;
  }
  // Of the replies to other commands, only the beginning is compared.
  reply.type == '-'
      ? judge_error(sent, reply.text)
      : machine_.oracles().count_answer(sent.lane || reply.describe() == sent.expected);
  const bool fits = sent.lane ? on_result(*sent.lane, reply)
                              : reply.type == '-' || reply.describe().starts_with(sent.expected);
  if (fits) return;
  machine_.oracles().violate(Oracle::kReplies, "a reply does not belong to its command",
                             fmt::format("n{} replies '{}' to '{}' from client {}", node,
                                         reply.describe(), answered_, machine_.client()));
  if (sent.lane) on_unknown(*sent.lane);
}

void RedisClient::judge_error(const Sent& sent, const std::string& error) {
  const bool follows_error = std::exchange(has_had_error_, true);
  // The checker judges the first two.
  const bool is_explained = error.starts_with("BOUNDS") || contains(error, "overflow") ||
                            (sent.expected == "ERR" && error.starts_with("ERR unknown")) ||
                            (follows_error && error.starts_with("EXECABORT"));
  if (is_explained) return machine_.oracles().count_answer(/*is_judged=*/true);
  machine_.ports().judge_redis_error(connection_->request(sent.at, sent.text), error);
}

// Returns false if the operation cannot have this reply.
bool RedisClient::on_result(uint64_t lane, const RespReply& reply) {
  const Open& open = open_.at(lane);
  const std::vector<RespReply>& items = reply.items;
  if (reply.type == '-') {
    // The client gives no key or number to two increments, and repeats none that is below FIRST.
    if (reply.text.starts_with("REUSED") || contains(reply.text, "below the FIRST")) return false;
    if (open.session == session_ && contains(reply.text, "the session has ended")) session_.clear();
    return on_error(lane, reply.text), true;
  }
  if (answered_.starts_with("TALLY.OUTCOME")) {
    if (items.size() != 3) return false;
    if (items[0].text == "applied")
      return items[1].number() && (on_value(lane, *items[1].number()), true);
    if (items[0].text == "refused") {
      return on_error(lane, has_bounds(open.operation) ? "BOUNDS" : "overflow"), true;
    }
    end(lane, {.status = Operation::Status::kFailed, .denial = Denial::kError});
    return true;
  }
  const size_t item_count = answered_ == "EXEC" ? 2 : answered_.starts_with("MGET") ? 1 : 0;
  if (items.size() != item_count) return false;
  const RespReply& first = items.empty() ? reply : items[0];
  if (first.type == '-') return on_error(lane, first.text), true;
  const auto value_of = [](const RespReply& read) {
    return read.type == '_' ? 0 : read.type == '$' ? read.number() : std::nullopt;
  };
  const std::optional<int64_t> value = open.operation.get() ? value_of(first)
                                       : first.type == ':'  ? first.number()
                                                            : std::nullopt;
  // Nothing may come between the commands of a transaction.
  if (!value || (item_count == 2 && value_of(items[1]) != value)) return false;
  on_value(lane, *value);
  return true;
}

void RedisClient::on_value(uint64_t lane, int64_t value) {
  const Open& open = open_.at(lane);
  // A repeated command gets the answer of its first attempt, which has no place in this order.
  if (!open.may_be_applied) {
    auto& [command, seen] = last_seen_[open.operation.counter()];
    if (magnitude(value) < magnitude(seen) + magnitude(open.operation.add()) && !command.empty()) {
      machine_.oracles().violate(
          Oracle::kReplies, "commands of one connection take effect in another order",
          fmt::format("client {} has sent '{}' and then '{}' to n{}, but the replies are {} and {}",
                      machine_.client(), command, answered_, connection_->host() + 1, seen, value));
    }
    command = answered_;
    seen = value;
  }
  end(lane, counter_result({.value = value}));
}

void RedisClient::on_error(uint64_t lane, const std::string& error) {
  if (error.starts_with("BOUNDS")) {
    return end(lane, counter_result({.error = CounterAnswer::Error::kBounds}));
  }
  if (contains(error, "overflow")) {
    return end(lane, counter_result({.error = CounterAnswer::Error::kOverflow}));
  }
  const bool is_unknown = error.starts_with("UNKNOWN");
  if (error.starts_with("MOVED")) {
    const auto address = HostAndPort::parse(error.substr(error.rfind(' ') + 1));
    if (address && address->numeric()) next_host_ = to_tcp_address(*address->numeric()).ip;
  }
  wants_other_host_ |= error.starts_with("MOVED") || error.starts_with("CLUSTERDOWN");
  // Every other error says that the command was not executed.
  is_unknown ? on_unknown(lane) : on_not_applied(lane, Denial::kError);
}

// The newest attempt may have been applied.
void RedisClient::on_unknown(uint64_t lane) {
  Open& open = open_.at(lane);
  if (open.operation.get()) return end(lane, {.status = Operation::Status::kFailed});
  open.may_be_applied = true;
  const bool may_repeat = has_key(open) && open.operation.manner() != ClientOperation::ASKED;
  if (!may_repeat || machine_.now() >= open.gives_up_at) return end(lane, {});
  open.send_at = machine_.now() + backoff_;
}

// The newest attempt was not applied. That says nothing about earlier ones.
void RedisClient::on_not_applied(uint64_t lane, Denial denial) {
  if (open_.at(lane).may_be_applied) return on_unknown(lane);
  end(lane, {.status = Operation::Status::kFailed, .denial = denial});
}

void RedisClient::end(uint64_t lane, OperationResult result) {
  const std::optional<VirtualTime> sent_at = open_.at(lane).first_sent_at;
  open_.erase(lane);
  clients_.end_operation(machine_.client(), lane, sent_at, std::move(result));
}

void RedisClient::finish() {
  for (const auto& [lane, open] : std::exchange(open_, {})) {
    clients_.leave_open(machine_.client(), lane, open.first_sent_at);
  }
}

}  // namespace tally::sim
