// Which cluster a client talks to. A client that is told the identity talks to no other. Any other
// client takes the identity that most answering nodes have, refuses a tie, and keeps its choice.
#pragma once

#include <functional>
#include <memory>
#include <utility>
#include <vector>

#include "net/identity/word.h"

namespace tally {

// What a client knows in advance, for all groups.
struct IdentityOptions {
  std::optional<std::set<uint64_t>> told = {};
  bool has_guessed_list = false;  // nobody misses a node at a default address
  std::function<void(const std::string&)> warn = {};
};

// What a node says about its group.
struct IdentityClaim {
  uint64_t identity = 0;  // 0: it knows none
  bool predates_identities = false;
  bool all_know_identities = false;  // no member runs a release that predates them
};

// The identity of one group. All connections of the client to this group share it.
class KeptIdentity {
 public:
  explicit KeptIdentity(
      std::shared_ptr<const IdentityOptions> options = std::make_shared<IdentityOptions>())
      : options_(std::move(options)) {}

  uint64_t value() const { return value_; }  // 0: none yet
  bool must_choose() const { return value_ == 0 && !options_->told; }
  // `claims` has the answers from a list of `listed_count` nodes. Returns false if `may_wait` and
  // more answers are needed. After a tie, or if no node knows an identity, value() stays 0.
  // REQUIRES: must_choose()
  bool choose(const std::vector<IdentityClaim>& claims, size_t listed_count, bool may_wait);
  // Returns true if the node may get requests.
  bool admit(const IdentityClaim& claim);
  // Says why a node with this identity is not admitted.
  std::string objection(uint64_t identity) const;

 private:
  std::shared_ptr<const IdentityOptions> options_;
  uint64_t value_ = 0;
  bool may_be_in_update_ = true;
};

}  // namespace tally
