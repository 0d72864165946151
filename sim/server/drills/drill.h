// A Drill is a branch of a run: a small world with its own time, network and computers, in which an
// operator follows the manual after a disaster. It begins with copies of the run's disks or with a
// backup, and changes nothing in the run. So the run's oracles need no exception for the entries
// that such a disaster loses.
//
// A drill takes place within one event of the run, so its steps are plain sequential code. Its
// network loses nothing, so each step must succeed.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "sim/server/connections/client_machine.h"
#include "sim/server/connections/tallyctl.h"
#include "sim/server/drills/drill_computer.h"
#include "sim/world/sim_network.h"

namespace tally::sim {

class Drill {
 public:
  // What tallyctl has done. `text` has both of its outputs.
  struct Said {
    int exit = 0;
    std::string text;
  };

  // The drill has a computer for each host of the run, and at least `computers_min`. It writes its
  // trace and its violations through `machine`. `number` tells the drills of a run apart.
  Drill(ClientMachine& machine, uint64_t number, int64_t computers_min = 3);
  // Adds what has happened to the digest of the run.
  ~Drill();

  const Params& params() const { return params_; }
  DrillComputer& computer(uint32_t number) { return *computers_[number]; }
  // Returns the next of the drill's random choices, which is below `count`.
  uint64_t pick(uint64_t count);
  void trace(std::string_view text) const;
  // Reports a violation. Returns false, so that a step can end with it.
  bool violate(Oracle oracle, std::string_view clause, std::string message) const;
  RaftOracles& oracles() const { return machine_.oracles(); }
  bool has_failed() const { return machine_.oracles().violation().has_value(); }

  void wait(Duration time) {
    advance(queue_.now() + time, [] { return false; });
  }
  // Lets time pass until `is_done` returns true. Returns false if that takes many elections.
  bool run_until(const std::function<bool()>& is_done);
  // Like run_until(), but a violation if it fails. `what` is a clause such as "n1 leads".
  bool expect(std::string_view what, const std::function<bool()>& is_done);
  // Waits until one of `computers` leads, and all have applied its whole log. Then they must have
  // the same state.
  bool expect_agreement(const std::vector<uint32_t>& computers);

  // Runs tallyctl to its end, with the nodes of the computers `peers` in --peers. It runs on the
  // computer `local`, where no server may run, or on a client's machine if that is null.
  Said tallyctl(std::string_view words, const std::vector<uint32_t>& peers,
                const Tallyctl::Command& command, DrillComputer* local = nullptr);
  // Like tallyctl(), but a violation unless it exits with 0, and has printed `part`.
  bool expect_tallyctl(std::string_view words, const std::vector<uint32_t>& peers,
                       const Tallyctl::Command& command, std::string_view part = {});
  // Increments a counter, and expects an acknowledgement.
  bool expect_increment(const std::vector<uint32_t>& peers);

  std::vector<PeerAddress> peers_on(const std::vector<uint32_t>& computers) const;

 private:
  // Handles the events until `until`, or until `is_done` returns true. Returns that result.
  bool advance(VirtualTime until, const std::function<bool()>& is_done);

  ClientMachine& machine_;
  const uint64_t seed_;
  const Params params_;
  EventQueue queue_;
  SimNetwork network_;
  SimTcp tcp_;
  std::vector<std::unique_ptr<DrillComputer>> computers_;
  uint64_t pick_count_ = 0;
  uint64_t hash_ = 0;  // of all events
};

}  // namespace tally::sim
