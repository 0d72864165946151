// The part of ServerHost that runs a server on an old copy of its directory.
//
// A node notices this only if it reaches a peer that remembers a longer log. Otherwise Tally
// promises nothing. So a node that has noticed nothing at its start runs on probation: the oracles
// of Raft do not watch it, and it may wait for a late peer. Before it can affect others, the
// simulator ends the process, and puts the newer files back.
#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "core/wire/record.h"
#include "sim/server/hosts/server_host.h"
#include "sim/tally/tally_oracles.h"
#include "sim/world/excuses.h"
#include "storage/log_format.h"

namespace tally::sim {
namespace {

constexpr int64_t kProbationTimeouts = 12;

bool affects_nobody(const Message& message) {
  const auto* request = std::get_if<VoteRequest>(&message);
  const auto* response = std::get_if<ClientResponse>(&message);
  return (request != nullptr && request->pre_vote) ||
         (response != nullptr && response->outcome == Outcome::kNotApplied);
}

}  // namespace

void ServerHost::begin_probation(const Node& node) {
  // Each start writes a batch, so a copy that has run before may have caught up with the receipts.
  if (node.raft().is_repairing() || has_copy_run_) return withdraw();
  probation_ = {&node, {node.raft().term(), node.raft().log().last_index()}};
  check_exposure(probation_->started);
}

void ServerHost::on_send_in_probation(size_t group, const Message& message) {
  if (is_withdrawn_ || is_crashing() || affects_nobody(message)) return;
  if (group == 0) check_exposure(probation_->started);
  withdraw();
}

void ServerHost::after_turn_in_probation() {
  const auto leads = [](const auto& each) {
    return each.second->running() && each.second->raft().is_leader();
  };
  const Duration time_max = kProbationTimeouts * ms(env_.params.raft().election_timeout_ms());
  if (server_->phase() != Server::Phase::kRunning) return;
  if (leads(std::pair(0, probation_->node)) || std::ranges::any_of(other_nodes_, leads) ||
      env_.queue.now() > started_at_ + time_max) {
    withdraw();
  }
}

// Peers would get a receipt for a batch that the newer files do not reach, and take those for a
// copy.
void ServerHost::watch_batches(std::string_view synced) {
  for_each_record(synced, [&](size_t /*offset*/, const RecordView& record) {
    BatchHeader header;
    if (!to_batch_header(record, header)) return true;
    if (!probation_) last_batch_ = header.number;
    if (header.number > last_batch_ && !is_withdrawn_) withdraw();
    return true;
  });
}

void ServerHost::check_exposure(Witnesses::Position started) {
  const NodeId witness = witnesses_.find(started);
  if (witness == kNoNode) return;
  oracles_.violate(Oracle::kIdentity, "an old copy is not exposed",
                   fmt::format("n{} runs on an old copy, and notices nothing, although it has "
                               "reached n{}, which has heard from it after a later write",
                               id().value(), witness.value()));
}

void ServerHost::withdraw() {
  is_withdrawn_ = true;
  exit_text_ = "cannot know that its disk is older, so the simulator puts the newer one back";
  oracles_.excuse(excuse::kOldCopyWithdrawn, fmt::format("n{} is stopped", id().value()));
  disk_.freeze();
  env_.tcp->end_process(number());
}

// Call this before the server is destroyed. Only one that has ended by itself keeps its copy.
void ServerHost::end_probation() {
  const bool has_given_up = !is_withdrawn_ && !is_crashing() &&
                            server_->phase() == Server::Phase::kEnded &&
                            !server_->failure().empty();
  probation_.reset();
  if (has_given_up) {
    has_copy_run_ = true;
  } else if (!std::exchange(is_withdrawn_, true)) {
    oracles_.excuse(excuse::kOldCopyWithdrawn, fmt::format("n{} has ended", id().value()));
  }
}

}  // namespace tally::sim
