// Which transactions must come before which. This header is internal to sim/checker.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "sim/checker/transactions.h"
#include "sim/checker/transactions/digraph.h"

namespace tally::sim::checker {

// A step of a transaction.
struct Access {
  uint32_t node = 0;
  uint32_t step = 0;
};

struct Dependency {
  // Searches take all kinds up to one.
  enum Kind : uint8_t {
    kSession,  // the order within a client, only at the strong-session levels
    kWriteWrite,
    kUnseenWrite,   // the same, if no read shows the second append
    kAssumedWrite,  // if none shows either
    kWriteRead,
    kReadWrite,
    kFromHub,  // continues the kReadWrite that leads to the hub
    kRealTime,
  };

  Kind kind;
  Access from;
  Access to;

  bool is_session() const { return kind == kSession; }
};
using Dependencies = std::vector<Dependency>;

// Its nodes are the transactions, and then hubs. Many readers may miss many appends, and a hub
// between them saves an edge for each pair.
struct TransactionGraph {
  struct Span {
    int64_t begin = INT64_MIN;
    int64_t end = INT64_MAX;
  };

  std::vector<Span> spans;  // of each node: when it can have taken effect
  // Of real time, these have only the order within each client.
  Dependencies dependencies;
  std::vector<std::vector<Access>> unseen_appends;  // by list; one for each transaction
};

// Adds the anomalies that need no cycle to `result`. A list whose reads have no common order gives
// no dependencies.
TransactionGraph infer_dependencies(const TransactionHistory& history, const CheckOptions& options,
                                    IsolationResult& result);

// Returns a short cycle for each name, without hubs. There is one if the level forbids any, but
// the search for shorter ones and for further names is limited to linear time.
std::vector<Dependencies> forbidden_cycles(const TransactionGraph& graph, Isolation isolation);
std::string name_of_cycle(const Dependencies& cycle);
inline constexpr std::string_view kSessionSuffix = "-process";  // of such a name

// Under snapshot isolation, two writers of one list must not overlap. Returns nothing if the
// unseen appends have such an order, or else assumptions that close a cycle. Nullopt if that takes
// more than `budget` steps.
// REQUIRES: snapshot isolation forbids no cycle of the graph.
std::optional<Dependencies> order_unseen_appends(const TransactionGraph& graph, uint64_t budget);

// The labels of these arcs are positions in `all`.
Arcs arcs_up_to(Dependency::Kind last, const Dependencies& all);
// The node 2n is the snapshot of n, and 2n + 1 its commit. A cycle of these has no two kReadWrite
// in a row, which is what snapshot isolation forbids (Cerone and Gotsman).
Arcs snapshot_arcs(size_t node_count, const Dependencies& all);

}  // namespace tally::sim::checker
