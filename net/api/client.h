// BlockingClient sends commands and queries to a cluster that runs serve() (net/api/serve.h), and
// waits for the answers:
//
//     tally::BlockingClient client({.peers = "1=127.0.0.1:8081"});
//     const tally::ClientResult result = client.execute("take door ann 60000");
//
// The client finds the leader, and retries if necessary. Even with retries, the cluster executes a
// command at most once. For idempotency keys, stale reads or many requests in flight, use the class
// Client (core/client/client.h) instead.
#pragma once

#include <chrono>
#include <memory>
#include <string>
#include <string_view>

#include "core/types.h"
#include "core/wire/message.h"

namespace tally {

// These options have the same meaning as the flags of tallyctl with the same names.
struct ClientOptions {
  // The addresses of the nodes, as in "1=10.0.0.1:8081,2=10.0.0.2:8081,3=10.0.0.3:8081".
  std::string peers;
  std::string cluster = "tally";
  std::string group = "counter";
  // The directory with the files tls.crt, tls.key and ca.crt. If it is empty, TLS is not used.
  std::string tls = {};
  // The client gives up on a command or a query after this time, which can be up to an hour.
  std::chrono::milliseconds timeout = std::chrono::seconds(10);
  // The word that `tallyctl identity` prints. The client then talks to no other cluster. If it is
  // empty, the client trusts only a cluster to which most addresses in `peers` belong.
  std::string identity = {};
};

struct ClientResult {
  // - kOk: the command was executed, or the query was answered.
  // - kRejected: the state machine has refused the command, and `reply` has its answer. A query is
  //   rejected if the state machine refuses it or gives too long a reply, and `error` says why.
  // - kNotApplied: nothing was executed, for example because the command is not valid.
  // - kUnknown: the command may have been executed, or may still be executed. A command also ends
  //   like this if its reply is longer than 128 KiB.
  Outcome outcome = Outcome::kNotApplied;
  std::string reply = {};
  // The log index of the command, or of the state that the query has read.
  LogIndex index = {};
  // Says what went wrong. Empty if the outcome is kOk.
  std::string error = {};
};

// Each thread needs its own BlockingClient. Only that thread may use and destroy it.
class BlockingClient {
 public:
  // Does not connect yet. If the options are wrong, every call fails with a message that says so.
  explicit BlockingClient(const ClientOptions& options);
  ~BlockingClient();

  // Sends a command, which the state machine gets in StateMachine::apply().
  ClientResult execute(std::string_view command);
  // Sends a query, which the state machine gets in StateMachine::read(). The reply includes the
  // effects of all commands that had finished before this call.
  ClientResult query(std::string_view query);

 private:
  struct State;
  const std::unique_ptr<State> state_;
};

}  // namespace tally
