// AnswerOracle judges what the nodes of one group answer, to clients and to each other. An answer
// is wrong unless one of these rules allows it:
//
// - The log has decided it, as the model in session_oracle.h says. The workload judges the value.
// - The node passes on what its leader has just said.
// - It is a successful read, which read_oracle.h and the workload judge.
// - It is a refusal for a limit that was reached (answer_causes.cpp).
// - It is another failure, such as a timeout, and the last phase of the run has not begun.
//
// And every request must be answered. The oracle keeps its own books on the open requests.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/node/node.h"
#include "sim/raft/raft_host.h"
#include "sim/raft/raft_oracles.h"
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

  // From now on, the nodes on these hosts must serve their clients. `are_all_updated` is true if
  // they are all members of the group, and know the newest feature level.
  void begin_service(const std::vector<uint32_t>& hosts, bool are_all_updated);
  // Returns true if only a stated limit may fail a request that has reached `host` at `since`.
  // It may also fail if load has put a follower behind, or keeps the disks busy for too long. Both
  // count as excuses, so ask this only about a failure without another cause.
  bool must_serve(const RaftHost& host, VirtualTime since) const;
  // The same for /readyz, which says no only at about a second behind.
  bool must_be_ready(const RaftHost& host, VirtualTime since) const;

  SessionOracle& sessions() { return sessions_; }
  // When the node on `host` last failed a request of a port: at all, and for a limit or a feature
  // level that no retry overcomes.
  VirtualTime failed_port_at(const RaftHost& host) const { return nodes_[host.number()].failed_at; }
  VirtualTime rejected_port_at(const RaftHost& host) const {
    return nodes_[host.number()].rejected_at;
  }
  // When the node on `host` last told a client what the log has decided about its write, and when
  // it last failed a write that might succeed if it is sent again.
  VirtualTime served_at(const RaftHost& host) const { return nodes_[host.number()].served_at; }
  VirtualTime unserved_at(const RaftHost& host) const { return nodes_[host.number()].unserved_at; }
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
  // The newest write that has taken a third of the request timeout, as far as it has come.
  struct LongWrite {
    VirtualTime at = VirtualTime::min();
    Duration length{0};
    uint64_t sync_count = 0;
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
    // Reads that have got their index keep their place until the node has applied it.
    size_t given_index_count = 0;
    LogIndex index_given_max = {};
    VirtualTime answered_write_at = VirtualTime::min();
    VirtualTime failed_write_at = VirtualTime::min();
    VirtualTime served_at = VirtualTime::min();
    VirtualTime unserved_at = VirtualTime::min();
    VirtualTime failed_at = VirtualTime::min();
    VirtualTime rejected_at = VirtualTime::min();
    VirtualTime serves_since = VirtualTime::max();
    LogIndex last_index = {};
    // When it was last too far behind to serve, and to be ready.
    VirtualTime behind_at = VirtualTime::min();
    VirtualTime unready_at = VirtualTime::min();
    // The write to its log that is under way.
    VirtualTime writing_since = VirtualTime::max();
    uint64_t durable_persist_number = 0;
    uint64_t synced_part_count = 0;
    uint64_t part_count_before_write = 0;
    LongWrite long_write = {};
  };
  // A failure that a node has decided by itself.
  struct Failure {
    const RaftHost& host;
    const Node& node;
    Books& books;
    const Request& request;
    const ClientResponse& response;
  };

  bool is_due(const RaftHost& host, VirtualTime since) const;
  Duration lag_after(LogIndex index) const;
  bool is_behind(const Books& books) const;
  void time_write(const Node& node, Books& books);
  bool excuse_long_writes(const RaftHost& host, VirtualTime since) const;
  bool is_unready(const Books& books) const;
  void judge(const Failure& answer, bool is_final);
  void check_waiting(const RaftHost& host, Books& books);
  void violate(std::string_view clause, const std::string& message);

  // ---- answer_causes.cpp
  // Returns an empty text if the failure has a true cause, and otherwise why it has none.
  std::string_view objection_to(const Failure& failure) const;
  bool is_busy(const Failure& failure) const;
  static bool has_waiting_repetition(const Books& books);
  bool may_fill_table(const Failure& failure) const;

  const Params params_;
  const size_t group_;
  RaftOracles& oracles_;
  const Duration timeout_;
  // Priorities can move the leader of a further group at any time.
  VirtualTime handed_over_at_{};
  Members members_at_long_write_;
  bool are_all_updated_ = false;
  std::map<LogIndex, VirtualTime> commit_times_;  // by the last entry of each commit in service
  SessionOracle sessions_;
  std::vector<Books> nodes_;  // by host
};

}  // namespace tally::sim
