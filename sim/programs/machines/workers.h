// Workers tells the servers and workers of one machine from the short commands of its scripts. An
// end belongs to whoever handles it: a script may let its short command fail, as in
// `until python -c "...connect..."; do sleep 1; done`. No supervisor can handle the crash of a
// server or a worker, because it only starts it again.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <vector>

#include "sim/programs/machines/endings.h"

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

  // A new life of the program begins, whose script gets its attempts anew.
  void on_start() {
    excused_.clear();
    last_excused_.reset();
  }
  // Returns true if a script handles this crash, as far as can be told now.
  bool excuse(const Death& death, const Ending& crash);
  void on_success(const Deeds& deeds) { excused_.erase(deeds.command); }
  // The last crash that was excused since the program has started.
  const std::optional<Ending>& last_excused() const { return last_excused_; }
  // Call this when the run is over. Returns an excused crash whose command has turned out to be a
  // worker, or still fails. `running` are the processes that are left.
  std::optional<Ending> reconsider(const std::vector<Deeds>& running);

 private:
  struct Excused {
    Ending first;
    uint64_t own_count = 0;  // of crashes for which no absent peer is to blame
  };

  std::map<uint64_t, Excused> excused_;  // by Deeds::command, until it succeeds
  std::optional<Ending> last_excused_;
  // A restarted server or worker may crash before it has shown what it is. So these stay through
  // restarts. Both have Deeds::command.
  std::set<uint64_t> servers_;
  std::set<uint64_t> workers_;
};

}  // namespace tally::sim
