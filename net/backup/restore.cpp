#include "net/backup/restore.h"

#include <fmt/format.h>

#include <deque>
#include <new>
#include <utility>

#include "core/node/config.h"
#include "core/raft/new_group.h"
#include "core/records/records.h"
#include "core/session/log_command.h"
#include "core/session/snapshot.h"
#include "core/text.h"
#include "net/backup/backup_file.h"

namespace tally {
namespace {

// `status` says whether the file could be read.
Backup read_backup_file(Platform& platform, const std::string& path, FileContent::Status& status,
                        const OnBackupData& on_data = nullptr) {
  FileContent part;
  const auto read = [&](uint64_t offset, size_t length) {
    if (offset > 0 && part.status != FileContent::Status::kOk) return std::string();
    part = platform.read_file_part(path, offset, length);
    return std::move(part.bytes);
  };
  Backup backup = read_backup(read, on_data);
  status = part.status;
  if (status != FileContent::Status::kOk) backup.error = part.error;
  return backup;
}

// Returns an error message, or an empty string after filling in `restored` and `summary`.
std::string convert(const BackupGroup& group, SnapshotLoader& loader, RestoredState& restored,
                    std::string& summary) {
  if (!loader.is_complete()) return "its snapshot is incomplete";
  ReplicatedState state = loader.take_state();
  if (state.applied_index() != group.last.index) return "its snapshot ends at another entry";
  state.forget_members();
  const uint64_t count = state.machine().record_count();
  summary =
      fmt::format("{}{} keys={} index={}", group.kind, count == 0 ? "" : fmt::format("={}", count),
                  state.key_count(), group.last.index.value());
  restored.last = group.last;
  restored.has_versions = group.kind == Records().name();
  SnapshotEncoder encoder(state, NodeConfig().snapshot_piece_bytes);
  while (!encoder.take_piece(restored.pieces.emplace_back())) {
  }
  return {};
}

// REQUIRES: `backup` is what the file has had before, and `machines` fit its groups.
LoadedBackup load_groups(Platform& platform, const std::string& path, const Backup& backup,
                         const std::map<std::string, const StateMachine*>& machines,
                         const std::function<void(const std::string&)>& report) {
  std::deque<SnapshotLoader> loaders;
  for (const BackupGroup& group : backup.groups) loaders.emplace_back(*machines.at(group.name));
  std::vector<std::string> errors(loaders.size());
  const auto load = [&](size_t group, std::string_view data) {
    if (group < errors.size() && errors[group].empty()) errors[group] = loaders[group].add(data);
  };
  FileContent::Status status{};
  const Backup again = read_backup_file(platform, path, status, load);
  if (!again.error.empty()) return {.error = again.error};
  if (again.checksum != backup.checksum) return {.error = "the file has changed while it was read"};
  LoadedBackup loaded{.checksum = backup.checksum};
  for (size_t i = 0; i < loaders.size(); ++i) {
    const BackupGroup& group = backup.groups[i];
    std::string summary;
    if (errors[i].empty())
      errors[i] = convert(group, loaders[i], loaded.groups[group.name], summary);
    if (!errors[i].empty()) {
      return {.error = fmt::format("the group '{}' cannot be loaded: {}", group.name, errors[i])};
    }
    report(fmt::format("backup checked group={} ({} of {}) {}", group.name, i + 1,
                       backup.groups.size(), summary));
  }
  return loaded;
}

}  // namespace

LoadedBackup load_backup(Platform& platform, const std::string& path,
                         const std::map<std::string, const StateMachine*>& machines,
                         const std::function<void(const std::string&)>& report) {
  const auto refusal = [&](const std::string& why) {
    return LoadedBackup{.error = fmt::format("--restore: {}: {}", path, why)};
  };
  // The first pass keeps nothing, so a damaged file of any size is refused.
  FileContent::Status status{};
  const Backup backup = read_backup_file(platform, path, status);
  if (!backup.error.empty()) return refusal(backup.error);
  for (const BackupGroup& group : backup.groups) {
    const auto machine = machines.find(group.name);
    if (machine == machines.end()) {
      return refusal(fmt::format(
          "the backup has the group '{}', which stores {}, but this node would not host it. Name "
          "every group of the backup in --group or --groups",
          group.name, group.kind));
    }
    if (machine->second->name() != group.kind) {
      return refusal(fmt::format(
          "the backup's group '{}' stores {}, but this node would store {} in it. Check --groups, "
          "and whether this is the right program",
          group.name, group.kind, machine->second->name()));
    }
  }
  report(fmt::format("restoring file={} bytes={} cluster={} taken_at={}", path, backup.bytes,
                     backup.cluster, backup.seconds_since_1970));
  try {
    LoadedBackup loaded = load_groups(platform, path, backup, machines, report);
    return loaded.error.empty() ? std::move(loaded) : refusal(loaded.error);
  } catch (const std::bad_alloc&) {
    return refusal(fmt::format("this node has too little memory for the state in these {} bytes",
                               backup.bytes));
  }
}

std::optional<uint64_t> backup_checksum(Platform& platform, const std::string& path) {
  FileContent::Status status{};
  const Backup backup = read_backup_file(platform, path, status);
  if (status == FileContent::Status::kNotFound) return std::nullopt;
  return backup.error.empty() ? backup.checksum : 0;
}

Entry skip_versions_entry(const EntryMark& last, Term term, Duration wall_time) {
  const auto time_us = static_cast<uint64_t>(wall_time / std::chrono::microseconds(1));
  std::string data;
  append_log_command({.kind = LogCommand::Kind::kSkipVersions, .wall_time_us = time_us}, data);
  return {.index = last.index + 1,
          .term = term,
          .log_time = last.log_time,
          .type = EntryType::kCommand,
          .data = Bytes(data)};
}

void begin_log(RestoredState& state, size_t rank, Duration wall_time) {
  CHECK(rank < kSkippedTerms);
  if (!state.has_versions) return;
  const Term term = state.last.term + (kSkippedTerms - rank);
  state.entries = {skip_versions_entry(state.last, term, wall_time)};
}

bool is_restored_file(const std::string& name) {
  return is_segment_file(name) || is_snapshot_file(name) || bookmarked_batch(name) != 0;
}

// Knows whether an operation is under way. A Wal prepares files in the background, and must not be
// destroyed meanwhile.
class Restorer::CountingDisk final : public Disk, private DiskClient {
 public:
  explicit CountingDisk(Disk& disk) : disk_(disk) { disk_.set_client(this); }

  bool is_idle() const { return open_count_ == 0; }
  // The first failure of an operation that had no client.
  DiskStatus own_status() const { return own_status_; }

  void set_client(DiskClient* client) override { client_ = client; }
  std::vector<std::string> list() override { return disk_.list(); }
  std::optional<uint64_t> size(std::string_view file) override { return disk_.size(file); }
  DiskStatus read(std::string_view file, uint64_t at, size_t length, std::string& out) override {
    return disk_.read(file, at, length, out);
  }
  std::string lookup_error() const override { return disk_.lookup_error(); }
  bool lock() override { return disk_.lock(); }
  uint64_t free_bytes() override { return disk_.free_bytes(); }
  void start_read(std::string_view file, uint64_t at, size_t length, std::string* out,
                  DiskToken token) override {
    begin().start_read(file, at, length, out, token);
  }
  void create(std::string_view file, DiskToken token) override { begin().create(file, token); }
  void write(std::string_view file, uint64_t at, std::span<const std::byte> data,
             DiskToken token) override {
    begin().write(file, at, data, token);
  }
  void truncate(std::string_view file, uint64_t bytes, DiskToken token) override {
    begin().truncate(file, bytes, token);
  }
  void sync(std::string_view file, DiskToken token) override { begin().sync(file, token); }
  void rename(std::string_view from, std::string_view to, DiskToken token) override {
    begin().rename(from, to, token);
  }
  void remove(std::string_view file, DiskToken token) override { begin().remove(file, token); }
  void sync_directory(DiskToken token) override { begin().sync_directory(token); }

 private:
  Disk& begin() {
    ++open_count_;
    return disk_;
  }
  void on_disk_done(DiskToken token, DiskStatus status) override {
    --open_count_;
    if (client_ != nullptr) return client_->on_disk_done(token, status);
    if (own_status_ == DiskStatus::kOk) own_status_ = status;
  }

  Disk& disk_;
  DiskClient* client_ = nullptr;
  size_t open_count_ = 0;
  DiskStatus own_status_ = DiskStatus::kOk;
};

Restorer::Restorer(Disk& disk, const WalConfig& config, const Identity& identity,
                   RestoredState state)
    : disk_(std::make_unique<CountingDisk>(disk)),
      config_(config),
      identity_(identity),
      state_(std::move(state)) {
  for (const std::string& file : disk_->list()) {
    if (is_restored_file(file)) disk_->remove(file, 0);
  }
}

Restorer::~Restorer() = default;

bool Restorer::has_ended() {
  if (!wal_ && disk_->is_idle() && error_.empty()) begin();
  if (wal_ && wal_->is_full() && !is_durable_ && error_.empty()) error_ = "the disk is full";
  return !error_.empty() || (is_durable_ && disk_->is_idle());
}

void Restorer::begin() {
  if (disk_->own_status() != DiskStatus::kOk) {
    error_ = fmt::format("an old file cannot be removed: {}", to_string(disk_->own_status()));
    return;
  }
  const Recovered recovered = wal_.emplace(*disk_, config_).recover(identity_, this);
  if (recovered.outcome != Recovered::Outcome::kEmpty) {
    error_ = "the directory is not empty. " + recovered.message;
    return;
  }
  wal_->begin_snapshot(state_.last);
  wal_->write_piece(state_.pieces.front());
}

void Restorer::on_snapshot_written(bool ok, const std::string& error) {
  if (!ok) {
    error_ = error;
  } else if (++written_count_ < state_.pieces.size()) {
    wal_->write_piece(state_.pieces[written_count_]);
  } else if (written_count_ == state_.pieces.size()) {
    wal_->finish_snapshot();
  } else {
    wal_->write({.hard_state = HardState{state_.last.term + kSkippedTerms, kNoNode},
                 .entries = state_.entries,
                 .reset = state_.last});
  }
}

void Restorer::on_storage_done(bool durable, const std::string& error) {
  is_durable_ = durable;
  if (!durable) error_ = error;
}

}  // namespace tally
