#include "tests/support/surroundings.h"

#include <gtest/gtest.h>

#include <cstdlib>
#include <string_view>

namespace tally {
namespace {

void skip_or_fail(const std::string& reason) {
  const char* fails = std::getenv("TALLY_SKIPS_FAIL");
  if (fails != nullptr && fails == std::string_view("1")) FAIL() << reason;
  GTEST_SKIP() << reason;
}

}  // namespace

std::string source_path(const std::string& relative) { return TALLY_SOURCE_DIR "/" + relative; }

bool skips_without(const std::string& program) {
  if (std::system(("command -v " + program + " >/dev/null").c_str()) == 0) return false;
  skip_or_fail(program + " is not installed");
  return true;
}

}  // namespace tally
