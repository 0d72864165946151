#include "tools/libraft/store.h"

#include <algorithm>
#include <utility>

namespace tally::libraft {
namespace {

// Each record in the log file describes one change of the log, and begins with one of these bytes.
enum Change : char { kAppend, kTruncate, kSnapshot };

}  // namespace

Store::Store(sim::NodeEnv& env)
    : env_(env),
      vote_file_(env.node_disk(), "vote", kVoteFile),
      log_file_(env.node_disk(), "log", kLogFile) {
  env.node_disk().set_client(this);
  // The founding members of the group need its first member list. Real users of libraft write this
  // list to disk before any node starts. This adapter recreates it in memory at every start
  // instead, so that a simulated crash cannot leave it half-written.
  if (env.node_id() <= env.first_voters().back()) bootstrap();
  for (const std::string& record : vote_file_.recover()) {
    PackedReader reader(record);
    term_ = reader.number();
    vote_ = reader.number();
  }
  for (const std::string& change : log_file_.recover()) replay(change);
}

// Creates the initial state of a new group, as raft_bootstrap() would: term 1, and one log entry
// that lists the first members.
void Store::bootstrap() {
  raft_configuration members;
  raft_configuration_init(&members);
  for (const NodeId id : env_.first_voters()) {
    raft_configuration_add(&members, id.value(), address_of(id.value()).c_str(), RAFT_VOTER);
  }
  raft_buffer encoded;
  raft_configuration_encode(&members, &encoded);
  term_ = 1;
  log_.entries.push_back({term_, RAFT_CHANGE, std::string(view_of(encoded))});
  raft_free(encoded.base);
  raft_configuration_close(&members);
}

void Store::set_term_and_vote(raft_term term, raft_id vote) {
  term_ = term;
  vote_ = vote;
  std::string record;
  put_number(term, record);
  put_number(vote, record);
  vote_file_.add(record);
}

void Store::append(std::span<const raft_entry> entries, Done done) {
  std::string change(1, kAppend);
  put_entries(entries, change);
  change_log(std::move(change), std::move(done));
}

void Store::truncate(raft_index index) {
  std::string change(1, kTruncate);
  put_number(index, change);
  change_log(std::move(change), [] {});
}

void Store::save_snapshot(const raft_snapshot& snapshot, unsigned trailing, Done done) {
  std::string change(1, kSnapshot);
  put_number(trailing, change);
  put_snapshot(snapshot, change);
  change_log(std::move(change), std::move(done));
}

void Store::change_log(std::string change, Done done) {
  log_file_.add(change, [this, change, done = std::move(done)] {
    replay(change);
    done();
  });
}

// Applies a durable change to `log_`.
void Store::replay(std::string_view change) {
  PackedReader reader(change.substr(1));
  std::vector<OwnedEntry>& entries = log_.entries;
  const auto position_of = [&](raft_index index) {
    const raft_index end = log_.first_index + entries.size();
    return entries.begin() +
           static_cast<ptrdiff_t>(std::clamp(index, log_.first_index, end) - log_.first_index);
  };
  if (change[0] == kAppend) {
    for (OwnedEntry& entry : read_entries(reader)) entries.push_back(std::move(entry));
  } else if (change[0] == kTruncate) {
    entries.erase(position_of(reader.number()), entries.end());
  } else {
    const raft_index trailing = reader.number();
    log_.snapshot = reader.rest();
    const raft_index covered = reader.number();
    if (trailing > 0 && covered < log_.first_index + trailing) return;
    const raft_index first_kept = covered + 1 - trailing;
    // `trailing` is the number of old entries to keep even though the snapshot covers them. libraft
    // passes 0 when the snapshot comes from the leader. In that case, delete the whole log.
    entries.erase(entries.begin(), trailing == 0 ? entries.end() : position_of(first_kept));
    log_.first_index = first_kept;
  }
}

void Store::wait_for_read(Done done) {
  readers_.push_back(std::move(done));
  env_.node_disk().start_read("vote", 0, 0, &read_bytes_, kRead);
}

void Store::flush() {
  vote_file_.flush();
  // Do not write log entries until the term and the vote are on disk. libraft relies on this order.
  if (!is_writing_vote()) log_file_.flush();
}

void Store::on_disk_done(DiskToken token, DiskStatus status) {
  if (status != DiskStatus::kOk) return env_.stop();
  if (token == kVoteFile) return vote_file_.on_disk_done();
  if (token == kLogFile) return log_file_.on_disk_done();
  readers_.front()();
  readers_.pop_front();
}

}  // namespace tally::libraft
