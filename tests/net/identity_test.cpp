// Tests how the nodes of a group agree on its identity, and how a client chooses one.
#include <gtest/gtest.h>

#include <array>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "core/draw.h"
#include "net/identity/client_rule.h"
#include "net/identity/identity_agreement.h"

namespace tally {
namespace {

// Five nodes whose reports are delayed, reordered and lost, while leaders come and go.
class Group {
 public:
  static constexpr size_t kSize = 5;

  void elect(size_t node) {
    leader_of_.push_back(node);
    nodes_[node].report.term = Term(leader_of_.size());
  }
  void learn_term(size_t node) { nodes_[node].report.term = Term(leader_of_.size()); }
  void restart(size_t node) { nodes_[node].agreement = {}; }
  void step(size_t index) {
    Node& node = nodes_[index];
    const uint64_t term = node.report.term.value();
    const bool leads = term > 0 && leader_of_[term - 1] == index;
    node.report.record =
        node.agreement.next_record({NodeId(index + 1), node.report, leads, ++fresh_}, members_);
    if (node.report.record.is_settled) settled.insert(node.report.record.value);
    sent_.emplace_back(NodeId(index + 1), node.report);
  }
  // Delivers the report that was sent `age` reports ago.
  void deliver(size_t node, size_t age) {
    if (age >= sent_.size()) return;
    const auto& [from, report] = sent_[sent_.size() - 1 - age];
    if (from != NodeId(node + 1)) nodes_[node].agreement.on_report(from, report);
  }
  bool is_settled(size_t node) const { return nodes_[node].report.record.is_settled; }

  std::set<uint64_t> settled;

 private:
  struct Node {
    IdentityAgreement agreement;
    IdentityReport report;
  };
  const Members members_{{{NodeId(1)}, {NodeId(2)}, {NodeId(3)}, {NodeId(4)}, {NodeId(5)}}};
  std::array<Node, kSize> nodes_;
  std::vector<size_t> leader_of_;
  std::vector<std::pair<NodeId, IdentityReport>> sent_;
  uint64_t fresh_ = 0;
};

TEST(IdentityAgreement, OneValueIsSettledWhateverHappensAndAQuorumIsEnough) {
  for (uint64_t seed = 0; seed < 1000; ++seed) {
    Group group;
    for (uint64_t event = 0; event < 600; ++event) {
      const size_t node = scale(draw(seed, event, 0), Group::kSize);
      const uint64_t what = scale(draw(seed, event, 1), 100);
      if (what < 2) group.elect(node);
      if (what == 2) group.restart(node);
      if (what > 2 && what < 20) group.learn_term(node);
      if (what >= 20 && what < 55) group.step(node);
      if (what >= 55) group.deliver(node, scale(draw(seed, event, 2), 6));
    }
    group.elect(0);
    for (size_t turn = 0; turn < 18; ++turn) {
      group.learn_term(turn % 3);
      group.step(turn % 3);
      for (size_t node = 0; node < 3; ++node) group.deliver(node, 0);
    }
    ASSERT_EQ(group.settled.size(), 1U) << "seed " << seed;
    ASSERT_TRUE(group.is_settled(0) && group.is_settled(1) && group.is_settled(2));
  }
}

constexpr uint64_t kOurs = 0xA;
constexpr uint64_t kTheirs = 0xB;

const std::vector<std::string> kListed{"a:1", "b:1", "c:1", "d:1", "e:1"};

// Returns the choice of a client that lists five nodes, or nullopt if it waits. The claims come
// from the first of these addresses.
std::optional<uint64_t> choice_among(std::vector<IdentityClaim> claims, bool may_wait = false) {
  for (size_t i = 0; i < claims.size(); ++i) claims[i].address = kListed[i];
  KeptIdentity kept;
  return kept.choose(claims, kListed, may_wait) ? std::optional(kept.value()) : std::nullopt;
}

IdentityClaim member_of(uint64_t identity, const std::vector<std::string>& members) {
  return {.identity = identity, .member_addresses = members};
}

TEST(ClientRule, OnlyAMajorityOfTheListNeedsNoWaiting) {
  EXPECT_EQ(choice_among({{kOurs}, {kOurs}, {kOurs}}, true), kOurs);
  EXPECT_EQ(choice_among({{kOurs}, {kOurs}, {kTheirs}}, true), std::nullopt);
  EXPECT_EQ(choice_among({member_of(kOurs, kListed)}, true), std::nullopt);
}

TEST(ClientRule, MostOfTheListMustAnswerForAClusterOrBeItsMembers) {
  EXPECT_EQ(choice_among({{kTheirs}, {kTheirs}}), 0u);
  EXPECT_EQ(choice_among({member_of(kTheirs, {"b:1", "x:1", "y:1"})}), 0u);
  EXPECT_EQ(choice_among({member_of(kOurs, {"B:01", "e:1"})}), kOurs);
  EXPECT_EQ(choice_among({member_of(kOurs, {"b:1", "c:1"}), {0}, {0}}), kOurs);
  EXPECT_EQ(choice_among({{kTheirs}, {0}, {0}}), 0u);
}

TEST(ClientRule, AnAnswerCountsMoreThanAListOfMembers) {
  EXPECT_EQ(choice_among({member_of(kTheirs, {"b:1", "c:1"}), {kOurs}}), 0u);
  EXPECT_EQ(choice_among({member_of(kTheirs, kListed), member_of(kOurs, kListed), {kOurs}}), kOurs);
  EXPECT_EQ(choice_among({member_of(kTheirs, kListed), member_of(kOurs, kListed)}), 0u);
}

TEST(ClientRule, NodesThatWaitToJoinAClusterAnswerForIt) {
  const IdentityClaim joining{.member_addresses = {"a:1"}, .was_added = true};
  EXPECT_EQ(choice_among({{kOurs}, joining, joining}), kOurs);
  EXPECT_EQ(choice_among({{kTheirs}, member_of(0, {"a:1"}), member_of(0, {"a:1"})}), 0u);
}

TEST(ClientRule, ANodeWithoutAnIdentityNeedsAMajorityToo) {
  KeptIdentity kept;
  IdentityClaim fresh{.address = "a:1"};
  kept.choose({fresh}, kListed, false);
  EXPECT_FALSE(kept.admit(fresh));
  EXPECT_TRUE(kept.objection(0).starts_with("only 1 of the 5 listed")) << kept.objection(0);
  fresh.member_addresses = kListed;
  kept.choose({fresh}, kListed, false);
  EXPECT_TRUE(kept.admit(fresh));
}

TEST(ClientRule, ARefusalSaysWhatTheNodeKnowsAndWhatToList) {
  KeptIdentity kept;
  kept.choose({{.identity = kOurs, .address = "a:1", .member_addresses = {"x:1", "y:1"}}}, kListed,
              false);
  EXPECT_NE(kept.objection(kOurs).find("are at x:1, y:1"), std::string::npos);
  EXPECT_NE(kept.objection(kOurs).find("list only a:1 in --peers"), std::string::npos);
}

TEST(ClientRule, AQuestionToOneNodeDoesNotShortenTheList) {
  KeptIdentity kept(std::make_shared<IdentityOptions>(IdentityOptions{.listed = kListed}));
  kept.choose({{.identity = kTheirs, .address = "a:1"}}, {"a:1"}, false);
  EXPECT_FALSE(kept.admit({kTheirs}));
}

TEST(ClientRule, AChoiceAdmitsOnlyItsIdentity) {
  KeptIdentity kept;
  kept.choose({{.identity = kOurs, .address = "a:1"}}, {"a:1"}, false);
  EXPECT_FALSE(kept.admit({kTheirs}) || kept.admit({0}));
  EXPECT_TRUE(kept.admit({kOurs}));
}

TEST(ClientRule, AToldClientAdmitsNobodyElse) {
  const IdentityOptions options{.told = parse_identity_word(identity_word({kOurs, 77}))};
  KeptIdentity kept(std::make_shared<IdentityOptions>(options));
  EXPECT_FALSE(kept.must_choose() || kept.admit({kTheirs}) || kept.admit({0}));
  EXPECT_TRUE(kept.admit({kOurs}));
}

}  // namespace
}  // namespace tally
