// Workers tells the servers and workers of one machine from the short commands of its scripts. An
// end belongs to whoever handles it: a script may let its short command fail, as in
// `until python -c "...connect..."; do sleep 1; done`. No supervisor can handle the crash of a
// server or a worker, because it only starts it again.
#pragma once

#include <cstdint>
#include <set>

#include "sim/process/base/deeds.h"

namespace tally::sim {

class Workers {
 public:
  // Call this for each process that is killed, or has failed.
  void remember(const Deeds& deeds);
  bool is_short_command(const Deeds& deeds) const;
  // Returns true if it has served, now or in an earlier life.
  bool is_server(const Deeds& deeds) const {
    return deeds.has_served || servers_.contains(deeds.command);
  }

 private:
  // A restarted server or worker may crash before it has shown what it is. So these stay through
  // restarts. Both have Deeds::command.
  std::set<uint64_t> servers_;
  std::set<uint64_t> workers_;
};

}  // namespace tally::sim
