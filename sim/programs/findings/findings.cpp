#include "sim/programs/findings/findings.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "core/text.h"
#include "core/user_text.h"
#include "sim/programs/findings/instances.h"
#include "sim/programs/findings/names.h"

namespace tally::sim {

std::string fit_for_verdict(std::string_view text) {
  return printable(text.substr(0, kVerdictBytesMax)) +
         (text.size() > kVerdictBytesMax ? "..." : "");
}

std::string clause_from(std::string_view text) {
  constexpr size_t kBytesMax = 300;
  return printable(trimmed(text).substr(0, kBytesMax));
}

bool Findings::follows_fault(VirtualTime at, const std::set<FaultKind>& kinds) const {
  return std::ranges::any_of(fault_times_(), [&](const auto& first) {
    return first.second <= at && (kinds.empty() || kinds.contains(first.first));
  });
}

VirtualTime Findings::end_of(const Call& call) const {
  return call.return_time ? VirtualTime(Duration(*call.return_time)) : now();
}

std::string Findings::admitted_as(const Finding& finding) const {
  if (harms_late_write(finding, history_)) return {};
  const VirtualTime broken_at{Duration(broken_at_ns(finding, history_))};
  for (const std::string& name : names_to_admit(finding)) {
    const auto [begin, end] = allowances_.admitted.equal_range(name);
    if (std::any_of(begin, end,
                    [&](const auto& one) { return follows_fault(broken_at, one.second); }))
      return name;
  }
  return {};
}

std::set<VirtualTime> Findings::admission_times() const {
  std::set<VirtualTime> times;
  for (const auto& [name, kinds] : allowances_.admitted) {
    VirtualTime first = now();
    for (const auto& [kind, at] : fault_times_()) {
      if (kinds.empty() || kinds.contains(kind)) first = std::min(first, at);
    }
    times.insert(first);
  }
  return times;
}

std::string Findings::known_as(const Finding& finding) const {
  if (finding.rule == kUnreadFailures) return {};
  for (const std::string& text : allowances_.known) {
    if (is_known_as(finding, text)) return text;
  }
  return {};
}

bool Findings::is_decided() const {
  const std::optional<Violation>& violation = oracles_.violation();
  return oracles_.limit() || (violation && (!has_run_ended_ || violation->known_as.empty()));
}

void Findings::report(const Finding& finding) {
  if (const std::string name = admitted_as(finding); !name.empty())
    return remark_once(fmt::format(
        "the file admits '{}'{}", name,
        name == name_of(finding.rival) ? ", but it may be a " + name_of(finding.anomaly) : ""));
  if (is_known(finding) &&
      (finding.oracle == Oracle::kAssertion || finding.oracle == Oracle::kRule)) {
    if (!outlived_) outlived_ = finding;
    if (outlived_->calls.empty() && !outlived_->scene) outlived_->scene = Scene{now()};
  } else if (!failure_ || (!is_known(finding) && !is_decided())) {
    fail_with(finding);
  }
}

void Findings::report_all(const std::vector<Finding>& findings) {
  for (const Finding& finding : findings) report(finding);
}

void Findings::report_independent(const std::vector<Finding>& findings) {
  for (const Finding& finding : findings) {
    end_run();
    if (is_decided() && !is_known(finding)) also_.push_back(violation_of(finding));
    report(finding);
  }
}

FailureText Findings::message_of(const Finding& finding) const {
  constexpr size_t kQuotedMax = 8;
  FailureText message = is_about_answers(finding.oracle) ? finding.message.cleaned(kVerdictBytesMax)
                                                         : finding.message;
  size_t count = 0;
  for (const size_t index : std::set(finding.calls.begin(), finding.calls.end())) {
    if (finding.quotes == Finding::Quotes::kNone || ++count > kQuotedMax) break;
    const ClientCall& one = history_[index];
    const bool names_node = finding.quotes == Finding::Quotes::kWithNodes && one.node;
    const char* outcome = one.status == Call::Status::kFailed ? "failed" : "unknown";
    message += FailureText::sentence(
        fmt::format("client {}'s {}{} → {} ({} to {} ms)", one.client, one.request,
                    names_node ? fmt::format(" at n{}", *one.node + 1) : "",
                    one.is_answered() ? answer_text(one.result.value_or("ok")) : outcome,
                    ms_text(one.invoke_time), ms_text(end_of(one).time_since_epoch().count())),
        count == 1 ? ":" : ";");
  }
  const auto is_listed = [&](const std::string& name) {
    return allowances_.admitted.contains(name);
  };
  if (std::ranges::any_of(names_to_admit(finding), is_listed)) {
    message += FailureText::sentence(
        harms_late_write(finding, history_)
            ? "The file admits this, but not for a write that was sent after healing"
            : "The file admits this, but only after a fault that may cause it");
  }
  return message.cleaned();
}

Violation Findings::violation_of(const Finding& finding) const {
  Violation violation{finding.oracle, clause_of(finding), message_of(finding),
                      oracles_.event_number()};
  for (const size_t index : std::set(finding.calls.begin(), finding.calls.end())) {
    const ClientCall& one = history_[index];
    violation.requests.push_back(
        {static_cast<uint32_t>(one.client), one.invoke_time, one.return_time, one.request});
  }
  violation.known_as = known_as(finding);
  violation.aliases = aliases_of(finding);
  if (short_clause_of(finding) != violation.clause)
    violation.short_clause = short_clause_of(finding);
  violation.offered_text = text_to_offer(finding);
  return violation;
}

void Findings::fail_with(const Finding& finding) {
  failure_ = finding;
  oracles_.replace_violation(violation_of(finding));
}

void Findings::doubt(const std::string& why) {
  if (doubt_.empty()) doubt_ = why;
}

void Findings::call_vacuous(const std::string& why) {
  if (vacuity_.empty()) vacuity_ = why;
}

void Findings::conclude(RunResult& result) {
  result.warnings = warnings_;
  if (!failure_ && outlived_ && doubt_.empty()) fail_with(*outlived_);
  // A known failure must not turn green what nobody could judge.
  if (!doubt_.empty() && !is_decided()) {
    failure_.reset();
    oracles_.replace_violation(std::nullopt);
  }
  if (failure_) {
    result.cycle = failure_->cycle;
    result.also = also_;
  } else if (!doubt_.empty()) {
    result.set_verdict(RunResult::Verdict::kUndecided, doubt_);
  } else if (!vacuity_.empty()) {
    result.set_verdict(RunResult::Verdict::kVacuous, vacuity_);
  }
}

}  // namespace tally::sim
