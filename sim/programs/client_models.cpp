#include "sim/programs/client_models.h"

#include <fmt/format.h>

#include <charconv>
#include <iterator>
#include <sstream>
#include <vector>

#include "core/draw.h"
#include "sim/programs/list_append.h"
#include "sim/programs/log_judge.h"
#include "sim/programs/watches.h"
#include "sim/workload/call_workload.h"
#include "sim/workload/counters.h"

namespace tally::sim {
namespace {

// Values that do not repeat show stale reads best, but a cas must guess the old one. So one write
// in three has a small value.
std::vector<std::string> draw_arguments(const std::string& function, uint64_t random) {
  const auto small = [&](uint64_t aspect) { return std::to_string(draw(random, aspect) % 3); };
  const std::string rare = std::to_string(100'000 + draw(random, 3) % 900'000);
  if (function == "cas") return {small(1), small(2)};
  if (function == "write") return {draw(random, 4) % 3 == 0 ? small(1) : rare};
  if (function == "put" || function == "append") return {"v" + rare};
  if (function == "add" || function == "enqueue") return {rare};
  return {};
}

}  // namespace

std::span<const ClientModel> client_models() {
  using enum ClientModel::Shape;
  static const ClientModel kModels[] = {
      {"counter", kCounter, "get", {"add"}, nullptr, false, "add {key} {small}"},
      {"register",
       kValue,
       "read",
       {"write", "cas"},
       &register_model(),
       false,
       "write {key} {unique}"},
      {"kv", kValue, "get", {"put", "append"}, &kv_model(), false, "put {key} v{unique}"},
      {"set", kSet, "read", {"add"}, &set_model(), false, "add {key} {unique}"},
      {"queue", kOther, "dequeue", {"enqueue"}, &queue_model(), true},
      {"mutex", kOther, "acquire", {"release"}, &mutex_model(), true},
      {"log", kLog, "read", {"append", "watch"}, nullptr, false, "append {key} {unique}"},
      {"watch",
       kWatch,
       "get",
       {"put", "delete", "compact", "watch"},
       nullptr,
       false,
       "put {key} v{unique}"},
      {"list-append", kLists, "txn", {}, nullptr},
  };
  return kModels;
}

std::optional<int64_t> whole_number_in(const std::string& text) {
  int64_t value = 0;
  const char* end = text.data() + text.size();
  const auto [stop, code] = std::from_chars(text.data(), end, value);
  return code == std::errc() && stop == end ? std::optional(value) : std::nullopt;
}

std::vector<std::string> words_in(const std::string& text) {
  std::istringstream stream(text);
  return {std::istream_iterator<std::string>(stream), {}};
}

Call call_in(const std::string& line) { return decode_call(line).value_or(Call()); }

Requests requests_for(const ClientModel& model, const std::set<std::string>& operations) {
  if (model.sequential == nullptr) return counter_requests();
  std::vector<std::string> lots;
  for (const std::string& function : operations) {
    if (function == model.reader && !model.reader_changes_state) continue;
    // A put hides lost appends, and most cas change nothing.
    lots.insert(lots.end(), function == "put" || function == "cas" ? 1 : 3, function);
  }
  ModelWorkload workload{.model = model.sequential};
  workload.command = [lots](uint64_t random) {
    const std::string& function = lots[scale(random, lots.size())];
    return Call{.function = function, .arguments = draw_arguments(function, random)};
  };
  if (!model.reader_changes_state) {
    workload.query = [&model](uint64_t /*random*/) { return Call{.function = model.reader}; };
  }
  return model_requests(workload);
}

std::string request_error(const ClientModel* model, bool has_watches, const std::string& line) {
  if (words_in(line).empty() || line.find_first_of("\r\n") != std::string::npos)
    return "a request is one line of text";
  if (model == nullptr) return {};
  if (model->shape == ClientModel::Shape::kLists) {
    return list_steps_in(line).empty()
               ? "a request is 'txn' and its steps, each 'read KEY' or 'append KEY NUMBER'"
               : "";
  }
  if (has_watches) {
    if (watch_call_in(*model, line)) return {};
    return fmt::format(
        "a request is {} or 'poll', where AT is a number, next, oldest, newest, newest-N or "
        "newest+N. No word has '=' or '%', and no value is nil",
        model->shape == ClientModel::Shape::kLog
            ? "'read KEY', 'append KEY WORD', 'watch KEY AT'"
            : "'get KEY', 'put KEY WORD', 'delete KEY', 'compact AT', 'watch AT'");
  }
  const Call call = call_in(line);
  const std::string command = words_in(model->plain_command)[0];
  if (call.function == model->reader && call.arguments.empty()) return {};
  const bool is_counter = model->shape == ClientModel::Shape::kCounter;
  if (call.function == command && call.arguments.size() == 1 &&
      line.find('%') == std::string::npos && !call.arguments[0].empty() &&
      (!is_counter || whole_number_in(call.arguments[0]))) {
    return {};
  }
  return fmt::format("a request is '{} KEY' or '{} KEY {}'", model->reader, command,
                     is_counter ? "NUMBER" : "WORD");
}

Call call_for(const ClientOperation& operation) {
  if (!operation.has_counter()) return call_in(operation.request());
  if (operation.get()) return {.key = operation.counter(), .function = "get"};
  return {.key = operation.counter(),
          .function = "add",
          .arguments = {std::to_string(operation.add())}};
}

std::optional<std::string> expected_instead(const ClientModel& model,
                                            const ClientOperation& operation,
                                            const std::string& answer, const std::string* letters) {
  const std::string function = call_for(operation).function;
  if (model.shape == ClientModel::Shape::kCounter) {
    const bool needs_no_value = !operation.has_counter() && function == "add" && answer == "ok";
    if (!whole_number_in(answer) && !needs_no_value) return "the value of the counter";
  } else if (model.shape == ClientModel::Shape::kLog) {
    if (function == "append" && !whole_number_in(answer)) return "the position of the item";
    if (function == "read" && !log_items_in(answer)) return "words such as 1=5, or an empty line";
  } else if (model.shape == ClientModel::Shape::kLists) {
    std::vector<ListStep> steps = list_steps_in(operation.request());
    const bool has_numbers =
        answer == "ok" || answer.find_first_not_of("[]-0123456789,'\" \t") == std::string::npos;
    if (!fill_in_lists(answer, steps) || (letters != nullptr && !has_numbers))
      return "a list for each read, such as [1 2] [], or 'ok' if there is none";
  } else if (function == "cas" || function == "acquire" || function == "release") {
    if (answer != "true" && answer != "false") return "'true' or 'false'";
  } else if (function != "read" && function != "get" && function != "dequeue") {
    if (answer != "ok") return "'ok'";
  } else if (letters != nullptr) {
    // A wrong value is the server's fault, as long as it could be one.
    const bool is_single = model.sequential == &register_model() ||
                           model.sequential == &queue_model() ||
                           model.shape == ClientModel::Shape::kWatch;
    if (is_single && answer == "nil") return std::nullopt;
    std::string allowed = *letters + "-0123456789";
    if (model.sequential == &kv_model()) allowed += 'v';
    if (model.sequential == &set_model()) allowed += " \t";
    if (answer.find_first_not_of(allowed) != std::string::npos || (is_single && answer.empty())) {
      return is_single ? "a value or 'nil'" : "what was written, or an empty line";
    }
  }
  return std::nullopt;
}

}  // namespace tally::sim
