// The sizes and times at which a server changes its behaviour. They are not options of tallyd. The
// simulator varies them with the seed, so that a small cluster reaches the code behind each one.
// Every value above zero is valid.
#pragma once

#include <chrono>
#include <cstddef>

#include "core/types.h"

namespace tally {

struct Thresholds {
  // ---- Batching (net/server/batching.h)

  // The longest time that the leader waits for more requests, to write them to disk together. Half
  // a millisecond is too short under high CPU load, and 4 ms gains nothing more.
  Duration batch_wait_max = std::chrono::milliseconds(2);
  // After a commit, the leader does not wait for the next requests of more clients than this.
  // Waiting speeds up 16 clients, but slows down 64, because the processors idle meanwhile.
  size_t answered_clients_max = 24;

  // ---- The state machine

  // NodeConfig::work_per_wake (core/node/config.h). May be 0.
  Duration work_per_wake = std::chrono::milliseconds(5);

  // ---- Reading from clients

  // In one turn, each port reads about this many bytes from all its clients together, so that many
  // busy clients cannot delay Raft's heartbeats.
  size_t all_clients_read_bytes = size_t{1} << 20;
  // But each client's share is at least this.
  size_t client_read_bytes_min = size_t{4} << 10;

  // ---- Tally's own protocol

  // Answers are sent at the end of a turn, or earlier if a client has this many bytes of them.
  size_t send_early_bytes_min = size_t{2} << 10;
  // A client is disconnected if its unread answers have more bytes than this. That is above
  // the longest answers to all requests that a client may have under way.
  size_t client_queue_bytes_max = size_t{9} << 20;
  // While the unread answers of all clients together have more bytes than this, the clients with
  // the most are disconnected, if they have more than `slow_client_queue_bytes_max`.
  size_t all_clients_queue_bytes_max = size_t{256} << 20;
  size_t slow_client_queue_bytes_max = size_t{64} << 10;
  // Messages to a peer are dropped while its connection has more unsent bytes than this.
  size_t peer_queue_bytes_max = size_t{16} << 20;

  // ---- The Redis port

  // If at least this many clients have sent increments at the same time, the server combines them
  // into one request, to save processor time. Fewer clients keep separate requests, because the
  // leader waits for one request from each of them (`answered_clients_max`).
  size_t combined_clients_min = 25;
  // Consecutive commands of a client share one log entry, until the entry has this many bytes.
  // Larger entries would hardly be faster, and would delay other clients. At most the default.
  size_t bundle_bytes_max = size_t{16} << 10;
  // The server stops reading from a client when this many bytes of its commands are waiting. If the
  // first waiting command alone is larger, the server still reads it to its end.
  size_t held_input_bytes_max = size_t{80} << 10;
  // The time that one turn may spend on commands that have piled up.
  Duration turn_time_max = std::chrono::milliseconds(10);
  // If a client has more unread replies than this, in bytes, the server does not execute its next
  // command. It replies with an error and closes the connection.
  size_t unread_bytes_max = size_t{32} << 20;
  // If the buffers of all connections together use more memory than this, the server closes the
  // connection with the largest buffers.
  size_t held_bytes_max = size_t{256} << 20;
  // The server disconnects a client that has unread replies, and has neither read nor sent anything
  // for this long.
  Duration unread_timeout = std::chrono::seconds(10);

  // ---- The end of a connection, and of the server

  // If a client may still be sending, the server waits this long for it to close the connection.
  Duration linger = std::chrono::seconds(1);
  // A stopping server begins the commands that it has already read for this long, and refuses the
  // rest.
  Duration stop_begins_commands_for = std::chrono::seconds(1);

  // ---- The file NODE

  // A node saves how far every node's log has grown at least this often, to detect an old backup.
  Duration store_batch_counts_interval = std::chrono::seconds(10);
};

}  // namespace tally
