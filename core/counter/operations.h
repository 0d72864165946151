// Encodes and decodes the commands, queries and replies of the counters. core/wire/README.md
// describes their bytes.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "core/bytes.h"
#include "core/types.h"

namespace tally {

// The longest name that a counter may have, in bytes.
inline constexpr size_t kCounterNameBytesMax = 255;

// Returns what is wrong with `name` as the name of a counter, or an empty string if the name is
// valid. A valid name is 1 to 255 bytes of UTF-8.
std::string counter_name_error(std::string_view name);

// An operation that adds `delta` to a counter. Its answer is the new value.
struct Increment {
  std::string_view name;
  int64_t delta = 0;
  // The increment is refused if the new value would be below `lower` or above `upper`.
  std::optional<int64_t> lower = {};
  std::optional<int64_t> upper = {};
  // A client can look up an old answer by its sequence number. With a wrong number, it could get
  // the answer for a different counter. If this flag is true, the answer includes a hash of the
  // counter's name, so that the client can notice the mistake.
  bool wants_name_hash = false;
};

// Returns the command for a single increment. Do not keep the result for long, because that wastes
// memory. The result shares a memory block with other small values, and the block cannot be freed
// while any of them is in use.
Bytes increment_command(const Increment& increment);
// Appends an operation to `command`. A command consists of one or more operations, which are
// applied in order. Its reply has one answer for each operation.
void append_operation(const Increment& increment, std::string& command);
// Returns the query for the value of a single counter. Concatenate such queries to ask for several
// counters at once. The reply has one answer for each name.
std::string value_query(std::string_view name);
// Returns a query for the next few counters whose names begin with `prefix`, sorted by name. Start
// with an empty `after`. Then pass the last name of each reply, until a reply is empty.
std::string list_query(std::string_view prefix, std::string_view after);
// The largest number of counters in the reply to one list_query(). It is small, so that a node
// never needs long for a single query.
inline constexpr size_t kListCountMax = 256;

// Returns an idempotency key: a hash of the counter's `name` and a `text` that the client chooses,
// such as an order number.
Bits128 idempotency_key_for(std::string_view name, std::string_view text);
// Returns a short hash of a counter's name (see CounterAnswer::name_hash).
uint32_t counter_name_hash(std::string_view name);
// How long the nodes remember an idempotency key, unless the client asks for a different lifetime.
// During this time, they recognise a repeated command by its key, and do not execute it again.
inline constexpr Duration kDefaultKeyLifetime = std::chrono::hours(24);

// The result of incrementing or reading one counter: its value, or an error.
struct CounterAnswer {
  enum class Error : uint8_t {
    kNone = 0,
    // The new value would be below `lower` or above `upper`.
    kBounds = 1,
    // The new value would not fit into 64 bits.
    kOverflow = 2,
    // The reply does not contain a valid answer. Only the code that decodes a reply sets this
    // error. A node never sends it.
    kUnreadable = 3,
  };
  Error error = Error::kNone;
  // The value of the counter. 0 if there was an error.
  int64_t value = 0;
  // A hash of the counter's name if Increment::wants_name_hash was set, and otherwise 0. The hash
  // lets a client check that this answer is about the counter that the client expects.
  //
  // An increment that leaves an existing counter at 0 gets the hash unasked. That tells it
  // from an absent counter, in a way that clients and logs of feature level 1 have room for.
  uint32_t name_hash = 0;

  friend bool operator==(const CounterAnswer&, const CounterAnswer&) = default;
};
std::string_view to_string(CounterAnswer::Error error);

// Reads the first answer in `reply`.
CounterAnswer first_answer(std::string_view reply);
// Reads the first answer in `reply`, and removes it from `reply`.
CounterAnswer take_answer(std::string_view& reply);

// A counter in the reply to a list_query().
struct ListedCounter {
  std::string_view name;
  int64_t value = 0;
};
// Reads the first counter in the reply to a list_query(), and removes it from `reply`. Returns
// false if there is no counter in `reply`.
bool take_counter(std::string_view& reply, ListedCounter& counter);

// Returns a command or query in words, for example "increment hits by 5".
std::string command_text(std::string_view command);
std::string query_text(std::string_view query);

// ---- For the state machine

// Appends an answer to a reply.
void append_answer(const CounterAnswer& answer, std::string& reply);

// Appends a counter to the reply to a list_query().
void append_counter(const ListedCounter& counter, std::string& reply);
// Decodes a query that list_query() has created, and sets `prefix` and `after`. Returns false if
// `query` is of a different kind.
bool read_list_query(std::string_view query, std::string_view& prefix, std::string_view& after);

// Decodes the first increment in `command` into `increment`, and advances `command` past it.
// Returns false if the bytes are malformed.
// increment.name points into the command's bytes, and is not checked for validity.
bool take_operation(std::string_view& command, Increment& increment);

}  // namespace tally
