#include "core/counter/operations.h"

#include <fmt/format.h>
#define XXH_INLINE_ALL
#include <xxhash.h>

#include "core/counter/change.h"
#include "core/counter/marks.h"
#include "core/little_endian.h"
#include "core/packed.h"
#include "core/text.h"

namespace tally {
namespace {

// An encoded operation begins with these bit flags:
// - kHasLower: it has a lower limit.
// - kHasUpper: it has an upper limit.
// - kWantsNameHash: the answer must include a hash of the counter's name.
constexpr uint64_t kHasLower = 1;
constexpr uint64_t kHasUpper = 2;
constexpr uint64_t kWantsNameHash = 4;
// A flag in the first byte of an encoded answer. It tells the decoder that the answer includes a
// hash of the counter's name.
constexpr uint64_t kHasNameHash = 4;

constexpr size_t kWordBytes = 8;

// Returns true if the first eight bytes of `text` are all ASCII. Most counter names are ASCII, so
// this lets us validate them eight bytes at a time.
bool is_ascii_word(std::string_view text) {
  return text.size() >= kWordBytes &&
         (get_little_endian<uint64_t>(text.data()) & 0x8080808080808080) == 0;
}

}  // namespace

std::string counter_name_error(std::string_view name) {
  if (name.empty()) return "the counter name is empty; give 1 to 255 bytes of UTF-8";
  if (name.size() > kCounterNameBytesMax) {
    return fmt::format("the counter name has {} bytes; at most {} are allowed", name.size(),
                       kCounterNameBytesMax);
  }
  for (size_t at = 0; at < name.size();) {
    if (is_ascii_word(name.substr(at))) {
      at += kWordBytes;
      continue;
    }
    // is_ascii_word() needs eight bytes. If fewer are left, give it the last eight bytes of the
    // name. It does no harm to check some bytes twice.
    const bool in_last_word = name.size() >= kWordBytes && name.size() - at < kWordBytes;
    if (in_last_word && is_ascii_word(name.substr(name.size() - kWordBytes))) return {};
    const size_t size = utf8_sequence_bytes(name.substr(at));
    if (size == 0) {
      return fmt::format("the counter name is not valid UTF-8 at byte {} (0x{:02x})", at,
                         static_cast<uint8_t>(name[at]));
    }
    at += size;
  }
  return {};
}

Bytes increment_command(const Increment& increment) {
  // This string is reused for every command, so that encoding usually allocates no memory.
  thread_local std::string command;
  command.clear();
  append_operation(increment, command);
  return Bytes::short_lived(command);
}

void append_operation(const Increment& increment, std::string& command) {
  put_number((increment.lower ? kHasLower : 0) | (increment.upper ? kHasUpper : 0) |
                 (increment.wants_name_hash ? kWantsNameHash : 0),
             command);
  put_text(increment.name, command);
  put_signed_number(increment.delta, command);
  if (increment.lower) put_signed_number(*increment.lower, command);
  if (increment.upper) put_signed_number(*increment.upper, command);
}

bool take_operation(std::string_view& command, Increment& increment) {
  PackedReader reader(command);
  const uint64_t flags = reader.number();
  increment.name = reader.text();
  increment.delta = reader.signed_number();
  increment.lower.reset();
  increment.upper.reset();
  if ((flags & kHasLower) != 0) increment.lower = reader.signed_number();
  if ((flags & kHasUpper) != 0) increment.upper = reader.signed_number();
  increment.wants_name_hash = (flags & kWantsNameHash) != 0;
  command = reader.rest();
  return reader.ok() && flags <= (kHasLower | kHasUpper | kWantsNameHash);
}

std::string value_query(std::string_view name) {
  std::string query;
  put_text(name, query);
  return query;
}

// A list query begins with an empty string, which tells it apart from a value_query(). A
// value_query() begins with the name of a counter, and names are never empty.
std::string list_query(std::string_view prefix, std::string_view after) {
  std::string query;
  put_text({}, query);
  put_text(prefix, query);
  put_text(after, query);
  return query;
}

bool read_list_query(std::string_view query, std::string_view& prefix, std::string_view& after) {
  PackedReader reader(query);
  if (!reader.text().empty()) return false;
  prefix = reader.text();
  after = reader.text();
  return reader.is_complete();
}

Bits128 idempotency_key_for(std::string_view name, std::string_view text) {
  std::string key;
  put_text(name, key);
  put_text(text, key);
  const XXH128_hash_t hash = XXH3_128bits(key.data(), key.size());
  return {hash.high64, hash.low64};
}

uint32_t counter_name_hash(std::string_view name) {
  return static_cast<uint32_t>(XXH3_64bits(name.data(), name.size()));
}

std::string_view to_string(CounterAnswer::Error error) {
  switch (error) {
    case CounterAnswer::Error::kNone: return "none";
    case CounterAnswer::Error::kBounds: return "bounds";
    case CounterAnswer::Error::kOverflow: return "overflow";
    case CounterAnswer::Error::kUnreadable: return "unreadable";
  }
  return "invalid";
}

void append_answer(const CounterAnswer& answer, std::string& reply) {
  put_number(static_cast<uint64_t>(answer.error) | (answer.name_hash != 0 ? kHasNameHash : 0),
             reply);
  if (answer.error == CounterAnswer::Error::kNone) put_signed_number(answer.value, reply);
  if (answer.name_hash != 0) put_number(answer.name_hash, reply);
}

CounterAnswer first_answer(std::string_view reply) { return take_answer(reply); }

CounterAnswer take_answer(std::string_view& reply) { return take_change_answer(reply).counter; }

void append_counter(const ListedCounter& counter, std::string& reply) {
  put_text(counter.name, reply);
  put_signed_number(counter.value, reply);
}

bool take_counter(std::string_view& reply, ListedCounter& counter) {
  PackedReader reader(reply);
  counter.name = reader.text();
  counter.value = reader.signed_number();
  reply = reader.rest();
  return reader.ok();
}

std::string command_text(std::string_view command) {
  std::string text;
  while (!command.empty()) {
    std::string_view operation = command;
    const std::optional<std::string_view> name = take_operation_name(command);
    if (!name || !counter_name_error(*name).empty()) return "an invalid command";
    if (!text.empty()) text += ", ";
    const bool is_marked = take_leading_mark(operation).has_value();
    if (begins_with_change(operation)) {
      Change change;
      take_operation(operation, change);
      text += change_text(change);
    } else {
      Increment increment;
      take_operation(operation, increment);
      text += fmt::format("increment {} by {}", printable(increment.name), increment.delta);
    }
    if (is_marked) text += " and keep it";
  }
  return text;
}

std::string query_text(std::string_view query) {
  std::string_view prefix;
  std::string_view after;
  if (read_list_query(query, prefix, after) || read_lifetimes_query(query, prefix, after)) {
    return fmt::format("list the counters that begin with '{}', after '{}'", printable(prefix),
                       printable(after));
  }
  TimeEstimate time;
  if (std::string_view command; read_reads_query(query, time, command)) {
    return "as reads: " + command_text(command);
  }
  std::string text = "get";
  PackedReader reader(query);
  while (!reader.rest().empty()) text += fmt::format(" {}", printable(reader.text()));
  return reader.ok() ? text : "an invalid query";
}

}  // namespace tally
