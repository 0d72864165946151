#include "core/user_text.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <fstream>
#include <sstream>
#include <string>
#include <string_view>

#include "core/integers.h"

namespace tally {
namespace {

using namespace std::string_view_literals;
using testing::HasSubstr;

TEST(UserText, EveryEncodingAndLineEndGivesTheCleanText) {
  for (const std::string_view bytes :
       {"a\nü😀\n"sv, "\xEF\xBB\xBF\x61\nü😀\n"sv, "a\r\nü😀\r\n"sv, "a\rü😀\r"sv,
        "a\r\n\xEF\xBB\xBFü😀\n"sv, "\xFF\xFE\x61\0\r\0\n\0\xFC\0\x3D\xD8\0\xDE\n\0"sv,
        "\xFE\xFF\0a\0\n\0\xFC\xD8\x3D\xDE\0\0\n"sv,
        "\xFF\xFE\0\0a\0\0\0\n\0\0\0\xFC\0\0\0\0\xF6\x01\0\n\0\0\0"sv}) {
    const CleanText clean = clean_text(bytes);
    EXPECT_EQ(clean.error, "");
    EXPECT_EQ(clean.text, "a\nü😀\n");
  }
  EXPECT_EQ(clean_text("no end").text, "no end");
  EXPECT_EQ(clean_text("# caf\xE9\n").text, "# caf\xE9\n");
}

TEST(UserText, WhatIsNoTextIsNamed) {
  EXPECT_THAT(clean_text("abc\nd\0"sv).error, HasSubstr("line 2 contains a zero byte"));
  EXPECT_THAT(clean_text("a\0b\0"sv).error, HasSubstr("Save text as UTF-8"));
  EXPECT_THAT(clean_text("\x1F\x8B\x08").error, HasSubstr("gzip"));
  EXPECT_THAT(clean_text("{\\rtf1").error, HasSubstr("RTF"));
  EXPECT_THAT(clean_text("\xFF\xFE\x61\0b"sv).error,
              HasSubstr("UTF-16, but is not valid at byte 4"));
  EXPECT_THAT(clean_text("\xFF\xFE\x3D\xD8\x61\0"sv).error, HasSubstr("not valid at byte 2"));
  EXPECT_THAT(encoding_error("\xFF\xFE{\0"sv), HasSubstr("UTF-16"));
  EXPECT_EQ(encoding_error("\xEF\xBB\xBF{}"), "");
}

TEST(UserText, ReadingEndsAtTheLimit) {
  EXPECT_EQ(read_clean_text(std::istringstream("12\r\n"), 4).text, "12\n");
  EXPECT_THAT(read_clean_text(std::istringstream("12345"), 4).error, HasSubstr("limit of 4 bytes"));
  EXPECT_THAT(read_clean_text(std::ifstream("/dev/zero"), 1 << 30).error, HasSubstr("zero byte"));
  EXPECT_THAT(read_clean_text(std::ifstream("/"), 4).error, HasSubstr("a directory"));
  EXPECT_THAT(read_clean_text(std::ifstream("/no/such"), 4).error, HasSubstr("No such file"));
}

TEST(UserText, NumbersAreDecimalAndMayHaveUnits) {
  EXPECT_EQ(plain_number("counters_max", "05000").text, "5000");
  EXPECT_EQ(plain_number("add", " -007\u00A0").text, "-7");
  EXPECT_EQ(plain_number("add", "+0").text, "0");
  EXPECT_EQ(plain_number("--timeout-ms", "1.5s").text, "1500");
  EXPECT_EQ(plain_number("network.latency_us_max", "2 ms").text, "2000");
  EXPECT_EQ(plain_number("seconds", "1h 30min").text, "5400");
  EXPECT_EQ(plain_number("segment_bytes", "64MiB").text, "67108864");
}

TEST(UserText, DoubtfulNumbersAreRefusedWithTheCause) {
  EXPECT_EQ(plain_number("nodes", "3s").error, "'3s' is not a whole number");
  EXPECT_EQ(plain_number("nodes", "").error, "'' is not a whole number");
  EXPECT_EQ(plain_number("at_ms", "1500us").error, "'1500us' is not a whole number of ms");
  EXPECT_THAT(plain_number("at_ms", "1.000").error, HasSubstr("without separators"));
  EXPECT_THAT(plain_number("at_ms", "1,000").error, HasSubstr("without separators"));
  EXPECT_THAT(plain_number("at_ms", "1M").error, HasSubstr("a time such as"));
  EXPECT_THAT(plain_number("at_ms", "1m30").error, HasSubstr("a time such as"));
  EXPECT_THAT(plain_number("at_ns", "9999999999999999999d").error, HasSubstr("too large"));
  EXPECT_THAT(plain_number("segment_bytes", "64MB").error, HasSubstr("1000 or of 1024"));
}

TEST(UserText, ExcerptsAreShortAndPrintable) {
  EXPECT_EQ(excerpt("a\x1B[0m\n"), "'a\\x1b[0m\\x0a'");
  EXPECT_EQ(excerpt(std::string(1000, 'x')), "'" + std::string(60, 'x') + "...'");
}

TEST(UserText, ReadsTimeSpansOnlyWithAUnit) {
  EXPECT_EQ(parse_time_span("1m30s"), std::chrono::seconds(90));
  EXPECT_EQ(parse_time_span("24H"), std::chrono::hours(24));
  EXPECT_EQ(parse_time_span(" 1.5 s"), std::chrono::milliseconds(1500));
  EXPECT_TRUE(parse_time_span("1s", std::chrono::seconds(1)));
  EXPECT_FALSE(parse_time_span("1001ms", std::chrono::seconds(1)));
  for (const char* text :
       {"", "24", "s", "0s", "-1s", "1M", "1m30", "1us", "40000d", "9999999999999999999ms"}) {
    EXPECT_FALSE(parse_time_span(text)) << text;
  }
}

TEST(Integers, AreReadWholeOrFromTheBeginning) {
  EXPECT_EQ(whole_integer<int>("-12"), -12);
  EXPECT_EQ(whole_integer<uint8_t>("fF", 16), 255);
  for (const char* text : {"", "+1", " 1", "1 ", "-1", "256"})
    EXPECT_EQ(whole_integer<uint8_t>(text), std::nullopt) << text;
  std::string_view text = "12ms";
  EXPECT_EQ(take_integer<int>(text), 12);
  EXPECT_EQ(take_integer<int>(text), std::nullopt);
  EXPECT_EQ(text, "ms");
}

}  // namespace
}  // namespace tally
