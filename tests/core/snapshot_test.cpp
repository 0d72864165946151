// Tests snapshots of the replicated state. A snapshot plus the log entries after it must always
// give the same state as the whole log. This must hold wherever in the log the snapshot was taken,
// and even if more entries are applied while the snapshot is being read.
#include "core/session/snapshot.h"

#include <gtest/gtest.h>
#include <rapidcheck/gtest.h>

#include <string>
#include <vector>

#include "core/draw.h"
#include "core/small_state_machine.h"
#include "tests/core/counter_state.h"

namespace tally {
namespace {

// Creates a random log. Its values come from small ranges, so that special cases occur by chance:
// counters return to 0, sessions expire, and requests are repeated.
std::vector<Entry> random_log(uint64_t seed, uint64_t count) {
  std::vector<Entry> entries;
  std::vector<uint64_t> sessions;
  uint64_t now = 0;
  for (uint64_t index = 1; index <= count; ++index) {
    const auto pick = [&](uint64_t aspect, uint64_t bound) {
      return scale(draw(seed, index, aspect), bound);
    };
    now += pick(0, 10) == 0 ? 60 : pick(1, 5);
    Entry entry{LogIndex(index), Term(1), LogTime(now), EntryType::kNoop, Bytes()};
    const uint64_t kind = pick(2, 10);
    if (kind == 0 || (kind > 1 && sessions.empty())) {
      entry.type = EntryType::kCommand;
      entry.data = open_session_data(50, 6);
      sessions.push_back(index);
    } else if (kind == 2 && pick(9, 3) == 0) {
      entry.type = EntryType::kCommand;
      entry.data = close_session_data(SessionId(sessions[pick(5, sessions.size())]));
    } else if (kind > 1) {
      SessionIncrement request;
      request.name = "c" + std::to_string(pick(3, 7));
      request.delta = static_cast<int64_t>(pick(4, 5)) - 2;
      request.session = SessionId(sessions[sessions.size() - 1 - pick(5, sessions.size())]);
      request.sequence = 1 + pick(6, 40);
      request.first_outstanding = 1 + pick(7, request.sequence);
      if (pick(8, 4) == 0) request.upper = 3;
      entry.type = EntryType::kCommand;
      entry.data = kind == 3 ? keyed_increment_data({pick(10, 3), pick(11, 9)}, request, 50, 6)
                             : increment_data(request);
    }
    entries.push_back(std::move(entry));
  }
  return entries;
}

ReplicatedState state_after(const std::vector<Entry>& entries, size_t count) {
  ReplicatedState state = counter_state();
  for (size_t i = 0; i < count; ++i) state.apply(entries[i]);
  return state;
}

void expect_equal(const ReplicatedState& a, const ReplicatedState& b) {
  RC_ASSERT(a.applied_index() == b.applied_index());
  RC_ASSERT(a.log_time() == b.log_time());
  RC_ASSERT(a.state_hash() == b.state_hash());
  RC_ASSERT(a.history_hash() == b.history_hash());
  RC_ASSERT(counters_in(a).counter_count() == counters_in(b).counter_count());
  RC_ASSERT(a.session_count() == b.session_count());
  RC_ASSERT(a.key_count() == b.key_count());
}

std::vector<std::string> read_all(ReplicatedState& state, size_t piece_bytes) {
  std::vector<std::string> pieces;
  SnapshotEncoder encoder(state, piece_bytes);
  bool last = false;
  while (!last) last = encoder.take_piece(pieces.emplace_back());
  return pieces;
}

ReplicatedState load_snapshot(const std::vector<std::string>& pieces) {
  SnapshotLoader loader{Counters()};
  for (const std::string& piece : pieces) {
    EXPECT_FALSE(loader.is_complete());
    EXPECT_EQ(loader.add(piece), "");
  }
  EXPECT_TRUE(loader.is_complete());
  return loader.take_state();
}

RC_GTEST_PROP(Snapshot, SnapshotPlusRemainingLogEqualsTheWholeLog, ()) {
  const auto seed = *rc::gen::arbitrary<uint32_t>();
  const auto count = *rc::gen::inRange<size_t>(1, 300);
  const auto cut = *rc::gen::inRange<size_t>(0, count + 1);
  const auto piece_bytes = *rc::gen::element<size_t>(1, 40, 200, 100'000);
  const auto applies_per_piece = *rc::gen::inRange<size_t>(0, 20);
  const auto parts = *rc::gen::inRange<size_t>(0, 4);
  const auto work_bytes = *rc::gen::element<size_t>(1, 30, 1000);
  const std::vector<Entry> entries = random_log(seed, count);

  ReplicatedState reference = state_after(entries, cut);
  const std::vector<std::string> wanted = read_all(reference, piece_bytes);

  // Take the same snapshot again, but now apply the rest of the log while the snapshot is being
  // read. Its content must not change.
  ReplicatedState state = state_after(entries, cut);
  std::vector<std::string> pieces;
  size_t next = cut;
  {
    SnapshotEncoder encoder(state, piece_bytes);
    bool last = false;
    while (!last) {
      // Build the next piece of the snapshot in small steps. Apply a log entry after each step, so
      // that the state changes while the snapshot is being taken.
      for (size_t part = 0; part < parts; ++part) {
        if (encoder.encode_some(work_bytes)) break;
        if (next < count) state.apply(entries[next++]);
      }
      last = encoder.take_piece(pieces.emplace_back());
      for (size_t i = 0; i < applies_per_piece && next < count; ++i) state.apply(entries[next++]);
    }
  }
  RC_ASSERT(pieces == wanted);

  ReplicatedState restored = load_snapshot(pieces);
  expect_equal(restored, state_after(entries, cut));
  for (size_t i = cut; i < count; ++i) {
    RC_ASSERT(std::ranges::equal(restored.apply(entries[i]), reference.apply(entries[i])));
  }
  expect_equal(restored, reference);
  while (next < count) state.apply(entries[next++]);
  expect_equal(state, reference);
}

// Two nodes must create identical snapshots of the same log index, even if one of the nodes started
// from an earlier snapshot.
RC_GTEST_PROP(Snapshot, ARestoredStateProducesIdenticalSnapshots, ()) {
  const auto seed = *rc::gen::arbitrary<uint32_t>();
  const std::vector<Entry> entries = random_log(seed, 200);
  ReplicatedState first = state_after(entries, 90);
  ReplicatedState second = load_snapshot(read_all(first, 60));
  for (size_t i = 90; i < 200; ++i) {
    first.apply(entries[i]);
    second.apply(entries[i]);
  }
  RC_ASSERT(read_all(first, 60) == read_all(second, 60));
}

// Returns true if a complete state can be loaded from the pieces.
bool can_load(const std::vector<std::string>& pieces) {
  SnapshotLoader loader{Counters()};
  for (const std::string& piece : pieces) {
    if (!loader.add(piece).empty()) return false;
  }
  return loader.is_complete();
}

RC_GTEST_PROP(Snapshot, ADamagedListOfPiecesNeverLoads, ()) {
  const auto seed = *rc::gen::arbitrary<uint32_t>();
  ReplicatedState state = state_after(random_log(seed, 200), 200);
  std::vector<std::string> pieces = read_all(state, 20);
  RC_ASSERT(pieces.size() >= 2u);
  RC_ASSERT(can_load(pieces));
  const auto at = *rc::gen::inRange<size_t>(0, pieces.size());
  const auto damage = *rc::gen::inRange(0, 4);
  if (damage == 0) {
    pieces.erase(pieces.begin() + static_cast<std::ptrdiff_t>(at));
  } else if (damage == 1) {
    pieces.insert(pieces.begin() + static_cast<std::ptrdiff_t>(at), pieces[at]);
  } else if (damage == 2) {
    std::swap(pieces[at], pieces[(at + 1) % pieces.size()]);
  } else {
    pieces[at][*rc::gen::inRange<size_t>(0, pieces[at].size())] ^= 1;
  }
  RC_ASSERT(!can_load(pieces));
}

RC_GTEST_PROP(Snapshot, RandomBytesAreRejectedSafely, (const std::string& bytes)) {
  RC_ASSERT(!can_load({bytes}));
}

TEST(Snapshot, ANewerFormatIsRefusedWithItsNumber) {
  ReplicatedState state = counter_state();
  std::string piece = read_all(state, 100).front();
  ASSERT_EQ(piece.substr(1, 2), "\x01\x04") << "the kind of the first item, and the format";
  piece[2] = 8;
  SnapshotLoader loader{Counters()};
  EXPECT_NE(loader.add(piece).find("format 8"), std::string::npos);
}

// A snapshot is sent in pieces, and each piece costs a network round trip. One-byte pieces would
// take forever. So a piece holds at least one whole item, such as a session, even if we ask for
// less.
TEST(Snapshot, APieceHoldsAtLeastOneWholeItem) {
  ReplicatedState state = counter_state();
  state.apply({LogIndex(1), Term(1), LogTime(1), EntryType::kCommand, open_session_data()});
  // Ask for pieces of a single byte.
  EXPECT_EQ(read_all(state, 1).size(), 3u) << "the start, the session and the end";
}

TEST(Snapshot, AnEmptyStateIsOnePiece) {
  ReplicatedState state = counter_state();
  const std::vector<std::string> pieces = read_all(state, 100);
  EXPECT_EQ(pieces.size(), 1u);
  EXPECT_EQ(load_snapshot(pieces).state_hash(), state.state_hash());
}

// A state machine whose state is a single text. Each command replaces this text.
class Text final : public SmallStateMachine {
 public:
  std::string name() const override { return "texts"; }
  std::string command_error(std::string_view) const override { return {}; }
  bool apply(LogTime, std::string_view command, std::string&) override {
    text_ = command;
    return true;
  }
  bool read(std::string_view, std::string& reply) const override {
    reply = text_;
    return true;
  }
  std::string save() const override { return text_; }
  std::unique_ptr<StateMachine> make_new() const override { return std::make_unique<Text>(); }
  std::string load(std::string_view saved) override {
    text_ = saved;
    return {};
  }

 private:
  std::string text_;
};

// This state machine saves its whole state as one long text. The text does not fit into one piece
// of a snapshot, so it must be split up and joined again.
TEST(Snapshot, ASmallStateMachineIsSavedAsItWasWhenTheSnapshotBegan) {
  const std::string old_text(200'000, 'x');
  ReplicatedState state(std::make_unique<Text>());
  const auto write = [&](std::string_view text) {
    const uint64_t next = state.applied_index().value() + 1;
    state.apply({LogIndex(next), Term(1), LogTime(1), EntryType::kCommand,
                 next == 1
                     ? open_session_data()
                     : data_of({.session = SessionId(1), .sequence = next, .command = text})});
  };
  write("");
  write(old_text);
  const uint64_t old_hash = state.state_hash();
  std::vector<std::string> pieces;
  {
    SnapshotEncoder encoder(state, 300);
    write("new");
    while (!encoder.take_piece(pieces.emplace_back())) {
    }
  }
  EXPECT_EQ(pieces.size(), 5u);
  SnapshotLoader loader{Text()};
  for (const std::string& piece : pieces) EXPECT_EQ(loader.add(piece), "");
  const ReplicatedState restored = loader.take_state();
  std::string text;
  restored.machine().read("", text);
  EXPECT_EQ(text, old_text);
  EXPECT_EQ(restored.state_hash(), old_hash);
}

}  // namespace
}  // namespace tally
