// The smallest system that is worth simulating: a single server, which writes each increment to its
// disk before it answers. examples/single/README.md explains this example.
#pragma once

#include <tally/sim/foreign/journal.h>
#include <tally/sim/foreign/system.h>

#include <cstdlib>

using namespace tally;
using namespace tally::sim;

// If this environment variable is set, the server has a bug: it answers before its disk has synced.
inline const bool answers_early = std::getenv("ANSWER_EARLY") != nullptr;

class Server final : public SystemNode, private DiskClient {
 public:
  explicit Server(NodeEnv& env) : env_(env), journal_(env.node_disk(), "increments", 0) {
    env.node_disk().set_client(this);
    std::string reply;
    for (const std::string& increment : journal_.recover()) counters_.apply({}, increment, reply);
  }

  void request(SystemRequest request) override {
    if (request.is_read) return execute(request);
    if (answers_early) {
      journal_.add(request.bytes);
      return execute(request);
    }
    journal_.add(request.bytes, [this, request] { execute(request); });
  }
  void wake() override { journal_.flush(); }
  void receive(NodeId, std::string_view) override {}  // there are no other nodes

 private:
  void execute(const SystemRequest& request) {
    SystemAnswer answer{.number = request.number};
    const bool accepted = request.is_read ? counters_.read(request.bytes, answer.reply)
                                          : counters_.apply({}, request.bytes, answer.reply);
    if (!accepted) answer.result = SystemAnswer::Result::kRefused;
    env_.answer(answer);
  }

  void on_disk_done(DiskToken, DiskStatus status) override {
    if (status != DiskStatus::kOk) return env_.stop();
    journal_.on_disk_done();
  }

  NodeEnv& env_;
  Journal journal_;
  Counters counters_;
};

class Single final : public System {
 public:
  std::unique_ptr<SystemNode> start_node(NodeEnv& env) override {
    return std::make_unique<Server>(env);
  }
  void adjust(Params& params) const override { params.set_nodes(1); }
};
