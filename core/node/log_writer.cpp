#include "core/node/log_writer.h"

#include <utility>

#include "core/check.h"

namespace tally {

void LogWriter::on_storage_done(bool durable, const std::string& error) {
  CHECK(is_writing() || !durable);
  if (!durable) {
    // The disk has failed, and nobody knows what it contains now. So this node stops. Otherwise it
    // could acknowledge entries that are lost.
    phase_ = Phase::kFailed;
    node_.message = error;
    return;
  }
  phase_ = Phase::kSynced;
  on_storage_progress();
  durable_persist_number_ = started_persist_number_;
}

bool LogWriter::report_synced() {
  if (std::exchange(reported_part_count_, synced_part_count_) != synced_part_count_) {
    node_.inputs.emplace_back(PartlySynced{});
  }
  if (phase_ != Phase::kSynced) return false;
  phase_ = Phase::kIdle;
  while (!held_messages_.empty() && held_messages_.front().number <= durable_persist_number_) {
    node_.network.send(std::move(held_messages_.front().envelope));
    held_messages_.pop_front();
  }
  node_.inputs.emplace_back(Synced{durable_persist_number_});
  return true;
}

void LogWriter::persist(Output& output) {
  for (Envelope& envelope : output.send_when_durable) {
    held_messages_.push_back({output.persist_number, std::move(envelope)});
  }
  if (!output.persist.empty()) next_write_.merge(output.persist);
  requested_persist_number_ = output.persist_number;
  // Only one disk write can run at a time.
  if (is_writing() || next_write_.empty()) return;
  const Log& log = node_.raft->log();
  write_.hard_state.reset();
  write_.reset.reset();
  write_.completes_repair = next_write_.completes_repair;
  write_.entries.clear();
  if (next_write_.hard_state) write_.hard_state = node_.raft->hard_state();
  if (next_write_.reset) write_.reset = log.base();
  if (next_write_.first_index != LogIndex(0)) {
    for (LogIndex i = next_write_.first_index; i <= log.last_index(); ++i) {
      write_.entries.push_back(log.at(i));
    }
  }
  next_write_ = {};
  started_persist_number_ = requested_persist_number_;
  phase_ = Phase::kWriting;
  node_.storage.write(write_);
}

}  // namespace tally
