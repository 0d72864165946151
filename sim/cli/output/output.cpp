#include "sim/cli/output/output.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <cstdio>
#include <string_view>
#include <system_error>

#include "core/cli/memory_limit.h"
#include "core/text.h"
#include "sim/cli/output/dropped_variables.h"
#include "sim/cli/output/style.h"
#include "sim/cli/output/wording.h"
#include "sim/explain/activity.h"
#include "sim/explain/layout.h"
#include "sim/explain/plain_words.h"
#include "sim/explain/properties.h"
#include "sim/explain/work_table.h"
#include "sim/plan/declared.h"
#include "sim/plan/failure_id.h"
#include "sim/plan/levels.h"
#include "sim/plan/params.h"
#include "sim/plan/plan.h"
#include "tally_commit.h"

namespace tally::tools {

using sim::RunResult;
using sim::RunSpec;
using sim::Violation;

std::string& program_name() {
  static std::string name = "tallysim";
  return name;
}

int exit_code(RunResult::Verdict verdict) {
  switch (verdict) {
    case RunResult::Verdict::kOk: return kExitOk;
    case RunResult::Verdict::kViolation: return kExitViolation;
    case RunResult::Verdict::kVacuous:
    case RunResult::Verdict::kUndecided: return kExitUndecided;
    case RunResult::Verdict::kUnsupported: return kExitUnsupported;
  }
  return kExitEnvironment;
}

// A set-up that fails is an error in the cluster file.
int exit_code(const RunResult& result) {
  return result.violates(sim::Oracle::kSetup) ? kExitUsage : exit_code(result.verdict);
}

std::string short_fingerprint(const Violation& violation) {
  if (violation.short_clause.empty()) return {};
  return fingerprint(Violation{violation.oracle, violation.short_clause, {}});
}

sim::FailureText message_of(const RunResult& result) {
  return result.violation ? result.violation->message : result.reason;
}

namespace {

Json json_of_violation(const Violation& violation) {
  Json all = Json::object({{"oracle", name_of(violation.oracle)},
                           {"message", violation.message.text()},
                           {"event", violation.event},
                           {"fingerprint", fingerprint(violation)},
                           {"id", sim::failure_id(name_of(violation.oracle), violation.clause)}});
  if (!violation.short_clause.empty()) all.add("case", short_fingerprint(violation));
  return all;
}

std::string network_text(const sim::Params::Network& network) {
  std::string text;
  for (const auto& [verb, ppm] : {std::pair("loses", network.loss_ppm()),
                                  {"repeats", network.duplicate_ppm() + network.replay_ppm()}}) {
    if (ppm > 0)
      sim::add_to_list(text, " and ",
                       fmt::format("{} {:g} %", verb, static_cast<double>(ppm) / 10'000));
  }
  return text.empty() ? text : ", on a network that " + text + " of the messages";
}

}  // namespace

Json violation_json(const RunResult& result) {
  return result.violation ? json_of_violation(*result.violation) : Json();
}

void add_also(const RunResult& result, Json& line) {
  if (!result.test) return;
  Json all = Json::array();
  for (const Violation& one : result.also) all.push(json_of_violation(one));
  line.add("also", all);
}

std::string also_text(const RunResult& result) {
  std::string text;
  for (const Violation& one : result.also)
    text += sim::wrapped("also: ", one.clause) + sim::message_text(one.message);
  return text;
}

std::string level_text(const RunSpec& spec) {
  if (!is_tallys_own(spec.subject)) return {};
  return fmt::format(", {} level", sim::level_name(spec.params));
}

std::string run_header_text(const RunSpec& spec) {
  const std::string origin =
      spec.variation_of.empty() ? "" : "; begins like the scenario " + printable(spec.variation_of);
  const sim::Params& params = spec.params;
  if (sim::is_raft_level(params)) {
    return fmt::format("seed {}, commit {}{}, {} planned\nsimulated: Raft alone, on {}\n",
                       spec.seed, commit_id(), level_text(spec), counted(spec.moves.size(), "move"),
                       counted(static_cast<uint64_t>(params.nodes()), "node"));
  }
  return sim::wrapped_lines(
      fmt::format("seed {}, commit {}{}, {} planned{}\nsimulated: {}{}\n", spec.seed, commit_id(),
                  level_text(spec), counted(spec.plan.size(), "fault"), origin,
                  spec.subject.source.command
                      ? printable(spec.subject.source.command->argument(0))
                      : counted(static_cast<uint64_t>(params.nodes()), "node") + " and " +
                            counted(static_cast<uint64_t>(params.workload().clients()), "client"),
                  network_text(params.network())));
}

std::string parameters_text(const RunSpec& spec) {
  std::string params = sim::params_text(shown_params(spec.subject, spec.params));
  for (size_t end = params.find(" } "); end != std::string::npos; end = params.find(" } ", end)) {
    params.replace(end, 3, " }\n  ");  // put each group of parameters on its own line
  }
  const std::string strategies =
      spec.strategies.empty()
          ? ""
          : sim::wrapped("strategies: ", fmt::to_string(fmt::join(spec.strategies, ", ")));
  return strategies +
         fmt::format("parameters (explained in Tally's file scenario.proto):\n  {}\n", params);
}

std::string run_header_json(const RunSpec& spec) {
  Json header =
      Json::object({{"seed", spec.seed},
                    {"commit", commit_id()},
                    {"level", sim::level_name(spec.params)},
                    {"faults_planned", spec.plan.size()},
                    {"parameters", sim::params_text(shown_params(spec.subject, spec.params))}});
  if (!spec.strategies.empty()) header.add("strategies", Json::array_of(spec.strategies));
  return header.line();
}

namespace {

sim::Properties properties_of(const RunResult& result) {
  sim::Properties all;
  for (const sim::Property& property : result.properties) add_property(property, all);
  return all;
}

// Returns a line with the kinds of faults that had an effect, and how often. It may be empty.
std::string faults_text(const RunResult& result) {
  std::string text;
  for (size_t kind = 0; kind < result.faults_fired.size(); ++kind) {
    if (result.faults_fired[kind] == 0) continue;
    sim::add_to_list(
        text, ", ",
        fmt::format("{} x {}", result.faults_fired[kind],
                    sim::fault_words(sim::fault_name(static_cast<sim::FaultKind>(kind)))));
  }
  if (result.faults_without_effect > 0) {
    sim::add_to_list(text, "; ",
                     fmt::format("{}{} had no effect", result.faults_without_effect,
                                 text.empty() ? "" : " more"));
  }
  return labelled("faults", text);
}

std::string violation_text(const RunResult& result) {
  if (!result.violation)
    return result.reason.empty() ? "" : "\n" + sim::message_text(result.reason).erase(0, 2);
  constexpr std::string_view kWord = "VIOLATION";
  const Violation& violation = *result.violation;
  return "\n" +
         sim::wrapped("", fmt::format("{} of {} at event {}: {}", kWord, name_of(violation.oracle),
                                      violation.event, violation.clause))
             .replace(0, kWord.size(), badge(kWord, kExitViolation)) +
         sim::message_text(violation.message) + sim::wrapped_lines(result.reason);
}

std::string excuse_rows(const RunResult& result) {
  std::string text;
  for (const auto& [reason, count] : result.excuses)
    text +=
        labelled("note", fmt::format("{} ({})", sim::excuse_words(reason), counted(count, "time")));
  if (!result.liveness_excused) return text;
  return text + labelled("note",
                         "liveness excused: the faults left the healed nodes unable to elect a "
                         "leader, so their "
                         "lack of progress is not a violation");
}

// Returns what a passing run has checked, and what the user can try next.
std::string advice_text(const RunResult& result, const sim::Subject& subject,
                        const std::string& flags) {
  if (result.is_unsupported()) {
    return labelled("note",
                    "this is a limit of the simulator, and says nothing about the programs") +
           labelled("next", "--calls shows their last system calls");
  }
  return wording_of(subject).after_run(result, flags);
}

}  // namespace

std::string excuses_text(const sim::ExcuseCounts& excuses) {
  std::string text;
  for (const auto& [reason, count] : excuses) {
    sim::add_to_list(text, ", ", fmt::format("{} {}", reason, with_commas(count)));
  }
  return text.empty() ? text : "declined or excused: " + text + "\n";
}

std::string result_text(const RunResult& result, const sim::Subject& subject,
                        const std::string& outcome, const std::string& flags, uint64_t wall_ns) {
  uint64_t fired = 0;
  for (const uint64_t count : result.faults_fired) fired += count;
  std::string tables =
      fired == 0 && !subject.source.command ? sim::activity_text(result.activity) : "";
  tables += work_text(result.work) + properties_text(properties_of(result));
  if (result.scene) tables += stacks_text(result.scene->stacks);
  const Wording& wording = wording_of(subject);
  if (!tables.empty() && !subject.source.command) tables.insert(0, "\n");
  std::string text = sim::wrapped_lines(tables) + violation_text(result);
  if (result.violation && !subject.source.command)
    text += wording.after_violation(*result.violation);
  text += also_text(result);
  text += "\n" + outcome + faults_text(result);
  std::string tested = fmt::format(
      "{} in {} simulated ms ({} ms real)", counted(result.event_count, "event"),
      with_commas(result.sim_time.count() / 1'000'000), with_commas(wall_ns / 1'000'000));
  if (!subject.faults.empty() || !subject.source.empty()) tested += ", " + counted(fired, "fault");
  if (subject.reports(NoteKind::committed)) {
    tested += fmt::format(", {} {} committed", with_commas(result.committed_count),
                          result.committed_count == 1 ? "entry" : "entries");
  }
  text += labelled("tested", tested);
  text += wording.checked(result) + machine_row(result.reached) + excuse_rows(result) +
          remark_rows(result.remarks) +
          dropped_variables_row(subject, result.test ? &*result.test : nullptr, result.is_ok()) +
          advice_text(result, subject, flags);
  text += labelled_command("replay", run_command_line(result.seed, flags));
  text +=
      fmt::format("verdict {}, digest {:016x}\n", sim::to_string(result.verdict), result.digest);
  return text + verdict_line(result);
}

std::string result_json(const RunResult& result, const std::string& replay, uint64_t wall_ns) {
  uint64_t fired = 0;
  for (const uint64_t count : result.faults_fired) fired += count;
  const Json ops = Json::object({{"ok", result.ops.ok},
                                 {"unknown", result.ops.unknown},
                                 {"rejected", result.ops.rejected},
                                 {"failed", result.ops.failed}});
  Json all = Json::object(
      {{"verdict", sim::to_string(result.verdict)},
       {"seed", result.seed},
       {"digest", fmt::format("{:016x}", result.digest)},
       {"events", result.event_count},
       {"sim_ns", result.sim_time.count()},
       {"wall_ns", wall_ns},
       {"ops", ops},
       {"violation", violation_json(result)},
       {"reason", Json::null_if_empty(result.reason)},
       {"faults", Json::object({{"fired", fired}, {"idle", result.faults_without_effect}})},
       {"excused", Json::object_of(result.excuses)},
       {"remarks", Json::object_of(result.remarks)},
       {"activity", sim::activity_json(result.activity)},
       {"work", work_json(result.work)},
       {"properties", properties_json(properties_of(result))},
       {"replay", replay}});
  add_also(result, all);
  return all.line();
}

std::string run_command_line(uint64_t seed, const std::string& flags) {
  return fmt::format("{} run --seed {}{}", program_name(), seed, flags);
}

std::string known_line(const std::string& text) {
  std::string line = "known: \"";
  for (const char c : printable(text)) line.append(c == '"' || c == '\\' ? "\\" : "").push_back(c);
  return line + '"';
}

std::string printable_lines(std::string_view text) {
  std::string lines;
  for (size_t end = 0; (end = text.find('\n')) != std::string_view::npos;
       text.remove_prefix(end + 1)) {
    lines += printable(text.substr(0, end)) + "\n";
  }
  return lines + printable(text);
}

std::string remarks_text(const std::map<std::string, uint64_t>& remarks) {
  std::string text;
  for (const auto& [remark, count] : remarks) {
    text += fmt::format("remark: {} ({})\n", printable(remark), counted(count, "time"));
  }
  return text;
}

std::string remark_rows(const std::map<std::string, uint64_t>& remarks) {
  std::string text;
  for (const auto& [remark, count] : remarks)
    text += labelled("remark", fmt::format("{} ({})", remark, counted(count, "time")));
  return text;
}

std::string machine_row(const std::map<std::string, uint64_t>& counts) {
  const auto count_of = [&](const char* name) {
    return counts.contains(name) ? counts.at(name) : 0;
  };
  if (count_of(sim::kMachineCommands) + count_of(sim::kMachineLoads) == 0) return {};
  const uint64_t queries = count_of(sim::kMachineQueries);
  const uint64_t expiries = count_of(sim::kMachineExpiries);
  std::string text =
      fmt::format("{}, {} {}, {} {}, {}", counted(count_of(sim::kMachineCommands), "command"),
                  with_commas(queries), queries == 1 ? "query" : "queries", with_commas(expiries),
                  expiries == 1 ? "expiry" : "expiries",
                  counted(count_of(sim::kMachineLoads), "loaded snapshot"));
  if (const uint64_t updates = count_of(sim::kMachineUpdates); updates > 0) {
    text += fmt::format(", {}, {}", counted(updates, "update"),
                        counted(count_of(sim::kMachineRollbacks), "rollback"));
  }
  return labelled("class", text);
}

std::string changed_inputs_text(const std::vector<std::string>& changes) {
  constexpr size_t kShownMax = 10;
  std::string text;
  for (size_t i = 0; i < std::min(kShownMax, changes.size()); ++i)
    text += "input: " + changes[i] + "\n";
  if (changes.size() <= kShownMax) return text;
  return text + fmt::format("input: and {} more\n", changes.size() - kShownMax);
}

int flush_after(const std::function<int()>& command) {
  int code = kExitEnvironment;
  bool written = true;
  exit_at_memory_limit(program_name(), kExitEnvironment);
  try {
    code = command();
    // fmt::print throws this exception if it cannot write to stdout, for example because stdout is
    // closed or the disk is full.
  } catch (const std::system_error&) {
    written = false;
  }
  // Exit with an error if writing to stdout has failed, because the user then has not seen the
  // result of the simulation.
  if (written && std::fflush(stdout) == 0 && std::ferror(stdout) == 0) return code;
  std::fputs((program_name() + ": cannot write to stdout, so the result is lost\n").c_str(),
             stderr);
  return kExitEnvironment;
}

}  // namespace tally::tools
