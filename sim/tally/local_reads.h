// LocalReads simulates clients that read at one node, even if this node is not the leader. In the
// simulator, one such client runs on each host, in the same process as the node, so there is no
// network between the client and the node. Each client has at most one unfinished read. If a read
// gets no answer, the client forgets it when the next read begins.
//
// The clients choose at random how they read (see Manner). The workload judges the answers to all
// linearizable reads. In addition, this class checks the log index of every answer:
//
// - Answers are up to date: An answer includes everything that any node had committed when the read
//   began. If the client allows older answers, the answer may be older, but not older than it says.
// - Tokens are respected: A token names a log entry whose effects a client has already seen. The
//   answer to a read with this token includes this entry.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "core/wire/message.h"
#include "sim/plan/scenario.pb.h"
#include "sim/workload/workload.h"
#include "sim/world/event_queue.h"

namespace tally::sim {

class TallyHost;
class Oracles;

// Looks up a client number (`lane`) from the recorded history. If this client runs in the same
// process as a node, returns the id of that node. Returns nullopt for a client that uses the
// network.
std::optional<NodeId> node_of_local_lane(uint64_t lane, const Params& params);

class LocalReads {
 public:
  LocalReads(uint64_t seed, const Params& params, EventQueue& queue, Workload& workload,
             Oracles& oracles);

  // Schedules the first read on each host. Does nothing if the parameter workload.local_read_ms is
  // 0.
  void start();
  // Prevents the clients from beginning new reads. Reads that have already begun are completed.
  void stop() { stopped_ = true; }
  // Begins the next read on this host, and schedules the one after it. Returns the request that the
  // host's node has to answer, or nullopt after stop().
  std::optional<Envelope> begin(uint32_t host);
  // Call this for each message that the node on this host sends. Returns true if the message is an
  // answer to the host's local client. The function has then handled the message, and the caller
  // must not pass it to the network.
  bool take_answer(uint32_t host, const Envelope& envelope);
  // Completes the read of the host's local client, if the node has now applied the log entry for
  // which the client was waiting. Call this each time that the node has run.
  void after_step(const TallyHost& host);

  // Call this after the run. Passes all answered linearizable reads to the workload, which checks
  // the answers.
  void finish();

 private:
  // How a client reads.
  enum class Manner : uint8_t {
    // The client asks the node for a read index. It then waits until the node has applied its log
    // up to this index, and reads the state machine directly. The Redis front end reads in this
    // way.
    kReadIndex,
    // The client sends a query, and accepts only an answer that is up to date.
    kQuery,
    // The client sends a token, which names a log entry that the answer must include (see Token in
    // core/wire/message.h). It uses the newest token that any local client has received.
    kToken,
    // The client accepts an answer even if no leader has confirmed that it is up to date.
    kStale,
    kCount,
  };
  struct Reader {
    // The id of this client's newest read. The request for this read uses `id.sequence` as its
    // request id.
    OperationId id;
    ClientOperation read;
    Manner manner = Manner::kQuery;
    int64_t invoke_ns = 0;
    // True until the read has ended.
    bool open = false;
    // How many log entries were committed when the read began. An answer that claims to be up to
    // date must include all of them.
    LogIndex committed;
    // For a read of the kind kToken: the log entry that the answer must include.
    Token token;
    // For a read of the kind kReadIndex: the read index that the node has returned, or nullopt if
    // it has not answered yet. The client reads as soon as the node has applied this entry.
    std::optional<LogIndex> index;
  };
  // Records that the log was committed up to `index` at the time `at`. These records are used to
  // check the age of answers. For example, an answer that claims to be at most 50 ms old must
  // include everything that was committed 50 ms ago.
  struct CommittedAt {
    VirtualTime at;
    LogIndex index;
  };
  // A linearizable read that has got an answer.
  struct Ended {
    OperationId id;
    ClientOperation read;
    Ending ending;
  };

  uint64_t bits(const OperationId& id, uint64_t aspect) const;
  void schedule_next(uint32_t host);
  void check(const Reader& reader, LogIndex index, Duration age);
  LogIndex committed_before(Duration age) const;
  void end(Reader& reader, LogIndex index, std::string reply);

  const uint64_t seed_;
  const Params::Workload params_;
  const int64_t clock_rate_ppm_max_;
  EventQueue& queue_;
  Workload& workload_;
  Oracles& oracles_;
  // The local client of each host. The index is the number of the host.
  std::vector<Reader> readers_;
  // Identifies the newest log entry that an answer to any local client has included. A client can
  // send this token with a read (kToken), to demand an answer that is at least as new.
  Token newest_token_;
  // The history of the commit index, oldest first, with one element for each time that it grew.
  std::vector<CommittedAt> committed_;
  bool stopped_ = false;
  // All linearizable reads that have got an answer. finish() passes them to the workload.
  std::vector<Ended> ended_;
};

}  // namespace tally::sim
