#include "sim/explain/marks.h"

#include <algorithm>

#include "sim/explain/explain.h"

namespace tally::sim {
namespace {

using Mark = TraceLine::Mark;

TraceLine* answer_to(const InvolvedRequest& request, const RunResult& result,
                     std::vector<TraceLine>& lines) {
  const auto lacks_answer = [&](const RequestRecord& one) {
    return one.is_unanswered_write && one.client == request.client &&
           one.invoke_ns == request.invoke_ns;
  };
  if (std::ranges::any_of(result.requests, lacks_answer)) return nullptr;
  TraceLine* answer = nullptr;
  for (TraceLine& line : lines) {
    if (line.who != Who::client(request.client) || line.kind != TraceLine::kPlain ||
        line.at.time_since_epoch().count() != request.return_ns) {
      continue;
    }
    // In the same instant, the request itself may come before, or the next request after.
    if (answer == nullptr || request.invoke_ns == request.return_ns) answer = &line;
  }
  return answer;
}

}  // namespace

std::set<LogIndex> entries_named_by(const Violation& violation) {
  std::set<LogIndex> entries = violation.message.topics.entries;
  entries.insert(violation.entry);
  entries.erase(LogIndex(0));
  return entries;
}

bool mark_answers(const RunResult& result, std::vector<TraceLine>& lines) {
  constexpr Oracle kOfAnswers[] = {Oracle::kLinearizability,
                                   Oracle::kReads,
                                   Oracle::kWitness,
                                   Oracle::kLog,
                                   Oracle::kIsolation,
                                   Oracle::kEventualConsistency,
                                   Oracle::kWatch};
  const std::vector<InvolvedRequest> involved = involved_requests(result);
  if (involved.empty() || std::ranges::count(kOfAnswers, result.violation->oracle) == 0)
    return false;
  const InvolvedRequest& last = *std::ranges::max_element(
      involved, {}, [](const InvolvedRequest& one) { return one.return_ns.value_or(-1); });
  TraceLine* wrong = answer_to(last, result, lines);
  if (wrong == nullptr) return false;
  if (involved.size() == 2 && result.programs.empty()) {
    TraceLine* other = answer_to(involved[&last == involved.data() ? 1 : 0], result, lines);
    if (other != nullptr) other->mark = Mark::kContradicted;
  }
  wrong->mark = Mark::kWrongAnswer;
  return true;
}

void mark_failed_step(const RunResult& result, std::vector<TraceLine>& lines) {
  const Violation& violation = *result.violation;
  if (checks_final_state(violation.oracle) || violation.oracle == Oracle::kWitness ||
      !involved_requests(result).empty())
    return;
  const bool is_of_read = violation.oracle == Oracle::kReads;
  for (auto line = lines.rbegin(); line != lines.rend(); ++line) {
    const bool is_answer = is_of_read && line->who.kind == Who::kClient;
    if (line->event != violation.event || (!is_answer && line->kind != TraceLine::kStep)) continue;
    line->mark = is_answer ? Mark::kWrongAnswer : Mark::kViolation;
    return;
  }
}

}  // namespace tally::sim
