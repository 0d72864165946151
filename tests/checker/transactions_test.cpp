#include "sim/checker/transactions.h"

#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <random>
#include <set>
#include <tuple>

#include "sim/checker/check_text.h"

namespace tally::sim {
namespace {

using testing::HasSubstr;

// Each is a :value, after "fail " or "info " unless it is :ok. One client runs them in turn.
TextCheck check_in_turn(const std::vector<std::string>& values, Isolation isolation) {
  std::string text;
  for (const std::string& value : values) {
    const size_t begin = value.find('[');
    text += fmt::format("{{:type :invoke :value [{0}]}}\n{{:type :{1} :value [{0}]}}\n",
                        value.substr(begin), begin == 0 ? "ok" : value.substr(0, begin));
  }
  return check_history_text(text, "list-append", {.isolation = isolation});
}

TEST(Transactions, EachAnomalyIsForbiddenFromItsLevelOn) {
  using enum Isolation;
  struct Case {
    const char* name;
    Isolation level;
    std::vector<std::string> values;
    const char* harmless_end;  // in place of the last one
  };
  const Case cases[] = {
      {"G0",
       kReadCommitted,
       {"[:append x 1] [:append y 1]", "[:append x 2] [:append y 2]", "[:r x [1 2]] [:r y [2 1]]"},
       "[:r x [1 2]] [:r y [1 2]]"},
      {"G1a",
       kReadCommitted,
       {"fail [:append x 1]", "info [:append x 2]", "[:r x [1]]"},
       "[:r x [2]]"},
      {"G1b", kReadCommitted, {"[:append x 1] [:append x 2]", "[:r x [1]]"}, "[:r x [1 2]]"},
      {"G1c",
       kReadCommitted,
       {"[:append x 1] [:r y [1]]", "[:append y 1] [:r x [1]]"},
       "[:append y 1] [:r x []]"},
      {"internal", kReadCommitted, {"[:append x 1] [:r x []]"}, "[:append x 1] [:r x [1]]"},
      {"future read", kReadCommitted, {"[:r x [1]] [:append x 1]"}, "[:r x nil] [:append x 1]"},
      {"garbage read", kReadCommitted, {"[:append x 1]", "[:r y [1]]"}, "[:r x [1]]"},
      {"duplicate elements", kReadCommitted, {"info [:append x 1]", "[:r x [1 1]]"}, "[:r x [1]]"},
      {"incompatible order",
       kReadCommitted,
       {"[:append x 1] [:r x [1]]", "[:append x 2]", "[:r x [2 1]]"},
       "[:r x [1 2]]"},
      {"lost update",
       kSnapshot,
       {"[:r x []] [:append x 1]", "[:r x []] [:append x 2]"},
       "info [:r x []] [:append x 2]"},
      {"G-single",
       kSnapshot,
       {"[:append x 1] [:append y 1]", "[:r x []] [:r y [1]]"},
       "[:r x []] [:r y []]"},
      // No read shows who was first in z, and neither can have been.
      {"G-single",
       kSnapshot,
       {"[:r x []] [:append y 1] [:append z 1]", "[:r y []] [:append x 1] [:append z 2]"},
       "[:r y []] [:append x 1]"},
      {"G-nonadjacent",
       kSnapshot,
       {"[:append x 1]", "[:append y 1]", "[:r x [1]] [:r y []]", "[:r x []] [:r y [1]]"},
       "[:r x []] [:r y []]"},
      {"G2-item",
       kSerializable,
       {"[:r x []] [:append y 1]", "[:r y []] [:append x 1]"},
       "[:r y [1]] [:append x 1]"},
      {"G0-realtime",
       kStrictSerializable,
       {"[:append x 1]", "info [:append x 2]", "[:append x 3]", "[:r x [3 1 2]]"},
       "[:r x [1 3 2]]"},
      {"G1c-realtime", kStrictSerializable, {"[:r x [1]]", "[:append x 1]"}, nullptr},
      {"G-single-realtime",
       kStrictSerializable,
       {"[:append x 1]", "info [:append x 2]", "[:r x []]"},
       "[:r x [1]]"}};
  for (auto [name, level, values, harmless_end] : cases) {
    for (const Isolation other : {kReadCommitted, kSnapshot, kSerializable, kStrictSerializable}) {
      const TextCheck check = check_in_turn(values, other);
      ASSERT_EQ(check.error, "");
      ASSERT_EQ(check.result.verdict == CheckResult::Verdict::kOk, other < level) << name;
    }
    const TextCheck check = check_in_turn(values, level);
    ASSERT_EQ(check.anomalies.size(), 1u) << check.result.reason;
    EXPECT_EQ(check.anomalies[0].name, name);
    if (harmless_end == nullptr) continue;
    values.back() = harmless_end;
    EXPECT_EQ(check_in_turn(values, level).result.verdict, CheckResult::Verdict::kOk) << name;
  }
}

// Each is a process of one digit, a type and the steps, such as "0 :ok [:r x []]".
TextCheck check_completions(const std::vector<std::string>& events, Isolation isolation) {
  std::string text;
  for (const std::string& event : events) {
    const size_t begin = event.find('[');
    text += fmt::format("{{:process {} :type {} :value [{}]}}\n", event[0],
                        event.substr(1, begin - 1), event.substr(begin));
  }
  return check_history_text(text, "list-append", {.isolation = isolation});
}

constexpr Isolation kSessionLevels[] = {
    Isolation::kSessionReadCommitted, Isolation::kSessionSnapshot, Isolation::kSessionSerializable};

TEST(Transactions, EachAnomalyOfSessionsIsForbiddenFromItsLevelOn) {
  using enum Isolation;
  const std::tuple<std::string, Isolation, std::vector<std::string>> cases[] = {
      {"G0-process",
       kSessionReadCommitted,
       {"0 :ok [:append x 1]", "0 :info [:append x 2]", "1 :ok [:r x [2 1]]"}},
      {"G1c-process", kSessionReadCommitted, {"0 :ok [:r x [1]]", "0 :ok [:append x 1]"}},
      {"G-single-process",
       kSessionSnapshot,
       {"0 :ok [:append x 1]", "0 :info [:append y 1]", "0 :fail [:r x]", "0 :ok [:r x []]"}},
      // No read shows who was first in z, and only one of the two choices goes against the session.
      {"G-single-process",
       kSessionSnapshot,
       {"0 :ok [:append x 1]", "0 :ok [:r y []] [:append z 1]",
        "1 :ok [:r x []] [:append y 1] [:append z 2]"}},
      {"G-nonadjacent-process",
       kSessionSnapshot,
       {"0 :ok [:append x 1]", "0 :ok [:r y []]", "1 :ok [:append y 1]", "1 :ok [:r x []]"}},
      {"G2-item-process",
       kSessionSerializable,
       {"0 :ok [:append x 1]", "0 :ok [:r y []]", "1 :ok [:r x []] [:append y 1]"}}};
  for (auto [name, level, events] : cases) {
    EXPECT_EQ(check_completions(events, kSerializable).result.reason, "") << name;
    for (const Isolation other : kSessionLevels)
      EXPECT_EQ(check_completions(events, other).anomalies.empty(), other < level) << name;
    EXPECT_THAT(check_completions(events, level).anomalies,
                testing::ElementsAre(testing::Field(&Anomaly::name, name)));
    // Without its answer, the first transaction may commit last.
    events.front().replace(2, 3, ":info");
    EXPECT_EQ(check_completions(events, level).result.reason, "") << name;
  }
}

TEST(Transactions, ACycleSkipsWhatALongSessionDidInBetween) {
  TransactionHistory history;
  for (uint32_t key = 1; key < 200'000; ++key) history.all.push_back({.steps = {{key, true, 1}}});
  history.all.push_back({.steps = {{1}}});
  const IsolationResult result =
      check_isolation(history, {.isolation = Isolation::kSessionSerializable});
  ASSERT_EQ(result.anomalies.size(), 1u);
  ASSERT_EQ(result.anomalies[0].cycle.size(), 2u);
  EXPECT_EQ(result.anomalies[0].cycle[0].kind, "process");
  EXPECT_EQ(result.anomalies[0].cycle[0].reason,
            "T1 comes before T2, because the same client ran T1 and later T2");
}

TEST(Transactions, TheVerdictExplainsEachEdge) {
  EXPECT_EQ(
      check_in_turn({"[:append x 1] [:append y 2]", "[:r x []] [:r y [2]]"}, Isolation::kSnapshot)
          .result.reason,
      "G-single: a cycle of 2 transactions\n"
      "  T1: append x 1, append y 2 (client 0, lines 1 to 2)\n"
      "  T2: read x → [], read y → [2] (client 0, lines 3 to 4)\n"
      "  T1 comes before T2, because T2 read the 2 that T1 appended to the list y (wr).\n"
      "  T2 comes before T1, because T2 read the list x without the 1 that T1 appended (rw).");
}

TEST(Transactions, WrongInputIsAnError) {
  const auto error = [](const std::vector<std::string>& values) {
    return check_in_turn(values, Isolation::kSerializable).error;
  };
  EXPECT_THAT(error({"[:append x 1]", "info [:append x 1]"}), HasSubstr("lines 3 to 4"));
  EXPECT_EQ(error({"fail [:append x 1]", "[:append x 1]", "fail [:append x 1]"}), "");
  EXPECT_THAT(error({"[:w x 1]"}), HasSubstr("history:1: a transaction is a list of"));
  EXPECT_THAT(error({"[:r x 1]"}), HasSubstr("[:r x 1]"));
  EXPECT_THAT(check_history_text("{:type :invoke :value [[:r x nil]]}\n{:type :ok :value []}",
                                 "list-append")
                  .error,
              HasSubstr("history:2: the answer has other steps"));
  EXPECT_EQ(check_in_turn({"info [:append x 1]"}, Isolation::kSnapshot).result.verdict,
            CheckResult::Verdict::kUnknown);
}

TEST(Transactions, ManyReadsThatMissManyAppendsNeedNoEdgeForEachPair) {
  TransactionHistory history;
  for (uint32_t i = 0; i < 200'000; ++i)
    history.all.push_back(
        {.client = i, .invoke_time = i, .return_time = i, .steps = {{1, i % 2 == 0, i}}});
  EXPECT_TRUE(check_isolation(history, {.isolation = Isolation::kSnapshot}).anomalies.empty());
  const IsolationResult strict = check_isolation(history, {});
  ASSERT_EQ(strict.anomalies.size(), 1u);
  EXPECT_EQ(strict.anomalies[0].cycle.size(), 2u);
}

using ThreeLists = std::array<std::vector<uint32_t>, 3>;

// Tries every order of commits, and every snapshot. It knows nothing of graphs.
class EveryExecution {
 public:
  EveryExecution(const std::vector<Transaction>& all, Isolation isolation)
      : all_(all),
        isolation_(without_sessions(isolation)),
        has_sessions_(isolation != isolation_),
        commits_(all.size()) {}

  bool can_finish(uint32_t done = 0) {
    bool is_complete = true;
    for (size_t i = 0; i < all_.size(); ++i) {
      if ((done >> i & 1) != 0 || all_[i].status == Call::Status::kFailed) continue;
      is_complete &= !all_[i].is_ok();
      if (!is_due(i, done) || (all_[i].is_ok() && !can_commit(i))) continue;
      commits_[i] = states_.size();
      states_.push_back(ThreeLists(states_.back()));
      for (const Transaction::Step& step : all_[i].steps) {
        if (step.is_append) states_.back()[step.key].push_back(step.item);
      }
      if (can_finish(done | 1U << i)) return true;
      states_.pop_back();
    }
    return is_complete;
  }

 private:
  bool precedes_in_session(size_t first, size_t second) const {
    return has_sessions_ && first < second && all_[first].is_ok() &&
           all_[first].client == all_[second].client;
  }

  bool is_due(size_t index, uint32_t done) const {
    for (size_t i = 0; i < index; ++i) {
      if (precedes_in_session(i, index) && (done >> i & 1) == 0) return false;
    }
    for (size_t i = 0; i < all_.size() && isolation_ == Isolation::kStrictSerializable; ++i) {
      const bool is_earlier = all_[i].return_time < all_[index].invoke_time ||
                              (all_[i].client == all_[index].client && i < index);
      if (all_[i].is_ok() && is_earlier && (done >> i & 1) == 0) return false;
    }
    return true;
  }

  bool can_commit(size_t index) const {
    const Transaction& one = all_[index];
    if (isolation_ != Isolation::kSnapshot) return fits(one, states_.back());
    size_t oldest = 0;
    for (size_t i = 0; i < index; ++i) {
      if (precedes_in_session(i, index)) oldest = commits_[i];
    }
    return std::ranges::any_of(std::span(states_).subspan(oldest),
                               [&](const ThreeLists& state) { return fits(one, state); });
  }

  bool fits(const Transaction& one, const ThreeLists& snapshot) const {
    ThreeLists own = snapshot;
    for (const Transaction::Step& step : one.steps) {
      const auto shows = [&](const ThreeLists& state) { return state[step.key] == step.list; };
      if (step.is_append) {
        if (snapshot[step.key] != states_.back()[step.key]) return false;
        own[step.key].push_back(step.item);
      } else if (isolation_ == Isolation::kReadCommitted && own[step.key] == snapshot[step.key]
                     ? std::ranges::none_of(states_, shows)
                     : !shows(own)) {
        return false;
      }
    }
    return true;
  }

  const std::vector<Transaction>& all_;
  const Isolation isolation_;
  const bool has_sessions_;
  std::vector<size_t> commits_;  // the position in states_ that each transaction has made
  std::vector<ThreeLists> states_ = std::vector<ThreeLists>(1);
};

// A database that reads from old snapshots, and now and then mangles a list.
TransactionHistory tiny_history(uint64_t seed) {
  std::mt19937_64 random(seed);
  const auto below = [&](size_t limit) { return static_cast<uint32_t>(random() % limit); };
  TransactionHistory history;
  std::vector<ThreeLists> states(1);
  uint32_t item = 0;
  for (uint32_t i = 0, count = 2 + below(5); i < count; ++i) {
    Transaction one{.client = i, .invoke_time = i + below(4)};
    if (i > 0 && below(5) == 0)
      one = {.client = history.all.back().client, .invoke_time = history.all.back().return_time};
    one.return_time = one.invoke_time + below(5);
    if (below(6) == 0) one.status = below(4) == 0 ? Call::Status::kFailed : Call::Status::kUnknown;
    ThreeLists view = states[states.size() - 1 - below(std::min<size_t>(3, states.size()))];
    ThreeLists next = states.back();
    for (uint32_t left = 1 + below(4); left > 0; --left) {
      Transaction::Step step{below(3), below(2) == 0};
      if (below(12) == 0) view[step.key] = states[below(states.size())][step.key];
      if (step.is_append) {
        step.item = ++item;
        view[step.key].push_back(item);
        next[step.key].push_back(item);
      } else if (one.is_ok()) {
        step.list = view[step.key];
        if (below(30) == 0) step.list.push_back(item + below(3));
        if (below(10) == 0) std::ranges::reverse(step.list);
        if (below(20) == 0 && !step.list.empty()) step.list.pop_back();
      }
      one.steps.push_back(step);
    }
    if (one.is_ok() || below(2) == 0) states.push_back(next);
    history.all.push_back(one);
  }
  return history;
}

TEST(Transactions, TheVerdictIsThatOfASearchThroughEveryExecution) {
  std::set<std::string> names;
  std::array<int, 4> ok_counts{};
  for (uint64_t seed = 0; seed < 30'000; ++seed) {
    const TransactionHistory history = tiny_history(seed);
    for (size_t level = 0; level < ok_counts.size(); ++level) {
      const auto isolation = static_cast<Isolation>(level);
      const IsolationResult result = check_isolation(history, {.isolation = isolation});
      ASSERT_EQ(result.doubt, "");
      ASSERT_EQ(result.anomalies.empty(), EveryExecution(history.all, isolation).can_finish())
          << "seed " << seed << ", " << kIsolationNames[level];
      if (result.anomalies.empty()) ++ok_counts[level];
      for (const Anomaly& one : result.anomalies) {
        names.insert(one.name);
        ASSERT_EQ(std::set(one.transactions.begin(), one.transactions.end()).size(),
                  one.transactions.size())
            << seed;
        ASSERT_TRUE(one.name != "G2-item" || isolation >= Isolation::kSerializable) << seed;
      }
    }
  }
  EXPECT_EQ(names.size(), 18u) << testing::PrintToString(names);
  for (size_t level = 1; level < ok_counts.size(); ++level)
    EXPECT_GT(ok_counts[level - 1], ok_counts[level] + 100);
  EXPECT_GT(ok_counts.back(), 3000);
}

// Three clients share the transactions, which the database has often run in another order.
TransactionHistory tiny_sessions(uint64_t seed) {
  TransactionHistory history = tiny_history(seed);
  std::mt19937_64 random(~seed);
  for (Transaction& one : history.all) {
    one.client = random() % 3;
    one.invoke_time = Transaction::kUnknownBegin;
  }
  std::swap(history.all.front(), history.all[random() % history.all.size()]);
  return history;
}

TEST(Transactions, TheVerdictOnSessionsIsThatOfASearchThroughEveryExecution) {
  for (const Isolation level : kSessionLevels) {
    std::set<std::string> names;  // in the histories that only sessions make wrong
    int ok_count = 0;
    for (uint64_t seed = 0; seed < 30'000; ++seed) {
      const TransactionHistory history = tiny_sessions(seed);
      const IsolationResult result = check_isolation(history, {.isolation = level});
      ASSERT_EQ(result.doubt, "");
      ASSERT_EQ(result.anomalies.empty(), EveryExecution(history.all, level).can_finish()) << seed;
      if (result.anomalies.empty()) ++ok_count;
      if (!EveryExecution(history.all, without_sessions(level)).can_finish()) continue;
      for (const Anomaly& one : result.anomalies) names.insert(one.name);
    }
    std::vector<std::string> forbidden = {"G0-process", "G1c-process", "G-single-process",
                                          "G-nonadjacent-process", "G2-item-process"};
    if (level == Isolation::kSessionReadCommitted) forbidden.resize(2);
    if (level == Isolation::kSessionSnapshot) forbidden.resize(4);
    EXPECT_THAT(names, testing::UnorderedElementsAreArray(forbidden));
    EXPECT_GT(ok_count, 3000);
  }
}

TEST(Transactions, WithoutInvocationsOnlySessionsRefuteRealTimeAndNothingProvesIt) {
  for (uint64_t seed = 0; seed < 3000; ++seed) {
    const TransactionHistory history = tiny_sessions(seed);
    if (std::ranges::none_of(history.all, &Transaction::is_ok)) continue;
    const bool keeps_sessions =
        EveryExecution(history.all, Isolation::kSessionSerializable).can_finish();
    const IsolationResult result = check_isolation(history, {.max_clock_error_ns = 1});
    ASSERT_EQ(result.anomalies.empty(), keeps_sessions) << seed;
    ASSERT_NE(result.doubt.empty(), keeps_sessions) << seed;
  }
}

}  // namespace
}  // namespace tally::sim
