#include "sim/programs/clients/replica_turns.h"

#include <algorithm>
#include <deque>
#include <map>
#include <tuple>
#include <utility>

#include "sim/programs/clients/bulk_load.h"
#include "sim/programs/models/watches.h"

namespace tally::sim {

// Waits until any node answers, and then asks for each key once at each node.
class ReplicaTurns::Reads final : public FinalRequests {
 public:
  Reads(ReplicaTurns& turns, std::deque<ClientOperation> keys, const std::vector<uint32_t>& absent)
      : turns_(turns), keys_(std::move(keys)) {
    for (size_t reader = 0; reader < setup_.data_nodes.size(); ++reader) {
      if (std::ranges::count(absent, setup_.data_nodes[reader]) == 0) readers_.push_back(reader);
    }
  }

  std::optional<Next> next(std::optional<size_t> last) override {
    if (!last) return ask(kLeastPause);
    const ClientCall& ended = turns_.history_[*last];
    const Duration waited = turns_.programs_.now() - began_at_;
    if (!turns_.has_service_) {
      if (ended.is_answered()) {
        turns_.has_service_ = true;
        position_ = 0;
        return ask(kLeastPause);
      }
      // Most elections need one or two timeouts.
      if (waited > std::min(10 * setup_.election_timeout, setup_.recovers_within)) return {};
      position_ = (position_ + 1) % readers_.size();
      return ask(position_ == 0 ? setup_.election_timeout / 4 : kLeastPause);
    }
    if (ended.is_answered() && ended.node) {
      answered_[*ended.node].insert(ended.request);
      if (ended.is_from_own_data) turns_.serving_.insert(*ended.node);
    }
    has_refusal_ |= ended.is_turned_away;
    if (++position_ < keys_.size() * readers_.size() && waited < 2 * setup_.recovers_within)
      return ask(kLeastPause);
    // Where the others refuse to pass a read on, the one that answers is the leader.
    if (has_refusal_ && answered_.size() == 1) turns_.serving_.insert(answered_.begin()->first);
    for (const uint32_t node : turns_.serving_) {
      if (answered_[node].size() == keys_.size()) turns_.unread_.erase(node);
    }
    return {};
  }

 private:
  // A client that chooses its nodes itself gets as many chances.
  Next ask(Duration pause) const {
    Next next{keys_[position_ / readers_.size()], pause};
    if (setup_.can_choose_node()) next.reader = readers_[position_ % readers_.size()];
    return next;
  }

  ReplicaTurns& turns_;
  const ClusterSetup& setup_ = turns_.programs_.setup;
  const VirtualTime began_at_ = turns_.programs_.now();
  const std::deque<ClientOperation> keys_;
  std::vector<size_t> readers_;  // the positions of the present nodes in ClusterSetup::data_nodes
  size_t position_ = 0;          // among all pairs of a key and a reader
  bool has_refusal_ = false;
  std::map<uint32_t, std::set<std::string>> answered_;  // by node
};

// First a minority goes, twice for each node, because elections are a matter of luck. Some clusters
// also serve with a single node. So in the end, each node that is left is tried alone.
std::vector<uint32_t> ReplicaTurns::choose_absent(std::optional<uint32_t> leader) {
  std::vector<uint32_t> nodes = programs_.setup.data_nodes;
  const size_t count = nodes.size();
  if (turn_count_ > 2 * count) {
    const auto alone = std::ranges::find_if(
        unread_, [&](uint32_t node) { return tried_alone_.insert(node).second; });
    if (alone == unread_.end()) return {};
    std::erase(nodes, *alone);
    return nodes;
  }
  const auto first = nodes.begin() + static_cast<ptrdiff_t>((turn_count_ - 1) % count);
  std::rotate(nodes.begin(), first, nodes.end());
  std::ranges::stable_sort(nodes, {}, [&](uint32_t node) {
    return std::tuple(unread_.contains(node), node != leader, !serving_.contains(node));
  });
  // Without any sign of who serves, each node must go once.
  if (unread_.size() < count) {
    std::erase_if(nodes, [&](uint32_t node) { return unread_.contains(node); });
  }
  nodes.resize(std::min(nodes.size(), std::max<size_t>(1, (count - 1) / 2)));
  return nodes;
}

std::optional<ReplicaTurns::Turn> ReplicaTurns::next(std::optional<uint32_t> leader) {
  const ClusterSetup& setup = programs_.setup;
  std::deque<ClientOperation> keys = setup.model->final_reads(history_);
  // Each node is asked in each turn, so a sample of a bulk load must do.
  const size_t stride = 1 + keys.size() / 16;
  size_t count = 0;
  std::erase_if(keys, [&](const ClientOperation& read) {
    return BulkLoad::has_its_key(read.request()) && count++ % stride != 0;
  });
  if (turn_count_ == 0) unread_ = {setup.data_nodes.begin(), setup.data_nodes.end()};
  if (!has_service_ || unread_.empty() || keys.empty()) return std::nullopt;
  Turn turn;
  if (turn_count_ > 0) {
    if (setup.absence()) turn.absent = choose_absent(leader);
    if (turn.absent.empty()) return std::nullopt;
  }
  ++turn_count_;
  serving_.clear();
  has_service_ = false;
  turn.reads = std::make_unique<Reads>(*this, std::move(keys), turn.absent);
  return turn;
}

void ReplicaTurns::count_read_nodes(RunResult& result) const {
  const ClusterSetup& setup = programs_.setup;
  if (!setup.has_replicas()) return;
  for (const uint32_t node : setup.data_nodes) {
    const auto reads_it = [&](const ClientCall& call) {
      return (call.follows_healing || call.is_extra) && call.is_read && call.is_answered() &&
             call.node == node && !is_of_watch(call) &&
             (call.is_from_own_data || setup.model->traits().reads_at_own_node);
    };
    const bool is_read =
        (turn_count_ > 0 && !unread_.contains(node)) || std::ranges::any_of(history_, reads_it);
    result.reached[std::string(kDataRead) + to_string(programs_.who(node))] = is_read ? 1 : 0;
  }
}

}  // namespace tally::sim
