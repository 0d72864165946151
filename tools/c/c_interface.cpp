// Implements the C interface with the C++ functions serve() and simulate(), and BlockingClient.
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "core/small_state_machine.h"
#include "net/api/client.h"
#include "net/api/serve.h"
#include "sim/api/simulate.h"
#include "sim/server/server_level.h"
#include "tools/c/tally.h"

struct tally_bytes {
  std::string text;
};

struct tally_client {
  tally_result keep(tally::ClientResult result) {
    last = std::move(result);
    const int outcome = last.outcome == tally::Outcome::kOk         ? TALLY_OK
                        : last.outcome == tally::Outcome::kUnknown  ? TALLY_UNKNOWN
                        : last.outcome == tally::Outcome::kRejected ? TALLY_REJECTED
                                                                    : TALLY_NOT_APPLIED;
    return {outcome, last.reply.c_str(), last.reply.size(), last.index.value(), last.error.c_str()};
  }

  tally::BlockingClient client;
  tally::ClientResult last = {};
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

tally_client* tally_client_open(const tally_client_options* options) {
  tally::ClientOptions own;
  if (options->peers != nullptr) own.peers = options->peers;
  if (options->identity != nullptr) own.identity = options->identity;
  if (options->cluster != nullptr) own.cluster = options->cluster;
  if (options->group != nullptr) own.group = options->group;
  if (options->tls != nullptr) own.tls = options->tls;
  if (options->timeout_ms != 0) own.timeout = std::chrono::milliseconds(options->timeout_ms);
  return new tally_client{tally::BlockingClient(own)};
}

tally_result tally_client_execute(tally_client* client, const char* command, size_t size) {
  return client->keep(client->client.execute({command, size}));
}

tally_result tally_client_query(tally_client* client, const char* query, size_t size) {
  return client->keep(client->client.query({query, size}));
}

void tally_client_close(tally_client* client) { delete client; }
