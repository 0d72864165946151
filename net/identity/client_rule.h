// Which cluster a client talks to. A client that is told the identity talks to no other. Any other
// client trusts the cluster to which most of its listed addresses belong, and keeps that choice.
#pragma once

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "net/identity/word.h"

namespace tally {

// What a client knows in advance, for all groups.
struct IdentityOptions {
  std::optional<std::set<uint64_t>> told = {};
  // The addresses that the user has given, or that a trusted cluster has put in their place. Empty:
  // those that are asked.
  std::vector<std::string> listed = {};
  bool has_guessed_list = false;  // nobody misses a node at a default address
};

// What a node says about its group.
struct IdentityClaim {
  uint64_t identity = 0;     // 0: it knows none
  std::string address = {};  // at which the client has reached the node
  // The other members. A node that waits to be added names those that it expects to join.
  std::vector<std::string> member_addresses = {};
  bool was_added = false;
};

// The identity of one group. All connections of the client to this group share it.
class KeptIdentity {
 public:
  explicit KeptIdentity(
      std::shared_ptr<const IdentityOptions> options = std::make_shared<IdentityOptions>())
      : options_(std::move(options)) {}

  uint64_t value() const { return value_; }  // 0: none yet
  bool must_choose() const { return value_ == 0 && !options_->told; }
  // `claims` has the answers from the addresses `asked`. Returns false if `may_wait` and more
  // answers are needed. If no cluster is trusted, or its nodes know no identity, value() stays 0.
  // REQUIRES: must_choose()
  bool choose(const std::vector<IdentityClaim>& claims, const std::vector<std::string>& asked,
              bool may_wait);
  // Call this when a node that was admitted without an identity has got one.
  void learn(uint64_t identity) {
    if (must_choose()) value_ = identity;
  }
  // Returns true if the last choice has found no cluster to trust.
  bool trusts_nobody() const { return must_choose() && !trusts_nameless_; }
  // Returns true if one cluster has answered, but too few of the listed addresses belong to it.
  bool is_unconfirmed() const { return must_choose() && !doubt_.empty(); }
  // Returns true if the node may get requests.
  bool admit(const IdentityClaim& claim);
  // Says why a node with this identity is not admitted.
  std::string objection(uint64_t identity) const;

 private:
  std::shared_ptr<const IdentityOptions> options_;
  uint64_t value_ = 0;
  // The results of the last choice without an identity.
  bool trusts_nameless_ = false;
  std::string doubt_;
};

}  // namespace tally
