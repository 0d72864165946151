// Tests what the simulator finds in a user's state machine, and what it says about it.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <memory>
#include <set>
#include <sstream>
#include <string>
#include <utility>
#include <vector>

#include "core/small_state_machine.h"
#include "sim/plan/params.h"
#include "sim/replay/scenario.h"
#include "sim/tally/tally_subject.h"
#include "sim/workload/simple_workload.h"
#include "sim/workload/snapshot_difference.h"
#include "sim/workload/workload.h"

namespace tally::sim {
namespace {

using ::testing::AllOf;
using ::testing::ContainsRegex;
using ::testing::HasSubstr;

enum class Flaw : uint8_t {
  kNone,
  kTicketNotSaved,
  kSavesInOrderOfInsertion,
  kLoadRefuses,
  kClock,
  kExpiryLosesSeat,
  kTotalNotLoaded,
  kQueryChangesState,
  kTicketsFromOneHundred,
  kLacksExtend,
  kReadsOnlyOwnFormat,
};

// Five seats. "hold MS" takes one and replies with a ticket, "free TICKET" gives it back, and
// "extend TICKET" holds it for another second. Any query gets the number of free seats.
class Seats final : public SmallStateMachine {
 public:
  explicit Seats(Flaw flaw) : flaw_(flaw) {}

  std::string name() const override { return "seats"; }
  std::string command_error(std::string_view command) const override {
    return flaw_ == Flaw::kLacksExtend && command.starts_with("extend") ? "unknown command" : "";
  }
  bool apply(LogTime now, std::string_view command, std::string& reply) override {
    static uint64_t clock_ns = 0;
    const uint64_t number = std::stoull(std::string(command.substr(command.find(' '))));
    if (command.starts_with("hold")) {
      if (free_ == 0) return reply += "full", false;
      --free_;
      const uint64_t ticket = ++last_ticket_ + (flaw_ == Flaw::kTicketsFromOneHundred ? 100 : 0);
      ends_[ticket] = now.value() + number * 1'000'000 + (flaw_ == Flaw::kClock ? ++clock_ns : 0);
      ++held_;
      return reply += std::to_string(ticket), true;
    }
    if (!ends_.contains(number)) return reply += "no such ticket", false;
    if (command.starts_with("extend")) return ends_[number] += 1'000'000'000, true;
    ends_.erase(number);
    ++free_, --held_;
    return reply += "freed", true;
  }
  void pass_time(LogTime /*from*/, LogTime to) override {
    const auto count = static_cast<int>(
        std::erase_if(ends_, [&](const auto& each) { return each.second <= to.value(); }));
    held_ -= count;
    if (flaw_ != Flaw::kExpiryLosesSeat) free_ += count;
  }
  LogTime next_expiry() const override {
    LogTime first = kEndOfLogTime;
    for (const auto& [ticket, end] : ends_) first = std::min(first, LogTime(end));
    return first;
  }
  bool read(std::string_view /*query*/, std::string& reply) const override {
    if (flaw_ == Flaw::kQueryChangesState && ++query_count_ > 0)
      reply += std::to_string(query_count_);
    if (flaw_ == Flaw::kLacksExtend) reply += "seats: ";
    return reply += std::to_string(free_), true;
  }
  std::string invariant_error() const override {
    return free_ + held_ == 5 ? "" : "free + held is not 5";
  }
  std::string save() const override {
    std::vector<std::string> lines;
    for (const auto& [ticket, end] : ends_) lines.push_back(fmt::format("{} {}\n", ticket, end));
    if (flaw_ == Flaw::kSavesInOrderOfInsertion && is_loaded_) std::ranges::reverse(lines);
    std::string saved =
        fmt::format("{} {}\n", free_, flaw_ == Flaw::kTicketNotSaved ? 0 : last_ticket_);
    for (const std::string& line : lines) saved += line;
    return saved;
  }
  std::string load(std::string_view saved) override {
    if (flaw_ == Flaw::kLoadRefuses || flaw_ == Flaw::kReadsOnlyOwnFormat) return "not my format";
    std::istringstream in{std::string(saved)};
    in >> free_ >> last_ticket_;
    for (uint64_t ticket = 0; in >> ticket;) in >> ends_[ticket];
    if (flaw_ != Flaw::kTotalNotLoaded) held_ = static_cast<int>(ends_.size());
    is_loaded_ = true;
    return {};
  }
  std::unique_ptr<StateMachine> make_new() const override { return std::make_unique<Seats>(flaw_); }

 private:
  const Flaw flaw_;
  int free_ = 5;
  int held_ = 0;
  uint64_t last_ticket_ = 0;
  std::map<uint64_t, uint64_t> ends_;
  bool is_loaded_ = false;
  mutable int query_count_ = 0;
};

class SeatsModel : public Model {
 public:
  explicit SeatsModel(Flaw flaw) : seats_(flaw) {}
  bool apply(LogTime now, std::string_view command, std::string& reply) override {
    seats_.pass_time(now, now);
    return seats_.apply(now, command, reply);
  }
  bool read(std::string_view query, std::string& reply) const override {
    return seats_.read(query, reply);
  }

 protected:
  Seats seats_;
};

class TimedSeatsModel final : public SeatsModel {
 public:
  explicit TimedSeatsModel(uint64_t early_ns) : SeatsModel(Flaw::kNone), early_ns_(early_ns) {}
  void pass_time(LogTime from, LogTime to) override { seats_.pass_time(from, to + early_ns_); }

 private:
  const uint64_t early_ns_;
};

class OwnMachineTest : public ::testing::Test {
 protected:
  RunResult run_with(Flaw flaw, const Scenario& scenario, uint64_t seed,
                     const std::vector<std::string>& assignments = {}) {
    RunSpec spec;
    const Subject subject = tally_subject(machine_requests(Seats(flaw), workload_));
    EXPECT_EQ(make_run_spec(subject, scenario, seed, assignments, spec), "");
    spec.record = true;
    RunResult result = run(spec);
    apply_expectations(scenario, result);
    return result;
  }
  // Returns the first failure in a few seeds, with its message, or "".
  std::string sweep(Flaw flaw, const std::vector<std::string>& assignments = {}) {
    for (uint64_t seed = 1; seed <= 10; ++seed) {
      const RunResult result = run_with(flaw, swarm_scenario(), seed, assignments);
      for (const auto& [name, count] : result.reached) counts_[name] += count;
      if (result.violation)
        return result.violation->clause + ": " + result.violation->message.text();
    }
    return {};
  }
  std::string failure_of(Flaw flaw, const std::string& text) {
    Scenario scenario;
    EXPECT_EQ(parse_scenario(text, "", scenario), "");
    const RunResult result = run_with(flaw, scenario, 1);
    return result.violation ? result.violation->message.text() : "";
  }
  void give_previous(Flaw flaw) {
    workload_.make_previous = [flaw] { return std::make_unique<Seats>(flaw); };
  }

  SimpleWorkload workload_{.command =
                               [](uint64_t random) {
                                 return fmt::format("{} {}", random % 4 == 0 ? "extend" : "hold",
                                                    1 + random / 4 % 500);
                               },
                           .query = [](uint64_t) { return std::string("free"); }};
  std::map<std::string, uint64_t> counts_;
};

TEST_F(OwnMachineTest, ACorrectClassPassesAndEveryPartOfItRuns) {
  EXPECT_EQ(sweep(Flaw::kNone), "");
  for (const char* name : {kMachineCommands, kMachineQueries, kMachineExpiries, kMachineLoads})
    EXPECT_GT(counts_[name], 50u) << name;
  EXPECT_EQ(counts_[kMachineUpdates], 0u);
}

TEST_F(OwnMachineTest, ModelsAreNotAccusedOfExpiries) {
  workload_.make_model = [] { return std::make_unique<TimedSeatsModel>(0); };
  EXPECT_EQ(sweep(Flaw::kNone), "");
  workload_.make_model = [] { return std::make_unique<SeatsModel>(Flaw::kNone); };
  EXPECT_EQ(sweep(Flaw::kNone), "");
}

TEST_F(OwnMachineTest, BothKindsOfModelStillJudge) {
  workload_.make_model = [] { return std::make_unique<TimedSeatsModel>(20'000'000); };
  EXPECT_THAT(sweep(Flaw::kNone), HasSubstr("an answer differs from that of the model"));
  workload_.make_model = [] { return std::make_unique<SeatsModel>(Flaw::kLacksExtend); };
  EXPECT_THAT(sweep(Flaw::kNone), HasSubstr("the model answered 'seats: "));
}

TEST_F(OwnMachineTest, AMissingFieldShowsWithoutAnySnapshotOfANode) {
  EXPECT_THAT(
      failure_of(Flaw::kTicketNotSaved, R"(operation { at_us: 500000 request: "hold 9000" }
                                           operation { at_us: 600000 request: "hold 9001" })"),
      AllOf(ContainsRegex("after entry [0-9]+, the twin, which has loaded a snapshot of entry"),
            HasSubstr("To 'hold 9001', the twin replies '1', but the reference replies '2'"),
            HasSubstr("first differ in line 2: the twin has '1 "),
            HasSubstr("save() or load() leaves out a field")));
}

TEST_F(OwnMachineTest, AnOrderInSaveIsNamed) {
  EXPECT_THAT(sweep(Flaw::kSavesInOrderOfInsertion),
              AllOf(HasSubstr("the same bytes in another order"), HasSubstr("hash table")));
}

TEST_F(OwnMachineTest, TheErrorOfLoadIsShown) {
  EXPECT_THAT(sweep(Flaw::kLoadRefuses), AllOf(HasSubstr("a snapshot does not restore the state"),
                                               HasSubstr("not my format")));
}

TEST_F(OwnMachineTest, AClockIsToldFromAMistakeInASnapshot) {
  EXPECT_THAT(sweep(Flaw::kClock),
              AllOf(HasSubstr("runs the command 'hold "), HasSubstr("is not deterministic")));
}

TEST_F(OwnMachineTest, AQueryThatChangesTheStateIsFound) {
  EXPECT_THAT(sweep(Flaw::kQueryChangesState), HasSubstr("To 'query free', "));
}

TEST_F(OwnMachineTest, InvariantsAreCheckedAfterEveryEntry) {
  EXPECT_THAT(failure_of(Flaw::kExpiryLosesSeat, R"(operation { request: "hold 100" })"),
              AllOf(HasSubstr("invariant_error() says: free + held is not 5"),
                    HasSubstr("runs only pass_time()")));
  EXPECT_THAT(sweep(Flaw::kTotalNotLoaded),
              AllOf(HasSubstr("free + held is not 5"), HasSubstr("has loaded a snapshot")));
}

TEST_F(OwnMachineTest, ClientsSeeTheirOwnRepliesAndTheRecordRepeatsThem) {
  workload_.follow_up = [](uint64_t, std::span<const Reply> replies) {
    const Reply& last = replies.back();
    return last.request.starts_with("hold") && last.is_accepted ? "free " + last.text : "";
  };
  const RunResult result = run_with(Flaw::kNone, {}, 1, {"workload.get_percent=0"});
  ASSERT_TRUE(result.is_ok());
  std::multiset<std::string> frees;
  for (const ClientOperation& operation : result.record.operation()) {
    if (operation.request().starts_with("free")) frees.insert(operation.request());
  }
  EXPECT_GT(frees.size(), 20u);
  for (size_t ticket = 1; ticket <= 20; ++ticket)
    EXPECT_EQ(frees.count(fmt::format("free {}", ticket)), 1u) << ticket;
}

TEST_F(OwnMachineTest, AScenarioCanExpectReplies) {
  const std::string operations = R"(params { duration_ms: 3000 }
      operation { at_us: 500000 request: "hold 1000" }
      operation { at_us: 600000 request: "free 7" client: 1 }
      operation { at_us: 700000 request: "free" get: true }
      operation { at_us: 2000000 request: "free" get: true }
      operation { at_us: 9000000 request: "hold 1" })";
  const auto expecting = [&](int operation, const std::string& reply) {
    return failure_of(Flaw::kNone,
                      fmt::format("{} expect {{ reply {{ operation: {} equals: '{}' }} }}",
                                  operations, operation, reply));
  };
  EXPECT_EQ(expecting(1, "1") + expecting(2, "no such ticket") + expecting(3, "4"), "");
  EXPECT_EQ(expecting(4, "5"), "") << "the hold expires, although nobody writes";
  EXPECT_EQ(expecting(3, "5"), "operation 3 gets the reply '4', but '5' was expected");
  EXPECT_EQ(expecting(5, ""), "operation 5 gets no reply, but '' was expected");
}

TEST_F(OwnMachineTest, AnExpectedReplyMustNameAnOperation) {
  Scenario scenario;
  ASSERT_EQ(parse_scenario("expect { reply { operation: 1 equals: 'x' } }", "", scenario), "");
  RunSpec spec;
  const Subject own = tally_subject(machine_requests(Seats(Flaw::kNone), workload_));
  EXPECT_THAT(make_run_spec(own, scenario, 1, {}, spec), HasSubstr("has 0 operations"));
  EXPECT_THAT(make_run_spec(tally_subject(built_in_requests()), scenario, 1, {}, spec),
              HasSubstr("counters have expect.value"));
}

TEST_F(OwnMachineTest, ANewVersionMayAddCommandsAndChangeTheRepliesToQueries) {
  give_previous(Flaw::kLacksExtend);
  EXPECT_EQ(sweep(Flaw::kNone, {"raft.old_nodes=9"}), "");
  EXPECT_GT(counts_[kMachineUpdates], 5u);
  EXPECT_GT(counts_[kMachineRollbacks], 0u);
}

TEST_F(OwnMachineTest, VersionsThatDisagreeAreFound) {
  give_previous(Flaw::kTicketsFromOneHundred);
  EXPECT_THAT(sweep(Flaw::kNone),
              AllOf(HasSubstr("the two versions of the state machine disagree"),
                    HasSubstr("runs the previous version"), HasSubstr("To 'hold ")));
  give_previous(Flaw::kReadsOnlyOwnFormat);
  EXPECT_THAT(sweep(Flaw::kNone),
              AllOf(HasSubstr("in the previous version, a snapshot by the current version"),
                    HasSubstr("not my format")));
}

TEST(SnapshotDifference, ShowsTheFirstItemAndLineThatDiffer) {
  const auto text = [](const SnapshotItems& a, const SnapshotItems& b) {
    return snapshot_difference_text({"a", a}, {"b", b});
  };
  EXPECT_EQ(text({"x"}, {"x"}), "The snapshots are equal");
  EXPECT_EQ(text({"x", "1\n22\n"}, {"x", "1\n23\n"}),
            "The snapshots first differ in line 2 of item 2: a has '22', and b has '23'");
  EXPECT_EQ(text({"1\n"}, {"1\n2\n"}),
            "The snapshots first differ in line 2: a has nothing, and b has '2'");
  EXPECT_EQ(text({}, {"\1"}),
            "The snapshots first differ in byte 1: a has nothing, and b has '\\x01'");
  EXPECT_LT(text({std::string(9000, 'x') + "1"}, {std::string(9000, 'x') + "2"}).size(), 200u);
}

}  // namespace
}  // namespace tally::sim
