#include "sim/server/beliefs/server_beliefs.h"

#include "sim/server/platform/server_options.h"

namespace tally::sim {
namespace {

// The expensive rules are checked in one of this many steps, and when their subject changes.
constexpr uint64_t kStepsPerThoroughCheck = 128;

}  // namespace

ServerBeliefs::ServerBeliefs(const HostEnv& env, Oracles& oracles)
    : tcp_(*env.tcp), oracles_(oracles), groups_(static_cast<size_t>(env.params.groups())) {
  for (size_t position = 0; position < groups_.size(); ++position) {
    const size_t group = group_at(env.params, position);
    if (group != 0) groups_[position].prefix = directory_of_group(group) + "/";
    groups_[position].processes.resize(static_cast<size_t>(env.params.nodes()));
  }
}

ServerBeliefs::Process& ServerBeliefs::process_of(const GroupView& view) {
  Group& group = groups_[view.position];
  Process& process = group.processes[view.host.number()];
  if (process.start_count != view.host.start_count()) {
    process = {};
    process.start_count = view.host.start_count();
  }
  if (process.node_file.read_disk(view)) group.peers.on_stored(view, process.node_file.stored());
  return process;
}

void ServerBeliefs::after_turn(const ServerHost& host) {
  for (size_t position = 0; position < host.server().group_count(); ++position) {
    const GroupView view = view_of(host, position);
    Process& process = process_of(view);
    const HostedGroup& group = view.group;
    if (group.is_serving() && !group.has_stepped() && process.node_file.is_quiet(view)) continue;
    PeerBeliefs& peers = groups_[position].peers;
    if (group.wal() != nullptr && group.wal()->durable_batch() != process.durable_batch) {
      process.durable_batch = group.wal()->durable_batch();
      peers.on_durable(view, process.durable_batch);
    }
    if (group.is_serving() && view.raft().members_index() != process.members_index) {
      process.members_index = view.raft().members_index();
      peers.on_members(view.raft().members());
    }
    if (host.is_cut_off()) continue;
    const bool has_ended = !host.has_process();
    const bool is_thorough = ++process.step_count % kStepsPerThoroughCheck == 0 || has_ended;
    process.node_file.check(view, is_thorough);
    if (!group.is_serving() || has_ended) continue;
    process.files.check({host, *group.node(), *group.wal(), view.prefix}, oracles_);
    process.status.check(view, tcp_, peers, is_thorough);
    peers.check_identity(view);
    if (is_thorough) peers.check_receipts(view);
  }
}

void ServerBeliefs::on_reached(const ServerHost& host, size_t position, NodeId peer) {
  groups_[position].peers.on_reached(view_of(host, position), peer);
}

void ServerBeliefs::on_send(const ServerHost& host, size_t position, const Envelope& envelope) {
  groups_[position].peers.on_send(view_of(host, position), envelope);
}

void ServerBeliefs::on_receive(const ServerHost& host, size_t position, const Envelope& envelope) {
  const GroupView view = view_of(host, position);
  groups_[position].peers.on_receive(view, process_of(view).node_file.stored(), envelope);
}

}  // namespace tally::sim
