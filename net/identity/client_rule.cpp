#include "net/identity/client_rule.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <map>

#include "core/check.h"
#include "core/text.h"
#include "net/system/address.h"

namespace tally {
namespace {

constexpr size_t kAddressesBytesMax = 300;

// The nodes that answer for one cluster.
using Witnesses = std::vector<const IdentityClaim*>;

bool names(const IdentityClaim& claim, const std::string& address) {
  return std::ranges::any_of(claim.member_addresses, [&](const std::string& member) {
    return is_same_address(member, address);
  });
}

// Returns true if the node at `address` belongs to the cluster of `witnesses`. `own` is what that
// node has said itself, or null.
bool belongs_to(const Witnesses& witnesses, const std::string& address, const IdentityClaim* own) {
  return std::ranges::any_of(witnesses, [&](const IdentityClaim* witness) {
    return names(*witness, address) ||
           (own != nullptr && own->was_added && names(*own, witness->address));
  });
}

std::string doubt_text(const IdentityClaim& witness, size_t count, size_t listed_count) {
  const std::string others =
      fmt::format("{}", fmt::join(witness.member_addresses, ", ")).substr(0, kAddressesBytesMax);
  return fmt::format(
      "only {} of the {} listed addresses {} to this node's cluster{}, so it may be another "
      "cluster. If it is the right one, list only {} in --peers, or give --identity with the word "
      "that 'tallyctl identity' prints for that list",
      count, listed_count, count == 1 ? "belongs" : "belong",
      others.empty() ? "" : fmt::format(" (its other members are at {})", printable(others)),
      witness.address);
}

}  // namespace

bool KeptIdentity::choose(const std::vector<IdentityClaim>& claims,
                          const std::vector<std::string>& asked, bool may_wait) {
  CHECK(must_choose(), "a client changes its cluster");
  // Beside a node with an identity, one without has no say.
  const bool has_identity = std::ranges::any_of(claims, &IdentityClaim::identity);
  const auto has_say = [&](const IdentityClaim& claim) {
    return claim.identity != 0 || !has_identity;
  };
  std::map<uint64_t, Witnesses> clusters;
  size_t most_answers = 0;
  for (const IdentityClaim& claim : claims) {
    if (!has_say(claim)) continue;
    clusters[claim.identity].push_back(&claim);
    most_answers = std::max(most_answers, clusters[claim.identity].size());
  }
  if (may_wait && 2 * most_answers <= asked.size()) return false;

  std::vector<std::string> listed = options_->listed.empty() ? asked : options_->listed;
  if (options_->has_guessed_list) {
    listed.clear();
    for (const IdentityClaim& claim : claims) listed.push_back(claim.address);
  }
  size_t most = 0;
  std::optional<uint64_t> winner;
  for (const auto& [identity, witnesses] : clusters) {
    size_t count = 0;
    for (const std::string& address : listed) {
      const auto found = std::ranges::find(claims, address, &IdentityClaim::address);
      const IdentityClaim* own = found == claims.end() ? nullptr : &*found;
      count += own != nullptr && has_say(*own) ? own->identity == identity
                                               : belongs_to(witnesses, address, own);
    }
    if (count >= most) winner = count > most ? std::optional(identity) : std::nullopt;
    most = std::max(most, count);
  }
  if (2 * most <= listed.size()) winner.reset();
  value_ = winner.value_or(0);
  trusts_nameless_ = winner == 0u;
  doubt_ = winner || clusters.size() != 1
               ? ""
               : doubt_text(*clusters.begin()->second.front(), most, listed.size());
  return true;
}

bool KeptIdentity::admit(const IdentityClaim& claim) {
  const auto& told = options_->told;
  if (claim.identity == 0) return !told && value_ == 0 && trusts_nameless_;
  if (value_ == 0 && told && told->contains(claim.identity)) value_ = claim.identity;
  return claim.identity == value_;
}

std::string KeptIdentity::objection(uint64_t identity) const {
  if (is_unconfirmed()) return doubt_;
  if (identity == 0) return "it is new, and does not know its cluster's identity";
  const std::string its = "its identity is " + identity_text(identity);
  if (value_ != 0) {
    return fmt::format(
        "it belongs to another cluster with the same name: {}, not {}; check the addresses", its,
        identity_text(value_));
  }
  return its + (options_->told
                    ? ", which --identity or TALLY_IDENTITY does not name: it belongs to another "
                      "cluster, or its group was added, restored or recovered since"
                    : ", but other listed nodes belong to another cluster; choose one with "
                      "--identity");
}

}  // namespace tally
