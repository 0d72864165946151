// BackupSource: hands a copy of a group's state to `tallyctl backup`, part by part.
//
// The copy is a snapshot that is encoded while the client asks for it. It needs neither disk space
// nor a second copy in memory, and one request costs about a millisecond. The node goes on applying
// entries, but postpones its own snapshots, so a client that stalls loses its copy.
#pragma once

#include <chrono>
#include <functional>
#include <optional>
#include <string>
#include <utility>

#include "core/node/node.h"
#include "net/tcp/net.pb.h"

namespace tally {

// A copy ends if its client asks for nothing for this long.
inline constexpr Duration kBackupIdleMax = std::chrono::seconds(30);

class BackupSource {
 public:
  using IsConnected = std::function<bool(Endpoint client)>;

  // `node` must be running, and must outlive this object.
  BackupSource(Node& node, IsConnected is_connected)
      : node_(node), is_connected_(std::move(is_connected)) {}

  net::BackupPart answer(Endpoint client, const net::BackupRequest& request, Time now);
  // Ends the copy if its client has gone or stalls. Call this after each step of the node.
  void on_time(Time now);

 private:
  struct Copy {
    Endpoint client;
    Time asked_at;
    std::string unsent = {};
    bool is_encoded = false;  // `unsent` has the rest of the snapshot
  };

  net::BackupPart begin(Endpoint client, LogIndex at_least, Time now);
  void end();

  Node& node_;
  const IsConnected is_connected_;
  std::optional<Copy> copy_;
};

}  // namespace tally
