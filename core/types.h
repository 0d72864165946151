// Basic types that all parts of Tally use: ids, positions in the log, and times.
#pragma once

#include <chrono>
#include <compare>
#include <cstdint>
#include <string_view>

namespace tally {

// An integer type for one kind of number, such as terms. Different kinds cannot be mixed, so code
// that confuses a term with a log index does not compile.
//
// Each kind has its own `Tag`, a type that is declared but never defined.
template <class Tag>
class Tagged {
 public:
  constexpr Tagged() = default;
  constexpr explicit Tagged(uint64_t value) : value_(value) {}

  constexpr uint64_t value() const { return value_; }
  constexpr auto operator<=>(const Tagged&) const = default;

  constexpr Tagged& operator++() {
    ++value_;
    return *this;
  }
  // Returns the value that is `distance` higher or lower.
  // REQUIRES: the result is not negative and fits into 64 bits.
  constexpr Tagged operator+(uint64_t distance) const { return Tagged(value_ + distance); }
  constexpr Tagged operator-(uint64_t distance) const { return Tagged(value_ - distance); }
  // Returns the distance from `other` to this value.
  // REQUIRES: `other` is not higher than this value.
  constexpr uint64_t operator-(Tagged other) const { return value_ - other.value_; }

 private:
  uint64_t value_ = 0;
};

// The number of a Raft term (thesis §3.3). The first election begins term 1. The value 0 means that
// there was no election yet.
using Term = Tagged<struct TermTag>;
// The index of an entry in the replicated log. The first entry has index 1. The value 0 stands for
// the position before the first entry.
using LogIndex = Tagged<struct LogIndexTag>;
// The number of a node in its group, which is at least 1. The value 0 (kNoNode) means "no node",
// for example if no leader is known.
using NodeId = Tagged<struct NodeIdTag>;
// The number that identifies the sender or receiver of a message. For a node, it equals the NodeId.
// For a client's connection, it is kFirstClient or higher.
using Endpoint = Tagged<struct EndpointTag>;
// A client's IP address as a number, or 0 if it is unknown or exempt from per-address limits. For
// IPv6, only the first half is stored, because clients can usually change the rest.
using Origin = Tagged<struct OriginTag>;

// A 128-bit value that is unique in practice: either random bits, or the hash of a text.
struct Bits128 {
  uint64_t high = 0;
  uint64_t low = 0;
  constexpr auto operator<=>(const Bits128&) const = default;
};

// The id of a client's session. A session lets the nodes recognise repeated requests. Anybody who
// knows the whole id can use the session. So logs and error messages show only `number`, and never
// `secret`.
struct SessionId {
  constexpr SessionId() = default;
  constexpr explicit SessionId(uint64_t its_number, Bits128 its_secret = {})
      : number(its_number), secret(its_secret) {}

  // The number of the session, which is the index of the log entry that opened it. 0 means no
  // session.
  uint64_t number = 0;
  // Random bits that the client has chosen, so that nobody else can guess the id and use the
  // session.
  Bits128 secret;

  constexpr auto operator<=>(const SessionId&) const = default;
};

inline constexpr Endpoint kFirstClient{uint64_t{1} << 32};
inline constexpr NodeId kNoNode{0};

constexpr Endpoint endpoint_of(NodeId node) { return Endpoint(node.value()); }
constexpr bool is_client(Endpoint endpoint) { return endpoint >= kFirstClient; }
// Returns the node that `endpoint` stands for.
// REQUIRES: !is_client(endpoint)
constexpr NodeId node_of(Endpoint endpoint) { return NodeId(endpoint.value()); }

// The roles of Raft. A pre-candidate asks the other nodes whether they would vote for it, before it
// starts a real election.
enum class NodeRole : uint8_t { kFollower, kPreCandidate, kCandidate, kLeader };

constexpr std::string_view to_string(NodeRole role) {
  switch (role) {
    case NodeRole::kFollower: return "follower";
    case NodeRole::kPreCandidate: return "pre-candidate";
    case NodeRole::kCandidate: return "candidate";
    case NodeRole::kLeader: return "leader";
  }
  return "?";
}

// The monotonic clock of a node. Every node has its own, so times of different nodes must never be
// compared.
struct NodeClock {
  using duration = std::chrono::nanoseconds;
  using rep = duration::rep;
  using period = duration::period;
  static constexpr bool is_steady = true;
};
using Duration = std::chrono::nanoseconds;
using Time = std::chrono::time_point<NodeClock, Duration>;
inline constexpr Time kNever = Time::max();

// The timestamp that the leader writes into every log entry, in nanoseconds since the first entry.
// It never goes back, and stands still while there is no leader.
//
// State machines and sessions use no other clock, so that all nodes see the same time.
using LogTime = Tagged<struct LogTimeTag>;

}  // namespace tally
