#include "sim/programs/nodes/test_role.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <tuple>

#include "core/check.h"
#include "core/text.h"
#include "sim/plan/fault_kinds.h"
#include "sim/programs/findings/names.h"
#include "sim/programs/search/delay_plans.h"
#include "sim/programs/search/test_plans.h"
#include "sim/world/fault_runner.h"
#include "sim/world/stages.h"

namespace tally::sim {
namespace {

// Nothing tells how long the run without faults should take. `go test` waits as long.
constexpr Duration kSilenceMax = std::chrono::minutes(10);

std::string fingerprint_of_test(const Finding& finding) {
  return fingerprint(Violation{Oracle::kTest, clause_of(finding), {}});
}

}  // namespace

// A test may crash its own processes on purpose, and its files are no logs. So neither is judged.
TestRole::TestRole(Programs& programs, NodeRecords& records, uint32_t number)
    : ProcessHost(programs, records, number) {
  program_.on_crash([this](const Ending& crash) {
    constexpr size_t kCountMax = 1000;
    if (attempt_->crashes.size() < kCountMax) attempt_->crashes.push_back(crash);
    return false;
  });
  // A runtime cannot be asked in the middle of its exit.
  program_.on_failed_end([this] {
    if (programs_.takes_stacks()) keep_stacks(program_.machine().thread_stacks());
  });
}

void TestRole::keep_stacks(std::vector<Stack> stacks) {
  for (Stack& stack : stacks) stack.machine = to_string(programs_.who(number()));
  std::ranges::stable_sort(stacks, {}, [](const Stack& one) { return own_frame(one).is_library; });
  attempt_->stacks.try_emplace(programs_.now(), std::move(stacks));
}

std::vector<Stack> TestRole::stacks_at(VirtualTime at) const {
  if (!attempt_) return {};
  const auto kept = attempt_->stacks.lower_bound(at);
  return kept == attempt_->stacks.end() || kept->first - at > kMoment ? std::vector<Stack>()
                                                                      : kept->second;
}

// In an experiment, random numbers must not change with the order of threads.
void TestRole::set_seed(uint64_t seed) {
  if (programs_.setup.server_count() > 0) ProcessHost::set_seed(seed);
}

void TestRole::end_boot() {
  program_.machine().set_seed(machine_seed(programs_.spec.seed, number()));
  begin_experiment();
}

void TestRole::begin_experiment() {
  const RunSpec& spec = programs_.spec;
  if (programs_.setup.server_count() > 0) return;
  if (spec.redraw)
    program_.machine().mix_threads(to_local_time(spec.redraw->from), spec.redraw->seed);
  if (spec.second_hold)
    program_.machine().hold_next_turn(to_local_time(spec.second_hold->at),
                                      spec.second_hold->length);
}

void TestRole::create_node() {
  CHECK(start_count() == 1, "no fault restarts the host of a test");
  narrate_name();
  run_soon();
}

void TestRole::on_cluster_ready() {
  begins_at_ = programs_.calm_until();
  if (state() == State::kUp) run_soon();
}

void TestRole::heal() {
  resume();
  healed_at_ = programs_.now();
  run_soon();
}

// Nothing but the test may show that the application works again, so that gets all its time.
void TestRole::on_cluster_recovered() {
  if (!programs_.setup.tests_after_healing || is_judged_) return;
  begins_at_ =
      *healed_at_ + (programs_.faults.has_begun() ? programs_.setup.recovers_within : Duration(0));
  run_soon();
}

void TestRole::run_node() {
  notes_.clear();
  if (!attempt_) {
    if (programs_.now() < begins_at_) return set_deadline(on_own_clock(begins_at_));
    begins_at_ = VirtualTime::max();
    const bool is_timed = calm_ != nullptr && !calm_->is_cut_short;
    attempt_ = std::make_unique<Attempt>(programs_.now(), is_timed ? 10 * calm_->call_count : 0);
    if (programs_.setup.tests_after_healing && !is_load_)
      programs_.say(number(), "was only load so far, and its next run decides",
                    TraceLine::kDecidingRun);
    launch(program_.launch().start);
    const bool has_boot = is_lone_test(programs_.spec) && has_stages(programs_.spec.params);
    has_boot ? program_.machine().stop_after_solo() : begin_experiment();
    program_.machine().close_input();
    return run_soon();
  }
  const Time next = program_.run(now());
  set_deadline(std::min({next, continue_watching(), on_own_clock(judge_if_over())}));
}

void TestRole::read_log(std::string_view line) {
  attempt_->printed_at = programs_.now();
  attempt_->output.add(attempt_->printed_at, without_colours(line));
  attempt_->repeats.on_line(attempt_->printed_at, program_.print_count(), line);
  // A report takes longer with each test, and stacks can take a second.
  constexpr uint64_t kLookedAtMax = 5000;
  constexpr size_t kStacksMax = 8;
  if (!programs_.takes_stacks() || ++attempt_->line_count > kLookedAtMax ||
      attempt_->stacks.size() >= kStacksMax)
    return;
  const size_t count = attempt_->output.report().failed.size();
  if (std::exchange(attempt_->failed_count, count) < count)
    program_.machine().look_after_turn([this] { keep_stacks(program_.machine().stacks()); });
}

VirtualTime TestRole::deadline() const {
  if (calm_ == nullptr)
    return std::min(attempt_->printed_at + kSilenceMax, attempt_->began_at + kTestTimeMax);
  if (!healed_at_) return VirtualTime::max();
  return std::max(*healed_at_, attempt_->began_at) + 10 * calm_->length +
         programs_.setup.recovers_within;
}

// The seeds of a boot have the same hash seeds, so a boot must be worth it: an interpreter's
// imports are, and the work of a dynamic linker is not. Real time must not decide, so calls do.
bool TestRole::has_long_solo() const {
  constexpr uint64_t kCallsMin = 200;
  const Machine& machine = program_.machine();
  const uint64_t count = machine.solo_call_count().value_or(0);
  return is_lone_test(programs_.spec) && !programs_.setup.has_first_start() &&
         programs_.setup.client_count == 0 && count >= kCallsMin &&
         3 * count >= machine.call_count();
}

VirtualTime TestRole::judge_if_over() {
  const Machine& machine = program_.machine();
  if (is_judged_ || !(machine.is_running() || machine.exit())) return VirtualTime::max();
  if (is_load_ == programs_.setup.tests_after_healing) {
    result_.length = (machine.exit() ? programs_.now() : attempt_->printed_at) - attempt_->began_at;
    result_.call_count = machine.call_count();
  }
  result_.has_long_solo = has_long_solo();
  result_.uses_loopback = machine.loopback_count() > 0;
  if (!machine.exit() && programs_.now() < deadline()) {
    attempt_->prints_for_ever =
        attempt_->repeats.is_endless(programs_.now(), program_.print_count(), attempt_->output);
    if (!attempt_->prints_for_ever) return deadline();
  }
  program_.flush_lines();  // some runners name a test before it runs, and end the line afterwards
  if (machine.exit()) programs_.say(number(), program_.exit_text());
  TestVerdict verdict = verdict_of(attempt_->output.report());
  const auto is_new = [&](const Finding& one) { return !programs_.findings.is_known(one); };
  if (is_load_ && !(programs_.spec.plan.empty() && std::ranges::any_of(verdict.findings, is_new))) {
    end_load();
    return programs_.now();
  }
  judge(std::move(verdict));
  return VirtualTime::max();
}

void TestRole::end_load() {
  if (has_node()) programs_.say(number(), "is killed, because it does not end as load");
  program_.machine().kill();
  attempt_.reset();
  is_load_ = false;
}

std::string TestRole::why_late() const {
  std::string text = fmt::format("the program still runs after {} ms",
                                 with_commas((programs_.now() - attempt_->began_at) / ms(1)));
  if (attempt_->prints_for_ever)
    return text + ", and keeps printing similar lines, but ends no test";
  if (calm_ == nullptr || calm_->is_cut_short) return text;
  return text +
         fmt::format(", although it takes {} ms without faults (--set duration_ms=N adds time)",
                     with_commas(calm_->length / ms(1)));
}

bool TestRole::fails_without_faults(const Finding& finding) const {
  return calm_ == nullptr || calm_->failed.contains(fingerprint_of_test(finding));
}

// A test that has passed despite a lack shows that it can do without. Any other may fail for that.
void TestRole::set_doubtful_aside(std::vector<Finding>& findings) {
  const Machine& machine = program_.machine();
  std::set<std::string> lacks;
  for (const auto& [lack, count] : machine.lacks()) lacks.insert(lack);
  for (const Finding& finding : findings) {
    for (const std::string& lack : machine.refusals_quoted_in(finding.message.text()))
      lacks.insert(lack);
  }
  result_.lacks = lacks;
  for (const auto& [lack, count] : machine.refusals()) result_.lacks.insert(lack);
  for (const std::string& lack : lacks) programs_.findings.remark("the simulator lacks " + lack);
  for (const std::string& lack : programs_.setup.harmless_lacks) lacks.erase(lack);
  if (lacks.empty()) return;

  const bool has_new_lack = calm_ == nullptr || !std::ranges::includes(calm_->lacks, lacks);
  std::vector<std::string> messages;
  std::erase_if(findings, [&](const Finding& one) {
    if (!has_new_lack && !fails_without_faults(one)) return false;
    programs_.findings.remark("a lack may explain the failure of " + short_clause_of(one));
    messages.push_back(one.message.text());
    return true;
  });
  const auto is_new = [&](const Finding& one) { return !programs_.findings.is_known(one); };
  if (messages.empty() || std::ranges::any_of(findings, is_new)) return;
  programs_.findings.give_up(
      fmt::format("the simulator lacks {}. That may be why {}{}", fmt::join(lacks, ", "),
                  messages.size() > 1 ? fmt::format("{} tests fail. First, ", messages.size()) : "",
                  messages.front()));
}

TestVerdict TestRole::verdict_of(const TestReport& report) const {
  return judge_test(report, {.node = number(),
                             .exit = program_.machine().exit(),
                             .cause = program_.parting_end(),
                             .crashes = attempt_->crashes,
                             .last_words = program_.last_words(),
                             .why_late = why_late()});
}

// A log line of Go looks like a failed check, so only one that the run without faults lacks counts.
void TestRole::doubt_overshadowed(const TestReport& report) {
  result_.logged = report.logged;
  for (const FailedTest& test : report.overshadowed) {
    if (calm_ == nullptr || calm_->logged.contains(test.log_name())) continue;
    const std::string text =
        fmt::format("{} may fail too. Only with faults, it says: {}", clause_from(test.name),
                    LogQuote(test.reason.back()).symptom());
    programs_.findings.remark(text);
    programs_.findings.doubt(text);
  }
}

void TestRole::remark_on_made_up() {
  std::string asked;
  for (const auto& [what, is_asked_for] : program_.machine().made_up()) {
    if (is_asked_for) add_to_list(asked, ", ", what);
  }
  if (!asked.empty()) programs_.findings.remark("the test asks for what is made up: " + asked);
}

std::string TestRole::differences_from_shell() const {
  const ClusterSetup& setup = programs_.setup;
  const bool is_command = !setup.own_folder.empty();
  std::string text = fmt::format(
      "Unlike in a shell, the date is {} ({} sets it), and your variables are dropped{}",
      setup.date, is_command ? "--date" : "the field `date`",
      is_command ? " (--env passes one)" : "");
  const auto add = [&](const char* title, const auto& all) {
    std::string names;
    for (const auto& [name, ignored] : all) add_to_list(names, ", ", name);
    if (!names.empty()) text += fmt::format(". {}: {}", title, names);
  };
  add("It was refused", program_.machine().refusals());
  add("Its calls got made-up answers for", program_.machine().made_up());
  return text;
}

// A test that was not written for faults fails by them, however right the servers are.
void TestRole::explain(Finding& finding) const {
  const ClusterSetup& setup = programs_.setup;
  if (setup.server_count() == 0 || is_load_) return;
  if (setup.tests_after_healing && programs_.spec.plan.empty()) {
    if (programs_.findings.is_known(finding)) return;
    finding = {.oracle = Oracle::kSetup,
               .rule = "the test cannot pass twice",
               .message =
                   "test_after_healing needs a test that can pass twice, but without any "
                   "fault, its second run fails: " +
                   finding.message,
               .scene = finding.scene};
  } else if (setup.tests_after_healing) {
    if (calm_ != nullptr && fails_without_faults(finding)) {
      finding.message += FailureText::sentence("It fails without faults too");
    } else if (programs_.faults.has_begun()) {
      finding.message += FailureText::sentence(
          fmt::format("This run began {} ms (recovers_within_ms) or more after the last fault",
                      with_commas(setup.recovers_within / ms(1))));
    }
  } else if (calm_ != nullptr && !fails_without_faults(finding)) {
    const VirtualTime at = finding.scene ? finding.scene->at : programs_.now();
    std::string lasting;
    for (const FaultRunner::Hit& hit : programs_.faults.hits_since(at - kMoment)) {
      const FaultKind kind = hit.fault.kind();
      const bool is_over = traits_of(kind).is_instant && hit.begun_at < at - kMoment;
      if (hit.begun_at <= at && !is_over && !is_delay(kind) && kind != MOVE_ADDRESS)
        add_to_list(lasting, "; ", hit.text(programs_.node_names()));
    }
    if (lasting.empty()) return;
    finding.is_offered = false;
    finding.message += FailureText::sentence("It fails during a fault: " + lasting);
    finding.message += FailureText::sentence(
        "If the test is not meant to outlast faults, add `test_after_healing: true` to the cluster "
        "file");
  }
}

void TestRole::judge(TestVerdict verdict) {
  is_judged_ = true;
  for (const std::string& remark : verdict.remarks) programs_.findings.remark(remark);
  programs_.findings.call_vacuous(verdict.vacuity);
  result_.is_cut_short = verdict.is_cut_short;
  const TestReport report = attempt_->output.report();
  result_.skipped_count = report.skipped_count;
  doubt_overshadowed(report);
  remark_on_made_up();
  std::vector<Finding>& findings = verdict.findings;
  for (const Finding& finding : findings) result_.failed.insert(fingerprint_of_test(finding));
  set_doubtful_aside(findings);
  const std::string& sought = programs_.spec.sought_clause;
  std::ranges::stable_sort(findings, {}, [&](const Finding& one) {
    return std::tuple(clause_of(one) != sought, std::ranges::count(aliases_of(one), sought) == 0,
                      fails_without_faults(one));
  });
  const auto is_known = [&](const Finding& one) { return programs_.findings.is_known(one); };
  if (verdict.unread && !findings.empty() && std::ranges::all_of(findings, is_known))
    findings = {*verdict.unread};
  for (Finding& finding : findings) {
    const bool is_broken = fails_without_faults(finding) && (calm_ || programs_.spec.plan.empty());
    explain(finding);
    if (is_broken) finding.message += FailureText::sentence(differences_from_shell());
  }
  programs_.findings.report_independent(findings);
}

}  // namespace tally::sim
