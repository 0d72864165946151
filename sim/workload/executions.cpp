#include "sim/workload/executions.h"

#include "core/check.h"

namespace tally::sim {

std::vector<Execution> executions_of(const Entry& entry, std::span<const Answer> answers) {
  std::vector<Execution> all;
  std::string_view data = entry.data.view();
  for (const Answer& answer : answers) {
    LogCommand request;
    do {
      request = {};
      CHECK(read_log_command(data, request));
    } while (request.kind == LogCommand::Kind::kTick ||
             request.kind == LogCommand::Kind::kSkipVersions);
    const bool is_accepted = answer.outcome == Outcome::kOk;
    if (request.command.empty() || answer.duplicate) continue;
    if (is_accepted || answer.reason == Reason::kRefused)
      all.push_back({request, is_accepted, answer.reply});
  }
  return all;
}

}  // namespace tally::sim
