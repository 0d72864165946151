#include "sim/programs/nodes/early_answers.h"

#include "sim/plan/risks.h"
#include "sim/programs/nodes/process_host.h"

namespace tally::sim {

EarlyAnswers::Marks EarlyAnswers::marks() const {
  Marks all;
  for (const auto& node : nodes_) all.push_back(node->program().machine().last_change());
  return all;
}

void EarlyAnswers::on_acknowledged(const Marks& sent) {
  std::vector<NodeId> savers;
  std::vector<NodeId> writers;
  ProcessHost* exposed = nullptr;  // if possible, one that has written
  for (const uint32_t number : setup_.data_nodes) {
    ProcessHost& node = *nodes_[number];
    const Machine& machine = node.program().machine();
    const bool has_written = machine.last_change() > sent[number];
    if (has_written) writers.push_back(node.id());
    if (machine.last_saved_change() > sent[number]) {
      savers.push_back(node.id());
    } else if (node.has_node() && (has_written || exposed == nullptr)) {
      exposed = &node;
    }
  }
  const size_t needed = setup_.model->options().is_eventual ? 1 : setup_.data_nodes.size() / 2 + 1;
  safe_surplus_ += savers.size() >= needed ? 1 : -1;
  if (savers.size() >= needed || exposed == nullptr) return;
  exposed->take_risk(kEarlyAnswer, savers);
  if (safe_surplus_ >= 0) exposed->take_risk(kRareEarlyAnswer, savers);
  std::erase(writers, exposed->id());
  if (writers.size() < needed) exposed->take_risk(kThinEarlyAnswer, writers);
}

}  // namespace tally::sim
