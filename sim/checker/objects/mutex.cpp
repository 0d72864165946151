// The model of a mutex, and its machine for the general search.
#include "sim/checker/objects/cell.h"
#include "sim/checker/objects/objects.h"

namespace tally::sim {
namespace checker {
namespace {

class MutexModel final : public SequentialModel {
 public:
  std::string initial_state() const override { return "free"; }
  std::string execute(std::string& state, const Call& call) const override {
    const char* wanted = call.function == "acquire" ? "held" : "free";
    if (state == wanted) return "false";
    state = wanted;
    return "true";
  }
  bool is_read(const Call& call) const override { return call.result == "false"; }
  std::optional<std::string> refusal(const Call& call) const override {
    if (call.function == "acquire" || call.function == "release") {
      return element_refusal(call, false);
    }
    return "a mutex has acquire and release, but no `" + abridged(call.function) + "`";
  }
};

// The state is 1 while the mutex is held. The kind of an operation is the state that it leaves.
class MutexMachine final : public Machine {
 public:
  explicit MutexMachine(std::span<const Call* const> calls) : calls_(calls) {
    for (const Call* call : calls) {
      Traits& added = traits.emplace_back();
      added.kind = call->function == "acquire" ? 1 : 0;
      added.is_read = call->result == "false";
      if (added.is_read || call->result == "true") added.state_after = added.kind;
    }
  }

  std::optional<State> step(State state, uint32_t op, bool is_answered) override {
    const State next = traits[op].kind;
    const std::optional<std::string>& result = calls_[op]->result;
    if (is_answered && result && *result != (next == state ? "false" : "true")) return std::nullopt;
    return next;
  }

 private:
  const std::span<const Call* const> calls_;
};

}  // namespace

std::unique_ptr<Machine> make_mutex_machine(std::span<const Call* const> calls) {
  return std::make_unique<MutexMachine>(calls);
}

}  // namespace checker

const SequentialModel& mutex_model() {
  static const checker::MutexModel model;
  return model;
}

}  // namespace tally::sim
