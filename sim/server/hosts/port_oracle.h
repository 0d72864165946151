// PortOracle judges the failures at the Redis port, the HTTP port and /readyz. Each needs a cause:
// - The server's node has failed a request of a port meanwhile. AnswerOracle has judged that.
// - The clients have reached a limit of the port, by the simulator's own count.
// - The last phase of the run has not begun, and the error says that the failure may pass.
#pragma once

#include <cstdint>
#include <map>
#include <string_view>
#include <vector>

#include "sim/server/hosts/server_host.h"
#include "sim/tally/tally_oracles.h"

namespace tally::sim {

// A request that a client has sent to a port.
struct PortRequest {
  uint32_t host = 0;
  VirtualTime sent_at;
  std::string_view text;
  VirtualTime connected_at = sent_at;
};

class PortOracle {
 public:
  // All arguments must outlive this object.
  PortOracle(const Params& params, const RaftHosts& hosts, TallyOracles& oracles);

  // Says that one connection has `now` instead of `before` Redis commands without a reply.
  void on_waiting(uint32_t host, size_t before, size_t now);
  // Says that their client has gone. The server may still execute them.
  void on_abandoned(uint32_t host, size_t count);
  // Says that a client may have subscribed to the events of Sentinel.
  void on_subscribed() { has_subscribers_ = true; }
  // Returns true if a follower may be the master when `host` is asked `at` that time, because a
  // node that has led since this entry has not reached its own address. That is an excuse.
  bool may_follower_stand_in(uint32_t host, VirtualTime at, LogIndex since);

  // `request` is valid, and `error` is no result of it.
  void judge_redis_error(const PortRequest& request, std::string_view error);
  // The server has ended the connection without a reply, and without an error before.
  void judge_redis_end(const PortRequest& request);
  // `request` is valid, and has got a status of 500 or more, or has met a limit. 0: no response.
  void judge_http_error(const PortRequest& request, int status, std::string_view body);
  void judge_unreadiness(const PortRequest& request, std::string_view body);
  // tallyctl has given up on `request` to this group.
  void judge_tallyctl_error(const PortRequest& request, size_t group, std::string_view error);
  // Returns true if the request was sent in the last phase, to a member of this group.
  bool must_serve(const PortRequest& request, size_t group) const;

 private:
  struct Load {
    size_t waiting_count = 0;
    std::multimap<VirtualTime, size_t> abandoned;  // until when they count, and how many
    VirtualTime full_at = VirtualTime::min();
  };

  const ServerHost& server(const PortRequest& request) const {
    return static_cast<const ServerHost&>(*hosts_[request.host]);
  }
  bool was_crowded(const PortRequest& request) const {
    return server(request).crowded_at() >= request.connected_at;
  }
  bool has_redis_cause(const PortRequest& request, std::string_view error) const;
  bool is_behind_fence(const PortRequest& request) const;
  void demand(bool has_cause, const PortRequest& request, std::string_view reply);

  const Params& params_;
  const RaftHosts& hosts_;
  TallyOracles& oracles_;
  std::vector<Load> loads_;  // by host
  bool has_subscribers_ = false;
};

}  // namespace tally::sim
