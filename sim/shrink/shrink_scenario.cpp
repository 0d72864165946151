// Writes a failing simulator run as a scenario file that a person can read from top to bottom. The
// run has already been simplified by shrink().
#include <fmt/format.h>

#include <algorithm>
#include <string>
#include <string_view>
#include <vector>

#include "core/text.h"
#include "sim/explain/plain_words.h"
#include "sim/plan/levels.h"
#include "sim/plan/params.h"
#include "sim/plan/plan.h"
#include "sim/shrink/shrink.h"

namespace tally::sim {
namespace {

using google::protobuf::FieldDescriptor;
using ProtoMessage = google::protobuf::Message;

constexpr size_t kColumnsMax = 100;
// The summary at the top of a scenario file lists at most this many operations and this many
// network errors. Operations named in the failure message are always listed.
constexpr size_t kListedMax = 20;

// Returns true if the clients of this run choose their operations at random. They do this if the
// run has no list of operations.
bool has_random_operations(const RunSpec& spec) {
  return spec.operations.empty() && spec.params.workload().clients() > 0;
}

// Clears all fields of `message` that have the same value as in `usual`, so that the scenario file
// only lists unusual parameters.
void clear_default_fields(const ProtoMessage& usual, ProtoMessage& message) {
  const auto* descriptor = message.GetDescriptor();
  const auto& reflection = *message.GetReflection();
  for (int i = 0; i < descriptor->field_count(); ++i) {
    const FieldDescriptor& field = *descriptor->field(i);
    if (field.cpp_type() == FieldDescriptor::CPPTYPE_MESSAGE) {
      ProtoMessage& inner = *reflection.MutableMessage(&message, &field);
      clear_default_fields(reflection.GetMessage(usual, &field), inner);
      if (inner.ByteSizeLong() == 0) reflection.ClearField(&message, &field);
    } else if (field.cpp_type() == FieldDescriptor::CPPTYPE_BOOL) {
      if (reflection.GetBool(message, &field) == reflection.GetBool(usual, &field)) {
        reflection.ClearField(&message, &field);
      }
    } else if (field.cpp_type() == FieldDescriptor::CPPTYPE_INT64 &&
               reflection.GetInt64(message, &field) == reflection.GetInt64(usual, &field)) {
      reflection.ClearField(&message, &field);
    }
  }
}

// Formats the text as a comment in the scenario file. Each line begins with # and is at most
// kColumnsMax columns wide.
std::string as_comment(const std::string& text) {
  std::string out;
  std::string line = "#";
  size_t begin = 0;
  while (begin < text.size()) {
    size_t end = text.find_first_of(" \n", begin);
    if (end == std::string::npos) end = text.size();
    const std::string word = printable(text.substr(begin, end - begin));
    if (line.size() + 1 + word.size() > kColumnsMax) {
      out += line + "\n";
      line = "#";
    }
    line += " " + word;
    begin = end + 1;
  }
  return out + line + "\n";
}

std::string capitalized(std::string text) {
  if (text[0] >= 'a' && text[0] <= 'z') text[0] = static_cast<char>(text[0] - 'a' + 'A');
  return text;
}

// Returns the indexes of the operations worth showing in a summary of the run: the first few, and
// any that the error `message` mentions.
std::vector<size_t> operations_to_list(const RunSpec& spec, const std::string& message) {
  std::vector<size_t> listed;
  for (size_t i = 0; i < spec.operations.size(); ++i) {
    const bool named = message.find(operation_name(spec.operations[i])) != std::string::npos;
    if (i < kListedMax || named) listed.push_back(i);
  }
  return listed;
}

// Describes the run's faults, operations and network errors in words, in the order in which they
// happen. `message` is the error message with which the run failed.
std::string timeline_text(const RunSpec& spec, const std::string& message) {
  // The events of the run, each as a pair of its time in microseconds and a sentence that describes
  // it.
  std::vector<std::pair<int64_t, std::string>> steps;
  for (const Fault& fault : spec.plan) {
    steps.emplace_back(std::max(fault.trigger().at_ms(), fault.trigger().from_ms()) * 1000,
                       capitalized(trigger_text(fault.trigger())) + ": " + fault_text(fault));
  }
  // To keep the text short, describe only some of the operations if there are many.
  const std::vector<size_t> listed = operations_to_list(spec, message);
  for (const size_t i : listed) {
    const ClientOperation& operation = spec.operations[i];
    steps.emplace_back(operation.at_us(), fmt::format("At {} ms: {}", operation.at_us() / 1000,
                                                      operation_text(operation)));
  }
  for (size_t i = 0; i < std::min(kListedMax, spec.noise.size()); ++i) {
    steps.emplace_back(spec.noise[i].at_us(), capitalized(noise_text(spec.noise[i])));
  }
  std::stable_sort(steps.begin(), steps.end(),
                   [](const auto& a, const auto& b) { return a.first < b.first; });
  std::string text;
  for (const auto& [at_us, step] : steps) text += step + ". ";
  if (spec.operations.size() > listed.size()) {
    text += "And " + counted(spec.operations.size() - listed.size(), "more operation") + ". ";
  }
  if (spec.noise.size() > kListedMax) {
    text += "And " + counted(spec.noise.size() - kListedMax, "more network error") + ". ";
  }
  if (has_random_operations(spec)) {
    const auto client_count = static_cast<uint64_t>(spec.params.workload().clients());
    text += "The run has " + counted(client_count, "client") + " with random operations. ";
  }
  return text;
}

std::string_view minimality_comment(const RunSpec& spec) {
  if (is_raft_level(spec.params)) {
    return "# Minimal: no move can be removed without losing the failure.\n";
  }
  if (has_random_operations(spec)) {
    return "# Minimal: no fault or network error can be removed without losing the failure.\n";
  }
  if (spec.operations.empty()) {
    return "# Minimal: no fault, operation or network error can be removed without losing the "
           "failure.\n";
  }
  return "# Minimal: no fault, operation or network error can be removed without losing the "
         "failure.\n"
         "# (If you remove all operations, the clients choose operations at random, unless\n"
         "# `params` contains `workload { clients: 0 }`.)\n";
}

// Returns the comment at the top of the scenario file, which says what happens in the run and how
// it ends.
std::string header_comment(const ShrinkResult& result, const std::string& origin) {
  const RunSpec& spec = result.spec;
  std::string text = as_comment(
      fmt::format("Shrunk from {}, which had {} events. This run has {}. {}Result: {} ({}).",
                  origin, result.before.event_count, result.after.event_count,
                  timeline_text(spec, result.after.violation->message.text()),
                  result.after.violation->message.text(), fingerprint(result.after)));
  text += "#\n";
  if (!result.warning.empty()) text += as_comment(result.warning) + "#\n";
  if (result.minimal) {
    text += minimality_comment(spec);
  } else {
    text += "# Not minimal: shrinking stopped at its time limit.\n";
  }
  for (const RemovalTrial& without : result.without) {
    text += fmt::format("#   without {}: {}\n", without.what, without.outcome);
  }
  if (spec.params.steady_ms() > 0) {
    text += as_comment(fmt::format(
        "steady_ms: {0}: each link, disk and node keeps the same random delay for {0} ms of "
        "simulated time, however many messages there are. So leaving out one message does not "
        "change the delays of the others.",
        spec.params.steady_ms()));
  }
  if (result.expectation) return text + "#\n# This scenario fails until its `expect` holds.\n\n";
  text +=
      "#\n# This scenario expects the violation, so it passes as long as the bug exists. Once the\n"
      "# bug is fixed, delete the line `expect`. Then it passes, and fails if the bug returns.\n\n";
  return text;
}

}  // namespace

std::string shrunken_scenario_text(const ShrinkResult& result, const std::string& name,
                                   const std::string& origin) {
  const RunSpec& spec = result.spec;
  Scenario scenario = explicit_scenario(spec);
  scenario.set_name(name);
  std::string faults;
  for (const Fault& fault : spec.plan) {
    const std::string kind = fault_words(fault_name(fault.kind()));
    if (faults.find(kind) == std::string::npos) faults += (faults.empty() ? "" : ", ") + kind;
  }
  const Violation& violation = *result.after.violation;
  const std::string oracle(name_of(violation.oracle));
  std::string story = violation.clause + " (" + oracle +
                      "): " + counted(static_cast<uint64_t>(spec.params.nodes()), "node");
  if (!faults.empty()) story += ", " + faults;
  if (!spec.moves.empty()) story += ", " + counted(spec.moves.size(), "move");
  if (!spec.noise.empty()) story += ", " + counted(spec.noise.size(), "network error");
  if (!spec.operations.empty()) story += ", " + counted(spec.operations.size(), "operation");
  if (has_random_operations(spec)) story += ", random operations";
  // Make `story` read like plain English, so that "disk_full" becomes "disk full". But if `story`
  // quotes a failed CHECK, keep the underscores, because they are part of the C++ code.
  const bool names_test = violation.oracle == Oracle::kTest;
  if (!story.starts_with("CHECK(") && !names_test)
    std::replace(story.begin(), story.end(), '_', ' ');
  if (result.cause) story += ". " + capitalized(cause_sentence(*result.cause, names_test));
  scenario.set_story((names_test ? story : capitalized(story)) + ".");
  // List only the parameters that differ from their defaults.
  clear_default_fields(spec.subject.planner->calm(), *scenario.mutable_params());
  if (scenario.params().ByteSizeLong() == 0) scenario.clear_params();
  // The file must heal the same nodes when its `expect` is changed. Programs are always all healed.
  const std::vector<int64_t> all = all_nodes(spec.params);
  if (!spec.subject.source.empty() ||
      (std::ranges::equal(scenario.healed(), all) && draw_healed(spec.seed, spec.params) == all)) {
    scenario.clear_healed();
  }
  Expect& expect = *scenario.add_expect();
  expect.set_violation(oracle);
  expect.set_clause(violation.clause);
  if (result.expectation) expect = *result.expectation;
  return header_comment(result, origin) + scenario_text(scenario);
}

}  // namespace tally::sim
