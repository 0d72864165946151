// Tests how holds of threads are dealt out, and when one counts as a cause.
#include <gtest/gtest.h>

#include <set>

#include "sim/programs/search/dealt_holds.h"
#include "sim/programs/search/experiments.h"

namespace tally::sim {
namespace {

TEST(Experiments, OnlyALargeAndCertainEffectIsACause) {
  struct Case {
    int count, with, without;
    bool is_cause;
  };
  for (const Case& one :
       {Case{40, 40, 8, true}, Case{40, 20, 0, true}, Case{16, 16, 8, true}, Case{16, 8, 0, true},
        Case{40, 12, 8, false}, Case{40, 19, 0, false}, Case{40, 40, 40, false},
        Case{40, 40, 35, false}, Case{16, 9, 2, false}}) {
    EXPECT_EQ(confirms(one.count, one.with, one.without), one.is_cause)
        << one.with << " and " << one.without << " of " << one.count;
  }
}

TEST(DealtHolds, FewSeedsHoldEverySiteOfTheProgram) {
  constexpr uint32_t kSiteCount = 700;
  Passes passes;
  for (uint32_t site = 0; site < kSiteCount; ++site) {
    passes.points.push_back({{{"test", site}}, /*is_likely=*/true});
    for (uint32_t ordinal = 1; ordinal <= 1 + site % 3; ++ordinal)
      passes.all.push_back({site, ordinal, 100 + static_cast<int>(site % 5)});
  }
  std::set<uint64_t> held;
  int64_t longest_us = 0;
  for (uint64_t place = 0; place < 32; ++place) {
    for (const Hold& hold : deal_holds(passes, place, 500'000)) {
      held.insert(hold.point.site.address);
      EXPECT_LE(hold.ordinal, 1 + hold.point.site.address % 3);
      longest_us = std::max(longest_us, hold.length_us);
    }
  }
  EXPECT_EQ(held.size(), kSiteCount);
  EXPECT_GT(longest_us, 250'000);
  EXPECT_LE(longest_us, 500'000);
}

}  // namespace
}  // namespace tally::sim
