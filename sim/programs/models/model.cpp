#include "sim/programs/models/model.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <deque>
#include <set>

#include "core/integers.h"
#include "core/text.h"
#include "core/user_text.h"
#include "sim/workload/model_workload.h"

namespace tally::sim {

std::set<std::string> ClusterModel::operations() const {
  if (!options_.operations.empty()) return options_.operations;
  std::set<std::string> all = row().commands;
  all.insert(row().reader);
  return all;
}

FieldError ClusterModel::error() const { return operations_error({row().reader}, row().commands); }

FieldError ClusterModel::operations_error(const std::set<std::string>& needed,
                                          std::set<std::string> others) const {
  const std::set<std::string>& chosen = options_.operations;
  for (const std::string& one : needed) others.erase(one);
  const auto exists = [&](const std::string& one) {
    return needed.contains(one) || others.contains(one);
  };
  if (chosen.empty() || (chosen.size() >= 2 && std::ranges::all_of(chosen, exists) &&
                         std::ranges::includes(chosen, needed)))
    return {};
  const char* choice = needed.size() > 1 ? " and any of: " : " and one or more of: ";
  return {"operations",
          fmt::format("the operations of this model are {}{}{}", fmt::join(needed, ", "),
                      others.empty() ? "" : choice, fmt::join(others, ", "))};
}

FieldError ClusterModel::free_clients_error() const {
  return {"clients.free",
          "watches, logs and eventual consistency need clients that answer requests"};
}

Requests ClusterModel::requests() const {
  return requests_from({{row().plain_command}, {row().reader + " {key}", 1, /*is_read=*/true}});
}

Requests ClusterModel::requests_from(std::vector<RequestTemplate> usual,
                                     TemplateStyle style) const {
  if (!options_.requests.empty()) {
    usual = options_.requests;
    style = {.needs_overlaps = style.needs_overlaps};
    for (RequestTemplate& one : usual)
      one.is_read = only_reads(call_for(read_operation(final_request_from(one.text, "k0").text)));
  }
  const auto error_in = [this](const std::string& line) {
    const bool is_line = !words_in(line).empty() && line.find_first_of("\r\n") == std::string::npos;
    return is_line ? request_error(line) : "a request is one line of text";
  };
  return template_requests(std::move(usual), error_in, style);
}

bool ClusterModel::takes_new_keys() const {
  return !traits_.oracles.empty() && options_.clients != ModelOptions::Clients::kFree &&
         options_.requests.empty() && !options_.key_count;
}

BulkRequests ClusterModel::bulk_requests() const {
  return {operations().contains(first_word_of(row().plain_command)) ? row().plain_command : ""};
}

std::string ClusterModel::request_error(const std::string& line) const {
  const Call call = decode_call(line).value_or(Call());
  const std::string command = first_word_of(row().plain_command);
  if (call.function == row().reader && call.arguments.empty()) return {};
  const bool needs_number = row().plain_command.ends_with("{small}");
  if (call.function == command && call.arguments.size() == 1 &&
      line.find('%') == std::string::npos && !call.arguments[0].empty() &&
      (!needs_number || whole_integer<int64_t>(call.arguments[0]))) {
    return {};
  }
  return fmt::format("a request is '{} KEY' or '{} KEY {}'", row().reader, command,
                     needs_number ? "NUMBER" : "WORD");
}

ClientCall ClusterModel::call_for(const ClientOperation& operation) const {
  Call call = decode_call(operation.request()).value_or(Call());
  if (operation.has_counter()) {
    call = {.key = operation.counter(), .function = operation.get() ? "get" : "add"};
    if (!operation.get()) call.arguments = {std::to_string(operation.add())};
  }
  return {call, {}, encode_call(call), operation.get()};
}

bool ClusterModel::has_values(const ClientCall& call) const {
  return row().has_values() && !only_reads(call) && call.function != "compact";
}

bool ClusterModel::has_written(const ClientCall& call) const {
  if (traits_.oracles.empty() || !call.is_answered() || only_reads(call)) return false;
  return call.result != "false" && call.result != "nil" && call.function != "compact" &&
         call.function != "delete";
}

std::string ClusterModel::kind_of(std::string_view request) const {
  const auto varies = [&](const RequestTemplate& one) {
    return first_word_of(one.text) != first_word_of(final_request_from(one.text, "k0").text);
  };
  std::string word = first_word_of(request);
  if (std::ranges::any_of(options_.requests, varies))
    std::erase_if(word, [](char c) { return c >= '0' && c <= '9'; });
  return printable(word);
}

JepsenForm ClusterModel::jepsen_form(const ClientCall& call) const {
  std::string_view rest = without_first_word(call.request);
  std::string key = call.key;
  if (!key.empty() && !rest.empty()) {
    key = first_word_of(rest);
    rest = without_first_word(rest);
  }
  const bool has_value = call.is_answered() && call.answer() != "ok";
  return {key, value_in(rest), value_in(has_value ? call.answer() : rest)};
}

std::vector<RedisCommand> ClusterModel::redis_commands(const ClientCall& call) const {
  return {words_in(call.request)};
}

std::string ClusterModel::redis_answer(const ClientCall& call, const RespReply& reply) const {
  if (reply.type != '*') return reply.type == '_' ? "nil" : reply.text;
  std::string words;
  for (const RespReply& item : reply.items)
    add_to_list(words, " ", ClusterModel::redis_answer(call, item));
  return words;
}

FinalParts ClusterModel::final_requests(const Healed& healed) const {
  return {[&] { return make_final_reads(*this, healed); },
          [&] { return make_final_command(healed); }};
}

std::deque<ClientOperation> ClusterModel::final_reads(const CallHistory& history) const {
  std::set<std::string> keys;
  for (const ClientCall& call : history) {
    if (!only_reads(call)) keys.insert(call.key);
  }
  std::deque<ClientOperation> reads;
  for (const std::string& key : keys) {
    ClientOperation& read =
        reads.emplace_back(read_operation(encode_call({.key = key, .function = row().reader})));
    read.set_get(only_reads(call_for(read)));
  }
  return reads;
}

void ClusterModel::count_checks(const ClientCall& call, AttemptsByName& checks) const {
  count_check(checks[kAcknowledgedWrites], call.is_answered() && !only_reads(call));
}

void report_checked(const Checked& checked, Findings& findings) {
  if (!checked.limit.empty()) return findings.give_up(checked.limit);
  findings.report_all(checked.findings);
  findings.doubt(checked.doubt);
  findings.call_vacuous(checked.vacuity);
}

ClientOperation read_operation(const std::string& line) {
  ClientOperation operation;
  operation.set_get(true);
  operation.set_request(line);
  return operation;
}

bool could_be_written(const std::string& answer, const std::string& letters) {
  return answer.find_first_not_of(letters + "-0123456789") == std::string::npos;
}

}  // namespace tally::sim
