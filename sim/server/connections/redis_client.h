// RedisClient executes the operations of one simulated client at the Redis port, as a client
// library does. All lanes of the client share one connection, so operations that overlap form a
// pipeline. After a broken connection, it connects to the next node, and repeats what has a key.
//
// The manner of an increment chooses its commands:
// - NUMBERED: INCRBY. With bounds, it is sent like KEYED, because INCRBY has none.
// - PIPELINED: MULTI, INCRBY, GET, EXEC.
// - KEYED: TALLY.INCRBY with a key, repeated until the outcome is known.
// - RESUMED: the same, but sent once. If the outcome is unknown, TALLY.OUTCOME asks for it.
// - ASKED: sent once, with a key that expires soon.
//
// Some clients open a session with TALLY.OPEN. While they have one, it takes the place of the keys
// of KEYED and RESUMED.
//
// It checks that every reply belongs to its command, and that commands on one connection take
// effect in their order.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "core/counter/operations.h"
#include "sim/raft/sim_clients.h"
#include "sim/server/connections/client_machine.h"
#include "sim/workload/calls/resp_reply.h"

namespace tally::sim {

// Returns the result of an operation that the counters have answered with `answer`.
OperationResult counter_result(const CounterAnswer& answer);

class RedisClient {
 public:
  // `hosts` are of the class ServerHost.
  RedisClient(ClientMachine& machine, SimClients& clients, const RaftHosts& hosts);

  void begin(uint64_t lane, const OperationId& id, const ClientOperation& operation);
  void on_wake();
  // Ends the open operations at the end of the run.
  void finish();

 private:
  struct Open {
    OperationId id;
    ClientOperation operation;
    VirtualTime gives_up_at;
    std::optional<VirtualTime> send_at;  // empty while an attempt waits for its reply
    std::optional<VirtualTime> first_sent_at = {};
    bool may_be_applied = false;  // by an earlier attempt
    std::string session = {};     // empty: the operation uses none
    uint64_t number = 0;          // its SEQ in this session
  };
  // A command that waits for its reply.
  struct Sent {
    std::string text;
    std::optional<uint64_t> lane;  // empty: the reply is not the result of an operation
    std::string expected;          // then: how the reply must begin, unless it is an error
    VirtualTime at = {};
  };

  bool has_key(const Open& open) const;
  void connect();
  void send_due();
  void send(uint64_t lane, Open& open);
  void choose_session(Open& open);
  std::vector<std::string> identity_words(const Open& open, bool is_increment) const;
  void send_other_command(const Open& open);
  void put(const std::vector<std::string>& words, std::optional<uint64_t> lane,
           std::string expected = {});
  void on_reply(const RespReply& reply);
  void judge_error(const Sent& sent, const std::string& error);
  bool on_result(uint64_t lane, const RespReply& reply);
  void on_error(uint64_t lane, const std::string& error);
  void on_value(uint64_t lane, int64_t value);
  void on_unknown(uint64_t lane);
  void on_not_applied(uint64_t lane, OperationResult::Denial denial);
  void disconnect(std::string_view why, bool has_server_ended_it);
  void end(uint64_t lane, OperationResult result);

  ClientMachine& machine_;
  SimClients& clients_;
  const RaftHosts& hosts_;
  const Duration backoff_;
  const bool wants_session_;
  std::string session_;  // the id; empty: there is none at the moment
  uint64_t numbered_count_ = 0;
  std::map<uint64_t, Open> open_;  // by lane
  std::optional<ByteConnection> connection_;
  VirtualTime connect_at_{};  // the next attempt to connect, or when the current one began
  uint32_t next_host_;
  bool wants_other_host_ = false;
  bool has_had_error_ = false;  // on this connection
  std::deque<Sent> sent_;
  // For each counter: the command on this connection that has last seen it, and the value.
  std::map<std::string, std::pair<std::string, int64_t>> last_seen_;
  std::string answered_;  // the command whose reply is being handled
};

}  // namespace tally::sim
