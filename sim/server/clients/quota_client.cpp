#include "sim/server/clients/quota_client.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <utility>

#include "sim/server/hosts/port_oracle.h"
#include "sim/server/platform/addresses.h"
#include "sim/server/platform/server_options.h"
#include "sim/server/platform/text_search.h"
#include "sim/tally/tally_host.h"
#include "sim/workload/workload.h"

namespace tally::sim {

namespace {

// The model's keys never expire, and the real ones live for a day or longer.
constexpr int64_t kNamesLifetimeMs = int64_t{23} * 3600 * 1000;

Zero zero_at(FeatureLevel level) {
  if (level >= FeatureLevel::k4) return Zero::kKept;
  return level == FeatureLevel::k3 ? Zero::kHeld : Zero::kDropped;
}

std::string text_of(const RedisRequest& request) {
  std::vector<std::string> words;
  for (const std::string& word : request.words) {
    const bool is_plain = !word.empty() && word.find(' ') == std::string::npos;
    words.push_back(is_plain ? word : '"' + word + '"');
  }
  return shortened(fmt::to_string(fmt::join(words, " ")));
}

}  // namespace

QuotaClient::QuotaClient(ClientMachine& machine, const RaftHosts& hosts,
                         const TallyOracles& oracles)
    : machine_(machine),
      hosts_(hosts),
      oracles_(oracles),
      pause_max_(machine.env().workload.has_counters()
                     ? ms(machine.env().params.server().quota_ms())
                     : Duration(0)),
      generator_(machine.env().seed, pause_max_ / ms(1), cluster_name(machine.env().params)) {}

void QuotaClient::stop() {
  if (!batch_.empty()) end_batch(/*is_outcome_known=*/!connection_->has_sent());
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
    connection_->set_waiting_count(batch_.size() - std::min(batch_.size(), replies_.size()));
    if (!batch_.empty() && replies_.size() >= batch_.size()) {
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

int64_t QuotaClient::fastest_clock_ms() const {
  const int64_t rate_ppm = kMillion + machine_.env().params.clock().rate_ppm_max();
  const int64_t now_us = machine_.now().time_since_epoch() / us(1);
  return (us(now_us * rate_ppm / kMillion) + oracles_.clock_jump_total()) / ms(1);
}

int64_t QuotaClient::date_ms() const {
  return hosts_[connection_->host()]->clock().time_since_epoch() / ms(1);
}

// Returns the feature level that every leader, from now on, knows the group to have reached.
FeatureLevel QuotaClient::certain_level() const {
  FeatureLevel reached = FeatureLevel::k1;
  FeatureLevel of_leaders = kNewestFeatureLevel;
  for (const auto& host : hosts_) {
    if (!host->has_node()) continue;
    const Node& node = static_cast<const TallyHost&>(*host).node();
    reached = std::max(reached, node.feature_level());
    if (node.raft().is_leader()) of_leaders = std::min(of_leaders, node.feature_level());
  }
  return std::min(reached, of_leaders);
}

bool QuotaClient::has_quit() const {
  return !batch_.empty() && upper_case(batch_.back().words[0]) == "QUIT";
}

void QuotaClient::take_new_names() {
  generator_.take_new_names();
  model_.emplace(generator_.prefix(), machine_.env().params.server().passwords(),
                 cluster_name(machine_.env().params));
  named_at_ms_ = fastest_clock_ms();
  cursor_ = "0";
  connection_.reset();
}

void QuotaClient::put(std::vector<std::string> words) {
  if (has_quit()) return;
  connection_->out += resp_command(words);
  batch_.push_back({std::move(words), fastest_clock_ms(), date_ms()});
  if (!machine_.is_traced()) return;
  machine_.trace(
      fmt::format("asks n{} over Redis: {}", connection_->host() + 1, text_of(batch_.back())),
      TraceLine::kPortRequest);
}

void QuotaClient::put_transaction() {
  put({"MULTI"});
  for (uint64_t count = generator_.pick(5); count > 0; --count) {
    put(generator_.pick(16) == 0 ? generator_.draw_any(date_ms())
                                 : generator_.draw_for_counters(date_ms()));
  }
  put({generator_.pick(16) == 0 ? "DISCARD" : "EXEC"});
}

void QuotaClient::put_too_many_names() {
  // With tiny buffers, this would take too many events.
  const Params& params = machine_.env().params;
  if (params.tcp().client_buffer_bytes() < 16384 || params.server().read_bytes() != 0) return;
  std::vector<std::string> words(kDeletedCountMax + 2, "-");
  words[0] = "DEL";
  words[1] = generator_.prefix() + "0";
  put(std::move(words));
}

// More than a session's window, a chain or a bundle can take at once.
void QuotaClient::put_dense_load() {
  const uint64_t manner = generator_.pick(4);
  const std::string name = generator_.prefix() + "0";
  for (uint64_t count = 35 + generator_.pick(100); count > 0; --count) {
    if (manner == 0 && generator_.pick(32) != 0) {
      put({"TALLY.INCRBY", name, "1", "ONCE", std::to_string(count % 40)});
    } else if (manner == 1 && generator_.pick(4) == 0) {
      put_transaction();
    } else {
      put(manner == 2 ? generator_.draw_for_counters(date_ms())
                      : RedisGenerator::Words{"INCR", name});
    }
  }
}

void QuotaClient::send_batch() {
  if (!model_) take_new_names();
  replies_.clear();
  level_when_sent_ = certain_level();
  sent_at_ = machine_.now();
  if (!connection_) {
    connection_.emplace(machine_, static_cast<uint32_t>(generator_.pick(hosts_.size())),
                        kRedisPort);
    model_->on_new_connection();
    if (!model_->may_write()) put({"AUTH", kPassword});
  }
  status_.emplace(static_cast<const ServerHost&>(*hosts_[connection_->host()]),
                  machine_.env().params);
  if (model_->may_write() && generator_.pick(200) == 0) put_too_many_names();
  if (generator_.pick(6) == 0) {
    put({"SENTINEL", "GET-MASTER-ADDR-BY-NAME", cluster_name(machine_.env().params)});
  }
  if (cursor_ != "0" || generator_.pick(4) == 0) {
    put({"SCAN", cursor_, "MATCH", generator_.prefix() + generator_.pick_of({"*", "?", "[0-1]"}),
         "COUNT", generator_.pick_of({"1", "2", "5", "100"})});
    batch_.back().is_own_scan = true;
  }
  if (generator_.pick(32) == 0) put_dense_load();
  for (uint64_t count = 1 + generator_.pick(6); count > 0; --count) {
    switch (generator_.pick(8)) {
      case 0:
      case 1: put_transaction(); break;
      case 2:
      case 3: put(generator_.draw_any(date_ms())); break;
      case 4:
        put(generator_.draw(
            *find_redis_rule(generator_.pick(4) == 0 ? "TALLY.OUTCOME" : "TALLY.INCRBY"),
            date_ms()));
        break;
      default: put(generator_.draw_for_counters(date_ms()));
    }
  }
  connection_->set_waiting_count(batch_.size());
  connection_->send();
  due_at_ = machine_.now() + ms(machine_.env().params.workload().operation_timeout_ms());
}

// ---- Judging

// Returns false if the state of the counters is no longer known.
bool QuotaClient::judge_batch() {
  const uint32_t node = connection_->host() + 1;
  const auto newest = static_cast<FeatureLevel>(machine_.env().params.raft().feature_level());
  const RedisModel::Facts facts{.now_ms = fastest_clock_ms(),
                                .zero_min = zero_at(level_when_sent_),
                                .zero_max = zero_at(newest)};
  bool is_known = facts.now_ms - named_at_ms_ < kNamesLifetimeMs;
  bool has_failed = false;
  for (size_t i = 0; i < batch_.size(); ++i) {
    const RedisRequest& request = batch_[i];
    const RespReply& reply = replies_[i];
    if (machine_.is_traced()) {
      machine_.trace(fmt::format("from n{}: {} for '{}'", node, shortened(reply.describe()),
                                 text_of(request)));
    }
    const std::string allowed = is_known ? model_->apply(request, reply, facts) : "";
    if (allowed.empty()) {
      machine_.oracles().count_answer(is_known);
      if (upper_case(request.words[0]) == "INFO")
        status_->judge_info(reply.text, machine_.oracles());
      if (request.is_own_scan && reply.items.size() == 2) cursor_ = reply.items[0].text;
    } else if (reply.is_unknown() ||
               (reply.is_not_applied() && !reply.text.starts_with("EXECABORT"))) {
      // The model does not know when a command may fail, so the first failure must have a cause.
      if (std::exchange(has_failed, true)) {
        machine_.oracles().count_answer(/*is_judged=*/false);
      } else {
        machine_.ports().judge_redis_error(connection_->request(sent_at_, text_of(request)),
                                           reply.text);
      }
      model_->on_not_applied(request);
      is_known = !reply.is_unknown();
    } else {
      const std::string& prefix = generator_.prefix();
      machine_.oracles().violate(
          Oracle::kCommands, "no state of a counter and its lifetime explains a reply",
          fmt::format("n{} replies '{}' to '{}', but the specification allows only {}", node,
                      shortened(reply.type == '-' ? reply.describe() : reply.notation()),
                      text_of(request), shortened(allowed)),
          {}, {machine_.request_since(sent_at_, prefix.substr(0, prefix.rfind(':') + 1))});
      return false;
    }
  }
  if (has_failed || has_quit() || !model_->may_write()) connection_.reset();
  return is_known;
}

void QuotaClient::end_batch(bool is_outcome_known) {
  batch_.clear();
  if (!is_outcome_known) take_new_names();
  const bool scans = cursor_ != "0";
  if (scans && generator_.pick(4) == 0) connection_.reset();
  const Duration pause(generator_.pick(static_cast<uint64_t>(pause_max_.count())));
  due_at_ = machine_.now() + pause / (scans ? 4 : 1);
}

}  // namespace tally::sim
