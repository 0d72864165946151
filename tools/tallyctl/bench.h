// `tallyctl bench`: sends many operations to a cluster, and prints the throughput and the
// latencies. It can also write a history of all operations to a file. `tallysim check` can then
// check whether all answers were correct.
#pragma once

#include <cstdint>
#include <string>

#include "net/admin/cluster.h"

namespace tally::tools {

struct BenchOptions {
  uint64_t clients = 16;  // each client has its own session and its own connections
  uint64_t pipeline = 1;  // the number of operations that each client has in flight
  // How many operations all clients together should start per second. If this is 0, each client
  // starts its next operation when an earlier one has ended.
  uint64_t rate = 0;
  uint64_t seconds = 10;     // the duration of the benchmark
  uint64_t operations = 0;   // end after this many operations; 0: no limit
  uint64_t get_percent = 0;  // the percentage of operations that are reads
  uint64_t names = 1;        // number of counters
  int64_t delta = 1;         // the number that each increment adds
  bool mixed_signs = false;  // half of the increments subtract `delta`
  // The names of the counters begin with this text. If it is empty, tallyctl chooses a random one.
  std::string prefix;
  std::string history;  // if not empty, write the history of all operations to this file
  // If true, an operation that a node has refused is sent again until it reaches its timeout. If
  // false, such an operation ends immediately with the outcome "not applied".
  bool retry = true;
  bool spread = false;  // each client starts with a random node, not with the leader
};

// Runs the benchmark, prints its results, and returns the exit code. If options.rate is set,
// requests are sent on a fixed schedule. When a request is sent late, the delay is added to its
// latency.
int bench(const ClusterFlags& flags, const Cluster& cluster, const BenchOptions& options);

}  // namespace tally::tools
