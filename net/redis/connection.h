// RedisConnection: all that the Redis port knows about one client.
#pragma once

#include <cstdint>
#include <limits>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "core/client/client.h"
#include "net/redis/bundle.h"
#include "net/redis/command_table.h"
#include "net/redis/resp.h"
#include "net/redis/users.h"
#include "net/system/socket.h"
#include "net/tcp/client_slots.h"
#include "net/tcp/stream.h"

namespace tally {

class RedisConnections;

// A command such as TALLY.INCRBY, from its beginning until its reply.
struct TallySlot {
  RedisVerb verb;
  Client::Operation operation = Client::OpenSession{};  // moved away when the command is sent
  Bits128 secret = {};  // only for TALLY.OPEN: the secret part of the new session's id
  // The client's IP address, if the client opens a session that counts towards the limit per
  // address.
  std::optional<Origin> origin = {};
  // If the client asks "was my increment number 7 of counter X applied?", the hash of X. Otherwise
  // 0.
  uint32_t name_hash = 0;
  std::optional<Client::Done> done = {};  // empty until the command has finished
};

// The commands that a client has sent since MULTI.
struct RedisTransaction {
  RedisBundle bundle = RedisBundle::for_transaction();
  bool failed = false;  // a command could not be queued, so EXEC must fail
  bool writes = false;
  // As long as no command writes: all commands, encoded in RESP. They then need no log entry.
  std::string reads;
};

// The events of Sentinel for which a client listens.
struct RedisSubscriptions {
  std::set<std::string, std::less<>> channels;
  std::set<std::string, std::less<>> patterns;

  size_t count() const { return channels.size() + patterns.size(); }
};

// `in` has the commands that are not executed yet, and new replies go to `out`. A closed connection
// is kept while other classes refer to it.
struct RedisConnection final : Stream, Watcher {
  RedisConnection(RedisConnections& its_owner, uint32_t its_index, uint64_t its_id)
      : owner(its_owner), index(its_index), id(its_id) {}
  void on_ready(Events ready) override;

  bool has_replies() const { return unsent_bytes() > 0; }
  // Returns true if earlier commands have no reply yet, so that later commands must wait.
  bool is_busy() const { return !bundle.empty() || !tally_slots.empty(); }
  // Returns true if the next command cannot run before the node has answered.
  bool waits_for_node() const { return is_busy() || awaits_read_index; }
  // Returns true if no more commands are begun. Those of a failed bundle still get their error, and
  // a transaction the reply to its EXEC.
  bool is_ending() const {
    return closing || (is_sent_elsewhere && failed_count == 0 && transaction == nullptr);
  }

  // ---- The socket and its buffers (RedisConnections)

  RedisConnections& owner;
  const uint32_t index;  // other classes refer to the connection by this number
  const uint64_t id;     // never used twice
  ClientSlots::Slot slot;
  bool input_ended = false;     // the client has closed its sending direction
  bool closing = false;         // execute no more commands; close after sending all replies
  bool came_to_master = false;  // so it may be a client of Sentinel
  bool is_bundle_safe_to_repeat = false;  // so a new master need not wait for its answer
  bool is_sent_elsewhere = false;         // see send_elsewhere()
  bool must_linger = false;  // the client may still be sending when the connection is closed
  bool lingers = false;      // all replies are sent, and the server waits for the client to close
  bool dirty = false;        // in the list of connections that flush() must process
  bool resume_pending = false;  // in the list of connections whose commands may go on
  bool blocked = false;   // the socket's send buffer is full, because the client does not read
  Time last_active_at;    // when bytes were last received or sent
  size_t held_bytes = 0;  // this connection's part of the memory of all connections
  RespProgress progress;  // how much of the first command in `in` is known to be incomplete

  // ---- What the client has chosen with its commands

  const RedisUser* user = nullptr;  // null: the client must log in first
  bool resp3 = false;               // version 3 of the Redis protocol
  // Tally refuses WATCH, but the client may already have sent the transaction that WATCH should
  // protect. This flag makes its EXEC fail. If MULTI failed, the commands would run without it.
  bool relies_on_watch = false;
  std::unique_ptr<RedisTransaction> transaction;      // null unless between MULTI and EXEC
  std::string name;                                   // set by CLIENT SETNAME
  std::unique_ptr<RedisSubscriptions> subscriptions;  // null if there are none

  // ---- Reads that wait (ReadBarrier)

  bool awaits_read_index = false;
  // The read index will be good only for the reads that had arrived when it was asked for, which
  // are those in so many of the first bytes of `in`.
  size_t covered_bytes = 0;
  Time read_deadline;

  // ---- Writes under way. A connection has a bundle or TALLY commands, never both.

  RedisBundle bundle;
  // The commands of the bundle as they were received. Empty if it has only one, or only reads.
  std::string bundle_input;
  // How many parts a bundle may have. It halves with each bundle that is refused because of a
  // part of it, and doubles with each that is executed.
  uint32_t bundle_size_max = std::numeric_limits<uint32_t>::max();
  bool needs_own_request = false;  // the bundle was refused together with those of other clients
  // The connection whose bundle comes next in a shared request, or null for the last.
  RedisConnection* next_in_request = nullptr;
  // So many of the first commands in `in` have come back from a bundle.
  uint32_t returned_count = 0;
  // Among so many of the first commands in `in`, the writes get the error `failure`.
  uint32_t failed_count = 0;
  std::string_view failure;  // a constant
  std::vector<TallySlot> tally_slots;
  uint32_t unfinished_slot_count = 0;
};

}  // namespace tally
