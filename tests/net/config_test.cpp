// Tests how a node reads and compares its configuration, and which error messages it gives.
#include "net/server/config.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <variant>
#include <vector>

namespace tally {
namespace {

using testing::ElementsAre;

ServerOptions options_of(const std::string& text) {
  ServerOptions options;
  OptionPositions places;
  EXPECT_EQ(parse_config(text, "file", options, places), "");
  return options;
}

// Returns the error message for a configuration file with the content `text`. This function fills
// in the required flags itself, so any error comes from the file.
std::string error_of(const std::string& text) {
  ServerOptions options;
  options.id = NodeId(1);
  options.data_directory = "data";
  options.members = {{NodeId(1), "127.0.0.1:8081"}};
  OptionPositions places;
  const std::string error = parse_config(text, "file", options, places);
  return error.empty() ? options_error(options, places) : error;
}

TEST(Config, AChangeToAnyOptionIsDetected) {
  const ServerOptions defaults;
  for (const ServerOption& option : server_options()) {
    if (option.is_flag_only) continue;
    std::string value = option.value_min > 7 ? "777777" : "7";
    if (std::holds_alternative<std::string ServerOptions::*>(option.member)) value = "'7'";
    if (std::holds_alternative<bool ServerOptions::*>(option.member)) {
      value = option_text(option, defaults) == "true" ? "false" : "true";
    }
    if (option.name == "peers") value = "{ id: 1 address: 'host:1' }";
    EXPECT_THAT(changed_options(options_of(""), options_of(option.name + ": " + value)),
                ElementsAre(option.name));
  }
  EXPECT_THAT(changed_options(options_of("id: 1"), options_of("id: 1")), ElementsAre());
}

TEST(Config, ErrorsNameTheFileTheLineAndTheOption) {
  EXPECT_EQ(error_of("heartbeat_ms: 10\nsessions_max: 0"),
            "file:2:1: sessions_max: '0' is not a whole number from 1 to 10000000");
  EXPECT_EQ(
      error_of("heartbeat_ms: 100\n  election_timeout_ms: 150"),
      "file:2:3: election_timeout_ms: 150 ms is too short, because heartbeats are sent only every "
      "100 ms (--heartbeat-ms). Use at least 200, or shorten the time between heartbeats");
  EXPECT_EQ(error_of("lease_ms: 1001"),
            "file:1:1: lease_ms: 1001 ms is too long. Use at most 1000, which is the election "
            "timeout (--election-timeout-ms)");
  EXPECT_EQ(error_of("\nheartbeat_ms: soon"),
            "file:2:15: heartbeat_ms: 'soon' is not a whole number");
  EXPECT_EQ(error_of("heartbeats_ms: 10"),
            "file:1:14: there is no option 'heartbeats_ms'; did you mean 'heartbeat_ms'?");
  EXPECT_EQ(error_of("bootstrap: true"),
            "file:1:10: 'bootstrap' can be given only on the command line, as --bootstrap");
  EXPECT_EQ(error_of("listen: 'here'"),
            "file:1:1: listen: 'here' has no port. Give HOST:PORT, such as 127.0.0.1:8081");
  EXPECT_EQ(error_of("peers { id: 2 address: 'b:1' }"),
            "file:1:1: peers: node 1 is missing. The list must include this node itself (--id 1)");
}

TEST(Config, WhatPeopleTypeMeansTheSameAsItsCleanForm) {
  const ServerOptions clean = options_of(
      "counters_max: 5000 election_timeout_ms: 1500 segment_bytes: 1048576 listen: 'a:1'");
  for (const char* typed :
       {"counters_max: 05000 election_timeout_ms: 1.5s segment_bytes: 1MiB listen: ' a:1 '",
        "counters_max:\u00A0+5000, election_timeout_ms: 1500 ms; segment_bytes: 0x100000 # 010 {\n"
        "listen: 'a:1' cluster: '' group: \"\" id: 0"}) {
    EXPECT_THAT(changed_options(clean, options_of(typed)), ElementsAre()) << typed;
  }
  EXPECT_EQ(options_of("data: '007 {1s}'").data_directory, "007 {1s}");
  EXPECT_EQ(error_of("election_timeout_ms: 7200000 heartbeat_ms: 1h"), "");
  EXPECT_EQ(error_of("groups: 'a = counters, b=records'"), "");
}

TEST(Config, CommonMistakesAreNamed) {
  using testing::HasSubstr;
  EXPECT_EQ(error_of("id = 1"), "file:1:4: write ':' instead of '=' between a name and its value");
  EXPECT_EQ(error_of("\nlisten: 127.0.0.1:80"),
            "file:2:9: listen: put '127.0.0.1:80' in double quotes");
  EXPECT_THAT(error_of("data: “a”"), HasSubstr("curly quote"));
  EXPECT_THAT(error_of("data: 'a\n"), HasSubstr("no closing quote"));
  EXPECT_THAT(error_of("counters_max: 5,000"), HasSubstr("without separators"));
  EXPECT_THAT(error_of("counters_max: 5 000"), HasSubstr("without spaces"));
  EXPECT_THAT(error_of("counters_max:\nid: 1"), HasSubstr("counters_max has no value"));
  EXPECT_THAT(error_of("counters_max:\n"), HasSubstr("counters_max has no value"));
  for (const std::string next : {"peers { id: 1 }", "peers{}", "id:1", "id : 1", ", id: 1", ""}) {
    EXPECT_THAT(error_of("cluster:\n" + next), HasSubstr(":1:1: cluster has no value")) << next;
  }
  EXPECT_THAT(error_of("peers { address: host:1 }"), HasSubstr("in double quotes"));
  EXPECT_THAT(error_of("peers { id: }"), HasSubstr("id has no value"));
  EXPECT_THAT(error_of("id: '1'"), HasSubstr("without quotes"));
  EXPECT_THAT(error_of("---\nid: 1"), HasSubstr("YAML"));
  EXPECT_THAT(error_of("// a\nid: 1"), HasSubstr("comments begin with '#'"));
  EXPECT_THAT(error_of("```\nid: 1\n```"), HasSubstr("code fence"));
  EXPECT_THAT(error_of("listen: 'tcp://a:1'"), HasSubstr("without 'tcp://'"));
  EXPECT_THAT(error_of("peers " + std::string(100'000, '{')), HasSubstr("more than 32 deep"));
}

TEST(Config, PasswordsForRedisNeedTlsOrConsent) {
  const std::string users = "redis_listen: '127.0.0.1:6379' redis_users: 'users' ";
  EXPECT_THAT(error_of(users), testing::HasSubstr("passwords guard only the Redis port"));
  EXPECT_EQ(error_of(users + "tls: 'certs'"), "");
  EXPECT_EQ(error_of(users + "insecure: true"), "");
}

TEST(Config, AListOfPeersMayHaveSpaces) {
  using testing::HasSubstr;
  std::vector<PeerAddress> clean;
  std::vector<PeerAddress> typed;
  ASSERT_EQ(parse_members("1=a:1,2=[::1]:2", clean), "");
  for (const char* text : {"1=a:1, 2=[::1]:2", " 01 = a:1 ,\n2=[::1]:2,\r"}) {
    EXPECT_EQ(parse_members(text, typed), "");
    EXPECT_TRUE(typed == clean) << text;
  }
  EXPECT_THAT(parse_members("1=a:1 2=b:2", typed), HasSubstr("Put commas between"));
  EXPECT_THAT(parse_members("1=a:1;2=b:2", typed), HasSubstr("Put commas between"));
  EXPECT_THAT(parse_members("1=http://a:1", typed), HasSubstr("is a URL"));
  EXPECT_THAT(parse_members("1=a: 1", typed), HasSubstr("contains a space"));
}

TEST(Config, TheListOfGroupsIsChecked) {
  using testing::HasSubstr;
  EXPECT_EQ(error_of("groups: 'counter=counters,metadata=records,own'"), "");
  EXPECT_EQ(error_of("groups: 'a=locks'"),
            "file:1:1: groups: a group cannot store 'locks'. Write a=counters or a=records, or "
            "only a for this program's own state machine");
  EXPECT_THAT(error_of("groups: 'a,b,a=records'"), HasSubstr("'a' is listed twice"));
  EXPECT_THAT(error_of("groups: 'counter=records'"), HasSubstr("another name"));
  EXPECT_THAT(error_of("groups: 'a' group: 'b'"), HasSubstr("replaces --group"));
  for (const std::string bad : {"a,", "=records", "..", "a/b", "NODE"}) {
    EXPECT_THAT(error_of("groups: '" + bad + "'"), HasSubstr("cannot be the name")) << bad;
  }
  std::string most = "g";
  for (size_t i = 1; i < kGroupsMax; ++i) most += ",g" + std::to_string(i);
  EXPECT_EQ(error_of("groups: '" + most + "'"), "");
  EXPECT_THAT(error_of("groups: '" + most + ",more'"), HasSubstr("at most 256 groups"));
}

TEST(Config, ErrorsNameTheFlag) {
  ServerOptions options;
  EXPECT_EQ(options_error(options),
            "--id is missing. Give the id of this node: a number, 1 or higher");
  options.id = NodeId(1);
  options.data_directory = "data";
  EXPECT_TRUE(options_error(options).starts_with("--peers is missing. "));
  options.members = {{NodeId(1), "127.0.0.1:8081"}};
  EXPECT_EQ(options_error(options), "");
  options.election_timeout_min = std::chrono::milliseconds(50);
  EXPECT_TRUE(options_error(options).starts_with("--election-timeout-ms: 50 ms is too short"));
}

TEST(Config, AReloadAppliesOnlyReloadableOptions) {
  const ServerOptions old_options = options_of("");
  const ServerOptions new_options = options_of("sessions_max: 5 segment_bytes: 100000");
  EXPECT_THAT(changed_options(old_options, options_after_reload(old_options, new_options)),
              ElementsAre("sessions_max"));
  EXPECT_THAT(changed_options(options_after_reload(old_options, new_options), new_options),
              ElementsAre("segment_bytes"));
}

TEST(Config, EveryOptionRoundTripsThroughText) {
  const ServerOptions options = options_of("id: 7 peers { id: 7 address: 'a:1' }");
  for (const ServerOption& option : server_options()) {
    ServerOptions copy = options;
    EXPECT_EQ(set_option(option, option_text(option, options), copy), "") << option.name;
    EXPECT_THAT(changed_options(options, copy), ElementsAre()) << option.name;
  }
}

}  // namespace
}  // namespace tally
