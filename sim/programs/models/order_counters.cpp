// Names the wrong answers of a counter. Its values do not tell which adds have made them. So this
// finds the first answer that no order explains, asks the checker what would explain it, and goes
// on from the value that it shows.
#include <fmt/format.h>

#include <algorithm>
#include <set>
#include <span>

#include "sim/programs/models/order.h"

namespace tally::sim {
namespace {

class CounterNamer {
 public:
  CounterNamer(const std::vector<size_t>& key, const History& all, Instances& found)
      : key_(key), all_(all), found_(found) {
    for (const size_t index : key) {
      const Operation& one = all[index];
      if (one.status == Operation::Status::kFailed) continue;
      if (one.status != Operation::Status::kUnknown) {
        answers_.push_back(index);
      } else if (adds(index)) {
        open_.push_back(index);
      }
      if (one.delta != 0) signs_.insert(one.delta < 0 ? -1 : 1);
      has_bounds_ |= one.lower || one.upper || one.status == Operation::Status::kRejected;
    }
    std::ranges::stable_sort(answers_, {}, [&](size_t index) { return all[index].return_ns; });
  }

  bool run() {
    // Each wrong answer costs several checks of the history. With more, the run is undecided.
    constexpr int kWrongCountMax = 300;
    for (int count = 0; count < kWrongCountMax; ++count) {
      const Verdict whole = verdict_on(with_answers(answers_));
      if (whole != Verdict::kViolation) return whole == Verdict::kOk;
      size_t good = 0;
      for (size_t bad = answers_.size(); good + 1 < bad;) {
        const size_t middle = std::min(2 * good + 1, (good + bad) / 2);
        (verdict_on(with_answers(first_answers(middle))) == Verdict::kViolation ? bad : good) =
            middle;
      }
      if (!name_answer(good)) return true;
    }
    return false;
  }

 private:
  using Verdict = CheckResult::Verdict;
  using Amount = __int128;

  // What a later answer shows of a wrong value.
  enum class Fate : uint8_t { kLasts, kPasses, kUnclear };
  // So many of the last adds are suspected.
  static constexpr size_t kTriedMax = 12;

  bool adds(size_t index) const { return all_[index].kind == Operation::Kind::kAdd; }
  bool precedes(size_t a, size_t b) const { return *all_[a].return_ns < all_[b].invoke_ns; }
  // So that a counter which only falls looks like one that only grows.
  Amount upward(Amount value) const { return signs_.contains(-1) ? -value : value; }
  Amount seen_by(size_t index) const { return Amount{all_[index].value} - all_[index].delta; }

  std::vector<size_t> first_answers(size_t count) const {
    return {answers_.begin(), answers_.begin() + static_cast<ptrdiff_t>(count)};
  }

  void add_unknown(Operation add, History& history) const {
    add.status = Operation::Status::kUnknown;
    add.client = UINT32_MAX + history.size();
    add.return_ns.reset();
    history.push_back(add);
  }

  // Begins with these operations. All other adds have no answer in it.
  History with_answers(const std::vector<size_t>& some) const {
    History history;
    for (const size_t index : some) history.push_back(all_[index]);
    const std::set<size_t> taken(some.begin(), some.end());
    for (const std::vector<size_t>* others : {&open_, &answers_}) {
      for (const size_t index : *others) {
        if (!some.empty() && adds(index) && !precedes(some.back(), index) && !taken.contains(index))
          add_unknown(all_[index], history);
      }
    }
    return history;
  }

  Verdict verdict_on(const History& history, std::optional<int64_t> from = {}) const {
    CheckOptions options;
    options.initial = from.value_or(first_value_);
    options.budget = 1'000'000;
    return check_history(history, options).verdict;
  }

  // The first `good` answers fit together, and the next does not. Returns false if it has no name.
  bool name_answer(size_t good) {
    const size_t wrong = answers_[good];
    if (take_as_forgotten(good)) return true;
    const Fate fate = fate_of(good);
    std::optional<Finding> finding;
    if (!has_bounds_ && all_[wrong].has_value) {
      // With adds of both signs, one that is lost looks like another that is repeated.
      if (signs_.size() <= 1 && fate != Fate::kPasses) finding = as_repetition(good);
      if (signs_.size() <= 1 && !finding) finding = as_lack(good, fate);
      if (!finding && is_beyond_all_adds(wrong)) finding = as_invention(wrong);
    }
    found_.add(finding.value_or(named(Harm::kOther, "which no order explains", {wrong})));
    if (fate != Fate::kLasts) {
      std::erase(answers_, wrong);
    } else {
      go_on_from(wrong);
    }
    return finding.has_value();
  }

  Finding named(Harm anomaly, const std::string& why, const std::vector<size_t>& calls,
                std::optional<size_t> write = {}) const {
    const Operation& wrong = all_[calls.back()];
    return wrong_answer(anomaly, wrong.counter, fmt::format("shows {}, {}", wrong.value, why),
                        calls, write);
  }

  // Several reads may be wrong alike, so this is the next add, or else the last read.
  std::optional<size_t> answer_after(size_t wrong) const {
    std::optional<size_t> later;
    for (const size_t index : answers_) {
      if (all_[index].has_value && precedes(wrong, index) && !(later && adds(*later)))
        later = index;
    }
    return later;
  }

  // The answer to a lost add may come after the one that lacks it. Then all is well without it.
  bool take_as_forgotten(size_t good) {
    const size_t add = answers_[good];
    const std::optional<size_t> later = answer_after(add);
    if (has_bounds_ || signs_.size() > 1 || !adds(add) || !later || good == 0 ||
        precedes(answers_[good - 1], add) || is_beyond_all_adds(add))
      return false;
    const std::vector<size_t> with_it = answers_;
    std::erase(answers_, add);
    std::vector<size_t> some = first_answers(good);
    some.push_back(*later);
    if (verdict_on(with_answers(some)) != Verdict::kOk) {
      answers_ = with_it;
      return false;
    }
    found_.add(named(Harm::kLostWrite, "which lacks an acknowledged add", {*later}, add));
    return true;
  }

  Fate fate_of(size_t good) const {
    const size_t wrong = answers_[good];
    const std::optional<size_t> later = answer_after(wrong);
    if (adds(wrong) || !later) return Fate::kLasts;
    std::vector<size_t> without = first_answers(good);
    for (const size_t index : std::span(answers_).subspan(good)) {
      if (index == later || (adds(index) && !precedes(*later, index))) without.push_back(index);
    }
    History from_it = {all_[*later]};
    bool may_make_up = false;  // an add without an answer, for one that is lost
    for (const size_t index : key_) {
      const Operation& one = all_[index];
      const bool is_open = one.status == Operation::Status::kUnknown;
      const bool is_recent = !one.return_ns || !precedes(index, wrong);
      if (!adds(index) || index == later || one.status == Operation::Status::kFailed ||
          precedes(*later, index))
        continue;
      if (is_open || is_recent) add_unknown(one, from_it);
      may_make_up |= is_open && is_recent;
    }
    const bool lasts = verdict_on(from_it, all_[wrong].value) == Verdict::kOk;
    if (verdict_on(with_answers(without)) != Verdict::kOk)
      return lasts ? Fate::kLasts : Fate::kUnclear;
    return lasts && may_make_up ? Fate::kUnclear : Fate::kPasses;
  }

  std::optional<Finding> as_repetition(size_t good) const {
    const size_t wrong = answers_[good];
    const History history = with_answers(first_answers(good + 1));
    History with_all = history;
    std::set<int64_t> tried;
    for (auto add = key_.rbegin();
         add != key_.rend() && with_all.size() < history.size() + kTriedMax; ++add) {
      if (!adds(*add) || all_[*add].status == Operation::Status::kFailed || precedes(wrong, *add))
        continue;
      add_unknown(all_[*add], with_all);
      if (!tried.insert(all_[*add].delta).second) continue;
      History with_one = history;
      add_unknown(all_[*add], with_one);
      if (verdict_on(with_one) == Verdict::kOk)
        return named(Harm::kAppliedTwice,
                     fmt::format("as if an add of {} had happened twice", all_[*add].delta),
                     {wrong}, *add);
    }
    // A server may also apply its whole log again.
    const bool is_doubled = good > 0 && seen_by(wrong) != 0 &&
                            seen_by(wrong) == 2 * Amount{all_[answers_[good - 1]].value};
    if (!is_doubled && verdict_on(with_all) != Verdict::kOk) return std::nullopt;
    return named(Harm::kAppliedTwice, "as if several adds had happened twice", {wrong});
  }

  std::optional<Finding> as_lack(size_t good, Fate fate) const {
    const size_t wrong = answers_[good];
    Amount reached = upward(first_value_);
    std::optional<size_t> witness = first_answer_;
    std::optional<size_t> write;
    for (const size_t index : first_answers(good)) {
      const Operation& one = all_[index];
      const Amount after = one.has_value ? upward(one.value) : reached + upward(one.delta);
      if (after <= reached) continue;
      reached = after;
      witness = index;
      write = adds(index) ? witness : std::nullopt;
    }
    if (!witness || upward(seen_by(wrong)) < 0) return std::nullopt;
    if (upward(seen_by(wrong)) >= reached) {
      // A larger add may have come on top of the loss.
      std::vector<size_t> fewer = first_answers(good - std::min(good, kTriedMax));
      fewer.push_back(wrong);
      if (fate != Fate::kLasts || verdict_on(with_answers(fewer)) != Verdict::kOk)
        return std::nullopt;
    }
    const std::string lack = "which lacks an add that an earlier answer shows";
    if (fate == Fate::kLasts)
      return named(Harm::kLostWrite, lack + ", and goes on from there", {*witness, wrong}, write);
    History earlier = with_answers(first_answers(good + 1));
    for (const Operation& one : earlier)
      earlier[good].invoke_ns = std::min(earlier[good].invoke_ns, one.invoke_ns);
    earlier[good].client = UINT64_MAX;
    if (fate == Fate::kPasses && !first_answer_ && verdict_on(earlier) == Verdict::kViolation)
      return named(Harm::kNeverWritten, "which it has never had", {*witness, wrong});
    Finding finding =
        named(Harm::kStaleRead, lack + (fate == Fate::kPasses ? ", but that comes back" : ""),
              {*witness, wrong}, write);
    if (fate == Fate::kUnclear) finding.rival = Harm::kLostWrite;
    return finding;
  }

  Finding as_invention(size_t wrong) const {
    return named(Harm::kNeverWritten, "which the adds before cannot give", {wrong});
  }

  bool is_beyond_all_adds(size_t wrong, int times = 1) const {
    Amount least = 0;
    Amount most = 0;
    for (const size_t index : key_) {
      if (index == wrong || all_[index].status == Operation::Status::kFailed ||
          precedes(wrong, index))
        continue;
      (all_[index].delta < 0 ? least : most) += times * Amount{all_[index].delta};
    }
    return seen_by(wrong) < least || seen_by(wrong) > most;
  }

  // The adds that overlap it may be a part of its value, or still come.
  void go_on_from(size_t answer) {
    for (const size_t index : answers_) {
      if (index == answer || precedes(index, answer) || precedes(answer, index)) continue;
      if (adds(index)) open_.push_back(index);
      if (all_[index].has_value && is_beyond_all_adds(index, /*times=*/2))
        found_.add(as_invention(index));
    }
    std::erase_if(answers_, [&](size_t index) { return !precedes(answer, index); });
    std::erase_if(open_, [&](size_t index) {
      return all_[index].status == Operation::Status::kOk && precedes(index, answer);
    });
    first_answer_ = answer;
    first_value_ = all_[answer].value;
  }

  const std::vector<size_t>& key_;
  const History& all_;
  Instances& found_;
  std::set<int> signs_;  // of the adds
  bool has_bounds_ = false;

  // The part of the history that is still to be explained.
  std::optional<size_t> first_answer_;
  int64_t first_value_ = 0;
  std::vector<size_t> answers_;  // in the order of their ends
  std::vector<size_t> open_;     // adds that may happen at any time, or never
};

}  // namespace

bool name_wrong_counts(const std::vector<size_t>& key, const History& counters, Instances& found) {
  return CounterNamer(key, counters, found).run();
}

}  // namespace tally::sim
