// Tables of how processes end, and of which files are logs.
#include "sim/programs/machines/endings.h"

#include <gtest/gtest.h>

#include "sim/programs/machines/log_files.h"
#include "sim/programs/machines/workers.h"

namespace tally::sim {
namespace {

constexpr const char* kGoStack =
    "\n\ngoroutine 7 [running]:\nmain.stop()\n\t/src/main.go:12 +0x1d\n";
constexpr const char* kTraceback =
    "Traceback (most recent call last):\n  File \"/a.py\", line 9, in ";
constexpr const char* kNodeHead = "/a.js:3\n  x.y\n    ^\n\n";
constexpr const char* kNodeStack =
    "\n    at put (/a.js:3:5)\n    at run (node:internal/main:1:2)\n\nNode.js v18.19.0\n";

TEST(Endings, AreClassifiedByTheirStatusAndLastWords) {
  using enum Ending::Kind;
  using std::string;
  const struct {
    string output;  // at each '~', 200 ms pass
    ProgramExit exit;
    Ending::Kind kind;
    const char* symptom = nullptr;
  } cases[] = {
      {string("panic: no room") + kGoStack, {2}, kAbort, "panic no room: in main.stop"},
      {string("panic: runtime error: nil pointer") + kGoStack, {2}, kDefect},
      {string("fatal error: concurrent map writes") + kGoStack, {2}, kDefect},
      {string("http: panic serving") + kGoStack, {2}, kExit},
      {string("panic: recovered") + kGoStack + "~bye\n", {1}, kExit},
      {string("loading...panic: no room") + kGoStack, {2}, kAbort, "panic no room: in main.stop"},
      {"ERROR panicked at a.rs:7:9:\nno room\n", {101}, kAbort},
      {"Exception in thread \"last\" java.lang.Error: no\n\tat A.run(A.java:4)\n", {0}, kAbort},
      {string(kTraceback) + "<module>\nOSError: caught\n", {3}, kExit},
      {"AssertionError: a gap\n\nRan 2 tests\n\nFAILED (failures=1)\n",
       {1},
       kExit,
       "AssertionError a gap"},
      {"fatal error: no such flag\n", {2}, kExit},
      {"thread 'main' panicked at src/a.rs:7:9:\nno room\n~",
       {101},
       kAbort,
       "panicked at a.rs: no room: line 7"},
      {"thread 'w' panicked at 'called `Option::unwrap()` on a `None` value', a.rs:1:2\n",
       {1},
       kDefect},
      {"thread 'w' panicked at a.rs:1:2:\nfirst\nthread 'main' panicked at a.rs:5:2:\njoin\n",
       {101},
       kAbort,
       "panicked at a.rs: first: line 1"},
      {"thread 'w' panicked at a.rs:1:2:\nsurvived\n~bye\n", {1}, kExit},
      {"Exception in thread \"main\" java.lang.NullPointerException\n\tat A.put(A.java:4)\n~bye\n",
       {1},
       kDefect,
       "java.lang.NullPointerException: line 4: in A.put"},
      {"Exception in thread \"hook\" java.lang.AssertionError: no\n\tat A.stop(A.java:4)\n",
       {143},
       kAbort},
      {"java.io.IOException: caught\n\tat A.put(A.java:4)\n", {1}, kExit},
      {string(kTraceback) + "<module>\n    f()\nKeyError: 'a'\n~",
       {1},
       kDefect,
       "KeyError: line 9: in <module>"},
      {string(kTraceback) + "<module>\nOSError: no room\n", {1}, kAbort},
      {string(kTraceback) + "<module>\nOSError: no room\n", {0}, kExit},
      {string(kTraceback) + "<module>\nOSError: caught\n~bye\n", {1}, kExit},
      {string(kTraceback) + "serve\nKeyError: 'caught'\n", {1}, kExit},
      {string(kNodeHead) + "TypeError: Cannot read" + kNodeStack,
       {1},
       kDefect,
       "TypeError Cannot read: in put"},
      {string(kNodeHead) + "Error: no room" + kNodeStack, {1}, kAbort},
      {"Error: caught\n    at put (/a.js:3:5)\n", {1}, kExit},
      {"state: fail\n~db: a.c:5: f: Assertion `n > 0' failed.\n",
       {0, 6},
       kAbort,
       "db dies of the signal 6: db a.c Assertion `n failed"},
      {"error: no peer\n~", {0, 6}, kAbort, "db dies of the signal 6"},
      {"error: no peer\n", {0, 11}, kDefect, "db dies of the signal 11"},
      {"free(): invalid pointer\n", {0, 6}, kDefect},
      {"error: no peer\n~the sum is wrong\n", {1}, kExit, "the sum is wrong"},
      {"error: no peer\n~", {1}, kExit, ""}};
  for (const auto& one : cases) {
    Endings endings;
    VirtualTime at{};
    endings.add(8, at, string("panic: of another process") + kGoStack);
    for (const char byte : one.output) {
      at += ms(byte == '~' ? 200 : 0);
      if (byte != '~') endings.add(7, at, {&byte, 1});
    }
    const Ending end = endings.classify({.pid = 7,
                                         .own_signal = one.exit.signal,
                                         .program = "db",
                                         .exit = one.exit,
                                         .ends_program = true},
                                        at);
    EXPECT_EQ(end.kind, one.kind) << one.output;
    EXPECT_EQ(end.symptom, one.symptom != nullptr ? one.symptom : end.symptom);
  }
}

TEST(Endings, TellWhereALoggedExceptionWasThrown) {
  using std::string;
  const std::pair<string, const char*> cases[] = {
      {"ERROR no start\njava.lang.RuntimeException: a\n\tat A.run(A.java:4)\n"
       "Caused by: java.io.EOFException\n\tat B.read(B.java:7)\n\t... 1 more\n",
       "java.io.EOFException: line 7: in B.read"},
      {string("ERROR no start\n") + kTraceback + "load\nOSError: no room\nbye\n",
       "OSError no room: in load"},
      {"no start\nError: no room\n    at put (/a.js:3:5)\n", "Error no room: in put"},
      {string(kTraceback) + "<module>\nOSError: this is the crash itself\n", ""},
      {"ERROR no start\n", ""}};
  for (const auto& [output, where] : cases) {
    Endings endings;
    endings.add(7, {}, output);
    EXPECT_EQ(endings.classify({.pid = 7, .exit = ProgramExit{1}}, {}).where, where) << output;
  }
}

TEST(Workers, AreToldFromShortCommandsByTheirDeeds) {
  constexpr int64_t kLong = 60'000'000'000;
  const struct {
    const char* what;
    Deeds deeds;
    bool is_short;
  } cases[] = {
      {"a test for a module", {.command = 1}, true},
      {"a connection that hangs", {.command = 1, .has_connected = true, .age_ns = kLong}, true},
      {"a loop of attempts", {.command = 1, .has_slept = true, .has_connected = true}, true},
      {"a refused login", {.command = 1, .has_connected = true, .receive_count = 3}, true},
      {"a forked worker", {}, false},
      {"a job in the background", {.command = 1, .is_in_background = true}, false},
      {"a server", {.command = 1, .has_served = true}, false},
      {"a writer", {.command = 1, .has_synced = true}, false},
      {"a periodic worker", {.command = 1, .has_slept = true}, false},
      {"a busy consumer", {.command = 1, .has_connected = true, .receive_count = 50}, false},
      {"an idle consumer",
       {.command = 1, .has_connected = true, .receive_count = 1, .age_ns = kLong},
       false}};
  for (const auto& one : cases) {
    Workers workers;
    EXPECT_EQ(workers.is_short_command(one.deeds), one.is_short) << one.what;
    workers.remember(one.deeds);
    const bool is_remembered =
        !one.is_short && one.deeds.command == 1 && !one.deeds.is_in_background;
    EXPECT_EQ(workers.is_short_command({.command = 1}), !is_remembered) << one.what;
    EXPECT_TRUE(workers.is_short_command({.command = 3})) << one.what;
  }
}

TEST(LogFiles, AreToldFromData) {
  using enum TextUse::Kind;
  const struct {
    const char* path;
    const char* line;
    bool is_log;
    TextUse::Kind then = kAppend;
  } cases[] = {{"/data/server.log", "no quorum\n", true},
               {"/var/log/db/current", "no quorum\n", true},
               {"/data/LOG", "2030/01/01-00:00:07 no quorum\n", true, kSync},
               {"/data/server.log", "FATAL no quorum\n", true, kSync},
               {"/data/trace.txt", "12:00:01 no quorum\n", true},
               {"/data/store.log", "put k FATAL\n", false, kSync},
               {"/data/store.log", "put k FATAL\n", false, kRead},
               {"/data/wal.log", "put k FATAL\n", false},
               {"/data/wal.log", "12:00:01 put k FATAL\n", false, kSync},
               {"/data/data-node.log", "[main] FATAL no quorum\n", true},
               {"/data/000003.log", "put k FATAL\n", false},
               {"/data/raft.log", "\x01\x02 FATAL\n", false},
               {"/data/appendonly.aof", "FATAL\n", false},
               {"/data/items", "FATAL\n", false},
               {"/data/items", "12:00:01 FATAL\n", false, kSync}};
  for (const auto& one : cases) {
    LogFiles files;
    MachineObserver nobody;
    files.take({kAppend, 7, "db", one.path, one.line}, nobody);
    files.take({kRead, 8, "tail", one.path}, nobody);
    files.take({one.then, 7, "db", one.path}, nobody);
    EXPECT_EQ(files.take({kAppend, 7, "db", one.path, one.line}, nobody).size(),
              one.is_log ? 1U : 0U)
        << one.path << " " << one.line;
  }
}

}  // namespace

}  // namespace tally::sim
