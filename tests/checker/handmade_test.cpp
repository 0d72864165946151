// Tests the history checker with hand-made histories. The short ones are in
// tests/checker/handmade.txt, and the larger ones are generated here.
#include <gtest/gtest.h>

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <fstream>
#include <limits>
#include <sstream>
#include <string>
#include <vector>

#include "sim/checker/checker.h"
#include "tests/checker/oracle.h"
#include "tests/support/surroundings.h"

namespace tally::sim {
namespace {

using Verdict = CheckResult::Verdict;

// Parses one operation, such as "+2->2 [0,10]": an increment by 2 that returned 2, was invoked at
// time 0, and returned at time 10. The comment in tests/checker/handmade.txt explains the format.
Operation parse_operation(const std::string& text) {
  Operation op;
  op.counter.push_back('c');
  op.sequence = 1;
  const size_t bracket = text.find('[');
  std::string action = text.substr(0, bracket);
  int64_t invoke = 0;
  int64_t ret = 0;
  const int times = std::sscanf(text.c_str() + bracket, "[%ld,%ld]", &invoke, &ret);
  op.invoke_ns = invoke;
  if (times == 2) op.return_ns = ret;
  if (action.rfind("get", 0) == 0) {
    op.kind = Operation::Kind::kGet;
    op.value = std::stoll(action.substr(action.find("->") + 2));
    return op;
  }
  if (action.rfind("amb", 0) == 0) op.status = Operation::Status::kUnknown;
  if (action.rfind("rej", 0) == 0) op.status = Operation::Status::kRejected;
  if (op.status != Operation::Status::kOk) action = action.substr(3);
  op.delta = std::stoll(action);
  if (const size_t at = action.find("->"); at != std::string::npos) {
    op.value = std::stoll(action.substr(at + 2));
  }
  if (const size_t at = action.find("<="); at != std::string::npos) {
    op.upper = std::stoll(action.substr(at + 2));
  }
  if (const size_t at = action.find(">="); at != std::string::npos) {
    op.lower = std::stoll(action.substr(at + 2));
  }
  return op;
}

// Parses a list of operations, separated by semicolons. Every operation gets its own client.
History parse_history(const std::string& text) {
  History history;
  std::istringstream in(text);
  for (std::string part; std::getline(in, part, ';');) {
    const size_t begin = part.find_first_not_of(' ');
    if (begin == std::string::npos) continue;
    history.push_back(parse_operation(part.substr(begin)));
    history.back().client = history.size();
  }
  return history;
}

// One line of tests/checker/handmade.txt: a history, its correct verdict, and the reason for the
// verdict.
struct HandMade {
  int number;
  bool linearizable;
  std::string operations;
  std::string why;
};

// Reads all histories in tests/checker/handmade.txt.
std::vector<HandMade> hand_made() {
  std::ifstream in(source_path("tests/checker/handmade.txt"));
  std::vector<HandMade> entries;
  for (std::string line; std::getline(in, line);) {
    if (line.empty() || line[0] == '#') continue;
    std::vector<std::string> parts(1);
    for (const char c : line) {
      if (c == '|') {
        parts.emplace_back();
      } else {
        parts.back() += c;
      }
    }
    EXPECT_EQ(parts.size(), 4u) << line;
    parts.resize(4);
    const std::string& verdict = parts[1];
    EXPECT_TRUE(verdict == " ok " || verdict == " violation ") << line;
    entries.push_back({std::stoi(parts[0]), verdict == " ok ", parts[2], parts[3]});
  }
  EXPECT_GE(entries.size(), 59u) << "tests/checker/handmade.txt is not complete";
  return entries;
}

TEST(CheckerHandMade, Verdicts) {
  for (const HandMade& entry : hand_made()) {
    const History history = parse_history(entry.operations);
    ASSERT_EQ(validate_history(history), "") << entry.number;
    const CheckResult result = check_history(history, {});
    EXPECT_EQ(result.verdict, entry.linearizable ? Verdict::kOk : Verdict::kViolation)
        << entry.number << " (" << entry.why << "): " << entry.operations << "\n"
        << result.reason;
    EXPECT_EQ(oracle_accepts(history, {}), entry.linearizable) << entry.number;
  }
}

// When the checker explains a violation, it must name the counter, and blame only operations that
// are in the checked history. To print all explanations, set the environment variable
// TALLY_CHECKER_PRINT.
TEST(CheckerHandMade, ExplanationsNameTheirOperations) {
  for (const HandMade& entry : hand_made()) {
    if (entry.linearizable) continue;
    const History history = parse_history(entry.operations);
    const CheckResult result = check_history(history, {});
    EXPECT_NE(result.reason.find("Counter \"c\""), std::string::npos) << result.reason;
    ASSERT_FALSE(result.culprits.empty()) << entry.number;
    for (size_t culprit : result.culprits) {
      ASSERT_LT(culprit, history.size());
      const std::string name = "client " + std::to_string(history[culprit].client) + " ";
      if (result.culprits.size() <= 4) {
        EXPECT_NE(result.reason.find(name), std::string::npos) << entry.number << result.reason;
      }
    }
    if (std::getenv("TALLY_CHECKER_PRINT") != nullptr) {
      std::printf("%3d %s\n    %s\n", entry.number, entry.operations.c_str(),
                  result.reason.c_str());
    }
  }
}

TEST(CheckerHandMade, CountsOperations) {
  const History history =
      parse_history("+1->1 [0,1]; +1->3 [2,3]; amb+1 [0; amb+1 [0; get->3 [4,5]");
  const CheckResult result = check_history(history, {});
  EXPECT_EQ(result.verdict, Verdict::kOk);
  EXPECT_EQ(result.op_count, 5u);
  EXPECT_EQ(result.unknown_used_count, 1u);
  EXPECT_EQ(result.unknown_unused_count, 1u);
  EXPECT_EQ(result.linearization, (std::vector<uint32_t>{0, 2, 1, 4}));
}

TEST(CheckerHandMade, AllowedClockErrorWidensOperationIntervals) {
  const History history = parse_history("+1->1 [0,1]; get->0 [2,3]");
  EXPECT_EQ(check_history(history, {}).verdict, Verdict::kViolation);
  CheckOptions options;
  options.max_clock_error_ns = 1;
  EXPECT_EQ(check_history(history, options).verdict, Verdict::kOk);
}

// A counter must not wrap around. For example, if adding -1 to INT64_MIN returns INT64_MAX, the
// checker must report a violation.
TEST(CheckerHandMade, ACounterThatWrapsAroundIsAViolation) {
  CheckOptions options;
  options.initial = std::numeric_limits<int64_t>::min();
  EXPECT_EQ(check_history(parse_history("-1->9223372036854775807 [0,1]"), options).verdict,
            Verdict::kViolation);
  options.initial = std::numeric_limits<int64_t>::max();
  EXPECT_EQ(check_history(parse_history("+1->-9223372036854775808 [0,1]"), options).verdict,
            Verdict::kViolation);
}

TEST(CheckerHandMade, AnUnknownVerdictNamesTheBudgetAndTheOperations) {
  const History history = parse_history("+2->2 [0,9]; -1->1 [0,9]; +1->2 [0,9]; -2->0 [0,9]");
  CheckOptions options;
  options.budget = 1;
  const CheckResult result = check_history(history, options);
  EXPECT_EQ(result.verdict, Verdict::kUnknown);
  EXPECT_NE(result.reason.find("budget"), std::string::npos) << result.reason;
  EXPECT_FALSE(result.culprits.empty());
  EXPECT_EQ(check_history(history, {}).verdict, Verdict::kOk);
}

// A scalability test: the checker must handle 50,000 increments with unknown outcomes quickly, and
// without overflowing the stack.
TEST(CheckerHandMade, ThousandsOfUnansweredIncrementsNeedFewSearchStates) {
  constexpr int64_t kThreeCount = 50'000;
  History history;
  for (int64_t i = 0; i < kThreeCount + 2; ++i) {
    history.push_back(parse_history(i < kThreeCount ? "amb+3 [0" : "amb+2 [0")[0]);
  }
  history.push_back(parse_history("get->0 [1,2]")[0]);
  for (size_t i = 0; i < history.size(); ++i) history[i].client = i;
  const auto judge = [&](int64_t value) {
    history.back().value = value;
    const CheckResult result = check_history(history, {});
    EXPECT_LT(result.states_visited, 1000u) << value;
    return result.verdict;
  };
  EXPECT_EQ(judge(3 * (kThreeCount - 2) + 4), Verdict::kOk);
  EXPECT_EQ(judge(3 * kThreeCount + 4), Verdict::kOk) << "all of them";
  EXPECT_EQ(judge(3 * kThreeCount + 5), Verdict::kViolation);
  EXPECT_EQ(judge(3 * kThreeCount + 3), Verdict::kViolation) << "1 cannot be left out";
}

// When the checker runs out of memory, it must report "unknown" and name memory as the reason.
// Here, 40 unanswered increments can be combined into so many different sums that the checker
// cannot store them all.
TEST(CheckerHandMade, RunningOutOfMemoryGivesUnknownAndSaysWhy) {
  History history;
  for (int64_t i = 0; i < 40; ++i) {
    history.push_back(parse_history("amb+1 [0")[0]);
    history.back().delta = (i % 2 == 0 ? 1 : -1) * 1'000'003 * (i + 1);
  }
  history.front().delta += 1;  // a common divisor would refute the read without a search
  history.push_back(parse_history("get->500 [1,2]")[0]);
  for (size_t i = 0; i < history.size(); ++i) history[i].client = i;
  for (const uint64_t kilobytes : {1u, 16u, 256u, 4096u}) {
    CheckOptions options;
    options.memory_bytes = kilobytes << 10;
    const CheckResult result = check_history(history, options);
    EXPECT_EQ(result.verdict, Verdict::kUnknown) << result.reason;
    EXPECT_NE(result.reason.find("memory"), std::string::npos) << result.reason;
    EXPECT_LT(result.states_visited, 100'000u);
  }
}

// The checker must stay fast on a history with 1200 increments that timed out and 200 that were
// rejected. It must not repeat its search for every rejected increment.
TEST(CheckerHandMade, ManyRejectedIncrementsNeedOnlyOneShortSearch) {
  History history;
  // These increments got no answer, so any of them may have raised the counter.
  for (int64_t i = 0; i < 1200; ++i) {
    history.push_back(parse_history("amb+1<=1000000000 [0")[0]);
    history.back().delta = int64_t{1} << (i % 20);
  }
  // Add 200 increments that were rejected because they would have pushed the counter above
  // 1,000,000,000.
  for (int64_t i = 0; i < 200; ++i) {
    history.push_back(parse_history("rej+1<=1000000000 [5,10]")[0]);
    history.back().delta = 1'000'000'000 - 1000 - 37 * i;
    *history.back().return_ns += i;
  }
  for (size_t i = 0; i < history.size(); ++i) history[i].client = i;
  const CheckResult result = check_history(history, {});
  EXPECT_EQ(result.verdict, Verdict::kOk) << result.reason;
  // All 200 rejections are correct if the counter was so high that each increment would have
  // exceeded the limit. The checker should find this with one short search, not with 200.
  EXPECT_LT(result.states_visited, 1000u);
}

// A violation report must point to the cause: the operations whose answers contradict each other.
// Showing where the search got stuck is not enough.
TEST(CheckerHandMade, AViolationBlamesTheContradictingOperations) {
  const History lost = parse_history("+1->1 [0,1]; +1->1 [0,1]; -1->0 [5,6]");
  const CheckResult result = check_history(lost, {});
  EXPECT_EQ(result.culprits, (std::vector<size_t>{0, 1})) << result.reason;
  EXPECT_TRUE(result.culprits_contradict);
  // Three increments each take the counter from 0 to 1. So it must have gone back to 0 twice, but
  // there is only one decrement. The checker must blame all three increments.
  const History three = parse_history("+1->1 [0,1]; +1->1 [4,5]; -1->0 [2,9]; +1->1 [6,7]");
  EXPECT_EQ(check_history(three, {}).culprits, (std::vector<size_t>{0, 1, 3}));
  // The first operation raises the counter to 3. The second is "add 1, but do not exceed 5", and is
  // wrongly rejected ("rej"). The checker must report a violation.
  const History forced = parse_history("+3->3 [0,1]; rej+1<=5>=3 [5,6]; +2->5 [8,9]");
  const CheckResult late = check_history(forced, {});
  EXPECT_EQ(late.verdict, Verdict::kViolation);
  // The report names only the rejected increment. That alone is no proof of a bug, because the
  // rejection would be correct if the counter had been 5. So the report must not claim to be a
  // proof.
  EXPECT_FALSE(late.culprits_contradict) << late.reason;
  // The four increments before the get leave the counter at 11, but the get returns 4. So the
  // checker must blame the get.
  const History later = parse_history(
      "+5->5 [0,1]; -2->3 [2,3]; -1->2 [4,5]; +9->11 [6,7]; get->4 [8,9]; -1->10 [10,11]");
  const CheckResult found = check_history(later, {});
  EXPECT_EQ(found.verdict, Verdict::kViolation);
  EXPECT_NE(std::find(found.culprits.begin(), found.culprits.end(), size_t{4}),
            found.culprits.end())
      << found.reason;
}

// The checker judges every counter independently. If it finds a violation on one counter, it must
// report that violation, even if it cannot reach a verdict on another counter.
TEST(CheckerHandMade, CountersAreIndependent) {
  History history = parse_history("+2->2 [0,9]; -1->1 [0,9]; +1->2 [0,9]; -2->0 [0,9]");
  History other = parse_history("+1->1 [0,1]; get->0 [2,3]");
  for (Operation& op : other) {
    op.counter.push_back('2');
    op.client += 10;
    history.push_back(op);
  }
  CheckOptions options;
  options.budget = 1;
  const CheckResult result = check_history(history, options);
  EXPECT_EQ(result.verdict, Verdict::kViolation);
  EXPECT_EQ(result.culprits, (std::vector<size_t>{4, 5}));
  history.pop_back();
  EXPECT_EQ(check_history(history, {}).verdict, Verdict::kOk);
}

}  // namespace
}  // namespace tally::sim
