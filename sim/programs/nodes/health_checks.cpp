#include "sim/programs/nodes/health_checks.h"

#include <fmt/format.h>

#include <utility>

#include "core/text.h"

namespace tally::sim {

bool HealthChecks::is_in_start_period(const Life& life) const {
  return life.status == Status::kStarting &&
         life.paused_at - life.started_at < rules_.health.start_period;
}

Time HealthChecks::step(Time now, bool is_awaited) {
  if (!life_) return kNever;
  Life& life = *life_;
  const HealthRules& rules = rules_.health;
  if (!life.running) {
    const Time due_at = life.paused_at + (is_in_start_period(life) ? rules.start_interval
                                          : is_awaited             ? rules.awaited_interval()
                                                                   : rules.interval);
    if (now < due_at) return due_at;
    life.paused_at = now;
    life.began_at = programs_.now();
    life.running = std::make_unique<Errand>(programs_, program_, *program_.launch().probe,
                                            Errand::Rules{.name = "the health check",
                                                          .attempt_max = rules.timeout,
                                                          .is_repeated = false,
                                                          .shows = Errand::Shows::kNothing});
  }
  const Time next = life.running->step(now);
  if (!life.running->is_over()) return next;
  judge(life);
  life.last = std::move(life.running);
  life.last_began_at = life.began_at;
  life.paused_at = now;
  return now;  // what it has left behind is gone
}

// The trace has only changes, because there are many checks.
void HealthChecks::judge(Life& life) {
  const Errand& check = *life.running;
  const bool is_like_last = life.last && life.last->has_succeeded() == check.has_succeeded() &&
                            life.last->symptom() == check.symptom();
  if (check.has_succeeded()) {
    if (!life.last || !life.last->has_succeeded())
      programs_.say(program_.number(), "the health check succeeds");
    has_ever_passed_ = true;
    life.status = Status::kHealthy;
    life.failure_count = 0;
    return;
  }
  if (!is_like_last) programs_.say(program_.number(), check.failure_text().text());
  if (is_in_start_period(life) || ++life.failure_count != rules_.health.retries) return;
  life.status = Status::kUnhealthy;
  const std::string text =
      "is unhealthy after " + counted(static_cast<uint64_t>(life.failure_count), "failed check");
  programs_.say(program_.number(), text);
  // Simulated disks may be slower than the user's, so this ends no boot.
  if (rules_.is_health_awaited && !has_ever_passed_) {
    programs_.findings.warn(
        fmt::format("{} {}, so compose would not start the services that wait for it",
                    printable(programs_.setup.host_name(program_.number())), text));
  }
}

const Errand* HealthChecks::newest() const {
  return !life_ ? nullptr : life_->last ? life_->last.get() : life_->running.get();
}

}  // namespace tally::sim
