// What the simulator knows of the log of a foreign node.
//
// A `base_index` of 0 may mean that the adapter has left it out, and that the node has discarded
// committed entries all the same. So unless the node says otherwise, the view asks only for entries
// that are not committed, and remembers them. An entry that is appended and committed in one step
// stays unknown.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "sim/foreign/system.h"

namespace tally::sim {

class LogView {
 public:
  struct Entry {
    Term term;
    std::optional<uint64_t> hash;  // of its bytes
  };

  // `node` must outlive the view. If `keeps_texts` is false, text() need not know any.
  LogView(const SystemNode& node, bool keeps_texts) : node_(node), keeps_texts_(keeps_texts) {}

  // Call this after each step of the node. Fills in what the rest of `status` implies.
  void update(NodeStatus& status);
  // Returns nullopt if the entry is not known.
  std::optional<Entry> at(LogIndex index) const;
  std::string text(LogIndex index) const;

 private:
  struct Remembered {
    Entry entry;
    std::string text;
  };

  bool can_ask(LogIndex index) const;
  void forget_replaced(const NodeStatus& before);

  const SystemNode& node_;
  const bool keeps_texts_;
  NodeStatus status_;
  std::map<LogIndex, Remembered> remembered_;
};

}  // namespace tally::sim
