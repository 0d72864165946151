// The part of ServerHost that damages its disk, and does what the manual says about that.
#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "sim/server/hosts/server_host.h"
#include "sim/server/platform/server_options.h"
#include "sim/tally/disk_damage.h"
#include "sim/tally/tally_oracles.h"

namespace tally::sim {

// Gives the disk the main directory of `from`, and the other directories of `others`.
void ServerHost::replace_main_directory(const SimDisk::Files& from, const SimDisk::Files& others) {
  SimDisk::Files files;
  for (const auto& file : from) {
    if (is_in_main_directory(file.first)) files.push_back(file);
  }
  for (const auto& file : others) {
    if (!is_in_main_directory(file.first)) files.push_back(file);
  }
  disk_.restore(files);
}

std::string ServerHost::damage(const Fault& fault) {
  const bool deletes = fault.damage() == Fault::MISSING;
  if (fault.group() > 1 || (deletes ? file_to_lose(disk_, fault) : fault.file()) == "NODE") {
    std::string what = fault.group() > 1 ? damage_other_group(fault) : damage_node_file(fault);
    if (!what.empty()) first_start_after_damage_ = start_count() + 1;
    return what;
  }
  if (fault.kind() == NEW_DISK) {
    node_file_copy_.clear();
    is_node_file_lost_ = false;
    other_directory_ids_.clear();
    joined_groups_.clear();
    files_before_loss_.reset();
    has_promised_ = false;
  }
  if (fault.kind() != WIPE && fault.kind() != OLD_COPY) {
    witnesses_.forget();
    Fault aimed = fault;
    if (!fault.has_file() && !deletes)
      aimed.set_file(fault.place() % 4 == 3 ? "snapshot-" : "wal-");
    return TallyHost::damage(aimed);
  }
  give_node_file_back();
  // The copy may come back, but will not say where it is damaged. So look for damage that no system
  // could notice now, in place of the start that the server may never have got to.
  if (disk_.was_ever_damaged()) before_log_is_read();
  const SimDisk::Files before = disk_.copy();
  std::string what = TallyHost::damage(fault);
  if (what.empty()) return what;
  SimDisk::Files after = disk_.copy();
  const auto is_node_file = [](const auto& file) { return file.first == "NODE"; };
  const auto node_file = std::ranges::find_if(before, is_node_file);
  if (node_file != before.end() && std::ranges::none_of(after, is_node_file)) {
    after.push_back(*node_file);
  }
  replace_main_directory(after, before);
  // NODE says that there was a log before the node promises anything, so a wipe must be noticed.
  const bool must_be_noticed = fault.kind() == WIPE && has_promised_;
  const bool has_lost_nothing = node_file == before.end();  // no server has started on this disk
  if (!files_before_loss_) has_copy_run_ = false;
  if (!files_before_loss_ && !must_be_noticed && !has_lost_nothing) files_before_loss_ = before;
  return what;
}

// Only flipped bits and lost logs are possible here, because they are always noticed.
std::string ServerHost::damage_other_group(const Fault& fault) {
  const std::string directory = directory_of_group(static_cast<size_t>(fault.group() - 1)) + "/";
  if (fault.kind() == BIT_ROT) {
    Fault aimed = fault;
    aimed.set_file(directory + (fault.place() % 4 == 3 ? "snapshot-" : "wal-"));
    return damage_files(disk_, aimed);
  }
  if (disk_.was_ever_damaged()) before_log_is_read();
  SimDisk::Files files = disk_.copy();
  const auto is_lost = [&](const auto& file) {
    return file.first.starts_with(directory) && file.first != directory + "NODE";
  };
  if (std::erase_if(files, is_lost) == 0) return {};
  disk_.restore(files);
  return fmt::format("all files in {} but NODE are lost", directory);
}

bool ServerHost::are_other_groups_intact() const {
  for (size_t group = 1; group < static_cast<size_t>(env_.params.groups()); ++group) {
    const Node* other = node_in(group);
    if (other == nullptr || other->raft().is_repairing()) return false;
    const Member* member = find_in_group(group, other->raft().members());
    if (has_new_disk() && (member == nullptr || !member->votes)) return false;
  }
  return true;
}

// ---- The file NODE

std::string ServerHost::damage_node_file(const Fault& fault) {
  if (fault.damage() == Fault::CUT) disk_.lock();
  const std::string before(disk_.media("NODE").value_or(""));
  if (before.empty() || damaged_node_files_.contains(before)) return {};
  node_file_copy_ = before;
  if (fault.damage() == Fault::MISSING) {
    disk_.lose_file("NODE");
    is_node_file_lost_ = true;
    return "file NODE is deleted";
  }
  std::string what = damage_files(disk_, fault);
  const std::string after(disk_.media("NODE").value_or(""));
  if (after != before) damaged_node_files_.insert(after);
  return what;
}

bool ServerHost::has_damaged_node_file() {
  const std::optional<uint64_t> size = disk_.size("NODE");
  if (node_file_copy_.empty() || !size) return is_node_file_lost_;
  std::string bytes;
  return disk_.read("NODE", 0, *size, bytes) != DiskStatus::kOk ||
         damaged_node_files_.contains(bytes);
}

// Without NODE and its log, a directory is a new one, which is the fault NEW_DISK.
void ServerHost::give_node_file_back() {
  if (!std::exchange(is_node_file_lost_, false)) return;
  oracles_.excuse(excuse::kLastTraceKept,
                  fmt::format("n{} gets NODE back, because its log is gone too", id().value()));
  disk_.lock();
  disk_.replace("NODE", node_file_copy_);
}

// The operator puts a copy back, but only after a process has met the damage.
void ServerHost::restore_node_file() {
  const auto is_of_log = [](const std::string& file) {
    return segment_number(file) || bookmarked_batch(file) != 0;
  };
  if (std::ranges::none_of(disk_.list(), is_of_log)) give_node_file_back();
  const bool has_met_damage =
      std::exchange(starts_with_damaged_node_file_, has_damaged_node_file());
  if (!has_met_damage || !starts_with_damaged_node_file_) return;
  oracles_.excuse(excuse::kNodeFileRestored, fmt::format("n{} gets a copy of NODE", id().value()));
  disk_.lock();
  disk_.replace("NODE", node_file_copy_);
  starts_with_damaged_node_file_ = is_node_file_lost_ = false;
}

}  // namespace tally::sim
