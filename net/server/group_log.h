// GroupLog: what one group writes to the text log, including the events of its node.
#pragma once

#include <map>
#include <string>
#include <string_view>
#include <utility>

#include "core/node/node.h"
#include "net/server/group_directory.h"
#include "net/system/logger.h"
#include "storage/wal.h"

namespace tally {

class GroupLog {
 public:
  // Each line begins with `prefix`. `logger` and `options` must outlive this object.
  GroupLog(Logger& logger, const ServerOptions& options, std::string prefix)
      : logger_(logger), options_(options), prefix_(std::move(prefix)) {}

  void line(std::string_view level, const std::string& text) {
    logger_.line(level, prefix_ + text);
  }
  void event(const std::string& text) { logger_.event(prefix_ + text); }
  // Call this after each step of `node`.
  void on_step(Time at, const Node& node, const Wal& wal, const GroupDirectory& directory);
  // Names the founders that the node waits for, if they are others than at the last call.
  void on_missing_founders(const std::vector<NodeId>& missing);
  // Says in `status` why the node has lately failed to use an entry or a snapshot of the leader.
  void add_to(net::Status& status, Time now) const;

 private:
  void log_differences(const Node& node);

  Logger& logger_;
  const ServerOptions& options_;
  const std::string prefix_;
  std::string snapshot_damage_;  // the last one that was logged
  std::vector<NodeId> missing_founders_;
  std::map<NodeId, LogIndex> differences_;  // as they were last logged
  bool is_outvoted_ = false;
  std::string obstacle_;
  Time obstacle_until_ = Time::min();
};

}  // namespace tally
