// Tests the rules of the replicated state one by one: counters, bounds, and sessions that recognise
// repeated requests (§6.3 of the Raft thesis). replicated_state_property_test.cpp tests the same
// rules with random commands.
#include "core/session/replicated_state.h"

#include <fmt/format.h>
#include <gtest/gtest.h>

#include <string>
#include <string_view>
#include <vector>

#include "tests/core/counter_state.h"

namespace tally {
namespace {

// Holds a ReplicatedState whose state machine is a set of counters. Short helper functions apply
// commands to it. Each log entry gets the timestamp `now_`, in nanoseconds. This time advances only
// if a test changes it.
class ReplicatedStateTest : public ::testing::Test {
 protected:
  Result apply(EntryType type, Bytes data) {
    const std::span<const Answer> answers = state_.apply(Entry{.index = state_.applied_index() + 1,
                                                               .term = Term(1),
                                                               .log_time = LogTime(now_),
                                                               .type = type,
                                                               .data = std::move(data)});
    EXPECT_EQ(answers.size(), type == EntryType::kCommand ? 1u : 0u);
    return answers.empty() ? Result{} : result_of(answers.front());
  }
  void noop() { apply(EntryType::kNoop, {}); }
  Result open(uint64_t timeout_ns = 1000, uint64_t count_max = 10) {
    return apply(EntryType::kCommand, open_session_data(timeout_ns, count_max));
  }
  SessionId open_session(uint64_t timeout_ns = 1000) {
    EXPECT_EQ(open(timeout_ns), ok());
    return SessionId(state_.applied_index().value());
  }
  Result close(SessionId session) {
    return apply(EntryType::kCommand, close_session_data(session));
  }
  Result add(const SessionIncrement& increment) {
    return apply(EntryType::kCommand, increment_data(increment));
  }
  Result add(SessionId session, uint64_t sequence, int64_t delta, uint64_t first_outstanding = 1,
             const std::string& name = "hits") {
    return add({.name = name,
                .delta = delta,
                .session = session,
                .sequence = sequence,
                .first_outstanding = first_outstanding});
  }
  Result add_within(SessionId session, uint64_t sequence, int64_t delta,
                    std::optional<int64_t> lower, std::optional<int64_t> upper) {
    return add({.delta = delta,
                .lower = lower,
                .upper = upper,
                .session = session,
                .sequence = sequence,
                .first_outstanding = 1});
  }
  Result add_once(Bits128 key, const SessionIncrement& increment, uint64_t lifetime_ns = 1000,
                  uint64_t key_count_max = 10) {
    return apply(EntryType::kCommand,
                 keyed_increment_data(key, increment, lifetime_ns, key_count_max));
  }
  int64_t value(std::string_view name) const { return counters_in(state_).value(name); }
  int64_t hits() const { return value("hits"); }

  ReplicatedState state_ = counter_state();
  uint64_t now_ = 0;
};

TEST_F(ReplicatedStateTest, CountsFromZero) {
  const SessionId session = open_session();
  EXPECT_EQ(add(session, 1, 5), ok(5));
  EXPECT_EQ(add(session, 2, -7), ok(-2));
  EXPECT_EQ(hits(), -2);
  EXPECT_EQ(value("other"), 0);
}

// A fixture for tests that list the counters whose names begin with a prefix. It reads the list
// page by page, as a client does.
class CounterListTest : public ReplicatedStateTest {
 protected:
  // Returns the next page of the list of counters, each as "name=value". Stores the last name in
  // `after_`, so that the next call continues from there.
  std::vector<std::string> page(std::string_view prefix) {
    std::string reply;
    EXPECT_TRUE(state_.machine().read(list_query(prefix, after_), reply));
    EXPECT_LE(reply.size(), size_t{9} << 10);
    std::vector<std::string> found;
    std::string_view rest = reply;
    for (ListedCounter counter; take_counter(rest, counter);) {
      found.push_back(fmt::format("{}={}", counter.name, counter.value));
      after_ = counter.name;
    }
    EXPECT_TRUE(rest.empty());
    return found;
  }
  std::string after_;
};

TEST_F(CounterListTest, OnlyCountersWithThePrefixAreListedInTheirOrder) {
  const SessionId session = open_session();
  uint64_t sequence = 1;
  for (const char* name : {"b", "ab", "a", "\xC3\xA4", "ac", "aba", "gone"}) {
    add(session, sequence, -5, sequence, name);
    ++sequence;
  }
  add(session, sequence, 5, sequence, "gone");
  using List = std::vector<std::string>;
  EXPECT_EQ(page(""), (List{"a=-5", "ab=-5", "aba=-5", "ac=-5", "b=-5", "\xC3\xA4=-5"}));
  EXPECT_EQ(page(""), List{}) << "nothing comes after the last one";
  after_ = "";
  EXPECT_EQ(page("ab"), (List{"ab=-5", "aba=-5"}));
  EXPECT_EQ(page("ab"), List{});
  after_ = "aa";
  EXPECT_EQ(page("a"), (List{"ab=-5", "aba=-5", "ac=-5"})) << "a name that does not exist";
  after_ = "b";
  EXPECT_EQ(page("a"), List{}) << "all of them come before";
  after_ = "";
  EXPECT_EQ(page("x"), List{});
}

// Any client may ask for the list of counters, which can be very long. So the list must be returned
// in pages of limited size.
TEST_F(CounterListTest, APageHasALimitAndTheNextOneContinues) {
  const SessionId session = open_session();
  constexpr uint64_t kCount = 1000;
  for (const std::string& tail : {std::string(), std::string(200, 'x')}) {
    const std::string prefix = tail.empty() ? "short" : "long";
    for (uint64_t i = 0; i < kCount; ++i) {
      const uint64_t sequence = i + 1 + (tail.empty() ? 0 : kCount);
      add(session, sequence, 1, sequence, fmt::format("{}{:03}{}", prefix, i, tail));
    }
    uint64_t listed = 0;
    after_ = "";
    for (std::vector<std::string> found = page(prefix); !found.empty(); found = page(prefix)) {
      EXPECT_LE(found.size(), kListCountMax);
      for (const std::string& counter : found) {
        EXPECT_EQ(counter, fmt::format("{}{:03}{}=1", prefix, listed++, tail));
      }
    }
    EXPECT_EQ(listed, kCount);
  }
}

TEST_F(CounterListTest, AQueryThatIsNotCompleteIsRefused) {
  const std::string query = list_query("a", "b");
  for (size_t size = 0; size < query.size(); ++size) {
    std::string reply;
    EXPECT_FALSE(state_.machine().read(query.substr(0, size), reply)) << size;
    EXPECT_FALSE(reply.empty());
  }
  std::string reply;
  EXPECT_FALSE(state_.machine().read(query + "c", reply));
}

// A correct leader never writes an entry that opens two sessions. If there is such an entry
// nevertheless, the second session must not replace the first one.
TEST_F(ReplicatedStateTest, AnEntryOpensAtMostOneSession) {
  const std::string open(open_session_data().view());
  const std::span<const Answer> answers =
      state_.apply({LogIndex(1), Term(1), LogTime(0), EntryType::kCommand, Bytes(open + open)});
  ASSERT_EQ(answers.size(), 2u);
  EXPECT_EQ(result_of(answers[0]), ok());
  EXPECT_EQ(result_of(answers[1]), rejected(Reason::kSessionsFull));
  EXPECT_EQ(add(SessionId(1), 1, 5), ok(5));
}

TEST_F(ReplicatedStateTest, AnAnswerCarriesTheLogIndexOfTheFirstAttempt) {
  const SessionId session = open_session();
  const auto index_of = [&](const Bytes& data) {
    return state_
        .apply({state_.applied_index() + 1, Term(1), LogTime(0), EntryType::kCommand, data})
        .front()
        .index;
  };
  const Bytes first = increment_data({.session = session, .sequence = 1});
  EXPECT_EQ(index_of(first), LogIndex(2));
  noop();
  EXPECT_EQ(index_of(first), LogIndex(2)) << "a repetition names the first one";
  EXPECT_EQ(index_of(increment_data({.session = SessionId(9)})), LogIndex(5));
}

TEST_F(ReplicatedStateTest, RepeatedSequenceIsAnsweredNotExecuted) {
  const SessionId session = open_session();
  const Result first = add(session, 1, 5);
  EXPECT_EQ(add(session, 2, 1), ok(6));
  EXPECT_EQ(add(session, 1, 5), repeated(first));
  EXPECT_EQ(hits(), 6);
}

// If a different command reuses a sequence number, it must be rejected. It must not get the answer
// that is stored for that number.
TEST_F(ReplicatedStateTest, ReusingASequenceNumberForAnotherCommandIsRejected) {
  const SessionId session = open_session();
  // An attacker sends a command with the client's next sequence number.
  const Result first = add(session, 1, 0, 1, "junk");
  // Sequence number 1 was already used for a different command. Reject this increment, because
  // returning the saved "OK" would claim that it was executed.
  EXPECT_EQ(add(session, 1, 5), rejected(Reason::kOtherCommand)) << "another counter";
  EXPECT_EQ(add(session, 1, 5, 1, "junk"), rejected(Reason::kOtherCommand)) << "another delta";
  EXPECT_EQ(add_within(session, 1, 0, 0, 9), rejected(Reason::kOtherCommand)) << "other bounds";
  EXPECT_EQ(add(session, 1, 0, 1, "junk"), repeated(first)) << "the first answer is still there";
  EXPECT_EQ(hits(), 0);
  EXPECT_EQ(add(session, 2, 6), ok(6));
  EXPECT_EQ(hits(), 6);
}

TEST_F(ReplicatedStateTest, SequencesMayComeInAnyOrder) {
  const SessionId session = open_session();
  const Result third = add(session, 3, 1);
  const Result first = add(session, 1, 10);
  const Result second = add(session, 2, 100);
  EXPECT_EQ(second, ok(111));
  EXPECT_EQ(add(session, 1, 10), repeated(first));
  EXPECT_EQ(add(session, 2, 100), repeated(second));
  EXPECT_EQ(add(session, 3, 1), repeated(third));
}

TEST_F(ReplicatedStateTest, SessionsDoNotShareSequences) {
  const SessionId one = open_session();
  const SessionId two = open_session();
  EXPECT_EQ(add(one, 1, 5), ok(5));
  EXPECT_EQ(add(two, 1, 5), ok(10));
}

TEST_F(ReplicatedStateTest, UsingOrClosingASessionRequiresItsSecret) {
  const Bits128 secret{7, 8};
  apply(EntryType::kCommand, data_of({.kind = LogCommand::Kind::kOpenSession,
                                      .timeout_ns = 1000,
                                      .session_count_max = 10,
                                      .session = SessionId(0, secret)}));
  for (const Bits128 guess : {Bits128{}, Bits128{7, 9}, Bits128{6, 8}, Bits128{8, 7}}) {
    EXPECT_EQ(add(SessionId(1, guess), 1, 5), rejected(Reason::kExpired));
    close(SessionId(1, guess));
  }
  EXPECT_EQ(add(SessionId(1, secret), 1, 5), ok(5)) << "nobody else has closed it or used it";
  close(SessionId(1, secret));
  EXPECT_EQ(state_.session_count(), 0u);
}

TEST_F(ReplicatedStateTest, AKeyPreventsDuplicatesUntilItsLifetimeEnds) {
  const Bits128 key{1, 2};
  EXPECT_EQ(add_once(key, {.delta = 5}), ok(5));
  now_ = 1000;
  EXPECT_EQ(add_once(key, {.delta = 5}), repeated(ok(5))) << "remembered for exactly its lifetime";
  EXPECT_EQ(add_once(key, {.delta = 6}), rejected(Reason::kOtherCommand));
  EXPECT_EQ(add_once({1, 3}, {.delta = 5}), ok(10)) << "another key";
  now_ = 1001;
  EXPECT_EQ(add_once(key, {.delta = 5}), ok(15)) << "its time is over, although it was used since";
  EXPECT_EQ(state_.key_count(), 2u);
}

TEST_F(ReplicatedStateTest, AnOutcomeQueryReportsARecentlyExpiredKeyAsExpired) {
  const SessionIncrement question{.is_outcome_query = true};
  EXPECT_EQ(add_once({0, 1}, {.delta = 5}), ok(5));
  now_ = 1001;
  EXPECT_EQ(add_once({0, 1}, question), rejected(Reason::kExpired));
  now_ = 2000;
  EXPECT_EQ(add_once({0, 1}, question), rejected(Reason::kExpired)) << "for the same time again";
  now_ = 2001;
  EXPECT_EQ(add_once({0, 1}, question), rejected(Reason::kNeverApplied)) << "forgotten";
}

TEST_F(ReplicatedStateTest, NoKeyIsForgottenToMakeRoom) {
  EXPECT_EQ(add_once({0, 1}, {.delta = 1}, 1000, 2), ok(1));
  EXPECT_EQ(add_once({0, 2}, {.delta = 1}, 10, 2), ok(2));
  const Result full{.outcome = Outcome::kNotApplied, .reason = Reason::kKeysFull};
  EXPECT_EQ(add_once({0, 3}, {.delta = 1}, 1000, 2), full);
  EXPECT_EQ(add_once({0, 1}, {.delta = 1}, 1000, 2), repeated(ok(1)));
  now_ = 21;
  EXPECT_EQ(add_once({0, 3}, {.delta = 1}, 1000, 2), ok(3)) << "one was forgotten";
}

TEST_F(ReplicatedStateTest, TheNumberOfKeysPerClientAddressIsLimited) {
  const auto add = [&](uint64_t key, uint64_t origin) {
    return apply(EntryType::kCommand, keyed_increment_data({0, key}, {.delta = 1}, 10,
                                                           /*key_count_max=*/4, Origin(origin),
                                                           /*origin_key_count_max=*/2));
  };
  const Result full{.outcome = Outcome::kNotApplied, .reason = Reason::kKeysFull};
  EXPECT_EQ(add(1, 7), ok(1));
  EXPECT_EQ(add(2, 7), ok(2));
  EXPECT_EQ(add(3, 7), full);
  EXPECT_EQ(add(1, 7), repeated(ok(1))) << "a repetition needs no room";
  EXPECT_EQ(add(3, 8), ok(3)) << "another address";
  EXPECT_EQ(add(4, 0), ok(4)) << "a client without this limit";
  EXPECT_EQ(add(5, 8), full) << "the whole table is full";
  now_ = 21;
  EXPECT_EQ(add(5, 7), ok(5)) << "the keys were forgotten";
}

// All clients share one table of idempotency keys. A few greedy clients could fill it. To prevent
// this, each address gets at most half of the space that is left.
TEST_F(ReplicatedStateTest, AFewAddressesCannotFillTheTableOfKeys) {
  uint64_t last_key = 0;
  // The table has room for 16 idempotency keys. This function plays a greedy client at address
  // `origin`, which adds keys until it is refused. It returns the number of keys added.
  const auto fill = [&](uint64_t origin) {
    int count = 0;
    const auto add = [&] {
      return apply(EntryType::kCommand,
                   keyed_increment_data({0, ++last_key}, {.delta = 1}, 1000, /*key_count_max=*/16,
                                        Origin(origin), /*origin_key_count_max=*/100));
    };
    while (add().outcome == Outcome::kOk) ++count;
    return count;
  };
  EXPECT_EQ(fill(1), 8);
  EXPECT_EQ(fill(2), 4);
  EXPECT_EQ(fill(3), 2);
  EXPECT_EQ(fill(1), 0);
  EXPECT_EQ(fill(4), 1);
}

TEST_F(ReplicatedStateTest, AnAddressWithoutRoomForKeysCanStillAskForAnOutcome) {
  const auto send = [&](uint64_t key, const SessionIncrement& increment) {
    return apply(EntryType::kCommand,
                 keyed_increment_data({0, key}, increment, 10, /*key_count_max=*/10, Origin(7),
                                      /*origin_key_count_max=*/1));
  };
  const Result full{.outcome = Outcome::kNotApplied, .reason = Reason::kKeysFull};
  const SessionIncrement question{.is_outcome_query = true};
  EXPECT_EQ(send(1, {.delta = 1}), ok(1));
  EXPECT_EQ(send(2, {.delta = 1}), full);
  EXPECT_EQ(send(2, question), rejected(Reason::kNeverApplied));
  EXPECT_EQ(send(3, question), full) << "questions have the same limit";
  now_ = 21;
  EXPECT_EQ(send(3, question), rejected(Reason::kNeverApplied)) << "the keys were forgotten";
  EXPECT_EQ(send(4, {.delta = 1}), ok(2));
}

// A full table blocks only new idempotency keys. An expired key that is still in the table can be
// used again, because it takes no extra space.
TEST_F(ReplicatedStateTest, AnExpiredKeyCanBeUsedAgainInAFullTable) {
  EXPECT_EQ(add_once({0, 1}, {.delta = 1}, 10, 2), ok(1));
  EXPECT_EQ(add_once({0, 2}, {.delta = 1}, 1000, 2), ok(2));
  now_ = 11;
  // The table holds two idempotency keys. Lower its limit to one, so that it stays full even if the
  // expired key is deleted.
  const uint64_t key_count_max = 1;
  // Reusing an expired idempotency key must succeed even when the table of keys is full, because
  // the new use takes the place of the old one. The node must not delete the old record and then
  // refuse to store the new one.
  EXPECT_EQ(add_once({0, 1}, {.delta = 1}, 10, key_count_max), ok(3)) << "the limit is lower now";
}

TEST_F(ReplicatedStateTest, AskingForAnOutcomePreventsALateExecution) {
  const SessionIncrement question{.is_outcome_query = true};
  const Result never = rejected(Reason::kNeverApplied);
  EXPECT_EQ(add_once({0, 1}, question), never);
  EXPECT_EQ(add_once({0, 1}, {.delta = 5}), repeated(never)) << "the increment arrives late";
  EXPECT_EQ(add_once({0, 2}, {.delta = 5}), ok(5));
  EXPECT_EQ(add_once({0, 2}, question), repeated(ok(5)));

  const SessionId session = open_session();
  add(session, 1, 5);
  EXPECT_EQ(add({.session = session, .sequence = 1, .is_outcome_query = true}), repeated(ok(10)));
  EXPECT_EQ(add({.session = session, .sequence = 2, .is_outcome_query = true}), never);
  EXPECT_EQ(add(session, 2, 5), repeated(never));
  EXPECT_EQ(hits(), 10);
}

TEST_F(ReplicatedStateTest, UnknownSessionIsExpiredAndExecutesNothing) {
  EXPECT_EQ(add(SessionId(0), 1, 5), rejected(Reason::kExpired));
  EXPECT_EQ(add(SessionId(2), 1, 5), rejected(Reason::kExpired)) << "not yet opened";
  EXPECT_EQ(hits(), 0);
}

TEST_F(ReplicatedStateTest, SessionEndsOnceIdleLongerThanItsTimeout) {
  now_ = 50;
  const SessionId session = open_session(1000);
  now_ = 1050;
  EXPECT_EQ(add(session, 1, 5), ok(5)) << "idle for exactly the timeout";
  now_ = 2050;
  noop();
  EXPECT_EQ(state_.session_count(), 1u);
  now_ = 2051;
  EXPECT_EQ(add(session, 1, 5), rejected(Reason::kExpired)) << "and the retry is not executed";
  EXPECT_EQ(state_.session_count(), 0u);
  EXPECT_EQ(hits(), 5);
}

TEST_F(ReplicatedStateTest, EveryRequestRenewsItsSession) {
  const SessionId session = open_session(1000);
  add(session, 1, 5);
  now_ = 900;
  add(session, 1, 5);  // repeats the first request
  now_ = 1800;
  EXPECT_EQ(add(session, 100, 5), rejected(Reason::kWindow));
  now_ = 2700;
  EXPECT_EQ(add(session, 0, 5), rejected(Reason::kStaleSequence));
  now_ = 3700;
  EXPECT_EQ(add(session, 2, 5), ok(10));
}

TEST_F(ReplicatedStateTest, LogTimeNeverGoesBack) {
  now_ = 5000;
  const SessionId session = open_session(1000);
  now_ = 10;
  EXPECT_EQ(add(session, 1, 1), ok(1));
  EXPECT_EQ(state_.log_time(), LogTime(5000));
  now_ = 6000;
  EXPECT_EQ(add(session, 2, 1), ok(2));
}

TEST_F(ReplicatedStateTest, EachSessionHasItsOwnTimeout) {
  const SessionId quick = open_session(10);
  const SessionId slow = open_session(1000);
  const SessionId eternal = open_session(kHighest);
  now_ = 500;
  EXPECT_EQ(add(quick, 1, 1), rejected(Reason::kExpired));
  EXPECT_EQ(add(slow, 1, 1), ok(1));
  now_ = std::numeric_limits<uint64_t>::max();
  EXPECT_EQ(add(slow, 2, 1), rejected(Reason::kExpired));
  EXPECT_EQ(add(eternal, 1, 1), rejected(Reason::kExpired)) << "2^63 - 1 ns are over as well";
  const SessionId last = open_session(1);
  EXPECT_EQ(add(last, 1, 1), ok(2)) << "a deadline beyond 64 bits is never reached";
}

TEST_F(ReplicatedStateTest, AFullSessionTableRefusesNewSessionsAndEvictsNone) {
  const SessionId first = open_session();
  EXPECT_EQ(open(1000, 2).outcome, Outcome::kOk);
  EXPECT_EQ(open(1000, 2), rejected(Reason::kSessionsFull));
  EXPECT_EQ(open(1000, 0), rejected(Reason::kSessionsFull));
  EXPECT_EQ(add(first, 1, 1), ok(1));
  now_ = 1001;  // at this time, both sessions expire before the command is executed
  EXPECT_EQ(open(1000, 1).outcome, Outcome::kOk);
}

TEST_F(ReplicatedStateTest, AClosedSessionIsExpiredAndMakesRoom) {
  const SessionId session = open_session();
  EXPECT_EQ(add(session, 1, 5), ok(5));
  EXPECT_EQ(open(1000, 1), rejected(Reason::kSessionsFull));
  EXPECT_EQ(close(session), ok(0));
  EXPECT_EQ(state_.session_count(), 0u);
  EXPECT_EQ(add(session, 1, 5), rejected(Reason::kExpired)) << "the retry is not executed";
  EXPECT_EQ(add(session, 2, 5), rejected(Reason::kExpired));
  EXPECT_EQ(close(session), ok(0)) << "as a repetition of the message may ask";
  EXPECT_EQ(open(1000, 1).outcome, Outcome::kOk);
  EXPECT_EQ(hits(), 5);
}

// The deadlines of sessions are kept in a heap, which is rebuilt when too many of them belong to
// closed sessions. This test closes enough sessions to cause a rebuild. The open sessions must
// still expire at the right time.
TEST_F(ReplicatedStateTest, SessionsExpireOnTimeAfterManyOthersWereClosed) {
  const SessionId quick = open_session(10);
  const SessionId slow = open_session(1000);
  for (int i = 0; i < 300; ++i) close(open_session(500));
  EXPECT_EQ(state_.session_count(), 2u);
  now_ = 11;
  EXPECT_EQ(add(quick, 1, 1), rejected(Reason::kExpired));
  now_ = 900;
  EXPECT_EQ(add(slow, 1, 1), ok(1));
  now_ = 1901;
  EXPECT_EQ(add(slow, 2, 1), rejected(Reason::kExpired));
  EXPECT_EQ(state_.session_count(), 0u);
}

TEST_F(ReplicatedStateTest, FirstOutstandingOnlyRises) {
  const SessionId session = open_session();
  add(session, 1, 1);
  add(session, 2, 1);
  EXPECT_EQ(add(session, 3, 1, 3), ok(3));
  EXPECT_EQ(add(session, 2, 1, 1), rejected(Reason::kStaleSequence));
  EXPECT_EQ(add(session, 2, 1, 0), rejected(Reason::kStaleSequence));
  EXPECT_EQ(add(session, 3, 1, 1), repeated(ok(3)));
  EXPECT_EQ(add(session, 3, 1, 4), rejected(Reason::kStaleSequence)) << "its answer was forgotten";
  EXPECT_EQ(hits(), 3);
}

TEST_F(ReplicatedStateTest, SequenceBelowFirstOutstandingIsNeverExecuted) {
  const SessionId session = open_session();
  EXPECT_EQ(add(session, 5, 1, 5), ok(1));
  for (uint64_t sequence = 0; sequence < 5; ++sequence) {
    EXPECT_EQ(add(session, sequence, 1), rejected(Reason::kStaleSequence)) << sequence;
  }
}

TEST_F(ReplicatedStateTest, ASequenceNumberBeyondTheWindowIsRejected) {
  const SessionId session = open_session();
  EXPECT_EQ(add(session, kSessionWindow, 1), ok(1));
  EXPECT_EQ(add(session, kSessionWindow + 1, 1), rejected(Reason::kWindow));
  EXPECT_EQ(add(session, kSessionWindow + 1, 1, 2), ok(2));
  const uint64_t last = std::numeric_limits<uint64_t>::max();
  EXPECT_EQ(add(session, last, 1), rejected(Reason::kWindow));
  EXPECT_EQ(add(session, last, 1, last), ok(3));
  EXPECT_EQ(add(session, last, 1, last), repeated(ok(3)));
}

TEST_F(ReplicatedStateTest, BoundsAreInclusive) {
  const SessionId session = open_session();
  EXPECT_EQ(add_within(session, 1, 10, std::nullopt, 10), ok(10));
  EXPECT_EQ(add_within(session, 2, 1, std::nullopt, 10), kOutOfBounds);
  EXPECT_EQ(add_within(session, 3, -15, -5, std::nullopt), ok(-5));
  EXPECT_EQ(add_within(session, 4, -1, -5, std::nullopt), kOutOfBounds);
  EXPECT_EQ(add_within(session, 5, 0, 7, 3), kOutOfBounds) << "empty interval";
  EXPECT_EQ(hits(), -5);
}

TEST_F(ReplicatedStateTest, OverflowIsRefusedAtBothEnds) {
  const SessionId session = open_session();
  EXPECT_EQ(add(session, 1, kHighest), ok(kHighest));
  EXPECT_EQ(add(session, 2, 1), kOverflows);
  EXPECT_EQ(add(session, 3, kLowest), ok(-1));
  EXPECT_EQ(add(session, 4, kLowest), kOverflows);
  EXPECT_EQ(add(session, 5, kLowest + 1), ok(kLowest));
  EXPECT_EQ(add_within(session, 6, -1, 0, 1), kOverflows) << "before bounds";
}

TEST_F(ReplicatedStateTest, ARetryOfARefusedCommandGetsTheSameRefusal) {
  const SessionId session = open_session();
  EXPECT_EQ(add_within(session, 1, 5, std::nullopt, 3), kOutOfBounds);
  EXPECT_EQ(add(session, 2, -3), ok(-3)) << "5 would fit under 3 now";
  EXPECT_EQ(add_within(session, 1, 5, std::nullopt, 3), repeated(kOutOfBounds));
  EXPECT_EQ(hits(), -3);
}

TEST_F(ReplicatedStateTest, ACounterWithValueZeroIsNotStored) {
  const SessionId session = open_session();
  EXPECT_EQ(add(session, 1, 0), ok(0));
  EXPECT_EQ(counters_in(state_).counter_count(), 0u);
  add(session, 2, 5);
  EXPECT_EQ(counters_in(state_).counter_count(), 1u);
  add(session, 3, -5);
  EXPECT_EQ(counters_in(state_).counter_count(), 0u);
  EXPECT_EQ(add(session, 4, 1), ok(1)) << "and it starts from 0 again";
}

// A fixture for comparing the hashes of two states. Both states start out identical, with one open
// session.
class StateHashTest : public ReplicatedStateTest {
 protected:
  void SetUp() override {
    open_session();
    swap();
    open_session();
  }
  // The test helpers send all commands to `state_`. Swapping it with `other_` lets a test send
  // commands to the second state machine.
  void swap() { std::swap(state_, other_); }
  // The tests compare the hashes of two states to see whether their counters are equal. But a hash
  // also covers the answers that a state has cached for retries. This function clears these answers
  // in both states, so that they do not affect the comparison.
  void forget_answers() {
    for (int i = 0; i < 2; ++i) {
      // Bring both states to the same log index.
      while (state_.applied_index() < LogIndex(10)) noop();
      // Make the session forget its answers to earlier commands.
      add(SessionId(1), 10, 0, 10, "none");
      swap();
    }
  }
  ReplicatedState other_ = counter_state();
};

TEST_F(StateHashTest, TouchedButZeroCountersLeaveNoTrace) {
  add(SessionId(1), 1, 0, 1, "zero");
  add(SessionId(1), 2, 5, 1, "back");
  add(SessionId(1), 3, -5, 1, "back");
  add_within(SessionId(1), 4, 5, std::nullopt, 3);
  EXPECT_NE(state_.state_hash(), other_.state_hash()) << "four answers are remembered";
  forget_answers();
  EXPECT_EQ(state_.state_hash(), other_.state_hash());
  EXPECT_NE(state_.history_hash(), other_.history_hash());
}

TEST_F(StateHashTest, TheHashDependsOnValuesButNotOnInsertionOrder) {
  add(SessionId(1), 1, 3, 1, "a");
  add(SessionId(1), 2, 4, 1, "b");
  swap();
  add(SessionId(1), 1, 4, 1, "b");
  add(SessionId(1), 2, 3, 1, "a");
  forget_answers();
  EXPECT_EQ(state_.state_hash(), other_.state_hash());
  add(SessionId(1), 11, 1, 11, "a");
  swap();
  add(SessionId(1), 11, 1, 11, "b");
  EXPECT_NE(state_.state_hash(), other_.state_hash()) << "swapped: a=4,b=4 against a=3,b=5";
}

TEST_F(StateHashTest, TheHashChangesWhenLogTimeAdvances) {
  const uint64_t before = state_.state_hash();
  noop();
  EXPECT_EQ(state_.state_hash(), before);
  now_ = 1;
  noop();
  EXPECT_NE(state_.state_hash(), before);
}

TEST_F(StateHashTest, AnExpiredSessionLeavesNoTraceInTheHash) {
  ReplicatedState fresh = counter_state();
  ReplicatedState used = counter_state();
  used.apply({LogIndex(1), Term(1), LogTime(7), EntryType::kCommand, open_session_data(0)});
  used.apply({LogIndex(2), Term(1), LogTime(8), EntryType::kNoop, {}});
  fresh.apply({LogIndex(1), Term(1), LogTime(8), EntryType::kNoop, {}});
  EXPECT_EQ(used.state_hash(), fresh.state_hash());
}

TEST(StateHash, DoesNotDependOnWhenItIsComputed) {
  ReplicatedState asked_often = counter_state();
  ReplicatedState asked_once = counter_state();
  const auto apply = [&](const Bytes& data) {
    const Entry entry{.index = asked_once.applied_index() + 1,
                      .term = Term(1),
                      .log_time = LogTime(0),
                      .type = EntryType::kCommand,
                      .data = data};
    const uint64_t before = asked_often.state_hash();
    asked_often.apply(entry);
    asked_once.apply(entry);
    EXPECT_NE(asked_often.state_hash(), before);
  };
  // Use more than 64 sessions, because the state hash is updated by a different code path once that
  // many sessions have changed.
  constexpr uint64_t kSessionCount = 100;
  for (uint64_t i = 0; i < kSessionCount; ++i) apply(open_session_data(1000, kSessionCount));
  for (uint64_t number = 1; number <= kSessionCount; ++number) {
    for (uint64_t sequence = 1; sequence <= 9; ++sequence) {
      apply(increment_data({.delta = 0,
                            .session = SessionId(number),
                            .sequence = sequence,
                            .first_outstanding = sequence / 2 + 1}));
    }
    if (number % 80 == 0) apply(close_session_data(SessionId(number)));
  }
  EXPECT_EQ(asked_once.state_hash(), asked_often.state_hash());
}

TEST(CounterName, MustBeValidUtf8Of1To255Bytes) {
  EXPECT_NE(counter_name_error(""), "");
  EXPECT_EQ(counter_name_error("x"), "");
  EXPECT_EQ(counter_name_error(std::string(255, 'x')), "");
  EXPECT_NE(counter_name_error(std::string(256, 'x')), "");
  for (const std::string_view good :
       {"\x7F", "\xC2\x80", "\xDF\xBF", "\xE0\xA0\x80", "\xED\x9F\xBF", "\xEE\x80\x80",
        "\xEF\xBF\xBF", "\xF0\x90\x80\x80", "\xF4\x8F\xBF\xBF", "12345678\xC3\xA9", "a\tb"}) {
    EXPECT_EQ(counter_name_error(good), "") << good;
  }
  for (const std::string_view bad :
       {"\x80", "\xC0\x80", "\xC1\xBF", "\xC2", "\xC2\x41", "\xE0\x9F\xBF", "\xED\xA0\x80",
        "\xEF\xBF", "\xF0\x8F\xBF\xBF", "\xF4\x90\x80\x80", "\xF5\x80\x80\x80", "\xFF",
        "12345678\xC3", "1234567\xC3\x41"}) {
    EXPECT_NE(counter_name_error(bad), "") << fmt::format("{:02x}", static_cast<uint8_t>(bad[0]));
  }
  EXPECT_EQ(counter_name_error(std::string_view("a\0b", 3)), "");
}

using ReplicatedStateDeathTest = ReplicatedStateTest;

TEST_F(ReplicatedStateDeathTest, ApplyingAnUndecodableCommandAborts) {
  const auto dies = [this](std::string_view data, const char* why) {
    EXPECT_DEATH(apply(EntryType::kCommand, Bytes(data)), why);
  };
  dies("", "type 2 cannot have 0 bytes");
  dies("\xFF\xFF", "command 1 does not decode");
  dies("\x09", "command 1 does not decode");  // an unknown kind of command
  const std::string increment(increment_data({}).view());
  dies(increment.substr(0, increment.size() - 1), "command 1 does not decode");
  dies(increment + "\x01", "command 2 does not decode");
  const SessionId session = open_session();
  const auto execute = [&](std::string_view command) {
    return std::string(data_of({.session = session, .sequence = 1, .command = command}).view());
  };
  dies(execute("hello"), "not a command for counters");
  dies(execute(SessionIncrement{.name = "\xFF"}.command().view()), "not valid UTF-8");
}

TEST_F(ReplicatedStateDeathTest, ApplyingAnOutOfOrderOrInvalidEntryAborts) {
  const Entry second{LogIndex(2), Term(1), LogTime(0), EntryType::kNoop, {}};
  EXPECT_DEATH(state_.apply(second), "applying entry 2 after entry 0");
  EXPECT_DEATH(apply(EntryType::kNoop, Bytes("x")), "type 1 cannot have 1 bytes");
  EXPECT_DEATH(apply(static_cast<EntryType>(9), {}), "unknown type 9");
}

}  // namespace
}  // namespace tally
