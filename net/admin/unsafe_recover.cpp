#include "net/admin/unsafe_recover.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <chrono>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "core/json.h"
#include "core/packed.h"
#include "core/raft/new_group.h"
#include "core/raft/raft.h"
#include "core/records/records.h"
#include "core/session/snapshot.h"
#include "core/text.h"
#include "net/admin/recovery_guard.h"
#include "net/backup/restore.h"
#include "net/identity/node_file.h"
#include "storage/recovery.h"
#include "storage/wal.h"

namespace tally::tools {
namespace {

// Works on the data directory of a node that has survived the loss of most other nodes. Rewrites
// the directory so that this node is the only member of its group.
class Survivor final : private StorageClient {
 public:
  Survivor(Platform& platform, const ClusterFlags& flags) : platform_(platform), flags_(flags) {}
  // Stops the disk's worker threads before the log is destroyed, because they access the log's
  // memory.
  ~Survivor() override {
    if (disk_ == nullptr) return;
    disk_->set_client(nullptr);
    disk_->stop();
  }
  // Reads the data directory, and changes nothing. Returns an empty string on success, and
  // otherwise an error message.
  std::string open(const std::string& directory, uint64_t segment_bytes);
  // Removes all other nodes from the group. Returns an empty string on success, and otherwise an
  // error message.
  std::string remove_others();

  const NodeFile& node_file() const { return node_file_; }
  // Returns true if the file NODE lets a server start.
  bool has_usable_node_file() const {
    return node_file_.exists() && !node_file_.predates_recovery(wal_->durable_batch());
  }
  // Returns an error message if the group may still work.
  std::string check_others(const std::vector<uint64_t>& assumed_lost) const;

  // Returns true if open() has failed because of the command line.
  bool has_usage_error() const { return has_usage_error_; }
  const std::string& group() const { return flags_.group; }
  const Identity& identity() const { return identity_; }
  const Members& members() const { return members_; }
  // What is wrong with the log, or "" if it is undamaged.
  const std::string& damage() const { return damage_; }
  // The last entry of the log, or of its undamaged beginning.
  const EntryMark& last() const { return last_; }
  // Returns the path of the newest file of the log.
  std::string log_path() const { return directory_ + "/" + segment_name(wal_->end().segment); }

 private:
  void on_storage_done(bool durable, const std::string& error) override {
    durable_ = durable;
    error_ = error;
  }
  void on_snapshot_written(bool /*ok*/, const std::string& /*error*/) override {}
  void on_snapshot_read(const SnapshotId& /*id*/, uint64_t /*piece*/,
                        std::string /*data*/) override {}
  std::string read_owner();
  std::string check_flags();
  bool keep_undamaged_beginning(Recovered& recovered);
  std::string read_members(const Recovered& recovered);
  std::string check_founders() const;
  std::string write_and_wait(const StorageWrite& write);

  Platform& platform_;
  ClusterFlags flags_;
  Cluster cluster_;
  bool has_usage_error_ = true;
  std::string directory_;
  NodeFile node_file_;
  Identity identity_;
  std::unique_ptr<DataDirectory> disk_;
  std::unique_ptr<Wal> wal_;
  HardState hard_state_;
  EntryMark last_;
  Members members_;
  bool has_first_members_ = false;  // neither the snapshot nor the log names any
  std::string damage_;
  // The write that forms the new group. It may begin by copying the entries of a damaged log.
  StorageWrite write_;
  // True if the write to the log has succeeded, and false if it has failed. Empty until the write
  // is complete.
  std::optional<bool> durable_;
  std::string error_;
};

// Finds out whose directory this is. If NODE is lost, each file of the log says it, too.
std::string Survivor::read_owner() {
  std::string error = node_file_.load(platform_, directory_);
  if (!error.empty() && !node_file_.is_damaged()) return error;
  const std::string no_directory = fmt::format(
      "{} has no {}, so it is not the data directory of a node. If the node hosts "
      "several groups, name one of them with --group",
      directory_, node_file_.is_damaged() ? "readable NODE or log" : "file named NODE");
  // Opening a directory would create it.
  if (!has_node_file(platform_, directory_) &&
      platform_.read_file(directory_).status == FileContent::Status::kNotFound) {
    return no_directory;
  }
  OpenedDirectory opened = platform_.open_directory(directory_);
  if (opened.directory == nullptr) return opened.error;
  disk_ = std::move(opened.directory);
  node_file_.store_in(*disk_);
  if (node_file_.exists()) {
    identity_ = node_file_.identity();
    return {};
  }
  for (const std::string& file : disk_->list()) {
    std::string bytes;
    if (segment_number(file)) disk_->read(file, 0, kSegmentRecordBytes, bytes);
    for_each_record(bytes, [&](size_t /*offset*/, const RecordView& record) {
      if (SegmentHeader header; to_segment_header(record, header)) identity_ = header.identity;
      return false;
    });
  }
  if (!disk_->lookup_error().empty()) return directory_ + ": " + disk_->lookup_error();
  return identity_.node_id == kNoNode ? no_directory : "";
}

// A flag that contradicts the directory means that the operator has another one in mind.
std::string Survivor::check_flags() {
  if (node_file_.exists()) {
    if (!flags_.has_cluster) flags_.cluster = node_file_.cluster();
    if (!flags_.has_group) flags_.group = node_file_.group();
  }
  if (name_id(flags_.cluster) != identity_.cluster_id ||
      name_id(flags_.group) != identity_.group_id) {
    return fmt::format(
        "{} does not belong to the cluster '{}' and the group '{}'. Check --cluster and --group",
        directory_, flags_.cluster, flags_.group);
  }
  std::string error = parse_cluster(platform_, flags_, cluster_);
  if (!error.empty()) return error;
  if (!flags_.has_peers) cluster_.nodes.clear();
  const auto& told = cluster_.identity_options->told;
  const uint64_t own = node_file_.group_identity();
  if (told && own != 0 && !told->contains(own)) {
    return fmt::format("{} has the identity {}, which --identity or TALLY_IDENTITY does not name",
                       directory_, identity_text(own));
  }
  if (node_file_.exists() ||
      std::ranges::count(cluster_.nodes, identity_.node_id, &PeerAddress::id) > 0) {
    return {};
  }
  return fmt::format(
      "{}/NODE is damaged or missing. To write it again, give the --peers with which node {} is "
      "started",
      directory_, identity_.node_id.value());
}

std::string Survivor::open(const std::string& directory, uint64_t segment_bytes) {
  directory_ = directory;
  std::string error = read_owner();
  if (error.empty()) error = check_flags();
  if (!error.empty()) return error;
  has_usage_error_ = false;
  if (!disk_->lock()) {
    const DataDirectory::LockFailure why = disk_->lock_failure();
    if (!why.is_locked_elsewhere) return fmt::format("{}: {}", directory, why.error);
    return fmt::format("node {} is still running: stop it first", identity_.node_id.value());
  }
  wal_ = std::make_unique<Wal>(
      *disk_, WalConfig{.segment_bytes = segment_bytes, .known_batch = node_file_.batch()});
  Recovered recovered = wal_->recover(identity_, this);
  const bool is_restoring = node_file_.is_new() && node_file_.restored_from() != 0;
  if (is_restoring && !recovered.snapshot && recovered.entries.empty() &&
      recovered.outcome != Recovered::Outcome::kRefused) {
    return fmt::format(
        "this node has not finished restoring a backup into {0}. Empty {0}, but keep the "
        "directories of other groups. Then start the node with --bootstrap, the same --restore, "
        "and only itself in --peers",
        directory_);
  }
  switch (recovered.outcome) {
    case Recovered::Outcome::kIntact: break;
    case Recovered::Outcome::kEmpty: return "the log is empty, so there is nothing to recover";
    case Recovered::Outcome::kRefused: return recovered.message;
    case Recovered::Outcome::kDamaged:
      damage_ = wal_->damage();
      if (keep_undamaged_beginning(recovered)) break;
      return fmt::format(
          "the log of this node is damaged from its beginning, and no snapshot is usable. Use "
          "another surviving node, or an undamaged copy of this directory. Details: {}",
          damage_);
  }
  hard_state_ = recovered.hard_state;
  // The other founders have skipped terms, which this node may not have written yet.
  if (is_restoring)
    hard_state_.term = std::max(hard_state_.term, recovered.base.term + kSkippedTerms);
  last_ = recovered.base;
  if (!recovered.entries.empty()) {
    const Entry& last = recovered.entries.back();
    last_ = {last.index, last.term, last.log_time};
  }
  return read_members(recovered);
}

// Replaces the entries in `recovered` by those before the damage. Returns false if neither an entry
// nor a snapshot is left.
bool Survivor::keep_undamaged_beginning(Recovered& recovered) {
  const EntryMark base = recovered.snapshot ? recovered.snapshot->last : EntryMark{};
  std::vector<Entry> entries = undamaged_entries(*disk_, identity_, base);
  // The log of an unfinished repair may have them all. Rewriting it would only endanger them.
  if (!entries.empty() && !recovered.entries.empty() &&
      entries.back() == recovered.entries.back()) {
    return true;
  }
  write_.reset = base;
  write_.entries = entries;
  recovered.base = base;
  recovered.entries = std::move(entries);
  return recovered.snapshot || !recovered.entries.empty();
}

// Copies the list of members from the snapshot in `pieces` into `members`, if the snapshot has such
// a list. Returns an empty string on success, and otherwise an error message.
// The list is in the first item. The others are left alone, because only the node's own program may
// know its state machine.
std::string load_members(const std::vector<std::string>& pieces, Members& members) {
  PackedReader reader(pieces.front());
  reader.text();
  if (!reader.ok()) return "its first item is not valid";
  SnapshotLoader loader{Records()};
  std::string error =
      loader.add(pieces.front().substr(0, pieces.front().size() - reader.rest().size()));
  if (!error.empty()) return error;
  if (!loader.members().list().empty()) members = loader.members();
  return {};
}

// Only NODE names the founders, so without it, --peers must. A list that is too short would pass
// the guard, and split a healthy group. What is left of the file, and the last vote, may expose it.
std::string Survivor::check_founders() const {
  const FileContent file = platform_.read_file(directory_ + "/NODE");
  if (file.status == FileContent::Status::kFailed) return directory_ + "/NODE: " + file.error;
  const std::string& remains = file.bytes;
  constexpr std::string_view kVoterLine = "\nvoters: ";
  size_t count = 0;
  for (size_t at = 0; (at = remains.find(kVoterLine, at)) != std::string::npos; ++at) ++count;
  const NodeId vote = hard_state_.voted_for;
  const bool has_voted = vote != kNoNode && vote != kForgottenVote;
  if (count > members_.list().size() || (has_voted && members_.find(vote) == nullptr)) {
    return "the group has members that --peers does not list. Give the whole list";
  }
  flags_.console.print_error(
      "tallyctl: warning: without NODE, only --peers says who the members are. If it leaves one "
      "out, this command can split a group that still works\n");
  return {};
}

// Finds out which members the group has according to this node's snapshot and log.
std::string Survivor::read_members(const Recovered& recovered) {
  if (recovered.snapshot) {
    const std::string error = load_members(recovered.pieces, members_);
    if (!error.empty()) return fmt::format("the snapshot cannot be loaded: {}", error);
  }
  for (const Entry& entry : recovered.entries) {
    if (entry.type != EntryType::kMembers) continue;
    std::optional<Members> members = Members::decode(entry.data.view());
    if (!members) {
      return fmt::format("the member list in log entry {} cannot be decoded", entry.index.value());
    }
    members_ = *std::move(members);
  }
  has_first_members_ = members_.list().empty();
  RaftConfig first;
  first.voters = node_file_.voters();
  if (!node_file_.exists()) {
    for (const PeerAddress& node : cluster_.nodes) first.voters.push_back(node.id);
  }
  if (has_first_members_) members_ = initial_members(first);
  if (has_first_members_ && !node_file_.exists()) {
    if (std::string error = check_founders(); !error.empty()) return error;
  }
  if (members_.find(identity_.node_id) == nullptr) {
    if (!damage_.empty()) {
      return fmt::format(
          "the undamaged part of the log does not name node {} as a member. Use another node. "
          "Details: {}",
          identity_.node_id.value(), damage_);
    }
    return fmt::format("node {} does not belong to its group any more, so its data is outdated",
                       identity_.node_id.value());
  }
  if (members_.all().size() == 1 && damage_.empty() && has_usable_node_file()) {
    return fmt::format("node {} is the only member of its group, so there is nothing to recover",
                       identity_.node_id.value());
  }
  return {};
}

std::string Survivor::remove_others() {
  const Member self{.id = identity_.node_id,
                    .directory_id = identity_.directory_id,
                    .address = members_.find(identity_.node_id)->address};
  if (!node_file_.exists()) {
    std::vector<uint64_t> voters;
    for (const PeerAddress& node : cluster_.nodes) voters.push_back(node.id.value());
    std::ranges::sort(voters);
    // After a change, --peers need not list the founders. A node that has joined knows none either.
    if (!has_first_members_) voters.clear();
    node_file_.create(identity_, flags_.cluster, flags_.group, voters);
  }
  // A server would begin a restore again if the file said that the node is new.
  if (node_file_.batch() == 0) node_file_.record_batch_count(wal_->durable_batch());
  // Remove the other members from the file NODE first, and then from the log. The order matters,
  // because this command refuses to run once the log lists only one member, and the file knows of
  // that recovery. So the operator can repeat an interrupted command.
  node_file_.become_sole_member(self, members_.all());
  std::string error = node_file_.wait_until_stored();
  if (!error.empty()) return error;

  // Make this node the only member, by writing an ordinary membership change to its log. No other
  // node is asked to agree.
  NewGroup group = form_new_group(std::max(hard_state_.term, last_.term), last_, members_, self);
  const LogIndex members_index = group.entries.back().index;
  write_.hard_state = group.hard_state;
  for (Entry& entry : group.entries) write_.entries.push_back(std::move(entry));
  if (node_file_.kind().empty() || node_file_.kind() == Records().name()) {
    const Entry last = write_.entries.back();
    write_.entries.push_back(skip_versions_entry({last.index, last.term, last.log_time}, last.term,
                                                 platform_.wall_time()));
  }
  wal_->count_recovery();
  error = write_and_wait(write_);
  // The damaged files stay until this write, so an interrupted command finds them again.
  if (error.empty() && !damage_.empty()) {
    error =
        write_and_wait({.hard_state = group.hard_state, .entries = {}, .completes_repair = true});
  }
  if (!error.empty()) return error;
  node_file_.record_batch_count(wal_->durable_batch());
  node_file_.store_members({members_index, {self}});
  node_file_.store_batch_counts();
  return node_file_.wait_until_stored();
}

std::string Survivor::write_and_wait(const StorageWrite& write) {
  durable_.reset();
  wal_->write(write);
  while (!durable_) {
    if (wal_->is_full()) return "the disk is full: free some space, and repeat the command";
    platform_.poll(platform_.now() + std::chrono::milliseconds(10), Poll::kAll);
  }
  return error_;
}

std::string Survivor::check_others(const std::vector<uint64_t>& assumed_lost) const {
  StoppedNode self{.id = identity_.node_id,
                   .is_damaged = !damage_.empty(),
                   .last_index = last_.index,
                   .can_start = has_usable_node_file(),
                   .identity = has_usable_node_file() ? node_file_.group_identity() : 0,
                   .members = members_,
                   .addresses = node_file_.addresses()};
  for (const Member& member : members_.all()) self.addresses.push_back(member);
  for (const PeerAddress& node : cluster_.nodes) {
    self.addresses.push_back({.id = node.id, .address = node.address});
  }
  // A damaged log may have lost a change of the members.
  const MemberList stored = node_file_.members();
  self.addresses.insert(self.addresses.end(), stored.members.begin(), stored.members.end());
  if (stored.index > last_.index && !stored.members.empty()) self.members = Members(stored.members);
  for (const uint64_t id : assumed_lost) {
    if (NodeId(id) != self.id && self.members.find(NodeId(id)) != nullptr) continue;
    return fmt::format("--assume-lost: node {} is none of the other members", id);
  }
  return check_majority_lost(flags_, cluster_, self, assumed_lost);
}

std::vector<uint64_t> others(const Survivor& survivor) {
  std::vector<uint64_t> ids;
  for (const Member& member : survivor.members().all()) {
    if (member.id != survivor.identity().node_id) ids.push_back(member.id.value());
  }
  return ids;
}

void print_plan(const Console& console, const Survivor& survivor, const UnsafeRecoverFlags& flags) {
  const uint64_t self = survivor.identity().node_id.value();
  const std::string left = others(survivor).empty() ? "" : nodes_text(others(survivor));
  const uint64_t last = survivor.last().index.value();
  console.print("This command affects only the group '{}'.\n", survivor.group());
  if (!survivor.has_usable_node_file()) {
    console.print("The file NODE is {}, and will be written again.\n",
                  survivor.node_file().exists() ? "outdated" : "damaged or missing");
    if (left.empty() && survivor.damage().empty()) {
      return console.print(
          "The log is intact up to its last entry, {}, and will be kept.\nNothing was changed. To "
          "continue, repeat the command with --accept-data-loss.\n",
          last);
    }
  }
  if (survivor.damage().empty()) {
    console.print(
        "The log of node {} ends at entry {} (term {}). The node last wrote to it at {}.\n", self,
        last, survivor.last().term.value(),
        flags.written_at ? flags.written_at(survivor.log_path()) : "an unknown time");
  } else {
    console.print(
        "The log of node {} is damaged: {}.\nIts undamaged beginning ends at entry {} (term {}). "
        "The rest will be deleted, so copy the directory first.\n",
        self, printable(survivor.damage()), last, survivor.last().term.value());
  }
  console.print("If you continue, node {} will form a new group on its own{}:\n", self,
                left.empty() ? "" : ", without " + left);
  console.print(
      "- All entries after {} will be lost, including any acknowledged increments in them. If your "
      "monitoring has seen a higher value of tally_index{{what=\"commit\"}}, the difference is the "
      "number of lost entries.\n",
      last);
  console.print(
      "- Increments that were never acknowledged may take effect if this log contains them.\n");
  if (left.empty()) {
    return console.print(
        "Nothing was changed. To continue, repeat the command with --accept-data-loss.\n");
  }
  console.print(
      "- The data of {} will become useless. Continue only if so many nodes are lost for good that "
      "no majority will ever come back.\n",
      left);
  console.print(
      "Nothing was changed. If other nodes have survived, run this command on them as well. Choose "
      "the node whose last entry has the highest term. If the terms are equal, choose the one with "
      "the highest last index. Then repeat the command on that node with --accept-data-loss.\n");
}

void print_done(const Console& console, const std::string& group, uint64_t self,
                const std::vector<uint64_t>& left) {
  console.print(
      "Node {} is now the only member of a new group. Start it as usual. Then start new nodes with "
      "empty data directories and --join, and add them with '{} add ID=HOST:PORT'.\n",
      self, members_command_text(group));
  console.print(
      "The group has a new identity. Restart its clients with the word that 'tallyctl identity' "
      "prints with only this node in --peers.\n");
  if (left.empty()) return;
  console.print(
      "Delete the data {} of {} {}. If a former member starts with its old data and reaches node "
      "{}, it will be refused and will stop.\n",
      left.size() == 1 ? "directory" : "directories", nodes_text(left),
      group_subdirectory_hint(group), self);
}

}  // namespace

int unsafe_recover(Platform& platform, const ClusterFlags& cluster,
                   const UnsafeRecoverFlags& flags) {
  const Console& console = cluster.console;
  Survivor survivor(platform, cluster);
  const Listing below = has_node_file(platform, flags.directory)
                            ? Listing()
                            : platform.list_directories(flags.directory);
  const bool is_parent = std::ranges::count(below.names, cluster.group) > 0;
  const std::string directory = flags.directory + (is_parent ? "/" + cluster.group : "");
  std::string error = below.error.empty() ? survivor.open(directory, flags.segment_bytes)
                                          : flags.directory + ": " + below.error;
  const int exit = survivor.has_usage_error() ? kExitUsage : kExitNotApplied;
  if (error.empty()) error = survivor.check_others(flags.assumed_lost);
  const EntryMark last = survivor.last();
  const std::vector<uint64_t> left = others(survivor);
  if (error.empty() && flags.accepts_loss) error = survivor.remove_others();
  const uint64_t self = survivor.identity().node_id.value();
  if (cluster.json) {
    const char* outcome = !error.empty() ? "not_applied" : flags.accepts_loss ? "ok" : "planned";
    console.print_json({{"outcome", outcome},
                        {"reason", error.empty() ? "none" : error},
                        {"node", self},
                        {"last_index", last.index.value()},
                        {"last_term", last.term.value()},
                        {"left_behind", Json::array_of(left)},
                        {"damage", Json::null_if_empty(survivor.damage())}});
  } else if (error.empty() && flags.accepts_loss) {
    print_done(console, survivor.node_file().group(), self, left);
  } else if (error.empty()) {
    print_plan(console, survivor, flags);
  }
  if (error.empty()) return kExitDone;
  console.print_error("tallyctl: {}\n", printable(error));
  return exit;
}

}  // namespace tally::tools
