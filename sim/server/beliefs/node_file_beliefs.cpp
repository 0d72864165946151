#include "sim/server/beliefs/node_file_beliefs.h"

#include <google/protobuf/text_format.h>

#include <algorithm>
#include <utility>

namespace tally::sim {
namespace {

void report_unstored(const GroupView& view, std::string_view what) {
  view.violate(Oracle::kDurability, "the file NODE is not on the disk as its node believes", what);
}

bool is_whole(std::string_view text) {
  return text.ends_with(checksum_line(text.substr(0, text.rfind("# checksum"))));
}

// Leaves out the addresses, and the counts unless `has_counts`. Both may wait for a later write.
std::string binding_part(net::NodeFile file, bool has_counts) {
  file.clear_addresses();
  if (has_counts) return file.SerializeAsString();
  file.set_batch(std::min<uint64_t>(file.batch(), 1));
  for (net::NodeFile::Peer& peer : *file.mutable_peers()) {
    peer.clear_batch();
    peer.clear_batch_proof();
  }
  return file.SerializeAsString();
}

}  // namespace

bool NodeFileBeliefs::read_disk(const GroupView& view) {
  const SimDisk& disk = view.host.disk();
  const uint64_t count = disk.durable_name_change_count();
  if (std::exchange(name_change_count_, count) == count) return false;
  const std::string name = std::string(view.prefix) + "NODE";
  const std::string_view media = disk.media(name).value_or("");
  if (media == text_) return false;
  text_ = media;
  const std::string text = text_.empty() || is_whole(text_) ? text_ : disk.undamaged(name);
  if (!is_whole(text) || !google::protobuf::TextFormat::ParseFromString(text, &stored_)) {
    stored_.Clear();
  }
  return true;
}

void NodeFileBeliefs::check(const GroupView& view, bool is_thorough) {
  const NodeFile& file = view.file();
  if (!file.exists()) return;
  is_thorough |= std::exchange(was_stored_, file.is_stored()) != file.is_stored();
  if (file.is_stored() && is_thorough) check_content(view);
  if (file.has_stored_batch() && stored_.batch() == 0) {
    report_unstored(view, "believes that NODE tells of its log");
  }
  if (!view.group.is_serving()) return;
  // A change is being written, or its write has failed within the last second.
  const bool rests = !file.is_stored() && !view.group.disk().is_changing("NODE");
  resting_since_ = rests ? std::min(resting_since_, view.host.clock()) : kNever;
  if (rests && view.host.clock() - resting_since_ > ms(1000)) {
    report_unstored(view, "has stopped trying to write NODE");
  }
  check_members(view, is_thorough);
}

// A file that counts as stored is on the disk. After a planned stop, so are its counts.
void NodeFileBeliefs::check_content(const GroupView& view) const {
  const Server& server = view.host.server();
  const bool has_stopped = server.phase() == Server::Phase::kEnded && server.failure().empty();
  const net::NodeFile& believed = view.file().content();
  if (binding_part(believed, has_stopped) == binding_part(stored_, has_stopped)) return;
  report_unstored(view, has_stopped
                            ? "has stopped without storing all that it knows in NODE"
                            : "believes that NODE is stored, but its disk has another content");
}

// The file gets a list of members, with their directories, in the turn in which the node knows that
// the list is committed, and no earlier.
void NodeFileBeliefs::check_members(const GroupView& view, bool is_thorough) {
  const Raft& raft = view.raft();
  const NodeFile& file = view.file();
  const LogIndex index = file.members_index();
  const bool is_new = std::exchange(members_index_, index) != index;
  const bool is_committed = raft.members_index() <= raft.commit_index();
  if (is_new && index.value() != stored_.members_index() &&
      (!is_committed || index != raft.members_index())) {
    view.violate(Oracle::kMembers, "the file NODE has uncommitted members",
                 fmt::format("puts the members of entry {} into NODE", index.value()));
  }
  if (!is_committed || raft.members_index() == LogIndex(0) || index > raft.members_index()) return;
  if (index == raft.members_index() && !is_new && !is_thorough) return;
  const std::vector<Member> listed = file.members().members;
  for (const Member& member : raft.members().list()) {
    const bool is_tied = member.directory_id == 0 || member.id == raft.id() ||
                         member.directory_id == file.peer_directory_id(member.id);
    if (is_tied && std::ranges::count(listed, member) > 0) continue;
    view.violate(Oracle::kMembers, "the file NODE lacks a committed member",
                 fmt::format("does not have n{} in NODE as in its log", member.id.value()));
  }
  for (const Member& member : listed) {
    if (raft.members().find(member.id) != nullptr) continue;
    view.violate(Oracle::kMembers, "the file NODE keeps a removed member",
                 fmt::format("has n{} in NODE, but its log has removed it", member.id.value()));
  }
}

}  // namespace tally::sim
