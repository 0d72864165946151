#include "sim/server/connections/conversation.h"

#include <fmt/format.h>

#include <algorithm>
#include <span>
#include <utility>

#include "core/text.h"
#include "sim/server/connections/http_client.h"
#include "sim/server/hosts/port_oracle.h"
#include "sim/server/platform/addresses.h"
#include "sim/server/platform/server_options.h"
#include "sim/server/platform/text_search.h"
#include "sim/workload/calls/resp_reply.h"

namespace tally::sim {

namespace {

std::string replace_all(std::string text, std::string_view from, std::string_view to) {
  for (size_t at = text.find(from); at != std::string::npos; at = text.find(from, at + to.size())) {
    text.replace(at, from.size(), to);
  }
  return text;
}

// Turns the short form of Script::Step::request into bytes.
std::string http_request(std::string_view text) {
  const size_t body_at = std::min(text.find("\n{"), text.find("\n["));
  std::string head = replace_all(std::string(text.substr(0, body_at)) + "\n", "\n", "\r\n");
  head.insert(head.find('\r'), " HTTP/1.1\r\nHost: tally");
  if (body_at == std::string_view::npos) return head + "\r\n";
  const std::string_view body = text.substr(body_at + 1);
  return fmt::format("{}Content-Length: {}\r\n\r\n{}", head, body.size(), body);
}

uint16_t port_of(const Script& script) {
  if (script.kind == Script::Kind::kMonitor) return kMetricsPort;
  return script.is_http() ? kHttpPort : kRedisPort;
}

Permission permission_for(const Script& script) {
  if (script.kind == Script::Kind::kPlain) return Permission::kNone;
  return script.kind == Script::Kind::kReader ? Permission::kRead : Permission::kCount;
}

}  // namespace

Conversation::Conversation(ClientMachine& machine, Script script, uint32_t host, std::string name,
                           bool is_pipeline)
    : machine_(machine), script_(std::move(script)), name_(std::move(name)) {
  const bool logs_in =
      script_.kind == Script::Kind::kRedis || script_.kind == Script::Kind::kReader;
  if (logs_in && machine.env().params.server().passwords()) {
    static const std::string login = fmt::format("AUTH {}", kPassword);
    script_.steps.insert(script_.steps.begin(), {login, "OK"});
  }
  connection_.emplace(machine, host, port_of(script_), permission_for(script_));
  const size_t count = is_pipeline && !script_.is_http() ? script_.steps.size() : 1;
  while (sent_count_ < count) send_next();
}

void Conversation::on_wake() {
  if (!connection_) return;
  const bool is_open = connection_->receive();
  while (const std::optional<Reply> reply = take_next_reply()) {
    const bool goes_on = judge(*reply);
    ++answered_count_;
    if (!script_.is_http()) connection_->set_waiting_count(sent_count_ - answered_count_);
    if (!goes_on || answered_count_ == script_.steps.size()) return connection_.reset();
    if (answered_count_ == sent_count_) send_next();
  }
  if (is_open) return connection_->send();
  judge_end();
  connection_.reset();
}

std::string Conversation::open_question() const {
  return fmt::format("n{} has not answered '{}'", connection_->host() + 1, printable(request()));
}

std::string Conversation::with_name(std::string_view text) const {
  return replace_all(replace_all(std::string(text), " T/", " /v1/tables/~/records/"), "~", name_);
}

void Conversation::send_next() {
  const std::string text = with_name(script_.steps[sent_count_++].request);
  connection_->out += text.ends_with('\n') ? text
                      : script_.is_http()  ? http_request(text)
                                           : text + "\r\n";
  sent_at_ = machine_.now();
  if (!script_.is_http()) connection_->set_waiting_count(sent_count_ - answered_count_);
  if (!machine_.is_traced()) return;
  machine_.trace(fmt::format("asks n{} over {}: {}", connection_->host() + 1,
                             script_.is_http() ? "HTTP" : "Redis", printable(text)),
                 TraceLine::kPortRequest);
}

std::optional<Conversation::Reply> Conversation::take_next_reply() {
  std::string& in = connection_->in;
  if (script_.is_http()) {
    std::optional<HttpConnection::Response> response = take_response(in);
    if (!response) return std::nullopt;
    return Reply{fmt::format("{} {}", response->code, response->body),
                 response->code == 503 || response->code == 504 || is_at_limit(*response),
                 response->body, response->code};
  }
  std::string_view bytes = in;
  const std::optional<RespReply> reply = take_reply(bytes);
  if (!reply) return std::nullopt;
  in.erase(0, in.size() - bytes.size());
  // A subscriber may get an announcement at any time. SentinelClient judges those.
  const auto has_answered = [&](std::string_view command) {
    return std::ranges::any_of(std::span(script_.steps).first(answered_count_),
                               [&](const auto& step) { return step.request.starts_with(command); });
  };
  if (!reply->items.empty() && reply->items[0].text == "message" && has_answered("SUBSCRIBE") &&
      !has_answered("UNSUBSCRIBE")) {
    return take_next_reply();
  }
  return Reply{reply->describe(), reply->is_unknown() || reply->is_not_applied(), reply->text};
}

// Returns true if the conversation goes on.
bool Conversation::judge(const Reply& reply) {
  const Script::Step& step = script_.steps[answered_count_];
  const uint32_t node = connection_->host() + 1;
  if (machine_.is_traced()) {
    machine_.trace(fmt::format("from n{}: {}", node, printable(reply.text)));
  }
  if (reply.is_failure) {
    judge_failure(reply);
    return false;
  }
  machine_.oracles().count_answer(/*is_judged=*/true);
  if (matches(reply.text, with_name(step.reply))) return true;
  machine_.oracles().violate(
      Oracle::kCommands, "a reply differs from that of the script",
      fmt::format("n{} replies '{}' to '{}', but should say {}", node, shortened(reply.text),
                  shortened(request()), first_difference(reply.text, with_name(step.reply))),
      {}, {machine_.request_since(sent_at_, name_)});
  return false;
}

void Conversation::judge_failure(const Reply& reply) {
  const std::string text = request();
  const PortRequest asked = connection_->request(sent_at_, text);
  if (script_.kind == Script::Kind::kMonitor) {
    machine_.ports().judge_unreadiness(asked, reply.detail);
  } else if (script_.is_http()) {
    machine_.ports().judge_http_error(asked, reply.status, reply.detail);
  } else {
    machine_.ports().judge_redis_error(asked, reply.detail);
  }
}

void Conversation::judge_end() {
  if (machine_.env().tcp->was_disturbed(connection_->socket())) return;
  if (script_.is_http()) return judge_failure({});
  const std::string text = request();
  machine_.ports().judge_redis_end(connection_->request(sent_at_, text));
}

}  // namespace tally::sim
