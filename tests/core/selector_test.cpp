// Tests label selectors, which are filters such as "env=prod". They must have the same syntax as in
// Kubernetes, and match the same records.
#include "core/records/selector.h"

#include <fmt/format.h>
#include <gtest/gtest.h>

#include <string>
#include <string_view>

namespace tally {
namespace {

constexpr std::string_view kLabels = " cpu=8 env=prod example.com/zone=a1 note= tier=web";

bool selects(std::string_view text, std::string_view labels = kLabels) {
  Selector selector;
  const std::string error = Selector::parse(text, selector);
  EXPECT_EQ(error, "") << text;
  return error.empty() && selector.matches(labels);
}

bool is_valid(const std::string& text) {
  Selector selector;
  return Selector::parse(text, selector).empty();
}

TEST(Selector, SelectsRecordsWithMatchingLabels) {
  for (const char* text : {"",
                           "  ",
                           "env=prod",
                           "env==prod",
                           "env = prod",
                           "env in (prod)",
                           "env in ( qa , prod )",
                           "env\tin\n(prod)",
                           "env in(prod)",
                           "env!=qa",
                           "env notin (qa,dev)",
                           "env",
                           "!canary",
                           "! canary",
                           "cpu>7",
                           "cpu > 7",
                           "cpu<9",
                           "cpu>007",
                           "example.com/zone=a1",
                           "note=",
                           "note",
                           "note in ()",
                           "note in (a,)",
                           "note in (,a)",
                           "note in (a,,b)",
                           "env=prod,tier=web",
                           "env in (prod, qa), tier notin (db), !canary, cpu>4"}) {
    EXPECT_TRUE(selects(text)) << text;
  }
  for (const char* text :
       {"env=qa", "env=Prod", "env=pro", "env in (qa,dev)", "env in ()", "env!=prod",
        "env notin (qa,prod)", "!env", "canary", "cpu>8", "cpu<8", "env=", "zone=a1",
        "note!=", "note notin (a,)", "env=prod,tier=db", "nv=prod"}) {
    EXPECT_FALSE(selects(text)) << text;
  }
}

TEST(Selector, TreatsARecordWithoutTheLabelAsInKubernetes) {
  for (const char* text : {"x!=a", "x!=", "x notin (a)", "x notin ()", "!x"}) {
    EXPECT_TRUE(selects(text)) << text;
    EXPECT_TRUE(selects(text, "")) << text;
  }
  for (const char* text : {"x=a", "x=", "x in (a)", "x in ()", "x", "x>0", "x<9"}) {
    EXPECT_FALSE(selects(text)) << text;
    EXPECT_FALSE(selects(text, "")) << text;
  }
}

TEST(Selector, ComparesOnlyNumbers) {
  EXPECT_FALSE(selects("env>1"));
  EXPECT_FALSE(selects("note<1"));
  EXPECT_TRUE(selects("n>9223372036854775806", " n=9223372036854775807"));
  EXPECT_FALSE(selects("n>1", " n=9223372036854775808"));
}

TEST(Selector, AllowsKeywordsAsKeysAndValues) {
  EXPECT_TRUE(selects("in in (notin), notin=in", " in=notin notin=in"));
  EXPECT_TRUE(selects("in, !notin", " in=a"));
}

TEST(Selector, RefusesWhatKubernetesRefuses) {
  for (const char* text :
       {",",         "a,",        ",a",         "a,,b",       "!",
        "!!a",       "!a=b",      "!a in (b)",  "=a",         "a b",
        "a=b c",     "a=b=c",     "a===b",      "a=!b",       "a!==b",
        "a>=1",      "a=>1",      "a<>1",       "a in",       "a in b",
        "a in (b",   "a in b)",   "a in (b c)", "a in (b=c)", "a in ((b))",
        "a in (b))", "a in (,,)", "a in (b,,)", "a inn (b)",  "a gt 1",
        "a>",        "a>b",       "a>-1",       "a>1.5",      "a>9223372036854775808",
        "a=-b",      "a=b-",      "a=b/c",      "-a",         "a-",
        "a/",        "/a",        "a/b/c",      "A.com/b",    "a..b/c",
        "-a/b",      "a%b",       "a=\xc3\xa4"}) {
    EXPECT_FALSE(is_valid(text)) << text;
  }
}

TEST(Selector, LimitsKeysAndValuesAsKubernetesDoes) {
  const std::string longest(63, 'x');
  const std::string prefix = fmt::format("{:y>200}.{:z>52}", "", "");
  EXPECT_TRUE(is_valid(longest + "=" + longest));
  EXPECT_TRUE(is_valid(prefix + "/" + longest));
  EXPECT_FALSE(is_valid(longest + "x"));
  EXPECT_FALSE(is_valid("a=" + longest + "x"));
  EXPECT_FALSE(is_valid(prefix + "z/a"));
  EXPECT_FALSE(is_valid(fmt::format("{:>{}}", "a", Selector::kBytesMax + 1)));
}

}  // namespace
}  // namespace tally
