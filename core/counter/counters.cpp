#include "core/counter/counters.h"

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
    });
  }

 private:
  Counters& counters_;
  Capture capture_;
};

int64_t Counters::value(std::string_view name) const {
  const auto found = counters_.find(name);
  return found == counters_.end() ? 0 : found->second.value;
}

std::string Counters::command_error(std::string_view command) const {
  if (command.empty()) return "the command is empty";
  while (!command.empty()) {
    Increment increment;
    if (!take_operation(command, increment)) return "not a command for counters";
    std::string error = counter_name_error(increment.name);
    if (!error.empty()) return error;
  }
  return {};
}

uint64_t Counters::added_record_count(std::string_view command, uint64_t room) const {
  // A command is a list of operations. Each takes at least 4 bytes and creates at most one counter.
  // So a command creates at most size / 4 counters.
  constexpr size_t kOperationBytesMin = 4;
  const uint64_t upper_bound = command.size() / kOperationBytesMin;
  // Exact counting is slow. If the command fits even in the worst case, the worst-case number is
  // good enough for the caller.
  if (upper_bound <= room) return upper_bound;
  uint64_t count = 0;
  Increment increment;
  while (!command.empty() && take_operation(command, increment)) {
    if (increment.delta != 0 && !counters_.contains(increment.name)) ++count;
  }
  return count;
}

bool Counters::apply(LogTime /*time*/, std::string_view command, std::string& reply) {
  size_t count = 0;
  size_t failed_count = 0;
  for (; !command.empty(); ++count) {
    Increment increment;
    CHECK(take_operation(command, increment), "not a command for counters");
    CounterAnswer answer = add(increment);
    if (increment.wants_name_hash) answer.name_hash = counter_name_hash(increment.name);
    if (answer.error != CounterAnswer::Error::kNone) ++failed_count;
    append_answer(answer, reply);
  }
  // The result says whether the command may have changed anything. With one increment, that is true
  // if the increment succeeded. With several, we always return true, because some may have
  // succeeded even if others failed.
  return count != 1 || failed_count == 0;
}

auto Counters::find(std::string_view name) -> Capture::Map::iterator {
  return last_changed_ && (*last_changed_)->first == name ? *last_changed_ : counters_.find(name);
}

CounterAnswer Counters::add(const Increment& increment) {
  const auto found = find(increment.name);
  if (found == counters_.end()) {
    // The counter does not exist yet, so check its name. Existing counters need no check, because
    // their names were checked when they were created.
    const std::string error = counter_name_error(increment.name);
    CHECK(error.empty(), "a command in the log is not valid: {}", error);
  }
  const int64_t old_value = found == counters_.end() ? 0 : found->second.value;
  int64_t new_value = 0;
  if (__builtin_add_overflow(old_value, increment.delta, &new_value)) {
    return {.error = CounterAnswer::Error::kOverflow};
  }
  if ((increment.lower && new_value < *increment.lower) ||
      (increment.upper && new_value > *increment.upper)) {
    return {.error = CounterAnswer::Error::kBounds};
  }
  store(increment.name, found, new_value);
  return {.value = new_value};
}

// Sets the value of the counter `name`. `found` is the result of counters_.find(name).
void Counters::store(std::string_view name, Capture::Map::iterator found, int64_t value) {
  if (capture_ != nullptr) {
    capture_->save_old_value(name, found == counters_.end() ? nullptr : &found->second);
  }
  if (found == counters_.end()) {
    if (value == 0) return;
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
  }
  Counter& counter = found->second;
  hash_sum_ -= counter.hash;
  counter.value = value;
  // A counter with the value 0 must not influence the hash of the state, because it is treated like
  // a counter that does not exist.
  counter.hash = value == 0 ? 0 : draw(counter.name_hash, static_cast<uint64_t>(value));
  hash_sum_ += counter.hash;
  last_changed_ = found;
  if (value == 0) {
    last_changed_.reset();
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
  if (read_list_query(query, prefix, after)) {
    list(prefix, after, reply);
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
void Counters::list(std::string_view prefix, std::string_view after, std::string& reply) const {
  auto counter = after < prefix ? counters_.lower_bound(prefix) : counters_.upper_bound(after);
  for (size_t count = 0; count < kListCountMax && reply.size() < kListReplyBytesLimit;
       ++count, ++counter) {
    if (counter == counters_.end() || !counter->first.starts_with(prefix)) return;
    append_counter({.name = counter->first, .value = counter->second.value}, reply);
  }
}

std::unique_ptr<SnapshotSource> Counters::begin_snapshot() {
  return std::make_unique<Source>(*this);
}

std::string Counters::load(std::string_view item) {
  PackedReader reader(item);
  const std::string_view name = reader.text();
  const int64_t value = reader.signed_number();
  const bool in_order = counters_.empty() || counters_.rbegin()->first < name;
  if (!reader.is_complete() || value == 0 || !counter_name_error(name).empty() || !in_order) {
    return "a counter is not valid or out of order";
  }
  store(name, counters_.end(), value);
  return {};
}

}  // namespace tally
