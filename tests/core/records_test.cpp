// Tests the state machine that stores records, each with a name and labels such as env=prod. The
// queries that select records by their labels are tested in tests/core/selector_test.cpp.
#include "core/records/records.h"

#include <fmt/format.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "core/draw.h"
#include "core/packed.h"

namespace tally {
namespace {

// Executes a command, and returns the reply. If the command was refused, puts "refused: " in front
// of the reply.
std::string execute(Records& records, const std::string& command) {
  EXPECT_EQ(records.command_error(command), "");
  std::string reply;
  return records.apply(LogTime(1), command, reply) ? reply : "refused: " + reply;
}

std::string read(const Records& records, const std::string& query) {
  std::string reply;
  return records.read(query, reply) ? reply : "refused: " + reply;
}

// Returns the items of a snapshot.
std::vector<std::string> read_remaining_items(SnapshotSource& source) {
  std::vector<std::string> items;
  for (std::string item; source.read(item); item.clear()) {
    if (!item.empty()) items.push_back(item);
  }
  return items;
}

TEST(Records, ChangesSingleRecords) {
  Records records;
  EXPECT_EQ(execute(records, "put hosts a tier=web env=prod"), "version=1 count=1");
  EXPECT_EQ(execute(records, "put hosts b"), "version=2 count=1");
  EXPECT_EQ(execute(records, "put other a env=qa"), "version=3 count=1");
  EXPECT_EQ(read(records, "select hosts a"), "a@1 env=prod tier=web\nversion=3");
  EXPECT_EQ(execute(records, "merge hosts a env- tier=db cpu=4 disk-"), "version=4 count=1");
  EXPECT_EQ(read(records, "select hosts {}"), "a@4 cpu=4 tier=db\nb@2\nversion=4");
  EXPECT_EQ(execute(records, "put hosts a env=dev"), "version=5 count=1");
  EXPECT_EQ(read(records, "select hosts a"), "a@5 env=dev\nversion=5");
  EXPECT_EQ(execute(records, "delete hosts a"), "version=6 count=1");
  EXPECT_EQ(read(records, "select hosts a"), "version=6");
  EXPECT_EQ(execute(records, "delete hosts a"), "version=6 count=0");
  EXPECT_EQ(execute(records, "merge hosts a env=dev"), "version=6 count=0");
  EXPECT_EQ(records.record_count(), 2u);
}

TEST(Records, ChangesAllRecordsThatASelectorSelects) {
  Records records;
  for (const char* record : {"a env=prod", "b env=qa", "c env=prod old=1", "d"}) {
    execute(records, fmt::format("put hosts {}", record));
  }
  execute(records, "put more a env=prod");
  EXPECT_EQ(execute(records, "merge hosts {env=prod} env=live"), "version=6 count=2");
  EXPECT_EQ(read(records, "select hosts {env=prod}"), "version=6");
  EXPECT_EQ(read(records, "select hosts {env in (live, qa)}"),
            "a@6 env=live\nb@2 env=qa\nc@6 env=live old=1\nversion=6");
  EXPECT_EQ(execute(records, "put hosts {env!=live} x=1"), "version=7 count=2");
  EXPECT_EQ(execute(records, "delete hosts {!old}"), "version=8 count=3");
  EXPECT_EQ(read(records, "select hosts {}"), "c@6 env=live old=1\nversion=8");
  EXPECT_EQ(read(records, "select more {env=prod}"), "a@5 env=prod\nversion=8");
}

TEST(Records, RefusesCommandsForRecordsThatHaveChanged) {
  Records records;
  EXPECT_EQ(execute(records, "put hosts a@0 env=prod"), "version=1 count=1");
  EXPECT_EQ(execute(records, "put hosts a@0 env=qa"),
            "refused: the record 'a' exists already, with version 1");
  EXPECT_EQ(execute(records, "put hosts b env=prod"), "version=2 count=1");
  EXPECT_EQ(execute(records, "merge hosts a@1 env=qa"), "version=3 count=1");
  EXPECT_EQ(execute(records, "delete hosts a@1"),
            "refused: the record 'a' was changed after version 1: it has version 3");
  const uint64_t hash = records.hash();
  // This command means "delete all records, unless one of them has changed since version 2". Record
  // `a` has changed, so the command is refused.
  EXPECT_EQ(execute(records, "delete hosts {}@2"),
            "refused: the record 'a' was changed after version 2: it has version 3");
  // A refused delete must remove no records at all, so their hash must stay the same.
  EXPECT_EQ(records.hash(), hash);
  EXPECT_EQ(execute(records, "delete hosts {env=prod}@2"), "version=4 count=1");
  EXPECT_EQ(execute(records, "put hosts b@2 env=prod"),
            "refused: the record 'b' does not exist any more");
}

TEST(Records, ReturnsLargeAnswersInPages) {
  Records records;
  for (int i = 0; i < 2500; ++i) {
    execute(records, fmt::format("put hosts h{:04} parity={}", i, i % 2 == 0 ? "even" : "odd"));
  }
  EXPECT_EQ(read(records, "select hosts {parity=odd} limit 2 after h0002"),
            "h0003@4 parity=odd\nh0005@6 parity=odd\nversion=2500 next=h0005");
  EXPECT_EQ(read(records, "select hosts {parity=odd} limit 1 after h2497"),
            "h2499@2500 parity=odd\nversion=2500");
  for (const char* selector : {"{}", "{parity in (odd, even)}", "{parity}"}) {
    size_t count = 0;
    std::string after;
    do {
      const std::string reply = read(records, fmt::format("select hosts {}@2500{}{}", selector,
                                                          after.empty() ? "" : " after ", after));
      EXPECT_LT(reply.size(), 64u << 10);
      count += static_cast<size_t>(std::count(reply.begin(), reply.end(), '\n'));
      after = next_page_cursor(reply);
    } while (!after.empty());
    EXPECT_EQ(count, 2500u) << selector;
  }
  execute(records, "put hosts new");
  EXPECT_TRUE(read(records, "select hosts {}@2500 after h1000").starts_with("refused: records "));
}

TEST(Records, LimitsTheWorkOfARequest) {
  Records records;
  for (int i = 0; i < 12'000; ++i) execute(records, fmt::format("put hosts h{} n={}", i, i));
  const uint64_t hash = records.hash();
  EXPECT_TRUE(execute(records, "delete hosts {}").starts_with("refused: too many records"));
  EXPECT_TRUE(execute(records, "delete hosts {!n}").starts_with("refused: too many records"));
  // The next command would delete nothing, because no record has n < 0. But finding this out means
  // checking all 12,000 records from above. That is too much work, so the command must be refused.
  EXPECT_TRUE(execute(records, "delete hosts {n<0}").starts_with("refused: too many records"));
  EXPECT_EQ(records.hash(), hash);
  // A query that would take too much work is not refused, but stops early. `next` in the reply
  // tells the client at which record to continue.
  EXPECT_TRUE(read(records, "select hosts {!n}").starts_with("version=12000 next=h"));
  // A query stops when it has done a fixed amount of work. With 400 more conditions, each record
  // takes more work to check, so the query must stop after fewer records.
  std::string selector = "!n";
  for (int i = 0; i < 400; ++i) selector += ",!a";
  const std::string few = read(records, fmt::format("select hosts {{{}}}", selector));
  EXPECT_LT(next_page_cursor(few), "h11") << few;
  // With the index, only a single record is examined.
  EXPECT_EQ(execute(records, "delete hosts {!x, n=11999}"), "version=12001 count=1");
  for (int i = 0; i < 200; ++i) execute(records, fmt::format("put wide h{}", i));
  std::string command = "put wide {}";
  for (int i = 0; i < 300; ++i) command += fmt::format(" k{}=", i);
  EXPECT_TRUE(execute(records, command).starts_with("refused: too many records"));
  const std::string longest(60, 'v');
  command = "merge hosts h1";
  for (int i = 0; i < 25; ++i) command += fmt::format(" {}=k{}", longest + std::to_string(i), i);
  execute(records, command);
  command = "merge hosts h1";
  for (int i = 0; i < 25; ++i) command += fmt::format(" w{}=k{}", longest + std::to_string(i), i);
  EXPECT_TRUE(execute(records, command).starts_with("refused: the record 'h1' would have "));
}

TEST(Records, ChangesAFewRecordsOfALargeTableWithTheIndex) {
  Records records;
  for (int i = 0; i < 12'000; ++i) {
    execute(records, fmt::format("put hosts h{} env=prod rack={}", i, i % 1000));
  }
  execute(records, "merge hosts h9999 gone=yes");
  std::string racks = "1000";
  for (int rack = 990; rack < 1020; ++rack) racks += fmt::format(",{}", rack);
  EXPECT_TRUE(execute(records, "merge hosts {env=prod,gone} a=1").ends_with(" count=1"));
  EXPECT_TRUE(execute(records, "merge hosts {rack>997} b=1").ends_with(" count=24"));
  EXPECT_TRUE(execute(records, "delete hosts {rack in (" + racks + ")}").ends_with(" count=120"));
}

// Changes records at random, and finds matching records in two ways: with a query that uses the
// index, and by testing every record. Both ways must give the same result.
TEST(Records, AnIndexedQueryAgreesWithAFullScan) {
  Records records;
  const std::vector<std::string> selectors = {"a=0", "a in (0,1)", "a=1,b=2", "b in (0,1,2),!a",
                                              "a",   "a>0",        "b<2,a",   "a in (1,1)"};
  for (uint64_t step = 0; step < 3000; ++step) {
    const auto pick = [&](uint64_t aspect, uint64_t count) {
      return scale(draw(1, step, aspect), count);
    };
    const uint64_t id = pick(0, 20);
    const uint64_t verb = pick(1, 6);
    execute(records, verb == 0   ? fmt::format("delete hosts h{}", id)
                     : verb == 1 ? fmt::format("merge hosts h{} a- b={}", id, pick(2, 3))
                     : verb == 2
                         ? fmt::format("merge hosts {{a={}}} a={}", pick(3, 3), pick(2, 3))
                         : fmt::format("put hosts h{} a={} b={}", id, pick(2, 3), pick(3, 3)));
    const std::string& text = selectors[pick(4, selectors.size())];
    Selector selector;
    ASSERT_EQ(Selector::parse(text, selector), "");
    std::string expected;
    std::string_view all;
    const std::string reply = read(records, "select hosts {}");
    for (all = reply; all.find('\n') != std::string_view::npos;) {
      const std::string_view line = all.substr(0, all.find('\n') + 1);
      all.remove_prefix(line.size());
      const size_t labels = line.find(' ');
      if (labels == std::string_view::npos) continue;
      if (selector.matches(line.substr(labels, line.size() - 1 - labels))) expected += line;
    }
    ASSERT_EQ(read(records, fmt::format("select hosts {{{}}}", text)), expected.append(all));
  }
}

TEST(Records, SnapshotsContainTheStateAtTheirBeginning) {
  Records records;
  for (int i = 0; i < 100; ++i) execute(records, fmt::format("put t{} r{} n={}", i % 3, i, i % 5));
  const uint64_t hash = records.hash();
  const std::vector<std::string> expected = read_remaining_items(*records.begin_snapshot());
  EXPECT_EQ(expected.size(), 101u);
  std::vector<std::string> items;
  {
    const auto source = records.begin_snapshot();
    for (int i = 0; i < 50; ++i) source->read(items.emplace_back());
    execute(records, "delete t0 {n in (1,2)}");
    execute(records, "merge t1 {n=3} n=4");
    execute(records, "put t2 new");
    const std::vector<std::string> rest = read_remaining_items(*source);
    items.insert(items.end(), rest.begin(), rest.end());
  }
  EXPECT_EQ(items, expected);
  EXPECT_NE(records.hash(), hash);
  Records loaded;
  for (const std::string& item : items) ASSERT_EQ(loaded.load(item), "");
  EXPECT_EQ(loaded.hash(), hash);
  EXPECT_EQ(execute(loaded, "delete t0 {n=1}"), "version=101 count=7");
}

TEST(Records, RefusesDamagedSnapshots) {
  const auto item = [](std::string_view key, uint64_t version, std::string_view labels) {
    std::string bytes;
    put_text(key, bytes);
    put_number(version, bytes);
    put_text(labels, bytes);
    return bytes;
  };
  Records records;
  EXPECT_EQ(records.load(item("", 9, "")), "");
  EXPECT_EQ(records.load(item("t/b", 9, " a=1 b=")), "");
  EXPECT_NE(records.load(item("t/a", 9, "")), "");          // out of order
  EXPECT_NE(records.load(item("t/c", 10, "")), "");         // newer than the state
  EXPECT_NE(records.load(item("t/c", 1, " b=1 a=1")), "");  // not sorted
  EXPECT_NE(records.load(item("t/c", 1, "a=1")), "");
  EXPECT_NE(records.load(item("t/c", 1, " a=%")), "");
  EXPECT_NE(records.load(item("t/{}", 1, "")), "");
  EXPECT_NE(records.load(item("t", 1, "")), "");
  EXPECT_NE(records.load(item("", 9, "")), "");
  EXPECT_NE(records.load("xyz"), "");
}

TEST(Records, RefusesInvalidRequests) {
  const Records records{};
  for (const char* command :
       {"", "drop hosts a", "put", "put hosts", "put hosts a env", "put hosts a env-",
        "put hosts a env=a env=b", "put hosts a env=%", "put hosts a@ env=a", "put hosts a@x",
        "put hosts/x a", "put hosts a/b", "put hosts {env= =} a=b", "put hosts {env",
        "delete hosts", "delete hosts a b=c", "select hosts a"}) {
    EXPECT_NE(records.command_error(command), "") << command;
  }
  for (const char* query :
       {"put hosts a", "select hosts", "select hosts {} limit 0", "select hosts {} limit 1001",
        "select hosts {} after", "select hosts a b", "select hosts {a b}"}) {
    EXPECT_TRUE(read(records, query).starts_with("refused: ")) << query;
  }
}

TEST(Records, RepliesCanBeConvertedToJson) {
  Records records;
  const std::string changed = execute(records, "put hosts a env=prod cpu=8 note=");
  EXPECT_EQ(record_reply_json(changed, LogIndex(5)), R"({"count":1,"index":5,"version":1})");
  execute(records, "put hosts b");
  execute(records, "put hosts c");
  EXPECT_EQ(record_reply_json(read(records, "select hosts {} limit 2"), LogIndex(7)),
            R"({"records":[{"id":"a","labels":{"cpu":"8","env":"prod","note":""},"version":1},)"
            R"({"id":"b","labels":{},"version":2}],"index":7,"version":3,"next":"b"})");
  EXPECT_EQ(record_reply_json(read(records, "select none {}"), LogIndex(7)),
            R"({"records":[],"index":7,"version":3})");
  // Other state machines have other replies.
  EXPECT_EQ(record_reply_json("", LogIndex(0)), R"({"records":[],"index":0,"version":})");
}

}  // namespace
}  // namespace tally
