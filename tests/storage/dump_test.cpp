// Tests dump_file(), which turns a log file or a snapshot file into readable text. It must print a
// line for each record, mark any damage, and not crash on random bytes.
#include "storage/dump.h"

#include <fmt/format.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "core/draw.h"
#include "core/session/log_command.h"
#include "storage/log_format.h"
#include "storage/marker.h"
#include "storage/snapshot_store.h"

namespace tally {
namespace {

const Identity kIdentity{0x1111, 0x22, NodeId(3), 0x123456789abcdef};

std::string dump(std::string_view name, std::string_view bytes, size_t* problem_count = nullptr) {
  size_t count = 0;
  Identity owner;
  const std::string text = dump_file(name, bytes, owner, count);
  if (problem_count != nullptr) *problem_count = count;
  return text;
}

const LogCommand kCommand{.kind = LogCommand::Kind::kExecute,
                          .session = SessionId(7, {0x1234, 0x5678}),
                          .sequence = 2,
                          .first_outstanding = 1,
                          .command = "hi"};

// Returns the bytes of a log segment file. It contains one batch with a single entry, which holds
// `commands`.
std::string segment(const std::vector<LogCommand>& commands = {kCommand}) {
  std::string data;
  for (const LogCommand& command : commands) append_log_command(command, data);
  std::string bytes;
  SegmentHeader header;
  header.number = 1;
  header.identity = kIdentity;
  header.file_bytes = 1024;
  append_segment_record(header, bytes);
  BatchHeader batch;
  batch.position = {1, kSegmentRecordBytes};
  batch.directory_id = kIdentity.directory_id;
  batch.body_bytes = kHardStateRecordBytes + record_bytes(data.size());
  batch.hard_state = {Term(5), NodeId(3)};
  batch.number = 1;
  append_batch_record(batch, bytes);
  append_hard_state_record(batch.hard_state, bytes);
  append_entry_record(Entry{LogIndex(1), Term(5), LogTime(1000), EntryType::kCommand, Bytes(data)},
                      bytes);
  bytes.resize(1024);
  return bytes;
}

// Returns the bytes of a small snapshot file. The saved state is the text "state", stored in a
// single record.
std::string snapshot() {
  const uint64_t hash = snapshot_hash(0, "state");
  std::string identity(40, '\0');
  identity[0] = static_cast<char>(kSnapshotFormatVersion);
  identity[8] = 0x11;
  identity[16] = 0x22;
  identity[24] = 3;
  identity[32] = 0x44;
  std::string bytes;
  append_record({.type = RecordType::kSnapshot,
                 .index = 1,
                 .term = 5,
                 .log_time_ns = 1000,
                 .payload = identity},
                bytes);
  append_record(
      {.type = RecordType::kPiece, .index = 0, .term = hash, .log_time_ns = 0, .payload = "state"},
      bytes);
  append_record(
      {.type = RecordType::kSnapshotEnd, .index = 1, .term = hash, .log_time_ns = 0, .payload = {}},
      bytes);
  return bytes;
}

TEST(Dump, PrintsEveryRecordOfASegment) {
  size_t problem_count = 0;
  EXPECT_EQ(
      dump("wal-0000000000000001", segment(), &problem_count),
      "        0  segment 1: cluster 0x1111, group 0x22, node 3, directory 0x123456789abcdef; "
      "continues from segment 0 offset 0; term 0, no vote; last entry 0 of term 0; 1024 bytes\n"
      "      152  batch 1 at segment 1 offset 152: 104 bytes follow; synced before: segment 0 "
      "offset 0; term 5, vote for 3\n"
      "      240    hard state: term 5, vote for 3\n"
      "      280    entry 1: term 5, log time 1000 ns, session 7 request 2: 2 bytes \"hi\"\n"
      "      344  680 zeros\n");
  EXPECT_EQ(problem_count, 0u);
}

// People share the output of dump_file() when they ask for help. So it must not contain the secret
// of a session or the idempotency key of a request.
TEST(Dump, CommandsAreDescribedWithoutSecrets) {
  const auto describe = [](const std::vector<LogCommand>& commands) {
    const std::string text = dump("wal-0000000000000001", segment(commands));
    const std::string before = "log time 1000 ns, ";
    const size_t begin = text.find(before) + before.size();
    return text.substr(begin, text.find('\n', begin) - begin);
  };
  const SessionId session(7, {0x1234, 0x5678});
  const LogCommand opens{.kind = LogCommand::Kind::kOpenSession, .session = session};
  const LogCommand closes{.kind = LogCommand::Kind::kCloseSession, .session = session};
  const LogCommand asks{
      .kind = LogCommand::Kind::kExecute, .session = session, .sequence = 2, .command = {}};
  const LogCommand once{
      .kind = LogCommand::Kind::kExecuteOnce, .key = {0x1234, 0x5678}, .command = "hi"};
  EXPECT_EQ(describe({opens}), "opens session 1");
  EXPECT_EQ(describe({closes}), "closes session 7");
  EXPECT_EQ(describe({asks}), "session 7 request 2: asks for the outcome");
  EXPECT_EQ(describe({once}), "request with a key: 2 bytes \"hi\"");
  EXPECT_EQ(describe({kCommand, once, closes}), "session 7 request 2: 2 bytes \"hi\"; and 2 more");
}

TEST(Dump, PrintsEveryRecordOfASnapshot) {
  size_t problem_count = 0;
  EXPECT_EQ(
      dump("snapshot-0000000000000001", snapshot(), &problem_count),
      "        0  snapshot up to 1 of term 5, log time 1000 ns: cluster 0x11, group 0x22, node 3, "
      "directory 0x44\n"
      "       80  piece 0: 5 bytes\n"
      "      128  end of 1 pieces with hash 6ddef6a542f52cb4\n");
  EXPECT_EQ(problem_count, 0u);
}

TEST(Dump, MarksEveryFlippedByteOfARecord) {
  for (size_t at = 0; at < 344; ++at) {
    std::string bytes = segment();
    bytes[at] = static_cast<char>(bytes[at] ^ 4);
    size_t problem_count = 0;
    EXPECT_NE(dump("wal-0000000000000001", bytes, &problem_count).find("!!"), std::string::npos)
        << at;
    EXPECT_EQ(problem_count, 1u) << at;
  }
}

TEST(Dump, MarksContentThatDoesNotMatchTheFileName) {
  size_t problem_count = 0;
  EXPECT_NE(dump("wal-0000000000000002", segment(), &problem_count).find("!!      0  segment 1"),
            std::string::npos);
  EXPECT_EQ(problem_count, 2u);
  dump("snapshot-0000000000000002", snapshot(), &problem_count);
  EXPECT_EQ(problem_count, 1u);
  EXPECT_EQ(dump("snapshot-0000000000000002", std::string(16, '\0'), &problem_count),
            "!!      0  16 zeros where a record should be\n"
            "!!     16  the file ends here, before the snapshot's end record\n");
}

TEST(Dump, ReportsAnUnknownFormatVersion) {
  // This log file has a newer format with a longer header, as a future release might write it.
  // dump_file() must still recognise the header.
  std::string payload(200, '\0');
  payload[0] = static_cast<char>(kLogFormatVersion + 1);
  std::string bytes;
  append_record(
      {.type = RecordType::kSegment, .index = 1, .term = 0, .log_time_ns = 0, .payload = payload},
      bytes);
  bytes.resize(1024);
  size_t problem_count = 0;
  const std::string text = dump("wal-0000000000000001", bytes, &problem_count);
  const std::string expected =
      fmt::format("!!      0  segment 1: has log format {}, but this program reads format {}; ",
                  kLogFormatVersion + 1, kLogFormatVersion);
  EXPECT_EQ(text.find(expected), 0u) << text;
  EXPECT_EQ(problem_count, 1u) << text;

  std::string newer = snapshot();
  RecordView header;
  size_t consumed = 0;
  ASSERT_EQ(read_record(newer, header, consumed), RecordStatus::kOk);
  std::string words(header.payload);
  words[0] = static_cast<char>(kSnapshotFormatVersion + 1);
  header.payload = words;
  std::string moved;
  append_record(header, moved);
  const std::string told = dump("snapshot-0000000000000001", moved + newer.substr(consumed));
  EXPECT_NE(told.find(fmt::format("snapshot format {}, this program reads {}",
                                  kSnapshotFormatVersion + 1, kSnapshotFormatVersion)),
            std::string::npos)
      << told;
}

TEST(Dump, MarksATruncatedFile) {
  const auto expect_marked = [](std::string_view name, const std::string& bytes,
                                std::string_view what) {
    size_t problem_count = 0;
    const std::string text = dump(name, bytes, &problem_count);
    EXPECT_EQ(problem_count > 0, !what.empty()) << text;
    EXPECT_NE(text.find(what), std::string::npos) << text;
  };
  std::string grown = segment();
  grown.resize(2048);
  expect_marked("wal-0000000000000001", grown, "");
  expect_marked("wal-0000000000000001", segment().substr(0, 1023),
                "it had 1024 bytes and now has 1023");
  expect_marked("wal-0000000000000001", "",
                "!!      0  the file ends here, and is too short for a segment");
  expect_marked("wal-0000000000000001", std::string(1024, '\0'), "");
  const std::string whole = snapshot();
  expect_marked("snapshot-0000000000000001", whole.substr(0, whole.size() - record_bytes(0)),
                "the file ends here, before the snapshot's end record");
  expect_marked("snapshot-0000000000000001", "", "!!      0  the file ends here");
}

TEST(Dump, MarksFilesOfAnotherClusterOrDataDirectory) {
  Identity owner;
  size_t problem_count = 0;
  dump_file("wal-0000000000000001", segment(), owner, problem_count);
  EXPECT_EQ(owner, kIdentity);
  EXPECT_EQ(problem_count, 0u);
  const std::string text = dump_file("snapshot-0000000000000001", snapshot(), owner, problem_count);
  EXPECT_EQ(problem_count, 1u);
  EXPECT_NE(text.find("!!      0  snapshot up to 1"), std::string::npos);
  EXPECT_NE(text.find("belongs to a different cluster than the previous files"), std::string::npos)
      << text;

  owner = {0x1111, 0x22, NodeId(3), 7};
  const std::string moved = dump_file("wal-0000000000000001", segment(), owner, problem_count);
  EXPECT_EQ(problem_count, 1u) << "said once for each file";
  EXPECT_NE(moved.find("belongs to a different data directory than the previous files"),
            std::string::npos);

  // A log file stores the id of its data directory in several places. We flip a bit in the first
  // place, the file header. dump_file() must still find and print the id.
  std::string broken = segment();
  broken[8] ^= 1;
  const std::string batches = dump_file("wal-0000000000000001", broken, owner, problem_count);
  EXPECT_NE(batches.find("belongs to the data directory 0x123456789abcdef"), std::string::npos)
      << batches;
}

TEST(Dump, DoesNotCrashOnRandomlyCorruptedFiles) {
  for (uint64_t seed = 0; seed < 200; ++seed) {
    std::string bytes = draw(seed, 1) % 2 == 0 ? segment() : std::string(700, '\0');
    for (uint64_t i = 0; i < draw(seed, 2) % 40; ++i) {
      bytes[draw(seed, 3, i) % bytes.size()] = static_cast<char>(draw(seed, 4, i));
    }
    bytes.resize(draw(seed, 5) % (bytes.size() + 1));
    size_t problem_count = 0;
    const std::string text = dump("wal-0000000000000001", bytes, &problem_count);
    EXPECT_FALSE(text.empty());
  }
}

TEST(DumpOfMarkers, AMarkerBeyondTheBatchesIsAProblem) {
  SegmentHeader segment;
  segment.number = 1;
  segment.file_bytes = 2048;
  BatchHeader batch;
  batch.position = {1, kSegmentRecordBytes};
  std::string bytes;
  append_segment_record(segment, bytes);
  append_batch_record(batch, bytes);
  const uint64_t end = bytes.size();
  for (const uint64_t slot : {0u, 1u}) {
    bytes.resize(SegmentLayout(2048).marker_offset(end, slot));
    append_marker_record({{1, bytes.size()}, 0, end + slot * 88, {}, 1 + slot}, bytes);
  }
  bytes.resize(2048);
  Identity owner;
  size_t problem_count = 0;
  const std::string text = dump_file(segment_name(1), bytes, owner, problem_count);
  EXPECT_EQ(problem_count, 1u) << text;
  EXPECT_NE(text.find("marker: synced up to batch 1, which ends at offset 240"), std::string::npos);
  EXPECT_NE(text.find("no vote: the batches end before that"), std::string::npos) << text;
}

}  // namespace
}  // namespace tally
