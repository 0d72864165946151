// What a node has if it is a service of a compose project, and the test templates of all services.
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "sim/programs/process/machine.h"

namespace tally::sim {

enum class StartCondition : uint8_t { kStarted, kHealthy, kCompleted };

// The defaults are Docker's.
struct HealthRules {
  Duration interval = ms(30'000);
  Duration timeout = ms(30'000);
  Duration start_period{0};  // in which failures do not count, until the first success
  Duration start_interval = ms(5000);
  int64_t retries = 3;

  // While a run only waits for the result, a longer pause would be a waste.
  Duration awaited_interval() const { return std::min(interval, HealthRules().interval); }
};

// The services that share a network with one machine.
struct Neighbours {
  std::map<std::string, std::vector<uint32_t>> by_name;  // in small letters
  std::map<uint32_t, std::string> names;                 // for reverse lookups
};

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
  HealthRules health;
  bool is_health_awaited = false;  // by another service
  std::string host_line;           // its own names in its /etc/hosts
  Neighbours neighbours;
  bool has_fixed_address = false;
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
