#include "sim/server/other_groups.h"

#include <fmt/format.h>

#include "sim/server/server_host.h"

namespace tally::sim {
namespace {

// Shows a node to GeneralOracles, which only look at it.
class NodeView final : public SystemNode {
 public:
  explicit NodeView(const Node& node) : node_(node) {}

  std::optional<NodeStatus> status() const override { return status_of(node_); }
  LogEntry entry(LogIndex index) const override {
    const Entry& found = node_.raft().log().at(index);
    return {found.term, found.data.view()};
  }
  std::optional<uint64_t> state_hash() const override { return node_.state().machine().hash(); }

  void receive(NodeId /*from*/, std::string_view /*bytes*/) override {}
  void request(SystemRequest /*request*/) override {}
  void wake() override {}

 private:
  const Node& node_;
};

}  // namespace

void OtherGroups::after_step(const Host& host, size_t group, const Node& node) {
  GeneralOracles& rules = groups_.try_emplace(group, hosts_).first->second;
  rules.after_step({host.id(), host.start_count(), NodeView(node)});
  if (const std::optional<Violation>& found = rules.violation()) {
    oracles_.violate(found->oracle, found->clause,
                     fmt::format("in group {}: {}", group + 1, found->message));
  }
}

std::string OtherGroups::lag() const {
  std::map<size_t, Term> terms;  // by group
  for (const auto& host : hosts_) {
    if (host->state() != Host::State::kUp || !host->has_node()) continue;
    for (const auto& [group, node] : static_cast<const ServerHost&>(*host).other_nodes()) {
      const Raft& raft = node->raft();
      const LogIndex applied = node->state().applied_index();
      const bool follows = raft.leader() != kNoNode && applied >= raft.log().base_index() &&
                           raft.log().term_at(applied) == raft.term();
      if (follows && terms.try_emplace(group, raft.term()).first->second == raft.term()) continue;
      return fmt::format(". In group {}, n{} has applied no entry of the others' leader", group + 1,
                         host->id().value());
    }
  }
  return {};
}

}  // namespace tally::sim
