#include "sim/programs/own_rules.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "core/text.h"
#include "core/user_text.h"
#include "sim/programs/assertions.h"
#include "sim/programs/failure_watch.h"
#include "sim/programs/program_data.h"
#include "sim/world/sim_tcp.h"

namespace tally::sim {
namespace {

Finding failed_check(std::string message) {
  return {Oracle::kClient, "the check program fails", std::move(message)};
}

// The numbers in `operations` are indexes in `history`.
std::optional<Finding> broken_rule_of(const Datum& object, const HistoryText& history) {
  const Datum* rule = object.find("broken");
  if (rule == nullptr || !rule->is_name() || trimmed(rule->text).empty()) return std::nullopt;
  Finding finding{Oracle::kRule, clause_from(rule->text), "this rule is broken"};
  if (const Datum* details = object.find("details")) {
    finding.message = details->is_name() ? details->text : datum_text(*details, Syntax::kJson);
  }
  const Datum* operations = object.find("operations");
  if (operations == nullptr || history.calls.empty()) return finding;
  for (const Datum& item :
       operations->is_collection() ? operations->items : std::vector{*operations}) {
    const int64_t index = item.integer().value_or(-1);
    if (index < 0 || index >= std::ssize(history.calls)) {
      return failed_check(fmt::format("it names the operation {}, but no event has that index",
                                      excerpt(item.canonical())));
    }
    finding.calls.push_back(history.calls[static_cast<size_t>(index)]);
  }
  return finding;
}

// Output that we do not understand may be meant as a finding, so it is no success.
std::vector<Finding> findings_in(const std::string& output, const HistoryText& history,
                                 std::string& doubt) {
  const Finding nonsense = failed_check(fmt::format(
      R"(it prints {}, and not objects such as {{"broken": "RULE"}}. Print all else to stderr)",
      excerpt(trimmed(output))));
  const std::optional<std::vector<Datum>> data = data_in(output);
  if (!data) return {nonsense};
  std::vector<Finding> findings;
  for (const Datum& datum : *data) {
    const Datum* validity = datum.find("valid?");  // as Jepsen's checkers say it
    if (datum.is_atom("ok") || (validity != nullptr && validity->is_atom("true"))) continue;
    if (validity != nullptr && validity->text == "unknown") {
      doubt =
          "the check program cannot decide: " + fit_for_verdict(datum_text(datum, Syntax::kJson));
      continue;
    }
    if (validity == nullptr || !validity->is_atom("false")) {
      findings.push_back(broken_rule_of(datum, history).value_or(nonsense));
      continue;
    }
    const std::string details = datum_text(datum, Syntax::kJson);
    const size_t earlier_count = findings.size();
    if (const Datum* types = datum.find("anomaly-types")) {
      for (const Datum& type : types->items) {
        if (type.is_name()) findings.push_back({Oracle::kRule, clause_from(type.text), details});
      }
    }
    if (findings.size() == earlier_count)
      findings.push_back({Oracle::kRule, "the history is valid", details});
  }
  return findings;
}

}  // namespace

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
    programs.oracles.give_up(fmt::format("{} reports a broken rule that is no JSON: {}",
                                         to_string(who), fit_for_verdict(line)));
  }
  std::optional<Finding> finding = object ? broken_rule_of(*object, {}) : std::nullopt;
  if (!finding) return false;
  programs.say(who, "finds a rule broken: " + finding->clause);
  finding->message.insert(0, to_string(who) + ": ");
  programs.report({*finding});
  return true;
}

void run_check(Programs& programs, const HistoryText& history, RunResult& result) {
  constexpr Duration kCheckTimeMax = ms(600'000);
  constexpr size_t kOutputBytesMax = 16 << 20;
  const std::optional<Launch>& launch = programs.setup.check;
  if (!launch || programs.oracles.has_new_violation() || programs.oracles.limit()) return;
  std::string output;
  size_t byte_count = 0;
  ProgramLog log;
  // The machine is alone in a world of its own.
  EventQueue queue;
  SimNetwork network(0, programs.env.params.network(), 0, 1, 1, {}, queue);
  SimTcp tcp(0, programs.env.params, queue, network);
  MachineOptions options{.tcp = &tcp};
  programs.setup.give_files(*launch, options);
  options.files[std::string(kHistoryPath)] = history.edn;
  options.on_line = [&](int descriptor, std::string_view line) {
    byte_count += line.size() + 1;
    if (byte_count > kOutputBytesMax || read_printed_assertion(programs, {Who::kCheck}, line))
      return;
    if (!sanitizer_report_in(line).empty()) ++programs.remarks["check prints a sanitizer's report"];
    if (descriptor == 1) output.append(line).push_back('\n');
    if (!trimmed(line).empty()) log.add({}, line);
  };
  options.on_sdk_line = [&](std::string_view line) {
    read_sdk_line(programs, {Who::kCheck}, line);
  };
  options.on_crash = [&](const Crash& crash) {
    ++programs.remarks["the process " + text_of(crash)];
  };
  Machine machine(std::move(options));
  const std::string error = machine.start(launch->start);
  machine.write_input(history.json);
  machine.close_input();
  for (Time now{}; machine.is_running() && now < Time(kCheckTimeMax);) {
    now = machine.run(now);
    if (byte_count > kOutputBytesMax)
      return programs.oracles.give_up("the check program prints more than 16 MiB");
  }
  result.inputs.merge(machine.inputs());
  if (!error.empty() || !machine.breakdown().empty()) {
    return programs.oracles.give_up("the check program: " +
                                    (error.empty() ? machine.breakdown() : error));
  }
  const std::optional<ProgramExit> exit = machine.exit();
  const bool has_succeeded = exit && exit->code == 0 && exit->signal == 0;
  std::vector<Finding> findings = findings_in(output, history, programs.doubt);
  // A check that has failed is better described by its end than by what it has printed.
  if (!has_succeeded)
    std::erase_if(findings, [](const Finding& one) { return one.oracle != Oracle::kRule; });
  programs.report(findings);
  const auto is_admitted = [&](const Finding& one) { return programs.is_admitted(one); };
  if (has_succeeded || programs.oracles.has_new_violation() ||
      !std::ranges::all_of(findings, is_admitted))
    return;
  if (!machine.lacks().empty()) {
    return programs.oracles.give_up("the check program fails, and the simulator lacks " +
                                    json_string(machine.lacks().begin()->first));
  }
  programs.report({failed_check(
      fmt::format("it {}{}", exit ? exit_text_of(*exit) : "does not end", log.last_words({})))});
}

}  // namespace tally::sim
