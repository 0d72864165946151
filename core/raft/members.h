// Members: the nodes that belong to a group, and what a quorum of them is.
//
// The members can change while the group runs. If the voters change, the change takes two log
// entries (joint consensus, thesis §4.3). The first entry begins the change: from then on, every
// decision needs a quorum of the old voters and a quorum of the new voters. When this entry is
// committed, the leader appends the second entry, which ends the change. So there is no moment at
// which the old voters and the new voters could decide without each other.
#pragma once

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/check.h"
#include "core/types.h"

namespace tally {

// Returns how many of `voter_count` voters are a majority, for example 3 of 5.
constexpr size_t majority_of(size_t voter_count) { return voter_count / 2 + 1; }
// Returns how many of `voter_count` voters can fail while the others are still a majority.
constexpr size_t tolerated_failures(size_t voter_count) { return (voter_count - 1) / 2; }

struct Member {
  NodeId id;
  // False: this member is a learner. It receives the log, but does not vote, and does not count
  // towards a quorum.
  bool votes = true;
  // The random id of the member's data directory. It lets other nodes detect and refuse a member
  // whose disk was wiped. 0 for founding members, whose ids are learned when they first connect.
  uint64_t directory_id = 0;
  // Where to reach this member, as HOST:PORT. Raft itself does not use it. If it is empty, the
  // address comes from the --peers option.
  std::string address = {};

  friend bool operator==(const Member&, const Member&) = default;
};

// Returns true if this node may accept a peer that comes with the data directory `found`.
//
// Every data directory has a random id. A node that has lost its data directory comes back with a
// new one, and has forgotten its votes and its log. So its peers refuse it until the group has
// removed the old node and added the new one.
//
// The other arguments are:
// - `known`: the id that this node remembers for the directory of this peer, or 0 if it remembers
//   none.
// - `was_added`: true if the peer did not belong to the group at its beginning. This node then
//   learns the right directory of the peer from the list of members. If `known` is still 0, the
//   group may not have added this peer yet, so this node refuses it.
// - `is_joining`: true if this node itself was added later, and has no vote yet. It then accepts
//   every other peer that was added later. This is safe, because this node counts towards no
//   quorum. It is also necessary: this node learns only from its peers which lost nodes were
//   replaced, so the directories that it remembers may be out of date.
bool accepts_directory(uint64_t known, uint64_t found, bool was_added, bool is_joining);

// The largest numbers of voters and of members in a group.
inline constexpr size_t kVotersMax = 16;
inline constexpr size_t kMembersMax = 32;

// Returns an empty string if a group can have these members, and otherwise a message that says what
// is wrong.
std::string members_error(const std::vector<Member>& members);

class Members {
 public:
  // Creates an empty list of members. A node that waits to be added to a group has this list,
  // because it does not know the members yet.
  Members() = default;
  // REQUIRES: members_error(members) is empty.
  explicit Members(std::vector<Member> members);

  // Returns the members, sorted by id. During a change, these are the members after the change.
  const std::vector<Member>& list() const { return members_; }
  // Returns how many of the members in list() vote. The others are learners.
  size_t voter_count() const;
  // Returns how many of these voters are a majority.
  size_t majority_count() const { return majority_of(voter_count()); }
  // Returns true if a change of the voters has begun and has not ended.
  bool is_changing() const { return !previous_.empty(); }
  // Returns the members from before that change, or none.
  const std::vector<Member>& previous() const { return previous_; }
  // Returns the members that belong to the group now, sorted by id. While the voters are changing,
  // the result contains both the old and the new members.
  std::vector<Member> all() const;
  // Returns the member with this id, or null if there is none. While the group is changing its
  // voters, searches both the old and the new members.
  const Member* find(NodeId id) const;
  // Returns true if the node `id` is a voter. During a change of the voters, both the old and the
  // new voters are included.
  bool is_voter(NodeId id) const { return is_voter_in(members_, id) || is_voter_in(previous_, id); }

  // Raft cannot switch to different voters in one step. So if `next` has different voters, this
  // function returns a transitional list with both the old and the new members. Otherwise, it
  // simply returns `next`.
  // REQUIRES: `next` is valid (see members_error()), and no change is in progress.
  Members change_to(std::vector<Member> next) const;
  // During a change of the voters, this object holds both the old and the new members. Returns a
  // copy with only the new members. The leader writes this copy into the log to end the change.
  Members without_previous() const { return Members(members_); }

  // Returns true if going from the member list `before` to this list is a legal step. For example,
  // going straight from the old voters to the new voters is illegal: a list with both must come in
  // between (joint consensus).
  bool is_valid_change_from(const Members& before) const;

  // Returns the largest value that a quorum has reached, where get(id) is the value of one voter.
  // For example, if three voters have the log indexes 9, 7 and 4, the result is 7.
  // REQUIRES: there is at least one voter.
  template <class Value, class Get>
  Value quorum_value(const Get& get) const {
    const Value value = majority_value<Value>(members_, get);
    return is_changing() ? std::min(value, majority_value<Value>(previous_, get)) : value;
  }
  // Returns true if `id` is one of two voters. It is then in every quorum: its log has every
  // committed entry, and nobody is elected without its knowledge.
  bool is_one_of_two(NodeId id) const {
    return !is_changing() && voter_count() == 2 && is_voter(id);
  }
  // Returns true if the nodes in `ids` contain a quorum.
  bool has_quorum(const std::vector<NodeId>& ids) const;

  // encode() returns the members as the data of a log entry, and decode() reads this data. decode()
  // returns nullopt if the data is not valid. core/wire/README.md describes the format.
  std::string encode() const;
  static std::optional<Members> decode(std::string_view data);

  friend bool operator==(const Members&, const Members&) = default;

 private:
  static bool is_voter_in(const std::vector<Member>& members, NodeId id);

  // Returns the largest value that more than half of the voters in `members` have reached. For
  // example, if get() returns 9, 7 and 4 for three voters, the result is 7.
  template <class Value, class Get>
  static Value majority_value(const std::vector<Member>& members, const Get& get) {
    // The leader calls this function very often, and zeroing the array each time would be slow. So
    // wrap the array in a union, which leaves it uninitialised.
    union Uninitialised {
      Uninitialised() {}
      std::array<Value, kVotersMax> values;
    } memory;
    // The voters' values, sorted with the largest first.
    std::array<Value, kVotersMax>& values = memory.values;
    size_t count = 0;
    for (const Member& member : members) {
      if (!member.votes) continue;
      Value value = get(member.id);
      for (size_t place = 0; place < count; ++place) {
        const Value other = values[place];
        values[place] = other < value ? value : other;
        value = other < value ? other : value;
      }
      values[count++] = value;
    }
    CHECK(count > 0);
    return values[count / 2];
  }

  std::vector<Member> members_;
  // During a change of the voters: the members from before the change. Otherwise empty.
  std::vector<Member> previous_;
};

}  // namespace tally
