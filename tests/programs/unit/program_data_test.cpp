// Tests how the JSON and EDN of programs are read.
#if defined(__linux__) && defined(__x86_64__)
#include "sim/programs/models/program_data.h"

#include <gtest/gtest.h>

namespace tally::sim {
namespace {

std::string edn_read_from(std::string_view text) {
  const std::optional<std::vector<Datum>> data = data_in(text);
  return data ? datum_text({Datum::Kind::kList, {}, *data}, Syntax::kEdn) : "unreadable";
}

TEST(ProgramData, JsonMayHaveSpacesAroundItsColons) {
  for (const char* colon : {":", " :", ": ", " : ", "\n\t:\r\n"}) {
    EXPECT_EQ(edn_read_from(std::string(R"({"valid?")") + colon + "true}"), R"([{"valid?" true}])");
    EXPECT_EQ(edn_read_from(std::string(R"([{"a")") + colon + R"("b:c"}])"), R"([[{"a" "b:c"}]])");
  }
}

TEST(ProgramData, EdnStaysEdn) {
  for (const std::string text : {R"({:valid? true, :why ":no"})", R"({"a" :b})", "[nil 1]",
                                 R"({:a "\":"})", "#{1} :b", R"({:a "x", :_b 1})"}) {
    EXPECT_EQ(edn_read_from(text), "[" + text + "]");
  }
}

TEST(ProgramData, OneTextMayHaveBoth) {
  EXPECT_EQ(edn_read_from("ok\n{\"a\": null}\n{:b 1}"), R"(["ok" {"a" nil} {:b 1}])");
}

TEST(ProgramData, JsonIsMended) {
  EXPECT_EQ(edn_read_from("{\"a\": NaN, \"b\": [-Infinity, 1.5,], \"c\": \"x\ny\", \"d\": 1" +
                          std::string(20, '0') + ", \"e\": \"\xff\"}"),
            R"([{"a" "NaN", "b" ["-Infinity" 1.5], "c" "x\u000ay", "d" "100000000000000000000", )"
            "\"e\" \"\xef\xbf\xbd\"}]");
}

TEST(ProgramData, BrokenJsonIsUnreadable) {
  for (const char* text : {R"({"a": 1 "b": 2})", R"({"a": 1)", R"({"a": "b)", R"({"a":)",
                           R"({"a": 1])", R"({"a": "\)", R"({"a": 1, "b"})"}) {
    EXPECT_EQ(edn_read_from(text), "unreadable") << text;
  }
  EXPECT_EQ(edn_read_from("{\"a\": " + std::string(100'000, '[')), "unreadable");
}

}  // namespace
}  // namespace tally::sim
#endif
