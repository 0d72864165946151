// The three ways in which clients use real servers.
#pragma once

#include <cstdint>
#include <memory>

#include "sim/programs/machines/program.h"
#include "sim/programs/models/final_requests.h"
#include "sim/programs/nodes/early_answers.h"
#include "sim/world/client_schedule.h"
#include "sim/world/run.h"

namespace tally::sim {

struct Nodes;

class ProgramClients {
 public:
  virtual ~ProgramClients() = default;

  // The boot is nearly over. Programs that only wait for requests can start.
  virtual void boot() {}
  virtual bool has_booted() const { return true; }
  virtual bool is_load_stuck() const { return false; }  // see BulkLoad
  // The run has its own seed. The test waits until is_prepared().
  virtual void prepare() {}
  virtual bool is_prepared() const { return true; }
  // The test begins.
  virtual void start() = 0;
  // Returns true while faults should wait, because no client has begun its work.
  virtual bool is_warming_up() const { return false; }
  // These handle the events kClientOperation and kClientWake.
  virtual void on_operation(uint32_t /*client*/, uint64_t /*lane*/) {}
  virtual void wake(uint32_t client) = 0;
  // The faults are over.
  virtual void on_healed() {}
  // Sends these requests like the final ones, but they may fail. Only driven clients can.
  virtual void send_extra(std::unique_ptr<FinalRequests> /*requests*/) {}
  virtual bool is_sending_extra() const { return false; }
  // The nodes are healed. The clients do their last work, and report it if that takes too long.
  virtual void probe() = 0;
  virtual bool is_done() const = 0;
  // Call this once, when the run has ended. `story` may be null.
  virtual void judge(RunResult& result, Story* story) = 0;
};

// The simulator chooses and times the operations, and a Driver executes them. After the faults, one
// more client makes the FinalRequests.
std::unique_ptr<ProgramClients> make_driven_clients(Programs& programs, ClientSchedule& clients,
                                                    const Workload& workload, CallHistory& history,
                                                    const Nodes& nodes,
                                                    EarlyAnswers& early_answers);
// Each client runs once, and does what it likes. Its input ends with the faults, and it must then
// exit with 0. If there is a model, the output of all clients together is a history.
std::unique_ptr<ProgramClients> make_free_clients(Programs& programs, ClientSchedule& clients,
                                                  CallHistory& history);

// The clients have no machines. They start the commands of a test template on the nodes.
std::unique_ptr<ProgramClients> make_template_clients(Programs& programs, ClientSchedule& clients,
                                                      const Nodes& nodes);

}  // namespace tally::sim
