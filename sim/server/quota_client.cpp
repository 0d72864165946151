#include "sim/server/quota_client.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <array>
#include <utility>

#include "core/draw.h"
#include "sim/plan/streams.h"
#include "sim/server/addresses.h"
#include "sim/server/server_options.h"
#include "sim/server/text_search.h"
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
               "MGET",     "EXISTS",    "GETDEL",  "DEL",    "UNLINK"});
  QuotaCommand command{{verb, draw_name()}};
  const auto add = [&](const std::string& word) {
    if (!word.empty()) command.words.push_back(word);
  };
  const auto add_value = [&] { add(pick_of({"0", "1", "1", "-1", "2", "5"})); };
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
  } else if (verb == "MGET" || verb == "EXISTS" || verb == "DEL") {
    add(draw_name());
  }
  return command;
}

void QuotaClient::send_batch() {
  replies_.clear();
  sent_count_ = 0;
  const auto put = [&](const std::vector<std::string>& words) {
    connection_->out += resp_command(words);
    ++sent_count_;
    if (!machine_.is_traced()) return;
    machine_.trace(
        fmt::format("asks n{} over Redis: {}", connection_->host() + 1, fmt::join(words, " ")));
  };
  if (!connection_) {
    connection_.emplace(machine_, static_cast<uint32_t>(pick(hosts_.size())), kRedisPort);
    if (machine_.env().params.server().passwords()) put({"AUTH", kPassword});
  }
  is_transaction_ = pick(4) == 0;
  if (is_transaction_) put({"MULTI"});
  for (uint64_t count = 1 + pick(4); count > 0; --count) {
    put(batch_.emplace_back(draw_command()).words);
  }
  if (is_transaction_) put({"EXEC"});
  connection_->send();
  due_at_ = machine_.now() + ms(machine_.env().params.workload().operation_timeout_ms());
}

// ---- Judging

// Returns false if a command has an unknown outcome.
bool QuotaClient::judge_batch() {
  const uint32_t node = connection_->host() + 1;
  std::vector<RespReply> replies(
      replies_.begin() + static_cast<ptrdiff_t>(sent_count_ - batch_.size()),
      replies_.begin() + static_cast<ptrdiff_t>(sent_count_));
  if (is_transaction_) {
    const RespReply all = replies.back();
    replies = all.items.size() == batch_.size() ? all.items : std::vector(batch_.size(), all);
  }
  for (size_t i = 0; i < batch_.size(); ++i) {
    const RespReply& reply = replies[i];
    const std::string words = fmt::to_string(fmt::join(batch_[i].words, " "));
    if (machine_.is_traced()) {
      machine_.trace(fmt::format("from n{}: {} for '{}'", node, reply.describe(), words));
    }
    if (reply.is_unknown()) return false;
    if (reply.is_not_applied()) {
      connection_.reset();
      continue;
    }
    const std::string expected = model_.apply(batch_[i], reply, fastest_clock_ms());
    if (expected.empty()) continue;
    machine_.oracles().violate("commands",
                               "no state of a counter and its lifetime explains a reply",
                               fmt::format("n{} replies '{}' to '{}', but should reply {}", node,
                                           reply.describe(), words, expected));
    return false;
  }
  return true;
}

void QuotaClient::end_batch(bool is_outcome_known) {
  batch_.clear();
  if (!is_outcome_known) {
    ++generation_;
    model_ = {};
  }
  due_at_ = machine_.now() + Duration(pick(static_cast<uint64_t>(pause_max_.count())));
}

}  // namespace tally::sim
