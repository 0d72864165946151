#include "sim/programs/nodes/test_role.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <tuple>

#include "core/check.h"
#include "core/text.h"
#include "sim/programs/findings/names.h"
#include "sim/programs/nodes/test_verdict.h"
#include "sim/programs/search/test_plans.h"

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
    if (crashes_.size() < kCountMax) crashes_.push_back(crash);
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
  stacks_.try_emplace(programs_.now(), std::move(stacks));
}

std::vector<Stack> TestRole::stacks_at(VirtualTime at) const {
  const auto kept = stacks_.lower_bound(at);
  return kept == stacks_.end() || kept->first - at > kMoment ? std::vector<Stack>() : kept->second;
}

// In an experiment, random numbers must not change with the order of threads.
void TestRole::set_seed(uint64_t seed) {
  if (programs_.setup.server_count() > 0) ProcessHost::set_seed(seed);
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
  CHECK(!began_at_, "no fault restarts the host of a test");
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

void TestRole::run_node() {
  notes_.clear();
  if (programs_.now() < begins_at_) return set_deadline(on_own_clock(begins_at_));
  if (!began_at_) {
    began_at_ = printed_at_ = programs_.now();
    launch(program_.launch().start);
    begin_experiment();
    program_.machine().close_input();
    return run_soon();
  }
  const Time next = program_.run(now());
  set_deadline(std::min({next, continue_watching(), on_own_clock(judge_if_over())}));
}

void TestRole::read_log(std::string_view line) {
  printed_at_ = programs_.now();
  output_.add(printed_at_, without_colours(line));
  repeats_.on_line(printed_at_, program_.print_count(), line);
  // A report takes longer with each test, and stacks can take a second.
  constexpr uint64_t kLookedAtMax = 5000;
  constexpr size_t kStacksMax = 8;
  if (!programs_.takes_stacks() || ++line_count_ > kLookedAtMax || stacks_.size() >= kStacksMax)
    return;
  const size_t count = output_.report().failed.size();
  if (std::exchange(failed_count_, count) < count)
    program_.machine().look_after_turn([this] { keep_stacks(program_.machine().stacks()); });
}

VirtualTime TestRole::deadline() const {
  if (calm_ == nullptr)
    return std::min(printed_at_ + kSilenceMax, programs_.calm_until() + kTestTimeMax);
  if (!healed_at_) return VirtualTime::max();
  return std::max(*healed_at_, programs_.calm_until()) + 10 * calm_->length +
         programs_.setup.recovers_within;
}

VirtualTime TestRole::judge_if_over() {
  const Machine& machine = program_.machine();
  if (is_judged_ || !(machine.is_running() || machine.exit())) return VirtualTime::max();
  result_.length = (machine.exit() ? programs_.now() : printed_at_) - *began_at_;
  result_.call_count = machine.call_count();
  result_.uses_loopback = machine.loopback_count() > 0;
  if (!machine.exit() && programs_.now() < deadline()) {
    prints_for_ever_ = repeats_.is_endless(programs_.now(), program_.print_count(), output_);
    if (!prints_for_ever_) return deadline();
  }
  judge();
  return VirtualTime::max();
}

std::string TestRole::why_late() const {
  std::string text = fmt::format("the program still runs after {} ms",
                                 with_commas((programs_.now() - programs_.calm_until()) / ms(1)));
  if (prints_for_ever_) return text + ", and keeps printing similar lines, but ends no test";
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

void TestRole::judge() {
  is_judged_ = true;
  program_.flush_lines();  // some runners name a test before it runs, and end the line afterwards
  const TestReport report = output_.report();
  const std::optional<ProgramExit> exit = program_.machine().exit();
  TestVerdict verdict = judge_test(report, {.node = number(),
                                            .exit = exit,
                                            .cause = program_.parting_end(),
                                            .crashes = crashes_,
                                            .last_words = program_.last_words(),
                                            .why_late = why_late()});
  if (exit) programs_.say(number(), program_.exit_text());
  for (const std::string& remark : verdict.remarks) programs_.findings.remark(remark);
  programs_.findings.call_vacuous(verdict.vacuity);
  result_.is_cut_short = verdict.is_cut_short;
  result_.skipped_count = report.skipped_count;
  std::vector<Finding>& findings = verdict.findings;
  for (const Finding& finding : findings) result_.failed.insert(fingerprint_of_test(finding));
  set_doubtful_aside(findings);
  const std::string& sought = programs_.spec.sought_clause;
  std::ranges::stable_sort(findings, {}, [&](const Finding& one) {
    return std::tuple(clause_of(one) != sought, std::ranges::count(aliases_of(one), sought) == 0,
                      fails_without_faults(one));
  });
  programs_.findings.report_independent(findings);
}

}  // namespace tally::sim
