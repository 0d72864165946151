#include "sim/server/quota_client.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <array>
#include <utility>

#include "core/draw.h"
#include "sim/plan/streams.h"
#include "sim/server/addresses.h"
#include "sim/server/port_oracle.h"
#include "sim/server/server_options.h"
#include "sim/server/text_search.h"
#include "sim/tally/tally_host.h"
#include "sim/workload/workload.h"

namespace tally::sim {

QuotaClient::QuotaClient(ClientMachine& machine, const Hosts& hosts, const TallyOracles& oracles)
    : machine_(machine),
      hosts_(hosts),
      oracles_(oracles),
      pause_max_(machine.env().workload.has_counters()
                     ? ms(machine.env().params.server().quota_ms())
                     : Duration(0)) {}

void QuotaClient::stop() {
  pause_max_ = Duration(0);
  connection_.reset();
}

void QuotaClient::on_wake() {
  if (pause_max_ == Duration(0)) return;
  if (connection_) {
    connection_->send();
    const bool is_open = connection_->receive();
    std::string_view bytes = connection_->in;
    while (std::optional<RespReply> reply = take_reply(bytes))
      replies_.push_back(std::move(*reply));
    connection_->in.erase(0, connection_->in.size() - bytes.size());
    connection_->set_waiting_count(sent_count_ - std::min(sent_count_, replies_.size()));
    if (!batch_.empty() && replies_.size() >= sent_count_) {
      end_batch(judge_batch());
    } else if (!batch_.empty() && (!is_open || machine_.now() >= due_at_)) {
      end_batch(/*is_outcome_known=*/!connection_->has_sent());
      connection_.reset();
    }
    if (!is_open) connection_.reset();
  }
  if (batch_.empty() && machine_.now() >= due_at_) send_batch();
  machine_.wake_at(due_at_);
}

// ---- Sending

uint64_t QuotaClient::pick(uint64_t count) {
  return scale(draw(machine_.env().seed, static_cast<uint64_t>(Stream::kQuotas), ++pick_count_),
               count);
}

std::string QuotaClient::pick_of(std::initializer_list<const char*> words) {
  return words.begin()[pick(words.size())];
}

int64_t QuotaClient::fastest_clock_ms() const {
  const int64_t rate_ppm = kMillion + machine_.env().params.clock().rate_ppm_max();
  const int64_t now_us = machine_.now().time_since_epoch() / us(1);
  return (us(now_us * rate_ppm / kMillion) + oracles_.clock_jump_total()) / ms(1);
}

std::string QuotaClient::draw_name() { return fmt::format("quota:{}:{}", generation_, pick(2)); }

// Gives the command a lifetime, and returns the word for it. A date is on the node's clock.
std::string QuotaClient::draw_time(QuotaCommand& command, bool is_seconds, bool is_date) {
  const int64_t pause_ms = pause_max_ / ms(1);
  const std::array<int64_t, 4> lengths_ms{2, 1 + pause_ms, 10 * pause_ms, 10'000 * pause_ms};
  const int64_t length_ms = lengths_ms[pick(lengths_ms.size())];
  const int64_t unit_ms = is_seconds ? 1000 : 1;
  const int64_t from_ms =
      is_date ? hosts_[connection_->host()]->clock().time_since_epoch() / ms(1) : 0;
  const int64_t count = (from_ms + length_ms + unit_ms - 1) / unit_ms;
  command.lifetime = {count * unit_ms - from_ms, fastest_clock_ms()};
  return std::to_string(count);
}

void QuotaClient::add_time_option(QuotaCommand& command) {
  const std::string unit = pick_of({"EX", "PX", "PX", "EXAT", "PXAT"});
  const std::string time = draw_time(command, unit[0] == 'E', unit.ends_with("AT"));
  command.words.insert(command.words.end(), {unit, time});
}

QuotaCommand QuotaClient::draw_command() {
  const std::string verb =
      pick_of({"SET",      "SET",       "SET",     "SETEX",  "PSETEX", "SETNX",   "INCREX",
               "INCREX",   "INCREX",    "INCRBY",  "DECRBY", "EXPIRE", "PEXPIRE", "PEXPIRE",
               "EXPIREAT", "PEXPIREAT", "PERSIST", "TTL",    "PTTL",   "PTTL",    "GET",
               "MGET",     "EXISTS",    "GETDEL",  "DEL",    "UNLINK", "MSET",    "TYPE"});
  QuotaCommand command{{verb, draw_name()}};
  const auto add = [&](const std::string& word) {
    if (!word.empty()) command.words.push_back(word);
  };
  const auto add_value = [&] { add(pick_of({"0", "0", "1", "1", "-1", "2", "5"})); };
  if (contains(verb, "EXPIRE") || verb.ends_with("SETEX")) {
    add(draw_time(command, verb[0] != 'P', verb.ends_with("AT")));
    if (verb == "PEXPIRE" && pick(8) == 0) {
      command.lifetime->ms = 0;
      command.words.back() = pick_of({"0", "-1"});
    }
    verb.ends_with("SETEX") ? add_value() : add(pick_of({"", "", "NX", "XX", "GT", "LT"}));
  } else if (verb == "SET") {
    add_value();
    add(pick_of({"", "", "NX", "XX"}));
    add(pick_of({"", "", "GET"}));
    pick(2) == 0 ? add_time_option(command) : add(pick_of({"", "KEEPTTL"}));
  } else if (verb == "INCREX") {
    if (pick(2) == 0) add("BYINT"), add_value();
    if (pick(2) == 0) add("UBOUND"), add("3");
    if (pick(4) == 0) add("LBOUND"), add("0");
    add(pick_of({"", "", "SATURATE"}));
    pick(3) == 0 ? add(pick_of({"", "PERSIST"})) : add_time_option(command);
    if (command.lifetime) add(pick_of({"", "ENX"}));
  } else if (verb == "SETNX" || verb.ends_with("BY")) {
    add_value();
  } else if (verb == "MSET") {
    add_value();
    add(draw_name());
    add_value();
  } else if (verb == "MGET" || verb == "EXISTS" || verb == "DEL") {
    add(draw_name());
  }
  return command;
}

QuotaCommand QuotaClient::draw_scan() {
  const std::string pattern = fmt::format("quota:{}:{}", generation_, pick_of({"*", "?"}));
  return {{"SCAN", cursor_, "MATCH", pattern, "COUNT", pick_of({"1", "2", "5", "100"})}};
}

// Returns false if every leader, from now on, knows that the group has reached feature level 3.
bool QuotaClient::may_be_below_level_3() const {
  bool is_reached = false;
  for (const auto& host : hosts_) {
    if (!host->has_node()) continue;
    const Node& node = static_cast<const TallyHost&>(*host).node();
    const bool knows = node.feature_level() >= FeatureLevel::k3;
    if (!knows && node.raft().is_leader()) return true;
    is_reached = is_reached || knows;
  }
  return !is_reached;
}

void QuotaClient::put(const std::vector<std::string>& words) {
  connection_->out += resp_command(words);
  ++sent_count_;
  if (!machine_.is_traced()) return;
  machine_.trace(
      fmt::format("asks n{} over Redis: {}", connection_->host() + 1, fmt::join(words, " ")));
}

void QuotaClient::send_part(Part part) {
  if (part.is_transaction) put({"MULTI"});
  for (const QuotaCommand& command : part.commands) put(command.words);
  if (part.is_transaction) put({"EXEC"});
  part.reply_index = sent_count_ - 1;
  batch_.push_back(std::move(part));
}

void QuotaClient::send_batch() {
  replies_.clear();
  sent_count_ = 0;
  may_drop_zeros_ = may_be_below_level_3();
  committed_ = oracles_.committed_index();
  sent_at_ms_ = fastest_clock_ms();
  sent_at_ = machine_.now();
  if (!connection_) {
    connection_.emplace(machine_, static_cast<uint32_t>(pick(hosts_.size())), kRedisPort);
    if (machine_.env().params.server().passwords()) put({"AUTH", kPassword});
  }
  master_index_.reset();
  if (pick(6) == 0) {
    master_index_ = sent_count_;
    put({"SENTINEL", "GET-MASTER-ADDR-BY-NAME", ServerOptions().cluster});
    put({"ROLE"});
  }
  if (cursor_ != "0" || pick(4) == 0) send_part({{draw_scan()}});
  for (uint64_t count = 1 + pick(4); count > 0; --count) {
    Part part{{draw_command()}, pick(3) == 0};
    for (uint64_t more = part.is_transaction ? pick(4) : 0; more > 0; --more) {
      part.commands.push_back(draw_command());
    }
    send_part(std::move(part));
  }
  connection_->set_waiting_count(sent_count_);
  connection_->send();
  due_at_ = machine_.now() + ms(machine_.env().params.workload().operation_timeout_ms());
}

// ---- Judging

// The model does not know when a command may fail, so the first failure must have a cause.
void QuotaClient::judge_errors() {
  const auto failure = std::ranges::find_if(
      replies_, [](const RespReply& each) { return each.is_unknown() || each.is_not_applied(); });
  for (auto each = replies_.begin(); each != replies_.end(); ++each) {
    if (each != failure) machine_.oracles().count_answer(/*is_judged=*/each < failure);
  }
  if (failure == replies_.end()) return;
  const std::string text = fmt::format("command {} of a batch", failure - replies_.begin() + 1);
  machine_.ports().judge_redis_error(connection_->request(sent_at_, text), failure->text);
}

// Returns false if a command has an unknown outcome.
bool QuotaClient::judge_batch() {
  judge_errors();
  if (master_index_) judge_master(replies_[*master_index_], replies_[*master_index_ + 1]);
  const bool is_known =
      std::ranges::all_of(batch_, [&](const Part& part) { return judge_part(part); });
  if (std::ranges::any_of(replies_, &RespReply::is_not_applied)) connection_.reset();
  return is_known;
}

bool QuotaClient::judge_part(const Part& part) {
  const uint32_t node = connection_->host() + 1;
  const RespReply& whole = replies_[part.reply_index];
  const bool has_items = part.is_transaction && whole.items.size() == part.commands.size();
  if (part.is_transaction) {
    model_.begin_transaction(machine_.env().params.raft().feature_level() >= 3, may_drop_zeros_);
  }
  for (size_t i = 0; i < part.commands.size(); ++i) {
    const QuotaCommand& command = part.commands[i];
    const RespReply& reply = has_items ? whole.items[i] : whole;
    const std::string words = fmt::to_string(fmt::join(command.words, " "));
    if (machine_.is_traced()) {
      machine_.trace(fmt::format("from n{}: {} for '{}'", node, reply.describe(), words));
    }
    if (reply.is_unknown()) return false;
    if (reply.is_not_applied()) continue;
    const std::string expected = model_.apply(command, reply, fastest_clock_ms());
    if (!expected.empty()) {
      machine_.oracles().violate("commands",
                                 "no state of a counter and its lifetime explains a reply",
                                 fmt::format("n{} replies '{}' to '{}', but should reply {}", node,
                                             reply.describe(), words, expected));
      return false;
    }
    if (command.words[0] == "SCAN") cursor_ = reply.items[0].text;
  }
  model_.end_transaction();
  return true;
}

// A node names no master, or itself. It has then applied all that was committed before the
// question, and passes the check of its role, which it may fail only later or with redirection.
void QuotaClient::judge_master(const RespReply& address, const RespReply& role) {
  if (address.type == '_' || address.is_not_applied() || role.is_not_applied()) return;
  const SocketAddress own = to_socket_address({connection_->host(), kRedisPort});
  const bool is_own = address.items.size() == 2 && address.items[0].text == own.host() &&
                      address.items[1].number() == own.port;
  const bool is_master = role.items.size() == 3 && role.items[0].text == "master";
  const bool may_be_replica =
      role.items.size() == 5 &&
      (machine_.env().params.server().redirect() || fastest_clock_ms() - sent_at_ms_ >= 10'000 - 1);
  if (is_own && (is_master || may_be_replica) &&
      role.items[is_master ? 1 : 4].number() >= static_cast<int64_t>(committed_.value())) {
    return;
  }
  machine_.oracles().violate(
      "commands", "SENTINEL names a node that is no working master",
      fmt::format(
          "n{} names {} as the master, and replies '{}' to ROLE; entry {} was committed before",
          connection_->host() + 1, is_own ? "itself" : "another address", role.describe(),
          committed_.value()));
}

void QuotaClient::end_batch(bool is_outcome_known) {
  batch_.clear();
  if (!is_outcome_known) {
    ++generation_;
    model_ = {};
    cursor_ = "0";
  }
  const bool scans = cursor_ != "0";
  if (scans && pick(4) == 0) connection_.reset();
  due_at_ =
      machine_.now() + Duration(pick(static_cast<uint64_t>(pause_max_.count()))) / (scans ? 4 : 1);
}

}  // namespace tally::sim
