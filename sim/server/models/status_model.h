// StatusModel is the specification of what a server says about its nodes in /metrics and INFO. It
// looks at the nodes when the question is sent and when the answer arrives. A figure that only
// grows must lie between its two values, and one that cannot have changed must be exact.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "sim/server/hosts/server_host.h"

namespace tally::sim {

class StatusModel {
 public:
  // Create it when the question is sent.
  StatusModel(const ServerHost& host, const Params& params);

  // Call these when the answer has arrived. The first also counts it.
  void judge_metrics(std::string_view text, RaftOracles& oracles) const;
  void judge_info(std::string_view text, RaftOracles& oracles) const;

 private:
  struct Facts {
    bool runs = false;
    uint64_t term = 0;
    uint64_t leader = 0;
    uint64_t commit_index = 0;
    uint64_t applied_index = 0;
    uint64_t last_index = 0;
    uint64_t counter_count = 0;
    uint64_t session_count = 0;
    uint64_t key_count = 0;
  };
  struct Figure {
    std::string_view metric;
    std::string_view label;  // may be empty
    std::string_view field;  // of INFO, or empty
    uint64_t low = 0;
    uint64_t high = 0;
  };

  Facts facts_of(size_t group) const;
  // Returns none if the node has not run all the time.
  std::vector<Figure> known_figures(size_t group) const;
  void check(std::string_view text, const std::string& prefix, const Figure& figure,
             RaftOracles& oracles) const;
  void violate(const std::string& what, RaftOracles& oracles) const;

  const ServerHost& host_;
  const uint64_t start_count_;
  std::vector<Facts> before_;  // by group
};

}  // namespace tally::sim
