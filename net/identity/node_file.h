// NodeFile: the file NODE, which is stored in every data directory. It contains the identity of the
// node to which the directory belongs, and information with which the nodes can detect that a disk
// was wiped or that a data directory is an old copy.
//
// net/identity/README.md has the rules, and storage/FORMAT.md says when each part is
// written.
//
// The file has a checksum. Without it, a single wrong digit in the stored id of a peer would make
// the node believe that the peer's disk was wiped.
//
// A change takes effect in memory at once, and is written in the background. A failed write is
// repeated until it succeeds. Whoever relies on a change must ask whether it is stored.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "core/node/storage.h"
#include "core/raft/member_lists.h"
#include "core/types.h"
#include "net/system/platform.h"
#include "net/tcp/net.pb.h"

namespace tally {

// Convert a member of the group into a protobuf message, and back.
net::Member to_message(const Member& member);
Member from_message(const net::Member& message);

// Returns true if `directory` contains a file NODE.
bool has_node_file(Platform& platform, const std::string& directory);
// Returns the last line of a file NODE whose other lines are `text`.
std::string checksum_line(std::string_view text);
// Finds the directory in which the Raft group `group` stores its files, by looking for the identity
// file "NODE". Looks in `data` first, and then in `data`/`group`. Returns `data` if the file is in
// neither place.
std::string find_group_directory(Platform& platform, const std::string& data,
                                 const std::string& group);

class NodeFile {
 public:
  // Reads the file named "NODE" in `directory`. Returns an empty string on success, and otherwise
  // an error message. A missing file is not an error: exists() then returns false.
  std::string load(Platform& platform, const std::string& directory);
  // Returns true if load() has failed because of the file's content.
  bool is_damaged() const { return is_damaged_; }
  // Must be called before the first change. `disk` must report nothing after this object is gone.
  void store_in(DataDirectory& disk) { disk_ = &disk; }
  // Returns true if all changes that were to be written are durable.
  bool is_stored() const { return stored_version_ == version_; }
  // Says why the last write has failed. Empty if it has succeeded.
  const std::string& store_error() const { return store_error_; }
  // Runs the event loop until is_stored() or until a write fails, and returns store_error(). For
  // programs that have nothing else to do.
  std::string wait_until_stored();
  // Returns true if the file durably says that this node has written a log.
  bool has_stored_batch() const { return has_stored_batch_; }
  // Returns false while what remember_peer() has learned about `peer` is not durable.
  bool has_stored_peer(NodeId peer) const { return !unstored_peers_.contains(peer); }
  bool exists() const { return content_.version() != 0; }
  // The content in memory, which may be newer than the file.
  const net::NodeFile& content() const { return content_; }

  // Creates the file at a node's first start.
  //
  // `voters` holds the ids of all nodes in the group, in ascending order. It is empty if this node
  // will join an existing group.
  // REQUIRES: !exists().
  void create(const Identity& identity, const std::string& cluster, const std::string& group,
              const std::vector<uint64_t>& voters);
  // Deletes the file, to undo a failed first start. The data directory gets a new id at the next
  // start.
  // REQUIRES: no peer has seen the old id, because a peer refuses a node whose directory id has
  // changed.
  void remove();
  // Returns an error message unless this data directory belongs to the node `identity`.
  std::string check(const Identity& identity) const;
  // Returns the identity of the node that owns the data directory. It consists of the node's
  // cluster, group and id, and the directory's id.
  // REQUIRES: exists().
  Identity identity() const;
  uint64_t directory_id() const { return content_.directory_id(); }
  // Returns the names of the cluster and of the group.
  // REQUIRES: exists().
  const std::string& cluster() const { return content_.cluster(); }
  const std::string& group() const { return content_.group(); }
  // Returns the name of the state machine whose data the directory contains, or an empty string if
  // none was recorded yet.
  const std::string& kind() const { return content_.kind(); }
  void set_kind(const std::string& kind);
  // What this node has stored about its group's identity (net/identity/identity_agreement.h).
  const net::IdentityRecord& identity_record() const { return content_.identity(); }
  void store_identity_record(const net::IdentityRecord& record);
  // Returns the identity of the group, or 0 if it is not settled.
  uint64_t group_identity() const {
    return identity_record().settled() ? identity_record().value() : 0;
  }
  // Returns a hash of the data directories of `members`, as far as they are known. It is not 0,
  // and does not reveal their ids. It serves as a fresh identity, so that a group whose nodes all
  // go back to release 1d7198a1, and forget theirs, usually gets the same one again.
  uint64_t fingerprint(const std::vector<Member>& members) const;
  // The checksum of the backup from which this node's group was founded, or 0.
  uint64_t restored_from() const { return content_.restored_from(); }
  void store_restored_from(uint64_t checksum);
  // Stores whether a majority has another state than this node, if that has changed.
  void store_outvoted(bool is_outvoted);
  // Returns true for a founder that has taken part in no election, and so has promised nothing.
  bool is_new() const { return !was_added() && batch() == 0; }
  // Returns true for a founder that does not know yet that all first members were new together.
  bool awaits_founders() const { return content_.awaits_founders(); }
  // Returns true if that has ended, and the file durably says so.
  bool has_stored_founding() const { return !awaits_founders() && !has_stored_wait_; }
  // Ends the wait. `founders` has the data directories that another founder knows, if any.
  void end_founding(const std::vector<Member>& founders);
  // Returns the first members with their data directories, as far as these are known.
  std::vector<Member> founders() const;
  // Returns true if this node needs no other for a quorum, as far as this file knows.
  bool is_sole_voter() const;
  // Returns the ids of all nodes whose data directories are known, including former members.
  std::vector<NodeId> known_peers() const;
  // The nodes that --peers has listed at the last start.
  std::vector<Member> addresses() const;
  // They are written to disk with the next change of the file.
  void set_addresses(const std::vector<Member>& nodes);
  // Returns the voters with which the group began. The result is empty if this node joined the
  // group later.
  std::vector<NodeId> voters() const;

  // Returns the list of members that store_members() has saved in the file. The list is empty if
  // the group has never changed its members.
  MemberList members() const;
  LogIndex members_index() const { return LogIndex(content_.members_index()); }
  // Writes the list of members to the file. A new node can have the id of an earlier member. The
  // file then remembers the data directory of the new node instead of the old one.
  //
  // Does nothing if the file already contains this list or a newer one. This happens if the node
  // has lost its log, and now reads old lists of members while it catches up.
  // REQUIRES: the list is committed, because the file cannot go back to an earlier list.
  void store_members(const MemberList& list);

  // Returns how many log writes (batches) this node is known to have made. If this returns 100 but
  // the log has only 90 batches, entries were lost.
  uint64_t batch() const { return content_.batch(); }
  // Returns true if `unsafe-recover` has run since this file was written, according to a log whose
  // newest batch is `log_batch`.
  bool predates_recovery(uint64_t log_batch) const;
  // Remembers that this node has made `batch` writes to its log. It saves the first nonzero count
  // to disk at once, as evidence that a log exists. Later counts wait for
  // store_batch_counts().
  void record_batch_count(uint64_t batch);
  // Nodes help each other to detect lost log entries. For example, a peer tells us "I have made 100
  // log writes", and we store that here. When it reconnects, we remind it of the 100. If its log
  // now has only 90 writes, it knows that entries are missing.
  struct PeerBatchCount {
    uint64_t number = 0;  // 0: no number is known
    std::string proof;    // the peer's signature, which shows that the number is not made up
  };
  // Returns how many batches of log entries a peer has written, according to its latest report (0
  // if there is none). `directory_id` identifies the peer's disk.
  PeerBatchCount peer_batch_count(uint64_t directory_id) const;
  // Remembers a peer's receipt, unless there is a newer one. Returns true if it belongs in the
  // file, and has another context than the one before.
  bool record_peer_batch_count(uint64_t directory_id, const PeerBatchCount& batch);
  // Saves how many log writes this node and each of its peers have made. After a restart, these
  // counts reveal if a log has lost data.
  void store_batch_counts();

  // Returns a signature for `batch`, the number of writes to our log. We send both to our peers.
  // After a restart, they send both back, and we compare the number with our log to detect lost
  // writes. The signature proves that a peer has not made the number up.
  // The result begins with `context`, which is signed too.
  // REQUIRES: exists(), and `context` is empty or has kContextBytes.
  std::string sign_batch_count(uint64_t batch, std::string_view context = {}) const;
  static constexpr size_t kContextBytes = 16;
  static bool has_context(std::string_view proof);
  // Returns true if `proof` is what sign_batch_count(batch) returns. Use this when a peer claims
  // that we had once made `batch` log writes.
  //
  // Older releases did not sign. So in the first run after an upgrade, any plausible count passes.
  // REQUIRES: exists()
  bool is_valid_proof(uint64_t batch, std::string_view proof) const;

  // Every data directory has a random id, which changes if the disk is wiped. Returns the id that
  // this node remembers for `peer`, or 0 if there is none.
  uint64_t peer_directory_id(NodeId peer) const;
  // Returns true if this node was added to a group that already existed.
  bool was_added() const { return content_.voters().empty(); }
  // Returns true if this node was started with --join and is not yet a voter, according to the
  // saved member list.
  bool is_waiting_to_join() const;
  // Returns true if `peer` may connect. A peer whose disk was wiped has forgotten its votes, so it
  // is normally refused until the group adds it again (the rules are in core/raft/members.h).
  // `directory_id` is the random id of the peer's data directory. It changes when the disk is
  // wiped. `peer_was_added` is true if the peer is not one of the group's original members.
  bool accepts(NodeId peer, uint64_t directory_id, bool peer_was_added) const;
  // Remembers which data directory `peer` uses, so that we notice if its disk is later wiped. Does
  // nothing if we already know its directory, or if it joined the group later (`peer_was_added`).
  // REQUIRES: the peer's handshake was accepted.
  void remember_peer(NodeId peer, uint64_t directory_id, bool peer_was_added);

  // Makes this node, `self`, the only member of a group with a new identity, which refuses all
  // former members. `members` is the old list, from the log. Used by `tallyctl unsafe-recover`.
  void become_sole_member(const Member& self, const std::vector<Member>& members);
  // Returns true if the node with this data directory was removed from the group by `tallyctl
  // unsafe-recover`.
  bool was_left_behind(uint64_t directory_id) const;

 private:
  void set_directory(net::NodeFile& content, NodeId id, uint64_t directory_id);
  void save(const net::NodeFile& content);
  void write();
  // Until the group is founded, a founder may begin again with an empty directory.
  bool may_meet_again() const { return awaits_founders() && is_new(); }
  const net::NodeFile::Peer* find_peer(NodeId peer) const;

  Platform* platform_ = nullptr;
  DataDirectory* disk_ = nullptr;
  std::string directory_;
  // The in-memory copy of the file. It can be newer than the file on disk, because frequently
  // changing counters are saved only from time to time.
  net::NodeFile content_;
  // Normally empty. If the loaded file comes from an older release and has no signing key, this
  // holds a newly generated key.
  std::string new_key_;
  // The receipts of peers whose addition is not committed yet, by directory id.
  std::map<uint64_t, PeerBatchCount> newcomers_;
  uint64_t version_ = 0;         // counts the calls of save()
  uint64_t stored_version_ = 0;  // the newest version that is durable
  bool has_new_counts_ = false;  // since the last save()
  bool has_stored_batch_ = false;
  bool has_stored_wait_ = false;
  bool is_damaged_ = false;
  std::map<NodeId, uint64_t> unstored_peers_;  // for each, the first version that names it
  std::string store_error_;
  std::unique_ptr<Pending> retry_;
};

}  // namespace tally
