// Tests the specification of `tallyctl members`. Sweeps compare it with the program.
#include "sim/server/models/members_model.h"

#include <gtest/gtest.h>

#include <optional>
#include <string>
#include <utility>

#include "sim/server/platform/text_search.h"

namespace tally::sim {
namespace {

ModelMembers three_and_a_learner() { return {{1, true}, {2, true}, {3, true}, {4, false}}; }

std::optional<ModelMembers> after_set(std::optional<std::string> voters,
                                      std::optional<std::string> learners) {
  tools::MembersChange change;
  change.verb = "set";
  change.voters = std::move(voters);
  change.learners = std::move(learners);
  return members_after(three_and_a_learner(), change);
}

TEST(MembersModel, SetKeepsTheListThatIsNotGiven) {
  EXPECT_EQ(after_set("1", {}), (ModelMembers{{1, true}, {4, false}}));
  EXPECT_EQ(after_set({}, "3"), (ModelMembers{{1, true}, {2, true}, {3, false}}));
}

TEST(MembersModel, SetTakesEachMemberOnceAndNoStranger) {
  for (const char* voters : {"", "1,", "1,1", "1,5", "1x"}) {
    EXPECT_FALSE(after_set(voters, {})) << voters;
  }
  EXPECT_FALSE(after_set("1", "1"));
  EXPECT_FALSE(after_set({}, {}));
}

TEST(MembersModel, AStepSurvivesOnlyWhatBothListsSurvive) {
  const auto allows = [](const std::string& during) {
    return matches(
        R"({"outcome":"planned","now":{"voters":[1,2,3],"learners":[4],"majority":2,"may_fail":1},)"
        R"("steps":[{"voters":[1,2],"learners":[],"majority":2,"may_fail":0,"may_fail_during":)" +
            during + R"(,"moved":[]}],"silent":[],"behind":[]})",
        plan_pattern(three_and_a_learner(), {{1, true}, {2, true}}, /*is_json=*/true));
  };
  EXPECT_TRUE(allows("0"));
  EXPECT_FALSE(allows("1"));
}

}  // namespace
}  // namespace tally::sim
