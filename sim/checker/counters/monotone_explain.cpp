// MonotoneSolver checks the history of a counter that only grows or only falls. When it finds a
// violation, the user needs to know which operations are involved and why. This file writes that
// explanation.
#include <fmt/format.h>

#include "core/text.h"
#include "sim/checker/counters/monotone_solver.h"

namespace tally::sim::checker {

bool MonotoneSolver::explain_overlap(uint32_t p) {
  const Completed& op = completed_op(p);
  why_.blame(op.index);
  why_.contradictory = true;
  if (p == 0) {
    why_.text =
        fmt::format("Counter {} starts at {} and only {}, yet {} saw {}.", quoted(ops_.name),
                    ops_.initial, direction(), describe_op(op.index), op.pre);
    return false;
  }
  const Completed& other = completed_op(p - 1);
  why_.blame(other.index);
  why_.text = fmt::format(
      "Counter {}: {} needs the value {}, but {} took the counter from {} to {} in one step, and "
      "the counter only {}.",
      quoted(ops_.name), describe_op(op.index), op.pre, describe_op(other.index), other.pre,
      other.post, direction());
  if (op.pre == other.pre) {
    why_.text = fmt::format(
        "Counter {}: {} and {} both started from the value {}, although the counter only {}.",
        quoted(ops_.name), describe_op(op.index), describe_op(other.index), op.pre, direction());
  }
  return false;
}

bool MonotoneSolver::explain_unfillable_gap(uint32_t p, uint64_t from) {
  why_.blame(completed_op(p).index);
  std::string source = "its starting value";
  if (p > 0) {
    source = describe_op(completed_op(p - 1).index);
    why_.blame(completed_op(p - 1).index);
  }
  why_.text = fmt::format(
      "Counter {}: {} needs the value {}, but the highest known value before that is {}, from {}, "
      "and "
      "no increment can account for the difference.",
      quoted(ops_.name), describe_op(completed_op(p).index), completed_op(p).pre, value_at(from),
      source);
  if (is_falling_) {
    why_.text = fmt::format(
        "Counter {}: {} needs the value {}, but the lowest known value before that is {}, from {}, "
        "and "
        "no decrement can account for the difference.",
        quoted(ops_.name), describe_op(completed_op(p).index), completed_op(p).pre, value_at(from),
        source);
  }
  return false;
}

bool MonotoneSolver::explain_order(uint32_t earlier, uint32_t later) {
  why_.blame(completed_op(earlier).index);
  why_.blame(completed_op(later).index);
  why_.contradictory = true;
  why_.text = fmt::format(
      "Counter {} only {}, so the values show that {} took effect before {}. But the second of "
      "these operations returned before the first was invoked.",
      quoted(ops_.name), direction(), describe_op(completed_op(earlier).index),
      describe_op(completed_op(later).index));
  return false;
}

bool MonotoneSolver::explain_baseless_refusal(const Refusal& refusal) {
  why_.blame(refusal.index);
  why_.contradictory = true;
  why_.text = fmt::format(
      "Counter {} starts at {} and only {}, so it never had a value at which {} should have been "
      "refused.",
      quoted(ops_.name), ops_.initial, direction(), describe_op(refusal.index));
  return false;
}

bool MonotoneSolver::explain_too_late(uint32_t p, const Refusal& refusal) {
  why_.blame(refusal.index);
  why_.blame(completed_op(p).index);
  // The refusal and operation `p` contradict each other if the refusal means "too high". But the
  // refusal could also mean "too low" (below refusal.low). So the two operations prove the
  // violation on their own only if the counter was never below refusal.low.
  why_.contradictory = initial_ >= refusal.low;
  why_.text = fmt::format(
      "Counter {}: {} was refused, so the value had passed {} by then. But {} took effect before "
      "the counter passed that value, and it was invoked only after the refusal had returned.",
      quoted(ops_.name), describe_op(refusal.index), value_at(refusal.high),
      describe_op(completed_op(p).index));
  return false;
}

// Writes the error message for a wrong refusal: for example, the server refused "add 1 if the
// result is at least 5" although the counter was already 7.
// REQUIRES: the refused increment has no maximum.
void MonotoneSolver::explain_refusal_above_min(const Refusal& refusal, uint32_t too_low_op_count) {
  why_.blame(refusal.index);
  std::string proof;
  // The server refused an increment as if the counter were too low. For the error message, find an
  // operation that had already seen a high enough value. Skip the first `too_low_op_count`
  // operations, because the counter was still too low after each of them.
  for (uint32_t p = too_low_op_count; p < completed_count_ && proof.empty(); ++p) {
    if (completed_op(p).ret >= refusal.invoke) continue;
    why_.blame(completed_op(p).index);
    why_.contradictory = true;
    proof = describe_op(completed_op(p).index) + " had already returned";
  }
  for (uint32_t r : late_refusals_) {
    if (!proof.empty()) break;
    if (refusals_[r].ret >= refusal.invoke || too_low_op_count == completed_count_) continue;
    if (refusals_[r].high < height_after(too_low_op_count)) continue;
    why_.blame(refusals_[r].index);
    why_.blame(completed_op(too_low_op_count).index);
    proof = fmt::format("{} had already been refused because the value had passed {}",
                        describe_op(refusals_[r].index), value_at(refusals_[r].high));
  }
  why_.text = fmt::format(
      "Counter {}: {} can only have been refused before the value {} was reached, but it was "
      "invoked when {}.",
      quoted(ops_.name), describe_op(refusal.index), value_at(refusal.low),
      proof.empty() ? "that value must already have been reached" : proof);
}

// Builds the part of an error message that names the expected counter value and the evidence for
// it, such as a read that returned this value.
std::string MonotoneSolver::describe_goal(const Stage& stage) {
  if (stage.is_exact() && stage.completed_op < completed_count_) {
    why_.blame(completed_op(stage.completed_op).index);
    return fmt::format("{} starts from {}", describe_op(completed_op(stage.completed_op).index),
                       value_at(stage.low));
  }
  for (uint32_t r : late_refusals_) {
    if (refusals_[r].high + 1 != stage.low || refusals_[r].ret != stage.deadline) continue;
    why_.blame(refusals_[r].index);
    return fmt::format("{} was refused, so the value had passed {} by then",
                       describe_op(refusals_[r].index), value_at(stage.low - 1));
  }
  return fmt::format("the value {} must be reached", value_at(stage.low));
}

// Returns text for an error message that says where the counter's last known value came from: the
// previous successful operation, or "its starting value".
std::string MonotoneSolver::describe_start(const Stage& stage) {
  if (stage.completed_op == 0) return "its starting value";
  why_.blame(completed_op(stage.completed_op - 1).index);
  return describe_op(completed_op(stage.completed_op - 1).index);
}

// Returns the deadline `stage.deadline` as text to append to an error message, such as " by time
// 100". Returns "" if there is no deadline.
std::string MonotoneSolver::describe_deadline(const Stage& stage) {
  if (stage.deadline == kTimeMax) return {};
  for (uint32_t p = stage.completed_op; p < completed_count_; ++p) {
    if (completed_op(p).ret != stage.deadline) continue;
    why_.blame(completed_op(p).index);
    return fmt::format(" before {} returned", describe_op(completed_op(p).index));
  }
  for (const Refusal& refusal : refusals_) {
    if (refusal.ret != stage.deadline || refusal.timing != Refusal::Timing::kLate) continue;
    why_.blame(refusal.index);
    return fmt::format(" before {} returned", describe_op(refusal.index));
  }
  return fmt::format(" by time {}", stage.deadline);
}

// Returns the index of the first stage that the error message must mention. A stage is a rise of
// the counter that unanswered increments must add up to.
//
// The last few stages are often impossible even on their own, so the message can omit the earlier
// ones. The function tries stage `last` alone, then the last 2 stages, then the last 4, and so on.
// If none of these groups proves to be impossible, it returns 0, so that no stage is omitted.
// REQUIRES: no choice of increments works for all of the stages 0 to `last`.
uint32_t MonotoneSolver::first_stage_to_report(uint32_t last) const {
  CheckOptions options;
  options.budget = 20'000;
  options.memory_bytes = uint64_t{64} << 20;
  for (uint32_t count = 1; count <= last; count *= 2) {
    const uint32_t first = last + 1 - count;
    const std::vector<Stage> stages(stages_.begin() + first, stages_.begin() + last + 1);
    Budget budget(options);
    Filling filling;
    FillFailure failure;
    const Answer answer = fill_stages(stages, budget, filling, failure);
    if (answer == Answer::kViolation) return first;
  }
  return 0;
}

// Writes the error message for a counter value that no increments add up to. For example, the
// counter rose by 3, but the only increment that could have caused this was a +2.
void MonotoneSolver::explain_fill(const FillFailure& failure) {
  const Stage& stage = stages_[failure.stage];
  const uint32_t first = first_stage_to_report(failure.stage);
  const std::string goal = describe_goal(stage);
  const std::string from = describe_start(stage);
  const std::string deadline = describe_deadline(stage);
  std::vector<uint32_t> sent;
  for (const UnansweredIncrement& op : unanswered_) {
    if (op.invoke <= stage.deadline) sent.push_back(op.index);
  }
  constexpr size_t kBlamedMax = 16;
  for (size_t i = 0; i < sent.size() && i < kBlamedMax; ++i) why_.blame(sent[i]);
  const uint64_t missing = stage.low - stage.from;
  why_.text = fmt::format(
      "Counter {}: {}. Before that, the answered increments bring the counter only to {} ({})",
      quoted(ops_.name), goal, value_at(stage.from), from);
  if (sent.empty()) {
    why_.text += fmt::format(", and no unanswered increment was sent{} to make up the missing {}.",
                             deadline, missing);
    return;
  }
  const std::string unanswered = fmt::format("These unanswered increments were sent{}: {}",
                                             deadline, describe_list(*ops_.history, sent));
  if (first == failure.stage || stages_[first].completed_op == stage.completed_op) {
    why_.text += fmt::format(
        ", and no combination of unanswered increments makes up the missing {}{}. {}.", missing,
        stage.is_exact() ? "" : fmt::format(" (or more, up to the value {})", value_at(stage.high)),
        unanswered);
    return;
  }
  uint32_t gap_count = 1;
  for (uint32_t s = first; s < failure.stage; ++s) {
    gap_count += stages_[s + 1].completed_op != stages_[s].completed_op;
  }
  why_.text += fmt::format(
      ", which leaves a gap of {}. The unanswered increments cannot fill both this gap and the {} "
      "before it, going back to the value {}. {}.",
      missing, gap_count == 2 ? "gap" : fmt::format("{} gaps", gap_count - 1),
      value_at(stages_[first].from), unanswered);
}

// Writes the error message for a counter that exceeded its limit. For example, a read returned 12,
// although every increment that could explain this said "do not exceed 10".
void MonotoneSolver::explain_bounds(const Stage& stage) {
  const std::string goal = describe_goal(stage);
  const std::string from = describe_start(stage);
  constexpr size_t kBlamedMax = 16;
  std::vector<uint32_t> bounded;
  for (const UnansweredIncrement& op : unanswered_) bounded.push_back(op.index);
  for (size_t i = 0; i < bounded.size() && i < kBlamedMax; ++i) why_.blame(bounded[i]);
  why_.text = fmt::format(
      "Counter {}: {}. Before that, the answered increments bring the counter only to {} ({}). The "
      "unanswered increments cannot make up the difference, because their bounds do not allow a "
      "value beyond {}: {}.",
      quoted(ops_.name), goal, value_at(stage.from), from, value_at(upper_bound_max_),
      describe_list(*ops_.history, bounded));
}

void MonotoneSolver::explain_undecided(const FillFailure& failure) {
  const Stage& stage = stages_[failure.stage];
  const std::string goal = describe_goal(stage);
  const std::string from = describe_start(stage);
  size_t sent_count = 0;
  constexpr size_t kBlamedMax = 16;
  for (const UnansweredIncrement& op : unanswered_) {
    if (op.invoke > stage.deadline) break;
    if (sent_count++ < kBlamedMax) why_.blame(op.index);
  }
  why_.text = fmt::format(
      "Counter {}: undecided, because {}. It stopped at this point: {}, but before that, the "
      "answered "
      "increments bring the counter only to {} ({}). The checker could not tell whether the {} "
      "sent by then can fill this gap and all earlier gaps.",
      quoted(ops_.name), budget_.describe_limit_reached(), goal, value_at(stage.from), from,
      counted(sent_count, "unanswered increment"));
}

void MonotoneSolver::explain_out_of_reach(const Refusal& refusal) {
  why_.blame(refusal.index);
  why_.text = fmt::format(
      "Counter {}: {} was refused, so the value had passed {}. But no answered increment takes the "
      "counter that far, and the bounds of the unanswered increments do not let them go that far.",
      quoted(ops_.name), describe_op(refusal.index), value_at(refusal.high));
}

}  // namespace tally::sim::checker
