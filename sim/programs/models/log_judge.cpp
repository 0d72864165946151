#include "sim/programs/models/log_judge.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <set>

#include "sim/programs/models/model.h"
#include "sim/programs/models/watches.h"

namespace tally::sim {
namespace {

// Takes the answers for one key in the order in which they came, and compares each with what the
// earlier ones have shown.
class LogJudge {
 public:
  LogJudge(const CallHistory& all, bool allows_old_reads, std::vector<Finding>& findings)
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
    const Call& call = all_[index];
    if (call.function == "append") {
      return see({whole_number_in(all_[index].answer()).value_or(0), call.arguments[0]}, index);
    }
    const std::vector<LogItem>& items = reads_[index];
    if (!allows_old_reads_) check_for_missing(items, index);
    for (const LogItem& item : items) see(item, index);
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

  void find(std::string_view clause, const std::string& message, std::vector<size_t> calls) {
    if (std::ranges::count(findings_, clause, &Finding::rule) > 0) return;
    findings_.push_back({Oracle::kLog, std::string(clause), message, std::move(calls)});
  }

  void see(const LogItem& item, size_t index) {
    std::vector<size_t> senders = appends_[item.value];
    std::erase_if(senders, [&](size_t one) { return !all_[one].can_affect(all_[index]); });
    if (senders.empty()) {
      std::vector<size_t> involved = appends_[item.value];
      involved.push_back(index);
      return find("a read shows what nobody has written",
                  text_of(item) + " was not appended before", involved);
    }
    if (!known_.emplace(item.position, item.value).second) return;
    size_t place_count = 1;
    const auto both = [&](const LogItem& first) {
      return text_of(first) + " and " + text_of(item);
    };
    for (const auto& [other, by] : sightings_) {
      if (other.position == item.position) {
        find("two items have one position", both(other),
             {appends_[other.value][0], by, senders[0], index});
      } else if (other.value == item.value && ++place_count > senders.size()) {
        find("an item has two positions", both(other), {senders[0], by, index});
      } else if (!allows_old_reads_ && other.value != item.value) {
        check_order({other, by}, {item, index});
        check_order({item, index}, {other, by});
      }
    }
    sightings_.push_back({item, index});
    for (const auto& [read, items] : reads_) {
      if (all_[read].return_time < all_[index].return_time) check_for_skip({item, index}, read);
    }
  }

  void check_order(const Sighting& first, const Sighting& second) {
    if (first.item.position < second.item.position) return;
    const std::vector<size_t>& senders = appends_[second.item.value];
    const auto is_later = [&](size_t one) { return all_[first.by].is_answered_before(all_[one]); };
    if (!std::ranges::all_of(senders, is_later)) return;
    find("the positions contradict real time",
         fmt::format("{} was appended after {} was known", text_of(second.item),
                     text_of(first.item)),
         {appends_[first.item.value][0], first.by, senders[0], second.by});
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
        find("an item is lost", text_of(item) + " is missing in a later read, and never comes back",
             {appends_[item.value][0], by, read});
      } else {
        find("a read is stale", text_of(item) + " is missing in a later read, but comes back",
             {appends_[item.value][0], by, read, last->second});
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
         {appends_[sighting.item.value][0], sighting.by, read});
  }

  const CallHistory& all_;
  const bool allows_old_reads_;
  std::vector<Finding>& findings_;
  std::map<std::string, std::vector<size_t>> appends_;  // by their item
  std::map<size_t, std::vector<LogItem>> reads_;
  std::map<std::string, size_t> last_read_of_;
  std::set<std::pair<int64_t, std::string>> known_;
  std::vector<Sighting> sightings_;
};

}  // namespace

std::optional<std::vector<LogItem>> log_items_in(const std::string& answer) {
  std::vector<LogItem> items;
  for (const std::string& word : words_in(answer)) {
    const size_t mark = word.find('=');
    const std::optional<int64_t> position = whole_number_in(word.substr(0, mark));
    if (mark == std::string::npos || !position) return std::nullopt;
    items.push_back({*position, word.substr(mark + 1)});
  }
  return items;
}

std::vector<Finding> judge_log(const CallHistory& all, bool allows_old_reads) {
  std::vector<Finding> findings;
  std::map<std::string, LogJudge> judges;
  std::vector<size_t> answered;
  for (size_t index = 0; index < all.size(); ++index) {
    if (is_of_watch(all[index])) continue;
    judges.try_emplace(all[index].key, all, allows_old_reads, findings).first->second.add(index);
    if (all[index].is_answered()) answered.push_back(index);
  }
  std::ranges::stable_sort(answered, {}, [&](size_t index) { return all[index].return_time; });
  for (const size_t index : answered) judges.at(all[index].key).judge(index);
  return findings;
}

}  // namespace tally::sim
