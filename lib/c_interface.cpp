// Implements the C interface with the C++ functions serve() and simulate().
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "core/small_state_machine.h"
#include "lib/serve.h"
#include "lib/simulate.h"
#include "lib/tally.h"
#include "sim/server/server_level.h"

struct tally_bytes {
  std::string text;
};

namespace tally {
namespace {

// Calls function(arguments..., &buffer) with an empty buffer. Returns the bytes that `function` has
// written into the buffer.
template <class Function, class... Arguments>
std::string bytes_from(Function function, Arguments... arguments) {
  tally_bytes bytes;
  function(arguments..., &bytes);
  return std::move(bytes.text);
}

// A state machine that forwards each call to C function pointers, so that users can write its logic
// in languages other than C++. It can also serve as the simulator's model.
class ForeignMachine final : public SmallStateMachine, public sim::Model {
 public:
  explicit ForeignMachine(const tally_machine& functions)
      : functions_(functions), state_(functions.create()) {}
  ~ForeignMachine() override { functions_.destroy(state_); }
  ForeignMachine(const ForeignMachine&) = delete;
  ForeignMachine& operator=(const ForeignMachine&) = delete;

  std::string name() const override { return functions_.name == nullptr ? "" : functions_.name; }
  std::string command_error(std::string_view command) const override {
    return bytes_from(functions_.check, command.data(), command.size());
  }
  bool apply(LogTime time, std::string_view command, std::string& reply) override {
    tally_bytes bytes;
    const int accepted =
        functions_.apply(state_, time.value(), command.data(), command.size(), &bytes);
    reply += bytes.text;
    return accepted != 0;
  }
  bool read(std::string_view query, std::string& reply) const override {
    tally_bytes bytes;
    const int valid = functions_.read(state_, query.data(), query.size(), &bytes);
    reply += bytes.text;
    return valid != 0;
  }
  std::string save() const override { return bytes_from(functions_.save, state_); }
  std::string load(std::string_view saved) override {
    return bytes_from(functions_.load, state_, saved.data(), saved.size());
  }
  std::unique_ptr<StateMachine> make_new() const override {
    return std::make_unique<ForeignMachine>(functions_);
  }

 private:
  const tally_machine& functions_;
  void* const state_;
};

}  // namespace
}  // namespace tally

void tally_append(tally_bytes* bytes, const char* data, size_t size) {
  bytes->text.append(data, size);
}

int tally_serve(int argc, char** argv, const tally_machine* machine) {
  return tally::serve(argc, argv, tally::ForeignMachine(*machine));
}

int tally_simulate(int argc, char** argv, const tally_machine* machine,
                   const tally_workload* workload) {
  tally::sim::SimpleWorkload requests;
  requests.command = [=](uint64_t random) { return tally::bytes_from(workload->command, random); };
  requests.query = [=](uint64_t random) { return tally::bytes_from(workload->query, random); };
  if (workload->model != nullptr) {
    requests.make_model = [=] { return std::make_unique<tally::ForeignMachine>(*workload->model); };
  }
  return tally::simulate(argc, argv, tally::ForeignMachine(*machine), requests);
}

void tally_enable_server_level() { tally::sim::enable_server_level(); }
