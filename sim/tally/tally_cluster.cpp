#include "sim/tally/tally_cluster.h"

#include <algorithm>
#include <utility>

#include "core/raft/replaced.h"

namespace tally::sim {

TallyCluster::TallyCluster(const RunEnv& run, NoHosts)
    : RaftCluster(run),
      env_(run.hosts),
      workload_(run.workload),
      oracles_(env_.params),
      local_reads_(env_, workload_, oracles_),
      directories_(env_.params) {}

TallyCluster::TallyCluster(const RunEnv& run) : TallyCluster(run, NoHosts()) {
  for (uint32_t number = 0; number < env_.params.nodes(); ++number) {
    hosts_.push_back(std::make_unique<TallyHost>(env_, number, oracles_, &local_reads_));
  }
}

void TallyCluster::begin_last_round(const std::vector<NodeId>& nodes) {
  begin_service(0, host_at(nodes.front().value() - 1).members(), nodes);
}

// Demands service of those `nodes` that are among the `members` of this group.
void TallyCluster::begin_service(size_t group, const Members& members,
                                 const std::vector<NodeId>& nodes) {
  std::vector<uint32_t> numbers;
  bool are_updated = true;
  for (const NodeId node : nodes) {
    const TallyHost& host = host_at(node.value() - 1);
    if (host.find_in_group(group, members) == nullptr) continue;
    numbers.push_back(host.number());
    are_updated &= host.node().config().raft.feature_level == kNewestFeatureLevel;
  }
  oracles_.answers(group).begin_service(numbers,
                                        are_updated && numbers.size() == members.list().size());
}

// Returns true if both hosts have a node, and the network carries messages in both directions.
bool TallyCluster::can_connect(const RaftHost& one, const RaftHost& other) const {
  return &one != &other && one.has_node() && other.has_node() &&
         !env_.network.is_cut(one.number(), other.number()) &&
         !env_.network.is_cut(other.number(), one.number());
}

// Lets the node on `host` exchange lists of members with each running node that it can reach.
void TallyCluster::connect_to_running_nodes(const TallyHost& host) {
  if (host.state() != Host::State::kUp) return;
  for (const auto& other : hosts_) {
    if (other->state() != Host::State::kUp || !can_connect(host, *other)) continue;
    const TallyHost& peer = host_at(other->number());
    // Outside the simulator, two nodes connect only if each knows the other as a member of the
    // group. Apply the same rule here.
    if (!directories_.has_heard_of(host, peer) || !directories_.has_heard_of(peer, host)) continue;
    directories_.try_connect(host, env_.queue.now(), peer);
  }
}

bool TallyCluster::admit(const RaftHost& host, const Packet& packet, VirtualTime sent_at) {
  const TallyHost& receiver = host_at(host.number());
  if (!is_client(packet.from)) {
    const TallyHost& sender = host_at(node_of(packet.from).value() - 1);
    if (!directories_.try_connect(sender, sent_at, receiver)) {
      // The connection was refused, perhaps because one of the two nodes has an outdated list of
      // members. Let both nodes get the latest list from their other peers, as they would in
      // production. Then try the connection again.
      connect_to_running_nodes(sender);
      connect_to_running_nodes(receiver);
      if (!directories_.try_connect(sender, sent_at, receiver)) return false;
    }
    if (counts_for_quorum(packet.message) && !directories_.is_listed(receiver, sender)) {
      return false;
    }
  }
  oracles_.on_receive(receiver, packet);
  return true;
}

// A reply may still be under way when the disk that has lost a write is replaced.
bool TallyCluster::may_lack_entries(NodeId id) const {
  const TallyHost& host = host_at(id.value() - 1);
  return host.has_lost_write() || (with_lost_writes_.contains(id) && host.is_pending_replacement());
}

// Until a new node has a vote, its members may be from long before it was added. If it went by
// them, it could refuse the very leader that would bring it up to date.
void TallyCluster::check_has_vote(const TallyHost& host) {
  const auto is_own_vote = [&](const Member& member) {
    return member.id == host.id() && member.votes;
  };
  if (std::ranges::any_of(host.node().raft().reachable_members(), is_own_vote)) return;
  oracles_.violate(
      Oracle::kBeliefs, "a new node trusts its members too early",
      mentioning("{} refuses nodes that its members lack, although it has no vote yet", host.id()));
}

void TallyCluster::check_step(RaftHost& stepped) {
  TallyHost& host = host_at(stepped.number());
  oracles_.after_step(host);
  const bool accepted_added_nodes = directories_.accepts_added_nodes(host.number());
  directories_.after_step(host);
  if (accepted_added_nodes && !directories_.accepts_added_nodes(host.number()))
    check_has_vote(host);
  local_reads_.after_step(host);
  if (const Wal* wal = host.wal()) {
    file_beliefs_[host.number()].check({host, host.node(), *wal, ""}, oracles_);
  }
  const Raft& raft = host.node().raft();
  while (last_reported_index_ < raft.commit_index() && !oracles_.violation()) {
    const Entry& entry = raft.log().at(++last_reported_index_);
    workload_.on_commit(entry);
    majority_.on_commit(entry);
  }
  const FeatureLevel level = host.node().state().feature_level();
  if (level > host.node().config().raft.feature_level && host.find_in(raft.members()) != nullptr) {
    oracles_.violate(
        Oracle::kMembers, "a group uses a feature level that a member does not know",
        mentioning("{} runs an old release, but has applied entry {} at level {}", host.id(),
                   host.status().applied_index, static_cast<uint64_t>(level)));
  }
  if (host.is_damaged()) host.clear_damage_if_recovered();
  if (host.has_lost_write()) with_lost_writes_.insert(host.id());
  for (const Note& note : host.last_notes()) {
    majority_.on_note(host, note);
    // A follower may lose log entries only if a fault has made its disk lose a write.
    const bool lost = note.kind == NoteKind::follower_lost_entries && !may_lack_entries(note.peer);
    // A node reports an "impossible" event when it receives a message that no correct node would
    // send. The simulator never forges messages between nodes, so such a report means that there is
    // a bug.
    if (is_impossible(note.kind) || lost) {
      oracles_.violate(Oracle::kCheck, kNoteNames[static_cast<size_t>(note.kind)],
                       fmt::format("n{} reports: {}", host.id().value(), note_text(note)));
    }
  }
}

std::vector<uint32_t> TallyCluster::stranded_hosts(const std::vector<uint32_t>& running) const {
  std::vector<const TallyHost*> hosts;
  for (const uint32_t number : running) {
    if (hosts_[number]->has_node()) hosts.push_back(&host_at(number));
  }
  return directories_.stranded_hosts(hosts);
}

void TallyCluster::on_new_disk(const RaftHost& host) {
  oracles_.on_new_disk(host_at(host.number()));
  directories_.on_new_disk(host_at(host.number()), env_.queue.now());
}

// Returns true if the node on `host` was removed from the group, and still has its old data. It can
// be added again only as a new node, with an empty data directory.
bool TallyCluster::needs_new_disk(const RaftHost& leader, const RaftHost& host) const {
  return !leader.status().is_changing_members && leader.members().find(host.id()) == nullptr &&
         host.has_node() && !directories_.is_new_node(host_at(host.number()));
}

std::optional<std::vector<Member>> TallyCluster::next_members(
    const RaftHost& leader, const Fault& fault, const std::vector<uint32_t>& targets) const {
  std::vector<Member> next = members_for_next_step(leader, fault, targets);
  if (next == leader.members().list()) return std::nullopt;
  const TallyHost& host = host_at(leader.number());
  // A member's directory id identifies its disk, so that a replaced disk can be detected. For
  // the group's original members, this id is 0 (unknown) at first. A real leader fills in the ids
  // that it has learned, so the simulator does the same.
  for (Member& member : next) {
    if (member.directory_id != 0) continue;
    member.directory_id = member.id == host.id() ? host.directory_id()
                                                 : directories_.known_directory_id(host, member.id);
  }
  return next;
}

// A change of the members needs several steps. This function returns the list of members for which
// `leader` should ask in the next step, or the current list if the change is complete.
//
// At the end of a CHANGE_MEMBERS fault, the targets are the only voters. At the end of a NEW_DISK
// fault, the new node on the target has taken the place of the old one. Both need the same steps as
// the command `tallyctl members`:
// 1. If a member has the same id as a target, but has lost its disk, it is removed.
// 2. Targets that are not members yet are added as learners. Only nodes that run and wait for this
//    can be added.
// 3. The targets get a vote, and nodes that are no longer wanted are removed.
std::vector<Member> TallyCluster::members_for_next_step(
    const RaftHost& leader, const Fault& fault, const std::vector<uint32_t>& targets) const {
  const Members& members = leader.members();
  const auto is_target = [&](const Member& member) {
    return std::find(targets.begin(), targets.end(), member.id.value() - 1) != targets.end();
  };
  std::vector<Member> without_lost;
  for (const Member& member : members.list()) {
    const RaftHost& host = *hosts_[member.id.value() - 1];
    if (!is_target(member) || host.find_in(members) != nullptr) without_lost.push_back(member);
  }
  if (without_lost.size() != members.list().size()) return without_lost;
  std::vector<Member> with_learners = members.list();
  for (const uint32_t number : targets) {
    const TallyHost& target = host_at(number);
    if (members.find(target.id()) != nullptr || !directories_.is_new_node(target)) continue;
    with_learners.push_back(
        {.id = target.id(), .votes = false, .directory_id = target.directory_id()});
  }
  if (with_learners.size() != members.list().size()) return with_learners;
  std::vector<Member> next;
  for (Member member : members.list()) {
    if (fault.kind() == CHANGE_MEMBERS && !is_target(member)) continue;
    member.votes |= is_target(member);
    next.push_back(std::move(member));
  }
  return next;
}

}  // namespace tally::sim
