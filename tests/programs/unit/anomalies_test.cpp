// A store with planted flaws serves overlapping clients. Each name that a model then gives must be
// true of the history, by definitions that share no code with it.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <set>

#include "core/draw.h"
#include "tests/programs/unit/histories.h"

namespace tally::sim {
namespace {

class FlawedStore {
 public:
  FlawedStore(const ClusterModel& model, uint64_t seed, std::set<Harm> flaws)
      : model_(model), random_(seed), flaws_(std::move(flaws)) {}

  CallHistory run() {
    for (int64_t number = 1; number <= 24; ++number)
      serve(request_for(number), 100 * number, /*is_calm=*/false);
    for (int64_t at = 9000; at == 9000 || model_.has_more_to_read(history_.back()); at += 1000)
      serve(read_, at, /*is_calm=*/true);
    std::ranges::stable_sort(history_, {}, &Call::invoke_time);
    return history_;
  }

 private:
  int64_t below(uint64_t bound) {
    return static_cast<int64_t>((random_ = draw(random_, 1)) % bound);
  }

  // Each value is unique, and so is each sum of a counter's adds.
  std::string request_for(int64_t number) {
    const std::string& name = model_.row().name;
    if (below(5) < 2) return read_;
    if (name == "counter") return fmt::format("add k {}", int64_t{1} << (2 * number));
    const bool appends = name == "kv" && below(4) > 0;
    return fmt::format("{} k <{}>", appends ? "append" : *model_.row().commands.rbegin(), number);
  }

  std::string execute(std::string& state, const Call& call) const {
    if (model_.row().sequential != nullptr) return model_.row().sequential->execute(state, call);
    return state = std::to_string(std::stoll(state) +
                                  (call.arguments.empty() ? 0 : std::stoll(call.arguments[0])));
  }

  void serve(const std::string& request, int64_t at, bool is_calm) {
    const auto strikes = [&](Harm flaw) {
      return !is_calm && flaws_.contains(flaw) && below(8) == 0;
    };
    ClientCall call = model_.call_for(read_operation(request));
    call.is_read = model_.only_reads(call);
    std::string state = states_.back();
    call.result = execute(state, call);
    if (request != read_ && strikes(Harm::kAppliedTwice)) execute(state, call);
    if (request == read_ && strikes(Harm::kNeverWritten))
      call.result = model_.row().name == "set" ? "-7 " + *call.result : "-7";
    if (call.is_read && strikes(Harm::kStaleRead))
      call.result = execute(states_[static_cast<size_t>(below(states_.size()))], call);
    if (request == read_ || !strikes(Harm::kLostWrite)) states_.push_back(state);
    if (!is_calm && below(10) == 0) {
      call.status = Call::Status::kUnknown;
      call.result.reset();
    }
    call.client = call.id.lane = history_.size() + 1;
    call.node = static_cast<uint32_t>(below(2));
    call.invoke_time = 1000 + at - below(90);
    call.return_time = 1000 + at + below(130);
    history_.push_back(call);
  }

  const ClusterModel& model_;
  uint64_t random_;
  const std::set<Harm> flaws_;
  const std::string read_ = model_.row().reader + " k";
  std::vector<std::string> states_ = {
      model_.row().sequential != nullptr ? model_.row().sequential->initial_state() : "0"};
  CallHistory history_;
};

bool is_invented(const ClientCall& call) { return call.result && call.result->starts_with("-7"); }

// How often an answer has the value of a write.
int64_t copies_in(const ClientCall& call, const ClientCall& write) {
  if (!call.result || write.arguments.empty() || call.result == "-7") return 0;
  const std::string& value = write.arguments[0];
  if (value[0] != '<') return std::stoll(*call.result) / std::stoll(value) % 4;
  int64_t count = 0;
  for (size_t at = 0; (at = call.result->find(value, at)) != std::string::npos; ++at) ++count;
  return count;
}

bool is_true_of(const CallHistory& all, const Finding& finding, const std::string& model) {
  const ClientCall& wrong = all[finding.shown_by.value()];
  const auto any = [&](const auto& holds) { return std::ranges::any_of(all, holds); };
  const bool is_counter = model == "counter";
  const auto is_repeated = [&](const ClientCall& write) {
    const auto has_it = [&](const ClientCall& one) { return copies_in(one, write) > 0; };
    const auto has_two = [&](const ClientCall& one) { return copies_in(one, write) > 1; };
    return model == "queue" ? std::ranges::count_if(all, has_it) > 1
           : is_counter     ? any(has_two)
                            : has_two(wrong);
  };
  const auto is_missed = [&](const ClientCall& write) {
    const auto comes_back = [&](const ClientCall& one) {
      return wrong.is_answered_before(one) && copies_in(one, write) > 0;
    };
    // The answers of a counter have an order even if they overlap.
    const auto has_shown = [&](const ClientCall& one) {
      return (is_counter ? one.can_affect(wrong) : one.is_answered_before(wrong)) &&
             (&one == &write || copies_in(one, write) > 0);
    };
    if (write.arguments.empty() || copies_in(wrong, write) > 0 || !any(has_shown)) return false;
    return finding.anomaly == Harm::kLostWrite ? !any(comes_back)
                                               : finding.rival != Harm::kOther || any(comes_back);
  };
  // A counter does not tell which of its adds is meant.
  switch (finding.anomaly) {
    case Harm::kNeverWritten:
      return is_invented(wrong) ||
             (is_counter && any([&](const ClientCall& add) { return copies_in(wrong, add) > 1; }));
    case Harm::kAppliedTwice:
      return is_counter ? any(is_repeated) : is_repeated(all[finding.write.value()]);
    default: return is_counter ? any(is_missed) : is_missed(all[finding.write.value()]);
  }
}

std::string account_of(const CallHistory& history, const Finding& finding) {
  std::string text = fmt::format("{} at {}: {}\n", finding.symptom, finding.shown_by.value_or(0),
                                 finding.message.text());
  for (size_t index = 0; const ClientCall& one : history)
    text += fmt::format("{}: {}..{} {} = {}\n", index++, one.invoke_time, *one.return_time,
                        one.request, one.result.value_or("unknown"));
  return text;
}

class Anomalies : public testing::TestWithParam<const char*> {};

TEST_P(Anomalies, ANameIsTrueOfItsHistory) {
  const auto model = model_called(GetParam());
  std::map<Harm, int> counts;
  for (uint64_t seed = 1; seed <= 1600; ++seed) {
    std::set<Harm> flaws;
    for (int bit = 0; bit < 4; ++bit) {
      if ((seed >> bit & 1) != 0) flaws.insert(static_cast<Harm>(bit + 1));
    }
    const CallHistory history = FlawedStore(*model, seed, flaws).run();
    const std::vector<Finding> findings = model->check(history, {}).findings;
    for (const Finding& finding : findings) {
      ++counts[finding.anomaly];
      ASSERT_FALSE(flaws.empty()) << seed << account_of(history, finding);
      if (finding.anomaly == Harm::kOther) continue;
      EXPECT_TRUE(is_true_of(history, finding, GetParam())) << seed << account_of(history, finding);
    }
    // Whatever else is named, an invented value keeps the run from being excused by those names.
    if (std::ranges::none_of(history, is_invented)) continue;
    EXPECT_TRUE(std::ranges::count(findings, Harm::kNeverWritten, &Finding::anomaly) +
                    std::ranges::count(findings, Harm::kOther, &Finding::anomaly) >
                0)
        << seed;
  }
  EXPECT_GT(counts[Harm::kLostWrite], 50);
  EXPECT_GT(counts[Harm::kNeverWritten], 50);
}

TEST_P(Anomalies, OneFlawNearlyAlwaysGetsOnlyItsOwnName) {
  const auto model = model_called(GetParam());
  for (const Harm flaw :
       {Harm::kLostWrite, Harm::kStaleRead, Harm::kNeverWritten, Harm::kAppliedTwice}) {
    int own_count = 0;
    int other_count = 0;
    for (uint64_t seed = 1; seed <= 300; ++seed) {
      for (const Finding& finding :
           model->check(FlawedStore(*model, seed, {flaw}).run(), {}).findings)
        ++(finding.anomaly == flaw || finding.rival == flaw ? own_count : other_count);
    }
    EXPECT_LE(10 * other_count, own_count) << name_of(flaw);
  }
}

INSTANTIATE_TEST_SUITE_P(Models, Anomalies,
                         testing::Values("register", "kv", "set", "queue", "counter"));

}  // namespace

}  // namespace tally::sim
