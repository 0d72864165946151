// Tests the lifetimes of counters in the state machine alone. The meaning of each change is also
// compared with a model (tests/sim/lifetime_workload_test.cpp) and with Redis
// (tests/cluster/expiry_test.py).
#include <gtest/gtest.h>
#include <malloc.h>

#include <array>
#include <list>
#include <string>

#include "core/counter/counters.h"
#include "core/draw.h"
#include "core/packed.h"

namespace tally {
namespace {

constexpr uint64_t kMs = 1'000'000;

class Lifetimes : public ::testing::Test {
 protected:
  void move_to(uint64_t ns) { counters_.pass_time(std::exchange(now_, LogTime(ns)), LogTime(ns)); }
  template <class Operation>
  ChangeAnswer apply(const Operation& operation) {
    std::string command;
    if constexpr (std::is_same_v<Operation, Change>) {
      append_change(operation, command);
    } else {
      append_operation(operation, command);
    }
    EXPECT_EQ(counters_.command_error(command), "");
    std::string reply;
    counters_.apply(now_, command, reply);
    std::string_view rest = reply;
    return take_change_answer(rest);
  }
  void set(const std::string& name, int64_t value, uint64_t lifetime_ms) {
    apply(Change{.kind = Change::Kind::kSet,
                 .name = name,
                 .amount = value,
                 .lifetime = Change::Lifetime::kSet,
                 .lifetime_ms = lifetime_ms});
  }
  std::unique_ptr<StateMachine> load(SnapshotSource& source) const {
    std::unique_ptr<StateMachine> copy = counters_.make_new();
    copy->pass_time(now_, now_);
    for (std::string item; source.read(item); item.clear()) {
      EXPECT_EQ(item.empty() ? "" : copy->load(item), "");
    }
    return copy;
  }

  Counters counters_;
  LogTime now_;
};

TEST_F(Lifetimes, NeverEndEarly) {
  move_to(kMs - 1);
  set("a", 5, 10);
  move_to(11 * kMs - 1);
  EXPECT_EQ(counters_.value("a"), 5);
  EXPECT_EQ(counters_.next_expiry(), LogTime(11 * kMs));
  move_to(11 * kMs);
  EXPECT_FALSE(counters_.look_up("a"));
  EXPECT_EQ(counters_.next_expiry(), kEndOfLogTime);
  EXPECT_EQ(counters_.hash(), 0u);
}

TEST_F(Lifetimes, AreCountedFromAnEstimateOnlyInTheStateThatItWasMadeFor) {
  std::string command;
  append_change({.name = "a"}, command);
  const std::string query = reads_query({LogTime(10 * kMs), LogTime(70 * kMs)}, command);
  const auto left_ms = [&] {
    std::string reply;
    EXPECT_TRUE(counters_.read(query, reply));
    std::string_view rest = reply;
    return take_change_answer(rest).left_ms;
  };
  move_to(10 * kMs);
  set("a", 1, 100);
  EXPECT_EQ(left_ms(), 40u);
  move_to(20 * kMs);
  set("a", 1, 100);
  EXPECT_EQ(left_ms(), 100u);
}

TEST_F(Lifetimes, KeepACounterAtZero) {
  set("a", 0, 10);
  EXPECT_EQ(counters_.look_up("a")->left_ms, 10u);
  EXPECT_NE(apply(Increment{.name = "a"}).counter.name_hash, 0u);
  EXPECT_EQ(apply(Increment{.name = "b"}).counter.name_hash, 0u);
  EXPECT_TRUE(apply(Change{.name = "a", .lifetime = Change::Lifetime::kRemove}).is_applied);
  EXPECT_EQ(counters_.counter_count(), 0u);
}

TEST_F(Lifetimes, AKeptCounterStaysAtZeroThroughASnapshotUntilItIsDeleted) {
  counters_.set_feature_level(FeatureLevel::k4);
  std::string command;
  append_mark(CounterMark::kHold, command);
  append_operation(Increment{.name = "a", .delta = 1}, command);
  std::string reply;
  counters_.apply(now_, command, reply);
  apply(Increment{.name = "a", .delta = -1});
  ASSERT_TRUE(counters_.look_up("a"));

  std::string item;
  for (const auto source = counters_.begin_snapshot(); item.empty();) source->read(item);
  Counters copy;
  EXPECT_NE(copy.load(item), "") << "below level 4";
  copy.set_feature_level(FeatureLevel::k4);
  EXPECT_EQ(copy.load(item), "");
  EXPECT_EQ(copy.hash(), counters_.hash());

  apply(Change{.kind = Change::Kind::kSet, .name = "a", .lifetime = Change::Lifetime::kRemove});
  EXPECT_EQ(counters_.counter_count(), 0u);
  apply(Increment{.name = "a", .delta = 1});
  apply(Increment{.name = "a", .delta = -1});
  EXPECT_EQ(counters_.hash(), 0u);
}

TEST_F(Lifetimes, TheLongestOneDoesNotWrapAround) {
  move_to(1000 * kMs);
  set("a", 1, kLifetimeMsMax);
  EXPECT_EQ(counters_.look_up("a")->left_ms, kLifetimeMsMax);
  EXPECT_GT(counters_.next_expiry(), LogTime(uint64_t{1} << 63));
}

TEST_F(Lifetimes, ManyThatEndAtOnceAreAbsentAtOnceAndRemovedInSteps) {
  constexpr size_t kCount = 10'000;
  for (size_t i = 0; i < kCount; ++i) set(std::to_string(i), 1, 5);
  move_to(1000 * kMs);
  EXPECT_EQ(counters_.counter_count(), kCount - 1024);
  EXPECT_EQ(counters_.value("9999"), 0);
  std::string listing;
  counters_.read(list_query("", ""), listing);
  EXPECT_EQ(listing, "");
  EXPECT_EQ(apply(Increment{.name = "9999", .delta = 1}).counter.value, 1);

  // A node that begins with a snapshot removes the same counters at the same entries.
  const std::unique_ptr<StateMachine> copy = load(*counters_.begin_snapshot());
  for (int step = 0; step < 9; ++step) {
    EXPECT_EQ(copy->hash(), counters_.hash());
    copy->pass_time(now_, now_ + 10 * kMs);
    move_to(now_.value() + 10 * kMs);
  }
  EXPECT_EQ(counters_.counter_count(), 1u);
}

TEST_F(Lifetimes, ASnapshotKeepsWhatExpiresWhileItIsRead) {
  set("a", 0, 5);
  set("b", 2, 500);
  const uint64_t hash = counters_.hash();
  const std::unique_ptr<SnapshotSource> source = counters_.begin_snapshot();
  move_to(100 * kMs);
  set("b", 2, 900);
  EXPECT_EQ(load(*source)->hash(), hash);
}

TEST_F(Lifetimes, OnlyChangesNeedTheSecondFeatureLevel) {
  std::string command;
  append_operation(Increment{.name = "a", .delta = 1}, command);
  EXPECT_EQ(counters_.level_of(command), FeatureLevel::k1);
  append_change(Change{.name = "a"}, command);
  EXPECT_EQ(counters_.level_of(command), FeatureLevel::k2);
  EXPECT_EQ(counters_.added_record_count(command, 0), 1u);
}

TEST_F(Lifetimes, AMarkBelongsToOneOperation) {
  const std::string one(increment_command({.name = "a"}).view());
  for (const std::string& valid : {"\x0b" + one, one + "\x0c", "\x0b" + one + "\x0c" + one}) {
    EXPECT_EQ(counters_.command_error(valid), "");
    EXPECT_EQ(counters_.level_of(valid), FeatureLevel::k3);
    EXPECT_EQ(counters_.fallback_level_of(valid), FeatureLevel::k1);
  }
  for (const std::string& wrong :
       {one + "\x0b", "\x0c" + one, "\x0b\x0b" + one, one + "\x0c\x0c"}) {
    EXPECT_NE(counters_.command_error(wrong), "");
  }
}

TEST(ScanOrder, LeavesTheMemoryOfItsItemsInFewPieces) {
  const auto piece_count = [] { return malloc_trim(0), static_cast<int64_t>(mallinfo2().ordblks); };
  const int64_t before = piece_count();
  ScanOrder<std::array<char, 200>> order;
  std::list<std::array<char, 200>> items;
  for (uint64_t i = 0; i < 100'000; ++i) order.insert(draw(1, i), items.emplace_back());
  items.clear();
  EXPECT_LT(piece_count() - before, 200);
}

TEST(ScanOrder, NoPageEndsBetweenEqualHashes) {
  std::vector<int> visits(3000);
  ScanOrder<int> order;
  const auto hash_of = [](uint64_t i) { return (i % 2 == 0 ? i % 10 : i) << 20; };
  for (size_t i = 0; i < visits.size(); ++i) order.insert(hash_of(i), visits[i]);
  for (size_t i = 1000; i < 2000; ++i) order.erase(hash_of(i), visits[i]);
  uint64_t cursor = 0;
  for (int page = 0; page < 1005; ++page) {
    cursor = order.scan(cursor, [&](const int& item) {
      ++visits[static_cast<size_t>(&item - visits.data())];
      return false;
    });
  }
  EXPECT_EQ(cursor, 0u);
  for (size_t i = 0; i < visits.size(); ++i) ASSERT_EQ(visits[i], i / 1000 == 1 ? 0 : 1) << i;
}

TEST_F(Lifetimes, ACutOrUnknownChangeIsRefused) {
  std::string command;
  append_change(Change{.kind = Change::Kind::kAdd,
                       .name = "a",
                       .amount = 300,
                       .upper = 400,
                       .lifetime = Change::Lifetime::kSet,
                       .lifetime_ms = 500},
                command);
  for (size_t size = 1; size < command.size(); ++size) {
    EXPECT_NE(counters_.command_error(command.substr(0, size)), "") << size;
  }
  command[0] = 13;
  EXPECT_NE(counters_.command_error(command), "");
}

}  // namespace
}  // namespace tally
