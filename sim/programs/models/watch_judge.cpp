#include "sim/programs/models/watch_judge.h"

#include <fmt/format.h>

#include <algorithm>
#include <deque>
#include <map>
#include <set>
#include <unordered_map>
#include <utility>

#include "core/integers.h"
#include "sim/programs/findings/instances.h"
#include "sim/programs/models/log_judge.h"
#include "sim/programs/models/running_best.h"
#include "sim/programs/models/watches.h"

namespace tally::sim {
namespace {

// Judges one stream. It first collects all changes that any answer shows. Revisions may have gaps,
// so only these tell what a watch has missed.
class StreamJudge {
 public:
  StreamJudge(Streams streams, const CallHistory& all, Instances& findings)
      : streams_(streams), all_(all), findings_(findings) {}

  void add(size_t index) {
    const ClientCall& call = all_[index];
    if (call.function == "compact" && call.status != Call::Status::kFailed &&
        call.result != "compacted")
      compactions_.add(call.invoke_time, asked_revision(index), call);
    if (call.is_answered()) answers_.push_back({answer_of(streams_, call), index});
    if (!is_write(call) || call.status == Call::Status::kFailed) return;
    Writes& writes = writes_of(call.key, call.arguments.empty() ? "nil" : call.arguments[0]);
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
    for (const Change& change : changes_) add_to_indexes(change);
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
    std::set<int64_t> revisions;  // of these
    std::multimap<int64_t, const Change*> by_high;
    int64_t last_shown_at = 0;  // when the last read or watch that shows the value began
  };

  // The changes of one key, from the time on at which they have surely happened.
  struct Key {
    RunningBest<Change> by_low;
    RunningBest<Change> by_begin;
    size_t last_read = 0;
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
  Writes& writes_of(const std::string& key, const std::string& value) {
    return writes_[key + " " + value];
  }
  bool is_log() const { return streams_ == Streams::kLogs; }
  int64_t end_of(size_t call) const { return all_[call].return_time.value_or(INT64_MAX); }
  int64_t begin_of(const Change& one) const {
    return one.sender ? all_[*one.sender].invoke_time : 0;
  }
  bool is_unplaced(const Change& one) const { return one.revision == 0 && !is_log(); }
  static size_t source_of(const Change& one) { return one.sender.value_or(one.shown_by); }
  int64_t asked_revision(size_t call) const {
    return whole_integer<int64_t>(all_[call].arguments[0]).value_or(0);
  }
  std::string text_of(const WatchEvent& event) const {
    if (is_log()) return fmt::format("{}={}", event.revision, event.value);
    const std::string change = event.key + "=" + event.value;
    return event.revision == 0 ? change : fmt::format("{}:{}", event.revision, change);
  }

  // A rule that the judge of logs has too keeps its name there, which is `log_clause`.
  void find(Finding finding, const char* log_clause = nullptr) {
    if (is_log() && log_clause != nullptr) {
      finding.oracle = Oracle::kLog;
      finding.rule = log_clause;
    }
    findings_.add(std::move(finding));
  }

  static Finding breach(const char* rule, std::string message, std::vector<size_t> calls,
                        std::optional<size_t> write = {}, Harm anomaly = Harm::kOther) {
    return {.oracle = Oracle::kWatch,
            .rule = rule,
            .message = std::move(message),
            .calls = std::move(calls),
            .anomaly = anomaly,
            .write = write};
  }

  void find_shared_revision(const WatchEvent& a, const WatchEvent& b,
                            const std::vector<size_t>& calls) {
    shared_revisions_.insert(a.revision);
    find(
        breach("two changes have one revision", text_of(a) + " and " + text_of(b), calls, calls[0]),
        "two items have one position");
  }

  void see(const WatchEvent& event, size_t call) {
    Writes& writes = writes_of(event.key, event.value);
    const size_t opener = all_[call].watch.value_or(call);
    if (is_of_watch(all_[call])) deliveries_.emplace(opener, event.revision);
    writes.last_shown_at = std::max(writes.last_shown_at, all_[opener].invoke_time);
    if (writes.revisions.contains(event.revision)) return;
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
    writes.revisions.insert(event.revision);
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
      return find(breach("a change has two revisions",
                         text_of({revision, event.key, event.value}) + " and " + text_of(event),
                         {by, call}, by),
                  "an item has two positions");
    }
    find(breach("an event shows what nobody has written",
                "no request before explains " + text_of(event),
                {all_[call].watch.value_or(call), call}, {}, Harm::kNeverWritten),
         is_of_watch(all_[call]) ? nullptr : "a read shows what nobody has written");
  }

  void add_unplaced(Writes& writes, Change change) {
    ++writes.used_count;
    writes.changes.push_back(changes_.size());
    changes_.push_back(std::move(change));
  }

  // A read may be the first to show a change, or the only one.
  void credit_read(size_t read) {
    const ClientCall& call = all_[read];
    Writes& writes = writes_of(call.key, call.answer());
    keys_[call.key].last_read = read;
    writes.last_shown_at = std::max(writes.last_shown_at, call.invoke_time);
    if (call.answer() == "nil" || writes.answered.size() + writes.unknown.size() != 1) return;
    const size_t sender =
        writes.unknown.empty() ? writes.answered.begin()->second : writes.unknown[0];
    if (!all_[sender].can_affect(call)) return;
    if (writes.changes.empty())
      add_unplaced(writes, {{0, call.key, call.answer()}, read, sender, 1, INT64_MAX});
    size_t& first = changes_[writes.changes[0]].shown_by;
    if (end_of(read) < end_of(first)) first = read;
  }

  // A change has surely happened once it is shown, or once one with a higher revision is.
  void add_to_indexes(const Change& change) {
    int64_t done_at = end_of(change.shown_by);
    if (const auto higher = known_at_.lower_bound(change.high); higher != known_at_.end())
      done_at = std::min(done_at, higher->second);
    keys_[change.key].by_low.add(done_at, change.low, change);
    keys_[change.key].by_begin.add(done_at, begin_of(change), change);
    writes_of(change.key, change.value).by_high.emplace(change.high, &change);
    if (is_unplaced(change)) unplaced_.emplace(change.high, &change);
  }

  // The revisions that a change may have if it happens after `time`, or before it.
  int64_t lowest_after(int64_t time) const {
    const Change* before = newest_.before(time);
    return before == nullptr ? 1 : before->revision + 1;
  }
  int64_t highest_before(int64_t time) const {
    const Change* after = lowest_.before(-time);
    return after == nullptr ? INT64_MAX : after->revision - 1;
  }

  void check_real_time() {
    for (auto one = by_revision_.rbegin(); one != by_revision_.rend(); ++one) {
      const Change& change = changes_[one->second];
      const int64_t shown_at = end_of(change.shown_by);
      if (known_at_.empty() || shown_at < known_at_.begin()->second)
        known_at_[change.revision] = shown_at;
      newest_.add(shown_at, change.revision, change);
      lowest_.add(-begin_of(change), -change.revision, change);
    }
    for (Change& change : changes_) {
      if (!is_unplaced(change)) continue;
      change.low = lowest_after(begin_of(change));
      change.high = highest_before(end_of(change.shown_by));
    }
    for (const Change& change : changes_) {
      const Change* known = newest_.before(begin_of(change));
      if (known == nullptr || (change.revision == 0 ? change.low : known->revision) <= change.high)
        continue;
      find(breach(
               "the revisions contradict real time",
               fmt::format("{} was written after {} was known{}", text_of(change), text_of(*known),
                           change.revision == 0 ? ", and later writes leave it no revision" : ""),
               {source_of(*known), known->shown_by, source_of(change), change.shown_by},
               known->sender),
           "the positions contradict real time");
    }
  }

  // No change so far explains the read. Returns true if one more can, from the revision `low` on.
  bool credit_unknown_write(size_t read, int64_t low) {
    const ClientCall& call = all_[read];
    Writes& writes = writes_of(call.key, call.answer());
    if (writes.used_count >= writes.unknown.size()) return false;
    const size_t first = writes.unknown[0];
    low = std::max(low, lowest_after(all_[first].invoke_time));
    const int64_t high = highest_before(end_of(read));
    if (!all_[first].can_affect(call) || low > high) return false;
    const auto sender = writes.unknown.size() == 1 ? std::optional(first) : std::nullopt;
    add_unplaced(writes, {{0, call.key, call.answer()}, read, sender, low, high});
    add_to_indexes(changes_.back());
    return true;
  }

  void check_read(size_t read) {
    const ClientCall& call = all_[read];
    const Writes& writes = writes_of(call.key, call.answer());
    // Of the key's changes that surely came before the read, the last by revision and by time.
    const Change* highest = keys_[call.key].by_low.before(call.invoke_time);
    const Change* latest = keys_[call.key].by_begin.before(call.invoke_time);
    const Change* newer = call.answer() == "nil" ? highest : nullptr;
    if (call.answer() == "nil" && newer == nullptr) return;
    size_t source = read;
    const auto explains = [&](const std::pair<const int64_t, const Change*>& entry) {
      const Change& one = *entry.second;
      if (one.sender ? begin_of(one) > end_of(read) : one.low > highest_before(end_of(read)))
        return false;
      if (highest == nullptr ||
          (one.high >= highest->low && end_of(one.shown_by) >= begin_of(*latest)))
        return true;
      newer = one.high < highest->low ? highest : latest;
      source = source_of(one);
      return false;
    };
    // Of those that are surely replaced, only the last is worth naming.
    auto first = writes.by_high.lower_bound(highest == nullptr ? 0 : highest->low);
    if (first != writes.by_high.begin()) --first;
    if (std::any_of(first, writes.by_high.end(), explains)) return;
    if (credit_unknown_write(read, highest == nullptr ? 1 : highest->low + 1)) return;
    if (newer == nullptr) {
      return find(breach("a read shows what nobody has written",
                         fmt::format("no request before explains {}={}", call.key, call.answer()),
                         {read}, {}, Harm::kNeverWritten));
    }
    find_old_read(read, source, *newer);
  }

  void find_old_read(size_t read, size_t source, const Change& newer) {
    const ClientCall& call = all_[read];
    const Change* floor = newest_.before(call.invoke_time);
    const bool is_implied = floor != nullptr && end_of(newer.shown_by) >= call.invoke_time;
    const Writes& writes = writes_of(newer.key, newer.value);
    const bool comes_back = writes.changes.size() == 1 && writes.last_shown_at > end_of(read);
    const bool is_lost =
        !comes_back &&
        (shared_revisions_.contains(newer.revision) ||
         (keys_[call.key].by_begin.before(all_[keys_[call.key].last_read].invoke_time) == &newer &&
          all_[keys_[call.key].last_read].result == call.result));
    Finding finding =
        breach("a read is stale",
               fmt::format("{} had replaced {} when the read began", text_of(newer), call.answer()),
               {source, source_of(newer), (is_implied ? *floor : newer).shown_by, read},
               newer.sender, is_lost ? Harm::kLostWrite : Harm::kStaleRead);
    finding.symptom = name_of(finding.anomaly);
    finding.rival = is_lost || comes_back ? Harm::kOther : Harm::kLostWrite;
    finding.shown_by = read;
    find(finding);
  }

  // Returns a change before `revision` that a watch from `start` has not delivered, or null.
  const Change* missed_change(int64_t start, int64_t next, int64_t revision) const {
    const auto due = by_revision_.lower_bound(next);
    if (due != by_revision_.end() && due->first < revision) return &changes_[due->second];
    for (auto one = unplaced_.lower_bound(next - 1);
         one != unplaced_.end() && one->first < revision; ++one) {
      if (start <= one->second->low) return one->second;
    }
    return nullptr;
  }

  void follow(const Answer& answer) {
    constexpr const char* kWrongStart = "a watch begins at the wrong revision";
    const size_t watch = all_[answer.call].watch.value_or(answer.call);
    const int64_t start = asked_revision(watch);
    auto& [next, delivered] = cursors_.try_emplace(watch, Cursor{start}).first->second;
    for (const WatchEvent& event : answer.events) {
      const auto blame = [&](const char* clause, const std::string& how,
                             const Change* other = nullptr, const char* symptom = "") {
        std::vector<size_t> calls = {watch, answer.call};
        if (other != nullptr) calls.insert(calls.end(), {source_of(*other), other->shown_by});
        if (const auto own = by_revision_.find(event.revision); own != by_revision_.end())
          calls.push_back(source_of(changes_[own->second]));
        Finding finding = breach(
            clause, fmt::format("the watch from {} delivers {}{}", start, text_of(event), how),
            calls);
        finding.symptom = symptom;
        if (calls.size() > 2) finding.write = calls[2];
        finding.shown_by = answer.call;
        find(finding);
      };
      if (!delivered.insert(event.revision).second) {
        blame("an event comes twice", " again");
      } else if (event.revision < start) {
        blame(kWrongStart, "", nullptr, "it delivers an earlier event");
      } else if (event.revision < next) {
        blame("events are out of order", fmt::format(" after the revision {}", next - 1));
      } else if (const Change* missed = missed_change(start, next, event.revision);
                 missed != nullptr && !deliveries_.contains({watch, missed->revision})) {
        blame(next == start ? kWrongStart : "a watch skips an event",
              ", but not " + text_of(*missed), missed,
              next == start ? "it skips its first event" : "");
      }
      next = std::max(next, event.revision + 1);
    }
    if (answer.is_compacted) check_compacted(next, {watch, answer.call});
  }

  // The last of `calls` says that `revision` is gone.
  void check_compacted(int64_t revision, const std::vector<size_t>& calls) {
    if (revision < 1 && !is_log()) return;  // there is no such revision
    const ClientCall* widest = compactions_.before(end_of(calls.back()) + 1);
    if (widest != nullptr && whole_integer<int64_t>(widest->arguments[0]) > revision) return;
    find(breach("a revision is wrongly called compacted",
                fmt::format("no compaction before can have taken the revision {}", revision),
                calls));
  }

  const Streams streams_;
  const CallHistory& all_;
  Instances& findings_;
  std::vector<Answer> answers_;
  RunningBest<ClientCall> compactions_;
  std::unordered_map<std::string, Writes> writes_;
  std::deque<Change> changes_;
  std::map<int64_t, size_t> by_revision_;  // positions in changes_
  std::set<int64_t> shared_revisions_;
  std::multimap<int64_t, const Change*> unplaced_;  // by their `high`
  std::map<std::string, Key> keys_;
  std::map<int64_t, int64_t> known_at_;  // when a revision or a higher one was first shown
  RunningBest<Change> newest_;           // that was shown before a time
  RunningBest<Change> lowest_;           // that was sent after a time, which is negated
  // Of each watch, because an event that comes late was not skipped.
  std::set<std::pair<size_t, int64_t>> deliveries_;
  std::map<size_t, Cursor> cursors_;  // by the request that has opened the watch
};

}  // namespace

std::vector<Finding> judge_streams(Streams streams, const CallHistory& all) {
  Instances findings(all);
  if (streams == Streams::kLogs) {
    for (Finding& one : judge_log(all, /*allows_old_reads=*/false)) findings.add(std::move(one));
  }
  std::map<std::string, StreamJudge> judges;
  for (size_t index = 0; index < all.size(); ++index)
    judges.try_emplace(stream_of(streams, all[index]), streams, all, findings)
        .first->second.add(index);
  for (auto& [stream, judge] : judges) judge.judge();
  return findings.all();
}

}  // namespace tally::sim
