#include "tools/libraft/messages.h"

#include <fmt/format.h>

#include <type_traits>

namespace tally::libraft {
namespace {

// Calls `visit` with all fields of the message that are numbers. Encoding and decoding both use
// this function, so they agree about the order of the fields.
template <class RaftMessage, class Visit>
void visit_numbers(RaftMessage& message, Visit visit) {
  if (auto& ask = message.request_vote; message.type == RAFT_IO_REQUEST_VOTE) {
    visit(ask.term, ask.candidate_id, ask.last_log_index, ask.last_log_term, ask.disrupt_leader,
          ask.pre_vote);
  }
  if (auto& vote = message.request_vote_result; message.type == RAFT_IO_REQUEST_VOTE_RESULT) {
    visit(vote.term, vote.vote_granted, vote.pre_vote);
  }
  if (auto& append = message.append_entries; message.type == RAFT_IO_APPEND_ENTRIES) {
    visit(append.term, append.prev_log_index, append.prev_log_term, append.leader_commit);
  }
  if (auto& reply = message.append_entries_result; message.type == RAFT_IO_APPEND_ENTRIES_RESULT) {
    visit(reply.term, reply.rejected, reply.last_log_index);
  }
  if (auto& install = message.install_snapshot; message.type == RAFT_IO_INSTALL_SNAPSHOT) {
    visit(install.term, install.last_index, install.last_term, install.conf_index);
  }
  if (auto& timeout = message.timeout_now; message.type == RAFT_IO_TIMEOUT_NOW) {
    visit(timeout.term, timeout.last_log_index, timeout.last_log_term);
  }
}

void put_configuration(const raft_configuration& configuration, std::string& out) {
  put_number(configuration.n, out);
  for (const raft_server& server : std::span(configuration.servers, configuration.n)) {
    put_number(server.id, out);
    put_number(static_cast<uint64_t>(server.role), out);
  }
}

raft_configuration read_configuration(PackedReader& reader) {
  raft_configuration configuration;
  raft_configuration_init(&configuration);
  for (uint64_t count = reader.number(); count > 0; --count) {
    const raft_id id = reader.number();
    const auto role = static_cast<int>(reader.number());
    raft_configuration_add(&configuration, id, address_of(id).c_str(), role);
  }
  return configuration;
}

std::string name_of(const raft_message& message) {
  switch (message.type) {
    case RAFT_IO_REQUEST_VOTE:
      return message.request_vote.pre_vote ? "PRE_VOTE_REQUEST" : "VOTE_REQUEST";
    case RAFT_IO_REQUEST_VOTE_RESULT:
      return message.request_vote_result.pre_vote == raft_tribool_true ? "PRE_VOTE_REPLY"
                                                                       : "VOTE_REPLY";
    case RAFT_IO_APPEND_ENTRIES:
      return message.append_entries.n_entries > 0 ? "APPEND" : "HEARTBEAT";
    case RAFT_IO_APPEND_ENTRIES_RESULT: return "APPEND_REPLY";
    case RAFT_IO_INSTALL_SNAPSHOT: return "SNAPSHOT_PIECE";
    default: return "TIMEOUT_NOW";
  }
}

std::string text_of(const raft_message& message) {
  if (auto& ask = message.request_vote; message.type == RAFT_IO_REQUEST_VOTE) {
    return fmt::format("{}vote request: term {}, log ends at {} (term {})",
                       ask.pre_vote ? "pre-" : "", ask.term, ask.last_log_index, ask.last_log_term);
  }
  if (auto& vote = message.request_vote_result; message.type == RAFT_IO_REQUEST_VOTE_RESULT) {
    return fmt::format("{}vote {}: term {}", vote.pre_vote == raft_tribool_true ? "pre-" : "",
                       vote.vote_granted ? "granted" : "refused", vote.term);
  }
  if (auto& append = message.append_entries; message.type == RAFT_IO_APPEND_ENTRIES) {
    return fmt::format("append: term {}, {} entries after {} (term {}), commit {}", append.term,
                       append.n_entries, append.prev_log_index, append.prev_log_term,
                       append.leader_commit);
  }
  if (auto& reply = message.append_entries_result; message.type == RAFT_IO_APPEND_ENTRIES_RESULT) {
    return fmt::format("append {}: term {}, has stored its log up to entry {}",
                       reply.rejected == 0 ? "reply" : fmt::format("refused at {}", reply.rejected),
                       reply.term, reply.last_log_index);
  }
  if (auto& install = message.install_snapshot; message.type == RAFT_IO_INSTALL_SNAPSHOT) {
    return fmt::format("snapshot: term {}, up to {} (term {})", install.term, install.last_index,
                       install.last_term);
  }
  return fmt::format("campaign now: term {}", message.timeout_now.term);
}

}  // namespace

raft_buffer make_buffer(std::string_view bytes) {
  const raft_buffer buffer{raft_malloc(bytes.size()), bytes.size()};
  bytes.copy(static_cast<char*>(buffer.base), bytes.size());
  return buffer;
}

std::string address_of(raft_id id) { return "n" + std::to_string(id); }

void put_entries(std::span<const raft_entry> entries, std::string& out) {
  put_number(entries.size(), out);
  for (const raft_entry& entry : entries) {
    put_number(entry.term, out);
    put_number(entry.type, out);
    put_text(view_of(entry.buf), out);
  }
}

std::vector<OwnedEntry> read_entries(PackedReader& reader) {
  std::vector<OwnedEntry> entries(reader.number());
  for (OwnedEntry& entry : entries) {
    entry.term = reader.number();
    entry.type = static_cast<unsigned short>(reader.number());
    entry.data = reader.text();
  }
  return entries;
}

raft_entry* make_batch(const std::vector<OwnedEntry>& entries) {
  if (entries.empty()) return nullptr;
  std::string data;
  for (const OwnedEntry& entry : entries) data += entry.data;
  char* const batch = static_cast<char*>(make_buffer(data).base);
  auto* const array = static_cast<raft_entry*>(raft_calloc(entries.size(), sizeof(raft_entry)));
  size_t offset = 0;
  for (size_t i = 0; i < entries.size(); ++i) {
    array[i] = {entries[i].term, entries[i].type, {batch + offset, entries[i].data.size()}, batch};
    offset += entries[i].data.size();
  }
  return array;
}

void put_snapshot(const raft_snapshot& snapshot, std::string& out) {
  put_number(snapshot.index, out);
  put_number(snapshot.term, out);
  put_number(snapshot.configuration_index, out);
  put_configuration(snapshot.configuration, out);
  out += view_of(snapshot.bufs[0]);
}

raft_snapshot* read_snapshot(std::string_view bytes) {
  PackedReader reader(bytes);
  auto* snapshot = static_cast<raft_snapshot*>(raft_malloc(sizeof(raft_snapshot)));
  snapshot->index = reader.number();
  snapshot->term = reader.number();
  snapshot->configuration_index = reader.number();
  snapshot->configuration = read_configuration(reader);
  snapshot->bufs = new (raft_malloc(sizeof(raft_buffer))) raft_buffer(make_buffer(reader.rest()));
  snapshot->n_bufs = 1;
  return snapshot;
}

sim::SystemMessage encode_message(const raft_message& message, bool with_text) {
  std::string bytes;
  put_number(message.type, bytes);
  visit_numbers(message, [&](auto... numbers) { (put_number(numbers, bytes), ...); });
  if (message.type == RAFT_IO_APPEND_ENTRIES) {
    put_entries({message.append_entries.entries, message.append_entries.n_entries}, bytes);
  } else if (message.type == RAFT_IO_INSTALL_SNAPSHOT) {
    put_configuration(message.install_snapshot.conf, bytes);
    bytes += view_of(message.install_snapshot.data);
  }
  return {std::move(bytes), name_of(message), with_text ? text_of(message) : ""};
}

raft_message decode_message(std::string_view bytes) {
  PackedReader reader(bytes);
  raft_message message{};
  message.type = static_cast<unsigned short>(reader.number());
  visit_numbers(message, [&](auto&... numbers) {
    ((numbers = static_cast<std::remove_reference_t<decltype(numbers)>>(reader.number())), ...);
  });
  if (message.type == RAFT_IO_APPEND_ENTRIES) {
    const std::vector<OwnedEntry> entries = read_entries(reader);
    message.append_entries.entries = make_batch(entries);
    message.append_entries.n_entries = static_cast<unsigned>(entries.size());
  } else if (message.type == RAFT_IO_INSTALL_SNAPSHOT) {
    message.install_snapshot.conf = read_configuration(reader);
    message.install_snapshot.data = make_buffer(reader.rest());
  }
  return message;
}

}  // namespace tally::libraft
