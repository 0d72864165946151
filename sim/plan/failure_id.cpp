#include "sim/plan/failure_id.h"

#include <algorithm>
#include <array>

#include "core/text.h"
#include "sim/plan/oracle_list.h"

namespace tally::sim {
namespace {

// Stands before a symptom, and in a fingerprint also before the clause.
constexpr std::string_view kPartMark = ": ";

struct Wording {
  std::string_view clause;
  std::string_view id;
};

// An id is made from the words of a clause, unless the clause is listed here. If you reword a
// clause, add the new wording with the old id. Never remove a row.
constexpr auto kWordings = std::to_array<Wording>({
    {"two votes of one node in one term", "a-node-votes-twice-in-one-term"},
    {"same index and term, different past",
     "two-logs-share-an-index-and-a-term-but-differ-up-to-that-entry"},
    {"a term went back", "a-term-decreases"},
    {"a commit index went back", "a-commit-index-decreases"},
    {"applied out of step with commit", "an-applied-index-decreases-or-passes-the-commit-index"},
    {"a node calls itself whole and lacks a committed entry",
     "a-node-ends-its-repair-without-a-committed-entry"},
    {"recovery calls term and vote lost that are whole",
     "recovery-reports-an-intact-term-and-vote-as-lost"},
    {"a message shows a term that is not durable", "a-message-contains-a-term-that-is-not-durable"},
    {"a vote leaves before it is durable", "a-vote-is-sent-before-it-is-durable"},
    {"a committed entry is not on the media of a quorum",
     "a-committed-entry-is-not-on-the-disks-of-a-quorum"},
    {"a log begins behind what was never committed",
     "a-log-begins-after-an-entry-that-was-never-committed"},
    {"committed beyond the log", "a-commit-index-is-beyond-the-end-of-the-log"},
    {"two entries committed at one index", "different-entries-are-committed-at-one-index"},
    {"two states after the same entries", "the-same-entries-lead-to-different-states"},
    {"the core elects nobody", "the-healed-nodes-do-not-elect-a-leader"},
    {"the core does not serve", "the-healed-nodes-do-not-execute-commands"},
    {"the core's replicas stay different", "the-healed-nodes-do-not-reach-the-same-state"},
    {"the event budget is spent", "the-run-has-too-many-events"},
});

// Turns "Two leaders, in one term" into "two-leaders-in-one-term".
std::string slug_of(std::string_view text) {
  std::string slug;
  for (const char c : lower_case(text)) {
    if ((c >= 'a' && c <= 'z') || (c >= '0' && c <= '9')) {
      slug += c;
    } else if (!slug.ends_with('-')) {
      slug += '-';
    }
  }
  return slug;
}

const OracleDescription* find_oracle(std::string_view name) {
  const auto oracles = all_oracles();
  const auto found = std::ranges::find(oracles, name, &OracleDescription::name);
  return found == oracles.end() ? nullptr : &*found;
}

// Includes the mark before it.
std::string_view symptom_in(std::string_view oracle, std::string_view clause) {
  return clause.substr(without_symptom(oracle, clause).size());
}

bool has_first_parts(std::string_view text, std::string_view parts) {
  return text == parts || text.starts_with(std::string(parts).append(kPartMark));
}

}  // namespace

std::string with_symptom(std::string_view clause, std::string_view symptom) {
  return std::string(clause).append(kPartMark).append(symptom);
}

std::string_view without_symptom(std::string_view oracle, std::string_view clause) {
  const OracleDescription* described = find_oracle(oracle);
  if (described == nullptr || described->clauses.empty()) return clause;
  return clause.substr(0, clause.find(kPartMark));
}

bool is_expected_failure(std::string_view oracle, std::string_view expected,
                         std::string_view found) {
  return failure_id(oracle, expected) == failure_id(oracle, found) &&
         has_first_parts(symptom_in(oracle, found), symptom_in(oracle, expected));
}

bool is_expected_failure(std::string_view expected, std::string_view found) {
  const size_t mark = found.find(kPartMark);
  if (expected == found || mark == found.npos) return expected == found;
  const size_t begin = mark + kPartMark.size();
  const std::string_view kind = without_symptom(found.substr(0, mark), found.substr(begin));
  return expected.size() >= begin + kind.size() && has_first_parts(found, expected);
}

std::string failure_id(std::string_view oracle, std::string_view clause) {
  clause = without_symptom(oracle, clause);
  const std::string prefix = slug_of(oracle) + "/";
  if (clause.starts_with(prefix)) return std::string(clause);
  // Without a fixed list, every character counts: CHECK(a < b) is not CHECK(a > b).
  const OracleDescription* described = find_oracle(oracle);
  if (described != nullptr && described->clauses.empty()) return prefix + std::string(clause);
  for (const Wording& wording : kWordings) {
    if (wording.clause == clause) return prefix + std::string(wording.id);
  }
  return prefix + slug_of(clause);
}

FingerprintParts parts_of_fingerprint(std::string_view fingerprint) {
  const size_t mark = fingerprint.find(kPartMark);
  if (mark == fingerprint.npos) return {};
  const std::string_view oracle = fingerprint.substr(0, mark);
  const std::string_view clause = fingerprint.substr(mark + kPartMark.size());
  const std::string_view rest = symptom_in(oracle, clause);
  return {oracle, without_symptom(oracle, clause),
          rest.empty() ? rest : rest.substr(kPartMark.size())};
}

std::string test_in(std::string_view fingerprint) {
  const FingerprintParts parts = parts_of_fingerprint(fingerprint);
  return parts.oracle == name_of(Oracle::kTest) ? std::string(parts.rule) : "";
}

std::string current_clause(std::string_view oracle, std::string_view clause) {
  if (const OracleDescription* described = find_oracle(oracle)) {
    const std::string id = failure_id(oracle, clause);
    for (const std::string_view each : described->clauses) {
      if (failure_id(oracle, each) != id) continue;
      return std::string(each).append(symptom_in(oracle, clause));
    }
  }
  return std::string(clause);
}

}  // namespace tally::sim
