// The part of LivenessPhase that compares each healed node with the leader.
#include <fmt/format.h>

#include "core/text.h"
#include "sim/plan/levels.h"
#include "sim/raft/liveness.h"

namespace tally::sim {

void LivenessPhase::on_message(const RaftHost& host, const Packet& packet,
                               const Workload& workload) {
  if (is_client(packet.from) || goal_ == Goal::kKeepLeader) return;
  workload_ = &workload;
  last_messages_[host.number()] = {env_.queue.now(), packet};
}

LivenessPhase::Lag LivenessPhase::lag_of(const RaftHost& host, const RaftHost& leader_host) const {
  if (host.find_in(leader_host.members()) == nullptr) return Lag::kNone;
  if (!host.has_undamaged_node()) return Lag::kDown;
  const RaftCluster::Reported reported = env_.cluster.reported();
  const NodeStatus leader = leader_host.status();
  const NodeStatus node = host.status();
  if (node.term != leader.term || (reported.leader && node.leader != leader_host.id())) {
    return Lag::kLeader;
  }
  if (node.last_index != leader.last_index) return Lag::kLog;
  if (reported.durable_index && node.durable_index != leader.last_index) return Lag::kDurable;
  if (reported.applied_index ? node.applied_index != leader.last_index
                             : reported.commit_index && node.commit_index != leader.last_index) {
    return Lag::kApplied;
  }
  return host.state_hash() == leader_host.state_hash() ? Lag::kNone : Lag::kState;
}

// Returns true if a node that is behind has come closer than ever. That is progress even among new
// entries, because a gap cannot shrink for ever.
bool LivenessPhase::record_gaps() {
  if (healed_.empty() || !most_applied_host().has_node()) return false;
  const uint64_t newest = most_applied_host().status().applied_index.value();
  bool is_closer = false;
  for (const uint32_t number : healed_) {
    if (!env_.hosts[number]->has_node()) continue;
    const uint64_t gap = newest - env_.hosts[number]->status().applied_index.value();
    uint64_t& least = gaps_.try_emplace(number, gap).first->second;
    if (gap >= least) continue;
    least = gap;
    is_closer = is_closer || gap > 0;
  }
  return is_closer;
}

bool LivenessPhase::leads_without_entry() const {
  const RaftHost* host = leader();
  return host != nullptr && env_.cluster.may_lead_without_entry() &&
         host->status().last_term < host->status().term;
}

std::string LivenessPhase::last_message_text(const RaftHost& host) const {
  const auto found = last_messages_.find(host.number());
  if (found == last_messages_.end()) return "no message has reached it since the faults ended";
  const auto& [at, packet] = found->second;
  // A foreign message has a text only in a traced run, and the verdict must not depend on that.
  return fmt::format("its last message came from {} at {} ms ({})", endpoint_text(packet.from),
                     ms_text(at.time_since_epoch().count()),
                     packet.foreign != nullptr ? printable(packet.foreign->name)
                                               : message_text(packet, *workload_));
}

std::string LivenessPhase::lag_text() const {
  const RaftHost* leader_host = leader();
  if (leader_host == nullptr) return {};
  const NodeStatus leader = leader_host->status();
  std::string text =
      fmt::format(". n{} leads in term {}, and its log ends at entry {}", leader_host->id().value(),
                  leader.term.value(), leader.last_index.value());
  if (leader.is_changing_members) text += ", with an unfinished change of the members";
  for (const uint32_t number : healed_) {
    const RaftHost& host = *env_.hosts[number];
    if (env_.cluster.silent_until(host) == VirtualTime::max()) {
      text += fmt::format(". n{} keeps a connection that carries nothing", host.id().value());
    }
    const Lag lag = lag_of(host, *leader_host);
    if (lag == Lag::kNone) continue;
    const NodeStatus node = host.has_node() ? host.status() : NodeStatus();
    text += fmt::format(". n{} ", host.id().value());
    if (lag == Lag::kDown) text += host.has_node() ? "is still under repair" : "is down";
    if (lag == Lag::kLeader) {
      text += fmt::format("is in term {}, and does not follow it", node.term.value());
    }
    if (lag == Lag::kLog) text += fmt::format("has entries up to {}", node.last_index.value());
    if (lag == Lag::kDurable)
      text += fmt::format("has synced up to {}", node.durable_index.value());
    if (lag == Lag::kApplied)
      text += fmt::format("has committed up to {}", node.commit_index.value());
    if (lag == Lag::kApplied && env_.cluster.reported().applied_index) {
      text += fmt::format(" and applied up to {}", node.applied_index.value());
    }
    if (lag == Lag::kState) text += "has applied all of it, but has another state";
    // Servers get bytes, so on_message() is not called for them.
    if (!is_server_level(env_.params)) text += "; " + last_message_text(host);
  }
  if (leads_without_entry() && leader.last_term != Term(0)) {
    text +=
        ". Hint: the leader has appended no entry in its term, so it can neither commit nor "
        "replace older ones";
  }
  return text;
}

}  // namespace tally::sim
