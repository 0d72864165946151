#include "sim/programs/models/jepsen_history.h"

#include <algorithm>
#include <map>
#include <tuple>
#include <utility>

#include "core/text.h"
#include "core/user_text.h"
#include "sim/programs/models/program_data.h"

namespace tally::sim {
namespace {

Datum event_of(const ClientCall& call, bool is_end, const ClusterModel& model, size_t index,
               int64_t at_ns, uint64_t process) {
  Datum event{Datum::Kind::kMap};
  const auto add = [&](const char* name, Datum value) {
    event.items.push_back({Datum::Kind::kKeyword, name});
    event.items.push_back(std::move(value));
  };
  const auto number = [](auto value) { return Datum{Datum::Kind::kAtom, std::to_string(value)}; };
  const JepsenForm form = model.jepsen_form(call);
  const char* outcome = call.status == Call::Status::kFailed ? "fail" : "info";
  if (call.is_answered()) outcome = form.has_missed ? "fail" : "ok";
  const std::string function = first_word_of(call.request);
  const bool is_keyword = value_in(":" + function).kind == Datum::Kind::kKeyword;
  add("index", number(index));
  add("time", number(at_ns));
  add("type", {Datum::Kind::kKeyword, is_end ? outcome : "invoke"});
  add("process", number(process));
  add("f", {is_keyword ? Datum::Kind::kKeyword : Datum::Kind::kString, function});
  if (!form.key.empty()) add("key", {Datum::Kind::kString, form.key});
  add("value", is_end ? form.ended : form.invoked);
  add("client", number(call.client));
  add("request", {Datum::Kind::kString, call.request});
  if (is_end)
    add(call.is_answered() ? "answer" : "error",
        {Datum::Kind::kString, call.result.value_or(call.error)});
  return event;
}

}  // namespace

HistoryText jepsen_history_of(const CallHistory& all, const ClusterModel& model, int64_t end_ns) {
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
