#include "sim/programs/clients/check_program.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "core/text.h"
#include "core/user_text.h"
#include "sim/programs/machines/assertions.h"
#include "sim/programs/models/own_rules.h"
#include "sim/world/sim_tcp.h"

namespace tally::sim {

void run_check(Programs& programs, const HistoryText& history, RunResult& result) {
  constexpr Duration kCheckTimeMax = ms(600'000);
  constexpr size_t kOutputBytesMax = 16 << 20;
  const std::optional<Launch>& launch = programs.setup.check;
  if (!launch || programs.findings.is_decided()) return;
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
  options.on_line = [&](int descriptor, std::string_view line, const OutputWrites&) {
    byte_count += line.size() + 1;
    if (byte_count > kOutputBytesMax || read_printed_assertion(programs, {Who::kCheck}, line))
      return;
    if (!sanitizer_report_in(line).empty())
      programs.findings.remark("check prints a sanitizer's report");
    if (descriptor == 1) output.append(line).push_back('\n');
    if (!trimmed(line).empty()) log.add({}, line);
  };
  options.on_sdk_line = [&](std::string_view line) {
    read_sdk_line(programs, {Who::kCheck}, line);
  };
  options.on_death = [&](const Death& death) {
    if (death.own_signal != 0)
      programs.findings.remark("the process " + Endings().classify(death, {}).text());
  };
  Machine machine(std::move(options));
  const std::string error = machine.start(launch->start);
  machine.write_input(history.json);
  machine.close_input();
  for (Time now{}; machine.is_running() && now < Time(kCheckTimeMax);) {
    now = machine.run(now);
    if (byte_count > kOutputBytesMax)
      return programs.findings.give_up("the check program prints more than 16 MiB");
  }
  result.inputs.merge(machine.inputs());
  if (!error.empty() || !machine.breakdown().empty()) {
    return programs.findings.give_up("the check program: " +
                                     (error.empty() ? machine.breakdown() : error));
  }
  const std::optional<ProgramExit> exit = machine.exit();
  const bool has_succeeded = exit && exit->code == 0 && exit->signal == 0;
  Checked checked = read_check_output(output, history);
  std::vector<Finding>& findings = checked.findings;
  // A check that has failed is better described by its end than by what it has printed.
  if (!has_succeeded)
    std::erase_if(findings, [](const Finding& one) { return one.oracle != Oracle::kRule; });
  report_checked(checked, programs.findings);
  const auto is_admitted = [&](const Finding& one) { return programs.findings.is_admitted(one); };
  if (has_succeeded || programs.findings.is_decided() ||
      !std::ranges::all_of(findings, is_admitted))
    return;
  if (!machine.lacks().empty()) {
    return programs.findings.give_up("the check program fails, and the simulator lacks " +
                                     json_string(machine.lacks().begin()->first));
  }
  programs.findings.report(
      failed_check("it " + (exit ? exit_text_of(*exit) : "does not end") + log.last_words({})));
}

}  // namespace tally::sim
