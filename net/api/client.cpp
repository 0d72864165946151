#include "net/api/client.h"

#include <fmt/format.h>

#include <cstdio>
#include <optional>
#include <utility>

#include "net/admin/cluster.h"
#include "net/posix/posix_platform.h"

namespace tally {

struct BlockingClient::State {
  ClientResult run(Client::Operation operation);

  PosixPlatform platform;
  tools::ClusterFlags flags;
  tools::Cluster cluster;
  std::string options_error;
  // Empty before the first operation, and after an operation that has timed out.
  std::optional<tools::OperationRunner> runner;
};

ClientResult BlockingClient::State::run(Client::Operation operation) {
  if (!options_error.empty()) return {.error = options_error};
  if (!runner) runner.emplace(flags, cluster);
  Client::Done done = runner->run(std::move(operation));
  if (done.outcome == Outcome::kOk) return {Outcome::kOk, std::move(done.reply), done.index};
  if (done.is_refused_query()) {
    return {Outcome::kRejected, {}, done.index, "rejected: " + done.error};
  }
  if (done.reason == Reason::kRefused) {
    return {Outcome::kRejected, done.reply, done.index, "rejected: " + printable(done.reply)};
  }
  const tools::CtlClient& client = runner->client();
  std::string error = done.outcome == Outcome::kUnknown ? "outcome unknown" : "not executed";
  if (done.reason == Reason::kBadRequest) {
    error += ": " + done.error;
  } else if (client.is_refused_by_most()) {
    error += ": no node accepts this client: " + client.node_errors();
  } else {
    error += " " + describe_failure(client, client.reason_of(done));
  }
  if (done.reason == Reason::kTimedOut) runner.reset();
  return {.outcome = done.outcome, .error = std::move(error)};
}

BlockingClient::BlockingClient(const ClientOptions& options) : state_(std::make_unique<State>()) {
  state_->flags = {.peers = options.peers,
                   .has_peers = true,
                   .cluster = options.cluster,
                   .group = options.group,
                   .tls = options.tls,
                   .timeout_ms = static_cast<uint64_t>(options.timeout.count()),
                   .is_impatient = false};
  if (!options.identity.empty()) state_->flags.identity = options.identity;
  const bool is_in_range = options.timeout.count() > 0 && options.timeout <= std::chrono::hours(1);
  state_->options_error = is_in_range
                              ? parse_cluster(state_->platform, state_->flags, state_->cluster)
                              : "the timeout must be between a millisecond and an hour";
}

BlockingClient::~BlockingClient() = default;

ClientResult BlockingClient::execute(std::string_view command) {
  // Empty commands are reserved: clients send them to look up the result of an earlier command.
  if (command.empty()) return {.error = "the command is empty"};
  return state_->run(Client::Execute{Bytes::short_lived(command)});
}

ClientResult BlockingClient::query(std::string_view query) {
  return state_->run(Client::Query{.query = std::string(query)});
}

}  // namespace tally
