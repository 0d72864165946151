#include "sim/checker/checker.h"

#include <fmt/format.h>

#include <algorithm>
#include <numeric>
#include <span>
#include <tuple>
#include <unordered_map>

#include "core/check.h"
#include "sim/checker/counters/load.h"
#include "sim/checker/counters/monotone.h"
#include "sim/checker/counters/range.h"
#include "sim/checker/counters/search.h"
#include "sim/checker/counters/silent_adds.h"
#include "sim/checker/orders/budget.h"
#include "sim/checker/orders/model.h"

namespace tally::sim {
namespace {

using checker::Answer;

// The checker judges each counter separately, and stores the result here. If `answer` is kOk,
// `linearization` holds a valid order of the operations. Otherwise, `why` says what the problem is.
struct CounterResult {
  Answer answer = Answer::kOk;
  checker::Explanation why;
  checker::Linearization linearization;
  uint64_t states_visited = 0;
};

// Checks whether the clients got correct answers, that is, whether the history is linearizable.
// Each counter is checked separately.
class Judge {
 public:
  Judge(const History& history, const CheckOptions& options, const ForEach& for_each)
      : history_(history), options_(options), for_each_(for_each) {}

  CheckResult run() {
    if (!history_.empty()) judge_counters();
    compute_statistics();
    return std::move(result_);
  }

 private:
  void judge_counters() {
    grouping_ = checker::group_by_counter(history_);
    counter_results_.resize(grouping_.counter_count());
    // Try the fast algorithm first. If it finds a violation, the slow searches are skipped.
    for_each_(counter_results_.size(), [&](size_t counter) { return judge_if_monotone(counter); });
    std::vector<size_t> all(counter_results_.size());
    std::iota(all.begin(), all.end(), size_t{0});
    if (!merge_results(all)) return;
    std::vector<size_t> counters_to_search;
    for (size_t counter : all) {
      if (counter_results_[counter].answer == Answer::kNotApplicable) {
        counters_to_search.push_back(counter);
      }
    }
    for_each_(counters_to_search.size(),
              [&](size_t i) { return judge_by_search(counters_to_search[i]); });
    if (!merge_results(counters_to_search)) return;
    if (result_.verdict != CheckResult::Verdict::kOk) return;
    join_linearizations();
    verify();
  }

  std::span<const uint32_t> indexes_of(size_t counter) const {
    return {grouping_.order.data() + grouping_.starts[counter],
            grouping_.order.data() + grouping_.starts[counter + 1]};
  }

  // Tries to judge one counter with the fast algorithm for counters that only rise or only fall.
  // Returns false if it finds a violation, and true if the counter is correct or still undecided.
  bool judge_if_monotone(size_t counter) {
    CounterResult& counter_result = counter_results_[counter];
    if (checker::has_silent_adds(history_, indexes_of(counter))) {
      counter_result.answer = Answer::kNotApplicable;
      return true;
    }
    checker::CounterOps ops;
    counter_result.answer =
        load_counter(history_, options_, grouping_, counter, ops, counter_result.why);
    if (counter_result.answer == Answer::kOk) {
      checker::Budget budget(options_);
      // kNotApplicable leaves the counter to judge_by_search().
      counter_result.answer =
          ops.has_positive && ops.has_negative
              ? Answer::kNotApplicable
              : solve_monotone(ops, budget, counter_result.linearization, counter_result.why);
      restore_client_order(counter, budget);
      counter_result.states_visited = budget.spent_count();
      if (counter_result.answer != Answer::kNotApplicable) report_final_progress(counter, budget);
    }
    return options_.judges_all_keys || counter_result.answer != Answer::kViolation;
  }

  // Returns true if the search refutes at once. It then names the answers that contradict each
  // other.
  bool is_easy(size_t counter) const {
    constexpr size_t kOpCountMax = 100;
    const auto is_vague = [&](uint32_t index) {
      return history_[index].status == Operation::Status::kUnknown || !history_[index].has_value;
    };
    return indexes_of(counter).size() <= kOpCountMax &&
           std::ranges::none_of(indexes_of(counter), is_vague);
  }

  // Judges one counter by searching for an order of its operations that explains all answers.
  // Returns false if it proves that there is no such order.
  bool judge_by_search(size_t counter) {
    CounterResult& counter_result = counter_results_[counter];
    counter_result = {};
    checker::Budget budget(options_);
    if (!is_easy(counter) &&
        has_answer_out_of_range(history_, indexes_of(counter), options_, counter_result.why)) {
      counter_result.answer = Answer::kViolation;
    } else if (checker::has_silent_adds(history_, indexes_of(counter))) {
      counter_result.answer = solve_silent_adds(history_, indexes_of(counter), options_, budget,
                                                counter_result.linearization, counter_result.why);
    } else {
      checker::CounterOps ops;
      load_counter(history_, options_, grouping_, counter, ops, counter_result.why);
      counter_result.answer = solve_search(ops, options_.beam_width, budget,
                                           counter_result.linearization, counter_result.why);
      restore_client_order(counter, budget);
    }
    counter_result.states_visited = budget.spent_count();
    report_final_progress(counter, budget);
    return options_.judges_all_keys || counter_result.answer != Answer::kViolation;
  }

  // Returns true if `order` has an answered operation after a later one of the same client.
  bool swaps_own_ops(const checker::Linearization& order) const {
    using Place = std::tuple<int64_t, int64_t, uint64_t>;
    std::unordered_map<uint64_t, Place> latest;  // by client
    for (const uint32_t index : order) {
      const Operation& op = history_[index];
      const Place place(op.invoke_ns, op.return_ns.value_or(checker::kTimeMax), op.sequence);
      Place& last = latest.try_emplace(op.client, place).first->second;
      if (place < last && op.status != Operation::Status::kUnknown) return true;
      last = std::max(last, place);
    }
    return false;
  }

  // The algorithms for counters know only times. If their order swaps two operations of a client,
  // they get stricter times (client_order.h). If that fails, the general search decides.
  void restore_client_order(size_t counter, checker::Budget& budget) {
    CounterResult& result = counter_results_[counter];
    if (result.answer != Answer::kOk || !swaps_own_ops(result.linearization)) return;
    std::vector<uint32_t> indexes;
    std::ranges::copy_if(indexes_of(counter), std::back_inserter(indexes), [&](uint32_t index) {
      return history_[index].status != Operation::Status::kFailed;
    });
    History apart;
    for (const checker::ClientOp& times :
         with_ties_broken(checker::client_ops_of(history_, indexes))) {
      Operation& op = apart.emplace_back(history_[indexes[apart.size()]]);
      op.client = apart.size();
      op.invoke_ns = times.invoke;
      op.return_ns = times.ret;
    }
    const CheckResult strict = check_history(apart, {.initial = options_.initial,
                                                     .budget = budget.states_left() / 2,
                                                     .memory_bytes = options_.memory_bytes});
    budget.spend(strict.states_visited);
    result.linearization.clear();
    for (const uint32_t op : strict.linearization) result.linearization.push_back(indexes[op]);
    if (strict.verdict == CheckResult::Verdict::kOk) return;
    result.why = {};
    result.answer =
        solve_silent_adds(history_, indexes, options_, budget, result.linearization, result.why);
  }

  // Progress is reported only now and then, so some operations are still unreported when the check
  // of a counter ends. This function reports them, so that the display ends at exactly 100%.
  void report_final_progress(size_t counter, const checker::Budget& budget) const {
    if (!options_.on_progress) return;
    const uint64_t op_count = grouping_.starts[counter + 1] - grouping_.starts[counter];
    options_.on_progress(op_count - std::min(op_count, budget.reported_op_count()), 0);
  }

  // Each counter's history is checked separately. This function merges the results for `counters`
  // into the overall result. Returns false if a violation ends the check.
  bool merge_results(const std::vector<size_t>& counters) {
    for (size_t counter : counters) {
      CounterResult& counter_result = counter_results_[counter];
      result_.states_visited += counter_result.states_visited;
      const std::string& name = history_[indexes_of(counter).front()].counter;
      if (counter_result.answer == Answer::kViolation) {
        if (result_.bad_keys.empty()) {
          set_verdict(CheckResult::Verdict::kViolation, counter_result.why);
        }
        result_.bad_keys.push_back(name);
        // One violation is enough to fail the whole check. The checker may have skipped the later
        // counters, so they may have no results.
        if (!options_.judges_all_keys) return false;
      }
      if (counter_result.answer == Answer::kUndecided) result_.undecided_keys.push_back(name);
      // If several counters are undecided, report the first one.
      if (counter_result.answer == Answer::kUndecided &&
          result_.verdict == CheckResult::Verdict::kOk) {
        set_verdict(CheckResult::Verdict::kUnknown, counter_result.why);
      }
    }
    return true;
  }

  void set_verdict(CheckResult::Verdict verdict, checker::Explanation& why) {
    std::sort(why.culprits.begin(), why.culprits.end());
    why.culprits.erase(std::unique(why.culprits.begin(), why.culprits.end()), why.culprits.end());
    CHECK(!why.text.empty() && !why.culprits.empty(), "a verdict without a reason");
    result_.verdict = verdict;
    result_.reason = std::move(why.text);
    result_.culprits_contradict = why.contradictory;
    result_.culprits = std::move(why.culprits);
  }

  void join_linearizations() {
    result_.linearization = std::move(counter_results_[0].linearization);
    for (size_t counter = 1; counter < counter_results_.size(); ++counter) {
      const checker::Linearization counter_result =
          std::move(counter_results_[counter].linearization);
      result_.linearization.insert(result_.linearization.end(), counter_result.begin(),
                                   counter_result.end());
    }
  }

  void verify() const {
    const std::string error = verify_linearization(history_, options_, result_.linearization);
    CHECK(error.empty(), "the checker's own linearization is wrong: {}", error);
  }

  // Fills in the statistics in result_.
  void compute_statistics() {
    result_.op_count = grouping_.answered_count + grouping_.unknown_count;
    if (result_.verdict == CheckResult::Verdict::kOk) {
      // Count the operations that took effect even though their clients got no answer.
      result_.unknown_used_count = result_.linearization.size() - grouping_.answered_count;
    }
    result_.unknown_unused_count = grouping_.unanswered_count - result_.unknown_used_count;
  }

  const History& history_;
  const CheckOptions& options_;
  const ForEach& for_each_;
  checker::Grouping grouping_;
  // Several threads may check different counters at the same time. Each thread writes only the
  // result for its own counter, so no lock is needed.
  std::vector<CounterResult> counter_results_;  // one for each counter
  CheckResult result_;
};

}  // namespace

void for_each_in_order(size_t count, const Task& task) {
  for (size_t i = 0; i < count; ++i) {
    if (!task(i)) return;
  }
}

CheckResult check_history(const History& history, const CheckOptions& options,
                          const ForEach& for_each) {
  return Judge(history, options, for_each).run();
}

}  // namespace tally::sim
