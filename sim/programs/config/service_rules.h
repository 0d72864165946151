// What a node has if it is a service of a compose project, and the test templates of all services.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "sim/process/machine.h"

namespace tally::sim {

enum class StartCondition : uint8_t { kStarted, kHealthy, kCompleted };

struct ServiceRules {
  enum class Restart : uint8_t { kNo, kOnFailure, kAlways };

  Container container;
  std::map<uint32_t, StartCondition> needs;  // of other nodes, before its first start
  bool runs_once = false;                    // another service waits for its end
  bool must_get_healthy = false;             // its health check is meant for its command
  bool runs_commands = false;                // of a template
  Restart restart = Restart::kNo;
  bool has_input = false;
  std::vector<ProgramStart> post_start;
  // Many checks would pass on the temporary server of an entry script, if Docker did not wait.
  Duration first_probe_after = ms(5000);
  Duration probe_time = ms(10'000);  // leaves time for further attempts after healing
  Duration start_period{0};          // so much longer, it may take to become healthy
  int stop_signal = 0;
  Duration stop_time = ms(10'000);
  std::set<std::string> ports;
};

// A program in a test template for Antithesis.
struct TemplateCommand {
  enum class Kind : uint8_t {
    kFirst,
    kSingleton,
    kParallel,
    kSerial,
    kAnytime,
    kEventually,
    kFinally
  };

  bool is_driver() const { return kind > Kind::kFirst && kind < Kind::kAnytime; }

  Kind kind;
  uint32_t node;
  std::string name;     // such as "main/first_fill.sh"
  std::string request;  // its operation in a scenario: the name of its node, and then its own
  ProgramStart start;
};

using TestTemplate = std::vector<TemplateCommand>;

}  // namespace tally::sim
