// FinalRequests chooses what is asked after the nodes are healed, one request at a time.
#pragma once

#include <memory>
#include <optional>

#include "sim/programs/programs.h"
#include "sim/programs/watches.h"
#include "sim/world/workload.h"

namespace tally::sim {

class FinalRequests {
 public:
  struct Next {
    ClientOperation operation;
    Duration pause;  // before it
    std::optional<size_t> reader =
        {};                      // the node to ask, as a position in ClusterSetup::data_nodes
    bool restarts_time = false;  // of recovers_within_ms
    std::optional<uint32_t> client = {};  // in place of the last one
  };

  virtual ~FinalRequests() = default;

  // `last` is the position in Programs::history of the previous final request, which has ended.
  // Returns nullopt if nothing more is needed.
  virtual std::optional<Next> next(std::optional<size_t> last) = 0;
  // What is wrong if the time is over now. Nullopt if it is only that a request gets no answer.
  virtual std::optional<Finding> complaint() const { return std::nullopt; }
};

// Usually, these read every key and send a command, until each has an answer. Then every kind of
// request and every node that has worked must do so again. For eventual consistency, they read each
// key at all nodes until these agree, send a command, and do so again.
std::unique_ptr<FinalRequests> make_final_requests(Programs& programs, const Workload& workload,
                                                   const Watches* watches);

// Polls each open watch until it has the newest change. With `resumes`, also those that have ended,
// and then the last client watches all that is left of each stream.
std::unique_ptr<FinalRequests> make_catching_up(Programs& programs, const Watches& watches,
                                                bool resumes);

}  // namespace tally::sim
