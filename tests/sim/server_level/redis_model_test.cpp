// Tests the specification of the Redis port with replies that it must accept, and with replies that
// it must reject. Sweeps compare it with the server.
#include "sim/server/models/redis_model.h"

#include <gtest/gtest.h>

#include <set>
#include <sstream>
#include <string>
#include <vector>

#include "net/redis/command_table.h"
#include "sim/server/models/redis_generator.h"

namespace tally::sim {
namespace {

TEST(RedisRules, EveryCommandOfThePortHasARule) {
  for (const RedisCommand& command : redis_commands()) {
    const RedisRule* rule = find_redis_rule(command.name);
    ASSERT_NE(rule, nullptr) << "add a rule for " << command.name
                             << " to sim/server/models/redis_rules.cpp";
    EXPECT_EQ(rule->arity, command.arity) << command.name;
  }
  EXPECT_EQ(redis_rules().size(), redis_commands().size());
}

TEST(RedisRules, EveryCommandIsDrawnWithRightAndWithWrongNumbersOfWords) {
  RedisGenerator generator(/*seed=*/1, /*pause_ms=*/100, "tally");
  generator.take_new_names();
  std::set<std::string_view> accepted;
  std::set<std::string_view> refused;
  for (int i = 0; i < 20'000; ++i) {
    const std::vector<std::string> words = generator.draw_any(/*date_ms=*/1000);
    const RedisRule* rule = find_redis_rule(words[0]);
    if (rule != nullptr)
      (rule->accepts_word_count(words.size()) ? accepted : refused).insert(rule->name);
  }
  for (const RedisRule& rule : redis_rules()) {
    EXPECT_TRUE(accepted.contains(rule.name)) << rule.name;
    EXPECT_TRUE(rule.arity < 0 || refused.contains(rule.name)) << rule.name;
  }
}

class RedisModelTest : public testing::Test {
 protected:
  // `bytes` is the reply, with spaces for its line ends and '~' for its spaces.
  bool allows(const std::string& command, const std::string& bytes) {
    RedisRequest request{.words = {}, .sent_at_ms = facts_.now_ms, .date_ms = 5000};
    std::istringstream words(command);
    for (std::string word; words >> word;) request.words.push_back(word);
    std::string encoded;
    for (const char c : bytes + " ")
      encoded += c == ' ' ? "\r\n" : std::string(1, c == '~' ? ' ' : c);
    std::string_view rest = encoded;
    return model_.apply(request, take_reply(rest).value(), facts_).empty();
  }
  void expect(const std::string& command, const std::string& right,
              const std::string& wrong = "_") {
    EXPECT_FALSE(allows(command, wrong)) << command << ": " << wrong;
    EXPECT_TRUE(allows(command, right)) << command << ": " << right;
  }

  RedisModel model_{"c", /*has_passwords=*/false, "tally"};
  RedisModel::Facts facts_;
};

TEST_F(RedisModelTest, AReplyHasTheRightValueAndType) {
  expect("INCRBY c0 5", ":5", ":6");
  expect("GET c0", "$1 5", ":5");
  expect("INCREX c0 BYINT 9 UBOUND 7 SATURATE", "*2 :7 :2", "*2 :5 :0");
}

TEST_F(RedisModelTest, OnlyAMalformedCommandIsRefusedAndThatChangesNothing) {
  expect("SET c0 9223372036854775807", "+OK", "-ERR~no");
  expect("INCR c0", "-ERR~overflow", ":-9223372036854775808");
  expect("SET c0 01", "-ERR~no", "+OK");
  expect("SET c0 1 NX XX", "-ERR~no", "_");
  expect("MSET c0 1 c1 x", "-ERR~no", "+OK");
  expect("GET c0", "$19 9223372036854775807", "$1 1");
}

TEST_F(RedisModelTest, ACounterExpiresOnlyAfterItsLifetimeAndStaysAway) {
  expect("SET c0 1 PXAT 6000", "+OK");
  facts_.now_ms = 500;
  expect("PTTL c0", ":600", ":1001");
  expect("EXISTS c0", ":1", ":0");
  facts_.now_ms = 1000;
  EXPECT_TRUE(allows("EXISTS c0", ":0"));
  expect("EXISTS c0", ":0", ":1");
}

TEST_F(RedisModelTest, AWrongArgumentFailsAloneAndAWrongCommandAbortsItsTransaction) {
  expect("MULTI", "+OK");
  expect("INCRBY c0 x", "+QUEUED", "-ERR~no");
  expect("INCR c0", "+QUEUED");
  expect("EXEC", "*2 -ERR~no :1", "-EXECABORT~NOT_APPLIED");
  expect("MULTI", "+OK");
  expect("INCR c0", "+QUEUED");
  expect("INCR", "-ERR~no", "+QUEUED");
  expect("EXEC", "-EXECABORT~NOT_APPLIED", "*1 :2");
}

TEST_F(RedisModelTest, OnlyATransactionNearItsLimitMayBeRefusedAsTooLong) {
  const std::string name = std::string(254, 'c');
  model_ = RedisModel(name, /*has_passwords=*/false, "tally");
  const std::string increment = "INCR " + name + "0";
  expect("MULTI", "+OK");
  for (int i = 0; i < 175; ++i) expect(increment, "+QUEUED", "-ERR~too~long");
  for (int i = 175; i < 190; ++i) expect(increment, "+QUEUED");
  expect(increment, "-ERR~too~long", "-NOPERM");
  expect(increment, "+QUEUED", "-ERR~too~long");
  expect("EXEC", "-EXECABORT~NOT_APPLIED", "*1 :1");
  expect(increment, ":1", ":191");
}

TEST_F(RedisModelTest, AKeyKeepsItsFirstAnswer) {
  expect("TALLY.INCRBY c0 2 ONCE a", ":2");
  expect("TALLY.INCRBY c0 2 ONCE a FOR 30d", ":2", ":4");
  expect("TALLY.INCRBY c0 3 ONCE a", "-REUSED", ":2");
  expect("TALLY.OUTCOME c1 ONCE a", "*3 $9 not_found _ :7", "*3 $7 applied :2 :7");
  expect("TALLY.INCRBY c1 2 ONCE a", "-ABANDONED", ":2");
}

TEST_F(RedisModelTest, AFailedHelloLogsNobodyIn) {
  model_ = RedisModel("c", /*has_passwords=*/true, "tally");
  expect("HELLO 3 AUTH default open-sesame COLOUR", "-ERR~no");
  expect("INCR c0", "-NOAUTH", ":1");
  expect("AUTH reader only-read", "+OK", "-WRONGPASS");
  expect("INCR c0", "-NOPERM", ":1");
}

}  // namespace
}  // namespace tally::sim
