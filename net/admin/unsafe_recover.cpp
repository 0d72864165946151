#include "net/admin/unsafe_recover.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <chrono>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "core/counter/counters.h"
#include "core/raft/new_group.h"
#include "core/raft/raft.h"
#include "core/records/records.h"
#include "core/session/snapshot.h"
#include "core/text.h"
#include "net/tcp/node_file.h"
#include "storage/recovery.h"
#include "storage/wal.h"

namespace tally::tools {
namespace {

// Works on the data directory of a node that has survived the loss of most other nodes. Rewrites
// the directory so that this node is the only member of its group.
class Survivor final : private StorageClient {
 public:
  explicit Survivor(Platform& platform) : platform_(platform) {}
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
  bool keep_undamaged_beginning(Recovered& recovered);
  std::string read_members(const Recovered& recovered);
  std::string write_and_wait(const StorageWrite& write);

  Platform& platform_;
  std::string directory_;
  NodeFile node_file_;
  Identity identity_;
  std::unique_ptr<DataDirectory> disk_;
  std::unique_ptr<Wal> wal_;
  HardState hard_state_;
  EntryMark last_;
  Members members_;
  std::string damage_;
  // The write that forms the new group. It may begin by copying the entries of a damaged log.
  StorageWrite write_;
  // True if the write to the log has succeeded, and false if it has failed. Empty until the write
  // is complete.
  std::optional<bool> durable_;
  std::string error_;
};

std::string Survivor::open(const std::string& directory, uint64_t segment_bytes) {
  directory_ = directory;
  std::string error = node_file_.load(platform_, directory);
  if (!error.empty()) return error;
  if (!node_file_.exists()) {
    return fmt::format(
        "{} has no file named NODE, so it is not the data directory of a node. If the node hosts "
        "several groups, name one of them with --group",
        directory);
  }
  identity_ = node_file_.identity();
  OpenedDirectory opened = platform_.open_directory(directory);
  if (opened.directory == nullptr) return opened.error;
  disk_ = std::move(opened.directory);
  node_file_.store_in(*disk_);
  if (!disk_->lock()) {
    const DataDirectory::LockFailure why = disk_->lock_failure();
    if (!why.is_locked_elsewhere) return fmt::format("{}: {}", directory, why.error);
    return fmt::format("node {} is still running: stop it first", identity_.node_id.value());
  }
  wal_ = std::make_unique<Wal>(
      *disk_, WalConfig{.segment_bytes = segment_bytes, .known_batch = node_file_.batch()});
  Recovered recovered = wal_->recover(identity_, this);
  switch (recovered.outcome) {
    case Recovered::Outcome::kIntact: break;
    case Recovered::Outcome::kEmpty: return "the log is empty, so there is nothing to recover";
    case Recovered::Outcome::kRefused: return recovered.message;
    case Recovered::Outcome::kDamaged:
      // The message ends with advice for a node that still has a group.
      damage_ = recovered.message.substr(0, std::min(recovered.message.find("; the node will be"),
                                                     recovered.message.find("; the term and the")));
      if (keep_undamaged_beginning(recovered)) break;
      return fmt::format(
          "the log of this node is damaged from its beginning, and no snapshot is usable. Use "
          "another surviving node, or an undamaged copy of this directory. Details: {}",
          damage_);
  }
  hard_state_ = recovered.hard_state;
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
std::string load_members(const std::vector<std::string>& pieces, const StateMachine& machine,
                         Members& members) {
  // The loader reads the snapshot into a new state machine of the same kind as `machine`. `machine`
  // itself is not changed.
  SnapshotLoader loader(machine);
  for (const std::string& piece : pieces) {
    std::string error = loader.add(piece);
    if (!error.empty()) return error;
  }
  if (!loader.members().list().empty()) members = loader.members();
  return {};
}

// Finds out which members the group has according to this node's snapshot and log.
std::string Survivor::read_members(const Recovered& recovered) {
  RaftConfig first;
  first.voters = node_file_.voters();
  members_ = initial_members(first);
  if (recovered.snapshot) {
    // The snapshot does not say which state machine has written it, so try both built-in ones.
    const std::string error = load_members(recovered.pieces, Counters(), members_);
    if (!error.empty() && !load_members(recovered.pieces, Records(), members_).empty()) {
      return fmt::format("the snapshot cannot be loaded: {}", error);
    }
  }
  for (const Entry& entry : recovered.entries) {
    if (entry.type != EntryType::kMembers) continue;
    std::optional<Members> members = Members::decode(entry.data.view());
    if (!members) {
      return fmt::format("the member list in log entry {} cannot be decoded", entry.index.value());
    }
    members_ = *std::move(members);
  }
  if (members_.find(identity_.node_id) == nullptr) {
    return fmt::format("node {} does not belong to its group any more, so its data is outdated",
                       identity_.node_id.value());
  }
  if (members_.all().size() == 1 && damage_.empty()) {
    return fmt::format("node {} is the only member of its group, so there is nothing to recover",
                       identity_.node_id.value());
  }
  return {};
}

std::string Survivor::remove_others() {
  const Member self{.id = identity_.node_id,
                    .directory_id = identity_.directory_id,
                    .address = members_.find(identity_.node_id)->address};
  // Remove the other members from the file NODE first, and from the log last. The order matters,
  // because this command refuses to run once the log lists only one member. If the command is
  // interrupted between the two steps, the log is unchanged, so the operator can simply repeat it.
  node_file_.become_sole_member(self, members_.all());
  std::string error = node_file_.wait_until_stored();
  if (!error.empty()) return error;

  // Make this node the only member, by writing an ordinary membership change to its log. No other
  // node is asked to agree.
  NewGroup group = form_new_group(std::max(hard_state_.term, last_.term), last_, members_, self);
  write_.hard_state = group.hard_state;
  for (Entry& entry : group.entries) write_.entries.push_back(std::move(entry));
  error = write_and_wait(write_);
  if (!error.empty() || damage_.empty()) return error;
  // The damaged files stay until this write, so an interrupted command finds them again.
  return write_and_wait({.hard_state = group.hard_state, .entries = {}, .completes_repair = true});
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

// A forced recovery can lose data, so it is only for groups that have lost their majority. Returns
// an error message if a majority of the voters, counting `survivor`, is still available. Otherwise,
// returns an empty string.
std::string check_majority_lost(Platform& platform, const Survivor& survivor, ClusterFlags flags) {
  flags.cluster = survivor.node_file().cluster();
  flags.group = survivor.node_file().group();
  // Collect the addresses of the other voters, from the command line and from this node's log.
  Cluster nodes;
  // An invalid flag, such as a mistyped --peers, must not prevent the recovery. In that case,
  // ignore the addresses from the flags, and use only those in the log.
  if (!parse_cluster(platform, flags, nodes).empty()) nodes.nodes.clear();
  const NodeId self = survivor.identity().node_id;
  const Members& members = survivor.members();
  for (const Member& member : members.all()) {
    if (member.address.empty()) continue;
    std::erase_if(nodes.nodes, [&](const PeerAddress& node) { return node.id == member.id; });
    nodes.nodes.push_back({member.id, member.address});
  }
  std::erase_if(nodes.nodes, [&](const PeerAddress& node) {
    return node.id == self || !members.is_voter(node.id);
  });
  if (nodes.nodes.empty()) return {};
  std::vector<uint64_t> running;
  std::vector<NodeId> with_self;
  if (survivor.damage().empty()) with_self.push_back(self);
  for (const NodeAnswer& answer : ask_status(nodes, std::chrono::milliseconds(1000))) {
    const std::string& role = answer.message.status().role();
    // Only nodes that can still vote help to form a majority. A "waiting" node has lost its data,
    // a "removed" node has left the group, and a damaged node waits for a leader.
    const bool is_damaged = answer.message.status().repairing();
    if (answer.error.empty() && role != "waiting" && role != "removed" && !is_damaged) {
      running.push_back(answer.id.value());
      with_self.push_back(answer.id);
    }
  }
  if (!members.has_quorum(with_self)) return {};
  return fmt::format(
      "the group has not lost its majority, because these nodes are running: {}. Start node {} as "
      "usual, without this command. A new group would lose acknowledged increments, and the other "
      "nodes would stop. If you still want a new group, stop the other nodes first",
      fmt::join(running, ", "), self.value());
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
  console.print("This command affects only the group '{}'.\n", survivor.node_file().group());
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
  Survivor survivor(platform);
  std::string error = survivor.open(find_group_directory(platform, flags.directory, cluster.group),
                                    flags.segment_bytes);
  // Choose the exit code for errors. Every data directory contains a file named NODE. If it is
  // missing, the user has given the wrong directory, which is a usage error.
  const int exit = survivor.node_file().exists() ? kExitNotApplied : kExitUsage;
  if (error.empty()) error = check_majority_lost(platform, survivor, cluster);
  const EntryMark last = survivor.last();
  const std::vector<uint64_t> left = others(survivor);
  if (error.empty() && flags.accepts_loss) error = survivor.remove_others();
  const uint64_t self = survivor.identity().node_id.value();
  if (cluster.json) {
    console.print(
        "{{\"outcome\":\"{}\",\"reason\":{},\"node\":{},\"last_index\":{},\"last_term\":{},"
        "\"left_behind\":[{}],\"damage\":{}}}\n",
        !error.empty()       ? "not_applied"
        : flags.accepts_loss ? "ok"
                             : "planned",
        error.empty() ? "\"none\"" : json_string(error), self, last.index.value(),
        last.term.value(), fmt::join(left, ","),
        survivor.damage().empty() ? "null" : json_string(survivor.damage()));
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
