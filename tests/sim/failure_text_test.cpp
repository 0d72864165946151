#include "sim/plan/failure_text.h"

#include <gtest/gtest.h>

#include "sim/explain/layout.h"

namespace tally::sim {
namespace {

using Lines = std::vector<std::string>;

TEST(FailureText, KeepsEachQuotedLineWhole) {
  const Lines printed = {"wanted a | b", "Its owner is client 3's T2 is [needs root]"};
  const FailureText text = "a test fails" + FailureText::quoting("", printed);
  EXPECT_EQ(message_text(text),
            "  a test fails:\n    | " + printed[0] + "\n    | " + printed[1] + "\n");
  EXPECT_EQ(text.text(), "a test fails: | " + printed[0] + " | " + printed[1]);
}

TEST(FailureText, AddsNothingToAQuote) {
  const FailureText text = "n1 ends" + FailureText::quoting("It says:", Lines{"no room"}) +
                           FailureText::sentence("n2 ", ";") + "too" +
                           FailureText::sentence("Look") + FailureText::sentence("");
  EXPECT_EQ(text.lines(), (Lines{"n1 ends.", "It says: no room", "n2 too.", "Look"}));
  EXPECT_EQ(text.text(), "n1 ends. It says: no room; n2 too. Look");
}

TEST(FailureText, IsCutAndMadePrintable) {
  const FailureText text = "a\x1b" + FailureText::quoting("", Lines{"bcd", "e"});
  EXPECT_EQ(text.cleaned().text().find('\x1b'), std::string::npos);
  EXPECT_EQ(text.cleaned(5).lines().back(), "| bc...");
  EXPECT_EQ(text.cleaned(8), text.cleaned());
}

}  // namespace
}  // namespace tally::sim
