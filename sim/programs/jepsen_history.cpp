#include "sim/programs/jepsen_history.h"

#include <algorithm>
#include <map>
#include <tuple>
#include <utility>

#include "core/text.h"
#include "core/user_text.h"
#include "sim/programs/list_append.h"
#include "sim/programs/program_data.h"
#include "sim/programs/watches.h"

namespace tally::sim {
namespace {

std::string take_word(std::string_view& text) {
  const std::string_view word = text.substr(0, text.find(' '));
  text = trimmed(text.substr(word.size()));
  return std::string(word);
}

// No word gives nil, one gives itself, and more give a list. What is neither EDN nor JSON stays
// text.
Datum value_in(std::string_view text) {
  std::optional<std::vector<Datum>> data = data_in(text);
  const bool has_comment = text.find(';') != std::string_view::npos;
  if (!data || has_comment) return {Datum::Kind::kString, std::string(text)};
  if (data->size() > 1) return {Datum::Kind::kList, {}, std::move(*data)};
  return data->empty() ? Datum() : std::move(data->front());
}

// In Jepsen, an operation fails if it has found nothing to do.
bool has_missed(const ClientCall& call, const ClientModel* model) {
  if (model == nullptr || !call.is_answered()) return false;
  if (call.function == "dequeue") return call.answer() == "nil";
  return (call.function == "cas" || model->sequential == &mutex_model()) &&
         call.answer() == "false";
}

// Only what reads or takes something has its answer as its value. `arguments` are the request's.
Datum final_value_of(const ClientCall& call, const ClientModel* model, std::string_view arguments) {
  using enum ClientModel::Shape;
  if (!call.is_answered() || call.answer() == "ok") return value_in(arguments);
  if (model == nullptr) return value_in(call.answer());
  if (model->shape == kWatch && !is_of_watch(call)) return value_in(call.answer());
  const bool is_read =
      is_of_watch(call) || (call.function == model->reader && model->sequential != &mutex_model());
  if (!is_read) return value_in(model->shape == kLog ? call.answer() : arguments);
  if (model->shape != kSet && model->shape != kLog && !is_of_watch(call))
    return value_in(call.answer());
  Datum list{Datum::Kind::kList};
  for (const std::string& word : words_in(call.answer())) list.items.push_back(value_in(word));
  return list;
}

// As Elle has it: [[:append "k0" 5] [:r "k1" [1 2]]].
Datum transaction_value_of(const ClientCall& call, bool is_end) {
  using enum Datum::Kind;
  Datum value{kList};
  for (const ListStep& step : is_end ? list_steps_of(call) : list_steps_in(call.request)) {
    Datum last =
        step.item ? Datum{kAtom, *step.item} : Datum{is_end && call.is_answered() ? kList : kNil};
    for (const std::string& item : step.list) last.items.push_back({kAtom, item});
    value.items.push_back(
        {kList,
         {},
         {{kKeyword, step.item ? "append" : "r"}, {kString, step.key}, std::move(last)}});
  }
  return value;
}

Datum event_of(const ClientCall& call, bool is_end, const ClientModel* model, size_t index,
               int64_t at_ns, uint64_t process) {
  Datum event{Datum::Kind::kMap};
  const auto add = [&](const char* name, Datum value) {
    event.items.push_back({Datum::Kind::kKeyword, name});
    event.items.push_back(std::move(value));
  };
  const auto number = [](auto value) { return Datum{Datum::Kind::kAtom, std::to_string(value)}; };
  const char* outcome = call.status == Call::Status::kFailed ? "fail" : "info";
  if (call.is_answered()) outcome = has_missed(call, model) ? "fail" : "ok";
  std::string_view rest = trimmed(call.request);
  const std::string function = take_word(rest);
  const bool is_keyword = value_in(":" + function).kind == Datum::Kind::kKeyword;
  add("index", number(index));
  add("time", number(at_ns));
  add("type", {Datum::Kind::kKeyword, is_end ? outcome : "invoke"});
  add("process", number(process));
  add("f", {is_keyword ? Datum::Kind::kKeyword : Datum::Kind::kString, function});
  if (model != nullptr && model->shape == ClientModel::Shape::kLists) {
    add("value", transaction_value_of(call, is_end));
  } else {
    if (model != nullptr && !call.key.empty())
      add("key", {Datum::Kind::kString, rest.empty() ? call.key : take_word(rest)});
    add("value", is_end ? final_value_of(call, model, rest) : value_in(rest));
  }
  add("client", number(call.client));
  add("request", {Datum::Kind::kString, call.request});
  if (is_end)
    add(call.is_answered() ? "answer" : "error",
        {Datum::Kind::kString, call.result.value_or(call.error)});
  return event;
}

}  // namespace

HistoryText jepsen_history_of(const CallHistory& all, const ClientModel* model, int64_t end_ns) {
  std::vector<std::tuple<int64_t, size_t, bool>> events;
  uint64_t client_count = 0;
  for (size_t i = 0; i < all.size(); ++i) {
    events.emplace_back(all[i].invoke_time, i, false);
    events.emplace_back(all[i].return_time.value_or(end_ns), i, true);
    client_count = std::max(client_count, all[i].client + 1);
  }
  std::ranges::sort(events);
  // In Jepsen, a process whose outcome is unknown never acts again.
  std::map<uint64_t, uint64_t> unknown_counts;
  HistoryText text;
  for (const auto& [at_ns, i, is_end] : events) {
    uint64_t& unknown_count = unknown_counts[all[i].client];
    const Datum event = event_of(all[i], is_end, model, text.calls.size(), at_ns,
                                 all[i].client + unknown_count * client_count);
    if (is_end && all[i].status == Call::Status::kUnknown) ++unknown_count;
    text.json += datum_text(event, Syntax::kJson) + "\n";
    text.edn += datum_text(event, Syntax::kEdn) + "\n";
    text.calls.push_back(i);
  }
  return text;
}

void count_operations(std::string_view lines, AttemptsByName& counts) {
  while (!lines.empty()) {
    const std::string_view line = lines.substr(0, lines.find('\n'));
    lines.remove_prefix(std::min(lines.size(), line.size() + 1));
    const std::optional<Datum> event = object_in(line);
    if (!event) continue;
    const Datum* type = event->find("type");
    const Datum* function = event->find("f");
    const Datum* process = event->find("process");
    if (type == nullptr || function == nullptr ||
        (process != nullptr && process->text == "nemesis"))
      continue;
    Attempts& attempts = counts[printable(function->text)];
    if (type->text == "ok") ++attempts.good;
    if (type->text == "fail") ++attempts.bad;
    if (type->text == "info") ++attempts.unfinished;
  }
}

}  // namespace tally::sim
