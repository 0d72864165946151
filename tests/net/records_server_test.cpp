// Tests how the records server translates HTTP requests into commands and queries. For tests with
// real nodes, see tests/cluster/records_test.py.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <string>
#include <string_view>

#include "net/records/call.h"

namespace tally {
namespace {

std::variant<RecordCall, HttpResponse> call_for(const std::string& method,
                                                const std::string& address,
                                                const std::string& body = "") {
  const size_t mark = address.find('?');
  return to_record_call({.method = method,
                         .path = address.substr(0, mark),
                         .query = mark == std::string::npos ? "" : address.substr(mark + 1),
                         .body = body});
}

// The server turns each HTTP request into a line of text for the state machine, such as
// "select t a". This function returns that text. If the server refuses the request, it returns the
// status code, such as "400".
std::string translate(const std::string& method, const std::string& address,
                      const std::string& body = "") {
  const auto call = call_for(method, address, body);
  const auto* response = std::get_if<HttpResponse>(&call);
  return response == nullptr ? std::get<RecordCall>(call).text() : std::to_string(response->code);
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
  EXPECT_EQ(translate("PATCH", "/v1/tables/t/records?selector=*", R"({"labels":{"k":null}})"),
            "merge t {} k-");
  EXPECT_EQ(translate("DELETE", "/v1/tables/t/records?selector="), "400");
  EXPECT_EQ(translate("DELETE", "/v1/tables/t/records?selector=+"), "400");
  EXPECT_EQ(translate("DELETE", "/v1/tables/t/records?selector=!a"), "delete t {!a}");
}

TEST(RecordsServer, RefusesInvalidRequests) {
  const std::string records = "/v1/tables/t/records";
  EXPECT_EQ(translate("POST", records), "405");
  for (const char* path : {"", "/", "/v1", "/v1/tables", "/v1/tables/t", "/v2/tables/t/records",
                           "/v1/tables/t/record", "x/v1/tables/t/records"}) {
    EXPECT_EQ(translate("GET", path), "404") << path;
  }
  for (const char* rest : {"/a/b", "?x=1", "?selector=a%20b", "?limit=0", "?limit=x", "?version=x",
                           "?version=", "/a?selector=b", "/a?limit=1", "/%zz", "/a%00"}) {
    EXPECT_EQ(translate("GET", fmt::format("{}{}", records, rest)), "400") << rest;
  }
  // A DELETE without the ID of a record is refused, so that a forgotten ID cannot delete all
  // records.
  EXPECT_EQ(translate("DELETE", records), "400");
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

TEST(RecordsServer, AnswersHeadAndOptions) {
  EXPECT_EQ(translate("HEAD", "/v1/tables/t/records?&limit=1&"), "select t {} limit 1");
  for (const char* method : {"OPTIONS", "POST"}) {
    EXPECT_EQ(std::get<HttpResponse>(call_for(method, "/v1/tables/t/records/a")).allow,
              "GET, HEAD, PUT, PATCH, DELETE, OPTIONS");
  }
}

TEST(RecordsServer, AcceptsBodiesAsPeopleSendThem) {
  const std::string record = R"({"id":"x","labels":{"a":"b"},"version":1})";
  std::string utf16 = "\xFF\xFE";
  for (const char c : record) utf16 += {c, '\0'};
  for (const std::string& body :
       {record, "\xEF\xBB\xBF" + record, utf16,
        R"({"records":[)" + record + R"(],"index":3,"version":1})",
        std::string("\r\n{\r\n\t\"labels\": {\"a\": \"\\u0062\"}\r\n}\r\n")}) {
    EXPECT_EQ(translate("PUT", "/v1/tables/t/records/x", body), "put t x a=b") << body;
  }
}

TEST(RecordsServer, SaysWhatIsWrongWithABody) {
  const std::string deep = std::string(30'000, '[') + std::string(30'000, ']');
  const std::pair<std::string, std::string> cases[] = {
      {R"({"labels":)" + deep + "}", "nested too deep"},
      {R"({"id":"y","labels":{}})", "not the ID in the address"},
      {R"({"label":{}})", "'label' is unknown"},
      {R"({"labels":{},"labels":{}})", "given twice"},
      {R"({"labels":{"a":"b","a":"c"}})", "given twice"},
      {R"({"records":[]})", "exactly one record"},
      {R"({"labels":{},})", "not valid JSON"},
      {R"({"labels":{},"version":1e999})", "huge number"},
      {R"({"labels":{}} x)", "not valid JSON"},
      {"{\"labels\":{\"a\":\"\xE9\"}}", "UTF-8"},
      {" ", "empty"},
  };
  for (const auto& [body, words] : cases) {
    const auto refusal = std::get<HttpResponse>(call_for("PUT", "/v1/tables/t/records/x", body));
    EXPECT_EQ(refusal.code, 400);
    EXPECT_NE(refusal.body.find(words), std::string::npos) << refusal.body;
  }
}

TEST(RecordsServer, JudgesPreconditions) {
  const auto code = [](std::string_view verb, const char* target, const char* if_match,
                       const char* if_none_match, uint64_t version) {
    const RecordCall call{
        .verb = verb,
        .table = "t",
        .target = target,
        .preconditions = {EntityTags::parse(if_match), EntityTags::parse(if_none_match)}};
    return judge_preconditions(call, version).value_or(HttpResponse()).code;
  };
  EXPECT_EQ(code("put", "a", "\"7\"", "", 7), 200);
  for (const uint64_t version : {0u, 6u, 8u})
    EXPECT_EQ(code("put", "a", "\"7\"", "", version), 412);
  EXPECT_EQ(code("put", "a", "\"0\"", "", 0), 412);
  EXPECT_EQ(code("put", "a", "*", "", 7), 200);
  EXPECT_EQ(code("put", "a", "*", "", 0), 412);
  EXPECT_EQ(code("put", "a", "", "*", 7), 412);
  EXPECT_EQ(code("put", "a", "", "*", 0), 200);
  EXPECT_EQ(code("select", "a", "", "W/\"7\"", 7), 304);
  EXPECT_EQ(code("select", "a", "", "\"6\"", 7), 200);
  EXPECT_EQ(code("select", "a", "\"6\"", "\"7\"", 7), 412);
  EXPECT_EQ(code("delete", "{}", "\"7\"", "", 7), 412);
}

}  // namespace
}  // namespace tally
