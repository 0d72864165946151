// SentinelClient subscribes to +switch-master at one node after the other, and keeps asking that
// node for the master. All simulated nodes have a Redis port, so these rules hold:
//
// - The master has led since the last commit before the question, and so has a node with that role.
//   Only if such a leader cannot reach its address, a follower may stand in.
// - A node that names a master has applied that commit.
// - It announces each master before it names it, and each announcement follows on the one before.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "sim/server/connections/client_machine.h"
#include "sim/server/models/redis_model.h"
#include "sim/tally/tally_oracles.h"

namespace tally::sim {

class SentinelClient {
 public:
  SentinelClient(ClientMachine& machine, const TallyOracles& oracles);

  void on_wake();
  void stop();

 private:
  void ask();
  void on_reply(RespReply reply);
  void judge_answers(const RespReply& address, const RespReply& role);
  void judge_announcement(const std::string& text);
  std::string address_of(uint32_t host) const;
  bool may_be_master(const std::string& address, LogIndex since) const;
  void demand(bool holds, std::string_view clause, std::string_view what) const;

  ClientMachine& machine_;
  const TallyOracles& oracles_;
  Duration period_;
  VirtualTime due_at_{};
  uint32_t connection_count_ = 0;
  std::optional<ByteConnection> connection_;
  bool is_subscribed_ = false;
  std::string master_;  // "HOST PORT", as this connection has last heard since it subscribed
  size_t awaited_count_ = 0;
  RespReply address_;   // the reply to SENTINEL, until that to ROLE comes
  LogIndex committed_;  // when the question was sent
};

}  // namespace tally::sim
