#include "net/system/data_directory.h"

#include <algorithm>
#include <span>
#include <utility>

#include "core/check.h"
#include "storage/log_format.h"
#include "storage/snapshot_store.h"

namespace tally {
namespace {

std::string temporary_name(std::string_view file) { return std::string(file) + ".new"; }

}  // namespace

bool DataDirectory::is_own_file(std::string_view file) {
  constexpr std::string_view kNames[] = {
      "NODE",          "REFUSED",      kDescriptionFile,   "LOCK",
      "migrated-NODE", "migrated-log", "migrated-snapshot"};
  return is_segment_file(file) || is_snapshot_file(file) || bookmarked_batch(file) != 0 ||
         std::ranges::any_of(kNames, [&](std::string_view name) {
           return file == name || file == temporary_name(name);
         });
}

bool DataDirectory::is_changing(std::string_view file) const {
  return std::any_of(changes_.begin(), changes_.end(),
                     [&](const auto& each) { return each.second.file == file; });
}

void DataDirectory::replace_file(std::string_view file, std::string content, Done done) {
  CHECK(!is_changing(file));
  const DiskToken token = next_token_++;
  changes_[token] = {std::string(file), std::move(content), std::move(done), Step::kRemoveOld};
  // Begin with a new file each time. After a failed sync, the pages of the old one prove nothing.
  remove(temporary_name(file), token);
}

void DataDirectory::remove_file(std::string_view file, Done done) {
  CHECK(!is_changing(file));
  const DiskToken token = next_token_++;
  changes_[token] = {std::string(file), {}, std::move(done), Step::kRename};
  remove(file, token);
}

void DataDirectory::report(DiskToken token, DiskStatus status) {
  if (changes_.contains(token)) return advance(token, status);
  ++delivered_count_;
  if (client_ != nullptr) client_->on_disk_done(token, status);
}

// Starts the next operation of a change, after the previous one has ended with `status`.
void DataDirectory::advance(DiskToken token, DiskStatus status) {
  Change& change = changes_.at(token);
  if (change.step == Step::kRemoveOld && status == DiskStatus::kNotFound) status = DiskStatus::kOk;
  if (change.step == Step::kSyncDirectory && status != DiskStatus::kOk) has_failed_to_sync_ = true;
  if (status != DiskStatus::kOk || change.step == Step::kSyncDirectory) {
    const Done done = std::move(change.done);
    changes_.erase(token);
    return done(status);
  }
  const std::string temporary = temporary_name(change.file);
  change.step = static_cast<Step>(static_cast<uint8_t>(change.step) + 1);
  switch (change.step) {
    case Step::kRemoveOld: break;
    case Step::kCreate: return create(temporary, token);
    case Step::kWrite: return write(temporary, 0, std::as_bytes(std::span(change.content)), token);
    case Step::kSync: return sync(temporary, token);
    case Step::kRename: return rename(temporary, change.file, token);
    case Step::kSyncDirectory: return sync_directory(token);
  }
}

}  // namespace tally
