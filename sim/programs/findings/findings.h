// Findings collects all that a run of real programs has shown. It alone applies `admits` and
// `known`, makes fingerprints, and decides which finding is the violation of the run.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "sim/programs/findings/finding.h"
#include "sim/world/oracles.h"
#include "sim/world/run.h"

namespace tally::sim {

// What a cluster file lets pass.
struct Allowances {
  // Rules that are only remarks after a fault of one of these kinds, or of any if there are none.
  std::multimap<std::string, std::set<FaultKind>> admitted = {};
  std::vector<std::string> known = {};
};

class Findings {
 public:
  // For each kind, when the first fault with an effect has begun.
  using FaultTimes = std::map<FaultKind, VirtualTime>;

  // The references must outlive this.
  Findings(const Allowances& allowances, const CallHistory& history,
           std::function<FaultTimes()> fault_times)
      : allowances_(allowances), history_(history), fault_times_(std::move(fault_times)) {}

  // A finding that the cluster file admits is a remark. A known assertion or rule of the user's
  // waits for the end of the run. Any other ends it.
  void report(const Finding& finding);
  void report_all(const std::vector<Finding>& findings);
  // For failures that are no consequences of each other. The first that is not known is the
  // violation, and the further ones become RunResult::also.
  void report_independent(const std::vector<Finding>& findings);
  // What the user should know, although it changes no verdict.
  void remark(const std::string& text, uint64_t count = 1) { remarks_[text] += count; }
  void remark_once(const std::string& text) { remarks_[text] = 1; }
  // A remark about the project itself, which a sweep prints before its first seed.
  void warn(const std::string& text) { remark_once(*warnings_.insert(text).first); }
  // Without a violation, these make the run undecided or vacuous. They ignore "".
  void doubt(const std::string& why);
  void call_vacuous(const std::string& why);
  void give_up(std::string_view why) { oracles_.give_up(why); }

  // While the run goes on, a second failure is most likely a consequence of the first. From now on,
  // a known one gives way to one that is new.
  void end_run() { has_run_ended_ = true; }
  // Call this after the last report.
  void conclude(RunResult& result);

  bool is_admitted(const Finding& finding) const { return !admitted_as(finding).empty(); }
  bool is_known(const Finding& finding) const { return !known_as(finding).empty(); }
  // For each admission, from when on it holds.
  std::set<VirtualTime> admission_times() const;
  // Returns true if no further finding can change the verdict.
  bool is_decided() const;
  // The finding that is the violation.
  const std::optional<Finding>& failure() const { return failure_; }
  const std::map<std::string, uint64_t>& remarks() const { return remarks_; }
  Oracles& oracles() { return oracles_; }

  VirtualTime now() const { return oracles_.event_time(); }
  // When a request has ended, or now if it is open.
  VirtualTime end_of(const Call& call) const;
  // Returns true if a fault with an effect has begun by then. No `kinds` stand for all.
  bool follows_fault(VirtualTime at, const std::set<FaultKind>& kinds = {}) const;

 private:
  std::string admitted_as(const Finding& finding) const;
  std::string known_as(const Finding& finding) const;
  FailureText message_of(const Finding& finding) const;
  Violation violation_of(const Finding& finding) const;
  void fail_with(const Finding& finding);

  const Allowances& allowances_;
  const CallHistory& history_;
  const std::function<FaultTimes()> fault_times_;
  Oracles oracles_;
  std::optional<Finding> failure_;
  std::vector<Violation> also_;
  std::optional<Finding> outlived_;  // the first known one that has not ended the run
  std::map<std::string, uint64_t> remarks_;
  std::set<std::string> warnings_;
  std::string doubt_;
  std::string vacuity_;
  bool has_run_ended_ = false;
};

inline constexpr size_t kVerdictBytesMax = 2000;
// These make a program's own words fit for a verdict, and for the name of a failure.
std::string fit_for_verdict(std::string_view text);
std::string clause_from(std::string_view text);

}  // namespace tally::sim
