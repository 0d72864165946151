// Tests how the records server translates HTTP requests into commands and queries. For tests with
// real nodes, see tests/cluster/records_test.py.
#include "net/records/records_server.h"

#include <fmt/format.h>
#include <gtest/gtest.h>

#include <string>
#include <string_view>

namespace tally {
namespace {

// The server turns each HTTP request into a line of text for the state machine, such as
// "select t a". This function returns that text. If the server refuses the request, it returns the
// status code, such as "400".
std::string translate(std::string_view method, std::string_view address,
                      std::string_view body = "") {
  const std::string_view path = address.substr(0, address.find('?'));
  std::string_view query = address.substr(path.size());
  if (!query.empty()) query.remove_prefix(1);
  std::string text;
  const int code =
      to_record_request({.method = method, .path = path, .query = query, .body = body}, text);
  EXPECT_FALSE(text.empty());
  return code == 200 ? text : std::to_string(code);
}

TEST(RecordsServer, TranslatesRequests) {
  EXPECT_EQ(translate("GET", "/v1/tables/t/records"), "select t {}");
  EXPECT_EQ(translate("GET", "/v1/tables/t/records/a"), "select t a");
  EXPECT_EQ(
      translate("GET", "/v1/tables/t/records?selector=a%20in+(b%2cc)&limit=5&next=x&version=7"),
      "select t {a in (b,c)}@7 limit 5 after x");
  EXPECT_EQ(translate("PUT", "/v1/tables/t/records/a?version=0", R"({"labels":{"x.io\/k":"v"}})"),
            "put t a@0 x.io/k=v");
  EXPECT_EQ(translate("PUT", "/v1/tables/t/records/a", R"({"labels":{}})"), "put t a");
  EXPECT_EQ(translate("PATCH", "/v1/tables/t/records?selector=", R"({"labels":{"k":null}})"),
            "merge t {} k-");
  EXPECT_EQ(translate("DELETE", "/v1/tables/t/records?selector=!a"), "delete t {!a}");
}

TEST(RecordsServer, RefusesInvalidRequests) {
  constexpr std::string_view kPath = "/v1/tables/t/records";
  EXPECT_EQ(translate("POST", kPath), "405");
  for (const char* path : {"", "/", "/v1", "/v1/tables", "/v1/tables/t", "/v2/tables/t/records",
                           "/v1/tables/t/record", "x/v1/tables/t/records"}) {
    EXPECT_EQ(translate("GET", path), "404") << path;
  }
  for (const char* rest : {"/a/b", "?x=1", "?selector=a%20b", "?limit=0", "?limit=x", "?version=x",
                           "?version=", "/a?selector=b", "/a?limit=1", "/%zz", "/a%00"}) {
    EXPECT_EQ(translate("GET", fmt::format("{}{}", kPath, rest)), "400") << rest;
  }
  // A DELETE without the ID of a record is refused, so that a forgotten ID cannot delete all
  // records.
  EXPECT_EQ(translate("DELETE", kPath), "400");
  EXPECT_EQ(translate("DELETE", "/v1/tables/t/records/"), "400");
  EXPECT_EQ(translate("DELETE", "/v1/tables/t/records/a?next=b"), "400");
  for (const char* body :
       {"", "{", "[]", "{}", R"({"labels":1})", R"({"labels":{},"x":1})", R"({"labels":{"a":1}})",
        R"({"labels":{"a":null}})", R"({"labels":{"a b":"c"}})", R"({"labels":{"a":"b c=d"}})"}) {
    EXPECT_EQ(translate("PUT", "/v1/tables/t/records/a", body), "400") << body;
  }
}

// The server builds a command from parts of the URL, such as the name of the table. A client must
// not be able to inject further words into this command, for example with an encoded space (%20).
TEST(RecordsServer, RefusesCommandInjectionThroughTheUrl) {
  for (const char* address :
       {"/v1/tables/t%20b/records/a", "/v1/tables/t/records/a%20x=y", "/v1/tables/t/records/a@1",
        "/v1/tables/t/records/%7b%7d", "/v1/tables/t/records?selector=a%7d%20x=y%20%7b",
        "/v1/tables/t/records/a?version=1%20x=y"}) {
    EXPECT_EQ(translate("PUT", address, R"({"labels":{}})"), "400") << address;
  }
}

}  // namespace
}  // namespace tally
