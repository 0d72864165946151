#include "sim/workload/model_workload.h"

#include <fmt/format.h>

#include <utility>
#include <vector>

#include "core/draw.h"
#include "core/integers.h"
#include "core/packed.h"

namespace tally::sim {

ModelWorkload register_workload() {
  const auto command = [](uint64_t random) {
    const auto value = [&](uint64_t aspect) {
      return std::to_string(scale(draw(random, aspect), 8));
    };
    if (random % 3 == 0) return Call{.function = "cas", .arguments = {value(1), value(2)}};
    return Call{.function = "write", .arguments = {value(1)}};
  };
  return {.model = &register_model(), .command = command, .query = [](uint64_t /*random*/) {
            return Call{.function = "read"};
          }};
}

ModelWorkload kv_workload() {
  // A lost append stays visible until the next put, so most commands append.
  const auto command = [](uint64_t random) {
    return Call{.function = random % 8 == 0 ? "put" : "append",
                .arguments = {fmt::format("{:05x}.", random >> 44)}};
  };
  return {.model = &kv_model(), .command = command, .query = [](uint64_t /*random*/) {
            return Call{.function = "get"};
          }};
}

ModelWorkload mutex_workload() {
  return {.model = &mutex_model(), .command = [](uint64_t random) {
            return Call{.function = random % 2 == 0 ? "acquire" : "release"};
          }};
}

ModelWorkload set_workload() {
  const auto command = [](uint64_t random) {
    return Call{.function = "add", .arguments = {fmt::format("{:05x}", random >> 44)}};
  };
  return {.model = &set_model(), .command = command, .query = [](uint64_t /*random*/) {
            return Call{.function = "read"};
          }};
}

ModelWorkload queue_workload() {
  return {.model = &queue_model(), .command = [](uint64_t random) {
            if (random % 2 == 0) return Call{.function = "dequeue"};
            return Call{.function = "enqueue", .arguments = {fmt::format("{:08x}", random >> 32)}};
          }};
}

std::string encode_call(const Call& call) {
  std::string request;
  const auto add = [&](std::string_view word) {
    for (const char c : word) {
      const auto byte = static_cast<uint8_t>(c);
      const bool is_plain = byte > ' ' && byte < 0x7f && c != '%';
      request += is_plain ? std::string(1, c) : fmt::format("%{:02x}", byte);
    }
    request += ' ';
  };
  add(call.function);
  add(call.key);
  for (const std::string& argument : call.arguments) add(argument);
  request.pop_back();
  return request;
}

std::optional<Call> decode_call(std::string_view request) {
  std::vector<std::string> words(1);
  for (size_t at = 0; at < request.size(); ++at) {
    if (request[at] == ' ') {
      words.emplace_back();
    } else if (request[at] != '%') {
      words.back() += request[at];
    } else {
      if (at + 2 >= request.size()) return std::nullopt;
      uint8_t byte = 0;
      if (!read_integer(request.substr(at + 1, 2), byte, 16)) return std::nullopt;
      words.back() += static_cast<char>(byte);
      at += 2;
    }
  }
  if (words.size() < 2) return std::nullopt;
  return Call{.key = words[1], .function = words[0], .arguments = {words.begin() + 2, words.end()}};
}

std::string ModelStore::command_error(std::string_view command) const {
  const std::optional<Call> call = decode_call(command);
  return call ? model_.refusal(*call).value_or("") : "a request is FUNCTION KEY ARGUMENT...";
}

bool ModelStore::apply(LogTime /*time*/, std::string_view command, std::string& reply) {
  const std::optional<Call> call = decode_call(command);
  if (!call || model_.refusal(*call)) return false;
  std::string& state = states_.try_emplace(call->key, model_.initial_state()).first->second;
  reply += model_.execute(state, *call);
  return true;
}

bool ModelStore::read(std::string_view query, std::string& reply) const {
  const std::optional<Call> call = decode_call(query);
  if (!call || model_.refusal(*call)) return false;
  const auto found = states_.find(call->key);
  std::string state = found == states_.end() ? model_.initial_state() : found->second;
  reply += model_.execute(state, *call);
  return true;
}

std::string ModelStore::save() const {
  std::string saved;
  for (const auto& [key, state] : states_) {
    put_text(key, saved);
    put_text(state, saved);
  }
  return saved;
}

std::string ModelStore::load(std::string_view saved) {
  PackedReader reader(saved);
  while (reader.ok() && !reader.rest().empty()) {
    std::string key(reader.text());
    states_[std::move(key)] = reader.text();
  }
  return reader.ok() ? "" : "the saved state is cut off";
}

}  // namespace tally::sim
