#include "sim/tally/majority_oracle.h"

#include <fmt/format.h>

#include <algorithm>
#include <string>
#include <utility>

#include "core/check.h"
#include "core/session/log_command.h"
#include "sim/plan/fault_kinds.h"
#include "sim/plan/progress.h"
#include "sim/world/fault_runner.h"

namespace tally::sim {
namespace {

// An ordinary election is over after this many looks, so most runs get no writes from the oracle.
constexpr int64_t kPassiveLookCount = 5;

constexpr uint32_t host_bit(size_t number) { return uint32_t{1} << number; }

// The state of a host shows what the other kinds have done to it.
bool impairs_target(const Fault& fault) {
  switch (fault.kind()) {
    case PAUSE:
    case SLOW_DISK:
    case DISK_STALL:
    case DISK_FULL:
    case NO_DESCRIPTORS:
    case MOVE_ADDRESS: return true;
    default: return fault.clients();
  }
}

}  // namespace

void MajorityOracle::on_commit(const Entry& entry) {
  if (!suspicion_ || entry.type != EntryType::kCommand) return;
  std::string_view data = entry.data.view();
  for (LogCommand command; !data.empty() && read_log_command(data, command); command = {}) {
    if (command.session == SimClients::kNudgedSession) return suspicion_.reset();
  }
}

void MajorityOracle::on_note(const RaftHost& host, const Note& note) {
  if (!suspicion_ || note.kind != NoteKind::snapshot_piece_received) return;
  Watched& watched = suspicion_->hosts[host.number()];
  if (!watched.snapshots.on_piece(note, suspicion_->last_index)) return;
  watched.caught_up_at = run_.hosts.queue.now();
}

void MajorityOracle::look(SimClients& clients) {
  const VirtualTime now = run_.hosts.queue.now();
  const Duration pace = ms(pace_ms(run_.spec.params));
  next_look_at_ = now + pace;
  const VirtualTime last_look_at = std::exchange(looked_at_, now);
  if (!suspicion_) return suspect(last_look_at);
  for (const auto& host : cluster_.raft_hosts()) {
    Watched& watched = suspicion_->hosts[host->number()];
    if (!is_fit(*host) || host->start_count() != watched.start_count) {
      suspicion_->fit &= ~host_bit(host->number());
      continue;
    }
    const LogIndex durable = std::min(host->status().durable_index, suspicion_->last_index);
    if (durable > watched.durable_index) watched.caught_up_at = now;
    watched.durable_index = std::max(watched.durable_index, durable);
  }
  exclude_faults();
  const std::vector<NodeId> majority = unserving_majority();
  if (majority.empty()) return suspect(last_look_at);
  judge(majority);
  if (now < suspicion_->since + kPassiveLookCount * pace) return;
  for (const NodeId node : majority) clients.nudge(node);
}

// Replaces the suspicion by a new one if a write has failed since that time, and ends it otherwise.
void MajorityOracle::suspect(VirtualTime failed_since) {
  suspicion_.reset();
  const RaftHosts& hosts = cluster_.raft_hosts();
  VirtualTime failed_at = VirtualTime::max();
  for (const auto& host : hosts) {
    const VirtualTime at = answers_.unserved_at(*host);
    if (at > failed_since) failed_at = std::min(failed_at, at);
  }
  if (failed_at == VirtualTime::max()) return;
  Suspicion fresh{.failed_at = failed_at, .since = looked_at_, .last_index = LogIndex(0)};
  for (const auto& host : hosts) {
    const NodeStatus status = host->has_node() ? host->status() : NodeStatus();
    fresh.last_index = std::max(fresh.last_index, status.last_index);
    if (is_fit(*host)) fresh.fit |= host_bit(host->number());
    fresh.hosts.push_back({.start_count = host->start_count(),
                           .linked = host_bit(hosts.size()) - 1,
                           .durable_index = status.durable_index,
                           .caught_up_at = looked_at_});
  }
  suspicion_ = std::move(fresh);
}

bool MajorityOracle::is_fit(const RaftHost& host) const {
  return host.state() == Host::State::kUp && host.has_undamaged_node() && !host.is_damaged() &&
         !host.is_starting_or_stopping() && host.find_in(host.members()) != nullptr &&
         host.disk_slowed_until() <= looked_at_ && cluster_.silent_until(host) <= looked_at_;
}

void MajorityOracle::exclude_faults() {
  std::vector<Watched>& hosts = suspicion_->hosts;
  for (const auto& [fault, targets, links, peers, begun_at] :
       run_.faults.hits_since(suspicion_->since)) {
    // A leader takes no writes while it hands over, and this operator asks again and again.
    if (fault.kind() == TRANSFER && fault.has_period_ms()) suspicion_->fit = 0;
    for (const uint32_t number : targets) {
      if (impairs_target(fault)) suspicion_->fit &= ~host_bit(number);
    }
    const FaultTraits& traits = traits_of(fault.kind());
    if (traits.scope == FaultScope::kHost || traits.is_instant) continue;
    for (size_t link = 0; link < links.size(); ++link) {
      if (!links[link]) continue;
      hosts[link / hosts.size()].linked &= ~host_bit(link % hosts.size());
      hosts[link % hosts.size()].linked &= ~host_bit(link / hosts.size());
    }
  }
}

// Returns fit nodes that are a quorum, all linked with each other and with no further fit node, of
// which one has failed a write and none has served any since. Empty: there are none.
std::vector<NodeId> MajorityOracle::unserving_majority() const {
  const RaftHosts& hosts = cluster_.raft_hosts();
  const Params& params = run_.spec.params;
  const int64_t size_min = cluster_.is_founded() ? 1 : params.nodes() - params.spares();
  HostSet failing = 0;
  HostSet idle = suspicion_->fit;
  for (const auto& host : hosts) {
    if (answers_.unserved_at(*host) >= suspicion_->failed_at) failing |= host_bit(host->number());
    if (answers_.served_at(*host) > suspicion_->failed_at) idle &= ~host_bit(host->number());
  }
  for (HostSet set = idle; set != 0; set = (set - 1) & idle) {
    HostSet linked_with_all = suspicion_->fit;
    for (size_t number = 0; number < hosts.size(); ++number) {
      if ((set & host_bit(number)) != 0) linked_with_all &= suspicion_->hosts[number].linked;
    }
    if (linked_with_all != set || (set & failing) == 0) continue;
    std::vector<NodeId> nodes;
    for (const auto& host : hosts) {
      if ((set & host_bit(host->number())) != 0) nodes.push_back(host->id());
    }
    if (std::ssize(nodes) >= size_min && cluster_.oracles().is_quorum(nodes)) return nodes;
  }
  return {};
}

void MajorityOracle::judge(const std::vector<NodeId>& majority) {
  const Params& params = run_.spec.params;
  VirtualTime since = suspicion_->since;
  std::string names;
  for (const NodeId node : majority) {
    since = std::max(since, suspicion_->hosts[node.value() - 1].caught_up_at);
    add_to_list(names, ", ", fmt::format("n{}", node.value()));
  }
  CHECK(suspicion_->failed_at <= since && since <= looked_at_);
  const int64_t outsider_count = params.nodes() - std::ssize(majority);
  if (looked_at_ - since <= ms(outage_ms_max(params, outsider_count))) return;
  if (looked_at_ - since <= ms(outage_ms_max(params, outsider_count + 1))) {
    if (std::exchange(suspicion_->is_excused, true)) return;
    return cluster_.oracles().excuse(excuse::kSecondTurn,
                                     names + " get time for one more election");
  }
  const Host* leader = cluster_.leader();
  cluster_.oracles().violate(
      Oracle::kService, "a healthy majority does not serve",
      fmt::format("{} are up, with working disks and links among them, but no write that was sent "
                  "to them has been committed for {} ms; {} leads",
                  names, (looked_at_ - suspicion_->since) / ms(1),
                  leader == nullptr ? "nobody" : fmt::format("n{}", leader->id().value())));
}

}  // namespace tally::sim
