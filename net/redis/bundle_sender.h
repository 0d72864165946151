// BundleSender turns the writes of Redis clients into requests to the node, and the answers into
// replies.
//
// Writes and transactions that a client sends together form one bundle, along with the reads
// between them. If many clients write at the same moment, the leader combines their bundles into
// one request.
//
// The node accepts or refuses a request as a whole, but no command may suffer for its neighbours.
// So the commands of a failed bundle go back to the front of their connection's input:
// - If the refusal may concern only some of them, they are sent again in smaller bundles.
// - Otherwise the writes get the error, and the reads are answered like any other read.
//
// A node whose full disk keeps it from catching up bundles its reads too, and sends them as a
// query.
#pragma once

#include <cstdint>
#include <span>
#include <string_view>
#include <vector>

#include "net/redis/call.h"
#include "net/redis/connections.h"

namespace tally {

class BundleSender {
 public:
  BundleSender(RedisParts& parts, RedisConnections& connections)
      : parts_(parts), connections_(connections) {}

  // Returns true if the call is a read that can join the connection's bundle, which saves asking
  // the leader for a read index. With `asks_leader`, it can also begin a bundle of reads.
  // `input_bytes` is the size of the command.
  bool may_take_read(const RedisCall& call, size_t input_bytes, bool asks_leader) const;
  // Adds a write, or a read that may_take_read() allows, to the connection's bundle.
  RedisStep add(const RedisCall& call);
  // Tries to add the transaction that begins with the call `multi`, and goes on in `input`. Returns
  // how many bytes of `input` it has used. 0: its commands must be queued one by one.
  size_t add_whole_transaction(const RedisCall& multi, std::string_view input);
  // Queues the connection's bundle for submit(). `input` has its commands as they were received.
  void send(RedisConnection& connection, std::string_view input);

  bool has_unsent() const { return !outgoing_.empty(); }
  // Starts the requests for all queued bundles. Returns how many requests combining has saved.
  size_t submit();
  // Handles the result of the request whose first bundle is that of `first`.
  void on_done(RedisConnection& first, const Client::Done& done);

 private:
  bool is_full(const RedisCall& next) const;
  size_t pick_combinable();
  bool start_request(std::span<const uint32_t> senders, std::string_view command);
  void fail(RedisConnection& connection, std::string_view error);
  void finish(RedisConnection& connection);

  RedisParts& parts_;
  RedisConnections& connections_;
  std::vector<uint32_t> outgoing_;  // the connections whose bundles submit() must send
};

}  // namespace tally
