// RedisBundle: several commands of one Redis client, combined into one command for the Raft log.
//
// The state machine executes a bundle atomically (core/counter/operations.h): no command of another
// client runs in between, and each command sees the effects of the commands before it. Bundles save
// time when a client sends many commands at once, because these need only one log entry. A
// transaction (MULTI ... EXEC) is never split between bundles.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "core/counter/operations.h"

namespace tally {

class RedisBundle {
 public:
  // ---- Adding commands.
  // REQUIRES: all counter names are valid (see counter_name_error()).

  // Adds an increment. The reply to the client is the new value of the counter.
  void add_increment(const Increment& increment);
  // Adds the command GET. The client's reply is the value of the counter `name`.
  void add_get(std::string_view name);
  // Adds the command MGET. The client's reply is an array with the values of the counters `names`.
  void add_mget(std::span<const std::string_view> names);
  // Adds the command EXISTS. The client's reply says how many of the counters `names` exist. A
  // counter with the value 0 is treated as not existing.
  void add_exists(std::span<const std::string_view> names);
  // Adds a command whose reply does not depend on any counter, such as PING or a command with an
  // invalid argument. `reply` is that reply in the Redis format, and can be an error. Use this only
  // for commands in a transaction. Elsewhere, such commands are answered at once.
  void add_known_reply(std::string_view reply);
  // Adds all commands of `transaction` to this bundle. The client will get a single reply for them,
  // as for EXEC in Redis: an array with the reply to each command.
  void add_transaction(const RedisBundle& transaction);

  bool empty() const { return replies_.empty(); }
  // The number of commands that were added. A transaction with n commands counts as n + 1: its EXEC
  // is counted, but its MULTI is not.
  size_t size() const { return replies_.size(); }
  // The server limits how many increments may be in progress at once. Returns how many increments
  // this bundle counts as for that limit. Each command counts as one. A transaction or a read of
  // several counters counts as one more for every 16 operations in it, so an MGET of 32 counters
  // counts as three (see kOperationsPerWeight).
  size_t weight() const { return weight_; }
  // The number of increments in the bundle, including those in transactions.
  size_t increment_count() const { return increment_count_; }
  // The number of counters that the commands in the bundle read. For example, MGET with three
  // names counts as three.
  size_t read_count() const { return read_count_; }
  // The memory that the bundle uses, in bytes.
  size_t held_bytes() const {
    return command_.size() + known_replies_.size() + replies_.size() * sizeof(Reply);
  }
  // The encoded commands, which the state machine executes.
  const std::string& command() const { return command_; }
  // Deletes the encoded commands to save memory. Call this function once they have been submitted
  // for execution. put_replies() still works afterwards.
  void drop_command();
  void clear();

  // ---- Replying

  // Appends a Redis reply to `out` for each command in this bundle. `answers` is what the state
  // machine returned when it executed the bundle. Returns how many of the replies are errors.
  size_t put_replies(std::string_view answers, bool resp3, std::string& out) const;
  // Appends an error reply for each command to `out`: `write_error` for increments and
  // transactions, and `read_error` for reads. Returns the number of replies.
  size_t put_errors(std::string_view write_error, std::string_view read_error,
                    std::string& out) const;

 private:
  enum class Kind : uint8_t { kIncrement, kGet, kMget, kExists, kKnown, kTransaction };
  struct Reply {
    Kind kind;
    // The meaning depends on `kind`:
    // - kMget, kExists: the number of counters that the command reads.
    // - kKnown: the size of the reply in bytes. Such a reply is known in advance, as for PING, and
    //   is stored in `known_replies_`.
    // - kTransaction: the number of commands in the transaction. They are the next elements of
    //   `replies_`.
    uint32_t count = 1;
  };
  void add_reads(Kind kind, std::span<const std::string_view> names);

  std::string command_;
  std::vector<Reply> replies_;
  std::string known_replies_;  // the replies of all commands of the kind kKnown, in their order
  size_t increment_count_ = 0;
  size_t read_count_ = 0;
  size_t weight_ = 0;
};

}  // namespace tally
