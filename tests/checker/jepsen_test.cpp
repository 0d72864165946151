// Tests what the events of Jepsen's histories mean, and what the reader refuses.
#include "sim/checker/jepsen.h"

#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <fstream>
#include <iterator>
#include <string>
#include <vector>

#include "tests/support/surroundings.h"

#define LLVMFuzzerTestOneInput fuzz_history
#include "tests/fuzz/history.cpp"  // NOLINT(bugprone-suspicious-include)
#undef LLVMFuzzerTestOneInput
#include "tests/checker/oracle.h"
#include "tests/support/effort.h"

namespace tally::sim {
namespace {

using Verdict = CheckResult::Verdict;

using testing::HasSubstr;

// Returns "ok", the reason of another verdict, or the reader's error.
std::string judge(const std::string& text, std::optional<ModelKind> kind = std::nullopt) {
  const JepsenHistory history = parse_jepsen(text, "h", kind);
  if (!history.ok()) return history.error;
  CheckOptions options;
  options.time_unit = history.time_unit;
  const CheckResult result = history.model != nullptr
                                 ? check_calls(history.calls, *history.model, options)
                                 : check_history(history.counters, options);
  return result.verdict == CheckResult::Verdict::kOk ? "ok" : result.reason;
}

// Returns both events of an operation.
std::string op(std::string_view f, std::string_view input, std::string_view type,
               std::string_view output) {
  return fmt::format(
      "{{:process 0, :type :invoke, :f :{0}, :value {1}}}\n"
      "{{:process 0, :type :{2}, :f :{0}, :value {3}}}\n",
      f, input, type, output);
}
std::string did(std::string_view f, std::string_view value) { return op(f, value, "ok", value); }
std::string saw(std::string_view value) { return op("read", "nil", "ok", value); }

std::string sample(const std::string& name) {
  std::ifstream in(source_path("tests/data/fuzz/history/") + name, std::ios::binary);
  return {std::istreambuf_iterator<char>(in), std::istreambuf_iterator<char>()};
}

TEST(Jepsen, AllSyntaxesAreRead) {
  for (const char* name : {"register", "map", "counter-log", "set", "queue"}) {
    EXPECT_TRUE(is_jepsen_history(sample(name))) << name;
    EXPECT_EQ(judge(sample(name)), "ok") << name;
  }
  EXPECT_FALSE(is_jepsen_history(sample("tally")));
}

TEST(Jepsen, AWitnessNamesItsLines) {
  EXPECT_EQ(judge(did("write", "1") + saw("1") + did("write", "2") + saw("1")),
            "These operations contradict each other, whichever of the others took effect:\n"
            "  client 0: write 2, lines 5 to 6\n"
            "  client 0: read → 1, lines 7 to 8");
}

TEST(Jepsen, OutcomesMeanWhatJepsenMeans) {
  EXPECT_EQ(judge(saw("nil") + op("write", "1", "info", ":timed-out") + saw("nil") + saw("1")),
            "ok");
  EXPECT_NE(judge(op("write", "1", "fail", "1") + saw("1")), "ok");
  EXPECT_EQ(judge(op("read", "nil", "fail", ":timed-out") + op("read", "nil", "info", "7")), "ok");
  const std::string one = did("write", "1");
  EXPECT_EQ(judge(one + op("cas", "[1 2]", "fail", "[1 2]")), "ok");
  EXPECT_NE(judge(one + op("cas", "[1 2]", "fail", "[1 2], :error [:precondition-failed]")), "ok");
  EXPECT_EQ(judge(one + op("cas", "[1 2]", "fail", "[1 2], :error :no-leader")), "ok");
  EXPECT_EQ(judge(one + op("cas", "[1 2]", "fail", ":timed-out")), "ok");
}

TEST(Jepsen, ValuesAreComparedAsData) {
  EXPECT_EQ(judge(did("write", "{:a #{1 2}, :b (3N)}") + saw("{:b [3] :a #{2 1}}")), "ok");
  EXPECT_EQ(judge(did("write", R"("\u00e9")") + saw("\"é\"")), "ok");
  EXPECT_NE(judge(did("write", "1") + saw("\"1\"")), "ok");
  EXPECT_EQ(judge(did("write", "[1 2]") + saw("[1 2]")), "ok");
}

TEST(Jepsen, IndependentKeysAreCheckedOneByOne) {
  const std::string writes = did("write", "[1 5]") + did("write", "[2 6]");
  EXPECT_EQ(judge(writes + did("cas", "[1 [5 7]]") + op("read", "[2 nil]", "ok", "[2 6]")), "ok");
  EXPECT_THAT(judge(writes + op("read", "[2 nil]", "ok", "[2 5]")), HasSubstr("Key \"2\": "));
}

TEST(Jepsen, AnAcknowledgedAddCounts) {
  const std::string adds = did("add", "1") + did("add", "2");
  EXPECT_EQ(judge(adds + saw("3")), "ok");
  EXPECT_THAT(judge(adds + saw("0")), HasSubstr("the value is at least 3"));
  EXPECT_THAT(judge(adds + saw("4")), HasSubstr("the value is at most 3"));
  EXPECT_EQ(judge(did("add", "1") + op("add", "2", "ok", "3") + saw("3")), "ok");
  EXPECT_NE(judge(did("add", "1") + op("add", "2", "ok", "4")), "ok");
}

TEST(Jepsen, TheModelCanBeChosen) {
  EXPECT_NE(judge(saw("0")), "ok");
  EXPECT_EQ(judge(saw("0"), ModelKind::kCounter), "ok");
  EXPECT_EQ(judge(saw("\"\""), ModelKind::kKv), "ok");
  EXPECT_EQ(judge(did("add", "1"), ModelKind::kRegister),
            "h:1: a register has read, write and cas, but no `add`");
}

TEST(Jepsen, AModelOfOnesOwnGetsTheValuesAsText) {
  class Maximum final : public SequentialModel {
    std::string execute(std::string& state, const Call& call) const override {
      for (const std::string& argument : call.arguments) state = std::max(state, argument);
      return state;
    }
  } model;
  for (const std::string last : {"7", "2"}) {
    const JepsenHistory history =
        parse_jepsen(op("max", "[3 7]", "ok", "7") + op("max", "2", "ok", last), "h", model);
    ASSERT_EQ(history.error, "");
    EXPECT_EQ(check_calls(history.calls, model).verdict == CheckResult::Verdict::kOk, last == "7");
  }
}

TEST(Jepsen, ErrorsNameTheLineAndTheCause) {
  const std::vector<std::pair<std::string, std::string>> cases = {
      {"{:process 0, :type :ok, :f :read}", "completes an operation that it has not invoked"},
      {"{:process 0, :type :done, :f :read}", "it must be :invoke, :ok, :fail or :info"},
      {"{:process 0, :type :invoke, :f :fly}", "no model has the operation"},
      {"{:process 0, :f :read}", "has no :type"},
      {"{:process 0, :type :invoke, :f :read, :time 1.5}", "not an integer"},
      {"{:process 0, :type :invoke, :f :read", "is the file cut off?"},
      {"{:process 0, :type :invoke, :f :cas, :value 1}", "[old new]"},
      {"{:process 0, :type :invoke, :f :txn}", "use Elle"},
      {"{:process 0 :type]", "found ']' in place of '}'"},
      {"7", "in place of an event"},
      {"{:a " + std::string(100'000, '['), "nested more than 200 levels"},
      {"{:a " + std::string(100'000, '^'), "nested more than 200 levels"}};
  for (const auto& [text, error] : cases) {
    EXPECT_THAT(judge(saw("nil") + text), AllOf(testing::StartsWith("h:3: "), HasSubstr(error)));
  }
}

TEST(Jepsen, ALineOfALogWithAWrongTypeIsNotSkipped) {
  for (const char* line : {"1 :okk :read 2", "INFO jepsen.util - 1\t:okk\t:read\t2"}) {
    EXPECT_THAT(judge(std::string("1\t:invoke\t:read\tnil\n") + line),
                AllOf(testing::StartsWith("h:2: "), HasSubstr("it must be :invoke")));
  }
}

TEST(Jepsen, OneCallJudgesAText) {
  const std::string stale = "hello\n" + did("write", "1") + saw("2");
  EXPECT_THAT(check_history_text(stale, "register").result.reason, HasSubstr("2, lines 4 to 5"));
  EXPECT_THAT(check_history_text(stale, "queue").error, HasSubstr("history:2: a queue has"));
  EXPECT_THAT(check_history_text(stale, "tree").error, HasSubstr("there is no model"));
  EXPECT_EQ(check_history_text(stale, "", {.budget = 0}).result.verdict, Verdict::kUnknown);
  EXPECT_EQ(check_history_text("", "kv").result.verdict, Verdict::kUnknown);
  EXPECT_TRUE(check_history_text(sample("tally"), "").has_answers);
}

TEST(Jepsen, DamagedFilesCrashNothing) {
  const std::vector<std::string> samples = {sample("register"),    sample("map"),
                                            sample("counter-log"), sample("tally"),
                                            sample("set"),         sample("queue")};
  for (uint64_t seed = 1; seed <= effort(20'000); ++seed) {
    TestRandom random(seed);
    std::string text = samples[seed % samples.size()];
    for (int64_t left = random.between(1, 3); left > 0 && !text.empty(); --left) {
      const std::string& other = samples[random.next() % samples.size()];
      const size_t from = random.next() % other.size();
      const std::string piece = other.substr(from, random.next() % 6);
      const size_t at = random.next() % text.size();
      text.replace(at, random.chance(3) ? text.size() : random.next() % 4, piece);
    }
    EXPECT_EQ(fuzz_history(reinterpret_cast<const uint8_t*>(text.data()), text.size()), 0);
  }
}

}  // namespace
}  // namespace tally::sim
