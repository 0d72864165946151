// LocalReads simulates clients that read at one node, even if this node is not the leader. In the
// simulator, one such client runs on each host, in the same process as the node, so there is no
// network between the client and the node. Each client has at most one unfinished read. If a read
// gets no answer, the client forgets it when the next read begins.
//
// The clients choose at random how they read (see ReadKind). The workload judges the answers to all
// linearizable reads. In addition, this class checks the log index of every answer:
//
// - Answers are up to date: An answer includes everything that any node had committed when the read
//   began. If the client allows older answers, the answer may be older, but not older than it says.
// - Tokens are respected: A token names a log entry whose effects a client has already seen. The
//   answer to a read with this token includes this entry.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "core/wire/message.h"
#include "sim/plan/scenario.pb.h"
#include "sim/raft/raft_host.h"
#include "sim/world/event_queue.h"
#include "sim/world/workload.h"

namespace tally::sim {

class TallyHost;
class RaftOracles;

class LocalReads {
 public:
  LocalReads(const HostEnv& env, Workload& workload, RaftOracles& oracles);

  // Schedules the first read on each host. Does nothing if the parameter workload.local_read_ms is
  // 0.
  void start();
  // Prevents the clients from beginning new reads. Reads that have already begun are completed.
  void stop() { stopped_ = true; }
  // Each host has a simulated client that reads from time to time. This function creates that
  // client's read request, and sets a timer for the next read. Returns nullopt if stop() was
  // called.
  std::optional<Envelope> begin_read(uint32_t host);
  // If `envelope` is addressed to the local client on `host`, delivers it and returns true. Call
  // this for every outgoing message, and send the message only if it returns false.
  bool take_answer(uint32_t host, const Envelope& envelope);
  // Call this whenever the node on `host` has handled an event. If a read was waiting for the node
  // to catch up, it may now complete.
  void after_step(const TallyHost& host);

  // During the run, this class collects the answers to all linearizable reads. Call this function
  // at the end, to have those answers checked.
  void finish();

 private:
  // How a client reads.
  enum class ReadKind : uint8_t {
    // The client asks the node for a read index, waits until the node has applied that index, and
    // then reads the state machine directly. The Redis front end reads in this way.
    kReadIndex,
    // An ordinary linearizable read, which never returns stale data.
    kQuery,
    // The client sends a log position (the "token") with its query. The node answers only after
    // applying its log up to that position.
    kToken,
    // The client accepts an answer even if no leader has confirmed that it is up to date.
    kStale,
    kCount,
  };
  struct Reader {
    // Identifies the client's most recent read. Used to match an answer to its request.
    OperationId id;
    ClientOperation read;
    ReadKind read_kind = ReadKind::kQuery;
    int64_t invoke_ns = 0;
    // True until the read has ended.
    bool is_pending = false;
    // How many log entries were committed when the read began. An answer that claims to be up to
    // date must include all of them.
    LogIndex committed;
    // The term and index of a log entry that the node must have applied before it answers this
    // read. Empty if the client set no such condition.
    Token token;
    // The read index that the node has returned, if any. Once the node has applied the log up to
    // this index, the client can read up-to-date data.
    std::optional<LogIndex> index;
  };
  // Records that the log was committed up to `index` at the time `at`. Used to check that the
  // answer to a read is recent enough.
  struct CommittedAt {
    VirtualTime at;
    LogIndex index;
  };
  // A linearizable read that has got an answer.
  struct CompletedRead {
    OperationId id;
    ClientOperation read;
    OperationResult result;
  };

  uint64_t bits(const OperationId& id, uint64_t aspect) const;
  void schedule_next(uint32_t host);
  void check_answer(const Reader& reader, LogIndex index, Duration age);
  LogIndex committed_before(Duration age) const;
  void check_rejection(uint32_t host, const ClientResponse& answer);
  void record_answer(const Reader& reader, OperationResult result);
  std::string query_text(const Reader& reader) const;
  void tell_answer(const Reader& reader, const std::string& answer) const;
  static bool allows_old_data(const Reader& reader) {
    return reader.read_kind == ReadKind::kStale || reader.token.index != LogIndex(0);
  }

  const uint64_t seed_;
  const Params::Workload params_;
  const bool has_counters_;
  const int64_t clock_rate_ppm_max_;
  EventQueue& queue_;
  SimNetwork& network_;
  Workload& workload_;
  RaftOracles& oracles_;
  // One simulated client for each host, indexed by host number. Each client reads from the node on
  // its own host.
  std::vector<Reader> readers_;
  // The newest log position (term and index) that any local client has seen in an answer. Later
  // reads can send it to demand data at least that new.
  Token newest_token_;
  // The history of the commit index, oldest first, with one element for each time that it grew.
  std::vector<CommittedAt> commit_history_;
  bool stopped_ = false;
  // Collects the completed linearizable reads, so that their results can be checked when the run is
  // over.
  std::vector<CompletedRead> completed_reads_;
};

}  // namespace tally::sim
