#include "core/records/records.h"

#include <algorithm>
#include <iterator>
#include <queue>
#include <utility>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "core/check.h"
#include "core/draw.h"
#include "core/packed.h"

namespace tally {
namespace {

// When the reply to a query has this many bytes, no more records are added to it.
constexpr size_t kReplyBytesLimit = size_t{32} << 10;
// The maximum work for one request, in points: enough to examine about 8,000 records, which takes a
// few milliseconds. A command that needs more is refused. Do not change this limit or the costs
// below, or old and new nodes would refuse different commands.
constexpr uint64_t kCostMax = uint64_t{2} << 20;
// The basic cost of examining one record.
constexpr uint64_t kRecordCost = 200;
// Each request may do only a limited amount of work, counted in points (see kCostMax). Checking a
// record against one condition, such as "env=prod", costs this many points, plus one for each byte
// of the record's labels.
constexpr uint64_t kRequirementCost = 20;
// Adding or removing one label costs this many points, which includes updating the search index. A
// request may spend at most kCostMax points. Warning: even within this limit, a command that
// changes many labels can run for 100 ms.
constexpr uint64_t kChangedLabelCost = 100;
// To find the records with "cpu>4", a request goes through all values of "cpu" in the search index.
// There may be very many. After this many values, it gives up on the index and checks the condition
// on each record.
constexpr size_t kSearchedValuesMax = 2000;

std::string key_of(std::string_view table, std::string_view id) {
  return fmt::format("{}/{}", table, id);
}
std::string_view table_in(std::string_view key) { return key.substr(0, key.find('/')); }
std::string_view id_in(std::string_view key) { return key.substr(key.find('/') + 1); }

// Calls `use` for each label, such as " env=prod".
template <class Use>
void for_each_label(std::string_view labels, Use use) {
  while (!labels.empty()) {
    const std::string_view label = labels.substr(0, labels.find(' ', 1));
    use(label);
    labels.remove_prefix(label.size());
  }
}

// Returns the labels of a record after a command has changed them.
std::string labels_after_command(std::string_view labels, const RecordRequest& request) {
  RecordRequest::Labels all = request.labels;
  if (request.verb == RecordRequest::Verb::kMerge) {
    for_each_label(labels, [&](std::string_view label) {
      const size_t equals = label.find('=');
      // Merge the record's existing labels with the requested changes. The changes are already in
      // `all`, and they win because emplace() never overwrites.
      all.emplace(label.substr(1, equals - 1), label.substr(equals + 1));
    });
  }
  std::string changed;
  for (const auto& [key, value] : all) {
    if (value) changed.append(" ").append(key).append("=").append(*value);
  }
  return changed;
}

}  // namespace

// Reads the records for a snapshot.
class Records::Source final : public SnapshotSource {
 public:
  explicit Source(Records& records)
      : records_(records), capture_(records.records_), version_(records.version_) {
    CHECK(records_.capture_ == nullptr, "a second snapshot of the records at the same time");
    records_.capture_ = &capture_;
  }
  ~Source() override { records_.capture_ = nullptr; }
  bool read(std::string& item) override {
    if (!std::exchange(has_begun_, true)) {
      put_item("", {.labels = "", .version = version_}, item);
      return true;
    }
    return capture_.read(
        [&](std::string_view key, const Record& record) { put_item(key, record, item); });
  }

 private:
  static void put_item(std::string_view key, const Record& record, std::string& item) {
    put_text(key, item);
    put_number(record.version, item);
    put_text(record.labels, item);
  }

  Records& records_;
  Capture capture_;
  const uint64_t version_;
  bool has_begun_ = false;
};

std::string Records::command_error(std::string_view command) const {
  RecordRequest request;
  const std::string error = parse_record_request(command, request);
  if (!error.empty() || request.verb != RecordRequest::Verb::kSelect) return error;
  return "'select' is a query, and not a command";
}

uint64_t Records::added_record_count(std::string_view command, uint64_t /*enough*/) const {
  RecordRequest request;
  static_cast<void>(parse_record_request(command, request));
  const bool creates = request.verb == RecordRequest::Verb::kPut && !request.id.empty() &&
                       !records_.contains(key_of(request.table, request.id));
  return creates ? 1 : 0;
}

bool Records::apply(LogTime /*time*/, std::string_view command, std::string& reply) {
  RecordRequest request;
  std::string error = parse_record_request(command, request);
  CHECK(error.empty(), "a command in the log is not valid: {}", error);
  std::vector<Change> changes;
  error = plan_changes(request, changes);
  if (!error.empty()) {
    reply += error;
    return false;
  }
  if (!changes.empty()) ++version_;
  for (Change& change : changes) store(std::move(change), version_);
  reply += fmt::format("version={} count={}", version_, changes.size());
  return true;
}

// Fills `changes` with the changes that a command would make, without making them. Returns an empty
// string, or the reason why the command is refused.
std::string Records::plan_changes(const RecordRequest& request,
                                  std::vector<Change>& changes) const {
  const SearchResult found = find(request);
  if (!found.resume_after.empty()) {
    return fmt::format(
        "too many records for one command. It can change at most {}, or fewer if they have many "
        "labels, and examine at most {}. Use a selector with a label that fewer records have",
        kRequestRecordCountMax, kCostMax / kRecordCost);
  }
  const bool is_missing = !request.id.empty() && found.records.empty();
  if (is_missing && request.version.value_or(0) != 0) {
    return fmt::format("the record '{}' does not exist any more", request.id);
  }
  const bool deletes = request.verb == RecordRequest::Verb::kDelete;
  for (const auto& [key, record] : found.records) {
    if (request.version == 0) {
      return fmt::format("the record '{}' exists already, with version {}", id_in(key),
                         record->version);
    }
    if (request.version && record->version > *request.version) {
      return fmt::format("the record '{}' was changed after version {}: it has version {}",
                         id_in(key), *request.version, record->version);
    }
    changes.push_back({std::string(key), std::nullopt});
    if (!deletes) changes.back().labels = labels_after_command(record->labels, request);
  }
  if (is_missing && request.verb == RecordRequest::Verb::kPut) {
    changes.push_back({key_of(request.table, request.id), labels_after_command("", request)});
  }
  for (const Change& change : changes) {
    if (!change.labels || change.labels->size() <= kRecordLabelsBytesMax) continue;
    return fmt::format("the record '{}' would have {} bytes of labels, and at most {} are allowed",
                       id_in(change.key), change.labels->size(), kRecordLabelsBytesMax);
  }
  return {};
}

// Creates, updates or deletes one record, and keeps the label index and the overall hash up to
// date. The record gets the version number `version`.
void Records::store(Change&& change, uint64_t version) {
  const std::string table(table_in(change.key));
  auto found = records_.find(change.key);
  // A snapshot may be in progress. It must show the record as it was when the snapshot began, so
  // save a copy before changing the record.
  if (capture_ != nullptr) {
    capture_->save_old_value(change.key, found == records_.end() ? nullptr : &found->second);
  }
  if (found != records_.end()) {
    hash_sum_ -= hash_of(found->first, found->second);
    for_each_label(found->second.labels, [&](std::string_view label) {
      const auto records = index_.find(table + std::string(label));
      records->second.erase(found->first);
      if (records->second.empty()) index_.erase(records);
    });
  }
  if (!change.labels) {
    records_.erase(found);
    return;
  }
  if (found == records_.end()) found = records_.emplace(std::move(change.key), Record{}).first;
  found->second = {.labels = std::move(*change.labels), .version = version};
  hash_sum_ += hash_of(found->first, found->second);
  for_each_label(found->second.labels, [&](std::string_view label) {
    index_[table + std::string(label)].emplace(found->first, &found->second);
  });
}

bool Records::read(std::string_view query, std::string& reply) const {
  RecordRequest request;
  std::string error = parse_record_request(query, request);
  if (error.empty() && request.verb != RecordRequest::Verb::kSelect) {
    error = "this is a command, and not a query";
  } else if (error.empty() && request.version && *request.version != version_) {
    error = fmt::format(
        "records were changed after version {}: the newest version is {}. Begin again with the "
        "first records, or leave out the version",
        *request.version, version_);
  }
  if (!error.empty()) {
    reply = error;
    return false;
  }
  const SearchResult found = find(request);
  for (const auto& [key, record] : found.records) {
    fmt::format_to(std::back_inserter(reply), "{}@{}{}\n", id_in(key), record->version,
                   record->labels);
  }
  reply += fmt::format("version={}", version_);
  if (!found.resume_after.empty()) reply.append(" next=").append(id_in(found.resume_after));
  return true;
}

// Returns the records that a request selects, in the order of their IDs.
Records::SearchResult Records::find(const RecordRequest& request) const {
  SearchResult found;
  if (!request.id.empty()) {
    const auto record = records_.find(key_of(request.table, request.id));
    if (record != records_.end()) found.records.emplace_back(record->first, &record->second);
    return found;
  }
  const bool reads = request.verb == RecordRequest::Verb::kSelect;
  uint64_t cost = 0;
  size_t reply_bytes = 0;
  std::string_view resume_after;
  // Adds `record` to the result if the selector matches it. Returns false if the search must stop,
  // because the request has reached a limit.
  const auto examine = [&](std::string_view key, const Record& record) {
    if (cost >= kCostMax) {
      found.resume_after = resume_after;
      return false;
    }
    // Estimate the work of checking this record against all of the query's conditions, so that we
    // can stop a query that takes too long.
    cost += kRecordCost +
            (kRequirementCost + record.labels.size()) * request.selector.requirements().size();
    resume_after = key;
    if (!request.selector.matches(record.labels)) return true;
    if (found.records.size() == request.limit || (reads && reply_bytes >= kReplyBytesLimit)) {
      found.resume_after = found.records.back().first;
      return false;
    }
    found.records.emplace_back(key, &record);
    reply_bytes += key.size() + record.labels.size();
    if (reads) return true;
    // Each label begins with a space.
    const auto label_count = std::count(record.labels.begin(), record.labels.end(), ' ');
    cost += kChangedLabelCost * (static_cast<uint64_t>(label_count) + request.labels.size());
    return true;
  };

  const std::string table = key_of(request.table, "");
  const std::string after = key_of(request.table, request.after);
  const auto subsets = find_in_index(request);
  if (!subsets) {
    for (auto record = records_.upper_bound(after); record != records_.end() &&
                                                    record->first.starts_with(table) &&
                                                    examine(record->first, record->second);) {
      ++record;
    }
    return found;
  }
  // The index gave us several sorted lists of candidate records, with no overlap. Merge them with a
  // priority queue, to visit the records in ID order.
  using Range = std::pair<Subset::const_iterator, Subset::const_iterator>;
  const auto begins_later = [](const Range& a, const Range& b) {
    return a.first->first > b.first->first;
  };
  std::priority_queue<Range, std::vector<Range>, decltype(begins_later)> ranges(begins_later);
  const auto add = [&](Subset::const_iterator first, Subset::const_iterator end) {
    if (first != end) ranges.emplace(first, end);
  };
  for (const Subset* subset : *subsets) add(subset->upper_bound(after), subset->end());
  while (!ranges.empty()) {
    const auto [next, end] = ranges.top();
    if (!examine(next->first, *next->second)) break;
    ranges.pop();
    add(std::next(next), end);
  }
  return found;
}

// Uses the index to narrow down the records that a request must examine. For "env in (prod, qa)",
// returns two subsets: the records with env=prod, and those with env=qa.
//
// Returns nullopt if the index does not help, as for "env!=prod".
std::optional<std::vector<const Records::Subset*>> Records::find_in_index(
    const RecordRequest& request) const {
  std::optional<std::vector<const Subset*>> best;
  size_t best_count = 0;
  size_t searched_count = 0;
  for (const Selector::Requirement& requirement : request.selector.requirements()) {
    using Operator = Selector::Operator;
    if (requirement.op == Operator::kNotIn || requirement.op == Operator::kNotExists) continue;
    const std::string prefix = fmt::format("{}{}", request.table, requirement.key_pattern);
    std::vector<const Subset*> subsets;
    if (requirement.op == Operator::kIn) {
      for (const std::string& value : requirement.values) {
        const auto found = index_.find(prefix + value);
        if (found != index_.end()) subsets.push_back(&found->second);
      }
    } else {
      auto each = index_.lower_bound(prefix);
      const auto has_more = [&] { return each != index_.end() && each->first.starts_with(prefix); };
      for (; has_more() && searched_count < kSearchedValuesMax; ++each, ++searched_count) {
        const std::string_view label = std::string_view(each->first).substr(request.table.size());
        if (requirement.matches(label)) subsets.push_back(&each->second);
      }
      if (has_more()) continue;
    }
    size_t count = 0;
    for (const Subset* subset : subsets) count += subset->size();
    // Keep the condition that matches the fewest records. The caller then has the fewest records to
    // check against the remaining conditions.
    if (best && best_count <= count) continue;
    best = std::move(subsets);
    best_count = count;
  }
  return best;
}

// No group makes a million changes per second, so the clock is ahead of all lost versions, even of
// those that an earlier restore of the same backup gave out. A fixed step would repeat them.
void Records::skip_versions(uint64_t wall_time_us) {
  constexpr uint64_t kStepWithWrongClock = uint64_t{1} << 32;
  constexpr uint64_t kTimeMax = uint64_t{1} << 52;  // every reader of JSON keeps the digits
  const bool is_plausible = wall_time_us > version_ && wall_time_us <= kTimeMax;
  version_ = is_plausible ? wall_time_us : version_ + kStepWithWrongClock;
}

uint64_t Records::hash_of(std::string_view key, const Record& record) {
  return draw(record.version, XXH3_64bits(key.data(), key.size()),
              XXH3_64bits(record.labels.data(), record.labels.size()));
}

uint64_t Records::hash() const { return draw(hash_sum_, version_); }

std::unique_ptr<SnapshotSource> Records::begin_snapshot() {
  return std::make_unique<Source>(*this);
}

std::string Records::load(std::string_view item) {
  PackedReader reader(item);
  const std::string_view key = reader.text();
  const uint64_t version = reader.number();
  const std::string_view labels = reader.text();
  if (!reader.is_complete()) return "a record does not decode";
  if (key.empty() && labels.empty() && records_.empty()) {
    version_ = version;
    return {};
  }
  // To check the record, build the command that would create it, and check that this command is
  // valid.
  const std::string command = fmt::format("put {} {}{}", table_in(key), id_in(key), labels);
  RecordRequest request;
  const bool is_valid = parse_record_request(command, request).empty() && !request.id.empty() &&
                        key_of(request.table, request.id) == key &&
                        labels_after_command("", request) == labels;
  const bool in_order = records_.empty() || records_.rbegin()->first < key;
  if (!is_valid || !in_order || version == 0 || version > version_) {
    return fmt::format("the record '{}' is not valid or out of order", key);
  }
  store({std::string(key), std::string(labels)}, version);
  return {};
}

}  // namespace tally
