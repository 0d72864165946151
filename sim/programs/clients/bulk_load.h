// BulkLoad chooses the writes of Params.workload.bulk_writes, which all clients send before the
// test as fast as they can. They depend on no seed.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

#include "sim/programs/machines/programs.h"

namespace tally::sim {

class BulkLoad {
 public:
  struct Write {
    ClientOperation operation;
    Duration pause{0};  // before it
    // Only some writes enter the history at once. See share_of() for the others.
    bool is_recorded = true;
    size_t value_bytes_max = 0;
  };

  struct Acknowledged {
    ClientCall call;
    size_t value_bytes_max;
  };

  explicit BulkLoad(const Programs& programs);

  // `has_failed` is about the client's last write. Returns nullopt when the client is done.
  std::optional<Write> next(uint32_t client, bool has_failed);
  bool is_done() const { return active_count_ == 0; }
  // Returns true if all clients have failed for longer than an election takes.
  bool is_stuck() const;

  // Keeps a write that is not recorded.
  void keep(Acknowledged write) { kept_.push_back(std::move(write)); }
  // Those that this seed must read back. The seeds of a boot divide them among each other.
  std::vector<Acknowledged> share_of(uint64_t seed) const;
  // Returns true if the request ends with a key of a load.
  static bool has_its_key(const std::string& request);

 private:
  struct Writer {
    bool has_begun = false;
    bool is_writing = false;
    int failure_count = 0;  // in a row
  };

  uint64_t call_count() const;
  void end_writer(const char* reason);

  const Programs& programs_;
  const int64_t goal_ = programs_.env.params.workload().bulk_writes();
  const BulkRequests requests_ = programs_.setup.model->bulk_requests();
  const uint64_t first_call_count_ = call_count();
  std::vector<Writer> writers_;
  std::vector<Acknowledged> kept_;
  size_t active_count_;
  int64_t sent_count_ = 0;
  int64_t good_count_ = 0;  // that have not failed so far
};

}  // namespace tally::sim
