// The models that a SequentialModel describes: register, kv, set, queue and mutex.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <map>

#include "core/draw.h"
#include "sim/programs/models/order.h"
#include "sim/workload/calls/call_workload.h"
#include "sim/workload/model_workload.h"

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

class LinearizableModel final : public ClusterModel {
 public:
  explicit LinearizableModel(const ModelOptions& chosen)
      : ClusterModel(chosen, {{Oracle::kLinearizability}}) {}

  Requests requests() const override {
    return options().requests.empty() ? usual_requests() : requests_from({});
  }
  BulkRequests bulk_requests() const override {
    return is(queue_model()) ? BulkRequests{"enqueue {key} {unique}"}
                             : ClusterModel::bulk_requests();
  }
  std::string request_error(const std::string& line) const override {
    return usual_requests().error(line);
  }
  bool only_reads(const ClientCall& call) const override {
    return has_pure_reader() && ClusterModel::only_reads(call);
  }

  std::optional<std::string> expected_instead(const ClientCall& call, const std::string& answer,
                                              const std::string* letters) const override {
    if (answers_truth(call)) {
      if (answer != "true" && answer != "false") return "'true' or 'false'";
    } else if (call.function != row().reader) {
      if (answer != "ok") return "'ok'";
    } else if (letters == nullptr) {
      return std::nullopt;
    } else if (is(kv_model()) || is(set_model())) {
      if (!could_be_written(answer, *letters + (is(kv_model()) ? "v" : " \t")))
        return "what was written, or an empty line";
    } else if (answer != "nil" && (answer.empty() || !could_be_written(answer, *letters))) {
      return "a value or 'nil'";
    }
    return std::nullopt;
  }

  JepsenForm jepsen_form(const ClientCall& call) const override {
    JepsenForm form = ClusterModel::jepsen_form(call);
    if (!call.is_answered()) return form;
    if (answers_truth(call)) form.ended = form.invoked;
    if (is(set_model()) && only_reads(call)) form.ended = list_in(call.answer());
    form.has_missed = answers_truth(call) ? call.answer() == "false"
                                          : is(queue_model()) && call.answer() == "nil";
    return form;
  }

  std::vector<RedisCommand> redis_commands(const ClientCall& call) const override {
    const std::map<std::string, RedisCommand> commands = {
        {"get", {"GET"}},
        {"read", {is(set_model()) ? "SMEMBERS" : "GET"}},
        {"add", {"SADD"}},
        {"put", {"SET"}},
        {"write", {"SET"}},
        {"append", {"APPEND"}},
        {"enqueue", {"RPUSH"}},
        {"dequeue", {"LPOP"}},
        {"acquire", {"SETNX"}},
        {"release", {"DEL"}},
        {"cas",
         {"EVAL",
          fmt::format("if (redis.call('GET', KEYS[1]) or '{}') ~= ARGV[1] then return 0 end "
                      "redis.call('SET', KEYS[1], ARGV[2]) return 1",
                      row().sequential->initial_state()),
          "1"}}};
    RedisCommand words = commands.at(call.function);
    words.push_back(call.key);
    words.insert(words.end(), call.arguments.begin(), call.arguments.end());
    if (call.function == "acquire") words.emplace_back("1");
    return {words};
  }

  std::string redis_answer(const ClientCall& call, const RespReply& reply) const override {
    if (answers_truth(call))
      return reply.text == "1" ? "true" : reply.text == "0" ? "false" : reply.describe();
    if (call.function != row().reader) return "ok";
    return reply.type == '_' && is(kv_model()) ? "" : ClusterModel::redis_answer(call, reply);
  }

  bool has_more_to_read(const ClientCall& read) const override {
    return read.function == "dequeue" && read.answer() != "nil";
  }

  Checked check(const CallHistory& history, const Circumstances& /*circumstances*/) const override {
    CallHistory sorted = history;
    for (ClientCall& call : sorted) {
      if (!is(set_model()) || !call.result) continue;
      std::vector<std::string> words = words_in(*call.result);
      std::ranges::sort(words);
      call.result = fmt::to_string(fmt::join(words, " "));
    }
    Checked checked = name_disorder(check_order_of(sorted, *row().sequential), sorted,
                                    *row().sequential, history);
    checked.vacuity = lack_of_answers_in(history);
    return checked;
  }

  // An answer that finds nothing to do is no sign of trouble, and no proof of work.
  void count_checks(const ClientCall& call, AttemptsByName& checks) const override {
    ClusterModel::count_checks(call, checks);
    if ((answers_truth(call) || call.function == "dequeue") && call.result != "false" &&
        call.result != "nil")
      count_check(checks[fmt::format("requests '{}' that succeed", call.function)],
                  call.is_answered());
  }

 private:
  bool is(const SequentialModel& other) const { return row().sequential == &other; }
  bool has_pure_reader() const { return !is(queue_model()) && !is(mutex_model()); }
  bool answers_truth(const Call& call) const { return call.function == "cas" || is(mutex_model()); }

  Requests usual_requests() const {
    std::vector<std::string> lots;
    for (const std::string& function : operations()) {
      if (function == row().reader && has_pure_reader()) continue;
      // A put hides lost appends, and most cas change nothing.
      lots.insert(lots.end(), function == "put" || function == "cas" ? 1 : 3, function);
    }
    ModelWorkload workload{.model = row().sequential};
    workload.command = [lots](uint64_t random) {
      const std::string& function = lots[scale(random, lots.size())];
      return Call{.function = function, .arguments = draw_arguments(function, random)};
    };
    if (has_pure_reader()) {
      workload.query = [this](uint64_t /*random*/) { return Call{.function = row().reader}; };
    }
    return model_requests(workload);
  }
};

}  // namespace

std::unique_ptr<ClusterModel> make_linearizable(const ModelOptions& options) {
  return std::make_unique<LinearizableModel>(options);
}

}  // namespace tally::sim
