// Tests that the documentation names the correct permission for each command.
#include "net/system/permission.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <cctype>
#include <fstream>
#include <iterator>
#include <string>
#include <vector>

#include "net/redis/command_table.h"
#include "tests/support/surroundings.h"

namespace tally {
namespace {

// Returns the row for this permission as it should appear in the table of docs/counter/security.md.
std::string row(Permission permission) {
  std::vector<std::string> native;
  for (const NativeCommandRow& each : kNativeCommands) {
    if (each.needs == permission) native.emplace_back(each.used_by);
  }
  std::vector<std::string> redis;
  for (const RedisCommand& each : redis_commands()) {
    if (each.needs != permission) continue;
    std::string& name = redis.emplace_back(each.name);
    std::transform(name.begin(), name.end(), name.begin(),
                   [](char c) { return static_cast<char>(std::toupper(c)); });
  }
  const std::string_view name = to_string(permission);
  return fmt::format("| {} | {} | {} |\n",
                     permission == Permission::kNone ? "none" : fmt::format("`{}`", name),
                     fmt::join(native, ", "), fmt::join(redis, ", "));
}

TEST(Permission, TheTableInTheReadmeMatchesTheCode) {
  std::ifstream file(source_path("docs/counter/security.md"));
  const std::string text((std::istreambuf_iterator<char>(file)), std::istreambuf_iterator<char>());
  for (const Permission permission :
       {Permission::kNone, Permission::kRead, Permission::kCount, Permission::kAdminister}) {
    EXPECT_NE(text.find(row(permission)), std::string::npos) << row(permission);
  }
}

TEST(Permission, RowsAreFoundByTheirCommand) {
  for (const NativeCommandRow& each : kNativeCommands) {
    EXPECT_EQ(&row_of(each.command), &each);
  }
}

}  // namespace
}  // namespace tally
