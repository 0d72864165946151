// EarlyAnswers notices when a write is acknowledged before a majority has synced anything newer.
#pragma once

#include <cstdint>
#include <memory>
#include <vector>

#include "sim/programs/config/cluster_file.h"

namespace tally::sim {

class ProcessHost;

class EarlyAnswers {
 public:
  using Marks = std::vector<uint64_t>;  // the last change on the disk of each node

  EarlyAnswers(const ClusterSetup& setup, const std::vector<std::unique_ptr<ProcessHost>>& nodes)
      : setup_(setup), nodes_(nodes) {}

  Marks marks() const;
  // Lets a node take the steps of sim/plan/risks.h. `sent` is from when the write was sent.
  void on_acknowledged(const Marks& sent);

 private:
  const ClusterSetup& setup_;
  const std::vector<std::unique_ptr<ProcessHost>>& nodes_;
  int64_t safe_surplus_ = 0;  // how many more answers were safe than early
};

}  // namespace tally::sim
