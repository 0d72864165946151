#include "sim/programs/models/log_judge.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <set>

#include "core/integers.h"
#include "sim/programs/findings/instances.h"
#include "sim/programs/models/model.h"
#include "sim/programs/models/watches.h"

namespace tally::sim {
namespace {

constexpr const char* kLostItem = "an item is lost";

// Takes the answers for one key in the order in which they came, and compares each with what the
// earlier ones have shown.
class LogJudge {
 public:
  LogJudge(const CallHistory& all, bool allows_old_reads, Instances& findings)
      : all_(all), allows_old_reads_(allows_old_reads), findings_(findings) {}

  // Call this for all calls first.
  void add(size_t index) {
    const Call& call = all_[index];
    if (call.function == "append") return appends_[call.arguments[0]].push_back(index);
    if (!all_[index].is_answered()) return;
    reads_[index] = log_items_in(all_[index].answer()).value_or(std::vector<LogItem>());
    for (const LogItem& item : reads_[index]) last_read_of_[item.value] = index;
  }

  void judge(size_t index) {
    judged_ = index;
    const Call& call = all_[index];
    if (call.function == "append") {
      return see({whole_integer<int64_t>(all_[index].answer()).value_or(0), call.arguments[0]},
                 index);
    }
    const std::vector<LogItem>& items = reads_[index];
    if (!allows_old_reads_) check_for_missing(items, index);
    for (const LogItem& item : items) see(item, index);
    if (!items.empty()) reads_by_end_.emplace(items.back().position, index);
    const auto wrong = std::ranges::adjacent_find(items, std::greater_equal(), &LogItem::position);
    if (wrong != items.end()) {
      find("a read is out of order",
           fmt::format("{} comes before {}", text_of(wrong[0]), text_of(wrong[1])), {index});
    }
  }

 private:
  struct Sighting {
    LogItem item;
    size_t by;  // the first call that has shown it
  };

  static std::string text_of(const LogItem& item) {
    return fmt::format("{}={}", item.position, item.value);
  }

  void find(const char* rule, const std::string& message, std::vector<size_t> calls,
            std::optional<size_t> write = {}, Harm anomaly = Harm::kOther) {
    Finding finding{
        .oracle = Oracle::kLog,
        .rule = rule,
        .message = message,
        .calls = std::move(calls),
        .quotes = allows_old_reads_ ? Finding::Quotes::kWithNodes : Finding::Quotes::kPlain,
        .anomaly = anomaly,
        .write = write,
        .shown_by = judged_};
    if (anomaly == Harm::kLostWrite && finding.rule != kLostItem && !allows_old_reads_) {
      finding.message = fmt::format("{} never comes back, and {}: {}",
                                    all_[write.value()].arguments[0], rule, message);
      finding.rule = kLostItem;
    }
    findings_.add(std::move(finding));
  }

  void see(const LogItem& item, size_t index) {
    std::vector<size_t> senders = appends_[item.value];
    std::erase_if(senders, [&](size_t one) { return !all_[one].can_affect(all_[index]); });
    if (senders.empty()) {
      std::vector<size_t> involved = appends_[item.value];
      involved.push_back(index);
      return find("a read shows what nobody has written",
                  text_of(item) + " was not appended before", involved, {}, Harm::kNeverWritten);
    }
    if (!known_.emplace(item.position, item.value).second) return;
    size_t place_count = 1;
    const auto both = [&](const LogItem& first) {
      return text_of(first) + " and " + text_of(item);
    };
    // An item at a lower position was known first, as it should be.
    std::set<size_t> rivals = sightings_of_[item.value];
    for (auto one = by_position_.lower_bound(item.position); one != by_position_.end(); ++one)
      rivals.insert(one->second);
    for (const size_t number : rivals) {
      const auto& [other, by] = sightings_[number];
      if (other.position == item.position) {
        find("two items have one position", both(other),
             {appends_[other.value][0], by, senders[0], index}, appends_[other.value][0],
             harm_to(other));
      } else if (other.value == item.value && ++place_count > senders.size()) {
        find("an item has two positions", both(other), {senders[0], by, index}, senders[0],
             is_repeated(item) ? Harm::kAppliedTwice : Harm::kOther);
      } else if (!allows_old_reads_ && other.value != item.value) {
        check_order({other, by}, {item, index});
      }
    }
    sightings_of_[item.value].insert(sightings_.size());
    by_position_.emplace(item.position, sightings_.size());
    sightings_.push_back({item, index});
    for (auto one = reads_by_end_.lower_bound(item.position); one != reads_by_end_.end(); ++one) {
      if (all_[one->second].return_time < all_[index].return_time)
        check_for_skip({item, index}, one->second);
    }
  }

  // The position of a lost item is given anew.
  Harm harm_to(const LogItem& item) const {
    const auto last = last_read_of_.find(item.value);
    const bool is_gone = last == last_read_of_.end() || last->second < judged_;
    return is_gone ? Harm::kLostWrite : Harm::kOther;
  }

  // Otherwise, it may only have moved.
  bool is_repeated(const LogItem& item) const {
    return reads_.contains(judged_) &&
           std::ranges::count(reads_.at(judged_), item.value, &LogItem::value) > 1;
  }

  void check_order(const Sighting& first, const Sighting& second) {
    if (first.item.position < second.item.position) return;
    const std::vector<size_t>& senders = appends_[second.item.value];
    const auto is_later = [&](size_t one) { return all_[first.by].is_answered_before(all_[one]); };
    if (!std::ranges::all_of(senders, is_later)) return;
    find("the positions contradict real time",
         fmt::format("{} was appended after {} was known", text_of(second.item),
                     text_of(first.item)),
         {appends_[first.item.value][0], first.by, senders[0], second.by},
         appends_[first.item.value][0], harm_to(first.item));
  }

  void check_for_missing(const std::vector<LogItem>& items, size_t read) {
    std::set<std::string> values;
    for (const LogItem& item : items) values.insert(item.value);
    for (const Sighting& sighting : sightings_) {
      const auto& [item, by] = sighting;
      if (values.contains(item.value)) continue;
      if (!all_[by].is_answered_before(all_[read])) {
        check_for_skip(sighting, read);
        continue;
      }
      const auto last = last_read_of_.find(item.value);
      if (last == last_read_of_.end() || last->second < read) {
        find(kLostItem, text_of(item) + " is missing in a later read, and never comes back",
             {appends_[item.value][0], by, read}, appends_[item.value][0], Harm::kLostWrite);
      } else {
        find("a read is stale", text_of(item) + " is missing in a later read, but comes back",
             {appends_[item.value][0], by, read, last->second}, appends_[item.value][0],
             Harm::kStaleRead);
      }
    }
  }

  // A read that overlaps an append may lack its item, but then also all that come behind it.
  void check_for_skip(const Sighting& sighting, size_t read) {
    const std::vector<LogItem>& items = reads_[read];
    const auto is_it = [&](const LogItem& one) {
      return one.value == sighting.item.value || one.position == sighting.item.position;
    };
    if (allows_old_reads_ || items.empty() || items.back().position < sighting.item.position ||
        std::ranges::any_of(items, is_it)) {
      return;
    }
    find("a read skips an item",
         fmt::format("it has {}, but not {}", text_of(items.back()), text_of(sighting.item)),
         {appends_[sighting.item.value][0], sighting.by, read}, appends_[sighting.item.value][0]);
  }

  const CallHistory& all_;
  const bool allows_old_reads_;
  Instances& findings_;
  std::map<std::string, std::vector<size_t>> appends_;  // by their item
  std::map<size_t, std::vector<LogItem>> reads_;
  std::map<std::string, size_t> last_read_of_;
  std::set<std::pair<int64_t, std::string>> known_;
  std::vector<Sighting> sightings_;
  std::map<std::string, std::set<size_t>> sightings_of_;  // these two have positions in sightings_
  std::multimap<int64_t, size_t> by_position_;
  std::multimap<int64_t, size_t> reads_by_end_;  // those so far, by their last positions
  size_t judged_ = 0;
};

}  // namespace

std::optional<std::vector<LogItem>> log_items_in(const std::string& answer) {
  std::vector<LogItem> items;
  for (const std::string& word : words_in(answer)) {
    const size_t mark = word.find('=');
    const std::optional<int64_t> position = whole_integer<int64_t>(word.substr(0, mark));
    if (mark == std::string::npos || !position) return std::nullopt;
    items.push_back({*position, word.substr(mark + 1)});
  }
  return items;
}

std::vector<Finding> judge_log(const CallHistory& all, bool allows_old_reads) {
  Instances findings(all);
  std::map<std::string, LogJudge> judges;
  std::vector<size_t> answered;
  for (size_t index = 0; index < all.size(); ++index) {
    if (is_of_watch(all[index])) continue;
    judges.try_emplace(all[index].key, all, allows_old_reads, findings).first->second.add(index);
    if (all[index].is_answered()) answered.push_back(index);
  }
  std::ranges::stable_sort(answered, {}, [&](size_t index) { return all[index].return_time; });
  for (const size_t index : answered) judges.at(all[index].key).judge(index);
  return findings.all();
}

}  // namespace tally::sim
