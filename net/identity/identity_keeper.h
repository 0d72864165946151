// IdentityKeeper: runs the agreement on a group's identity (net/identity/identity_agreement.h) on
// one node. It keeps the node's record in the file NODE, and reports it in LogProgress messages.
#pragma once

#include <optional>

#include "core/raft/raft.h"
#include "net/identity/identity_agreement.h"
#include "net/identity/node_file.h"

namespace tally {

class IdentityKeeper {
 public:
  // `file` must outlive this object.
  explicit IdentityKeeper(NodeFile& file) : file_(file) {}

  void on_progress(NodeId peer, const net::LogProgress& progress);
  // Call this after each step of the node. Returns true if the peers need a new report.
  bool step(const Raft& raft);
  // Returns true if step() has waited for the file NODE, and can go on.
  bool can_continue() const { return waits_for_file_ && file_.is_stored(); }
  void fill_in(net::LogProgress& progress) const;

 private:
  NodeFile& file_;
  IdentityAgreement agreement_;
  std::optional<IdentityReport> report_;  // what this node may tell its peers
  bool waits_for_file_ = false;
};

}  // namespace tally
