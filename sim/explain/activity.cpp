#include "sim/explain/activity.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/text.h"
#include "sim/world/narrator.h"

namespace tally::sim {
namespace {

// Nodes with the same refusals share a line.
std::string refused_calls_text(const std::vector<NodeActivity>& nodes) {
  std::vector<std::string> lists;
  for (const NodeActivity& node : nodes) {
    std::string& list = lists.emplace_back();
    for (const auto& refusal : node.refused()) add_to_list(list, ", ", refusal.call());
  }
  std::string text;
  for (size_t first = 0; first < lists.size(); ++first) {
    const std::string list = lists[first];
    if (list.empty()) continue;
    std::string names;
    for (size_t i = first; i < lists.size(); ++i) {
      if (lists[i] != list) continue;
      add_to_list(names, ", ", fmt::format("n{}", i + 1));
      lists[i].clear();
    }
    text += fmt::format("calls refused to {}: {}\n", names, list);
  }
  return text;
}

}  // namespace

std::string aligned_table(const std::vector<std::vector<std::string>>& rows) {
  std::vector<std::string> lines(rows.size());
  for (size_t column = 0; column < rows.front().size(); ++column) {
    size_t width = 0;
    for (const auto& row : rows) width = std::max(width, row[column].size());
    for (size_t i = 0; i < rows.size(); ++i) {
      add_to_list(lines[i], "  ", fmt::format("{:>{}}", rows[i][column], width));
    }
  }
  std::string text;
  for (const std::string& line : lines) text += line + "\n";
  return text;
}

std::string activity_text(const std::vector<NodeActivity>& nodes) {
  if (nodes.empty()) return {};
  std::vector<std::vector<std::string>> rows = {
      {"node", "answers", "bytes to clients", "syncs", "bytes synced"}};
  for (size_t i = 0; i < nodes.size(); ++i) {
    const NodeActivity& node = nodes[i];
    rows.push_back({fmt::format("n{}", i + 1), with_commas(node.answers()),
                    with_commas(node.answer_bytes()), with_commas(node.syncs()),
                    with_commas(node.synced_bytes())});
    constexpr size_t kColumnCountMax = 9;
    if (nodes.size() == 1 || nodes.size() > kColumnCountMax) continue;
    rows.front().push_back(fmt::format("{}to n{}", nodes.size() > 3 ? "" : "bytes ", i + 1));
    for (size_t to = 0; to < nodes.size(); ++to) {
      rows.back().push_back(to == i ? "-" : with_commas(node.sent_bytes(static_cast<int>(to))));
    }
  }
  return aligned_table(rows) + refused_calls_text(nodes);
}

std::string isolated_nodes_text(const std::vector<NodeActivity>& nodes) {
  std::string names;
  const auto count = static_cast<int>(nodes.size());
  const auto sends = [&](int from, int to) {
    return nodes[static_cast<size_t>(from)].sent_bytes(to) > 0;
  };
  for (int node = 0; node < count && count > 1; ++node) {
    bool talks = false;
    for (int other = 0; other < count; ++other)
      talks |= other != node && (sends(node, other) || sends(other, node));
    if (!talks) add_to_list(names, ", ", fmt::format("n{}", node + 1));
  }
  return names;
}

Json activity_json(const std::vector<NodeActivity>& nodes) {
  Json all = Json::array();
  for (size_t i = 0; i < nodes.size(); ++i) {
    const NodeActivity& node = nodes[i];
    Json sent = Json::object();
    for (int to = 0; to < node.sent_bytes_size(); ++to) {
      if (static_cast<size_t>(to) != i) sent.add(fmt::format("n{}", to + 1), node.sent_bytes(to));
    }
    Json refused = Json::object();
    for (const auto& one : node.refused()) refused.add(one.call(), one.count());
    all.push(Json::object({{"node", fmt::format("n{}", i + 1)},
                           {"answers", node.answers()},
                           {"answer_bytes", node.answer_bytes()},
                           {"syncs", node.syncs()},
                           {"synced_bytes", node.synced_bytes()},
                           {"sent_bytes", sent},
                           {"refused", refused}}));
  }
  return all;
}

}  // namespace tally::sim
