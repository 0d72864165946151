#include "sim/programs/findings/names.h"

#include <fmt/format.h>

#include <algorithm>
#include <cctype>

#include "sim/explain/program_log.h"
#include "sim/plan/failure_id.h"
#include "sim/world/oracles.h"

namespace tally::sim {
namespace {

// Returns true if `text` stands in the fingerprint with this clause, at a place that `fits`
// accepts. "line 10" is not in "line 105", G0 is no G0-realtime, and TestA is not TestAll.
template <class Fits>
bool has_text_where(Oracle oracle, const std::string& clause, const std::string& text, Fits fits) {
  const auto is_digit = [](char c) { return c >= '0' && c <= '9'; };
  const auto is_of_name = [](char c) {
    return std::isalnum(static_cast<unsigned char>(c)) != 0 || c == '_';
  };
  const std::string whole = fingerprint(Violation{oracle, clause, {}});
  for (size_t at = whole.find(text); at != whole.npos; at = whole.find(text, at + 1)) {
    const size_t end = at + text.size();
    if (oracle == Oracle::kTest && is_of_name(whole[end]) && is_of_name(whole[end - 1])) continue;
    if (oracle == Oracle::kIsolation && whole[end] == '-') continue;
    if ((!is_digit(whole[end]) || !is_digit(whole[end - 1])) && fits(whole, at, end)) return true;
  }
  return false;
}

bool has_text(Oracle oracle, const std::string& clause, const std::string& text) {
  return has_text_where(oracle, clause, text, [](const auto&...) { return true; });
}

size_t fingerprint_size(Oracle oracle, const std::string& clause) {
  return fingerprint(Violation{oracle, clause, {}}).size();
}

// A line that goes on behind the test's name says how the test fails, and perhaps where. A line
// with the name alone stands for any failure but a hang.
bool is_known_test(const Finding& finding, const std::string& text) {
  const size_t name_end = fingerprint_size(Oracle::kTest, finding.who);
  const bool is_hang = finding.rule == kTestHangs && finding.case_name.empty();
  const auto fits = [&](const std::string& whole, size_t begin, size_t end) {
    if (end > name_end) return begin < name_end || is_hang;
    // "test: connects" names another test than "connects twice".
    return !is_hang && (begin > 0 || end == name_end || whole[end] != ' ');
  };
  return has_text_where(Oracle::kTest, clause_of(finding), text, fits);
}

std::string how_and_where(const Finding& finding) {
  return joined_parts(joined_parts(finding.rule, finding.symptom), finding.where);
}

// Returns true if `text` says no more of an end than its rule, and its code or signal.
bool fits_any_end(Oracle oracle, std::string_view rule, const std::string& text) {
  const std::string number = text.substr(text.find_last_not_of("0123456789") + 1);
  const std::string death = "dies of the signal " + number;
  if (number.size() > 3) return false;
  const size_t at = text.find(rule);
  if (says_only_that_it_fails(at == text.npos ? text : text.substr(at + rule.size()))) return true;
  return text.ends_with(death) || has_text(oracle, with_symptom(rule, death), text) ||
         has_text(oracle, with_symptom(rule, "exits with the code " + number), text);
}

}  // namespace

std::string joined_parts(const std::string& first, const std::string& second) {
  return second.empty() ? first : with_symptom(first, second);
}

bool is_about_answers(Oracle oracle) {
  return oracle != Oracle::kProcess && oracle != Oracle::kLiveness && oracle != Oracle::kSetup &&
         oracle != Oracle::kClient && oracle != Oracle::kTest;
}

// For servers, `who` comes last. Stored files then have the first parts of a name, and no whole
// name is the beginning of another.
std::string clause_of(const Finding& finding) {
  if (finding.who.empty()) return how_and_where(finding);
  if (finding.oracle != Oracle::kTest)
    return with_symptom(how_and_where(finding), "on " + finding.who);
  return fmt::format("{} {}{}{}", finding.who, finding.rule, finding.where.empty() ? "" : " at ",
                     finding.where);
}

std::string short_clause_of(const Finding& finding) {
  if (!finding.case_name.empty()) return finding.case_name;
  return finding.oracle == Oracle::kTest ? clause_of(finding)
                                         : joined_parts(finding.rule, finding.symptom);
}

std::vector<std::string> aliases_of(const Finding& finding) {
  if (finding.rival == Harm::kOther) return {};
  return {with_symptom(finding.rule, name_of(finding.rival))};
}

bool is_known_as(const Finding& finding, const std::string& text) {
  const auto has_it = [&](const std::string& clause) {
    return has_text(finding.oracle, clause, text);
  };
  if (finding.oracle == Oracle::kTest && !finding.who.empty()) return is_known_test(finding, text);
  // The name of a server alone is no failure, and "db" is not "db-proxy".
  const size_t where_end = fingerprint_size(finding.oracle, how_and_where(finding));
  const auto says_how = [&](const std::string& whole, size_t begin, size_t end) {
    return begin < where_end && (end == whole.size() || end <= whole.size() - finding.who.size());
  };
  return has_text_where(finding.oracle, clause_of(finding), text, says_how) ||
         std::ranges::any_of(aliases_of(finding), has_it);
}

std::string text_to_offer(const Finding& finding) {
  const std::string whole = fingerprint(Violation{finding.oracle, clause_of(finding), {}});
  const std::string cause =
      finding.oracle == Oracle::kTest
          ? whole
          : fingerprint(Violation{finding.oracle, how_and_where(finding), {}});
  return finding.is_offered && !class_hidden_by(cause) ? whole : "";
}

std::vector<std::string> names_to_admit(const Finding& finding) {
  if (!is_about_answers(finding.oracle)) return {};
  std::vector<std::string> names = aliases_of(finding);
  names.insert(names.end(), {finding.rule, clause_of(finding), finding.symptom,
                             name_of(finding.anomaly), name_of(finding.rival)});
  std::erase(names, "");
  std::erase(names, kNoOrder);
  return names;
}

std::optional<std::string> class_hidden_by(const std::string& text) {
  using enum Oracle;
  if (has_text(kLinearizability, with_symptom(kNoOrder, ""), text)) return "every wrong answer";
  for (const Oracle oracle : {kProcess, kLiveness, kSetup, kClient, kLog, kWatch, kIsolation,
                              kEventualConsistency, kAssertion, kRule, kTest}) {
    if (has_text(oracle, "", text)) return fmt::format("every violation of {}", name_of(oracle));
  }
  const auto fits = [&](std::string_view rule) { return fits_any_end(kProcess, rule, text); };
  if (std::ranges::any_of(description_of(kProcess).clauses, fits) ||
      fits_any_end(kClient, kClientFails, text))
    return "all such failures of a program, whatever their cause";
  if (has_text(kLiveness, kNoService, text) || has_text(kLiveness, kClientHangs, text))
    return "every outage, whatever its cause";
  if (has_text(kRule, kValidHistory, text) || has_text(kClient, kCheckFails, text) ||
      has_text(kClient, kNoValidHistory, text))
    return "all that the check of the history finds";
  return std::nullopt;
}

}  // namespace tally::sim
