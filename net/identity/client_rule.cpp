#include "net/identity/client_rule.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>

#include "core/check.h"

namespace tally {

bool KeptIdentity::choose(const std::vector<IdentityClaim>& claims, size_t listed_count,
                          bool may_wait) {
  CHECK(must_choose(), "a client changes its cluster");
  // A node without an identity has no say, unless its release shows that it is of another cluster.
  const bool are_old_apart = std::ranges::any_of(claims, &IdentityClaim::all_know_identities);
  std::map<uint64_t, size_t> counts;
  size_t most = 0;
  uint64_t winner = 0;
  for (const IdentityClaim& claim : claims) {
    if (claim.identity == 0 && !(claim.predates_identities && are_old_apart)) continue;
    const size_t count = ++counts[claim.identity];
    if (count >= most) winner = count > most ? claim.identity : 0;
    most = std::max(most, count);
  }
  if (may_wait && 2 * (counts.empty() ? claims.size() : most) <= listed_count) return false;
  value_ = winner;
  if (options_->has_guessed_list) listed_count = claims.size();
  if (value_ != 0 && 2 * most <= listed_count && options_->warn) {
    options_->warn(fmt::format(
        "only {} of the {} listed nodes confirmed the identity {}, so this may be another cluster. "
        "To be sure, give the client the word that 'tallyctl identity' prints (--identity)",
        most, listed_count, identity_text(value_)));
  }
  return true;
}

bool KeptIdentity::admit(const IdentityClaim& claim) {
  const auto& told = options_->told;
  if (claim.identity == 0) {
    return !told && (value_ == 0 || (may_be_in_update_ && claim.predates_identities));
  }
  if (value_ == 0 && told && told->contains(claim.identity)) value_ = claim.identity;
  if (claim.identity != value_) return false;
  if (claim.all_know_identities) may_be_in_update_ = false;
  return true;
}

std::string KeptIdentity::objection(uint64_t identity) const {
  if (identity == 0) {
    return "it does not know its cluster's identity: it is new, or runs a release before 0.3.0";
  }
  const std::string its = "its identity is " + identity_text(identity);
  if (value_ != 0) {
    return fmt::format(
        "it belongs to another cluster with the same name: {}, not {}; check the addresses", its,
        identity_text(value_));
  }
  return its + (options_->told
                    ? ", which --identity or TALLY_IDENTITY does not name: it belongs to another "
                      "cluster, or its group was added, restored or recovered since"
                    : ", but as many nodes belong to another cluster; choose one with --identity");
}

}  // namespace tally
