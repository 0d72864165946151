#include "sim/programs/machines/assertions.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/text.h"
#include "core/user_text.h"
#include "sim/explain/program_log.h"
#include "sim/explain/properties.h"
#include "sim/programs/models/own_rules.h"
#include "sim/programs/models/program_data.h"
#include "sim/world/fault_runner.h"

namespace tally::sim {
namespace {

std::string text_in(const Datum& object, std::string_view name) {
  const Datum* value = object.find(name);
  return value == nullptr ? "" : value->text;
}

// The SDKs write all fields. Lines that are made by hand may leave out those with a usual value.
std::optional<Property::Kind> kind_in(const Datum& assertion) {
  const std::string type = text_in(assertion, "assert_type");
  const std::string must_hit = text_in(assertion, "must_hit");
  if (type == "always")
    return must_hit == "false" ? Property::ALWAYS_OR_UNREACHABLE : Property::ALWAYS;
  if (type == "sometimes") return Property::SOMETIMES;
  if (type == "reachable") return Property::REACHABLE;
  if (type == "unreachable") return Property::UNREACHABLE;
  if (type != "reachability") return std::nullopt;
  const bool is_forbidden = must_hit.empty()
                                ? text_in(assertion, "display_type") == "Unreachable" ||
                                      text_in(assertion, "condition") == "false"
                                : must_hit == "false";
  return is_forbidden ? Property::UNREACHABLE : Property::REACHABLE;
}

std::string place_and_details(const Datum& assertion) {
  std::string text;
  if (const Datum* location = assertion.find("location")) {
    const auto add = [&](const char* before, const char* name) {
      if (!text_in(*location, name).empty()) text.append(before).append(text_in(*location, name));
    };
    add(" at ", "file");
    add(":", "begin_line");
    add(" in ", "function");
  }
  const Datum* details = assertion.find("details");
  if (details == nullptr || (details->items.empty() && text_in(assertion, "details").empty()))
    return text;
  return text + ", with " + datum_text(*details, Syntax::kJson);
}

// Returns false if it lacks something.
bool read_assertion(Programs& programs, Who who, const Datum& assertion) {
  const std::optional<Property::Kind> kind = kind_in(assertion);
  std::string message = text_in(assertion, "message");
  if (message.empty()) message = text_in(assertion, "id");
  if (!kind) return false;
  message = clause_from(trimmed(message).empty() ? "(no message)" : message);
  const bool is_hit = text_in(assertion, "hit") != "false";
  const bool has_condition = kind != Property::REACHABLE && kind != Property::UNREACHABLE;
  const std::string condition = text_in(assertion, "condition");
  if (is_hit && has_condition && condition != "true" && condition != "false") return false;
  Property& property = programs.sdk.properties[{message, *kind}];
  property.set_message(message);
  property.set_kind(*kind);
  if (!is_hit) return true;  // it is only announced
  const bool is_true = has_condition ? condition == "true" : kind == Property::REACHABLE;
  is_true ? property.set_true_runs(1) : property.set_false_runs(1);
  if (is_true || kind == Property::SOMETIMES) return true;
  const std::string text =
      fmt::format("{} '{}' is {}{}", kind_name(*kind), message, has_condition ? "false" : "reached",
                  place_and_details(assertion));
  programs.say(who, fit_for_verdict(text));
  programs.findings.report(
      {Oracle::kAssertion, message, fmt::format("{}: {}", programs.name_of(who), text)});
  return true;
}

// A fault or a violation can leave half a line. But a whole one may hide a false assertion.
bool may_be_cut_short(const Programs& programs, std::string_view line) {
  const bool has_cause = programs.reads_half_lines ? programs.findings.failure().has_value()
                                                   : programs.faults.has_begun();
  return has_cause && line.starts_with('{') && !line.ends_with("}}") && !line.ends_with('{') &&
         std::ranges::count(line, '{') > std::ranges::count(line, '}');
}

// gcc's UndefinedBehaviorSanitizer prints no summary, but only "FILE:LINE:COLUMN: runtime error: ".
bool reports_undefined_behaviour(std::string_view line) {
  size_t end = line.find(": runtime error: ");
  for (int i = 0; i < 2; ++i) {
    if (end == line.npos) return false;
    end = line.substr(0, end).find_last_not_of("0123456789");
    if (end == line.npos || line[end] != ':') return false;
  }
  return true;
}

}  // namespace

bool read_sdk_line(Programs& programs, Who who, std::string_view line) {
  if (trimmed(line).empty()) return false;
  const std::optional<Datum> object = object_in(line);
  const Datum* assertion = object ? object->find("antithesis_assert") : nullptr;
  if (!object || (assertion != nullptr && !read_assertion(programs, who, *assertion))) {
    if (line.find("antithesis_assert") != std::string_view::npos &&
        (object || !may_be_cut_short(programs, trimmed(line)))) {
      programs.findings.give_up(
          fmt::format("{} reports an assertion that is no JSON, or lacks a known assert_type, or a "
                      "condition of true or false: {}",
                      to_string(who), fit_for_verdict(line)));
    }
    programs.findings.remark("a line for Antithesis is no object of JSON");
    return false;
  }
  if (const Datum* setup = object->find("antithesis_setup")) {
    programs.say(who, "says that the set-up is complete");
    return text_in(*setup, "status") == "complete";
  }
  if (!object->items.empty() && !object->items[0].text.starts_with("antithesis_")) {
    programs.say(who, "reports the event " + fit_for_verdict(line));
  }
  return false;
}

bool read_printed_assertion(Programs& programs, Who who, std::string_view line) {
  constexpr std::string_view kKey = "\"antithesis_assert\"";
  if (!line_has(line, kKey)) return false;
  const std::string plain = without_colours(line);
  line = trimmed(plain);
  // A logger may put its own words first.
  const size_t brace = line.rfind('{', line.find(kKey));
  read_sdk_line(programs, who, brace == line.npos ? line : line.substr(brace));
  return brace == 0;
}

bool read_broken_rule(Programs& programs, Who who, std::string_view line, bool is_answer) {
  constexpr std::string_view kBeginning = R"({"broken")";
  if (!line_has(line, kBeginning.substr(1))) return false;
  const std::string plain = without_colours(line);
  line = trimmed(plain);
  // A logger may put its own words first, but answers and histories may quote any data.
  if (!is_answer && !line.starts_with('{'))
    line.remove_prefix(std::min(line.size(), line.find(kBeginning)));
  const std::optional<Datum> object = object_in(line);
  if (!object && line.starts_with(kBeginning)) {
    programs.findings.give_up(fmt::format("{} reports a broken rule that is no JSON: {}",
                                          to_string(who), fit_for_verdict(line)));
  }
  std::optional<Finding> finding = object ? broken_rule_of(*object, {}) : std::nullopt;
  if (!finding) return false;
  programs.say(who, "finds a rule broken: " + finding->rule);
  finding->message.headline.insert(0, programs.name_of(who) + ": ");
  programs.findings.report(*finding);
  return true;
}

std::string sanitizer_report_in(std::string_view line) {
  const std::string plain = without_colours(line);
  line = plain;
  if (line == "WARNING: DATA RACE" || reports_undefined_behaviour(line))
    return printable(line.substr(0, 300));
  const size_t summary = line.find("SUMMARY: ");
  if (summary == line.npos || line.substr(summary + 9, 28).find("Sanitizer: ") == line.npos)
    return {};
  return printable(line.substr(summary, 300));
}

}  // namespace tally::sim
