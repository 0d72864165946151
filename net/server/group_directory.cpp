#include "net/server/group_directory.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <utility>
#include <vector>

#include "core/next_multiple.h"
#include "core/raft/new_group.h"
#include "core/text.h"
#include "net/identity/refusal_text.h"
#include "storage/log_format.h"
#include "storage/migration/migration.h"
#include "storage/recovery.h"
#include "storage/snapshot_store.h"

namespace tally {
namespace {

// How often a node looks whether its files have been deleted.
constexpr Duration kCheckFilesInterval = std::chrono::seconds(1);

bool is_log_file(const std::string& name) {
  return segment_number(name) || snapshot_index(name) || bookmarked_batch(name) != 0;
}

std::vector<uint64_t> voters_of(const ServerOptions& options) {
  std::vector<uint64_t> voters;
  for (const PeerAddress& member : options.members) voters.push_back(member.id.value());
  std::sort(voters.begin(), voters.end());
  return voters;
}

}  // namespace

GroupDirectory::GroupDirectory(Platform& platform, const ServerOptions& options, std::string name,
                               const StateMachine& machine, std::string path, Log log)
    : platform_(platform),
      options_(options),
      name_(std::move(name)),
      machine_(machine),
      path_(std::move(path)),
      log_(std::move(log)),
      had_node_file_(has_node_file(platform, path_)) {}

std::string GroupDirectory::open() {
  OpenedDirectory opened = platform_.open_directory(path_);
  disk_ = std::move(opened.directory);
  return opened.error;
}

std::string GroupDirectory::load_identity() {
  const MigrationResult migration = migrate_data_directory(*disk_, [this] {
    platform_.poll(kNever, Poll::kAll);
    return true;
  });
  if (!migration.error.empty()) return fmt::format("{}: {}", path_, migration.error);
  if (migration.outcome == MigrationResult::Outcome::kMigrated) {
    log_("info", "migrated the data directory of release 0.1.0; its sessions have expired");
  }
  node_file_.store_in(*disk_);
  std::string error = node_file_.load(platform_, path_);
  if (!error.empty()) return error;
  identity_ = {name_id(options_.cluster), name_id(name_), options_.id, platform_.random_word() | 1};
  // A founder that was told to use --join can do so, unless it has begun a log.
  const bool gives_up_founding = options_.join && node_file_.exists() && is_unused() &&
                                 !has_log() && node_file_.identity().node_id == options_.id;
  if (!gives_up_founding) {
    error = node_file_.exists() ? adopt() : create();
    return error.empty() ? recall_objection() : error;
  }
  node_file_.remove();
  node_file_.create(identity_, options_.cluster, name_, {});
  return {};
}

std::string GroupDirectory::recall_objection() {
  const std::string file = fmt::format("{}/{}", path_, kObjectionFile);
  const FileContent content = platform_.read_file(file);
  if (content.status == FileContent::Status::kFailed) {
    return fmt::format("{}: {}", file, content.error);
  }
  const Objection objection = Objection::decode(content.bytes, node_file_);
  if (objection.from == kNoNode) return {};
  std::string text = fmt::format("{} remembers: {}", file, printable(objection.text));
  if (objection.refusal == net::REFUSAL_LEFT_BEHIND) return text;
  objector_ = objection.from;
  log_("warning",
       fmt::format("this node waits until node {} accepts it. If that was a node of "
                   "another cluster, delete the following file, and restart this node. {}",
                   objector_.value(), text));
  return {};
}

void GroupDirectory::remember(const Objection& objection) {
  if (disk_->is_changing(kObjectionFile)) return;
  disk_->replace_file(kObjectionFile, objection.encode(), [this](DiskStatus status) {
    if (status == DiskStatus::kOk) return;
    log_("warning",
         fmt::format("{}/{} cannot be written: {}", path_, kObjectionFile, to_string(status)));
  });
}

void GroupDirectory::on_node_started() {
  has_files_ = true;
  if (std::ranges::count(disk_->list(), kObjectionFile) == 0) return;
  disk_->remove_file(kObjectionFile, [](DiskStatus) {});
}

bool GroupDirectory::has_log() const {
  const std::vector<std::string> files = disk_->list();
  return std::any_of(files.begin(), files.end(), is_log_file);
}

// Checks that an existing directory fits the options.
std::string GroupDirectory::adopt() {
  std::string error = node_file_.check(identity_);
  if (!error.empty()) return error;
  if (!node_file_.kind().empty() && node_file_.kind() != machine_.name()) {
    return fmt::format(
        "the data directory {} contains {}, but this node was started to store {} in the group "
        "'{}'. Check --data and --groups, and whether this is the right program",
        path_, node_file_.kind(), machine_.name(), name_);
  }
  identity_.directory_id = node_file_.directory_id();
  const bool has_first_members = !node_file_.was_added() && node_file_.members().members.empty();
  const auto is_same = [](NodeId own, uint64_t given) { return own.value() == given; };
  if (has_first_members && !std::ranges::equal(node_file_.voters(), voters_of(options_), is_same)) {
    log_("warning",
         "--peers lists other nodes than the data directory, so only its addresses are used. " +
             (node_file_.awaits_founders()
                  ? "To found a new cluster with other members, empty the data directories"
                  : fmt::format("To change the members, use '{}'", members_command_text(name_))));
  }
  if (options_.bootstrap || options_.join) {
    log_("info", fmt::format("{} ignored: this node has used its data directory before",
                             options_.join ? "join" : "bootstrap"));
  }
  return {};
}

std::string GroupDirectory::create() {
  std::vector<std::string> files = disk_->list();
  // A first start that was interrupted may have left its temporary file.
  std::erase(files, "NODE.new");
  std::erase_if(files, [](const std::string& file) { return file.starts_with(kObjectionFile); });
  if (has_log()) {
    return fmt::format(
        "{} contains a log, but the file NODE is missing. That file says which node the log "
        "belongs to. Restore it from any copy of this directory, unless 'unsafe-recover' has run "
        "since. Without a copy, replace the node, "
        "or, if its group has no majority without it, let 'tallyctl unsafe-recover' write it again",
        path_);
  }
  const Listing below = platform_.list_directories(path_);
  if (!below.error.empty()) return fmt::format("{}: {}", path_, below.error);
  for (const std::string& other : below.names) {
    // No group can be called lost+found, which only root may enter.
    if (!is_group_name(other)) continue;
    const FileContent file = platform_.read_file(fmt::format("{}/{}/NODE", path_, other));
    if (file.status == FileContent::Status::kNotFound) continue;
    if (file.status == FileContent::Status::kFailed) {
      return fmt::format(
          "{}/{} may contain the data of a group, but cannot be read: {}. Give this node a "
          "directory of its own",
          path_, other, file.error);
    }
    return fmt::format(
        "{} contains no data for the group '{}', but it does contain data for the group '{}'. "
        "Check the names in --groups",
        path_, name_, other);
  }
  if (!options_.bootstrap && !options_.restore.empty()) {
    return "--restore founds a new cluster, so it needs --bootstrap, too";
  }
  if (!options_.bootstrap && !options_.join) {
    return fmt::format(
        "{0} is empty. Only if the whole group is new, start each node with --bootstrap. "
        "If this node has run before, do not use --bootstrap. Check --data and whether the disk "
        "is mounted, or restore the data directory (at least the file NODE) from any copy. The "
        "other nodes will then repair it. "
        "If its data is lost, or if you are adding it to a running cluster, start it with "
        "--join, and then use '{1} replace' or '{1} add'",
        path_, members_command_text(name_));
  }
  if (!files.empty()) {
    return fmt::format(
        "{} is not empty: it contains {}, which does not belong to Tally. Give this node a "
        "directory of its own",
        path_, files.front());
  }
  node_file_.create(identity_, options_.cluster, name_,
                    options_.join ? std::vector<uint64_t>() : voters_of(options_));
  return {};
}

bool GroupDirectory::is_unused() const {
  // A restore that was interrupted may have left a log.
  return node_file_.is_new() && (node_file_.restored_from() != 0 || !has_log());
}

std::string GroupDirectory::begin_with(LoadedBackup& backup) {
  const uint64_t begun = node_file_.restored_from();
  const std::vector<std::string> files = disk_->list();
  const bool has_begun = !node_file_.known_peers().empty() ||
                         std::any_of(files.begin(), files.end(), is_restored_file);
  if (begun != 0 && begun != backup.checksum && has_begun) {
    return fmt::format(
        "an earlier start has begun to restore {} backup into {}. Give the same --restore again, "
        "or empty the directory",
        backup.checksum == 0 ? "a" : "another", path_);
  }
  if (begun != backup.checksum) node_file_.store_restored_from(backup.checksum);
  const auto state = backup.groups.find(name_);
  if (state != backup.groups.end()) {
    to_restore_ = std::move(state->second);
    const auto rank =
        std::ranges::count_if(node_file_.voters(), [&](NodeId id) { return id < options_.id; });
    begin_log(*to_restore_, static_cast<size_t>(rank), platform_.wall_time());
  } else if (backup.checksum != 0) {
    log_("warning", "the backup does not have this group, so it begins empty");
  }
  return {};
}

std::string GroupDirectory::ignore(uint64_t checksum) const {
  if (options_.restore.empty()) return {};
  const uint64_t own = node_file_.restored_from();
  if (node_file_.is_new()) {
    return fmt::format(
        "--restore: {} has a log that was begun without a backup, so nothing was restored. Empty "
        "this directory, or leave --restore out",
        path_);
  }
  if (own != 0 && (own == checksum || checksum == 0)) {
    log_("info", "restore ignored: this node has used its data directory before");
    return {};
  }
  log_("warning",
       fmt::format("--restore fills only other groups: {} keeps its data, which does not "
                   "come from {}",
                   path_, options_.restore));
  return {};
}

std::string GroupDirectory::lookup_error() const {
  const std::string error = is_open() ? disk_->lookup_error() : "";
  return error.empty() ? error : fmt::format("{}: {}. Check the disk", path_, error);
}

std::string GroupDirectory::check_files(Time at) {
  if (std::string error = lookup_error(); !error.empty()) return error;
  if (disk_->has_failed_to_sync()) {
    return fmt::format("the node is stopping: sync of the directory {} failed", path_);
  }
  if (node_file_.store_error() != logged_store_error_) {
    logged_store_error_ = node_file_.store_error();
    if (logged_store_error_.empty()) {
      log_("info", fmt::format("{}/NODE was written", path_));
    } else {
      log_("warning", logged_store_error_ + "; the node keeps running and tries again");
    }
  }
  if (at < check_files_at_) return {};
  check_files_at_ = next_multiple(at, kCheckFilesInterval);
  const std::string lost = disk_->find_lost_file();
  if (lost.empty()) return {};
  return fmt::format(
      "the node is stopping: {} while the node was running, so a restart would not find what the "
      "node writes. Start it again, and the others repair what it lacks. If NODE is gone, and you "
      "have no copy, replace this node with '{} replace'",
      lost == "." ? fmt::format("the data directory {} was deleted, moved or replaced", path_)
                  : fmt::format("the file {}/{} was deleted, replaced or cut short", path_, lost),
      members_command_text(name_));
}

// Returns true if the files have more than an interrupted restore of `state` can leave. They then
// give away that NODE is an early copy, and must stay.
bool GroupDirectory::has_outgrown(const RestoredState& state, const WalConfig& config) const {
  const auto is_later = [&](const std::string& file) {
    return snapshot_index(file) > state.last.index;
  };
  if (std::ranges::any_of(disk_->list(), is_later)) return true;
  LogTail tail;
  const Recovered log =
      recover_log(*disk_, identity_, segment_file_bytes(config.segment_bytes), 0, tail);
  return log.hard_state.term > state.last.term + kSkippedTerms ||
         node_file_.predates_recovery(tail.last_batch);
}

std::optional<std::string> GroupDirectory::restore(const WalConfig& config) {
  // If a peer remembers a log of this node, NODE is an early copy, and the log must be repaired.
  if (to_restore_ && config.known_batch == 0 && !has_outgrown(*to_restore_, config)) {
    has_files_ = true;
    first_term_ = to_restore_->last.term;
    restorer_ = std::make_unique<Restorer>(*disk_, config, identity_, std::move(*to_restore_));
  }
  to_restore_.reset();
  if (restorer_ == nullptr) return "";
  if (!restorer_->has_ended()) return std::nullopt;
  disk_->set_client(nullptr);
  if (!restorer_->error().empty()) {
    return fmt::format("--restore: {}: {}. Start the node again with the same flags", path_,
                       restorer_->error());
  }
  restorer_ = nullptr;
  log_("info", fmt::format("restored directory={}", path_));
  return "";
}

void GroupDirectory::undo_first_start() {
  if (!had_node_file_ && !has_files_) node_file_.remove();
}

}  // namespace tally
