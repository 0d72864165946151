#include "net/tcp/identity_choice.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>

#include "core/check.h"
#include "net/system/address.h"

namespace tally {
namespace {

// How well a node knows the other nodes in the client's list.
enum class Acquaintance : uint8_t {
  kNone,
  // It knows their ids, and is not connected to them. That is all that a node can show if they
  // have yet to join, or if the client uses other addresses than the nodes do.
  kMissesThem,
  kKnowsAnAddress,
};

bool is_of_older_release(const net::HelloReply& reply) {
  return reply.wire_version() < kFirstVersionWithIdentities;
}

Acquaintance acquaintance_of(const Witness& witness, const std::vector<Witness>& witnesses) {
  bool misses_one = false;
  bool is_contradicted = false;
  for (const Witness& other : witnesses) {
    if (other.id == witness.id) continue;
    const bool client_reaches = other.state == Witness::State::kAnswered;
    const bool has_own_cluster = other.reply.identity() != 0 || is_of_older_release(other.reply);
    is_contradicted = is_contradicted || (client_reaches && has_own_cluster);
    const bool is_running_founder = client_reaches && !other.reply.was_added();
    bool knows_id = false;
    for (const net::HelloReply::Neighbour& neighbour : witness.reply.neighbours()) {
      if (neighbour.id() != other.id.value()) continue;
      const auto& addresses = neighbour.addresses();
      // A founder that has called the witness, and goes on without it, has called the wrong node.
      if (is_running_founder && addresses.empty()) continue;
      knows_id = true;
      const auto is_same = [&](const auto& each) { return is_same_address(each, other.address); };
      if (std::any_of(addresses.begin(), addresses.end(), is_same)) {
        return Acquaintance::kKnowsAnAddress;
      }
      misses_one = misses_one || !neighbour.connected();
      is_contradicted = is_contradicted || (neighbour.connected() && !client_reaches);
    }
    // A node that the witness has never heard of may be the client's real cluster, unless it says
    // that it has come to join one.
    is_contradicted = is_contradicted || (!knows_id && !other.reply.was_added());
  }
  return misses_one && !is_contradicted ? Acquaintance::kMissesThem : Acquaintance::kNone;
}

struct Support {
  size_t witness_count = 0;
  Acquaintance acquaintance = Acquaintance::kNone;

  auto operator<=>(const Support&) const = default;
};

}  // namespace

std::optional<uint64_t> choose_identity(const std::vector<Witness>& witnesses, bool is_patient) {
  std::map<uint64_t, Support> supports;
  size_t without_count = 0;
  bool has_pending = false;
  for (const Witness& witness : witnesses) {
    has_pending = has_pending || witness.state == Witness::State::kPending;
    if (witness.state != Witness::State::kAnswered) continue;
    if (witness.reply.identity() == 0) {
      ++without_count;
      continue;
    }
    Support& support = supports[witness.reply.identity()];
    support.acquaintance = std::max(support.acquaintance, acquaintance_of(witness, witnesses));
    if (2 * ++support.witness_count > witnesses.size()) return witness.reply.identity();
  }
  if (supports.empty() && 2 * without_count > witnesses.size()) return 0;
  if (has_pending && is_patient) return std::nullopt;
  uint64_t winner = 0;
  Support best{1, Acquaintance::kNone};  // what a winner must surpass
  for (const auto& [identity, support] : supports) {
    if (support >= best) winner = support > best ? identity : 0;
    best = std::max(best, support);
  }
  // A foreign node also misses a new node of the client's cluster that has tried to join it.
  if (has_pending && best == Support{1, Acquaintance::kMissesThem}) return std::nullopt;
  if (winner == 0 && has_pending && without_count == 0) return std::nullopt;
  return winner;
}

bool fits_without_identity(NodeId id, const std::vector<Witness>& witnesses) {
  size_t count = 0;
  bool another_fits = false;
  for (const Witness& witness : witnesses) {
    if (witness.state != Witness::State::kAnswered || witness.reply.identity() != 0) continue;
    ++count;
    const bool knows_others = acquaintance_of(witness, witnesses) != Acquaintance::kNone;
    if (witness.id == id && (knows_others || is_of_older_release(witness.reply))) return true;
    another_fits = another_fits || knows_others;
  }
  return !another_fits && (count > 1 || witnesses.size() == 1);
}

void KeptIdentity::choose(uint64_t value) {
  CHECK(value_ == 0, "a client changes its cluster");
  value_ = value;
}

bool KeptIdentity::admit(const net::HelloReply& reply) {
  if (reply.identity() == 0) {
    return value_ == 0 || (admits_older_release_ && is_of_older_release(reply));
  }
  if (reply.identity() != value_) return false;
  if (reply.all_know_identities()) admits_older_release_ = false;
  return true;
}

std::string KeptIdentity::objection(uint64_t identity) const {
  if (identity == 0) {
    return "it does not know its cluster's identity: it is new, or belongs to another cluster";
  }
  if (value_ != 0) {
    return fmt::format(
        "it belongs to another cluster with the same name: its identity is {}, not {}; check the "
        "addresses",
        identity_text(identity), identity_text(value_));
  }
  return fmt::format(
      "it may belong to another cluster with the same name: too few of the other nodes in --peers "
      "confirm its identity {}. If it is the right node, list only the nodes of its cluster",
      identity_text(identity));
}

std::string identity_text(uint64_t identity) { return fmt::format("{:016x}", identity); }

}  // namespace tally
