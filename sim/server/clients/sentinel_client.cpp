#include "sim/server/clients/sentinel_client.h"

#include <fmt/format.h>

#include <utility>

#include "sim/server/hosts/port_oracle.h"
#include "sim/server/platform/addresses.h"
#include "sim/server/platform/server_options.h"
#include "sim/workload/workload.h"

namespace tally::sim {

namespace {

constexpr std::string_view kWrongMaster = "SENTINEL names a node that is no working master";
constexpr std::string_view kUnannounced = "a change of the master is not announced";

}  // namespace

SentinelClient::SentinelClient(ClientMachine& machine, const TallyOracles& oracles)
    : machine_(machine),
      oracles_(oracles),
      period_(machine.env().workload.has_counters()
                  ? 3 * ms(machine.env().params.server().quota_ms())
                  : Duration(0)) {}

void SentinelClient::stop() { connection_.reset(); }

void SentinelClient::on_wake() {
  if (period_ == Duration(0)) return;
  if (connection_) {
    connection_->send();
    const bool is_open = connection_->receive();
    std::string_view bytes = connection_->in;
    while (std::optional<RespReply> reply = take_reply(bytes)) on_reply(std::move(*reply));
    connection_->in.erase(0, connection_->in.size() - bytes.size());
    if (!is_open || (awaited_count_ > 0 && machine_.now() >= due_at_)) connection_.reset();
  }
  if (machine_.now() >= due_at_) ask();
  machine_.wake_at(due_at_);
}

void SentinelClient::ask() {
  const Params& params = machine_.env().params;
  const auto put = [&](const std::vector<std::string>& words) {
    connection_->out += resp_command(words);
    ++awaited_count_;
  };
  if (!connection_) {
    connection_.emplace(machine_, connection_count_++ % static_cast<uint32_t>(params.nodes()),
                        kRedisPort);
    is_subscribed_ = false;
    master_.clear();
    awaited_count_ = 0;
    if (params.server().passwords()) put({"AUTH", kPassword});
    put({"SUBSCRIBE", "+switch-master"});
  }
  put({"SENTINEL", "GET-MASTER-ADDR-BY-NAME", cluster_name(params)});
  put({"ROLE"});
  connection_->send();
  committed_ = oracles_.committed_index();
  due_at_ = machine_.now() + ms(params.workload().operation_timeout_ms());
}

void SentinelClient::on_reply(RespReply reply) {
  if (machine_.is_traced()) {
    machine_.trace(fmt::format("from Sentinel n{}: {}", connection_->host() + 1, reply.describe()));
  }
  const std::string_view kind =
      reply.items.size() == 3 ? std::string_view(reply.items[0].text) : "";
  if (kind == "message") return judge_announcement(reply.items[2].text);
  is_subscribed_ = is_subscribed_ || kind == "subscribe";
  if (awaited_count_ == 0) return;  // the last words of a server without room
  if (--awaited_count_ == 1) {
    address_ = std::move(reply);
    if (address_.items.size() != 2 || !is_subscribed_) return;
    const std::string named = address_.items[0].text + " " + address_.items[1].text;
    demand(master_.empty() || master_ == named, kUnannounced,
           fmt::format("names {}, but has last told its subscriber of {}", named, master_));
    master_ = named;
  } else if (awaited_count_ == 0) {
    judge_answers(address_, reply);
    due_at_ = machine_.now() + period_;
  }
}

void SentinelClient::judge_answers(const RespReply& address, const RespReply& role) {
  if (address.items.size() != 2 || role.type != '*') return;
  machine_.oracles().count_answer(/*is_judged=*/true);
  const std::string named = address.items[0].text + " " + address.items[1].text;
  const bool is_master = role.items.size() == 3 && role.items[0].text == "master";
  const bool has_role = is_master ? may_be_master(address_of(connection_->host()), committed_)
                                  : role.items.size() == 5;
  demand(may_be_master(named, committed_) && has_role &&
             role.items[is_master ? 1 : 4].number() >= static_cast<int64_t>(committed_.value()),
         kWrongMaster,
         fmt::format("names {}, and replies '{}' to ROLE; entry {} was committed before", named,
                     role.describe(), committed_.value()));
}

void SentinelClient::judge_announcement(const std::string& text) {
  const std::string to = text.substr(text.rfind(' ', text.rfind(' ') - 1) + 1);
  const std::string name = cluster_name(machine_.env().params);
  demand(may_be_master(to, LogIndex(0)), kWrongMaster, fmt::format("announces '{}'", text));
  demand(master_.empty() || (master_ != to && text == fmt::format("{} {} {}", name, master_, to)),
         kUnannounced, fmt::format("announces '{}' after {}", text, master_));
  master_ = to;
}

std::string SentinelClient::address_of(uint32_t host) const {
  const bool is_ipv6 = machine_.env().params.server().ipv6();
  return fmt::format("{} {}", to_socket_address({host, kRedisPort}, is_ipv6).host(), kRedisPort);
}

bool SentinelClient::may_be_master(const std::string& address, LogIndex since) const {
  for (uint32_t host = 0; host < machine_.env().params.nodes(); ++host) {
    if (address_of(host) != address) continue;
    return oracles_.has_led_since(NodeId(host + 1), since) ||
           machine_.ports().may_follower_stand_in(connection_->host(), machine_.now(), since);
  }
  return false;
}

void SentinelClient::demand(bool holds, std::string_view clause, std::string_view what) const {
  if (holds) return;
  machine_.oracles().violate(Oracle::kCommands, clause,
                             fmt::format("n{} {}", connection_->host() + 1, what));
}

}  // namespace tally::sim
