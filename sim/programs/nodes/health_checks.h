// HealthChecks runs the health check of a service as Docker does: for as long as the service runs,
// each time after a pause that begins when the last check has ended.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>

#include "sim/programs/machines/errand.h"

namespace tally::sim {

class HealthChecks {
 public:
  // REQUIRES: the program is that of a service with a health check.
  HealthChecks(Programs& programs, Program& program) : programs_(programs), program_(program) {}

  void on_start(Time now) { life_.emplace(Life{.started_at = now, .paused_at = now}); }
  void on_end() { life_.reset(); }
  // Call this after the machine has run. Returns when both must run again. With `is_awaited`, the
  // run does not go on without a result.
  Time step(Time now, bool is_awaited);

  bool has_ever_passed() const { return has_ever_passed_; }
  // These two are about the last check that has ended since the start of the service.
  bool has_checked_since(VirtualTime at) const { return life_ && life_->last_began_at >= at; }
  bool has_passed_since(VirtualTime at) const {
    return has_checked_since(at) && life_->last->has_succeeded();
  }
  // That check, or else the running one, or null.
  const Errand* newest() const;

 private:
  enum class Status : uint8_t { kStarting, kHealthy, kUnhealthy };
  struct Life {
    Time started_at;
    Time paused_at;
    Status status = Status::kStarting;
    int64_t failure_count = 0;  // in a row
    std::unique_ptr<Errand> running = {};
    VirtualTime began_at = {};
    std::unique_ptr<Errand> last = {};
    std::optional<VirtualTime> last_began_at = {};
  };

  bool is_in_start_period(const Life& life) const;
  void judge(Life& life);

  Programs& programs_;
  Program& program_;
  const ServiceRules& rules_ = *program_.launch().service;
  std::optional<Life> life_;
  bool has_ever_passed_ = false;
};

}  // namespace tally::sim
