// RedisExecutor parses the input of a connection, and decides how and when each command runs.
//
// The commands of a connection are executed and answered in the order in which they were sent. So a
// command waits until all earlier ones have their replies, unless it can join them in a bundle or a
// chain. A read also waits for a read index that was asked for after the read had arrived.
#pragma once

#include <string_view>

#include "net/redis/bundle_sender.h"
#include "net/redis/call.h"
#include "net/redis/read_barrier.h"
#include "net/redis/resp.h"
#include "net/redis/tally_sender.h"

namespace tally {

class RedisExecutor {
 public:
  RedisExecutor(RedisParts& parts, ReadBarrier& reads, BundleSender& bundles, TallySender& chains)
      : parts_(parts), reads_(reads), bundles_(bundles), chains_(chains) {}

  // Executes the commands in `bytes`. Stops at the first that is incomplete or has to wait, and
  // leaves the rest in `connection.in`.
  // REQUIRES: either `connection.in` is empty, or `bytes` is a view of all of it. The
  // connection is not busy.
  void execute_all(RedisConnection& connection, std::string_view bytes, const ReadPass& pass);

 private:
  bool parse(RedisConnection& connection, std::string_view bytes);
  RedisStep execute(RedisConnection& connection, std::string_view rest, const ReadPass* pass);
  bool awaits_master(const ReadPass* pass) const;
  RedisStep execute_alone(const RedisCall& call, const ReadPass* pass);
  void refuse_unknown_command(RedisConnection& connection);
  void refuse_for_unread_replies(RedisConnection& connection);

  RedisParts& parts_;
  ReadBarrier& reads_;
  BundleSender& bundles_;
  TallySender& chains_;
  RespCommand parsed_;  // the current command; kept here to reuse its memory
};

}  // namespace tally
