// Tests the parser and the writer for RESP, the protocol of Redis.
#include "net/redis/resp.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <rapidcheck/gtest.h>

#include <algorithm>
#include <limits>
#include <string>
#include <vector>

namespace tally {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;
using namespace std::string_literals;
using Words = std::vector<std::string>;

constexpr RespLimits kLimits{};

// The result of parsing some bytes: the commands, and the error that came after them, if any.
struct ParsedInput {
  std::vector<Words> commands;
  std::string error;
  RespProgress progress;
  size_t incomplete_bytes = 0;  // the size of the incomplete command at the end, in bytes
};

void consume_commands(std::string& bytes, const RespLimits& limits, ParsedInput& parsed) {
  RespCommand command;
  while (!bytes.empty() && parsed.error.empty()) {
    switch (parse_command(bytes, limits, command, parsed.progress)) {
      case RespStatus::kOk:
        parsed.commands.emplace_back(command.arguments.begin(), command.arguments.end());
        bytes.erase(0, command.consumed);
        break;
      case RespStatus::kNeedMore: EXPECT_GT(parsed.progress.bytes_needed, bytes.size()); return;
      case RespStatus::kError: parsed.error = command.error; break;
    }
  }
}

ParsedInput parse_all(std::string bytes, const RespLimits& limits = kLimits) {
  ParsedInput parsed;
  consume_commands(bytes, limits, parsed);
  parsed.incomplete_bytes = bytes.size();
  return parsed;
}

std::string error_of(const std::string& bytes, const RespLimits& limits = kLimits) {
  const ParsedInput parsed = parse_all(bytes, limits);
  EXPECT_THAT(parsed.commands, IsEmpty());
  return parsed.error;
}

Words words_of(const std::string& bytes) {
  const ParsedInput parsed = parse_all(bytes);
  EXPECT_EQ(parsed.error, "");
  EXPECT_EQ(parsed.commands.size(), 1u);
  return parsed.commands.empty() ? Words{} : parsed.commands.front();
}

std::string encoded(const Words& words) {
  std::string bytes;
  put_array(bytes, words.size());
  for (const std::string& word : words) put_bulk(bytes, word);
  return bytes;
}

TEST(Resp, AnArrayOfBulkStringsIsACommand) {
  EXPECT_THAT(words_of("*2\r\n$4\r\nINCR\r\n$4\r\nhits\r\n"), ElementsAre("INCR", "hits"));
  EXPECT_THAT(words_of("*1\r\n$0\r\n\r\n"), ElementsAre(""));
  EXPECT_THAT(words_of("*2\r\n$4\r\nECHO\r\n$5\r\n\r\n\0$9\r\n"s),
              ElementsAre("ECHO", "\r\n\0$9"s));
}

TEST(Resp, ALineOfWordsIsACommand) {
  EXPECT_THAT(words_of("INCR hits\r\n"), ElementsAre("INCR", "hits"));
  EXPECT_THAT(words_of("  INCR \t hits  \n"), ElementsAre("INCR", "hits"));
  EXPECT_THAT(words_of("echo \"a b\\n\\x41\\\"\" 'c \\' d'\n"),
              ElementsAre("echo", "a b\nA\"", "c ' d"));
  EXPECT_THAT(words_of(R"("\x4A\x4F\x4a\x4f\x30\x39")"
                       "\n"),
              ElementsAre("JOJO09"));
  EXPECT_THAT(words_of("\r\n"), IsEmpty());
  EXPECT_THAT(words_of("*0\r\n"), IsEmpty());
  EXPECT_THAT(words_of("*-1\r\n"), IsEmpty());
}

TEST(Resp, ErrorMessagesMatchThoseOfRedis) {
  EXPECT_EQ(error_of("*x\r\n"), "Protocol error: invalid multibulk length");
  EXPECT_EQ(error_of("*16385\r\n"),
            "Protocol error: invalid multibulk length: at most 16384 arguments are allowed");
  EXPECT_EQ(error_of("*01\r\n"), "Protocol error: invalid multibulk length");
  EXPECT_EQ(error_of("*1\r\n:5\r\n"), "Protocol error: expected '$', got ':'");
  EXPECT_EQ(error_of("*1\r\n$-1\r\n"), "Protocol error: invalid bulk length");
  EXPECT_EQ(error_of("*1\r\n$16385\r\n"),
            "Protocol error: invalid bulk length: an argument may have at most 16384 bytes");
  EXPECT_EQ(error_of("*1\r\n$99999999999999999999\r\n"), "Protocol error: invalid bulk length");
  EXPECT_EQ(error_of("*" + std::string(40, '1')), "Protocol error: too big mbulk count string");
  EXPECT_EQ(error_of("*1\r\n$" + std::string(40, '1')),
            "Protocol error: too big bulk count string");
  EXPECT_EQ(error_of("echo \"a\n"), "Protocol error: unbalanced quotes in request");
  EXPECT_EQ(error_of("echo 'a'b\n"), "Protocol error: unbalanced quotes in request");
  EXPECT_EQ(error_of(std::string(4096, 'a')), "Protocol error: too big inline request");
  EXPECT_EQ(parse_all(std::string(4095, 'a')).incomplete_bytes, 4095u);
}

TEST(Resp, LimitsAreEnforcedBeforeThePayloadArrives) {
  const RespLimits limits{.argument_count_max = 3,
                          .argument_bytes_max = 10,
                          .command_bytes_max = 30,
                          .inline_bytes_max = 20};
  EXPECT_EQ(error_of("*4\r\n", limits),
            "Protocol error: invalid multibulk length: at most 3 arguments are allowed");
  EXPECT_EQ(parse_all("*3\r\n", limits).error, "");
  EXPECT_EQ(error_of("*1\r\n$11\r\n", limits),
            "Protocol error: invalid bulk length: an argument may have at most 10 bytes");
  EXPECT_EQ(parse_all("*1\r\n$10\r\n", limits).error, "");
  EXPECT_EQ(error_of("*2\r\n$9\r\n123456789\r\n$9\r\n", limits),
            "Protocol error: the command is longer than 30 bytes");
  EXPECT_EQ(error_of("a b c d\n", limits), "Protocol error: too big inline request");
}

TEST(Resp, AnIncompleteCommandReportsTheBytesNeeded) {
  EXPECT_EQ(parse_all("*1\r\n$100\r\nabc").progress.bytes_needed, 4u + 6u + 100u + 2u);
}

TEST(Resp, ACommandThatArrivesSlowlyIsNotReadAgainFromItsBeginning) {
  const std::string whole = encoded(Words(1000, "name"));
  ParsedInput parsed;
  RespCommand command;
  size_t argument_count = 0;
  for (size_t size = 1; size <= whole.size(); ++size) {
    parse_command(std::string_view(whole).substr(0, size), kLimits, command, parsed.progress);
    argument_count += command.arguments.size();
  }
  EXPECT_EQ(command.arguments.size(), 1000u);
  EXPECT_LE(argument_count, 2000u);
}

RC_GTEST_PROP(Resp, AnySplitOfTheBytesGivesTheSameCommands, ()) {
  // Create a valid sequence of commands, and change some of its bytes at random.
  std::string bytes;
  for (const Words& words : *rc::gen::container<std::vector<Words>>(
           rc::gen::container<Words>(rc::gen::arbitrary<std::string>()))) {
    bytes += *rc::gen::element(encoded(words), std::string("PING\r\n"), std::string("a 'b'\n"));
  }
  for (const auto& [at, with] :
       *rc::gen::scale(0.1, rc::gen::arbitrary<std::vector<std::pair<size_t, char>>>())) {
    if (!bytes.empty()) bytes[at % bytes.size()] = with;
  }
  const ParsedInput whole = parse_all(bytes);

  ParsedInput split;
  std::string held;
  while (!bytes.empty() && split.error.empty()) {
    const size_t count = *rc::gen::inRange<size_t>(1, 9);
    held += bytes.substr(0, count);
    bytes.erase(0, std::min(count, bytes.size()));
    // As the real server does, call the parser again only when all the bytes that it has asked for
    // (`bytes_needed`) have arrived.
    if (held.size() >= split.progress.bytes_needed) consume_commands(held, kLimits, split);
  }
  RC_ASSERT(split.commands == whole.commands);
  RC_ASSERT(split.error == whole.error);
}

RC_GTEST_PROP(Resp, AnEncodedCommandIsParsedBackUnchanged, (const Words& words)) {
  RC_PRE(words.size() <= kLimits.argument_count_max);
  const ParsedInput parsed = parse_all(encoded(words));
  RC_ASSERT(parsed.commands == std::vector<Words>{words});
}

TEST(Resp, IntegersAreStrict) {
  int64_t value = 0;
  for (const char* text : {"0", "-1", "9223372036854775807", "-9223372036854775808"}) {
    EXPECT_TRUE(parse_integer(text, value)) << text;
  }
  EXPECT_EQ(value, std::numeric_limits<int64_t>::min());
  for (const char* text : {"", "-", "+1", " 1", "1 ", "01", "-0", "-01", "1.0", "0x1", "1e3",
                           "9223372036854775808", "-9223372036854775809"}) {
    EXPECT_FALSE(parse_integer(text, value)) << text;
  }
}

TEST(Resp, RepliesAreEncodedForResp2AndResp3) {
  std::string out;
  put_simple(out, "OK");
  put_error(out, "ERR a\r\nb");
  put_integer(out, -5);
  put_bulk(out, "x\r\n");
  put_bulk_integer(out, std::numeric_limits<int64_t>::min());
  put_null(out, false);
  put_null(out, true);
  put_array(out, 2);
  put_map(out, 3, false);
  put_map(out, 3, true);
  EXPECT_EQ(out,
            "+OK\r\n-ERR a  b\r\n:-5\r\n$3\r\nx\r\n\r\n$20\r\n-9223372036854775808\r\n$-1\r\n_\r\n"
            "*2\r\n*6\r\n%3\r\n");
}

TEST(Resp, HashSlotsMatchRedisCluster) {
  EXPECT_EQ(key_slot("123456789"), 0x31C3);
  EXPECT_EQ(key_slot("foo"), 12182);
  EXPECT_EQ(key_slot("{foo}bar"), 12182);
  EXPECT_EQ(key_slot("a{foo}{bar}"), 12182);
  EXPECT_EQ(key_slot("foo{}{bar}"), 8363);
  EXPECT_EQ(key_slot(""), 0);
}

}  // namespace
}  // namespace tally
