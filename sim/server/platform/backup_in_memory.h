// The file into which a simulated `tallyctl backup` writes.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "net/admin/backup.h"

namespace tally::sim {

class BackupInMemory final : public tools::BackupOutput {
 public:
  void append(std::string_view more) override { bytes += more; }
  void cut_at(uint64_t size) override { bytes.resize(size); }
  void commit() override { is_committed = true; }
  std::string name() const override { return "tally.backup"; }
  uint64_t size() const override { return bytes.size(); }
  std::string error() const override { return {}; }

  std::string bytes;
  bool is_committed = false;
};

}  // namespace tally::sim
