#include "net/admin/recovery_guard.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <map>
#include <set>

#include "net/admin/admin.h"

namespace tally::tools {
namespace {

struct Sighting {
  // Of the results at several addresses, the later kind counts.
  enum Kind : uint8_t { kSilent, kNotAsked, kForeign, kCannotVote, kCanVote, kHasLeader };
  Kind kind = kSilent;
  std::string text;
  LogIndex last_index = {};  // if it runs with an undamaged log
};

Sighting sighting_in(const NodeAnswer& answer, uint64_t identity) {
  const std::string& at = answer.address;
  if (!answer.error.empty() && !answer.foreign) {
    if (answer.contact == Contact::kNobodyListens) {
      return {Sighting::kSilent, fmt::format("does not answer at {}: {}", at, answer.error)};
    }
    return {Sighting::kNotAsked, fmt::format("could not be asked at {}: {}", at, answer.error)};
  }
  const net::Status& status = answer.said();
  if (identity != 0 && status.identity() != 0 && status.identity() != identity) {
    return {Sighting::kForeign,
            fmt::format("could not be asked at {}: the node there has the identity {}, so it is of "
                        "another cluster, or was recovered already",
                        at, identity_text(status.identity()))};
  }
  if (status.repairing() || status.role() == "waiting" || status.role() == "removed") {
    return {Sighting::kCannotVote, fmt::format("runs at {}, but is {}", at,
                                               status.repairing() ? "damaged" : status.role())};
  }
  // The members may have changed since the stopped node has last heard of them.
  const bool has_leader =
      status.role() == "leader" ? !status.lacks_quorum() : is_connected(status, status.leader());
  return {has_leader ? Sighting::kHasLeader : Sighting::kCanVote, "runs at " + at,
          LogIndex(status.last_index())};
}

std::map<NodeId, Sighting> look_for_members(Cluster cluster, const StoppedNode& self,
                                            Duration timeout) {
  std::map<NodeId, std::set<std::string>> untried;
  for (const Member& node : self.addresses) {
    if (node.id != self.id && !node.address.empty()) untried[node.id].insert(node.address);
  }
  cluster.identity_options = std::make_shared<IdentityOptions>();
  std::map<NodeId, Sighting> sightings;
  while (!untried.empty()) {
    cluster.nodes.clear();
    for (auto& [id, addresses] : untried) {
      cluster.nodes.push_back({id, addresses.extract(addresses.begin()).value()});
    }
    std::erase_if(untried, [](const auto& each) { return each.second.empty(); });
    for (const NodeAnswer& answer : ask_status(cluster, timeout)) {
      const Sighting sighting = sighting_in(answer, self.identity);
      if (sighting.kind >= sightings[answer.id].kind) sightings[answer.id] = sighting;
    }
  }
  for (const Member& member : self.members.all()) {
    if (member.id == self.id) continue;
    sightings.try_emplace(
        member.id, Sighting{Sighting::kNotAsked, "could not be asked: --peers gives no address"});
  }
  return sightings;
}

}  // namespace

std::string check_majority_lost(const ClusterFlags& flags, Cluster cluster, const StoppedNode& self,
                                const std::vector<uint64_t>& assumed_lost) {
  std::vector<uint64_t> running;
  std::vector<uint64_t> not_asked;
  std::vector<uint64_t> ahead;
  bool has_leader = false;
  bool may_be_recovered = false;
  for (const auto& [id, seen] : look_for_members(std::move(cluster), self, status_timeout(flags))) {
    const bool is_ahead = self.is_damaged && seen.last_index > self.last_index;
    if (is_ahead) ahead.push_back(id.value());
    if (self.members.find(id) == nullptr && seen.kind < Sighting::kHasLeader && !is_ahead) continue;
    flags.console.print_error("node {} {}\n", id.value(), printable(seen.text));
    has_leader = has_leader || seen.kind == Sighting::kHasLeader;
    if (seen.kind >= Sighting::kCanVote) running.push_back(id.value());
    if (std::ranges::count(assumed_lost, id.value()) > 0) continue;
    may_be_recovered = may_be_recovered || seen.kind == Sighting::kForeign;
    if (seen.kind == Sighting::kNotAsked || seen.kind == Sighting::kForeign) {
      not_asked.push_back(id.value());
    }
  }
  std::vector<NodeId> able(running.begin(), running.end());
  if (self.can_start && (!self.is_damaged || self.members.is_one_of_two(self.id))) {
    able.push_back(self.id);
  }
  if (has_leader || (!running.empty() && self.members.has_quorum(able))) {
    return fmt::format(
        "the group has not lost its majority, because these nodes are running: {}. {} node {} as "
        "usual, without this command. A new group would lose acknowledged increments, and the "
        "other "
        "nodes would stop. If you still want a new group, stop the other nodes first",
        fmt::join(running, ", "), self.can_start ? "Start" : "Replace", self.id.value());
  }
  if (!ahead.empty()) {
    return fmt::format(
        "the damage has cost node {} entries that {} still has. Stop all nodes, and run this "
        "command there",
        self.id.value(), nodes_text({ahead.front()}));
  }
  for (const uint64_t id : not_asked) able.emplace_back(id);
  if (!may_be_recovered && (not_asked.empty() || !self.members.has_quorum(able))) return {};
  return fmt::format(
      "the group may {}, because {} could not be asked. Check --peers and --tls. If you have made "
      "sure that this is no running member, add --assume-lost {}",
      may_be_recovered ? "have been recovered already" : "still have its majority",
      nodes_text(not_asked), fmt::join(not_asked, ","));
}

}  // namespace tally::tools
