// NodeFile: the file NODE, which is stored in every data directory. It contains the identity of the
// node to which the directory belongs, and information with which the nodes can detect that a disk
// was wiped or that a data directory is an old copy.
//
// If a disk was wiped, or its data was replaced by an old copy, the node has forgotten votes and
// log entries. If it continued to vote, committed entries could be lost. Two kinds of information
// reveal such a disk:
// - The random id of the data directory. When two nodes first meet, each stores the id of the
//   other. The id is durable before the node sends any message that depends on it.
// - How many batches the log contained. Each node stores this number for its own log and for the
//   logs of its peers. The file is updated every few minutes, and soon after a peer has started
//   or stopped. It cannot reveal a copy that was made after the last update.
//
// An attacker who has taken over the computer of a peer could return a false number, to make this
// node believe that its log is damaged. So the node adds a proof to each number that it tells its
// peers. It can create this proof only with a secret key in its file NODE, and believes a returned
// number only together with the right proof.
//
// The file has a checksum. Without it, a single wrong digit in the stored id of a peer would make
// the node believe that the peer's disk was wiped.
#pragma once

#include <cstdint>
#include <future>
#include <string>
#include <string_view>
#include <vector>

#include "core/node/storage.h"
#include "core/raft/member_lists.h"
#include "core/types.h"
#include "net/tcp/net.pb.h"

namespace tally {

// Convert a member of the group into a protobuf message, and back.
net::Member to_message(const Member& member);
Member from_message(const net::Member& message);

// Returns true if `directory` contains a file NODE.
bool has_node_file(const std::string& directory);
// Returns the directory that holds the files of `group`. Normally, this is `data` itself. But a
// process that hosts several groups gives each group a subdirectory, `data`/`group`. The
// subdirectory is returned if it contains a file named NODE, and `data` does not.
std::string find_group_directory(const std::string& data, const std::string& group);

class NodeFile {
 public:
  // Reads the file NODE in `directory`. Returns an empty string on success, and otherwise an error
  // message. If the file does not exist, this is not an error, and exists() returns false
  // afterwards.
  std::string load(const std::string& directory);
  bool exists() const { return content_.version() != 0; }

  // Creates the file when a node starts for the first time. `voters` contains the ids of all nodes
  // in the group, in ascending order. It is empty if the node will be added to a group that exists
  // already. Returns an empty string on success, and otherwise an error message.
  // REQUIRES: !exists().
  std::string create(const Identity& identity, const std::string& cluster, const std::string& group,
                     const std::vector<uint64_t>& voters);
  // Deletes the file NODE, to undo a first start that has failed. This is allowed only if no peer
  // can have stored the id of this data directory yet. The next start creates a new id, which such
  // a peer would refuse.
  void remove();
  // Checks that this data directory belongs to the node `identity`. Returns an empty string if so,
  // and otherwise an error message.
  //
  // Also checks that `voters`, the node ids in --peers, are the same as at the first start. If the
  // nodes disagreed about the voters, they could elect two leaders. This check is skipped once the
  // members of the group have been changed.
  std::string check(const Identity& identity, const std::vector<uint64_t>& voters) const;
  // Returns the identity of the node that owns the data directory. It consists of the node's
  // cluster, group and id, and the directory's id.
  // REQUIRES: exists().
  Identity identity() const;
  uint64_t directory_id() const { return content_.directory_id(); }
  // Returns the names of the cluster and of the group.
  // REQUIRES: exists().
  const std::string& cluster() const { return content_.cluster(); }
  const std::string& group() const { return content_.group(); }
  // Returns the voters with which the group began. The result is empty if this node joined the
  // group later.
  std::vector<NodeId> voters() const;

  // Returns the list of members that store_members() has saved in the file. The list is empty if
  // the group has never changed its members.
  MemberList members() const;
  // Writes the list of members to the file. A new node can have the id of an earlier member. The
  // file then remembers the data directory of the new node instead of the old one.
  //
  // Does nothing if the file already contains this list or a newer one. This happens if the node
  // has lost its log, and now reads old lists of members while it catches up.
  //
  // Returns an empty string on success, and otherwise an error message.
  // REQUIRES: the list is committed, because the file cannot go back to an earlier list.
  std::string store_members(const MemberList& list);

  // Returns the number of the newest batch that this node is known to have written to its log, or 0
  // if it has written none. If the log on disk ends before this batch, it has lost entries.
  uint64_t batch() const { return content_.batch(); }
  // Records that this node has made write number `batch` to its log. Returns an empty string on
  // success, and otherwise an error message.
  //
  // Only the very first number is saved to disk at once. If the node later finds its log empty, it
  // then knows that it has lost data. Later numbers stay in memory until store_batches() is called.
  std::string see_batch(uint64_t batch);
  // How far a peer has written its log, according to its last report. The peer numbers its writes,
  // and `number` is the latest one. `proof` is the peer's signature for this number. When the peer
  // reconnects, this node sends both back, so that the peer notices if it has lost log entries.
  struct PeerBatch {
    uint64_t number = 0;  // 0: no number is known
    std::string proof;
  };
  // Returns the log length that a peer last reported. The peer is identified by the id of its data
  // directory. When the peer reconnects, this node sends the length back. The peer can then tell
  // whether its own log has become shorter.
  PeerBatch peer_batch(uint64_t directory_id) const;
  // Remembers `batch`, the log length that a peer has just reported. `directory_id` is the id of
  // that peer's data directory. Does nothing if no known peer has this id.
  void see_peer_batch(uint64_t directory_id, const PeerBatch& batch);
  // Saves in the file NODE how long this node's log and its peers' logs are, as far as known. The
  // lengths are counted in batches of entries. Returns an empty string on success, and otherwise an
  // error message.
  std::string store_batches();
  // Starts to save the latest known lengths of this node's log and of its peers' logs. Unlike
  // store_batches(), it writes in the background, so that a slow disk does not block the node. Does
  // nothing if the previous background write is still running. Returns an error message if that
  // write has failed, and otherwise an empty string.
  std::string begin_storing_batches();

  // Signs `batch`, the number of the latest write to this node's log, with this node's secret key.
  // Peers store the number and the signature, and later send them back, so that this node can
  // notice if it has lost writes. The signature proves that the peer has not made the number up.
  // REQUIRES: exists()
  std::string prove_batch(uint64_t batch) const;
  // Checks the number of a write to this node's log, which a peer has sent back. Returns true if
  // `proof` is this node's own signature for the number `batch` (see prove_batch()). The peer then
  // cannot have made the number up.
  //
  // If this node has only just created its signing key (`new_key_`), peers have no valid signatures
  // yet. Any plausible number is then accepted.
  // REQUIRES: exists()
  bool is_proven(uint64_t batch, std::string_view proof) const;

  // Returns the id that the data directory of `peer` is expected to have, or 0 if it is not known.
  // This node learns the id when it first meets the peer, or from a committed list of members.
  uint64_t peer_directory_id(NodeId peer) const;
  // Returns true if this node was added to a group that already existed.
  bool was_added() const { return content_.voters().empty(); }
  // Returns true if this node was started with --join and still waits to become a voter, according
  // to the list of members in the file.
  bool waits() const;
  // Returns true if this node may accept `peer` with the data directory `directory_id`. A peer with
  // an unexpected directory is refused, because it has lost its data and may have forgotten its
  // votes. `peer_was_added` is true if the peer joined the group later. accepts_directory() in
  // core/raft/members.h has the exact rules.
  bool accepts(NodeId peer, uint64_t directory_id, bool peer_was_added) const;
  // Stores `directory_id` as the id of the peer's data directory, unless an id is already stored.
  // Call this after accepting the peer's handshake. Returns an empty string on success, and
  // otherwise an error message.
  //
  // Does nothing for a peer that joined the group later (`peer_was_added`), because the list of
  // members already contains the directory id of such a peer.
  std::string remember_peer(NodeId peer, uint64_t directory_id, bool peer_was_added);

  // Rewrites the file so that this node, `self`, is the only member of its group. `tallyctl
  // unsafe-recover` does this after most nodes were lost.
  //
  // `members` lists the former members, according to the log. If one of them comes back, this node
  // refuses it. Returns an empty string on success, and otherwise an error message.
  std::string leave_others(const Member& self, const std::vector<Member>& members);
  // Returns true if `tallyctl unsafe-recover` has removed the node with this data directory from
  // the group (see leave_others()).
  bool has_left(uint64_t directory_id) const;

 private:
  static void set_directory(net::NodeFile& content, NodeId id, uint64_t directory_id);
  std::string save(const net::NodeFile& content);
  const net::NodeFile::Peer* find_peer(NodeId peer) const;

  std::string directory_;
  // The content of the file, kept in memory. The file records how long the logs of this node and
  // its peers are. These lengths may be newer here than on disk, because store_batches() saves them
  // only from time to time.
  net::NodeFile content_;
  // A newly generated secret key for prove_batch(). It is set only if the loaded file had no key,
  // because an older release wrote it. store_batches() saves the key.
  //
  // Peers store this node's signatures and later send them back, but they may not have one from the
  // new key yet. So while this is set, is_proven() does not check signatures.
  std::string new_key_;
  std::future<std::string> storing_;  // the result of the last begin_storing_batches()
};

}  // namespace tally
