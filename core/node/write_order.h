// WriteOrder keeps the writes of a chain (see ClientRequest::follows_previous) in their order.
//
// A node may refuse one write and accept the next, for example if it has become the leader in
// between, and a message may be lost. The earlier write would then be sent again, and be executed
// last. So a node passes on a write of a chain only if it has passed on the one before, in the same
// term. "Passing on" means proposing or forwarding. Raft then commits the later only with the
// earlier.
#pragma once

#include <cstdint>
#include <map>

#include "core/wire/message.h"

namespace tally {

class WriteOrder {
 public:
  // Call this for every write that arrives. The functions below concern the last such write.
  void on_arrival(Endpoint from, const ClientRequest& request, Term term) {
    // A chain from a client arrives in one piece, so all clients can share one record. A chain from
    // a follower has consecutive ids, and may arrive in parts.
    const bool from_client = is_client(from);
    last_ = &writes_[from_client ? Endpoint(0) : from];
    const bool continues = last_->is_settled && last_->from == from && last_->term == term &&
                           (from_client || last_->request_id + 1 == request.request_id);
    is_in_order_ = continues || !request.follows_previous;
    *last_ = {from, request.request_id, term, false};
  }
  // Returns true if the write may be passed on.
  bool is_in_order() const { return is_in_order_; }
  // Says that the write was passed on or refused for good, so that the next need not wait for it.
  void settle() { last_->is_settled = is_in_order_; }

  // Call this if Raft has refused writes that were passed on to it.
  void on_refused() {
    for (auto& [sender, write] : writes_) write.is_settled = false;
  }

 private:
  struct Write {
    Endpoint from;
    uint64_t request_id = 0;
    Term term;
    bool is_settled = false;
  };
  std::map<Endpoint, Write> writes_;  // the last write of each node, and of all clients
  Write* last_ = nullptr;
  bool is_in_order_ = true;
};

}  // namespace tally
