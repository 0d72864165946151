// Tests how the nodes of a group agree on its identity, and how a client chooses one.
#include <gtest/gtest.h>

#include <array>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "core/draw.h"
#include "net/server/identity_agreement.h"
#include "net/tcp/identity_choice.h"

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

std::string address(const std::string& host, uint64_t id) {
  return host + ":" + std::to_string(id);
}

Witness node(uint64_t id, Witness::State state) { return {NodeId(id), address("a", id), state}; }
Witness down(uint64_t id) { return node(id, Witness::State::kSilent); }
Witness slow(uint64_t id) { return node(id, Witness::State::kPending); }

// A node of a group of three, whose nodes know each other by the name `host`.
Witness up(uint64_t id, uint64_t identity, const std::string& host, bool is_connected = true) {
  Witness witness = node(id, Witness::State::kAnswered);
  witness.reply.set_identity(identity);
  for (uint64_t other = 1; other <= 3 && identity != 0; ++other) {
    if (other == id) continue;
    net::HelloReply::Neighbour& neighbour = *witness.reply.add_neighbours();
    neighbour.set_id(other);
    neighbour.add_addresses(address(host, other));
    neighbour.set_connected(is_connected);
  }
  return witness;
}
Witness ours(uint64_t id) { return up(id, kOurs, "a"); }
Witness theirs(uint64_t id) { return up(id, kTheirs, "b"); }
Witness old_release(uint64_t id) { return up(id, 0, ""); }

TEST(IdentityChoice, AMajorityNeedsNoWaiting) {
  EXPECT_EQ(choose_identity({slow(1), ours(2), ours(3)}, true), kOurs);
  EXPECT_EQ(choose_identity({slow(1), old_release(2), old_release(3)}, true), 0U);
  EXPECT_EQ(choose_identity({theirs(1)}, true), kTheirs);
  EXPECT_EQ(choose_identity({slow(1), slow(2), ours(3)}, true), std::nullopt);
}

TEST(IdentityChoice, OneForeignNodeNeverWins) {
  EXPECT_EQ(choose_identity({theirs(1), ours(2), ours(3)}, true), kOurs);
  EXPECT_EQ(choose_identity({theirs(1), down(2), ours(3)}, true), kOurs);
  EXPECT_EQ(choose_identity({theirs(1), ours(2)}, true), kOurs);
  EXPECT_EQ(choose_identity({theirs(1), down(2), down(3)}, true), 0U);
  EXPECT_EQ(choose_identity({theirs(1), slow(2), slow(3)}, false), std::nullopt);
  EXPECT_EQ(choose_identity({theirs(1), old_release(2), old_release(3)}, true), 0U);
  EXPECT_EQ(choose_identity({theirs(1), up(2, kOurs, "c"), down(3)}, true), 0U);
}

TEST(IdentityChoice, ANodeThatKnowsOnlyAnApplicantWaitsForSlowNodes) {
  Witness alone = node(3, Witness::State::kAnswered);
  alone.reply.set_identity(kTheirs);
  alone.reply.add_neighbours()->set_id(4);
  EXPECT_EQ(choose_identity({slow(1), slow(2), alone, down(4)}, false), std::nullopt);
  EXPECT_EQ(choose_identity({ours(1), slow(2), alone, down(4)}, false), kOurs);
  EXPECT_EQ(choose_identity({down(1), alone, down(4)}, false), 0U);
  EXPECT_EQ(choose_identity({alone, slow(4)}, false), std::nullopt);
  EXPECT_EQ(choose_identity({alone, down(4)}, false), kTheirs);
}

TEST(IdentityChoice, AFounderThatALoneNodeDoesNotKnowContradictsIt) {
  Witness alone = node(1, Witness::State::kAnswered);
  alone.reply.set_identity(kTheirs);
  alone.reply.add_neighbours()->set_id(3);
  Witness other = node(2, Witness::State::kAnswered);
  other.reply.set_wire_version(kFirstVersionWithIdentities);
  EXPECT_EQ(choose_identity({alone, other, down(3)}, false), 0U);
  other.reply.set_was_added(true);
  EXPECT_EQ(choose_identity({alone, other, down(3)}, false), kTheirs);
}

TEST(IdentityChoice, AFounderThatHasOnlyCalledALoneNodeContradictsItWhileItRuns) {
  Witness alone = node(1, Witness::State::kAnswered);
  alone.reply.set_identity(kTheirs);
  alone.reply.add_neighbours()->set_id(2);
  alone.reply.add_neighbours()->set_id(3);
  Witness founder = node(2, Witness::State::kAnswered);
  founder.reply.set_wire_version(kFirstVersionWithIdentities);
  EXPECT_EQ(choose_identity({alone, founder, down(3)}, false), 0U);
  EXPECT_EQ(choose_identity({alone, down(2), down(3)}, false), kTheirs);
}

TEST(IdentityChoice, OneNodeIsEnoughIfItKnowsTheOthers) {
  EXPECT_EQ(choose_identity({down(1), down(2), ours(3)}, true), kOurs);
  EXPECT_EQ(choose_identity({slow(1), slow(2), ours(3)}, false), kOurs);
  EXPECT_EQ(choose_identity({down(1), up(2, kOurs, "other-name", false)}, true), kOurs);
}

TEST(IdentityChoice, ANewNodeWithoutAnIdentityMustKnowTheOthers) {
  const auto fresh = [](Witness witness) {
    witness.reply.set_identity(0);
    witness.reply.set_wire_version(13);
    return witness;
  };
  const std::vector<Witness> founding{fresh(theirs(1)), fresh(ours(2)), down(3)};
  EXPECT_FALSE(fits_without_identity(NodeId(1), founding));
  EXPECT_TRUE(fits_without_identity(NodeId(2), founding));
  EXPECT_FALSE(fits_without_identity(NodeId(1), {fresh(theirs(1)), down(2), down(3)}));
  EXPECT_TRUE(fits_without_identity(NodeId(1), {old_release(1), down(2), down(3)}));
  KeptIdentity kept;
  kept.choose(kOurs);
  EXPECT_FALSE(kept.admit(fresh(theirs(1)).reply));
}

TEST(KeptIdentity, AdmitsNodesWithoutAnIdentityOnlyDuringAnUpdate) {
  KeptIdentity kept;
  EXPECT_FALSE(kept.admit(ours(1).reply));
  kept.choose(kOurs);
  net::HelloReply reply = ours(1).reply;
  EXPECT_TRUE(kept.admit(reply));
  EXPECT_FALSE(kept.admit(theirs(2).reply));
  EXPECT_TRUE(kept.admit(old_release(3).reply));
  reply.set_all_know_identities(true);
  EXPECT_TRUE(kept.admit(reply));
  EXPECT_FALSE(kept.admit(old_release(3).reply));
}

}  // namespace
}  // namespace tally
