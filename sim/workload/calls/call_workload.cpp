#include "sim/workload/calls/call_workload.h"

#include <fmt/format.h>

#include <utility>

#include "core/check.h"
#include "core/draw.h"
#include "sim/plan/streams.h"
#include "sim/workload/calls/call_history.h"
#include "sim/workload/model_workload.h"
#include "sim/world/run.h"

namespace tally::sim {
namespace {

// Differs from the constants in sim/raft/sim_clients.cpp, so that the choices are independent.
constexpr uint64_t kCommandAspect = 4;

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
      call->status = Call::Status::kUnknown;
    } else if (result.status == Operation::Status::kFailed || result.reply.empty()) {
      call->status = Call::Status::kFailed;
    } else {
      call->result = result.reply.substr(1);
    }
    ClientCall& seen = history_.emplace_back(
        ClientCall{std::move(*call), id, operation.request(), operation.get()});
    seen.is_refused = result.status == Operation::Status::kRejected;
    return result.status;
  }

  void judge(const StateMachine* /*final_state*/, Oracles& oracles, RunResult& result) override {
    if (!oracles.violation()) judge_calls(history_, *calls_.model, oracles, result);
  }

  std::string command_text(std::string_view command) const override { return std::string(command); }
  std::string query_text(std::string_view query) const override { return std::string(query); }
  std::string reply_text(std::string_view reply) const override {
    return reply.empty() ? "" : answer_text(reply.substr(1));
  }

  void add_requests_to(Story& story) const override { add_calls_to(story, history_); }

 private:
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
  CallHistory history_;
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
