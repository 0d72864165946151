// Tables of histories: what the models call them, what `admits` and `known` let pass, and what
// counts as work.
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <ctime>

#include "sim/checker/transactions.h"
#include "sim/explain/work_table.h"
#include "sim/programs/findings/names.h"
#include "sim/programs/models/printed_history.h"
#include "tests/programs/unit/histories.h"

namespace tally::sim {
namespace {

// Returns the violation, if a kill has come at `kill_ms`.
std::optional<Violation> violation_in(const std::string& name, const std::string& script,
                                      const Allowances& allowances = {}, int64_t kill_ms = 0,
                                      const ModelOptions& options = {}) {
  const auto model = model_called(name, options);
  const CallHistory history = history_from(*model, script);
  Findings findings(allowances, history, [&] {
    return Findings::FaultTimes{{KILL, VirtualTime(ms(kill_ms))}};
  });
  findings.oracles().begin_event(1, VirtualTime(ms(9000)));
  findings.end_run();
  report_checked(model->check(history, {true, findings.admission_times()}), findings);
  return findings.oracles().violation();
}

std::string last_part_of(const std::optional<Violation>& violation) {
  return violation
             ? std::string(trimmed(violation->clause.substr(violation->clause.rfind(':') + 1)))
             : "ok";
}

struct NamedHistory {
  const char* model;
  const char* script;
  const char* name;
  const char* words = "";  // of the message
};

TEST(Models, NameWhatTheHistoryProves) {
  const NamedHistory cases[] = {
      {"register", "write k 1 = ok; read k = nil", "lost write", "key 'k' lacks '1'"},
      {"register", "write k 1 = unknown; read k = nil", "ok"},
      {"register", "write k 1 = unknown; read k = 1; read k = nil", "lost write", "was read"},
      {"register", "write k 1 = ok; write k 2 = ok; read k = 1; read k = 2", "stale read"},
      {"register", "write k 1 = ok; read k = nil; write k 2 = ok; read k = 2", "stale read",
       "overwritten"},
      {"register", "write k 1 = ok; cas k 1 2 = false; read k = nil", "lost write"},
      {"register", "write k 1 = ok; cas k 7 1 = unknown; write k 2 = ok; read k = 1", "lost write"},
      {"register", "write k 1 = failed; read k = 1", "value never written", "→ failed"},
      {"register", "read k = 1; write k 1 = ok", "value never written"},
      {"kv", "put k a = ok; append k b = ok; append k c = ok; get k = ac", "lost write", "'b'"},
      {"kv", "put k a = ok; append k b = ok; get k = abb", "applied twice", "'b'"},
      {"kv", "append k a = ok; put k a = ok; put k b = ok; get k = a", "lost write", "'b'"},
      {"kv", "append k a = ok; put k b = ok; append k a = ok; get k = b", "lost write", "'a'"},
      {"kv", "append k b = ok; get k = bx", "value never written"},
      {"kv", "append k a = ok; append k b = ok; get k = ba", kNoOrder},
      {"kv", "append k a = ok; append k aa = ok; get k = aa", kNoOrder},
      {"set", "add k 1 = ok; add k 2 = ok; read k = 2", "lost write", "'1'"},
      {"set", "add k 1 = ok; read k =; read k = 1", "stale read"},
      {"set", "add k 1 = ok; read k = 1 1", "applied twice"},
      {"set", "add j 7 = ok; read k = 7", "value never written", "'7'"},
      {"queue", "enqueue k 1 = ok; enqueue k 2 = ok; dequeue k = 2", "lost write", "'1'"},
      {"queue", "enqueue k 1 = ok; dequeue k = nil; dequeue k = 1", "stale read"},
      {"queue", "enqueue k 1 = ok; dequeue k = 1; dequeue k = 1", "applied twice"},
      {"queue", "enqueue k 1 = ok; dequeue k = 7", "value never written"},
      {"queue", "enqueue k 1 = ok; enqueue k 2 = ok; dequeue k = 2; dequeue k = 1", kNoOrder},
      {"counter", "add k 5 = 5; add k 1 = 1", "lost write"},
      {"counter", "add k -5 = -5; get k = 0", "lost write"},
      {"counter", "add k 5 = 5; get k = 0; add k 1 = 6", "stale read"},
      {"counter", "add k 5 = 5; get k = 3; add k 1 = 6", "value never written"},
      {"counter", "add k 5 = 5; add k 1 = 11", "applied twice", "an add of 5"},
      {"counter", "add k 5 = 5; get k = 77", "value never written"},
      {"counter", "add k 5 = 5; add k -5 = 0; get k = 5", kNoOrder},
      {"mutex", "acquire k = true; acquire k = true", kNoOrder},
      {"log", "append k a = 1; append k b = 1; read k = 1=b", "an item is lost", "a never"},
      {"log", "append k a = 1; append k b = 1; read k = 1=a 1=b", "two items have one position"},
      {"watch", "put k a = 1; put k b = 2; get k = a", "lost write"},
      {"watch", "put k a = 1; put k b = 2; get k = a; get k = b", "stale read"},
      {"watch", "put k a = 1; put k b = 2; watch 1 = 2:k=b", "it skips its first event"},
      {"watch", "put k a = 1; watch 2 = 1:k=a", "it delivers an earlier event"},
      {"list-append", "txn append k 1 = ok; heal; txn read k = []", "lost write", "list k lacks 1"},
      {"list-append", "txn append k 1 = ok; txn read k = []; heal; txn read k = [1]",
       "stale read"}};
  for (const NamedHistory& one : cases) {
    const std::optional<Violation> violation = violation_in(one.model, one.script);
    EXPECT_EQ(last_part_of(violation), one.name) << one.script;
    if (!violation) continue;
    EXPECT_NE(violation->message.text().find(one.words), std::string::npos)
        << violation->message.text();
    EXPECT_EQ(violation->offered_text.empty(), violation->clause == kNoOrder) << one.script;
  }
}

TEST(Models, AnExcusedLossHidesNothingElse) {
  const NamedHistory cases[] = {
      {"register", "write k 1 = ok; read k = nil; write k 2 = ok; read k = 2", "ok"},
      {"register", "write k 1 = ok; read k = nil; read j = 7", "value never written"},
      {"set", "add k 1 = ok; read k =; add k 2 = ok; read k =; read k = 2", "stale read"},
      {"kv", "append k a = ok; append k b = ok; append k c = ok; get k = cb", kNoOrder},
      {"counter", "add k 5 = 5; add k 1 = 1; add k 1 = 2; get k = 0", "ok"},
      {"counter", "add k 5 = 5; add k 1 = 1; add k 100 = 201", "applied twice"},
      {"queue", "enqueue k 1 = ok; enqueue k 2 = ok; dequeue k = 2; dequeue k = 2",
       "applied twice"},
      {"list-append", "txn append k 1 read k = [1]; txn append k 2 = ok; heal; txn read k = [2]",
       "ok"},
      {"list-append", "txn append k 1 = ok; heal; txn read k = [9]", "garbage read"}};
  for (const NamedHistory& one : cases) {
    EXPECT_EQ(last_part_of(violation_in(one.model, one.script, {{{"lost write", {}}}})), one.name)
        << one.script;
    const Violation known = violation_in(one.model, one.script, {.known = {"lost write"}}).value();
    EXPECT_EQ(known.known_as.empty() ? last_part_of(known) : "ok", one.name) << one.script;
  }
}

TEST(Models, AnAdmissionJudgesEachInstanceByItsOwnTime) {
  // The kill comes after the third step. `words` is what the file admits.
  const NamedHistory cases[] = {
      {"set", "add k 1 = ok; read k = 1; add k 2 = ok; read k =", "ok", "lost write"},
      {"set", "add z 1 = ok; read z =; add a 2 = ok; read a =; read z =", "lost write",
       "lost write"},
      {"set", "add k 1 = ok; heal; add k 2 = ok; read k = 2", "ok", "lost write"},
      {"set", "add k 1 = ok; heal; add k 2 = ok; read k =", "lost write", "lost write"},
      {"counter", "add k 1 = 1; heal; add k 2 = 3; get k = 1", "lost write", "lost write"},
      {"log", "append k a = 1; read k = 1=a; read k = 1=a; append k b = 1; read k = 1=b", "ok",
       "lost write"},
      {"log", "append k a = 1; heal; append k b = 2; read k =", "an item is lost",
       "an item is lost"},
      {"log", "append k a = 1; read k =; read k =; read k = 1=a", "a read is stale",
       "a read is stale"},
      {"watch", "put k a = 1; heal; put k b = 2; get k = a", "lost write", "a read is stale"},
      {"list-append",
       "txn read a = []; txn append z 1 = ok; txn read z = []; txn append a 2 = ok; txn read a = "
       "[]",
       "stale read", "G-single-realtime"},
      {"list-append", "txn append z 1 = ok; txn append a 2 = ok; txn read z = []; txn read a = []",
       "stale read", "stale read"},
      {"list-append", "txn append z 1 = ok; txn append a 2 = ok; txn read a = []; txn read z = []",
       "stale read", "stale read"},
      {"mutex", "acquire k = true; release j = false; release j = false; acquire k = true",
       kNoOrder, kNoOrder}};
  for (const NamedHistory& one : cases)
    EXPECT_EQ(last_part_of(violation_in(one.model, one.script, {{{one.words, {KILL}}}}, 35)),
              one.name)
        << one.script;
}

TEST(Models, ALaterFaultAdmitsNoRuleAboutUnansweredRequests) {
  const CallHistory history = history_from(*model_called("none"), "pay 1 = unknown");
  const Allowances allowances{{{"a rule", {}}}};
  for (const int64_t kill_ms : {5, 50}) {
    const Findings findings(allowances, history, [&] {
      return Findings::FaultTimes{{KILL, VirtualTime(ms(kill_ms))}};
    });
    EXPECT_EQ(findings.is_admitted({Oracle::kRule, "a rule", "", {0}}), kill_ms == 5);
  }
}

TEST(Models, NoLevelAllowsALostAppend) {
  for (const std::string_view level : kIsolationNames) {
    const auto name = [&](const char* script) {
      return last_part_of(
          violation_in("list-append", script, {}, 0, {.isolation = *isolation_named(level)}));
    };
    EXPECT_EQ(name("txn append k 1 = ok; heal; txn read k = []"), "lost write") << level;
    EXPECT_EQ(name("txn append k 1 = unknown; heal; txn read k = []"), "ok") << level;
    EXPECT_NE(name("txn append k 1 = ok; heal; txn read k = []; txn read k = [1]"), "lost write")
        << level;
  }
}

TEST(Models, ASessionEndsWithAnUnknownOutcome) {
  for (const auto& [outcome, name] : {std::pair("failed", "G-single-process"), {"unknown", "ok"}}) {
    const std::string script =
        fmt::format("txn append k 1 = ok; txn read j = {}; txn read k = []", outcome);
    EXPECT_EQ(last_part_of(violation_in("list-append", script, {}, 0,
                                        {.isolation = Isolation::kSessionSnapshot})),
              name);
  }
}

// The second operation is printed after healing.
TEST(Models, NameWhatFreeClientsPrint) {
  const NamedHistory cases[] = {
      {"list-append", "{:type :ok :value [[:append 1 7]]};{:type :ok :value [[:r 1 []]]}",
       "lost write"},
      {"counter",
       "{:process 0 :type :invoke :f :add :value 2} {:process 0 :type :ok :f :add :value "
       "2};{:process 0 :type :invoke :f :read} {:process 0 :type :ok :f :read :value 4}",
       "applied twice"},
      {"set",
       "{:process 0 :type :invoke :f :add :value 2} {:process 0 :type :ok :f :add :value "
       "2};{:process 0 :type :invoke :f :read} {:process 0 :type :ok :f :read :value []}",
       "lost write"}};
  for (const NamedHistory& one : cases) {
    const std::string_view text = one.script;
    PrintedHistory printed;
    printed.add(VirtualTime(ms(1)), text.substr(0, text.find(';')));
    printed.add(VirtualTime(ms(9)), text.substr(text.find(';') + 1));
    const auto model = model_called(one.model, {.clients = ModelOptions::Clients::kFree,
                                                .isolation = Isolation::kSerializable});
    const std::vector<Finding> findings =
        printed.check(*model, VirtualTime(ms(5)), {true}).checked.findings;
    ASSERT_EQ(findings.size(), 1U) << text;
    EXPECT_EQ(name_of(findings[0].anomaly), one.name) << findings[0].message.text();
  }
}

TEST(Models, AKnownLineMustNameACause) {
  for (const char* text :
       {"linearizability", "no order explains", "watch", "isolation: ", "a process crashes",
        "does not start again", "process: a server does not start: exits with the code 1",
        "db dies of the signal 11", "client: a client fails", "the history is valid", "panic",
        "process: a server prints a failure: FATAL", "do not execute commands"})
    EXPECT_TRUE(class_hidden_by(text)) << text;
  for (const char* text : {"lost write", "log: an item is lost", "signal 11: in f",
                           "a client fails: the sum is wrong", "assertion: it grows", "E12"})
    EXPECT_FALSE(class_hidden_by(text)) << text;
}

TEST(Models, SayWhatTheyHadNothingOf) {
  // Each script is repeated.
  const NamedHistory cases[] = {
      {"register", "write k 1 = ok; cas k 1 1 = true; cas k 2 1 = false", ""},
      {"register", "read k = nil", "acknowledged writes"},
      {"register", "write k 1 = ok; cas k 1 2 = failed; cas k 2 1 = false", "'cas'"},
      {"queue", "enqueue k 1 = ok; dequeue k = unknown; dequeue j = nil", "'dequeue'"},
      {"watch", "watch 1 = ok; put k a = 1; poll = 1:k=a", ""},
      {"watch", "watch 1 = ok; poll =; put k a = 1; poll = failed", "polls with events"},
      {"list-append", "txn read j append k 1 = []", ""},
      {"list-append", "txn append k 1 = ok; txn append j 2 append k 3 = failed", "several keys"},
      {"list-append", "txn append k 1 = ok; txn read k append k 2 = failed", "read and append"}};
  for (const NamedHistory& one : cases) {
    const auto model = model_called(one.model);
    Work work;
    for (const ClientCall& call :
         history_from(*model, fmt::to_string(fmt::join(std::vector(30, one.script), ";"))))
      model->count_checks(call, work.checks);
    const std::string reasons = fmt::to_string(fmt::join(neglected_checks(work), "; "));
    EXPECT_EQ(reasons.empty(), *one.name == 0) << one.script << reasons;
    EXPECT_NE(reasons.find(one.name), reasons.npos) << reasons;
  }
}

// Returns the processor time for checking six requests in each round.
std::clock_t time_to_check_watches(int round_count) {
  std::string script = "watch 1 = ok";
  for (int round = 0; round < round_count; ++round) {
    script += fmt::format(
        ";put k v{0} = {0};get k = v{0};delete k = {2};get k = nil;poll = {0}:k=v{0} "
        "{1}:k=nil;compact {1} = ok",
        2 * round + 1, 2 * round + 2, round % 10 == 0 ? "unknown" : std::to_string(2 * round + 2));
  }
  const auto model = model_called("watch");
  const CallHistory history = history_from(*model, script);
  std::clock_t least = INT32_MAX;
  for (int attempt = 0; attempt < 3; ++attempt) {
    const std::clock_t begin = std::clock();
    EXPECT_TRUE(model->check(history, {}).findings.empty());
    least = std::min(least, std::clock() - begin);
  }
  return least;
}

// A square would give 900 times as much.
TEST(Models, TheTimeForWatchesGrowsAboutLinearly) {
  const std::clock_t small = time_to_check_watches(300);
  EXPECT_LT(time_to_check_watches(9000), 150 * small);
}

}  // namespace

}  // namespace tally::sim
