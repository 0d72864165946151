// Tests the user accounts for Redis clients: how the file of accounts is parsed, and which
// passwords are accepted.
#include <gtest/gtest.h>

#include <string>

#include "net/posix/posix_platform.h"
#include "net/redis/users.h"

namespace tally {
namespace {

// The SHA-256 hashes of the passwords "secret" and "other".
const std::string kSecret = "#2bb80d537b1da3e38bd30361aa855686bde0eacd7162fef6a25fe97bf527a25b";
const std::string kOther = "#d9298a10d1b0735837dc4bd85dac641b0f3cef27a47e5d53a54f2f3f5b2fcffa";

std::string error_of(const std::string& text) { return RedisUsers().parse(text, "users"); }

TEST(RedisUsers, WithoutAFileNobodyNeedsAPassword) {
  const RedisUsers users;
  ASSERT_NE(users.user_without_password(), nullptr);
  EXPECT_EQ(users.user_without_password()->permission, Permission::kAdminister);
  EXPECT_NE(users.authenticate("default", "anything"), nullptr);
  EXPECT_EQ(users.authenticate("other", ""), nullptr);
}

TEST(RedisUsers, AUserHasPasswordsAndAPermission) {
  RedisUsers users;
  ASSERT_EQ(users.parse("# a comment\n\nuser shop on " + kSecret + " " + kOther +
                            " +@read +@write\nuser reader on " + kSecret + " +@read\r\n",
                        "users"),
            "");
  const RedisUser* shop = users.authenticate("shop", "secret");
  ASSERT_NE(shop, nullptr);
  EXPECT_EQ(shop->permission, Permission::kCount);
  EXPECT_EQ(users.authenticate("shop", "other"), shop);
  EXPECT_EQ(users.authenticate("shop", ""), nullptr);
  EXPECT_EQ(users.authenticate("shop", "Secret"), nullptr);
  EXPECT_EQ(users.authenticate("reader", "secret")->permission, Permission::kRead);
  EXPECT_EQ(users.authenticate("reader", "other"), nullptr);
  EXPECT_EQ(users.authenticate("default", "secret"), nullptr);
  EXPECT_EQ(users.user_without_password(), nullptr);
}

TEST(RedisUsers, AnAclFileWrittenByRedisIsAccepted) {
  RedisUsers users;
  ASSERT_EQ(users.parse("user default on nopass sanitize-payload ~* &* +@all\n"
                        "user shop on sanitize-payload " +
                            kSecret + " ~* resetchannels -@all +@read\nuser gone off nopass +@all",
                        "users"),
            "");
  EXPECT_NE(users.user_without_password(), nullptr);
  EXPECT_EQ(users.authenticate("shop", "secret")->permission, Permission::kRead);
  EXPECT_EQ(users.authenticate("gone", "secret"), nullptr) << "this user is switched off";
}

TEST(RedisUsers, ErrorsNameTheLineAndKeepThePresentUsers) {
  RedisUsers users;
  EXPECT_EQ(users.parse("user a on nopass\nuser b on #12\n", "users"),
            "users:2: # must be followed by a SHA-256 hash of 64 hexadecimal digits (0-9, a-f)");
  EXPECT_NE(users.user_without_password(), nullptr);
  EXPECT_EQ(error_of("user"), "users:1: each line must begin with: user NAME");
  EXPECT_EQ(error_of("shop on"), "users:1: each line must begin with: user NAME");
  EXPECT_EQ(error_of("user a on\nuser a on"), "users:2: user a is defined twice");
  EXPECT_EQ(error_of("# nobody\n"), "users: this file defines no users");
  EXPECT_EQ(error_of("user a >secret").find("users:1: plain-text passwords are not allowed"), 0u);
  EXPECT_EQ(error_of("user a ~orders:*").find("users:1: '~orders:*' is not supported"), 0u);
  PosixPlatform platform;
  EXPECT_NE(users.load(platform, "no/such/file").find("no/such/file"), std::string::npos);
  EXPECT_EQ(users.load(platform, "."), ". is a directory, not a file");
}

TEST(RedisUsers, FindIdenticalFindsOnlyUnchangedUsers) {
  RedisUsers users;
  ASSERT_EQ(users.parse("user a on " + kSecret + "\nuser b on " + kSecret, "users"), "");
  const RedisUser a = *users.authenticate("a", "secret");
  const RedisUser b = *users.authenticate("b", "secret");
  ASSERT_EQ(users.parse("user b on " + kSecret + "\nuser a on " + kOther, "users"), "");
  EXPECT_EQ(users.find_identical(a), nullptr);
  EXPECT_NE(users.find_identical(b), nullptr);
}

}  // namespace
}  // namespace tally
