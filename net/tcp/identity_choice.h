// How a client decides which cluster it belongs to. The names of two clusters can be equal, and an
// address in the client's list can have gone to the other one. But their identities differ
// (net/server/identity_agreement.h).
//
// Before its first request, a client greets all nodes in its list, and chooses an identity from
// their replies. It keeps to this identity for as long as it exists. This file does no I/O.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "core/types.h"
#include "net/tcp/net.pb.h"

namespace tally {

// The first version of the message format whose nodes know identities.
inline constexpr uint32_t kFirstVersionWithIdentities = 13;

// A node in the client's list, and what has become of the client's greeting.
struct Witness {
  enum class State : uint8_t { kPending, kSilent, kAnswered };
  NodeId id;
  std::string address;
  State state = State::kPending;
  net::HelloReply reply = {};  // empty unless the state is kAnswered
};

// Returns the identity that the client must keep to, 0 if no identity deserves that, or nullopt if
// the client must wait for more replies. If `is_patient`, slow nodes are waited for.
//
// The identity of a majority of the list wins at once. Otherwise, the one with the most witnesses
// wins. A single witness counts only if it knows another node of the list, because it could be a
// foreign node while the client's own cluster is down.
std::optional<uint64_t> choose_identity(const std::vector<Witness>& witnesses, bool is_patient);

// Returns true if a client that has no identity may use the node `id`, which has none either: its
// cluster is new, or is being updated. It must not look like a stranger among the witnesses.
bool fits_without_identity(NodeId id, const std::vector<Witness>& witnesses);

// The identity that a client keeps to. All connections of the client to one group share it.
class KeptIdentity {
 public:
  // `has_guessed_list`: the client tries default addresses, so silence there means nothing.
  explicit KeptIdentity(bool has_guessed_list = false) : has_guessed_list_(has_guessed_list) {}

  bool has_guessed_list() const { return has_guessed_list_; }
  uint64_t value() const { return value_; }  // 0: none was chosen yet
  // REQUIRES: value() is 0.
  void choose(uint64_t value);
  // Returns true if the node that has sent `reply` may get requests, and learns from the reply.
  // Until an identity is chosen, only nodes without one may. Afterwards, a node without one may
  // only if it runs an older release.
  bool admit(const net::HelloReply& reply);
  // Says why a node with this identity is not admitted.
  std::string objection(uint64_t identity) const;

 private:
  const bool has_guessed_list_;
  uint64_t value_ = 0;
  // While a cluster is being updated, some of its nodes cannot name its identity.
  bool admits_older_release_ = true;
};

// Returns an identity as people see it: 16 hexadecimal digits.
std::string identity_text(uint64_t identity);

}  // namespace tally
