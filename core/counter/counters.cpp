#include "core/counter/counters.h"

#include <algorithm>
#include <utility>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "core/check.h"
#include "core/draw.h"
#include "core/note.h"
#include "core/packed.h"

namespace tally {
namespace {

constexpr size_t kFreeNodesMax = 64;

// Once the reply to a list_query() has this many bytes, no more counters are added to it. Replies
// are kept small to save memory, because a client can send many queries at once.
constexpr size_t kListReplyBytesLimit = size_t{8} << 10;

// Returns true if `change` can make an absent counter exist.
bool may_create(const Change& change, bool is_marked) {
  if (change.kind == Change::Kind::kLifetime || (change.conditions & Change::kIfPresent) != 0) {
    return false;
  }
  return is_marked || change.amount != 0 || change.saturates ||
         change.lifetime == Change::Lifetime::kSet;
}

}  // namespace

// Reads the counters for a snapshot.
class Counters::Source final : public SnapshotSource {
 public:
  explicit Source(Counters& counters) : counters_(counters), capture_(counters.counters_) {
    CHECK(counters_.capture_ == nullptr, "a second snapshot of the counters at the same time");
    counters_.capture_ = &capture_;
  }
  ~Source() override { counters_.capture_ = nullptr; }
  bool read(std::string& item) override {
    return capture_.read([&](std::string_view name, const Counter& counter) {
      put_text(name, item);
      put_signed_number(counter.value, item);
      if (counter.end_ms != kEndless) put_number(counter.end_ms, item);
      if (counter.is_kept) put_number(0, item);  // no lifetime ends at 0
    });
  }

 private:
  Counters& counters_;
  Capture capture_;
};

int64_t Counters::value(std::string_view name) const {
  const std::optional<Found> found = look_up(name);
  return found ? found->value : 0;
}

std::string Counters::command_error(std::string_view command) const {
  if (command.empty()) return "the command is empty";
  while (!command.empty()) {
    const std::optional<std::string_view> name = take_operation_name(command);
    if (!name) return "not a command for counters";
    std::string error = counter_name_error(*name);
    if (!error.empty()) return error;
  }
  return {};
}

FeatureLevel Counters::level_of(std::string_view command) const {
  FeatureLevel level = FeatureLevel::k1;
  if (without_marks(command).size() < command.size()) level = FeatureLevel::k3;
  for (; !command.empty(); take_operation_name(command)) {
    if (take_leading_mark(command) == CounterMark::kKeep) return FeatureLevel::k4;
    if (begins_with_change(command)) level = std::max(level, FeatureLevel::k2);
  }
  return level;
}

FeatureLevel Counters::fallback_level_of(std::string_view command) const {
  return level_of(without_marks(command));
}

std::string_view Counters::essence_of(std::string_view command) const {
  take_mark(CounterMark::kKeep, command);
  return command;
}

uint64_t Counters::added_record_count(std::string_view command, uint64_t room) const {
  // A command is a list of operations. Each takes at least 4 bytes and creates at most one counter.
  // So a command creates at most size / 4 counters.
  constexpr size_t kOperationBytesMin = 4;
  const uint64_t upper_bound = command.size() / kOperationBytesMin;
  // Exact counting is slow. If the command fits even in the worst case, the worst-case number is
  // good enough for the caller.
  if (upper_bound <= room) return upper_bound;
  std::set<std::string_view> added;
  Increment increment;
  Change change;
  while (!command.empty()) {
    const bool is_marked = take_leading_mark(command).has_value();
    if (begins_with_change(command)) {
      if (!take_operation(command, change)) break;
      if (may_create(change, is_marked) && !counters_.contains(change.name))
        added.insert(change.name);
    } else {
      if (!take_operation(command, increment)) break;
      const bool writes = is_marked || increment.delta != 0;
      if (writes && !counters_.contains(increment.name)) added.insert(increment.name);
    }
    take_mark(CounterMark::kEnd, command);
  }
  return added.size();
}

bool Counters::apply(LogTime time, std::string_view command, std::string& reply) {
  now_ = time;
  size_t count = 0;
  size_t failed_count = 0;
  for (; !command.empty(); ++count) {
    if (take_mark(CounterMark::kEnd, command)) held_.clear();
    if (command.empty()) break;
    std::optional<CounterMark> mark = take_leading_mark(command);
    if (mark && level_ >= FeatureLevel::k4) mark = CounterMark::kKeep;
    if (begins_with_change(command)) {
      Change next;
      CHECK(take_operation(command, next), "not a command for counters");
      ChangeAnswer answer = change(next, mark);
      if (next.wants_name_hash) answer.counter.name_hash = counter_name_hash(next.name);
      if (answer.counter.error != CounterAnswer::Error::kNone) ++failed_count;
      append_change_answer(answer, reply);
      continue;
    }
    Increment increment;
    CHECK(take_operation(command, increment), "not a command for counters");
    CounterAnswer answer = add(increment, mark);
    if (increment.wants_name_hash) answer.name_hash = counter_name_hash(increment.name);
    if (answer.error != CounterAnswer::Error::kNone) ++failed_count;
    append_answer(answer, reply);
  }
  held_.clear();
  // The result says whether the command may have changed anything. With one increment, that is true
  // if the increment succeeded. With several, we always return true, because some may have
  // succeeded even if others failed.
  return count != 1 || failed_count == 0;
}

// Returns the counter `name`, or counters_.end() if it is absent. Removes it if it has ended.
auto Counters::find_for_change(std::string_view name) -> Capture::Map::iterator {
  const auto found =
      last_changed_ && (*last_changed_)->first == name ? *last_changed_ : counters_.find(name);
  if (found == counters_.end() || found->second.end_ms == kEndless || !has_ended(found->second)) {
    return found;
  }
  store(name, found, {});
  return counters_.end();
}

CounterAnswer Counters::add(const Increment& increment, std::optional<CounterMark> mark) {
  const auto found = find_for_change(increment.name);
  if (found == counters_.end()) {
    // The counter does not exist yet, so check its name. Existing counters need no check, because
    // their names were checked when they were created.
    const std::string error = counter_name_error(increment.name);
    CHECK(error.empty(), "a command in the log is not valid: {}", error);
  }
  Content next = found == counters_.end() ? Content{} : found->second;
  if (__builtin_add_overflow(next.value, increment.delta, &next.value)) {
    return {.error = CounterAnswer::Error::kOverflow};
  }
  if ((increment.lower && next.value < *increment.lower) ||
      (increment.upper && next.value > *increment.upper)) {
    return {.error = CounterAnswer::Error::kBounds};
  }
  next.is_kept |= mark == CounterMark::kKeep;
  store(increment.name, found, next);
  if (mark == CounterMark::kHold && next.value == 0) held_.insert(increment.name);
  const bool exists_at_zero =
      next.value == 0 && (!next.is_absent() || held_.contains(increment.name));
  return {.value = next.value, .name_hash = exists_at_zero ? counter_name_hash(increment.name) : 0};
}

// Replaces the counter `name`. `found` is the result of counters_.find(name).
void Counters::store(std::string_view name, Capture::Map::iterator found, const Content& content) {
  const auto [value, end_ms, is_kept] = content;
  const bool is_absent = content.is_absent();
  if (capture_ != nullptr) {
    capture_->save_old_value(name, found == counters_.end() ? nullptr : &found->second);
  }
  if (found == counters_.end()) {
    if (is_absent) return;
    if (free_nodes_.empty()) {
      found = counters_.emplace(std::string(name), Counter{}).first;
    } else {
      Capture::Map::node_type node = std::move(free_nodes_.back());
      free_nodes_.pop_back();
      node.key().assign(name);
      node.mapped() = Counter{};
      found = counters_.insert(std::move(node)).position;
    }
    found->second.name_hash = XXH3_64bits(name.data(), name.size());
    scan_order_.insert(found->second.name_hash, *found);
  }
  Counter& counter = found->second;
  hash_sum_ -= counter.hash;
  counter.value = value;
  counter.is_kept = is_kept;
  if (end_ms != counter.end_ms) {
    if (counter.end_ms != kEndless) endings_.erase({counter.end_ms, found});
    if (end_ms != kEndless) endings_.insert({end_ms, found});
    counter.end_ms = end_ms;
  }
  // An absent counter must not influence the hash of the state.
  counter.hash = is_absent ? 0 : draw(counter.name_hash, static_cast<uint64_t>(value));
  if (end_ms != kEndless) counter.hash = draw(counter.hash, end_ms);
  if (is_kept) counter.hash = ~counter.hash;
  hash_sum_ += counter.hash;
  last_changed_ = found;
  if (is_absent) {
    last_changed_.reset();
    scan_order_.erase(counter.name_hash, *found);
    Capture::Map::node_type node = counters_.extract(found);
    if (free_nodes_.size() < kFreeNodesMax) free_nodes_.push_back(std::move(node));
  }
}

std::optional<NoteKind> Counters::refusal_note(std::string_view reply) const {
  const bool is_bounds = first_answer(reply).error == CounterAnswer::Error::kBounds;
  return is_bounds ? NoteKind::rejected_bounds : NoteKind::rejected_overflow;
}

bool Counters::read(std::string_view query, std::string& reply) const {
  std::string_view prefix;
  std::string_view after;
  const bool lists_values = read_list_query(query, prefix, after);
  if (lists_values || read_lifetimes_query(query, prefix, after)) {
    list(prefix, after, /*with_lifetimes=*/!lists_values, reply);
    return true;
  }
  TimeEstimate time;
  if (std::string_view command; read_reads_query(query, time, command)) {
    reply = command_error(command);
    if (!reply.empty()) return false;
    answer_as_reads(time.state == now_ ? time.now : now_, command, reply);
    return true;
  }
  PackedReader reader(query);
  do {
    const std::string_view name = reader.text();
    const std::string error = reader.ok() ? counter_name_error(name) : "not a query for counters";
    if (!error.empty()) {
      reply = error;
      return false;
    }
    append_answer({.value = value(name)}, reply);
  } while (!reader.rest().empty());
  return true;
}

// Appends to `reply` the counters whose names begin with `prefix` and sort after the name `after`.
// Stops after kListCountMax counters, or once the reply has reached kListReplyBytesLimit bytes (see
// list_query()).
void Counters::list(std::string_view prefix, std::string_view after, bool with_lifetimes,
                    std::string& reply) const {
  auto counter = after < prefix ? counters_.lower_bound(prefix) : counters_.upper_bound(after);
  for (size_t count = 0; count < kListCountMax && reply.size() < kListReplyBytesLimit; ++counter) {
    if (counter == counters_.end() || !counter->first.starts_with(prefix)) return;
    if (has_ended(counter->second)) continue;
    append_counter({.name = counter->first, .value = counter->second.value}, reply);
    if (with_lifetimes) append_left_ms(left_ms(counter->second, now_), reply);
    ++count;
  }
}

std::unique_ptr<SnapshotSource> Counters::begin_snapshot() {
  return std::make_unique<Source>(*this);
}

std::string Counters::load(std::string_view item) {
  PackedReader reader(item);
  const std::string_view name = reader.text();
  Content content{.value = reader.signed_number()};
  if (!reader.rest().empty() && reader.rest()[0] != 0) content.end_ms = reader.number();
  content.is_kept = !reader.rest().empty();
  if (content.is_kept && (reader.number() != 0 || level_ < FeatureLevel::k4)) reader.fail();
  const bool in_order = counters_.empty() || counters_.rbegin()->first < name;
  if (!reader.is_complete() || content.is_absent() || !counter_name_error(name).empty() ||
      !in_order) {
    return "a counter is not valid or out of order";
  }
  store(name, counters_.end(), content);
  return {};
}

}  // namespace tally
