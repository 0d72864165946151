// PeerBeliefs compares what the nodes of one group believe about each other with the truth. It
// knows which data directory has sent each message, and what each directory has ever stored.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <unordered_map>
#include <vector>

#include "sim/server/beliefs/group_view.h"

namespace tally::sim {

class PeerBeliefs {
 public:
  // In these functions, `stored` is the durable file NODE of the node in `view`.
  void on_stored(const GroupView& view, const net::NodeFile& stored);
  // Call this when the node has other members in its log, even if the process has crashed since.
  void on_members(const Members& members);
  // Call this when the node and `peer` have accepted each other in a handshake.
  void on_reached(const GroupView& view, NodeId peer);
  void on_send(const GroupView& view, const Envelope& envelope);
  void on_receive(const GroupView& view, const net::NodeFile& stored, const Envelope& envelope);
  // Call this when the log has made `batch` durable, even if the process has crashed since.
  void on_durable(const GroupView& view, uint64_t batch);
  void check_receipts(const GroupView& view) const;
  void check_identity(const GroupView& view);
  // Returns true until the members change, or a node is started with --join.
  bool has_only_founders() const { return has_only_founders_; }

 private:
  struct Directory {
    NodeId id;
    bool is_founder = false;
    bool was_listed = false;       // a list of members in some log has had it
    bool has_told_of_log = false;  // its durable NODE has said that there is a log
    uint64_t durable_batch = 0;    // the highest
  };
  // A directory that has sent a message, and its durable batch when it first did.
  struct Origin {
    uint64_t directory_id = 0;
    uint64_t batch = 0;
  };
  struct Objection {
    std::string_view clause;
    std::string_view text;
  };

  Objection objection_to(const GroupView& view, const net::NodeFile& stored,
                         const Envelope& envelope, const Origin& origin);

  bool has_only_founders_ = true;
  std::map<uint64_t, Directory> directories_;                  // by their ids
  std::unordered_map<uint64_t, std::vector<Origin>> origins_;  // by the key of the message
  std::map<uint64_t, std::set<NodeId>> holders_;  // who has stored each proposal for the identity
  uint64_t identity_ = 0;                         // once any node has settled it
};

}  // namespace tally::sim
