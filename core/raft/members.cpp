#include "core/raft/members.h"

#include <fmt/format.h>

#include <utility>

#include "core/packed.h"
#include "core/raft/replaced.h"

namespace tally {
namespace {

constexpr size_t kAddressBytesMax = 300;

bool has_lower_id(const Member& a, const Member& b) { return a.id < b.id; }

void put_members(const std::vector<Member>& members, std::string& out) {
  put_number(members.size(), out);
  for (const Member& member : members) {
    put_number(member.id.value(), out);
    put_number(member.votes ? 1 : 0, out);
    put_number(member.directory_id, out);
    put_text(member.address, out);
  }
}

std::vector<Member> read_members(PackedReader& reader) {
  std::vector<Member> members;
  const uint64_t count = reader.number();
  if (count > kMembersMax) reader.fail();
  for (uint64_t i = 0; i < count && reader.ok(); ++i) {
    Member member;
    member.id = NodeId(reader.number());
    const uint64_t votes = reader.number();
    member.votes = votes == 1;
    member.directory_id = reader.number();
    member.address = std::string(reader.text());
    const bool in_order = members.empty() || has_lower_id(members.back(), member);
    if (votes > 1 || !in_order) reader.fail();
    members.push_back(std::move(member));
  }
  return members;
}

}  // namespace

bool accepts_directory(uint64_t known, uint64_t found, bool was_added, bool is_joining) {
  return (is_joining && was_added) || is_listed_node(known, found, was_added);
}

std::string members_error(const std::vector<Member>& members) {
  size_t voter_count = 0;
  for (const Member& member : members) {
    if (member.id == kNoNode || is_client(endpoint_of(member.id))) {
      return fmt::format("{} is not a valid node id: ids range from 1 to {}", member.id.value(),
                         kFirstClient.value() - 1);
    }
    const auto same_id = [&](const Member& other) { return other.id == member.id; };
    if (std::count_if(members.begin(), members.end(), same_id) > 1) {
      return fmt::format("node {} is listed twice", member.id.value());
    }
    if (member.address.size() > kAddressBytesMax) {
      return fmt::format("the address of node {} is too long", member.id.value());
    }
    if (member.votes) ++voter_count;
  }
  if (voter_count == 0) return "no voter is left: a group needs at least one";
  if (voter_count > kVotersMax) {
    return fmt::format("the group would have {} voters, but at most {} are supported", voter_count,
                       kVotersMax);
  }
  if (members.size() > kMembersMax) {
    return fmt::format("the group would have {} members, but at most {} are supported",
                       members.size(), kMembersMax);
  }
  return {};
}

Members::Members(std::vector<Member> members) : members_(std::move(members)) {
  std::sort(members_.begin(), members_.end(), has_lower_id);
}

size_t Members::voter_count() const {
  return static_cast<size_t>(std::count_if(members_.begin(), members_.end(),
                                           [](const Member& member) { return member.votes; }));
}

std::vector<Member> Members::all() const {
  std::vector<Member> result = members_;
  for (const Member& member : previous_) {
    const auto same_id = [&](const Member& other) { return other.id == member.id; };
    if (std::none_of(members_.begin(), members_.end(), same_id)) result.push_back(member);
  }
  std::sort(result.begin(), result.end(), has_lower_id);
  return result;
}

const Member* Members::find(NodeId id) const {
  for (const std::vector<Member>* members : {&members_, &previous_}) {
    for (const Member& member : *members) {
      if (member.id == id) return &member;
    }
  }
  return nullptr;
}

bool Members::is_voter_in(const std::vector<Member>& members, NodeId id) {
  return std::any_of(members.begin(), members.end(),
                     [&](const Member& member) { return member.id == id && member.votes; });
}

Members Members::change_to(std::vector<Member> next) const {
  CHECK(!is_changing());
  Members result(std::move(next));
  const auto voters_are_in = [](const std::vector<Member>& some,
                                const std::vector<Member>& others) {
    return std::all_of(some.begin(), some.end(), [&](const Member& member) {
      return !member.votes || is_voter_in(others, member.id);
    });
  };
  const bool same_voters =
      voters_are_in(members_, result.members_) && voters_are_in(result.members_, members_);
  if (!same_voters) result.previous_ = members_;
  return result;
}

bool Members::is_valid_change_from(const Members& before) const {
  if (before.members_.empty()) return true;  // this node was not there when the group began
  return *this == (before.is_changing() ? before.without_previous() : before.change_to(members_));
}

bool Members::has_quorum(const std::vector<NodeId>& ids) const {
  return quorum_value<bool>(
      [&](NodeId id) { return std::find(ids.begin(), ids.end(), id) != ids.end(); });
}

std::string Members::encode() const {
  std::string data;
  put_members(members_, data);
  put_members(previous_, data);
  return data;
}

std::optional<Members> Members::decode(std::string_view data) {
  PackedReader reader(data);
  Members result;
  result.members_ = read_members(reader);
  result.previous_ = read_members(reader);
  const bool valid = reader.is_complete() && members_error(result.members_).empty() &&
                     (result.previous_.empty() || members_error(result.previous_).empty());
  if (!valid) return {};
  return result;
}

}  // namespace tally
