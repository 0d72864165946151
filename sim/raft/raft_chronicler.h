// Fills a Chronicle for nodes with leaders and logs. It follows each leadership, to find the
// entries that a leader leaves uncommitted, and those of earlier terms that it commits.
#pragma once

#include <deque>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "sim/raft/raft_host.h"
#include "sim/world/chronicle.h"

namespace tally::sim {

class RaftChronicler {
 public:
  // The arguments must outlive this object.
  RaftChronicler(Chronicle& chronicle, const RaftHosts& hosts, const SimNetwork& network)
      : chronicle_(chronicle), hosts_(hosts), network_(network), leaderships_(hosts.size()) {}

  // Call this each time that the host's node has run.
  void after_step(VirtualTime at, const RaftHost& host);
  // Call this after each event. Without `knows_commits`, the nodes do not show their commit index.
  void after_event(VirtualTime at, bool knows_commits);

 private:
  struct OpenEntry {
    Chronicle::Moment moment;
    LogIndex index;
    std::string text;
  };
  struct Leadership {
    Term term;
    LogIndex seen_index;         // the entries up to here are committed, or in `open`, or older
    std::deque<OpenEntry> open;  // its own entries that it has not committed
  };

  void follow(VirtualTime at, const RaftHost& leader, Leadership& leadership);
  void end_leadership(const RaftHost& host, const NodeStatus& status, Leadership& leadership);
  void note_entries_of_others(const RaftHost& host, const NodeStatus& status);
  void record_late_commit(VirtualTime at, const RaftHost& leader);

  Chronicle& chronicle_;
  const RaftHosts& hosts_;
  const SimNetwork& network_;
  // By term: the newest entry of that term that any follower has got during that term.
  std::map<Term, LogIndex> shared_indexes_;
  std::map<Term, size_t> tails_;                        // by term: the position in Chronicle::tails
  std::vector<std::optional<Leadership>> leaderships_;  // by host
  LogIndex commit_index_;                               // the highest that any node has had
};

}  // namespace tally::sim
