#include "net/admin/members.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <functional>
#include <map>
#include <sstream>
#include <utility>

#include "core/json.h"
#include "core/text.h"
#include "net/server/config.h"

namespace tally::tools {
namespace {

using std::chrono::milliseconds;

// If there is no leader, the nodes may be electing one. So wait this long before giving up.
constexpr Duration kLeaderWaitTimeout = milliseconds(5000);
constexpr Duration kPollInterval = milliseconds(100);
// If the leader refuses a change, the command keeps trying for this long before it gives up. Some
// refusals last only a moment, for example when the leader was just elected.
constexpr Duration kRefusalRetryTimeout = milliseconds(1500);
// How long to wait for a new node to answer. The user may have started it only a moment ago, so it
// may not be ready yet.
constexpr Duration kNodeStartTimeout = std::chrono::seconds(3);
// A new node first gets the log as a learner, which does not vote. It may become a voter when it
// lacks at most this many log entries.
constexpr uint64_t kLagMax = 200;

// The members by their ids.
using MemberMap = std::map<uint64_t, net::Member>;

MemberMap members_of(const net::Status& status) {
  MemberMap members;
  for (const net::Member& member : status.members()) members[member.id()] = member;
  return members;
}

std::vector<uint64_t> voters_in(const MemberMap& members) {
  std::vector<uint64_t> voters;
  for (const auto& [id, member] : members) {
    if (member.votes()) voters.push_back(id);
  }
  return voters;
}

// Returns how many more voters may fail before the majority is lost (negative if it is already
// lost). `silent` lists the unavailable members.
int64_t further_failures_allowed(const MemberMap& members, const MemberMap& silent) {
  const std::vector<uint64_t> voters = voters_in(members);
  // Returns true if voter `id` will be up once the membership change is complete.
  const auto is_running = [&](uint64_t id) {
    if (!silent.contains(id)) return true;
    // This voter does not answer, but a new node may be taking its place. In `members`, only a new
    // node has a directory id other than 0.
    const bool is_replaced = members.at(id).directory_id() != 0;
    // tallyctl has already checked that the new node is running.
    if (is_replaced) return true;
    // The voter does not answer at its old address. If the change gives it a new address, it counts
    // as running, because tallyctl has already checked that it answers there.
    return members.at(id).address() != silent.at(id).address();
  };
  return std::count_if(voters.begin(), voters.end(), is_running) -
         static_cast<int64_t>(majority_of(voters.size()));
}

// Returns how many more voters may fail during a membership change. The group then needs a majority
// of both the old voters (`before`) and the new voters (`after`).
int64_t further_failures_allowed_during(const MemberMap& before, const MemberMap& after,
                                        const MemberMap& silent) {
  return std::min(further_failures_allowed(before, silent),
                  further_failures_allowed(after, silent));
}

// Returns the members whose address in `after` differs from their address in `before`.
std::vector<net::Member> moved(const MemberMap& before, const MemberMap& after) {
  std::vector<net::Member> moved;
  for (const auto& [id, member] : after) {
    const auto old = before.find(id);
    if (old == before.end() || member.address().empty()) continue;
    if (member.address() != old->second.address()) moved.push_back(member);
  }
  return moved;
}

// Returns the members after one step from `now` towards `target`. New nodes are first added as
// learners, so that they can get the log before they vote. If there are no new nodes, the step goes
// straight to `target`.
MemberMap step_towards(const MemberMap& now, const MemberMap& target) {
  MemberMap with_learners = now;
  for (const auto& [id, member] : target) {
    if (now.contains(id)) continue;
    with_learners[id] = member;
    with_learners[id].set_votes(false);
  }
  return with_learners.size() == now.size() ? target : with_learners;
}

// Returns `count` as text, but "none" instead of "0".
std::string count_or_none(size_t count) { return count == 0 ? "none" : std::to_string(count); }

// Describes the voters, for example "voters 1, 2, 3: a majority is 2, so 1 of them may fail".
std::string describe(const MemberMap& members) {
  const std::vector<uint64_t> voters = voters_in(members);
  std::string text =
      fmt::format("voter{} {}: a majority is {}, so {} of them may fail",
                  voters.size() == 1 ? "" : "s", fmt::join(voters, ", "),
                  majority_of(voters.size()), count_or_none(tolerated_failures(voters.size())));
  for (const auto& [id, member] : members) {
    if (!member.votes()) text += fmt::format("; node {} is a learner", id);
  }
  return text;
}

bool is_same(const MemberMap& a, const MemberMap& b) {
  return std::equal(a.begin(), a.end(), b.begin(), b.end(), [](const auto& x, const auto& y) {
    return x.first == y.first && x.second.votes() == y.second.votes() &&
           (y.second.address().empty() || x.second.address() == y.second.address());
  });
}

// Why a command cannot be executed, and the exit code for this problem. If the text is empty, there
// is no problem.
struct Problem {
  std::string text;
  int exit = kExitUsage;
};

// Says why tallyctl must wait before the next step of a membership change. `reason` is empty if
// there is no need to wait.
struct Delay {
  std::string reason;
  // How many log entries and snapshot pieces the node that is catching up has received so far. As
  // long as this number changes, the node is making progress, and the command keeps waiting for it.
  uint64_t received = 0;
};

class MembersChanger {
 public:
  MembersChanger(const ClusterFlags& flags, Cluster cluster)
      : flags_(flags), cluster_(std::move(cluster)) {}

  int run(const MembersChange& change);
  // Returns the names of the other Raft groups that run in the same process as our leader.
  // REQUIRES: run() has been called.
  std::vector<std::string> other_groups() const {
    std::vector<std::string> names(leader_.groups().begin(), leader_.groups().end());
    std::erase(names, flags_.group);
    return names;
  }

 private:
  bool refresh_leader_status();
  Problem find_targets(const MembersChange& change);
  Problem ask_node(const std::string& text, std::string_view advice, net::Member& member,
                   net::Status& status) const;
  Problem check_new_node(const std::string& text, net::Member& member) const;
  Problem check_moved_node(const std::string& text) const;
  Problem check_id_conflict(const net::Member& member) const;
  Problem add_nodes(const std::string& list, bool votes, MemberMap& members) const;
  Problem check_node_to_replace(uint64_t replaced) const;
  MemberMap silent_members() const;
  MemberMap unavailable_members() const;
  std::vector<MemberMap> steps() const;
  std::map<uint64_t, uint64_t> lags() const;
  void print_plan() const;
  void print_plan_json() const;
  std::string change_members_to(const MemberMap& target);
  MemberMap next_step(const MemberMap& now, const MemberMap& target, Delay& delay) const;
  std::string send(const MemberMap& from, const MemberMap& to);
  void print_progress(const std::string& text);
  int finish(const std::string& error, int exit);

  const ClusterFlags& flags_;
  Cluster cluster_;
  std::vector<NodeAnswer> answers_;  // the newest answer of each node
  net::Status leader_;               // the newest status of the leader
  // The member lists that the group must reach, in order. Usually there is only one. Replacing a
  // node under the same id needs two: first without the old node, then with the new one.
  std::vector<MemberMap> targets_;
  std::string last_progress_line_;
  // True if the leader has refused a change because this client has no permission for it.
  bool is_forbidden_ = false;
  Duration poll_timeout_ = kFirstPollTimeout;
};

// Asks all nodes for their status. Returns false if there is no leader.
bool MembersChanger::refresh_leader_status() {
  answers_ = ask_status(cluster_, std::min(timeout_of(flags_), poll_timeout_));
  const net::Status* leader = find_leader(answers_);
  if (leader == nullptr) {
    // The leader may be a new member that we do not know yet. Update our list of nodes for the next
    // attempt.
    cluster_ = with_current_members(cluster_);
    poll_timeout_ = longer_poll_timeout(poll_timeout_);
    return false;
  }
  leader_ = *leader;
  return true;
}

// The user names a node in `text`, as ID=HOST:PORT. This function stores the id and address in
// `member`, and asks the node for its `status`. If there is no answer, the error message ends with
// `advice`.
Problem MembersChanger::ask_node(const std::string& text, std::string_view advice,
                                 net::Member& member, net::Status& status) const {
  Cluster only = cluster_;
  std::string error = parse_members(text, only.nodes);
  if (error.empty() && only.nodes.size() != 1) error = "give exactly one node, as ID=HOST:PORT";
  if (!error.empty()) return {error};
  const PeerAddress& node = only.nodes.front();
  member.set_id(node.id.value());
  member.set_address(node.address);
  // Keep trying for a while, because the node may still be starting.
  const Time until = cluster_.platform->now() + std::min(timeout_of(flags_), kNodeStartTimeout);
  NodeAnswer answer = ask_status(only, poll_timeout_).front();
  while ((!answer.error.empty() || answer.message.status().role() == "starting") &&
         !answer.refused && cluster_.platform->now() < until) {
    sleep_for(*cluster_.platform, kPollInterval);
    answer = ask_status(only, longer_poll_timeout(poll_timeout_)).front();
  }
  if (answer.refused) {
    return {fmt::format("node {} was not found at {}: {}", node.id.value(), node.address,
                        answer.error)};
  }
  if (!answer.error.empty()) {
    return {fmt::format("node {} at {} does not answer: {}. {}", node.id.value(), node.address,
                        answer.error, advice),
            kExitNotApplied};
  }
  status = answer.message.status();
  // Until it has read its disk, a node does not tell whether it is new or a member.
  if (status.role() == "starting") {
    return {fmt::format("node {} at {} is still starting. Repeat the command when it has started",
                        member.id(), member.address()),
            kExitNotApplied};
  }
  return {};
}

// Checks that a new node is running, and that it is waiting to be added to the group. `text` names
// the node as the user typed it: ID=HOST:PORT. On success, stores the description of the node in
// `member`.
Problem MembersChanger::check_new_node(const std::string& text, net::Member& member) const {
  net::Status status;
  Problem problem = ask_node(text, "Start it with --join first", member, status);
  if (!problem.text.empty()) return problem;
  member.set_votes(true);
  member.set_directory_id(status.new_directory_id());
  const MemberMap now = members_of(leader_);
  if (member.directory_id() != 0) {
    // Check that the joining node knows at least one current member, because it refuses connections
    // from nodes that it does not know. One member is enough, because that member will introduce
    // the others.
    const bool knows_member =
        std::any_of(status.peers().begin(), status.peers().end(),
                    [&](const auto& peer) { return now.find(peer.id()) != now.end(); });
    if (knows_member) return {};
    return {
        fmt::format("node {} at {} does not know any member of the group, so it would refuse their "
                    "connections. Restart it with the running nodes in its --peers option",
                    member.id(), member.address()),
        kExitNotApplied};
  }
  // Adding the same node twice is not an error, so succeed if the group already has a member with
  // this id and address.
  const auto old = now.find(member.id());
  if (old != now.end() && is_same_address(old->second.address(), member.address())) return {};
  return {fmt::format("node {} at {} is not waiting to be added. Start it with an empty data "
                      "directory and --join",
                      member.id(), member.address()),
          kExitNotApplied};
}

// Checks that a member is really running at its new address. `text` has the form ID=HOST:PORT.
Problem MembersChanger::check_moved_node(const std::string& text) const {
  net::Member member;
  net::Status status;
  Problem problem = ask_node(text, "Start it at its new address first, with its old data directory",
                             member, status);
  if (!problem.text.empty()) return problem;
  if (status.role() != "waiting" && status.role() != "removed") return {};
  return {fmt::format("node {0} at {1} does not have the data of member {0}. Start it with its old "
                      "data directory. If that data is lost, add it again as a new node with the "
                      "same id: '{2} replace {0} {0}={1}'",
                      member.id(), member.address(), members_command_text(flags_.group)),
          kExitNotApplied};
}

// Returns an error if the id of the new node `member` is already taken by another node, that is,
// one with a different data directory.
Problem MembersChanger::check_id_conflict(const net::Member& member) const {
  const MemberMap now = members_of(leader_);
  const auto old = now.find(member.id());
  if (member.directory_id() == 0 || old == now.end()) return {};
  // Adding the same node twice is allowed, but adding a different node with the same id is not. We
  // assume that it is the same node if its address is unchanged and the leader hears from it.
  const bool has_moved =
      !old->second.address().empty() && old->second.address() != member.address();
  const bool answers =
      is_connected(leader_, member.id()) && !silent_members().contains(member.id());
  if (!has_moved && answers) return {};
  return {
      fmt::format("the group already has a node {0}, with a different data directory. If that "
                  "node's data is lost, replace it with the new node: '{2} replace {0} {0}={1}'",
                  member.id(), member.address(), members_command_text(flags_.group)),
      kExitNotApplied};
}

// Returns an error message if the user wants to replace a healthy node while another voter is down.
// The user has probably typed the wrong number, and means the voter that is down.
Problem MembersChanger::check_node_to_replace(uint64_t replaced) const {
  const MemberMap silent = silent_members();
  const std::vector<uint64_t> down = voters_in(silent);
  if (down.empty() || silent.contains(replaced)) return {};
  return {fmt::format("node {0} is running, but node {1} does not answer. Did you mean to replace "
                      "node {1}? If you really mean node {0}, first start or replace node {1}, or "
                      "list all new voters with '{2} set --voters'",
                      replaced, down.front(), members_command_text(flags_.group)),
          kExitNotApplied};
}

// Adds the nodes in `list` to `members`. The list comes from the command line. For example,
// "1,2,4=HOST:PORT" names the current members 1 and 2, and the new node 4 with its address.
Problem MembersChanger::add_nodes(const std::string& list, bool votes, MemberMap& members) const {
  const MemberMap now = members_of(leader_);
  // Check for a trailing comma here, because std::getline() would silently ignore it.
  if (list.ends_with(',')) return {fmt::format("'{}' ends with a comma: is a node missing?", list)};
  std::istringstream items(list);
  for (std::string item; std::getline(items, item, ',');) {
    net::Member member;
    if (item.find('=') != std::string::npos) {
      Problem problem = check_new_node(item, member);
      if (problem.text.empty()) problem = check_id_conflict(member);
      if (!problem.text.empty()) return problem;
    } else {
      const auto known = std::find_if(now.begin(), now.end(), [&](const auto& each) {
        return std::to_string(each.first) == item;
      });
      if (known == now.end()) {
        return {
            fmt::format("'{}' is not the id of a member. Give a new node as ID=HOST:PORT", item)};
      }
      member = known->second;
    }
    member.set_votes(votes);
    if (!members.emplace(member.id(), member).second) {
      return {fmt::format("node {} is listed twice", member.id())};
    }
  }
  return {};
}

// Computes which members the group should have after this command, and stores the result in
// targets_.
Problem MembersChanger::find_targets(const MembersChange& change) {
  MemberMap members = members_of(leader_);
  if (change.verb == "set") {
    if (!change.voters && !change.learners) return {"give --voters or --learners"};
    if (change.voters == "") return {"--voters is empty, but a group needs at least one voter"};
    MemberMap listed;
    Problem problem = add_nodes(change.voters.value_or(""), /*votes=*/true, listed);
    if (problem.text.empty()) {
      problem = add_nodes(change.learners.value_or(""), /*votes=*/false, listed);
    }
    // Without --voters, keep the current voters. Without --learners, keep the current learners.
    for (const auto& [id, member] : members) {
      if (!(member.votes() ? change.voters : change.learners)) listed.emplace(id, member);
    }
    targets_.push_back(std::move(listed));
    return problem;
  }
  const auto is_member = [&] { return members.contains(change.node); };
  const Problem unknown{
      fmt::format("node {} is not a member. 'tallyctl members' lists all members", change.node)};
  net::Member added;
  if (!change.added.empty()) {
    const Problem problem = check_new_node(change.added, added);
    if (!problem.text.empty()) return problem;
    added.set_votes(!change.learner);
  }
  if (change.verb == "add") {
    // Fail if a different node already uses this id. Without this check, the new node would look
    // like an existing member, and we would report success without adding it.
    const Problem problem = check_id_conflict(added);
    if (!problem.text.empty()) return problem;
    members[added.id()] = added;
  } else if (change.verb == "remove") {
    // Removing a node that is not a member is not an error. The user may be repeating a command
    // that was interrupted after it had removed the node.
    if (!is_member()) {
      flags_.console.print_error(
          "tallyctl: node {} is not a member, so there is nothing to remove\n", change.node);
    }
    members.erase(change.node);
  } else if (change.verb == "promote") {
    if (!is_member()) return unknown;
    members[change.node].set_votes(true);
  } else if (change.verb == "move") {
    if (!is_member()) return unknown;
    // First check that the node really answers at the new address. A typo would make the node
    // unreachable for the others. That could cost the group its majority, and without a majority
    // the typo could not be corrected.
    const Problem problem = check_moved_node(fmt::format("{}={}", change.node, change.address));
    if (!problem.text.empty()) return problem;
    members[change.node].set_address(change.address);
  } else {
    // The only remaining command is `replace`. It removes the member `change.node`, and puts the
    // node `added` in its place.
    const bool is_new = added.directory_id() != 0;
    // Running `replace` twice must not fail. The second time, the old node is no longer a member,
    // and the new node is already a voter.
    const bool is_done = members.contains(added.id()) && members[added.id()].votes();
    if (!is_member() && !is_done && change.node != added.id()) return unknown;
    const Problem problem = is_member() ? check_node_to_replace(change.node) : Problem();
    if (!problem.text.empty()) return problem;
    if (change.node == added.id() && is_new) {
      // The old node and the new one have the same id, so the old one must be removed first.
      members.erase(change.node);
      targets_.push_back(members);
    }
    members.erase(change.node);
    members[added.id()] = added;
  }
  targets_.push_back(members);
  return {};
}

// A membership change can take several steps: new nodes join as learners, and become voters later.
// Given the current members (`now`) and the final ones (`target`), returns the members after the
// next step. If a learner is still too far behind to become a voter, returns `now` and writes the
// reason into `delay`.
MemberMap MembersChanger::next_step(const MemberMap& now, const MemberMap& target,
                                    Delay& delay) const {
  const net::Status::Peer unknown;
  const MemberMap next = step_towards(now, target);
  for (const auto& [id, member] : next) {
    if (!member.votes() || now.at(id).votes()) continue;
    const auto peer = std::find_if(leader_.peers().begin(), leader_.peers().end(),
                                   [id = id](const auto& each) { return each.id() == id; });
    const net::Status::Peer& node = peer == leader_.peers().end() ? unknown : *peer;
    const uint64_t match = node.match_index();
    // A learner may be promoted to a voter only when it is at most kLagMax entries behind the
    // leader. Otherwise, the promotion must wait.
    if (match > 0 && match + kLagMax >= leader_.last_index()) continue;
    delay.received = match + node.snapshot_pieces_received();
    delay.reason =
        node.snapshot_pieces() == 0
            ? fmt::format("node {} has {} of {} log entries", id, match, leader_.last_index())
            : fmt::format("node {} has received {}% of a snapshot", id,
                          100 * node.snapshot_pieces_received() / node.snapshot_pieces());
    return now;
  }
  return next;
}

// Returns the members that have not answered the leader lately.
MemberMap MembersChanger::silent_members() const {
  MemberMap silent = members_of(leader_);
  std::erase_if(silent, [&](const auto& member) {
    return std::none_of(leader_.peers().begin(), leader_.peers().end(), [&](const auto& peer) {
      return peer.id() == member.first && peer.silent();
    });
  });
  return silent;
}

// Returns the members that cannot help to form a majority now, because they do not answer or have a
// damaged log.
MemberMap MembersChanger::unavailable_members() const {
  MemberMap unavailable = silent_members();
  const MemberMap members = members_of(leader_);
  for (const auto& peer : leader_.peers()) {
    const auto member = members.find(peer.id());
    if (peer.replication() == "repair" && member != members.end()) unavailable.insert(*member);
  }
  return unavailable;
}

// Returns the lists of members that the group goes through: first the current list, and then the
// list after each step of the change.
std::vector<MemberMap> MembersChanger::steps() const {
  std::vector<MemberMap> steps{members_of(leader_)};
  for (const MemberMap& target : targets_) {
    while (!is_same(steps.back(), target)) steps.push_back(step_towards(steps.back(), target));
  }
  return steps;
}

// Returns how many entries of the leader's log each member lacks. Leaves out members that have
// almost caught up.
std::map<uint64_t, uint64_t> MembersChanger::lags() const {
  std::map<uint64_t, uint64_t> lags;
  for (const net::Status::Peer& peer : leader_.peers()) {
    const uint64_t lag = leader_.last_index() - std::min(leader_.last_index(), peer.match_index());
    if (!peer.replication().empty() && lag > kLagMax) lags[peer.id()] = lag;
  }
  return lags;
}

// Prints each step of the change, and how many nodes may fail before, during and after it.
void MembersChanger::print_plan() const {
  const MemberMap silent = silent_members();
  const MemberMap unavailable = unavailable_members();
  const auto may_fail = [](int64_t tolerated) {
    return tolerated < 0
               ? "the leader would refuse this step, because too few voters are available"
               : fmt::format("{} more may fail", tolerated == 0 ? "no" : std::to_string(tolerated));
  };
  const std::vector<MemberMap> all = steps();
  flags_.console.print("now:    {}\n", describe(all.front()));
  for (size_t step = 1; step < all.size(); ++step) {
    const std::vector<uint64_t> before = voters_in(all[step - 1]);
    const std::vector<uint64_t> after = voters_in(all[step]);
    std::string text = describe(all[step]);
    if (before != after) {
      text += fmt::format(
          ". During this step, a quorum needs {} of the old voters ({}) and {} of the new voters "
          "({}), so {}",
          majority_of(before.size()), fmt::join(before, ", "), majority_of(after.size()),
          fmt::join(after, ", "),
          may_fail(further_failures_allowed_during(all[step - 1], all[step], unavailable)));
    }
    for (const net::Member& member : moved(all[step - 1], all[step])) {
      text += fmt::format("; node {} gets the address {}", member.id(), member.address());
    }
    flags_.console.print("step {}: {}\n", step, text);
  }
  const int64_t tolerated = further_failures_allowed(all.back(), unavailable);
  flags_.console.print(
      "after:  {}{}\n", describe(all.back()),
      unavailable.empty() || tolerated < 0
          ? ""
          : ". Counting the unavailable nodes listed below, " + may_fail(tolerated));
  for (const auto& [id, member] : unavailable) {
    flags_.console.print("node {} {}\n", id,
                         silent.contains(id)
                             ? "is not responding to the leader"
                             : "has a damaged log, so it does not count towards a majority");
  }
  for (const auto& [id, lag] : lags()) {
    flags_.console.print("node {} is missing {} of {} log entries\n", id, lag,
                         leader_.last_index());
  }
}

// Prints the steps of the planned membership change as one JSON object, for other programs to read.
// tools/tallyctl/README.md describes its fields.
void MembersChanger::print_plan_json() const {
  const MemberMap unavailable = unavailable_members();
  std::vector<uint64_t> silent_ids;
  for (const auto& [id, member] : silent_members()) silent_ids.push_back(id);
  const std::vector<MemberMap> all = steps();
  const auto members_json = [&](const MemberMap& members) {
    const std::vector<uint64_t> voters = voters_in(members);
    std::vector<uint64_t> learners;
    for (const auto& [id, member] : members) {
      if (!member.votes()) learners.push_back(id);
    }
    return Json::object({{"voters", Json::array_of(voters)},
                         {"learners", Json::array_of(learners)},
                         {"majority", majority_of(voters.size())},
                         {"may_fail", further_failures_allowed(members, unavailable)}});
  };
  Json steps_json = Json::array();
  for (size_t step = 1; step < all.size(); ++step) {
    Json moved_json = Json::array();
    for (const net::Member& member : moved(all[step - 1], all[step]))
      moved_json.push(Json::object({{"id", member.id()}, {"address", member.address()}}));
    steps_json.push(members_json(all[step]).add(
        {{"may_fail_during",
          further_failures_allowed_during(all[step - 1], all[step], unavailable)},
         {"moved", moved_json}}));
  }
  Json behind_json = Json::array();
  for (const auto& [id, lag] : lags()) behind_json.push(Json::object({{"id", id}, {"lacks", lag}}));
  flags_.console.print_json({{"outcome", "planned"},
                             {"now", members_json(all.front())},
                             {"steps", steps_json},
                             {"silent", Json::array_of(silent_ids)},
                             {"behind", behind_json}});
}

std::string MembersChanger::send(const MemberMap& from, const MemberMap& to) {
  net::NetMessage question;
  for (const auto& [id, member] : from) *question.mutable_members()->add_from() = member;
  for (const auto& [id, member] : to) *question.mutable_members()->add_to() = member;
  Cluster only = cluster_;
  std::erase_if(only.nodes,
                [&](const PeerAddress& node) { return node.id.value() != leader_.id(); });
  const NodeAnswer answer = ask_nodes(only, question, poll_timeout_).front();
  is_forbidden_ = answer.message.command_reply().forbidden();
  return answer.error.empty() ? answer.message.command_reply().error() : answer.error;
}

void MembersChanger::print_progress(const std::string& text) {
  if (!flags_.console.shows_progress || text == last_progress_line_) return;
  flags_.console.print_error("{}\n", text);
  last_progress_line_ = text;
}

// Changes the members of the group step by step until the group has the members in `target`. Gives
// up if there was no progress for the time --timeout-ms. Returns an empty string on success, and
// otherwise an error message.
std::string MembersChanger::change_members_to(const MemberMap& target) {
  Time until = cluster_.platform->now() + timeout_of(flags_);
  Time refused_since = kNever;
  uint64_t received = 0;  // how much the new node had received when this was last checked
  std::string progress;
  std::string why;
  MemberMap known = members_of(leader_);  // the members before this command's last step
  MemberMap sent = known;                 // the members after it
  while (cluster_.platform->now() < until) {
    bool waits = false;  // a node must catch up before the next step
    if (!refresh_leader_status()) {
      why = why_no_leader(flags_, answers_).text;
      sleep_for(*cluster_.platform, kPollInterval);
      continue;
    }
    const MemberMap now = members_of(leader_);
    if (leader_.changing_members()) {
      why = "a membership change has not been committed yet";
    } else if (is_same(now, target)) {
      return {};
    } else if (!is_same(now, known) && !is_same(now, sent)) {
      return "somebody else has changed the members. See 'tallyctl members', and repeat the "
             "command if you still want the change";
    } else {
      Delay delay;
      const MemberMap next = next_step(now, target, delay);
      known = now;
      sent = next;
      waits = !delay.reason.empty();
      why = waits ? delay.reason : send(now, next);
      if (waits || why.empty()) {
        print_progress(waits ? why : "changing the membership to " + describe(next));
      }
      if (delay.received != received) until = cluster_.platform->now() + timeout_of(flags_);
      received = delay.received;
      const bool refused = !waits && !why.empty();
      refused_since = refused ? std::min(refused_since, cluster_.platform->now()) : kNever;
      const bool is_final = is_forbidden_ || (refused && cluster_.platform->now() - refused_since >
                                                             kRefusalRetryTimeout);
      if (is_final) return why;
    }
    // A new status message (`why`) counts as progress, except while we wait for a node to catch up.
    // During that wait, the message can include the length of the leader's log. So the message may
    // keep changing even if the node is stuck.
    const bool made_progress = !waits && why != progress;
    // Restart the timeout, because the command should give up only when it stops making progress.
    if (made_progress) until = cluster_.platform->now() + timeout_of(flags_);
    progress = why;
    sleep_for(*cluster_.platform, kPollInterval);
  }
  return why + ". Repeat the command to continue";
}

int MembersChanger::finish(const std::string& error, int exit) {
  if (flags_.json) {
    flags_.console.print_json({{"outcome", error.empty() ? "ok" : "not_applied"},
                               {"reason", error.empty() ? "none" : error},
                               {"voters", Json::array_of(voters_in(members_of(leader_)))}});
  } else if (error.empty()) {
    flags_.console.print("{}\n", describe(members_of(leader_)));
  }
  if (!error.empty()) flags_.console.print_error("tallyctl: {}\n", error);
  return exit;
}

int MembersChanger::run(const MembersChange& change) {
  const Time until = cluster_.platform->now() + std::min(timeout_of(flags_), kLeaderWaitTimeout);
  while (!refresh_leader_status()) {
    const NoLeader why = why_no_leader(flags_, answers_);
    if (why.exit == kExitUsage || cluster_.platform->now() >= until)
      return finish(why.text, why.exit);
    sleep_for(*cluster_.platform, kPollInterval);
  }
  const Problem problem = find_targets(change);
  if (!problem.text.empty()) return finish(problem.text, problem.exit);
  if (change.plan) {
    flags_.json ? print_plan_json() : print_plan();
    return kExitDone;
  }
  for (const MemberMap& target : targets_) {
    const std::string error = change_members_to(target);
    if (!error.empty()) return finish(error, is_forbidden_ ? kExitUsage : kExitNotApplied);
  }
  return finish({}, kExitDone);
}

}  // namespace

int change_members(const ClusterFlags& flags, const Cluster& cluster, const MembersChange& change) {
  const auto announce = [&](const std::string& group) {
    if (change.all_groups && !flags.json) flags.console.print("group '{}':\n", printable(group));
  };
  announce(flags.group);
  MembersChanger first(flags, cluster);
  int exit = first.run(change);
  const std::vector<std::string> others = first.other_groups();
  if (exit != kExitDone || others.empty()) return exit;
  if (!change.all_groups) {
    flags.console.print_error(
        "This command was only for the group '{}', but the nodes host {} groups. To make "
        "the change in all of them, repeat the command with --all-groups\n",
        flags.group, others.size() + 1);
    return exit;
  }
  ClusterFlags other_flags = flags;
  Cluster other = cluster;
  for (size_t i = 0; i < others.size() && exit == kExitDone; ++i) {
    other.group = other_flags.group = others[i];
    announce(other.group);
    exit = MembersChanger(other_flags, with_current_members(other)).run(change);
  }
  return exit;
}

}  // namespace tally::tools
