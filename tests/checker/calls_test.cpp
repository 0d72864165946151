// Tests the general checker against a search that tries every order, for each ready-made model and
// for a model of the test's own.
#include "sim/checker/calls.h"

#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <functional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "sim/checker/check_text.h"
#include "tests/checker/oracle.h"
#include "tests/support/effort.h"

namespace tally::sim {
namespace {

using Calls = std::vector<Call>;
using Status = Call::Status;
using Verdict = CheckResult::Verdict;
using testing::HasSubstr;

class Queue final : public SequentialModel {
 public:
  std::string execute(std::string& state, const Call& call) const override {
    if (call.function == "push") {
      state += call.arguments[0];
      return "ok";
    }
    std::string first = state.substr(0, 1);
    if (call.function == "pop") state.erase(0, 1);
    return first;
  }
  bool is_read(const Call& call) const override { return call.function == "peek"; }
};

// A counter whose adds may have an upper bound as their second argument.
class Counter final : public SequentialModel {
 public:
  std::string initial_state() const override { return "0"; }
  std::string execute(std::string& state, const Call& call) const override {
    if (call.function == "get") return state;
    const int64_t sum = std::stoll(state) + std::stoll(call.arguments[0]);
    if (call.arguments.size() == 2 && sum > std::stoll(call.arguments[1])) return "refused";
    state = std::to_string(sum);
    return call.function == "add" ? "ok" : state;
  }
};

// Returns true if an earlier call of the same client has an answer, but is not in `done`.
bool waits_for_client(const Calls& calls, size_t index, uint32_t done) {
  for (size_t i = 0; i < index; ++i) {
    const bool is_open = (done >> i & 1) == 0 && calls[i].status == Status::kOk;
    if (is_open && calls[i].client == calls[index].client) return true;
  }
  return false;
}

bool some_order_fits(const Calls& calls, const SequentialModel& model, int64_t clock_error) {
  std::set<std::pair<uint32_t, std::string>> seen;
  const std::function<bool(uint32_t, const std::string&)> fits = [&](uint32_t done,
                                                                     const std::string& state) {
    if (!seen.emplace(done, state).second) return false;
    int64_t deadline = INT64_MAX;
    for (size_t i = 0; i < calls.size(); ++i) {
      if ((done >> i & 1) != 0 || calls[i].status != Status::kOk) continue;
      deadline = std::min(deadline, *calls[i].return_time + 2 * clock_error);
    }
    if (deadline == INT64_MAX) return true;
    for (size_t i = 0; i < calls.size(); ++i) {
      const Call& call = calls[i];
      if ((done >> i & 1) != 0 || call.status == Status::kFailed) continue;
      if (waits_for_client(calls, i, done)) continue;
      std::string next = state;
      const std::string result = model.execute(next, call);
      if (call.invoke_time > deadline || call.result.value_or(result) != result) continue;
      if (fits(done | 1U << i, next)) return true;
    }
    return false;
  };
  return fits(0, model.initial_state());
}

using DrawCall = std::function<Call(TestRandom&)>;

Call request(std::string function, std::vector<std::string> arguments = {}) {
  return {.function = std::move(function), .arguments = std::move(arguments)};
}

Call draw_register(TestRandom& random) {
  const auto value = [&] { return std::to_string(random.between(0, 3)); };
  if (random.chance(35)) return request("read");
  return random.chance(55) ? request("write", {value()}) : request("cas", {value(), value()});
}

Call draw_kv(TestRandom& random) {
  const std::vector<std::string> texts = {"", "a", "b", "ab", "c"};
  const auto value = [&] { return texts[random.next() % texts.size()]; };
  if (random.chance(35)) return request("get");
  if (random.chance(10)) return request("cas", {value(), value()});
  const bool puts = random.chance(30);
  return request(puts ? "put" : "append", {value()});
}

// Returns a correct history. Each call takes effect at a time of its own, at most `spread` calls
// away from its invocation and its return.
Calls correct_calls(TestRandom& random, const SequentialModel& model, const DrawCall& draw_call,
                    int64_t count, int64_t spread, int64_t unknown_percent) {
  Calls calls;
  std::string state = model.initial_state();
  for (int64_t i = 0; i < count; ++i) {
    Call& call = calls.emplace_back(draw_call(random));
    call.client = calls.size();
    call.invoke_time = i - random.between(0, spread);
    call.return_time = i + random.between(0, spread);
    if (random.chance(unknown_percent)) {
      call.status = random.chance(90) ? Status::kUnknown : Status::kFailed;
      if (call.status == Status::kUnknown && random.chance(60)) model.execute(state, call);
    } else {
      call.result = model.execute(state, call);
    }
  }
  return calls;
}

// Returns a small history in which some calls have other times or answers than they should.
Calls small_calls(uint64_t seed, const SequentialModel& model, const DrawCall& draw_call) {
  TestRandom random(seed);
  const int64_t count = random.between(1, 11);
  const int64_t spread = random.between(0, 4);
  const int64_t unknown_percent = random.between(0, 2) * 20;
  Calls calls = correct_calls(random, model, draw_call, count, spread, unknown_percent);
  for (int64_t left = random.between(0, 3); left > 0; --left) {
    Call& a = calls[random.next() % calls.size()];
    Call& b = calls[random.next() % calls.size()];
    if (a.result && b.result && a.function == b.function &&
        a.arguments.size() == b.arguments.size()) {
      a.result = b.result;
    } else {
      std::swap(a.invoke_time, b.invoke_time);
      std::swap(a.return_time, b.return_time);
    }
  }
  return calls;
}

// Makes the clock coarser, and lets each client make one call after the other.
void share_clients(Calls& calls, int64_t tick) {
  std::ranges::stable_sort(calls, {}, &Call::invoke_time);
  std::vector<int64_t> free_from;
  for (Call& call : calls) {
    call.invoke_time /= tick;
    *call.return_time /= tick;
    call.client = 0;
    while (call.client < free_from.size() && free_from[call.client] > call.invoke_time)
      ++call.client;
    free_from.resize(std::max(free_from.size(), call.client + 1));
    free_from[call.client] = *call.return_time;
  }
}

std::string text_of(const Calls& calls, const SequentialModel& model) {
  std::string text;
  for (const Call& call : calls) text += describe_call(call, model, TimeUnit::kLine) + "\n";
  return text;
}

void compare(const SequentialModel& model, const DrawCall& draw_call,
             const std::function<CheckResult(const Calls&, const CheckOptions&)>& check) {
  const uint64_t seed_count = effort(20'000);
  uint64_t violation_count = 0;
  for (uint64_t seed = 1; seed <= seed_count; ++seed) {
    Calls calls = small_calls(seed, model, draw_call);
    if (seed % 2 == 0) share_clients(calls, static_cast<int64_t>(1 + seed % 5));
    const int64_t error = seed % 6 == 0 ? 1 : 0;
    const CheckResult result = check(calls, {.max_clock_error_ns = error});
    ASSERT_EQ(result.verdict,
              some_order_fits(calls, model, error) ? Verdict::kOk : Verdict::kViolation)
        << "seed " << seed << "\n"
        << text_of(calls, model) << result.reason;
    if (result.verdict == Verdict::kOk) continue;
    ++violation_count;
    if (!result.culprits_contradict) continue;
    // The witness must prove the violation without the answers of the other calls.
    for (size_t i = 0; i < calls.size(); ++i) {
      if (std::count(result.culprits.begin(), result.culprits.end(), i) > 0) continue;
      const bool is_spent =
          calls[i].result == "false" || calls[i].result == "refused" || model.is_read(calls[i]);
      if (calls[i].status != Status::kOk || is_spent) {
        if (is_spent) calls[i].status = Status::kFailed;
        continue;
      }
      const auto precedes = [&](size_t culprit) {
        return *calls[i].return_time < calls[culprit].invoke_time;
      };
      // What returned before the whole witness keeps its place, and loses only its answer.
      if (!std::all_of(result.culprits.begin(), result.culprits.end(), precedes)) {
        calls[i].status = Status::kUnknown;
      }
      calls[i].result.reset();
    }
    ASSERT_FALSE(some_order_fits(calls, model, error)) << "seed " << seed << "\n" << result.reason;
  }
  EXPECT_GT(violation_count, seed_count / 10);
  EXPECT_LT(violation_count, seed_count * 9 / 10);
}

void compare(const SequentialModel& model, const DrawCall& draw_call) {
  compare(model, draw_call, [&](const Calls& calls, const CheckOptions& options) {
    return check_calls(calls, model, options);
  });
}

CheckResult check_as_counter(const Calls& calls, const CheckOptions& options = {}) {
  History history;
  for (const Call& call : calls) {
    Operation& op = history.emplace_back();
    op.client = call.client;
    op.sequence = history.size();
    op.kind = call.function == "get" ? Operation::Kind::kGet : Operation::Kind::kAdd;
    if (!call.arguments.empty()) op.delta = std::stoll(call.arguments[0]);
    if (call.arguments.size() == 2) op.upper = std::stoll(call.arguments[1]);
    op.invoke_ns = call.invoke_time;
    op.return_ns = call.return_time;
    if (call.status != Status::kOk) {
      op.status =
          call.status == Status::kFailed ? Operation::Status::kFailed : Operation::Status::kUnknown;
    } else if (call.result == "refused") {
      op.status = Operation::Status::kRejected;
    } else if (call.result == "ok") {
      op.has_value = false;
    } else {
      op.value = std::stoll(*call.result);
    }
  }
  EXPECT_EQ(validate_history(history), "");
  return check_history(history, options);
}

DrawCall counter_calls(int64_t delta_min, int64_t delta_max, int64_t bounded_percent,
                       int64_t silent_percent = 85) {
  return [=](TestRandom& random) {
    if (random.chance(40)) return request("get");
    Call call = request(random.chance(silent_percent) ? "add" : "add_and_get");
    call.arguments = {std::to_string(random.between(delta_min, delta_max))};
    if (random.chance(bounded_percent)) call.arguments.emplace_back("4");
    return call;
  };
}

TEST(Calls, ARegisterAgreesWithTheExhaustiveSearch) { compare(register_model(), draw_register); }

TEST(Calls, AMapAgreesWithTheExhaustiveSearch) { compare(kv_model(), draw_kv); }

TEST(Calls, AMutexAgreesWithTheExhaustiveSearch) {
  compare(mutex_model(),
          [](TestRandom& random) { return request(random.chance(50) ? "acquire" : "release"); });
}

DrawCall element_calls(const char* change, const char* other, int64_t element_max) {
  return [=](TestRandom& random) {
    if (random.chance(50)) return request(other);
    return request(change, {std::to_string(random.between(0, element_max))});
  };
}

TEST(Calls, ASetAgreesWithTheExhaustiveSearch) {
  for (const int64_t max : {3, 200}) compare(set_model(), element_calls("add", "read", max));
}

TEST(Calls, AQueueAgreesWithTheExhaustiveSearch) {
  for (const int64_t max : {2, 200})
    compare(queue_model(), element_calls("enqueue", "dequeue", max));
}

// An unordered queue of digits. A dequeue may give any of them, or nil.
class DigitBag final : public SequentialModel {
 public:
  std::string execute(std::string& state, const Call& call) const override {
    if (call.function == "enqueue") {
      state += call.arguments[0];
      std::ranges::sort(state);
      return "ok";
    }
    const size_t at = call.result ? state.find(*call.result) : state.size() / 2;
    if (at >= state.size()) return "nil";
    std::string taken = state.substr(at, 1);
    state.erase(at, 1);
    return taken;
  }
};

// This model exists only in the reader, so the calls go through a text.
TEST(Calls, AnUnorderedQueueAgreesWithTheExhaustiveSearch) {
  const DigitBag bag;
  const uint64_t seed_count = effort(20'000);
  uint64_t violation_count = 0;
  for (uint64_t seed = 1; seed <= seed_count; ++seed) {
    Calls calls = small_calls(seed, bag, element_calls("enqueue", "dequeue", seed % 7 < 3 ? 2 : 9));
    if (seed % 2 == 0) share_clients(calls, static_cast<int64_t>(1 + seed % 5));
    const int64_t error = seed % 6 == 0 ? 1 : 0;
    std::string text;
    bool has_answers = false;
    for (Call& call : calls) {
      const std::string input = call.arguments.empty() ? "nil" : call.arguments[0];
      const std::string element = call.arguments.empty() ? call.result.value_or("nil") : input;
      const auto write = [&](const char* type, const std::string& value, int64_t time) {
        text += fmt::format("{{:process {}, :type :{}, :f :{}, :value {}, :time {}}}\n",
                            call.client, type, call.function, value, 100 + time);
      };
      write("invoke", input, call.invoke_time);
      write(call.result                      ? "ok"
            : call.status == Status::kFailed ? "fail"
                                             : "info",
            element, *call.return_time);
      has_answers |= call.result && element != "nil";
      // Where the times leave it open, a client's order counts only for each element.
      call.client = call.client * 256 + static_cast<uint8_t>(element[0]);
    }
    const bool fits = some_order_fits(calls, bag, error);
    const TextCheck check =
        check_history_text(text, "unordered-queue", {.max_clock_error_ns = error});
    ASSERT_EQ(check.error, "") << text;
    ASSERT_EQ(check.result.verdict, !fits         ? Verdict::kViolation
                                    : has_answers ? Verdict::kOk
                                                  : Verdict::kUnknown)
        << "seed " << seed << "\n"
        << text << check.result.reason;
    if (!fits) ++violation_count;
  }
  EXPECT_GT(violation_count, seed_count / 20);
  EXPECT_LT(violation_count, seed_count * 9 / 10);
}

TEST(Calls, CountersKeepTheOrderOfEachClient) {
  compare(Counter(), counter_calls(0, 2, 10, 0), check_as_counter);
  compare(Counter(), counter_calls(-1, 1, 10, 0), check_as_counter);
}

TEST(Calls, AModelOfOnesOwnAgreesWithTheExhaustiveSearch) {
  compare(Queue(), [](TestRandom& random) {
    if (random.chance(50)) return request("push", {std::to_string(random.between(0, 2))});
    return request(random.chance(70) ? "pop" : "peek");
  });
}

TEST(Calls, AddsWithoutValuesAgreeWithTheExhaustiveSearch) {
  compare(Counter(), counter_calls(0, 3, 0), check_as_counter);
  compare(Counter(), counter_calls(-3, 0, 0), check_as_counter);
  compare(Counter(), counter_calls(-2, 3, 0), check_as_counter);
  compare(Counter(), counter_calls(-2, 3, 30), check_as_counter);
}

TEST(Calls, LongHistoriesWithUnknownOutcomesTakeFewSteps) {
  const auto count = static_cast<int64_t>(effort(3'000));
  for (const int64_t spread : {2, 5, 10}) {
    TestRandom random(1);
    const std::vector<CheckResult> results = {
        check_calls(correct_calls(random, register_model(), draw_register, count, spread, 5),
                    register_model()),
        check_calls(correct_calls(random, kv_model(), draw_kv, count, spread / 2, 5), kv_model()),
        check_as_counter(
            correct_calls(random, Counter(), counter_calls(1, 1, 0), count, spread, 5)),
        check_as_counter(
            correct_calls(random, Counter(), counter_calls(0, 4, 0), count, spread, 5)),
        check_as_counter(
            correct_calls(random, Counter(), counter_calls(-2, 3, 0), count, spread, 5))};
    for (size_t i = 0; i < results.size(); ++i) {
      EXPECT_EQ(results[i].verdict, Verdict::kOk) << spread << " " << i;
      EXPECT_LT(results[i].states_visited, 3'000'000U) << spread << " " << i;
    }
  }
}

TEST(Calls, AStaleReadAtTheEndOfALongHistoryHasAWitnessOfTwo) {
  TestRandom random(1);
  Calls calls = correct_calls(random, register_model(), draw_register, 5000, 5, 5);
  for (const char* value : {"old", "new"}) {
    Call& write = calls.emplace_back(request("write", {value}));
    write.return_time = write.invoke_time = static_cast<int64_t>(2 * calls.size());
  }
  calls.push_back(
      {.function = "read", .result = "old", .invoke_time = 20'000, .return_time = 20'001});
  const CheckResult result = check_calls(calls, register_model());
  EXPECT_EQ(result.verdict, Verdict::kViolation);
  EXPECT_THAT(result.culprits, testing::ElementsAre(5001, 5002));
  EXPECT_THAT(result.reason, HasSubstr("client 0: read → old, between 20000 and 20001 ns"));
}

TEST(Calls, MoreThan64CallsCanOverlap) {
  Calls calls;
  for (int i = 0; i < 150; ++i) {
    calls.push_back(request("cas", {i == 149 ? "nil" : std::to_string(i + 1), std::to_string(i)}));
    calls.back().result = "true";
    calls.back().return_time = 1;
  }
  EXPECT_EQ(check_calls(calls, register_model()).verdict, Verdict::kOk);
  calls[70].arguments[1] = "other";
  EXPECT_EQ(check_calls(calls, register_model()).verdict, Verdict::kViolation);
}

TEST(Calls, ASearchThatReachesALimitSaysWhichAndReportsProgress) {
  Calls calls;
  for (char c = 'a'; c <= 'p'; ++c) {
    calls.push_back(request("push", {std::string(1, c)}));
    calls.back().return_time = 1;
  }
  calls.push_back({.function = "pop", .result = "z", .invoke_time = 2, .return_time = 3});
  CheckOptions options;
  options.budget = 10'000;
  uint64_t reported_count = 0;
  options.on_progress = [&](uint64_t /*ops*/, uint64_t steps) { reported_count += steps; };
  CheckResult result = check_calls(calls, Queue(), options);
  EXPECT_EQ(result.verdict, Verdict::kUnknown);
  EXPECT_THAT(result.reason, HasSubstr("its budget of 10,000 states"));
  EXPECT_GT(reported_count, 8000U);
  options.budget = 1'000'000'000;
  options.memory_bytes = 1 << 20;
  result = check_calls(calls, Queue(), options);
  EXPECT_EQ(result.verdict, Verdict::kUnknown);
  EXPECT_THAT(result.reason, HasSubstr("its memory limit (1 MB)"));
}

}  // namespace
}  // namespace tally::sim
