#include "sim/programs/models/watch_judge.h"

#include <fmt/format.h>

#include <algorithm>
#include <deque>
#include <map>
#include <set>
#include <utility>

#include "sim/programs/models/log_judge.h"
#include "sim/programs/models/watches.h"

namespace tally::sim {
namespace {

// Judges one stream. It first collects all changes that any answer shows. Revisions may have gaps,
// so only these tell what a watch has missed.
class StreamJudge {
 public:
  StreamJudge(Streams streams, const CallHistory& all, std::vector<Finding>& findings)
      : streams_(streams), all_(all), findings_(findings) {}

  void add(size_t index) {
    const ClientCall& call = all_[index];
    if (call.function == "compact") compactions_.push_back(index);
    if (call.is_answered()) answers_.push_back({answer_of(streams_, call), index});
    if (!is_write(call) || call.status == Call::Status::kFailed) return;
    Writes& writes = writes_[{call.key, call.arguments.empty() ? "nil" : call.arguments[0]}];
    if (!call.is_answered()) return writes.unknown.push_back(index);
    for (const WatchEvent& event : answers_.back().events) {
      const auto [first, is_new] = writes.answered.try_emplace(event.revision, index);
      if (!is_new) find_shared_revision(event, event, {first->second, index});
    }
  }

  void judge() {
    std::ranges::stable_sort(answers_, {}, [&](const Answer& one) { return end_of(one.call); });
    for (const Answer& answer : answers_) {
      for (const WatchEvent& event : answer.events) see(event, answer.call);
    }
    for (const Answer& answer : answers_) {
      if (is_get(answer)) credit_read(answer.call);
    }
    check_real_time();
    for (const Answer& answer : answers_) {
      if (is_get(answer)) check_read(answer.call);
    }
    for (const Answer& answer : answers_) {
      if (is_of_watch(all_[answer.call])) {
        follow(answer);
      } else if (answer.is_compacted) {
        check_compacted(asked_revision(answer.call) - 1, {answer.call});
      }
    }
  }

 private:
  struct Answer : WatchAnswer {
    size_t call;
  };
  // If only a read shows it, its revision is 0, and lies within `low` and `high`.
  struct Change : WatchEvent {
    size_t shown_by;               // the first answer
    std::optional<size_t> sender;  // if only one request can be that
    int64_t low = revision;
    int64_t high = revision;
  };
  // The requests that write one value to one key.
  struct Writes {
    std::map<int64_t, size_t> answered;  // by revision
    std::vector<size_t> unknown;
    size_t used_count = 0;  // so many of those are among the changes
    std::vector<size_t> changes;
  };
  struct Cursor {
    int64_t next;
    std::set<int64_t> delivered = {};
  };

  static bool is_write(const Call& call) {
    return call.function == "put" || call.function == "delete" || call.function == "append";
  }
  // A delete that finds nothing has read nil.
  bool is_get(const Answer& answer) const {
    const std::string& function = all_[answer.call].function;
    return function == "get" || (function == "delete" && answer.events.empty());
  }
  bool is_log() const { return streams_ == Streams::kLogs; }
  int64_t end_of(size_t call) const { return all_[call].return_time.value_or(INT64_MAX); }
  int64_t begin_of(const Change& one) const {
    return one.sender ? all_[*one.sender].invoke_time : 0;
  }
  static size_t source_of(const Change& one) { return one.sender.value_or(one.shown_by); }
  int64_t asked_revision(size_t call) const {
    return whole_number_in(all_[call].arguments[0]).value_or(0);
  }
  std::string text_of(const WatchEvent& event) const {
    if (is_log()) return fmt::format("{}={}", event.revision, event.value);
    const std::string change = event.key + "=" + event.value;
    return event.revision == 0 ? change : fmt::format("{}:{}", event.revision, change);
  }

  // A rule that the judge of logs has too keeps its name there, which is `log_clause`.
  void find(const char* clause, std::string message, std::vector<size_t> calls,
            const char* log_clause = nullptr) {
    const bool is_of_log = is_log() && log_clause != nullptr;
    if (is_of_log) clause = log_clause;
    if (std::ranges::count(findings_, clause, &Finding::rule) > 0) return;
    findings_.push_back(
        {is_of_log ? Oracle::kLog : Oracle::kWatch, clause, std::move(message), std::move(calls)});
  }

  void find_shared_revision(const WatchEvent& a, const WatchEvent& b, std::vector<size_t> calls) {
    find("two changes have one revision", text_of(a) + " and " + text_of(b), std::move(calls),
         "two items have one position");
  }

  void see(const WatchEvent& event, size_t call) {
    Writes& writes = writes_[{event.key, event.value}];
    const auto is_it = [&](size_t one) { return changes_[one].revision == event.revision; };
    if (std::ranges::any_of(writes.changes, is_it)) return;
    Change change{event, call, std::nullopt};
    const auto answered = writes.answered.find(event.revision);
    if (answered != writes.answered.end() && all_[answered->second].can_affect(all_[call])) {
      change.sender = answered->second;
    } else if (writes.used_count < writes.unknown.size() &&
               all_[writes.unknown[writes.used_count]].can_affect(all_[call])) {
      ++writes.used_count;
      if (writes.unknown.size() == 1) change.sender = writes.unknown[0];
    } else {
      return find_unwritten(event, writes, call);
    }
    const auto [first, is_new] = by_revision_.try_emplace(event.revision, changes_.size());
    if (!is_new) {
      const Change& other = changes_[first->second];
      find_shared_revision(other, event,
                           {source_of(other), other.shown_by, source_of(change), call});
    }
    writes.changes.push_back(changes_.size());
    changes_.push_back(std::move(change));
  }

  void find_unwritten(const WatchEvent& event, const Writes& writes, size_t call) {
    std::map<int64_t, size_t> others = writes.answered;
    for (const size_t one : writes.changes)
      others.emplace(changes_[one].revision, changes_[one].shown_by);
    others.erase(event.revision);
    if (!others.empty() && event.value != "nil") {
      const auto [revision, by] = *others.begin();
      return find("a change has two revisions",
                  text_of({revision, event.key, event.value}) + " and " + text_of(event),
                  {by, call}, "an item has two positions");
    }
    find("an event shows what nobody has written", "no request before explains " + text_of(event),
         {all_[call].watch.value_or(call), call},
         is_of_watch(all_[call]) ? nullptr : "a read shows what nobody has written");
  }

  void add_unplaced(Writes& writes, Change change) {
    ++writes.used_count;
    writes.changes.push_back(changes_.size());
    unplaced_.push_back(changes_.size());
    changes_.push_back(std::move(change));
  }

  // A read may be the first to show a change, or the only one.
  void credit_read(size_t read) {
    const ClientCall& call = all_[read];
    Writes& writes = writes_[{call.key, call.answer()}];
    if (call.answer() == "nil" || writes.answered.size() + writes.unknown.size() != 1) return;
    const size_t sender =
        writes.unknown.empty() ? writes.answered.begin()->second : writes.unknown[0];
    if (!all_[sender].can_affect(call)) return;
    if (writes.changes.empty())
      add_unplaced(writes, {{0, call.key, call.answer()}, read, sender, 1, INT64_MAX});
    size_t& first = changes_[writes.changes[0]].shown_by;
    if (end_of(read) < end_of(first)) first = read;
  }

  // The change with the highest revision that was known before `time`, or null.
  const Change* newest_before(int64_t time) const {
    const auto after = newest_.lower_bound(time);
    return after == newest_.begin() ? nullptr : std::prev(after)->second;
  }

  // The revisions that a change may have if it happens after `time`, or before it.
  int64_t lowest_after(int64_t time) const {
    const Change* before = newest_before(time);
    return before == nullptr ? 1 : before->revision + 1;
  }
  int64_t highest_before(int64_t time) const {
    for (const auto& [revision, other] : by_revision_) {
      if (time < begin_of(changes_[other])) return revision - 1;
    }
    return INT64_MAX;
  }

  void check_real_time() {
    for (auto one = by_revision_.rbegin(); one != by_revision_.rend(); ++one) {
      const int64_t known_at = end_of(changes_[one->second].shown_by);
      if (newest_.empty() || known_at < newest_.begin()->first)
        newest_[known_at] = &changes_[one->second];
    }
    for (const size_t number : unplaced_) {
      Change& change = changes_[number];
      change.low = lowest_after(begin_of(change));
      change.high = highest_before(end_of(change.shown_by));
    }
    for (const Change& change : changes_) {
      const Change* known = newest_before(begin_of(change));
      if (known == nullptr || (change.revision == 0 ? change.low : known->revision) <= change.high)
        continue;
      find("the revisions contradict real time",
           fmt::format("{} was written after {} was known{}", text_of(change), text_of(*known),
                       change.revision == 0 ? ", and later writes leave it no revision" : ""),
           {source_of(*known), known->shown_by, source_of(change), change.shown_by},
           "the positions contradict real time");
    }
  }

  // No change so far explains the read. Returns true if one more can, from the revision `low` on.
  bool credit_unknown_write(size_t read, int64_t low) {
    const ClientCall& call = all_[read];
    Writes& writes = writes_[{call.key, call.answer()}];
    if (writes.used_count >= writes.unknown.size()) return false;
    const size_t first = writes.unknown[0];
    low = std::max(low, lowest_after(all_[first].invoke_time));
    const int64_t high = highest_before(end_of(read));
    if (!all_[first].can_affect(call) || low > high) return false;
    const auto sender = writes.unknown.size() == 1 ? std::optional(first) : std::nullopt;
    add_unplaced(writes, {{0, call.key, call.answer()}, read, sender, low, high});
    return true;
  }

  void check_read(size_t read) {
    const ClientCall& call = all_[read];
    const Writes& writes = writes_[{call.key, call.answer()}];
    // Of the key's changes that surely came before the read, the last by revision and by time.
    const Change* floor = newest_before(call.invoke_time);
    const Change* highest = nullptr;
    const Change* latest = nullptr;
    for (const Change& one : changes_) {
      const bool is_done = end_of(one.shown_by) < call.invoke_time ||
                           (floor != nullptr && one.high <= floor->revision);
      if (!is_done || one.key != call.key) continue;
      if (highest == nullptr || one.low > highest->low) highest = &one;
      if (latest == nullptr || begin_of(one) > begin_of(*latest)) latest = &one;
    }
    const Change* newer = call.answer() == "nil" ? highest : nullptr;
    if (call.answer() == "nil" && newer == nullptr) return;
    size_t source = read;
    for (const size_t number : writes.changes) {
      const Change& one = changes_[number];
      if (one.sender ? begin_of(one) > end_of(read) : one.low > highest_before(end_of(read)))
        continue;
      if (highest == nullptr || latest == nullptr) return;
      if (one.high >= highest->low && end_of(one.shown_by) >= begin_of(*latest)) return;
      newer = one.high < highest->low ? highest : latest;
      source = source_of(one);
    }
    if (credit_unknown_write(read, highest == nullptr ? 1 : highest->low + 1)) return;
    if (newer == nullptr) {
      return find("a read shows what nobody has written",
                  fmt::format("no request before explains {}={}", call.key, call.answer()), {read});
    }
    const bool is_implied = floor != nullptr && end_of(newer->shown_by) >= call.invoke_time;
    find("a read is stale",
         fmt::format("{} had replaced {} when the read began", text_of(*newer), call.answer()),
         {source, source_of(*newer), (is_implied ? floor : newer)->shown_by, read});
  }

  // Returns a change before `revision` that a watch from `start` has not delivered, or null.
  const Change* missed_change(int64_t start, int64_t next, int64_t revision) const {
    const auto due = by_revision_.lower_bound(next);
    if (due != by_revision_.end() && due->first < revision) return &changes_[due->second];
    for (const size_t number : unplaced_) {
      const Change& one = changes_[number];
      if (start <= one.low && next - 1 <= one.high && one.high < revision) return &one;
    }
    return nullptr;
  }

  // An event that comes late was not skipped.
  bool is_ever_delivered(size_t watch, int64_t revision) const {
    return std::ranges::any_of(answers_, [&](const Answer& one) {
      return all_[one.call].watch.value_or(one.call) == watch &&
             std::ranges::count(one.events, revision, &WatchEvent::revision) > 0;
    });
  }

  void follow(const Answer& answer) {
    constexpr const char* kWrongStart = "a watch begins at the wrong revision";
    const size_t watch = all_[answer.call].watch.value_or(answer.call);
    const int64_t start = asked_revision(watch);
    auto& [next, delivered] = cursors_.try_emplace(watch, Cursor{start}).first->second;
    for (const WatchEvent& event : answer.events) {
      const auto blame = [&](const char* clause, const std::string& how,
                             const Change* other = nullptr) {
        std::vector<size_t> calls = {watch, answer.call};
        if (other != nullptr) calls.insert(calls.end(), {source_of(*other), other->shown_by});
        if (const auto own = by_revision_.find(event.revision); own != by_revision_.end())
          calls.push_back(source_of(changes_[own->second]));
        find(clause, fmt::format("the watch from {} delivers {}{}", start, text_of(event), how),
             calls);
      };
      if (!delivered.insert(event.revision).second) {
        blame("an event comes twice", " again");
      } else if (event.revision < start) {
        blame(kWrongStart, "");
      } else if (event.revision < next) {
        blame("events are out of order", fmt::format(" after the revision {}", next - 1));
      } else if (const Change* missed = missed_change(start, next, event.revision);
                 missed != nullptr && !is_ever_delivered(watch, missed->revision)) {
        blame(next == start ? kWrongStart : "a watch skips an event",
              ", but not " + text_of(*missed), missed);
      }
      next = std::max(next, event.revision + 1);
    }
    if (answer.is_compacted) check_compacted(next, {watch, answer.call});
  }

  // The last of `calls` says that `revision` is gone.
  void check_compacted(int64_t revision, const std::vector<size_t>& calls) {
    const auto explains = [&](size_t one) {
      return all_[one].can_affect(all_[calls.back()]) && all_[one].result != "compacted" &&
             asked_revision(one) > revision;
    };
    if (revision < 1 && !is_log()) return;  // there is no such revision
    if (std::ranges::any_of(compactions_, explains)) return;
    find("a revision is wrongly called compacted",
         fmt::format("no compaction before can have taken the revision {}", revision), calls);
  }

  const Streams streams_;
  const CallHistory& all_;
  std::vector<Finding>& findings_;
  std::vector<Answer> answers_;
  std::vector<size_t> compactions_;
  std::map<std::pair<std::string, std::string>, Writes> writes_;
  std::deque<Change> changes_;
  std::map<int64_t, size_t> by_revision_;  // these two have positions in changes_
  std::vector<size_t> unplaced_;
  std::map<int64_t, const Change*> newest_;  // from each time on
  std::map<size_t, Cursor> cursors_;         // by the request that has opened the watch
};

}  // namespace

std::vector<Finding> judge_streams(Streams streams, const CallHistory& all) {
  std::vector<Finding> findings;
  if (streams == Streams::kLogs) findings = judge_log(all, /*allows_old_reads=*/false);
  std::map<std::string, StreamJudge> judges;
  for (size_t index = 0; index < all.size(); ++index)
    judges.try_emplace(stream_of(streams, all[index]), streams, all, findings)
        .first->second.add(index);
  for (auto& [stream, judge] : judges) judge.judge();
  return findings;
}

}  // namespace tally::sim
