#include "sim/server/hosts/group_rules.h"

#include <fmt/format.h>

#include "sim/tally/tally_host.h"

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
  std::optional<uint64_t> state_hash() const override {
    if (node_.state().is_within_entry()) return std::nullopt;
    return node_.state().machine().hash();
  }

  void receive(NodeId /*from*/, std::string_view /*bytes*/) override {}
  void request(SystemRequest /*request*/) override {}
  void wake() override {}

 private:
  const Node& node_;
};

}  // namespace

void GroupRules::after_step(size_t group, const Node& node, uint64_t start_count) {
  GeneralOracles& rules = groups_.try_emplace(group, no_hosts_).first->second;
  rules.after_step({node.raft().id(), start_count, NodeView(node)});
  if (const std::optional<Violation>& found = rules.violation()) {
    oracles_.violate(found->oracle, found->clause,
                     fmt::format("in group {}: ", group + 1) + found->message);
  }
}

}  // namespace tally::sim
