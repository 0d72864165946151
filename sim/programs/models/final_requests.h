// FinalRequests chooses what is asked after the nodes are healed, one request at a time.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "sim/programs/findings/findings.h"
#include "sim/world/workload.h"

namespace tally::sim {

class ClusterModel;

// To the judges, requests that touch in time are concurrent.
inline constexpr Duration kLeastPause = us(1);

// What final requests know of their run. It must outlive them.
struct Healed {
  const CallHistory& history;
  const Workload& workload;
  Findings& findings;
  Duration election_timeout;
  Duration recovers_within;
  size_t reader_count;  // of the nodes with data
  uint32_t last_client;
  int64_t key_count;
  std::function<bool(uint32_t node)> must_serve;  // and not turn requests away
};

class FinalRequests {
 public:
  struct Next {
    ClientOperation operation;
    Duration pause;                       // before it
    std::optional<size_t> reader = {};    // which of the nodes with data to ask
    bool restarts_time = false;           // of recovers_within_ms
    std::optional<uint32_t> client = {};  // in place of the last one
  };

  virtual ~FinalRequests() = default;
  // `last` is the position in the history of the previous final request, which has ended.
  // Returns nullopt if nothing more is needed.
  virtual std::optional<Next> next(std::optional<size_t> last) = 0;
  // What is wrong if the time is over now. Nullopt if it is only that a request gets no answer.
  virtual std::optional<Finding> complaint() const { return std::nullopt; }
};

// Each part is made when the one before has ended, and may be null.
using FinalParts = std::deque<std::function<std::unique_ptr<FinalRequests>()>>;

std::unique_ptr<FinalRequests> in_turn(FinalParts parts, Duration first_pause);
// Sends the model's final reads, and the file's requests with `at_end`, until each has an answer.
std::unique_ptr<FinalRequests> make_final_reads(const ClusterModel& model, const Healed& healed);
// Sends only those reads, and gives them recovers_within_ms anew.
std::unique_ptr<FinalRequests> make_read_back(const ClusterModel& model, const Healed& healed);
// Sends commands until one has an answer. Those of a given `function` get recovers_within_ms anew.
std::unique_ptr<FinalRequests> make_final_command(const Healed& healed, std::string function = {});

}  // namespace tally::sim
