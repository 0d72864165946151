// Converts the messages, log entries and snapshots of libraft to bytes and back.
//
// The decoding functions allocate their results with raft_malloc(), because libraft later frees
// this memory itself.
#pragma once

extern "C" {
#include <raft.h>
}

#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "core/packed.h"
#include "sim/foreign/system.h"

namespace tally::libraft {

// A log entry that owns its memory, unlike the library's raft_entry.
struct OwnedEntry {
  raft_term term = 0;
  unsigned short type = 0;
  std::string data;
};

inline std::string_view view_of(const raft_buffer& buffer) {
  return {static_cast<const char*>(buffer.base), buffer.len};
}
raft_buffer make_buffer(std::string_view bytes);
// Returns the address that the library uses for a node, such as "n1".
std::string address_of(raft_id id);

void put_entries(std::span<const raft_entry> entries, std::string& out);
std::vector<OwnedEntry> read_entries(PackedReader& reader);
// Copies `entries` into an array in libraft's format. All their data goes into one memory block (a
// "batch"). Returns null if `entries` is empty.
raft_entry* make_batch(const std::vector<OwnedEntry>& entries);

void put_snapshot(const raft_snapshot& snapshot, std::string& out);
raft_snapshot* read_snapshot(std::string_view bytes);

// Converts a message of libraft to bytes. If `with_text` is true, the result also contains a
// description of the message for the trace.
sim::SystemMessage encode_message(const raft_message& message, bool with_text);
// Converts bytes back to a message of libraft. The caller must fill in the message's sender.
raft_message decode_message(std::string_view bytes);

}  // namespace tally::libraft
