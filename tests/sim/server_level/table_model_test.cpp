// Tests the specification of the HTTP port with responses that it must accept, and with responses
// that it must reject. Sweeps compare it with the server.
#include "sim/server/models/table_model.h"

#include <gtest/gtest.h>

#include <set>
#include <string>

#include "sim/server/models/table_generator.h"

namespace tally::sim {
namespace {

class TableModelTest : public testing::Test {
 protected:
  using Response = TableModel::Response;
  using Check = TableRequest::Requirement::Test;

  TableModelTest() {
    expect({.method = "PUT", .id = "a", .labels = {{"cpu", "16"}}}, created(5, 5),
           changed(1, 5, 5));
    expect({.method = "PUT", .id = "b"}, created(7, 7), created(7, 5));
  }

  static Response created(int index, int version) { return {201, changed(1, index, version).body}; }
  static Response changed(int count, int index, int version) {
    return {200, R"({"count":)" + std::to_string(count) + R"(,"index":)" + std::to_string(index) +
                     R"(,"version":)" + std::to_string(version) + "}"};
  }
  static Response listed(const std::string& records, const std::string& rest = "") {
    return {200, R"({"records":[)" + records + R"(],"index":8,"version":7)" + rest + "}"};
  }
  static Response refused(int status, const std::string& text) {
    return {status, R"({"error":")" + text + R"("})"};
  }
  void expect(const TableRequest& request, const Response& right, const Response& wrong,
              bool may_write = true) {
    EXPECT_NE(TableModel(model_).apply(request, wrong, may_write), "") << wrong.body;
    EXPECT_EQ(model_.apply(request, right, may_write), "") << right.body;
  }

  const std::string a_ = R"({"id":"a","labels":{"cpu":"16"},"version":5})";
  const std::string b_ = R"({"id":"b","labels":{},"version":7})";
  TableModel model_;
};

TEST_F(TableModelTest, SelectorsCompareNumbersAndNegationsMatchMissingLabels) {
  expect({.method = "GET", .selector = {{"cpu", Check::kGreater, {"2"}}}}, listed(a_), listed(""));
  expect({.method = "GET", .selector = {{"cpu", Check::kLess, {"16"}}}}, listed(""), listed(a_));
  expect({.method = "GET", .selector = {{"cpu", Check::kNotIn, {"16"}}}}, listed(b_), listed(""));
}

TEST_F(TableModelTest, APageNamesItsEndOnlyIfMoreFollows) {
  expect({.method = "GET", .limit = 1}, listed(a_, R"(,"next":"a")"), listed(a_));
  expect({.method = "GET", .limit = 1, .after = "a"}, listed(b_), listed(b_, R"(,"next":"b")"));
}

TEST_F(TableModelTest, AConditionDecidesBetweenAChangeAndARefusal) {
  const Response conflict = refused(409, "it has version 5");
  expect({.method = "DELETE", .id = "a", .version = 4}, conflict, changed(1, 8, 8));
  expect({.method = "DELETE", .id = "a", .if_match = {{.weak = {5}}}},
         refused(412, "it does not hold"), changed(1, 8, 8));
  expect({.method = "DELETE", .id = "a", .version = 5}, changed(1, 8, 8), conflict);
  expect({.method = "GET", .id = "a"}, refused(404, "none"), listed(a_));
}

TEST_F(TableModelTest, OnlyAWriteNeedsThePermissionToWrite) {
  const Response forbidden = refused(403, "no permission");
  expect({.method = "DELETE", .id = "a"}, forbidden, changed(1, 8, 8), /*may_write=*/false);
  expect({.method = "GET"}, listed(a_ + "," + b_), forbidden, /*may_write=*/false);
}

TEST(TableGenerator, DrawsEveryMethodValidAndMalformed) {
  TableGenerator generator(/*seed=*/1);
  generator.take_new_table();
  std::set<std::string> valid;
  std::set<std::string> malformed;
  for (int i = 0; i < 5000; ++i) {
    const TableRequest request = generator.draw({1}).request;
    (request.refusal == 0 ? valid : malformed).insert(request.method);
  }
  EXPECT_EQ(valid, (std::set<std::string>{"DELETE", "GET", "HEAD", "OPTIONS", "PATCH", "PUT"}));
  EXPECT_EQ(malformed, (std::set<std::string>{"BREW", "CONNECT", "DELETE", "GET", "HEAD", "PATCH",
                                              "POST", "PUT"}));
}

}  // namespace
}  // namespace tally::sim
