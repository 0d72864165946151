// Prepares random logs of release a6ac1cb, full of repetitions and expiring sessions. Wherever a
// node's snapshot lies, the translation must lead to the counters of a model of that release.
#include <gtest/gtest.h>

#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "core/counter/counters.h"
#include "core/draw.h"
#include "core/session/snapshot.h"
#include "storage/migration/translation.h"

namespace tally::migration {
namespace {

// The encoding of protobuf.
std::string varint(uint64_t value) {
  std::string bytes;
  for (; value >= 0x80; value >>= 7) bytes += static_cast<char>(value | 0x80);
  return bytes + static_cast<char>(value);
}
std::string number(uint64_t field, uint64_t value) { return varint(field << 3) + varint(value); }
std::string signed_number(uint64_t field, int64_t value) {
  return number(field, static_cast<uint64_t>(value < 0 ? -2 * value - 1 : 2 * value));
}
std::string text(uint64_t field, const std::string& value) {
  return varint(field << 3 | 2) + varint(value.size()) + value;
}

class OldRelease {
 public:
  explicit OldRelease(uint64_t seed) : seed_(seed) {}

  // Makes up the next entry, and applies it.
  Entry next_entry() {
    ++index_;
    now_ += below(4);
    std::erase_if(sessions_, [&](const auto& each) { return each.second.expires_at < now_; });
    std::string data;
    const uint64_t kind = below(12);
    if (kind < 2) {
      data = text(1, number(1, kTimeout) + number(2, kSessionsMax));
      if (sessions_.size() < kSessionsMax) sessions_[index_].expires_at = now_ + kTimeout;
      opened_.push_back(index_);
    } else if (kind == 2) {
      const uint64_t id = some_session();
      data = text(3, number(1, id));
      sessions_.erase(id);
    } else if (kind > 3) {
      for (uint64_t left = 1 + below(4); left > 0; --left) data += text(2, next_increment());
    }
    return {LogIndex(index_), Term(1), LogTime(now_),
            data.empty() ? EntryType::kNoop : EntryType::kCommand, Bytes(data)};
  }

  NodeData snapshot() const {
    NodeData data;
    data.snapshot_last = {LogIndex(index_), Term(1), LogTime(now_)};
    std::string first = text(1, number(1, 1) + number(2, index_) + number(3, now_));
    for (const auto& [name, value] : counters) {
      first += text(2, text(1, name) + signed_number(2, value));
    }
    std::string second;
    for (const auto& [id, session] : sessions_) {
      std::string stored = number(1, id) + number(2, session.first) + number(3, kTimeout) +
                           number(4, session.expires_at);
      for (const uint64_t sequence : session.answered) stored += text(5, number(1, sequence));
      second += text(3, stored);
    }
    data.pieces = {first,
                   second + text(4, number(1, counters.size()) + number(2, sessions_.size()))};
    return data;
  }

  std::map<std::string, int64_t> counters;
  uint64_t repetition_count = 0;

 private:
  static constexpr uint64_t kTimeout = 8;
  static constexpr uint64_t kSessionsMax = 2;
  struct Session {
    uint64_t first = 1;
    uint64_t expires_at = 0;
    std::set<uint64_t> answered;
  };

  uint64_t below(uint64_t limit) { return draw(seed_, ++draw_count_) % limit; }
  uint64_t some_session() { return opened_[opened_.size() - 1 - below(3)]; }

  std::string next_increment() {
    const std::string name = "c" + std::to_string(below(3));
    const int64_t delta = static_cast<int64_t>(below(19)) - 9;
    const bool is_bounded = below(3) == 0;
    const uint64_t id = some_session();
    const uint64_t sequence = 1 + below(6) + (below(8) == 0 ? 62 : 0);
    const uint64_t first = 1 + below(3);
    if (const auto found = sessions_.find(id); found != sessions_.end()) {
      Session& session = found->second;
      session.expires_at = now_ + kTimeout;
      if (first > session.first) session.first = first;
      const int64_t value = counters[name] + delta;
      if (sequence >= session.first && sequence < session.first + 64) {
        const bool is_new = session.answered.insert(sequence).second;
        if (!is_new) ++repetition_count;
        if (is_new && (!is_bounded || (value >= -5 && value <= 5))) counters[name] = value;
      }
      if (counters[name] == 0) counters.erase(name);
    }
    return text(1, name) + signed_number(2, delta) +
           (is_bounded ? signed_number(3, -5) + signed_number(4, 5) : "") + number(5, id) +
           number(6, sequence) + number(7, first);
  }

  uint64_t seed_;
  uint64_t draw_count_ = 0;
  uint64_t index_ = 0;
  uint64_t now_ = 0;
  std::map<uint64_t, Session> sessions_;
  std::vector<uint64_t> opened_ = {0, 0, 0};
};

ReplicatedState state_of(const NodeData& data) {
  SnapshotLoader loader{Counters()};
  for (const std::string& piece : data.pieces) EXPECT_EQ(loader.add(piece), "");
  ReplicatedState state =
      data.pieces.empty() ? ReplicatedState(std::make_unique<Counters>()) : loader.take_state();
  for (const Entry& entry : data.entries) state.apply(entry);
  return state;
}

TEST(MigrationTranslation, EverySnapshotLeadsToTheSameEntriesAndState) {
  uint64_t repetition_count = 0;
  for (uint64_t seed = 1; seed <= 20; ++seed) {
    SCOPED_TRACE(seed);
    OldRelease old(seed);
    std::vector<NodeData> nodes(1);  // node i has a snapshot up to entry i
    for (int i = 0; i < 80; ++i) {
      const Entry entry = old.next_entry();
      for (NodeData& node : nodes) node.entries.push_back(entry);
      nodes.push_back(old.snapshot());
    }
    repetition_count += old.repetition_count;
    for (NodeData& node : nodes) {
      ASSERT_TRUE(translate(node));
      for (const Entry& entry : node.entries) {
        ASSERT_TRUE(entry == nodes[0].entries[entry.index.value() - 1]);
      }
      const ReplicatedState state = state_of(node);
      ASSERT_EQ(state.state_hash(), state_of(nodes[0]).state_hash());
      const auto& counters = dynamic_cast<const Counters&>(state.machine());
      ASSERT_EQ(counters.counter_count(), old.counters.size());
      for (const auto& [name, value] : old.counters) ASSERT_EQ(counters.value(name), value);
    }
  }
  EXPECT_GT(repetition_count, 50U);
}

TEST(MigrationTranslation, ALargeSnapshotHasSeveralPieces) {
  OldRelease old(1);
  old.next_entry();
  for (int i = 1; i <= 20'000; ++i) old.counters["counter-" + std::to_string(i)] = i;
  NodeData data = old.snapshot();
  ASSERT_TRUE(translate(data));
  EXPECT_GT(data.pieces.size(), 2U);
  EXPECT_EQ(state_of(data).machine().record_count(), 20'000U);
}

TEST(MigrationTranslation, WhatTheOldReleaseDoesNotWriteIsRefused) {
  for (const std::string& bytes : {std::string("\xFF"), number(9, 1), text(2, text(1, "c"))}) {
    NodeData data;
    data.entries = {{LogIndex(1), Term(1), LogTime(1), EntryType::kCommand, Bytes(bytes)}};
    EXPECT_FALSE(translate(data));
  }
  NodeData cut = OldRelease(1).snapshot();
  cut.pieces.pop_back();
  EXPECT_FALSE(translate(cut));
}

}  // namespace
}  // namespace tally::migration
