// RedisBundle: several commands of one Redis client, combined into one command for the Raft log.
// This saves time when a client sends many commands at once, because they need only one log entry.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "core/counter/change.h"
#include "core/counter/marks.h"
#include "core/counter/operations.h"

namespace tally {

// A group of Redis commands from one client that share one log entry. They run in order, with no
// other client's command in between.
class RedisBundle {
 public:
  // Returns a bundle that collects the commands of one transaction, for add_transaction().
  static RedisBundle for_transaction();

  // ---- Adding commands.
  // REQUIRES: all counter names are valid (see counter_name_error()).

  // Adds an increment. The reply to the client is the new value of the counter.
  void add_increment(const Increment& increment);
  // Adds a GET command to this bundle. The client will receive the value of the counter `name`.
  void add_get(std::string_view name);
  // Adds an MGET command to this bundle. The client will receive an array with the values of the
  // counters in `names`.
  void add_mget(std::span<const std::string_view> names);
  // Adds an EXISTS command to this bundle. The client will be told how many of the counters in
  // `names` exist.
  void add_exists(std::span<const std::string_view> names);
  // The replies that the commands of Redis make of the answer to a Change.
  enum class Reply : uint8_t {
    kOneIfApplied,  // EXPIRE, PERSIST, SETNX: 1 or 0
    kOkIfApplied,   // SET: OK or nil
    kOldValue,      // SET with GET, GETDEL: the value or nil
    kSum,           // INCREX: the value, and what was added
    kSaturatedSum,  // the same, but an error if what was added does not fit into 64 bits
    kSecondsLeft,   // TTL
    kMsLeft,        // PTTL
    kType,          // TYPE
  };
  void add_change(const Change& change, Reply reply);
  // Adds a GETDEL command.
  void add_get_and_delete(std::string_view name);
  // Adds an MSET command, whose reply is OK.
  void add_mset(std::span<const Change> changes);
  // Adds a DEL command. The client will be told how many of the counters in `names` existed.
  void add_delete(std::span<const std::string_view> names);
  // Adds a command to a transaction when its reply is already known, as with PING. Such a command
  // does not need the state machine, but its reply must be sent in order with the others. `reply`
  // is already encoded for Redis, and can be an error.
  // REQUIRES: this bundle is a transaction.
  void add_known_reply(std::string_view reply);
  // Adds all commands of a Redis transaction (MULTI ... EXEC) at once, so that they end up in the
  // same log entry. As in Redis, the client will get their replies in a single array.
  // REQUIRES: empty()
  void add_transaction(const RedisBundle& transaction);
  // The same for a transaction whose MULTI and commands have no replies yet. It can have
  // neighbours.
  void add_whole_transaction(const RedisBundle& transaction);
  // Gives the writes the meaning that they have below feature level 3. Returns false if that
  // changes nothing.
  bool remove_marks();

  bool empty() const { return reply_specs_.empty(); }
  // The number of parts that can succeed or fail alone. "INCR a, MULTI, INCR b, EXEC" has 2.
  size_t size() const { return reply_specs_.size() - inner_count_; }
  // The number of commands that wait for their replies. The same example has 4.
  size_t command_count() const { return size() + queued_count_; }
  // Returns the cost of these commands, which the server uses to limit its load. A simple command
  // costs 1, and a large one costs more.
  size_t weight() const { return weight_; }
  // Returns how many writes, such as INCR or EXPIRE, were added. A transaction with three
  // increments counts as three.
  size_t increment_count() const { return increment_count_; }
  bool only_reads() const { return increment_count_ == 0 && read_count_ > 0; }
  // The number of counters that the commands in the bundle read. For example, MGET with three
  // names counts as three.
  size_t read_count() const { return read_count_; }
  // The memory that the bundle uses, in bytes.
  size_t held_bytes() const {
    return command_.size() + known_replies_.size() + reply_specs_.size() * sizeof(ReplySpec);
  }
  // The encoded commands, which the state machine executes.
  const std::string& command() const { return command_; }
  // Their size without their marks.
  size_t operation_bytes() const { return command_.size() - mark_count_; }
  // Returns true after add_transaction(). Nothing else may be added then.
  bool has_transaction() const { return !empty() && reply_specs_[0].kind == Kind::kTransaction; }
  void clear();

  // ---- Replying

  // Converts the state machine's results in `answers` into Redis replies, one per command, and
  // appends them to `out`. Advances `answers` past the results that were used. `resp3` selects
  // version 3 of the Redis protocol. Returns the number of error replies.
  size_t put_replies(std::string_view& answers, bool resp3, std::string& out) const;

 private:
  // Most commands get their reply from the state machine. But some replies are known without it:
  // PING, for example, gets PONG. Such commands have the kind kKnownReply.
  enum class Kind : uint8_t {
    kIncrement,
    kGet,
    kMget,
    kExists,
    kChange,
    kDelete,
    kMset,
    kKnownReply,
    kTransaction,
    kWholeTransaction
  };
  struct ReplySpec {
    Kind kind;
    // The meaning depends on `kind`:
    // - kMget, kExists, kDelete, kMset: the number of counters.
    // - kChange: its Reply.
    // - kKnownReply: the size of the reply in `known_replies_`, in bytes.
    // - kTransaction, kWholeTransaction: the number of its commands, whose specs follow directly.
    uint32_t count = 1;
  };
  void add_reads(Kind kind, std::span<const std::string_view> names);
  void append_transaction(Kind kind, const RedisBundle& transaction);
  void append_deletion(std::string_view name);
  void mark(CounterMark mark);
  void end_write();

  std::string command_;
  std::vector<ReplySpec> reply_specs_;
  std::string
      known_replies_;  // the replies of all commands of the kind kKnownReply, in their order
  size_t increment_count_ = 0;
  size_t read_count_ = 0;
  size_t weight_ = 0;
  uint32_t mark_count_ = 0;
  uint32_t inner_count_ = 0;   // the commands within transactions
  uint32_t queued_count_ = 0;  // the commands that come before the EXEC of whole transactions
  bool is_for_transaction_ = false;
};

// Appends the reply to TTL (`unit_ms` is 1000) or PTTL (1) for a counter that has `left_ms`.
void put_lifetime(std::string& out, bool exists, std::optional<uint64_t> left_ms, uint64_t unit_ms);

}  // namespace tally
