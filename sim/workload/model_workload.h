// A ModelWorkload lets the simulator test a system of your own through its own operations. It draws
// the calls that the clients make, and names the model by which their history is judged
// (sim/checker/calls.h). The simulator needs to know nothing about the system's state:
//
//     return simulate(argc, argv, make_system, kv_workload());
//
// A node gets each call in SystemRequest::bytes, and answers what the model would.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "core/small_state_machine.h"
#include "sim/checker/calls.h"

namespace tally::sim {

struct ModelWorkload {
  // Must outlive all runs.
  const SequentialModel* model = nullptr;
  // Each returns the function and the arguments of a call, chosen only by `random`. If it leaves
  // the key empty, the simulator chooses one of `workload.names` keys. A query must change nothing,
  // because clients repeat it freely. Without `query`, the clients send only commands.
  std::function<Call(uint64_t random)> command = {};
  std::function<Call(uint64_t random)> query = {};
};

// read, write and cas, with small numbers (see register_model()).
ModelWorkload register_workload();
// get, put and append, with values that hardly ever repeat (see kv_model()).
ModelWorkload kv_workload();
// acquire and release, which never wait (see mutex_model()).
ModelWorkload mutex_workload();
// add and read, with elements that hardly ever repeat (see set_model()).
ModelWorkload set_workload();
// enqueue and dequeue, with elements that hardly ever repeat (see queue_model()).
ModelWorkload queue_workload();

// A request is the function, the key and the arguments, with single spaces between them, such as
// "put k0 v7". Spaces, % and unprintable bytes inside them are written as %20 and so on.
std::string encode_call(const Call& call);
// Returns the function, key and arguments of a request, or nullopt if it is none.
std::optional<Call> decode_call(std::string_view request);

// A store that executes requests with a model, for testing a library that only replicates bytes.
class ModelStore final : public SmallStateMachine {
 public:
  explicit ModelStore(const SequentialModel& model) : model_(model) {}

  std::string name() const override { return "model"; }
  std::string command_error(std::string_view command) const override;
  bool apply(LogTime time, std::string_view command, std::string& reply) override;
  bool read(std::string_view query, std::string& reply) const override;
  std::string save() const override;
  std::string load(std::string_view saved) override;
  std::unique_ptr<StateMachine> make_new() const override {
    return std::make_unique<ModelStore>(model_);
  }

 private:
  const SequentialModel& model_;
  std::map<std::string, std::string> states_;  // by key
};

}  // namespace tally::sim
