#include "sim/programs/findings/findings.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "core/text.h"
#include "core/user_text.h"
#include "sim/plan/failure_id.h"

namespace tally::sim {
namespace {

// A server can promise less of its answers, but it must start and keep running.
bool is_about_answers(Oracle oracle) {
  return oracle != Oracle::kProcess && oracle != Oracle::kLiveness && oracle != Oracle::kSetup &&
         oracle != Oracle::kClient && oracle != Oracle::kLinearizability;
}

std::string clause_of(const Finding& finding) {
  return finding.symptom.empty() ? finding.rule : with_symptom(finding.rule, finding.symptom);
}

// "line 10" is not in "line 105", and G0 is no G0-realtime.
bool has_text(Oracle oracle, const std::string& clause, const std::string& text) {
  const auto is_digit = [](char c) { return c >= '0' && c <= '9'; };
  const std::string whole = fingerprint(Violation{oracle, clause, {}});
  for (size_t at = whole.find(text); at != whole.npos; at = whole.find(text, at + 1)) {
    const size_t end = at + text.size();
    if (oracle == Oracle::kIsolation && whole[end] == '-') continue;
    if (!is_digit(whole[end]) || !is_digit(whole[end - 1])) return true;
  }
  return false;
}

}  // namespace

std::string fit_for_verdict(std::string_view text) {
  constexpr size_t kBytesMax = 2000;
  return printable(text.substr(0, kBytesMax)) + (text.size() > kBytesMax ? "..." : "");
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

// A rule is broken when the last of the requests that show it has ended.
bool Findings::is_admitted(const Finding& finding) const {
  if (!is_about_answers(finding.oracle)) return false;
  VirtualTime broken_at = finding.calls.empty() ? now() : VirtualTime();
  for (const size_t index : finding.calls) broken_at = std::max(broken_at, end_of(history_[index]));
  const auto [begin, end] = allowances_.admitted.equal_range(finding.rule);
  return std::any_of(begin, end,
                     [&](const auto& one) { return follows_fault(broken_at, one.second); });
}

std::string Findings::known_as(const Finding& finding) const {
  for (const std::string& text : allowances_.known) {
    if (has_text(finding.oracle, clause_of(finding), text)) return text;
  }
  return {};
}

bool Findings::is_decided() const {
  const std::optional<Violation>& violation = oracles_.violation();
  return oracles_.limit() || (violation && (!has_run_ended_ || violation->known_as.empty()));
}

void Findings::report(const Finding& finding) {
  if (is_admitted(finding)) return remark_once(fmt::format("the file admits '{}'", finding.rule));
  if (!failure_ || (!is_decided() && known_as(finding).empty())) fail_with(finding);
}

void Findings::report_all(const std::vector<Finding>& findings) {
  for (const Finding& finding : findings) report(finding);
}

std::string Findings::message_of(const Finding& finding) const {
  constexpr size_t kQuotedMax = 8;
  std::string message =
      is_about_answers(finding.oracle) ? fit_for_verdict(finding.message) : finding.message;
  size_t count = 0;
  for (const size_t index : std::set(finding.calls.begin(), finding.calls.end())) {
    if (finding.quotes == Finding::Quotes::kNone || ++count > kQuotedMax) break;
    const ClientCall& one = history_[index];
    const bool names_node = finding.quotes == Finding::Quotes::kWithNodes && one.node;
    const char* outcome = one.status == Call::Status::kFailed ? "failed" : "unknown";
    message +=
        fmt::format("{} client {}'s {}{} → {} ({} to {} ms)", count == 1 ? ":" : ";", one.client,
                    one.request, names_node ? fmt::format(" at n{}", *one.node + 1) : "",
                    one.is_answered() ? answer_text(one.result.value_or("ok")) : outcome,
                    ms_text(one.invoke_time), ms_text(end_of(one).time_since_epoch().count()));
  }
  if (is_about_answers(finding.oracle) && allowances_.admitted.contains(finding.rule))
    message += ". The file admits this, but only after a fault that may cause it";
  if (message.ends_with('\n')) message.pop_back();
  return printable(message);
}

void Findings::fail_with(const Finding& finding) {
  failure_ = finding;
  Violation violation{finding.oracle, clause_of(finding), message_of(finding),
                      oracles_.event_number()};
  for (const size_t index : std::set(finding.calls.begin(), finding.calls.end())) {
    const ClientCall& one = history_[index];
    violation.requests.push_back(
        {static_cast<uint32_t>(one.client), one.invoke_time, one.return_time, one.request});
  }
  violation.known_as = known_as(finding);
  violation.offered_text = fingerprint(violation);
  oracles_.replace_violation(std::move(violation));
}

void Findings::doubt(const std::string& why) {
  if (doubt_.empty()) doubt_ = why;
}

void Findings::call_vacuous(const std::string& why) {
  if (vacuity_.empty()) vacuity_ = why;
}

void Findings::conclude(RunResult& result) {
  if (failure_) {
    result.cycle = failure_->cycle;
  } else if (!doubt_.empty()) {
    result.set_verdict(RunResult::Verdict::kUndecided, doubt_);
  } else if (!vacuity_.empty()) {
    result.set_verdict(RunResult::Verdict::kVacuous, vacuity_);
  }
}

}  // namespace tally::sim
