// Oracles watch the nodes and report a violation if a rule is broken. The first violation ends the
// run.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/types.h"
#include "sim/plan/failure_text.h"
#include "sim/plan/oracle_list.h"
#include "sim/world/event_queue.h"
#include "sim/world/excuses.h"

namespace tally::sim {

// When the simulator finds a bug, such as a command that was executed twice, it lists the client
// requests involved. This struct describes one of them.
struct InvolvedRequest {
  uint32_t client = 0;
  // When the client first sent the request, and when it got the answer, in nanoseconds of virtual
  // time. `return_ns` is empty if there was no answer.
  int64_t invoke_ns = 0;
  std::optional<int64_t> return_ns = {};
  // The request as it appears in the trace, such as "get c0". Used to search the trace for the
  // lines about this request.
  std::string words = {};
};

// A rule that was broken in a run.
struct Violation {
  // The oracle that found the violation. An oracle is a part of the simulator that checks certain
  // rules.
  Oracle oracle = Oracle::kCheck;
  // The kind of failure, such as "a leader replaced an entry of its log". It contains no names or
  // numbers, so that we can recognize the same failure in other runs. Two failures are the same if
  // both `oracle` and `clause` are equal.
  std::string clause;
  // A description of the violation, with names and numbers.
  FailureText message;
  // The number of the event in which the violation was found.
  uint64_t event = 0;
  // The client operations that are involved in the violation, as positions in the history.
  std::vector<size_t> operations = {};
  // The client requests that are involved in the violation. Runs that test counters leave this
  // empty, and use `operations` instead.
  std::vector<InvolvedRequest> requests = {};
  // The index of the log entry that the violation is about, or 0 if it is not about a single entry.
  LogIndex entry = {};
  // The rest is only for cluster files (sim/programs/findings/findings.h).
  // Further clauses that fit it just as well, and by which a scenario or a capsule may expect it.
  std::vector<std::string> aliases = {};
  // The clause without the parts that only tell it from similar failures, or "" if it has none.
  // JUnit's cases are named after this, because CI systems follow a case through releases.
  std::string short_clause = {};
  // The text of the line `known` that sets it aside in a sweep, or "".
  std::string known_as = {};
  // The text for such a line, or "" if any would hide other failures too.
  std::string offered_text = {};
};

// Returns a label such as "election safety: two leaders in one term". Violations with equal labels
// count as the same failure.
std::string fingerprint(const Violation& violation);

// Counts the membership changes of a run by their outcome: committed, rolled back or abandoned.
struct MemberChanges {
  uint64_t committed = 0;
  // The number of membership changes that reached the log of at least one node, but were then
  // overwritten by a new leader.
  uint64_t rolled_back = 0;
  // The number of membership changes that were still undecided at the end of the run: they were
  // neither committed nor overwritten by a new leader.
  uint64_t abandoned = 0;
};

// How many answers to clients were checked, and how many of them came in the last phase, in which
// they also had to be successes.
struct AnswerCounts {
  uint64_t all = 0;
  uint64_t judged = 0;
};

// Collects the verdict of a run. The judges of nodes with logs derive from it (see
// sim/raft/raft_oracles.h).
class Oracles {
 public:
  virtual ~Oracles() = default;

  // The first violation of the run, or nullopt if there is none.
  const std::optional<Violation>& violation() const { return violation_; }
  // Reports that a rule was broken. Only the first report of a run is kept.
  [[gnu::cold]] void violate(Oracle oracle, std::string_view clause, const FailureText& message,
                             std::vector<size_t> operations = {},
                             std::vector<InvolvedRequest> requests = {}, LogIndex entry = {});
  void replace_violation(std::optional<Violation> other) { violation_ = std::move(other); }
  // Ends the run with the verdict kUnsupported, even after a violation: the simulator has met a
  // limit of its own. `reason` names the limit. Only the first one is kept.
  void give_up(std::string_view reason);
  const std::optional<std::string>& limit() const { return limit_; }
  // Reports that the simulator has declined a fault or let the nodes off, for a `reason` from
  // sim/world/excuses.h. `text` says what happened, and goes into the trace.
  void excuse(std::string_view reason, std::string_view text);
  const ExcuseCounts& excuses() const { return excuses_; }
  void set_excuse_reader(std::function<void(const std::string&)> reader) {
    excuse_reader_ = std::move(reader);
  }
  void count_answer(bool is_checked = true) {
    answers_.all += is_checked ? 1 : 0;
    answers_.judged += is_checked && is_service_due_ ? 1 : 0;
  }
  const AnswerCounts& answer_counts() const { return answers_; }
  void on_service_due() { is_service_due_ = true; }
  // Call this at the beginning of each simulated event. It remembers the event's `number`, so that
  // a violation can say in which event it was found.
  void begin_event(uint64_t number, VirtualTime at) {
    event_ = number;
    now_ = at;
  }

  VirtualTime event_time() const { return now_; }
  uint64_t event_number() const { return event_; }

 private:
  std::optional<Violation> violation_;
  std::optional<std::string> limit_;
  ExcuseCounts excuses_;
  std::function<void(const std::string&)> excuse_reader_;
  AnswerCounts answers_;
  bool is_service_due_ = false;
  uint64_t event_ = 0;
  VirtualTime now_{};
};

}  // namespace tally::sim
