#include "sim/workload/call_workload.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "core/check.h"
#include "core/draw.h"
#include "core/text.h"
#include "sim/checker/cell.h"
#include "sim/plan/streams.h"
#include "sim/workload/model_workload.h"
#include "sim/world/run.h"

namespace tally::sim {
namespace {

// Differs from the constants in sim/raft/sim_clients.cpp, so that the choices are independent.
constexpr uint64_t kCommandAspect = 4;
// A sweep stops a run that takes too long, and a verdict is better than that.
constexpr uint64_t kBudget = 5'000'000;

class CallWorkload final : public Workload {
 public:
  CallWorkload(uint64_t seed, const Params& params, const ModelWorkload& calls)
      : seed_(seed), key_count_(static_cast<uint64_t>(params.workload().names())), calls_(calls) {}

  std::unique_ptr<StateMachine> make_machine() const override {
    return std::make_unique<ModelStore>(*calls_.model);
  }
  void redraw(uint64_t seed, const Params& params) override {
    seed_ = seed;
    key_count_ = static_cast<uint64_t>(params.workload().names());
  }
  void draw_command(const OperationId& id, ClientOperation& operation) const override {
    const auto stream = static_cast<uint64_t>(Stream::kWorkload);
    choose(calls_.command, draw(seed_, stream, id.lane, id.sequence, kCommandAspect), operation);
  }
  void draw_query(uint64_t random, ClientOperation& operation) const override {
    choose(calls_.query ? calls_.query : calls_.command, random, operation);
    if (calls_.query) operation.set_get(true);
  }
  void choose_probe(ClientOperation& operation) const override {
    choose(calls_.command, draw(seed_, kCommandAspect), operation);
  }
  std::string request(const OperationId& /*id*/, const ClientOperation& operation) const override {
    return operation.request();
  }
  std::string forged_command(const ClientOperation& operation) const override {
    return operation.request();
  }

  Operation::Status record(const OperationId& id, const ClientOperation& operation,
                           OperationResult result) override {
    std::optional<Call> call = decode_call(operation.request());
    CHECK(call.has_value());
    call->client = client_of_lane(id.lane);
    call->invoke_time = result.invoke_ns;
    call->return_time = result.return_ns;
    if (result.status == Operation::Status::kUnknown) {
      call->status = operation.get() ? Call::Status::kFailed : Call::Status::kUnknown;
    } else if (result.status == Operation::Status::kFailed || result.reply.empty()) {
      call->status = Call::Status::kFailed;
    } else {
      call->result = result.reply.substr(1);
    }
    history_.push_back(std::move(*call));
    seen_.push_back({id.lane, operation.get(), result.status});
    return result.status;
  }

  void judge(const StateMachine* /*final_state*/, Oracles& oracles, RunResult& result) override {
    if (oracles.violation()) return;
    CheckOptions options;
    options.budget = kBudget;
    const CheckResult checked = check_calls(history_, *calls_.model, options);
    if (checked.verdict == CheckResult::Verdict::kOk) return check_if_vacuous(result);
    std::vector<size_t> culprits = checked.culprits;
    std::stable_sort(culprits.begin(), culprits.end(), [&](size_t a, size_t b) {
      return history_[a].invoke_time < history_[b].invoke_time;
    });
    std::string text = checked.reason.substr(0, checked.reason.find('\n'));
    std::vector<InvolvedRequest> involved;
    for (const size_t index : culprits) {
      const Call& call = history_[index];
      text += fmt::format("{} client {}'s {} ({} to {} ms)", involved.empty() ? "" : ";",
                          call.client, calls_.model->describe(call), ms_text(call.invoke_time),
                          ms_text(call.return_time.value_or(0)));
      involved.push_back({static_cast<uint32_t>(call.client), call.invoke_time, call.return_time,
                          encode_call(call)});
    }
    if (checked.verdict == CheckResult::Verdict::kViolation) {
      return oracles.violate("linearizability", "no order explains what clients saw",
                             printable(text), {}, std::move(involved));
    }
    result.verdict = RunResult::Verdict::kUndecided;
    result.reason = printable(text);
  }

  // Commands such as `put` answer the same in every state, so only queries show a lost write.
  void check_if_vacuous(RunResult& result) const {
    constexpr size_t kQueryCountMin = 5;  // fewer may all fail by chance
    size_t query_count = 0;
    for (size_t i = 0; i < history_.size(); ++i) {
      if (!seen_[i].is_read) continue;
      if (history_[i].result) return;
      ++query_count;
    }
    if (query_count < kQueryCountMin) return;
    result.verdict = RunResult::Verdict::kVacuous;
    result.reason = fmt::format("none of the clients' {} queries got a value", query_count);
  }

  std::string command_text(std::string_view command) const override { return std::string(command); }
  std::string query_text(std::string_view query) const override { return std::string(query); }
  std::string reply_text(std::string_view reply) const override {
    return reply.empty() ? "" : fmt::format("\"{}\"", checker::abridged(reply.substr(1)));
  }

  void add_requests_to(Story& story) const override {
    std::vector<Story::Request> requests;
    for (size_t i = 0; i < history_.size(); ++i) {
      const Call& call = history_[i];
      requests.push_back({.lane = seen_[i].lane,
                          .is_read = seen_[i].is_read,
                          .status = seen_[i].status,
                          .begin_ns = call.invoke_time,
                          .end_ns = call.return_time,
                          .text = encode_call(call),
                          .answer = call.result ? reply_text(kCallReplyMark + *call.result) : ""});
    }
    std::stable_sort(requests.begin(), requests.end(),
                     [](const auto& a, const auto& b) { return a.begin_ns < b.begin_ns; });
    for (Story::Request& request : requests) story.add_request(std::move(request));
  }

 private:
  struct Seen {
    uint64_t lane;
    bool is_read;
    Operation::Status status;
  };

  void choose(const std::function<Call(uint64_t)>& draw_call, uint64_t random,
              ClientOperation& operation) const {
    Call call = draw_call(random);
    if (call.key.empty()) call.key = fmt::format("k{}", scale(draw(random, 0), key_count_));
    operation.set_request(encode_call(call));
    const std::optional<std::string> refusal = calls_.model->refusal(call);
    CHECK(!refusal, "the workload draws '{}', which its model refuses: {}", operation.request(),
          *refusal);
  }

  uint64_t seed_;
  uint64_t key_count_;
  const ModelWorkload& calls_;
  std::vector<Call> history_;
  std::vector<Seen> seen_;  // one for each call of history_
};

}  // namespace

Requests model_requests(const ModelWorkload& workload) {
  const auto calls = std::make_shared<const ModelWorkload>(workload);
  return {.make_workload =
              [calls](uint64_t seed, const Params& params) {
                return std::make_unique<CallWorkload>(seed, params, *calls);
              },
          .error =
              [calls](const std::string& request) {
                return ModelStore(*calls->model).command_error(request);
              }};
}

}  // namespace tally::sim
