#include "sim/foreign/journal.h"

#include <utility>

#include "core/wire/record.h"

namespace tally::sim {

std::vector<std::string> Journal::recover() {
  // Besides locking the directory, lock() syncs all its files. This matters because the previous
  // process may have written records without syncing them, and this process will rely on everything
  // that it reads.
  disk_.lock();
  const std::optional<uint64_t> size = disk_.size(file_);
  if (!size) {
    phase_ = Phase::kCreate;
    disk_.create(file_, token_);
    return {};
  }
  std::string bytes;
  disk_.read(file_, 0, *size, bytes);
  std::vector<std::string> records;
  RecordView record;
  size_t consumed = 0;
  while (read_record(std::string_view(bytes).substr(size_), record, consumed) ==
         RecordStatus::kOk) {
    records.emplace_back(record.payload);
    size_ += consumed;
  }
  // Any bytes after the last valid record come from a write that a crash interrupted.
  if (size_ < *size) {
    phase_ = Phase::kWrite;
    // Truncate the file after the last valid record. Suppose that a crash left record 5 broken, but
    // record 6 intact. If we only overwrote record 5 with a new record, the next recovery could go
    // on to read the stale record 6.
    disk_.truncate(file_, size_, token_);
  }
  return records;
}

void Journal::add(std::string_view record, std::function<void()> on_durable) {
  append_record({.type = RecordType::kCommand, .payload = record}, waiting_.bytes);
  if (on_durable) waiting_.callbacks.push_back(std::move(on_durable));
}

void Journal::flush() {
  if (phase_ != Phase::kIdle || waiting_.bytes.empty()) return;
  phase_ = Phase::kWrite;
  writing_ = std::exchange(waiting_, {});
  disk_.write(file_, size_, std::as_bytes(std::span(writing_.bytes)), token_);
  size_ += writing_.bytes.size();
}

void Journal::on_disk_done() {
  const Phase done = std::exchange(phase_, Phase::kSync);
  if (done == Phase::kCreate) return disk_.sync_directory(token_);
  if (done == Phase::kWrite) return disk_.sync(file_, token_);
  phase_ = Phase::kIdle;
  const Batch durable = std::exchange(writing_, {});
  for (const auto& callback : durable.callbacks) callback();
}

}  // namespace tally::sim
