// RedisCall: one command of a client, with all that the code of the command may use.
#pragma once

#include <span>
#include <string>
#include <string_view>

#include "net/redis/command_table.h"
#include "net/redis/connection.h"
#include "net/redis/parts.h"

namespace tally {

// Replies with the error `text`. Between MULTI and EXEC, this also makes the transaction fail.
void put_failure(RedisParts& parts, RedisConnection& connection, std::string_view text);

// Counts `count` writes as refused with the error `text`, and warns the operator now and then.
void record_refusal(RedisParts& parts, RedisConnection& connection, RedisRefusal why,
                    std::string_view text, size_t count = 1);
// Call this if a command fails here that another node might execute. A former master closes the
// connection after that reply, because many clients of Sentinel ask for the master only then. They
// look like any other client, so only a group that nobody uses with Sentinel is spared this.
void send_elsewhere(RedisParts& parts, RedisConnection& connection);

// Returns the lower of the permissions of the client's user and of its certificate, if it has one.
// REQUIRES: the client is logged in.
Permission permission_of(const RedisConnection& connection);

// What became of an attempt to execute a command.
enum class RedisStep : uint8_t {
  kDone,  // the command was answered, or its execution has started
  kWait,  // nothing was done: the command must wait, and be tried again later
};

struct RedisCall {
  RedisParts& parts;
  RedisConnection& connection;
  const RedisCommand& command;
  std::span<const std::string_view> arguments;  // the first is the name of the command

  // The replies that wait to be sent. Append to them only if the connection is not busy.
  std::string& out() const { return connection.out; }
  void fail(std::string_view text) const { put_failure(parts, connection, text); }
  // Like fail(), but returns kWait if earlier commands have no reply yet.
  RedisStep refuse(std::string_view text) const;
  // Like refuse(), and also tells the operator.
  RedisStep refuse_and_log(std::string_view text) const;
  // Calls record_refusal() if the command is a write or EXEC, and need not wait.
  void record(RedisRefusal why, std::string_view text) const;
  // record() and refuse()
  RedisStep refuse(RedisRefusal why, std::string_view text) const;
  // The same for the text of admission_error().
  RedisStep refuse_admission(std::string_view text) const;
  // Counts the command as begun, for the metrics.
  void count() const;

  // Returns the error MOVED if the client must send its writes to another node, and otherwise an
  // empty string.
  std::string redirect_error() const;
  // Returns the error for the client if the node takes no write now, and otherwise an empty string.
  std::string admission_error() const;
};

}  // namespace tally
