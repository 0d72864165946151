// Tests how requests are read and responses are written, against RFC 9110 and RFC 9112.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <string>
#include <utility>
#include <vector>

#include "net/http/parser.h"

namespace tally {
namespace {

using Status = HttpParser::Status;

// Parses `bytes` in pieces of `piece_bytes`, and describes all that the parser reports.
std::string story_of(std::string_view bytes, size_t piece_bytes) {
  HttpParser parser;
  std::string story;
  while (!bytes.empty()) {
    std::string_view piece = bytes.substr(0, piece_bytes);
    const size_t size = piece.size();
    const Status status = parser.parse(piece);
    bytes.remove_prefix(size - piece.size());
    if (status == Status::kFailed) return story + std::to_string(parser.error().code);
    if (status != Status::kComplete) continue;
    const bool keeps_alive = parser.framing().keeps_alive;
    const HttpRequest request = parser.take_request();
    story += fmt::format("{} {}?{} [{}]{};", request.method, request.path, request.query,
                         request.body, keeps_alive ? "" : " close");
  }
  return story;
}

std::string story_of(std::string_view bytes) {
  std::string story = story_of(bytes, bytes.size());
  EXPECT_EQ(story_of(bytes, 1), story) << "byte by byte: " << bytes.substr(0, 200);
  return story;
}

std::string put(std::string_view headers, std::string_view body = "") {
  return fmt::format("PUT / HTTP/1.1\r\nHost: x\r\n{}\r\n\r\n{}", headers, body);
}

TEST(HttpParser, ReadsWhatClientsSend) {
  const std::vector<std::pair<std::string, std::string>> cases = {
      {"GET /a?b=c HTTP/1.1\r\nHost: x:80\r\n\r\n", "GET /a?b=c [];"},
      {"\r\nGET /a HTTP/1.1\nhOST:[::1]:80\nEmpty:\n\n", "GET /a? [];"},
      {"GET http://x:80/a?b HTTP/1.1\r\nHost: y\r\n\r\n", "GET /a?b [];"},
      {"GET http://x HTTP/1.1\r\nHost: x\r\n\r\n", "GET /? [];"},
      {"OPTIONS * HTTP/1.1\r\nHost: x\r\n\r\n", "OPTIONS *? [];"},
      {"GET /?s=cpu>4,!a,b+in+(c) HTTP/1.0\r\n\r\n", "GET /?s=cpu>4,!a,b+in+(c) [] close;"},
      {"GET / HTTP/1.0\r\nConnection: Keep-Alive\r\n\r\n", "GET /? [];"},
      {put("Connection: TE, Close"), "PUT /? [] close;"},
      {put("content-length:  2 ", "ab") + put("Content-Length: 1", "c"), "PUT /? [ab];PUT /? [c];"},
      {put("Transfer-Encoding: Chunked",
           "2;x=y\r\nab\r\nA\r\n0123456789\r\n0\r\nIf-Match: x\r\n\r\n"),
       "PUT /? [ab0123456789];"},
      // A client that offers HTTP/2 is answered in HTTP/1.1.
      {put("Connection: Upgrade\r\nUpgrade: h2c\r\nContent-Length: 1", "a") +
           put("Connection: Upgrade\r\nUpgrade: h2c") + put("A: b"),
       "PUT /? [a];PUT /? [];PUT /? [];"},
      {put("Cookie: " + std::string(20'000, 'x')), "PUT /? [];"},
  };
  for (const auto& [bytes, story] : cases) EXPECT_EQ(story_of(bytes), story) << bytes;
}

TEST(HttpParser, RefusesWithTheRightCode) {
  const std::vector<std::pair<std::string, int>> cases = {
      {"hello\r\n\r\n", 400},
      {"GET /\r\n\r\n", 400},
      {"GET / HTTP/1.1\r\n\r\n", 400},
      {"GET /a#b HTTP/1.0\r\n\r\n", 400},
      {"GET /a b HTTP/1.0\r\n\r\n", 400},
      {"GET / HTTP/2.0\r\n\r\n", 505},
      {"BREW / HTTP/1.1\r\n", 501},
      {"CONNECT x:1 HTTP/1.1\r\nHost: x\r\n\r\n", 501},
      {"PUT / HTTP/1.0\r\nTransfer-Encoding: chunked\r\n\r\n", 400},
      {put("Host: y"), 400},
      {put("Content-Length: 5x"), 400},
      {put("Content-Length: -1"), 400},
      {put("Content-Length:"), 400},
      {put("Content-Length : 5"), 400},
      {put("Content-Length: 5\r\nContent-Length: 0"), 400},
      {put("Content-Length: 5\r\nTransfer-Encoding: chunked"), 400},
      {put("Transfer-Encoding: chunked, gzip"), 400},
      {put("Transfer-Encoding: gzip, chunked"), 501},
      {put("Transfer-Encoding: chunked", "x\r\n"), 400},
      {put("Transfer-Encoding: chunked", "1\r\nabc0\r\n\r\n"), 400},
      {put("Transfer-Encoding: chunked", "1\rxa\r\n0\r\n\r\n"), 400},
      {"GET / HTTP/1.0\r\n\rx", 400},
      {put("Content-Encoding: gzip"), 415},
      {put("Content-Range: bytes 0-1/5"), 400},
      {put("Expect: a-miracle"), 417},
      {put("If-Match: 7"), 400},
      {put("If-Match:"), 400},
      {put("If-None-Match: *, \"7\""), 400},
  };
  for (const auto& [bytes, code] : cases) EXPECT_EQ(story_of(bytes), std::to_string(code)) << bytes;
}

TEST(HttpParser, HasLimitsOfSize) {
  const std::string body(kHttpBodyBytesMax, 'x');
  EXPECT_TRUE(story_of(put("Content-Length: 65536", body)).ends_with("x];"));
  EXPECT_EQ(story_of(put("Content-Length: 65537")), "413");
  std::string chunks;
  for (size_t i = 0; i < kHttpBodyBytesMax; ++i) chunks += "1\r\nx\r\n";
  const std::string chunked = put("Transfer-Encoding: chunked");
  EXPECT_TRUE(story_of(chunked + chunks + "0\r\n\r\n").ends_with("x];"));
  EXPECT_EQ(story_of(chunked + chunks + "1\r\nx"), "413");
  EXPECT_EQ(story_of(chunked + "1;" + std::string(kHttpRequestBytesMax, 'x')), "413");
  EXPECT_EQ(story_of("GET /" + std::string(kHttpTargetBytesMax - 1, 'x')), "");
  EXPECT_EQ(story_of("GET /" + std::string(kHttpTargetBytesMax, 'x')), "414");
  EXPECT_EQ(story_of(put("A: " + std::string(kHttpHeadBytesMax, 'x'))), "431");
  EXPECT_EQ(story_of(std::string(kHttpHeadBytesMax + 1, '\n')), "431");
}

TEST(HttpParser, AsksForTheBodyOnlyIfTheClientWaits) {
  const std::string head = put("Expect: 100-Continue\r\nContent-Length: 2");
  HttpParser parser;
  const auto parse = [&](std::string_view bytes) { return parser.parse(bytes); };
  EXPECT_EQ(parse(head), Status::kExpectsContinue);
  EXPECT_EQ(parse("a"), Status::kIncomplete);
  EXPECT_EQ(parse("b"), Status::kComplete);
  parser.take_request();
  EXPECT_EQ(parse(head + "ab"), Status::kComplete);
}

TEST(HttpParser, JoinsTheLinesOfACondition) {
  const std::string request = put("If-Match: \"1\", W/\"2\"\r\nIf-Match: \"3\"");
  std::string_view bytes = request;
  HttpParser parser;
  ASSERT_EQ(parser.parse(bytes), Status::kComplete);
  const Preconditions conditions = parser.take_request().preconditions;
  using Verdict = Preconditions::Verdict;
  EXPECT_EQ(conditions.judge(true, "1"), Verdict::kHolds);
  EXPECT_EQ(conditions.judge(true, "2"), Verdict::kIfMatchFails) << "the comparison is strong";
  EXPECT_EQ(conditions.judge(true, "3"), Verdict::kHolds);
}

TEST(HttpResponse, IsEncoded) {
  const std::chrono::seconds time(784'111'777);
  const std::string date = "Date: Sun, 06 Nov 1994 08:49:37 GMT\r\n";
  const std::string head = "HTTP/1.1 200 OK\r\n" + date +
                           "ETag: \"7\"\r\nCache-Control: no-cache\r\n"
                           "Content-Type: application/json\r\nContent-Length: 2\r\n\r\n";
  const HttpResponse found{.body = "{}", .tag = "7"};
  EXPECT_EQ(encode_response(found, {.keeps_alive = true}, time), head + "{}");
  EXPECT_EQ(encode_response(found, {.omits_body = true, .keeps_alive = true}, time), head);
  EXPECT_EQ(encode_response({.code = 204, .allow = "GET"}, {}, time),
            "HTTP/1.1 204 No Content\r\n" + date +
                "Allow: GET\r\nCache-Control: no-cache\r\nConnection: close\r\n\r\n");
}

}  // namespace
}  // namespace tally
