// AnswerOracle judges what the nodes of one group answer, to clients and to each other. An answer
// is wrong unless one of these rules allows it:
//
// - The log has decided it, as the model in session_oracle.h says. The workload judges the value.
// - The node passes on what its leader has just said.
// - It is a successful read, which read_oracle.h and the workload judge.
// - It is a failure whose reason is true (answer_causes.cpp). A timeout, or the lack of a leader,
//   also needs a disturbance (group_calm.h).
//
// And every request must be answered. The oracle keeps its own books on the open requests.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/node/node.h"
#include "sim/tally/group_calm.h"
#include "sim/tally/session_oracle.h"

namespace tally::sim {

class AnswerOracle {
 public:
  // `group` counts from 0. Violations are reported to `oracles`, which must outlive this object.
  AnswerOracle(const Params& params, size_t group, RaftOracles& oracles);

  void on_start(const RaftHost& host, const Node& node);
  void on_receive(const RaftHost& host, const Envelope& envelope);
  // `is_final` is false if a port of the server turns the answer into another.
  void on_send(const RaftHost& host, const Node& node, const Envelope& envelope,
               bool is_final = true);
  void after_step(const RaftHost& host, const Node& node);

  const GroupCalm& calm() const { return calm_; }
  SessionOracle& sessions() { return sessions_; }
  // When the node on `host` last failed a request of a port: at all, and for a limit or a feature
  // level that no retry overcomes.
  VirtualTime failed_port_at(const RaftHost& host) const { return nodes_[host.number()].failed_at; }
  VirtualTime rejected_port_at(const RaftHost& host) const {
    return nodes_[host.number()].rejected_at;
  }
  // When the node on `host` last had a write without an answer.
  VirtualTime had_write_at(const RaftHost& host) const;

 private:
  // All times of the type Time are those of the node's clock.
  struct Request {
    Endpoint from;
    uint64_t id = 0;
    int copy_count = 1;  // the network may bring it again
    bool is_read = false;
    bool wants_index = false;
    bool is_empty_query = false;  // as that of `tallyctl backup`
    bool may_be_forwarded = false;
    bool follows_previous = false;
    Origin origin = {};
    Bytes command = {};
    uint64_t print = 0;  // see SessionOracle::print_of()
    Time arrived_at;
    VirtualTime arrived_virtually;
    // The end of the step in which the node has seen the last copy, or had it for one timeout.
    Time waits_since = kNever;
    bool is_late = false;
  };
  // An answer to a write that must have come from the log.
  struct Claim {
    uint64_t print;
    Reason reason;
    Endpoint to;
  };
  struct Books {
    std::vector<Request> open = {};  // oldest first
    size_t copy_count = 0;
    // What has happened in the running step.
    bool has_arrivals = false;
    uint32_t relayable_reasons = 0;  // a bit for each Reason
    std::vector<Claim> claims = {};
    bool has_shed = false;  // a write that had waited long enough
    // The node after its last step.
    LogIndex applied = {};
    bool has_uncommitted = false;
    bool is_handing_over = false;
    // Reads that have got their index keep their place until the node has applied it.
    size_t given_index_count = 0;
    LogIndex index_given_max = {};
    VirtualTime answered_write_at = VirtualTime::min();
    VirtualTime failed_write_at = VirtualTime::min();
    VirtualTime failed_at = VirtualTime::min();
    VirtualTime rejected_at = VirtualTime::min();
  };
  // A failure that a node has decided by itself.
  struct Failure {
    const RaftHost& host;
    const Node& node;
    Books& books;
    const Request& request;
    const ClientResponse& response;
  };

  void judge(const Failure& answer, bool is_final);
  void check_waiting(const RaftHost& host, Books& books);
  void violate(std::string_view clause, const std::string& message);

  // ---- answer_causes.cpp
  // Returns an empty text if the failure has a true cause, and otherwise why it has none.
  std::string_view objection_to(const Failure& failure) const;
  bool is_busy(const Failure& failure) const;
  static bool has_waiting_repetition(const Books& books);
  bool may_fill_table(const Failure& failure) const;
  bool has_no_leader(const Failure& failure) const;
  bool has_new_leader(const Failure& failure) const;

  const Params params_;
  const size_t group_;
  RaftOracles& oracles_;
  const Duration timeout_;
  const bool judges_timeouts_;
  GroupCalm calm_;
  SessionOracle sessions_;
  std::vector<Books> nodes_;  // by host
};

}  // namespace tally::sim
