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
// Returns the directory that holds the files of `group`. A process with one group uses `data`
// itself, and a process with several groups uses `data`/`group`. This function picks the directory
// that contains a file named "NODE". If both or neither do, it returns `data`.
std::string find_group_directory(const std::string& data, const std::string& group);

class NodeFile {
 public:
  // Reads the file named "NODE" in `directory`. Returns an empty string on success, and otherwise
  // an error message. A missing file is not an error: exists() then returns false.
  std::string load(const std::string& directory);
  bool exists() const { return content_.version() != 0; }

  // Creates the file when a node starts for the first time. `voters` contains the ids of all nodes
  // in the group, in ascending order. It is empty if the node will be added to a group that exists
  // already. Returns an empty string on success, and otherwise an error message.
  // REQUIRES: !exists().
  std::string create(const Identity& identity, const std::string& cluster, const std::string& group,
                     const std::vector<uint64_t>& voters);
  // Deletes the file, to undo a first start that has failed. The next start then gives the data
  // directory a new random id. A peer that knows the old id would refuse this node, so call this
  // only if no peer has seen the old id.
  void remove();
  // Checks that this data directory belongs to the node `identity`. Returns an empty string if so,
  // and otherwise an error message.
  //
  // `voters` holds the node ids from the option --peers. They must be the same as at the first
  // start, because nodes that disagree about the voters could elect two leaders. This check is
  // skipped once the members of the group have been changed.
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

  // A batch is one write to the log, and batches are numbered from 1. Returns the highest batch
  // number recorded for this node's log, or 0 if there is none. If the log on disk ends before this
  // batch, it has lost entries.
  uint64_t batch() const { return content_.batch(); }
  // Records that this node's log has reached the batch number `batch`. Returns an empty string on
  // success, and otherwise an error message.
  //
  // The first nonzero number is saved to disk at once, so that a lost log cannot be mistaken for a
  // log that was never written. Later numbers stay in memory until store_batches() is called.
  std::string see_batch(uint64_t batch);
  // How many writes (batches) a peer's log has, according to the peer's last report. This node
  // remembers the number for the peer, so that the peer can later notice if its log has shrunk. The
  // peer signs the number (`proof`), so that nobody can fool it with a made-up one.
  struct PeerBatch {
    uint64_t number = 0;  // 0: no number is known
    std::string proof;
  };
  // Returns how many writes a peer's log had at its last report. `directory_id` is the id of that
  // peer's data directory. This node tells the peer the number when it reconnects. If the peer's
  // log now has fewer writes, the peer knows that it has lost entries.
  PeerBatch peer_batch(uint64_t directory_id) const;
  // Remembers `batch`, a peer's newest report on the number of writes to its log. `directory_id` is
  // the id of that peer's data directory. Does nothing if no known peer has this id.
  void see_peer_batch(uint64_t directory_id, const PeerBatch& batch);
  // Saves to disk how many writes (batches) each node's log has, as far as this node knows. These
  // counts later reveal if this node or a peer has lost entries. Returns an empty string on
  // success, and otherwise an error message.
  std::string store_batches();
  // Like store_batches(), but writes the file in the background, so that a slow disk does not block
  // the node. Does nothing if the previous call is still writing. Returns an error message if the
  // previous call's write has failed, and otherwise an empty string.
  std::string begin_storing_batches();

  // Returns this node's signature for `batch`, the number of writes to its log. Peers store the
  // signed number, and send it back when this node reconnects. If the log then has fewer writes, it
  // has lost entries. The signature proves that the peer has not made the number up.
  // REQUIRES: exists()
  std::string prove_batch(uint64_t batch) const;
  // Returns true if this node can believe a peer that says "your log once had `batch` writes". The
  // peer must show `proof`, the signature that this node gave it earlier (see prove_batch()).
  //
  // If the loaded file had no signing key (`new_key_`), peers may have no valid proof. Until the
  // next restart, the node then believes any number that is not absurdly high.
  // REQUIRES: exists()
  bool is_proven(uint64_t batch, std::string_view proof) const;

  // Returns the id that the data directory of `peer` is expected to have, or 0 if it is not known.
  // This node learns the id when it first meets the peer, or from a committed list of members.
  uint64_t peer_directory_id(NodeId peer) const;
  // Returns true if this node was added to a group that already existed.
  bool was_added() const { return content_.voters().empty(); }
  // Returns true if this node was started with --join and still waits to become a voter. It waits
  // until store_members() has saved a list of members in which this node is a voter.
  bool waits() const;
  // Returns true if this node may accept `peer`. `directory_id` is the random id of the peer's data
  // directory. An unexpected id is refused: the peer has lost its data and may have forgotten its
  // votes. `peer_was_added` is true if the peer is not an original member. Its expected id then
  // comes from the list of members. accepts_directory() in core/raft/members.h has the exact rules.
  bool accepts(NodeId peer, uint64_t directory_id, bool peer_was_added) const;
  // Remembers the id of a peer's data directory when this node first meets the peer. A different id
  // later reveals that the peer has lost its data. Call this after accepting the peer's handshake.
  // Returns an empty string on success, and otherwise an error message.
  //
  // Does nothing if `peer_was_added` is true. Such a peer joined the group later, and its directory
  // id was recorded in the list of members at that time.
  std::string remember_peer(NodeId peer, uint64_t directory_id, bool peer_was_added);

  // Rewrites the file so that this node, `self`, is the only member of its group.
  // `tallyctl unsafe-recover` does this after a majority of the nodes was lost.
  //
  // `members` is the group's old list of members, read from the log. From now on, this node refuses
  // the other nodes in the list. Returns an empty string on success, and otherwise an error
  // message.
  std::string leave_others(const Member& self, const std::vector<Member>& members);
  // Returns true if `tallyctl unsafe-recover` has removed the node with this data directory from
  // the group (see leave_others()).
  bool has_left(uint64_t directory_id) const;

 private:
  static void set_directory(net::NodeFile& content, NodeId id, uint64_t directory_id);
  std::string save(const net::NodeFile& content);
  const net::NodeFile::Peer* find_peer(NodeId peer) const;

  std::string directory_;
  // The content of the file, kept in memory. It includes the number of writes to each node's log.
  // These numbers change often and are saved only from time to time, so they may be newer here than
  // on disk.
  net::NodeFile content_;
  // A newly generated secret key for prove_batch(). It is set only if the loaded file came from an
  // older release and had no key. store_batches() saves the key.
  //
  // While this is set, is_proven() does not check signatures, because the peers may not have
  // received anything signed with the new key yet.
  std::string new_key_;
  std::future<std::string> storing_;  // the result of the last begin_storing_batches()
};

}  // namespace tally
