#include "sim/server/scripted_client.h"

#include <fmt/format.h>

#include "core/draw.h"
#include "core/text.h"
#include "sim/plan/streams.h"
#include "sim/server/addresses.h"
#include "sim/server/http_client.h"
#include "sim/server/server_options.h"
#include "sim/server/text_search.h"
#include "sim/workload/resp_reply.h"
#include "sim/workload/workload.h"

namespace tally::sim {

namespace {

enum Aspect : uint64_t { kScript, kHost, kPipelines };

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

}  // namespace

ScriptedClient::ScriptedClient(ClientMachine& machine)
    : machine_(machine), period_(ms(machine.env().params.server().script_ms())), next_at_(period_) {
  const Params& params = machine.env().params;
  for (const Script& script : all_scripts()) {
    const bool fits =
        script.kind == Script::Kind::kHttp
            ? params.groups() > 1
            : machine_.env().workload.has_counters() &&
                  (script.kind == Script::Kind::kRedis || params.server().passwords());
    if (fits) scripts_.push_back(&script);
  }
  if (scripts_.empty()) stop();
}

void ScriptedClient::stop() {
  period_ = Duration(0);
  connection_.reset();
}

void ScriptedClient::on_wake() {
  if (period_ == Duration(0)) return;
  if (machine_.now() >= next_at_) begin();
  machine_.wake_at(next_at_);
  if (!connection_) return;
  const bool is_open = connection_->receive();
  while (const std::optional<Reply> reply = take_next_reply()) {
    if (!judge(*reply) || ++answered_count_ == script_.steps.size()) return connection_.reset();
    if (answered_count_ == sent_count_) send_next();
  }
  is_open ? connection_->send() : connection_.reset();
}

void ScriptedClient::begin() {
  next_at_ = machine_.now() + period_;
  const Params& params = machine_.env().params;
  const uint64_t bits =
      draw(machine_.env().seed, static_cast<uint64_t>(Stream::kScripts), ++conversation_count_);
  const auto pick = [&](Aspect aspect, size_t count) { return scale(draw(bits, aspect), count); };
  script_ = *scripts_[pick(kScript, scripts_.size())];
  if (script_.kind == Script::Kind::kRedis && params.server().passwords()) {
    static const std::string login = fmt::format("AUTH {}", kPassword);
    script_.steps.insert(script_.steps.begin(), {login, "OK"});
  }
  const bool is_http = script_.kind == Script::Kind::kHttp;
  const auto host = static_cast<uint32_t>(pick(kHost, static_cast<size_t>(params.nodes())));
  connection_.emplace(machine_, host, is_http ? kHttpPort : kRedisPort);
  sent_count_ = answered_count_ = 0;
  const size_t count = !is_http && pick(kPipelines, 2) == 0 ? script_.steps.size() : 1;
  while (sent_count_ < count) send_next();
}

std::string ScriptedClient::with_name(std::string_view text) const {
  return replace_all(replace_all(std::string(text), " T/", " /v1/tables/~/records/"), "~",
                     fmt::format("script{}", conversation_count_));
}

void ScriptedClient::send_next() {
  const std::string request = with_name(script_.steps[sent_count_++].request);
  const bool is_http = script_.kind == Script::Kind::kHttp;
  connection_->out += request.ends_with('\n') ? request
                      : is_http               ? http_request(request)
                                              : request + "\r\n";
  if (!machine_.is_traced()) return;
  machine_.trace(fmt::format("asks n{} over {}: {}", connection_->host() + 1,
                             is_http ? "HTTP" : "Redis", printable(request)));
}

std::optional<ScriptedClient::Reply> ScriptedClient::take_next_reply() {
  std::string& in = connection_->in;
  if (script_.kind == Script::Kind::kHttp) {
    std::optional<HttpConnection::Response> response = take_response(in);
    if (response && response->code == 100) response = take_response(in);
    if (!response) return std::nullopt;
    // A write has no room if the records or the sessions have reached their limit.
    const bool is_full = response->code == 409 && (contains(response->body, "--counters-max") ||
                                                   contains(response->body, "sessions_full"));
    return Reply{fmt::format("{} {}", response->code, response->body),
                 response->code == 503 || response->code == 504 || is_full};
  }
  std::string_view bytes = in;
  const std::optional<RespReply> reply = take_reply(bytes);
  if (!reply) return std::nullopt;
  in.erase(0, in.size() - bytes.size());
  return Reply{reply->describe(), reply->is_unknown() || reply->is_not_applied()};
}

// Returns true if the conversation goes on.
bool ScriptedClient::judge(const Reply& reply) {
  const Script::Step& step = script_.steps[answered_count_];
  const uint32_t node = connection_->host() + 1;
  if (machine_.is_traced())
    machine_.trace(fmt::format("from n{}: {}", node, printable(reply.text)));
  if (reply.is_excuse && !step.reply.starts_with("EXECABORT")) return false;
  if (matches(reply.text, with_name(step.reply))) return true;
  if (reply.is_excuse) return false;
  machine_.oracles().violate(
      "commands", "a reply differs from that of the script",
      fmt::format("n{} replies '{}' to '{}', but should reply '{}'", node, printable(reply.text),
                  printable(with_name(step.request)), printable(with_name(step.reply))));
  return false;
}

}  // namespace tally::sim
