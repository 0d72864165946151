// The model "list-append": `txn append k0 5 read k1` answers with a list for each read, such as
// `[1 2]`.
#include <algorithm>
#include <deque>
#include <map>
#include <set>

#include "core/integers.h"
#include "core/user_text.h"
#include "sim/programs/models/isolation.h"

namespace tally::sim {
namespace {

struct ListStep {
  std::string key;
  std::optional<std::string> item = {};  // of an append
  std::vector<std::string> list = {};    // of a read that has an answer
};

// Returns nothing if the line is no transaction.
std::vector<ListStep> list_steps_in(const std::string& request) {
  const std::vector<std::string> words = words_in(request);
  if (words.empty() || words[0] != "txn") return {};
  std::vector<ListStep> steps;
  for (size_t at = 1; at < words.size();) {
    const size_t size = words[at] == "append" ? 3 : 2;
    if ((size == 2 && words[at] != "read") || at + size > words.size()) return {};
    steps.push_back({words[at + 1]});
    at += size;
    if (size == 2) continue;
    if (std::to_string(whole_integer<int64_t>(words[at - 1]).value_or(0)) != words[at - 1])
      return {};
    steps.back().item = words[at - 1];
  }
  return steps;
}

// Returns false unless `answer` has one list for each read.
bool fill_in_lists(const std::string& answer, std::vector<ListStep>& steps) {
  std::string text = answer == "ok" ? "" : answer;
  std::ranges::replace_if(
      text, [](char c) { return c == ',' || c == '"' || c == '\''; }, ' ');
  std::string_view rest = trimmed(text);
  for (ListStep& step : steps) {
    if (step.item) continue;
    const size_t end = rest.find(']');
    if (!rest.starts_with('[') || end == rest.npos) return false;
    step.list = words_in(std::string(rest.substr(1, end - 1)));
    rest = trimmed(rest.substr(end + 1));
  }
  return rest.empty();
}

std::vector<ListStep> list_steps_of(const ClientCall& call) {
  std::vector<ListStep> steps = list_steps_in(call.request);
  if (call.is_answered()) fill_in_lists(call.answer(), steps);
  return steps;
}

// Each length is as likely as the others, except that one step shows little.
std::vector<RequestTemplate> transaction_templates() {
  std::vector<RequestTemplate> all;
  for (uint32_t size = 1; size <= 4; ++size) {
    for (uint32_t appends = 0; appends < 1U << size; ++appends) {
      all.push_back({"txn", std::min(4, 16 >> size), /*is_read=*/appends == 0});
      for (uint32_t step = 0; step < size; ++step)
        all.back().text += (appends >> step & 1) != 0 ? " append {key} {unique}" : " read {key}";
    }
  }
  // With more appends, nearly all would be aborted.
  for (const std::string_view steps :
       {"rrrrrrra", "arrrrrrr", "rrrrrrrrrraa", "rrarrrrrrrrrrrra"}) {
    all.push_back({.text = "txn", .weight = 2, .is_long = true});
    for (const char step : steps)
      all.back().text += step == 'a' ? " append {key} {unique}" : " read {key}";
  }
  return all;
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

TransactionHistory transactions_of(const CallHistory& calls) {
  TransactionHistory history;
  for (const ClientCall& call : calls) {
    history.all.push_back(
        {call.client, call.status, call.invoke_time, call.return_time.value_or(0)});
    for (const auto& [key, item, list] : list_steps_of(call)) {
      Transaction::Step step{history.words.number_of(key), item.has_value(),
                             item ? history.words.number_of(*item) : 0};
      for (const std::string& one : list) step.list.push_back(history.words.number_of(one));
      history.all.back().steps.push_back(std::move(step));
    }
  }
  return history;
}

class ListAppendModel final : public ClusterModel {
 public:
  explicit ListAppendModel(const ModelOptions& chosen)
      : ClusterModel(chosen, {.oracles = {Oracle::kIsolation},
                              .weighs_reads = true,
                              .spans_keys = true,
                              .has_isolation = true}) {}

  FieldError error() const override {
    if (options().operations.empty()) return {};
    return {"operations", "transactions have no `operations`; give each kind as a `request`"};
  }

  Requests requests() const override {
    return requests_from(transaction_templates(), {.needs_overlaps = true, .repeats_keys = true});
  }
  BulkRequests bulk_requests() const override { return {"txn append {key} {unique}"}; }

  std::string request_error(const std::string& line) const override {
    if (!list_steps_in(line).empty()) return {};
    return "a request is 'txn' and its steps, each 'read KEY' or 'append KEY NUMBER'";
  }

  std::string template_error(const std::string& sample) const override {
    for (const ListStep& step : list_steps_in(sample)) {
      if (step.item &&
          step.item->find(final_request_from("{unique}", "").text) == std::string::npos)
        return "the item of each append must be {unique}";
    }
    return ClusterModel::template_error(sample);
  }

  ClientCall call_for(const ClientOperation& operation) const override {
    ClientCall call = ClusterModel::call_for(operation);
    call.request = operation.request();
    return call;
  }
  bool only_reads(const ClientCall& call) const override {
    return std::ranges::all_of(list_steps_in(call.request),
                               [](const ListStep& one) { return !one.item; });
  }

  // As in Jepsen, a session ends with its program, and with an unknown outcome.
  void on_send(size_t session, uint64_t end_count, ClientCall& /*call*/) override {
    sessions_.push_back(uint64_t{session} << 32 | (end_count + unknown_counts_[session]));
  }
  void on_end(size_t session, size_t /*index*/, const ClientCall& call) override {
    if (call.status == Call::Status::kUnknown) ++unknown_counts_[session];
  }

  std::optional<std::string> expected_instead(const ClientCall& call, const std::string& answer,
                                              const std::string* letters) const override {
    std::vector<ListStep> steps = list_steps_in(call.request);
    const bool has_numbers = answer == "ok" || could_be_written(answer, "[],'\" \t");
    if (fill_in_lists(answer, steps) && (letters == nullptr || has_numbers)) return std::nullopt;
    return "a list for each read, such as [1 2] [], or 'ok' if there is none";
  }

  JepsenForm jepsen_form(const ClientCall& call) const override {
    return {{},
            transaction_value_of(call, /*is_end=*/false),
            transaction_value_of(call, /*is_end=*/true)};
  }

  std::vector<RedisCommand> redis_commands(const ClientCall& call) const override {
    std::vector<RedisCommand> commands = {RedisCommand{"MULTI"}};
    for (const ListStep& step : list_steps_in(call.request)) {
      commands.push_back(step.item ? RedisCommand{"RPUSH", step.key, *step.item}
                                   : RedisCommand{"LRANGE", step.key, "0", "-1"});
    }
    commands.push_back({"EXEC"});
    return commands;
  }

  std::string redis_answer(const ClientCall& call, const RespReply& reply) const override {
    std::string lists;
    for (const RespReply& item : reply.items) {
      if (item.type == '*')
        add_to_list(lists, " ", "[" + ClusterModel::redis_answer(call, item) + "]");
    }
    return reply.type != '*' ? reply.describe() : lists.empty() ? "ok" : lists;
  }

  std::deque<ClientOperation> final_reads(const CallHistory& history) const override {
    std::set<std::string> keys;
    for (const ClientCall& call : history) {
      for (const ListStep& step : list_steps_in(call.request)) {
        if (step.item) keys.insert(step.key);
      }
    }
    std::deque<ClientOperation> reads;
    for (const std::string& key : keys) reads.push_back(read_operation("txn read " + key));
    return reads;
  }

  bool lags(const CallHistory& history) const override {
    const ListStep read = list_steps_of(history.back()).front();
    if (options().isolation == Isolation::kStrictSerializable ||
        history.back().request != "txn read " + read.key)
      return false;
    const std::set<std::string> shown(read.list.begin(), read.list.end());
    const auto is_ahead = [&](const ListStep& step) {
      return step.key == read.key &&
             (step.item ? !shown.contains(*step.item) : step.list.size() > read.list.size());
    };
    return std::ranges::any_of(history, [&](const ClientCall& call) {
      return call.is_answered() && call.request.find(read.key) != std::string::npos &&
             std::ranges::any_of(list_steps_of(call), is_ahead);
    });
  }

  Checked check(const CallHistory& history, const Circumstances& circumstances) const override {
    TransactionHistory transactions = transactions_of(history);
    if (without_sessions(options().isolation) != options().isolation) {
      for (size_t index = 0; index < history.size(); ++index)
        transactions.all[index].client = sessions_.at(index);
    }
    return check_transactions(std::move(transactions), history, options(), circumstances);
  }
  void count_checks(const ClientCall& call, AttemptsByName& checks) const override {
    count_transaction(transactions_of({call}).all[0], checks);
  }

 private:
  std::vector<uint64_t> sessions_;  // of each call
  std::map<size_t, uint64_t> unknown_counts_;
};

}  // namespace

std::unique_ptr<ClusterModel> make_list_append(const ModelOptions& options) {
  return std::make_unique<ListAppendModel>(options);
}

}  // namespace tally::sim
