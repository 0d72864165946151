#include "tools/client.h"

#include <fmt/format.h>

#include <optional>
#include <utility>

#include "tools/tallyctl/cluster.h"

namespace tally {

struct BlockingClient::State {
  ClientResult run(std::string_view request, Client::Operation operation);

  tools::ClusterFlags flags;
  tools::Cluster cluster;
  std::string options_error;
  // Empty before the first operation, and after an operation that got no answer.
  std::optional<tools::OperationRunner> runner;
};

ClientResult BlockingClient::State::run(std::string_view request, Client::Operation operation) {
  if (!options_error.empty()) return {.error = options_error};
  if (std::string error = tools::request_size_error(request); !error.empty()) {
    return {.error = std::move(error)};
  }
  if (!runner) runner.emplace(flags, cluster);
  Client::Done done = runner->run(std::move(operation));
  ClientResult result{done.outcome, std::move(done.reply), done.index};
  if (done.outcome == Outcome::kOk) return result;
  if (done.reason == Reason::kRefused) {
    result.error = "the state machine has refused the command: " + result.reply;
  } else if (done.reason == Reason::kBadRequest) {
    result.error = std::move(done.error);
  } else {
    const tools::CtlClient& client = runner->client();
    result.error = "the request has failed " + describe_failure(client, client.reason_of(done));
    runner.reset();
  }
  return result;
}

BlockingClient::BlockingClient(const ClientOptions& options) : state_(std::make_unique<State>()) {
  state_->flags = {.peers = options.peers,
                   .has_peers = true,
                   .cluster = options.cluster,
                   .group = options.group,
                   .tls = options.tls,
                   .timeout_ms = static_cast<uint64_t>(options.timeout.count())};
  const bool is_in_range = options.timeout.count() > 0 && options.timeout <= std::chrono::hours(1);
  state_->options_error = is_in_range ? parse_cluster(state_->flags, state_->cluster)
                                      : "the timeout must be between a millisecond and an hour";
}

BlockingClient::~BlockingClient() = default;

ClientResult BlockingClient::execute(std::string_view command) {
  // To the nodes, an empty command is a question about an earlier command.
  if (command.empty()) return {.error = "the command is empty"};
  return state_->run(command, Client::Execute{Bytes::short_lived(command)});
}

ClientResult BlockingClient::query(std::string_view query) {
  return state_->run(query, Client::Query{.query = std::string(query)});
}

}  // namespace tally
